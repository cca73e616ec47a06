"""A chain that does not grow is named before its workload is blamed."""

from math import inf

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.predicates.service.workload_coverage import CHECK_CHAIN, CHECK_SEND
from runner.scenario import load
from tests.builders.formats import OWN_CHECKS
from tests.builders.journals import Journal, World, chain, names
from tests.builders.workload_events import Load

NODES = names(2)
REQUEST = {"http": "/$key", "ports": {"api": 80}}


def unserved(preset, top, until, zero, **keys):
    network = {
        "driver": "local",
        "nodes": {"group": "miners", "names": "n", "count": 2, "run": ["x"]},
        "observe": preset,
        "recovery": "10s",
    }
    workload = {"name": "payments", "rate": "50/s", "send": REQUEST, "find": REQUEST}
    timeline = [{"at": "2s", "for": "2s", "kill": "n1", "name": "crash"}]
    document = {"seatrial": 2, "network": network, "workload": workload, "timeline": timeline}
    journal = Journal(World(NODES, lambda t, node: chain(min(t, top))), until, zero=zero)
    Load(NODES, until, at=1.0, answer=lambda node, due: ("unknown", "timeout")).write(journal)
    return load({**document, "limits": {"lose_quorum": True}, **keys}).scenario, journal


@pytest.mark.parametrize(
    ("preset", "top", "height"),
    [
        ("evm", 0, 0),
        ("evm", 2, 2),
        ("cometbft", 0, 0),
        ("evm", 20, 20),
        ("evm", inf, None),
        ("etcd", 0, None),
    ],
)
def test_a_failed_steady_state_names_a_standstill(preset, top, height):
    scenario, journal = unserved(preset, top, 70.0, None)
    watch = LiveJudge(scenario)
    for event in journal.events():
        if event["t"] <= 66:
            watch.feed(event)
    status = watch.steady(66.0)
    assert status.failed
    assert (status.standstill and status.standstill.height) == height
    assert status.remedy == (CHECK_SEND if height is None else CHECK_CHAIN)


@pytest.mark.parametrize("that", ["nothing_lost", "serves"])
@pytest.mark.parametrize(("top", "remedy"), [(0, CHECK_CHAIN), (13, CHECK_SEND), (inf, CHECK_SEND)])
def test_only_a_standstill_before_the_faults_explains_an_unserved_workload(that, top, remedy):
    expect = [{"after": "crash", "within": "10s", "that": that}]
    scenario, journal = unserved("evm", top, 30.0, 10.0, expect=expect, **OWN_CHECKS)
    (result,) = judge(scenario, journal.kill(12.0, 14.0, ["n1"]).events()).expectations
    assert remedy in result.remedy
