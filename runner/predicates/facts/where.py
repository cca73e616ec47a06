"""Node filters (``where``) with missing data: a result is unknown if it depends on uncertain matches."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations

from faults.fields import Bound, Targets
from runner.evidence.decision import observations
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Observed
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.share import names, parse_share
from runner.predicates.facts.node_bounds import examine_fact

MAX_UNCERTAIN = 6
"""With more uncertain nodes than this, their combinations are not tried."""

Selected = tuple[Bound, str]
"""A ``where`` bound and a node that meets it."""


def over_selections(
    filtered: Sequence[Targets], view: View, judge: Callable[[View], Finding], *, cumulative: bool
) -> Finding:
    """Judge a check whose targets have a ``where`` filter, although some nodes may lack the filter's fact.

    Such a node is uncertain: it may or may not be a target. ``judge`` is therefore called with every
    combination of the uncertain nodes. For example, if n1 meets the filter and n2 is uncertain, it is called
    for {n1} and for {n1, n2}. If all calls agree, that is the result. If they differ, or if there are too
    many uncertain nodes to try, the result is unknown.

    ``filtered`` are the target fields that have a ``where``. With ``cumulative``, a node is selected if it
    has met the filter at any time in the window.
    """

    # (``where`` bound, candidate node) → whether the node meets the bound.
    outcomes: dict[Selected, Observed] = {}
    for targets in filtered:
        outcomes.update(_outcomes(targets, view, cumulative=cumulative))

    def judge_with(selected: frozenset[Selected]) -> Finding:
        """Return the result if the filters select exactly these candidates."""
        finding = judge(replace(view, selected=selected))
        # A neutral result that is not merely too early means that there was no node to check.
        had_no_targets = finding.neutral and not finding.early
        no_candidate_is_selected = bool(outcomes) and not selected
        if no_candidate_is_selected and had_no_targets and not cumulative:
            return _empty_selection(filtered[0], view, finding)
        return finding

    certain = frozenset(key for key, outcome in outcomes.items() if outcome is Observed.MATCH)
    uncertain = [
        key for key, outcome in outcomes.items() if outcome not in (Observed.MATCH, Observed.MISMATCH)
    ]
    finding = judge_with(certain)
    alternatives = (judge_with(certain.union(subset)) for subset in _nonempty_subsets(uncertain))
    if len(uncertain) <= MAX_UNCERTAIN and all(
        (alternative.answer, alternative.neutral) == (finding.answer, finding.neutral)
        for alternative in alternatives
    ):
        return finding
    unknown = _uncertain_selection({key: outcomes[key] for key in uncertain})
    # Report since when a possible target has been silent, because a long silence fails a recovery.
    with_all_uncertain = judge_with(certain.union(uncertain))
    return unknown._replace(silent_since=with_all_uncertain.silent_since)


def _nonempty_subsets(candidates: Sequence[Selected]) -> Iterator[tuple[Selected, ...]]:
    """Yield every non-empty subset of the candidates, largest first."""
    for size in range(len(candidates), 0, -1):
        yield from combinations(candidates, size)


def _uncertain_selection(uncertain: Mapping[Selected, Observed]) -> Finding:
    """Return the unknown result of a check that depends on whether some nodes meet a ``where`` filter.

    ``uncertain`` maps each such (filter, node) to the outcome of observing the node.
    """
    nodes = list(dict.fromkeys(node for _, node in uncertain))
    first_filter, _ = next(iter(uncertain))
    # If all the nodes are only awaiting their first poll, it is too early for a result, which is not a gap.
    early = all(outcome is Observed.PENDING for outcome in uncertain.values())
    return Finding(
        Answer.UNKNOWN,
        f"it is not known whether 'where: {first_filter}' selects {names(nodes)}",
        neutral=early,
        early=early,
        remedy="make these nodes report the fact, or select the targets with 'of'",
    )


def _empty_selection(targets: Targets, view: View, vacuous: Finding) -> Finding:
    """Return the result of a sample at which nodes are running, but none meets ``where``.

    The result depends on ``share``, the portion of the targets that must comply. A share that needs at least
    one node, such as ``any`` or ``2``, is violated. Any other share has nothing to check. The result is then
    ``vacuous``, the unknown result of checking no nodes, with a new reason.
    """
    share = vars(targets).get("share")  # not every kind of targets has this field
    reason = f"no node meets 'where: {targets.where}'"
    share_rule = parse_share(share) if isinstance(share, str) else None
    # ``most`` names no fixed number of nodes, although ``least`` computes a majority of no nodes as 1.
    if share_rule is not None and share_rule.kind != "most" and share_rule.least(total=0):
        return Finding(Answer.VIOLATED, f"{reason}, {share} wanted")
    # "At most N" is met by an empty selection, but a recovery needs evidence up to the end of its window.
    is_met = share_rule is not None and share_rule.is_capped and view.phase != "after"
    # An unknown result counts as a coverage gap unless it is neutral.
    is_neutral = is_met or view.phase in ("before", "trigger")
    remedy = "select the targets with 'of', or require one with 'share: any'"
    return vacuous._replace(reason=reason, remedy=remedy, neutral=is_neutral)


def _outcomes(targets: Targets, view: View, *, cumulative: bool) -> Iterator[tuple[Selected, Observed]]:
    """Yield whether each candidate meets ``where``: now or, for a cumulative check, ever in the window."""
    where = targets.where
    assert where is not None
    unobserved = observations.unobserved(view, (where.fact,))
    # The candidates are the nodes that match all other target fields.
    candidates = view.roster.select(targets, complies=lambda _node, _bound: True)
    for node in (node for node in candidates if view.honest_until(node) > view.since):
        # A node that a fault has stopped is selected by its last report.
        running = view.is_running(node)
        if running and node in unobserved:
            outcome, _reason = unobserved[node]
        else:
            (outcome, _reason), _distance = examine_fact(view, node, where)
        if cumulative:
            yield (where, node), _ever(view, node, where, outcome)
        elif running or (not view.is_turning(node) and _may_select_stopped_node(view, node, outcome)):
            yield (where, node), outcome


def _may_select_stopped_node(view: View, node: str, outcome: Observed) -> bool:
    """Return whether a stopped node remains a candidate, given whether its last report met the filter.

    If that ``outcome`` is uncertain, the node remains one unless it has reported no facts at all.
    """
    if outcome is Observed.MISMATCH:
        return False
    has_reported_facts = bool(view.node(node).facts)
    return outcome is Observed.MATCH or has_reported_facts


def _ever(view: View, node: str, where: Bound, current: Observed) -> Observed:
    """Return whether a node has met ``where`` at any time in the window, given its current outcome."""
    # Remember each node's last definite outcome in this window. A match is never overwritten.
    outcomes = view.memory.selections.setdefault((where, view.since), {})
    if current in (Observed.MATCH, Observed.MISMATCH) and outcomes.get(node) is not Observed.MATCH:
        outcomes[node] = current
    outcome = outcomes.get(node, current)
    fact = observations.source_of(view, where.fact)
    # The node may have matched while it was unobserved.
    if outcome is Observed.MISMATCH and observations.incomplete_history(view, node, fact):
        return Observed.GAP
    return outcome
