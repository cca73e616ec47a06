"""A node may report an unbroken ``finalized``, and yet have lost blocks below it in a restart."""

from random import Random

import pytest

from runner.judge.judge import judge
from runner.scenario import load
from tests.builders.journals import Journal, World
from tests.builders.polled_chains import PolledChains

pytestmark = [pytest.mark.long, pytest.mark.parametrize("seed", range(5))]

KILLED, BACK, END = 12.1, 14.1, 30.0
ALL = ("n1", "n2", "n3")
RESUMING = {"check": "never_back", "steps": "crash", "reason": "a node may resume from an earlier block"}


def outcome(seed, lacks, nodes=ALL, *, wipes=False, **keys):
    """``lacks`` gets a height, the last one before the kill, and the present one."""
    rng = Random(seed)
    rate, first = rng.choice([1, 4, 30]), rng.choice([0, 100])

    def tip(node, t):
        return None if KILLED < t < BACK else first + int(rate * t)

    def block(node, height, t):
        is_missing = node in nodes and t > BACK and lacks(height, tip(node, 12), tip(node, t))
        return None if is_missing else f"main{height}"

    chains = PolledChains(block, tip)
    run, *events = Journal(World(list(ALL)), END).kill(KILLED, BACK, list(ALL), wipe=wipes).events()
    for event in events:
        if event["event"] == "sample":
            chains.run(event["t"]).events[-1] |= {key: event[key] for key in ("processes", "born")}
            continue
        if event["event"] == "heal":
            chains.write("audit", fact="finalized", nodes=chains.audit())
        chains.write(**event)
    observe = [{"http": path, "facts": {"finalized": ["height", "hash"]}} for path in ("/", "/$height")]
    network = {"driver": "local", "nodes": {"count": 3, "run": ["x"], "ports": {"a": 1}}, "observe": observe}
    timeline = [{"for": "2s", "kill": "nodes", "name": "crash"}]
    scenario = {"seatrial": 2, "network": network, "timeline": timeline, "limits": {"lose_quorum": True}}
    run |= {"audits": True, "nodes": [node | {"group": "nodes"} for node in run["nodes"]]}
    verdict = judge(load(scenario | keys).scenario, [run, *chains.events])
    causes = [cause for one in verdict.expectations for cause in one.causes]
    lost_at = {node for cause in causes if cause.condition == "never_back" for node in cause.nodes}
    return lost_at, any(one.check == "older final blocks" for one in verdict.not_checked)


def hole(size):
    return lambda height, last, tip: last - size < height <= last


@pytest.mark.parametrize("size", [0, 1, 5])
@pytest.mark.parametrize("nodes", [ALL, ("n2",)])
def test_a_missing_block_above_a_served_one_is_lost(seed, nodes, size):
    assert outcome(seed, hole(size), nodes) == (set(nodes) if size else set(), False)


@pytest.mark.parametrize("kept_first", [0, 1])
def test_pruning_is_no_loss_but_leaves_the_blocks_unchecked(seed, kept_first):
    assert outcome(seed, lambda height, last, tip: kept_first < height < tip - 3) == (set(), True)


def test_a_wiped_node_owes_no_old_block(seed):
    assert outcome(seed, hole(5), wipes=True) == (set(), False)


@pytest.mark.parametrize(("nodes", "lost_at"), [(ALL, ALL), (ALL[:2], ())])
def test_nodes_that_may_resume_may_skip_blocks_unless_all_do(seed, nodes, lost_at):
    assert outcome(seed, hole(5), nodes, waive=RESUMING)[0] == set(lost_at)
