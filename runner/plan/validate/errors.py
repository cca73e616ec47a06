"""Plan errors, such as conflicting faults, exceeded limits and dependency cycles.

These prevent a run. Warnings are in ``runner.plan.validate.warnings``.
"""

from __future__ import annotations

from collections.abc import Iterator

from faults.conditions.rejections import Rejection
from faults.conditions.versions import Version
from faults.fault import Hit
from faults.traffic_shaping import Shape
from runner.networks.drivers import is_created, unsupported_conditions
from runner.plan import times
from runner.plan.byzantine import byzantine_nodes
from runner.plan.changes import active_units, change_times, model_at, surviving_stake
from runner.plan.membership import healthy_model, participants_at, stake_changes
from runner.plan.model import OccurrenceIndex, Plan, PlannedOccurrence, PlanProblem
from runner.plan.ports import port_errors
from runner.plan.validate.host_requirements import LOCAL_ONLY
from runner.plan.validate.ownership import ownership_errors
from runner.plan.validate.restartability import irreplaceable_nodes, unrestartable_nodes


def plan_errors(plan: Plan) -> list[PlanProblem]:
    """Return the problems that prevent this plan from running, each with its step's line."""
    checks = (
        _dependency_cycles,
        _starts_after_time_limit,
        _conflicts,
        _unknown_versions,
        _unblockable_ports,
        _unsupported_links,
        _unsupported_storage,
        _unsupported_interception,
        unrestartable_nodes,
        irreplaceable_nodes,
        ownership_errors,
        _blast_radius_exceeded,
        _no_quorum,
        _no_stake,
        _no_honest_node,
    )
    return [problem for check in checks for problem in check(plan)]


def _problem(plan: Plan, occurrence: PlannedOccurrence, text: str) -> PlanProblem:
    return PlanProblem(text, occurrence.name, plan.steps[occurrence.step].line)


def _dependency_cycles(plan: Plan) -> Iterator[PlanProblem]:
    """Report each step that can never start, because it directly or indirectly waits for itself.

    For example, if ``a`` starts when ``b`` ends and ``b`` starts when ``a`` ends, both are reported. A step
    that merely waits for one of them is not.
    """
    # Map each unscheduled step to the step whose start or end it waits for. ``split.2`` belongs to ``split``.
    waits_for = {
        step.name: step.at.name.split(".")[0]
        for step in plan.scenario.timeline
        if step.name in plan.open_steps and step.at is not None and step.at.anchor in ("start", "end")
    }
    outside_cycles: set[str] = set()  # a chain that reaches one of these steps need not be followed further
    for step in plan.scenario.timeline:
        # Follow the chain of steps that this one waits for. ``visited`` serves as an ordered set.
        visited = {step.name: None}
        awaited = waits_for.get(step.name)
        while awaited is not None and awaited not in visited and awaited not in outside_cycles:
            visited[awaited] = None
            awaited = waits_for.get(awaited)
        if awaited == step.name:  # the chain leads back to this step
            _, *intermediate_steps = visited
            chain = ", which waits for ".join(f"'{name}'" for name in [*intermediate_steps, awaited])
            yield PlanProblem(
                f"dependency cycle: this step waits for {chain}; give one of these steps a fixed 'at'",
                step.name,
                step.line,
            )
        elif awaited in visited:  # the chain leads into a cycle of other steps
            outside_cycles.add(step.name)
        else:  # the chain ends, or joins one that was followed before
            outside_cycles.update(visited)


def _starts_after_time_limit(plan: Plan) -> Iterator[PlanProblem]:
    """Report fault occurrences that start at or after the run's time limit."""
    limit = plan.scenario.limits.time
    if limit is None:
        return
    limit_s = times.seconds(limit, plan.scenario.network.units)
    for occurrence in plan.occurrences:
        if occurrence.start_s >= limit_s:
            yield _problem(
                plan,
                occurrence,
                f"the step starts at {occurrence.start_s:g}s, after the run's time limit (limits: time:"
                f" {limit}); start it earlier or raise the limit",
            )


def _conflicts(plan: Plan) -> Iterator[PlanProblem]:
    """Report overlapping faults that cannot be active together."""
    earlier = OccurrenceIndex()
    for occurrence in plan.occurrences:
        for other in earlier.within(occurrence.start_s, occurrence.last_s):
            if not _overlap(occurrence, other):
                continue
            other_targets = set(other.chosen.targets)
            shared = [node for node in occurrence.chosen.targets if node in other_targets]
            reason = _conflict(occurrence, other, shared)
            if reason:
                yield _problem(plan, occurrence, f"{reason}: this step overlaps '{other.name}'")
        earlier.add(occurrence)


def _conflict(first: PlannedOccurrence, second: PlannedOccurrence, shared: list[str]) -> str | None:
    """Return why two overlapping faults with the ``shared`` targets cannot be active together, if so."""
    if first.kind == second.kind:
        return first.fault.conflict(second.fault, shared)
    if not shared:
        return None
    claims = first.fault.claims() | second.fault.claims()
    if "crash_pause" in claims and "fsync" in claims:
        return "a crash point cannot pause a node during an fsync fault"
    return None


def _overlap(first: PlannedOccurrence, second: PlannedOccurrence) -> bool:
    """Return whether two fault occurrences start together or are active at the same time."""
    second_starts_before_first_ends = first.end_s is None or second.start_s < first.end_s
    first_starts_before_second_ends = second.end_s is None or first.start_s < second.end_s
    start_together = first.start_s == second.start_s
    return start_together or (second_starts_before_first_ends and first_starts_before_second_ends)


def _unknown_versions(plan: Plan) -> Iterator[PlanProblem]:
    """Report upgrades to a version that the target's group does not define."""
    versions_by_node = {
        member: {group.version, *group.versions} - {None}
        for group in plan.scenario.network.groups
        for member in group.members
    }
    upgrades = (occurrence for occurrence in plan.occurrences if "version" in occurrence.fault.claims())
    for occurrence in upgrades:
        # Apply the upgrade to a healthy network, to learn the version that each target gets.
        healthy = healthy_model(plan, occurrence.start_s)
        upgraded = occurrence.fault.effect(healthy, Hit(occurrence.chosen, 0.0))
        versions = upgraded.on_nodes(Version)
        unknown = [
            node for node, version in versions.items() if version.name not in versions_by_node.get(node, ())
        ]
        if unknown:
            first_node, more_count = unknown[0], len(unknown) - 1
            defined = ", ".join(sorted(map(str, versions_by_node.get(first_node, ())))) or "none"
            subject = f"{first_node} and {more_count} more have" if more_count else f"{first_node} has"
            text = f"{subject} no version '{versions[first_node].name}' (the group defines: {defined})"
            yield _problem(plan, occurrence, text)


def _unblockable_ports(plan: Plan) -> Iterator[PlanProblem]:
    """Report ports that a fault cannot block."""
    for occurrence in plan.occurrences:
        yield from (_problem(plan, occurrence, text) for text in port_errors(plan, occurrence))


def _unsupported_links(plan: Plan) -> Iterator[PlanProblem]:
    """Report link conditions that the network's driver does not support."""
    # Each entry is (condition, step name, line). Baseline links belong to no step, and have no line.
    conditions = [(rule.condition, "links", 0) for rule in plan.baseline_links]
    for timeline_step in plan.scenario.timeline:
        fault: object = timeline_step.fault
        if isinstance(fault, Shape):
            conditions.append((fault.condition(), timeline_step.name, timeline_step.line))
        if "rejected" in timeline_step.fault.claims():
            conditions.append((Rejection(), timeline_step.name, timeline_step.line))
    for condition, step, line in conditions:
        for unsupported_part in unsupported_conditions(plan.scenario.network, condition):
            yield PlanProblem(unsupported_part, step, line)


def _unsupported_storage(plan: Plan) -> Iterator[PlanProblem]:
    """Report storage faults on nodes whose data the run did not create."""
    driver = plan.scenario.network.driver
    for step in plan.scenario.timeline:
        if driver != "local" and step.fault.claims() & LOCAL_ONLY:
            text = (
                f"'{step.fault.kind}' touches only data that the run created, so it does not support"
                f" 'driver: {driver}': use 'driver: local', or 'kill' instead"
            )
            yield PlanProblem(text, step.name, step.line)


def _unsupported_interception(plan: Plan) -> Iterator[PlanProblem]:
    """Report crash points and fsync faults on the built-in devnet."""
    devnet = {
        name for group in plan.scenario.network.groups if group.use == "devnet" for name in group.members
    }
    for occurrence in plan.occurrences:
        needs_fsync = occurrence.fault.claims() & {"crash_point", "fsync"}
        if needs_fsync and occurrence.fault.must_trigger() and devnet.intersection(occurrence.chosen.targets):
            text = (
                f"the devnet never calls fsync, so '{occurrence.kind}' cannot affect it: use "
                "'restart' instead"
            )
            yield _problem(plan, occurrence, text)


def _blast_radius_exceeded(plan: Plan) -> Iterator[PlanProblem]:
    """Report the peak blast radius if it exceeds ``limits: {hit}``.

    The blast radius is the fraction of the participants, without helpers, that faults disrupt at one time.
    """
    limit = plan.scenario.limits.hit
    if limit is None:
        return
    members = {node.name for node in plan.nodes if not node.helper}
    peak_count, peak_at, peak_occurrences = _peak_disruption(plan, members)
    size = plan.participants.count(members)
    if peak_count > limit * size + 1e-9:  # the margin absorbs float error
        # Blame the last occurrence, and name the others.
        together = _together_with(peak_occurrences[:-1])
        percent = 100 * peak_count / size
        noun = plan.participants.noun
        text = f"at {peak_at:g}s this step{together} affects {peak_count} of {size} {noun} ({percent:.3g}%)"
        yield _problem(
            plan,
            peak_occurrences[-1],
            f"{text}, which exceeds the blast radius limit (limits: hit: {100 * limit:g}%)",
        )


def _peak_disruption(plan: Plan, members: set[str]) -> tuple[int, float, list[PlannedOccurrence]]:
    """Find the first time at which faults disrupt the most participants, counting only the nodes ``members``.

    Return the number of those participants, the time, and the fault occurrences that disrupt them.
    """
    peak_count, peak_at = 0, 0.0
    peak_occurrences: list[PlannedOccurrence] = []
    for at in change_times(plan):
        disrupted: set[str] = set()
        occurrences = []
        for occurrence in plan.index.within(at, at):
            nodes = _disrupted_nodes(occurrence, at) & members
            disrupted |= nodes
            if nodes:
                occurrences.append(occurrence)
        count = plan.participants.count(disrupted)
        if count > peak_count:
            peak_count, peak_at, peak_occurrences = count, at, occurrences
    return peak_count, peak_at, peak_occurrences


def _together_with(others: list[PlannedOccurrence]) -> str:
    """Return " together with a, b" for a message, or an empty string if there are no other occurrences."""
    return " together with " + ", ".join(other.name for other in others) if others else ""


def _disrupted_nodes(occurrence: PlannedOccurrence, at: float) -> set[str]:
    """Return the nodes that a fault occurrence disrupts at time ``at``.

    A fault need not affect all its targets at once. Each of its ``spans`` is a period with the nodes or links
    (``units``) that are faulted in that period. Which spans count depends on the fault:

    - A lasting change (``stays``), such as an upgrade, disrupts nodes only when it is applied or reverted.
    - A momentary fault, such as a restart, disrupts them only at the start of a span.
    - Any other fault disrupts them throughout a span.
    """
    all_harmed = occurrence.fault.harmed(occurrence.chosen)
    if occurrence.fault.stays:
        unit_sets = [span.units for span in occurrence.spans if at in (span.start_s, span.end_s)]
    elif occurrence.fault.momentary:
        unit_sets = [span.units for span in occurrence.spans if span.start_s == at]
    else:
        unit_sets = list(active_units(occurrence.spans, at).values())
    nodes: set[str] = set()
    for units in unit_sets:
        # A span that covers the whole fault (None) or has links (tuples) disrupts all of the fault's nodes.
        if units is None or any(isinstance(unit, tuple) for unit in units):
            nodes.update(all_harmed)
        else:
            nodes.update(node for node in all_harmed if node in units)
    return nodes


def _no_stake(plan: Plan) -> Iterator[PlanProblem]:
    """Report a membership change after which no node votes."""
    for at, _, occurrence in stake_changes(plan):
        if not participants_at(plan, at).stake(node.name for node in plan.nodes):
            yield _problem(
                plan, occurrence, f"at {at:g}s this step leaves no node with stake: target fewer nodes"
            )
            return


def _no_honest_node(plan: Plan) -> Iterator[PlanProblem]:
    """Report the step after which every node is Byzantine."""
    members = {node.name for node in plan.nodes if not node.helper}
    for occurrence in (one for one in plan.occurrences if one.kind == "byzantine"):
        if members <= byzantine_nodes(plan, occurrence.last_s):
            yield _problem(plan, occurrence, "this step leaves no honest node to check: target fewer nodes")
            return


def _no_quorum(plan: Plan) -> Iterator[PlanProblem]:
    """Report when half of the stake or more is down, unless ``limits.lose_quorum`` is set."""
    if plan.scenario.limits.lose_quorum:
        return
    if plan.declared_nodes and is_created(plan.scenario.network):  # its author could not know the stakes
        return
    stake = {node.name: node.stake for node in plan.nodes}
    reported: set[str] = set()
    for at in change_times(plan):
        kills = [
            occurrence
            for occurrence in plan.index.within(at, at)
            if "down" in occurrence.fault.claims() and active_units(occurrence.spans, at)
        ]
        # The last of the faults that keep nodes down gets the blame, and is reported only once.
        if not kills or kills[-1].name in reported:
            continue
        model = model_at(plan, at)
        surviving, total = surviving_stake(plan, model, at)
        lacks_majority = 2 * surviving <= total
        if lacks_majority:
            reported.add(kills[-1].name)
            together = _together_with(kills[:-1])
            is_weighted = set(stake.values()) != {1.0}
            unit = "stake" if is_weighted else plan.participants.noun
            unit += " honest and" if byzantine_nodes(plan, at) else ""
            yield _problem(
                plan,
                kills[-1],
                f"at {at:g}s this step{together} leaves {surviving:g} of {total:g} {unit} running, which is"
                f" not a majority: target fewer nodes, or set 'limits: {{lose_quorum: true}}'",
            )
