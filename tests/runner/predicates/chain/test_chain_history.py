"""Claims about a chain's history, judged on what the real observation code reads from simulated chains."""

import math
from random import Random

import pytest

from runner.evidence.findings.finding import Answer
from runner.judge.judge import judge, view_of
from runner.judge.signals.expressions import evaluate
from runner.state.history import History
from tests.builders.journals import Journal, World, expect, scenario, that
from tests.builders.polled_chains import PolledChains, main_chain

pytestmark = pytest.mark.long

HELD, VIOLATED, UNKNOWN = Answer.HELD, Answer.VIOLATED, Answer.UNKNOWN


def seeds(count):
    """The first ten run in ``.ci/run``."""
    return [pytest.param(seed, marks=[pytest.mark.full] if seed >= 10 else []) for seed in range(count)]


def result(chains, expression, since=0.0, phase="always", begun=3.2):
    history = History()
    nodes = [{"name": n, "group": "g", "index": i} for i, n in enumerate(chains.names)]
    for event in [{"event": "run", "t": 0.0, "audits": True, "nodes": nodes}, *chains.events]:
        history.feed({"step": "hit", **event} if event["event"] == "step" else event)
    view = view_of(history, history.snapshot, phase=phase, since=since, begun=begun, units={})
    return evaluate(that(expression), view).answer


def heads(*args, **options):
    return PolledChains(*args, fact="head", expect=[{"always": "reorg_depth <= 1"}], **options)


def replacing(first, at=20.2):
    return lambda node, height, t: f"{'new' if t > at and height >= first else 'old'}{height}"


@pytest.mark.sampled(3)
@pytest.mark.parametrize("rate", [1, 2])
@pytest.mark.parametrize("depth", [0, 1, 2, 3, 7, 12, 18])
def test_a_reorg_of_all_nodes_is_traced_to_the_common_ancestor(depth, rate):
    chains = heads(replacing(20 * rate + 1 - depth), lambda node, t: int(rate * t)).run(35)
    assert result(chains, f"reorg_depth == {depth}") is HELD
    assert result(chains, f"fork_depth == {depth}") is HELD
    assert result(chains, "reorg_depth == 0", since=25) is HELD


@pytest.mark.parametrize("at", [0.7, 1.2, 1.7, 2.2])
@pytest.mark.parametrize("depth", [1, 2, 3, 5])
def test_a_reorg_of_the_first_observed_head_is_measured_or_precedes_the_timeline(depth, at):
    chains = heads(replacing(104 - depth, at), lambda node, t: 103 + max(0, math.ceil(t - at))).run(0.5)
    while chains.observation.awaits_first_blocks:
        chains.run(chains.t + 0.5)
    zero = chains.t + 0.01
    assert result(chains.run(15), f"reorg_depth == {depth if at > zero else 0}", since=zero) is HELD


@pytest.mark.parametrize(("lookup_every_s", "until"), [(0.5, 1), (2, 2), (60, 5.5)])
def test_the_timeline_waits_for_the_first_blocks_but_not_for_long(lookup_every_s, until):
    chains = heads(tip=lambda node, t: 103, lookup_every_s=lookup_every_s)
    assert chains.run(until - 0.5).observation.awaits_first_blocks
    assert not chains.run(until).observation.awaits_first_blocks


def audited(chains, delay_s):
    chains.t += delay_s
    chains.write("audit", fact="head", nodes=chains.audit())
    return chains


@pytest.mark.sampled(9)
@pytest.mark.parametrize("at", [18.7, 19.2, 19.7, 20.1])
@pytest.mark.parametrize("depth", [1, 2, 3, 7, 30])
@pytest.mark.parametrize("lead", [0, 2])
def test_the_final_audit_measures_a_reorg_at_the_end_of_the_run(lead, depth, at):
    def tip(node, t):
        return 100 + int(2 * t) + lead * (node == "n1")

    def block(node, height, t):
        return replacing(tip(node, at) + 1 - depth, at)(node, height, t)

    assert result(audited(heads(block, tip).run(20), 0.2), f"reorg_depth == {depth}") is HELD


@pytest.mark.parametrize("lookup_every_s", [0.5, 2])
@pytest.mark.parametrize("seed", range(12))
def test_routine_reorgs_of_one_block_are_measured_whenever_the_run_ends(seed, lookup_every_s):
    rng = Random(seed)
    phase, until, delay_s = rng.uniform(0, 1.8), rng.uniform(10, 14), rng.uniform(0.05, 0.45)

    def tip(node, t):
        return 1000 + int((t + phase) / 0.6)

    def block(node, height, t):
        return f"{'uncle' if height == tip(node, t) and height % 3 == 2 else 'main'}{height}"

    chains = heads(block, tip, lookup_every_s=lookup_every_s).run(until)
    assert result(audited(chains, delay_s), "reorg_depth <= 1", since=4) is HELD


def test_reorg_depth_is_known_only_as_a_range_if_the_common_ancestor_is_at_an_unobserved_height():
    chains = heads(replacing(376), lambda node, t: int(20 * t)).run(35)
    assert [result(chains, f"reorg_depth <= {n}") for n in (20, 25, 30)] == [VIOLATED, UNKNOWN, HELD]


def test_reorg_depth_is_unknown_if_only_tips_are_observed():
    assert result(heads(replacing(20), by_height=False).run(30), "reorg_depth <= 5") is UNKNOWN


def test_a_reorg_is_as_deep_as_the_abandoned_branch_not_the_new_one():
    def block(node, height, t):
        return "own" if (node, height) == ("n3", 6) and t < 15 else f"main{height}"

    chains = heads(block, lambda node, t: min(6, int(t)) if node == "n3" and t < 15 else int(t))
    assert result(chains.run(14), "fork_depth == 1") is HELD
    assert [result(chains.run(30), f"reorg_depth <= {n}") for n in (0, 1)] == [VIOLATED, HELD]


@pytest.mark.parametrize(("block", "expected"), [(main_chain, HELD), (replacing(10), VIOLATED)])
def test_replaying_the_same_chain_after_a_restart_is_not_a_reorg(block, expected):
    chains = heads(block, lambda node, t: int(2 * t if t <= 20 else min(2 * t, 10 * (t - 20.5)))).run(20)
    for node in chains.names:
        chains.write("started", t=20.1, node=node, why="restart")
    assert result(chains.run(45), "reorg_depth <= 2") is expected


def pruned_at(*nodes):
    return lambda node, height, t: None if node in nodes and height < 2 * t - 3 else f"main{height}"


@pytest.mark.parametrize(
    ("block", "by_height", "expected"),
    [
        (main_chain, True, HELD),
        (replacing(1, at=5), True, VIOLATED),
        (replacing(6, at=15), True, VIOLATED),
        (replacing(7, at=5), True, HELD),
        (replacing(1, at=5), False, UNKNOWN),
        (pruned_at("n1"), True, HELD),
        (pruned_at("n1", "n2", "n3"), True, UNKNOWN),
    ],
)
def test_prefix_intact_predicate_holds_only_if_a_pre_fault_block_was_read_again(block, by_height, expected):
    chains = PolledChains(block, by_height=by_height, expect=[{"always": "prefix_intact"}])
    chains.write("step", trial="hit", start=3.2, end=6.2)
    assert result(chains.run(20), "prefix_intact", since=6.2, phase="after") is expected


@pytest.mark.parametrize(("forked", "expected"), [(True, VIOLATED), (False, HELD)])
def test_fork_is_detected_even_if_its_branches_have_no_slot_in_common(forked, expected):
    def parity(node):
        return forked and node == "n1"

    chains = PolledChains(
        lambda node, height, t: f"x{height}" if height % 2 == parity(node) else None,
        lambda node, t: 10 + int(t) - (int(t) - parity(node)) % 2,
    )
    assert {result(chains.run(until), {"agree": "finalized"}) for until in range(10, 20)} == {expected}
    assert result(chains, {"no_conflict": "finalized"}) is expected


@pytest.mark.parametrize(("rate", "speed"), [(8, 1), (40, 0.3), (40, 4)])
@pytest.mark.parametrize("forked", [False, True])
def test_a_lagging_node_is_compared_with_the_nodes_ahead(rate, speed, forked):
    def tip(node, t):
        return int(rate * (min(t, 4.2 + speed * max(0, t - 12)) if node == "n2" else t))

    def block(node, height, t):
        return f"own{height}" if forked and node == "n2" and 5 < height / rate < 14 else f"main{height}"

    answer = result(PolledChains(block, tip).run(30), {"no_conflict": "finalized"})
    assert answer is (VIOLATED if forked else HELD)


def slots(stride, orphans, depth=1):
    """Return a chain with a block every ``stride`` slots that loses ``depth`` blocks up to each orphan."""

    def tip(node, t):
        return 96 + int(2 * t) // stride * stride

    def block(node, height, t):
        lost = any(0 <= last - height < depth * stride and tip(node, t) > last for last in orphans)
        return None if height % stride or lost else f"b{height}"

    return heads(block, tip)


@pytest.mark.parametrize(("stride", "depth"), [(1, 1), (4, 1), (8, 1), (4, 2)])
def test_a_reorg_depth_counts_blocks_and_not_empty_slots(stride, depth):
    assert result(slots(stride, [128], depth).run(30), f"reorg_depth == {depth}", since=5) is HELD


def test_repeated_one_block_reorgs_are_not_counted_as_one_deeper_reorg():
    chains = slots(1, range(101, 200, 3))
    assert {result(chains.run(until), "reorg_depth <= 1", since=2) for until in range(5, 25)} == {HELD}


def rewound(depth, replaced, speed=2, by_height=True):
    def tip(node, t):
        return 700 + int(2 * t) if t <= 6 else min(700 + int(2 * t), 712 - depth + int(speed * (t - 6)))

    chains = heads(replacing(713 - depth, at=6.1) if replaced else main_chain, tip, by_height=by_height).run(
        6
    )
    for node in chains.names:
        chains.write("started", t=6.1, node=node, why="restart")
    return chains


@pytest.mark.parametrize(("depth", "speed"), [(8, 2), (56, 2), (56, 14), (121, 2)])
def test_a_rewind_below_the_first_observed_height_is_a_reorg(depth, speed):
    assert result(rewound(depth, True, speed).run(12), "reorg_depth <= 3") is VIOLATED


@pytest.mark.parametrize("seed", seeds(60))
def test_the_bounds_of_a_reorg_contain_its_depth(seed):
    rng = Random(seed)
    first, rate, at = rng.choice([8, 20, 700]), rng.choice([0, 1, 6]), rng.choice([1, 2, 6])
    former = first + rate * at
    depth = rng.randint(1, min(former, 30))
    down_s, speed = rng.choice([0, 0, 1.2]), rng.choice([1, 3, 8, 40])
    resumed = (
        former - depth + rng.choice([-3, 0, 1, 2, depth, depth + 1] if down_s else [0, 1, depth, depth + 1])
    )

    def tip(node, t):
        if t <= at:
            return first + int(rate * t)
        return (
            None
            if t < at + down_s
            else min(former + int(t), max(0, resumed) + int(speed * (t - at - down_s)))
        )

    chains = heads(replacing(former - depth + 1, at + 0.1), tip).run(at + down_s // 1)
    for node in chains.names if down_s else ():
        chains.write("started", t=at + down_s, node=node, why="restart")
    chains.run(50)
    assert result(chains, f"reorg_depth < {depth}") is not HELD
    assert result(chains, f"reorg_depth <= {depth}") is not VIOLATED


@pytest.mark.parametrize("seed", seeds(60))
def test_a_reorg_between_the_responses_of_one_sample_keeps_its_depth(seed):
    rng = Random(seed)
    rate, at, depth = rng.choice([0.5, 1, 2, 6]), rng.uniform(8, 10), rng.choice([1, 2, 3, 5, 12])
    gain, head_s, lookup_s = rng.choice([0, 0, 1, 3]), rng.uniform(-0.7, 0.4), rng.uniform(-0.7, 0.4)

    def tip(node, t):
        return 200 + int(rate * t) + gain * (t > at)

    def offset_s(path):
        return head_s if path == "/tip" else lookup_s + rng.uniform(0, 0.1)

    ancestor = tip("n1", at) - depth
    chains = heads(replacing(ancestor + 1, at), tip, offset_s=offset_s).run(25)
    last_old_head = max(tip("n1", t) for i in range(50) if (t := i / 2 + head_s) <= at)
    assert result(chains, f"reorg_depth < {last_old_head - ancestor}") is not HELD
    assert result(chains, f"reorg_depth <= {depth}") is not VIOLATED
    assert rate > 2 or depth > 5 or result(chains, f"reorg_depth <= {depth + gain + 2}") is HELD


def claim_ending_with(reorgs, that, *, is_traced, **polling):
    """Judge a run whose last sample, at 20.5 s, follows its heal. ``reorgs`` maps a time to a depth."""

    def block(node, height, t):
        branches = (at for at, depth in reorgs.items() if at < t and height > 100 + 2 * at - depth)
        return f"{max(branches, default=0)}-{height}"

    chains = heads(block, lambda node, t: 100 + int(2 * t), **polling)
    events = chains.follow(Journal(World(list(chains.names)), 20.1).events()[:-2], audits=True)
    events.append(chains.run(20.5).events[-1])
    if is_traced:
        events.append({"t": 20.6, "event": "audit", "fact": "head", "nodes": chains.audit(only_reorgs=True)})
    events.append({"t": 20.9, "event": "end", "why": "plan"})
    (claim,) = judge(scenario(expect("always", that)), events).expectations
    return claim


def ending_with(*args, **options):
    return claim_ending_with(*args, **options).verdict


@pytest.mark.sampled(3)
@pytest.mark.parametrize("that", ["reorg_depth <= 10", "fork_depth <= 10", {"not": "reorg_depth > 10"}])
@pytest.mark.parametrize(
    ("reorgs", "untraced", "traced"),
    [
        ({}, "held", "held"),
        ({20.2: 1}, "held", "held"),
        ({20.2: 4}, "unknown", "held"),
        ({20.2: 30}, "unknown", "violated"),
        ({8.2: 1, 11.2: 1, 20.2: 30}, "unknown", "violated"),
        ({4.2: 4, 8.2: 4, 12.2: 4, 20.2: 4}, "unknown", "held"),
        ({4.2: 4, 8.2: 4, 12.2: 4, 20.2: 30}, "unknown", "violated"),
    ],
)
def test_a_reorg_after_the_final_heal_must_be_measured(that, reorgs, untraced, traced):
    assert ending_with(reorgs, that, is_traced=False) == untraced
    assert ending_with(reorgs, that, is_traced=True) == traced


@pytest.mark.parametrize(("depth", "verdict"), [(0, "held"), (4, "held"), (30, "violated")])
def test_the_last_audit_measures_a_reorg_that_the_last_sample_shows_only_as_a_higher_head(depth, verdict):
    assert ending_with({20.2: depth}, "reorg_depth <= 10", is_traced=True, lookup_every_s=1) == verdict


@pytest.mark.sampled(9)
@pytest.mark.parametrize("depth", [2, 7, 16, 30, 39])
@pytest.mark.parametrize("rounds_before", range(8))
def test_a_reorg_during_the_last_audit_is_unseen_or_keeps_its_depth(depth, rounds_before):
    chains = heads(replacing(142 - depth, at=20.505 + 0.01 * rounds_before), lambda node, t: 100 + int(2 * t))
    chains.run(20.5)
    nodes = chains.audit(round_s=0.01, only_reorgs=True)
    chains.write("audit", fact="head", nodes=nodes)
    chains.write("sample", nodes={})
    is_seen = any(digest.startswith("new") for _, digest in nodes["n1"]["points"])
    assert result(chains, f"reorg_depth == {depth if is_seen else 0}") is HELD
    assert is_seen or rounds_before


@pytest.mark.parametrize("depth", [2, 6, 12])
def test_a_sample_that_an_audit_overtook_counts_towards_its_reorg(depth):
    chains = heads(replacing(142 - depth, at=20.55), lambda node, t: 100 + int(2 * t)).run(20)
    chains.t = 20.6
    chains.write("audit", fact="head", nodes=chains.audit())
    chains.t = 20
    assert result(chains.run(25), f"reorg_depth == {depth}") is HELD


def test_a_node_is_undecided_if_the_last_audit_finds_a_reorg_that_it_cannot_measure():
    polling = {"lookup_every_s": 1, "lacks": lambda node, height, t: t > 20.2 and height < 139}
    claim = claim_ending_with({20.2: 30}, "reorg_depth <= 10", is_traced=True, **polling)
    assert claim.verdict == "unknown"
    assert {node.verdict for node in claim.nodes.values()} == {"unknown"}


@pytest.mark.sampled(2)
@pytest.mark.parametrize("seed", seeds(30))
def test_routine_reorgs_do_not_excuse_a_deep_one_at_the_end_of_a_run(seed):
    rng = Random(seed)
    usual, last_at = rng.choice([1, 2, 3, 5]), rng.choice([19.2, 19.7, 20.2])
    routine = {at + 0.2: usual for at in rng.sample(range(3, 16, 4), rng.randrange(5))}
    assert ending_with(routine | {last_at: 30}, "reorg_depth <= 10", is_traced=False) != "held"
    assert ending_with(routine | {last_at: 30}, "reorg_depth <= 10", is_traced=True) == "violated"
    assert ending_with(routine | {last_at: usual}, "reorg_depth <= 10", is_traced=True) == "held"


def test_replaying_the_same_chain_from_below_the_first_observed_height_is_not_a_reorg():
    assert result(rewound(56, False, speed=10).run(20), "reorg_depth <= 3") is HELD


def test_reorg_depth_is_unknown_after_a_rewind_if_the_old_blocks_were_not_reread():
    assert result(rewound(680, True).run(20), "reorg_depth <= 3") is UNKNOWN


@pytest.mark.parametrize(("phase", "since"), [("always", 3.2), ("after", 14.2)])
@pytest.mark.parametrize(("first", "expected"), [(20, VIOLATED), (25, HELD)])
def test_prefix_intact_predicate_checks_all_blocks_created_before_the_latest_fault(
    phase, since, first, expected
):
    chains = PolledChains(replacing(first, at=14), expect=[{"always": "prefix_intact"}])
    chains.write("step", trial="hit.1", start=3.2, end=4.2)
    chains.write("step", trial="hit.2", start=12.2, end=14.2)
    assert result(chains.run(20), "prefix_intact", since=since, phase=phase) is expected


def test_prefix_intact_predicate_is_unknown_if_only_the_genesis_block_preceded_the_fault():
    chains = PolledChains(tip=lambda node, t: max(0, int(t) - 8), expect=[{"always": "prefix_intact"}])
    chains.write("step", trial="hit", start=3.2, end=6.2)
    assert result(chains.run(20), "prefix_intact", since=6.2, phase="after") is UNKNOWN


def restarting(keeps, down_s):
    """Return chains on which n1 is down from 8.2 s, and has the blocks for which ``keeps(height, t)``."""
    back = 8.2 + down_s
    chains = PolledChains(
        lambda node, height, t: f"main{height}" if node != "n1" or keeps(height, t) else None,
        lambda node, t: None if node == "n1" and 8.2 < t < back else int(2 * t),
        expect=[{"always": "prefix_intact"}],
    )
    chains.write("steady", zero=0.0)
    chains.write("step", trial="hit", start=8.2, end=back)
    chains.run(8).write("model", t=8.2, at=8.2, state={"status": {"n1": {"is": "down"}}})
    chains.run(back - 0.5).write("model", t=back, at=back, state={})
    chains.write("started", t=back, node="n1", why="restart")
    return chains.run(back + 20)


@pytest.mark.parametrize("down_s", [2, 12])
@pytest.mark.parametrize(
    ("keeps", "expected"),
    [
        (lambda height, t: t < 8.2 or height > 18, VIOLATED),
        (lambda height, t: height > 2 * t - 4, HELD),
        (lambda height, t: height > 2 * t - 20, HELD),
        (lambda height, t: not 8.2 < t < 24 or height > 18, HELD),
        (lambda height, t: t < 8.2 or height > 2 * t - 8, HELD),
    ],
    ids=["loses", "prunes early", "prunes late", "backfills", "begins to prune"],
)
def test_a_denied_block_is_a_loss_unless_the_node_prunes(keeps, expected, down_s):
    chains = restarting(keeps, down_s)
    assert result(chains, "prefix_intact", since=8.2 + down_s, phase="after", begun=8.2) is expected


@pytest.mark.parametrize("lag_s", [1, 2, 3, 4])
@pytest.mark.parametrize("rate", [1, 4, 30])
@pytest.mark.parametrize("is_lost", [False, True])
def test_a_final_block_that_is_served_late_leaves_the_prefix_intact(lag_s, rate, is_lost):
    chains = PolledChains(
        tip=lambda node, t: 100 + int(rate * t),
        lacks=lambda node, height, t: (
            height - 100 > rate * (t - lag_s) or (is_lost and height == 100 + rate * 8)
        ),
        expect=[{"always": "prefix_intact"}],
    )
    chains.write("steady", zero=0.0)
    chains.write("step", trial="hit", start=8.2, end=10.2)
    chains.run(8).write("model", t=8.2, at=8.2, state={"status": {"n3": {"is": "paused"}}})
    chains.run(10).write("model", t=10.2, at=10.2, state={})
    chains.run(25)
    assert bool(chains.reported("n1", "denied")) is is_lost
    assert result(chains, "prefix_intact", since=8.2, begun=8.2) is (VIOLATED if is_lost else HELD)


@pytest.mark.parametrize(("others_reach", "expected"), [(99, HELD), (13, VIOLATED)])
def test_a_missing_block_is_no_conflict_if_the_node_shares_a_later_one(others_reach, expected):
    chains = PolledChains(
        lambda node, height, t: None if (node, height) == ("n1", 13) else f"main{height}",
        lambda node, t: int(2 * t) + (t == 6.5) if node == "n1" else min(int(2 * t), others_reach),
    ).run(12)
    chains.write("audit", fact="finalized", nodes={"n1": {"points": [[13, "empty"]]}})
    assert result(chains, {"no_conflict": "finalized"}) is expected
    chains.run(13).write("audit", fact="finalized", nodes={"n1": {"points": [[13, "main13"]]}})
    assert result(chains.run(14), {"never_back": "finalized"}) is expected


@pytest.mark.parametrize(("units", "expected"), [({}, HELD), ({"finalized": "slot"}, VIOLATED)])
def test_a_final_block_becomes_an_empty_slot_only_if_heights_are_slots(units, expected):
    chains = PolledChains(lacks=lambda node, height, t: height > 5 and height % 3 == 0, units=units)
    assert result(chains.run(12), {"never_back": "finalized"}) is expected


@pytest.mark.parametrize(("first", "expected"), [(24, "unknown"), (99, "held")])
def test_a_reorg_whose_depth_is_still_sought_as_the_window_closes_is_unknown(first, expected):
    polls = heads(replacing(first), lambda node, t: int(2 * t)).run(21).events
    others = Journal(World(["n1", "n2", "n3"]), 21).split(10, 15, [["n1"], ["n2", "n3"]]).events()
    events = sorted([e for e in others if e["event"] != "sample"] + polls, key=lambda event: event["t"])
    events[0]["audits"] = True
    check = expect("after", "reorg_depth <= 12", of="split", within="5s", hold="1s")
    assert judge(scenario(check), events).expectations[0].verdict == expected
