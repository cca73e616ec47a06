"""A killed Ethereum client may start from an older final block. No other rollback is excused."""

from dataclasses import replace

import pytest

from runner.campaigns.trials.symptoms import damage_in
from runner.judge.judge import judge
from runner.scenario import load
from runner.scenario.format_1 import PASSIVE_CHECKS
from tests.builders import ethereum
from tests.builders.journals import Journal, World, names
from tests.ci.marks import full

pytestmark = pytest.mark.long

NODES = names(4)
KILL, START, END = 30.0, 32.0, 70.0
CHECKPOINTS = "justified", "finalized", "finalized_slot"
both_presets = pytest.mark.parametrize("preset", ["geth", full("beacon")])


def replay(t):
    return min(t, 2 + 8 * (t - START))


def verdict_of(preset, height=replay, *, killed=("n1",), branch="a", stop=None, silent=True, end=END, **keys):
    def facts(t, node):
        if silent and node in killed and KILL < t <= START:
            return "refused"
        tip, salt = (int(height(t)), branch) if t > START and node in ("n1", *killed) else (int(t), "a")
        final = max(0, tip - 2)
        block = [final, f"{salt if final > 20 else 'a'}{final}"]
        return {"height": tip, "head": [tip, f"a{tip}"], **dict.fromkeys(CHECKPOINTS, block)}

    journal = Journal(World(NODES, facts), end).kill(
        KILL, START, list(killed), signal="term" if stop else "kill"
    )
    if stop:
        journal.add("stopping", KILL + 0.006, node="n1", signal="term", timeout_s=10)
        journal.add("stopped", KILL + 0.02, node="n1", text="", **stop)
    network = {"driver": "local", "nodes": {"count": 4, "run": ["x"]}, "observe": preset, "recovery": "30s"}
    timeline = [{"for": "2s", "kill": list(killed), "name": "crash"}]
    loaded = load(
        {"seatrial": 2, "network": network, "timeline": timeline, "limits": {"lose_quorum": True}, **keys}
    )
    events = journal.events()
    for node in events[0]["nodes"]:
        node["group"] = "nodes"
    return judge(loaded.scenario, events)


def rollback_result(verdict):
    return next(one for one in verdict.expectations if one.name == "no rollback")


@pytest.mark.sampled(1)
@pytest.mark.parametrize("killed", [["n1"], NODES])
@both_presets
def test_killed_nodes_may_regain_their_blocks(preset, killed):
    verdict = verdict_of(preset, killed=killed)
    assert verdict.verdict == "held", verdict.reasons
    assert not damage_in(verdict)


@both_presets
def test_a_forced_stop_counts_as_a_kill(preset):
    assert rollback_result(verdict_of(preset, stop={"forced": True, "code": -9})).verdict == "held"


DEFECTS = {
    "never regained": {"height": lambda t: min(20, replay(t))},
    "replaced": {"branch": "b"},
    "replaced everywhere": {"branch": "b", "killed": NODES},
    "chain made again": {"height": lambda t: 2 + t - START, "killed": NODES},
    "graceful stop": {"stop": {"forced": False, "code": 0}},
    "another node killed": {"killed": ["n2"]},
    "second fall": {"height": lambda t: 3 if 34 < t < 35 else replay(t)},
    "later fall": {"height": lambda t: 3 if 50 < t < 52 else t},
    "fall after an unseen restart": {
        "height": lambda t: START if t < 36 else 3 if t < 38 else t,
        "silent": False,
    },
}


@pytest.mark.sampled(1)
@pytest.mark.parametrize("name", DEFECTS)
@both_presets
def test_any_other_rollback_is_damage(preset, name):
    verdict = verdict_of(preset, **DEFECTS[name])
    (cause,) = rollback_result(verdict).causes
    assert cause.condition == "never_back"
    assert "n1" in cause.nodes
    assert "rollback" in {one.kind for one in damage_in(verdict)}


@both_presets
def test_a_run_that_ends_during_the_replay_is_undecided(preset):
    assert rollback_result(verdict_of(preset, lambda t: t - 25, end=45.0)).verdict == "unknown"


@both_presets
def test_other_presets_and_explicit_expectations_allow_no_rollback(preset):
    for verdict in (verdict_of("evm"), verdict_of(preset, expect=[{"always": {"never_back": "finalized"}}])):
        assert [one.kind for one in damage_in(verdict)] == ["rollback"]


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("killed", "follower", "delay_s", "is_damage"),
    [("cl1", "el1", 4, False), ("cl1", "el1", 16, True), ("cl1", "el2", 4, True), ("el1", "cl1", 4, True)],
)
def test_only_its_own_execution_client_may_follow_a_replaying_beacon_node(
    killed, follower, delay_s, is_damage
):
    def final_at(node, t):
        since_s = t - ethereum.END
        is_low = 0 <= since_s < 8 if node == killed else node == follower and 0 <= since_s - delay_s < 4
        return 0 if is_low else t

    devnet = ethereum.Devnet(
        until=64.0,
        fault=lambda journal: journal.kill(ethereum.START, ethereum.END, [killed], "fault"),
        silent=lambda node, t: node == killed and ethereum.START <= t < ethereum.END + 0.5,
        final_at=final_at,
    )
    devnet.judged({"always": "no_crash"})
    verdict = judge(replace(devnet.scenario, passive=PASSIVE_CHECKS), devnet.events)
    assert [one.nodes for one in verdict.incidents if one.kind == "rollback"] == [(follower,)] * is_damage
