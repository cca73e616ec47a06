"""Formats a gate's decision, from ``gate.json``, for the terminal and as Markdown for CI."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from runner.reports.blind_spots import not_checked
from runner.reports.digest import comparisons
from runner.reports.digest.extra_trials import RULE as EXTRA_TRIALS
from runner.reports.digest.extra_trials import has_extra_trials
from runner.reports.digest.gate import gate_digest
from runner.reports.digest.text import digest_lines, markdown_block
from runner.reports.formatting import Paint, clean, count, format_sampled, wrap
from runner.reports.html import FILE
from runner.reports.text_table import table_lines

HEADING = ("scenario", "held", "pass rate", "recovered after", "baseline")
RULE_HEADING = ("rule", "status", "evidence")


def render_text(
    gate: Mapping[str, Any], *, directory: str, width: int = 80, paint: Paint | None = None
) -> str:
    """Format the gate's digest, one line per series, and the path of the report."""
    paint, digest = paint or Paint(), gate_digest(gate, Path(directory))
    items = [replace(one, report=one.report and str(Path(directory, one.report))) for one in digest.items]
    lines = digest_lines(replace(digest, items=items), width, paint)
    runs_once = all(one["wanted"] == 1 or "compares" in one for one in gate["series"])
    is_listed = "candidate" in gate and not gate["baseline"] and runs_once and not has_extra_trials(gate)
    table = [] if is_listed else series_table(gate)
    lines += ["", *(table_lines(table, width, paint) if table[1:] else ())]
    lines += [f"  {line}" for text in notes(gate) for line in wrap(text, width - 2, hanging="  ")]
    return "\n".join([*lines, f"Report: {clean(Path(directory, FILE))}"]) + "\n"


def markdown(gate: Mapping[str, Any], folder: Path | None = None) -> str:
    """Format the digest, the series and the folded evidence for a CI job summary."""
    digest = gate_digest(gate, folder)
    heading, *series = series_table(gate)
    spots = [f"{label}: {text}" for label, texts in blind_spots(gate).items() for text in texts]
    compared = comparisons.table_rows(gate)
    subject = f" ({escape_markdown(digest.subject)})" if digest.subject else ""
    blocks = [
        [f"## {escape_markdown(digest.name)}: {digest.result}{subject}"],
        [f"{escape_markdown(digest.about)}."],
        [markdown_block(digest.items)],
        markdown_table(heading, series) if series else [],
        [f"- {escape_markdown(text)}" for text in notes(gate)],
        ["<details><summary>The figures of both versions</summary>"] * bool(compared),
        [*markdown_table(comparisons.TABLE_HEADING, compared), "", "</details>"] * bool(compared),
        ["<details><summary>The evidence for each rule</summary>"],
        markdown_table(RULE_HEADING, rules(gate)),
        [f"- {escape_markdown(text)}" for text in spots],
        ["</details>"],
    ]
    return "\n\n".join("\n".join(lines) for lines in blocks if lines) + "\n\n"


def markdown_table(heading: Sequence[str], body: Sequence[Sequence[str]]) -> list[str]:
    """Return the lines of a table. Only the body is escaped."""
    lines = [f"| {' | '.join(heading)} |", "|---" * len(heading) + "|"]
    return [*lines, *(f"| {' | '.join(map(escape_markdown, cells))} |" for cells in body)]


def series_table(gate: Mapping[str, Any]) -> list[tuple[str, ...]]:
    """Return ``HEADING`` and a row for each series with a result, without the columns that have no value."""
    ran = (_with_failed_rollbacks(one, gate) for one in gate["series"] if one["held"] + one["violated"])
    columns = zip(HEADING, *map(row, ran), strict=True)
    return list(zip(*(column for column in columns if set(column[1:]) != {"–"}), strict=True))


def _with_failed_rollbacks(series: Mapping[str, Any], gate: Mapping[str, Any]) -> Mapping[str, Any]:
    own = (one for one in gate.get("trials", ()) if one["series"] == series["name"])
    failed = sum(comparisons.outcome_of(one, gate) == comparisons.NO_WAY_BACK for one in own)
    counts = {"held": series["held"] - failed, "violated": series["violated"] + failed, "holds": None}
    return {**series, **counts} if failed else series


def blind_spots(gate: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return each scenario's blind spots with their remedies, under a label."""
    spots = gate.get("blind_spots", ())
    return {
        f"not checked in {scenario}": not_checked(one for one in spots if one["scenario"] == scenario)
        for scenario in dict.fromkeys(spot["scenario"] for spot in spots)
    }


def rules(gate: Mapping[str, Any], *, most: int | None = None) -> list[tuple[str, str, str]]:
    """Return each rule's name, status and evidence. ``most`` limits the number of evidence statements."""
    rows = []
    for rule in gate.get("rules", ()):
        shown = [comparisons.qualified(text, gate) for text in rule["evidence"]]
        # Replace the middle statements with their count. The last two name the baseline and the test.
        if most and len(shown) > most:
            head, tail = shown[: most - 3], shown[-2:]
            omitted_count = len(shown) - (most - 1)  # the count itself takes one of the places
            shown = [*head, f"{omitted_count} more in gate.json", *tail]
        shown += _scope(rule, gate)
        rows.append((clean(rule["rule"]), str(rule["status"]), clean("; ".join(shown))))
    return rows


def _scope(rule: Mapping[str, Any], gate: Mapping[str, Any]) -> Iterator[str]:
    """Say what a rule leaves to other rules, where its count would otherwise contradict the headline."""
    if rule["rule"] in ("held", "no damage") and comparisons.failed_rollbacks(gate):
        yield (
            "this covers only the candidate: "
            f"the rule '{comparisons.RULE}' judges the previous version's failure after the rollback"
        )
    extra = [one for one in gate.get("trials", ()) if one.get("extra") and one["verdict"] != "inconclusive"]
    if rule["rule"] == "held" and extra:
        noun = "repeat" if all(one.get("repeat") for one in extra) else "further trial"
        yield f"the rule '{EXTRA_TRIALS}' counts the {count(len(extra), noun)}"


def row(series: Mapping[str, Any]) -> tuple[str, ...]:
    """Format a series as the cells of ``HEADING``. The time is the slowest expectation's median."""
    conclusive = series["held"] + series["violated"]
    # ``holds`` is the pass rate's confidence interval, and ``before_s`` the baseline's median recovery time.
    holds = series["holds"] if conclusive > 1 else None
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
        f"{holds['low']:.0%}–{holds['high']:.0%}" if holds else "–",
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


def notes(gate: Mapping[str, Any]) -> list[str]:
    """Return notes on flaky series, unusable trials and the baseline."""
    series = gate["series"]
    flaky = [clean(entry["name"]) for entry in series if entry["flaky"]]
    unhealthy = sum(entry["unwell"] for entry in series)
    inconclusive = sum(entry["inconclusive"] for entry in series)
    lines = []
    if open_series := [clean(entry["name"]) for entry in series if not entry["held"] + entry["violated"]]:
        lines.append(f"no result: {', '.join(open_series)}")
    if flaky:
        lines.append(f"flaky: {', '.join(flaky)}")
    if inconclusive:
        lines.append(f"inconclusive: {count(inconclusive, 'trial')}")
    if unhealthy:
        lines.append(f"{count(unhealthy, 'trial')} found the network unhealthy")
    if interrupted := [one for one in gate.get("interrupted", ()) if not one.get("extra")]:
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
