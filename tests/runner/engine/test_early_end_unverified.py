"""``--brief`` ends a recovered trial although one of its faults had no effect."""

from types import SimpleNamespace

import pytest

from runner.engine import early_end
from runner.evidence.findings.finding import Answer
from runner.judge.verdict.outcome import UNVERIFIED
from runner.records.cause import Cause
from runner.records.verdict import FaultVerdict, Interval
from tests.builders.journals import expect, scenario


def fault(effective, healed):
    return FaultVerdict("f", "pause", ("n1",), (Interval(1.0, None, 2.0),), "plan", effective, healed)


def window(state="held", answer=Answer.HELD, verdict="held", remedy="", phase="after"):
    """Return one expectation's live state and its result from the full judge."""
    return SimpleNamespace(
        name="after faults",
        phase=phase,
        state=state,
        answer=answer,
        verdict=verdict,
        remedy=remedy,
        causes=(),
    )


@pytest.fixture
def check(monkeypatch):
    def at_time(at, faults, windows):
        verdict = SimpleNamespace(expectations=windows, faults=faults)
        monkeypatch.setattr(early_end, "judge", lambda *_, **__: verdict)
        monkeypatch.setattr(early_end, "closes_at", lambda *_: 2.0)
        watch = SimpleNamespace(stops_end=lambda now: 0.0, pending=lambda now: windows)
        end = early_end.EarlyEnd("decided", scenario(expect("after", "up", of="faults")), watch)
        return end.check(None, at, at, [])

    return at_time


@pytest.mark.parametrize(
    ("faults", "at", "result"),
    [
        ([(True, True)], 5.0, "decided"),
        ([(None, None)], 5.0, ""),
        ([(None, None)], 9.0, "decided"),
        ([(False, True)], 9.0, "decided"),
        ([(True, None)], 9.0, ""),
        ([(True, None)], 13.0, "decided"),
        ([(True, None), (None, True)], 9.0, "decided"),
        ([(None, False)], 60.0, ""),
        ([(True, False), (None, True)], 60.0, ""),
    ],
)
def test_run_delays_its_early_end_only_for_fault_evidence_that_can_still_arrive(check, faults, at, result):
    assert check(at, [fault(*one) for one in faults], [window()]) == result


@pytest.mark.parametrize(
    ("other", "result"),
    [
        (window("closed", Answer.VIOLATED, "unknown", UNVERIFIED), "decided"),
        (window("closed", Answer.VIOLATED, "unknown"), ""),
        (window("open", Answer.VIOLATED, "unknown"), ""),
        (window("open", Answer.VIOLATED, "unknown", phase="always"), ""),
    ],
    ids=["missed after an unverified fault", "extended by the judge", "open", "a failing invariant"],
)
def test_run_does_not_end_early_while_an_expectation_can_still_be_violated(check, other, result):
    assert check(30.0, [fault(None, True)], [window(), other]) == result


@pytest.mark.parametrize(
    ("mode", "condition", "reasons"),
    [
        ("unsafe", "available", ["", "decided"]),
        ("unsafe", "no_crash", ["violated", "decided"]),
        ("decided", "available", ["violated", "violated"]),
    ],
)
def test_a_search_goes_on_after_a_liveness_failure_to_read_the_writes_back(
    monkeypatch, mode, condition, reasons
):
    broken = window("open", Answer.VIOLATED, "violated", phase="always")
    broken.causes, windows = [Cause(condition)], [window(), broken]
    verdict = SimpleNamespace(expectations=windows, faults=[fault(True, True)])
    monkeypatch.setattr(early_end, "judge", lambda *_, **__: verdict)
    monkeypatch.setattr(early_end, "closes_at", lambda *_: 20.0)
    watch = SimpleNamespace(stops_end=lambda now: 0.0, pending=lambda now: windows)
    end = early_end.EarlyEnd(mode, scenario(expect("after", "up", of="faults")), watch)
    assert [end.check(None, at, at, []) for at in (10.0, 30.0)] == reasons


@pytest.mark.parametrize(("pending", "reason"), [((("n2",),), ""), ((), "violated")])
def test_a_missed_recovery_does_not_end_the_run_before_the_last_batch_of_a_roll(monkeypatch, pending, reason):
    missed = window("closed", Answer.VIOLATED, "violated")
    missed.of = "roll"
    monkeypatch.setattr(early_end, "judge", lambda *_, **__: SimpleNamespace(expectations=[missed]))
    monkeypatch.setattr(early_end, "closes_at", lambda *_: None)
    end = early_end.EarlyEnd("violated", scenario(), SimpleNamespace(pending=lambda now: [missed]))
    plan = SimpleNamespace(occurrences=[SimpleNamespace(name="roll", pending=pending)])
    assert end.check(plan, 9.0, 9.0, []) == reason
