"""A value that falls with a restart: a height is replayed, whereas a process's counter starts again."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, expect, names, scenario

NODES = names(4)
KILLED, BACK = 15.0, 17.0


def verdict(phase, that, fact, value, nodes=NODES, *, halts_at=99, **status):
    """Judge a restart of ``nodes``. ``value`` gets the time since their start."""

    def facts(t, node):
        if node not in nodes or t < KILLED:
            return {fact: 1000 + int(2 * min(t, halts_at))}
        return "refused" if t < BACK + 0.2 else {fact: int(value(t - BACK))}

    journal = Journal(World(NODES, facts), until=45.0).kill(KILLED, BACK, nodes, **status)
    if phase == "during":
        journal.split(18, 40, [NODES[:2], NODES[2:]])
    options = {"after": {"of": "crash", "within": "10s"}, "during": {"of": "split"}}.get(phase, {})
    return judge(scenario(expect(phase, that, **options)), journal.events()).expectations[0].verdict


@pytest.mark.parametrize("wipe", [False, True])
@pytest.mark.parametrize(
    ("fact", "value", "result"),
    [
        ("height", lambda s: min(200 * s, 1020), "held"),
        ("height", lambda s: min(1019 + s / 2, 1020), "held"),
        ("last_block", lambda s: 2 * s, "held"),
        ("height", lambda s: min(200 * s, 1022), "violated"),
        ("requests", lambda s: s / 4, "violated"),
        ("blocks_total", lambda s: 2 * s, "violated"),
    ],
)
def test_replay_does_not_end_a_stall_but_counting_does(fact, value, result, wipe):
    assert verdict("during", {"stalled": fact}, fact, value, ["n1"], halts_at=10, wipe=wipe) == result


def test_node_that_replays_while_the_network_progresses_has_not_stalled():
    that = {"stalled": {"fact": "height", "share": "at most 0"}}
    assert verdict("always", that, "height", lambda s: 5 * s, ["n1"]) == "held"
    assert verdict("always", that, "height", lambda s: 5, ["n1"]) == "violated"
    assert verdict("always", that, "height", lambda s: 5 * s) == "violated"


@pytest.mark.parametrize("nodes", [["n1"], NODES])
@pytest.mark.parametrize(
    ("fact", "value", "result"),
    [
        ("requests", lambda s: 2 * s, "held"),
        ("blocks_total", lambda s: 300 + 20 * s, "held"),
        ("requests", lambda s: 0, "violated"),
        ("blocks_total", lambda s: min(2 * s, 2), "violated"),
        ("height", lambda s: 2 * s, "violated"),
        ("block_number", lambda s: 2 * s, "violated"),
        ("position", lambda s: 20 * s, "violated"),
        ("position", lambda s: 500 + 2 * s, "violated"),
    ],
)
@pytest.mark.parametrize("measure", [{}, {"gain": 5}])
def test_counter_recovers_by_counting_again_but_a_height_does_not(fact, value, result, nodes, measure):
    assert verdict("after", {"progress": {"fact": fact, **measure}}, fact, value, nodes) == result


@pytest.mark.parametrize(("value", "result"), [(lambda s: 2 * s, "held"), (lambda s: 0, "violated")])
@pytest.mark.parametrize(
    "that", [{"progress": "requests"}, {"available": {"within": "5s", "fact": "requests"}}]
)
def test_counters_that_start_again_are_no_outage(that, value, result):
    assert verdict("always", that, "requests", value) == result
