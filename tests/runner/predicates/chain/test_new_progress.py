"""Only a value above the former highest one is progress, in ``progress`` and in ``available``."""

import pytest

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.ethereum import CL, EL, START, Devnet
from tests.builders.journals import Journal, World, expect, names, scenario

pytestmark = pytest.mark.long

NODES = names(4)
KILLED, BACK = 15.0, 17.0
PROGRESS = {"progress": "height"}
AVAILABLE = {"available": {"within": "5s", "fact": "height"}}


def healthy(t):
    return 1000 + int(2 * t)


def replays_for(seconds):
    """Return the height of a node that needs so long to get back to its former height, and then goes on."""
    top = healthy(KILLED)
    return lambda t: int(top * (t - BACK) / seconds) if t < BACK + seconds else healthy(t - seconds - 2)


def restarted(height, nodes=NODES, *, until=90.0, **status):
    def facts(t, node):
        value = healthy(t) if node not in nodes or t < KILLED else "refused" if t < BACK + 0.2 else height(t)
        return value if value == "refused" else {"height": value}

    return Journal(World(NODES, facts), until=until).kill(KILLED, BACK, nodes, **status)


def result(journal, phase, that, **options):
    if phase == "after":
        options = {"of": "crash", "within": "10s", **options}
    [found] = judge(scenario(expect(phase, that, **options)), journal.events()).expectations
    return found


@pytest.mark.sampled(4)
@pytest.mark.parametrize("wipe", [False, True])
@pytest.mark.parametrize(("replay_s", "verdict"), [(2, "held"), (6, "held"), (500, "violated")])
@pytest.mark.parametrize(
    ("phase", "that"),
    [
        ("always", PROGRESS),
        ("after", PROGRESS),
        ("after", {"progress": {"fact": "height", "gain": 5}}),
        ("after", {"progress": {"fact": "height", "rate": "50%"}}),
    ],
)
def test_replayed_blocks_are_no_progress(phase, that, replay_s, verdict, wipe):
    assert result(restarted(replays_for(replay_s), wipe=wipe), phase, that).verdict == verdict


@pytest.mark.parametrize(("replay_s", "verdict"), [(2, "held"), (8, "held"), (500, "violated")])
def test_replayed_blocks_are_no_availability(replay_s, verdict):
    assert result(restarted(replays_for(replay_s)), "always", AVAILABLE).verdict == verdict


def test_recovery_is_dated_by_the_first_new_block():
    assert 5.5 <= result(restarted(replays_for(6)), "after", PROGRESS).recovery_s <= 7.5


@pytest.mark.parametrize("wipe", [False, True])
@pytest.mark.parametrize(("phase", "verdict"), [("always", "held"), ("after", "violated")])
def test_node_that_replays_while_the_network_progresses_is_not_stuck_but_has_not_recovered(
    phase, verdict, wipe
):
    assert result(restarted(replays_for(500), ["n1"], wipe=wipe), phase, PROGRESS).verdict == verdict


def test_node_that_stops_replaying_is_stuck():
    assert result(restarted(lambda t: int(min(t, 30)), ["n1"]), "always", PROGRESS).verdict == "violated"


@pytest.mark.parametrize(("halts_at", "verdict"), [(99, "held"), (20, "violated")])
def test_node_that_catches_up_with_a_halted_chain_does_not_meet_a_share(halts_at, verdict):
    world = World(
        NODES, lambda t, node: {"height": int(2 * t) if node == "n1" else healthy(min(t, halts_at))}
    )
    that = {"progress": {"fact": "height", "share": "any"}}
    assert result(Journal(world, until=40.0), "always", that).verdict == verdict


@pytest.mark.parametrize("that", [PROGRESS, AVAILABLE])
def test_one_outlier_does_not_set_the_height_to_pass(that):
    world = World(NODES, lambda t, node: {"height": 10**6 if (t, node) == (20, "n1") else healthy(t)})
    assert result(Journal(world, until=40.0), "always", that).verdict == "held"


@pytest.mark.parametrize(
    ("that", "height", "nodes", "verdict"),
    [
        (PROGRESS, lambda t: healthy(BACK) + (t > BACK + 2.8), ["n1"], "violated"),
        (PROGRESS, healthy, ["n1"], "held"),
        (PROGRESS, replays_for(500), NODES, "violated"),
        (PROGRESS, replays_for(8), NODES, "held"),
        (AVAILABLE, replays_for(500), NODES, "violated"),
        (AVAILABLE, replays_for(8), NODES, "held"),
    ],
)
def test_live_run_continues_until_restarted_nodes_show_lasting_progress_or_none(that, height, nodes, verdict):
    watch = LiveJudge(scenario(expect("always", that)))
    for event in restarted(height, nodes).events():
        watch.feed(event)
        if event["t"] > BACK + 1 and not (watch.awaits_start or watch.awaits_progress):
            break
    assert event["t"] < 90
    assert result(restarted(height, nodes, until=event["t"]), "always", that).verdict == verdict


@pytest.mark.parametrize("that", [PROGRESS, AVAILABLE])
def test_run_that_ends_while_the_network_replays_does_not_hold(that):
    assert result(restarted(replays_for(500), until=BACK + 7), "always", that).verdict != "held"


@pytest.mark.parametrize(("resumes_s", "verdict"), [(8, "held"), (14, "violated")])
def test_starting_nodes_are_no_healthy_quorum(resumes_s, verdict):
    journal = restarted(
        lambda t: "refused" if t < BACK + 7 else healthy(KILLED if t < BACK + resumes_s else t)
    )
    assert result(journal, "always", AVAILABLE).verdict == verdict


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("halted", "verdict"), [((), "held"), (EL, "violated"), (CL, "violated")])
def test_availability_needs_new_blocks_in_every_layer(halted, verdict):
    devnet = Devnet(head_at=lambda node, t: min(t, START) if node in halted else t)
    assert devnet.result(always={"available": {"within": "10s", "fact": "height"}}) == verdict
