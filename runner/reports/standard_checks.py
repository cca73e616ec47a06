"""Words for what the standard checks left out, and for the damage that format 1 does not refuse."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from runner.records.blind_spots import Incident
from runner.reports.formatting import clean

Entry = Mapping[str, Any]

_DAMAGE = {
    "crash": "a crash",
    "conflict": "conflicting finality",
    "rollback": "a rollback",
    "lost_write": "a lost write",
    "duplicate_write": "a duplicate write",
    "stale_read": "a stale read",
    "not_linearizable": "a history that is not linearizable",
    "unrecovered": "a network that had not recovered",
}


def damage_headline(verdict: Entry) -> str:
    """Name the damage that a held run recorded; empty if there is none."""
    incidents = (
        Incident(one["kind"], one["at_s"], (), "", waived=one.get("waived", False))
        for one in verdict.get("incidents", ())
    )
    nouns = dict.fromkeys(_DAMAGE.get(one.kind, one.kind) for one in incidents if one.is_damage)
    if verdict.get("verdict") != "held" or not nouns:
        return ""
    return f"with unchecked damage: {', '.join(nouns)}; 'seatrial: 2' would refuse this run"


def not_checked_lines(entries: Iterable[Entry]) -> list[str]:
    """Describe the checks that did not apply, with one item for each reason."""
    by_reason: dict[str, dict[str, None]] = {}
    for entry in entries:
        by_reason.setdefault(entry["reason"], {})[entry["check"]] = None
    return [clean(f"{', '.join(checks)} ({reason})") for reason, checks in by_reason.items()]


def waiver_lines(entries: Iterable[Entry]) -> list[str]:
    """Describe waivers, with one item for those that differ only in their checks."""
    by_rest: dict[str, dict[str, None]] = {}
    for entry in entries:
        scope = "".join(
            f" {word} {', '.join(entry[key])}"
            for key, word in (("nodes", "at"), ("steps", "in"))
            if entry[key]
        )
        check = f"{entry['check']} of {entry['fact']}" if entry["fact"] else entry["check"]
        by_rest.setdefault(f"{scope} ({entry['source']}: {entry['reason']})", {})[check] = None
    return [clean(", ".join(checks) + rest) for rest, checks in by_rest.items()]
