"""Faults and expectations as bars on one scale, in percent of its width."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from runner.records.verdict import CONTROL
from runner.reports.digest.violation import deciding_time
from runner.reports.formatting import fault_label, format_duration
from runner.reports.run_chart import interval_ends, recovery_marker, window

BEFORE_S = 3.0
"""How much of the time before the steady state is shown."""
STEPS_S = (0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1200, 3600, 7200, 14400, 36000)
MAX_TICKS = 10
MAX_ROWS = 40
LABEL_FLIP_PERCENT = 70.0
"""Beyond this percentage of the width, labels go to the left of their marker."""


@dataclass(frozen=True)
class Scale:
    """A time axis, in seconds."""

    start_s: float
    end_s: float

    def left(self, at_s: float) -> float:
        """Return the position of a time as a percentage, clamped to the axis."""
        fraction = (at_s - self.start_s) / max(self.end_s - self.start_s, 1e-9)
        return round(100 * min(max(fraction, 0.0), 1.0), 4)

    def bar(self, start_s: float, end_s: float, kind: str, title: str) -> dict[str, Any]:
        """Return the geometry of a chart bar between two times."""
        left = self.left(start_s)
        return {"kind": kind, "left": left, "width": round(self.left(end_s) - left, 4), "title": title}

    def ticks(self) -> list[dict[str, Any]]:
        """Return labelled ticks at round times."""
        # Use the smallest step that does not give too many ticks, or else the largest step.
        length_s = self.end_s - self.start_s
        step_s = next((candidate for candidate in STEPS_S if length_s / candidate <= MAX_TICKS), STEPS_S[-1])
        first_multiple = -int(-self.start_s // step_s)  # ``start_s / step_s``, rounded up
        last_multiple = int(self.end_s // step_s)
        times_s = [multiple * step_s for multiple in range(first_multiple, last_multiple + 1)]
        return [{"left": self.left(time_s), "text": f"{time_s:g}"} for time_s in times_s]


def rows(verdict: Mapping[str, Any], scale: Scale) -> list[dict[str, Any]]:
    """Return one row per fault, then per expectation. Violated and unknown rows are never omitted."""
    faults, expectations = verdict.get("faults", ()), verdict.get("expectations", ())
    fault_rows = [_fault_row(fault, scale) for fault in faults]
    expectation_rows = [_expectation_row(expectation, faults, scale) for expectation in expectations]
    all_rows = _limit_rows(fault_rows) + _limit_rows(expectation_rows)
    # The last row of each group gets a separator line. This also marks it in ``all_rows``, which holds the
    # same dicts.
    for group in (fault_rows, expectation_rows):
        if group:
            group[-1]["last"] = True
    return all_rows


def _limit_rows(rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Keep all violated and unknown rows, and as many of the others as ``MAX_ROWS`` allows."""
    if len(rows) <= MAX_ROWS:
        return rows
    failing = [row for row in rows if row["tone"] in ("violated", "unknown")]
    rest = [row for row in rows if row not in failing][: max(0, MAX_ROWS - len(failing))]
    return [row for row in rows if row in failing or row in rest]


def _row(name: str, title: str, at: float, bars: Sequence[dict[str, Any]], **more: Any) -> dict[str, Any]:
    """Return a timeline row. ``at`` is the time that the report shows when the row is selected."""
    common = {"tone": "", "words": "", "side": "left", "beside": 0, "last": False, "is_fault": False}
    return {"name": name, "title": title, "at": round(at, 2), "bars": bars, **common, **more}


def _annotation(scale: Scale, at_s: float, label: str) -> dict[str, Any]:
    """Return a row's label (``words``), placed on the side of its marker that has room.

    The label is anchored ``beside`` percent of the width away from the chart's edge ``side``.
    """
    left = scale.left(at_s)
    side = (
        {"side": "right", "beside": round(100 - left, 2)}
        if left > LABEL_FLIP_PERCENT
        else {"side": "left", "beside": left}
    )
    return {"words": label, **side}


def _fault_row(fault: Mapping[str, Any], scale: Scale) -> dict[str, Any]:
    """Build a fault's row of the timeline, with bars for each interval in which the fault was applied.

    A pale bar shows when the fault was applied, and a solid bar when it was verified to be in effect. A fault
    that was not verified or not healed gets a warning label after its last bar.
    """
    bars: list[dict[str, Any]] = []
    first_active = last_end = 0.0
    for number, interval in enumerate(fault.get("intervals") or ()):
        start, effective_s = interval.get("started_s"), interval.get("effective_s")
        if start is None:
            continue
        end, active_until = interval_ends(fault, interval, scale.end_s)
        title = f"applied from {format_duration(start)} to {format_duration(end)}"
        bars.append(scale.bar(start, end, kind="fault", title=title))
        if effective_s is not None and fault["kind"] != CONTROL:
            bars.append(scale.bar(effective_s, active_until, kind="force", title="verified active"))
        if number == 0:
            first_active = start if effective_s is None else effective_s
        last_end = end
    warning = _fault_warning(fault) if bars else "not run"
    return _row(
        fault_label(fault),
        title=f"Show the network while {fault['name']} was active",
        # Selecting the row shows the network half a second into the fault.
        at=first_active + 0.5 if bars else 0.0,
        bars=bars,
        tone="unknown" if warning else "",
        is_fault=True,
        **(_annotation(scale, last_end, warning) if warning else {}),
    )


def _fault_warning(fault: Mapping[str, Any]) -> str:
    """Return the label for a fault that was not healed or not verified, or else an empty string."""
    if fault.get("healed") is False:
        return "not healed"
    return "" if fault.get("effective") is True else "not verified"


def failure_time(one: Mapping[str, Any], end_s: float) -> float:
    """Return the time that decided the expectation ``one``, or ``end_s`` if it has no such time."""
    return end_s if (at_s := deciding_time(one)) is None else at_s


def _expectation_row(
    expectation: Mapping[str, Any], faults: Sequence[Mapping[str, Any]], scale: Scale
) -> dict[str, Any]:
    """Build an expectation's row: a pale window, with a solid marker at recovery."""
    start, end = window(expectation, faults, scale.start_s, scale.end_s)
    verdict, name = str(expectation["verdict"]), str(expectation["name"])
    bars = [
        scale.bar(
            start,
            max(start, end),
            kind=f"window {verdict}",
            title=f"{name}: {verdict}: {expectation.get('reason')}",
        )
    ]
    recovery = expectation.get("recovery_s")
    label, marker_at = verdict, start
    if recovery is not None and expectation["phase"] in ("during", "after"):
        label, marker_at = recovery_marker(expectation, start)
        # A marker is a bar that starts and ends at the same time.
        bars.append(scale.bar(marker_at, marker_at, kind="mark", title=label))
    # Selecting the row shows the network at the marker or, unless the expectation held, at its failure.
    shown_at = marker_at if verdict == "held" else failure_time(expectation, max(start, end))
    return _row(
        name,
        f"Show the network at the time of this result: {name}",
        shown_at,
        bars,
        tone=verdict,
        **_annotation(scale, marker_at, label),
    )
