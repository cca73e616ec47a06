"""A node may report an unbroken ``finalized``, and yet have lost blocks below it in a restart."""

from random import Random

import pytest

from runner.judge.judge import judge
from runner.records.checks import STANDARD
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

    journal = Journal(World(list(ALL)), END).kill(KILLED, BACK, list(ALL), wipe=wipes)
    run, *events = PolledChains(block, tip).follow(journal.events(), audits=True)
    observe = [{"http": path, "facts": {"finalized": ["height", "hash"]}} for path in ("/", "/$height")]
    network = {"driver": "local", "nodes": {"count": 3, "run": ["x"], "ports": {"a": 1}}, "observe": observe}
    timeline = [{"for": "2s", "kill": "nodes", "name": "crash"}]
    scenario = {"seatrial": 2, "network": network, "timeline": timeline, "limits": {"lose_quorum": True}}
    run |= {"nodes": [node | {"group": "nodes"} for node in run["nodes"]]}
    verdict = judge(load(scenario | keys).scenario, [run, *events])
    (result,) = (one for one in verdict.expectations if one.name == STANDARD["never_back"].result)
    lost_at = {node for cause in result.causes if cause.condition == "never_back" for node in cause.nodes}
    assert result.verdict == ("violated" if lost_at else "held")
    return lost_at, any(one.check == "older final blocks" for one in verdict.not_checked)


def hole(size):
    return lambda height, last, tip: last - size < height <= last


@pytest.mark.parametrize("size", [0, 1, 5])
@pytest.mark.parametrize("nodes", [ALL, ("n2",)])
def test_a_missing_block_above_a_served_one_is_lost(seed, nodes, size):
    assert outcome(seed, hole(size), nodes) == (set(nodes) if size else set(), False)


@pytest.mark.parametrize(("kept_first", "keys"), [(0, {}), (1, {}), (0, {"waive": RESUMING})])
def test_pruning_is_no_loss_but_leaves_the_blocks_unchecked(seed, kept_first, keys):
    assert outcome(seed, lambda height, last, tip: kept_first < height < tip - 3, **keys) == (set(), True)


def test_a_wiped_node_owes_no_old_block(seed):
    assert outcome(seed, hole(5), wipes=True) == (set(), False)


@pytest.mark.parametrize(("nodes", "lost_at"), [(ALL, ALL), (ALL[:2], ())])
def test_nodes_that_may_resume_may_skip_blocks_unless_all_do(seed, nodes, lost_at):
    assert outcome(seed, hole(5), nodes, waive=RESUMING)[0] == set(lost_at)
