"""A lost host makes results unknown, and is not blamed on the network."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)
EAST, WEST = N[:2], N[2:]
WHY = "the cluster does not reach it either: no route to host"
LOST = 12.0
PROGRESS = expect("always", {"progress": "finalized"}, name="goes on")
SAFE = expect("always", {"no_conflict": "finalized"}, name="is safe")


class OnTwoHosts(Journal):
    """The first half of the nodes is on the host east, the other on west."""

    def events(self):
        out = super().events()
        for node in out[0]["nodes"]:
            node["host"] = "east" if node["name"] in EAST else "west"
        return out

    def lose(self, t=LOST, back=None, why=WHY):
        """Found out seven seconds after it happened."""
        self.add("link", t + 7, host="west", lost=t, back=None)
        if why:
            self.add("link", t + 8, host="west", lost=t, back=None, why=why)
        return self if back is None else self.add("link", back, host="west", lost=t, back=back)


def after_it(east, west=None):
    """Build the nodes' facts after the host is lost. Before that, the network is healthy."""

    def facts(t, node):
        if t < LOST:
            return chain(t)
        return east(t) if node in EAST else west(t) if west else None

    return facts


def halted_chain(t):
    return chain(LOST)


def judged(facts, *expectations, lose=True, **how):
    journal = OnTwoHosts(World(list(N), facts), until=40.0).split(10.0, 25.0, [[N[0], N[2]], [N[1], N[3]]])
    if lose:
        journal.lose(**how)
    return judge(scenario(*expectations), journal.events())


def test_run_is_inconclusive_if_the_chain_halts_after_a_host_is_lost():
    verdict = judged(after_it(halted_chain), PROGRESS)
    assert (verdict.verdict, verdict.exit_code) == ("inconclusive", 3)
    assert verdict.reasons[0] == f"host west was unreachable from 7.0 s on: {WHY}"
    assert "host west" in verdict.expectations[0].reason


def test_run_is_violated_if_the_chain_halts_and_no_host_is_lost():
    assert judged(after_it(halted_chain, halted_chain), PROGRESS, lose=False).verdict == "violated"


def test_safety_violation_counts_despite_a_lost_host():
    forked = judged(
        lambda t, node: chain(t, fork="b" if node == N[0] else "c", since=12) if node in EAST else chain(t),
        SAFE,
    )
    assert (forked.verdict, forked.exit_code) == ("violated", 1)
    assert [(c.kind, c.fact) for e in forked.expectations for c in e.causes] == [("fork", "finalized")]


def test_violation_before_the_host_was_lost_still_counts():
    verdict = judged(lambda t, node: chain(min(t, 6.0)), PROGRESS, t=20.0)
    assert verdict.verdict == "violated"


def test_other_nodes_are_judged_if_only_the_connection_to_a_host_is_lost():
    some = expect("always", {"progress": {"fact": "finalized", "share": "3"}}, name="most go on")
    verdict = judged(after_it(halted_chain), some, why="")
    assert verdict.verdict == "violated"


def test_temporary_loss_of_a_host_connection_does_not_change_the_verdict():
    verdict = judged(lambda t, node: chain(t), PROGRESS, back=20.0, why="")
    assert verdict.verdict == "held", verdict.reasons


@pytest.mark.parametrize("kill", [False, True])
def test_fault_stays_verified_but_its_heal_is_unknown_if_a_host_is_lost_during_the_fault(kill):
    journal = OnTwoHosts(World(list(N), after_it(chain)), until=40.0)
    if kill:
        journal.kill(10.0, 25.0, [N[0], N[3]])
        journal.extra = [e for e in journal.extra if not (e["event"] == "started" and e["node"] == N[3])]
    else:
        journal.split(10.0, 25.0, [EAST, WEST])
        journal.extra = [e for e in journal.extra if e["event"] != "beat" or e["t"] < LOST]
    verdict = judge(scenario(SAFE), journal.lose().events())
    assert verdict.exit_code == 3, verdict.reasons
    assert (verdict.faults[0].effective, verdict.faults[0].healed) == (True, None), verdict.faults[0]


@pytest.mark.parametrize(("lost", "effective"), [(LOST, True), (9.0, None)])
def test_fault_on_lost_nodes_is_verified_only_if_it_preceded_the_loss(lost, effective):
    journal = OnTwoHosts(World(list(N), after_it(chain)), until=40.0).kill(10.0, 25.0, WEST)
    journal.extra = [e for e in journal.extra if e["event"] != "started"]
    (fault,) = judge(scenario(SAFE), journal.lose(lost).events()).faults
    assert (fault.effective, fault.healed) == (effective, None)
    assert [i.effective_s is not None for i in fault.intervals] == [True] * bool(effective)
    assert fault.reason == f"{N[2]}, {N[3]} were unreachable"


def test_reason_for_an_unverified_heal_names_the_nodes_of_a_lost_host_even_if_they_were_not_targets():
    journal = OnTwoHosts(World(list(N), after_it(chain)), until=40.0).kill(10.0, 25.0, [N[0]])
    (fault,) = judge(scenario(SAFE), journal.lose().events()).faults
    assert (fault.effective, fault.healed) == (True, None)
    assert [node for node in N if node in fault.reason] == WEST


@pytest.mark.parametrize(
    ("found", "verdict"), [(None, "inconclusive"), (20.0, "inconclusive"), (0, "violated")]
)
def test_state_of_a_node_that_moves_to_a_host_without_an_agent_is_unknown_until_it_is_rediscovered(
    found, verdict
):
    def facts(t, node):
        return "it has no process" if node == N[3] and LOST < t < (found or 99) else chain(t)

    journal = OnTwoHosts(World(list(N), facts), until=40.0)
    if found != 0:
        journal.add("problem", LOST, node=N[3], host="north", text="v4 is on north now", unseen=True)
    if found:
        journal.add("place", found, node=N[3], host="north", pids=[7], why="it is on another host")
    judgement = judge(scenario(expect("always", "up", name="all are up")), journal.events())
    assert judgement.verdict == verdict, judgement.reasons


def test_node_that_moves_to_a_host_without_an_agent_counts_as_up_if_it_responds():
    journal = OnTwoHosts(World(list(N), lambda t, node: chain(t)), until=40.0)
    journal.add("problem", 2.0, node=N[3], host="north", text="v4 is on north now", unseen=True)
    verdict = judge(scenario(expect("always", "up", name="all are up")), journal.events())
    assert verdict.verdict == "held", verdict.reasons


@pytest.mark.parametrize("expectation", ["no_crash", {"not": {"log": "panic"}}])
def test_crashes_and_logs_are_unknown_on_a_host_without_an_agent(expectation):
    """The results are unknown even though the node responds."""
    journal = OnTwoHosts(World(list(N)), until=40.0)
    assert judge(scenario(expect("always", expectation)), journal.events()).verdict == "held"
    journal.add("problem", LOST, node=N[3], host="north", text="v4 is on north now", unseen=True)
    assert judge(scenario(expect("always", expectation)), journal.events()).verdict == "inconclusive"
    journal.add("place", 20.0, node=N[3], host="north", pids=[7], why="it is on another host")
    assert judge(scenario(expect("always", expectation)), journal.events()).verdict == "held"
