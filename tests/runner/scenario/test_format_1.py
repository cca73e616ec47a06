"""A scenario in format 1 keeps its meaning, but a new run does not hold despite recorded damage."""

import pytest

from runner.engine.interim_read_back import preceded_steps
from runner.engine.journal_entries import header
from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import judge
from runner.networks.drivers import nodes_of
from runner.plan import edits
from runner.plan.planner import make
from runner.scenario import load
from tests.builders.journals import Journal, World, chain, names
from tests.builders.workload_events import Load

NODES, END = names(4), 24.0
NETWORK = {"driver": "local", "nodes": {"count": 4, "use": "devnet"}}
ETCD = {"driver": "local", "nodes": {"count": 5, "run": ["etcd"]}, "observe": "etcd"}
WORKLOAD = {"name": "payments", "send": "transactions", "rate": "4/s"}
STEP = {"at": "2s", "for": "4s", "isolate": "n4", "name": "split"}
DAMAGE = ["no_crash", "no_conflict", "nothing_lost"]


def document(**keys):
    expect = [{"after": "split", "within": "3s", "that": {"progress": "height"}}]
    return {"seatrial": 1, "network": NETWORK, "timeline": [STEP], "expect": expect, **keys}


def scenario(**keys):
    loaded = load(document(**keys))
    assert not loaded.problems
    return loaded.scenario


def events(damage="", *, is_new=True, facts=chain, has_load=True):
    def observed(t, node):
        if node == "n1" and 13 <= t < 15 and damage in ("no_conflict", "never_back"):
            final = chain(t, "x", 12) if damage == "no_conflict" else chain(t - 5)
            return facts(t) | {"finalized": final["finalized"]}
        return facts(t)

    journal = Journal(World(NODES, observed), END).split(12, 16, [NODES[:3], ["n4"]])
    if damage == "no_crash":
        journal.add("exited", 13.0, node="n1", code=2, expected=False).add("started", 13.1, node="n1")
    if has_load:
        is_lost = damage == "nothing_lost"
        Load(NODES, END, at=1.0, rate=4, stored=lambda *write: int(not is_lost or write[2] != 5)).write(
            journal
        )
    first, *rest = journal.events()
    plan = make(scenario(), nodes := nodes_of(scenario().network), 1)
    first = {key: value for key, value in first.items() if key != "passive_checks"}
    return [first | {"passive_checks": header(plan, nodes, "")["passive_checks"]} if is_new else first, *rest]


def failed(verdict):
    return [cause.condition for one in verdict.expectations for cause in one.causes]


@pytest.mark.parametrize("check", DAMAGE)
def test_damage_violates_a_new_run_also_when_its_stored_copy_is_judged(check):
    fresh = scenario(workload=WORKLOAD)
    for one in (fresh, load(fresh.resolved).scenario):
        verdict = judge(one, events(check))
        assert (verdict.verdict, failed(verdict)) == ("violated", [check])
        assert f"waive: [{{check: {check}" in verdict.expectations[-1].hints[-1]


@pytest.mark.parametrize("check", DAMAGE)
def test_a_run_of_an_earlier_release_still_holds(check):
    verdict = judge(scenario(workload=WORKLOAD), events(check, is_new=False))
    assert verdict.verdict == "held"
    assert any(one.is_damage for one in verdict.incidents)


@pytest.mark.parametrize("check", DAMAGE)
def test_a_waiver_allows_intended_damage_and_nothing_else(check):
    waiving = scenario(workload=WORKLOAD, waive={"check": check, "reason": "intended"})
    outcomes = {damage: judge(waiving, events(damage)) for damage in DAMAGE}
    assert [damage for damage, verdict in outcomes.items() if verdict.verdict == "held"] == [check]
    assert [one.check for one in outcomes[check].waivers] == [check]
    assert [one.waived for one in outcomes[check].incidents] == [True]


def test_a_waiver_of_some_steps_gets_the_read_back_that_dates_a_lost_write():
    timeline = [STEP, {"at": "20s", "for": "2s", "kill": "n4", "name": "crash", "after_recovery": True}]
    waiver = {"check": "nothing_lost", "steps": "crash", "reason": "intended"}
    assert preceded_steps(scenario(workload=WORKLOAD, timeline=timeline, waive=waiver)) == {"crash"}


def test_other_damage_is_only_an_incident():
    verdict = judge(scenario(workload=WORKLOAD), events("never_back"))
    assert (verdict.verdict, [one.kind for one in verdict.incidents]) == ("held", ["rollback"])


def test_a_healthy_run_needs_no_evidence_for_the_passive_checks():
    unobserved = events(facts=lambda t: {"height": int(t)}, has_load=False)
    verdict = judge(scenario(workload=WORKLOAD), unobserved)
    assert (verdict.verdict, len(verdict.expectations), verdict.not_checked) == ("held", 1, ())


@pytest.mark.parametrize(("damage", "results"), [("nothing_lost", ["unknown"]), ("", [])])
def test_a_passive_check_is_unknown_only_over_recorded_damage(damage, results):
    first, *rest = events(damage)
    stopping = {"event": "stopping", "t": 8.0, "signal": "term", "timeout_s": 1.0}
    stopped = {"event": "stopped", "t": 9.0, "code": 137, "forced": True}
    forced_stops = [event | {"node": node} for node in NODES for event in (stopping, stopped)]
    journal = [first, *sorted([*rest, *forced_stops], key=lambda one: one["t"])]
    verdict = judge(scenario(workload=WORKLOAD), journal)
    assert [one.verdict for one in verdict.expectations if one.standard] == results


def test_damage_that_an_expectation_reports_has_no_second_result():
    assert failed(judge(scenario(expect=[{"always": "no_crash"}]), events("no_crash"))) == ["no_crash"]


def test_a_single_expectation_of_a_client_is_judged_alone():
    alone = edits.with_only(scenario(), document()["expect"])
    assert judge(alone, events("no_crash")).verdict == "held"


@pytest.mark.long
@pytest.mark.parametrize("is_new", [True, False])
def test_a_crash_is_a_blind_spot_only_of_an_earlier_run(is_new):
    journal = events(is_new=is_new, has_load=False)
    verdict = with_blind_spots(judge(scenario(), journal), scenario(), journal)
    assert verdict.blind_spot_analysis == "complete"
    assert ("crash" in {one.defect for one in verdict.blind_spots}) != is_new


@pytest.mark.parametrize(("version", "quorum"), [(1, (2 / 3, False)), (2, (1 / 2, True))])
def test_only_format_2_takes_the_quorum_of_a_preset(version, quorum):
    network = scenario(seatrial=version, network=ETCD, expect=[]).network
    assert (network.quorum, network.has_quorum) == quorum


def test_the_run_gains_nothing_else():
    converted = scenario(
        network=NETWORK | {"workload": WORKLOAD}, timeline=[STEP, STEP | {"name": "failover"}]
    )
    assert (converted.expect, converted.standard, converted.workload) == (converted.explicit, set(), ())
    assert (converted.network.upgrades_in_place, converted.network.checks_stop_codes) == (True, False)
    assert converted.resolved["seatrial"] == 1  # baselines and resumed campaigns compare this document


def test_an_override_can_change_the_format():
    converted = load(document(network=NETWORK | {"workload": WORKLOAD}), sets=["seatrial=2"]).scenario
    assert (converted.has_standard_recovery, converted.passive, len(converted.workload)) == (True, set(), 1)


def test_the_features_of_format_2_are_reported_at_their_positions():
    text = """seatrial: 1
network: {driver: local, nodes: {count: 4, use: devnet}}
recovery: 10s
timeline:
  - {for: 2s, kill: n1}
  - {at: 9s, restart: nodes, roll: {}}
"""
    assert [(one.line, one.column) for one in load(text).problems] == [(3, 1), (5, 5), (6, 30)]
    assert not load(text.replace("seatrial: 1", "seatrial: 2")).problems
