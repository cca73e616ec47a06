"""The rules for which observations count as coverage: responses, event time and continuity."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from math import inf
from typing import TYPE_CHECKING

from runner.evidence.decision.isolation import bridged_silences
from runner.evidence.findings.evidence import NodeEvidence, Observed
from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.builtin_facts import FINALITY_LAG, MEASURED_FACTS
from runner.evidence.observed.node_states import State
from runner.evidence.observed.snapshot import NodeView
from runner.evidence.observed.visibility import exceeds_resolution

if TYPE_CHECKING:
    from runner.evidence.decision.instant import Instant

DERIVED_FROM = {"lag": "height", "finality_age": "finalized", "fork_depth": "head", "reorg_depth": "head"}
"""Fact that Seatrial computes → the reported fact that it is computed from."""


def derived_from(view: Instant, fact: str) -> str:
    """Return the fact from which Seatrial can compute a fact, or else that fact itself."""
    return (
        "finalized"
        if fact == FINALITY_LAG and view.memory.is_built_in(fact)
        else DERIVED_FROM.get(fact, fact)
    )


def is_measured(view: Instant, fact: str) -> bool:
    """Return whether a fact is measured on a node's host, so that it needs no response."""
    return fact in MEASURED_FACTS and view.memory.is_built_in(fact)


def source_of(view: Instant, fact: str) -> str:
    """Return the node-reported fact from which a computed fact is derived."""
    return fact if fact in view.memory.known else derived_from(view, fact)


def unobserved(view: Instant, facts: Sequence[str]) -> Mapping[str, NodeEvidence]:
    """Return the nodes whose latest values of ``facts`` are no evidence about this instant, and why."""
    silent: Iterable[NodeView] = view.now.unresponsive
    if silent and facts and all(is_measured(view, fact) for fact in facts):
        series = [view.memory.series(fact) for fact in facts]
        silent = (
            n
            for n in silent
            if n.answers is None
            or any(n.name not in values or values[n.name].at(view.now.t) is None for values in series)
        )
    return outdated(view, facts) | {node.name: no_response(node) for node in silent}


def no_response(node: NodeView) -> NodeEvidence:
    """Describe a node that did not respond, or that Seatrial failed to query."""
    detail = f" ({node.why})" if node.why not in ("", "not observed") else ""
    if node.answers is None:
        return Observed.GAP, f"was not observed{detail}"
    if node.response == "error":
        return Observed.SILENT, f"responds with {node.why}"
    if node.response == "invalid":
        return Observed.SILENT, f"responds, but {node.why}"
    return Observed.SILENT, f"does not respond{detail}"


def outdated(view: Instant, facts: Sequence[str]) -> dict[str, NodeEvidence]:
    """Return the nodes whose polled values of ``facts`` are too old to judge, each with the reason.

    A node has a gap if its next poll is overdue. It is only pending if its last poll is on schedule but
    preceded the window, because that value may be from before the fault.
    """
    visibility = view.memory.visibility
    by_node: dict[str, NodeEvidence] = {}
    for fact in (source_of(view, name) for name in facts):
        for node, polls in visibility.polls.get(fact, {}).items():
            last_requested_at, _ = polls[-1]
            text = f"was last polled for {fact} at {view.at(last_requested_at)}"
            is_poll_overdue = view.now.t > visibility.due(node, fact) + view.sample_s
            if is_poll_overdue:
                by_node[node] = Observed.GAP, text
            elif last_requested_at < view.span_start and view.phase != "before":
                # The steady state ("before") is exempt: no fault can have changed the value since the poll.
                by_node[node] = Observed.PENDING, f"{text}, before the window opened"
    return by_node


def last_polled(view: Instant, facts: Sequence[str], nodes: Iterable[str]) -> float | None:
    """Return the time of the most recent poll of ``facts`` at any of the nodes.

    Polls are recorded only for facts that are queried less often than the samples. For example, with a poll
    every 10 s, the values in the sample at 27 s may date from 20 s. Return None if some node has no recorded
    poll, because its values are then as recent as the sample.
    """
    recorded_polls = view.memory.visibility.polls  # fact → node → its polls, oldest first
    polls_by_fact = [polls for fact in facts if (polls := recorded_polls.get(source_of(view, fact)))]
    if not polls_by_fact:
        return None
    request_times = []
    for node in nodes:
        latest_polls = [polls[node][-1] for polls in polls_by_fact if node in polls]
        if not latest_polls:
            return None
        request_times += [requested_at for requested_at, _ in latest_polls]
    return max(request_times, default=None)


def history_gaps(view: Instant, node: str, fact: str) -> list[Span]:
    """Return the periods of the window in which a node should have reported a fact, but did not.

    The time in which the node was down or starting does not count. Neither does a period that is no longer
    than the resolution.
    """
    spans = view.memory.visibility.interruptions(node, fact)
    if not spans:
        return []
    _, last_resumed = spans[-1]
    if last_resumed <= view.since:
        return []
    gaps: list[Span] = []
    for interrupted, resumed in spans:
        unobserved = Spans([(max(interrupted, view.since), min(resumed, view.now.t))])
        due = unobserved - _not_due(view, node, interrupted)
        gaps += due if exceeds_resolution(due.total, view.sample_s) else ()
    return gaps


def _not_due(view: Instant, node: str, interrupted: float) -> Spans:
    """Return when a node, unobserved since ``interrupted``, need not report a fact.

    That is its downtime. A fact that it has not reported since a start is also not due within the grace.
    If a standard check allows gaps, the start-up of a silent node lasts until it can reach a quorum, and a
    stalled disk counts like a pause.
    """
    memory = view.memory
    not_due = [(start, inf if end is None else end) for start, end in memory.down.get(node, ())]
    for start in (one for one in memory.states.starts(node) if interrupted < one.end):
        not_due.append((start.began, min(start.grace_end, start.interrupted)))
        if view.is_standard and view.missing:
            responded = memory.visibility.first_current(node, "", start.end)
            cut_off = memory.states.spans(node, State.NO_QUORUM).overlapping(start.end, start.end)
            not_due += ((start.end, min(end, responded)) for _, end in cut_off if end < inf)
    if view.is_standard and view.missing:
        not_due += memory.states.spans(node, State.STALLED)
    return Spans(not_due)


def is_never_observed(view: Instant, node: str, fact: str) -> bool:
    """Return whether a node's fact (empty: the node itself) has been unobserved throughout the window."""
    spans = view.memory.visibility.interruptions(node, fact)
    return any(start <= view.since and end > view.now.t for start, end in spans)


def incomplete_history(view: Instant, node: str, fact: str) -> NodeEvidence | None:
    """Describe a gap in a node's observations during the window; return None if there is none."""
    if view.is_running(node) and is_never_observed(view, node, fact):
        return Observed.GAP, f"did not report {fact} at any time in the window"
    # Dropped log lines in the window are a gap too, unless the expectation excuses any gaps.
    skipped_at = view.memory.skipped_lines.get((fact, node), -inf)
    if skipped_at > view.since and not view.missing:
        text = f"logged {fact} too often for every value to be kept, last at {view.at(skipped_at)}"
        return Observed.GAP, text
    gaps = history_gaps(view, node, fact)
    if gaps and not view.allows_gaps(gaps):
        gaps = list(Spans(gaps) - bridged_silences(view, node, fact))
    if not gaps or view.allows_gaps(gaps):
        return None
    start, end = max(gaps, key=lambda gap: gap[1] - gap[0])
    start = view.memory.visibility.last_report(node, fact, start)
    if end >= view.now.t:
        return Observed.GAP, f"has not reported {fact} since {view.at(start)}"
    return Observed.GAP, f"did not report {fact} from {view.at(start)} to {view.at(end)}"


def failed_audit(view: Instant, node: str, fact: str) -> NodeEvidence | None:
    """Report a running node whose blocks could not be re-read at the end of the run; otherwise None."""
    reason = view.memory.audit_failures.get((fact, node))
    if reason is None or not view.is_running(node):
        return None
    return Observed.GAP, f"returned no {fact} block in the final audit ({reason})"
