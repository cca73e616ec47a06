"""Compares the two versions of one trial."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

from runner.judge.comparison.answers import answer_changes
from runner.judge.comparison.costs import costs
from runner.judge.comparison.error_lines import error_line_changes
from runner.judge.comparison.metrics import metric_changes
from runner.judge.comparison.pace import pace
from runner.judge.comparison.peaks import peaks
from runner.judge.comparison.peers import lost_peers
from runner.judge.comparison.periods import Period, periods_of
from runner.judge.comparison.readings import Readings
from runner.judge.comparison.releases import release_names
from runner.judge.comparison.service import service
from runner.judge.comparison.sides import Outcome, Pair, Side, whole_network
from runner.judge.comparison.trial import ComparedTrial
from runner.judge.excuses.host_stalls import HostStalls
from runner.records.comparison import Change, Design, Examined, Figure, TrialComparison
from runner.records.events import calls, comparisons, log_kinds
from runner.records.events.union import EVENTS
from runner.scenario.model import Scenario
from runner.scenario.standard.conditions import has_peers
from runner.state.index import JournalIndex
from runner.state.occurrences import Event

_MODULES = {module.__name__ for module in (comparisons, calls, log_kinds)}
KINDS = ["programs", *(kind for kind, declared in EVENTS.items() if declared.__module__ in _MODULES)]
TIMED = frozenset(
    ["block_time", "finality_lag", "latency", "tail_latency", "failed_writes", "restart_time", "log"]
)
"""The measures that a busy host makes worse. Nodes log warnings when they are slow."""
STALLED = 0.05
"""The further fraction of a period that the host may take from the nodes, before that raises a doubt."""
SLOWER_POLLS = 1.5


def compare(scenario: Scenario, index: JournalIndex, journal: Iterable[Event]) -> TrialComparison | None:
    """Return the comparison, or None unless both versions ran in undisturbed periods."""
    has_baseline = any(event["baseline"] for event in index.overloads)
    if not (has_baseline or any(step.measure for step in scenario.timeline)):
        return None
    events: dict[str, list[Any]] = {kind: [] for kind in KINDS}

    def collected() -> Iterator[Event]:
        for event in journal:
            if event["event"] in events:
                events[event["event"]].append(event)
            yield event

    if has_baseline:
        return _compare_peaks(scenario, index, [one for one in journal if one["event"] == "programs"])
    readings = Readings(scenario, index, collected())
    periods = periods_of(events["period"], index)
    if not (design := _design(periods, scenario, index)):
        return None
    trial = ComparedTrial(scenario, index, design, periods, events)
    if design == "periods" and periods[0].candidate:
        early = Examined("block_time", problem="the halt came before any period; schedule it later")
        return TrialComparison(design, *release_names(trial, events["programs"]), examined=(early,))
    outcomes = list(_measure(trial, readings))
    changes: list[Change] = []
    for part in (answer_changes, error_line_changes, metric_changes):
        found, examined = part(trial)
        changes += found
        outcomes += examined
    return TrialComparison(
        design,
        *release_names(trial, events["programs"]),
        figures=tuple(one for one in outcomes if isinstance(one, Figure)),
        changes=tuple(changes),
        examined=tuple(one for one in outcomes if isinstance(one, Examined)),
    )


def _compare_peaks(scenario: Scenario, index: JournalIndex, programs: list[Any]) -> TrialComparison | None:
    """Return the comparison, or None unless every overload ran, and only the baselines before the upgrade."""
    periods = periods_of(index.overloads, index)
    is_complete = {one.step for one in periods} == {
        one.name for one in scenario.timeline if one.fault.overload()
    }
    versions = zip(index.overloads, periods, strict=True)
    if not is_complete or any(event["baseline"] == bool(period.candidate) for event, period in versions):
        return None
    design, outcomes = index.overloads[0]["raises"], list(peaks(index.overloads, HostStalls.of(index)))
    return TrialComparison(
        design,
        *release_names(ComparedTrial(scenario, index, design, periods, {}), programs),
        figures=tuple(one for one in outcomes if isinstance(one, Figure)),
        examined=tuple(one for one in outcomes if isinstance(one, Examined)),
    )


def _design(periods: list[Period], scenario: Scenario, index: JournalIndex) -> Design | None:
    groups = {group.name for group in scenario.network.groups if group.versions and not group.waits}
    versioned = {node.name for node in index.nodes if node.group in groups}
    first = next((period for period in periods if period.candidate), None)
    if first and first.previous & versioned:
        return "halves"
    has_halt = any(getattr(step.fault, "upon", None) for step in scenario.timeline)
    return "periods" if first and (has_halt or not periods[0].candidate) else None


def _measure(trial: ComparedTrial, readings: Readings) -> Iterator[Outcome]:
    network = whole_network(trial)
    outcomes = [*service(trial, readings, network), *costs(trial, readings)]
    if trial.design == "halves":
        yield from outcomes
        return
    outcomes += pace(trial, readings, network)
    if has_peers(trial.scenario.network) and network.previous.periods[0].step:
        outcomes.append(lost_peers(trial, readings, network))
    elif has_peers(trial.scenario.network):
        outcomes.append(Examined("lost_peers", problem="no node is cut off before a planned halt"))
    doubt = _host_load(trial.index, readings, network)
    for one in outcomes:
        yield replace(one, doubt=doubt) if isinstance(one, Figure) and one.measure in TIMED else one


def _host_load(index: JournalIndex, readings: Readings, network: Pair) -> str:
    """Return a doubt if the host may have been busier in the candidate's period."""

    def stalled(side: Side) -> float:
        ((start, end),) = side.spans
        return sum(one["lost_s"] for one in index.stalls if start < one["to"] <= end) / (end - start)

    before, after = network.previous, network.candidate
    is_stalled = stalled(after) > stalled(before) + STALLED
    is_slower = readings.poll_s(after) > SLOWER_POLLS * readings.poll_s(before)
    return "the host may have been busier in the candidate's period" if is_stalled or is_slower else ""
