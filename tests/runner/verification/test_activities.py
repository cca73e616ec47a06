"""A successful Chaos Toolkit activity is verified; any other outcome makes the run inconclusive."""

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import Journal, World, expect, names, scenario


def drained(*, until=30.0, edges=None, **result_fields) -> Journal:
    """Build a journal with an activity that starts at 10 s and ends with the given fields."""
    journal = Journal(World(names(4), edges=edges), until=until)
    over = result_fields.pop("t", 12.5)
    journal.step("drain", "activity", 10.0, over if result_fields else 10.0, targets=[], claims=("activity",))
    journal.extra[-1]["spans"] = [[10.0, 10.0, None]]
    journal.model(10.0, {})
    if result_fields:
        common = {"trial": "drain", "name": "drain", "of": "step", "from": 10.1, "output": None, "why": ""}
        journal.add("activity", over, **{**common, **result_fields})
    return journal


def fault(journal: Journal, *expectations):
    verdict = judge(scenario(*expectations, steps=("drain",)), journal.events())
    return verdict.faults[0], verdict


def test_successful_activity_is_verified_and_counts_as_healed():
    found, verdict = fault(drained(status="succeeded", output={"cordoned": 1}))
    assert (found.effective, found.healed, verdict.verdict, verdict.exit_code) == (True, True, "held", 0)
    assert found.evidence[0].seen == 'succeeded after 2.4 s: {"cordoned": 1}'
    assert found.intervals[0].healed_s == 7.5


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"status": "failed", "why": "KeyError: 'x'"}, "the activity failed after 2.4 s: KeyError: 'x'"),
        ({"status": "timeout"}, "the activity timed out after 2.4 s"),
        ({"status": "timeout", "why": "it was not over after 2 s"}, "it was not over after 2 s"),
        ({"status": "unfinished"}, "the activity was still running when the run ended"),
        ({}, "the activity's result was not reported"),
    ],
    ids=["failed", "timeout", "deadline", "unfinished", "silence"],
)
def test_unsuccessful_activity_makes_the_run_inconclusive(fields, words):
    found, verdict = fault(drained(**fields), expect("always", "up"))
    assert (found.effective, verdict.verdict, verdict.exit_code) == (None, "inconclusive", 3)
    assert verdict.reasons == (f"activity 'drain': {words}",)


def apart(t):
    return [("n1", "n2"), ("n3", "n4")] if t > 10 else [("n1", "n2"), ("n2", "n3"), ("n3", "n4")]


def test_run_is_inconclusive_instead_of_violated_if_an_expectation_fails_after_a_failed_activity():
    after = expect("after", "connected", of="drain", within="3s", hold="2s")
    assert fault(drained(edges=apart, status="succeeded"), after)[1].verdict == "violated"
    _, verdict = fault(drained(edges=apart, status="failed"), after)
    assert verdict.verdict == "inconclusive"
    assert verdict.gaps == ("fault", "expectation")
    assert "'drain'" in verdict.expectations[0].reason


def test_recovery_window_opens_when_the_activity_ends():
    def apart_until_15(t):
        return apart(t) if t < 15 else [("n1", "n2"), ("n2", "n3"), ("n3", "n4")]

    after = expect("after", "connected", of="drain", within="1s", hold="2s")
    assert fault(drained(edges=apart_until_15, status="succeeded", t=14.8), after)[1].verdict == "held"
    assert fault(drained(edges=apart_until_15, status="succeeded", t=12.0), after)[1].verdict == "violated"


def test_recovery_window_opens_at_the_activity_end_event_if_the_step_event_was_not_updated():
    """If the run ends immediately, the journal may lack an updated step event."""
    journal = drained(edges=lambda t: apart(t) if t < 15 else [("n1", "n2"), ("n2", "n3"), ("n3", "n4")])
    fields = {"trial": "drain", "name": "drain", "of": "step", "from": 10.1, "status": "succeeded"}
    after = expect("after", "connected", of="drain", within="1s", hold="2s")
    assert fault(journal.add("activity", 14.8, **fields), after)[1].verdict == "held"


def test_recovery_expectation_is_unknown_if_the_activity_never_ended():
    _, verdict = fault(drained(), expect("after", "connected", of="drain", within="1s", hold="2s"))
    assert verdict.expectations[0].verdict == "unknown"
    assert "before 'drain' had ended" in verdict.expectations[0].reason


def test_run_still_holds_if_an_activity_succeeds_and_only_a_rollback_fails():
    journal = drained(status="succeeded")
    journal.add("activity", 30.05, **{"trial": "drain", "of": "rollback", "status": "failed", "from": 30.0})
    assert fault(journal)[1].verdict == "held"


def test_recovery_expectation_is_not_pending_while_the_activity_runs():
    after = expect("after", "connected", of="drain", within="5s", hold="2s")
    watch = LiveJudge(scenario(after, steps=("drain",)))
    seen = {}
    for event in drained(status="succeeded", t=15.0).events():
        watch.feed(event)
        seen[round(event["t"], 1)] = [p.state for p in watch.pending(event["t"])]
    assert seen[14.5] == []
    assert seen[16.0] == ["open"]
