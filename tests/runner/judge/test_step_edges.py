"""Failures close to a stop, a heal or the end of ``within``."""

import pytest

from runner.judge.judge import judge
from runner.scenario.model import Expectation, Is
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.recorded import store
from tests.runner.judge.test_stops import damaged, drained, forced, judged, restarted, result, rolled

SIDES = [["n1", "n2"], ["n3", "n4"]]


def with_sample(journal, t, **fields):
    return [one | fields if (one["event"], one["t"]) == ("sample", t) else one for one in journal.events()]


@pytest.mark.parametrize("other", ["no_crash", "up"])
@pytest.mark.parametrize(("node", "verdict"), [("n2", "unknown"), ("n3", "violated")])
def test_a_list_shares_the_excuse_of_its_safety_condition(node, verdict, other):
    both = expect("after", {"never_back": "finalized"}, other, of="restart-n2", within="5s")
    assert result(forced(facts=damaged("rollback", [node], since=21.0)), both) == verdict


def test_within_does_not_hide_a_possible_crash():
    journal = Journal(World(names(4)), 25).split(10, 20, SIDES)
    journal.add("crashed", 12, node="n2", pid=3, code=None, program="worker", certain=False)
    assert result(journal, expect("during", "no_crash", of="split", within="5s")) == "unknown"


@pytest.mark.parametrize("that", [{"never_back": "height"}, {"no_conflict": "finalized"}, "prefix_intact"])
@pytest.mark.parametrize(("silent_until", "verdict"), [(14, "held"), (19, "unknown")])
def test_within_allows_a_gap_in_a_safety_check(silent_until, verdict, that):
    world = World(names(4), lambda t, node: "timeout" if node == "n2" and 10 < t < silent_until else chain(t))
    journal = Journal(world, 25).split(10, 20, SIDES)
    assert result(journal, expect("during", that, of="split", within="5s")) == verdict


@pytest.mark.parametrize("that", [{"never_back": "x"}, {"unchanged": "x"}])
@pytest.mark.parametrize(
    ("answered_s", "verdicts"), [(0.05, ["violated", "held"]), (0.4, ["held", "violated"])]
)
def test_a_change_is_placed_by_its_own_query(answered_s, verdicts, that):
    world = World(names(4), lambda t, node: {**chain(t), "x": 1 if node == "n2" and t >= 20 else 2})
    journal = Journal(world, 32).split(10, 20.2, SIDES)
    events = with_sample(journal, 20, took_s=0.4, polls_s={"n2": {"x": [0.01, answered_s]}})
    checked = scenario(expect("during", that, of="split"), expect("after", that, of="split", within="5s"))
    assert [one.verdict for one in judge(checked, events).expectations] == verdicts


@pytest.mark.parametrize(("sent_s", "verdict"), [(0.01, "held"), (0.35, "violated")])
def test_a_query_that_was_sent_after_a_start_shows_the_new_process(sent_s, verdict):
    journal = restarted(0.02, start=10.15, facts=lambda t, n: chain(t - 5 * (n == "n2" and 10 < t < 12)))
    events = with_sample(journal, 10, took_s=0.4, polls_s={"n2": {"head": [sent_s, 0.4]}})
    assert judge(scenario(expect("always", "reorg_depth <= 2")), events).expectations[0].verdict == verdict


@pytest.mark.parametrize(("falls_at", "verdict"), [(10.5, "violated"), (11.5, "held")])
def test_a_fall_before_the_exit_is_a_reorg_and_no_replay(falls_at, verdict):
    journal = restarted(facts=lambda t, node: chain(t - 5 * (node == "n2" and falls_at <= t < 13)))
    assert result(journal, expect("after", "reorg_depth <= 2", of="restart-n2", within="5s")) == verdict


@pytest.mark.parametrize("phase", ["always", "after"])
def test_a_rewrite_that_shows_only_in_a_poll_across_a_restart_counts(phase):
    journal = restarted(
        0.02, start=10.15, facts=lambda t, n: chain(9.5, "x") if (n, t) == ("n2", 10) else chain(t)
    )
    window = {"of": "restart-n2", "within": "5s"} if phase == "after" else {}
    checked = scenario(expect(phase, "prefix_intact", **window))
    assert judge(checked, with_sample(journal, 10, took_s=0.4)).verdict == "violated"


def test_a_node_of_an_early_batch_may_not_change_its_id_after_showing_the_old_one():
    assert rolled(lambda t, node: "new" if node == "n1" and t > 12.4 else node, 10, 20) == "violated"


@pytest.mark.parametrize("fails", [True, False])
def test_a_bound_that_only_a_stopping_node_breaks_is_a_caveat(fails):
    journal = drained(lambda t: {**chain(t), "ok": not (fails and 12 < t < 15)})
    [found] = judged(journal, Expectation("ok", "always", Is(bound="ok", of="n1"))).expectations
    assert (found.verdict, any("n1" in caveat for caveat in found.caveats)) == ("held", fails)


@pytest.mark.parametrize(("ends", "effective"), [(12, None), (16.5, None), (19, True)])
def test_a_kill_that_its_stop_has_used_up_is_unverified(ends, effective):
    journal = drained(chain)
    for event in journal.extra:
        if event["event"] == "step":
            event |= {"end": ends, "spans": [[10, ends, None]]}
        elif event["event"] == "started" and event["t"] > 30:
            event["t"] = max(ends, 16) + 0.04
        elif event["event"] == "model" and not event["state"]:
            event |= dict.fromkeys(("t", "asked", "at", "done"), ends)
    header, *events = journal.events()
    assert judge(scenario(), [header | {"records_effects": True}, *events]).faults[0].effective is effective


def test_slow_polls_in_a_roll_distort_no_figure_or_reason():
    verdict = store.judged(store.files_of("recorded/runs::roll-with-slow-polls", 0))
    found = {one["name"]: one for one in verdict["expectations"]}
    assert found["same-id"]["recovery_s"] < 2
    assert all("'every'" in found[name]["remedy"] for name in ("not-polled", "polled-too-rarely"))
    assert "stopping" in found["stopping"]["reason"]
    assert all(one["examined"] for one in found["short-halt"]["coverage"])


@pytest.mark.parametrize(("second", "verdict"), [("b", "held"), ("own", "violated")])
def test_a_shared_change_in_a_stop_does_not_hide_the_next_one(second, verdict):
    def value(t, node):
        return "a" if t < 10.7 else second if node == "n1" and 11.7 < t < 13 else "b"

    assert rolled(value, 10, 20, stop_s=3) == verdict


def test_a_counter_may_keep_rising_during_a_stop_before_the_window():
    assert rolled(lambda t, node: min(129, int(10 * t) + int(node[1])), 10, 20, stop_s=3) == "held"


@pytest.mark.parametrize(("in_stop", "verdict"), [("b", "held"), ("own", "violated")])
def test_a_change_before_the_faults_does_not_hide_one_that_a_stop_undoes(in_stop, verdict):
    def value(t, node):
        return "a" if t < 6 else in_stop if node == "n1" and 11.2 < t < 13 else "b"

    assert rolled(value, 10, 20, stop_s=3) == verdict
