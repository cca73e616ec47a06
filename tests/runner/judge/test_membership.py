"""The quorum follows membership changes, and an unconfirmed change leaves both outcomes possible."""

import itertools
import random

import pytest

from runner.evidence.observed.node_states import Duty
from runner.judge.judge import index_of, judge
from runner.state.healthy_quorum import HealthyQuorums
from runner.state.history import History
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.builders.workload_events import Load

N = names(4)


def change(journal, node, stake, sent, done, *, leaves=False):
    """Journal a request. ``done`` is None if it never succeeds."""
    number = len(journal.extra)
    fields = {"change": number, "trial": f"c{number}", "nodes": [node], "stake": stake, "leaves": leaves}
    journal.add("membership", sent, **fields, done=False)
    return journal if done is None else journal.add("membership", done, **fields, done=True)


def available_without_n4(*changes, is_down=True):
    """Judge a network with a quorum of 2/3 that may stop serving while n4 is cut off from 20 s to 40 s."""
    journal = Journal(World(list(N)), until=50.0).split(20, 40, [N[:3], N[3:]])
    for one in changes:
        change(journal, *one)

    def answer(node, due):
        return ("unknown", "timeout") if is_down and 20 < due < 40 else ("ok", 4.0)

    events = Load(list(N), until=49.5, answer=answer).write(journal).events()
    return judge(scenario(expect("always", {"available": "10s"})), events).expectations[0].verdict


@pytest.mark.parametrize(
    ("changes", "verdict"),
    [
        ([], "violated"),
        ([("n1", 0, 12, 13)], "held"),
        ([("n4", 3, 12, 13)], "held"),
        ([("n4", 0, 12, 13)], "violated"),
        ([("n1", 0, 12, 13), ("n1", 1, 14, 15)], "violated"),
        ([("n1", 0, 12, None)], "unknown"),
        ([("n1", 0, 12, 45)], "unknown"),
        ([("n1", 0, 12, None), ("n1", 1, 14, 15)], "unknown"),
        ([("n1", 0, 12, 15), ("n1", 1, 14, 16)], "unknown"),
        ([("n4", 0, 12, None)], "violated"),
    ],
    ids=[
        *("unchanged", "two of three", "half", "three of three", "restored"),
        *("lost", "late", "lost, then restored", "concurrent", "a quorum either way"),
    ],
)
def test_outage_is_a_violation_only_if_every_possible_outcome_of_the_membership_changes_leaves_a_quorum(
    changes, verdict
):
    assert available_without_n4(*changes) == verdict


def test_available_predicate_holds_without_an_outage_even_if_a_membership_change_is_unconfirmed():
    assert available_without_n4(("n1", 0, 12, None), is_down=False) == "held"


@pytest.mark.parametrize(
    ("leaves", "back", "verdict"), [(True, None, "held"), (True, 18, "violated"), (False, None, "violated")]
)
def test_only_a_node_that_has_left_the_membership_is_exempt_from_recovery(leaves, back, verdict):
    world = World(list(N), facts=lambda t, node: "refused" if node == "n1" and t > 12 else chain(t))
    journal = change(Journal(world, until=50.0).split(20, 25, [N[:3], N[3:]]), "n1", 0, 12, 13, leaves=leaves)
    if back:
        change(journal, "n1", 1, back, back + 1)
    recovery = expect("after", "up", of="split", within="5s")
    assert judge(scenario(recovery), journal.events()).expectations[0].verdict == verdict


def test_live_history_applies_membership_changes_to_node_status_and_quorum():
    journal = change(Journal(World(list(N)), until=20.0), "n1", 0, 12, 13, leaves=True)
    history = History()
    for event in journal.events():
        history.feed(event)
    assert history.snapshot.nodes["n1"].status == "down"
    assert history.memory.quorum_at(19.0).healthy == ("n2", "n3", "n4")


@pytest.mark.parametrize(("changes", "excused"), [([], {"n4"}), ([("n1", 0, 12, None)], set(N))])
def test_nodes_that_may_lack_a_quorum_are_excused_from_serving_requests(changes, excused):
    journal = Journal(World(list(N)), until=50.0).split(20, 40, [N[:3], N[3:]])
    for one in changes:
        change(journal, *one)
    index = index_of(journal.events())[0]
    assert {node for node in N if index.states.exempt(node, Duty.SERVE)} == excused


@pytest.mark.parametrize("seed", range(60))
def test_quorum_is_certain_only_if_all_possible_orders_of_membership_changes_agree(seed):
    rng, now = random.Random(seed), 30.0
    journal, changes = Journal(World(list(N)), until=1.0).split(20, 40, [N[:3], N[3:]]), []
    for _ in range(rng.randint(1, 4)):
        sent = rng.uniform(10, 25)
        done = rng.choice([None, sent + rng.uniform(0.1, 8), sent + 0.1])
        changes.append((rng.choice(["n1", "n4"]), rng.choice([0, 1, 3]), sent, done))
        change(journal, *changes[-1])
    journal.ends = False
    index = index_of(journal.events())[0]
    period = HealthyQuorums(index.header, index, index.model_timeline, index.states).at(now)
    outcomes = set()
    for size in range(len(changes) + 1):
        for order in itertools.permutations(changes, size):
            is_complete = all(one in order for one in changes if one[3] and one[3] <= now)
            if is_complete and not any(b[3] and b[3] < a[2] for a, b in itertools.combinations(order, 2)):
                stakes = dict.fromkeys(N, 1) | {node: stake for node, stake, *_ in order}
                outcomes.add(3 * sum(map(stakes.get, N[:3])) > 2 * sum(stakes.values()))
    assert (bool(period.healthy), period.is_certain) == (True in outcomes, len(outcomes) == 1)


def removal(journal, node, at, back=None):
    journal.step("removal", "request", at, back or at, targets=[node], claims=(), spans=[[at, at, None]])
    change(journal, node, 0, at, at + 0.05, leaves=True)
    return change(journal, node, 1, back - 0.05, back) if back else journal


@pytest.mark.parametrize("condition", ["degree_recovers", "degree >= before"])
@pytest.mark.parametrize(("also_lost", "verdict"), [(None, "held"), (("n2", "n3"), "violated")])
def test_a_member_that_left_is_no_missing_peer(also_lost, verdict, condition):
    ring = [("n1", "n2"), ("n2", "n3"), ("n3", "n4"), ("n1", "n4"), ("n1", "n3")]
    world = World(list(N), edges=lambda t: [e for e in ring if t < 10.5 or not ("n4" in e or e == also_lost)])
    events = removal(Journal(world, until=18.0), "n4", 10.2).events()
    assert judge(scenario(expect("always", condition)), events).expectations[0].verdict == verdict


@pytest.mark.parametrize(
    ("at", "is_stuck", "verdict"), [(11, True, "unknown"), (13, True, "unknown"), (18, False, "held")]
)
def test_a_removal_does_not_hide_that_a_node_never_recovered(at, is_stuck, verdict):
    world = World(list(N), lambda t, node: chain(min(t, 8) if is_stuck and node == "n4" else t))
    journal = removal(Journal(world, until=26.0).split(8, 12, [N[:3], N[3:]]), "n4", at, back=24)
    expectation = expect("after", {"progress": "height"}, of="split", within="5s")
    assert judge(scenario(expectation), journal.events()).expectations[0].verdict == verdict
