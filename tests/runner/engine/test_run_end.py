"""A run goes on until its last moments are decided."""

import pytest

from runner.judge.judge import judge
from tests.builders.simulated_engine import simulated_run

SPLIT = {"at": "1s", "for": "5s", "partition": "halves", "name": "split"}
RECOVERS = {"after": "split", "within": "10s", "that": "connected"}
QUERY = {"http": "/", "ports": {"api": 80}, "facts": {"height": "height"}}
NETWORK = {"driver": "local", "nodes": {"count": 4, "run": ["x"]}, "observe": QUERY}
SCENARIOS = {
    "always": {"expect": [RECOVERS, {"always": {"progress": "height"}}]},
    "after": {"expect": [RECOVERS | {"that": {"progress": "height"}}]},
    "standard": {"seatrial": 2, "network": NETWORK, "expect": [RECOVERS], "recovery": "12s"},
}


def finished(monkeypatch, folder, keys, halts_at=float("inf")):
    with simulated_run(monkeypatch, folder, timeline=[SPLIT], **keys) as run:
        run.hosts.halts_at = halts_at
        assert run.end() == ("plan", "")
    results = judge(run.live.scenario_to_judge, run.written).expectations
    return run, [one.phase for one in results if one.verdict == "violated"]


@pytest.mark.parametrize(("name", "left_s"), [("always", 2), ("after", 3), ("standard", 2)])
def test_a_halt_just_before_the_planned_end_is_a_violation(monkeypatch, tmp_path, name, left_s):
    healthy, violated = finished(monkeypatch, tmp_path / "healthy", SCENARIOS[name])
    assert not violated
    (end,) = healthy.when("heal")
    _, violated = finished(monkeypatch, tmp_path / "halts", SCENARIOS[name], halts_at=end - left_s)
    assert violated == ["always" if name == "always" else "after"]


def test_a_rare_query_is_also_polled_at_the_end_of_each_window(monkeypatch, tmp_path):
    network = NETWORK | {"observe": [QUERY, QUERY | {"every": "60s", "facts": {"ok": "ok"}}]}
    keys = {"network": network, "expect": [RECOVERS | {"hold": "3s"}, {"before": "faults", "that": "up"}]}
    run, _ = finished(monkeypatch, tmp_path, keys)
    (zero,), (end,) = [one["zero"] for one in run.events("steady")], run.when("heal")
    polls = [t - zero for t, action, _ in run.hosts.asked if action == "amend"]
    for edge in (6, 19):
        assert any(edge - 1.4 < t < edge - 0.7 for t in polls)
    assert 20 < polls[-1] < end - zero - 0.5
    assert len(polls) < 7
