"""Formats the final summary of one run, and the table of several runs, for the terminal.

The input is the content of ``verdict.json``. The output is plain text of at most ``width`` columns, coloured
by ``Paint``. For output during a trial, see ``progress`` and ``live_view``.
"""

from __future__ import annotations

import statistics
from collections.abc import Mapping, Sequence
from typing import Any

from runner.predicates.evidence import Coverage
from runner.predicates.share import names
from runner.reports.blind_spots import incident_lines, sections
from runner.reports.formatting import (
    Paint,
    clean,
    count,
    fault_label,
    format_duration,
    format_timestamp,
    truncate,
    wrap,
)
from runner.reports.peer_summary import format_peer_comparison
from runner.reports.propagation_summary import propagation_note, propagation_rows
from runner.reports.workload_summary import format_availability, format_counts

Verdict = Mapping[str, Any]

NEXT_STEPS = "  next: seatrial judge (or replay) "
MIN_FAILED_ROWS = 5
"""This many expectations that did not hold are shown with their reasons, whatever the screen's height."""
MAX_GRAPHS = 2
MAX_REMEDIES = 2
MAX_WORKLOADS = 2
"""Maximum number of workloads in the summary."""
_SEVERITY = {"held": 0, "unknown": 1, "violated": 2}


def summary(
    verdict: Verdict, *, directory: str, width: int = 80, height: int = 24, paint: Paint | None = None
) -> str:
    """Format a run's verdict, reasons, expectations, faults, recovery and output paths.

    The text fits in ``height`` lines, less one for the prompt, if the fixed parts (about 12 lines) fit.
    Omitted rows are counted. Rows that did not hold come first and are omitted last. Reasons, blind spots and
    the coverage of a held expectation are printed in full, even if that takes more lines.
    """
    paint = paint or Paint()
    header, reasons = _header(verdict, width, paint)
    footer = _footer(verdict, directory, width, paint)
    wraps = len(NEXT_STEPS + clean(directory)) > width  # the terminal wraps it; a truncated path is useless
    max_lines = max(height - 1 - len(header) - len(footer) - wraps, 8)
    required = len(_expectations(verdict["expectations"], reasons, width, 0, paint))
    fault_room = min(max_lines - required, max(max_lines // 2, max_lines - 4 - len(verdict["expectations"])))
    faults = _faults(verdict.get("faults", ()), width, fault_room, paint)
    expectations = _expectations(verdict["expectations"], reasons, width, max_lines - len(faults), paint)
    return "\n".join([*header, *_blind_spots(verdict, width), *expectations, *faults, *footer]) + "\n"


def _header(verdict: Verdict, width: int, paint: Paint) -> tuple[list[str], list[str]]:
    """Return the heading's lines and the reasons that they show, which the table does not repeat."""
    word = str(verdict["verdict"]).upper()
    name = clean(verdict.get("scenario", {}).get("name", ""))
    right = f"seed {verdict.get('seed')}"
    free_width = width - len(word) - len(right) - 4
    title = truncate(name, free_width)
    lines = [f"{paint(title, 'bold')}: {paint.verdict(word)}{right:>{width - len(title) - len(word) - 2}}"]
    reasons = [clean(r) for r in verdict.get("reasons", ())]
    for reason in reasons[:3]:
        broken = wrap(reason, width - 4)
        lines += [f"  {'- ' if i == 0 else '  '}{part}" for i, part in enumerate(broken)]
    if len(reasons) > 3:
        lines.append(f"  … and {count(len(reasons) - 3, 'more reason')} in verdict.json")
    for remedy in verdict.get("remedies", ())[:MAX_REMEDIES]:
        lines += [f"  {part}" for part in wrap(f"to fix: {remedy}", width - 2)]
    for text in incident_lines(verdict):
        lines += [paint(f"  {part}", "yellow") for part in _wrap_indented(f"warning: {text}", width - 2)]
    return lines, reasons[:3]


def _blind_spots(verdict: Verdict, width: int) -> list[str]:
    texts = (f"{label}: {separator.join(items)}" for label, items, separator in sections(verdict))
    return [f"  {part}" for text in texts for part in _wrap_indented(text, width - 2)]


def _wrap_indented(text: str, width: int) -> list[str]:
    """Wrap a text, indenting all lines but the first."""
    first, *rest = wrap(text, width - 2)
    return [first, *(f"  {part}" for part in rest)]


def _expectations(
    rows: Sequence[Mapping[str, Any]], notes: Sequence[str], width: int, max_lines: int, paint: Paint
) -> list[str]:
    """Format the expectation table within ``max_lines`` lines.

    An expectation that did not hold is followed by its reason, unless that is already in ``notes``.
    """
    if not rows:
        return ["", "  no expectations: the verdict covers only fault injection and healing"]
    name_width = min(max([len("expectation"), *(len(clean(r["name"])) for r in rows)]), width - 36)
    lines = [
        "",
        paint(f"  {'expectation':<{name_width}}  {'verdict':<8}  {'recovered':>10}  {'within':>8}", "dim"),
    ]
    ordered = sorted(rows, key=lambda r: -_SEVERITY.get(r["verdict"], 1))
    remaining = len(ordered)
    for row in ordered:
        entry = _expectation(row, name_width, width, paint)
        if f"{clean(row['name'])}: {clean(row.get('reason', ''))}" in notes:
            entry = entry[:1]
        is_required = row["verdict"] != "held" and len(ordered) - remaining < MIN_FAILED_ROWS
        if not is_required and len(lines) + len(entry) + (remaining > 1) > max_lines:
            break
        coverage = _coverage(row, width, paint) if row["verdict"] == "held" else []
        lines += entry + coverage
        max_lines += len(coverage)
        remaining -= 1
    if remaining:
        lines.append(
            f"  … and {remaining} more, {_tally(ordered[len(ordered) - remaining :])} (verdict.json)"
        )
    return lines


def _expectation(row: Mapping[str, Any], wide: int, width: int, paint: Paint) -> list[str]:
    word = row["verdict"]
    recovered, within = format_duration(row.get("recovery_s")), format_duration(row.get("within_s"))
    mark = paint.verdict(word) + " " * (8 - len(word))
    line = f"  {truncate(clean(row['name']), wide):<{wide}}  {mark}  {recovered:>10}  {within:>8}"
    if word == "held":
        return [line]
    return [line, *(f"      {part}" for part in wrap(row.get("reason", ""), width - 6))]


def coverage_text(row: Mapping[str, Any]) -> str:
    """Format an expectation's coverage: ``412 of 412 writes read back; 96 reads during split``."""
    counts = (str(Coverage(c["unit"], c["examined"], c.get("required"))) for c in row.get("coverage", ()))
    halts = (
        f"a halt of up to {format_duration(one['longest_halt_s'])} would pass "
        f"({one['fact']} rises every {format_duration(one['interval_s'])})"
        for one in row.get("progress_limits", ())
    )
    return "; ".join([*counts, *halts])


def _coverage(row: Mapping[str, Any], width: int, paint: Paint) -> list[str]:
    texts = filter(None, [coverage_text(row), *(f"note: {text}" for text in row.get("caveats", ()))])
    return [paint(f"      {part}", "dim") for text in texts for part in wrap(text, width - 6, lines=4)]


def _tally(rows: Sequence[Mapping[str, Any]]) -> str:
    words = [str(r["verdict"]) for r in rows]
    return ", ".join(f"{words.count(w)} {w}" for w in ("violated", "unknown", "held") if w in words)


def _faults(rows: Sequence[Mapping[str, Any]], width: int, max_lines: int, paint: Paint) -> list[str]:
    if not rows:
        return []
    labels = [clean(fault_label(r)) for r in rows]
    wide = min(max(len("fault"), *map(len, labels)), width - 55)
    heading = f"  {'fault':<{wide}}  {'targets':>8}  {'active':<13} {'healed':<13} injection lag"
    lines = ["", paint(heading, "dim")]
    order = sorted(
        range(len(rows)),
        key=lambda i: rows[i].get("effective") is True and rows[i].get("healed") is not False,
    )
    for done, i in enumerate(order):
        entry = [_fault(rows[i], truncate(labels[i], wide), wide, paint)]
        if why := _contrary_evidence(rows[i]):
            entry += [f"      {part}" for part in wrap(why, width - 6)]
        if len(lines) + len(entry) + (done < len(rows) - 1) > max_lines and done:
            lines.append(f"  … and {count(len(rows) - done, 'more fault')} (verdict.json)")
            break
        lines += entry
    return lines


def evidence_cells(row: Mapping[str, Any]) -> tuple[tuple[str, str], tuple[str, str]]:
    """Return (text, colour) for a fault's verified start and for its verified heal."""
    spans = row.get("intervals", ())
    effective = next((s["effective_s"] for s in spans if s.get("effective_s") is not None), None)
    healed = max((s["healed_s"] for s in spans if s.get("healed_s") is not None), default=None)
    shown = row.get("effective")
    force = ("not verified", "yellow")
    if shown is not None:
        force = (format_timestamp(effective), "green") if shown else ("DISPROVED", "red")
    elif not spans:
        force = ("never began", "yellow")
    heal_cell = ("not verified", "yellow")
    if row.get("permanent"):
        # The fault is either permanent by design or was undone only when the run ended.
        heal_cell = ("stays" if row.get("ended_by", "plan") == "plan" else "not checked", "dim")
    if shown is None and not spans:
        heal_cell = ("–", "dim")
    if row.get("healed") is not None:
        heal_cell = (format_timestamp(healed), "green") if row["healed"] else ("NOT HEALED", "red")
    if row.get("kind") in ("activity", "request") and shown is None and spans:
        # An activity's effects are unknown, so its end does not count as a heal.
        force, heal_cell = ("failed" if row.get("healed") else "unfinished", "yellow"), ("–", "dim")
    return force, heal_cell


def _fault(row: Mapping[str, Any], label: str, wide: int, paint: Paint) -> str:
    spans, (force, healed) = row.get("intervals", ()), evidence_cells(row)
    leaks = [s["leaked_s"] for s in spans if s.get("leaked_s") is not None]
    hit = "–" if row.get("kind") == "activity" else count(len(row.get("targets", ())), "node")
    times = f" ×{len(spans)}" if len(spans) > 1 else ""
    return (
        f"  {label:<{wide}}  {hit:>8}  {paint(f'{force[0]:<13}', force[1])} "
        f"{paint(f'{healed[0] + times:<13}', healed[1])} {format_duration(max(leaks, default=None)):>13}"
    )


def _contrary_evidence(row: Mapping[str, Any]) -> str:
    """Describe the first evidence that contradicts the fault; return "" if there is none."""
    if row.get("effective") is True and row.get("healed") is not False:
        return ""
    if row.get("reason"):
        return clean(row["reason"])
    for item in row.get("evidence", ()):
        if not item.get("agrees", item.get("expected") == item.get("seen")):
            return clean(f"{item['what']}: expected {item.get('expected')}, observed {item.get('seen')}")
    return ""


def recovery_by_group(verdict: Verdict) -> dict[str, str]:
    """Format the recovery of the ``faulted`` nodes and the ``bystanders``."""
    recovery, rows = verdict.get("recovery") or {}, verdict.get("expectations", ())
    failed = any(row.get("phase") == "after" and row.get("verdict") == "violated" for row in rows)
    return {group: format_recovery(recovery.get(group), failed=failed) for group in ("faulted", "bystanders")}


def format_recovery(value: Any, *, failed: bool = True) -> str:
    """Format a node group's recovery: seconds, or a mapping with ``median_s`` and ``max_s``."""
    if isinstance(value, Mapping):
        parts = [
            f"{key.removesuffix('_s')} {format_duration(v)}"
            for key, v in value.items()
            if key.endswith("_s") and isinstance(v, int | float)
        ]
        if never := value.get("not_recovered"):
            state = "not recovered" if failed else "not seen to recover"
            return " / ".join([f"{clean(names(never, 3))} {state}", *parts])
        distinct = {part.split(" ", 1)[1] for part in parts}
        return distinct.pop() if len(distinct) == 1 else " / ".join(parts) or "–"
    return format_duration(value) if isinstance(value, int | float) else "–"


def _footer(verdict: Verdict, directory: str, width: int, paint: Paint) -> list[str]:
    recovery = recovery_by_group(verdict)
    lines = [""]
    groups = {"faulted nodes": recovery["faulted"], "other nodes": recovery["bystanders"]}
    measured = {label: text for label, text in groups.items() if text != "–"}
    if measured:
        words = ", ".join(f"{label} {text}" for label, text in measured.items())
        lines += [
            f"  {part}" for part in wrap(f"recovery: {words}{_resolution(verdict)}", width - 2, lines=2)
        ]
    loads = list((verdict.get("workload") or {}).items())
    for name, load in loads[:MAX_WORKLOADS]:
        lines.append(f"  {truncate(format_counts(name, load), width - 2)}")
        lines += [f"    {part}" for part in wrap(format_availability(load), width - 4, lines=2)]
    if len(loads) > MAX_WORKLOADS:
        lines.append(f"  … and {count(len(loads) - MAX_WORKLOADS, 'more workload')} (verdict.json)")
    for graph, comparison in list((verdict.get("reported_peers") or {}).items())[:MAX_GRAPHS]:
        lines += [f"  {part}" for part in wrap(format_peer_comparison(graph, comparison), width - 2, lines=2)]
    for pattern, comparison in list((verdict.get("propagation") or {}).items())[:MAX_GRAPHS]:
        title = f"propagation of '{clean(pattern)}' ({propagation_note(comparison)}):"
        lines += [f"  {part}" for part in wrap(title, width - 2, lines=3)]
        lines += ["".join(f"{cell:>11}" for cell in row) for row in propagation_rows(comparison)]
    for key, noun in (("reported_peers", "more graph"), ("propagation", "more propagation pattern")):
        if (omitted := len(verdict.get(key) or ()) - MAX_GRAPHS) > 0:
            lines.append(f"  … and {count(omitted, noun)} (verdict.json)")
    run = clean(directory)
    lines.append(f"  run: {truncate(run, width - 7)}")
    more = "  files: report.html, verdict.json, journal.jsonl, logs/"
    lines.append(paint(truncate(more, width), "dim"))
    lines.append(paint(NEXT_STEPS + run, "dim"))
    return lines


def _resolution(verdict: Verdict) -> str:
    """Format the resolution of recovery times, and the time since the planned end if it differs."""
    every = verdict.get("sampled_s")
    if every is None:
        return ""
    slowest = max(
        (
            e
            for e in verdict["expectations"]
            if e.get("since_planned_s") is not None and e.get("recovery_s") is not None
        ),
        key=lambda e: float(e["since_planned_s"]),
        default=None,
    )
    text = f" (±{format_duration(every)})"
    if slowest is not None and slowest["since_planned_s"] - slowest["recovery_s"] > every:
        text += f"; {format_duration(slowest['since_planned_s'])} after the planned end"
    return text


def one_line(verdict: Verdict, directory: str, paint: Paint) -> str:
    """Format a one-line result: ``halves: HELD (seed 7, recovered after 2.4 s; runs/…)``.

    A run that did not hold also gets its first reason.
    """
    word = str(verdict["verdict"]).upper()
    name = clean(verdict.get("scenario", {}).get("name", ""))
    slowest = slowest_recovery(verdict)
    recovered = "" if slowest is None else f", recovered after {format_duration(slowest)}"
    why = "" if word == "HELD" or not verdict.get("reasons") else f": {clean(verdict['reasons'][0])}"
    why += "".join(f"; {text}" for text in incident_lines(verdict)[:2])
    return f"{name}: {paint.verdict(word)}{why} (seed {verdict.get('seed')}{recovered}; {clean(directory)})"


def runs_table(
    verdicts: Sequence[tuple[str, Verdict | None, int, str]], *, paint: Paint | None = None
) -> str:
    """Format a table of runs, followed by verdict counts and minimum, median and maximum recovery.

    Each item is (file or name, verdict or None, exit code, message). A failed run also shows its directory
    and reason.
    """
    paint = paint or Paint()
    wide = min(max(len("run"), *(len(clean(v[0])) for v in verdicts)), 36)
    lines = [paint(f"  {'run':<{wide}}  {'verdict':<12}  {'recovered':>10}  {'seed':>10}  exit", "dim")]
    for label, verdict, code, message in verdicts:
        result = str(verdict["verdict"]) if verdict else "no verdict"
        slowest = format_duration(slowest_recovery(verdict)) if verdict else "–"
        seed = verdict.get("seed") if verdict else None
        mark = paint.verdict(result) + " " * (12 - len(result))
        seed_text = "–" if seed is None else str(seed)
        lines.append(
            f"  {truncate(clean(label), wide):<{wide}}  {mark}  {slowest:>10}  {seed_text:>10}  {code:>4}"
        )
        if code and (reason := _first_reason(verdict, message)):
            prefix = f"{clean(verdict['run'])}: " if verdict and verdict.get("run") else ""
            lines += [f"      {part}" for part in wrap(f"{prefix}{reason}", 74)]
        for text in incident_lines(verdict or {}):
            lines += [f"      {part}" for part in wrap(f"warning: {text}", 74)]
    lines += ["", "  " + counts([v[1] for v in verdicts])]
    return "\n".join(lines) + "\n"


def counts(verdicts: Sequence[Verdict | None]) -> str:
    """Format the verdict counts (``4 runs: 3 held, 1 violated``) and recovery statistics."""
    words = [v["verdict"] if v else "without a verdict" for v in verdicts]
    tally = [
        f"{words.count(w)} {w}"
        for w in ("held", "violated", "inconclusive", "without a verdict")
        if w in words
    ]
    text = f"{count(len(verdicts), 'run')}: {', '.join(tally)}"
    times = [t for v in verdicts if v and (t := slowest_recovery(v)) is not None]
    if times:
        three = [format_duration(t) for t in (min(times), statistics.median(times), max(times))]
        text += f"\n  recovered after {' / '.join(three)} (min / median / max)"
    return text


def slowest_recovery(verdict: Verdict) -> float | None:
    """Return the longest recovery of the ``after`` expectations in seconds; None unless all recovered."""
    times = [e.get("recovery_s") for e in verdict["expectations"] if e.get("phase") == "after"]
    return None if None in times else max(times, default=None)


def _first_reason(verdict: Verdict | None, message: str) -> str:
    reasons = verdict.get("reasons", ()) if verdict else ()
    return clean(reasons[0]) if reasons else clean(message)
