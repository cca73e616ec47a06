"""No deadline, later fault or ``tolerate`` excuses the loss of a finalized block."""

import pytest

from faults.fields import parse_duration
from runner.judge.judge import judge
from tests.builders.ethereum import END, Devnet
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)
SIDES = [N[:2], N[2:]]
LOSSES = {"rollback": chain(5), "replacement": chain(9, "x")}


def losing(start, end, facts=LOSSES["rollback"]):
    """Return a journal of a chain that halts at 9 s, in which n2 reports ``facts`` for a while."""
    world = World(N, lambda t, node: facts if node == "n2" and start <= t < end else chain(min(t, 9)))
    return Journal(world, until=40)


def recovery(*conditions):
    return expect("after", *conditions, of="split", within="15s", hold="2s")


def result_of(expectation, journal):
    events = journal.events()
    events[0]["audits"] = True
    (result,) = judge(scenario(expectation, steps=("split",)), events).expectations
    return result


@pytest.mark.parametrize("loss", LOSSES)
@pytest.mark.parametrize("that", ["prefix_intact", {"never_back": "finalized"}, {"unchanged": "finalized"}])
def test_a_later_fault_does_not_excuse_a_lost_block(that, loss):
    journal = losing(24, 99, LOSSES[loss]).split(10, 15, SIDES).split(22, 35, SIDES, "later")
    assert result_of(recovery(that), journal).verdict == "violated"


@pytest.mark.parametrize("loss", LOSSES)
@pytest.mark.parametrize("others", [(), ("synced",)])
def test_restoring_a_lost_block_by_the_deadline_is_no_recovery(others, loss):
    result = result_of(recovery("prefix_intact", *others), losing(17, 20, LOSSES[loss]).split(10, 15, SIDES))
    assert result.verdict == "violated"
    assert "2.0 s after the end of split: n2" in result.reason
    assert [node for node, own in result.nodes.items() if own.verdict == "violated"] == ["n2"]


@pytest.mark.parametrize("loss", LOSSES)
@pytest.mark.parametrize(("phase", "of"), [("always", ""), ("during", "split")])
def test_tolerate_does_not_excuse_a_lost_block(phase, of, loss):
    expectation = expect(phase, "prefix_intact", of=of, tolerate=parse_duration("5s"))
    result = result_of(expectation, losing(17, 19, LOSSES[loss]).split(10, 30, SIDES))
    assert result.verdict == "violated"
    assert result.reason.startswith("at 12.0 s: n2")


@pytest.mark.parametrize("wipe", [False, True])
def test_a_restarted_node_may_catch_up_until_the_deadline(wipe):
    for caught_up_at, verdict in (20, "held"), (99, "violated"):
        journal = losing(15, caught_up_at).kill(10, 15, ["n2"], "split", wipe=wipe)
        assert result_of(recovery("prefix_intact"), journal).verdict == verdict


@pytest.mark.parametrize("wipe", [False, True])
def test_a_node_that_a_later_fault_restarts_may_catch_up(wipe):
    journal = losing(24, 28).split(10, 15, SIDES).kill(22, 24, ["n2"], wipe=wipe)
    assert result_of(recovery("prefix_intact"), journal).verdict == "held"


def test_a_restart_does_not_excuse_a_rollback_after_the_node_has_caught_up():
    world = World(N, lambda t, node: chain(5 if node == "n2" and int(t) in (15, 20, 21) else min(t, 9)))
    journal = Journal(world, until=40).kill(10, 15, ["n2"], "split")
    assert result_of(recovery("prefix_intact"), journal).verdict == "violated"


def test_a_restart_does_not_excuse_a_replaced_block():
    journal = losing(15, 20, LOSSES["replacement"]).kill(10, 15, ["n2"], "split")
    assert result_of(recovery("prefix_intact"), journal).verdict == "violated"


@pytest.mark.parametrize("fields", [{"fact": "head"}, {"share": "most"}, {"of": "n1"}])
def test_a_temporary_loss_outside_the_safety_claim_is_allowed(fields):
    journal = losing(17, 20).split(10, 15, SIDES)
    assert result_of(recovery({"prefix_intact": fields}), journal).verdict == "held"


def test_a_temporary_rollback_in_one_layer_is_no_recovery():
    devnet = Devnet(final_at=lambda node, t: 0 if node == "cl1" and END + 2 <= t < END + 8 else t)
    assert devnet.result(after="fault", within="30s", that="prefix_intact") == "violated"
