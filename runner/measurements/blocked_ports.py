"""The probes and connection samples that verify a cut of ports."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from random import Random

from faults.conditions.ports import Port, PortCut
from faults.model import NetworkModel
from runner.measurements.measurement import Probe
from runner.measurements.streams import StreamMeasurement
from runner.plan.model import Plan
from runner.plan.ports import ports_of
from runner.verification.blocked_ports import Pair

PAIRS_PER_LINK = 2
"""The number of node pairs probed per pair of partition blocks and port."""
MAX_PROBES = 60
"""The maximum number of probes; each costs up to four packets per heartbeat.

If it would be exceeded, only one node pair is probed per pair of blocks.
"""
MAX_CANDIDATES = 8
"""The maximum number of candidate nodes sampled from a block."""


class PortMeasurement(StreamMeasurement):
    """Measurement of heartbeats and connection traffic on the ports that will be blocked."""

    of = PortCut.key

    def probes(self, plan: Plan, models: Sequence[NetworkModel]) -> list[Probe]:
        """Choose the (source, destination, port) probes that will verify the plan's blocked ports.

        Each port that is blocked between two groups of nodes is probed on ``PAIRS_PER_LINK`` node pairs. If
        that needs more than ``MAX_PROBES``, one pair is used instead. If that is still too many, a random
        sample is kept. The choice depends only on the plan and the run's seed.
        """
        if not any("port_cut" in occurrence.fault.claims() for occurrence in plan.occurrences):
            return []
        for pairs_per_link in (PAIRS_PER_LINK, 1):
            probes = self._choose_probes(plan, models, pairs_per_link)
            if len(probes) <= MAX_PROBES:
                return probes
        return Random(self._run.seed).sample(probes, MAX_PROBES)

    def _choose_probes(self, plan: Plan, models: Sequence[NetworkModel], count: int) -> list[Probe]:
        """Choose ``count`` node pairs for each blocked port between two blocks (groups of nodes).

        ``models`` are the network states of the plan. Return the probes as (source, destination, port).
        """
        ports = ports_of(plan)
        probes: dict[Probe, None] = {}  # an ordered set
        for model in models:
            blocks, port_cuts = model.on_links(PortCut)
            for (i, j), cut in port_cuts.items():
                rng = Random(f"{self._run.seed} {sorted(blocks[i])} {sorted(blocks[j])}")
                pairs = _candidate_pairs(rng, model, blocks[i], blocks[j])
                for port in cut.ports:
                    eligible = [pair for pair in pairs if _can_probe(pair, port, ports)]
                    # The probes that were chosen for earlier models count towards ``count``.
                    already_chosen = [pair for pair in eligible if (*pair, port) in probes]
                    not_yet_chosen = [pair for pair in eligible if pair not in already_chosen]
                    needed_count = max(0, count - len(already_chosen))
                    chosen = rng.sample(not_yet_chosen, min(needed_count, len(not_yet_chosen)))
                    probes |= dict.fromkeys((a, b, port) for a, b in chosen)
        return list(probes)


def _candidate_pairs(
    rng: Random, model: NetworkModel, senders: frozenset[str], receivers: frozenset[str]
) -> list[Pair]:
    """Sample (sender, receiver) pairs, without those that ``model`` cuts completely, unless all are cut."""
    sources = _sample_nodes(rng, senders)
    destinations = _sample_nodes(rng, receivers)
    pairs = [(a, b) for a in sources for b in destinations if a != b]
    return [pair for pair in pairs if not model.is_cut(*pair)] or pairs


def _can_probe(pair: Pair, port: Port, ports_by_node: Mapping[str, Collection[str]]) -> bool:
    """Return whether a port can be probed between two nodes: it is a number, or one of them has that name."""
    return isinstance(port, int) or any(port in ports_by_node.get(node, ()) for node in pair)


def _sample_nodes(rng: Random, block: frozenset[str]) -> list[str]:
    return rng.sample(sorted(block), min(MAX_CANDIDATES, len(block)))
