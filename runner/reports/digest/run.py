"""The digest of one run, from the content of ``verdict.json``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from runner.records.checks import damage_of
from runner.records.exit_codes import NOT_HEALED
from runner.records.verdict_file import read_verdict
from runner.reports.blind_spots import NOT_ANALYSED
from runner.reports.digest import gaps, omissions, passes
from runner.reports.digest.log_quote import log_quotes
from runner.reports.digest.model import Detail, Digest, Item, Mark, Record
from runner.reports.digest.text import digest_lines
from runner.reports.digest.violation import causes_of, distinct_violations, violation_item
from runner.reports.formatting import clean, count, format_limit
from runner.reports.workload_summary import format_counts, format_never_included, format_outages

HELD_LINES = 11
FAILED_LINES = 18
"""The lengths, at 80 columns, beyond which a digest leaves optional parts to the details."""
MAX_VIOLATIONS = 5


def run_digest(verdict: Record, quotes: Sequence[str] = ()) -> Digest:
    """Return the fullest digest that is short enough. ``quotes`` come from ``log_quotes``."""
    name = str((verdict.get("scenario") or {}).get("name", ""))
    digest = Digest(verdict["verdict"], name, _about(verdict), (), omissions.damage_headline(verdict))
    is_held = verdict["verdict"] == "held"
    for items in _held(verdict) if is_held else _not_held(verdict, quotes):
        digest = replace(digest, items=items)
        if len(digest_lines(digest)) <= (HELD_LINES if is_held else FAILED_LINES):
            break
    return digest


def stored_failures(folder: Path) -> list[Item]:
    """Return the items for the violations of the run in ``folder``; none if it has no verdict."""
    verdict = read_verdict(folder) or {}
    items = run_digest(verdict, log_quotes(verdict, folder)).items if distinct_violations(verdict) else ()
    return [item for item in items if item.mark is Mark.FAILED]


def _about(verdict: Record) -> str:
    parts = [count(verdict["node_count"], "node")] if verdict.get("node_count") else []
    parts += [format_limit(round(verdict["duration_s"]))] if verdict.get("duration_s") else []
    parts += [f"seed {verdict['seed']}"] if verdict.get("seed") is not None else []
    return ", ".join(parts)


def _held(verdict: Record) -> Iterator[list[Item]]:
    """Yield the items of a held run in ever shorter forms."""
    warnings, omitted = list(omissions.incident_items(verdict.get("incidents", ()))), _omitted(verdict)
    by_caveat: dict[str, dict[str, None]] = {}
    for row in verdict["expectations"]:
        for text in row.get("caveats", ()):
            by_caveat.setdefault(text, {})[row["name"]] = None
    notes = [Item(Mark.NOTE, f"{', '.join(names)}: {text}") for text, names in by_caveat.items()]
    counted = [Item(Mark.NOTE, f"{count(len(notes), 'limit')} of the evidence: see the report")] * bool(notes)
    loads = [
        Item(Mark.NOTE, "; ".join([format_counts(name, load), *format_outages(load)[:1]]))
        for name, load in (verdict.get("workload") or {}).items()
    ]
    absent = _never_included(verdict)  # the part of ``loads`` that no form leaves out
    for brief_faults, brief_checks, extras in (
        (False, False, [*loads, *notes]),
        (False, False, [*absent, *notes]),
        (True, False, [*absent, *notes]),
        (False, False, [*absent, *counted]),
        (True, False, [*absent, *counted]),
        (True, True, [*absent, *counted]),
        (True, True, absent),
    ):
        faults = passes.fault_items(verdict, is_brief=brief_faults)
        yield [*warnings, *faults, *passes.check_items(verdict, is_brief=brief_checks), *omitted, *extras]


def _never_included(verdict: Record) -> list[Item]:
    return [
        Item(Mark.NOTE, f"{clean(name)}: {', '.join(parts)}")
        for name, load in (verdict.get("workload") or {}).items()
        if (parts := format_never_included(load)) and (load["unknown"] or load["never_included"])
    ]


def _omitted(verdict: Record) -> list[Item]:
    not_analysed = NOT_ANALYSED.get(verdict.get("blind_spot_analysis", ""))
    return [
        *omissions.left_out(verdict),
        *omissions.blind_spot_items(verdict.get("blind_spots", ())),
        *([Item(Mark.SKIPPED, f"blind spots {not_analysed}")] if not_analysed else []),
        *(Item(Mark.NOTE, text) for text in verdict.get("caveats", ())),
    ]


def _not_held(verdict: Record, quotes: Sequence[str]) -> Iterator[list[Item]]:
    """Yield the items of a violated or inconclusive run in ever shorter forms."""
    label = "incident" if verdict["verdict"] == "violated" else "warning"
    rest = [*omissions.incident_items(_unreported(verdict), label), *passes.remainder(verdict)]
    rest += _never_included(verdict)
    if not (groups := distinct_violations(verdict)):
        yield [*quoting(gaps.inconclusive_items(verdict), quotes), *rest, *_omitted(verdict)]
        return
    rest += [*gaps.undecided(verdict), *_omitted(verdict)]
    problems = gaps.first_of(gaps.run_problems(verdict), 2)
    is_urgent = verdict.get("exit_code") == NOT_HEALED
    for is_brief, trims_recoveries in ((False, False), (True, False), (True, True)):
        items = [violation_item(rows, is_brief=is_brief) for rows in groups]
        for number, (row, *_) in enumerate(groups[1:], 1):
            is_consequence = trims_recoveries and row.get("standard") and row["phase"] == "after"
            if is_consequence or number >= MAX_VIOLATIONS:
                seen = [
                    detail for detail in items[number].details if detail.label in ("saw", "later", "hint")
                ]
                items[number] = replace(items[number], details=seen)
        items = quoting(items, quotes)
        yield [*problems, *items, *rest] if is_urgent else [*items, *problems, *rest]


def quoting(items: list[Item], quotes: Sequence[str]) -> list[Item]:
    """Add log lines to the first item."""
    if not (items and quotes):
        return items
    return [replace(items[0], details=[*items[0].details, Detail("log", quotes)]), *items[1:]]


def _unreported(verdict: Record) -> list[Record]:
    """Return the incidents that no violation shows."""
    causes = [cause for rows in distinct_violations(verdict) for cause in causes_of(rows[0])]
    shown = {(damage_of(one), node) for one in causes for node in one.nodes}
    return [
        one
        for one in verdict.get("incidents", ())
        if shown.isdisjoint((one["kind"], node) for node in one["nodes"])
    ]
