"""The kill, pause, restart, start and clock skew faults."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import ValidationError

from faults.fault import ChoiceError, Chosen, Fault, Hit, catalogue
from faults.model import ClockCondition, NetworkModel, NodeStatus, Status
from tests.faults.pools import effect, fault, pool

NAMES = ["n1", "n2", "n3"]


def test_every_fault_in_the_catalogue_has_a_docstring_and_its_own_module():
    assert {"activity", "kill", "partition", "upgrade"} <= catalogue().keys()
    for kind, one in catalogue().items():
        assert one.__doc__
        assert one.__module__ == f"faults.{kind}"


def test_duplicate_fault_kind_is_rejected_at_class_definition():
    with pytest.raises(TypeError, match="two faults are called 'kill'"):

        class Again(Fault, kind="kill"):
            """Another."""


def test_kill_marks_the_node_down_with_the_requested_signal_and_wipe():
    one = fault("kill", {"of": "n2", "signal": "term", "wipe": True})
    model = effect(one, one.choose(pool(3)), NAMES)
    assert model.status_of("n2") == NodeStatus(Status.DOWN, "term", wipe=True)
    assert model.running() == ("n1", "n3")
    assert one.event(one.choose(pool(3))) is None


def test_pause_marks_its_targets_as_paused():
    one = fault("pause", ["n1", "n3"])
    assert effect(one, one.choose(pool(3)), NAMES).describe()["status"] == {
        n: {"is": "paused", "signal": "kill", "wipe": False} for n in ("n1", "n3")
    }


def test_instantaneous_faults_are_events_and_leave_the_model_unchanged():
    restart = fault("restart", {"of": "n1", "signal": "int"})
    chosen = restart.choose(pool(3))
    assert restart.momentary
    assert restart.event(chosen) == {"do": "restart", "nodes": ["n1"], "signal": "int", "wipe": False}
    assert effect(restart, chosen, NAMES) == NetworkModel(tuple(NAMES))
    start = fault("start", "miners")
    assert start.event(start.choose(pool(3, absent=frozenset(NAMES)))) == {"do": "start", "nodes": NAMES}


def test_kill_cannot_target_nodes_that_are_waiting_to_start():
    with pytest.raises(ChoiceError, match="waiting to be started"):
        fault("kill", "miners").choose(pool(3, absent=frozenset(NAMES)))


def test_unknown_signal_is_rejected():
    with pytest.raises(ValidationError, match="signal"):
        fault("kill", {"of": "n1", "signal": "nuke"})


@given(st.integers(0, 99))
def test_clock_offsets_and_drifts_are_random_per_node_within_the_range(seed):
    one = fault("clock", {"offset": "-2s..+2s", "drift": "+100ppm..+200ppm"})
    chosen = one.choose(pool(5, seed))
    assert chosen == one.choose(pool(5, seed))
    assert set(chosen.draws["offset"]) == set(chosen.targets)
    assert all(-2 <= v <= 2 for v in chosen.draws["offset"].values())
    assert all(100 <= v <= 200 for v in chosen.draws["drift"].values())
    assert len(set(chosen.draws["offset"].values())) > 1


def test_clock_skew_accumulates_from_the_start_of_the_fault():
    one = fault(
        "clock", {"of": "n1", "offset": "+30s", "drift": "+500ppm", "strobe": "200ms", "every": "100ms"}
    )
    clock = effect(one, one.choose(pool(3)), NAMES, since=10.0).on_nodes(ClockCondition)["n1"]
    assert clock.offset_s == 30
    assert clock.drifts == ((10.0, 500.0),)
    assert clock.strobes == ((10.0, 0.2, 0.1),)
    assert clock.error_at(20) == pytest.approx(30.005)
    assert clock.error_at(10.15) == pytest.approx(30.2 + 0.15 * 500e-6)


def test_frozen_clock_falls_behind_by_the_time_elapsed_since_the_fault_started():
    one = fault("clock", {"of": "n1", "freeze": True})
    assert (
        effect(one, one.choose(pool(3)), NAMES, since=10.0).on_nodes(ClockCondition)["n1"].error_at(15) == -5
    )


def test_fixed_clock_offset_is_applied_to_the_target_node_as_given():
    one = fault("clock", {"of": "n1", "offset": "+30s"})
    assert (
        one.effect(NetworkModel(("n1",)), Hit(Chosen(("n1",)), 0)).on_nodes(ClockCondition)["n1"].offset_s
        == 30
    )


@pytest.mark.parametrize(
    "written",
    [
        {"of": "n1"},
        {"strobe": "200ms"},
        {"every": "100ms", "offset": "+1s"},
        {"strobe": "200ms", "every": "0s"},
        {"strobe": "200ms", "every": "1 layer"},
        {"offset": "30s"},
        {"freeze": False},
        "n1",
    ],
)
def test_invalid_clock_skew_settings_are_rejected(written):
    with pytest.raises(ValidationError):
        fault("clock", written)


def test_two_overlapping_clock_strobe_faults_on_one_node_are_reported_as_a_conflict():
    strobe = fault("clock", {"of": "n1", "strobe": "200ms", "every": "100ms"})
    assert "two clock strobes overlap on n1" in str(strobe.conflict(strobe, ["n1"]))
    assert strobe.conflict(strobe, []) is None
    assert strobe.conflict(fault("clock", {"of": "n1", "offset": "+1s"}), ["n1"]) is None
