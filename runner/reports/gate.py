"""Formats a gate's decision, from ``gate.json``, for the terminal and as Markdown for CI."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from runner.judge.findings.share import names
from runner.reports.blind_spots import MAX_INCIDENTS, not_checked
from runner.reports.formatting import Paint, clean, count, format_sampled, truncate, wrap
from runner.reports.standard_checks import not_checked_lines, waiver_lines

TONES = {"launch": "green", "do not launch": "red", "cannot tell": "yellow"}
HEADING = ("scenario", "held", "pass rate", "recovered after", "baseline")
RULE_HEADING = ("rule", "status", "evidence")
MAX_BLIND_SPOTS = 6
"""The number of blind spots in the terminal."""
_STATUS_TONES = {"passed": "green", "failed": "red"}


def render_text(
    gate: Mapping[str, Any], *, directory: str, width: int = 80, paint: Paint | None = None
) -> str:
    """Format the decision, one line per rule, one per series, and the path of the folder."""
    paint = paint or Paint()
    answer = str(gate["answer"])
    lines = [f"{paint(clean(gate['gate']), 'bold')}: {paint(answer.upper(), 'bold', TONES[answer])}"]
    for reason in headline(gate):
        for i, part in enumerate(wrap(reason, width - 4)):
            bullet = "  - " if i == 0 else "    "
            lines.append(f"{bullet}{paint(part, 'bold')}")
    for text in blind_spots(gate, limit=MAX_BLIND_SPOTS):
        for i, part in enumerate(wrap(text, width - 4)):
            indent = "  " if i == 0 else "    "
            lines.append(indent + part)
    if rule_lines := _rule_lines(gate, paint):
        lines += ["", *rule_lines]
    lines += ["", *_series_table(gate, width, paint)]
    lines += ["", *(f"  {text}" for text in notes(gate)), f"  details: {clean(directory)}"]
    return "\n".join(lines) + "\n"


def _rule_lines(gate: Mapping[str, Any], paint: Paint) -> list[str]:
    """Format each rule's name, status and evidence as one unwrapped line, so that logs can be searched."""
    rule_rows = rules(gate, most=6)
    rule_width = max((len(name) for name, _, _ in rule_rows), default=0)
    lines = []
    for rule, status, evidence in rule_rows:
        status_cell = paint(f"{status:<14}", _STATUS_TONES.get(status, "yellow"))
        lines.append(f"  {rule:<{rule_width}}  {status_cell}  {evidence}")
    return lines


def _series_table(gate: Mapping[str, Any], width: int, paint: Paint) -> list[str]:
    """Format a heading and one line per series of trials, for a terminal of ``width`` characters."""
    rows = [row(series) for series in gate["series"]]
    # The other columns and the gaps take about 54 characters. Names get the rest, but at least 12.
    available_width = max(width - 54, 12)
    longest_name = max(len(cells[0]) for cells in [HEADING, *rows])
    name_width = min(longest_name, available_width)
    return [
        paint(_format_series_line(HEADING, name_width), "dim"),
        *(_format_series_line(cells, name_width) for cells in rows),
    ]


def markdown(gate: Mapping[str, Any]) -> str:
    """Format the decision, rules and series as Markdown for a CI job summary."""
    lines = [f"## {escape_markdown(gate['gate'])}: {gate['answer']}", ""]
    lines += [f"- {escape_markdown(reason)}" for reason in (*gate["reasons"], *blind_spots(gate))]
    lines += ["", f"| {' | '.join(RULE_HEADING)} |", "|---" * len(RULE_HEADING) + "|"]
    lines += [f"| {' | '.join(map(escape_markdown, rule))} |" for rule in rules(gate)]
    lines += ["", f"| {' | '.join(HEADING)} |", "|---" * len(HEADING) + "|"]
    lines += [f"| {' | '.join(map(escape_markdown, row(series)))} |" for series in gate["series"]]
    if footnotes := notes(gate):
        lines.append("")
        lines += [f"{escape_markdown(text)}  " for text in footnotes]  # two spaces make a line break
    return "\n".join(lines) + "\n"


def omissions(gate: Mapping[str, Any]) -> list[str]:
    """Return the scenarios that a gate left out, the checks that did not apply, and the waivers."""
    return [
        *(clean(f"left out {one['scenario']}: {one['reason']}") for one in gate.get("left_out", ())),
        *_by_scenarios(gate, "not_checked", "not checked", not_checked_lines),
        *_by_scenarios(gate, "waivers", "waived", waiver_lines),
    ]


def _by_scenarios(
    gate: Mapping[str, Any], key: str, label: str, describe: Callable[[list[Mapping[str, Any]]], list[str]]
) -> Iterator[str]:
    """Yield a line for the entries that the same scenarios share, and name those unless they are all."""
    ran = {series["name"] for series in gate["series"] if series["held"] + series["violated"]}
    entries: dict[str, list[Mapping[str, Any]]] = {}
    for entry in gate.get(key, ()):
        scope = "" if ran <= set(entry["scenarios"]) else f" in {names(sorted(entry['scenarios']), 3)}"
        entries.setdefault(scope, []).append(entry)
    for scope, own in entries.items():
        yield clean(f"{label}{scope}: {'; '.join(describe(own))}")


def blind_spots(gate: Mapping[str, Any], *, limit: int | None = None) -> list[str]:
    """Return a gate's warnings: its omissions, uncounted incidents, then at most ``limit`` blind spots.

    Scenarios with the same blind spot share a line. A last line names what was not analysed, if anything.
    """
    incidents = [
        clean(f"warning: {text}{' (waived)' if incident.get('waived') else ''}")
        for incident in gate.get("incidents", ())
        if (text := f"{incident['trial']}: {incident['text']}") not in gate["reasons"]
    ]
    spot_lines = _blind_spot_lines(gate.get("blind_spots", ()))
    warnings = omissions(gate) + _first_with_overflow(incidents, MAX_INCIDENTS, "more incident")
    warnings += _first_with_overflow(spot_lines, limit or len(spot_lines), "more blind spot")
    if not_analysed := gate.get("not_analysed"):
        warnings.append(clean(f"blind spots were not analysed in {names(not_analysed, 3)}"))
    return warnings


def _blind_spot_lines(spots: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return one line for each distinct blind spot, naming the scenarios that have it."""
    scenarios_by_text: dict[str, list[str]] = {}
    for scenario in dict.fromkeys(spot["scenario"] for spot in spots):
        own_spots = (spot for spot in spots if spot["scenario"] == scenario)
        for text in not_checked(own_spots):
            scenarios_by_text.setdefault(text, []).append(clean(scenario))
    return [f"not checked in {names(scenarios, 3)}: {text}" for text, scenarios in scenarios_by_text.items()]


def _first_with_overflow(texts: list[str], limit: int, noun: str) -> list[str]:
    """Return the first ``limit`` texts, and a line that counts the others."""
    shown, omitted = texts[:limit], texts[limit:]
    if omitted:
        shown.append(f"… and {count(len(omitted), noun)} in gate.json")
    return shown


def rules(gate: Mapping[str, Any], *, most: int | None = None) -> list[tuple[str, str, str]]:
    """Return each rule's name, status and evidence. ``most`` limits the number of evidence statements."""
    rows = []
    for rule in gate.get("rules", ()):
        shown = rule["evidence"]
        # Replace the middle statements with their count. The last two name the baseline and the test.
        if most and len(shown) > most:
            head, tail = shown[: most - 3], shown[-2:]
            omitted_count = len(shown) - (most - 1)  # the count itself takes one of the places
            shown = [*head, f"{omitted_count} more in gate.json", *tail]
        rows.append((clean(rule["rule"]), str(rule["status"]), clean("; ".join(shown))))
    return rows


def headline(gate: Mapping[str, Any]) -> list[str]:
    """Return the reasons to print directly under a gate's decision.

    The table of rules follows them, so a reason that the table already shows as evidence is left out. For a
    launch, the reasons are caveats, and all of them are returned.
    """
    if gate["answer"] == "launch":
        return list(gate["reasons"])
    in_rule_lines = {
        text
        for rule in gate.get("rules", ())
        if rule["status"] != "not applicable"
        for text in rule["evidence"]
    }
    return [reason for reason in gate["reasons"] if reason not in in_rule_lines]


def row(series: Mapping[str, Any]) -> tuple[str, ...]:
    """Format a series as the cells of ``HEADING``. The time is the slowest expectation's median."""
    conclusive = series["held"] + series["violated"]
    # ``holds`` is the pass rate's confidence interval, and ``before_s`` the baseline's median recovery time.
    low, high = series["holds"]["low"], series["holds"]["high"]
    recoveries = series["recoveries"].values()
    slowest = max(recoveries, key=_slowness, default=None)
    # An expectation without a median may be the slowest, unless another one missed its deadline.
    is_unknown = 0 < conclusive <= 2 * series.get("unmeasured", 0) and (
        slowest is None or slowest["median_s"] is not None
    )
    with_baseline = None if is_unknown or slowest is None or "before_s" not in slowest else slowest
    return (
        clean(series["name"]),
        f"{series['held']} of {conclusive}",
        f"{low:.0%}–{high:.0%}" if conclusive else "–",
        "unknown" if is_unknown else _format_recovery(slowest, "median_s", series.get("sampled_s")),
        _format_recovery(with_baseline, "before_s", series.get("sampled_s")),
    )


def _slowness(recovery: Mapping[str, Any]) -> float:
    """Return a recovery's median time for sorting; infinite if it missed the deadline."""
    return float("inf") if recovery["median_s"] is None else float(recovery["median_s"])


def _format_recovery(recovery: Mapping[str, Any] | None, key: str, sampled_s: float | None) -> str:
    """Format one of a recovery's times: a dash without a recovery, and a limit for a missed deadline."""
    if recovery is None:
        return "–"
    if recovery[key] is not None:
        return format_sampled(recovery[key], sampled_s)
    # With exactly half of the trials late, the median need not exceed the deadline.
    is_over = key == "median_s" and recovery.get("within_s") and 2 * recovery["never"] > recovery["trials"]
    return f"over {recovery['within_s']:g} s" if is_over else "missed"


def _format_series_line(row: Sequence[str], name_width: int) -> str:
    """Align the cells of one series in the terminal's columns."""
    name, held, pass_rate, recovered, baseline = row
    return (
        f"  {truncate(name, name_width):<{name_width}}  "
        f"{held:>9}  {pass_rate:>9}  {recovered:>15}  {baseline:>8}"
    ).rstrip()


def notes(gate: Mapping[str, Any]) -> list[str]:
    """Return notes on flaky series, unusable trials and the baseline."""
    series = gate["series"]
    flaky = [clean(entry["name"]) for entry in series if entry["flaky"]]
    unhealthy = sum(entry["unwell"] for entry in series)
    inconclusive = sum(entry["inconclusive"] for entry in series)
    lines = []
    if flaky:
        lines.append(f"flaky: {', '.join(flaky)}")
    if inconclusive:
        lines.append(f"inconclusive: {count(inconclusive, 'trial')}")
    if unhealthy:
        lines.append(f"{count(unhealthy, 'trial')} found the network unhealthy")
    if interrupted := gate.get("interrupted"):
        lines.append(f"interrupted and not counted: {count(len(interrupted), 'trial')}")
    if gate.get("baseline"):
        lines.append(f"baseline: {clean(gate['baseline'])}")
    return lines


def escape_markdown(text: object) -> str:
    """Escape text for Markdown, including table cells."""
    safe = clean(text).replace("\\", "\\\\").replace("|", "\\|").replace("<", "&lt;")
    for mark in "`*_[]#":
        safe = safe.replace(mark, f"\\{mark}")
    return safe
