"""Propagation is timed by the timestamps in log lines, if they are plausible."""

from math import ceil

import pytest

from faults.agent.logs.line_timestamps import nearest
from faults.conditions.clocks import ClockCondition
from runner.judge.judge import judge
from runner.tables.deliveries import COLUMNS, delivery_rows
from tests.builders.journals import ZERO, Journal, World, expect, names, scenario

NODES, PATTERN, POLL_S = names(2), "propagates: got (.+)", 0.2
SENT = [t + 0.011 for t in range(30)]


def recorded(*, delay=lambda t: 0.037, error=lambda t: 0.0, skews=(), latency="2s", more=()):
    """n1 sends a message every second. n2 logs it after ``delay(t)``; its clock is ``error(t)`` ahead."""
    journal = Journal(World(list(NODES)), until=30)
    for at, journalled, skew in skews:
        journal.add("model", journalled, state={"clocks": {"n2": skew}}, asked=at, at=at, done=journalled)
    for number, sent in enumerate(SENT):
        for node, after in (("n1", 0.0), ("n2", delay(sent))):
            if after is not None:
                t = sent + after
                found = ceil(t / POLL_S) * POLL_S
                stamp_s = nearest(t + (error(t) if node == "n2" else 0.0) - found)
                fields = {"from": found - POLL_S, "stamps_s": [stamp_s], "resolution_s": 0.001}
                journal.add("log", found, node=node, pattern=PATTERN, ids=[f"m{number}"], **fields)
    header, *events, end = journal.events()
    read = {"event": "log_read", "t": 31, "nodes": dict.fromkeys(NODES, 1), "behind": {}}
    check = expect("always", {"propagates": {"match": "got (.+)", "latency": latency}})
    return scenario(check), [{**header, "log_patterns": [PATTERN]}, *more, *events, read, end]


def received(**how):
    rows = (dict(zip(COLUMNS, row, strict=True)) for row in delivery_rows(*recorded(**how)))
    return {row["message"]: row for row in rows if row["node"] == "n2"}


def test_propagation_figures_have_the_precision_of_the_log_timestamps():
    found = judge(*recorded()).to_json()["propagation"]["got (.+)"]
    assert (found["phases"]["before"]["reach_100_s"], found["resolution_s"]) == (0.037, 0.001)
    assert found["timestamped"] == 1


def test_resolution_includes_the_clock_offset_error_between_hosts():
    clocks = {"event": "clocks", "t": 0, "host": "far", "offset_s": 9.0, "error_s": 0.02}
    assert judge(*recorded(more=[clocks])).to_json()["propagation"]["got (.+)"]["resolution_s"] == 0.021


@pytest.mark.parametrize(
    "skew",
    [{"offset_s": -0.02}, {"offset_s": 86400 + 451.5}, {"offset_s": 2, "drifts": [[0.5, 100_000]]}],
    ids=["small", "large", "drift"],
)
def test_injected_clock_skew_is_subtracted_from_log_timestamps(skew):
    rows = received(error=ClockCondition.read(skew).error_at, skews=[(0.5, 0.6, skew)])
    assert {(row["delay_ms"], row["timestamped"]) for row in rows.values()} == {(37.0, True)}


@pytest.mark.parametrize("skew", [{"frozen_since": 0.5}, {"strobes": [[0.5, 0.02, 0.01]]}])
def test_timestamps_from_a_frozen_or_strobing_clock_are_ignored(skew):
    rows = received(error=ClockCondition.read(skew).error_at, skews=[(0.5, 0.6, skew)])
    assert {row["timestamped"] for row in rows.values()} == {False}


def test_timestamps_of_lines_logged_while_the_clock_skew_changes_are_ignored():
    rows = received(error=lambda t: 0.02 * (t > 10), skews=[(10, 11.5, {"offset_s": 0.02})])
    assert [name for name, row in rows.items() if not row["timestamped"]] == ["m10", "m11"]
    assert {row["delay_ms"] for row in rows.values() if row["timestamped"]} == {37.0}


@pytest.mark.parametrize("error_s", [-3, -0.4, 0.4, 200])
def test_implausible_timestamp_is_replaced_by_the_time_the_line_was_read(error_s):
    rows = received(error=lambda t: error_s)
    assert {(row["delay_ms"], row["timestamped"]) for row in rows.values()} == {(189.0, False)}


@pytest.mark.parametrize(
    ("how", "expected"),
    [
        ({"latency": "50ms"}, "held"),
        ({"latency": "20ms"}, "violated"),
        pytest.param(
            {"latency": "100ms", "delay": lambda t: 0.21, "error": lambda t: -0.21}, "violated", id="slow"
        ),
    ],
)
def test_propagation_delay_is_measured_from_log_timestamps_and_is_not_hidden_by_a_slow_node_clock(
    how, expected
):
    assert judge(*recorded(**how)).expectations[0].verdict == expected


def test_undelivered_message_is_recorded_without_a_delay_and_counted_as_missing():
    how = {"delay": lambda t: None if t == SENT[12] else 0.037}
    rows = received(**how)
    lost = rows["m12"]
    assert (lost["origin"], lost["delivered"], lost["delay_ms"]) == ("n1", False, None)
    assert lost["time_s"] == pytest.approx(SENT[12] - ZERO)
    assert lost["observed_ms"] > 17_000
    phase = judge(*recorded(**how)).propagation["got (.+)"]["phases"]["before"]
    assert (phase["expected_deliveries"], phase["deliveries"]) == (2 * len(rows), 2 * len(rows) - 1)
