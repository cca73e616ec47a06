"""Expectations whose window opens at a ``check`` event."""

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_check import check_status
from tests.builders.journals import ZERO, Journal, World, chain, expect, names, scenario

pytestmark = pytest.mark.long


def journal(synced, called, *, until=60, watched=True, origin="call"):
    """A partition from 20 s to 35 s. ``synced(t)`` is every node's fact."""
    world = World(names(4), lambda t, node: {**chain(t), "synced": synced(t)})
    instance = Journal(world, until, ends=False).split(20, 35, [["n1", "n2"], ["n3", "n4"]], watched=watched)
    return [e for e in instance.add("check", called, name="c", origin=origin).events() if e["t"] <= until]


def check_scenario(phase, within="6s"):
    of = "faults" if phase == "before" else "split"
    return scenario(
        expect(phase, "synced == true", of=of, name="c", within=within, hold="3s"), steps=("split",)
    )


PHASES = [("before", 8), ("during", 23), ("after", 40)]


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("phase", "called"), PHASES)
@pytest.mark.parametrize(
    ("synced", "result"),
    [
        (lambda since: 4 < since < 10, "held"),
        (lambda since: since < 0, "violated"),
        (lambda since: since > 8, "violated"),
        (lambda since: since < 4, "violated"),
        (lambda since: since < 0 or None, "unknown"),
    ],
    ids=["only in the window", "only before the call", "late", "relapse", "unreported"],
)
def test_window_of_a_live_check_starts_when_the_check_is_called(phase, called, synced, result):
    events = journal(lambda t: synced(t - called), called, until=65)
    status = check_status(check_scenario(phase), events)
    if result == "unknown":  # a fact that stays away also misses a deadline
        assert status.result.verdict != "held"
    else:
        assert status.result.verdict == result
    assert status.is_final
    assert judge(check_scenario(phase), events).expectations == (status.result,)


@pytest.mark.parametrize(("phase", "called"), PHASES)
def test_a_result_is_final_only_once_the_window_has_closed(phase, called):
    early, late = (
        check_status(check_scenario(phase), journal(bool, called, until=called + s)) for s in (8, 11)
    )
    assert (early.is_final, late.is_final, late.result.verdict) == (False, True, "held")
    bounds = [t + ZERO - called for t in late.result.window_s]
    assert bounds == ([6, 9] if phase == "during" else [0, 6])


@pytest.mark.parametrize(("phase", "called"), PHASES[1:])
def test_live_check_is_unknown_if_its_fault_is_unverified(phase, called):
    result = check_status(check_scenario(phase), journal(bool, called, watched=False)).result
    assert result.verdict == "unknown"
    assert "no evidence that 'split' took effect" in result.reason


@pytest.mark.sampled(2)
@pytest.mark.parametrize("origin", ["fault", None], ids=["current", "released"])
@pytest.mark.parametrize("called", [35.2, 40, 50, 70])
@pytest.mark.parametrize(("needs_s", "result"), [(4, "held"), (9, "violated")])
def test_recovery_deadline_counts_from_the_heal_however_late_the_check_is_called(
    origin, called, needs_s, result
):
    events = journal(lambda t: not 20 < t < 35 + needs_s, called, until=85, origin=origin)
    status = check_status(check_scenario("after"), events)
    assert (status.result.verdict, status.is_final) == (result, True)
    assert status.result.recovery_s == (pytest.approx(needs_s, abs=0.6) if result == "held" else None)
    assert judge(check_scenario("after"), events).expectations == (status.result,)


def test_journals_of_older_releases_measure_the_deadline_from_the_time_the_live_check_was_called():
    events = journal(lambda t: not 20 < t < 44, 50, origin=None)
    assert check_status(check_scenario("after", "2s"), events).result.verdict == "held"


def test_check_called_after_recovery_fails_if_the_condition_has_relapsed():
    def status(until, lost):
        return check_status(
            check_scenario("after"), journal(lambda t: t < lost, 60, until=until, origin="fault")
        )

    assert [status(until, 99).has_recovered for until in (60.5, 64)] == [False, True]
    assert not status(64, 59).has_recovered
    assert status(75, 59).result.verdict == "violated"


@pytest.mark.parametrize("called", [21, 31])
@pytest.mark.parametrize(("needs_s", "result"), [(4, "held"), (9, "violated")])
def test_live_check_during_a_fault_counts_its_deadline_from_the_fault_start(called, needs_s, result):
    events = journal(lambda t: not 20 < t < 20 + needs_s, called, origin="fault")
    assert check_status(check_scenario("during"), events).result.verdict == result
