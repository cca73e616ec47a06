"""Adds the blind spots of a held run to its verdict."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from math import inf
from typing import Any

from runner.judge.blind_spots import remedies
from runner.judge.blind_spots.periods import (
    Onset,
    has_process,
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
    """Add to a held verdict the defects that its scenario would have missed, and those it would have caught.

    Any other verdict is returned unchanged. The analysis inserts (plants) each defect into the run's
    ``journal``, and judges that again. Each such judgement is a replay.

    Replays are expensive, so the analysis is skipped if their number times the journal's size exceeds
    ``BUDGET``. If the user ``requested`` the analysis, there is no limit. The limit counts work, not time, so
    the same journal always gives the same result.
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
    """Read the journal up to the end of the run, and return its events and its size.

    The size estimates the work of judging the journal once. It counts one unit for each event, for each node
    in a sample, and for every ``REQUESTS_PER_UNIT`` requests of a workload. Read-back events add a little
    more. Raise OverBudgetError as soon as the size exceeds ``limit``.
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
        elif event["event"] in ("found", "read"):  # the two kinds of read-back event
            streams_with_found_keys = event.get("of") or event.get("there") or ()
            size += len(streams_with_found_keys) / 2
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
        """Report in which periods of the run, and at which nodes, the scenario would have caught a defect.

        A period is a part of the run, such as the time during or after a fault. Each period gets a
        CaughtDefect if the defect is always caught in it, and otherwise a BlindSpot. If all periods have the
        same result, a single entry stands for the whole run.
        """
        attempts = [attempt for attempt in self._attempts(defect) if attempt.outcome.result != "impossible"]
        if attempts and all(attempt.outcome.result == "caught" for attempt in attempts):
            return [CaughtDefect(defect, ALWAYS)]
        blind_spot = self._whole_run_blind_spot(defect, attempts)

        attempts_by_period: dict[str, list[Attempt]] = {}
        for attempt in sorted(attempts, key=_period_start):
            attempts_by_period.setdefault(attempt.onset.period.name, []).append(attempt)
        # The nodes at which the defect is not caught. None means no node, and an empty tuple every node.
        blind_nodes_by_period = {
            period: self._blind_nodes(period_attempts)
            for period, period_attempts in attempts_by_period.items()
        }

        distinct_results = set(blind_nodes_by_period.values())
        if len(distinct_results) <= 1:  # all periods are alike
            blind_nodes = next(iter(distinct_results), None)
            return [replace(blind_spot, nodes=blind_nodes or ())]
        entries: list[BlindSpot | CaughtDefect] = []
        for period, nodes in blind_nodes_by_period.items():
            if nodes is None:
                entries.append(CaughtDefect(defect, period))
            else:
                entries.append(replace(blind_spot, period=period, nodes=nodes))
        return entries

    def _whole_run_blind_spot(self, defect: Defect, attempts: list[Attempt]) -> BlindSpot:
        """Return the blind spot of a defect that is not always caught, with the advice on how to catch it.

        ``attempts`` are the results of inserting (planting) the defect into the journal. If the expectations
        missed it in one of them, the advice is to add an expectation. Otherwise the defect would leave no
        trace in the journal, and its blind spot has the cause "unobserved".
        """
        missed = [attempt for attempt in attempts if attempt.outcome.result == "missed"]
        if missed:
            latest_miss = max(missed, key=lambda attempt: attempt.onset.at)
            return BlindSpot(defect, ALWAYS, self._remedy(defect, latest_miss))
        # The usual advice is to observe more. But if the defect could never be planted although the nodes
        # report blocks or heights, the advice may be to let the chain grow.
        was_never_planted = not attempts
        remedy = remedies.for_unobserved(
            defect,
            self._index,
            has_chain=was_never_planted and bool(self._block_facts),
            has_height=was_never_planted and self._has_height,
        )
        return BlindSpot(defect, ALWAYS, remedy, cause="unobserved")

    def _blind_nodes(self, attempts: list[Attempt]) -> tuple[str, ...] | None:
        """Return the nodes at which a planted defect went undetected, as the value for ``BlindSpot.nodes``.

        There are three results: None if all ``attempts`` were caught, an empty tuple ("at every node") if the
        defect went undetected at all the nodes that were tried, and otherwise those nodes in network order.
        """
        blind = {node for attempt in attempts if attempt.outcome.result != "caught" for node in attempt.nodes}
        if not blind:
            return None
        tried = {node for attempt in attempts for node in attempt.nodes}
        if blind == tried:
            return ()
        return tuple(node.name for node in self._index.nodes if node.name in blind)

    def _attempts(self, defect: Defect) -> Iterator[Attempt]:
        """Insert (plant) a defect into the journal at various nodes and times, and yield each outcome.

        Nodes that the scenario treats alike form a class, and only the first node of each class is tried. An
        onset is a time at which the defect begins. A momentary defect (a crash or a rollback) can begin only
        while the node is running. A lost write is tried once for each workload that is read back.
        """
        is_momentary = defect in MOMENTARY
        stall_s = self._stall_s if defect in ("halt", "stuck_node") else MIN_STALL_S
        onsets = onsets_of(self._index, self._periods, is_permanent=not is_momentary, stall_s=stall_s)
        loads: list[str] = []
        if defect == "lost_write":
            loads = [name for name, workload in self._index.loads.items() if workload.readers]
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
        """Return the classes of nodes in which a defect is worth trying.

        A class consists of nodes that the scenario treats alike. Nodes that cannot have the defect are
        removed from their class. If the defect is a lost write, ``load`` names its workload.
        """
        # A permanent defect is planted only at nodes that run until the end.
        is_momentary = defect in MOMENTARY
        classes = [nodes for nodes in self._classes if is_momentary or nodes[0] in self._lasting]
        exempt = self._exempt(defect, load)
        without_exempt = [tuple(node for node in nodes if node not in exempt) for nodes in classes]
        eligible = [nodes for nodes in without_exempt if nodes]
        # A halt affects all nodes, so one class is enough.
        return eligible[:1] if defect == "halt" else eligible

    def _exempt(self, defect: Defect, load: str | None) -> frozenset[str]:
        """Return the nodes that cannot have a defect, because it concerns the job of one of their partners.

        Partners are the nodes of one participant, such as a beacon node and its validator client. For
        example, the validator client has no chain, so it cannot fork. Any node can crash or fall silent. If
        the defect is a lost write, ``load`` names its workload.
        """
        layers = self._replays.layers
        if defect == "lost_write":
            # A write can be lost only where it is read back, and not at the partners of those nodes.
            readers = self._index.loads[load].readers if load else ()
            partners = frozenset(partner for node in readers for partner in layers.partners(node))
            return partners.difference(readers)
        if defect in ("crash", "silence"):
            return frozenset()
        if defect == "lost_connections":
            return layers.exempt("")  # the nodes that are not part of the peer graph
        return layers.exempt("height")  # the nodes that report no height, but have a partner that does

    def _is_running(self, node: str, onset: Onset) -> bool:
        return has_process(self._index, node, onset.at)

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
