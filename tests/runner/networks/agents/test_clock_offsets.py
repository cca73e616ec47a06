"""Host clock offsets, their error bounds, and conversion of every protocol timestamp."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from runner.networks.agents.clock_offsets import (
    DRIFT,
    ClockOffset,
    convert_reply,
    convert_timestamps,
    moved_state,
)

HELLO = {"now": 0.0, "wall_ns": 5_000_000_000}


@given(
    ahead=st.floats(-1e6, 1e6),
    ppm=st.floats(-50, 50),
    trips=st.lists(st.tuples(st.floats(1e-5, 0.3), st.floats(0, 1)), min_size=1, max_size=8),
    later=st.floats(0, 60),
)
def test_reported_error_bound_covers_the_actual_offset_error(ahead, ppm, trips, later):
    def host_time(t):
        return t + ahead + t * ppm * 1e-6

    offset, t = ClockOffset(), 100.0
    for trip, share in trips:
        offset.exchange(t, t + trip, {"now": host_time(t + trip * share), "wall_ns": 0})
        t += trip + 1
    now = t + later
    assert abs(offset.to_runner(host_time(now)) - now) <= offset.error_s(now) + 1e-6
    assert offset.to_host(offset.to_runner(7.0)) == pytest.approx(7.0, abs=1e-6)


def test_offset_comes_from_the_shortest_round_trip_unless_that_measurement_is_too_old():
    offset = ClockOffset()
    offset.exchange(0.0, 0.001, {**HELLO, "now": 50.0005})
    offset.exchange(10.0, 10.4, {**HELLO, "now": 61.0})
    assert offset.offset_s == pytest.approx(50.0), "a slow round trip is less precise than the estimate"
    late = 0.2 / DRIFT
    offset.exchange(late, late + 0.1, {**HELLO, "now": late + 50.3})
    assert offset.offset_s == pytest.approx(50.25)


def test_error_bound_is_infinite_before_the_first_exchange():
    assert ClockOffset().error_s(0.0) == float("inf")


def test_wall_time_of_a_host_is_extrapolated_from_its_last_reported_wall_clock_reading():
    offset = ClockOffset()
    offset.exchange(10.0, 10.0, {"now": 100.0, "wall_ns": 1_000_000_000_000})
    assert offset.wall(12.5) == pytest.approx(1002.5)


def test_every_timestamp_in_a_sample_is_converted():
    sample = {
        "at": 5.0,
        "took_s": 0.1,
        "answers": {"at": True, "to": "refused"},
        "stamps": {"n1": 4.9},
        "sockets": {"at": 4.8, "edges": [["a", "b", 3, 9]]},
        "reach": {"at": 4.7, "blocks": []},
    }
    assert convert_timestamps(sample, lambda t: t + 100) == {
        **sample,
        "at": 105.0,
        "stamps": {"n1": 104.9},
        "sockets": {"at": 104.8, "edges": [["a", "b", 3, 9]]},
        "reach": {"at": 104.7, "blocks": []},
    }


def test_timestamp_conversion_leaves_null_timestamps_unchanged():
    assert convert_timestamps({"from": 1.0, "to": None}, lambda t: t + 1) == {"from": 2.0, "to": None}


def test_per_node_timestamps_in_a_reply_are_converted():
    back = convert_reply(
        "fetch", {"n1": {"status": 200, "at": 1.0}, "n2": {"status": 0, "at": 2.0}}, lambda t: -t
    )
    assert back == {"n1": {"status": 200, "at": -1.0}, "n2": {"status": 0, "at": -2.0}}
    assert convert_reply("members", {"at": [{"pid": 3}]}, lambda t: -t) == {"at": [{"pid": 3}]}


def test_converting_a_fault_state_to_a_hosts_clock_shifts_the_timestamps_of_clock_faults_only():
    clock = {"offset_s": 3.0, "drifts": [[10.0, 50.0]], "strobes": [[20.0, 1.0, 2.0]], "frozen_since": 30.0}
    state = {"clocks": {"n1": clock, "n2": {**clock, "frozen_since": None}}, "status": {"n1": {"is": "down"}}}
    out = moved_state(state, lambda t: t + 1)
    assert out["clocks"]["n1"] == {
        "offset_s": 3.0,
        "drifts": [[11.0, 50.0]],
        "strobes": [[21.0, 1.0, 2.0]],
        "frozen_since": 31.0,
    }
    assert out["clocks"]["n2"]["frozen_since"] is None
    assert out["status"] == state["status"]
    assert state["clocks"]["n1"] == clock, "what was given stays as it was"
