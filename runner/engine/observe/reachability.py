"""Monitors reachability: selects node pairs for heartbeats and schedules all-pairs scans.

The selection is seeded, so a replay watches the same pairs.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, cast

from faults.conditions.ports import PortCut
from faults.model import NetworkModel
from runner.engine.clock import RunClock
from runner.engine.observe.fault_measurements import Measurements
from runner.engine.verifiability import unverifiable
from runner.measurements.link_sampling import link_tolerances
from runner.measurements.measurement import SETTLE_S, Probe
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError
from runner.networks.agents.routing import group_into_blocks
from runner.plan.changes import changes
from runner.plan.membership import healthy_model
from runner.plan.model import Plan, PlannedChange
from runner.records.events.base import FromHost
from runner.records.events.evidence import BeatEvent, SweepEvent
from runner.records.events.run import ProgressEvent
from runner.records.events.writing import Write, emit

PAIRS_PER_LINK = 2
MAX_PAIRS = 160
ALL_PAIRS_LIMIT = 56
"""Up to this many ordered pairs, all of them are watched."""
MAX_SCANNED_NODES = 16
"""A single-host network up to this size gets an all-pairs scan with every sample."""

Pair = tuple[str, str]


def watched_pairs(models: Iterable[NetworkModel], names: tuple[str, ...], seed: int) -> list[Pair]:
    """Choose the (sender, receiver) node pairs that exchange heartbeats, so that each cut can be verified.

    A small network gets all its pairs. A larger one gets ``PAIRS_PER_LINK`` pairs from each group of nodes to
    each group, where a group is a set of nodes that the faults in one of the ``models`` treat alike. If that
    exceeds ``MAX_PAIRS``, one pair each is tried. If that is still too many, a random subset is used.
    """
    if len(names) * (len(names) - 1) <= ALL_PAIRS_LIMIT:
        return [(source, target) for source in names for target in names if source != target]
    for pairs_per_link in (PAIRS_PER_LINK, 1):
        pairs = _choose_pairs(models, names, seed, pairs_per_link)
        if len(pairs) <= MAX_PAIRS:
            return pairs
    return random.Random(seed).sample(pairs, MAX_PAIRS)


def _choose_pairs(
    models: Iterable[NetworkModel], names: tuple[str, ...], seed: int, pairs_per_link: int
) -> list[Pair]:
    """Choose random node pairs until each ordered pair of groups has ``pairs_per_link`` of them.

    A group (block) is a set of nodes that a model's link rules treat alike. Pairs that were chosen for an
    earlier model count too.
    """
    order = {name: index for index, name in enumerate(names)}
    pairs: dict[Pair, None] = {}
    for model in models:
        blocks = [sorted(block, key=order.__getitem__) for block in model.blocks()]
        for sources in blocks:
            for targets in blocks:
                rng = random.Random(f"{seed} {sources} {targets}")
                _add_random_pairs(pairs, sources, targets, rng, wanted=pairs_per_link)
    return list(pairs)


def _add_random_pairs(
    pairs: dict[Pair, None], sources: list[str], targets: list[str], rng: random.Random, wanted: int
) -> None:
    """Add random (source, target) pairs to ``pairs`` until it has ``wanted`` pairs between these two groups.

    Pairs that are already present count. ``pairs`` is a dict that serves as an ordered set.
    """
    pair_count = sum(1 for a, b in pairs if a in set(sources) and b in set(targets))
    for _ in range(20):  # the attempts are limited, because there may be too few distinct pairs
        if pair_count >= min(wanted, len(sources) * len(targets)):
            return
        source, target = rng.choice(sources), rng.choice(targets)
        if source != target and (source, target) not in pairs:
            pairs[source, target] = None
            pair_count += 1


def infer_reachability(model: NetworkModel, beats: Mapping[Pair, bool]) -> dict[str, Any] | None:
    """Infer reachability between the model's node groups from the watched pairs.

    Return None if a pair of groups, or a group's interior, has no watched pair or conflicting results. If all
    pairs are watched, no inference is needed.

    ``beats`` says whether each watched pair's heartbeats pass. The result has the groups (``blocks``), and
    the [source, destination] group indexes between which they do not pass (``cut``).
    """
    watches_all_pairs = len(beats) == len(model.nodes) * (len(model.nodes) - 1)
    if watches_all_pairs:
        return group_into_blocks({pair for pair, passes in beats.items() if not passes}, model.nodes)
    blocks = model.blocks()
    block_index = {node: i for i, block in enumerate(blocks) for node in block}
    results: dict[tuple[int, int], set[bool]] = {}
    for (a, b), passes in beats.items():
        results.setdefault((block_index[a], block_index[b]), set()).add(passes)
    order = {node: i for i, node in enumerate(model.nodes)}
    sorted_blocks = [sorted(block, key=order.__getitem__) for block in blocks]
    indices = range(len(blocks))
    # A group with a single node has no internal link to watch.
    block_pairs = [(i, j) for i in indices for j in indices if i != j or len(blocks[i]) > 1]
    each_has_one_result = all(len(results.get(pair, ())) == 1 for pair in block_pairs)
    if not each_has_one_result:
        return None
    return {
        "blocks": sorted_blocks,
        "cut": sorted([i, j] for (i, j), passes in results.items() if passes == {False}),
    }


class ReachabilityMonitor:
    """Monitors reachability with heartbeats and scans, and drives the run's other measurements."""

    def __init__(self, link: Fleet, clock: RunClock, names: tuple[str, ...], seed: int, write: Write) -> None:
        self._link, self._clock, self._names, self._seed, self._write = link, clock, names, seed, write
        self._measurements = Measurements(link, clock, names, seed, write)
        self._watched: list[Pair] = []
        """The (sender, receiver) pairs that exchange heartbeats."""
        self._probed: list[Probe] = []
        """The (sender, receiver, port) of each heartbeat to a specific port."""
        self._tolerances: dict[str, Any] | None = None
        """The delay and loss that heartbeats tolerate on degraded links; None if there are no such links."""
        self._model = NetworkModel(names)
        self._expected_cut: list[Pair | Probe] = []
        """The heartbeats that the agents were last told to expect to be dropped."""
        self._is_slow = False
        """Whether the heartbeats are slowed down for a quiet period."""
        self._checked_occurrences: set[str] = set()
        """The fault occurrences that have been checked for whether they can be verified."""
        self.heartbeats: dict[Pair, bool] = {}
        """Whether each pair's heartbeats currently pass."""
        self.changed_at = float("-inf")
        """When a heartbeat last changed state, on the runner's CLOCK_MONOTONIC."""

    @property
    def scans_every_sample(self) -> bool:
        """Whether every sample includes a reachability scan; otherwise heartbeats are used."""
        return len(self._names) <= MAX_SCANNED_NODES and not self._link.several

    def watch(self, plan: Plan, *, restart: bool = False) -> None:
        """Make the agents exchange the heartbeats that are needed to verify all faults in the plan.

        Heartbeats are only ever added, so pairs that are already watched stay watched. If nothing has
        changed, no request is sent, unless ``restart`` is set. That is needed after nodes have moved to other
        hosts.
        """
        self._warn_if_unverifiable(plan)
        models = [change.model for change in changes(plan)]
        pairs = watched_pairs(models or [NetworkModel(self._names)], self._names, self._seed)
        # A probe is a heartbeat to one specific port: (sender, receiver, port). Its pair is watched too.
        planned_probes = self._measurements.probes(plan, models)
        new_probes = [probe for probe in planned_probes if probe not in self._probed]
        probes = [*self._probed, *new_probes]
        pairs += [(a, b) for a, b, _ in probes if (a, b) not in pairs]
        self._measurements.schedule_baselines(plan)
        # The delay and loss that heartbeats must tolerate, so that a slow or lossy link does not look cut.
        tolerances = link_tolerances([healthy_model(plan, 0.0), *models], self._names)
        unchanged = (
            set(pairs) <= set(self._watched) and probes == self._probed and tolerances == self._tolerances
        )
        if unchanged and not restart:
            return
        already_watched = set(self._watched)
        new_pairs = [pair for pair in pairs if pair not in already_watched]
        all_pairs = [*self._watched, *new_pairs]
        self._request_heartbeats(all_pairs, probes, tolerances)
        self._watched, self._probed, self._tolerances = all_pairs, probes, tolerances
        self._is_slow = False
        self._expect_silence(resend=restart)

    def _request_heartbeats(
        self, pairs: list[Pair], probes: list[Probe], tolerances: dict[str, Any] | None
    ) -> None:
        """Ask the monitor processes to send heartbeats between these pairs, 20 times per second.

        ``probes`` are further heartbeats, as (sender, receiver, port). ``tolerances`` has the delay and loss
        that do not count as a cut.
        """
        rows = [list(pair) for pair in pairs]
        ports: dict[str, Any] = {"ports": [list(probe) for probe in probes]} if probes else {}
        self._link.request(
            "watch", monitor=True, pairs=rows, hz=20, patience=tolerances, within_s=20, **ports
        )

    def _warn_if_unverifiable(self, plan: Plan) -> None:
        """Journal a warning for each fault whose effect cannot be verified between these hosts.

        Each occurrence of a fault is checked only once, and identical warnings from one call are merged.
        """
        has_several_hosts = self._link.several
        if not has_several_hosts:  # only probes between hosts can lack a route
            return
        unchecked = [
            occurrence for occurrence in plan.occurrences if occurrence.name not in self._checked_occurrences
        ]
        self._checked_occurrences.update(occurrence.name for occurrence in unchecked)
        problems = (
            unverifiable(plan, occurrence, self._link.probe_routes, self._link.host_of)
            for occurrence in unchecked
        )
        for text in dict.fromkeys(problem.text for problem in problems if problem):
            emit(self._write, ProgressEvent, text=f"warning: {text}")

    def _expect_silence(self, *, resend: bool = False) -> None:
        """Tell the agents which heartbeats the active cuts should drop.

        This matters only if the plan degrades some link. The agents then tolerate lost heartbeats, and report
        only a long series of losses. A short cut would go unreported, unless the agents know to expect it.

        With ``resend``, the list is sent even if it has not changed.
        """
        if self._tolerances is None:  # no link is degraded, or ``watch`` has not run yet
            return
        model = self._model
        cut: list[Pair | Probe] = [pair for pair in self._watched if model.is_cut(*pair)]
        for source, target, port in self._probed:
            if (port_cut := model.on_link(source, target, PortCut)) and port in port_cut.ports:
                cut.append((source, target, port))
        if resend or cut != self._expected_cut:
            with suppress(LinkError):  # the cut then stays unverified
                self._link.request("silence", monitor=True, cut=cut, within_s=2)
                self._expected_cut = cut
                self._is_slow = False  # this request also restores the normal heartbeat rate

    def set_quiet(self, quiet: bool) -> None:
        """Slow the heartbeats down in a quiet period, if they all pass and scans report reachability."""
        slow = quiet and self.scans_every_sample and all(self.heartbeats.values())
        # The ``silence`` request to the monitor processes sets both the heartbeat rate and the
        # expected cuts, so the cuts are sent again.
        if slow != self._is_slow:
            with suppress(LinkError):  # the next call tries again
                self._link.request("silence", monitor=True, cut=self._expected_cut, slow=slow, within_s=2)
                self._is_slow = slow

    def unchecked_heals(self) -> set[str]:
        """Return the fault occurrences that must stay in the plan, for a later phase to verify their heal."""
        return self._measurements.unchecked_heals()

    def forget(self, occurrences: Collection[str]) -> None:
        """Discard these fault occurrences' state, so that later ones with the same names are measured."""
        self._measurements.forget(occurrences)
        self._checked_occurrences.difference_update(occurrences)

    def on_heartbeat(self, event: Mapping[str, Any]) -> None:
        """Record and journal a change in a heartbeat's state.

        ``through`` is whether the pair's heartbeats pass, and ``since`` when that changed.
        """
        pair = (event["pair"][0], event["pair"][1])
        self.heartbeats[pair] = event["through"]
        self.changed_at = max(self.changed_at, event["since"])
        since = self._clock.from_monotonic(event["since"])
        # Keep the fields that say which host the event came from, if it has them.
        origin = cast("FromHost", {k: event[k] for k in ("host", "raw") if k in event})
        emit(self._write, BeatEvent, pair=list(pair), through=event["through"], since=since, **origin)

    def on_change(self, change: PlannedChange, plan: Plan, until_s: float | None) -> None:
        """Schedule the measurements between this change and the next one, at ``until_s``."""
        self._measurements.on_change(change, plan, until_s)
        self._model = change.model
        self._expect_silence()
        now = self._clock.timeline()
        # If samples include no scan, schedule one for this phase, unless the phase lasts at most 2 s.
        if not self.scans_every_sample and (until_s is None or until_s - now > 2.0):
            scan_at_s = now + SETTLE_S  # allow the change to take effect first
            self._measurements.look(at_s=scan_at_s, job=self.scan)

    def run_due(self) -> None:
        """Run the measurements that are due."""
        self._measurements.run_due()

    def end(self) -> None:
        """Enter the final phase; measurements of the last heal continue while ``busy`` is true."""
        self._measurements.end()

    @property
    def busy(self) -> bool:
        """Whether something is still being measured."""
        return self._measurements.busy

    def scan(self) -> None:
        """Probe the reachability of every ordered pair of nodes once."""
        reply = self._link.request("sweep", monitor=True, within_s=30)
        emit(self._write, SweepEvent, reach=reply["reach"], at=self._clock.from_monotonic(reply["at"]))
