"""The only place where evidence becomes held, violated or unknown. ``docs/soundness.md`` has the rules."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace

from runner.predicates import observations, time_alignment
from runner.predicates.evidence import Coverage, Evidence, Gap, Needs, NodeEvidence, Observed
from runner.predicates.finding import Answer, Finding
from runner.predicates.share import Share, grouped, parse_share
from runner.predicates.view import View
from runner.predicates.visibility import exceeds_resolution

NOTHING_EXAMINED = Gap("nothing was examined", "check the targets and lengthen the window")
NO_TARGETS = Finding(
    Answer.UNKNOWN,
    "no node to check: the targets are stopped by a fault, or none is selected",
    neutral=True,
    remedy="select nodes that run in this window",
)
FIX_CUSTOM_CODE = "fix the custom predicate, then use 'seatrial judge RUN --scenario FILE'"
_ANSWERS = dict.fromkeys(Observed, Answer.UNKNOWN) | {
    Observed.MATCH: Answer.HELD,
    Observed.MISMATCH: Answer.VIOLATED,
}
_REMEDIES = {
    Observed.SILENT: "check the node's log, raise 'timeout' in 'observe', or allow gaps with 'missing'",
    Observed.GAP: "check that 'observe' gets the fact from every target, or allow gaps with 'missing'",
    Observed.PENDING: "lengthen the window, or poll more often ('every' in 'observe')",
}


def decide(evidence: Evidence, view: View, needs: Needs) -> Finding:
    """Derive the result: violated with a counterexample, held with enough coverage, otherwise unknown.

    ``needs`` has the observations that the predicate requires. After a lost host or a failed command
    (``view.now.lost``), a result that the loss could explain becomes unknown.
    """
    finding = Finding(Answer.HELD, evidence.summary)
    if evidence.nodes is not None:
        finding = _over_nodes(evidence, admissible(evidence.nodes, view, needs), view, needs)
    # An error in custom code makes the result unknown, unless other nodes already refute the expression.
    refuting_answer = Answer.HELD if view.negated else Answer.VIOLATED
    is_refuted = evidence.nodes and finding.answer is refuting_answer
    if evidence.error and not is_refuted:
        finding = Finding(Answer.UNKNOWN, evidence.error, nodes=finding.nodes, remedy=FIX_CUSTOM_CODE)
    elif evidence.counterexample:
        finding = Finding(Answer.VIOLATED, evidence.counterexample, nodes=finding.nodes)
    elif finding.answer is Answer.HELD:
        if gap := evidence.pending:
            finding = Finding(Answer.UNKNOWN, gap.text, neutral=True, early=True, remedy=gap.remedy)
        elif gap := coverage_gap(evidence):
            finding = Finding(Answer.UNKNOWN, gap.text, remedy=gap.remedy)
    finding = finding._replace(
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
    )
    return _allowing_for_lost_host(finding, view, needs) if view.now.lost else finding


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
    """Replace node results for which the predicate's required observations are missing.

    Such a node gets a gap as its result, unless its outcome is conclusive anyway. That depends on
    ``needs.kind``, which says what the predicate must observe:

    - ``current``, the facts as of now: no outcome is conclusive.
    - ``history``, the facts throughout the window: a mismatch is conclusive.
    - ``witness``, the facts as of now until they match: a match is conclusive.
    - ``response``, any response from the node: a mismatch is conclusive.
    """
    if not needs.facts and needs.kind != "response":
        return nodes
    unobserved = {
        node: gap for node, gap in observations.unobserved(view, needs.facts).items() if node in nodes
    }
    if needs.kind == "history":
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
    return _allowing_for_grace({**nodes, **unobserved} if unobserved else nodes, view)


def _allowing_for_grace(nodes: Mapping[str, NodeEvidence], view: View) -> Mapping[str, NodeEvidence]:
    """Excuse the facts that a node cannot report yet during its start-up grace. Reported values count.

    A node that responds without the fact is left out of the result. If it was never seen to become ready
    (``unconfirmed``), it is a gap instead. Windows with a deadline of their own have no grace.
    """
    # ``memory.down`` is empty if no node has been stopped, paused or starting so far.
    if view.has_deadline or not view.memory.down or not view.now.in_grace:
        return nodes
    by_node = dict(nodes)
    for node in (node for node in view.now.in_grace if node.name in nodes):
        outcome, text = nodes[node.name]
        if node.grace == "unconfirmed" and outcome in (Observed.SILENT, Observed.GAP):
            by_node[node.name] = Observed.GAP, f"{text}, and did not become ready before the run ended"
        elif outcome is Observed.GAP and node.answers:
            del by_node[node.name]
    return by_node


def _uncovered(view: View, node: str, needs: Needs, unobserved: NodeEvidence | None) -> NodeEvidence | None:
    """Return the gap that keeps a node from passing a check of its whole history, or None.

    ``unobserved`` is the node's gap at this instant, if any. It counts for a running node in ``after``, or if
    the node's first poll in the window is pending. Otherwise, only a gap in the window's history or a failed
    final audit counts.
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
    """Derive the result from the outcomes of single nodes.

    ``nodes`` maps each node to (outcome, description). The predicate's ``share`` says how many nodes must
    match. The result is held or violated only if it is the same whether the unobserved nodes match or not.
    """
    if not nodes:
        return NO_TARGETS
    silent_since = view.memory.visibility.silent
    silent = {
        node: t for node, t in silent_since.items() if node in nodes and nodes[node][0] is Observed.SILENT
    }
    overdue = (
        {node: t for node, t in silent.items() if is_overdue(view, t)} if needs.kind == "response" else {}
    )
    # Where any response would do, a node that stays silent for too long fails.
    if overdue:
        nodes = {**nodes, **{node: (Observed.MISMATCH, nodes[node][1]) for node in overdue}}
    share, total = parse_share(evidence.share), len(nodes)
    if share.is_capped and needs.kind == "current" and needs.facts:
        nodes = _discount_outdated(nodes, share, view, fact=needs.facts[0], silent=silent)
    counts = Counter(outcome for outcome, _ in nodes.values())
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
    """Return the node outcomes, discounting outdated responses if a share such as 'exactly 1' is not met.

    A response may be outdated if it predates a change of ``fact`` at another node: a former leader that was
    polled before an election must not count as a second leader. ``silent`` nodes keep their outcome.
    """
    matching = sum(outcome is Observed.MATCH for outcome, _ in nodes.values())
    if share.accepts(matching, len(nodes)):
        return nodes
    return {**nodes, **time_alignment.superseded(view, fact, nodes.keys() - silent.keys())}


def _last_deciding_poll(
    answer: Answer, nodes: Mapping[str, NodeEvidence], share: Share, view: View, needs: Needs
) -> float | None:
    """Return how recent a result is: the time of the last poll of the nodes on which its ``answer`` rests.

    It rests on the nodes whose own outcome gives that answer, or on all nodes if the share has an upper
    limit. A check of the window's whole history has no such time.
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
    """Return the held or violated result, with a reason that names the nodes responsible for a violation.

    ``share`` says how many of the ``nodes`` must match, ``matching`` how many do, and ``holds`` whether that
    meets the requirement. A capped share, such as 'at most 1', is also violated by too many matches.
    """
    if holds:
        counted = "" if share.kind in ("all", "any") else f" at {matching} of {len(nodes)}"
        return Finding(Answer.HELD, evidence.summary + counted)
    too_many_match = share.is_capped and matching > share.value
    blamed = Observed.MATCH if too_many_match else Observed.MISMATCH
    reason = grouped({node: text for node, (outcome, text) in nodes.items() if outcome is blamed})
    if share.kind != "all":
        reason = f"{matching} of {len(nodes)} comply, {share} wanted" + (f": {reason}" if reason else "")
    return Finding(Answer.VIOLATED, evidence.mismatch or reason)


def _undecided(evidence: Evidence, nodes: Mapping[str, NodeEvidence], counts: Counter[Observed]) -> Finding:
    """Return an unknown result, explained by silent nodes first, then by gaps, then by pending nodes.

    Pending nodes still await an observation. If they are the only cause, the result is not a coverage gap
    (``neutral``): it is merely too ``early`` in the window.
    """
    cause = next(kind for kind in (Observed.SILENT, Observed.GAP, Observed.PENDING) if counts[kind])
    reason = grouped({node: text for node, (outcome, text) in nodes.items() if outcome is cause})
    remedy = evidence.remedy if evidence.remedy and cause is Observed.GAP else _REMEDIES[cause]
    early = cause is Observed.PENDING
    return Finding(Answer.UNKNOWN, reason, neutral=early, early=early, remedy=remedy)


def _blocking_silence(
    share: Share, counts: Counter[Observed], silent: Mapping[str, float], *, negated: bool
) -> float | None:
    """Return since when so many nodes have been silent that the expression cannot hold; None if too few are.

    ``silent`` maps each silent node to the start of its silence, and ``counts`` has the number of nodes by
    outcome. ``share`` says how many nodes must match, and ``negated`` inverts that requirement.
    """
    total, matching = counts.total(), counts[Observed.MATCH]
    unknown = total - matching - counts[Observed.MISMATCH]
    # While k nodes are silent, anywhere from 0 to k of them may match. The expression can then hold only if
    # it holds for k + 1 consecutive numbers of matching nodes. So the length of the longest such streak is
    # the smallest number of silent nodes that blocks the expression.
    longest_streak = streak = 0
    for passing in range(unknown + 1):
        expression_holds = share.accepts(matching + passing, total) is not negated
        streak = streak + 1 if expression_holds else 0
        longest_streak = max(longest_streak, streak)
    # The expression has been blocked since that many nodes were silent.
    silence_starts = sorted(silent.values())
    return silence_starts[longest_streak - 1] if 0 < longest_streak <= len(silence_starts) else None


def _slow_polls(view: View, facts: Sequence[str]) -> tuple[str, ...]:
    """Return a caveat for each fact whose polling interval is longer than the resolution."""
    visibility = view.memory.visibility
    if not visibility.polls:
        return ()
    caveats = []
    for fact in facts:
        interval_s = visibility.poll_interval_s(fact)
        if exceeds_resolution(interval_s, view.sample_s):
            caveats.append(f"{fact} was polled every {interval_s:.0f} s, so shorter defects can be missed")
    return tuple(caveats)


def _allowing_for_lost_host(finding: Finding, view: View, needs: Needs) -> Finding:
    """Make a result unknown if a lost host or failed command would produce it even on a correct network.

    That applies to the result that idle nodes produce, and to any result that rests on silent nodes.
    """
    idle_answer = {"fails": Answer.VIOLATED, "holds": Answer.HELD}.get(needs.when_idle)
    if finding.answer is not idle_answer and finding.silent_since is None:
        return finding
    return finding._replace(
        answer=Answer.UNKNOWN,
        reason=f"{finding.reason}, but {view.now.lost}",
        remedy=view.now.lost_remedy,
        silent_since=None,
    )
