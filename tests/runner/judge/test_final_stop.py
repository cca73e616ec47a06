"""What a node reports during the final stop counts for safety, and for nothing else."""

import pytest

from runner.judge.judge import judge
from runner.scenario import load
from tests.builders.journals import Journal, World
from tests.runner.judge.test_standard_checks import NODES, at_n1, chain, rollback_at

OVER, STOPPED = 40.0, 46.0
SCENARIO = {
    "seatrial": 2,
    "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}},
    "timeline": [{"at": "2s", "for": "4s", "isolate": "n4", "name": "split"}],
}


def events_until(end, facts):
    return list(Journal(World(NODES, facts), end).split(12.0, 16.0, [NODES[:3], ["n4"]]).events())


@pytest.mark.parametrize(
    ("facts", "failed"),
    [
        (at_n1(42, lambda t: "refused"), set()),
        (at_n1(42, lambda t: chain(42)), set()),
        (rollback_at(43), {"never_back"}),
        (at_n1(43, lambda t: chain(t, "x", 42)), {"no_conflict"}),
    ],
)
def test_only_a_conflict_or_rollback_in_the_final_stop_fails(facts, failed):
    *events, end = events_until(OVER, facts)
    late = (one for one in events_until(STOPPED, facts) if one["event"] == "sample" and one["t"] > end["t"])
    events += [
        {"t": end["t"], "event": "final_stop", "nodes": ["n1"]},
        {"t": end["t"] + 0.01, "event": "stopping", "node": "n1", "signal": "term", "timeout_s": 10.0},
        *({"t": one["t"], "event": "stop_sample", "sample": one} for one in late),
        {"t": STOPPED, "event": "stopped", "node": "n1", "took_s": 6.0, "code": 0, "forced": False},
        {"t": STOPPED, "event": "exited", "node": "n1", "pid": 8, "code": 0, "expected": True},
        {**end, "t": STOPPED + 1, "over": end["t"]},
    ]
    verdict = judge(load(SCENARIO).scenario, events)
    assert verdict.verdict == ("violated" if failed else "held")
    assert failed <= {cause.condition for one in verdict.expectations for cause in one.causes}
