"""Judges the run of a script, and finds the properties that its verdict breaks."""

from __future__ import annotations

import re
from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from runner.judge.judge import judge
from runner.records.verdict import ExpectationVerdict, Verdict
from tests.truth.edges.journal import Recorder
from tests.truth.edges.monitor import CLOSES_S, ROUND_S, Poll
from tests.truth.edges.reference import COMMAND_S, seen_between, truth_of
from tests.truth.edges.scenarios import FAILOVER_S, scenario_of
from tests.truth.edges.scripts import BEGIN, GRADED, SAFETY, Script, worsened
from tests.truth.edges.world import BLOCK_S
from tests.truth.faults import Event
from tests.truth.properties import (
    BETWEEN_WINDOWS,
    ERROR,
    FALSE_HELD,
    FALSE_VIOLATED,
    INDECISIVE,
    RANK,
    WORSE_IS_BETTER,
    WRONG_FIGURE,
    is_error,
)


class Run(NamedTuple):
    script: Script
    journal: list[Event]
    responses: list[Poll]
    verdict: Verdict

    def truth(self, result: ExpectationVerdict) -> bool | None:
        return truth_of(self.script, result.phase, self.responses)

    def describe(self, result: ExpectationVerdict) -> str:
        return f"{self.script.topic} / {self.script.step} / {result.phase}: {result.verdict}: {result.reason}"


def simulate(script: Script) -> Run:
    scenario, plan = scenario_of(script)
    recorder = Recorder(script, scenario, plan)
    journal = recorder.journal()
    verdict = judge(scenario, journal, stages=script.topic == "halt")
    return Run(script, journal, recorder.monitors.responses, verdict)


def broken_properties(run: Run) -> Iterator[tuple[str, str]]:
    script = run.script
    for result in run.verdict.expectations:
        if broken := _wrong_verdict(run, result) or _wrong_figure(script, result):
            yield broken, run.describe(result)
    for fault in run.verdict.faults:
        if False in (fault.effective, fault.healed):
            yield FALSE_VIOLATED, f"{script.topic} / {script.step} / fault: disproved"
    if script.topic in SAFETY and _falls_between_windows(run):
        yield BETWEEN_WINDOWS, run.describe(run.verdict.expectations[0])
    if script.topic in GRADED and script.at < inf:
        worse = simulate(worsened(script))
        for mild, severe in zip(run.verdict.expectations, worse.verdict.expectations, strict=True):
            if broken := WORSE_IS_BETTER if _is_better(severe, mild) else _wrong_verdict(worse, severe):
                yield broken, f"{worse.describe(severe)} (the worse run)"


def _is_fully_observed(script: Script) -> bool:
    return script.every_s == ROUND_S and script.lag_s < 2


def _wrong_verdict(run: Run, result: ExpectationVerdict) -> str | None:
    script, truth = run.script, run.truth(result)
    if is_error(result.reason):
        return ERROR
    if result.verdict != "unknown":
        return {(False, "held"): FALSE_HELD, (True, "violated"): FALSE_VIOLATED}.get((truth, result.verdict))
    is_healthy = script.at == inf and not script.disturbance
    is_plain = is_healthy or (truth is False and script.topic in (*SAFETY, "leak"))
    return INDECISIVE if is_plain and _is_fully_observed(script) else None


def _wrong_figure(script: Script, result: ExpectationVerdict) -> str | None:
    stated = re.findall(r"polled every (\d+) s", " ".join(result.caveats))
    is_wrong = any(int(interval_s) < script.every_s - 1 for interval_s in stated)
    if script.topic == "halt" and script.at == inf and result.recovery_s:
        is_wrong |= result.recovery_s > FAILOVER_S
    return WRONG_FIGURE if is_wrong else None


def _falls_between_windows(run: Run) -> bool:
    """Return whether a failure of ``always`` inside a step's windows fails none of them."""
    script, (always, *own) = run.script, run.verdict.expectations
    if always.verdict != "violated" or script.at < BEGIN + COMMAND_S:
        return False
    seen_by = min(seen_between(script, run.responses)[1], (always.failed_s or inf) + CLOSES_S)
    failing = ("violated",) if _is_fully_observed(script) else ("violated", "unknown")
    return seen_by < script.closes - COMMAND_S and not any(one.verdict in failing for one in own)


def _is_better(severe: ExpectationVerdict, mild: ExpectationVerdict) -> bool:
    if severe.verdict == mild.verdict == "held" and severe.recovery_s is not None and mild.recovery_s:
        return severe.recovery_s < mild.recovery_s - BLOCK_S
    return RANK[severe.verdict] > RANK[mild.verdict]
