"""Faults, quorums and limits count participants, and spare the links inside them."""

from itertools import permutations

import pytest

from runner.plan.changes import changes, model_at, phases
from runner.plan.model import PlanError
from tests.builders.participants import WITH_CONSENSUS, clients, planned

INTERNAL = {pair for number in range(1, 5) for pair in permutations(clients(number), 2)}
ZONES = {"cl": "zones: [eu, us]"}
UNLIMITED = "limits: {lose_quorum: true}"


def affected(model):
    return {(a, b) for rule in model.rules for a in rule.sources for b in rule.targets if a != b}


def predicted(plan):
    """Return the sizes of the components during the fault, and the votes of those with a quorum."""
    phase = phases(plan)[1]
    return [plan.participants.count(part) for part in phase.components], list(phase.votes)


@pytest.mark.parametrize("timing", ["", ", onset: 3s, heal: 3s", ", flap: {every: 2s, for: 1s}"])
@pytest.mark.parametrize(
    "fault",
    [
        *(f"partition: {shape}" for shape in ("halves", "thirds", "minority", "bridge", "random", "zones")),
        "partition: {shape: majorities_ring}",
        "partition: {shape: halves, by: stake}",
        "partition: {shape: halves, participant: [1, 2], others: spread}",
        "partition: {shape: bridge, over: cl2}",
        "partition: {sides: [cl1, rest]}",
        "partition: {sides: [[cl1, el2], cl3]}",
        "partition: {sides: [25%, 75%]}",
        "isolate: {pick: f}",
        "isolate: cl2",
        "eclipse: {pick: 1, peers: cl3}",
        "cut: {between: [{pick: 1}, nodes]}",
        "cut: {from: cl2, to: nodes, ports: 30303}",
        "link: {delay: 50ms}",
        "link: {between: [nodes, nodes], loss: 5%}",
    ],
)
def test_faults_do_not_affect_links_between_the_clients_of_one_participant(fault, timing):
    for seed in range(3):
        plan = planned(f"for: 9s, {fault}{timing}", seed=seed, **ZONES)
        links = set().union(*(affected(change.model) for change in changes(plan)))
        assert links or "ring" in fault
        assert not links & INTERNAL


@pytest.mark.parametrize("shape", ["halves", "zones", "minority", "majorities_ring"])
def test_partitions_cut_every_link_between_two_participants_or_none(shape):
    model = model_at(planned(f"for: 9s, partition: {shape}, onset: 4s", **ZONES), 1)
    assert model.rules
    for a, b in permutations(range(1, 5), 2):
        assert len({model.is_cut(x, y) for x in clients(a) for y in clients(b)}) == 1


def test_resets_and_baseline_link_conditions_do_not_affect_links_within_a_participant():
    plan = planned("reset: {between: [nodes, nodes]}", more="  links: {between: [nodes, nodes], delay: 9ms}")
    (change,) = changes(plan)
    blocks, pairs = change.events[0]["pairs"]["blocks"], change.events[0]["pairs"]["pairs"]
    reset = {pair for i, j in pairs for a in blocks[i] for b in blocks[j] for pair in ((a, b), (b, a))}
    assert reset == affected(change.model) == set(permutations(clients(1, 2, 3, 4), 2)) - INTERNAL


@pytest.mark.parametrize(
    ("fault", "sizes", "votes"),
    [
        ("partition: halves", [2, 2], []),
        ("partition: minority", [3, 1], [3]),
        ("partition: bridge", [4], [4]),
        ("isolate: {pick: f+1}", [2, 1, 1], []),
        ("kill: {pick: f}", [3], [3]),
        ("kill: vc2", [4], [3]),
        ("kill: [el2, vc2]", [4], [3]),
        ("kill: [el1, vc2]", [4], []),
        ("pause: cl2", [3], [3]),
        ("cut: {between: [cl2, el2]}", [4], [3]),
        ("cut: {from: cl, to: el}", [4], []),
        ("partition: {shape: halves, of: cl}", [2, 2], []),
        ("partition: {shape: halves, of: el}", [4], [4]),
    ],
)
def test_predicted_quorum_counts_only_the_participants_that_can_vote(fault, sizes, votes):
    assert predicted(planned(f"for: 9s, {fault}", declared=WITH_CONSENSUS, more=UNLIMITED)) == (sizes, votes)


@pytest.mark.parametrize("declared", ["[el, cl, vc]", WITH_CONSENSUS])
def test_participant_with_a_stopped_client_does_not_connect_the_sides_of_a_partitioned_layer(declared):
    steps = "for: 9s, partition: {of: cl, sides: [cl1, rest]}\nfor: 9s, kill: cl2"
    sizes, votes = predicted(planned(steps, declared=declared))
    assert (sizes[-1], votes) == (1, [])


def test_a_partition_of_one_layer_leaves_the_other_layers_connected():
    plan = planned("for: 9s, partition: {shape: halves, of: cl}")
    assert {name[:2] for pair in affected(model_at(plan, 1)) for name in pair} == {"cl"}
    assert len(plan.warnings) == len(planned("for: 9s, partition: halves").warnings) + 1


def test_participant_can_vote_as_long_as_one_of_its_two_redundant_clients_is_running():
    def votes(victims):
        step, sentries = f"for: 9s, kill: {victims}", "count: 8, run: [sleep, 60]"
        return predicted(planned(step, declared="[vc, sen, sen]", sen=sentries, more=UNLIMITED))[1]

    assert (votes("[sen1, sen3]"), votes("[sen1, sen2]")) == ([12], [11])


def test_random_selection_picks_participants_and_targets_their_matching_clients():
    for seed in range(5):
        (whole,) = planned("for: 9s, kill: {pick: 25%}", seed=seed).occurrences
        (some,) = planned("for: 9s, kill: {of: [el, vc], pick: f}", seed=seed).occurrences
        number = int(whole.chosen.targets[0][2])
        assert set(whole.chosen.targets) == clients(number)
        assert some.chosen.targets == (f"el{number}", f"vc{number}")
    assert set(planned("for: 9s, kill: {participant: 2}").occurrences[0].chosen.targets) == clients(2)


def test_stake_declared_on_one_client_group_applies_to_the_whole_participant():
    stake = {"vc": "stake: [7, 1, 1, 1]"}
    assert predicted(planned("for: 9s, isolate: {participant: 1}", **stake))[1] == [7]
    assert set(
        planned("for: 9s, pause: {pick: majority, by: stake}", **stake).occurrences[0].chosen.targets
    ) == clients(1)
    with pytest.raises(PlanError):
        planned("for: 9s, kill: el1", **stake)


def test_blast_radius_limit_counts_participants_rather_than_clients():
    planned("for: 9s, kill: {pick: 1}", more="limits: {hit: 25%}")
    with pytest.raises(PlanError):
        planned("for: 9s, pause: [el1, vc2]", more="limits: {hit: 25%}")


def test_rolling_faults_and_churn_target_whole_participants():
    (roll,) = planned("restart: nodes, roll: {every: 2s}").occurrences
    assert [span.units for span in roll.spans] == [clients(number) for number in range(1, 5)]
    (churn,) = planned("for: 9s, churn: {leave: f}").occurrences
    assert set(churn.chosen.targets) == clients(int(churn.chosen.targets[0][2]))
