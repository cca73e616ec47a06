"""The change to a scenario that closes a blind spot."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from math import floor

from runner.evidence.findings.advice import MAP_HEIGHT, PROBE
from runner.evidence.observed.node_states import State
from runner.judge.blind_spots.periods import MOMENTARY, Period, Run
from runner.judge.signals.expressions import bare_cause, leaves
from runner.judge.windows.window import Window
from runner.records.blind_spots import ALWAYS, Defect
from runner.scenario.model import Scenario
from runner.scenario.observers.observe import facts_of, points_in, queries_of

_TO_OBSERVE = {
    "silence": "query the nodes' API in 'observe', and expect 'up'",
    "halt": f"{MAP_HEIGHT}, and expect 'progress'",
    "refused_writes": "add a 'workload', and expect 'serves'",
    "stuck_node": f"{MAP_HEIGHT}, and expect 'progress'",
    "fork": "map 'head' to [HEIGHT, HASH] in 'observe', and expect 'agree: head'",
    "conflict": "map 'finalized' to [HEIGHT, HASH] in 'observe', and expect 'no_conflict'",
    "rollback": f"{MAP_HEIGHT}, and expect 'never_back'",
    "lost_connections": "map the nodes' peers under 'graphs' in 'observe', and expect 'connected'",
    "lost_write": "add a 'workload' with 'find', and 'always: nothing_lost'",
}


def for_unobserved(defect: str, run: Run | None = None, facts: Collection[str] = ()) -> str:
    """Advise how to make a defect show in the journal. ``facts`` are observed, but did not rise."""
    if defect == "lost_write" and run and any(load.readers for load in run.index.loads.values()):
        return "read writes back at every node with 'find.at', and expect 'always: nothing_lost'"
    if defect in ("conflict", "rollback") and facts:
        return f"make '{_first_of(facts, 'finalized', 'height')}' rise during and after the faults"
    if defect == "lost_write" and run and run.scenario.workload:
        return "add 'find' to the workload, and expect 'always: nothing_lost'"
    if run and (source := _declared_source(defect, run.scenario)):
        return source
    return _TO_OBSERVE.get(defect, "let the nodes run for longer")


def _declared_source(defect: str, scenario: Scenario) -> str:
    """Return how to repair the source that would show a defect, if the scenario has one."""
    if defect == "refused_writes":
        return "make the workload succeed at every node" if scenario.workload else ""
    queries = [query for group in scenario.network.groups for query in queries_of(scenario.network, group)]
    if defect in ("halt", "stuck_node", "rollback") and facts_of(queries) & {"height", "head"}:
        return PROBE.format("height")
    fact = {"fork": "head", "conflict": "finalized"}.get(defect)
    return PROBE.format(fact) if fact in points_in(queries) else ""


def for_missed(
    defect: Defect, facts: Collection[str], periods: Sequence[Period], run: Run, windows: Mapping[str, Window]
) -> str:
    """Advise which expectation catches a defect that changes ``facts``, and was missed in ``periods``."""
    name, fact = {
        "crash": ("no_crash", ""),
        "conflict": ("no_conflict", _first_of(facts, "finalized")),
        "rollback": ("never_back", _first_of(facts, "finalized", "height")),
        "lost_write": ("nothing_lost", ""),
        "silence": ("up", ""),
        "refused_writes": ("serves", ""),
        "fork": ("agree", _first_of(facts, "head")),
        "lost_connections": ("connected", ""),
    }.get(defect, ("progress", _first_of(facts, "height")))
    check = f"{{{name}: {fact}}}" if fact else name
    checked = {
        f"{one.phase} {one.of}".strip()
        for one in run.scenario.explicit
        for leaf in map(bare_cause, leaves(one.that))
        if (leaf.condition, leaf.fact) == (name, fact)
    }
    if defect in MOMENTARY:
        return f"apply '{name}' to every node" if ALWAYS in checked else f"add 'always: {check}'"
    cut_off = {node for one in periods for node in _without_quorum(run, one) if defect != "silence"}
    of_quorum = " of the nodes that have a quorum" * bool(cut_off)
    period = min(periods, key=lambda period: period.end - period.start)
    phase, _, step = period.name.partition(" ")
    if run.index.end_reason == "decided" and any(window.frame.cut_short for window in windows.values()):
        return "run without --brief" if checked else f"expect '{check}', and run without --brief"
    if ALWAYS in checked or checked >= {one.name for one in periods}:
        return f"apply '{name}' to more nodes, with tighter limits, or for longer"
    if period.name == ALWAYS:
        return f"add 'always: {check}'"
    if any(other.name != period.name for other in periods):
        return f"expect '{check}'{of_quorum} in each period"
    if cut_off:
        sides = next(one.sides for one in run.index.occurrences.values() if one.step == step)
        side = next((side for side, nodes in sides.items() if {*nodes} == {*run.nodes} - cut_off), "")
        if not side or phase != "during":
            return f"expect '{check}'{of_quorum} {period.name}"
        check = f"{{{name}: {{{f'fact: {fact}, ' * bool(fact)}of: {step}.{side}}}}}"
    if phase == "during":
        return f"add '{{during: {step}, that: {check}}}'"
    if period.end - period.start < run.stall_s + 2 and len(periods) > 1:
        return f"leave more time after each '{step}', or add 'always: {check}'"
    within_s = max(1, floor(period.end - period.start - run.stall_s - 1))
    return f"add '{{after: {step}, within: {within_s}s, that: {check}}}'"


def _without_quorum(run: Run, period: Period) -> list[str]:
    middle = (period.start + period.end) / 2
    return [node for node in run.nodes if middle in run.spans(node, State.NO_QUORUM)]


def _first_of(facts: Collection[str], *preferred: str) -> str:
    return next((fact for fact in preferred if fact in facts), min(facts, default=preferred[-1]))
