"""Finds the narrowest waivers for a failure of the previous version, which the candidate may share.

Each proposal is tried on the journals of both versions, so a printed waiver is known to cover the failure.
It names a group, and never a node: a repeat draws other targets.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from typing import Any

from faults.agent.protocol.excerpt import CUT, END
from runner.campaigns.gate.candidate.regressions import failures_of
from runner.campaigns.model import Gate, Result
from runner.campaigns.trials import rejudging
from runner.campaigns.trials.history import History
from runner.campaigns.trials.never_rule import stored_scenario
from runner.campaigns.trials.previous_failures import steps_on_previous
from runner.campaigns.trials.trial_records import TRIALS
from runner.input_files import read_bytes
from runner.records.checks import STANDARD
from runner.records.run_directory import RunDirectory
from runner.records.verdict import FaultVerdict, Interval, Verdict
from runner.redaction.placeholders import PLACEHOLDER
from runner.scenario.model import Scenario

REASON = "the previous version fails in the same way"
OWN_REASON = "the previous version fails before the upgrade"
MAX_WAIVERS = 8
MIN_LINE, MAX_LINE = 12, 80
_VARYING = re.compile(rf"\S*[\d$…{CUT}{END}]\S*|\[[^\]]*\]")
Entry = dict[str, Any]
"""A waiver as a network file has it."""


@dataclass(frozen=True)
class _Failure:
    """A standard check that failed after a step."""

    check: str
    step: str
    fact: str = ""
    nodes: tuple[str, ...] = field(default=(), compare=False)
    line: str = field(default="", compare=False)
    possible_steps: tuple[str, ...] = field(default=(), compare=False)
    """The steps that may have caused it, if that is not known to be ``step``."""


@dataclass(frozen=True)
class _Run:
    folder: Path
    scenario: bytes

    def failures(self, waivers: Sequence[Entry]) -> list[_Failure]:
        return list(_failures(rejudging.preview(self.folder, self.scenario, waivers)))


def shared_waivers(gate: Gate, history: History) -> list[Entry]:
    """Return the waivers for the failures that the previous version has shown too, or alone."""
    if history.folder is None:
        return []
    failures = failures_of(gate, [*history.results, *history.interrupted], history.on_previous)
    # A longer deadline keeps the check that a waiver would remove.
    pairs = [(one.failure, one.shared) for one in failures if one.shared and not one.meets_deadline]
    waivers: list[Entry] = []
    for failure, repeat in pairs:
        with suppress(*rejudging.UNREADABLE):
            waivers += _further_waivers(_run(history, failure), _run(history, repeat), waivers)
    return waivers


def _run(history: History, result: Result) -> _Run:
    assert history.folder is not None
    folder = history.folder / TRIALS / result.run
    amended = next(entry.scenario for entry in history.entries.values() if entry.result.run == result.run)
    return _Run(folder, amended or read_bytes(RunDirectory(folder).scenario))


def _further_waivers(trial: _Run, repeat: _Run, earlier: Sequence[Entry]) -> list[Entry]:
    """Waive one failure at a time, because a verdict may name the next only once that one is gone."""
    waivers, scenario = list(earlier), stored_scenario(trial.scenario)
    while len(waivers) < len(earlier) + MAX_WAIVERS:
        on_previous = [*repeat.failures([]), *repeat.failures(waivers)]
        if not (shared := next((one for one in trial.failures(waivers) if one in on_previous), None)):
            break
        proposals = _before_upgrade(shared, scenario) if trial == repeat else _proposals(shared, scenario)
        covering = (one for one in proposals if shared not in trial.failures([*waivers, one]))
        if not (waiver := next(covering, None)):
            break
        waivers.append(waiver)
    return waivers[len(earlier) :]


def _failures(verdict: Verdict) -> Iterator[_Failure]:
    faults = sorted(
        (one.started_s, _end_of(fault, one), fault.name.partition(".")[0])
        for fault in verdict.faults
        for one in fault.intervals
        if one.started_s is not None
    )

    def step_at(t: float | None) -> str:
        return next((step for start, _, step in reversed(faults) if t is None or start <= t), "")

    for result in (one for one in verdict.expectations if one.standard and one.verdict == "violated"):
        step = step_at(result.failed_s) if result.of in ("", "faults") else result.of.partition(".")[0]
        for cause in (one for one in result.causes if one.condition in STANDARD):
            steps = [*(name.partition(".")[0] for name in result.shared_with), step]
            if cause.condition in ("nothing_lost", "nothing_twice"):  # these show only in the final read-back
                writes = (one.acknowledged_s for load in verdict.workload.values() for one in load.anomalies)
                first_s = min(writes, default=inf)
                step, steps = "", [name for _, end, name in faults if end >= first_s] or [step_at(None)]
            possible = tuple(dict.fromkeys(filter(None, steps)))
            yield _Failure(cause.condition, step, cause.fact, cause.nodes, cause.output, possible)
    for stop in (one for one in verdict.stops if one.overdue):
        yield _Failure("graceful_stop", step_at(stop.at_s), nodes=(stop.node,))


def _end_of(fault: FaultVerdict, interval: Interval) -> float:
    """A lasting upgrade harms nothing once it is installed, and a waiver for it would cover every trial."""
    end = interval.effective_s if fault.kind == "upgrade" and fault.permanent else interval.ended_s
    return inf if end is None else end


def _proposals(failure: _Failure, scenario: Scenario) -> Iterator[Entry]:
    """Yield the waivers that may cover a failure, the narrowest first."""
    scopes = STANDARD[failure.check].waivable_by
    groups = [group.name for group in scenario.network.groups if set(group.members) & set(failure.nodes)]
    nodes = {"nodes": groups} if "nodes" in scopes and 0 < len(groups) < len(scenario.network.groups) else {}
    fact = {"fact": failure.fact} if "fact" in scopes and failure.fact else {}

    def waiver(check: str = failure.check, /, **scope: Any) -> Entry:
        return {"check": check, **scope, "reason": REASON}

    if failure.check == "no_crash" and (text := _constant_part(failure.line, scenario)):
        yield waiver(line=text)
    all_steps = [step.name for step in scenario.timeline]
    # Damage without a date may be from before the upgrade, which the trial's repeat will show.
    likely = [failure.step] if failure.step else steps_on_previous(scenario)
    for steps in (likely, failure.possible_steps, all_steps):
        if steps and set(steps) <= set(all_steps):
            yield waiver(**fact, steps=list(steps), **nodes)
    if failure.check == "no_crash":  # in the final stop, which belongs to no step
        yield waiver("graceful_stop", **nodes)
    yield waiver(**fact, **nodes)


def _before_upgrade(failure: _Failure, scenario: Scenario) -> Iterator[Entry]:
    """Yield the waivers that leave the check in force for the candidate, which has not shown the failure."""
    steps = steps_on_previous(scenario)
    narrow = (one for one in _proposals(failure, scenario) if set(one.get("steps", [""])) <= set(steps))
    for waiver in (*narrow, {"check": failure.check, "steps": steps}):
        yield waiver | {"reason": OWN_REASON}


def _constant_part(line: str, scenario: Scenario) -> str:
    """Return the longest part of a log line that has no number, node name or secret."""
    for node in (node for group in scenario.network.groups for node in group.members):
        line = line.replace(node, "0")
    parts = (part.strip() for part in _VARYING.split(PLACEHOLDER.sub("0", line)))
    longest = max((part for part in parts if part.isprintable()), key=len, default="")
    return longest[:MAX_LINE].strip() if len(longest) >= MIN_LINE else ""
