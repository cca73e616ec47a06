"""A liveness probe's restart of a paused node looks like a crash until the cluster has explained it."""

import pytest

from runner.judge.judge import judge
from tests.builders.simulated_engine import simulated_run


@pytest.mark.parametrize(("is_explained", "end"), [(True, "plan"), (False, "violated")])
def test_an_explanation_that_is_still_queued_prevents_an_early_end(monkeypatch, tmp_path, is_explained, end):
    timeline, expect = [{"at": "1s", "for": "12s", "pause": "n1"}], [{"always": "no_crash"}]
    with simulated_run(monkeypatch, tmp_path, early="violated", timeline=timeline, expect=expect) as run:
        probe = {"probe": "liveness probe", "failing_s": 4.0, "timeout_s": 1.0, "certain": True}

        def ask_cluster():
            if is_explained and not run.events("probe_kill"):
                run.hosts.emit("probe_kill", node="n1", at=run.clock.to_monotonic(8), **probe)
            return False

        run.hosts.awaits_probe_kill = ask_cluster
        run.clock.at(8, lambda: run.hosts.emit("exited", node="n1", pid=100, code=None, expected=False))
        assert run.end()[0] == end
    assert (judge(run.live.watch.scenario, run.written).verdict == "violated") != is_explained
