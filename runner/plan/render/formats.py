"""Rendering of a plan as text, SVG or JSON data. Pure."""

from __future__ import annotations

import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from faults.conditions.condition import node_condition_kinds
from faults.select import describe
from runner.plan import descriptions, planner, ports, shaping
from runner.plan.byzantine import ever_byzantine
from runner.plan.changes import changes, phases
from runner.plan.membership import participants_at
from runner.plan.model import Plan, PlannedOccurrence, PlannedPhase
from runner.plan.render import standard_checks, topology
from runner.plan.render.estimate import Estimate, estimate
from runner.plan.render.svg_timeline import svg
from runner.plan.validate.unchecked_faults import all_warnings
from runner.plan.windows import PlannedWindow, occurrence_windows
from runner.scenario.model import Step

__all__ = ["as_json", "svg", "text"]

MAX_PHASES = 60
MIN_WIDTH = 80


def text(plan: Plan, width: int = 100) -> str:
    """Render targets, timeline, phases and warnings as text in ``width`` columns (at least 80)."""
    width = max(width, MIN_WIDTH)
    # Some steps are scheduled only at run time. Assume times for them, so that they can be shown too.
    estimated = estimate(plan)
    plan_with_estimates = estimated.plan if estimated.steps else plan
    parts = [
        f"{plan.scenario.name}: {_describe_size(plan)}, seed {plan.seed}",
        *_section(
            "topology",
            [line for description in topology.lines(plan) for line in _wrapped(description, "  ", width)],
        ),
        *_section("baseline link conditions", list(_baseline_link_lines(plan, width))),
        *_section("faults and targets", list(_fault_lines(plan, estimated, width))),
        *_section(
            "Byzantine nodes",
            [
                line
                for text in descriptions.describe_byzantine(plan_with_estimates)
                for line in _wrapped(text, "  ", width)
            ],
        ),
        *_section("workloads", list(_workload_lines(plan, width))),
        *_section("external programs", list(_program_lines(plan, width))),
        *_section(
            "standard checks",
            [line for check in standard_checks.lines(plan.scenario) for line in _wrapped(check, "  ", width)],
        ),
        *_section("timeline", list(_timeline_lines(estimated, width))),
        *_section(
            "predicted network state",
            list(_phase_lines(plan_with_estimates, estimated, width)),
        ),
        *_section(
            "warnings", [line for warning in all_warnings(plan) for line in _wrapped(warning, "  ! ", width)]
        ),
    ]
    return "\n".join(line.rstrip() for line in parts) + "\n"


def _section(title: str, lines: Sequence[str]) -> list[str]:
    return ["", title, *lines] if lines else []


def _wrapped(paragraph: str, indent: str, width: int) -> list[str]:
    return textwrap.wrap(
        paragraph, width, initial_indent=indent, subsequent_indent=" " * len(indent), break_on_hyphens=False
    )


def _baseline_link_lines(plan: Plan, width: int) -> Iterator[str]:
    for line in shaping.describe_baseline_links(plan):
        yield from _wrapped(line, "  ", width)


def _fault_lines(plan: Plan, estimated: Estimate, width: int) -> Iterator[str]:
    """Describe each step: its fault, its times or what it waits for, and its targets.

    An open step is scheduled only at run time. ``estimated`` has the occurrences that it would have at its
    estimated time.
    """
    for step in plan.scenario.timeline:
        is_estimate = step.name in estimated.steps
        occurrences = [
            occurrence
            for occurrence in (estimated.occurrences if is_estimate else plan.occurrences)
            if occurrence.step == step.name
        ]
        yield from _wrapped(f"{step.name}: {descriptions.describe_fault(step.fault)}", "  ", width)
        if step.name in plan.open_steps:
            for line in _open_step_details(step, plan, estimated):
                yield from _wrapped(line, "      ", width)
        for line in _occurrence_details(step, occurrences, plan, is_estimate=is_estimate):
            yield from _wrapped(line, "      ", width)


def _open_step_details(step: Step, plan: Plan, estimated: Estimate) -> Iterator[str]:
    """Describe a step that is scheduled at run time: what it waits for, and whether it may stop the run."""
    yield f"scheduled at run time: waits for {planner.why_open(plan, step.name)}"
    yield from descriptions.describe_ranges(step.fault)
    if rejection := estimated.rejected.get(step.name):
        yield f"at its estimated time, the run would stop: {rejection}"


def _occurrence_details(
    step: Step, occurrences: Sequence[PlannedOccurrence], plan: Plan, *, is_estimate: bool
) -> Iterator[str]:
    """Describe the times and targets of a step's occurrences, and its modifiers, such as ``flap``."""
    modifiers = descriptions.describe_modifiers(step)
    # Modifiers get their own line if several occurrences share them; otherwise they follow the times.
    if modifiers and len(occurrences) > 1:
        yield "; ".join(modifiers)
    # List the targets only once, unless they are chosen again for each occurrence.
    targets_vary = step.repeat is not None and step.repeat.redraw
    for number, occurrence in enumerate(occurrences):
        prefix = f"{occurrence.name} " if step.repeat is not None else ""
        prefix += "estimated: " if is_estimate else ""
        times = descriptions.describe_duration(occurrence)
        if modifiers and len(occurrences) == 1:
            times += "; " + "; ".join(modifiers)
        yield prefix + times
        if number == 0 or targets_vary:
            yield from descriptions.describe_targets(occurrence, plan)


def _workload_lines(plan: Plan, width: int) -> Iterator[str]:
    for workload in plan.scenario.workload:
        text = f"{workload.name}: {workload.about} to {describe(workload.to)}"
        if workload.find is None:
            text += "; no 'find' is set, so writes are not read back"
        yield from _wrapped(text, "  ", width)


_WHEN_PROGRAMS_RUN = {
    "configuration": "at the start",
    "control": "around each activity",
    "probe": "polled once a second",
    "query": "at each poll of a node",
    "request": "when a step sends it",
    "rollback": "at the end",
    "workload": "for the workload's requests",
}
"""By ``ForeignProgram.kind``."""


def _program_lines(plan: Plan, width: int) -> Iterator[str]:
    """List the external programs, except activities, which are shown with their steps."""
    unique_by_command = {(program.kind, program.runs): program for program in plan.scenario.programs}
    for program in unique_by_command.values():
        if program.kind != "activity":
            text = f"{program.kind} {program.name}: {program.runs}"
            when = _WHEN_PROGRAMS_RUN.get(program.kind)
            yield from _wrapped(f"{text}, {when}" if when else text, "  ", width)


@dataclass(frozen=True)
class _Scale:
    """The mapping from times to text columns."""

    label: int
    columns: int
    end_s: float

    def column(self, at_s: float) -> int:
        return min(self.columns, max(0, round(at_s / self.end_s * self.columns)))


def _timeline_lines(estimated: Estimate, width: int) -> Iterator[str]:
    """Draw the timeline as text: a time axis, a bar for each step, and a bar for each expectation.

    A step whose time is unknown until the run gets a note instead of a bar.
    """
    if estimated.assumptions:
        yield from _wrapped(f"({'; '.join(estimated.assumptions)})", "  ", width)
    plan, steps = estimated.plan, estimated.plan.scenario.timeline
    if not plan.occurrences:
        return
    windows = _windows(plan)
    labels = [*(step.name for step in steps), *(window.expectation for window in windows)]
    label_width = min(24, max(map(len, labels)))
    # A row has two spaces on each side of its label, and the bar takes the remaining width.
    scale = _Scale(label=label_width, columns=width - label_width - 4, end_s=_horizon(plan, windows))
    yield " " * (label_width + 4) + _axis(scale)
    for step in steps:
        bar = [" "] * (scale.columns + 1)
        for occurrence in plan.occurrences:
            if occurrence.step == step.name:
                _draw_occurrence(bar, occurrence, scale)
        if step.name in plan.open_steps:
            bar = list(
                f"scheduled at run time: waits for {planner.why_open(plan, step.name)}".ljust(scale.columns)
            )
        yield from _labelled(step.name, label_width, "".join(bar[: scale.columns]))
    for name in dict.fromkeys(window.expectation for window in windows):
        bar = [" "] * (scale.columns + 1)
        for window in windows:
            if window.expectation == name:
                _draw_window(bar, window, scale)
        yield from _labelled(name, label_width, "".join(bar[: scale.columns]))


def _labelled(name: str, width: int, bar: str) -> list[str]:
    return [f"  {name:<{width}}  {bar}"] if len(name) <= width else [f"  {name}", f"  {'':<{width}}  {bar}"]


def _windows(plan: Plan) -> list[PlannedWindow]:
    """Return the non-empty windows of the ``during`` and ``after`` expectations."""
    return [
        window
        for expectation in plan.scenario.expect
        if expectation.phase in ("during", "after")
        for window in occurrence_windows(plan, expectation)
        if not window.empty
    ]


def _horizon(plan: Plan, windows: Sequence[PlannedWindow]) -> float:
    """Return the end of the time axis: the last end of a fault or window, plus a margin."""
    times_s = [
        time_s
        for occurrence in plan.occurrences
        for time_s in (occurrence.start_s, occurrence.end_s)
        if time_s is not None
    ]
    times_s += [window.closes_s for window in windows if window.closes_s is not None]
    return max(1.0, max(times_s) * 1.02)


def _axis(scale: _Scale) -> str:
    """Draw the time axis, with round tick labels at least 12 columns apart."""
    interval_s = next(
        candidate
        for candidate in descriptions.tick_intervals()
        if candidate / scale.end_s * scale.columns >= 12
    )
    line = [" "] * (scale.columns + 12)
    tick_number = 0
    while (tick_s := tick_number * interval_s) <= scale.end_s:
        label = "|" + descriptions.format_time(tick_s)
        column = scale.column(tick_s)
        if column + len(label) <= scale.columns:  # omit a label that would overhang the axis
            line[column : column + len(label)] = label
        tick_number += 1
    return "".join(line).rstrip()


def _draw_occurrence(bar: list[str], occurrence: PlannedOccurrence, scale: _Scale) -> None:
    """Draw a fault occurrence into the characters of ``bar``, one per column of the time axis.

    The occurrence's whole duration is dotted, and the columns in which it acts then get a symbol.
    """
    end = scale.end_s if occurrence.end_s is None else occurrence.end_s
    # A momentary fault has no duration, unless it runs outside the agents (``beside``), as a request does.
    has_duration = not occurrence.fault.momentary or occurrence.fault.beside
    if has_duration:
        for column in range(scale.column(occurrence.start_s), scale.column(end)):
            bar[column] = "·"
    # The symbol shows whether the fault is active on all its nodes or links (``units``), or only on some.
    # A span whose ``units`` is None covers all. If every span does, the real count does not matter.
    has_partial_span = any(span.units is not None for span in occurrence.spans)
    unit_count = max(len(occurrence.fault.units(occurrence.chosen)), 1) if has_partial_span else 1
    for column in range(scale.columns):
        column_start_s = column / scale.columns * scale.end_s
        column_end_s = (column + 1) / scale.columns * scale.end_s
        if symbol := _activity_symbol(occurrence, column_start_s, column_end_s, unit_count):
            bar[column] = symbol


def _activity_symbol(occurrence: PlannedOccurrence, start_s: float, end_s: float, unit_count: int) -> str:
    """Return the symbol for a fault in the column from ``start_s`` to ``end_s``, or "" if it has none.

    ``unit_count`` is the number of the fault's nodes or links. Each of its ``spans`` is a period in which it
    is active on some of them (``units``; None means all).
    """
    starts_here = any(start_s <= span.start_s < end_s for span in occurrence.spans)
    if occurrence.fault.momentary:
        return "▲" if starts_here else ""
    # The column shows the state at its middle.
    middle_s = (start_s + end_s) / 2
    active_spans = [
        span
        for span in occurrence.spans
        if span.start_s <= middle_s and (span.end_s is None or span.end_s > middle_s)
    ]
    active_count = sum(unit_count if span.units is None else len(span.units) for span in active_spans)
    if active_count >= unit_count:
        return "█"  # active on all its nodes or links
    if active_count:
        return "▒"  # active on some
    return "▌" if starts_here else ""  # the fault starts in this column, but is not active at its middle


def _draw_window(bar: list[str], window: PlannedWindow, scale: _Scale) -> None:
    """Draw an expectation's window into ``bar`` as ``├──┤``, without the end mark if it never closes."""
    first = scale.column(window.opens_s)
    last = scale.columns - 1 if window.closes_s is None else max(first, scale.column(window.closes_s) - 1)
    last = min(last, scale.columns - 1)
    for column in range(first, last + 1):
        bar[column] = "─"
    bar[min(first, scale.columns - 1)] = "├"
    if last > first and window.closes_s is not None:
        bar[last] = "┤"


def _phase_lines(plan: Plan, estimated: Estimate, width: int) -> Iterator[str]:
    """Yield a table of the network's predicted state, with one row per phase, up to ``MAX_PHASES``.

    A phase is a period in which the active faults do not change. Its row shows into which components the
    network is split, whether it has a quorum, and what is faulted.
    """
    rows, estimated_times = list(_merge_phases(phases(plan), plan)), estimated.times()

    def format_boundary(at_s: float) -> str:
        marker = "~" if at_s in estimated_times else ""
        return marker + descriptions.format_time(at_s)

    if estimated_times:
        yield "  (~ marks an estimated time; faults may overlap differently in the run)"
    yield f"  {'from':>9} {'to':>9}  {'components':<12}{'sizes':<12}{'quorum':<14}conditions; faults"
    for phase, condition_counts in rows[:MAX_PHASES]:
        end = "end" if phase.end_s is None else format_boundary(phase.end_s)
        sizes = descriptions.format_sizes(phase.components, plan.participants.count)
        fixed_columns = (
            f"  {format_boundary(phase.start_s):>9} {end:>9}  {len(phase.components):<12}"
            f"{sizes:<11} {_describe_quorum(phase, plan):<13} "
        )
        details = list(condition_counts)  # texts such as "4 degraded links"
        if phase.active:
            details.append(", ".join(phase.active))  # the names of the active faults
        last_column = "; ".join(details) or "–"
        yield from textwrap.wrap(
            fixed_columns + last_column,
            width,
            subsequent_indent=" " * 60,  # continue below the last column
            drop_whitespace=False,
            break_on_hyphens=False,
        )
    if len(rows) > MAX_PHASES:
        yield f"  … and {len(rows) - MAX_PHASES} more"


def _describe_size(plan: Plan) -> str:
    """Describe the network's size, in participants if it declares them."""
    members = [node.name for node in plan.nodes if not node.helper]
    if plan.participants.declared:
        return f"{plan.participants.count(members)} participants ({len(members)} nodes)"
    return f"{len(plan.nodes)} nodes"


def _merge_phases(planned: Sequence[PlannedPhase], plan: Plan) -> Iterator[tuple[PlannedPhase, list[str]]]:
    """Yield phases with their fault counts, merging neighbours that would display identically."""
    pending: tuple[PlannedPhase, list[str]] | None = None  # the row that later phases may still extend
    for phase in planned:
        counts = _condition_counts(phase, plan)
        if pending is not None:
            pending_phase, pending_counts = pending
            if _display_key(pending_phase, pending_counts) == _display_key(phase, counts):
                pending = replace(pending_phase, end_s=phase.end_s), counts
                continue
            yield pending
        pending = phase, counts
    if pending is not None:
        yield pending


def _display_key(phase: PlannedPhase, conditions: list[str]) -> tuple[object, ...]:
    """Return the values that decide whether two phases look the same in the table."""
    return phase.active, phase.components, phase.votes, conditions


def _describe_quorum(phase: PlannedPhase, plan: Plan) -> str:
    """Describe the stake of each component that has a quorum, out of the total stake."""
    total = participants_at(plan, phase.start_s).stake(phase.model.nodes)
    if not phase.quorate:
        return "no quorum"
    return " and ".join(f"{stake:g}" for stake in phase.votes) + f" of {total:g}"


def _condition_counts(phase: PlannedPhase, plan: Plan) -> list[str]:
    """Count the faulted nodes by condition, and the links that are degraded or have blocked ports."""
    present = set(phase.model.nodes)
    counts: dict[str, int] = {}
    for kind in node_condition_kinds().values():
        conditions = phase.model.on_nodes(kind)
        labels = sorted(condition.called() for node, condition in conditions.items() if node in present)
        counts |= Counter(labels)
    counts["degraded links"] = shaping.count_degraded_links(phase, plan)
    counts |= ports.blocked_link_counts(phase.model)
    return [f"{count} {description}" for description, count in counts.items() if description and count]


def as_json(plan: Plan) -> dict[str, Any]:
    """Return the plan as JSON-compatible data, with times in seconds.

    The data includes targets, spans, changes, predicted phases, windows, open steps and warnings.
    ``estimated`` has the trials and phases that result if open steps start at their estimated times.
    """
    estimated = estimate(plan)
    byzantine = ever_byzantine(estimated.plan if estimated.steps else plan)
    predicted = {
        "assumptions": list(estimated.assumptions),
        "trials": [_occurrence_data(occurrence) for occurrence in estimated.occurrences],
        "phases": _phase_data(estimated.plan) if estimated.steps else [],
        "rejected": dict(estimated.rejected),
    }
    return {
        "scenario": plan.scenario.name,
        "seed": plan.seed,
        "nodes": [node.name for node in plan.nodes],
        **({"topology": topology.as_json(plan)} if plan.scenario.network.topology else {}),
        "trials": [_occurrence_data(occurrence) for occurrence in plan.occurrences],
        **({"byzantine": _in_node_order(byzantine, plan)} if byzantine else {}),
        "workload": [{"load": load.name, "about": load.about} for load in plan.scenario.workload],
        "open": [{"step": step, "waits_for": planner.why_open(plan, step)} for step in plan.open_steps],
        "changes": [
            {
                "at_s": change.at_s,
                "key": change.key,
                "starts": list(change.starts),
                "ends": list(change.ends),
                "events": list(change.events),
            }
            for change in changes(plan)
        ],
        "phases": _phase_data(plan),
        "windows": [
            {
                "expectation": window.expectation,
                "trial": window.occurrence,
                "opens_s": window.opens_s,
                "closes_s": window.closes_s,
            }
            for expectation in plan.scenario.expect
            for window in occurrence_windows(plan, expectation)
        ],
        "warnings": all_warnings(plan),
        **({"standard": standard_checks.as_json(plan.scenario)} if plan.scenario.standard else {}),
        **({"estimated": predicted} if estimated.steps or estimated.rejected else {}),
    }


def _phase_data(plan: Plan) -> list[dict[str, Any]]:
    """Return the plan's predicted phases as JSON-compatible data."""
    return [
        {
            "start_s": phase.start_s,
            "end_s": phase.end_s,
            "active": list(phase.active),
            "components": [_in_node_order(component, plan) for component in phase.components],
            "quorate": [_in_node_order(component, plan) for component in phase.quorate],
            "state": phase.model.describe(),
        }
        for phase in phases(plan)
    ]


def _in_node_order(members: frozenset[str], plan: Plan) -> list[str]:
    return [node.name for node in plan.nodes if node.name in members]


def _occurrence_data(occurrence: PlannedOccurrence) -> dict[str, Any]:
    """Return a fault occurrence as JSON-compatible data."""
    return {
        "step": occurrence.step,
        "name": occurrence.name,
        "kind": occurrence.kind,
        "what": descriptions.describe_fault(occurrence.fault),
        "targets": list(occurrence.chosen.targets),
        "sides": {name: list(members) for name, members in occurrence.chosen.sides.items()},
        "draws": {name: dict(draw) for name, draw in occurrence.chosen.draws.items()},
        "start_s": occurrence.start_s,
        "end_s": occurrence.end_s,
        "heals_s": occurrence.heals_s,
        "spans": [
            [
                span.start_s,
                span.end_s,
                None if span.units is None else [_unit_data(unit) for unit in sorted(span.units, key=str)],
            ]
            for span in occurrence.spans
        ],
    }


def _unit_data(unit: str | tuple[str, str]) -> Any:
    return unit if isinstance(unit, str) else list(unit)
