"""Formats the blind spots and incidents of a run, from the content of ``verdict.json``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from runner.predicates.share import names
from runner.records.blind_spots import ALWAYS
from runner.reports.formatting import clean, count

Entry = Mapping[str, Any]

MAX_INCIDENTS = 3
MAX_STEPS = 3
NOUNS = {
    "crash": "a node crash",
    "silence": "a silent node",
    "halt": "a halt",
    "stuck_node": "a stuck node",
    "fork": "a fork",
    "rollback": "a rollback",
    "lost_connections": "lost connections",
    "lost_write": "a lost write",
}
_NOT_ANALYSED = {
    "skipped": "not analysed, because the run is large; use 'seatrial judge RUN --blind-spots'",
    "failed": "not analysed, because of an internal error; please report it with the journal",
}


class Section(NamedTuple):
    """A labelled list, and the text between its items on one line."""

    label: str
    items: list[str]
    separator: str


def incident_lines(verdict: Entry) -> list[str]:
    """Describe the first crashes and conflicts of a run, and count the others."""
    texts, quoted = [], list(verdict.get("reasons", ()))
    for incident in verdict.get("incidents", ()):
        line = incident.get("log_line", "")
        is_new = line and not any(line in text for text in quoted)
        texts.append(clean(f"{incident['text']}: {line}" if is_new else incident["text"]))
        quoted.append(line)
    more = len(texts) - MAX_INCIDENTS
    if more <= 0:
        return texts
    only_crashes = all(one["kind"] == "crash" for one in verdict["incidents"][MAX_INCIDENTS:])
    rest = f"{count(more, 'more node')} crashed" if only_crashes else count(more, "more incident")
    return [*texts[:MAX_INCIDENTS], f"{rest} (verdict.json)"]


def sections(verdict: Entry) -> list[Section]:
    """Return the statements about what a held run would have caught, and what it did not check."""
    if why := _NOT_ANALYSED.get(verdict.get("blind_spot_analysis", "")):
        return [Section("blind spots", [why], ", ")]
    caught = [phrase for phrase, _ in _phrases(verdict.get("would_have_caught", ()))]
    result = [
        Section("would have caught", caught, "; " if any("," in phrase for phrase in caught) else ", "),
        Section("not checked", not_checked(verdict.get("blind_spots", ())), "; "),
    ]
    return [section for section in result if section.items]


def not_checked(spots: Iterable[Entry]) -> list[str]:
    """Describe blind spots with their remedies. Defects with the same remedy share an item."""
    by_remedy: dict[str, list[str]] = {}
    for phrase, remedy in _phrases(spots):
        by_remedy.setdefault(remedy, []).append(phrase)
    for phrases in by_remedy.values():  # A qualifier at the end would seem to apply to all defects.
        phrases.sort(key=lambda phrase: phrase in NOUNS.values())
    return [clean(f"{', '.join(phrases)} ({remedy})") for remedy, phrases in by_remedy.items()]


def _phrases(entries: Iterable[Entry]) -> list[tuple[str, str]]:
    """Return a phrase such as ``a halt after crash`` and the remedy for each defect, whole runs first."""
    by_defect: dict[str, list[Entry]] = {}
    for entry in sorted(entries, key=lambda e: (e.get("cause") == "unobserved", e["period"] != ALWAYS)):
        by_defect.setdefault(entry["defect"], []).append(entry)
    phrases = []
    for defect, defect_spots in by_defect.items():
        nodes = (
            [*dict.fromkeys(n for e in defect_spots for n in e["nodes"])]
            if all(e.get("nodes") for e in defect_spots)
            else []
        )
        where = f"at {names(nodes, 3)}" if nodes else ""
        parts = NOUNS.get(defect, defect), where, _when([entry["period"] for entry in defect_spots])
        phrases.append((clean(" ".join(filter(None, parts))), defect_spots[0].get("remedy", "")))
    return phrases


def _when(periods: Sequence[str]) -> str:
    """Format periods: ``during or after split or skew, after crash``."""
    phases: dict[str, set[str]] = {}
    for phase, _, step in (period.partition(" ") for period in periods):
        phases.setdefault(step, set()).add(phase)
    if "" in phases:
        return ""
    steps: dict[str, list[str]] = {}
    for step, step_phases in phases.items():
        steps.setdefault(" or ".join(sorted(step_phases, reverse=True)), []).append(step)
    return ", ".join(f"{phase} {_alternatives(step_phases)}" for phase, step_phases in steps.items())


def _alternatives(steps: Sequence[str]) -> str:
    more = len(steps) - MAX_STEPS
    return " or ".join([*steps[:MAX_STEPS], *([count(more, "more step")] if more > 0 else [])])
