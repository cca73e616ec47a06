"""Formats the final summary of one run, and the table of several runs, for the terminal.

The input is the content of ``verdict.json``. The output is plain text of at most ``width`` columns, coloured
by ``Paint``. For output during a trial, see ``progress`` and ``live_view``.
"""

from __future__ import annotations

import statistics
from collections import Counter
from collections.abc import Container, Mapping, Sequence
from typing import Any

from runner.judge.findings.evidence import Coverage
from runner.judge.findings.share import names
from runner.records.cause import Cause
from runner.records.seriousness import failure_rank
from runner.reports.blind_spots import incident_label, incident_lines, sections
from runner.reports.formatting import (
    Paint,
    clean,
    count,
    fault_label,
    format_duration,
    format_recovered,
    format_sampled,
    format_timestamp,
    truncate,
    wrap,
)
from runner.reports.peer_summary import format_peer_comparison
from runner.reports.propagation_summary import propagation_note, propagation_rows
from runner.reports.standard_checks import damage_headline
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
    # The terminal wraps a long path onto a second line; a truncated path would be useless.
    path_wraps = len(NEXT_STEPS + clean(directory)) > width
    # The two tables share the lines that the prompt, header and footer leave, but get at least 8.
    max_lines = max(height - 1 - len(header) - len(footer) - path_wraps, 8)
    max_fault_lines = _fault_table_height(verdict, reasons, width, max_lines, paint)
    faults = _fault_table(verdict.get("faults", ()), width, max_fault_lines, paint)
    expectations = _expectation_table(verdict["expectations"], reasons, width, max_lines - len(faults), paint)
    return "\n".join([*header, *_blind_spots(verdict, width), *expectations, *faults, *footer]) + "\n"


def _fault_table_height(
    verdict: Verdict, reasons: Sequence[str], width: int, max_lines: int, paint: Paint
) -> int:
    """Return how many lines the fault table gets of the ``max_lines`` that it shares with the expectations.

    It gets half, or more if the expectation table is short, but never the lines that this table requires.
    ``reasons`` are those in the summary's header, which the expectation table does not repeat.
    """
    expectations = verdict["expectations"]
    # With no room at all, the expectation table has only the rows that it never omits.
    required_lines = len(_expectation_table(expectations, reasons, width, max_lines=0, paint=paint))
    estimated_expectation_lines = len(expectations) + 4
    wanted_lines = max(max_lines // 2, max_lines - estimated_expectation_lines)
    return min(max_lines - required_lines, wanted_lines)


def _header(verdict: Verdict, width: int, paint: Paint) -> tuple[list[str], list[str]]:
    """Return the heading's lines and the reasons that they show, which the table does not repeat."""
    outcome = str(verdict["verdict"]).upper()
    name = clean(verdict.get("scenario", {}).get("name", ""))
    seed_text = f"seed {verdict.get('seed')}"
    # The first line is "title: OUTCOME", with the seed aligned right after a gap of at least two spaces.
    title = truncate(name, width - len(outcome) - len(seed_text) - 4)
    seed_width = width - len(title) - len(outcome) - len(": ")
    lines = [f"{paint(title, 'bold')}: {paint.verdict(outcome)}{seed_text:>{seed_width}}"]
    lines += [paint(f"  {part}", "yellow") for part in wrap(damage_headline(verdict), width - 2) if part]
    reasons = [clean(raw_reason) for raw_reason in verdict.get("reasons", ())]
    for reason in reasons[:3]:
        wrapped = wrap(reason, width - 4)
        lines += [f"  {'- ' if i == 0 else '  '}{part}" for i, part in enumerate(wrapped)]
    if len(reasons) > 3:
        lines.append(f"  … and {count(len(reasons) - 3, 'more reason')} in verdict.json")
    for remedy in verdict.get("remedies", ())[:MAX_REMEDIES]:
        lines += [f"  {part}" for part in wrap(f"to fix: {remedy}", width - 2)]
    for text in incident_lines(verdict):
        parts = _wrap_indented(f"{incident_label(verdict)}: {text}", width - 2)
        lines += [paint(f"  {part}", "yellow") for part in parts]
    return lines, reasons[:3]


def _blind_spots(verdict: Verdict, width: int) -> list[str]:
    """Format what the run would have caught and what it did not check, as indented, wrapped lines."""
    parts = sections(verdict, max_remedies=3)
    texts = (f"{label}: {separator.join(items)}" for label, items, separator in parts)
    return [f"  {part}" for text in texts for part in _wrap_indented(text, width - 2)]


def _wrap_indented(text: str, width: int) -> list[str]:
    """Wrap a text, indenting all lines but the first."""
    first, *rest = wrap(text, width - 2)
    return [first, *(f"  {part}" for part in rest)]


def _expectation_table(
    rows: Sequence[Mapping[str, Any]], notes: Sequence[str], width: int, max_lines: int, paint: Paint
) -> list[str]:
    """Format the expectation table within ``max_lines`` lines.

    An expectation that did not hold is followed by its reason, unless that is already in ``notes``.
    """
    if not rows:
        return ["", "  no expectations: the verdict covers only fault injection and healing"]
    # The other columns and the gaps take 36 characters.
    name_width = min(
        max([len("expectation"), *(len(clean(expectation["name"])) for expectation in rows)]), width - 36
    )
    lines = [
        "",
        paint(f"  {'expectation':<{name_width}}  {'verdict':<8}  {'recovered':>10}  {'within':>8}", "dim"),
    ]
    ordered = sorted(rows, key=_worst_first)
    shown = 0
    for row in ordered:
        entry = _expectation_lines(row, name_width, width, paint)
        if f"{clean(row['name'])}: {clean(row.get('reason', ''))}" in notes:
            entry = entry[:1]  # only the table row, without its reason
        # The first rows that did not hold are always shown.
        is_required = row["verdict"] != "held" and shown < MIN_FAILED_ROWS
        overflow_lines = 1 if shown < len(ordered) - 1 else 0  # room for "… and N more"
        if not is_required and len(lines) + len(entry) + overflow_lines > max_lines:
            break
        coverage = _coverage_lines(row, width, paint) if row["verdict"] == "held" else []
        lines += entry + coverage
        max_lines += len(coverage)  # coverage lines do not count towards the limit
        shown += 1
    if omitted := ordered[shown:]:
        lines.append(f"  … and {len(omitted)} more, {_tally(omitted)} (verdict.json)")
    return lines


def _worst_first(row: Mapping[str, Any]) -> tuple[int, int]:
    return -_SEVERITY.get(row["verdict"], 1), failure_rank(map(Cause.from_json, row.get("causes", ())))


def _expectation_lines(row: Mapping[str, Any], name_width: int, width: int, paint: Paint) -> list[str]:
    """Format an expectation's table row, followed by its reason unless it held."""
    outcome = row["verdict"]
    recovered, within = format_recovered(row), format_duration(row.get("within_s"))
    verdict_cell = paint.verdict(outcome) + " " * (8 - len(outcome))
    line = (
        f"  {truncate(clean(row['name']), name_width):<{name_width}}  "
        f"{verdict_cell}{recovered:>12}  {within:>8}"
    )
    if outcome == "held":
        return [line]
    return [line, *(f"      {part}" for part in wrap(row.get("reason", ""), width - 6))]


def coverage_text(row: Mapping[str, Any]) -> str:
    """Format an expectation's coverage: ``412 of 412 writes read back; 96 reads during split``."""
    counts = (
        str(Coverage(entry["unit"], entry["examined"], entry.get("required")))
        for entry in row.get("coverage", ())
    )
    halts = (
        f"a halt of up to {format_duration(limit['longest_halt_s'])} would pass "
        f"({limit['fact']} was seen to rise every {format_duration(limit['interval_s'])})"
        for limit in row.get("progress_limits", ())
    )
    return "; ".join([*counts, *halts])


def _coverage_lines(row: Mapping[str, Any], width: int, paint: Paint) -> list[str]:
    """Format an expectation's coverage and caveats as dimmed, indented lines."""
    coverage = "" if row.get("standard") else coverage_text(row)
    texts = filter(None, [coverage, *(f"note: {text}" for text in row.get("caveats", ()))])
    return [paint(f"      {part}", "dim") for text in texts for part in wrap(text, width - 6, lines=4)]


def _tally(rows: Sequence[Mapping[str, Any]]) -> str:
    """Count rows by verdict: ``1 violated, 3 held``."""
    verdicts = [str(row["verdict"]) for row in rows]
    return ", ".join(
        f"{verdicts.count(verdict)} {verdict}"
        for verdict in ("violated", "unknown", "held")
        if verdict in verdicts
    )


def _fault_table(rows: Sequence[Mapping[str, Any]], width: int, max_lines: int, paint: Paint) -> list[str]:
    """Format the fault table within ``max_lines`` lines, with unverified and unhealed faults first."""
    if not rows:
        return []
    labels = [clean(fault_label(row)) for row in rows]
    # The other columns and the gaps take about 55 characters.
    label_width = min(max(len("fault"), *map(len, labels)), width - 55)
    heading = f"  {'fault':<{label_width}}  {'targets':>8}  {'active':<13} {'healed':<13} injection lag"
    lines = ["", paint(heading, "dim")]
    problems_first = sorted(zip(rows, labels, strict=True), key=lambda pair: _went_as_planned(pair[0]))
    for shown, (row, label) in enumerate(problems_first):
        entry = [_fault_line(row, truncate(label, label_width), label_width, paint)]
        if evidence := _contrary_evidence(row):
            entry += [f"      {part}" for part in wrap(evidence, width - 6)]
        overflow_lines = 1 if shown < len(rows) - 1 else 0  # room for "… and N more"
        if len(lines) + len(entry) + overflow_lines > max_lines and shown:  # the first fault is always shown
            lines.append(f"  … and {count(len(rows) - shown, 'more fault')} (verdict.json)")
            break
        lines += entry
    return lines


def evidence_cells(row: Mapping[str, Any]) -> tuple[tuple[str, str], tuple[str, str]]:
    """Return (text, colour) for a fault's verified start and for its verified heal.

    ``row`` is the fault's entry in the verdict. Its ``effective`` is None unless the effect was verified or
    disproved, and it has no ``intervals`` if the fault never began.
    """
    is_action = row.get("kind") in ("activity", "request")
    if is_action and row.get("effective") is None and row.get("intervals"):
        # It began but did not succeed. For these steps, ``healed`` means only that they ended. Their effects
        # are unknown, so that is not shown as a heal.
        return ("failed" if row.get("healed") else "unfinished", "yellow"), ("–", "dim")
    return _effect_cell(row), _heal_cell(row)


def _effect_cell(row: Mapping[str, Any]) -> tuple[str, str]:
    """Return (text, colour) for when the fault of a verdict's row was first verified to be active."""
    intervals = row.get("intervals", ())
    if row.get("effective") is None:  # neither verified nor disproved
        text = "not verified" if intervals else "never began"
        return text, "yellow"
    if not row["effective"]:
        return "DISPROVED", "red"
    times_s = (interval["effective_s"] for interval in intervals if interval.get("effective_s") is not None)
    return format_timestamp(next(times_s, None)), "green"


def _heal_cell(row: Mapping[str, Any]) -> tuple[str, str]:
    """Return (text, colour) for when the fault of a verdict's row was last verified to be healed."""
    intervals = row.get("intervals", ())
    is_healed = row.get("healed")  # None if neither verified nor disproved
    if is_healed:
        times_s = (interval["healed_s"] for interval in intervals if interval.get("healed_s") is not None)
        return format_timestamp(max(times_s, default=None)), "green"
    if is_healed is not None:
        return "NOT HEALED", "red"
    if row.get("effective") is None and not intervals:  # the fault never began
        return "–", "dim"
    if row.get("permanent"):
        # The fault is either permanent by design or was undone only when the run ended.
        text = "stays" if row.get("ended_by", "plan") == "plan" else "not checked"
        return text, "dim"
    return "not verified", "yellow"


def _fault_line(row: Mapping[str, Any], label: str, label_width: int, paint: Paint) -> str:
    """Format a fault's table row: targets, verified start, verified heal and longest injection lag."""
    intervals = row.get("intervals", ())
    (effect_text, effect_colour), (heal_text, heal_colour) = evidence_cells(row)
    # ``leaked_s`` is the injection lag: the time for which the fault should have been active but was not.
    lags = [interval["leaked_s"] for interval in intervals if interval.get("leaked_s") is not None]
    targets = "–" if row.get("kind") == "activity" else count(len(row.get("targets", ())), "node")
    repeats = f" ×{len(intervals)}" if len(intervals) > 1 else ""
    return (
        f"  {label:<{label_width}}  {targets:>8}  {paint(f'{effect_text:<13}', effect_colour)} "
        f"{paint(f'{heal_text + repeats:<13}', heal_colour)} "
        f"{format_duration(max(lags, default=None)):>13}"
    )


def _contrary_evidence(row: Mapping[str, Any]) -> str:
    """Explain why a fault is not verified or not healed: its reason, or else its first contrary evidence.

    Return "" if the fault took effect and is not known to be unhealed, or if there is no explanation.
    """
    if _went_as_planned(row):
        return ""
    if row.get("reason"):
        return clean(row["reason"])
    for item in row.get("evidence", ()):
        if not item.get("agrees", item.get("expected") == item.get("seen")):
            return clean(f"{item['what']}: expected {item.get('expected')}, observed {item.get('seen')}")
    return ""


def _went_as_planned(row: Mapping[str, Any]) -> bool:
    """Return whether a fault is verified to have taken effect, and is not known to be unhealed."""
    return row.get("effective") is True and row.get("healed") is not False


def recovery_by_group(verdict: Verdict) -> dict[str, str]:
    """Format the recovery of the ``faulted`` nodes and the ``bystanders``."""
    recovery, rows = verdict.get("recovery") or {}, verdict.get("expectations", ())
    failed = [row for row in rows if row.get("phase") == "after" and row.get("verdict") == "violated"]
    results = [(node, one.get("verdict")) for row in failed for node, one in row.get("nodes", {}).items()]
    unknown = {node for node, result in results if result == "unknown"}
    unknown -= {node for node, result in results if result == "violated"}
    return {
        group: format_recovery(
            recovery.get(group), failed=bool(failed), resolution_s=verdict.get("sampled_s"), unknown=unknown
        )
        for group in ("faulted", "bystanders")
    }


def format_recovery(
    value: Any, *, failed: bool = True, resolution_s: float | None = None, unknown: Container[str] = ()
) -> str:
    """Format the recovery time of a group of nodes, such as ``median 2.1 s / max 3.4 s``.

    ``value`` is a number of seconds, or a mapping with ``median_s``, ``max_s`` and the nodes that have no
    recovery time (``not_recovered``). Those nodes are blamed only if an ``after`` expectation was violated
    (``failed``), and their own result is not ``unknown``.
    """
    if isinstance(value, Mapping):
        parts = [
            f"{key.removesuffix('_s')} {format_sampled(seconds, resolution_s)}"
            for key, seconds in value.items()
            if key.endswith("_s") and isinstance(seconds, int | float)
        ]
        if not_recovered := value.get("not_recovered"):
            late = [node for node in not_recovered if failed and node not in unknown]
            unseen = [node for node in not_recovered if not failed or node in unknown]
            states = {"not recovered in time": late, "not seen to recover": unseen}
            lines = [f"{clean(names(nodes, 3))} {state}" for state, nodes in states.items() if nodes]
            return " / ".join([*lines, *parts])
        # If the median and the maximum read the same, show that duration once, without its label.
        durations_without_labels = {part.split(" ", 1)[1] for part in parts}
        if len(durations_without_labels) == 1:
            return durations_without_labels.pop()
        return " / ".join(parts) or "–"
    return format_duration(value) if isinstance(value, int | float) else "–"


def _footer(verdict: Verdict, directory: str, width: int, paint: Paint) -> list[str]:
    """Format the end of the summary: recovery, workloads, peer graphs, propagation and output paths."""
    lines = [
        "",
        *_recovery_lines(verdict, width),
        *_stop_lines(verdict.get("stops", ()), width),
        *_workload_lines(verdict, width),
        *_peer_and_propagation_lines(verdict, width),
    ]
    run = clean(directory)
    lines.append(f"  run: {truncate(run, width - len('  run: '))}")
    files = "  files: report.html, verdict.json, journal.jsonl, logs/"
    lines.append(paint(truncate(files, width), "dim"))
    lines.append(paint(NEXT_STEPS + run, "dim"))
    return lines


def _stop_lines(stops: Sequence[Mapping[str, Any]], width: int) -> list[str]:
    """Count the graceful stops by outcome, and name the slowest."""
    if not stops:
        return []
    outcomes = ", ".join(
        f"{n} {outcome}" for outcome, n in Counter(stop["outcome"] for stop in stops).items()
    )
    slowest = max(stops, key=lambda stop: stop["duration_s"] or 0.0)
    if slowest["duration_s"] is not None:
        outcomes += f"; slowest {slowest['duration_s']:.1f} s ({clean(slowest['node'])})"
    return [truncate(f"  graceful stops: {outcomes}", width)]


def _recovery_lines(verdict: Verdict, width: int) -> list[str]:
    """Format the recovery times of the faulted and the other nodes; no lines if neither was measured."""
    recovery = recovery_by_group(verdict)
    groups = {"faulted nodes": recovery["faulted"], "other nodes": recovery["bystanders"]}
    measured = {label: text for label, text in groups.items() if text != "–"}  # a dash means no value
    if not measured:
        return []
    recovery_text = ", ".join(f"{label} {text}" for label, text in measured.items())
    wrapped = wrap(f"recovery: {recovery_text}{_resolution(verdict)}", width - 2, lines=2)
    return [f"  {part}" for part in wrapped]


def _workload_lines(verdict: Verdict, width: int) -> list[str]:
    """Format the request counts and the availability of the first workloads, and count the others."""
    lines = []
    loads = list((verdict.get("workload") or {}).items())
    for name, load in loads[:MAX_WORKLOADS]:
        lines.append(f"  {truncate(format_counts(name, load), width - 2)}")
        lines += [f"    {part}" for part in wrap(format_availability(load), width - 4, lines=2)]
    if len(loads) > MAX_WORKLOADS:
        lines.append(f"  … and {count(len(loads) - MAX_WORKLOADS, 'more workload')} (verdict.json)")
    return lines


def _peer_and_propagation_lines(verdict: Verdict, width: int) -> list[str]:
    """Format the first peer graphs and the first propagation tables, and count the others."""
    lines: list[str] = []
    graphs = list((verdict.get("reported_peers") or {}).items())
    for graph, comparison in graphs[:MAX_GRAPHS]:
        lines += [f"  {part}" for part in wrap(format_peer_comparison(graph, comparison), width - 2, lines=2)]
    patterns = list((verdict.get("propagation") or {}).items())
    for pattern, figures in patterns[:MAX_GRAPHS]:
        title = f"propagation of '{clean(pattern)}' ({propagation_note(figures)}):"
        lines += [f"  {part}" for part in wrap(title, width - 2, lines=3)]
        lines += ["".join(f"{cell:>11}" for cell in row) for row in propagation_rows(figures)]
    for total, noun in ((len(graphs), "more graph"), (len(patterns), "more propagation pattern")):
        if total > MAX_GRAPHS:
            lines.append(f"  … and {count(total - MAX_GRAPHS, noun)} (verdict.json)")
    return lines


def _resolution(verdict: Verdict) -> str:
    """Format the resolution of recovery times, which is at least the sampling interval: ``(±0.5 s)``.

    Add the slowest recovery as counted from the fault's planned end, if that exceeds its recovery time by
    more than one sampling interval.
    """
    sampled_s = verdict.get("sampled_s")
    if sampled_s is None:
        return ""
    slowest = max(
        (
            expectation
            for expectation in verdict["expectations"]
            if expectation.get("since_planned_s") is not None and expectation.get("recovery_s") is not None
        ),
        key=lambda expectation: float(expectation["since_planned_s"]),
        default=None,
    )
    timed = [row for row in verdict["expectations"] if row.get("phase") == "after"]
    ranges = [one for row in timed if (one := row.get("recovery_range_s")) and one[1] is not None]
    # The slowest recovery lies between the greatest lower bound and the greatest upper bound.
    widest_s = max(high for _, high in ranges) - max(low for low, _ in ranges) if ranges else 0.0
    text = f" (±{format_duration(max(sampled_s, widest_s))})"
    if slowest is not None and slowest["since_planned_s"] - slowest["recovery_s"] > sampled_s:
        text += f"; {format_duration(slowest['since_planned_s'])} after the planned end"
    return text


def one_line(verdict: Verdict, directory: str, paint: Paint) -> str:
    """Format a one-line result: ``halves: HELD (seed 7, recovered after 2.4 s; runs/…)``.

    A run that did not hold also gets its first reason.
    """
    outcome = str(verdict["verdict"]).upper()
    name = clean(verdict.get("scenario", {}).get("name", ""))
    slowest = _slowest(verdict)
    recovered = f", recovered after {format_recovered(slowest)}" if slowest else ""
    detail = "" if outcome == "HELD" or not verdict.get("reasons") else f": {clean(verdict['reasons'][0])}"
    detail += "".join(f"; {text}" for text in incident_lines(verdict)[:2])
    return (
        f"{name}: {paint.verdict(outcome)}{detail} "
        f"(seed {verdict.get('seed')}{recovered}; {clean(directory)})"
    )


def runs_table(
    verdicts: Sequence[tuple[str, Verdict | None, int, str]], *, paint: Paint | None = None
) -> str:
    """Format a table of runs, followed by verdict counts and minimum, median and maximum recovery.

    Each item is (file or name, verdict or None, exit code, message). A failed run also shows its directory
    and reason.
    """
    paint = paint or Paint()
    label_width = min(max(len("run"), *(len(clean(label)) for label, *_ in verdicts)), 36)
    lines = [
        paint(f"  {'run':<{label_width}}  {'verdict':<12}  {'recovered':>10}  {'seed':>10}  exit", "dim")
    ]
    for label, verdict, code, message in verdicts:
        lines.append(_run_row(label, verdict, code, label_width, paint))
        lines += _run_notes(verdict, code, message)
    lines += ["", "  " + counts([verdict for _, verdict, *_ in verdicts])]
    return "\n".join(lines) + "\n"


def _run_row(label: str, verdict: Verdict | None, exit_code: int, label_width: int, paint: Paint) -> str:
    """Format a run's table row: its label, verdict, slowest recovery, seed and exit code."""
    result = str(verdict["verdict"]) if verdict else "no verdict"
    slowest = format_recovered(_slowest(verdict)) if verdict else "–"
    seed = verdict.get("seed") if verdict else None
    verdict_cell = paint.verdict(result) + " " * (12 - len(result))  # colour codes take no columns
    seed_text = "–" if seed is None else str(seed)
    return (
        f"  {truncate(clean(label), label_width):<{label_width}}  "
        f"{verdict_cell}{slowest:>12}  {seed_text:>10}  {exit_code:>4}"
    )


def _run_notes(verdict: Verdict | None, exit_code: int, message: str) -> list[str]:
    """Format the indented lines below a run's table row: why the run failed, if it did, and any warnings."""
    notes = []
    if exit_code and (reason := _first_reason(verdict, message)):
        directory_prefix = f"{clean(verdict['run'])}: " if verdict and verdict.get("run") else ""
        notes.append(f"{directory_prefix}{reason}")
    notes += [f"{incident_label(verdict or {})}: {text}" for text in incident_lines(verdict or {})]
    return [f"      {part}" for note in notes for part in wrap(note, 74)]  # 80 columns with the indent


def counts(verdicts: Sequence[Verdict | None]) -> str:
    """Format the verdict counts (``4 runs: 3 held, 1 violated``) and recovery statistics."""
    outcomes = [verdict["verdict"] if verdict else "without a verdict" for verdict in verdicts]
    tally = [
        f"{outcomes.count(outcome)} {outcome}"
        for outcome in ("held", "violated", "inconclusive", "without a verdict")
        if outcome in outcomes
    ]
    text = f"{count(len(verdicts), 'run')}: {', '.join(tally)}"
    times = [
        seconds for verdict in verdicts if verdict and (seconds := slowest_recovery(verdict)) is not None
    ]
    if times:
        resolution_s = max(verdict.get("sampled_s") or 0.0 for verdict in verdicts if verdict)
        figures = [format_sampled(pick(times), resolution_s) for pick in (min, statistics.median, max)]
        text += f"\n  recovered after {' / '.join(figures)} (min / median / max)"
    return text


def slowest_recovery(verdict: Verdict) -> float | None:
    """Return the longest recovery or else failover time in seconds; None unless all recovered."""
    return _slowest(verdict).get("recovery_s")


def _slowest(verdict: Verdict) -> Mapping[str, Any]:
    rows = [row for row in verdict["expectations"] if row.get("phase") == "after"]
    rows = rows or [
        row
        for row in verdict["expectations"]
        if row.get("recovery_range_s") or (row.get("within_s") and row.get("verdict") == "unknown")
    ]
    if any(row.get("recovery_s") is None for row in rows):
        return {}
    return max(rows, key=lambda row: float(row["recovery_s"]), default={})


def _first_reason(verdict: Verdict | None, message: str) -> str:
    """Return a verdict's first reason, or ``message`` if there is none."""
    reasons = verdict.get("reasons", ()) if verdict else ()
    return clean(reasons[0]) if reasons else clean(message)
