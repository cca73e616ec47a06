"""Each layer is judged by itself, and facts in different units are never compared."""

import json

import pytest

from runner.evidence.decision import layer_split
from runner.evidence.findings.evidence import Coverage
from runner.judge.blind_spots.analysis import examine
from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.plan.validate.unobserved_facts import unobserved_fact_warnings
from runner.scenario import load
from tests.builders.ethereum import CL, EL, END, FIRST_SLOT, GROUPS, START, Devnet, slot_at
from tests.ci.marks import full

pytestmark = pytest.mark.long

AFTER = {"after": "fault", "within": "30s"}
HEALTHY = [
    {"agree": "head"},
    "lag <= 2",
    "fork_depth <= 1",
    "fresh_final",
    "prefix_intact",
    "synced",
    {"progress": "height"},
    "connected",
    {"connected": {"graph": "peers"}},
    {"is": "degree == 3", "graph": "peers"},
    "degree == 3",
    {"degree_recovers": {"to": "100%"}},
    "components == 1",
    "no_cut_vertex",
]
SAFE = [{"no_conflict": "finalized"}, {"never_back": "finalized"}, "prefix_intact"]
CUSTOM = [
    {
        "http": f"/eth/v1/beacon/headers/{block}",
        "ports": {"http": 5052},
        "facts": {"head": ["data.header.message.slot", "data.root"]},
    }
    for block in ("head", "$height")
]


def stuck(nodes, at=START):
    return lambda node, t: min(t, at) if node in nodes else t


@pytest.mark.full
@pytest.mark.parametrize("participants", [True, False])
def test_all_expectations_hold_on_a_healthy_network_with_two_layers(participants):
    expect = [*({**AFTER, "that": that} for that in HEALTHY), *({"always": that} for that in SAFE)]
    verdict = Devnet(participants=participants).judged(
        *({**e, "name": f"e{i}"} for i, e in enumerate(expect))
    )
    assert [(e.name, e.reason) for e in verdict.expectations if e.verdict != "held"] == []
    assert verdict.incidents == ()


@pytest.mark.parametrize(
    ("that", "nodes"),
    [
        ({"progress": "height"}, EL),
        full({"progress": "height"}, CL),
        ({"agree": "head"}, ["el2"]),
        full("lag <= 2", ["el2"]),
        ("lag <= 2", ["cl2"]),
        full({"agree": {"fact": "head", "of": "el2"}}, ["el2"]),
        ("fresh_final", ["el2"]),
        full("fresh_final", ["cl2"]),
    ],
)
def test_a_halt_in_only_one_layer_is_a_violation(that, nodes):
    assert Devnet(head_at=stuck(nodes), final_at=stuck(nodes)).result(**AFTER, that=that) == "violated"


def test_required_node_count_of_a_fact_condition_includes_nodes_of_all_layers():
    devnet = Devnet(head_at=stuck(["el2"]), final_at=stuck(["el2"]))
    assert devnet.result(**AFTER, that={"is": "lag <= 2", "share": "exactly 7"}) == "held"
    assert devnet.result(**AFTER, that={"is": "lag <= 2", "share": 8}) == "violated"


@pytest.mark.parametrize(
    ("share", "result"), [full("80%", "held"), full("87%", "held"), full(7, "held"), ("90%", "violated")]
)
def test_required_node_count_of_a_progress_condition_includes_nodes_of_all_layers(share, result):
    devnet = Devnet(head_at=stuck(["el2"]), final_at=stuck(["el2"]))
    assert devnet.result(**AFTER, that={"progress": {"fact": "height", "share": share}}) == result


@pytest.mark.parametrize(
    ("examined", "expected"), [(4, ["8 of 8 nodes"]), (0, ["4 of 4 nodes", "0 of 4 nodes"])]
)
def test_node_coverage_is_summed_across_layers_unless_too_few_nodes_of_one_layer_were_examined(
    examined, expected
):
    layers = [Coverage("nodes", 4, 4, minimum=1), Coverage("nodes", examined, 4, minimum=1)]
    assert list(map(str, layer_split._total_coverage(layers))) == expected


def test_where_selector_computes_lag_within_each_layer():
    assert Devnet().result(**AFTER, that={"is": "synced", "where": "lag <= 2", "share": 8}) == "held"


@pytest.mark.parametrize("layer", [full(EL), CL])
@pytest.mark.parametrize("that", ["connected", {"connected": {"graph": "peers"}}, "components == 1"])
def test_split_in_one_layer_violates_connectivity_even_if_the_other_layer_is_connected(layer, that):
    def peers(node, t):
        own = EL if node in EL else CL
        return own if own is not layer or t < START else own[:2] if node in own[:2] else own[2:]

    assert Devnet(peers=peers).result(**AFTER, that=that) == "violated"


def test_connected_predicate_is_violated_if_layers_are_unlinked_even_with_no_participants_declared():
    assert Devnet(participants=False, inner_links=()).result(**AFTER, that="connected") == "violated"


def test_recovery_from_a_partition_holds_even_if_a_later_fault_kills_a_validator_client():
    def faults(journal):
        journal.split(START, END, [EL[:1], EL[1:]], "fault").kill(END + 1, 79.0, ["vc1"], "other")

    assert Devnet(fault=faults).result(**AFTER, that=["synced", "connected"]) == "held"


def test_isolated_predicate_holds_for_a_client_connected_only_to_clients_of_its_own_participant():
    def peers(node, t):
        return EL if node in EL else [] if node == "cl1" else CL[1:]

    assert Devnet(peers=peers).result(**AFTER, that={"isolated": {"of": "cl1"}}) == "held"


@pytest.mark.parametrize("node", [full("el2"), "cl2"])
@pytest.mark.parametrize("that", SAFE)
def test_rewriting_a_finalized_block_is_a_violation_in_either_layer(node, that):
    devnet = Devnet(
        salt=lambda n, t, slot: "other" if n == node and t > END + 10 and slot < slot_at(START) - 7 else ""
    )
    assert devnet.result(always=that) == "violated"


def test_no_conflict_predicate_detects_finalized_forks_whose_blocks_are_in_different_slots():
    def filled(node, t, slot):
        return slot < slot_at(START) or (slot % 2 == 0) == (node[-1] in "12")

    verdict = Devnet(filled=filled).judged({"always": {"no_conflict": {"fact": "finalized", "of": "cl"}}})
    assert verdict.expectations[0].verdict == "violated"
    assert [incident.kind for incident in verdict.incidents] == ["conflict"]


def replaying(node, t):
    return t - 16 if node == "cl1" and END <= t < END + 5 else t


def test_beacon_node_that_resumes_from_an_older_head_does_not_violate_never_back():
    assert Devnet(head_at=replaying).result(always={"never_back": "finalized"}) == "held"


@pytest.mark.parametrize("that", [{"never_back": "finalized"}, full("prefix_intact")])
def test_finality_rollback_violates_never_back_and_prefix_intact(that):
    def final_at(node, t):
        return 0 if node == "cl1" and END <= t < END + 8 else t

    assert Devnet(final_at=final_at).result(always=that) == "violated"


@pytest.mark.parametrize("that", [{"never_back": "finalized"}, full("prefix_intact")])
@pytest.mark.parametrize(("stored", "result"), [(False, "held"), (True, "violated")])
def test_finality_rollback_after_a_kill_is_excused_only_if_the_lost_finality_was_not_yet_in_a_block(
    that, stored, result
):
    tick = 2 * 8.0
    devnet = Devnet(
        fault=lambda journal: journal.kill(START, END, ["cl1"], "fault"),
        silent=lambda node, t: node == "cl1" and START <= t < END + 0.5,
        head_at=stuck(()) if stored else lambda node, t: min(t, tick - 1) if node == "cl1" and t < END else t,
        final_at=lambda node, t: tick - 1 if node == "cl1" and END <= t < END + 14 else t,
    )
    assert devnet.result(always=that) == result


@pytest.mark.parametrize(("halts", "result"), [full(False, "held"), (True, "violated")])
def test_fresh_finality_check_matches_an_epoch_checkpoint_to_a_block_by_hash(halts, result):
    checkpoint = {
        "http": "/eth/v1/beacon/states/head/finality_checkpoints",
        "ports": {"http": 5052},
        "units": {"finalized": "epoch"},
        # Larger than any slot, so a comparison of the numbers would pass.
        "facts": {"finalized": ["data.finalized.epoch + 1000", "data.finalized.root"]},
    }
    groups = {
        "cl": {"observe": [{**CUSTOM[0], "layer": "blocks", "units": {"head": "slot"}}, checkpoint]},
        "el": GROUPS["el"],
    }
    devnet = Devnet(groups=groups, final_at=stuck(CL if halts else ()))
    assert devnet.result(**AFTER, that={"fresh_final": {"of": "cl"}}) == result


@pytest.mark.parametrize(("forks", "result"), [full(False, "held"), (True, "violated")])
def test_nodes_without_a_declared_layer_are_compared_with_nodes_that_use_a_preset(forks, result):
    groups = {"el": GROUPS["el"], "cl": {"observe": "beacon"}, "own": {"observe": CUSTOM}}
    devnet = Devnet(
        groups=groups, participants=False, salt=lambda n, t, slot: "fork" if forks and n[:3] == "own" else ""
    )
    assert devnet.result(**AFTER, that={"agree": {"fact": "head", "of": ["cl", "own"]}}) == result


def test_a_fact_from_a_query_added_to_a_preset_is_compared_across_layers():
    def observe(preset, value):
        return {"observe": [preset, {"facts": {"chain": f"`{value}`"}}]}

    devnet = Devnet(groups={"el": observe("geth", 1), "cl": observe("beacon", 2)})
    assert devnet.result(**AFTER, that={"agree": "chain"}) == "violated"


def test_custom_query_with_its_own_layer_is_not_compared_with_other_layers():
    groups = {"el": GROUPS["el"], "cl": {"observe": [{**CUSTOM[0], "layer": "blocks"}, CUSTOM[1]]}}
    assert Devnet(groups=groups).result(**AFTER, that={"agree": "head"}) == "held"


def test_result_is_unknown_if_only_clients_that_lack_the_fact_are_targeted():
    assert Devnet().result(**AFTER, that={"is": "synced", "of": "vc"}) == "unknown"


@pytest.mark.parametrize(("of", "result"), [(["vc3", "el1"], "unknown"), full(["vc3", "el3"], "held")])
def test_selected_client_that_lacks_a_fact_is_skipped_only_if_its_partner_client_is_also_selected(of, result):
    assert Devnet().result(**AFTER, that={"progress": {"fact": "height", "of": of}}) == result


@pytest.mark.parametrize(
    ("that", "reason"),
    [
        ({"agree": {"fact": "head", "of": "vc"}}, "the nodes of vc are not queried for 'head'"),
        ({"proposed": {"validators": [4, 4]}}, "2 items for 4 participants"),
        ({"missed_slots": {"at_most": 0, "over": "3 epochs"}}, "lasts only about 20 s"),
    ],
)
def test_validation_warns_about_a_condition_that_can_never_be_evaluated(that, reason):
    devnet = Devnet(until=6.0)
    devnet.judged({"during": "fault", "that": that})
    (warning,) = unobserved_fact_warnings(make(devnet.scenario, devnet.nodes, 1))
    assert reason in warning


def halves(journal):
    sides = [[n for n in journal.world.nodes if (n[-1] in "12") == first] for first in (True, False)]
    journal.split(START, 70.0, sides, "fault")


@pytest.mark.parametrize(("missed", "result"), [full(9, "held"), (20, "violated")])
def test_progress_predicate_tolerates_slots_missed_by_proposers_on_the_other_side_of_a_partition(
    missed, result
):
    devnet = Devnet(fault=halves, filled=lambda node, t, slot: not 0 <= slot - slot_at(START + 4) < missed)
    assert (
        devnet.result(during="fault", that={"progress": {"fact": "height", "interval": "1 slot"}}) == result
    )


def test_progress_allows_no_missed_slots_while_all_proposers_are_connected():
    devnet = Devnet(filled=lambda node, t, slot: not 0 <= slot - slot_at(START + 2) < 8)
    that = {"progress": {"fact": "height", "of": "cl", "interval": "1 slot"}}
    assert devnet.result(during="fault", that=that) == "violated"


@pytest.mark.parametrize(("stalls", "result"), [full(True, "held"), (False, "violated")])
def test_stalled_predicate_decides_within_two_epochs_whether_finality_has_stalled(stalls, result):
    devnet = Devnet(final_at=stuck(CL if stalls else ()))
    that = {"stalled": {"fact": "finalized", "of": "cl", "interval": "1 epoch"}}
    assert devnet.result(during="fault", that=that) == result


@pytest.mark.full
def test_halt_of_each_layer_needs_its_own_check():
    devnet = Devnet()
    verdict = devnet.judged({"always": {"progress": {"fact": "height", "of": "el", "interval": "1 slot"}}})
    (spot,) = examine(verdict, devnet.scenario, devnet.events, ["halt"])
    assert spot.nodes == tuple(CL)


@pytest.mark.full
@pytest.mark.parametrize(
    ("defect", "that"), [("fork", {"no_conflict": "head"}), ("lost_connections", "connected")]
)
def test_validator_client_is_not_listed_as_a_blind_spot_for_forks_or_lost_connections(defect, that):
    devnet = Devnet(until=60.0)
    verdict = devnet.judged({"always": that})
    assert verdict.expectations[0].verdict == "held"
    assert verdict.reported_peers["peers"]["not_compared"] == []
    spots = examine(verdict, devnet.scenario, devnet.events, [defect])
    assert not [spot for spot in spots if "vc1" in getattr(spot, "nodes", ())]


def test_final_audit_reads_the_blocks_of_each_layer_near_the_chain_tip_of_that_layer():
    devnet = Devnet(until=50.0)
    devnet.judged({"always": {"no_conflict": "head"}})
    (audit,) = (event for event in devnet.events if event["event"] == "audit" and event["fact"] == "head")
    assert min(height for height, _ in audit["nodes"]["cl1"]["points"]) >= FIRST_SLOT


@pytest.mark.parametrize("that", ["synced", "slashed == 0"])
def test_validation_does_not_warn_about_a_fact_that_at_least_one_client_of_a_participant_reports(that):
    devnet = Devnet(until=6.0)
    devnet.judged({"always": that})
    assert list(unobserved_fact_warnings(make(devnet.scenario, devnet.nodes, 1))) == []


def test_validation_warns_if_two_presets_report_the_same_fact(tmp_path):
    (tmp_path / "own.yaml").write_text(json.dumps({"observe": CUSTOM}))
    observe = ["geth", str(tmp_path / "own.yaml")]
    scenario = load(
        {"seatrial": 2, "network": {"driver": "local", "nodes": {"run": ["x"]}, "observe": observe}}
    ).scenario
    (warning,) = unobserved_fact_warnings(make(scenario, describe_nodes(scenario.network), 1))
    assert "both report head" in warning


def problems(*observe):
    nodes = [
        {"group": f"g{i}", "names": f"g{i}n", "count": 1, "run": ["x"], "observe": one}
        for i, one in enumerate(observe)
    ]
    return [
        str(problem)
        for problem in load({"seatrial": 2, "network": {"driver": "local", "nodes": nodes}}).problems
    ]


@pytest.mark.parametrize(
    ("observe", "message"),
    [
        (["beacon", {**CUSTOM[0], "units": {"head": "block"}}], "has the unit 'slot' in the group 'g0'"),
        ([{**CUSTOM[0], "units": {"tip": "slot"}}], "'tip' is not a fact of this query"),
        ([[{**CUSTOM[0], "layer": "a"}, {**CUSTOM[1], "layer": "b"}]], "a node has one layer"),
        ([{"use": "geth", "units": {"head": "slot"}}], "'units' cannot be added to a preset"),
    ],
)
def test_contradictory_unit_or_layer_declarations_are_rejected(observe, message):
    (problem,) = problems(*observe)
    assert message in problem
