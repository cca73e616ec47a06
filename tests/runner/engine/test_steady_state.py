"""When the timeline begins, relative to the polls."""

import pytest

from runner.judge.live.live_judge import LiveJudge
from runner.scenario import load
from tests.builders import journals
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.builders.simulated_engine import EVERY_S, simulated_run


@pytest.mark.parametrize("phase", [0.0, 0.03, 0.37, 0.99])
def test_the_timeline_begins_at_the_given_phase_of_the_polls_and_records_it(phase, monkeypatch, tmp_path):
    timeline = [{"at": "1s", "for": "1s", "partition": "halves"}]
    with simulated_run(monkeypatch, tmp_path, phase=phase, timeline=timeline) as run:
        run.end()
    (steady,) = run.events("steady")
    last_poll = max(sample["t"] for sample in run.events("sample") if sample["t"] <= steady["zero"])
    assert (steady["zero"] - last_poll) / EVERY_S == pytest.approx(phase, abs=1e-4)
    assert steady.get("phase", 0.0) == phase


def test_with_fast_polls_the_hold_of_the_steady_state_contains_no_failure(monkeypatch):
    monkeypatch.setattr(journals, "EVERY", 0.01)
    live = LiveJudge(scenario(expect("before", "ok", of="faults", hold="1s")))
    for event in Journal(World(names(1), lambda t, node: {"ok": t > 1.5}), until=3, zero=None).events():
        live.feed(event)
        if live.steady(event["t"]).reached:
            break
    assert 2.501 < event["t"] < 2.53


@pytest.mark.parametrize(
    ("every", "is_valid"),
    [("10ms", True), ("1h", True), ("9ms", False), ("61m", False), ("0.001 slot", False)],
)
def test_a_polling_interval_outside_the_limits_is_refused(every, is_valid):
    observe = {"http": "/", "ports": {"api": 80}, "every": every, "facts": {"ok": "ok"}}
    nodes = {"count": 2, "run": ["sleep", "9"]}
    network = {"driver": "local", "nodes": nodes, "observe": observe, "units": {"slot": "2s"}}
    timeline = [{"at": "1s", "for": "1s", "pause": "n1"}]
    loaded = load({"seatrial": 2, "network": network, "timeline": timeline, "expect": [{"always": "ok"}]})
    assert (loaded.scenario is not None) is is_valid, loaded.problems
