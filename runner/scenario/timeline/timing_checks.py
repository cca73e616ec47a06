"""Static timing checks: steps before the steady state, past the time limit, or in a cycle.

These checks need no nodes. The planner computes the actual schedule.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from faults.fields import Duration, Moment
from runner.scenario.checks.expectations import ParsedExpectation, split_occurrence
from runner.scenario.document.name_resolution import Names
from runner.scenario.document.parse_context import Context
from runner.scenario.model import Limits, Step
from runner.scenario.timeline.steps import ParsedStep


@dataclass(frozen=True)
class Times:
    """A step's earliest start and end in timeline seconds, and whether each is exact."""

    start: float
    end: float | None
    exact_start: bool
    exact_end: bool


@dataclass
class _TimeResolver:
    names: Names
    context: Context
    known: dict[str, Times | None] = field(default_factory=dict)

    def seconds(self, duration: Duration | None) -> float | None:
        """Convert to seconds. Return None for no duration or an unknown unit (reported elsewhere)."""
        if duration is None:
            return None
        try:
            return duration.seconds(self.names.units)
        except KeyError:
            return None

    def times(self, parsed: ParsedStep) -> Times | None:
        """Return a step's earliest start and end, or None if they cannot be determined.

        A step's ``at`` may refer to another step, its anchor, whose times are needed first. For example, if c
        follows b and b follows a, the times of a, b and c are computed in that order. All results are cached
        in ``known``, by step name.
        """
        chain = {parsed.name: parsed}
        last_step = parsed
        while True:
            anchor = self._anchor_step(last_step)
            if anchor is None or anchor.name in self.known:
                break
            if anchor.name in chain:
                self._report_cycle(list(chain), anchor, last_step)
                break
            chain[anchor.name] = anchor
            last_step = anchor
        for chained in reversed(chain.values()):
            if chained.name not in self.known:
                self.known[chained.name] = (
                    self._compute_times(chained, chained.step) if chained.step is not None else None
                )
        return self.known[parsed.name]

    def _anchor_step(self, parsed: ParsedStep) -> ParsedStep | None:
        """Return the other step whose start or end this step's ``at`` refers to."""
        at = parsed.step.at if parsed.step is not None else None
        if at is None or at.anchor not in ("start", "end"):
            return None
        step_name, _occurrence = split_occurrence(at.name)
        other = self.names.steps.get(step_name)
        return other if other is not parsed else None

    def _report_cycle(self, names: list[str], first: ParsedStep, last: ParsedStep) -> None:
        """Report a cycle of ``at`` references, and mark the times of its steps as unknown.

        ``names`` is a chain of steps, each of which refers to the next. Its ``last`` step refers back to the
        step ``first``, where the cycle begins.
        """
        steps_in_cycle = names[names.index(first.name) :]
        cycle = " → ".join([*steps_in_cycle, first.name])
        self.context.report.add((*last.loc, "at"), f"steps wait for each other in a cycle: {cycle}")
        self.known.update(dict.fromkeys(steps_in_cycle, None))

    def _compute_times(self, parsed: ParsedStep, step: Step) -> Times | None:
        """Compute a step's earliest start and end. The times of any step that its ``at`` names must be known.

        Return None if the start cannot be determined. A start before the steady state is reported as a
        problem, and also gives None.
        """
        start, is_at_exact = 0.0, True  # without ``at``, a step can start at the steady state
        if step.at is not None:
            resolved = self.moment(step.at, parsed)
            if resolved is None:
                return None
            start, is_at_exact = resolved
        exact = is_at_exact and step.when is None and not step.follows_recovery
        if start < 0:
            self.context.report.add(
                (*parsed.loc, "at"),
                f"'{step.at}' is {-start:g}s before the steady state, where the timeline begins",
            )
            return None
        length, exact_length = self.length(step)
        end = None if length is None else start + length
        return Times(start, end, exact_start=exact, exact_end=exact and exact_length)

    def interval_s(self, step: Step) -> float | None:
        """Return the interval between a step's occurrences, if it has one that is known."""
        return self.seconds(step.repeat.every) if step.repeat and step.repeat.every else None

    def length(self, step: Step) -> tuple[float | None, bool]:
        """Return the shortest time that a step can take, including its repeats, and whether that is exact.

        The time is None if the step lasts until the end of the run. It is not exact if the step's end is
        decided at run time: by an ``until`` condition, by ``roll``, or by an activity that reports its own
        end.
        """
        if step.lasting == "rest":
            return None, True
        duration_s = self.seconds(step.lasting if isinstance(step.lasting, Duration) else Duration(0))
        reports_own_end = step.fault.beside
        exact = step.until is None and step.roll is None and not reports_own_end
        # An ``until`` condition may end the fault at once. A gradual heal adds to the duration.
        min_active_s = 0.0 if step.until is not None else (duration_s or 0.0)
        heal_s = (self.seconds(step.heal.over) or 0.0) if step.heal is not None else 0.0
        length = min_active_s + heal_s
        if step.repeat is not None:
            length += (step.repeat.times - 1) * (self.interval_s(step) or length)
            exact = exact and step.when is None and step.repeat.every is not None
        return length, exact and duration_s is not None

    def moment(self, moment: Moment, parsed: ParsedStep) -> tuple[float, bool] | None:
        """Return the earliest value of a scheduled time in seconds, and whether it is exact.

        ``moment`` is the ``at`` of the step ``parsed``: a signed offset from an anchor. The anchor is the
        steady state, the boundary of a protocol unit, or the start or end of another step. Return None if the
        offset's unit or the anchor step's times are unknown.
        """
        offset_s = self.seconds(moment.plus)
        if offset_s is None:
            return None
        offset_s *= moment.sign
        if moment.anchor == "steady":
            return offset_s, True
        if moment.anchor in ("next", "nth"):
            # The boundary of a protocol unit, as in "next epoch", is known only at run time.
            return max(0.0, offset_s), False
        name, occurrence = split_occurrence(moment.name)
        anchor_step = self.names.steps.get(name)
        if anchor_step is None or anchor_step is parsed:
            return None
        anchor_times = self.known.get(name)
        if anchor_times is None:
            return None
        return self._relative_to_step(moment, occurrence, anchor_step, anchor_times, offset_s, parsed)

    def _relative_to_step(
        self,
        time_spec: Moment,
        occurrence: int | None,
        other: ParsedStep,
        times: Times,
        plus_s: float,
        parsed: ParsedStep,
    ) -> tuple[float, bool] | None:
        """Resolve an ``at`` that refers to another step, such as 5 s after the end of ``split.2``.

        ``time_spec`` is that ``at``, and belongs to the step ``parsed``. In the example, ``other`` is the
        step ``split``, ``occurrence`` is 2, and ``plus_s`` is 5. ``times`` has the start of the first
        occurrence of ``other`` and the end of its last.

        Return the time and whether it is exact, or None after reporting that it cannot be scheduled.
        """
        # These offsets count from the start of the first occurrence. They stay 0 if none is selected.
        occurrence_offset_s = last_offset_s = 0.0
        step = other.step
        if occurrence is not None and step is not None and step.repeat is not None:
            every_s = self.interval_s(step) or 0.0
            occurrence_offset_s = (occurrence - 1) * every_s
            last_offset_s = (step.repeat.times - 1) * every_s
        if time_spec.anchor == "start":
            return times.start + occurrence_offset_s + plus_s, times.exact_start
        # An activity (``beside``) has no planned end, so no step can be scheduled before that end.
        if step is not None and step.fault.beside and time_spec.sign < 0:
            text = (
                f"'{time_spec}': the end of '{time_spec.name}' ({other.kind}) is not known in advance: use a "
                "positive offset"
            )
            self.context.report.add((*parsed.loc, "at"), text)
            return None
        if times.end is None:
            self.context.report.add(
                (*parsed.loc, "at"),
                f"'{time_spec.name}' lasts to the end of the run ('for: rest'): no step can start after it",
            )
            return None
        # ``times.end`` is the end of the last occurrence, so move it to the selected one.
        return times.end - last_offset_s + occurrence_offset_s + plus_s, times.exact_end


def check_times(
    drafts: Sequence[ParsedStep], names: Names, limits: Limits, context: Context
) -> Mapping[str, Times | None]:
    """Report all timing problems, and return each step's start and end."""
    resolver = _TimeResolver(names, context)
    limit_s = resolver.seconds(limits.time)
    for parsed in drafts:
        times = resolver.times(parsed)
        if parsed.step is None:
            continue
        _check_durations(parsed, parsed.step, resolver)
        if times is not None and limit_s is not None and times.start >= limit_s:
            context.report.add(
                (*parsed.loc, "at" if "at" in parsed.raw else "when"),
                f"step '{parsed.name}' would begin at {times.start:g}s, and limits.time ends the run "
                f"at {limits.time}",
            )
    _check_periods(drafts, resolver, limit_s)
    return resolver.known


def _check_periods(drafts: Sequence[ParsedStep], resolver: _TimeResolver, limit_s: float | None) -> None:
    """Report the steps that could act during a ``measure``, and the periods that outlast the time limit."""
    report, total_s = resolver.context.report, 0.0
    measured = endless = ""
    waiting: set[str] = set()  # the steps that cannot start before the latest period has ended
    for parsed, step in ((one, one.step) for one in drafts):
        if step is None or step.after_recovery or (step.at and split_occurrence(step.at.name)[0] in waiting):
            waiting.add(parsed.name)
        elif measured:
            waiting.add(parsed.name)  # reported once, and not again for the steps that follow it
            text = f"'{parsed.name}' could start while the network is measured after '{measured}'"
            key = "at" if "at" in parsed.raw else "when"
            report.add((*parsed.loc, key), f"{text}: remove '{key}', or add 'after_recovery: true'", key=True)
        if step is not None and step.lasting == "rest":
            endless = parsed.name
        if step is None or (length_s := resolver.seconds(step.measure)) is None:
            continue
        measured, waiting, total_s = parsed.name, set(), total_s + length_s
        loc = (*parsed.loc, "measure")
        if length_s <= 0:
            report.add(loc, f"the duration in 'measure' must be longer than {step.measure}")
        elif endless:
            report.add(
                loc, f"'measure' needs a time without faults, but '{endless}' has 'for: rest'", key=True
            )
        elif limit_s is not None and total_s - length_s < limit_s <= total_s:
            text = f"the periods up to here take {total_s:g}s, and limits.time ends the run at {limit_s:g}s"
            report.add(loc, f"{text}: shorten them, or raise the limit")


def _check_durations(parsed: ParsedStep, step: Step, resolver: _TimeResolver) -> None:
    """Check the durations within one step against each other."""

    def report(key: str, message: str) -> None:
        resolver.context.report.add((*parsed.loc, key), message)

    duration_s = resolver.seconds(step.lasting) if isinstance(step.lasting, Duration) else None
    if duration_s is not None and duration_s <= 0:
        report("for", f"a fault must last longer than {step.lasting}")
        return
    for key, duration in (("within", step.within), ("repeat", step.repeat.every if step.repeat else None)):
        if duration is not None and resolver.seconds(duration) == 0:
            report(key, f"the duration in '{key}' must be longer than {duration}")
    if problem := _onset_problem(step, duration_s, resolver):
        report("onset", problem)
    if problem := _flap_problem(step, duration_s, resolver):
        report("flap", problem)
    if problem := _repeat_problem(step, duration_s, resolver):
        report("repeat", problem)


def _onset_problem(step: Step, duration_s: float | None, resolver: _TimeResolver) -> str | None:
    """Return a message if a step's gradual onset is not shorter than its ``for``, which is ``duration_s``."""
    if step.onset is None or duration_s is None:
        return None
    onset_s = resolver.seconds(step.onset.over) or 0
    if onset_s >= duration_s:
        return (
            f"'onset' ({step.onset.over}) must be shorter than 'for' ({step.lasting}), or the first "
            "target heals before the last one is faulted"
        )
    return None


def _flap_problem(step: Step, duration_s: float | None, resolver: _TimeResolver) -> str | None:
    """Return a message if a flap is never on or never off, or outlasts the step's ``duration_s``."""
    if step.flap is None:
        return None
    every_s, active_s = resolver.seconds(step.flap.every), resolver.seconds(step.flap.lasting)
    if every_s is None:
        return None
    if active_s is not None and not 0 < active_s < every_s:
        return (
            f"'flap' is active for {step.flap.lasting} of every {step.flap.every}: its 'for' must be "
            "above 0 and less than 'every'"
        )
    if duration_s is not None and every_s > duration_s:
        return f"one flap takes {step.flap.every}, longer than the step ({step.lasting})"
    return None


def _repeat_problem(step: Step, duration_s: float | None, resolver: _TimeResolver) -> str | None:
    """Return a message if an occurrence that lasts ``duration_s`` is not healed before the next begins."""
    if step.repeat is None or duration_s is None:
        return None
    heal_s = (resolver.seconds(step.heal.over) or 0.0) if step.heal is not None else 0.0
    every_s = resolver.interval_s(step)
    may_overlap = every_s is not None and 0 < every_s <= duration_s + heal_s
    # With ``until``, the occurrence may end in time.
    if may_overlap and step.repeat.times > 1 and step.until is None:
        return (
            f"repeating a {step.lasting} fault every {step.repeat.every} would overlap its occurrences: "
            "increase 'every'"
        )
    return None


def check_phases(expected: Sequence[ParsedExpectation], names: Names, context: Context) -> None:
    """Require the step of a ``during`` to have a duration, and the step of an ``after`` to end."""
    resolver = _TimeResolver(names, context)
    for expectation in expected:
        if expectation.phase not in ("during", "after"):
            continue
        # The value of ``during`` or ``after``: a step, one of its occurrences (``split.2``), or "faults".
        reference = expectation.raw.get(expectation.phase)
        parsed = None
        if isinstance(reference, str):
            step_name, _occurrence = split_occurrence(reference)
            parsed = names.steps.get(step_name)
        phase_loc = (*expectation.loc, expectation.phase)
        is_after_all_faults = expectation.phase == "after" and reference == "faults"
        if is_after_all_faults and names.steps and _all_last_to_the_end(names):
            context.report.add(
                phase_loc,
                "every fault lasts to the end of the run ('for: rest'): 'after' can never be checked",
            )
        if parsed is None or parsed.step is None or context.report.found_within((*parsed.loc, "roll")):
            continue
        if problem := _phase_problem(expectation.phase, parsed, parsed.step):
            context.report.add(phase_loc, problem)
        elif expectation.phase == "during" and expectation.validated is not None:
            _check_during_window(expectation, parsed, parsed.step, resolver, context)


def _phase_problem(phase: str, parsed: ParsedStep, step: Step) -> str | None:
    """Return a message if a step has no period in which to check ``phase``: "during" or "after"."""
    if phase == "after" and step.lasting == "rest":
        return f"'{parsed.name}' lasts to the end of the run ('for: rest'): 'after' can never be checked"
    if phase == "during" and step.fault.beside:  # it runs outside the agents, as an activity does
        return f"'{parsed.name}' ({parsed.kind}) has no active period for 'during': use 'after' or 'always'"
    if phase == "during" and _is_instantaneous(parsed, step):
        return f"'{parsed.name}' ({parsed.kind}) is instantaneous: use 'after' or 'always'"
    return None


def _is_instantaneous(parsed: ParsedStep, step: Step) -> bool:
    """Return whether a step takes no time, so that it has no period for a ``during`` expectation.

    That is true of a one-off event such as a restart. It is also true of a permanent switch, such as an
    upgrade without ``for`` and ``onset``. A rolling step (``roll``) always takes time.
    """
    is_permanent_switch = step.fault.stays and step.lasting is None and step.onset is None
    return (parsed.momentary or is_permanent_switch) and step.roll is None


def _all_last_to_the_end(names: Names) -> bool:
    return all(parsed.step is not None and parsed.step.lasting == "rest" for parsed in names.steps.values())


def _check_during_window(
    expectation: ParsedExpectation, parsed: ParsedStep, step: Step, resolver: _TimeResolver, context: Context
) -> None:
    """Report a ``during`` expectation whose ``within`` is as long as its fault, or longer."""
    assert expectation.validated is not None
    duration_s = resolver.seconds(step.lasting) if isinstance(step.lasting, Duration) else None
    # A rolling fault (``roll``) hits one batch of targets after another, so ``for`` is not its whole length.
    if duration_s is None or step.roll is not None:
        return
    within_s = resolver.seconds(expectation.validated.within) or 0.0
    if within_s >= duration_s:
        context.report.add(
            (*expectation.loc, "within"),
            f"'within: {expectation.validated.within}' leaves no time to check '{parsed.name}', which lasts "
            f"{step.lasting}: shorten 'within'",
        )
