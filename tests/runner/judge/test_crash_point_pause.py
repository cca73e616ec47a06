"""A crash point excuses a node as paused only from its trigger to the end of its step."""

import pytest

from runner.state.desired_state import AppliedState, ModelTimeline


@pytest.mark.parametrize(("action", "paused"), [("pause", [3, 4, 5]), ("kill", [])])
def test_crash_point_counts_as_a_pause_only_once_it_has_triggered(action, paused):
    armed = {"syscalls": {"a": [{"do": action}], "b": [{"do": action}]}}
    line = ModelTimeline(AppliedState(t, t, t, s) for t, s in [(1, armed), (4, armed), (6, {}), (8, armed)])
    line.add_crash_point(3, "a")
    assert [t for t in range(10) if line.status(t, "a") == "paused"] == paused
    assert line.suspended(0, 10) == ({"a"} if paused else set())
