"""Formats the blind spots of a run, from the content of ``verdict.json``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from math import ceil
from typing import Any

from runner.evidence.findings.share import names
from runner.records.blind_spots import ALWAYS
from runner.reports.digest.omissions import reasons_not_checked
from runner.reports.digest.wording import NOUNS, joined
from runner.reports.formatting import clean

Entry = Mapping[str, Any]

NOT_ANALYSED = {
    "skipped": "not analysed, because the run is large; use 'seatrial judge RUN --blind-spots'",
    "failed": "not analysed, because of an internal error; please report it with the journal",
}


def sections(verdict: Entry) -> dict[str, list[str]]:
    """Return what a run would have caught and what it did not check, with one statement for each defect."""
    found = {
        "would have caught": _claims(verdict.get("would_have_caught", ())),
        "not checked": not_checked(verdict.get("blind_spots", ())),
        "left out": [item.text for item in reasons_not_checked(verdict.get("not_checked", ()))],
    }
    return {label: statements for label, statements in found.items() if statements}


def _claims(entries: Sequence[Entry]) -> list[str]:
    """Describe each caught defect with the longest of its limits: ``a halt of 5 s or more after split``."""
    claims = []
    for defect in dict.fromkeys(entry["defect"] for entry in entries):
        own = [entry for entry in entries if entry["defect"] == defect]
        min_s = ceil(max(entry.get("min_s", 0) for entry in own))
        length = f" of {min_s} s or more" if min_s else ""
        periods = _format_periods([entry["period"] for entry in own])
        claims.append(clean(f"{NOUNS.get(defect, defect)}{length} {periods}".strip()))
    return claims


def not_checked(spots: Iterable[Entry]) -> list[str]:
    """Describe each defect that would have been missed, with its remedy."""
    return [clean(f"{phrase} ({remedy})") for phrase, remedy in _phrases(spots)]


def _phrases(entries: Iterable[Entry]) -> list[tuple[str, str]]:
    """Return (phrase, remedy) for each defect in a verdict's blind spots.

    A phrase names the defect, its nodes and its periods, such as ``a halt at n1 after crash``.
    """
    by_defect: dict[tuple[str, bool], list[Entry]] = {}
    # Defects that would not even show in the journal (``unobserved``) come last. Within each of these two
    # classes, those that span the whole run come first.
    ordered = sorted(entries, key=lambda spot: (spot.get("cause") == "unobserved", spot["period"] != ALWAYS))
    for entry in ordered:
        by_defect.setdefault((entry["defect"], entry.get("cause") == "stalled"), []).append(entry)
    phrases = []
    for (defect, _), defect_spots in by_defect.items():
        # Name the nodes only if every entry for this defect is limited to certain nodes.
        nodes: list[str] = []
        if all(spot.get("nodes") for spot in defect_spots):
            nodes = list(dict.fromkeys(node for spot in defect_spots for node in spot["nodes"]))
        location = f"at {names(nodes, 3)}" if nodes else ""
        noun = NOUNS.get(defect, defect)
        periods = _format_periods([spot["period"] for spot in defect_spots])
        phrase = " ".join(part for part in (noun, location, periods) if part)
        phrases.append((clean(phrase), defect_spots[0].get("remedy", "")))
    return phrases


def _format_periods(periods: Sequence[str]) -> str:
    """Format periods: ``during 'split' or 'skew', or after 'split'``. The whole run needs no words."""
    if ALWAYS in periods:
        return ""
    steps: dict[str, list[str]] = {"during": [], "after": []}
    for phase, _, step in (period.partition(" ") for period in periods):
        steps[phase].append(f"'{step}'")
    if set(steps["during"]) == set(steps["after"]):
        return f"during or after {joined(steps['after'], 'or')}"
    return ", or ".join(f"{phase} {joined(own, 'or')}" for phase, own in steps.items() if own)
