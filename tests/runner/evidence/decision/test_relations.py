"""Predicates that relate nodes: single targets, splits without a majority, outliers and coverage."""

import pytest

from runner.evidence.findings.finding import Answer
from runner.scenario.model import Is
from tests.builders.journals import Journal, World, chain, found, names

HELD, VIOLATED, UNKNOWN = Answer.HELD, Answer.VIOLATED, Answer.UNKNOWN


def result(facts, check, count=5, edges=None, until=30):
    finding = found(Journal(World(names(count), facts, edges), until), check)
    assert "could not be judged" not in finding.reason
    return finding


def failing(finding):
    return [node for node, (answer, _) in finding.nodes.items() if answer is VIOLATED]


def forked(*nodes, ahead=0):
    return lambda t, n: chain(t + ahead, "x", 8) if n in nodes else chain(t)


def without(node):
    return lambda t: [(a, b) for a in names(5) for b in names(5) if a < b and node not in (a, b)]


@pytest.mark.parametrize("deviant", ["n3", "n4"])
@pytest.mark.parametrize(
    "check",
    [
        {"agree": {"fact": "head", "of": "n3"}},
        {"agree": {"fact": "leader", "of": "n3"}},
        {"connected": {"of": "n3"}},
    ],
)
def test_a_single_target_is_compared_with_the_other_running_nodes(check, deviant):
    finding = result(
        lambda t, n: forked(deviant)(t, n) | {"leader": n == deviant}, check, edges=without(deviant)
    )
    assert finding.answer is (VIOLATED if deviant == "n3" else HELD)
    assert list(finding.nodes) == ["n3"]


def test_component_count_of_a_single_target_is_unknown():
    assert result(forked(), Is(bound="components == 1", of="n3"), edges=without("n3")).answer is UNKNOWN


@pytest.mark.parametrize(("fields", "expected"), [({}, VIOLATED), ({"but": "n4"}, HELD)])
def test_no_conflict_predicate_compares_a_single_target_with_every_node_that_is_not_excluded(
    fields, expected
):
    check = {"no_conflict": {"fact": "finalized", "of": "n3", **fields}}
    assert result(forked("n4"), check).answer is expected


def test_agree_predicate_is_unknown_for_a_single_target_if_all_other_nodes_are_unresponsive():
    check = {"agree": {"fact": "head", "of": "n3"}}
    assert result(lambda t, n: chain(t) if n == "n3" else "timeout", check).answer is UNKNOWN


@pytest.mark.parametrize("check", ["connected", {"agree": "head"}, "components == 1"])
def test_comparisons_are_unknown_with_only_one_running_node(check):
    assert result(forked(), check, count=1).answer is UNKNOWN


@pytest.mark.parametrize("ahead", [0, 5])
def test_both_halves_of_an_evenly_forked_chain_violate_agree(ahead):
    finding = result(forked("n2", "n3", ahead=ahead), {"agree": "head"}, count=4)
    assert failing(finding) == names(4)
    assert [cause.kind for cause in finding.causes] == ["fork"]


def test_evenly_split_graph_violates_connected_for_both_halves():
    assert failing(result(forked(), "connected", 4, lambda t: [("n1", "n2"), ("n3", "n4")])) == names(4)


def test_agree_predicate_blames_only_the_lagging_nodes_if_half_of_the_nodes_lag():
    finding = result(lambda t, n: chain(min(t, 9) if n < "n3" else t), {"agree": "head"}, count=4)
    assert failing(finding) == ["n1", "n2"]


def test_agree_predicate_blames_only_the_forked_node_even_if_its_chain_is_the_longest():
    assert result(forked("n3", ahead=10), {"agree": {"fact": "head", "share": "most"}}).answer is HELD
    assert failing(result(forked("n3", ahead=10), {"agree": "head"})) == ["n3"]


def test_a_majority_that_lags_on_the_same_chain_violates_agree():
    check = {"agree": {"fact": "head", "share": "most"}}
    assert result(lambda t, n: chain(t if n == "n3" else min(t, 9)), check).answer is VIOLATED


@pytest.mark.parametrize("lag", [0, 2])
def test_agree_predicate_holds_for_a_majority_with_equal_heights_even_if_one_node_is_far_ahead(lag):
    check = {"agree": {"fact": "height", "share": "most", "lag": lag}}
    assert result(forked("n3", ahead=10), check).answer is HELD


@pytest.mark.parametrize("check", [{"agree": "head"}, {"agree": "root"}, {"no_conflict": "head"}])
@pytest.mark.parametrize(
    ("spelling", "expected"), [("0x{:016X}", HELD), ("{:016x}", HELD), ("0x1{:015x}", VIOLATED)]
)
def test_hexadecimal_hashes_are_compared_regardless_of_case_and_0x_prefix(check, spelling, expected):
    def facts(t, node):
        digest = (spelling if node == "n1" else "0x{:016x}").format(0xAB00 + int(t))
        return {"head": [int(t), digest], "root": digest}

    assert result(facts, check).answer is expected


def test_non_hexadecimal_hashes_are_compared_case_sensitively():
    assert (
        result(lambda t, n: {"root": "QmXyZabcd" if n == "n1" else "Qmxyzabcd"}, {"agree": "root"}).answer
        is VIOLATED
    )


@pytest.mark.parametrize(("name", "height"), [("no_conflict", 0), ("never_back", 0)])
def test_safety_predicates_are_unknown_if_nothing_was_finalized(name, height):
    assert result(lambda t, n: {"finalized": [height, "g"]}, {name: "finalized"}).answer is UNKNOWN


@pytest.mark.parametrize("side", [("n3",), ("n3", "n4")])
@pytest.mark.parametrize(("seconds", "expected"), [(1.5, HELD), (5, UNKNOWN)])
def test_no_conflict_predicate_is_unknown_for_uncompared_heights_even_if_a_later_block_matches(
    side, seconds, expected
):
    def facts(t, node):
        height = int(20 * t) + 3 * (node in side and 10 <= t < 10 + seconds)
        return {"finalized": [height, f"b{height}"]}

    assert result(facts, {"no_conflict": "finalized"}).answer is expected


def test_no_conflict_predicate_holds_even_if_a_lagging_node_skips_heights_while_catching_up():
    finding = result(
        lambda t, n: chain(8 if n == "n2" and 8 < t < 20 else t), {"no_conflict": "finalized"}, 2
    )
    assert finding.answer is HELD


def test_never_back_predicate_is_violated_by_a_rollback_at_a_restart_before_the_window_opens():
    def facts(t, node):
        return chain(t) if node != "n1" or t < 10 else "refused" if t < 12.5 else chain(t - 8)

    journal = Journal(World(names(3), facts), 20).kill(10, 12, ["n1"])
    assert found(journal, {"never_back": "finalized"}, phase="after", since=14, begun=10).answer is VIOLATED


@pytest.mark.parametrize(("halts_at", "expected"), [(30, HELD), (15, VIOLATED)])
def test_epoch_checkpoint_is_matched_to_a_slot_by_block_hash(halts_at, expected):
    def facts(t, node):
        slot, epoch = 100 + int(t), 23 + int(min(t, halts_at)) // 4
        return {"head": [slot, f"root{slot}"], "finalized": [epoch, f"root{4 * epoch}"]}

    assert (
        found(Journal(World(names(3), facts), 30), "fresh_final", phase="after", since=12).answer is expected
    )
