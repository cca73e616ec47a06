"""Votes, health, proposals and panics, in variants that the generated runs do not have."""

from dataclasses import replace
from random import Random

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.networks.drivers import nodes_of
from runner.plan import planner
from runner.scenario import load
from runner.scenario.standard.voting_power import power_facts
from tests.recorded import store
from tests.runner.judge.test_standard_checks import failed
from tests.truth.phrases.recording import events_of, journal_of, scenario_of
from tests.truth.phrases.world import NODES, START, Script

pytestmark = pytest.mark.long

HEAL = START + 4
BASE = {
    "step": "kill",
    "fault_s": 4.0,
    "powers": (1,) * 5,
    "reports": "height",
    "node": "n3",
    "has_workload": False,
}


def verdict_of(facts=lambda t, node: {}, log=(), until=HEAL + 30, second_crash=None, keys=None, **fields):
    class Variant(Script):
        end = until

        def report(self, t, node):
            report = super().report(t, node)
            if isinstance(report, str):
                return report
            return {name: value for name, value in (report | facts(t, node)).items() if value is not ...}

    script = Variant(**{"defect": "", **BASE, **fields})
    scenario, journal = scenario_of(script, **keys or {}), journal_of(script)
    if second_crash:
        journal.kill(*second_crash, NODES, "again")
    return judge(scenario, events_of(scenario, journal, "n3", log), stages=False)


def omitted(verdict):
    return {(one.check, one.fact) for one in verdict.not_checked}


@pytest.mark.parametrize(
    ("fact", "before", "after"),
    [("is_voting", 1, 0), ("catching_up", False, True), ("status", "OK", "stuck")],
)
def test_a_health_fact_must_be_as_before(fact, before, after):
    verdict = verdict_of(lambda t, node: {fact: after if node == "n1" and t > HEAL else before})
    assert failed(verdict) == {"healthy"}


def test_a_role_that_moves_and_an_unknown_fact_are_listed_as_not_checked():
    verdict = verdict_of(lambda t, node: {"active": node == NODES[t > START], "cold": t < START})
    assert verdict.verdict == "held"
    assert omitted(verdict) >= {("healthy", "active"), ("facts", "cold")}


def lottery(t, entrants):
    return Random(int(2 * t)).choice(entrants)


@pytest.mark.parametrize(
    "proposer",
    [
        lambda t: NODES[t > START],
        lambda t: "abcde"[int(2 * t) % 3 + 2 * (t > START)],
        lambda t: lottery(t, range(64)),
        lambda t: "n1" if int(2 * t) == 9 else lottery(t, NODES[1:]),
    ],
    ids=["new leader", "new committee", "many validators", "small miner"],
)
def test_a_proposer_may_have_no_further_turn(proposer):
    verdict = verdict_of(lambda t, node: {"proposer": proposer(t)}, powers=(1, 20, 20, 20, 20))
    assert verdict.verdict == "held"
    assert "proposes" in dict(omitted(verdict))


def test_a_lottery_shows_a_silent_validator_in_the_end():
    verdict = verdict_of(
        lambda t, node: {"proposer": lottery(t, "abc" if t > START else "abcd")}, until=HEAL + 80
    )
    assert failed(verdict) == {"proposes"}


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("t", "line", "is_crash"),
    [
        (2.0, "thread 'pruner' panicked at src/store.rs:88:5:", True),
        (25.0, "thread 'recovered-blocks' panicked at src/recovered.rs:1:1: not recovered", True),
        (25.0, "2027-01-01T00:00:00Z ERROR panic: nil map", True),
        (25.0, '{"level":"panic","msg":"bad index"}', True),
        (25.0, '{"level":"panic","msg":"bad index","recovered":false}', True),
        (25.0, "ERROR panic: nil map (recovered)", False),
        (25.0, "INFO abort on panic: false", False),
    ],
)
def test_only_an_unrecovered_panic_is_a_crash(t, line, is_crash):
    assert failed(verdict_of(log=[(t, line)], until=HEAL + 8)) == ({"no_crash"} if is_crash else set())


@pytest.mark.parametrize(
    ("step", "lost", "is_damage"),
    [("restart-all", 2, False), ("restart-all", 8, True), ("blackout", 8, False)],
)
def test_only_a_crash_may_take_unflushed_blocks(step, lost, is_damage):
    def facts(t, node):
        height = int(2 * t) - (t > HEAL) * (9 + lost)
        head = [height, f"{height}{t > HEAL and height > 2 * START - lost}"]
        return {"height": height, "head": head, "state": head, "proposer": "n1"}

    verdict = verdict_of(facts, step=step, reports="head")
    assert failed(verdict) == ({"keeps_chain"} if is_damage else set())


@pytest.mark.parametrize(("since", "outcome"), [(HEAL, "violated"), (HEAL + 8, "inconclusive")])
def test_an_unverified_fault_does_not_excuse_the_failure_that_it_interrupted(since, outcome):
    script = Script(defect="", **BASE)
    journal, scenario = replace(journal_of(script), until=HEAL + 45), scenario_of(script)
    journal.split(HEAL + 4, HEAL + 5, [["n2"], ["n1", "n3", "n4", "n5"]], "unseen", watched=False)
    journal.world.facts = lambda t, node: "refused" if node == "n1" and t > since else script.report(t, node)
    assert judge(scenario, events_of(scenario, journal)).verdict == outcome


def test_one_recovery_does_not_cover_two_panics():
    lines = [
        "thread 'votes' panicked at a.rs:1:1",
        "thread 'rpc' panicked at b.rs:1:1",
        "recovered from panic",
    ]
    assert failed(verdict_of(log=[(25 + n / 5, line) for n, line in enumerate(lines)])) == {"no_crash"}


def test_a_node_that_is_mostly_unhealthy_has_not_recovered():
    assert failed(verdict_of(lambda t, node: {"synced": t < HEAL or t % 2 == 0})) == {"healthy"}


@pytest.mark.parametrize("turn_at", [12.0, 99.0])
def test_a_small_validator_is_neither_blamed_nor_credited_for_a_rare_turn(turn_at):
    def facts(t, node):
        return {"proposer": "n4" if t == turn_at else NODES[int(2 * t) % 3]}

    verdict = verdict_of(facts, powers=(15, 15, 15, 1, 0))
    assert verdict.verdict == "held"
    assert "proposes" in dict(omitted(verdict))


@pytest.mark.parametrize(("defect", "state"), [("", "held"), ("follower", "open")])
def test_a_brief_run_waits_for_a_validator_that_has_yet_to_propose(defect, state):
    script, now = Script(defect=defect, **BASE), HEAL + 9
    live = LiveJudge(scenario := scenario_of(script), derives=True)
    for event in events_of(scenario, journal_of(script)):
        if event["t"] <= now:
            live.feed(event)
    assert [one.state for one in live.pending(now) if one.phase == "after"] == [state]


def test_a_permanent_kill_does_not_excuse_another_validator():
    script = Script(defect="follower", **BASE)
    journal, scenario = journal_of(script), scenario_of(script)
    journal.step("gone", "kill", HEAL + 2, None, targets=["n5"], claims=("down",))
    journal.model(HEAL + 2, {"status": {"n5": {"is": "down"}}})
    assert "proposes" in failed(judge(scenario, events_of(scenario, journal)))


@pytest.mark.parametrize(("speed", "is_lost"), [(15, False), (2, True)])
def test_blocks_from_before_the_run_may_be_replayed(speed, is_lost):
    def facts(t, node):
        height = int(min(200 + 2 * t, speed * (t - HEAL) if t > HEAL else 999))
        return {"height": height, "state": [height, "s"], "proposer": "n1"}

    assert ("keeps_chain" in failed(verdict_of(facts, step="restart-all"))) == is_lost


def cometbft(*groups, pick="f"):
    nodes = [{"group": f"g{n}", "names": "vf"[n], "run": ["node"], **one} for n, one in enumerate(groups)]
    timeline = [{"at": "1s", "for": "5s", "kill": {"pick": pick, "by": "stake"}}]
    network = {"driver": "local", "observe": "cometbft", "nodes": nodes}
    return load({"seatrial": 2, "network": network, "timeline": timeline}).scenario


@pytest.mark.parametrize(("keys", "groups"), [({}, ["g0", "g1"]), ({"stake": 0}, ["g0"]), ({"stake": 1}, [])])
def test_a_declared_stake_takes_precedence(keys, groups):
    assert list(power_facts(cometbft({"count": 4}, {"count": 2, **keys}))) == groups


@pytest.mark.parametrize("pick", ["f", "any f"])
@pytest.mark.parametrize("seed", range(8))
def test_f_follows_the_reported_power(pick, seed):
    scenario = cometbft({"count": 4}, {"count": 2}, pick=pick)
    stakes = {"v1": 40, "v2": 30, "v3": 20, "v4": 10, "f1": 0, "f2": 0}
    plan = planner.with_stakes(planner.make(scenario, nodes_of(scenario.network), seed), stakes)
    assert plan.occurrences[0].chosen.targets in [("v2",), ("v3", "v4")]


def test_real_cometbft_owes_no_service_without_40_percent_of_its_power():
    verdict = store.judged(store.files_of("recorded/candidates::cometbft-with-unequal-power", 0))
    assert {one["name"]: one["verdict"] for one in verdict["expectations"]}["validators propose"] == "held"
    assert [one["cause"] for one in verdict["not_checked"] if one["check"] == "available"] == ["unexamined"]
