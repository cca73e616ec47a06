"""The blind spots of a gate's trials, and the ``covers`` rule that forbids some of them. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import asdict
from typing import Any

from runner.campaigns.gate.rules import Rule
from runner.campaigns.gate.tally import Tally, short_list
from runner.campaigns.model import Result
from runner.judge.blind_spots.remedies import for_unobserved
from runner.judge.excuses.host_stalls import REMEDY
from runner.records.blind_spots import ALWAYS, INCLUDED
from runner.reports.blind_spots import not_checked
from runner.reports.digest.wording import NOUNS
from runner.reports.formatting import count


def _held_with_faults(results: Iterable[Result]) -> list[Result]:
    """Return the held trials that had faults. Only those have blind spots that matter."""
    return [result for result in results if result.held and not result.trial.undisturbed]


def covers(defect: str, tallies: Sequence[Tally], results: Sequence[Result]) -> Rule:
    """Evaluate the gate rule ``covers``: every held trial must have been able to catch a defect.

    The rule has a gap in its evidence if a held trial was not analysed, or if a series has no held trial.
    """
    rule = Rule(f"covers {defect}")
    held_results = _held_with_faults(results)
    defects = (defect, INCLUDED.get(defect))
    covering = [result for result in held_results if defect in result.covered]
    lacking = [result for result in held_results if defect not in result.covered]
    # With the defect, a stalled trial would not have held. But only another one shows that it violates.
    stalled = [
        result
        for result in lacking
        if {spot.cause for spot in result.blind_spots or () if spot.defect in defects} - {"unobserved"}
        == {"stalled"}
    ]
    lacking = [result for result in lacking if result not in stalled]
    decided = {result.trial.series for result in (*covering, *lacking)}
    rule.gaps += [
        f"{name}: the host stalled in every held trial ({REMEDY})"
        for name in dict.fromkeys(result.trial.series for result in stalled)
        if name not in decided
    ]
    spots = [spot for spot in blind_spots(lacking) if spot["defect"] in defects]
    for name in dict.fromkeys(result.trial.series for result in lacking if result.blind_spots is not None):
        missed = not_checked([spot for spot in spots if spot["scenario"] == name])
        unseen = f"{name} cannot show {NOUNS[defect]} ({for_unobserved(defect)})"
        rule.failures += [f"{name} would miss {text}" for text in missed] or [unseen]
    if unanalysed := [str(result.trial) for result in lacking if result.blind_spots is None]:
        rule.gaps.append(f"the blind spots of {short_list(unanalysed)} were not analysed")
    series_with_held_trial = {result.trial.series for result in held_results}
    rule.gaps += [
        f"{tally.series.name}: no trial held"
        for tally in tallies
        if tally.series.name not in series_with_held_trial
    ]
    if covering:
        rule.support.append(f"would have been caught in {count(len(covering), 'held trial')}")
    return rule


def blind_spots(results: Iterable[Result]) -> list[dict[str, Any]]:
    """Return each scenario's blind spots as plain data, merged over its held trials.

    Redundant ones are left out. For example, if a scenario would miss a defect always and at every node, its
    blind spot for that defect during one step adds nothing.
    """
    merged = _merged_blind_spots(results)
    always_blind = {
        (series, defect)
        for (series, defect, period), spot in merged.items()
        if period == ALWAYS and not spot["nodes"]  # an empty list means all nodes
    }
    return [
        spot
        for (series, defect, period), spot in merged.items()
        if period == ALWAYS or (series, defect) not in always_blind
    ]


def _merged_blind_spots(results: Iterable[Result]) -> dict[tuple[str, str, str], dict[str, Any]]:
    """Return one entry per (series, defect, period), with the nodes of its blind spots in all held trials."""
    merged: dict[tuple[str, str, str], dict[str, Any]] = {}
    for result in _held_with_faults(results):
        for spot in (spot for spot in result.blind_spots or () if spot.cause != "stalled"):
            entry = {"scenario": result.trial.series, **asdict(spot), "nodes": list(spot.nodes)}
            merged_entry = merged.setdefault((result.trial.series, spot.defect, spot.period), entry)
            # Take the union of the nodes. An empty list means all nodes, so it absorbs any other list.
            if merged_entry["nodes"] and spot.nodes:
                merged_entry["nodes"] = sorted({*merged_entry["nodes"], *spot.nodes})
            else:
                merged_entry["nodes"] = []
    return merged


def to_json(results: Sequence[Result]) -> dict[str, Any]:
    """Return the fields of ``gate.json`` that show what the trials' verdicts may have missed.

    ``not_analysed`` names the series with a held trial whose blind spots are unknown. ``incidents`` are the
    crashes, finality conflicts and container failures in the trials that were not violated.
    """
    return {
        "blind_spots": blind_spots(results),
        "not_analysed": [
            *dict.fromkeys(
                result.trial.series
                for result in _held_with_faults(results)
                if result.blind_spots is None and not result.has_standard_checks
            )
        ],
        "incidents": [
            {"trial": str(result.trial), **asdict(incident), "nodes": list(incident.nodes)}
            for result in results
            if result.outcome != "violated"
            for incident in result.incidents
        ],
    }
