"""Adds the blind spots of a held run to its verdict."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from math import inf
from typing import Any

from runner.judge.blind_spots import remedies
from runner.judge.blind_spots.periods import (
    Onset,
    lasting_nodes,
    node_classes,
    onsets_of,
    periods_of,
    stall_time_s,
)
from runner.judge.blind_spots.replays import MOMENTARY, OverBudgetError, Replays
from runner.judge.blind_spots.search import Outcome, Search
from runner.judge.judge import gc_disabled, index_of
from runner.judge.planting.defects import Event, Events, Planted
from runner.predicates.progress import MIN_STALL_S
from runner.records.blind_spots import ALWAYS, DEFECTS, BlindSpot, CaughtDefect, Defect
from runner.records.verdict import Verdict
from runner.scenario.model import Scenario

BUDGET = 150_000
"""The work that the analysis may do unless it is requested: replays times the size of the journal."""
REPLAYS_PER_CLASS = len(DEFECTS)
MIN_REPLAYS = 4 * REPLAYS_PER_CLASS
"""The replays of a typical run. A journal that is too large for them is skipped without any."""
REQUESTS_PER_UNIT = 20
"""The size of a journal counts events, node samples, and groups of this many requests."""


def with_blind_spots(
    verdict: Verdict, scenario: Scenario, journal: Iterable[Event], *, requested: bool = False
) -> Verdict:
    """Return a held verdict with its blind spots, and any other verdict unchanged.

    ``journal`` is read from its start. A large run is skipped unless ``requested``. The limit counts work,
    not time, so the same journal always gives the same result.
    """
    if verdict.verdict != "held":
        return verdict
    try:
        with gc_disabled():
            max_size = inf if requested else BUDGET / MIN_REPLAYS
            events, size = _read(journal, max_size)
            max_replays = inf if requested else BUDGET / size
            analysis = Analysis(scenario, events, max_replays)
            entries = [entry for defect in DEFECTS for entry in analysis.examine(defect)]
    except OverBudgetError:
        return replace(verdict, blind_spot_analysis="skipped")
    except Exception:  # A verdict is worth more than its analysis, whatever went wrong in it.
        return replace(verdict, blind_spot_analysis="failed")
    return replace(
        verdict,
        blind_spot_analysis="complete",
        blind_spots=tuple(entry for entry in entries if isinstance(entry, BlindSpot)),
        would_have_caught=tuple(entry for entry in entries if isinstance(entry, CaughtDefect)),
    )


def _read(journal: Iterable[Event], limit: float) -> tuple[Events, float]:
    """Return the events up to the end of the run, and their size. Raise OverBudgetError above ``limit``.

    The size estimates the work of one replay. It counts one unit for each event, for each node in a sample,
    and for every ``REQUESTS_PER_UNIT`` requests of a workload.
    """
    events, size, node_count = [], 0.0, 0
    for event in journal:
        events.append(event)
        size += 1
        if event["event"] == "run":
            node_count = len(event.get("nodes", ()))
        elif event["event"] == "sample":
            size += node_count
        elif event["event"] == "load":
            # ``ms`` lists the requests' latencies.
            request_count = sum(len(outcomes.get("ms", ())) for outcomes in event["nodes"].values())
            size += request_count / REQUESTS_PER_UNIT
        # A read-back event adds half a unit for each request stream in which it found keys.
        elif event["event"] in ("found", "read"):
            size += len(event.get("of") or event.get("there") or ()) / 2
        # A network with very many nodes is rejected at the header, before its samples are read.
        if max(size, node_count * MIN_REPLAYS) > limit:
            raise OverBudgetError
        if event["event"] == "end":
            break
    return events, size


@dataclass(frozen=True)
class Attempt:
    """The outcome of one defect and onset for a class of nodes."""

    nodes: tuple[str, ...]
    load: str | None
    onset: Onset
    outcome: Outcome


class Analysis:
    """The search for the blind spots of one run. Its methods raise OverBudgetError."""

    def __init__(self, scenario: Scenario, events: Events, budget: float) -> None:
        """Index a run's events. ``budget`` is the most replays of the journal that the analysis may make."""
        self._index, _ = index_of(events)
        # Sampling goes on during the final read-back, when a defect would be too late for any window.
        events = [
            event
            for event in events
            if event["event"] != "sample" or event["t"] <= self._index.observed_until
        ]
        self._periods = periods_of(self._index)
        self._classes = node_classes(scenario, self._index)
        """The groups of nodes that the scenario treats alike."""
        if REPLAYS_PER_CLASS * len(self._classes) > budget:
            raise OverBudgetError
        self._lasting = lasting_nodes(self._index)
        """The nodes that should be running at the end of the run."""
        self._stall_s = stall_time_s(scenario, self._index, events)
        self._replays = Replays(scenario, events, budget)
        self._has_height = any("height" in facts for facts in _sampled_facts(events))
        self._block_facts = {
            fact
            for facts in _sampled_facts(events)
            for fact, value in facts.items()
            if isinstance(value, list | tuple)
        }
        """The sampled facts whose values are blocks, that is, [height, hash] pairs."""

    def examine(self, defect: Defect) -> list[BlindSpot | CaughtDefect]:
        """Plant a defect in each period of the run, and report where it is caught and where it is missed.

        Return one entry for each period, or one for the whole run if all periods are alike.
        """
        attempts = [attempt for attempt in self._attempts(defect) if attempt.outcome.result != "impossible"]
        if attempts and all(attempt.outcome.result == "caught" for attempt in attempts):
            return [CaughtDefect(defect, ALWAYS)]
        blind_spot = self._whole_run_blind_spot(defect, attempts)
        period_names = dict.fromkeys(
            attempt.onset.period.name for attempt in sorted(attempts, key=_period_start)
        )
        # Per period, the nodes at which the defect is not caught: None for no node, and empty for all.
        blind_nodes_by_period = {
            period_name: self._blind_nodes(
                [attempt for attempt in attempts if attempt.onset.period.name == period_name]
            )
            for period_name in period_names
        }
        distinct_results = set(blind_nodes_by_period.values())
        if len(distinct_results) <= 1:  # all periods are alike
            blind_nodes = next(iter(distinct_results), None)
            return [replace(blind_spot, nodes=blind_nodes or ())]
        return [
            CaughtDefect(defect, period_name)
            if nodes is None
            else replace(blind_spot, period=period_name, nodes=nodes)
            for period_name, nodes in blind_nodes_by_period.items()
        ]

    def _whole_run_blind_spot(self, defect: Defect, attempts: list[Attempt]) -> BlindSpot:
        """Return the blind spot of a defect that is not always caught, with the advice on how to catch it.

        The defect was either planted and missed in some of the ``attempts``, or nothing observes it.
        """
        missed = [attempt for attempt in attempts if attempt.outcome.result == "missed"]
        if missed:
            latest_miss = max(missed, key=lambda attempt: attempt.onset.at)
            return BlindSpot(defect, ALWAYS, self._remedy(defect, latest_miss))
        # Without any attempt, the defect could not be planted even in the blocks or heights that the nodes do
        # report, which needs a different remedy.
        remedy = remedies.for_unobserved(
            defect,
            self._index,
            has_chain=not attempts and bool(self._block_facts),
            has_height=not attempts and self._has_height,
        )
        return BlindSpot(defect, ALWAYS, remedy, cause="unobserved")

    def _blind_nodes(self, attempts: list[Attempt]) -> tuple[str, ...] | None:
        """Return the nodes at which some of these attempts were not caught, in network order.

        Return None if every attempt was caught. If all attempted nodes are affected, return an empty tuple,
        which is how ``BlindSpot.nodes`` says "at every node".
        """
        blind = {node for attempt in attempts if attempt.outcome.result != "caught" for node in attempt.nodes}
        if not blind:
            return None
        if blind == {node for attempt in attempts for node in attempt.nodes}:
            return ()
        return tuple(node.name for node in self._index.nodes if node.name in blind)

    def _attempts(self, defect: Defect) -> Iterator[Attempt]:
        """Plant a defect at one node of each class of equivalent nodes; yield each onset time's outcome.

        A momentary defect is planted only at times when the node is running. A lost write is tried for each
        workload that is read back.
        """
        is_momentary = defect in MOMENTARY
        stall_s = self._stall_s if defect in ("halt", "stuck_node") else MIN_STALL_S
        onsets = onsets_of(self._index, self._periods, is_permanent=not is_momentary, stall_s=stall_s)
        loads = [name for name, load in self._index.loads.items() if load.readers and defect == "lost_write"]
        for load in loads or (None,):  # None: a single pass that concerns no workload
            search = Search(self._replays, defect, has_finality="finalized" in self._block_facts, load=load)
            for nodes in self._eligible_classes(defect, load):
                representative = nodes[0]
                possible_onsets = [
                    candidate
                    for candidate in onsets
                    if not is_momentary or self._is_running(representative, candidate)
                ]
                for onset, outcome in search.run(representative, possible_onsets).items():
                    yield Attempt(nodes, load, onset, outcome)

    def _eligible_classes(self, defect: Defect, load: str | None) -> list[tuple[str, ...]]:
        """Return the classes of equivalent nodes to plant a defect in, without the nodes that cannot have it.

        ``load`` names the workload of a lost write.
        """
        # A permanent defect is planted only at nodes that run until the end.
        classes = [nodes for nodes in self._classes if defect in MOMENTARY or nodes[0] in self._lasting]
        exempt = self._exempt(defect, load)
        without_exempt = [tuple(node for node in nodes if node not in exempt) for nodes in classes]
        eligible = [nodes for nodes in without_exempt if nodes]
        # A halt affects all nodes, so one class is enough.
        return eligible[:1] if defect == "halt" else eligible

    def _exempt(self, defect: Defect, load: str | None) -> frozenset[str]:
        """Return the nodes at which a defect cannot be planted, because a partner client has that role.

        Partners are the clients of one participant. Only some of them hold the chain, the peers or the writes
        of the workload ``load``, but each can crash or fall silent.
        """
        layers = self._replays.layers
        if defect == "lost_write":
            readers = self._index.loads[load].readers if load else ()
            partners = frozenset(partner for node in readers for partner in layers.partners(node))
            return partners.difference(readers)
        if defect in ("crash", "silence"):
            return frozenset()
        # The empty fact name stands for the observed connection graph.
        return layers.exempt("" if defect == "lost_connections" else "height")

    def _is_running(self, node: str, onset: Onset) -> bool:
        return self._index.model_timeline.status(onset.at, node) == "running"

    def _remedy(self, defect: Defect, latest: Attempt) -> str:
        """Return the advice on how to catch a defect. ``latest`` is the last-starting attempt that missed it.

        The defect is planted again, because the advice is derived from the edited journal.
        """
        result = self._replays.plant(defect, latest.nodes[0], latest.onset.at, latest.load)
        planted = result if isinstance(result, Planted) else None
        return remedies.for_missed(defect, latest.onset, planted, self._replays, self._index)


def _sampled_facts(events: Events) -> Iterator[Mapping[str, Any]]:
    """Yield the facts of each node's entry in each sample."""
    for event in events:
        if event["event"] == "sample":
            for entry in (event.get("nodes") or {}).values():
                yield entry.get("facts") or {}


def _period_start(attempt: Attempt) -> float:
    return attempt.onset.period.start
