"""Formats a gate's decision, from ``gate.json``, for the terminal and as Markdown for CI."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.predicates.share import names
from runner.reports.blind_spots import MAX_INCIDENTS, not_checked
from runner.reports.formatting import Paint, clean, count, format_duration, truncate, wrap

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
        broken = wrap(reason, width - 4)
        lines += [f"  {'- ' if i == 0 else '  '}{paint(part, 'bold')}" for i, part in enumerate(broken)]
    for text in blind_spots(gate, limit=MAX_BLIND_SPOTS):
        lines += [f"  {'  ' if i else ''}{part}" for i, part in enumerate(wrap(text, width - 4))]
    rule_rows = rules(gate, most=6)
    size = max((len(name) for name, _, _ in rule_rows), default=0)
    lines += [""] if rule_rows else []
    for rule, status, evidence in rule_rows:  # not wrapped, so that logs can be searched by rule
        lines.append(
            f"  {rule:<{size}}  {paint(f'{status:<14}', _STATUS_TONES.get(status, 'yellow'))}  {evidence}"
        )
    rows = [row(one) for one in gate["series"]]
    name = min(max(len(r[0]) for r in [HEADING, *rows]), max(width - 54, 12))
    lines += ["", paint(_line(HEADING, name), "dim"), *(_line(row, name) for row in rows)]
    lines += ["", *(f"  {text}" for text in notes(gate)), f"  details: {clean(directory)}"]
    return "\n".join(lines) + "\n"


def markdown(gate: Mapping[str, Any]) -> str:
    """Format the decision, rules and series as Markdown for a CI job summary."""
    lines = [f"## {escape_markdown(gate['gate'])}: {gate['answer']}", ""]
    lines += [f"- {escape_markdown(reason)}" for reason in (*gate["reasons"], *blind_spots(gate))]
    lines += ["", f"| {' | '.join(RULE_HEADING)} |", "|---" * len(RULE_HEADING) + "|"]
    lines += [f"| {' | '.join(map(escape_markdown, rule))} |" for rule in rules(gate)]
    lines += ["", f"| {' | '.join(HEADING)} |", "|---" * len(HEADING) + "|"]
    lines += [f"| {' | '.join(map(escape_markdown, row(s)))} |" for s in gate["series"]]
    footnotes = notes(gate)
    return (
        "\n".join(
            [*lines, *([""] if footnotes else []), *(f"{escape_markdown(text)}  " for text in footnotes)]
        )
        + "\n"
    )


def blind_spots(gate: Mapping[str, Any], *, limit: int | None = None) -> list[str]:
    """Describe the incidents that no verdict counted, and at ``limit`` so many blind spots."""
    incidents = [clean(f"warning: {one['trial']}: {one['text']}") for one in gate.get("incidents", ())]
    spots = gate.get("blind_spots", ())
    scenarios: dict[str, list[str]] = {}
    for name in dict.fromkeys(spot["scenario"] for spot in spots):
        for text in not_checked(spot for spot in spots if spot["scenario"] == name):
            scenarios.setdefault(text, []).append(clean(name))
    lines = [
        f"not checked in {names(scenario_names, 3)}: {text}" for text, scenario_names in scenarios.items()
    ]
    unknown = gate.get("not_analysed")
    return [
        *_first(incidents, MAX_INCIDENTS, "more incident"),
        *_first(lines, limit or len(lines), "more blind spot"),
        *([clean(f"blind spots were not analysed in {names(unknown, 3)}")] if unknown else []),
    ]


def _first(texts: list[str], limit: int, noun: str) -> list[str]:
    return texts[:limit] + (
        [f"… and {count(len(texts) - limit, noun)} in gate.json"] if texts[limit:] else []
    )


def rules(gate: Mapping[str, Any], *, most: int | None = None) -> list[tuple[str, str, str]]:
    """Return each rule's name, status and evidence, with at ``most`` so many statements."""
    rows = []
    for rule in gate.get("rules", ()):
        shown = rule["evidence"]
        if most and len(shown) > most:  # the last two name the baseline and the test
            shown = [*shown[: most - 3], f"{len(shown) - most + 1} more in gate.json", *shown[-2:]]
        rows.append((clean(rule["rule"]), str(rule["status"]), clean("; ".join(shown))))
    return rows


def headline(gate: Mapping[str, Any]) -> list[str]:
    """Return a gate decision's reasons that its rule lines omit, and all caveats of a launch."""
    if gate["answer"] == "launch":
        return list(gate["reasons"])
    repeated = {t for r in gate.get("rules", ()) if r["status"] != "not applicable" for t in r["evidence"]}
    return [reason for reason in gate["reasons"] if reason not in repeated]


def row(series: Mapping[str, Any]) -> tuple[str, ...]:
    """Format a series as a table row.

    The cells are the name, held trials, confidence interval of the pass rate, slowest median recovery time,
    and its baseline.
    """
    tried = series["held"] + series["violated"]
    low, high = series["holds"]["low"], series["holds"]["high"]
    recoveries = series["recoveries"].values()
    slowest = max(recoveries, key=_slowness, default=None)
    before = None if slowest is None or "before_s" not in slowest else slowest
    return (
        clean(series["name"]),
        f"{series['held']} of {tried}",
        f"{low:.0%}–{high:.0%}" if tried else "–",
        _time(slowest, "median_s"),
        _time(before, "before_s"),
    )


def _slowness(recovery: Mapping[str, Any]) -> float:
    return float("inf") if recovery["median_s"] is None else float(recovery["median_s"])


def _time(recovery: Mapping[str, Any] | None, key: str) -> str:
    if recovery is None:
        return "–"
    return "never" if recovery[key] is None else format_duration(recovery[key])


def _line(row: Sequence[str], name: int) -> str:
    first, held, holds, recovered, before = row
    return f"  {truncate(first, name):<{name}}  {held:>9}  {holds:>9}  {recovered:>15}  {before:>8}".rstrip()


def notes(gate: Mapping[str, Any]) -> list[str]:
    """Return notes on flaky series, unusable trials and the baseline."""
    series = gate["series"]
    flaky = [clean(s["name"]) for s in series if s["flaky"]]
    unhealthy = sum(s["unwell"] for s in series)
    inconclusive = sum(s["inconclusive"] for s in series)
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
