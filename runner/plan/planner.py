"""Plan construction and replanning after run-time decisions. Pure and deterministic.

A plan derives from the scenario, the nodes, the seed and the decisions so far: starts of open steps, early
ends and batch starts. ``activate``, ``finish`` and ``activate_batch`` add a decision and replan, keeping the
targets already chosen. Each fault occurrence has its own random generator, seeded from the seed, the step
name and the occurrence number, so editing one step does not change the random choices of the others.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from math import inf
from types import MappingProxyType
from typing import Any

from faults.fault import ChoiceError, Chosen, NodeInfo, Pool, Undecided, Unit
from faults.node_pool import GraphReader
from runner.networks.baseline_links import LinksError, baseline_rules
from runner.plan import spans, times
from runner.plan.byzantine import byzantine_nodes
from runner.plan.dependencies import step_dependencies
from runner.plan.membership import absent_nodes, departed_nodes, resolve_takeovers
from runner.plan.model import NextDraw, OccurrenceIndex, Plan, PlanError, PlannedOccurrence, PlanProblem
from runner.plan.step_targets import StepTargets
from runner.plan.validate import errors, size_limits, warnings
from runner.scenario.model import Scenario, Spread, Step
from runner.scenario.resolved_keys import RESOLVED, SEED_NAMES

__all__ = [
    "PlanError",
    "activate",
    "activate_batch",
    "again",
    "extend",
    "finish",
    "make",
    "opens_at",
    "why_open",
    "with_stakes",
]

MAX_REHEARSED_STEPS = 50
ON_TIME_S = 0.1
"""An occurrence that has waited for longer delays the later ones by as much."""

Facts = Mapping[str, Mapping[str, Any]]


def make(
    scenario: Scenario, nodes: Sequence[NodeInfo], seed: int, choices: Mapping[str, Chosen] | None = None
) -> Plan:
    """Plan a scenario for these nodes.

    ``choices`` (occurrence name → targets from an earlier run) replace random selection. Steps that depend on
    triggers, facts or protocol time are left open. A step that follows a step with ``until`` is planned at
    its latest possible time. Raises PlanError listing all problems.
    """
    try:
        baseline = baseline_rules(scenario.network.links, nodes)
    except LinksError as error:
        raise PlanError([PlanProblem(f"links: {error}")]) from None
    empty_plan = Plan(scenario, tuple(nodes), seed, (), baseline_links=baseline, choices=dict(choices or {}))
    plan, problems = _solve(empty_plan, facts={}, graphs={})
    problems += errors.plan_errors(plan)
    if problems := problems or _problems_after_recoveries(plan):
        raise PlanError(sorted(problems, key=lambda problem: (problem.line, problem.step)))
    return replace(plan, warnings=tuple(warnings.plan_warnings(plan, activate)))


def _problems_after_recoveries(plan: Plan) -> list[PlanProblem]:
    """Plan the steps that only wait for a recovery, so that their mistakes show before the run starts."""
    following = [step for step in plan.scenario.timeline if step.follows_recovery]
    for step in following[:MAX_REHEARSED_STEPS]:
        ends = (one.start_s if one.end_s is None else one.end_s for one in plan.occurrences)
        at_s, batches = max(ends, default=0.0) + 1, dict(plan.batches)
        for roll in (one for one in plan.occurrences if one.pending):
            batch_s = 1 + max((span.end_s or span.start_s) - span.start_s for span in roll.spans)
            batches[roll.name] = tuple(at_s + number * batch_s for number in range(len(roll.pending)))
            at_s += len(roll.pending) * batch_s
        plan, problems = _solve(
            replace(plan, activated={**plan.activated, step.name: at_s}, batches=batches), {}, {}
        )
        if problems := problems + errors.plan_errors(plan):
            return problems
    return []


def activate(
    plan: Plan, step_name: str, at_s: float, *, facts: Facts | None = None, graphs: GraphReader | None = None
) -> Plan:
    """Return the plan with a start time, ``at_s``, for a step that had to be decided at run time.

    Such a step is "open": it waits for a trigger, or needs observations to choose its targets. ``facts``
    (node → fact → value) are used for ``where``, and ``graphs`` to select by the live peer graph. Steps that
    depend on this one are planned too.

    A repeated step is activated once per occurrence, if those wait or choose their targets by observations.

    Raises PlanError if no node matches or a limit would be exceeded, and KeyError if the step is not open.
    """
    if step_name not in plan.open_steps:
        raise KeyError(step_name)
    # For a later repeat, the decision is stored under the occurrence's name instead of the step's.
    name = plan.next_draws[step_name].name if step_name in plan.next_draws else step_name
    decided = replace(plan, activated={**plan.activated, name: spans.round_time(at_s)})
    return again(decided, facts={name: facts or {}}, graphs={name: graphs} if graphs else {})


def finish(plan: Plan, occurrence_name: str, at_s: float) -> Plan:
    """Start healing an occurrence at ``at_s`` because its ``until`` was met, or record an activity's end.

    Dependent steps are resolved or moved earlier, but not before ``at_s``. Steps that have already started
    keep their start times.
    """
    _occurrence(plan, occurrence_name)  # raises KeyError for an unknown occurrence
    end_times = {**plan.finished, occurrence_name: spans.round_time(at_s)}
    return again(replace(plan, finished=end_times, activated=_pinned_starts(plan, at_s)))


def extend(plan: Plan, occurrence_name: str, until_s: float, now_s: float) -> Plan:
    """Heal an occurrence later, and move the steps that follow its end. Raises PlanError."""
    ends = {**plan.extended, occurrence_name: spans.round_time(until_s)}
    return again(replace(plan, extended=ends, activated=_pinned_starts(plan, now_s)))


def _pinned_starts(plan: Plan, now_s: float) -> dict[str, float]:
    """Return the start of each step that has begun, so that replanning cannot move it."""
    begun = {one.step: one.start_s for one in reversed(plan.occurrences) if one.start_s <= now_s}
    return begun | dict(plan.activated)


def with_stakes(plan: Plan, stakes: Mapping[str, float]) -> Plan:
    """Select all targets anew, except replayed ones, for the reported stakes. Raises PlanError."""
    nodes = tuple(replace(node, stake=stakes.get(node.name, node.stake)) for node in plan.nodes)
    return again(replace(plan, nodes=nodes, declared_nodes=plan.nodes, occurrences=()))


def activate_batch(plan: Plan, occurrence_name: str, at_s: float) -> Plan:
    """Start the next batch of nodes of a rolling fault (``roll: {next: …}``) at ``at_s``.

    Return the recomputed plan. Raises KeyError if no batch is pending.
    """
    if not _occurrence(plan, occurrence_name).pending:
        raise KeyError(occurrence_name)
    batch_starts = (*plan.batches.get(occurrence_name, ()), spans.round_time(at_s))
    return again(replace(plan, batches={**plan.batches, occurrence_name: batch_starts}))


def activate_halted(plan: Plan, step_name: str, nodes: Iterable[str], at_s: float) -> Plan:
    """Upgrade these targets of a step with ``upon`` at ``at_s``. The step starts with its first upgrade."""
    starts = {**plan.halted.get(step_name, {}), **dict.fromkeys(nodes, spans.round_time(at_s))}
    activated = {**plan.activated, step_name: min(starts.values())}
    return again(replace(plan, activated=activated, halted={**plan.halted, step_name: starts}))


def opens_at(plan: Plan, step_name: str, genesis_s: float | None = None) -> float | None:
    """Return the earliest time, in seconds, to decide an unscheduled step; None if not yet known.

    With ``when``, this is the time at which evaluation of the trigger begins (``at``, or the steady state).
    Otherwise it is the step's start. ``next epoch`` and ``epoch 3`` require ``genesis_s``, the start of
    protocol time on the timeline.
    """
    step = plan.steps[step_name]
    if step_name in plan.next_draws:
        return plan.next_draws[step_name].at_s
    if step.at is None:
        return 0.0
    units = plan.scenario.network.units
    try:
        if step.at.anchor in ("next", "nth"):
            return None if genesis_s is None else times.resolve_protocol_time(step.at, units, genesis_s)
        return _after_stops(times.resolve_time(step.at, plan.index, units), step, plan, plan.index)
    except Undecided, times.TimeError:
        return None


def stopping_before(step: Step, index: OccurrenceIndex) -> PlannedOccurrence | None:
    """Return the occurrence with graceful stops whose end a step follows, if any."""
    follows_end = step.at is not None and step.at.anchor == "end" and step.at.sign > 0
    last = index.by_name(step.at.name)[-1:] if step.at and follows_end else ()
    return next((one for one in last if one.fault.stops_gracefully()), None)


def _after_stops(at_s: float, step: Step, plan: Plan, index: OccurrenceIndex) -> float:
    for slack in plan.slacks:
        if step.name in slack.fixed_steps:
            raise Undecided(f"the stops of '{slack.occurrence}'")
    if step.name in plan.postponed_s:
        return spans.round_time(at_s + plan.postponed_s[step.name])
    if plan.stops is None or (earlier := stopping_before(step, index)) is None:
        return at_s
    if (end := plan.stops.get(earlier.name)) is None:
        raise Undecided(f"the stops of '{earlier.name}'")
    return spans.round_time(max(at_s + end.delay_s, end.known_s))


def why_open(plan: Plan, step_name: str) -> str:
    """Describe what a step that has no start time yet is waiting for."""
    step = plan.steps[step_name]
    if step.after_recovery:
        return "recovery from the steps above it"
    if step.when is not None:
        return "its condition" + (f", at most {step.within}" if step.within else "")
    try:
        if step.at is not None:
            _after_stops(
                times.resolve_time(step.at, plan.index, plan.scenario.network.units), step, plan, plan.index
            )
    except Undecided as undecided:
        return str(undecided)
    except times.TimeError:
        pass
    if step.fault.graphs_needed():
        return "the live peer graph, to select its targets"
    return "node facts, to select its targets"


def _occurrence(plan: Plan, name: str) -> PlannedOccurrence:
    return {occurrence.name: occurrence for occurrence in plan.occurrences}[name]


def again(
    plan: Plan,
    facts: Mapping[str, Facts] = MappingProxyType({}),
    graphs: Mapping[str, GraphReader] = MappingProxyType({}),
) -> Plan:
    """Replan, for example after a scenario edit, keeping earlier decisions and chosen targets.

    ``facts`` and ``graphs`` hold the observations for target selection, by step. Raises PlanError.
    """
    kept_choices = {**plan.choices, **{occurrence.name: occurrence.chosen for occurrence in plan.occurrences}}
    solved, problems = _solve(replace(plan, choices=kept_choices), facts, graphs)
    problems += errors.plan_errors(solved)
    if problems:
        raise PlanError(problems)
    return solved


def _solve(
    plan: Plan, facts: Mapping[str, Facts], graphs: Mapping[str, GraphReader]
) -> tuple[Plan, list[PlanProblem]]:
    """Plan the occurrences of every step that can be decided; return the plan and its problems.

    The steps whose start or targets only the run can decide become the plan's ``open_steps``.
    """
    state = _PlannerState(plan, facts, graphs)
    waiting = [
        timeline_step for timeline_step in plan.scenario.timeline if timeline_step.name not in plan.withdrawn
    ]
    size_limits.check_occurrences(waiting, state.units)
    undecided, problems = _plan_steps(waiting, state)
    order = {timeline_step.name: index for index, timeline_step in enumerate(plan.scenario.timeline)}
    occurrences = tuple(sorted(state.occurrences, key=lambda occurrence: order[occurrence.step]))
    # A step in ``next_draws`` is partly planned. It stays open, because a later repeat needs new targets.
    next_draws = state.index.next_draws
    open_steps = (*(timeline_step.name for timeline_step in undecided), *next_draws)
    solved = replace(
        plan, occurrences=resolve_takeovers(occurrences), open_steps=open_steps, next_draws=next_draws
    )
    return solved, problems


@dataclass
class _PlannerState:
    """The planner's working state."""

    plan: Plan
    facts: Mapping[str, Facts]
    graphs: Mapping[str, GraphReader]
    occurrences: list[PlannedOccurrence] = field(default_factory=list)
    index: OccurrenceIndex = field(default_factory=OccurrenceIndex)
    timed: list[PlannedOccurrence] = field(default_factory=list)
    """Occurrences of self-scheduled faults (churn), whose effect may outlast their step."""
    span_count: int = 0

    def add_occurrences(self, occurrences: Sequence[PlannedOccurrence]) -> None:
        """Record the planned fault occurrences of a step."""
        self.occurrences.extend(occurrences)
        self.timed.extend(occurrence for occurrence in occurrences if occurrence.fault.timed)
        for occurrence in occurrences:
            self.index.add(occurrence)

    @property
    def units(self) -> Mapping[str, float]:
        return self.plan.scenario.network.units

    def busy(self, step: Step, start_s: float, end_s: float) -> frozenset[str]:
        """Return the nodes that another step of the same kind targets during this interval.

        An occurrence has no known end if it lasts for the rest of the run, or has ``pending`` batches.
        """
        return frozenset(
            node
            for occurrence in self.index.within(start_s, end_s)
            if occurrence.kind == step.kind
            and occurrence.start_s < end_s
            and (occurrence.end_s is None or occurrence.pending or occurrence.end_s > start_s)
            for node in occurrence.chosen.targets
        )


def _plan_steps(waiting: list[Step], state: _PlannerState) -> tuple[list[Step], list[PlanProblem]]:
    """Add the occurrences of the ``waiting`` steps to ``state``; return the undecided steps and any problems.

    A step may depend on a later one, so undecided steps are retried until a pass resolves no more of them.
    """
    problems: list[PlanProblem] = []
    while True:
        undecided = []
        for step in waiting:
            try:
                state.add_occurrences(_plan_occurrences(step, state))
            except Undecided:
                undecided.append(step)
            except (ChoiceError, times.TimeError) as error:
                problems.append(PlanProblem(str(error), step.name, step.line))
        if len(undecided) == len(waiting) or not undecided:
            return undecided, problems
        waiting = undecided


def _plan_occurrences(step: Step, state: _PlannerState) -> list[PlannedOccurrence]:
    """Plan each repeat of a step: find its start time, choose its targets, and lay it out in time.

    Stop at a repeat that was cancelled. Also stop at a later repeat whose targets can be chosen only at run
    time, and note it in ``state.index.next_draws`` so that the run can continue from there.

    Raises Undecided if the step cannot be planned yet, and ChoiceError or TimeError if it is invalid.
    """
    origin_s = at_s = _start_time(step, state)  # later starts are whole intervals from ``origin_s``
    repeat_count, every = (step.repeat.times, step.repeat.every) if step.repeat else (1, None)
    every_s = times.seconds(every, state.units) if every else None
    planned: list[PlannedOccurrence] = []
    for number in range(repeat_count):
        name = step.name if step.repeat is None else f"{step.name}.{number + 1}"
        if name in state.plan.withdrawn:
            break
        try:
            if planned:
                at_s = _next_start(planned[-1], origin_s, number, every_s)
                if name in state.plan.activated:  # a start decided at run time takes precedence
                    delay_s, at_s = state.plan.activated[name] - at_s, state.plan.activated[name]
                    origin_s += delay_s if delay_s > ON_TIME_S else 0.0
                elif step.when is not None or every_s is None:
                    raise Undecided("its condition")
            if planned and not step.reselects:
                chosen = planned[0].chosen
            else:
                chosen = _choose_targets(step, name, number, at_s, state, earlier=planned)
        except Undecided:
            # The whole step is undecided if this is its first occurrence, or it awaits another step's plan.
            if not planned or not _dependencies_are_planned(step, state):
                raise
            state.index.next_draws[step.name] = NextDraw(name, at_s)
            break
        planned.append(_schedule_occurrence(step, name, number, spans.round_time(at_s), chosen, state))
        state.span_count += len(planned[-1].spans)
        size_limits.check_spans(step, state.span_count)
    return planned


def _dependencies_are_planned(step: Step, state: _PlannerState) -> bool:
    """Return whether each step that this step refers to has a planned occurrence."""
    dependencies = step_dependencies(state.plan)[step.name]
    return all(state.index.by_name(dependency) for dependency in dependencies)


def _next_start(previous: PlannedOccurrence, origin_s: float, number: int, every_s: float | None) -> float:
    """Return when the occurrence with the index ``number`` is due. Raises TimeError if it would overlap.

    Without an interval, it is due at the end of the ``previous`` one, and never while that is unknown.
    """
    is_end_unknown = bool(previous.pending) or previous.awaited
    if every_s is None:
        return inf if is_end_unknown or previous.end_s is None else previous.end_s
    due_s = spans.round_time(origin_s + number * every_s)
    if is_end_unknown or previous.fault.beside:
        return due_s
    if previous.end_s is None or spans.round_time(previous.end_s - previous.start_s) > every_s:
        raise times.TimeError(
            f"the step repeats every {every_s:g}s, but each occurrence lasts longer than that;"
            " increase 'every' or shorten 'for'"
        )
    return max(due_s, previous.end_s)


def _start_time(step: Step, state: _PlannerState) -> float:
    """Return a step's start in timeline seconds. Raises Undecided if only the run can tell, or TimeError."""
    if step.name in state.plan.activated:
        return state.plan.activated[step.name]
    if step.when is not None or step.at is None or step.after_recovery:
        raise Undecided("its condition")
    at_s = _after_stops(times.resolve_time(step.at, state.index, state.units), step, state.plan, state.index)
    # A step that follows an early heal cannot start before that heal was decided.
    if step.at.anchor == "end":
        occurrence_names = [occurrence.name for occurrence in state.index.by_name(step.at.name)]
        heal_times = [state.plan.finished[name] for name in occurrence_names if name in state.plan.finished]
        at_s = max([at_s, *heal_times])
    if at_s < 0:
        raise times.TimeError(f"'{step.at}' is {-at_s:g}s before the steady state")
    return at_s


def _choose_targets(
    step: Step,
    name: str,
    number: int,
    at_s: float,
    state: _PlannerState,
    earlier: Sequence[PlannedOccurrence],
) -> Chosen:
    """Select a fault occurrence's target nodes. ``earlier`` holds the step's earlier occurrences.

    ``name`` is the occurrence's name, ``number`` its index in the step, and ``at_s`` its start. Targets that
    the plan already has under ``name``, from a replay or from earlier planning, are reused.
    """
    pool = _node_pool(step, name, number, at_s, state, earlier)
    reused = state.plan.choices.get(name)
    if reused is None:
        try:
            return step.fault.choose(pool)
        except ChoiceError:  # for example, 'f' is nobody among three validators, whatever their full nodes
            if not state.plan.declared_nodes:
                raise
            return step.fault.choose(replace(pool, nodes=state.plan.declared_nodes))
    if missing := set(reused.targets) - set(pool.names):
        raise ChoiceError(
            f"the replayed run targeted {', '.join(sorted(missing))}, which this network does not have"
        )
    # Replayed targets may lack the fault's per-node random values (``draws``).
    return reused if reused.draws else _with_draws(step, reused, pool)


def _node_pool(
    step: Step,
    name: str,
    number: int,
    at_s: float,
    state: _PlannerState,
    earlier: Sequence[PlannedOccurrence],
) -> Pool:
    """Return the nodes from which a fault occurrence selects its targets, and what is known about them.

    ``name`` is the occurrence's name, ``number`` its index in the step, and ``at_s`` its start. ``earlier``
    holds the step's earlier occurrences, which ``state`` does not include yet.
    """
    plan = state.plan
    started = _started_nodes(step, earlier, at_s)
    # Only faults with their own schedule (``timed``), such as churn, remove nodes permanently.
    earlier_timed = [occurrence for occurrence in earlier if occurrence.fault.timed]
    departed = departed_nodes([*state.timed, *earlier_timed], at_s)
    duration_s = _duration_s(step, state.units)
    end_s = _latest_end_s(step, at_s, duration_s, state.units)
    observation_key = name if number else step.name
    # Without ``redraw``, the same matches give the same targets.
    draw = number if step.fault.timed or (step.repeat and step.repeat.redraw) else 0
    return Pool(
        nodes=plan.nodes,
        rng=random.Random(f"{_seed_of(plan, step.name)}/{draw}"),
        quorum=plan.scenario.network.quorum,
        facts=state.facts.get(observation_key, {}),
        graphs=state.graphs.get(observation_key),
        hits=StepTargets(
            plan.steps, state.index, step.name, at_s, earlier[-1].chosen.targets if earlier else ()
        ),
        busy=state.busy(step, at_s, end_s),
        absent=(absent_nodes(plan.scenario, state.index, at_s) - started) | departed,
        left=departed,
        units=state.units,
        lasting_s=duration_s,
        byzantine=byzantine_nodes(plan, at_s, state.index),
    )


def _started_nodes(step: Step, occurrences: Sequence[PlannedOccurrence], at_s: float) -> set[str]:
    """Return the nodes that these occurrences of a step have started by the time ``at_s``.

    The result is empty unless the step is of a kind that starts nodes.
    """
    starts = occurrences if "started" in step.fault.claims() else ()
    first_start_by_node = OccurrenceIndex(starts).up_from
    return {node for node, started_at in first_start_by_node.items() if started_at <= at_s}


def _latest_end_s(step: Step, at_s: float, duration_s: float | None, units: Mapping[str, float]) -> float:
    """Return the time by which an occurrence that starts at ``at_s`` has ended, including a gradual heal.

    The result is infinite for a rolling fault, and for one without a ``duration_s``.
    """
    heal_s = times.seconds(step.heal.over, units) if step.heal else 0.0
    if step.roll is not None or duration_s is None:
        return float("inf")
    return at_s + duration_s + heal_s


def _with_draws(step: Step, reused: Chosen, pool: Pool) -> Chosen:
    """Add the missing random values, such as each node's clock offset, to the targets of a replayed run.

    To get the values (``draws``), repeat the seeded selection. They fit only if that picks the same targets.
    Otherwise, or if the selection fails, return ``reused`` unchanged.
    """
    try:
        fresh = step.fault.choose(pool)
    except ChoiceError, Undecided:
        return reused
    return replace(reused, draws=fresh.draws) if fresh.targets == reused.targets else reused


def _duration_s(step: Step, units: Mapping[str, float]) -> float | None:
    """Return a step's ``for`` in seconds: 0 if it has none or is momentary, and None for ``rest``."""
    if step.fault.momentary or step.lasting is None:
        return 0.0
    return None if step.lasting == "rest" else times.seconds(step.lasting, units)


def _schedule_occurrence(
    step: Step, name: str, number: int, at_s: float, chosen: Chosen, state: _PlannerState
) -> PlannedOccurrence:
    """Lay out one occurrence in time, applying the step's onset, heal, roll and flap settings.

    ``name`` is the occurrence's name, ``number`` its index in the step, and ``chosen`` its targets.
    """
    plan = state.plan
    chosen = replace(chosen, participants=plan.participants)
    # A fault's units are its nodes or links. They are scheduled individually only if the step staggers them.
    # Those of one participant change together.
    staggered = step.fault.units(chosen) if step.onset or step.heal or step.roll else ()
    unit_groups = spans.group_units(staggered, plan.participants)
    unit_names = tuple(unit_groups)
    timing = _timing(step, name, number, at_s, unit_names, state)
    _check_timing(step, timing)
    # A ``timed`` fault, such as churn, has its own schedule.
    if step.fault.timed:
        schedule = spans.schedule_own_spans(timing, step.fault.moments(chosen))
    elif name in plan.halted:
        schedule = spans.schedule_halted(timing, chosen.targets, plan.halted[name])
    else:
        schedule = spans.expand_units(spans.schedule_spans(timing, unit_names), unit_groups)
    # The end of an activity (``beside``) is only known once it has finished. Until then, use its start.
    end_s = plan.finished.get(name) if step.fault.beside else schedule.end_s
    is_awaited = step.fault.beside and end_s is None
    return PlannedOccurrence(
        step=step.name,
        name=name,
        kind=step.kind,
        fault=step.fault,
        chosen=chosen,
        spans=schedule.spans,
        start_s=at_s,
        end_s=at_s if is_awaited else end_s,
        heals_s=schedule.heals_s,
        pending=schedule.pending,
        awaited=is_awaited,
    )


def _timing(
    step: Step, name: str, number: int, at_s: float, unit_names: tuple[Unit, ...], state: _PlannerState
) -> spans.Timing:
    """Convert a step's timing settings to seconds, for its occurrence that starts at ``at_s``.

    ``name`` is the occurrence's name, and ``number`` its index in the step. ``unit_names`` are the nodes or
    links that a gradual onset or heal changes one after another.
    """
    protocol_units, plan = state.units, state.plan
    # A persistent fault, such as an upgrade, is never reverted unless the step has a ``for``.
    stays = step.fault.stays and step.lasting is None
    duration_s = None if stays else _duration_s(step, protocol_units)
    duration_s = plan.extended[name] - at_s if name in plan.extended else duration_s

    def spread(phase: str, spec: Spread | None) -> spans.UnitSpread | None:
        """Return the duration of a gradual onset or heal, and the units' order; None if it is sudden."""
        if spec is None:
            return None
        rng = random.Random(f"{_seed_of(plan, step.name)}/{number}/{phase}")
        return spans.UnitSpread(
            times.seconds(spec.over, protocol_units), spans.order_units(unit_names, spec.order, rng)
        )

    onset, heal = spread("onset", step.onset), spread("heal", step.heal)
    roll_every_s = times.seconds(step.roll.every, protocol_units) if step.roll and step.roll.every else None
    return spans.Timing(
        start_s=at_s,
        lasting_s=duration_s,
        momentary=step.fault.momentary,
        onset=onset,
        heal=heal,
        roll_every_s=roll_every_s,
        roll_next=step.roll is not None and step.roll.every is None,
        roll_batch=step.roll.batch if step.roll else 1,
        batches=plan.batches.get(name, ()),
        flap=_flap_times(step, protocol_units),
        stop_s=plan.finished.get(name),
        stays=stays,
    )


def _flap_times(step: Step, units: Mapping[str, float]) -> tuple[float, float] | None:
    """Return a flapping fault's period and its active time per period, in seconds; None without ``flap``."""
    if not step.flap:
        return None
    return times.seconds(step.flap.every, units), times.seconds(step.flap.lasting, units)


def _check_timing(step: Step, timing: spans.Timing) -> None:
    """Raise TimeError if the step's durations or timing modifiers are inconsistent."""
    duration_s, flap, onset = timing.lasting_s, timing.flap, timing.onset
    if step.fault.momentary:
        if step.flap is not None or step.heal is not None:
            raise times.TimeError(f"'{step.kind}' is instantaneous, so it does not accept 'flap' or 'heal'")
        return
    if duration_s is not None and duration_s <= 0:
        raise times.TimeError("the fault has no duration: 'for' must be above zero")
    if step.fault.timed and (step.roll or step.onset or step.heal or flap):
        raise times.TimeError(
            f"'{step.kind}' has its own schedule, so it does not accept 'roll', 'onset', 'heal' or 'flap'"
        )
    if flap is not None:
        period_s, active_s = flap
        if duration_s is None:
            raise times.TimeError("'flap' needs a finite duration in 'for'")
        if not 0 < active_s <= period_s:
            raise times.TimeError(
                f"'flap' cannot be active for {active_s:g}s of every {period_s:g}s: its 'for' must be above"
                " zero and at most its 'every'"
            )
        if onset or timing.heal or step.roll:
            raise times.TimeError("'flap' cannot be combined with 'onset', 'heal' or 'roll'")
    if step.roll is not None and (onset or timing.heal):
        raise times.TimeError("'roll' cannot be combined with 'onset' or 'heal'")
    if timing.roll_every_s is not None and timing.roll_every_s <= 0:
        raise times.TimeError("the interval of 'roll' must be above zero")
    if onset is not None and duration_s is not None and onset.over_s >= duration_s and timing.stop_s is None:
        raise times.TimeError(
            f"the onset ({onset.over_s:g}s) must be shorter than the fault's duration ({duration_s:g}s)"
        )


def _seed_of(plan: Plan, step: str) -> str:
    return f"{plan.seed}/{plan.scenario.resolved.get(RESOLVED, {}).get(SEED_NAMES, {}).get(step, step)}"
