"""Evidence that a node's latest facts do not show: earlier log lines, and older blocks in a list."""

import json

import pytest

from runner.engine.observe.queries import build_queries
from runner.engine.observe.sampler import Sampler
from runner.judge.judge import view_of
from runner.judge.signals.expressions import evaluate
from runner.scenario import load
from runner.scenario.observers.layers import declarations
from runner.state.history import History
from tests.builders.journals import that

SEALED = r"sealed (?P<sealed>\d+) (?P<hash>\S+)"
LOGGED = [{"log": SEALED}, {"facts": {"signed": ["sealed", "hash"]}}]


class Run:
    """The sampler's events, fed to the judge's history."""

    def __init__(self, observe, count=1):
        network = {"driver": "local", "nodes": {"count": count, "run": ["x"]}, "observe": observe}
        scenario = load({"seatrial": 2, "network": network}).scenario
        self.names = tuple(f"n{i + 1}" for i in range(count))
        self.sampler, self.history, self.t = (
            Sampler(self.names, build_queries(scenario, self.names)),
            History(),
            0.0,
        )
        self.history.feed({"event": "run", "t": 0.0, "nodes": [{"name": name} for name in self.names]})

    def log(self, *lines, pattern=SEALED, **options):
        for line in lines:
            self.sampler.add_log_line("n1", pattern, line, self.t, lambda node, at: at, **options)
        return self

    def sample(self, bodies=None, alive=True):
        self.t += 0.5
        bodies = {node: json.dumps(body) for node, body in (bodies or {}).items()}
        sample = {"at": self.t, "answers": dict.fromkeys(bodies, True), "bodies": bodies}
        event = self.sampler.convert(sample, self.t, lambda node, at: at, None, {"n1": alive})
        self.history.feed({"event": "sample", "t": self.t, **json.loads(json.dumps(event))})
        return self

    def result(self, check):
        view = view_of(self.history, self.history.snapshot, phase="always", since=0.4, begun=0.4, units={})
        return evaluate(that(check), view).answer.value


@pytest.mark.parametrize(
    ("lines", "check", "expected"),
    [
        (["2 b", "3 c"], {"never_back": "signed"}, "held"),
        (["2 b", "2 x", "3 c"], {"never_back": "signed"}, "violated"),
        (["2 b", "2 x", "3 c"], {"no_conflict": "signed"}, "violated"),
        (["0 z", "3 c"], {"never_back": "sealed"}, "violated"),
        (["1 x", "1 a"], {"unchanged": "hash"}, "violated"),
        (["9 x", "1 a"], "sealed < 5", "violated"),
        (["9 x", "1 a"], {"not": "sealed > 5"}, "violated"),
        (["4 x", "1 a"], "sealed < 5", "held"),
    ],
)
def test_facts_from_every_log_line_between_two_samples_are_checked(lines, check, expected):
    run = Run(LOGGED).log("sealed 1 a").sample().log(*(f"sealed {line}" for line in lines)).sample()
    assert run.result(check) == expected


@pytest.mark.parametrize(("again", "expected"), [("2 x", "violated"), ("2 b", "held")])
def test_fact_logged_just_before_a_node_exits_is_checked(again, expected):
    run = Run(LOGGED).log("sealed 1 a").sample().log("sealed 2 b").sample(alive=False)
    assert run.log(f"sealed {again}").sample().result({"never_back": "signed"}) == expected


def test_dropped_log_lines_make_the_result_unknown():
    run = Run(LOGGED).log("sealed 1 a").sample().log("sealed 900 z", skipped=True).sample()
    assert run.result({"never_back": "signed"}) == "unknown"


def test_logged_height_is_not_combined_with_a_hash_that_was_logged_for_the_previous_height():
    pattern = r"height (?P<sealed>\d+)|hash (?P<hash>\S+)"
    run = Run([{"log": pattern}, LOGGED[1]]).log("height 1", "hash a", pattern=pattern).sample()
    assert run.log("height 2", "hash b", pattern=pattern).sample().result({"never_back": "signed"}) == "held"


def test_logged_value_is_ignored_if_a_query_provides_the_same_fact():
    run = Run([{"http": "/", "ports": {"api": 80}, "facts": {"sealed": "h"}}, LOGGED[0]]).sample(
        {"n1": {"h": 7}}
    )
    assert (
        run.log("sealed 1 a", "sealed 2 b").sample({"n1": {"h": 8}}).result({"never_back": "sealed"})
        == "held"
    )


@pytest.mark.parametrize(
    ("differs", "expected"),
    [
        pytest.param(lambda height, tip: 4 <= height <= 6, "violated", id="lasting"),
        pytest.param(lambda height, tip: height == 4, "violated", id="no longer listed"),
        pytest.param(lambda height, tip: height == 6 and tip < 9, "held", id="repaired"),
        pytest.param(lambda height, tip: height >= 2 and tip < 9, "held", id="reorg deeper than the list"),
    ],
)
def test_equal_tips_do_not_hide_a_difference_at_a_lower_height(differs, expected):
    def layers(node, tip):
        return [
            {"n": h, "hash": f"{node == 'n2' and differs(h, tip)}{h}"}
            for h in range(max(0, tip - 4), tip + 1)
        ]

    run = Run(
        {"http": "/", "ports": {"api": 80}, "facts": {"state": {"each": "all", "point": ["n", "hash"]}}}, 3
    )
    for tip in range(1, 11):
        run.sample({node: {"all": layers(node, tip)} for node in run.names})
    assert run.result({"agree": "state"}) == expected


def compared(tips, hash_of, listed=8):
    """Return the result of ``agree`` after three nodes listed their last blocks at each of the tips."""
    run = Run(
        {"http": "/", "ports": {"api": 80}, "facts": {"state": {"each": "all", "point": ["n", "hash"]}}}, 3
    )
    for now, tip in enumerate(tips):
        heights = range(max(0, tip - listed + 1), tip + 1)
        hashes = {node: {h: hash_of(node, h, now) for h in heights} for node in run.names}
        run.sample({n: {"all": [{"n": h, "hash": d} for h, d in hashes[n].items() if d]} for n in run.names})
    return run.result({"agree": "state"})


def state(differs, rewritten=lambda height, now: False):
    return lambda node, h, now: f"{node == 'n2' and differs(h, now)}-{rewritten(h, now)}-{h}"


def test_agree_predicate_is_violated_if_only_one_node_rewrites_an_old_hash():
    assert compared(range(12), state(lambda h, now: h == 6 and now >= 10)) == "violated"


def test_agree_predicate_holds_if_all_nodes_rewrite_the_same_old_hash():
    assert compared(range(12), state(lambda h, now: False, lambda h, now: h == 6 and now >= 10)) == "held"


def test_hash_mismatch_violates_agreement_even_if_the_node_omits_the_next_height():
    differing = state(lambda h, now: h == 4)
    assert compared(range(10), lambda n, h, now: (n, h) != ("n2", 5) and differing(n, h, now)) == "violated"


def test_agreement_stays_violated_after_a_reorg_if_the_node_still_lists_a_mismatched_hash():
    assert compared(range(9), state(lambda h, now: h == 1, lambda h, now: h == 6 and now >= 7)) == "violated"


def test_agree_predicate_stays_violated_if_a_block_replay_repeats_the_hash_mismatch():
    assert compared([*range(8), 2, 8], state(lambda h, now: h == 4)) == "violated"


def test_agree_predicate_holds_if_a_node_replays_its_blocks_and_then_reports_the_matching_hash():
    assert compared([*range(8), 2, 8], state(lambda h, now: h == 4 and now < 8)) == "held"


def test_agreement_is_unknown_after_a_reorg_if_the_node_stops_reporting_an_older_mismatched_block():
    hashes = state(lambda h, now: h == 2, lambda h, now: h == 14 and now >= 15)
    assert compared(range(17), hashes) == "unknown"


@pytest.mark.parametrize(("differing", "expected"), [("", "held"), ("a2", "violated"), ("b1", "violated")])
def test_agree_predicate_compares_hashes_below_the_tip_within_each_layer(differing, expected):
    query = {"http": "/", "ports": {"api": 80}, "facts": {"state": {"each": "all", "point": ["n", "hash"]}}}
    groups = [
        {"group": g, "names": g, "count": 2, "run": ["x"], "observe": query | {"layer": g}} for g in "ab"
    ]
    scenario = load({"seatrial": 2, "network": {"driver": "local", "nodes": groups}}).scenario
    run = Run(query)
    run.names = ("a1", "a2", "b1", "b2")
    run.sampler = Sampler(run.names, build_queries(scenario, run.names))
    run.history = History(groups=declarations(scenario.network))
    run.history.feed({"event": "run", "t": 0.0, "nodes": [{"name": n, "group": n[0]} for n in run.names]})
    for tip in range(1, 9):
        hashes = {n: [f"{n[0]}{h}{n == differing and h == 3}" for h in range(tip + 1)] for n in run.names}
        run.sample({n: {"all": [{"n": h, "hash": d} for h, d in enumerate(hashes[n])]} for n in run.names})
    assert run.result({"agree": "state"}) == expected


@pytest.mark.parametrize(("differing", "expected"), [({4, 7, 8}, "unknown"), ({4}, "violated")])
def test_a_node_may_have_left_its_fork_in_heights_that_it_never_listed(differing, expected):
    assert compared([*range(1, 9), 30, 31], state(lambda height, now: height in differing)) == expected
