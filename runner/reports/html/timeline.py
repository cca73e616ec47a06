"""Faults and expectations as bars on one scale, in percent of its width."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from runner.reports.formatting import fault_label, format_duration
from runner.reports.run_chart import window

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
        share = (at_s - self.start_s) / max(self.end_s - self.start_s, 1e-9)
        return round(100 * min(max(share, 0.0), 1.0), 4)

    def bar(self, start_s: float, end_s: float, kind: str, title: str) -> dict[str, Any]:
        """Return the geometry of a chart bar between two times."""
        left = self.left(start_s)
        return {"kind": kind, "left": left, "width": round(self.left(end_s) - left, 4), "title": title}

    def ticks(self) -> list[dict[str, Any]]:
        """Return labelled ticks at round times."""
        each = next((s for s in STEPS_S if (self.end_s - self.start_s) / s <= MAX_TICKS), STEPS_S[-1])
        first = -int(-self.start_s // each) if self.start_s < 0 else int(-(-self.start_s // each))
        many = range(first, int(self.end_s // each) + 1)
        return [{"left": self.left(i * each), "text": f"{i * each:g}"} for i in many]


def rows(verdict: Mapping[str, Any], scale: Scale) -> list[dict[str, Any]]:
    """Return one row per fault, then per expectation. Violated and unknown rows are never omitted."""
    faults, expectations = verdict.get("faults", ()), verdict.get("expectations", ())
    first = [_fault(f, scale) for f in faults]
    expectation_rows = [_expectation(e, faults, scale) for e in expectations]
    all_rows = _limit_rows(first) + _limit_rows(expectation_rows)
    for group in (first, expectation_rows):
        if group:
            group[-1]["last"] = True
    return all_rows


def _limit_rows(rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
    if len(rows) <= MAX_ROWS:
        return rows
    failing = [row for row in rows if row["tone"] in ("violated", "unknown")]
    rest = [row for row in rows if row not in failing][: max(0, MAX_ROWS - len(failing))]
    return [row for row in rows if row in failing or row in rest]


def _row(name: str, title: str, at: float, bars: Sequence[dict[str, Any]], **more: Any) -> dict[str, Any]:
    common = {"tone": "", "words": "", "side": "left", "beside": 0, "last": False, "is_fault": False}
    return {"name": name, "title": title, "at": round(at, 2), "bars": bars, **common, **more}


def _annotation(scale: Scale, at_s: float, words: str) -> dict[str, Any]:
    left = scale.left(at_s)
    side = (
        {"side": "right", "beside": round(100 - left, 2)}
        if left > LABEL_FLIP_PERCENT
        else {"side": "left", "beside": left}
    )
    return {"words": words, **side}


def _fault(fault: Mapping[str, Any], scale: Scale) -> dict[str, Any]:
    """Build a fault's row: pale while commanded, solid from verified effect to verified heal."""
    bars, at, last = [], 0.0, 0.0
    for number, span in enumerate(fault.get("intervals") or ()):
        start, end = span.get("started_s"), span.get("ended_s")
        if start is None:
            continue
        end = scale.end_s if end is None else end
        bars.append(
            scale.bar(start, end, "fault", f"applied from {format_duration(start)} to {format_duration(end)}")
        )
        effective = span.get("effective_s")
        if effective is not None:
            healed = span.get("healed_s")
            bars.append(scale.bar(effective, end if healed is None else healed, "force", "verified active"))
        at = at if number else (start if effective is None else effective)
        last = end
    words = ""
    if fault.get("effective") is not True:
        words = "not verified"
    if fault.get("healed") is False:
        words = "not healed"
    return _row(
        fault_label(fault),
        f"Show the network while {fault['name']} was active",
        at + 0.5 if bars else 0.0,
        bars,
        tone="unknown" if words else "",
        is_fault=True,
        **(_annotation(scale, last, words) if words else {}),
    )


def failure_time(one: Mapping[str, Any], end_s: float) -> float:
    """Return the time of an expectation's failure, or ``end_s`` if it has none."""
    return end_s if one.get("failed_s") is None else float(one["failed_s"])


def _expectation(one: Mapping[str, Any], faults: Sequence[Mapping[str, Any]], scale: Scale) -> dict[str, Any]:
    """Build an expectation's row: a pale window, with a solid marker at recovery."""
    start, end = window(one, faults, scale.start_s, scale.end_s)
    word, name = str(one["verdict"]), str(one["name"])
    bars = [scale.bar(start, max(start, end), f"window {word}", f"{name}: {word}: {one.get('reason')}")]
    recovery, words, at = one.get("recovery_s"), word, start
    if recovery is not None and one["phase"] == "after":
        words, at = f"recovered after {format_duration(recovery)}", start + recovery
        bars.append(scale.bar(at, at, "mark", words))
    shown = at if word == "held" else failure_time(one, max(start, end))
    return _row(
        name,
        f"Show the network at the time of this result: {name}",
        shown,
        bars,
        tone=word,
        **_annotation(scale, at, words),
    )
