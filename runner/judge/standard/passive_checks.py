"""The standard checks of a scenario that has only passive ones: they see what the run happened to record.

A passive check decides the verdict only if there is damage. The other safety checks, and a recovery that
failed at the end, yield incidents, which a gate refuses.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from math import inf
from typing import Any

from runner.evidence.findings.finding import Answer
from runner.judge.excuses.run_excuses import RunExcuses
from runner.judge.signals.sample_results import Resolution
from runner.judge.standard.standard_frames import groups_of, standard_frames
from runner.judge.verdict.outcome import abnormal_end
from runner.judge.windows.frame import Frame
from runner.judge.windows.window import Window
from runner.judge.windows.window_result import resolve
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from runner.records.blind_spots import Incident
from runner.records.checks import DAMAGE
from runner.scenario.checks.waivers import conditions, for_steps
from runner.scenario.checks.windows import HOLD_S
from runner.scenario.model import Expectation, Named, Scenario
from runner.state.index import JournalIndex
from runner.state.node_timeline import BEFORE_S
from runner.verification.fault_verification import Proof

_LAST_S = 3.0


def passive_checks(scenario: Scenario, header: Mapping[str, Any]) -> frozenset[str]:
    """Return the passive checks of a run. A journal that does not declare the feature has none."""
    return scenario.passive if header.get("passive_checks") else frozenset()


class RecordedDamage:
    """The windows of the safety checks, and of the recovery's conditions at both ends of a run."""

    def __init__(
        self,
        expectations: Iterable[Expectation],
        scenario: Scenario,
        index: JournalIndex,
        proofs: Mapping[str, Proof],
        excuses: RunExcuses,
    ) -> None:
        self._zero, units = index.start, scenario.network.units
        self._safety: list[Window] = []
        self._ends: list[Window] = []
        for expectation in expectations if index.begun is not None else ():
            if expectation.phase == "after":
                self._ends = _end_windows(expectation, scenario, index, proofs)
            elif _check_of(expectation) in DAMAGE:
                frames = standard_frames(expectation, scenario, index, proofs, units)
                self._safety += (Window(one, excuses.added_to(frame, "always")) for one, frame, *_ in frames)
        self.windows = [*self._safety, *self._ends]

    def failures(
        self, checks: Collection[str], recorded: Collection[str]
    ) -> Iterator[tuple[str, Window, Resolution]]:
        """Yield each of these checks that does not hold, with its window and result.

        An unknown result counts only if the check's kind of damage is among the ``recorded`` ones.
        """
        for window in self._safety:
            if (check := _check_of(window.expectation)) in checks:
                result = resolve(window)
                is_doubtful = result.answer is Answer.UNKNOWN and DAMAGE[check].kind in recorded
                if result.answer is Answer.VIOLATED or is_doubtful:
                    yield check, window, result

    def violated_checks(self) -> dict[str, Incident]:
        """Return the first failure of each safety check that has one."""
        found: dict[str, Incident] = {}
        for window in self._safety:
            if (result := resolve(window)).answer is Answer.VIOLATED:
                check, at = _check_of(window.expectation), result.failed_at or window.frame.closes
                nodes = tuple(node for node, own in window.nodes.items() if Answer.VIOLATED in own.first)
                found.setdefault(check, Incident(DAMAGE[check].kind, at - self._zero, nodes, result.reason))
        return found

    def unrecovered(self, failed: Collection[tuple[str, str]]) -> Iterator[Incident]:
        """Yield the first condition that was met before the faults, and failed in all the last samples.

        ``failed`` has the conditions and facts that the run's own expectations have reported.
        """
        if not self._ends:
            return
        before, last = self._ends
        for healthy, final in zip(before.member_tracks, last.member_tracks, strict=True):
            assert isinstance(final.that, Named)
            check, answers = final.that.predicate, [sample.answer for sample in final.sample_results]
            was_met = any(sample.answer is Answer.HELD for sample in healthy.sample_results)
            is_failing = len(answers) > 1 and set(answers) == {Answer.VIOLATED}
            if was_met and is_failing and final.last and (check.name, vars(check).get("fact")) not in failed:
                outcomes = final.last.nodes.items()
                nodes = tuple(node for node, (answer, _) in outcomes if answer is Answer.VIOLATED)
                text = (
                    f"'{final.that.text}' still failed at the end, {last.end - last.frame.opens:.0f} s after "
                    f"the last fault: {final.last.reason}"
                )
                yield Incident("unrecovered", last.end - self._zero, nodes, text)
                return


def _check_of(expectation: Expectation) -> str:
    return conditions(expectation)[0].predicate.name if expectation.phase == "always" else ""


def _end_windows(
    recovery: Expectation, scenario: Scenario, index: JournalIndex, proofs: Mapping[str, Proof]
) -> list[Window]:
    """Return windows before the first fault and at the end; none if there was no time to recover."""
    groups = groups_of(index, proofs)
    stall_s = float(index.learnt.get("hold_s") or HOLD_S)
    is_healed = groups and not any(fault.permanent for group in groups for fault in group.faults)
    if (
        not is_healed
        or abnormal_end(index)
        or index.closed - groups[-1].end < max(RECOVERY_HOLD_S, 2 * stall_s)
    ):
        return []
    if any(stall["to"] > index.closed - _LAST_S - stall_s for stall in index.stalls):
        return []
    owed = for_steps(recovery, {fault.step for fault in groups[-1].faults}, scenario.network)
    if not conditions(owed):
        return []

    def window(phase: Expectation, opens: float, closes: float, began: float) -> Window:
        spans = ((closes - _LAST_S, closes),)
        frame = Frame("", opens, inf, closes, 0.0, began, spans, sample_s=index.every(), run_end=closes)
        return Window(phase, frame, timing_only=True)

    first = groups[0].start - BEFORE_S
    return [
        window(replace(owed, phase="before"), 0.0, first, 0.0),
        window(owed, groups[-1].end, index.closed, groups[-1].start),
    ]
