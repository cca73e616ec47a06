"""Turns the comparisons of single trials into those of the gate."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from runner.campaigns.gate.comparison.changes import KINDS, Finding, pool_changes
from runner.campaigns.gate.comparison.figures import Reading, pool_figures
from runner.records.comparison import (
    ANSWER,
    ERROR_LINE,
    MEASURES,
    METRIC,
    Change,
    Comparison,
    Design,
    TrialComparison,
)
from runner.records.events.calls import OLD_BLOCKS

Trials = Sequence[tuple[str, TrialComparison]]
"""The name of each trial's run folder, with its comparison."""
REQUIRED_ATTEMPTS = 2
"""The trials that may try a comparison without which there is no launch."""
_TITLES = {ANSWER: "read calls", ERROR_LINE: "error lines", METRIC: "metrics"}
_ORDER = {name: position for position, name in enumerate([*MEASURES, *KINDS])}


def pool(trials: Trials) -> list[Comparison]:
    """Return every comparison that these trials allow, and those that they do not, by measure."""
    counts = Counter[Design](trial.design for _, trial in trials)
    readings: dict[tuple[str, str], list[Reading]] = {}
    for run, trial in trials:
        for figure in trial.figures:
            readings.setdefault((figure.measure, figure.of), []).append(Reading(run, trial.design, figure))
    pooled = [*(pool_figures(own, counts) for own in readings.values()), *_changes(trials, counts)]
    pooled += _without_finding(trials, {(one.measure, one.of) for one in pooled})
    return sorted(pooled, key=lambda one: _ORDER[one.measure])


def _changes(trials: Trials, counts: Counter[Design]) -> Iterator[Comparison]:
    found: dict[tuple[str, str], dict[str, list[Change]]] = {}
    for run, trial in trials:
        for change in trial.changes:
            found.setdefault((change.measure, change.of), {}).setdefault(run, []).append(change)
    blind = {(run, one.measure, one.of) for run, trial in trials for one in trial.examined if one.problem}
    for (measure, of), by_run in found.items():
        findings = [
            Finding(run, trial.design, by_run.get(run, ()))
            for run, trial in trials
            if run in by_run or blind.isdisjoint([(run, measure, of), (run, measure, "")])
        ]
        yield from pool_changes(measure, of, findings, counts)


def _without_finding(trials: Trials, known: set[tuple[str, str]]) -> Iterator[Comparison]:
    """Yield how much was examined for changes, and what no trial could compare."""
    examined = [(run, one) for run, trial in trials for one in trial.examined]
    for measure, kind in KINDS.items():
        totals = Counter[str]()
        for run, one in examined:
            if one.measure == measure and not one.problem:
                totals[run] += one.count
                known |= {(measure, one.of), (measure, "")}
        if totals:
            text = "compared" if measure == ERROR_LINE else f"{max(totals.values())} compared"
            heights = max((one.count for _, one in examined if one.measure == OLD_BLOCKS), default=0)
            text += f", and {heights:,} old blocks" * (measure == ANSWER and heights > 0)
            yield Comparison(kind, measure, "", "same", _TITLES[measure], text, trials=tuple(totals))
    for _, one in examined:
        if one.problem and (one.measure, one.of) not in known:
            known.add((one.measure, one.of))
            if measured := MEASURES.get(one.measure):
                kind, title = measured.kind, measured.title
            else:
                kind, title = KINDS[one.measure], one.of or _TITLES[one.measure]
            gap = Comparison(kind, one.measure, one.of, "not compared", title, one.problem)
            if one.is_required:
                runs = tuple(run for run, own in examined if (own.measure, own.of) == (one.measure, one.of))
                repeat: Design | None = "periods" if len(runs) < REQUIRED_ATTEMPTS else None
                gap = replace(gap, status="suspected", trials=runs, repeat=repeat)
            yield gap
