"""The items that say what a gate did with its ``--budget``."""

from __future__ import annotations

from collections.abc import Iterator

from runner.reports.digest.model import Item, Mark, Record
from runner.reports.formatting import count

RULE = "extra trials"


def has_extra_trials(gate: Record) -> bool:
    """Return whether a budget added anything to a gate."""
    return "search" in gate or any(
        one.get("extra") and not one.get("repeat") for one in (*gate["trials"], *gate.get("interrupted", ()))
    )


def budget_items(gate: Record) -> Iterator[Item]:
    """Count the extra trials, and say what the search tried and what it did not."""
    if not has_extra_trials(gate):
        return
    verdicts = [one["verdict"] for one in gate["trials"] if one.get("extra")]
    counts = {verdict: verdicts.count(verdict) for verdict in ("held", "violated", "inconclusive")}
    counts["cut off"] = sum(bool(one.get("extra")) for one in gate.get("interrupted", ()))
    outcomes = ", ".join(f"{number} {outcome}" for outcome, number in counts.items() if number)
    yield Item(Mark.NOTE, f"extra trials: {outcomes or 'none'}")
    if search := gate.get("search"):
        yield from _search_items(search)
    else:
        reason = "it was not reached" if "candidate" in gate else "the gate file lacks 'candidate: true'"
        yield Item(Mark.SKIPPED, f"no fault search: {reason}")


def _search_items(search: Record) -> Iterator[Item]:
    text = f"the search tried {count(search['schedules'], 'schedule')}"
    if verified := [f"{kind} {number}" for kind, number in sorted(search["verified"].items()) if number]:
        text += f" and {search['orderings']['tried']} of {search['orderings']['possible']} orderings"
        text += f" of two faults; verified faults: {', '.join(verified)}"
    yield Item(Mark.NOTE, text)
    unverified = [kind for kind, number in search["verified"].items() if not number]
    if untried := sorted({*search["never_ran"], *unverified}):
        yield Item(Mark.SKIPPED, f"the search never verified: {', '.join(untried)}")
    if search["skipped"]:
        yield Item(Mark.SKIPPED, f"the search left out {'; '.join(search['skipped'])}")
