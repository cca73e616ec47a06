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
from runner.plan.changes import changes, phases
from runner.plan.membership import participants_at
from runner.plan.model import Plan, PlannedOccurrence, PlannedPhase
from runner.plan.render import topology
from runner.plan.render.estimate import Estimate, estimate
from runner.plan.render.svg_timeline import svg
from runner.plan.validate.unchecked_faults import all_warnings
from runner.plan.windows import PlannedWindow, occurrence_windows

__all__ = ["as_json", "svg", "text"]

MAX_PHASES = 60
MIN_WIDTH = 80


def text(plan: Plan, width: int = 100) -> str:
    """Render targets, timeline, phases and warnings as text in ``width`` columns (at least 80)."""
    width, estimated = max(width, MIN_WIDTH), estimate(plan)
    parts = [
        f"{plan.scenario.name}: {_size(plan)}, seed {plan.seed}",
        *_section("topology", [line for one in topology.lines(plan) for line in _wrapped(one, "  ", width)]),
        *_section("baseline link conditions", list(_links(plan, width))),
        *_section("faults and targets", list(_fault_lines(plan, estimated, width))),
        *_section("workloads", list(_workload_lines(plan, width))),
        *_section("external programs", list(_programs(plan, width))),
        *_section("timeline", list(_timeline(estimated, width))),
        *_section(
            "predicted network state",
            list(_phases(estimated.plan if estimated.steps else plan, estimated, width)),
        ),
        *_section("warnings", [line for w in all_warnings(plan) for line in _wrapped(w, "  ! ", width)]),
    ]
    return "\n".join(line.rstrip() for line in parts) + "\n"


def _section(title: str, lines: Sequence[str]) -> list[str]:
    return ["", title, *lines] if lines else []


def _wrapped(words: str, indent: str, width: int) -> list[str]:
    return textwrap.wrap(
        words, width, initial_indent=indent, subsequent_indent=" " * len(indent), break_on_hyphens=False
    )


def _links(plan: Plan, width: int) -> Iterator[str]:
    for line in shaping.describe_baseline_links(plan):
        yield from _wrapped(line, "  ", width)


def _fault_lines(plan: Plan, estimated: Estimate, width: int) -> Iterator[str]:
    for step in plan.scenario.timeline:
        is_estimate = step.name in estimated.steps
        occurrences = [
            t for t in (estimated.occurrences if is_estimate else plan.occurrences) if t.step == step.name
        ]
        yield from _wrapped(f"{step.name}: {descriptions.describe_fault(step.fault)}", "  ", width)
        manner = descriptions.describe_modifiers(step)
        if step.name in plan.open_steps:
            yield from _wrapped(
                f"scheduled at run time: waits for {planner.why_open(plan, step.name)}", "      ", width
            )
            for line in descriptions.describe_ranges(step.fault):
                yield from _wrapped(line, "      ", width)
            if why := estimated.rejected.get(step.name):
                yield from _wrapped(f"at its estimated time, the run would stop: {why}", "      ", width)
        if manner and len(occurrences) > 1:
            yield from _wrapped("; ".join(manner), "      ", width)
        redrawn = step.repeat is not None and step.repeat.redraw
        for number, occurrence in enumerate(occurrences):
            prefix = f"{occurrence.name} " if step.repeat is not None else ""
            times = descriptions.describe_duration(occurrence) + (
                "; " + "; ".join(manner) if manner and len(occurrences) == 1 else ""
            )
            yield from _wrapped(prefix + "estimated: " * is_estimate + times, "      ", width)
            if number == 0 or redrawn:
                for line in descriptions.describe_targets(occurrence, plan):
                    yield from _wrapped(line, "      ", width)


def _workload_lines(plan: Plan, width: int) -> Iterator[str]:
    for load in plan.scenario.workload:
        text = f"{load.name}: {load.about} to {describe(load.to)}"
        if load.find is None:
            text += "; no 'find' is set, so writes are not read back"
        yield from _wrapped(text, "  ", width)


def _programs(plan: Plan, width: int) -> Iterator[str]:
    """List the external programs, except activities, which are shown with their steps."""
    when = {"probe": "polled once a second", "rollback": "at the end", "control": "around each activity"}
    when["workload"] = "one process per node"
    for program in {(p.kind, p.runs): p for p in plan.scenario.programs}.values():
        if program.kind != "activity":
            text = f"{program.kind} {program.name}: {program.runs}, {when.get(program.kind, 'at the start')}"
            yield from _wrapped(text, "  ", width)


@dataclass(frozen=True)
class _Scale:
    """The mapping from times to text columns."""

    label: int
    columns: int
    end_s: float

    def column(self, at_s: float) -> int:
        return min(self.columns, max(0, round(at_s / self.end_s * self.columns)))


def _timeline(estimated: Estimate, width: int) -> Iterator[str]:
    """Draw one row per step, followed by the expectation windows.

    A bar is solid while the fault applies to all its units, and shaded while it applies to some.
    """
    if estimated.assumptions:
        yield from _wrapped(f"({'; '.join(estimated.assumptions)})", "  ", width)
    plan, rows = estimated.plan, estimated.plan.scenario.timeline
    if not plan.occurrences:
        return
    windows = _windows(plan)
    label = min(24, max(len(n) for n in [*(s.name for s in rows), *(w.expectation for w in windows)]))
    scale = _Scale(label, width - label - 4, _horizon(plan, windows))
    yield " " * (label + 4) + _axis(scale)
    for step in rows:
        bar = [" "] * (scale.columns + 1)
        for occurrence in plan.occurrences:
            if occurrence.step == step.name:
                _draw(bar, occurrence, scale)
        if step.name in plan.open_steps:
            bar = list(
                f"scheduled at run time: waits for {planner.why_open(plan, step.name)}".ljust(scale.columns)
            )
        yield f"  {_fit(step.name, label)}  {''.join(bar[: scale.columns])}"
    for name in dict.fromkeys(w.expectation for w in windows):
        bar = [" "] * (scale.columns + 1)
        for window in windows:
            if window.expectation == name:
                _bracket(bar, window, scale)
        yield f"  {_fit(name, label)}  {''.join(bar[: scale.columns])}"


def _fit(name: str, width: int) -> str:
    return (name if len(name) <= width else name[: width - 1] + "…").ljust(width)


def _windows(plan: Plan) -> list[PlannedWindow]:
    return [
        w
        for e in plan.scenario.expect
        if e.phase in ("during", "after")
        for w in occurrence_windows(plan, e)
        if not w.empty
    ]


def _horizon(plan: Plan, windows: Sequence[PlannedWindow]) -> float:
    """Return the end of the time axis: the last end of a fault or window, plus a margin."""
    known = [e for t in plan.occurrences for e in (t.start_s, t.end_s) if e is not None]
    known += [w.closes_s for w in windows if w.closes_s is not None]
    return max(1.0, max(known) * 1.02)


def _axis(scale: _Scale) -> str:
    step = next(s for s in descriptions.tick_intervals() if s / scale.end_s * scale.columns >= 12)
    line = [" "] * (scale.columns + 12)
    count = 0
    while count * step <= scale.end_s:
        mark = "|" + descriptions.format_time(count * step)
        at = scale.column(count * step)
        if at + len(mark) <= scale.columns:
            line[at : at + len(mark)] = mark
        count += 1
    return "".join(line).rstrip()


def _draw(bar: list[str], occurrence: PlannedOccurrence, scale: _Scale) -> None:
    end = scale.end_s if occurrence.end_s is None else occurrence.end_s
    if not occurrence.fault.momentary or occurrence.fault.beside:
        for i in range(scale.column(occurrence.start_s), scale.column(end)):
            bar[i] = "·"
    unit_count = (
        len(occurrence.fault.units(occurrence.chosen))
        if any(s.units is not None for s in occurrence.spans)
        else 0
    )
    for i in range(scale.columns):
        low, high = i / scale.columns * scale.end_s, (i + 1) / scale.columns * scale.end_s
        middle = (low + high) / 2
        here = [
            s
            for s in occurrence.spans
            if s.start_s < high and (s.end_s is None or s.end_s > low or s.start_s >= low)
        ]
        if occurrence.fault.momentary:
            if any(low <= s.start_s < high for s in here):
                bar[i] = "▲"
            continue
        on = [s for s in here if s.start_s <= middle and (s.end_s is None or s.end_s > middle)]
        count = sum(len(s.units) if s.units is not None else unit_count or 1 for s in on)
        if count:
            bar[i] = "█" if count >= max(unit_count, 1) else "▒"
        elif here and any(low <= s.start_s < high for s in here):
            bar[i] = "▌"


def _bracket(bar: list[str], window: PlannedWindow, scale: _Scale) -> None:
    first = scale.column(window.opens_s)
    last = scale.columns - 1 if window.closes_s is None else max(first, scale.column(window.closes_s) - 1)
    last = min(last, scale.columns - 1)
    for i in range(first, last + 1):
        bar[i] = "─"
    bar[min(first, scale.columns - 1)] = "├"
    if last > first and window.closes_s is not None:
        bar[last] = "┤"


def _phases(plan: Plan, estimated: Estimate, width: int) -> Iterator[str]:
    rows, uncertain = list(_merge_phases(phases(plan), plan)), estimated.times()

    def time(at_s: float) -> str:
        return "~" * (at_s in uncertain) + descriptions.format_time(at_s)

    if uncertain:
        yield "  (~ marks an estimated time; faults may overlap differently in the run)"
    yield f"  {'from':>9} {'to':>9}  {'components':<12}{'sizes':<12}{'quorum':<14}conditions; faults"
    for phase, counts in rows[:MAX_PHASES]:
        end = "end" if phase.end_s is None else time(phase.end_s)
        head = (
            f"  {time(phase.start_s):>9} {end:>9}  {len(phase.components):<12}"
            f"{_truncate(descriptions.format_sizes(phase.components, plan.participants.count), 11):<12}"
            f"{_truncate(_quorum(phase, plan), 13):<14}"
        )
        text = "; ".join([*counts, ", ".join(phase.active)] if phase.active else counts)
        yield from textwrap.wrap(
            head + (text or "–"),
            width,
            subsequent_indent=" " * 60,
            drop_whitespace=False,
            break_on_hyphens=False,
        )
    if len(rows) > MAX_PHASES:
        yield f"  … and {len(rows) - MAX_PHASES} more"


def _size(plan: Plan) -> str:
    members = [node.name for node in plan.nodes if not node.helper]
    if plan.participants.declared:
        return f"{plan.participants.count(members)} participants ({len(members)} nodes)"
    return f"{len(plan.nodes)} nodes"


def _truncate(words: str, width: int) -> str:
    return words if len(words) <= width else words[: width - 1] + "…"


def _merge_phases(planned: Sequence[PlannedPhase], plan: Plan) -> Iterator[tuple[PlannedPhase, list[str]]]:
    """Yield phases with their fault counts, merging neighbours that would display identically."""
    last: tuple[PlannedPhase, list[str]] | None = None
    for phase in planned:
        counts = _condition_counts(phase, plan)
        if last is not None and _display_key(*last) == _display_key(phase, counts):
            last = replace(last[0], end_s=phase.end_s), counts
            continue
        if last is not None:
            yield last
        last = phase, counts
    if last is not None:
        yield last


def _display_key(phase: PlannedPhase, conditions: list[str]) -> tuple[object, ...]:
    return phase.active, phase.components, phase.votes, conditions


def _quorum(phase: PlannedPhase, plan: Plan) -> str:
    total = participants_at(plan, phase.start_s).stake(phase.model.nodes)
    if not phase.quorate:
        return "no quorum"
    return " and ".join(f"{one:g}" for one in phase.votes) + f" of {total:g}"


def _condition_counts(phase: PlannedPhase, plan: Plan) -> list[str]:
    """Count the faulted nodes by condition, and the links that are degraded or have blocked ports."""
    present = set(phase.model.nodes)
    counts: dict[str, int] = {}
    for kind in node_condition_kinds().values():
        suffering = phase.model.on_nodes(kind)
        called = sorted(condition.called() for node, condition in suffering.items() if node in present)
        counts |= Counter(called)
    counts["degraded links"] = shaping.count_degraded_links(phase, plan)
    counts |= ports.blocked_link_counts(phase.model)
    return [f"{count} {description}" for description, count in counts.items() if description and count]


def as_json(plan: Plan) -> dict[str, Any]:
    """Return the plan as JSON-compatible data, with times in seconds.

    The data includes targets, spans, changes, predicted phases, windows, open steps and warnings.
    ``estimated`` has the trials and phases that result if open steps start at their estimated times.
    """
    estimated = estimate(plan)
    predicted = {
        "assumptions": list(estimated.assumptions),
        "trials": [_occurrence(t) for t in estimated.occurrences],
        "phases": _phase_data(estimated.plan) if estimated.steps else [],
        "rejected": dict(estimated.rejected),
    }
    return {
        "scenario": plan.scenario.name,
        "seed": plan.seed,
        "nodes": [n.name for n in plan.nodes],
        **({"topology": topology.as_json(plan)} if plan.scenario.network.topology else {}),
        "trials": [_occurrence(t) for t in plan.occurrences],
        "workload": [{"load": load.name, "about": load.about} for load in plan.scenario.workload],
        "open": [{"step": s, "waits_for": planner.why_open(plan, s)} for s in plan.open_steps],
        "changes": [
            {
                "at_s": c.at_s,
                "key": c.key,
                "starts": list(c.starts),
                "ends": list(c.ends),
                "events": list(c.events),
            }
            for c in changes(plan)
        ],
        "phases": _phase_data(plan),
        "windows": [
            {
                "expectation": w.expectation,
                "trial": w.occurrence,
                "opens_s": w.opens_s,
                "closes_s": w.closes_s,
            }
            for e in plan.scenario.expect
            for w in occurrence_windows(plan, e)
        ],
        "warnings": all_warnings(plan),
        **({"estimated": predicted} if estimated.steps or estimated.rejected else {}),
    }


def _phase_data(plan: Plan) -> list[dict[str, Any]]:
    return [
        {
            "start_s": p.start_s,
            "end_s": p.end_s,
            "active": list(p.active),
            "components": [_ordered(c, plan) for c in p.components],
            "quorate": [_ordered(c, plan) for c in p.quorate],
            "state": p.model.describe(),
        }
        for p in phases(plan)
    ]


def _ordered(members: frozenset[str], plan: Plan) -> list[str]:
    return [n.name for n in plan.nodes if n.name in members]


def _occurrence(occurrence: PlannedOccurrence) -> dict[str, Any]:
    return {
        "step": occurrence.step,
        "name": occurrence.name,
        "kind": occurrence.kind,
        "what": descriptions.describe_fault(occurrence.fault),
        "targets": list(occurrence.chosen.targets),
        "sides": {k: list(v) for k, v in occurrence.chosen.sides.items()},
        "draws": {k: dict(v) for k, v in occurrence.chosen.draws.items()},
        "start_s": occurrence.start_s,
        "end_s": occurrence.end_s,
        "heals_s": occurrence.heals_s,
        "spans": [
            [s.start_s, s.end_s, None if s.units is None else [_unit(u) for u in sorted(s.units, key=str)]]
            for s in occurrence.spans
        ],
    }


def _unit(unit: str | tuple[str, str]) -> Any:
    return unit if isinstance(unit, str) else list(unit)
