"""Evaluation of ``that``, ``when`` and ``until`` expressions: bounds, predicates, not and all."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from math import inf
from typing import Any, TypeGuard, cast

from faults.bounds import absolute
from faults.fields import Relative, Targets, has_selector
from faults.starve import NO_SPACE
from runner.evidence.decision import after_fault, layer_split, soundness
from runner.evidence.decision.observations import source_of
from runner.evidence.decision.view import View
from runner.evidence.finality.blocks.depth import Depth
from runner.evidence.findings.advice import LONGER_RUN
from runner.evidence.findings.evidence import Evidence, Needs, NodeEvidence, Observed
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.logic import applicable, conjunction, negation
from runner.evidence.findings.share import grouped, parse_share
from runner.evidence.observed.builtin_facts import MEASURED_FACTS
from runner.evidence.observed.node_states import State
from runner.evidence.observed.visibility import STARTUP_GRACE_S, resolution_s
from runner.predicates.connections.reported import graph_needs
from runner.predicates.facts.bounds import examine_bound, needs_of
from runner.predicates.facts.node_bounds import DEPTHS, examine_fact, examine_value, varies
from runner.predicates.facts.where import over_selections
from runner.predicates.node_predicate import NodePredicate
from runner.predicates.predicate import Predicate
from runner.records.cause import BOUND, Cause
from runner.records.progress_limit import ProgressLimit
from runner.scenario.checks.predicates import bounds_in
from runner.scenario.model import All, Is, Named, Not, Scenario, That
from runner.scenario.observers.layers import declarations


def evaluate(that: That, view: View) -> Finding:
    """Evaluate an expression at the view's instant. A predicate that raises gives unknown.

    In an ``after`` window, a result that is unknown because a node has been silent for too long becomes a
    violation.
    """
    if isinstance(that, All):
        return conjunction(applicable([evaluate(part, view) for part in that.parts]))
    finding = _evaluate(that, view)
    silent_since = (
        finding.silent_since if finding.answer is Answer.UNKNOWN and view.phase == "after" else None
    )
    if silent_since is not None and soundness.is_overdue(view, silent_since):
        # A silent node misses a recovery deadline whose condition needs it. Blame each unresponsive node.
        nodes = dict(finding.nodes)
        for node, (_, reason) in finding.nodes.items():
            if view.node(node).answers is False:
                nodes[node] = Answer.VIOLATED, reason
        return finding._replace(answer=Answer.VIOLATED, nodes=nodes, polled=None)
    return finding


def _evaluate(expression: That, view: View) -> Finding:
    """Evaluate an expression recursively, turning an exception in a condition into an unknown result."""
    if isinstance(expression, All):
        return conjunction([_evaluate(part, view) for part in expression.parts])
    if isinstance(expression, Not):
        # A required event, such as a log line, counts from the fault's onset. Under 'not' the event is
        # forbidden, but 'within' allows it until the window opens. Without the onset, it counts from then.
        negated_view = replace(view, first_onset=None, negated=not view.negated)
        return negation(_evaluate(expression.inner, negated_view))
    try:
        if filtered_targets := _targets_with_where(expression):
            return over_selections(
                filtered_targets, view, partial(_decide, expression), cumulative=is_cumulative(expression)
            )
        return _decide(expression, view)
    except Exception as e:
        subject = (
            expression.bound if isinstance(expression, Is) else (expression.text or expression.predicate.name)
        )
        reason = f"'{subject}' could not be judged: {type(e).__name__}: {e}"
        return Finding(Answer.UNKNOWN, reason, remedy="report this as a bug, with the run's journal")


def _decide(leaf: Is | Named, view: View) -> Finding:
    """Collect the evidence of one bound or predicate, by layer where that applies, and derive its result."""
    if isinstance(leaf, Is):
        needs = needs_of(leaf.bound, leaf.graph)
        merged_evidence, needs = layer_split.examine(_parts(view, leaf, needs), leaf, _examine_bound)
        return soundness.decide(merged_evidence, view, needs)
    if _is_per_layer(check := leaf.predicate):
        merged_evidence, needs = layer_split.examine(_parts(view, check, check.needs()), check, _examine)
        return soundness.decide(merged_evidence, view, needs)
    evidence, needs = leaf.predicate.examine(view), leaf.predicate.needs()
    if isinstance(evidence, Evidence):
        return soundness.decide(evidence, view, needs)
    # Several pieces of evidence must all hold. An empty list is judged as empty evidence.
    return conjunction([soundness.decide(part, view, needs) for part in evidence or [Evidence()]])


def _is_per_layer(predicate: Predicate) -> TypeGuard[NodePredicate]:
    return predicate.is_per_layer()


def _parts(view: View, targets: Targets, needs: Needs) -> list[layer_split.Part]:
    """Split a check into one part for each layer of the network, such as consensus and execution clients.

    Some predicates (``joins_layers``) must also examine the nodes of all layers together, and get one more
    part for that. This part is omitted if the predicate reads a fact, or if the scenario declares
    participants, which already link the layers.
    """
    can_join_layers = isinstance(targets, Predicate) and targets.joins_layers
    checks_all_nodes_too = can_join_layers and not (needs.facts or view.roster.participants.declared)
    return layer_split.split(view, targets, needs, also_whole=checks_all_nodes_too)


def _examine_bound(view: View, leaf: Is) -> tuple[Evidence, Needs]:
    return examine_bound(view, leaf.bound, leaf, leaf.share, leaf.graph), needs_of(leaf.bound, leaf.graph)


def _examine(view: View, declared: NodePredicate) -> tuple[Evidence, Needs]:
    """Return a predicate's evidence in one layer, and the observations that the predicate needs.

    ``declared`` is the predicate as the scenario wrote it. Its fact may first be converted to the unit of
    ``head``: for example, ``finalized`` becomes ``finalized_slot`` where ``head`` counts slots.

    Some violations show only in the original unit. A predicate with ``also_in_own_unit`` is therefore
    examined with its original fact too, and a counterexample found there takes precedence.
    """
    check = _in_head_units(view, declared)
    evidence = cast(Evidence, check.examine(view))
    if check is not declared and declared.also_in_own_unit:
        declared_evidence = cast(Evidence, declared.examine(view))
        if declared_evidence.counterexample:
            evidence = declared_evidence
    return evidence, check.needs()


def _in_head_units(view: View, check: NodePredicate) -> NodePredicate:
    """Return the predicate with the fact that numbers its blocks as ``head`` does, if it is about blocks.

    For example, ``finalized`` becomes ``finalized_slot`` where ``head`` counts slots.
    """
    if not check.on_blocks:
        return check
    declared_fact = vars(check)["fact"]
    fact = layer_split.in_head_units(view, check, declared_fact)
    return check if fact == declared_fact else check.model_copy(update={"fact": fact})


def _subject(leaf: Is | Named) -> Is | Predicate:
    """Return the object that has a condition's fields, such as its targets: the bound or the predicate."""
    return leaf if isinstance(leaf, Is) else leaf.predicate


def _targets_with_where(leaf: Is | Named) -> list[Targets]:
    """Return the sets of nodes in a predicate that have a ``where``."""
    subject = _subject(leaf)
    node_sets = (subject, vars(subject).get("peers"))
    return [
        targets
        for targets in node_sets
        if targets is not None and isinstance(targets, Targets) and targets.where is not None
    ]


def selecting_facts(leaf: Is | Named) -> set[str]:
    """Return the facts by which ``where`` selects a condition's nodes."""
    return {targets.where.fact for targets in _targets_with_where(leaf) if targets.where}


def conjuncts(that: That) -> Iterator[That]:
    """Yield the subexpressions of a conjunction, all of which must hold."""
    if isinstance(that, All):
        for part in that.parts:
            yield from conjuncts(part)
    elif isinstance(that, Not) and isinstance(that.inner, Not):
        yield from conjuncts(that.inner.inner)
    else:
        yield that


def is_cumulative(that: That) -> bool:
    """Return whether the result at the end of a window covers the whole window."""
    return all(isinstance(leaf, Named) and leaf.predicate.is_cumulative() for leaf in leaves(that))


def awaits_witness(that: That, *, negated: bool = False) -> bool:
    """Return whether an expression waits for an event, so that being false so far is not yet a failure.

    For example, ``log`` waits for a matching line, and ``not: log`` waits for nothing. ``negated`` means that
    the expression is under ``not``.
    """
    if isinstance(that, All):
        return any(awaits_witness(part, negated=negated) for part in that.parts)
    if isinstance(that, Not):
        return awaits_witness(that.inner, negated=not negated)
    requires_event = isinstance(that, Named) and that.predicate.awaits_witness
    # Negation turns a required event into a forbidden one, and vice versa.
    return not requires_event if negated else requires_event


def is_irreversible(that: That) -> bool:
    """Return whether an expression forbids an event, so that it stays violated once it is."""
    # ``afterwards`` marks a predicate whose result is known only after the run.
    is_decided_afterwards = any(
        isinstance(leaf, Named) and leaf.predicate.afterwards for leaf in leaves(that)
    )
    return is_cumulative(that) and not is_decided_afterwards and not awaits_witness(that)


def refuting_nodes(that: That, finding: Finding, view: View) -> set[str]:
    """Return the nodes whose safety failures make ``finding`` a violation for good; empty if it may recover.

    Some conditions can fail in both ways. Under ``prefix_intact``, a wiped node may still catch up, but a
    replaced block is a counterexample. Under ``fork_depth``, a fork may end, but a reorg has happened. The
    counterexamples alone must be too many for the ``share``.
    """
    if finding.answer is not Answer.VIOLATED or finding.silent_since is not None:
        return set()
    if isinstance(leaf := that.inner if isinstance(that, Not) else that, Is):
        return _deep_reorgs(leaf, finding, view, negated=leaf is not that)
    if not (isinstance(that, Named) and _is_per_layer(check := that.predicate)):
        return set()
    failing = {node for node, (answer, _) in finding.nodes.items() if answer is Answer.VIOLATED}
    nodes: set[str] = set()
    for part in _parts(view, check, check.needs()):
        layer_check = _in_head_units(part.view, check)
        candidates = failing.intersection(part.view.roster.names if part.only is None else part.only)
        nodes.update(node for node in candidates if layer_check.has_counterexample(part.view, node))
    share, total = parse_share(vars(check).get("share", "all")), len(finding.nodes)
    could_hold = True in soundness.possible_results(share, 0, unknown=total - len(nodes), total=total)
    return set() if could_hold else nodes


def _deep_reorgs(leaf: Is, finding: Finding, view: View, *, negated: bool) -> set[str]:
    """Return the nodes whose reorgs so far refute a bound on a computed depth, whatever follows."""
    if leaf.bound.fact not in DEPTHS:
        return set()
    bound = absolute(leaf.bound, 0, view.units)
    settled: dict[str, Observed] = {}
    for node in finding.nodes:
        if view.fact(node, leaf.bound.fact) is None:
            least = view.of_layer(node).memory.reorgs.depth(node, view.since, view.now.t, view.sample_s).least
            # A depth can only grow, and only at the bound's own value can that change the outcome.
            depths = (d for d in (least, bound.value, inf) if isinstance(d, int | float) and d >= least)
            outcomes = {examine_value(view, bound, depth)[0][0] for depth in depths}
            if least and len(outcomes) == 1:
                settled[node] = outcomes.pop()
    matching, total = sum(outcome is Observed.MATCH for outcome in settled.values()), len(finding.nodes)
    possible = soundness.possible_results(parse_share(leaf.share), matching, total - len(settled), total)
    return set(settled) if possible == {negated} else set()


def bare_cause(leaf: Is | Named) -> Cause:
    """Return a cause without details, which only names a condition (``leaf``) and its fact or pattern."""
    if isinstance(leaf, Is):
        return Cause(BOUND, leaf.bound.fact)
    fact = getattr(leaf.predicate, "fact", "")
    pattern = getattr(leaf.predicate, "pattern", "")
    return Cause(
        leaf.predicate.name,
        fact if isinstance(fact, str) else "",
        pattern if isinstance(pattern, str) else "",
    )


def unchecked(that: That, view: View) -> Finding | None:
    """Return why a safety claim cannot hold without more observations from after the last fault, if so.

    ``view`` has the run's latest sample and the times of the claim's window. The finding is ``early`` if the
    run should wait for them, and violated if the latest observations refute the claim.
    """
    findings = []
    for leaf in conjuncts(that):
        if not isinstance(leaf, Is | Named) or not (nodes := _unchecked_nodes(leaf, view)):
            continue
        subject = _subject(leaf)
        share = parse_share(vars(subject).get("share", "all"))
        total = len({*nodes, *(view.judged(subject) if isinstance(subject, Targets) else ())})
        if share.is_capped or share.accepts(total - len(nodes), total):
            continue
        outcomes = [outcome for outcome, _ in nodes.values()]
        is_refuted = not share.accepts(total - outcomes.count(Observed.MISMATCH), total)
        blamed = {
            node: text for node, (kind, text) in nodes.items() if kind is Observed.MISMATCH or not is_refuted
        }
        answer = Answer.VIOLATED if is_refuted else Answer.UNKNOWN
        findings.append(
            Finding(
                answer,
                f"at the end of the run: {grouped(blamed)}",
                nodes={node: (answer, text) for node, text in blamed.items()},
                early=not is_refuted and Observed.PENDING in outcomes,
                remedy=f"check the logs of these nodes; if they are only slow, {LONGER_RUN}",
                causes=(bare_cause(leaf),) if is_refuted else (),
            )
        )
    return min(findings, key=lambda one: (one.answer is Answer.UNKNOWN, not one.early), default=None)


def _unchecked_nodes(leaf: Is | Named, view: View) -> dict[str, NodeEvidence]:
    subject = _subject(leaf)
    needs = needs_of(leaf.bound, leaf.graph) if isinstance(leaf, Is) else leaf.predicate.needs()
    is_split = isinstance(subject, Is) or _is_per_layer(subject)
    is_depth = isinstance(leaf, Is) and leaf.bound.fact in DEPTHS
    is_about_history = view.phase == "always" and (
        is_depth or (needs.kind == "history" and counts_events(leaf))
    )
    nodes: dict[str, NodeEvidence] = {}
    for part in _parts(view, cast(Targets, subject), needs) if is_split else [layer_split.Part(view)]:
        if part.lacks:
            continue
        check: Is | Predicate = subject
        if isinstance(subject, Predicate) and _is_per_layer(subject):
            check = _in_head_units(part.view, subject)
        if isinstance(check, Predicate):
            nodes |= check.unchecked(part.view)
        if is_about_history and isinstance(check, Targets):
            due = after_fault.owing(part.view, part.view.targets(check))
            for fact in check.needs().facts if isinstance(check, Predicate) else needs.facts:
                nodes |= after_fault.unreported(part.view, due, source_of(part.view, fact))
            if isinstance(check, Is):
                nodes.update(_open_reorgs(check, part.view))
    return nodes


def _open_reorgs(leaf: Is, view: View) -> Iterator[tuple[str, NodeEvidence]]:
    """Yield the nodes that may yet replace their chain, or whose reorg may exceed the bound."""
    for node in view.judged(leaf):
        if after_fault.is_in(view, node, [State.CATCHING_UP]):
            yield node, (Observed.PENDING, "is still catching up")
        elif _reorg_depth(view, node).least:
            (outcome, text), _ = examine_fact(view, node, leaf.bound)
            if outcome is Observed.GAP or (outcome is Observed.PENDING and not _is_routine(leaf, view, node)):
                yield node, (outcome, text)


def _is_routine(leaf: Is, view: View, node: str) -> bool:
    """Return whether only reorgs from well after the last fault are unmeasured, as some always are.

    The run need not wait for those, as the audits at its end measure them.
    """
    settled = after_fault.owing(view, [node]).get(node, view.since) + STARTUP_GRACE_S
    depth = view.of_layer(node).memory.reorgs.routine_depth(node, view.since, settled)
    return depth is not None and examine_value(view, leaf.bound, depth.most)[0][0] is Observed.MATCH


def _reorg_depth(view: View, node: str) -> Depth:
    return view.of_layer(node).memory.reorgs.depth(node, view.since, view.now.t, view.sample_s)


def reorgs_measured(that: That, view: View) -> list[bool]:
    """For each node that had a reorg under a bound on a depth, return whether its range decides the bound."""
    bounds = (leaf for leaf in leaves(that) if isinstance(leaf, Is) and leaf.bound.fact in DEPTHS)
    depths = ((leaf.bound, _reorg_depth(view, node)) for leaf in bounds for node in view.judged(leaf))
    return [not varies(view, bound, depth.least, depth.most) for bound, depth in depths if depth.least]


def counts_events(expression: That) -> bool:
    """Return whether an expression forbids events that have a time of their own, such as a reorg.

    Such events count from the first instant of a fault, even before the window's first sample.
    """
    return is_irreversible(expression) or (
        isinstance(expression, Is) and expression.bound.fact == "reorg_depth"
    )


def allows_no_grace(expression: That) -> bool:
    """Return whether an expression forbids something for which no grace period allows."""
    if isinstance(expression, Named):
        return expression.predicate.allows_no_grace
    return isinstance(expression, Is) and counts_events(expression)


def required_nodes(expression: That, view: View) -> set[str]:
    """Return the nodes that must each comply with a sampled condition, whether or not they are running."""
    required: set[str] = set()
    for leaf in (leaf for leaf in leaves(expression) if awaits_witness(leaf) or not is_cumulative(leaf)):
        subject = _subject(leaf)
        # With a ``share``, a fraction of the targets suffices, so no particular node is required.
        if isinstance(subject, Targets) and vars(subject).get("share", "all") == "all":
            required |= set(view.targets(subject)) - _exempt(leaf, view)
    return required


def _exempt(leaf: Is | Named, view: View) -> frozenset[str]:
    """Return the nodes that need not meet a condition, because another node reports its fact for them.

    This happens within a participant that consists of several clients. For example, a validator client need
    not report a height if the participant's consensus client does.
    """
    if isinstance(leaf, Is):
        return layer_split.exempt_nodes(view, needs_of(leaf.bound, leaf.graph))
    # A predicate has exemptions if it is checked separately in each layer of clients, or asks for them.
    has_exemptions = _is_per_layer(leaf.predicate) or leaf.predicate.exempts_layers
    return layer_split.exempt_nodes(view, leaf.predicate.needs()) if has_exemptions else frozenset()


def progress_limits(expression: That, view: View, tolerate_s: float) -> tuple[ProgressLimit, ...]:
    """Return how long the chain could halt without failing each ``progress`` that an expression requires.

    Each limit is the pause that the predicate allows, plus the time for which the window tolerates a failing
    check. That time is the sampling resolution in an ``after`` window, and ``tolerate_s`` in the others.

    A ``before`` window has no limits. Equal limits are listed once.
    """
    allowance_s = resolution_s(view.sample_s) if view.phase == "after" else tolerate_s
    checks = () if view.phase == "before" else _progress_checks(expression, view)
    limits = (check.halt_limit(layer_view, allowance_s) for check, layer_view in checks)
    return tuple(dict.fromkeys(limit for limit in limits if limit))


def progress_due(expression: That, view: View, tolerate_s: float) -> dict[str, float]:
    """Map each target of a required ``progress`` that has not risen since its restart to a deadline.

    The deadline is the time from which the lack of progress is a violation; the latest, if several checks
    apply.
    """
    due: dict[str, float] = {}
    for check, layer in _progress_checks(expression, view):
        for node, t in check.due_after_restarts(layer, tolerate_s):
            due[node] = max(t, due.get(node, t))
    return due


def _progress_checks(expression: That, view: View) -> Iterator[tuple[Predicate, View]]:
    """Yield each predicate, such as ``progress``, by which an expression requires a fact to rise.

    A predicate is yielded once for each layer of clients in which it is checked, with the view of that layer.
    """
    for condition in conjuncts(expression):
        if not isinstance(condition, Named):
            continue
        check = condition.predicate
        if check.required_rise() and _is_per_layer(check):
            for part in _parts(view, check, check.needs()):
                yield check, part.view
        elif check.reviews_window:
            yield check, view


def progress_fact(expression: That) -> str:
    """Return the fact of a ``progress`` that is checked at every sample; empty for other expressions."""
    rise = expression.predicate.required_rise() if isinstance(expression, Named) else None
    # A ``progress`` with a required total (``gain``) is checked over the whole window instead.
    return rise.fact if rise and rise.gain is None else ""


def has_where(that: That) -> bool:
    """Return whether an expression selects nodes by their facts."""
    return any(map(_targets_with_where, leaves(that)))


def is_clean(that: That, view: View) -> bool:
    """Return True if a cheap check shows that an expression is not violated at the view's instant.

    False only means that the full evaluation is needed. That is always so for a bound, and for a compound
    expression.
    """
    if not isinstance(that, Named):
        return False
    check = that.predicate
    # One check is enough unless the network has layers of clients, such as consensus and execution, and the
    # predicate is checked separately in each.
    if view.memory.layers.is_plain or not _is_per_layer(check):
        return check.is_clean(view)
    layer_views = (part.view for part in _parts(view, check, check.needs()))
    if has_where(that):  # targets that are selected by their facts need the full evaluation
        return False
    # The full evaluation may convert the fact to the unit of ``head`` (``finalized`` to ``finalized_slot``,
    # for example), so both forms must be clean in each layer.
    return all(
        check.is_clean(layer_view) and _in_head_units(layer_view, check).is_clean(layer_view)
        for layer_view in layer_views
    )


def leaves(that: That) -> Iterator[Is | Named]:
    """Yield the bounds and predicates in an expression."""
    if isinstance(that, All):
        for part in that.parts:
            yield from leaves(part)
    elif isinstance(that, Not):
        yield from leaves(that.inner)
    else:
        yield that


def restrict_to(that: That, names: tuple[str, ...]) -> That:
    """Restrict a condition to these nodes, unless it specifies its own targets."""
    if isinstance(that, All):
        return All(tuple(restrict_to(part, names) for part in that.parts), that.name)
    if isinstance(that, Not):
        return Not(restrict_to(that.inner, names))
    if isinstance(that, Is):
        return that if has_selector(that) else that.model_copy(update={"of": names})
    predicate = that.predicate
    if isinstance(predicate, Targets) and predicate.of is None:
        return Named(predicate.model_copy(update={"of": names}), that.text)
    return that


def predicates(*expressions: That) -> list[Predicate]:
    """Return the named predicates in some expressions."""
    return [
        leaf.predicate for expression in expressions for leaf in leaves(expression) if isinstance(leaf, Named)
    ]


def facts_in(that: That) -> set[str]:
    """Return the facts that an expression examines."""
    bounds = {leaf.bound.fact for leaf in leaves(that) if isinstance(leaf, Is)}
    return bounds.union(*(check.needs().facts for check in predicates(that)))


def expressions(scenario: Scenario) -> Iterator[That]:
    """Yield every expression of a scenario."""
    yield from (expectation.that for expectation in scenario.expect)
    yield from (abort.when for abort in scenario.abort)
    for step in scenario.timeline:
        conditions = (step.when, step.until, step.roll.next if step.roll else None)
        yield from (expression for expression in conditions if expression is not None)


def patterns(scenario: Scenario) -> dict[str, str]:
    """Map each declared log pattern to the regular expression to watch for."""
    watched = dict(
        item
        for predicate in predicates(*expressions(scenario))
        for item in predicate.watched_patterns().items()
    )
    fills_disk = any("disk_full" in step.fault.host_requirements() for step in scenario.timeline)
    return watched | {NO_SPACE: NO_SPACE} if fills_disk else watched


def required_facts(scenario: Scenario) -> frozenset[str]:
    """Return the names of the facts whose history must be kept to judge a scenario.

    The result may have extra names that are not facts, because any string field of a predicate may name one.
    """
    facts = {"height", "head", "finalized"}
    for expression in expressions(scenario):
        facts.update(
            b.fact for b in bounds_in(expression) if b.fact in MEASURED_FACTS or isinstance(b.value, Relative)
        )
        for leaf in leaves(expression):
            if isinstance(leaf, Named):
                facts.update(value for value in vars(leaf.predicate).values() if isinstance(value, str))
                facts.update(leaf.predicate.declared_facts())
            else:
                facts.add(leaf.bound.fact)
            graph = vars(_subject(leaf)).get("graph")
            facts.update(graph_needs(graph).facts)
    # Add each fact's counterpart in the unit of a group's ``head``: where ``head`` counts slots,
    # ``finalized`` also needs ``finalized_slot``.
    groups = declarations(scenario.network).values()
    return frozenset(facts).union(group.in_head_units(fact) for group in groups for fact in facts)


def facts_needing_interval(scenario: Scenario) -> tuple[str, ...]:
    """Return the facts whose usual interval between increases must be measured before the first fault.

    Each predicate names at most one such fact (``fact_to_pace``). Its choice may depend on whether it is
    checked throughout the run, in an ``always`` expectation.
    """
    checked_throughout = [
        expectation.that for expectation in scenario.expect if expectation.phase == "always"
    ]
    # Compare by identity, because an equal predicate may also occur in another phase.
    always_ids = {id(predicate) for predicate in predicates(*checked_throughout)}
    facts = (
        predicate.fact_to_pace(throughout=id(predicate) in always_ids)
        for predicate in predicates(*expressions(scenario))
    )
    return tuple(dict.fromkeys(filter(None, facts)))


def random_facts(scenario: Scenario) -> frozenset[str]:
    """Return the facts that ``observe`` or its presets declare to rise at random intervals."""
    network = scenario.network
    query_lists = (network.observe, *(group.observe for group in network.groups))
    return frozenset(fact for queries in query_lists for query in queries or () for fact in query.random)


def reads_logs(scenario: Scenario, that: That) -> bool:
    """Return whether an expression awaits a log line, or examines a fact that ``observe`` takes from one."""
    network = scenario.network
    query_lists = (network.observe, *(group.observe for group in network.groups))
    logged = {fact for queries in query_lists for query in queries or () if query.log for fact in query.facts}
    awaits_line = awaits_witness(that) and any(check.watched_patterns() for check in predicates(that))
    return awaits_line or not logged.isdisjoint(facts_in(that))


def probes(scenario: Scenario) -> dict[str, dict[str, Any]]:
    """Return the scenario's Chaos Toolkit probe definitions by key."""
    return dict(
        item
        for predicate in predicates(*expressions(scenario))
        for item in predicate.toolkit_probes().items()
    )
