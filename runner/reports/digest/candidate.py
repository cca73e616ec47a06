"""The items that say which version met which faults, and whether a failure is new."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import ceil

from runner.records.comparison import ROLLBACK
from runner.reports.digest.comparisons import failed_rollbacks
from runner.reports.digest.model import Item, Mark, Record
from runner.reports.formatting import count

_BEYOND_THE_GATE = ("Byzantine nodes", "full or failing disks")
_NOVELTY = {
    "new": "the failure is new",
    "same": "the failure is not new",
    "different": "the failure may be new, as the previous version failed in another way or at another step",
    "intermittent": "the failure comes and goes, so it may not be new",
    "unknown": "whether the failure is new is unknown",
}


def _previous(candidate: Record) -> str:
    return f"version {candidate['previous']}" if candidate["previous"] else "the previous version"


def regression_items(gate: Record) -> Iterator[Item]:
    """Say how often each version failed in the failed scenarios."""
    candidate = gate["candidate"]
    for one in gate.get("regressions", ()):
        text = f"{one['scenario']}: {_NOVELTY[one['failure']]}"
        if candidate["at_halt"]:
            text += f", because {_previous(candidate)} stops at the halt"
        elif previous := one.get("previous"):
            own = (
                f"the candidate failed {one['candidate']['failed']} of {count(one['candidate']['of'], 'run')}"
            )
            other = f"{previous['failed']} of {previous['of']}" if previous["of"] else "has no comparable run"
            text += f": {own}, and {_previous(candidate)} {other}"
        yield Item(Mark.NOTE, text)


def deadline_items(gate: Record) -> Iterator[Item]:
    """Give the line for a deadline that the previous version misses too, with one that it has met."""
    if rows := gate.get("deadlines"):
        row = max(rows, key=lambda one: one["met_s"])
        text = (
            f"{_previous(gate['candidate'])} misses or barely meets the deadline of "
            f"{row['missed_s']:g} s in {row['scenario']}, but meets {row['met_s']} s: "
            f"its slowest recovery took {row['recovered_s']:.1f} s; if that is acceptable, "
            "set this in the network file, and start a new gate:"
        )
        yield Item(Mark.NOTE, text, code=[f"recovery: {row['met_s']}s"])


def skip_items(gate: Record) -> Iterator[Item]:
    """Give the line for a protocol whose members cannot return with an empty disk, if only that failed."""
    failed = [one for one in gate["trials"] if one["verdict"] == "violated"]
    is_new = any(one["failure"] == "new" for one in gate.get("regressions", ()))
    if {one["series"] for one in failed} == {"resync"} and not is_new:
        advice = "if a wiped node cannot rejoin by design, add this to the network file: skip: {resync: WHY}"
        yield Item(Mark.NOTE, advice)


def passed_items(gate: Record) -> Iterator[Item]:
    """List the scenarios that held without damage, by the versions that ran in them."""
    candidate, one_way = gate["candidate"], failed_rollbacks(gate)
    failed = {one["series"] for one in gate["trials"] if one.get("damaged") or one["run"] in one_way}
    name, previous = " and ".join(dict.fromkeys(candidate["versions"].values())), _previous(candidate)
    subjects = {
        "candidate": f"version {name}, on data from {previous}" if name else "the only version",
        "mixed": f"version {name} beside {previous}",
    }
    held = [
        one for one in gate["series"] if one["held"] and not one["violated"] and one["name"] not in failed
    ]
    for role, subject in subjects.items():
        if names := [one["name"] for one in held if one.get("role", "candidate") == role]:
            yield Item(Mark.PASSED, f"{subject}: {', '.join(names).replace('+', ', ')}")


def untried_items(gate: Record) -> Iterator[Item]:
    """List the scenarios that were left out, and for a launch what the standard gate never does."""
    by_reason: dict[str, list[str]] = {}
    for one in gate.get("left_out", ()):
        by_reason.setdefault(one["reason"], []).append(one["scenario"])
    parts = [f"{', '.join(names)} ({reason})" for reason, names in by_reason.items()]
    if (gate["gate"], gate["answer"]) == ("standard", "launch"):
        named = [one["measure"] for one in gate.get("comparisons", ())]
        named += [one["scenario"] for one in gate.get("left_out", ())]
        with_versions = ["a downgrade"] * (ROLLBACK not in named) + ["a new chain on the candidate"]
        with_versions *= bool(gate["candidate"]["versions"])
        longest_s = max((one["took_s"] for one in gate["trials"] if one["verdict"] == "held"), default=0)
        longer = f"a run of over {ceil(longest_s / 60)} min" if longest_s else "long runs"
        parts.append(", ".join((*with_versions, *_BEYOND_THE_GATE, longer)))
    if parts:
        yield Item(Mark.SKIPPED, f"never tried: {'; '.join(parts)}")


def with_outages_joined(not_checked: Sequence[Record]) -> list[Record]:
    """Join the faults that ended during an outage, without the advice to edit the gate's own steps."""
    outages = [one for one in not_checked if one["cause"] == "open_outage"]
    joint = {
        "reason": "a fault ended before the quorum was seen to resume its work",
        "scenarios": sorted({name for one in outages for name in one["scenarios"]}),
    }
    return [one for one in not_checked if one not in outages] + [{**one, **joint} for one in outages[:1]]
