"""The change to a scenario that closes a blind spot."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from math import ceil, inf
from typing import NamedTuple

from runner.judge.blind_spots.periods import Onset
from runner.judge.blind_spots.replays import Replays
from runner.judge.planting.defects import Planted
from runner.judge.state.index import JournalIndex
from runner.predicates.predicate import catalogue
from runner.records.blind_spots import Defect
from runner.scenario.model import All, Expectation, Named

MIN_WITHIN_S = 30
_HEIGHT = "map 'height' in 'observe'"
_TO_OBSERVE: dict[Defect, str] = {
    "silence": "query the nodes with 'observe', and expect 'up'",
    "halt": f"{_HEIGHT}, and expect 'progress'",
    "stuck_node": f"{_HEIGHT}, and expect 'progress'",
    "fork": "map 'head' to [HEIGHT, HASH] in 'observe', and expect 'agree: head'",
    "rollback": f"{_HEIGHT}, and expect 'never_back'",
    "lost_connections": "map the nodes' peers under 'graphs' in 'observe', and expect 'connected'",
    "lost_write": "add a 'workload' with 'find', and 'always: nothing_lost'",
}


class Check(NamedTuple):
    """A predicate, and the fact that it checks if it needs one."""

    predicate: str
    fact: str = ""

    def __str__(self) -> str:
        return f"{{{self.predicate}: {self.fact}}}" if self.fact else self.predicate

    def parsed(self) -> Named:
        """Return the predicate as part of an expectation."""
        fields = {"fact": self.fact} if self.fact else {}
        return Named(catalogue()[self.predicate].model_validate(fields), str(self))


def for_unobserved(defect: Defect, index: JournalIndex, *, has_chain: bool, has_height: bool = False) -> str:
    """Advise how to change a scenario in which a defect would leave no trace in the journal.

    Usually the scenario must observe something more. But ``has_chain`` and ``has_height`` mean that the nodes
    already report blocks or a height. The advice is then to make those grow, because a fork or rollback
    cannot show without growth.
    """
    if defect == "lost_write" and any(load.readers for load in index.loads.values()):
        return "read writes back at every node with 'find.at', and expect 'always: nothing_lost'"
    if defect in ("fork", "rollback") and has_chain:
        return "let the chain grow during the run"
    if defect == "rollback" and has_height:
        return "make 'height' rise during the run, for example with a 'workload'"
    return _TO_OBSERVE.get(defect, "let the nodes run for longer")


def for_missed(
    defect: Defect, latest: Onset, planted: Planted | None, replays: Replays, index: JournalIndex
) -> str:
    """Advise which expectation to add so that a scenario catches a defect that it missed.

    The miss was found by inserting (planting) the defect into the run's journal and judging that again.
    ``latest`` is the last start time at which the defect was missed, and ``planted`` is the journal with the
    defect at that time. ``replays`` judges journals, and is used to try out the advice.
    """
    facts = planted.facts if planted else frozenset()
    if invariant := _invariant(defect, facts):
        return f"add 'always: {invariant}'"
    check = _condition(defect, facts, has_only_workload=bool(planted and index.loads))
    # If the defect began during a step that lasts to the end of the run, no ``after`` window can catch it.
    if step := latest.period.open_step:
        return f"add '{{during: {step}, that: {check}}}'"
    fault_ends = [
        occurrence.end
        for occurrence in index.occurrences.values()
        if occurrence.end is not None and not occurrence.permanent
    ]
    if not fault_ends or index.header.get("undisturbed"):
        return f"add 'always: {check}'"
    # Prefer extending the last ``after`` expectation, if it then fails with the defect and holds without it.
    if planted and (last_recovery := _last_recovery(replays.expectations, index)):
        extended = [replace(last_recovery, that=All((last_recovery.that, check.parsed())))]
        if replays.failing(planted.events, extended) and not replays.failing(replays.events, extended):
            return f"add '{check}' to '{last_recovery.name}'"
    # ``serves`` would catch the defect only if every node failed and a workload noticed. Advise observing a
    # suitable fact instead.
    if check.predicate == "serves":
        return _TO_OBSERVE[defect]
    within_s = max(MIN_WITHIN_S, ceil(index.closed - max(fault_ends)))
    return f"add '{{after: faults, within: {within_s}s, that: {check}}}'"


def _invariant(defect: Defect, facts: Collection[str]) -> Check | None:
    """Return a check that catches a defect and can be expected ``always``, or None if there is none.

    For example, a healthy network never rolls back, even during faults. But it may halt during a fault, so a
    halt has no such check. ``facts`` are the facts that the defect changes.
    """
    if defect == "rollback":
        return Check("never_back", _first_of(facts, "finalized", "height"))
    if defect == "fork" and "finalized" in facts:
        return Check("no_conflict", "finalized")
    return {"crash": Check("no_crash"), "lost_write": Check("nothing_lost")}.get(defect)


def _condition(defect: Defect, facts: Collection[str], *, has_only_workload: bool) -> Check:
    """Return a check that fails for as long as the network has this defect, such as ``progress`` for a halt.

    ``facts`` are the facts that the defect changes. If a halt changes no fact, only a workload can notice it.
    The check is then ``serves``, provided that there is a workload (``has_only_workload``).
    """
    if defect == "fork":
        return Check("agree", _first_of(facts, "head"))
    if defect in ("halt", "stuck_node"):
        if has_only_workload and not facts:
            return Check("serves")
        return Check("progress", _first_of(facts, "height"))
    return Check("up" if defect == "silence" else "connected")


def _first_of(facts: Collection[str], *preferred: str) -> str:
    """Return the first ``preferred`` fact that is in ``facts``.

    Fall back to the alphabetically first of ``facts`` or, if that is empty, to the last preferred one.
    """
    return next((fact for fact in preferred if fact in facts), min(facts, default=preferred[-1]))


def _last_recovery(expectations: Collection[Expectation], index: JournalIndex) -> Expectation | None:
    """Return the ``after`` expectation with the latest deadline."""

    def deadline(expectation: Expectation) -> float:
        """Return when the last fault that the expectation follows ended, plus its ``within``."""
        ends = (
            occurrence.end
            for occurrence in index.occurrences.values()
            if expectation.of in ("faults", occurrence.step, occurrence.name)
        )
        within_s = expectation.within.seconds(index.header.get("units") or {}) if expectation.within else 0
        return max((end for end in ends if end is not None), default=-inf) + within_s

    return max(
        (expectation for expectation in expectations if expectation.phase == "after"),
        key=deadline,
        default=None,
    )
