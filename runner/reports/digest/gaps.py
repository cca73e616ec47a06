"""The items for missing evidence, an abnormal end and a failed heal."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from runner.judge.verdict.outcome import LET_FINISH, UNMET, unproved_reason
from runner.records.verdict import FaultVerdict
from runner.reports.digest.model import Detail, Item, Mark, Record
from runner.reports.digest.passes import MAX_NAMED
from runner.reports.formatting import count

MAX_GAPS = 3
MAX_REMEDIES = 1


def run_problems(verdict: Record) -> list[Item]:
    """Describe the reasons that are neither an expectation's result nor a step that never began."""
    covered = {f"{row['name']}: {row['reason']}" for row in verdict.get("expectations", ())}
    reasons = [reason for reason in verdict.get("reasons", ()) if reason not in covered]
    skipped = {
        unproved_reason(FaultVerdict(one["name"], one["kind"], (), reason=one.get("reason", "")))
        for one in _never_begun(verdict)
    }
    return [Item(Mark.UNKNOWN, reason) for reason in reasons if reason not in skipped]


def _never_begun(verdict: Record) -> list[Record]:
    """Return the faults that the run ended too early for."""
    has_ended_early = verdict["verdict"] == "violated" or "early_end" in verdict.get("gaps", ())
    faults = verdict.get("faults", ()) if has_ended_early else ()
    return [one for one in faults if one.get("effective") is None and not one.get("intervals")]


def unknown_item(rows: Sequence[Record]) -> Item:
    """Describe expectations that are unknown for the same reason, beginning with its cause."""
    row, hints = rows[0], rows[0].get("hints", ())
    reason = row["reason"]
    for hint in hints:
        reason = reason.replace(f"; {hint}", "")
    details = [*([Detail("cause", hints)] if hints else []), Detail("saw", [reason])]
    return Item(Mark.UNKNOWN, f"undecided: {_names(rows, 'check')}", details, row.get("source", ""))


def inconclusive_items(verdict: Record) -> list[Item]:
    """Describe why a run is inconclusive: the first cause with its remedy, then the next causes."""
    by_reason: dict[str, list[Record]] = {}
    for row in sorted(_unknown(verdict), key=lambda row: not row.get("hints")):
        by_reason.setdefault(row["reason"], []).append(row)
    problems, groups = run_problems(verdict), list(by_reason.values())
    remedies = verdict.get("remedies", ())[:MAX_REMEDIES]
    if problems and "early_end" in verdict.get("gaps", ()):
        # Most results are unknown only because of the early end. A missed recovery may have caused it.
        shown = [rows for rows in groups if UNMET in remedies and _is_excused_recovery(rows[0])][:1]
        items = [*map(unknown_item, shown), *first_of(problems)]
        leading = shown
    else:
        shown = groups[: max(0, MAX_GAPS - len(problems))]
        items = [*first_of(problems), *map(unknown_item, shown)]
        leading = [] if problems else shown[:1]
    remedies = [rows[0]["remedy"] for rows in leading if rows[0].get("remedy")] or remedies
    if items and remedies:
        items[0] = replace(items[0], details=[*items[0].details, Detail("to fix", remedies)])
    return [*items, *undecided(verdict, [row for rows in groups if rows not in shown for row in rows])]


def _is_excused_recovery(row: Record) -> bool:
    return (
        row["phase"] == "after" and bool(row.get("nodes")) and LET_FINISH not in row.get("remedy", LET_FINISH)
    )


def first_of(problems: Sequence[Item], limit: int = MAX_GAPS) -> list[Item]:
    """Return the first problems, and an item that counts the others."""
    if len(problems) <= limit + 1:
        return list(problems)
    return [*problems[:limit], Item(Mark.UNKNOWN, f"{len(problems) - limit} more reasons are in the report")]


def undecided(verdict: Record, rows: Sequence[Record] | None = None) -> Iterator[Item]:
    """Name the steps that never began, and the unknown results: all of them, or else ``rows``."""
    rows, faults = _unknown(verdict) if rows is None else rows, _never_begun(verdict)
    parts = [f"not run: {_names(faults, 'step')}"] if faults else []
    parts += [f"undecided: {_names(rows, 'check')}"] if rows else []
    if parts:
        yield Item(Mark.SKIPPED, "; ".join(parts))


def _unknown(verdict: Record) -> list[Record]:
    return [row for row in verdict.get("expectations", ()) if row["verdict"] == "unknown"]


def _names(rows: Sequence[Record], noun: str) -> str:
    names = [row["name"] for row in rows]
    if len(names) <= MAX_NAMED:
        return ", ".join(names)
    return f"{', '.join(names[:2])} and {count(len(names) - 2, f'more {noun}')}"
