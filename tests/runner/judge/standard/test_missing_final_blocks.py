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


def no_rollback(seed, lacks, nodes=ALL, *, wipes=False, other_at=None, **keys):
    """``lacks`` gets a height, the last one before the kill, and the present one.

    At ``other_at``, the step ``other`` kills n3 without harm.
    """
    rng = Random(seed)
    rate, first = rng.choice([1, 4, 30]), rng.choice([0, 100])

    def tip(node, t):
        is_other = other_at and node == "n3" and other_at < t < other_at + 2
        return None if KILLED < t < BACK or is_other else first + int(rate * t)

    def block(node, height, t):
        is_missing = node in nodes and t > BACK and lacks(height, tip(node, 12), tip(node, t))
        return None if is_missing else f"main{height}"

    journal = Journal(World(list(ALL)), END).kill(KILLED, BACK, list(ALL), wipe=wipes)
    timeline = [{"for": "2s", "kill": "nodes", "name": "crash"}]
    if other_at:
        journal.kill(other_at, other_at + 2, ["n3"], "other")
        timeline.insert(other_at > KILLED, {"for": "2s", "kill": "n3", "name": "other"})
    run, *events = PolledChains(block, tip).follow(journal.events(), audits=True)
    observe = [{"http": path, "facts": {"finalized": ["height", "hash"]}} for path in ("/", "/$height")]
    network = {"driver": "local", "nodes": {"count": 3, "run": ["x"], "ports": {"a": 1}}, "observe": observe}
    scenario = {"seatrial": 2, "network": network, "timeline": timeline, "limits": {"lose_quorum": True}}
    run |= {"nodes": [node | {"group": "nodes"} for node in run["nodes"]]}
    verdict = judge(load(scenario | keys).scenario, [run, *events])
    (result,) = (one for one in verdict.expectations if one.name == STANDARD["never_back"].result)
    return result, verdict.not_checked


def outcome(*args, **keys):
    result, not_checked = no_rollback(*args, **keys)
    lost_at = {node for cause in result.causes if cause.condition == "never_back" for node in cause.nodes}
    assert result.verdict == ("violated" if lost_at else "held")
    return lost_at, any(one.check == "older final blocks" for one in not_checked)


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


@pytest.mark.parametrize("other_at", [None, 4.1, 22.1])
@pytest.mark.parametrize(
    ("scope", "is_waived"),
    [({}, True), ({"nodes": "n1"}, True), ({"nodes": "n2"}, False), ({"fact": "finalized"}, True)],
)
def test_a_waiver_excuses_a_missing_block_only_at_its_nodes(seed, other_at, scope, is_waived):
    lost_at, _ = outcome(seed, hole(5), ["n1"], other_at=other_at, waive=RESUMING | scope)
    assert lost_at == (set() if is_waived else {"n1"})


@pytest.mark.parametrize("other_at", [4.1, 22.1])
@pytest.mark.parametrize("scope", [{}, {"nodes": "n1"}, {"nodes": "n3"}])
def test_a_waiver_does_not_excuse_a_block_that_another_step_took(seed, other_at, scope):
    waiver = RESUMING | {"steps": "other"} | scope
    assert outcome(seed, hole(5), ["n1"], other_at=other_at, waive=waiver)[0] == {"n1"}


def test_a_waiver_of_the_last_step_does_not_hide_the_final_audit(seed):
    assert no_rollback(seed, hole(0), waive=RESUMING)[0].caveats == ()
