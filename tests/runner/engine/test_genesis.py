"""Protocol times with ``network.genesis``, on a fake clock."""

from datetime import datetime

import pytest

from runner.judge.live.live_judge import LiveJudge
from runner.scenario import load
from tests.builders.simulated_engine import EVERY_S, Driver, simulated_run

GENESIS, UNIX_S, EPOCH_S = "2020-01-01T00:00:03Z", 1577836803, 7
NETWORK = {
    "driver": "local",
    "nodes": {"count": 4, "use": "devnet"},
    "units": {"epoch": f"{EPOCH_S}s"},
    "setup": {"run": ["date"], "save": "began"},
}
TIMELINE = [{"name": "cut", "at": "next epoch", "for": "2s", "isolate": "n1"}]


@pytest.mark.parametrize("genesis", [GENESIS, UNIX_S, "$began", "version", "start"])
def test_a_step_starts_on_an_epoch_boundary(monkeypatch, tmp_path, genesis):
    def late_facts(judge):
        return {"n1": {"version": GENESIS}} if run.clock.timeline() > EPOCH_S + 1 else {}

    monkeypatch.setattr(Driver, "saved", lambda self, node: {"began": GENESIS}, raising=False)
    monkeypatch.setattr(LiveJudge, "facts", late_facts)
    with simulated_run(
        monkeypatch, tmp_path, network=NETWORK | {"genesis": genesis}, timeline=TIMELINE
    ) as run:
        assert run.end() == ("plan", "")
        since = run.when("model")[0]
        if genesis != "start":
            since = datetime.fromisoformat(run.clock.wall(since)).timestamp() - UNIX_S
        assert (since + 0.01) % EPOCH_S < 2 * EVERY_S


def test_a_genesis_fact_that_is_not_a_timestamp_aborts_the_run(monkeypatch, tmp_path):
    with simulated_run(
        monkeypatch, tmp_path, network=NETWORK | {"genesis": "height"}, timeline=TIMELINE
    ) as run:
        why, detail = run.end()
        assert why == "abort"
        assert detail.startswith("'cut' was never started: network.genesis 'height' is")


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({}, "'next epoch' cannot be scheduled"),
        *(({"genesis": bad}, "is not a valid genesis") for bad in ("soon", 12, ["start"], "$name", True)),
    ],
)
def test_a_missing_or_invalid_genesis_is_rejected(keys, message):
    network = NETWORK | {"nodes": {"count": 4, "run": ["x"]}} | keys
    (problem,) = load({"seatrial": 2, "network": network, "timeline": TIMELINE}).problems
    assert message in str(problem)
