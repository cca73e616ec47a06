"""The timestamps in log lines, in the formats of common loggers."""

import time

import pytest

from faults.agent.logs.line_matching import Interval, Pattern
from faults.agent.logs.line_timestamps import timestamp_of
from faults.agent.logs.match_events import Matches

pytestmark = pytest.mark.quick
UNIX = 1772360222  # 10:17:02 UTC, which is 122 s into a quarter of an hour


@pytest.mark.parametrize(
    "line",
    [
        "2026-03-01T10:17:02.347Z got ID",
        "2026-03-01T16:02:02.347+05:45 got ID",
        "2026-03-01T02:17:02.347000-0800\tINFO\tgossip\tgot ID\t" + '{"time": "10:16:00.5"}',
        "2026-03-01 10:17:02,347 INFO got ID",
        "INFO [03-01|10:17:02.347] Imported new chain segment   hash=ID age=1s",
        "I[2026-03-01|10:17:02.347] received proposal  module=consensus hash=ID time=10:16:59.001",
        "I0301 10:17:02.347000    4711 gossip.go:17] got ID",
        "812:M 01 Mar 2026 10:17:02.347 * got ID",
        "[2026/03/01 9:17:02.347] got ID",
        f"{UNIX}.347 got ID",
        f"[{UNIX}347] got ID",
        f"{UNIX}347000000 got ID",
        "1.772360222347e+09\tinfo\tgot ID",
        f'{{"level":"info","ts":{UNIX}.347,"msg":"got ID"}}',
        f'{{"block":{{"time":{UNIX - 3}.5}},"msg":"got ID at 10:00:00.5","time":{UNIX}347}}',
        '{"timestamp":"2026-03-01T10:16:00.001Z","T":"2026-03-01T10:17:02.347Z","M":"got ID"}',
        't=2026-03-01T10:17:02.347+0000 lvl=info msg="got ID"',
        'level=info msg="got ID, time=10:00:00.5" t=3ms time="2026-03-01 10:17:02.347"',
    ],
)
def test_timestamp_is_parsed_in_each_supported_format(line):
    assert timestamp_of(line, line.index("ID")) == (pytest.approx(122.347), 3)


@pytest.mark.parametrize(
    "line",
    [
        "got ID",
        f"got ID, which was sent at {UNIX}.347",
        f"sent={UNIX}.347 got ID",
        f'{{"sent":{UNIX}.347,"msg":"got ID"}}',
        f"peer ab{UNIX}347 at 10.0.0.1:30:30 got ID",
        '{"ts":' + "[" * 5000 + "ID",
    ],
    ids=range(6),
)
def test_time_mentioned_in_a_log_message_is_not_mistaken_for_the_timestamp_of_the_line(line):
    assert timestamp_of(line, line.index("ID")) is None


@pytest.fixture
def events_of(monkeypatch):
    """Match batches of lines that appear half a second after ``UNIX``."""
    monkeypatch.setattr(time, "clock_gettime", lambda _: UNIX + 1.0)

    def match(*batches):
        events = []
        matches = Matches(events.append, lambda: 51.0)
        for lines in batches:
            matches.add("n1", "p", Pattern(r"got (\w+)", ids=True), lines, Interval(50.4, 50.5))
        return events

    return match


def test_each_message_id_gets_the_timestamp_of_the_first_line_that_mentions_it(events_of):
    (event,) = events_of(["10:17:02.412 got a", "got b", "10:17:02.450 got a, got c"])
    assert event["ids"] == ["a", "b", "c"]
    assert (event["stamps_s"], event["resolution_s"]) == ([-0.088, None, -0.05], 0.001)


@pytest.mark.parametrize("stamp", ["10:17:02", "10:17:02.4", "10:17:02.000000", UNIX])
def test_timestamps_with_too_coarse_a_resolution_are_left_out_of_the_event(events_of, stamp):
    assert "stamps_s" not in events_of([f"{stamp} got a"])[0]


def test_a_timestamp_with_trimmed_trailing_zeros_is_not_discarded_as_too_coarse(events_of):
    assert events_of(["10:17:02.399 got a"], ["10:17:02.4 got b"])[1]["stamps_s"] == [-0.1]
