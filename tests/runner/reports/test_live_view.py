"""The live view: its content, its size limits and terminal clean-up."""

import io
import os
import pty

import pytest

from runner.reports.formatting import Paint
from runner.reports.live_view import LiveView, frame
from runner.reports.progress import ProgressReporter
from tests.runner.reports.example_run import ZERO, event


def screen_at(events, until, *, width=80, height=24, now=None):
    narrator, lines = ProgressReporter(), []
    for e in events:
        if e["t"] <= ZERO + until:
            lines += narrator.feed(e)
    at = ZERO + until if now is None else now
    return frame(narrator.run_state, lines, now=at, width=width, height=height, paint=Paint())


@pytest.mark.parametrize("until", [-3.9, -3.3, -1.0, 5.0, 12.0, 25.0, 29.0, 33.0, 40.0])
def test_view_always_fits_the_terminal_size(run, until):
    for width, height in ((80, 22), (60, 10), (120, 24), (60, 3)):
        lines = screen_at(run, until, width=width, height=height)
        assert len(lines) <= height
        assert max(map(len, lines)) <= width


def test_view_during_a_partition_matches_the_snapshot(run, snapshot):
    assert "\n".join(screen_at(run, 12.0)) == snapshot


def test_header_shows_the_current_phase(run):
    assert "starting nodes" in screen_at(run, -3.4)[0]
    assert "waiting for the steady state" in screen_at(run, -1.0)[0]
    assert "no fault" in screen_at(run, 5.0)[0]
    assert "halves: split" in screen_at(run, 12.0)[0]
    assert "crash + skew" in screen_at(run, 29.0)[0]
    assert "ended" in screen_at(run, 40.0)[0]


def test_view_shows_node_states_and_components(run):
    text = "\n".join(screen_at(run, 29.0))
    assert "5 running" in text
    assert "1 down (n2)" in text
    assert "1 skewed (n5)" in text
    assert "1 not responding (n5)" in text, "n2 is down by our own hand, that it is silent is no news"
    assert "components  2 (3 + 3)" in "\n".join(screen_at(run, 12.0))


def test_timeline_marker_advances_with_time(run):
    def column(until):
        return next(line for line in screen_at(run, until) if line.startswith(" split")).index("│")

    assert column(2.0) < column(6.0) < column(26.0)


def test_pending_expectation_is_shown_with_its_reason_and_time_left(run):
    rows = [
        {"name": "after-split", "answer": "violated", "reason": "n4 is 3 behind", "settled": False,
         "closes": ZERO + 35.0, "opens": ZERO + 20.0, "recovery_s": None},
        {"name": "during-split", "answer": "held", "reason": "", "settled": True, "recovery_s": None},
    ]  # fmt: skip
    events = [e for e in run if e["t"] <= ZERO + 22] + [event(ZERO + 22.0, "standing", expectations=rows)]
    text = "\n".join(screen_at(events, 22.0))
    assert "waiting     after-split: n4 is 3 behind (13.0 s left)" in text
    assert "results     1 met so far" in text


def test_view_hides_the_cursor_and_restores_it_on_exit(run, monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    reading, writing = pty.openpty()
    with os.fdopen(writing, "w") as stream:
        with LiveView(stream) as view:
            for e in run[:16]:
                view.feed(e)
            view._live.refresh()
        stream.flush()
        text = ""
        while "\x1b[?25h" not in text:
            text += os.read(reading, 1 << 16).decode()
    os.close(reading)
    assert "halves" in text
    assert text.count("\x1b[?25l") == text.count("\x1b[?25h") == 1, "the cursor is hidden and shown again"


def test_no_color_environment_variable_disables_colours(run, monkeypatch):
    monkeypatch.setenv("NO_COLOR", "1")
    stream = io.StringIO()
    with LiveView(stream) as view:
        view.feed(run[0])
        view._live.refresh()
    assert "\x1b[3" not in stream.getvalue()
