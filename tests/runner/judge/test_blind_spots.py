"""A held run lists the defects that it would have missed, and claims no more than it would have caught."""

import json
import re
from dataclasses import replace

import pytest

from runner.judge.blind_spots import analysis
from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import judge
from runner.judge.planting.plant import plant
from runner.records.blind_spots import DEFECTS, covered
from runner.records.verdict import Verdict
from runner.reports.formatting import Paint
from runner.reports.html.run import render_run_report
from runner.reports.run_summary import one_line, summary
from runner.scenario import load
from tests.builders.journals import ZERO, Journal, World, chain, names
from tests.builders.workload_events import Load

NODES = names(4)
SCENARIO = """\
seatrial: 1
name: s
network: {driver: local, nodes: {count: 4, use: devnet}}
workload: {send: transactions, rate: 4/s}
timeline:
  - {at: 2s, for: 4s, partition: halves, name: split}
  - {at: 20s, for: 3s, kill: n4, name: crash}
expect:
"""
AFTER_SPLIT = "{after: split, within: 8s, hold: 3s, that: [connected, {agree: head}, {progress: height}]}"
AFTER_CRASH = "{after: crash, within: 8s, hold: 3s, that: [connected, {agree: head}]}"
SAFETY = "{always: [{no_conflict: finalized}, {never_back: finalized}]}"


def journal(facts=lambda t, node: chain(t), until=40):
    instance = Journal(World(NODES, facts), until).split(ZERO + 2, ZERO + 6, [NODES[:2], NODES[2:]])
    return instance.kill(ZERO + 20, ZERO + 23, ["n4"])


def scenario(*expectations):
    loaded = load(SCENARIO + "".join(f"  - {text}\n" for text in expectations))
    assert loaded.problems == []
    return loaded.scenario


def analysed(events, *expectations, **options):
    checked = scenario(*expectations)
    verdict = judge(checked, events)
    assert verdict.verdict == "held", verdict.reasons
    return with_blind_spots(verdict, checked, events, **options)


def spots(verdict, defect):
    return {(spot.period, spot.nodes) for spot in verdict.blind_spots if spot.defect == defect}


@pytest.fixture(scope="module")
def first():
    return analysed(journal().events(), AFTER_SPLIT, AFTER_CRASH, SAFETY)


def test_blind_spots_have_a_defect_a_period_and_a_cause(first):
    assert [(spot.defect, spot.period, spot.cause) for spot in first.blind_spots] == [
        ("crash", "always", "unchecked"),
        ("halt", "during crash", "unchecked"),
        ("halt", "after crash", "unchecked"),
        ("lost_write", "always", "unobserved"),
    ]
    assert covered(first.would_have_caught) == (
        "silence",
        "stuck_node",
        "fork",
        "rollback",
        "lost_connections",
    )
    assert [one.period for one in first.would_have_caught if one.defect == "halt"] == [
        "during split",
        "after split",
    ]


def test_constant_height_causes_a_rollback_blind_spot_with_advice_to_make_the_height_rise():
    verdict = analysed(journal(lambda t, node: {"height": 0}).events(), "{always: no_crash}")
    [rollback] = [spot for spot in verdict.blind_spots if spot.defect == "rollback"]
    assert rollback.remedy.startswith("make 'height' rise")


def test_blind_spot_analysis_leaves_the_rest_of_the_verdict_unchanged(first):
    plain = judge(scenario(AFTER_SPLIT, AFTER_CRASH, SAFETY), journal().events())
    assert replace(first, blind_spot_analysis="", blind_spots=(), would_have_caught=()) == plain
    assert "blind_spots" not in plain.to_json()
    assert Verdict.from_json(json.loads(first.to_text())).blind_spots == first.blind_spots


@pytest.mark.parametrize("node", NODES)
def test_every_defect_that_the_verdict_claims_to_cover_is_detected_when_simulated_on_any_node(first, node):
    checked, events = scenario(AFTER_SPLIT, AFTER_CRASH, SAFETY), journal().events()
    for defect in covered(first.would_have_caught):
        for at in (ZERO + 3, ZERO + 14, ZERO + 24):
            assert judge(checked, plant(events, defect, node, at).events).verdict != "held", (defect, at)


def with_remedy(expectations, remedy):
    if found := re.fullmatch(r"add '(.+)' to '(after \w+)'", remedy):
        start = "{" + found[2].replace(" ", ": ")
        return [
            e.replace("that: [", f"that: [{found[1]}, ") if e.startswith(start) else e for e in expectations
        ]
    added = re.fullmatch(r"add '(.+)'", remedy)[1]
    return [*expectations, added if added.startswith("{") else f"{{{added}}}"]


@pytest.mark.parametrize(
    ("expectation", "until"),
    [("{after: crash, within: 8s, hold: 3s, that: [synced]}", 40), ("{during: split, that: [synced]}", 62)],
)
def test_each_remedy_closes_its_blind_spot(expectation, until):
    events = Load(NODES, until - 4, rate=4).write(journal(until=until)).events()
    found = analysed(events, expectation).blind_spots
    assert {spot.defect for spot in found} >= set(DEFECTS) - {"silence"}
    for defect, remedy in {spot.defect: spot.remedy for spot in found}.items():
        checked = scenario(*with_remedy([expectation], remedy))
        examined = analysis.Analysis(checked, events, budget=100).examine(defect)
        assert judge(checked, events).verdict == "held", remedy
        assert [one.period for one in examined if hasattr(one, "remedy")] == [], remedy


def test_node_excluded_from_an_expectation_is_listed_as_a_blind_spot():
    verdict = analysed(journal().events(), "{always: {no_crash: {but: n2}}}")
    assert spots(verdict, "crash") == {("always", ("n2",))}


def test_blind_spot_is_reported_for_a_faulted_node_if_the_expectation_checks_only_bystanders():
    verdict = analysed(
        journal().events(), "{after: crash, within: 8s, that: {agree: {fact: head, but: crash}}}"
    )
    assert spots(verdict, "stuck_node") == {("always", ("n4",))}


def test_defect_is_listed_as_covered_only_for_the_window_of_its_expectation():
    verdict = analysed(journal().events(), "{during: crash, that: no_crash}")
    assert [one.period for one in verdict.would_have_caught if one.defect == "crash"] == ["during crash"]


def test_a_halt_long_after_the_last_window_is_a_blind_spot():
    recovers = "{after: crash, within: 5s, hold: 3s, that: {progress: height}}"
    assert spots(analysed(journal(until=37).events(), recovers), "halt") == set()
    assert spots(analysed(journal(until=60).events(), recovers), "halt") == {("after crash", ())}


def test_real_halt_that_went_undetected_is_reported_as_a_blind_spot():
    verdict = analysed(journal(lambda t, node: chain(min(t, ZERO + 19))).events(), AFTER_SPLIT, AFTER_CRASH)
    assert ("after crash", ()) in spots(verdict, "halt")


def test_a_large_run_is_only_analysed_on_request(monkeypatch):
    monkeypatch.setattr(analysis, "BUDGET", 1000)
    skipped = analysed(journal().events(), SAFETY).to_json()
    assert (skipped["blind_spot_analysis"], "blind_spots" in skipped) == ("skipped", False)
    assert "--blind-spots" in summary(skipped, directory="run")
    assert analysed(journal().events(), SAFETY, requested=True).blind_spot_analysis == "complete"


def test_a_failed_blind_spot_analysis_leaves_the_verdict_unchanged(monkeypatch):
    monkeypatch.setattr(analysis, "periods_of", lambda index: 1 / 0)
    verdict = analysed(journal().events(), SAFETY)
    assert (verdict.verdict, verdict.exit_code, verdict.blind_spot_analysis) == ("held", 0, "failed")


def test_blind_spots_are_not_analysed_if_the_verdict_is_not_held():
    checked, events = scenario(SAFETY), plant(journal().events(), "fork", "n1", 20).events
    verdict = judge(checked, events)
    assert with_blind_spots(verdict, checked, events) is verdict


def test_the_terminal_and_the_report_show_blind_spots(first, tmp_path):
    text = " ".join(summary(first.to_json(), directory="run").split())
    assert (
        "lost connections, a halt during or after split not checked: a node crash (add 'always: no_c" in text
    )
    assert "a halt during or after crash (add '{progress: height}' to 'after crash')" in text
    page = render_run_report(scenario(SAFETY), journal().events(), first.to_json(), str(tmp_path))
    assert "<li>a halt during or after crash (add" in page


@pytest.mark.parametrize(("defect", "kind"), [("crash", "crash"), ("fork", "conflict")])
def test_a_crash_or_conflict_is_reported_although_no_expectation_checks_it(defect, kind, tmp_path):
    checked = scenario("{after: crash, within: 8s, that: connected}")
    events = plant(journal().events(), defect, "n2", 20, is_permanent=False).events
    verdict = judge(checked, events)
    [incident] = verdict.incidents
    assert (verdict.verdict, verdict.exit_code, incident.kind, incident.at_s) == ("held", 0, kind, 15)
    assert "n2" in incident.nodes
    plain = verdict.to_json()
    assert incident.text in " ".join(summary(plain, directory="run").split())
    assert incident.text in one_line(plain, "run", Paint())
    assert incident.text in render_run_report(checked, events, plain, str(tmp_path))


def test_neither_an_injected_kill_nor_a_fork_of_the_chain_head_is_reported_as_an_incident():
    def facts(t, node):
        return {**chain(t), "head": [int(t), f"{node}{int(t)}"]}

    assert judge(scenario(SAFETY), journal(facts).events()).incidents == ()


def test_halt_just_before_the_run_ends_is_not_a_blind_spot_if_block_intervals_are_random():
    recovers = "{after: crash, within: 20s, hold: 3s, that: {progress: {fact: height, random: true}}}"
    assert spots(analysed(journal(until=53).events(), recovers), "halt") == set()


def test_samples_after_the_end_of_observation_do_not_create_a_blind_spot():
    events = journal().events()
    events[-1]["over"] = 37.7
    for event in events:
        if event["event"] == "sample" and event["t"] % 2 == 0:
            for entry in event["nodes"].values():
                entry["observed"] = {"finalized": event["t"]}
    assert spots(analysed(events, "{always: {never_back: finalized}}"), "rollback") == set()
