"""A held run lists the defects that it would have missed, and claims no more than it would have caught."""

import json
import re
from dataclasses import replace

import pytest

from runner.judge.blind_spots import analysis, periods
from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import judge
from runner.judge.planting.plant import plant
from runner.records.blind_spots import DEFECTS, covered
from runner.records.verdict import Verdict
from runner.reports.formatting import Paint
from runner.reports.html.run import render_run_report
from runner.reports.run_summary import one_line, summary
from runner.scenario import load
from tests.builders.formats import OWN_CHECKS_YAML
from tests.builders.journals import ZERO, Journal, World, chain, names
from tests.builders.workload_events import Load

pytestmark = pytest.mark.long

NODES = names(4)
SCENARIO = """\
seatrial: 2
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
    loaded = load(SCENARIO + "".join(f"  - {text}\n" for text in expectations) + OWN_CHECKS_YAML)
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


def claims(verdict, defect):
    return {claim.period: claim.min_s for claim in verdict.would_have_caught if claim.defect == defect}


def covers(verdict):
    return set(covered(verdict.would_have_caught, verdict.blind_spots))


def test_blind_spots_have_a_defect_a_period_and_a_cause(first):
    assert [(spot.defect, spot.period, spot.cause) for spot in first.blind_spots] == [
        ("crash", "always", "unchecked"),
        ("silence", "during split", "unchecked"),
        ("halt", "after crash", "unchecked"),
        ("lost_write", "always", "unobserved"),
    ]
    assert covers(first) == {"stuck_node", "fork", "conflict", "rollback", "lost_connections"}
    assert list(claims(first, "halt")) == ["after split"]


LONG_KILL = Journal(World(NODES), 40).kill(ZERO + 2, ZERO + 22, ["n4"])
RECOVERS = "{after: crash, within: 9s, hold: 3s, that: {progress: height}}"


def test_a_halt_that_ends_with_its_fault_is_a_blind_spot_of_a_recovery_check():
    verdict = analysed(LONG_KILL.events(), RECOVERS)
    assert spots(verdict, "halt") == {("during crash", ())}
    assert 9 < claims(verdict, "halt")["after crash"] <= 13
    assert "halt" not in covers(verdict)


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("expectations", "limits"),
    [
        (["{always: {progress: height}}"], {"always": 5}),
        (["{always: {progress: height}, tolerate: 4s}"], {"always": 9}),
        (["{during: crash, that: {progress: height}}", RECOVERS], {"during crash": 9, "after crash": 12}),
        (
            ["{during: crash, within: 2s, that: {progress: height}}", RECOVERS],
            {"during crash": 10, "after crash": 12},
        ),
    ],
)
def test_the_limit_of_a_claim_follows_from_the_windows(expectations, limits):
    verdict = analysed(LONG_KILL.events(), *expectations)
    assert claims(verdict, "halt") == pytest.approx(limits, abs=1)
    assert "halt" in covers(verdict)


def test_a_tolerance_longer_than_the_period_is_a_blind_spot():
    verdict = analysed(LONG_KILL.events(), "{always: {progress: height}, tolerate: 15s}")
    assert spots(verdict, "halt") == {("after crash", ())}


def test_a_defect_that_gives_only_unknown_is_not_caught():
    assert spots(analysed(LONG_KILL.events(), "{always: {no_conflict: head}}"), "silence") == {("always", ())}


def test_each_symptom_needs_its_own_check():
    events = Load(NODES[:3], 40, rate=12).write(replace(LONG_KILL, extra=[*LONG_KILL.extra])).events()
    serves = analysed(
        events, "{always: serves}", "{always: [{never_back: height}, {no_conflict: finalized}]}"
    )
    assert covers(serves) == {"refused_writes", "conflict"}
    assert not covers(analysed(events, "{always: {progress: height}}")) & {"halt", "refused_writes"}
    assert "halt" in covers(analysed(events, "{always: [serves, {progress: height}]}"))


def test_released_name_is_covered_by_its_second_defect_if_the_run_cannot_show_the_first():
    events = journal(lambda t, node: {"finalized": chain(t)["finalized"]}).events()
    assert "fork" in covers(analysed(events, SAFETY))


def test_a_check_of_one_role_does_not_cover_the_others():
    world = World(NODES, lambda t, node: {**chain(t), "version": "v1" if node == "n1" else "v2"})
    events = replace(LONG_KILL, world=world).events()
    verdict = analysed(events, "{always: {progress: {fact: height, where: version == v1}}}")
    assert spots(verdict, "stuck_node") == {
        ("during crash", ("n2", "n3")),
        ("after crash", ("n2", "n3", "n4")),
    }


def test_a_check_of_the_synced_nodes_does_not_cover_a_stuck_node_which_would_not_be_synced():
    events = replace(LONG_KILL, world=World(NODES, lambda t, node: {**chain(t), "synced": True})).events()
    verdict = analysed(events, "{always: {progress: {fact: height, where: synced}}}")
    assert claims(verdict, "stuck_node") == {}


def test_agreement_on_finality_does_not_catch_a_stuck_node_that_the_quorum_needs():
    verdict = analysed(LONG_KILL.events(), "{always: {agree: finalized}}")
    assert spots(verdict, "stuck_node") == {("during crash", ())}


def test_a_node_that_has_left_is_exempt():
    left = journal()
    for t, done in ((ZERO + 1, False), (ZERO + 1.1, True)):
        left.add("membership", t, change=1, trial="split", nodes=["n3"], stake=0, leaves=True, done=done)
    verdict = analysed(left.events(), "{always: up}")
    assert "silence" in covers(verdict)


@pytest.mark.parametrize(
    ("expectation", "is_covered"), [("{always: up}", True), ("{after: faults, within: 5s, that: up}", False)]
)
def test_periods_that_are_each_too_short_for_a_defect_add_up(expectation, is_covered):
    repeated = Journal(World(NODES), 32)
    for i in range(5):
        repeated.split(ZERO + 4 * i, ZERO + 4 * i + 2, [NODES[:1], NODES[1:]], name=f"split{i}")
    assert ("silence" in covers(analysed(repeated.events(), expectation))) == is_covered


def test_excerpts_of_a_journal_give_the_same_result_as_all_of_it(first, monkeypatch):
    monkeypatch.setattr(periods, "EXCERPTS_FROM", 0)
    assert analysed(journal().events(), AFTER_SPLIT, AFTER_CRASH, SAFETY) == first


def test_half_an_hour_of_25_nodes_is_analysed_by_default():
    header = {"event": "run", "nodes": [{"name": name} for name in names(25)]}
    assert analysis._read([header, *[{"event": "sample"}] * 3700], analysis.BUDGET)


def test_constant_height_causes_a_rollback_blind_spot_with_advice_to_make_the_height_rise():
    verdict = analysed(journal(lambda t, node: {"height": 0}).events(), "{always: {never_back: height}}")
    [rollback] = [spot for spot in verdict.blind_spots if spot.defect == "rollback"]
    assert rollback.remedy.startswith("make 'height' rise")


def test_blind_spot_analysis_leaves_the_rest_of_the_verdict_unchanged(first):
    plain = judge(scenario(AFTER_SPLIT, AFTER_CRASH, SAFETY), journal().events())
    assert replace(first, blind_spot_analysis="", blind_spots=(), would_have_caught=()) == plain
    assert "blind_spots" not in plain.to_json()
    assert Verdict.from_json(json.loads(first.to_text())).blind_spots == first.blind_spots


def test_each_remedy_closes_its_blind_spot():
    events = Load(NODES[:3], 40, rate=12).write(replace(LONG_KILL, extra=[*LONG_KILL.extra])).events()
    expectations = ["{during: crash, that: [up, connected, serves, {agree: head}, {progress: height}]}"]
    found = analysed(events, *expectations).blind_spots
    assert {spot.defect for spot in found} == set(DEFECTS)
    for added in {re.fullmatch(r"add '(.+)'", spot.remedy)[1] for spot in found}:
        expectations.append(added if added.startswith("{") else f"{{{added}}}")
    assert covers(analysed(events, *expectations)) == set(DEFECTS) - {"lost_write"}


def test_node_excluded_from_an_expectation_is_listed_as_a_blind_spot():
    verdict = analysed(journal().events(), "{always: {no_crash: {but: n2}}}")
    assert spots(verdict, "crash") == {("always", ("n2",))}


def test_blind_spot_is_reported_for_a_faulted_node_if_the_expectation_checks_only_bystanders():
    verdict = analysed(
        journal().events(), "{after: crash, within: 8s, that: {agree: {fact: head, but: crash}}}"
    )
    assert spots(verdict, "stuck_node") == {("after split", ()), ("after crash", ("n4",))}


def test_defect_is_listed_as_covered_only_for_the_window_of_its_expectation():
    verdict = analysed(journal().events(), "{during: crash, that: no_crash}")
    assert [one.period for one in verdict.would_have_caught if one.defect == "crash"] == ["during crash"]


def test_a_halt_long_after_the_last_window_is_a_blind_spot():
    recovers = "{after: crash, within: 5s, hold: 3s, that: {progress: height}}"
    assert spots(analysed(journal(until=37).events(), recovers), "halt") == {("after split", ())}
    assert spots(analysed(journal(until=60).events(), recovers), "halt") == {("always", ())}


def test_real_halt_that_went_undetected_is_reported_as_a_blind_spot():
    verdict = analysed(journal(lambda t, node: chain(min(t, ZERO + 19))).events(), AFTER_SPLIT, AFTER_CRASH)
    assert ("after crash", ()) in spots(verdict, "halt")


def test_a_large_run_is_only_analysed_on_request(monkeypatch):
    monkeypatch.setattr(analysis, "BUDGET", 100)
    skipped = analysed(journal().events(), SAFETY).to_json()
    assert (skipped["blind_spot_analysis"], "blind_spots" in skipped) == ("skipped", False)
    assert "--blind-spots" in summary(skipped, directory="run")
    assert analysed(journal().events(), SAFETY, requested=True).blind_spot_analysis == "complete"


def test_a_failed_blind_spot_analysis_leaves_the_verdict_unchanged(monkeypatch):
    monkeypatch.setattr(periods, "periods_of", lambda index: 1 / 0)
    verdict = analysed(journal().events(), SAFETY)
    assert (verdict.verdict, verdict.exit_code, verdict.blind_spot_analysis) == ("held", 0, "failed")


def test_blind_spots_are_not_analysed_if_the_verdict_is_not_held():
    checked, events = scenario(SAFETY), plant(journal().events(), "fork", "n1", 20).events
    verdict = judge(checked, events)
    assert with_blind_spots(verdict, checked, events) is verdict


def test_the_terminal_and_the_report_show_blind_spots(first, tmp_path):
    text = " ".join(summary(first.to_json(), directory="run", verbose=True).split())
    assert re.search(
        r"a halt of \d+ s or more after 'split'.* not checked: a node crash \(add 'always: no_c", text
    )
    assert "a halt after 'crash' (add '{after: crash, within: 8s, that: {progress: height}}')" in text
    page = render_run_report(scenario(SAFETY), journal().events(), first.to_json(), str(tmp_path))
    assert "<li>a halt after &#39;crash&#39; (add" in page


@pytest.mark.parametrize(("defect", "kind"), [("crash", "crash"), ("fork", "conflict")])
def test_a_crash_or_conflict_is_reported_although_no_expectation_checks_it(defect, kind, tmp_path):
    checked = scenario("{after: crash, within: 8s, that: connected}")
    events = plant(journal().events(), defect, "n2", 20, is_permanent=False).events
    verdict = judge(checked, events)
    [incident] = (one for one in verdict.incidents if one.kind != "unrecovered")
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
    assert spots(analysed(journal(until=53).events(), recovers), "halt") == {("after split", ())}


def test_samples_after_the_end_of_observation_do_not_create_a_blind_spot():
    events = journal().events()
    events[-1]["over"] = 37.7
    for event in events:
        if event["event"] == "sample" and event["t"] % 2 == 0:
            for entry in event["nodes"].values():
                entry["observed"] = {"finalized": event["t"]}
    assert spots(analysed(events, "{always: {never_back: finalized}}"), "rollback") == set()


def test_a_defect_that_only_a_host_stall_excuses_is_not_blamed_on_the_scenario():
    stall = {"from": ZERO + 7, "to": ZERO + 15, "lost_s": 8.0, "cause": "cpu"}
    verdict = analysed(journal().add("host_stall", ZERO + 15, **stall).events(), AFTER_SPLIT)
    causes = {spot.period: spot.cause for spot in verdict.blind_spots if spot.defect == "halt"}
    assert causes == {"always": "stalled", "after crash": "unchecked"}
    assert "halt" not in covered(verdict.would_have_caught, verdict.blind_spots)


def test_a_remedy_leaves_out_the_nodes_without_a_quorum():
    events = Journal(World(NODES), 30).split(ZERO + 2, ZERO + 12, [NODES[:3], NODES[3:]]).events()
    [spot] = [one for one in analysed(events, AFTER_SPLIT).blind_spots if one.defect == "stuck_node"]
    assert "{during: split, that: {progress: {fact: height, of: split.a}}}" in spot.remedy


def test_the_time_in_which_a_run_only_waits_for_its_final_reads_is_no_blind_spot():
    prolonged, checked = journal(until=60), scenario(AFTER_CRASH)
    for is_led_by_a_client in (True, False):
        prolonged.led = is_led_by_a_client
        events = prolonged.events()
        entries = analysis.examine(judge(checked, events), checked, events, ["lost_connections"])
        (last,) = (entry for entry in entries if entry.period in ("after crash", "always"))
        assert hasattr(last, "remedy") == prolonged.led
