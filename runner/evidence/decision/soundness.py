"""Turns a predicate's evidence into held, violated or unknown. ``docs/soundness.md`` has the rules.

A sample without a running target counts neither way, and a window with only such samples is unknown. A
predicate that compares nodes has no result while only one node runs. A fact that is ``null``, or absent from
a full snapshot (a sample with ``key: true``), is unobserved until it is reported again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import inf
from operator import itemgetter

from runner.evidence.decision import observations, time_alignment
from runner.evidence.decision.view import View
from runner.evidence.findings import advice
from runner.evidence.findings.evidence import Coverage, Evidence, Gap, Needs, NodeEvidence, Observed
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.share import Share, grouped, parse_share
from runner.evidence.observed.visibility import RESOLUTION_S, exceeds_resolution

NOTHING_EXAMINED = Gap("nothing was examined", "check the targets and lengthen the window")
NO_TARGETS = Finding(
    Answer.UNKNOWN,
    "no node to check: the targets are stopped by a fault, or none is selected",
    neutral=True,
    remedy="select nodes that run in this window",
)
FIX_CUSTOM_CODE = "fix the custom predicate, then use 'seatrial judge RUN --scenario FILE'"
_JUST_BACK = Observed.PENDING, "has not run for long enough to be judged"
_ANSWERS = dict.fromkeys(Observed, Answer.UNKNOWN) | {
    Observed.MATCH: Answer.HELD,
    Observed.MISMATCH: Answer.VIOLATED,
}
_REMEDIES = {
    Observed.SILENT: f"check the node's log, raise 'timeout' in 'observe'{advice.OR_ALLOW_GAPS}",
    Observed.GAP: f"{advice.CHECK_OBSERVE}{advice.OR_ALLOW_GAPS}",
    Observed.PENDING: "lengthen the window, or poll ('every' in 'observe') or send ('rate') more often",
}


def decide(evidence: Evidence, view: View, needs: Needs) -> Finding:
    """Turn a predicate's evidence into its result: held, violated or unknown.

    A counterexample is enough for a violation. To hold, the predicate also needs enough observations, which
    ``needs`` describes.
    """
    evidence = _excusing_gaps(evidence, view)
    finding = Finding(Answer.HELD, evidence.summary)
    if evidence.nodes is not None:
        nodes = admissible(evidence.nodes, view, needs)
        finding = _over_nodes(evidence, nodes, view, needs)
        if finding.answer is Answer.VIOLATED and evidence.exempt:  # they may yet complete the share
            waiting = dict.fromkeys(sorted(evidence.exempt), _JUST_BACK)
            lenient = _over_nodes(evidence, {**waiting, **nodes}, view, needs)
            finding = lenient if lenient.answer is Answer.UNKNOWN else finding
    # If custom code failed, the result is unknown, unless the node outcomes already refute the expression.
    # Under ``not``, it is a predicate that holds that refutes the expression.
    refuting_answer = Answer.HELD if view.negated else Answer.VIOLATED
    is_refuted = evidence.nodes and finding.answer is refuting_answer
    if evidence.error and not is_refuted:
        finding = Finding(Answer.UNKNOWN, evidence.error, nodes=finding.nodes, remedy=FIX_CUSTOM_CODE)
    elif evidence.counterexample:
        remedy = evidence.remedy if view.phase == "before" else ""
        finding = Finding(Answer.VIOLATED, evidence.counterexample, nodes=finding.nodes, remedy=remedy)
    elif finding.answer is Answer.HELD:
        # No violation was found, but that is a pass only if enough was observed.
        if gap := evidence.pending:  # it is too early in the window to tell
            finding = Finding(Answer.UNKNOWN, gap.text, neutral=True, early=True, remedy=gap.remedy)
        elif gap := coverage_gap(evidence):
            finding = Finding(Answer.UNKNOWN, gap.text, remedy=gap.remedy)
    return finding._replace(
        distance=evidence.distance,
        unit=evidence.unit,
        overall=evidence.overall,
        coverage=evidence.coverage + finding.coverage,
        caveats=evidence.caveats + _slow_polls(view, needs.facts),
        confirmed=evidence.confirmed,
        error=evidence.error,
        causes=evidence.causes,
        measured_from=evidence.measured_from,
        is_average=evidence.is_average,
        may_lag=evidence.may_lag,
        failing_period=evidence.failing_period,
        outages=evidence.outages,
        allowed_s=evidence.allowed_s,
        explained_by=evidence.explained_by,
        excess=None if view.negated else evidence.excess,
        is_leak=evidence.is_leak,
        occurred_at=evidence.occurred_at,
        overdue_at=evidence.overdue_at,
    )


def _excusing_gaps(evidence: Evidence, view: View) -> Evidence:
    """Turn the gaps that have a period into a caveat, if ``missing`` allows them all."""
    dated = {gap: gap.period for gap in evidence.gaps if gap.period}
    if not dated or not view.allows_gaps(dated.values()):
        return evidence
    longest = max(dated, key=lambda gap: dated[gap][1] - dated[gap][0])
    return replace(
        evidence,
        gaps=tuple(gap for gap in evidence.gaps if gap not in dated),
        caveats=(*evidence.caveats, f"the longest gap that 'missing' excused: {longest.text}"),
    )


def coverage_gap(evidence: Evidence) -> Gap | None:
    """Return the first reason why the observations are insufficient for the predicate to pass."""
    if evidence.gaps:
        return evidence.gaps[0]
    for coverage in evidence.coverage:
        # By default, all required items must be examined, and at least one.
        minimum = max(1, coverage.required or 0) if coverage.minimum is None else coverage.minimum
        if coverage.examined < minimum:
            return coverage.gap or replace(NOTHING_EXAMINED, text=f"only {coverage}")
    examined_anything = evidence.nodes or any(coverage.examined for coverage in evidence.coverage)
    return None if examined_anything else NOTHING_EXAMINED


def admissible(nodes: Mapping[str, NodeEvidence], view: View, needs: Needs) -> Mapping[str, NodeEvidence]:
    """Return each node's outcome, replaced by a gap if the node was not observed well enough.

    For example, a node that has stopped responding must not pass on the value that it last reported. Some
    outcomes stand despite missing observations. That depends on ``needs.kind``:

    - ``current``: the predicate is about the present values. No outcome of an unobserved node stands.
    - ``history``: it is about the whole window. A mismatch stands, because one bad value is enough.
    - ``witness``: it waits for something to happen. A match stands, because that has then happened.
    - ``response``: it only needs the node to respond. A mismatch stands.
    """
    if not needs.facts and needs.kind != "response":
        return nodes
    unobserved = {
        node: gap for node, gap in observations.unobserved(view, needs.facts).items() if node in nodes
    }
    if needs.kind == "history":
        if view.phase != "after":  # a brief silence is excused, and must not hide that no poll was made
            unobserved |= observations.outdated(view, needs.facts)
        by_node = dict(nodes)
        for node, (outcome, _) in nodes.items():
            if outcome is Observed.MISMATCH:
                continue
            if gap := _uncovered(view, node, needs, unobserved.get(node)):
                by_node[node] = gap
        return by_node
    if needs.kind != "current":
        conclusive = Observed.MATCH if needs.kind == "witness" else Observed.MISMATCH
        unobserved = {node: gap for node, gap in unobserved.items() if nodes[node][0] is not conclusive}
    return _allowing_for_grace({**nodes, **unobserved} if unobserved else nodes, view, needs)


def _allowing_for_grace(
    nodes: Mapping[str, NodeEvidence], view: View, needs: Needs
) -> Mapping[str, NodeEvidence]:
    """Return the node outcomes, without the gaps of nodes that are still starting up.

    A restarted node may respond, and even be ready, before it can report every fact. During its start-up
    grace, such a node is left out. Any value that it does report is still judged, and owed from then on.

    A node that never became ready (``unconfirmed``) is not excused: its silence or missing fact is a gap. A
    window with a deadline of its own gives no grace, and neither does a failover time.
    """
    if view.has_deadline or view.is_failover or not view.memory.down:
        return nodes
    if not view.now.in_grace and all(
        nodes[name][0] is not Observed.GAP for name in view.memory.down if name in nodes
    ):
        return nodes
    by_node = {
        name: evidence
        for name, evidence in nodes.items()
        if evidence[0] is not Observed.GAP or not _lacks_facts_in_grace(view, name, needs)
    }
    for node in view.now.in_grace:
        if node.name not in by_node:
            continue
        outcome, text = nodes[node.name]
        if node.grace == "unconfirmed" and outcome in (Observed.SILENT, Observed.GAP):
            by_node[node.name] = Observed.GAP, f"{text}, and did not become ready before the run ended"
        elif outcome is Observed.GAP and node.answers:
            del by_node[node.name]
    return by_node


def _lacks_facts_in_grace(view: View, name: str, needs: Needs) -> bool:
    node = view.node(name)
    reported = view.memory.known & {observations.source_of(view, fact) for fact in needs.facts}
    lacking = [fact for fact in reported if node.facts.get(fact) is None]
    if not (lacking and node.answers and node.grace == "none"):
        return False
    now, visibility = view.now.t, view.memory.visibility
    gaps = (gap for fact in lacking for gap in visibility.interruptions(name, fact))
    lost_at = max((since for since, until in gaps if until > now), default=-inf)
    return any(
        one.began <= now <= one.grace_end and lost_at < one.end for one in view.memory.states.starts(name)
    )


def _uncovered(view: View, node: str, needs: Needs, unobserved: NodeEvidence | None) -> NodeEvidence | None:
    """Return the gap that keeps a node from passing a check of the whole window, or None if it has none.

    Normally, that is a period of the window in which a fact was not observed, or a failed final audit.

    ``unobserved`` is set if the node has no current value at this instant. For a running node, that alone is
    a gap in two cases: the expectation is about the time ``after`` a fault, or the node has not been polled
    in this window yet (``PENDING``).
    """
    if unobserved and view.is_running(node):
        outcome, _ = unobserved
        if view.phase == "after" or outcome is Observed.PENDING:
            return unobserved
    for fact in needs.facts:
        gap = observations.incomplete_history(view, node, fact) or observations.failed_audit(view, node, fact)
        if gap:
            return gap
    return None


def possible_results(share: Share, matching: int, unknown: int, total: int) -> set[bool]:
    """Return the possible results of a ``share`` requirement, with unknown nodes passing or failing."""
    return {share.accepts(matching + passing, total) for passing in range(unknown + 1)}


def is_overdue(view: View, silent_since: float) -> bool:
    """Return whether a node has been unresponsive for too long to be excused as a sampling gap."""
    return exceeds_resolution(view.now.t + view.sample_s - silent_since, view.sample_s)


def _over_nodes(evidence: Evidence, nodes: Mapping[str, NodeEvidence], view: View, needs: Needs) -> Finding:
    """Combine the outcomes of single nodes into one result for the predicate.

    ``nodes`` maps each node to (outcome, description), and ``evidence.share`` says how many must match. The
    result is unknown if the unobserved nodes could change it. For example, "at least 3" holds with 3 matches
    and 1 unobserved node, but is unknown with 2 matches and 1 unobserved node.
    """
    if not nodes:
        return NO_TARGETS
    silent = {
        node: since
        for node, since in view.memory.visibility.silent.items()
        if node in nodes and nodes[node][0] is Observed.SILENT
    }
    # If the predicate only requires a response, a long silence is a mismatch and not just missing data.
    overdue: dict[str, float] = {}
    if needs.kind == "response":
        overdue = {node: since for node, since in silent.items() if is_overdue(view, since)}
    if overdue:
        nodes = {**nodes, **{node: (Observed.MISMATCH, nodes[node][1]) for node in overdue}}

    share, total = parse_share(evidence.share), len(nodes)
    # A share with an upper limit, such as "exactly 1", can fail merely because a node's value is outdated.
    if share.is_capped and needs.kind == "current" and needs.facts:
        nodes = _discount_outdated(nodes, share, view, fact=needs.facts[0], silent=silent)
    counts = Counter(map(itemgetter(0), nodes.values()))
    matching = counts[Observed.MATCH]
    examined = matching + counts[Observed.MISMATCH]

    possible_answers = possible_results(share, matching, unknown=total - examined, total=total)
    depends_on_unobserved = len(possible_answers) == 2  # both held and violated are possible
    if depends_on_unobserved or not examined:
        finding = _undecided(evidence, nodes, counts)
        finding = finding._replace(
            silent_since=_blocking_silence(share, counts, silent, negated=view.negated)
        )
    else:
        finding = _decided(evidence, nodes, share, matching, holds=True in possible_answers)
        finding = finding._replace(silent_since=max(overdue.values(), default=None))
    return finding._replace(
        nodes={node: (_ANSWERS[outcome], text) for node, (outcome, text) in nodes.items()},
        coverage=(Coverage("nodes", examined, total),),
        per_node=share.kind in ("all", "most", "percent"),
        polled=_last_deciding_poll(finding.answer, nodes, share, view, needs),
    )


def _discount_outdated(
    nodes: Mapping[str, NodeEvidence], share: Share, view: View, *, fact: str, silent: Mapping[str, float]
) -> Mapping[str, NodeEvidence]:
    """Return the node outcomes, with a gap for each outdated response that may cause a false violation.

    For example, "exactly 1 leader" seems violated if the old leader was last polled before an election and
    the new leader after it. So if ``share`` is not met, a response becomes a gap if ``fact`` has since
    changed at another node. The ``silent`` nodes keep their outcome.
    """
    matching = sum(outcome is Observed.MATCH for outcome, _ in nodes.values())
    if share.accepts(matching, len(nodes)):
        return nodes
    return {**nodes, **time_alignment.superseded(view, fact, nodes.keys() - silent.keys())}


def _last_deciding_poll(
    answer: Answer, nodes: Mapping[str, NodeEvidence], share: Share, view: View, needs: Needs
) -> float | None:
    """Return when the values behind the result ``answer`` were last polled.

    A slowly polled fact can be much older than the sample, so the judge dates the result by this time. Only
    the deciding nodes count. For example, a violation is decided by the nodes that mismatch. With an upper
    limit, such as "exactly 1", all nodes decide.

    Return None if the values are as recent as the sample, or if the predicate checks the whole window.
    """
    if needs.kind == "history":
        return None
    deciding_nodes = (
        node for node, (outcome, _) in nodes.items() if share.is_capped or _ANSWERS[outcome] is answer
    )
    return observations.last_polled(view, needs.facts, deciding_nodes)


def _decided(
    evidence: Evidence, nodes: Mapping[str, NodeEvidence], share: Share, matching: int, *, holds: bool
) -> Finding:
    """Return the held or violated result, with a reason that names the nodes responsible for a violation."""
    if holds:
        counted = "" if share.kind in ("all", "any") else f" at {matching} of {len(nodes)}"
        return Finding(Answer.HELD, evidence.summary + counted)
    too_many_match = share.is_capped and matching > share.value
    blamed = Observed.MATCH if too_many_match else Observed.MISMATCH
    reason = grouped({node: text for node, (outcome, text) in nodes.items() if outcome is blamed})
    if share.kind != "all" and not (share.kind == "any" and len(nodes) == 1 and reason):
        reason = f"{matching} of {len(nodes)} comply, {share} wanted" + (f": {reason}" if reason else "")
    return Finding(Answer.VIOLATED, evidence.mismatch or reason)


def _undecided(evidence: Evidence, nodes: Mapping[str, NodeEvidence], counts: Counter[Observed]) -> Finding:
    """Return an unknown result, with a reason that names the nodes that could not be judged.

    Only the most serious cause is reported: silent nodes, else nodes with a gap, else pending nodes. A
    pending node only needs more time, for example until its next poll. If that is the only cause, it is
    merely too early for a result, which does not count as a coverage gap.
    """
    cause = next(kind for kind in (Observed.SILENT, Observed.GAP, Observed.PENDING) if counts[kind])
    reason = grouped({node: text for node, (outcome, text) in nodes.items() if outcome is cause})
    remedy = evidence.remedy if evidence.remedy and cause is Observed.GAP else _REMEDIES[cause]
    is_too_early = cause is Observed.PENDING
    return Finding(Answer.UNKNOWN, reason, neutral=is_too_early, early=is_too_early, remedy=remedy)


def _blocking_silence(
    share: Share, counts: Counter[Observed], silent: Mapping[str, float], *, negated: bool
) -> float | None:
    """Return since when silent nodes have kept the expression from holding; None if too few are silent.

    For example, "at least 3 of 4 nodes" can hold with one silent node, but not with two. If n1 fell silent at
    10 s and n2 at 14 s, and the other two match, the result is 14.

    ``silent`` maps each silent node to the start of its silence, and ``counts`` has the number of nodes by
    outcome. ``share`` says how many nodes must match, and ``negated`` inverts that requirement.
    """
    total, matching = counts.total(), counts[Observed.MATCH]
    unknown = total - matching - counts[Observed.MISMATCH]
    # Find the longest streak of match counts for which the expression holds: in the example, 3 and 4.
    # With k silent nodes, k + 1 consecutive counts are possible, and the expression must hold for them all.
    # So it is blocked as soon as the number of silent nodes reaches the length of that streak.
    longest_streak = streak = 0
    for passing in range(unknown + 1):
        expression_holds = share.accepts(matching + passing, total) is not negated
        streak = streak + 1 if expression_holds else 0
        longest_streak = max(longest_streak, streak)
    silence_starts = sorted(silent.values())
    if 0 < longest_streak <= len(silence_starts):
        return silence_starts[longest_streak - 1]  # when the number of silent nodes reached that length
    return None


def _slow_polls(view: View, facts: Sequence[str]) -> tuple[str, ...]:
    """Return a caveat for each fact whose polling interval is longer than the usual resolution."""
    visibility = view.memory.visibility
    caveats = []
    for fact in facts:
        interval_s = max(visibility.poll_interval_s(fact), view.sample_s)
        if interval_s > RESOLUTION_S + min(view.sample_s, 0.5) / 2:
            caveats.append(f"{fact} was polled every {interval_s:.0f} s, so shorter defects can be missed")
    return tuple(caveats)
