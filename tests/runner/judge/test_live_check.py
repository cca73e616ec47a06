"""Expectations whose window opens at a ``check`` event."""

import pytest

from runner.judge.judge import judge
from runner.judge.live_check import check_status
from tests.builders.journals import ZERO, Journal, World, chain, expect, names, scenario


def journal(synced, called, *, until=60, watched=True):
    """A partition from 20 s to 35 s. ``synced(t)`` is every node's fact."""
    world = World(names(4), lambda t, node: {**chain(t), "synced": synced(t)})
    made = Journal(world, until, ends=False).split(20, 35, [["n1", "n2"], ["n3", "n4"]], watched=watched)
    return [e for e in made.add("check", called, name="c").events() if e["t"] <= until]


def wanted(phase):
    of = "faults" if phase == "before" else "split"
    return scenario(
        expect(phase, "synced == true", of=of, name="c", within="6s", hold="3s"), steps=("split",)
    )


PHASES = [("before", 8), ("during", 23), ("after", 40)]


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
def test_the_window_counts_from_the_call(phase, called, synced, result):
    events = journal(lambda t: synced(t - called), called, until=65)
    status = check_status(wanted(phase), events)
    if result == "unknown":  # a fact that stays away also misses a deadline
        assert status.result.verdict != "held"
    else:
        assert status.result.verdict == result
    assert status.is_final
    assert judge(wanted(phase), events).expectations == (status.result,)


@pytest.mark.parametrize(("phase", "called"), PHASES)
def test_a_result_is_final_only_once_the_window_has_closed(phase, called):
    early, late = (check_status(wanted(phase), journal(bool, called, until=called + s)) for s in (8, 11))
    assert (early.is_final, late.is_final, late.result.verdict) == (False, True, "held")
    bounds = [t + ZERO - called for t in late.result.window_s]
    assert bounds == ([6, 9] if phase == "during" else [0, 6])


@pytest.mark.parametrize(("phase", "called"), PHASES[1:])
def test_nothing_holds_with_an_unverified_fault(phase, called):
    result = check_status(wanted(phase), journal(bool, called, watched=False)).result
    assert result.verdict == "unknown"
    assert "no evidence that 'split' took effect" in result.reason
