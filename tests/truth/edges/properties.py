"""Judges the run of a script, and finds the properties that its verdict breaks.

Beside the verdicts themselves, these must be true:

- A safety condition that fails ``always`` between a step's start and the end of its recovery window also
  fails ``during`` or ``after``. With slow polling, a disturbance or an unverified fault, one of them must at
  least be unknown.
- A longer lapse, a larger leak or a slower tail never gets a better verdict or recovery time. Even seeds are
  judged a second time to check this.
- A recovery or failover time includes every long lapse, and exceeds ``within`` only because of a lapse.
- No fault is disproved, and a pass states any polling interval above the resolution.
- With full observation and a verified fault, a lasting leak is never unknown. Neither is a healthy network or
  a safety defect, unless the run has a disturbance, or a back-off uses up the deadline. Only this property
  has a tolerance: the command fails if more than 0.3% of the runs break it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from math import inf
from typing import NamedTuple

from runner.judge.judge import judge
from runner.records.verdict import ExpectationVerdict, Verdict
from tests.truth.edges.generator import worsened
from tests.truth.edges.journal import Recorder
from tests.truth.edges.monitor import CLOSES_S, Poll
from tests.truth.edges.reference.liveness import RESOLUTION_S, blur_s, recovery_range_s
from tests.truth.edges.reference.results import truth_of
from tests.truth.edges.reference.safety import COMMAND_S, seen_between
from tests.truth.edges.scenarios import OWN, scenario_of
from tests.truth.edges.scripts import BEGIN, GRADED, LAPSES, ROUND_S, SAFETY, Script
from tests.truth.edges.store import Request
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

WORSENED_EVERY = 2


class Run(NamedTuple):
    script: Script
    journal: list[Event]
    responses: list[Poll]
    requests: list[Request]
    verdict: Verdict

    def truth(self, result: ExpectationVerdict) -> bool | None:
        return truth_of(self.script, result.name, result.phase, self.responses, self.requests)

    @property
    def own_results(self) -> list[ExpectationVerdict]:
        return [one for one in self.verdict.expectations if one.name.startswith(OWN)]

    def describe(self, result: ExpectationVerdict) -> str:
        time = "" if result.recovery_s is None else f" in {result.recovery_s:.1f} s"
        outcome = "; ".join((f"{result.verdict}{time}: {result.reason}", *result.caveats))
        return f"{self.script.topic} / {self.script.step} / {result.name}: {outcome}"


def simulate(script: Script) -> Run:
    scenario, plan = scenario_of(script)
    recorder = Recorder(script, scenario, plan)
    journal = recorder.journal()
    verdict = judge(scenario, journal, stages=script.topic == "halt" and script.has_during and script.has_own)
    stated = (limit.interval_s or 0.0 for one in verdict.expectations for limit in one.progress_limits)
    script = replace(script, stated_block_s=max(stated, default=0.0))
    return Run(script, journal, recorder.monitors.responses, recorder.store.accepted, verdict)


def broken_properties(run: Run) -> Iterator[tuple[str, str]]:
    script = run.script
    yield from _wrong_results(run)
    if script.topic in SAFETY and script.has_own and _falls_between_windows(run):
        yield BETWEEN_WINDOWS, run.describe(run.own_results[0])
    if script.topic in GRADED and script.seed % WORSENED_EVERY == 0 and worsened(script) != script:
        worse, mild = simulate(worsened(script)), {one.name: one for one in run.verdict.expectations}
        broken = [*_wrong_results(worse)]
        for severe in worse.verdict.expectations:
            if severe.name in mild and _is_better(script, severe, mild[severe.name]):
                broken.append((WORSE_IS_BETTER, worse.describe(severe)))
        yield from ((name, f"{detail} (the worse run)") for name, detail in broken)


def _wrong_results(run: Run) -> Iterator[tuple[str, str]]:
    script = run.script
    for result in run.verdict.expectations:
        if broken := _wrong_verdict(run, result) or _wrong_figure(script, result):
            yield broken, run.describe(result)
    for fault in run.verdict.faults:
        if False in (fault.effective, fault.healed):
            yield FALSE_VIOLATED, f"{script.topic} / {script.step} / fault: disproved"


def _is_decidable(script: Script) -> bool:
    """Return whether the run is fully observed, and no slow stop used up most of its fault."""
    is_unverified = script.step == "drain" and script.outages["n3"].exited > BEGIN + script.fault_s / 2
    rereading_s = max(script.poll_s.values()) if script.topic == "rewrite" and script.is_healthy else 0.0
    return script.every_s == ROUND_S and script.lag_s + rereading_s < 2 and not is_unverified


def _starts_too_late(script: Script) -> bool:
    """Return whether the platform's back-off uses up the network's deadline, so that recovery is unknown."""
    is_late = script.back_off_s > max(RESOLUTION_S, script.within_s - script.boot_s - blur_s(script))
    return script.has_standard and bool(script.outages) and is_late


def _wrong_verdict(run: Run, result: ExpectationVerdict) -> str | None:
    script, truth = run.script, run.truth(result)
    if is_error(result.reason):
        return ERROR
    if result.verdict != "unknown":
        return {(False, "held"): FALSE_HELD, (True, "violated"): FALSE_VIOLATED}.get((truth, result.verdict))
    is_plain = not script.is_disturbed and (script.is_healthy or (truth is False and script.topic in SAFETY))
    is_hidden = result.phase == "after" and script.later and script.later[1:3] == ("pause", script.node)
    is_plain |= truth is False and script.topic == "leak" and not is_hidden
    is_plain &= not (result.phase == "after" and _starts_too_late(script))
    return INDECISIVE if is_plain and _is_decidable(script) else None


def _wrong_figure(script: Script, result: ExpectationVerdict) -> str | None:
    if script.topic in ("rollback", "change", "flag") and script.has_own and not result.name.startswith(OWN):
        script = replace(script, at=inf, every_s=ROUND_S)  # no standard check reads 'x'
    stated = re.findall(r"polled every (\d+) s", " ".join(result.caveats))
    is_wrong = any(int(interval_s) < script.every_s - 1 for interval_s in stated)
    is_wrong |= result.verdict == "held" and script.every_s > RESOLUTION_S and not stated
    if script.topic in LAPSES and result.verdict == "held" and result.recovery_s is not None:
        low_s, high_s = recovery_range_s(script, result.phase)
        is_wrong |= not low_s <= result.recovery_s <= high_s
    return WRONG_FIGURE if is_wrong else None


def _falls_between_windows(run: Run) -> bool:
    """Return whether a failure of ``always`` inside a step's windows fails none of them."""
    script, (always, *own) = run.script, run.own_results
    if always.verdict != "violated" or script.at < BEGIN + COMMAND_S:
        return False
    seen_by = min(seen_between(script, run.responses)[1], (always.failed_s or inf) + CLOSES_S)
    failing = ("violated",) if _is_decidable(script) and not script.is_disturbed else ("violated", "unknown")
    return seen_by < script.closes - COMMAND_S and not any(one.verdict in failing for one in own)


def _is_better(script: Script, severe: ExpectationVerdict, mild: ExpectationVerdict) -> bool:
    if severe.verdict == mild.verdict == "held" and severe.recovery_s is not None and mild.recovery_s:
        return severe.recovery_s < mild.recovery_s - script.block_s - script.every_s
    if mild.verdict == "unknown" and script.topic == "halt" and not _is_decidable(script):
        return False  # a longer halt shifts the later blocks, and so changes which of them a poll sees
    is_brief_silence = script.topic == "silence" and worsened(script).lasts_s < RESOLUTION_S
    if mild.verdict == "unknown" and is_brief_silence and script.stall:
        return False  # a failed poll shifts the later ones, and so changes which one the stall delays
    return RANK[severe.verdict] > RANK[mild.verdict]
