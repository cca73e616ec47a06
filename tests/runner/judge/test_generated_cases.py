"""Wrong results that the simulated runs of tests/truth found, each reduced to a small journal."""

import pytest

from runner.judge.judge import judge
from runner.scenario.model import Expectation, Is
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.truth.expectations import Check
from tests.truth.expectations import Expectation as Generated
from tests.truth.properties import observe_and_judge
from tests.truth.timeline import Episode
from tests.truth.visibility import Queries, Visibility
from tests.truth.world import Script
from tests.truth.world import World as HiddenWorld

N = names(4)


def split(facts, end=20):
    """Return the events of a run with a partition from 10 s to ``end``."""
    return Journal(World(list(N), facts), until=40).split(10, end, [N[:2], N[2:]]).events()


def verdict(events, expectation):
    return judge(scenario(expectation), events).expectations[0].verdict


def test_recovery_is_unknown_if_the_hold_period_may_have_completed_during_a_short_gap():
    def facts(t, node):
        return "status 503" if 23 < t < 25 else {"synced": t != 25}

    assert verdict(split(facts), expect("after", "synced", of="split", within="4s")) == "unknown"


def test_negated_progress_predicate_holds_if_the_chain_halts():
    events, progress = split(lambda t, node: chain(min(t, 10)), end=15), {"progress": "height"}
    assert verdict(events, expect("during", progress, of="split")) == "violated"
    assert verdict(events, expect("during", {"not": progress}, of="split")) == "held"


def test_leader_count_is_unknown_if_a_node_responds_without_facts():
    events = split(lambda t, node: {} if node == "n3" and t >= 10 else {"leader": "n1"})
    one_leader = Expectation("leader", "always", Is(bound="leader", share="exactly 1"))
    assert verdict(events, one_leader) == "unknown"


def restart(facts):
    """Return the events of a run in which n3 is down from 10 s to 20 s."""

    def responses(t, node):
        return "refused" if node == "n3" and 10 <= t < 21.5 else facts(t, node)

    return Journal(World(list(N), responses), until=40).kill(10, 20, ["n3"]).events()


def test_startup_grace_period_ends_once_the_node_has_reported_facts():
    events = restart(lambda t, node: "status 503" if node == "n3" and 24 <= t < 30 else chain(t))
    assert verdict(events, expect("always", {"never_back": "finalized"})) == "unknown"


def test_never_back_predicate_is_unknown_if_a_node_reports_no_facts_after_a_restart():
    events = restart(lambda t, node: {} if node == "n3" and t > 20 else chain(t))
    assert verdict(events, expect("after", {"never_back": "finalized"}, of="crash", within="5s")) == "unknown"


def test_fork_depth_check_of_a_node_is_unknown_while_one_of_its_peers_is_unobserved():
    events = split(lambda t, node: "status 503" if node == "n3" and t > 10 else chain(t))
    assert verdict(events, Expectation("forks", "always", Is(bound="fork_depth <= 2", of="n1"))) == "unknown"


def test_progress_predicate_with_a_minimum_gain_is_unknown_if_sampling_stopped_early():
    events = [e for e in split(lambda t, node: chain(t)) if e["event"] != "sample" or e["t"] < 8]
    assert verdict(events, expect("always", {"progress": {"fact": "height", "gain": 8}})) == "unknown"


def test_prefix_intact_predicate_is_unknown_until_replaced_finalized_blocks_are_reread():
    nodes = ("n1", "n2", "n3")
    script = Script(
        "chain", nodes, 12, 36, Episode("partition", ("n3",), 14, 20), (Episode("rewrite", ("n3",), 29, 37),)
    )
    intact = Generated("always", {}, (Check("prefix_intact", {}),))
    run = observe_and_judge(HiddenWorld(script), Visibility(Queries("chain", "recent")), (intact,))
    assert run.results[0].verdict == "unknown"


def test_unchanged_predicate_with_an_at_most_node_count_is_unknown_if_sampling_stopped_early():
    events = [e for e in split(lambda t, node: {"term": 7}) if e["event"] != "sample" or e["t"] < 8]
    assert (
        verdict(events, expect("always", {"unchanged": {"fact": "term", "share": "at most 1"}})) == "unknown"
    )


def test_cumulative_predicate_is_unknown_in_a_window_without_samples():
    world = World(list(N), missed=lambda t: 10.5 < t < 20)
    events = Journal(world, until=40).split(10, 18, [N[:2], N[2:]]).events()
    history = {"no_crash": {"share": "most"}}
    assert verdict(events, expect("during", history, of="split", within="1s")) == "unknown"


def test_unchanged_predicate_is_unknown_for_a_node_that_was_killed_while_samples_were_missed():
    world = World(list(N), lambda t, node: "refused" if node == "n3" and 10 <= t <= 18 else {"term": 7})
    world.missed = lambda t: 9.5 <= t < 11.5
    events = Journal(world, until=30).kill(10, 18, ["n3"]).events()
    events = [event for event in events if event["event"] != "missed"]
    that = {"unchanged": {"fact": "term", "of": "n3"}}
    assert verdict(events, expect("during", that, of="crash")) == "unknown"


def test_recovery_is_unknown_if_its_deadline_falls_between_two_distant_samples():
    journal = Journal(World(list(N), lambda t, node: {"ok": t > 22}), until=40).split(10, 20, [N[:2], N[2:]])
    events = [e for e in journal.events() if e["event"] != "sample" or not 21 < e["t"] < 22.5]
    assert verdict(events, expect("after", "ok", of="split", within="2s", hold="1s")) == "unknown"


def test_recovery_is_unknown_if_the_hold_period_is_unobserved_and_nodes_fail_only_after_the_window():
    events = split(lambda t, node: "too large" if 21 <= t < 26 else {"ok": t < 26})
    found = judge(scenario(expect("after", "ok", of="split", within="2s", hold="1s")), events).expectations[0]
    assert {found.verdict, *(node.verdict for node in found.nodes.values())} == {"unknown"}
    assert [item.examined for item in found.coverage] == [1]


def simulated(script, view, *expectations):
    return [result.verdict for result in observe_and_judge(HiddenWorld(script), view, expectations).results]


@pytest.mark.parametrize(
    ("forked", "bound", "expected"), [(True, 2, "unknown"), (True, 40, "held"), (False, 0, "held")]
)
def test_fork_depth_is_unknown_if_two_branches_never_share_a_slot_and_the_fork_may_exceed_the_limit(
    forked, bound, expected
):
    defects = (Episode("alternating_fork", tuple(N), 9, 36),) if forked else ()
    fault = Episode("kill", tuple(N), 9, 12)  # so short that the lists of recent blocks overlap
    script = Script("chain", tuple(N), 7, 35, fault, defects, block_ticks=1, followers=("n2",), startup=1)
    shallow = Generated("always", {}, (Check("fork_depth", {"is": f"fork_depth <= {bound}"}),))
    assert simulated(script, Visibility(Queries("chain", "recent")), shallow) == [expected]


def test_no_conflict_predicate_is_unknown_if_the_halves_report_no_common_height():
    def facts(t, node):
        height = int(t) if t < 10 else int(t) // 2 * 2 + (node in N[2:])
        return {"finalized": [height, f"block{height}"]}

    assert verdict(split(facts), expect("always", {"no_conflict": "finalized"})) == "unknown"


def test_halted_chain_violates_recovery_even_if_another_condition_of_the_expectation_is_unknown():
    def facts(t, node):
        return {"height": int(min(t, 10)) + (t >= 21)}

    progress = {"progress": "height"}
    for that in ([progress], [progress, "unreported"]):
        assert verdict(split(facts), expect("after", *that, of="split", within="2s", hold="1s")) == "violated"


@pytest.mark.parametrize(("switching", "expected"), [(N, "held"), (["n2"], "violated")])
def test_agree_predicate_holds_if_a_lagging_node_takes_part_in_a_reorg_of_all_nodes(switching, expected):
    def facts(t, node):
        height = int(2 * t) - (node == "n2")
        return {"head": [height, f"{'new' if t >= 15 and node in switching else 'old'}{height}"]}

    assert verdict(split(facts), expect("always", {"agree": "head"})) == expected


def test_falling_height_does_not_count_as_progress_after_a_fault():
    events = split(lambda t, node: {"height": int(min(t, 10)) if t < 21.5 else 5})
    slow = {"progress": {"fact": "height", "rate": "10%"}}
    assert verdict(events, expect("after", slow, of="split", within="6s")) == "violated"


def test_expectation_is_unknown_if_its_fact_is_stale_and_the_node_had_a_brief_outage():
    defect = Episode("wrong_root", ("n1",), 6, 23)
    script = Script("facts", tuple(N), 4, 32, Episode("partition", ("n3",), 6, 22), (defect,))
    view = Visibility(Queries("facts", poll_ticks=30), (Episode("garbage", ("n1",), 7, 9),))
    good = Generated("during", {}, (Check("root", {"is": "root == good", "of": ["n1"]}),))
    assert simulated(script, view, good) == ["unknown"]


def test_negated_prefix_intact_predicate_is_unknown_while_a_rollback_is_unconfirmed():
    fault, defect = Episode("partition", ("n3",), 9, 15), Episode("rollback", ("n1",), 15, 24)
    script = Script("chain", tuple(N), 7, 23, fault, (defect,), block_ticks=1)
    broken = Generated("always", {}, (Check("prefix_intact", {}, negated=True),))
    assert simulated(script, Visibility(Queries("chain", "tip")), broken) == ["unknown"]


def test_log_truncation_at_the_end_of_a_recovery_window_makes_the_result_unknown():
    defect, truncation = Episode("error_line", ("n2",), 16, 25), Episode("copytruncate", ("n2",), 16, 25)
    script = Script("log", tuple(N), 4, 24, Episode("partition", ("n3",), 6, 12), (defect,))
    quiet = Generated("after", {"within": "2s", "hold": "1s"}, (Check("log", {"text": "ERR"}, negated=True),))
    assert simulated(script, Visibility(Queries("log"), (truncation,)), quiet) == ["unknown"]


def test_never_back_predicate_is_unknown_if_a_node_briefly_reports_conflicting_finalized_blocks():
    def facts(t, node):
        height = int(2 * t)
        return {"finalized": [height, f"{'own' if node == 'n3' and 15 <= t < 16 else 'main'}{height}"]}

    assert verdict(split(facts), expect("always", {"never_back": "finalized"})) == "unknown"


def test_expectation_is_unknown_if_one_of_its_two_conditions_has_an_observation_gap():
    first, *later = (Episode("partition", ("n3",), start, start + 3) for start in (9, 17, 25))
    slow, chain = Episode("slow", tuple(N), 10, 14), {"block_ticks": 1, "burst": 3, "empty_every": 7}
    script = Script("chain", tuple(N), 7, 40, first, (slow,), catch_up=2, later=tuple(later), **chain)
    view = Visibility(Queries("chain", "tip"), (Episode("status 429", ("n2",), 8, 12),))
    checks = Check("progress", {"fact": "head", "gain": 8}), Check("stalled", {"fact": "head"}, negated=True)
    assert simulated(script, view, Generated("during", {"within": "1s"}, checks)) == ["unknown"]


def test_adding_a_progress_condition_does_not_change_the_result_if_a_node_is_unobserved():
    script = Script("chain", tuple(N), 12, 32, Episode("kill", ("n3",), 14, 20), startup=1, catch_up=2)
    view = Visibility(Queries("chain", "tip"), (Episode("too large", ("n2",), 20, 33),))
    rises, most = (
        Check("progress", {"fact": "finalized", "of": ["n3"]}),
        Check("agree", {"fact": "head", "lag": 4, "share": "most"}),
    )
    both, alone = (Generated("after", {"within": "2s", "hold": "1s"}, of) for of in ((rises, most), (most,)))
    assert simulated(script, view, both) == simulated(script, view, alone)


def test_write_inclusion_is_unknown_if_the_node_that_had_the_write_missed_the_final_read_back():
    world = HiddenWorld(Script("ledger", ("n1", "n2", "n3"), 4, 24, Episode("partition", ("n3",), 6, 16), ()))
    outages = Episode("timeout", ("n1",), 12, 26), Episode("status 503", ("n2",), 22, 36)
    view = Visibility(Queries("ledger", lookup="blocks"), outages)
    included = Generated("always", {}, (Check("included", {"share": "99%", "latency": "4s"}),))
    assert observe_and_judge(world, view, (included,)).results[0].verdict == "unknown"
