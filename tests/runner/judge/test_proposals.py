"""``missed_slots``, ``proposed``, ``layers_agree`` and slashing, on simulated Ethereum participants."""

from random import Random

import pytest

from runner.predicates.chain.proposals import ASSUMED_RANGES
from tests.builders.ethereum import CL, EL, END, GROUPS, START, Devnet, owner, slot_at
from tests.ci.marks import full, full_except

pytestmark = pytest.mark.long

AFTER = {"after": "fault", "within": "30s"}
SEEDS = 10


def missed(at_most, over="2 epochs"):
    return {"missed_slots": {"at_most": at_most, "over": over}}


def without(participant, since=START, until=1000.0):
    """Leave the slots of a participant empty for a time."""
    return lambda node, t, slot: owner(slot) != participant or not slot_at(since) <= slot < slot_at(until)


def halted(nodes, at):
    return lambda node, t: min(t, at) if node in nodes else t


@pytest.mark.parametrize("participants", [True, full(False)])
def test_proposal_and_layer_checks_hold_on_a_healthy_network(participants):
    checks = [missed(0), "proposed", *(["layers_agree"] if participants else [])]
    checks.append({"is": "slashed == 0", "of": "cl"})
    verdict = Devnet(participants=participants).judged(
        {**AFTER, "that": checks, "name": "after"}, {"always": checks, "name": "always"}
    )
    assert [(e.name, e.reason) for e in verdict.expectations if e.verdict != "held"] == []


@pytest.mark.parametrize(
    ("at_most", "result"), [full(3, "held"), (2, "violated"), full("38%", "held"), ("37%", "violated")]
)
def test_missed_slots_predicate_is_violated_only_above_its_count_or_percentage_limit(at_most, result):
    empty = {slot_at(30), slot_at(32), slot_at(44), slot_at(62)}
    assert Devnet(filled=lambda node, t, slot: slot not in empty).result(always=missed(at_most)) == result


def test_slots_after_a_halt_count_as_missed():
    devnet = Devnet(head_at=halted([*EL, *CL], 60.0), final_at=halted([*EL, *CL], 60.0))
    assert devnet.result(always=missed("50%")) == "violated"


def test_slot_counts_as_missed_if_a_reorg_removes_its_block():
    devnet = Devnet(filled=lambda node, t, slot: slot != slot_at(50) or t < 52)
    assert devnet.result(always=missed(0)) == "violated"


@pytest.mark.parametrize(("until", "result"), [full(END, "held"), (1000.0, "violated")])
def test_slots_missed_before_a_fault_ends_do_not_count_against_recovery(until, result):
    assert Devnet(filled=without(2, until=until)).result(**AFTER, that=missed(0)) == result


def test_missed_slots_predicate_is_unknown_if_an_unobserved_slot_could_exceed_the_limit():
    devnet = Devnet(head_at=lambda node, t: 49.0 if 50 <= t < 52 else t)
    assert devnet.result(always=missed(0)) == "unknown"
    assert devnet.result(always=missed(1)) == "held"


def test_missed_slots_predicate_is_unknown_if_its_period_is_longer_than_the_window():
    assert Devnet().result(during="fault", that=missed(0, "3 epochs")) == "unknown"


@pytest.mark.full
@pytest.mark.parametrize("participant", [1, 4])
def test_proposed_predicate_is_violated_if_a_participant_stops_proposing(participant):
    devnet = Devnet(filled=without(participant))
    assert devnet.result(**AFTER, that="proposed") == "violated"
    assert devnet.result(**AFTER, that={"proposed": {"of": f"el{participant}"}}) == "violated"
    assert devnet.result(**AFTER, that={"proposed": {"participant": 2}}) == "held"


def test_proposed_predicate_ignores_a_block_that_is_only_on_the_proposers_own_fork():
    others = without(3)
    devnet = Devnet(filled=lambda node, t, slot: node[-1] == "3" or others(node, t, slot))
    assert devnet.result(**AFTER, that="proposed") == "violated"


def test_proposed_predicate_is_unknown_if_a_participant_had_no_proposal_slot():
    assert Devnet(until=50.0).result(after="fault", within="2s", hold="1s", that="proposed") == "unknown"


@pytest.mark.parametrize("validators", [[2, 2, 2, 2], full([8, 8])])
def test_proposed_predicate_is_unknown_if_the_declared_validator_counts_are_wrong(validators):
    assert Devnet().result(**AFTER, that={"proposed": {"validators": validators}}) == "unknown"


@pytest.mark.full
def test_validators_are_assigned_to_participants_in_proportion_to_stake():
    groups = {**GROUPS, "cl": {**GROUPS["cl"], "stake": [4, 2, 1, 1]}}
    assert Devnet(groups=groups, filled=without(2)).result(**AFTER, that="proposed") == "held"
    assert Devnet(groups=groups, filled=without(3)).result(**AFTER, that="proposed") == "violated"


def test_proposed_predicate_has_a_caveat_if_it_assumes_who_owns_the_validators():
    (found,) = Devnet().judged({**AFTER, "that": "proposed"}).expectations
    assert (found.verdict, ASSUMED_RANGES in found.caveats) == ("held", True)


@pytest.mark.parametrize("nodes", [["el2"], full(EL), full(["cl2"])])
def test_layers_disagree_if_one_of_them_halts(nodes):
    devnet = Devnet(head_at=halted(nodes, START), final_at=halted(nodes, START))
    assert devnet.result(**AFTER, that="layers_agree") == "violated"


def test_layers_disagree_if_execution_and_consensus_clients_follow_different_chains():
    devnet = Devnet(filled=lambda node, t, slot: node in CL or slot != slot_at(START))
    assert devnet.result(**AFTER, that="layers_agree") == "violated"


@pytest.mark.parametrize(("lag", "result"), [full(1, "held"), (0, "violated")])
def test_layers_agree_predicate_lets_the_execution_client_lag_by_the_configured_amount(lag, result):
    devnet = Devnet(head_at=lambda node, t: t - 2 * (node in EL))
    assert devnet.result(**AFTER, that={"layers_agree": {"lag": lag}}) == result


@pytest.mark.parametrize("node", ["el2", full("cl2")])
def test_a_client_that_never_responds_after_its_restart_does_not_count_as_agreeing(node):
    devnet = Devnet(
        fault=lambda journal: journal.kill(START, END, [node], "fault"),
        silent=lambda n, t: n == node and t > START,
    )
    assert devnet.result(**AFTER, that="layers_agree") == "violated"


@pytest.mark.parametrize(("share", "result"), [full(3, "held"), (4, "violated")])
def test_layer_agreement_counts_participants_towards_its_required_node_count(share, result):
    devnet = Devnet(head_at=halted(["el3"], START), final_at=halted(["el3"], START))
    assert devnet.result(**AFTER, that={"layers_agree": {"share": share}}) == result


def test_missed_slot_violates_recovery_even_if_the_counting_period_is_one_slot():
    devnet = Devnet(filled=lambda node, t, slot: slot < slot_at(54) or slot % 3 != 1)
    assert devnet.result(after="fault", within="20s", that=missed(0, "1 slot")) == "violated"


def test_layers_agree_predicate_is_unknown_without_participants():
    assert Devnet(participants=False).result(**AFTER, that="layers_agree") == "unknown"


def test_a_slashed_validator_violates_an_expectation_of_zero_slashings():
    assert Devnet(slashed=lambda node, t: t > 50).result(always="slashed == 0") == "violated"


@pytest.mark.parametrize("seed", full_except(range(SEEDS), 0))
def test_proposal_verdicts_never_contradict_the_ground_truth_of_a_random_chain(seed):
    """An outage may make a result unknown, but never wrong."""
    draw = Random(seed)
    absent, rate, limit = draw.choice([0, 0, 1, 2, 3, 4]), draw.choice([0, 0.1, 0.3]), draw.randrange(5)
    slots = range(slot_at(10), slot_at(60))
    empty = {slot for slot in slots if draw.random() < rate}
    empty |= {slot for slot in range(slot_at(6), slot_at(100)) if owner(slot) == absent}
    stuck, stuck_at = draw.choice([[], [], ["el1"], EL]), draw.uniform(10, 50)
    hidden, since = draw.choice([[], [], ["cl2"], CL]), draw.uniform(10, 60)
    devnet = Devnet(
        filled=lambda node, t, slot: slot not in empty,
        head_at=halted(stuck, stuck_at),
        final_at=halted(stuck, stuck_at),
        silent=lambda node, t: node in hidden and since < t < since + 7,
    )
    checks = {"missed_slots": missed(limit), "proposed": "proposed", "layers_agree": "layers_agree"}
    verdict = devnet.judged(*({"always": that, "name": name} for name, that in checks.items()))
    worst = max(len(empty.intersection(range(first, first + 8))) for first in range(slot_at(6), slot_at(70)))
    truth = {"missed_slots": worst <= limit, "proposed": not absent, "layers_agree": not stuck}
    for found in verdict.expectations:
        assert found.verdict in ("held" if truth[found.name] else "violated", hidden and "unknown"), found


@pytest.mark.parametrize(("idle", "result"), [full(3, "held"), (2, "violated")])
def test_only_the_participant_without_its_execution_client_owes_no_proposal(idle, result):
    devnet = Devnet(
        filled=without(idle, until=END),
        silent=lambda node, t: node == "el3" and START < t <= END,
        fault=lambda journal: journal.kill(START, END, ["el3"], "fault"),
    )
    assert devnet.result(during="fault", that="proposed") == result, devnet.reason
