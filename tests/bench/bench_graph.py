"""Benchmark of the CPU time to compute components and cut vertices from an edge list, against networkx.

Usage: python tests/bench/bench_graph.py [NODES …] (default 1000 10000 100000; 8 connections per node).
Targets at 10,000 nodes: 4 times as fast for components, 10 times for cut vertices.
"""

from __future__ import annotations

import random
import sys
import time
from collections.abc import Callable
from typing import Any

import networkx as nx

from runner.evidence.observed import graph_algorithms

PEERS = 8
ROUNDS_S = 8.0
"""For so long each pair is measured again, in turns; the least counts."""
AIMS = {"components": 4, "cut vertices": 10}


def overlay(count: int) -> tuple[graph_algorithms.Edges, tuple[str, ...]]:
    """Build a graph event in which each node chose half of its peers at random."""
    rng, nodes = random.Random(7), [f"node-{i}" for i in range(count)]
    chosen = {tuple(sorted((i, rng.randrange(count)))) for i in range(count) for _ in range(PEERS // 2)}
    # Names that are read from a journal are objects of their own in each edge.
    edges = graph_algorithms.Edges((f"node-{a}", f"node-{b}") for a, b in sorted(chosen) if a != b)
    return edges, tuple(nodes)


def built(edges: graph_algorithms.Edges, nodes: tuple[str, ...]) -> nx.Graph[str]:
    """The same graph in networkx."""
    graph: nx.Graph[str] = nx.Graph()
    graph.add_nodes_from(nodes)
    graph.add_edges_from(edges)
    return graph


def cpu_ms(work: Callable[[], Any]) -> float:
    """Return the CPU time of one call."""
    began = time.process_time()
    work()
    took = 1000 * (time.process_time() - began)
    graph_algorithms.neighbours.cache_clear()
    return took


def main() -> None:
    """Print a line for each size and graph algorithm."""
    for count in [int(a) for a in sys.argv[1:]] or [1000, 10_000, 100_000]:
        edges, nodes = overlay(count)
        pairs: dict[str, tuple[Callable[[], Any], Callable[[], Any]]] = {
            "components": (
                lambda e=edges, n=nodes: graph_algorithms.components.__wrapped__(e, n),
                lambda e=edges, n=nodes: list(nx.connected_components(built(e, n))),
            ),
            "cut vertices": (
                lambda e=edges, n=nodes: graph_algorithms.cut_vertices.__wrapped__(e, n),
                lambda e=edges, n=nodes: set(nx.articulation_points(built(e, n))),
            ),
        }
        for what, (measured, baseline) in pairs.items():
            until, took = time.monotonic() + ROUNDS_S, [(cpu_ms(measured), cpu_ms(baseline))]
            while time.monotonic() < until:
                took.append((cpu_ms(measured), cpu_ms(baseline)))
            us, them = (min(column) for column in zip(*took, strict=True))
            status = "" if count != 10_000 else "  ok" if them >= AIMS[what] * us else "  SLOW"
            figures = f"{us:9.2f} ms  networkx {them:9.2f} ms  {them / us:5.1f} x"
            print(f"{count:>7} nodes  {what:<12} {figures}{status}")


if __name__ == "__main__":
    main()
