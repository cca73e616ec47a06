"""The failures that a forced stop can explain: those of its own node, and those that follow from them.

A lost write is in doubt if the stop hit the node that lacks the write, or the node that acknowledged it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.observed.process_index import ProcessIndex
from runner.evidence.observed.stops import Stop
from runner.judge.excuses.other_faults import EDGE_S
from runner.judge.excuses.table import Excuse
from runner.scenario.checks.waivers import is_named, waivers_of
from runner.scenario.model import Scenario
from runner.state.index import JournalIndex

REMEDY = (
    "raise 'stop.timeout' in the node's group, or make the node handle SIGTERM (an entrypoint needs 'exec'); "
    "'no_crash: {stop_within: …}' makes a slow stop a violation"
)


def waived(scenario: Scenario, index: JournalIndex) -> Iterator[Stop]:
    """Yield the forced stops of the steps for which ``graceful_stop`` is waived."""
    groups = {node: group.name for group in scenario.network.groups for node in group.members}
    for stop in (one for one in index.forced_stops if scenario.standard and not one.is_final):
        begun = (one for one in index.occurrences.values() if one.start <= stop.began + EDGE_S)
        cause = max(
            (one for one in begun if stop.node in one.targets), key=lambda one: one.start, default=None
        )
        if cause and any(
            is_named(stop.node, groups[stop.node], waiver.nodes or ("nodes",))
            for waiver in waivers_of(scenario)
            if waiver.check == "graceful_stop" and cause.step in waiver.steps
        ):
            yield stop


def blamed(finding: Finding) -> list[frozenset[str]]:
    """Return, for each part of a failure, the nodes of which any one can explain it by being damaged."""
    failing = (node for node, (answer, _) in finding.nodes.items() if answer is Answer.VIOLATED)
    return list(finding.explained_by) or [frozenset([node]) for node in failing]


def for_counterexample(
    rows: Iterable[Excuse], parts: Collection[frozenset[str]], first_seen: float, until: float
) -> Excuse | None:
    """Return the forced stop behind a safety failure, if forced stops explain all of its ``parts``.

    A failure without parts, such as a history that is not linearizable, may be due to any node.
    """
    active = [row for row in rows if row.start <= until and row.end >= first_seen]
    damaged = {row.node for row in active}
    if any(damaged.isdisjoint(part) for part in parts):
        return None
    involved = damaged.intersection(node for part in parts for node in part) or damaged
    return next((row for row in active if row.node in involved and row.start <= first_seen), None)


def explain_sample(rows: Sequence[Excuse], finding: Finding, t: float, processes: ProcessIndex) -> bool:
    """Return whether forced stops explain why a condition that can recover is not met at ``t``.

    Other nodes may fail for want of a damaged one, but only while that node fails too.
    """
    if finding.answer is Answer.HELD:
        return False
    parts = blamed(finding)
    if parts and any(cause.kind == "fork" for cause in finding.causes):
        return for_counterexample(rows, parts, t, t) is not None
    for row in (row for row in rows if row.start <= t <= row.end):
        if finding.nodes.get(row.node, (Answer.HELD,))[0] is not Answer.HELD:
            return True
        if processes.was_stopped(row.node, t, 0.0):
            if any(crash.node == row.node and row.start < crash.t <= t for crash in processes.crashes):
                return True
        elif not finding.per_node and not parts:
            return True
    return False
