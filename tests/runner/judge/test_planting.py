"""Planted defects are consistent with the rest of the journal, and visible to the predicate made for them."""

import copy

import pytest

from runner.judge.judge import judge
from runner.judge.planting import samples
from runner.judge.planting.defects import NO_EFFECT, UNOBSERVED
from runner.judge.planting.plant import plant
from runner.records.blind_spots import DEFECTS
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.builders.workload_events import Load

NODES = names(4)
CHECKS = {
    "crash": "no_crash",
    "silence": "up",
    "halt": {"progress": {"fact": "height"}},
    "stuck_node": {"agree": {"fact": "head"}},
    "fork": {"no_conflict": {"fact": "finalized"}},
    "conflict": {"no_conflict": {"fact": "finalized"}},
    "refused_writes": "serves",
    "rollback": {"never_back": {"fact": "finalized"}},
    "lost_connections": "connected",
    "lost_write": "nothing_lost",
}


def run(facts=lambda t, node: chain(t)):
    journal = Journal(World(NODES, facts), 40).split(8, 12, [NODES[:2], NODES[2:]]).kill(14, 16, ["n4"])
    return Load(NODES[:3], 36, rate=6).write(journal).events()


def facts_of(events, node, fact):
    return [(t, state.facts.get(fact)) for t, state in samples.replay(events, [node])]


@pytest.mark.parametrize("defect", DEFECTS)
def test_a_planted_defect_violates_the_matching_predicate_and_leaves_the_faults_verified(defect):
    events, checked = run(), scenario(expect("always", CHECKS[defect]))
    before = copy.deepcopy(events)
    verdict = judge(checked, plant(events, defect, "n2", 25).events)
    assert verdict.verdict == "violated"
    assert [(fault.effective, fault.healed) for fault in verdict.faults] == [(True, True)] * 2
    assert judge(checked, events).verdict == "held"
    assert events == before


def test_a_conflict_is_planted_at_a_height_that_another_node_reported_too():
    def facts(t, node):
        height = int(t) if node == "n2" else int(t) // 4 * 4
        return {"finalized": [height, f"h{height}"]}

    planted = plant(Journal(World(NODES, facts), 40).events(), "conflict", "n2", 25)
    assert judge(scenario(expect("always", CHECKS["conflict"])), planted.events).verdict == "violated"


@pytest.mark.parametrize("defect", DEFECTS)
def test_events_before_the_planted_defect_are_unchanged(defect):
    events = run()
    planted = plant(events, defect, "n2", 25)
    assert planted.at >= 25
    assert [e for e in planted.events if e["t"] < 25] == [e for e in events if e["t"] < 25]


@pytest.mark.parametrize("defect", ["silence", "halt", "stuck_node", "fork", "rollback", "lost_write"])
def test_planted_defect_is_reported_as_unobserved_if_the_run_has_no_queries_or_workloads(defect):
    events = Journal(World(NODES, lambda t, node: None), 20).events()
    assert plant(events, defect, "n2", 10) == UNOBSERVED


def test_planting_a_halt_or_fork_in_a_stopped_chain_has_no_effect():
    events = Journal(World(NODES, lambda t, node: chain(min(t, 10))), 20).events()
    assert [plant(events, defect, "n2", 15) for defect in ("halt", "fork")] == [NO_EFFECT] * 2


def test_planted_defect_is_not_erased_by_a_later_full_state_sample():
    events = run()
    frame = next(e for e in events if e["event"] == "sample" and e["t"] == 30)
    frame |= {"key": True, "nodes": {node: {"answers": True, "facts": chain(30)} for node in NODES}}
    heights = facts_of(plant(events, "stuck_node", "n2", 25).events, "n2", "height")
    assert {height for t, height in heights if t >= 25} == {24}


def test_planted_transient_rollback_lasts_one_polling_interval_of_its_fact():
    events = run()
    for event in events:
        if event["event"] == "sample" and event["t"] % 4 == 0:
            event["nodes"]["n2"]["observed"] = {"finalized": event["t"]}
    planted = plant(events, "rollback", "n2", 25, is_permanent=False).events
    pairs = zip(facts_of(events, "n2", "finalized"), facts_of(planted, "n2", "finalized"), strict=True)
    changed = [old[0] for old, new in pairs if old != new]
    assert (changed[0], changed[-1]) == (28, 31.5)


def test_planted_fork_or_halt_also_changes_the_final_audit():
    events = run()
    points = [[5, "b0005"], [30, "b0030"]]
    audit = {node: {"points": points, "asked": 2, "why": ""} for node in NODES}
    events.insert(-3, {"t": 40.0, "event": "audit", "fact": "finalized", "nodes": audit})
    never_back = scenario(expect("always", {"never_back": {"fact": "finalized"}}))
    for defect in ("fork", "halt"):
        planted = plant(events, defect, "n2", 25).events
        assert judge(never_back, planted).verdict == "held"
        assert [30, "b0030"] not in planted[-4]["nodes"]["n2"]["points"]


def test_planted_crash_waits_until_the_node_is_running_and_ends_when_a_fault_restarts_the_node():
    assert plant(run(), "crash", "n4", 15).at > 16
    states = samples.replay(plant(run(), "crash", "n4", 10).events, ["n4"])
    silent = [t for t, state in states if not state.answers]
    assert (silent[0], silent[-1]) == (10, 16)


def test_planted_connection_loss_updates_the_peer_lists_of_both_ends():
    def facts(t, node):
        return {"graph:peers": " ".join(n for n in NODES if n != node), "peers": 3}

    planted = plant(run(facts), "lost_connections", "n2", 25).events
    last = {node: [facts_of(planted, node, f)[-1][1] for f in ("graph:peers", "peers")] for node in NODES[:2]}
    assert last == {"n1": ["n3 n4", 2], "n2": ["", 0]}


def test_planted_rollback_is_postponed_until_the_node_reports_the_fact():
    def facts(t, node):
        return {**chain(t), "finalized": None} if 24 <= t < 26 else chain(t)

    planted = plant(run(facts), "rollback", "n2", 25, is_permanent=False).events
    assert [value[0] for t, value in facts_of(planted, "n2", "finalized") if 26 <= t <= 27] == [24, 21, 25]
