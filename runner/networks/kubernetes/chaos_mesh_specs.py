"""Pure conversion of the network model's link state to Chaos Mesh NetworkChaos specs.

Only link faults are delegated. Chaos Mesh cannot keep a node down, and its clock skew affects only the
processes running at injection time, so Seatrial's agents apply all other faults.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from faults.conditions.condition import OnLinks
from faults.model import LinkCondition
from runner.networks.description import Network

NAME = "chaos-mesh"
"""The value of ``network.mechanism`` that selects Chaos Mesh."""
PARTS = ("cuts", "links")
"""The parts of the desired state that Chaos Mesh applies."""
UNSUPPORTED = {"rate_bit_s": "rate", "reorder": "reorder"}
"""Unsupported link condition field → its scenario key.

Chaos Mesh has different semantics for these: its rate limit queues more data, and its reordering counts
packets.
"""

Json = dict[str, Any]
_PROBABILITIES = ("loss", "duplicate", "corrupt")


def unsupported_parts(network: Network, condition: OnLinks) -> Iterator[str]:
    """Yield an error for each unsupported part of a condition, if the network uses Chaos Mesh."""
    if network.place.get("mechanism") == NAME and isinstance(condition, LinkCondition):
        fields = condition.describe()
        for name in (name for key, name in UNSUPPORTED.items() if fields.get(key)):
            yield (
                f"'{name}' is not supported with Chaos Mesh: remove it, or remove "
                "'mechanism' from the network"
            )


def specs(state: Mapping[str, Any], selected: Callable[[Collection[str]], Json]) -> list[Json]:
    """Return the NetworkChaos specs for a state, without durations; the result is deterministic.

    ``selected`` converts node names to a pod selector.
    """
    result = []
    for direction, sources, targets in _cuts(state.get("cuts") or {"blocks": [], "cut": []}):
        result.append(_between(selected, sources, targets, direction) | {"action": "partition"})
    links = state.get("links") or {"blocks": [], "shaped": []}
    for i, j, condition in links["shaped"]:
        ends = _between(selected, links["blocks"][i], links["blocks"][j], "to")
        result.append(ends | {"action": "netem"} | _netem(condition))
    return result


def _cuts(cuts: Mapping[str, Any]) -> Iterator[tuple[str, Sequence[str], Sequence[str]]]:
    """Yield (direction, sources, targets), covering each pair of nodes at most once."""
    blocks, cut = cuts["blocks"], {(i, j) for i, j in cuts["cut"]}
    for i, block in enumerate(blocks):
        both = [n for j in range(i + 1, len(blocks)) if {(i, j), (j, i)} <= cut for n in blocks[j]]
        one_way = [
            n for j in range(len(blocks)) if i != j and (i, j) in cut and (j, i) not in cut for n in blocks[j]
        ]
        if both:
            yield "both", block, both
        if one_way:
            yield "to", block, one_way
        if (i, i) in cut:  # one spec per node: a node among its own targets could not reach itself
            for k, node in enumerate(block[:-1], 1):
                yield "both", [node], block[k:]


def _between(
    selected: Callable[[Collection[str]], Json],
    sources: Collection[str],
    targets: Collection[str],
    direction: str,
) -> Json:
    target = {"mode": "all", "selector": selected(targets)}
    return {"mode": "all", "selector": selected(sources), "direction": direction, "target": target}


def _netem(condition: Mapping[str, float]) -> Json:
    netem: Json = {
        part: {part: f"{100 * condition[part]:.6g}"} for part in _PROBABILITIES if condition.get(part)
    }
    if condition.get("delay_s"):
        netem["delay"] = {
            "latency": _time(condition["delay_s"]),
            "jitter": _time(condition.get("jitter_s", 0)),
        }
    return netem


def _time(seconds: float) -> str:
    return f"{round(seconds * 1e6)}us"


def is_injected(resource: Mapping[str, Any]) -> bool:
    """Return whether Chaos Mesh reports the resource as injected into all targets."""
    conditions = (resource.get("status") or {}).get("conditions") or ()
    return any(c["type"] == "AllInjected" and c["status"] == "True" for c in conditions)


def last_failure(resource: Mapping[str, Any]) -> str:
    """Return the latest failure message from Chaos Mesh, or an empty string."""
    records = ((resource.get("status") or {}).get("experiment") or {}).get("containerRecords") or ()
    failed = [e for r in records for e in r.get("events") or () if e.get("type") == "Failed"]
    return str(max(failed, key=lambda e: str(e.get("timestamp"))).get("message", "")) if failed else ""
