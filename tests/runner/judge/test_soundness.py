"""The rules of docs/soundness.md, each on a journal with a known correct verdict."""

import inspect

import pytest

from faults.fields import parse_duration
from runner.evidence.findings.evidence import Coverage, Evidence, Observed
from runner.evidence.observed.block_interval import IntervalEstimator
from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.predicates.predicate import Predicate, catalogue
from runner.records.verdict import Verdict
from runner.reports.run_details import recovery_by_group
from runner.reports.run_summary import summary
from runner.scenario.model import Expectation, Is, Named
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)
PROGRESS = {"progress": "height"}


def split(facts, until=40):
    """Return a journal with a partition from 10 s to 20 s."""
    return Journal(World(list(N), facts), until=until).split(10, 20, [N[:2], N[2:]])


def result(journal, expectation):
    events = journal if isinstance(journal, list) else journal.events()
    (found,) = judge(scenario(expectation), events).expectations
    assert bool(found.remedy) == (found.verdict == "unknown")
    assert found.coverage or found.verdict != "held"
    return found


def after(*that, within="12s", **rest):
    return expect("after", *that, of="split", within=within, **rest)


def leaders(phase, share, **rest):
    return Expectation("leaders", phase, Is(bound="leader", share=share), **rest)


def silent(start, end, why="status 503"):
    return split(lambda t, n: why if n == "n3" and start <= t < end else chain(t))


def test_no_predicate_module_imports_the_result_types():
    for predicate in catalogue().values():
        assert not {"Answer", "Finding"} & vars(inspect.getmodule(predicate)).keys(), predicate.name


@pytest.mark.parametrize(
    ("evidence", "verdict"),
    [
        (Evidence(summary="fine"), "unknown"),
        ([], "unknown"),
        (Evidence(coverage=(Coverage("keys", 0, 0),)), "unknown"),
        (Evidence(coverage=(Coverage("keys", 3, 4),)), "unknown"),
        (Evidence(coverage=(Coverage("keys", 4, 4),)), "held"),
        (Evidence(counterexample="lost"), "violated"),
        (Evidence(nodes={"n1": (Observed.MATCH, "")}), "held"),
        (Evidence(nodes={"n3": (Observed.MATCH, "")}), "unknown"),
    ],
)
def test_predicate_does_not_hold_if_it_examined_only_part_of_the_required_evidence(evidence, verdict):
    class Careless(Predicate):
        fact: str = "height"

        def examine(self, view):
            return evidence

    assert result(silent(10, 20), Expectation("x", "always", Named(Careless()))).verdict == verdict


@pytest.mark.parametrize("that", ["synced", {"no_conflict": "finalized"}, {"never_back": "finalized"}])
def test_result_is_unknown_if_a_node_is_unresponsive_for_longer_than_the_allowed_gap(that):
    assert result(silent(12, 13.5), expect("always", that)).verdict == "held"
    assert result(silent(12, 18), expect("always", that)).verdict == "unknown"
    assert result(silent(12, 18), expect("always", that, missing=0.1)).verdict == "unknown"
    assert result(silent(12, 18), expect("always", that, missing=0.25)).verdict == "held"
    assert result(silent(9, 21), expect("during", that, of="split", missing=1.0)).verdict == "unknown"


@pytest.mark.parametrize(("why", "verdict"), [("timeout", "violated"), ("too large", "unknown")])
def test_unresponsive_node_is_a_violation_unless_seatrial_caused_the_query_to_fail(why, verdict):
    assert result(silent(12, 18, why), expect("always", "up")).verdict == verdict
    assert result(silent(20, 34, why), after("synced", hold="1s")).verdict == verdict


def test_node_count_condition_is_unknown_if_an_unresponsive_node_could_change_the_result():
    journal = split(lambda t, n: "status 503" if n == "n1" and t > 10 else {"leader": n == "n2"})
    shares = {"exactly 1": "unknown", "at most 1": "unknown", "at most 2": "held", "at most 0": "violated"}
    assert {share: result(journal, leaders("always", share)).verdict for share in shares} == shares


@pytest.mark.parametrize(("share", "others"), [("exactly 1", "held"), ("25%", "violated")])
def test_only_a_condition_that_each_node_should_meet_blames_the_others(share, others):
    found = result(split(lambda t, n: {"leader": n == "n2"}), leaders("always", share))
    assert (found.verdict, found.nodes["n2"].verdict, found.nodes["n1"].verdict) == ("held", "held", others)


@pytest.mark.parametrize(("own", "verdict"), [("", "violated"), (None, "unknown"), ("n3", "held")])
def test_leader_count_uses_only_what_each_node_reports_about_itself(own, verdict):
    journal = split(lambda t, n: {"leader": "n3" if n == "n1" or t < 10 else own})
    assert result(journal, leaders("always", "exactly 1")).verdict == verdict


@pytest.mark.parametrize("window", [lambda *that: expect("always", *that), after])
def test_list_of_conditions_is_unknown_if_one_of_them_applies_to_no_node(window):
    empty = {"agree": {"fact": "head", "where": "height < 0"}}
    assert result(split(lambda t, n: chain(t)), window("synced", empty)).verdict == "unknown"


def test_where_filter_restricts_a_cumulative_predicate_to_the_matching_nodes():
    def facts(t, n):
        return chain(t - 8 if n == "n3" and t > 15 else t) | {"role": "validator" if n == "n3" else "full"}

    for role, verdict in (("validator", "violated"), ("full", "held")):
        that = {"never_back": {"fact": "finalized", "where": f"role == {role}"}}
        assert result(split(facts), expect("always", "no_crash", that)).verdict == verdict


@pytest.mark.parametrize(
    ("polls", "verdict"),
    [
        ({9: True}, "unknown"),
        ({9: True, 31: False}, "unknown"),  # it may have recovered by the deadline, at 32 s
        ({9: True, 33: False}, "violated"),
        ({9: False, 28: True}, "held"),
        ({1: True, 21: False}, "unknown"),
    ],
)
def test_recovery_is_judged_only_on_polls_inside_its_window(polls, verdict):
    events = split(lambda t, n: {"ok": polls.get(max([0, *(at for at in polls if at <= t)]))}).events()
    for event in events:
        if event["event"] == "sample" and event["t"] in polls:
            for entry in event["nodes"].values():
                entry["observed"] = {"ok": event["t"] - 0.1}
    assert result(events, after("ok")).verdict == verdict


def test_lasting_relapse_violates_recovery_unless_a_later_fault_has_begun():
    def lost(start, end):
        return split(lambda t, n: {"ok": not start <= t < end})

    assert "but lost from 8.0 s" in result(lost(28, 99), after("ok")).reason
    assert result(lost(26, 30), after("ok")).verdict == "held"
    assert result(lost(34.5, 99), after("ok")).verdict == "violated"
    assert result(lost(28, 99).kill(27, 38, ["n1"]), after("ok")).verdict == "held"
    assert result(silent(28, 99, "too large"), after("synced")).verdict == "unknown"


def test_single_height_jump_does_not_count_as_recovery():
    journal = split(lambda t, n: chain(t if t < 10 else 10 if t < 21 else 21))
    assert result(journal, after({"agree": "head"}, PROGRESS, within="2s", hold="1s")).verdict == "violated"


def test_the_hold_period_and_the_run_are_extended_for_a_slow_chain():
    expectation = after({"progress": {"fact": "height", "interval": "6s"}}, within="5s", hold="1s")
    journal = split(lambda t, n: chain(t // 6))
    assert result(journal, expectation).recovery_s == pytest.approx(4, abs=0.1)
    watch, awaited = LiveJudge(scenario(expectation)), []
    for event in journal.events():
        watch.feed(event)
        awaited += [event["t"]] if watch.awaits_progress else []
    assert (awaited[0], awaited[-1]) == (24, 35.5)


@pytest.mark.parametrize(
    ("speed", "rate", "verdict"),
    [(0, "10%", "violated"), (0, "1%", "violated"), (0.5, "90%", "violated"), (0.5, "40%", "held")],
)
def test_progress_rate_is_relative_to_the_pre_fault_rate(speed, rate, verdict):
    journal = split(lambda t, n: chain(min(t, 10) + speed * max(0, t - 10)))
    that = {"progress": {"fact": "height", "rate": rate}}
    assert result(journal, expect("during", that, of="split")).verdict == verdict
    assert result(journal, after(that)).verdict == verdict


@pytest.mark.parametrize(
    ("times", "interval_s"),
    [
        ([149, 150.5], None),
        ([1, 1.5, 2, 2.5], None),
        ([149, 150.5, 162.5, 174.5], 12),
        ([0, 0.5, 1, 10, 10.5, 11, 20, 20.5], 9),
    ],
)
def test_burst_of_blocks_is_not_learned_as_the_block_interval(times, interval_s):
    pace = IntervalEstimator(top=0)
    for height, t in enumerate(times, 1):
        pace.record(t, height)
    assert (pace.interval() and pace.interval().rise_s) == interval_s


def test_block_interval_is_learned_from_the_whole_run_if_the_steady_state_is_too_short():
    journal = split(lambda t, n: chain(sum(at <= t for at in (3, 4, 16, 28, 40, 52))), until=55)
    assert result(journal, expect("always", PROGRESS)).verdict == "held"


@pytest.mark.parametrize("rate", [{}, {"rate": "10%"}])
def test_block_before_the_window_opens_does_not_count_as_progress(rate):
    expectation = expect("during", {"progress": {"fact": "height", **rate}}, of="split", within="2s")
    assert result(split(lambda t, n: chain(min(t, 12))), expectation).verdict == "violated"


@pytest.mark.parametrize(("blocks", "verdict"), [((15,), "unknown"), ((13, 14, 15), "held")])
def test_block_gap_at_the_end_of_a_fault_does_not_violate_progress(blocks, verdict):
    journal = split(lambda t, n: chain(min(t, 10) + sum(at <= t for at in blocks)))
    assert result(journal, expect("during", PROGRESS, of="split", within="2s")).verdict == verdict


def test_height_is_derived_from_the_head_fact():
    assert result(split(lambda t, n: {"head": chain(t)["head"]}), after(PROGRESS)).verdict == "held"


def test_degree_recovers_predicate_can_use_the_reachability_graph():
    journal = split(lambda t, n: chain(t))
    journal.world.reach = lambda t: {
        "blocks": [N[:2], N[2:]],
        "cut": [[0, 1], [1, 0]] if 10 <= t < 20 else [],
    }
    that = {"degree_recovers": {"graph": "reach"}}
    assert result(journal, after(that)).verdict == "held"
    assert result(journal, expect("always", that)).verdict == "violated"


@pytest.mark.parametrize(
    ("start", "end", "verdict"), [(10, 14, "held"), (10, 17, "violated"), (38, 99, "unknown")]
)
def test_tolerated_duration_applies_to_each_failure_period_separately(start, end, verdict):
    journal = split(lambda t, n: {"leader": n == "n1" and not (start <= t < end or 25 <= t < 29)})
    assert result(journal, leaders("always", "exactly 1", tolerate=parse_duration("5s"))).verdict == verdict


@pytest.mark.parametrize(("first", "second"), [(2, 3), ("a", "b"), (True, False), ([1, "a"], [1, "b"])])
def test_unchanged_predicate_is_violated_by_a_change_that_is_later_undone(first, second):
    expectation = expect("always", {"unchanged": "term"})
    assert result(split(lambda t, n: {"term": first}), expectation).verdict == "held"
    assert (
        result(split(lambda t, n: {"term": second if t == 12 else first}), expectation).verdict == "violated"
    )


def test_stalled_predicate_holds_for_a_fact_that_never_rises():
    assert result(split(lambda t, n: {"term": 2}), expect("always", {"stalled": "term"})).verdict == "held"


def test_fault_at_time_zero_does_not_affect_the_steady_state_result():
    journal = Journal(World(list(N), lambda t, n: {"leader": True}), until=20).kill(5, 8, ["n1"])
    assert result(journal, leaders("before", "exactly 4", of="faults")).verdict == "held"


def test_wiped_node_may_report_its_earlier_finalized_block_again():
    world = World(list(N), lambda t, n: "refused" if n == "n1" and 10 <= t < 13 else {"finalized": [1, "a"]})
    journal = Journal(world, until=20).kill(10, 12, ["n1"], wipe=True)
    assert result(journal, expect("always", {"no_conflict": "finalized"})).verdict == "held"


@pytest.mark.parametrize(
    ("read", "verdict"),
    [
        ({"points": [[4, "b0004"]], "why": ""}, "held"),
        ({"points": [[4, "other"]], "why": ""}, "violated"),
        ({"points": [], "why": "timeout"}, "unknown"),
    ],
)
def test_no_conflict_predicate_also_checks_the_blocks_read_in_the_final_audit(read, verdict):
    journal = split(lambda t, n: chain(t)).add(
        "audit", 40, fact="finalized", nodes={"n2": read | {"asked": 1}}
    )
    assert result(journal, expect("always", {"no_conflict": "finalized"})).verdict == verdict


def test_recovery_figures_name_the_nodes_that_did_not_recover():
    verdict = judge(scenario(after("ok")), split(lambda t, n: {"ok": n != "n3"}).events())
    assert (verdict.recovery["faulted"]["max_s"], verdict.recovery["faulted"]["not_recovered"]) == (
        None,
        ["n3"],
    )
    assert "recovery: faulted nodes n3 not recovered" in summary(
        verdict.to_json(), directory="run", verbose=True
    )


def test_summary_says_not_seen_to_recover_for_a_node_whose_recovery_is_unknown():
    verdict = judge(scenario(after("ok")), split(lambda t, n: {} if n == "n3" else {"ok": True}).events())
    assert "n3 not seen to recover" in summary(verdict.to_json(), directory="run", verbose=True)


def test_result_is_unknown_if_one_target_has_no_sample_in_the_window():
    journal = split(lambda t, n: {} if n == "n3" else {"ok": True}).kill(11.7, 25, ["n3"])
    found = result(journal, expect("during", "ok", of="split", within="0s"))
    assert (found.verdict, found.reason) == ("unknown", "no result in this window for n3")


def test_recovery_statistics_agree_with_the_recovery_time_of_an_exactly_one_leader_expectation():
    journal = split(lambda t, n: {"leader": n == "n2" or (n == "n1" and t < 30)})
    expectation = leaders("after", "exactly 1", of="split", within=parse_duration("12s"))
    verdict = judge(scenario(expectation), journal.events())
    assert verdict.recovery["faulted"]["max_s"] == verdict.expectations[0].recovery_s == pytest.approx(9.99)


def test_verdict_stores_and_prints_its_coverage_and_suggested_fixes():
    expectation = scenario(expect("always", "connected"), expect("always", "synced", name="synced"))
    stored = judge(expectation, silent(12, 18).events()).to_json()
    assert Verdict.from_json(stored).to_json() == stored
    text = summary(stored, directory="run", verbose=True)
    assert "4 of 4 nodes; 71 of 71 samples" in text
    assert "to fix    check the node's log" in text


def test_forbidden_log_line_before_the_steady_state_only_adds_a_caveat():
    journal = split(lambda t, n: chain(t)).add("log", 2.0, node="n1", pattern="panic", text="panic")
    found = result(journal, expect("always", {"not": {"log": "panic"}}))
    assert found.verdict == "held"
    assert "n1 logged 'panic' before the steady state" in found.caveats[-1]


def test_negated_stalled_predicate_is_violated_by_a_halt_after_early_progress():
    expectation = expect("always", {"not": {"stalled": "height"}})
    assert result(split(lambda t, n: chain(min(t, 16))), expectation).verdict == "violated"
    assert result(split(lambda t, n: chain(t)), expectation).verdict == "held"


def test_expectation_that_selects_the_leader_does_not_hold_after_the_leader_is_lost():
    journal = split(lambda t, n: {"leader": n == "n1" and t < 26})
    assert result(journal, after({"up": {"where": "leader", "share": "exactly 1"}})).verdict == "violated"
    assert result(journal, after({"up": {"where": "leader"}})).verdict == "unknown"
    assert result(journal, expect("always", {"up": {"where": "leader"}})).verdict == "unknown"


def test_unchanged_predicate_uses_the_last_value_reported_before_the_window_as_its_baseline():
    def facts(t, n):
        return "refused" if n == "n1" and 10 <= t < 21 else {"id": "b" if n == "n1" and t > 10 else "a"}

    killed = Journal(World(list(N), facts), until=40).kill(10, 20, ["n1"], name="split")
    assert result(killed, after({"unchanged": "id"})).verdict == "violated"
    assert result(split(facts), after({"unchanged": "id"})).verdict == "unknown"


@pytest.mark.parametrize(("jump", "speed", "verdict"), [(40, 2, "violated"), (0, 5, "held")])
def test_progress_rate_after_a_fault_excludes_the_stall_and_the_catch_up_burst(jump, speed, verdict):
    journal = split(lambda t, n: {"height": 5 * min(t, 10) + (jump + speed * (t - 22) if t > 22 else 0)})
    expectation = after({"progress": {"fact": "height", "rate": "90%"}}, within="6s")
    assert result(journal, expectation).verdict == verdict


def slow_responder(facts, delay_s=1.5):
    """Return events in which n1's responses arrive late, with the state at the time of the request."""
    events = split(lambda t, n: facts(t - t % delay_s - delay_s if n == "n1" and t > 3 else t, n)).events()
    for event in events:
        if event["event"] == "sample" and event["t"] % delay_s == 0:
            event["nodes"]["n1"]["observed"] = dict.fromkeys(facts(9, "n1"), event["t"] - delay_s)
    return events


@pytest.mark.parametrize("that", ["lag <= 1", {"agree": "head"}, {"agree": {"fact": "height", "lag": 1}}])
def test_a_slow_response_does_not_make_a_healthy_node_appear_to_lag(that):
    assert result(slow_responder(lambda t, n: chain(t)), expect("always", that)).verdict == "held"
    behind = slow_responder(lambda t, n: chain(min(t, 15) if n == "n1" else t))
    assert result(behind, expect("always", that)).verdict == "violated"


def test_slow_response_during_a_leader_handover_is_not_mistaken_for_split_brain():
    handover = slow_responder(lambda t, n: {"leader": n == ("n1" if t < 15 else "n2")})
    both = slow_responder(lambda t, n: {"leader": n == "n1" or (n == "n2" and t >= 15)})
    assert result(handover, leaders("always", "at most 1")).verdict == "held"
    assert result(both, leaders("always", "at most 1")).verdict == "violated"


def test_recovery_is_unknown_if_a_slow_response_spans_the_deadline():
    events = slow_responder(lambda t, n: {"ok": t >= 22})
    assert result(events, after("ok", within="3s")).verdict == "unknown"
    assert result(events, after("ok", within="1s")).verdict == "violated"


def test_insufficient_progress_is_unknown_until_the_run_has_ended():
    expectation = expect("always", {"progress": {"fact": "height", "gain": 5}})
    assert result(Journal(World(list(N)), until=7, ends=False), expectation).verdict == "unknown"
    assert result(Journal(World(list(N)), until=7), expectation).verdict == "violated"


def test_brief_failure_after_the_hold_period_adds_a_caveat():
    found = result(split(lambda t, n: {"ok": not 26 <= t < 28}), after("ok"))
    assert found.caveats == ("the condition failed again in 4 samples, first 6.0 s after the end of split",)


def test_a_node_is_not_blamed_for_the_missed_deadline_of_another():
    nodes = {"n1": {"verdict": "violated"}, "n2": {"verdict": "unknown"}}
    verdict = {
        "expectations": [{"phase": "after", "verdict": "violated", "nodes": nodes}],
        "recovery": {"faulted": {"not_recovered": ["n1", "n2"]}},
    }
    assert recovery_by_group(verdict)["faulted"] == "n1 not recovered in time / n2 not seen to recover"
