"""A digest leads to the cause of a run or a gate that did not pass."""

import json
from dataclasses import replace
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest

from runner.campaigns.gate import folder as gates
from runner.campaigns.gate.damage import no_damage
from runner.campaigns.gate.decision import decide
from runner.evidence.finality.blocks.hashes import short
from runner.evidence.findings import advice
from runner.judge.judge import index_of, judge
from runner.judge.verdict.node_versions import versions_at
from runner.judge.verdict.remedies import fitted
from runner.records.blind_spots import Incident
from runner.reports.digest.gaps import undecided
from runner.reports.digest.gate import gate_digest, trial_items
from runner.reports.digest.model import Mark
from runner.reports.digest.omissions import pooled
from runner.reports.digest.run import run_digest
from runner.reports.formatting import Paint
from runner.reports.gate import markdown, render_text
from runner.reports.html.campaign import render_gate_report
from runner.reports.junit import gate_junit
from runner.reports.text_table import table_lines
from runner.scenario import load
from tests.builders.formats import OWN_CHECKS_YAML
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.builders.workload_events import Load
from tests.runner.campaigns.builders import gate, results

NETWORK = "seatrial: 2\nnetwork: {driver: local, nodes: {count: 4, use: devnet}}\n"
SIDES = [["n1", "n2"], ["n3", "n4"]]
TIMEOUT = "the observer command timed out"


def details(verdict):
    return {label: " ".join(lines) for label, lines in run_digest(verdict.to_json()).items[0].details}


def test_a_failed_recovery_names_its_line_and_the_nodes_that_missed_the_deadline_with_their_versions():
    def facts(t, node):
        until = {"n3": 20, "n4": 99}.get(node, 0)
        return {**chain(t), "synced": not 10 < t < until, "version": "v2" if node == "n4" else "v1"}

    text = NETWORK + "timeline: [{at: 5s, for: 4s, partition: halves, name: split}]\n"
    text += "expect: [{after: split, within: 4s, hold: 6s, that: synced}]\n"
    events = Journal(World(names(4), facts), 30).split(10, 14, SIDES).events()
    verdict = judge(load(text + OWN_CHECKS_YAML, file="some/split.yaml").scenario, events)
    (result,) = verdict.expectations
    assert (result.source, result.causes[0].nodes) == ("split.yaml:4", ("n3", "n4"))
    assert details(verdict)["saw"].startswith("n3 (v1) n4 (v2):")


def with_failed_query(fact):
    def facts(t, node):
        return {**chain(t), "finalized": None} if node == "n2" and 12 <= t < 20 else chain(t)

    events = Journal(World(names(3), facts), 30).events()
    for sample in (event for event in events if event["event"] == "sample"):
        status = {"why": TIMEOUT, "fact_errors": {fact: TIMEOUT}} if 12 <= sample["t"] < 20 else {}
        sample["nodes"].setdefault("n2", {}).update(answers=True, **status)
    return judge(scenario(expect("always", {"no_conflict": "finalized"})), events)


@pytest.mark.parametrize(("fact", "is_cause"), [("finalized", True), ("peers", False)])
def test_an_inconclusive_run_names_the_failed_query_of_the_fact_that_it_lacks(fact, is_cause):
    verdict = with_failed_query(fact)
    assert verdict.verdict == "inconclusive"
    assert (TIMEOUT in details(verdict).get("cause", "")) == is_cause


@pytest.mark.parametrize(
    ("remedy", "addition"),
    [
        (advice.OR_ALLOW_GAPS, ", missing: 10%"),
        (advice.EXPECT_CONNECTED, "}, {before: faults, that: connected"),
        (advice.LONGER_RUN, "}, {after: faults, within: 5s, that: up"),
        (advice.EXPECT_RECOVERY.format("crash"), "}, {after: crash, within: 5s, that: up"),
        (advice.WAIT_FOR_RISE.format("height"), "}, {before: faults, that: {progress: height}"),
        (advice.OR_ALWAYS, "}, {always: up"),
    ],
)
def test_no_remedy_proposes_what_the_scenario_has(remedy, addition):
    text = (
        NETWORK
        + "timeline: [{at: 1s, for: 1s, kill: n1, name: crash}]\nexpect: [{during: crash, that: up%s}]\n"
    )
    lacking, having = (load(text % part + OWN_CHECKS_YAML).scenario for part in ("", addition))
    assert fitted(remedy, lacking.expect[0], lacking) == remedy
    assert remedy not in fitted(remedy, having.expect[0], having)


def crashed(node, line):
    journal = Journal(World(names(3)), 20).add(
        "exited", 10.0, node=node, pid=1, code=2, expected=False, text=line
    )
    return judge(scenario(expect("always", "no_crash")), journal.events())


@pytest.mark.parametrize("is_read_back", [True, False])
def test_a_gate_warns_that_a_stale_read_may_be_a_loss_unless_the_writes_were_read_back(
    is_read_back, tmp_path
):
    world = World(names(3), facts=lambda t, node: chain(t % 15))  # going back is the more serious failure
    journal = Load(names(3), until=18.0, seeks=is_read_back).write(Journal(world, 20))
    journal.add("read", 10.0, load="payments", node="n1", there={"1": "0-11"}, missing={"2": "17"})
    checks = [expect("always", one, name=one) for one in ("no_stale_read", "nothing_lost")]
    checks.append(expect("always", {"never_back": "finalized"}, name="forward"))
    verdict = judge(scenario(*checks), journal.events())
    (run := tmp_path / "trials/run-1").mkdir(parents=True)
    (run / "verdict.json").write_text(verdict.to_text())
    items = trial_items({"run": "run-1", "verdict": "violated", "reasons": verdict.reasons}, tmp_path)
    warned = {one.text: "also" in dict(one.details) for one in items}
    assert warned == {"forward": False, "no_stale_read": not is_read_back}


def test_every_output_of_a_gate_gives_each_distinct_failure_once_and_that_of_a_replaced_trial(tmp_path):
    crashes = [
        crashed("n1", "panic: nil map"),
        crashed("n2", "panic: nil map"),
        crashed("n1", "panic: no key"),
    ]
    trials = []
    for result, verdict in zip(results("a", "?---"), [with_failed_query("finalized"), *crashes], strict=True):
        (run := tmp_path / "trials" / result.run).mkdir(parents=True)
        (run / "verdict.json").write_text(verdict.to_text())
        trials.append(replace(result, reasons=verdict.reasons))
    definition = gate(("a", 3), inconclusive=1)
    stored = json.loads(
        json.dumps(gates.to_json(definition, decide(definition, trials), trials, is_over=True))
    )
    leading = [(item.mark, item.report.split("/")[1]) for item in gate_digest(stored, tmp_path).items[:3]]
    assert leading == [(Mark.FAILED, "run-2"), (Mark.FAILED, "run-4"), (Mark.UNKNOWN, "run-1")]
    for text in (
        render_text(stored, directory=str(tmp_path)),
        markdown(stored, tmp_path).partition("<details")[0],
        render_gate_report(stored, tmp_path).partition("</header>")[0],
        ET.fromstring(gate_junit(stored, tmp_path)).find("testsuite[@name='answer']//failure").text,
    ):
        assert [" ".join(text.split()).count(part) for part in ("nil map", "no key", TIMEOUT)] == [1, 1, 1]


def test_an_interrupted_roll_lists_only_the_nodes_that_it_reached():
    journal = Journal(World(names(3)), 20).kill(8, 10, ["n1"])
    journal.extra[0].update(targets=names(3), spans=[[8, 10, ["n1"]]])
    assert judge(scenario(), journal.events()).faults[0].targets == ("n1",)


@pytest.mark.parametrize("value", ["35689685123", "validator-12", "v3.5.21+build.7", "follower"])
def test_a_number_or_a_name_is_not_abbreviated_like_a_hash(value):
    assert (short(value), short("ab12" * 16)) == (value, "ab12ab12…")


def test_a_table_wraps_instead_of_cutting_off_a_cell():
    row = ("election_timeout_ms=1000 heartbeat_ms=250", "1 of 1", "all_nodes_reconnect_quickly", "12.5 s")
    lines = table_lines([("trials", "held", "check", "time"), row], 60, Paint(), labels=(0, 2))
    assert " ".join(lines[1:]).split() == " ".join(row).split()
    assert max(map(len, lines)) == len(lines[0]) == len(lines[-1]) == 60


def test_a_recovery_that_fails_only_in_combination_does_not_blame_what_recovered_at_once():
    def facts(t, node):
        return {**chain(t), "early": not 10 < t < 15, "a": not 10 < t < 19, "b": not 19 <= t < 20.5}

    text = NETWORK.replace(
        "use: devnet}", "run: [x]}, observe: {http: /, ports: {p: 1}, facts: {early: e, a: a, b: b}}"
    )
    text += "timeline: [{at: 5s, for: 4s, partition: halves, name: split}]\n"
    text += "expect: [{after: split, within: 5.5s, hold: 3s, that: [early, a, b]}]\n"
    events = Journal(World(names(4), facts), 30).split(10, 14, SIDES).events()
    (result,) = judge(load(text + OWN_CHECKS_YAML).scenario, events).expectations
    assert [cause.fact for cause in result.causes] == ["b"]


def test_each_node_has_the_version_of_its_own_failure():
    def facts(t, node):
        is_new = t >= {"n1": 8, "n2": 14}.get(node, 99)
        return {**chain(t), "height": 4 if is_new else 5, "version": "v2" if is_new else "v1"}

    text = NETWORK + "timeline: [{at: 1s, restart: n4}]\nexpect: [{always: {never_back: height}}]\n"
    checks = load(text + OWN_CHECKS_YAML).scenario
    (result,) = judge(checks, Journal(World(names(4), facts), 20).events()).expectations
    assert result.node_versions == {"n1": "v2", "n2": "v2"}


@pytest.mark.parametrize(
    ("lag_s", "shown"), [(0.1, "for 2 s,"), (1.5, "for 0.5 s"), (4.1, "for under 0.1 s")]
)
def test_the_duration_of_a_fault_leaves_out_a_slow_injection(lag_s, shown):
    verdict = judge(scenario(), Journal(World(names(3)), 20).kill(8, 10, ["n1"]).events()).to_json()
    verdict["faults"][0]["intervals"] = [{"started_s": 1, "ended_s": 3, "healed_s": 5.13, "leaked_s": lag_s}]
    assert shown in run_digest(verdict).items[0].text


@pytest.mark.parametrize("total", [4, 9])
def test_many_undecided_checks_begin_with_their_names(total):
    (item,) = undecided({"verdict": "violated"}, [{"name": name} for name in names(total)])
    assert "n1, n2" in item.text


def test_a_caveat_of_several_checks_is_shown_once():
    rows = [{"name": name, "phase": "always", "caveats": ["no audit"]} for name in "ab"]
    items = run_digest({"verdict": "held", "expectations": rows}).items
    assert [item.text for item in items if item.mark is Mark.NOTE] == ["a, b: no audit"]


def test_a_gate_does_not_deny_waived_damage():
    (result,) = results("a", "+")
    rule = no_damage([replace(result, incidents=(Incident("crash", 1.0, ("n1",), "", waived=True),))])
    assert rule.support == ["only 1 waived incident recorded in 1 trial"]


def test_a_replaced_container_that_exits_before_it_is_seen_has_the_new_version():
    journal = Journal(World(names(4)), 20).model(8, {"versions": {"n1": "new"}})
    journal.add("replace", 10, node="n1", version="new", wipe=False, done=True)
    index, _ = index_of(journal.events())
    network = SimpleNamespace(groups=[SimpleNamespace(members=["n1"], version="old")])
    assert [versions_at(index, network, {"n1": t})["n1"] for t in (9, 11)] == ["old", "new"]


def test_a_gate_lists_a_waiver_once_for_the_steps_of_all_its_scenarios():
    waiver = {"check": "nothing_twice", "reason": "why", "source": "network", "nodes": [], "fact": ""}
    own = {"a": ["upgrade", "crash"], "b": ["upgrade", "restart"], "c": []}
    joint = pooled({**waiver, "steps": steps, "scenarios": [name]} for name, steps in own.items())
    assert [(one["steps"], one["scenarios"]) for one in joint] == [
        (["upgrade", "crash", "restart"], ["a", "b"]),
        ([], ["c"]),
    ]
