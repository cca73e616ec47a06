"""Formats the blind spots and incidents of a run, from the content of ``verdict.json``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from math import ceil
from typing import Any, NamedTuple

from runner.judge.findings.share import names
from runner.records.blind_spots import ALWAYS
from runner.reports.formatting import clean, count
from runner.reports.standard_checks import not_checked_lines, waiver_lines

Entry = Mapping[str, Any]

MAX_INCIDENTS = 3
MAX_STEPS = 3
NOUNS = {
    "crash": "a node crash",
    "silence": "a silent node",
    "halt": "a halt",
    "refused_writes": "refused writes",
    "stuck_node": "a stuck node",
    "fork": "a fork",
    "conflict": "conflicting finality",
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


def incident_label(verdict: Entry) -> str:
    """Return what to call a run's incidents. In a violated run they are failures, not warnings."""
    return "incident" if verdict.get("verdict") == "violated" else "warning"


def incident_lines(verdict: Entry) -> list[str]:
    """Describe the first crashes and conflicts of a run, and count the others."""
    texts, quoted = [], list(verdict.get("reasons", ()))
    for incident in verdict.get("incidents", ()):
        line = incident.get("log_line", "")
        # Append the node's log line, unless a reason or an earlier incident already quotes it.
        is_unquoted = line and not any(line in text for text in quoted)
        text = f"{incident['text']}: {line}" if is_unquoted else incident["text"]
        texts.append(clean(f"{text} (waived)" if incident.get("waived") else text))
        quoted.append(line)
    omitted_count = len(texts) - MAX_INCIDENTS
    if omitted_count <= 0:
        return texts
    only_crashes = all(omitted["kind"] == "crash" for omitted in verdict["incidents"][MAX_INCIDENTS:])
    rest = (
        f"{count(omitted_count, 'more node')} crashed"
        if only_crashes
        else count(omitted_count, "more incident")
    )
    return [*texts[:MAX_INCIDENTS], f"{rest} (verdict.json)"]


def sections(verdict: Entry, *, max_remedies: int | None = None) -> list[Section]:
    """Return the statements about what a run would have caught, did not check, and has waived.

    The blind spots beyond ``max_remedies`` are only named.
    """
    left_out = not_checked_lines(verdict.get("not_checked", ()))
    waived = Section("waived", waiver_lines(verdict.get("waivers", ())), "; ")
    reason = _NOT_ANALYSED.get(verdict.get("blind_spot_analysis", ""))
    spots = verdict.get("blind_spots", ())
    missed = not_checked(spots)
    if max_remedies is not None and len(missed) > max_remedies + 1:
        missed = missed[:max_remedies]
        rest = [phrase for phrase, _ in _phrases(spots) if not any(phrase in text for text in missed)]
        nouns = [noun for noun in NOUNS.values() if any(phrase.startswith(noun) for phrase in rest)]
        missed.append(f"{', '.join(nouns)} (see report.html)")
    result = [
        Section("would have caught", _claims(verdict.get("would_have_caught", ())), "; "),
        Section("not checked", left_out + missed, "; "),
        Section("blind spots", [reason] if reason else [], ", "),
        waived,
    ]
    return [section for section in result if section.items]


def _claims(entries: Sequence[Entry]) -> list[str]:
    """Describe the caught defects, as in ``a halt or a fork of 5 s or more after split``.

    A defect gets the longest of its limits. Defects with the same limit and periods share an item.
    """
    nouns_by_limits: dict[str, list[str]] = {}
    for defect in dict.fromkeys(entry["defect"] for entry in entries):
        own = [entry for entry in entries if entry["defect"] == defect]
        min_s = ceil(max(entry.get("min_s", 0) for entry in own))
        limits = f"{f'of {min_s} s or more' if min_s else ''} {_format_periods([e['period'] for e in own])}"
        nouns_by_limits.setdefault(limits.strip(), []).append(NOUNS.get(defect, defect))
    return [
        clean(f"{' or '.join(filter(None, [', '.join(nouns[:-1]), nouns[-1]]))} {limits}".strip())
        for limits, nouns in sorted(nouns_by_limits.items(), key=lambda item: bool(item[0]))
    ]


def not_checked(spots: Iterable[Entry]) -> list[str]:
    """Describe blind spots with their remedies. Defects with the same remedy share an item."""
    by_remedy: dict[str, list[str]] = {}
    for phrase, remedy in _phrases(spots):
        by_remedy.setdefault(remedy, []).append(phrase)
    # Put bare nouns last: a final qualifier such as "after crash" would seem to apply to all defects.
    for phrases in by_remedy.values():
        phrases.sort(key=lambda phrase: phrase in NOUNS.values())
    return [clean(f"{', '.join(phrases)} ({remedy})") for remedy, phrases in by_remedy.items()]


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
    """Format periods: ``during or after split or skew, after crash``."""
    phases_by_step: dict[str, set[str]] = {}
    for phase, _, step in (period.partition(" ") for period in periods):
        phases_by_step.setdefault(step, set()).add(phase)
    # A period without a step is the whole run, which needs no qualifier.
    if "" in phases_by_step:
        return ""
    steps_by_phases: dict[str, list[str]] = {}
    for step, step_phases in phases_by_step.items():
        phases_text = " or ".join(sorted(step_phases, reverse=True))  # "during" before "after"
        steps_by_phases.setdefault(phases_text, []).append(step)
    return ", ".join(f"{phase} {_join_with_or(step_names)}" for phase, step_names in steps_by_phases.items())


def _join_with_or(steps: Sequence[str]) -> str:
    """Join step names with "or". Those beyond ``MAX_STEPS`` are only counted."""
    more = len(steps) - MAX_STEPS
    return " or ".join([*steps[:MAX_STEPS], *([count(more, "more step")] if more > 0 else [])])
