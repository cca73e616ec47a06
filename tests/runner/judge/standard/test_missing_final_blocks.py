"""A node may report an unbroken ``finalized``, and yet have lost blocks below it in a restart."""

import json
from math import inf
from random import Random

import pytest

from runner.judge.judge import judge
from runner.records.checks import STANDARD
from runner.scenario import load
from tests.builders.journals import Journal, World
from tests.builders.polled_chains import PolledChains

SEEDS = [0, *(pytest.param(seed, marks=pytest.mark.full) for seed in range(1, 5))]
pytestmark = [pytest.mark.long, pytest.mark.parametrize("seed", SEEDS)]

KILLED, BACK, END = 12.1, 14.1, 30.0
ALL = ("n1", "n2", "n3")
RESUMING = {"check": "never_back", "steps": "crash", "reason": "a node may resume from an earlier block"}


def no_rollback(
    seed,
    lacks,
    nodes=ALL,
    *,
    rate=0,
    first=None,
    lost_at=BACK,
    back_at=inf,
    resumes_from_s=None,
    check="never_back",
    killed=ALL,
    ends="kill",
    other="n3",
    other_at=None,
    preset=None,
    **keys,
):
    """``lacks`` gets a height, the last one before the step ``crash``, and the present one.

    That step ``ends`` the nodes by a "kill", a "wipe" or a "stop". At ``other_at``, the step ``other`` kills
    one node without harm. ``preset`` is the path for a preset that declares ``volatile_finality``.
    """
    rng = Random(seed)
    rate, first = rate or rng.choice([1, 4, 30]), first or rng.choice([0, 100])

    def tip(node, t):
        if resumes_from_s and node in killed and BACK <= t < BACK + 1:
            return first + int(rate * resumes_from_s)
        is_other = other_at and node == other and other_at < t < other_at + 2
        return None if (node in killed and KILLED < t < BACK) or is_other else first + int(rate * t)

    def is_missing(node, height, t):
        return node in nodes and lost_at < t < back_at and lacks(height, tip(node, 12), tip(node, t))

    journal = Journal(World(list(ALL)), END).kill(KILLED, BACK, list(killed), wipe=ends == "wipe")
    for node in killed if ends == "stop" else ():
        journal.add("stopping", KILLED + 0.006, node=node, signal="term", timeout_s=10)
        journal.add("stopped", KILLED + 0.02, node=node, text="", forced=False, code=0)
    timeline = [{"for": "2s", "kill": list(killed), "name": "crash"}]
    if other_at:
        journal.kill(other_at, other_at + 2, [other], "other")
        timeline.insert(other_at > KILLED, {"for": "2s", "kill": other, "name": "other"})
    run, *events = PolledChains(tip=tip, lacks=is_missing).follow(journal.events(), audits=True)
    query = {"ports": {"a": 1}, "facts": {"finalized": ["height", "hash"]}}
    observe = [query | {"http": path} for path in ("/", "/$height")]
    if preset:
        preset.write_text(json.dumps({"protocol": {"volatile_finality": True}, "observe": observe}))
        observe = str(preset)
    network = {"driver": "local", "nodes": {"count": 3, "run": ["x"], "ports": {"a": 1}}, "observe": observe}
    scenario = {"seatrial": 2, "network": network, "timeline": timeline, "limits": {"lose_quorum": True}}
    run |= {"nodes": [node | {"group": "nodes"} for node in run["nodes"]]}
    verdict = judge(load(scenario | keys).scenario, [run, *events])
    (result,) = (one for one in verdict.expectations if one.name == STANDARD[check].result)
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
    assert outcome(seed, hole(5), ends="wipe") == (set(), False)


@pytest.mark.parametrize(("nodes", "lost_at"), [(ALL, ALL), (ALL[:2], ())])
def test_nodes_that_may_resume_may_skip_blocks_unless_all_do(seed, nodes, lost_at):
    assert outcome(seed, hole(5), nodes, waive=RESUMING)[0] == set(lost_at)


@pytest.mark.sampled(4)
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


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("other", "other_at"), [("n1", 14.4), ("n3", 14.4), ("n3", 14.9), ("n3", 15.4), ("n1", 9.6)]
)
def test_a_loss_that_an_unwaived_restart_may_explain_is_not_excused(seed, other, other_at):
    steps = {"other": other, "other_at": other_at, "waive": RESUMING | {"steps": "other"}}
    assert no_rollback(seed, hole(5), ["n1"], **steps)[0].verdict != "held"
    assert no_rollback(seed, hole(0), ["n1"], **steps)[0].verdict == "held"


@pytest.mark.parametrize(("other_at", "verdict"), [(4.1, "held"), (14.6, "unknown")])
def test_a_running_node_is_excused_only_if_no_unwaived_fault_may_explain_its_loss(seed, other_at, verdict):
    too_wide_for_empty_slots = hole(100)
    steps = {"killed": ["n2"], "other_at": other_at, "waive": RESUMING}
    assert no_rollback(seed, too_wide_for_empty_slots, ["n1"], rate=30, **steps)[0].verdict == verdict


def test_a_loss_that_a_waived_restart_may_explain_is_no_violation(seed):
    result, _ = no_rollback(seed, hole(5), ["n1"], other="n1", other_at=14.6, waive=RESUMING)
    assert result.verdict == "unknown"


def test_an_earlier_restart_that_kept_a_block_does_not_undo_the_waiver(seed):
    assert outcome(seed, hole(1), ["n1"], other="n1", other_at=4.1, waive=RESUMING)[0] == set()


@pytest.mark.parametrize(
    ("steps", "verdict"),
    [
        ({}, "held"),
        ({"other": "n1", "other_at": 22.1}, "held"),
        ({"killed": ["n2"]}, "violated"),
        ({"killed": ["n2"], "other": "n1", "other_at": 4.1}, "violated"),
        ({"ends": "stop"}, "violated"),
        ({"ends": "stop", "other": "n1", "other_at": 22.1}, "violated"),
        ({"ends": "stop", "other": "n1", "other_at": 14.4}, "unknown"),
    ],
)
def test_volatile_finality_excuses_only_a_block_that_a_kill_took(seed, steps, verdict, tmp_path):
    result, _ = no_rollback(seed, hole(1), ["n1"], preset=tmp_path / "chain.json", **steps)
    assert result.verdict == verdict


@pytest.mark.parametrize("lost_after_s", [5, 8])
def test_a_kill_does_not_excuse_a_block_that_the_new_process_served(seed, lost_after_s, tmp_path):
    def lacks(height, last, tip):
        return last - 5 < height <= last and tip > last + 4 * lost_after_s

    assert no_rollback(seed, lacks, ["n1"], rate=4, preset=tmp_path / "chain.json")[0].verdict == "violated"


@pytest.fixture(params=["preset", "waive"])
def excused_kill(request, tmp_path):
    excuses = {"preset": tmp_path / "chain.json", "waive": RESUMING | {"steps": "other"}}
    return {"killed": ["n2"], "other": "n1", "other_at": 22.1, request.param: excuses[request.param]}


def test_a_later_kill_does_not_excuse_a_hole_far_below_the_last_final_block(seed, excused_kill):
    assert no_rollback(seed, hole(20), ["n1"], rate=4, lost_at=19.2, **excused_kill)[0].verdict == "unknown"


@pytest.mark.sampled(2)
@pytest.mark.parametrize("rate", [0.1, 0.3, 1, 4, 30])
def test_a_kill_excuses_only_blocks_that_the_node_served_until_then(seed, rate, excused_kill):
    rng = Random(seed)
    lost_at = rng.uniform(16, 19)
    lowest, highest = int(rate * rng.uniform(lost_at - 3, lost_at)), int(rate * 22.1)

    def verdict(lost_at):
        def lacks(height, last, tip):
            return lowest <= height - last + int(rate * 12) <= highest

        return no_rollback(seed, lacks, ["n1"], rate=rate, first=100, lost_at=lost_at, **excused_kill)[
            0
        ].verdict

    assert verdict(lost_at) == "unknown"
    assert verdict(22.1) == "held"


@pytest.mark.parametrize("rate", [1, 4, 30])
def test_a_hole_that_a_poll_met_is_audited(seed, rate):
    start = Random(seed).uniform(4, 14)

    def lacks(height, last, tip):
        return start * rate < height - last <= (start + 2) * rate

    assert outcome(seed, lacks, ["n1"], rate=rate) == ({"n1"}, False)


@pytest.mark.parametrize("rate", [1, 4, 30])
@pytest.mark.parametrize("later_misses", ["lag", "filled hole"])
def test_later_misses_do_not_hide_a_hole_that_a_poll_met(seed, rate, later_misses):
    rng = Random(seed)
    start, lag_s = rng.uniform(1, 6), rng.randint(1, 4)

    def lacks(height, last, tip):
        is_late = {
            "lag": height > tip - rate * lag_s,
            "filled hole": height - last > 9 * rate and tip - last < 17 * rate,
        }
        return is_late[later_misses] or start * rate < height - last <= (start + 2) * rate

    assert outcome(seed, lacks, ["n1"], rate=rate, lost_at=0, killed=["n2"]) == ({"n1"}, False)


@pytest.mark.sampled(4)
@pytest.mark.parametrize("rate", [1, 4, 30, 200])
@pytest.mark.parametrize("lag_s", [0, 2])
@pytest.mark.parametrize("hole_s", [0, 2])
def test_pruned_blocks_do_not_hide_a_newer_hole(seed, rate, lag_s, hole_s):
    start = Random(seed).uniform(11.5, 12.5)

    def lacks(height, last, tip):
        is_pruned = height < tip - 9 * rate
        is_lost = start * rate < height - last <= (start + hole_s) * rate
        return is_pruned or is_lost or height > tip - lag_s * rate

    lost_at, _ = outcome(seed, lacks, ["n1"], rate=rate, first=100, lost_at=0, killed=["n2"])
    assert lost_at == ({"n1"} if hole_s else set())


@pytest.mark.parametrize("rate", [1, 4, 30])
def test_a_lag_does_not_use_up_the_time_of_the_audit(seed, rate):
    rng = Random(seed)
    lost = range(start := int(rate * rng.uniform(10, 100)), start + 12 * rate)
    lag_s = rng.randint(1, 4)
    chains = PolledChains(
        tip=lambda node, t: int(rate * t),
        lacks=lambda node, height, t: height > rate * (t - lag_s) or (node == "n1" and height in lost),
    )
    audits = chains.run(200).audit()
    assert audits["n1"]["absent"]
    assert all(height in lost for height in audits["n1"]["absent"])
    assert "absent" not in audits["n2"]
    assert audits["n2"]["asked"] < 20


@pytest.mark.parametrize("rate", [1, 4, 30])
@pytest.mark.parametrize("other", ["n1", "n3"])
def test_a_node_may_name_a_final_block_some_seconds_before_it_serves_it(seed, rate, other):
    lag_s = Random(seed).randint(1, 4)

    def lags(height, last, tip):
        return height > tip - rate * lag_s

    steps = {"killed": ["n2"], "other": other, "other_at": 18.1}
    assert outcome(seed, lags, ["n1"], rate=rate, lost_at=0, **steps) == (set(), False)


@pytest.mark.parametrize("rate", [1, 4, 30])
@pytest.mark.parametrize(("lost_at", "lowest_at"), [(24, 24), (29.9, 27)])
def test_a_lag_does_not_excuse_a_recent_block_that_is_overdue_or_was_served(seed, rate, lost_at, lowest_at):
    def lacks(height, last, tip):
        return height - last >= rate * (lowest_at - 12)

    assert outcome(seed, lacks, ["n1"], rate=rate, lost_at=lost_at) == ({"n1"}, False)


@pytest.mark.parametrize("rate", [0.3, 1, 4, 30])
def test_a_killed_node_may_resume_from_a_snapshot_without_its_block(seed, rate, tmp_path):
    def lacks(height, last, tip):
        return -rate < height - last <= int(rate * 14.5) - int(rate * 12)

    steps = {"killed": ["n1"], "preset": tmp_path / "chain.json"}
    assert outcome(seed, lacks, ["n1"], rate=rate, first=100, **steps) == (set(), False)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("rate", [1, 4, 30])
@pytest.mark.parametrize("killed", [("n1",), ALL])
def test_a_skipped_block_is_neither_replaced_nor_a_conflict(seed, rate, killed, tmp_path):
    rng = Random(seed)
    from_s, until_s = rng.uniform(8, 11), rng.choice([12, 14.5])

    def verdict(check, back_at):
        def lacks(height, last, tip):
            return int(rate * from_s) < height - last + 12 * rate <= rate * until_s

        steps = {"killed": killed, "resumes_from_s": from_s, "preset": tmp_path / "chain.json"}
        return no_rollback(seed, lacks, killed, rate=rate, back_at=back_at, check=check, **steps)[0].verdict

    back_at = rng.uniform(18, 26)
    assert verdict("never_back", back_at) == verdict("no_conflict", back_at) == "held"
    assert verdict("never_back", inf) == ("violated" if killed == ALL else "held")
    assert verdict("no_conflict", inf) == "held"


def test_a_waiver_of_the_last_step_does_not_hide_the_final_audit(seed):
    assert no_rollback(seed, hole(0), waive=RESUMING)[0].caveats == ()
