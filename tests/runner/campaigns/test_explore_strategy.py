"""The default search: the availability oracle, long outages, subsets, aged networks and reports."""

import json
import random
import threading
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from faults.agent.storage import power
from runner.campaigns.explore import investigation, search
from runner.campaigns.explore.documents import plan_timeline
from runner.campaigns.explore.findings import Counterexample
from runner.campaigns.explore.hazards import cuts_power
from runner.campaigns.explore.inputs import load_space
from runner.campaigns.explore.schedule_queue import Budget, ScheduleQueue
from runner.campaigns.explore.search_space import AGE_S, GeneratedStep, SearchSpace, rounds_of
from runner.campaigns.explore.symptoms import Symptom, symptoms_of
from runner.campaigns.explore.upstream_report import error_lines, upstream_report
from runner.judge.judge import judge
from runner.records.verdict import FaultVerdict, Interval
from runner.scenario import load
from tests.builders.journals import expect, scenario
from tests.runner.campaigns.test_explore import KILL, MISSING, Scripted, kinds
from tests.runner.predicates.service.test_available import served

pytestmark = pytest.mark.long

AFTER = "{after: faults, within: 90s, that: {is: leader, share: exactly 1}}"


def store(expect=AFTER, quorum="quorum: 1/2, ", workload="etcd", seatrial=2):
    recovery = "recovery: 90s" if seatrial == 2 else ""
    return load(f"""seatrial: {seatrial}
network: {{driver: local, {quorum}observe: etcd, nodes: {{count: 5, run: [etcd]}}}}
workload: {workload}
timeline: [{{at: 0s, for: 1s, kill: n1, name: crash}}]
expect: [{expect}]
{recovery}
""").scenario


@pytest.fixture
def space(monkeypatch, request):
    monkeypatch.setattr(power, "unsupported_reason", lambda: "")
    return load_space(None, 3, store(seatrial=getattr(request, "param", 2)))


def test_search_first_tries_each_long_outage_as_a_single_fault_on_the_leader(space):
    timelines = [space.timeline(space.generate(random.Random(1), first=n)) for n in sorted(space.outages)]
    assert [kinds(timeline) for timeline in timelines] == [{"kill"}, {"isolate"}, {"pause"}, {"fsync"}]
    assert {(step["for"], "'where': 'leader'" in str(step)) for [step] in timelines} == {("40s", True)}


@pytest.mark.full
def test_search_varies_the_faults_per_trial_and_delays_most_power_losses_until_the_network_has_run_a_while(
    space,
):
    queue = ScheduleQueue(store(), space, 7, Budget(None, 1e9, lambda: 4e8))
    queue._untried.clear()
    queue.excluded |= space.outages
    trials = [trial for trial, _ in zip(queue.trials(3, 1), range(28), strict=False)]
    for trial in trials:
        plan, why = plan_timeline(store(), space.timeline(trial), 7)
        assert plan is not None, why
    cuts = [step.aged for trial in trials for step in trial if cuts_power(space.written(step))]
    assert 0 < cuts.count(False) < cuts.count(True)
    assert all(
        r[0].aged <= s[0].aged for t in trials for r, s in zip(rounds_of(t), rounds_of(t)[1:], strict=False)
    )
    assert len({frozenset(queue._random_subset()) for _ in range(10)}) > 5


def test_disk_wipe_is_scheduled_only_in_the_last_round_of_faults_in_a_trial():
    space = SearchSpace([{"restart": {"pick": 1, "wipe": True}}, KILL], defaults=frozenset({0, 1}))
    trial = next(ScheduleQueue(store(), space, 7, Budget(None, 1e9, lambda: 9e8)).trials(4, 1))
    assert ["restart" in kinds(space.timeline(steps)) for steps in rounds_of(trial)] == [False] * 3 + [True]


def test_steps_marked_as_aged_start_only_after_the_network_has_run_for_a_minimum_time():
    steps = (GeneratedStep(0, (), 0, 1, aged=True), GeneratedStep(0, (), 0.5, 2, aged=True))
    assert [step["at"] for step in SearchSpace([KILL]).timeline(steps)] == [f"{AGE_S}s", f"{AGE_S}.5s"]


def test_search_reports_a_failure_from_a_default_disk_wipe_as_a_hazard_and_keeps_searching(tmp_path):
    steps = [{"restart": {"pick": 1, "wipe": True}}, KILL]
    space = SearchSpace(steps, 2, defaults=frozenset({0, 1}))
    one = Scripted(load(MISSING).scenario, space, tmp_path, 7)
    one.breaks, one.tried = lambda steps, before: "restart" in steps, Counter()
    found = one.run(most=60, within_s=None)
    assert (found.hazards, found.confirmation_runs) == (("disk wipe",), 0)
    assert found.duplicates > 0


def test_outages_count_as_the_same_symptom_only_if_the_same_fault_kind_was_active():
    verdict = judge(
        scenario(expect("always", {"available": "10s"})), served(lambda n, t: 15 < t < 40).events()
    )
    [outage] = verdict.expectations

    def symptom(active, earlier):
        spans = {active: Interval(outage.failed_s - 10, None, 99.0), earlier: Interval(0.0, None, 1.0)}
        faults = tuple(FaultVerdict(kind, kind, ("n1",), (one,)) for kind, one in spans.items())
        [found] = symptoms_of(scenario(), replace(verdict, faults=faults))
        return found.key, found.outage_under

    assert symptom("fsync", "kill") == symptom("fsync", "clock") != symptom("pause", "kill")


def test_shrinking_stops_at_the_maximum_number_of_trials(tmp_path):
    one = Scripted(load(MISSING).scenario, SearchSpace([KILL]), tmp_path, 7)
    one.breaks, one.tried = lambda steps, before: False, Counter()
    assert (
        one._first_failure([(GeneratedStep(0, (), 0, tag),) for tag in range(1, 30)], Symptom("", "")) is None
    )
    assert one.trials == investigation.MAX_SHRINKING_TRIALS


def test_log_errors_of_a_crashed_node_are_listed_before_those_of_other_nodes(tmp_path):
    events = [
        {"t": 0, "event": "run", "schema": 0, "nodes": [{"name": "n1"}, {"name": "n2"}]},
        {"t": 1, "event": "exited", "node": "n2", "expected": False},
    ]
    (tmp_path / "journal.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))
    (tmp_path / "logs").mkdir()
    for node in ("n1", "n2"):
        (tmp_path / "logs" / f"{node}.log").write_text("[ERROR] failed\n")
    assert list(error_lines(tmp_path)) == ["n2", "n1"]


def test_generated_bug_report_quotes_log_errors_as_plain_text(tmp_path):
    events = [
        {"t": 0, "event": "run", "schema": 0, "nodes": [{"name": name} for name in ("n1", "n2", "n3", "n4")]},
        {"t": 1, "event": "programs", "programs": [{"program": "/bin/node", "sha256": "abc"}]},
    ]
    (tmp_path / "journal.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))
    (tmp_path / "logs").mkdir()
    logs = {"n2": "ok\n\x1b[31mpanic: ```x\n\tat main\n", "n3": "ok\n"}
    logs["n1"] = "[WRN] starting\n[ERROR] no leader\n[WRN] stuck\n"
    for node, text in logs.items():
        (tmp_path / "logs" / f"{node}.log").write_text(text)
    assert list(error_lines(tmp_path).items()) == [
        ("n2", ["panic: ```x", " at main"]),
        ("n1", ["[ERROR] no leader", "[WRN] stuck"]),
    ]
    finding = Counterexample(
        Path("found.yaml"), [], "n2 crashed", 2, 3, run=tmp_path, scenario_text="seatrial: 2"
    )
    text = upstream_report(finding)
    for part in (
        "2 of 3",
        "sha256: abc",
        "\nseatrial: 2\n```",
        "````text\nok\npanic: ```x\n at main\n````",
    ):
        assert part in text
    assert "n1" not in upstream_report(replace(finding, confirmation_runs=0, run=None))


def test_progress_is_reported_while_a_trial_runs(tmp_path, monkeypatch):
    monkeypatch.setattr(search, "PROGRESS_EVERY_S", 0.01)
    noted = threading.Event()
    one = Scripted(load(MISSING).scenario, SearchSpace([KILL]), tmp_path, 7, note=lambda text: noted.set())
    one.breaks, one.tried = lambda steps, before: not noted.wait(30), Counter()
    assert one.run(most=1, within_s=None) is None


@pytest.mark.parametrize("aged", [False, True])
@pytest.mark.parametrize("kind", ["kill", "power_loss"])
def test_generated_scenario_syncs_the_disk_only_for_a_delayed_power_loss(tmp_path, aged, kind):
    runner = Scripted(load(MISSING).scenario, SearchSpace([{"for": "1s", kind: "n1"}], 1), tmp_path, 7)
    runner.breaks, runner.tried = lambda steps, before: True, Counter()
    schedule = (GeneratedStep(0, (), 0, 1, aged=aged),)
    runner._request(99, schedule)
    list(runner._trials(iter([schedule])))
    for file in (tmp_path / "schedules" / "99.yaml", tmp_path / "found.yaml"):
        assert ("[sync, -f, $data]" in file.read_text()) == (aged and kind == "power_loss")
        assert not load(file).problems


def test_a_lengthened_disk_fault_ends_when_later_steps_expect_it_to(space):
    lengthened = replace(space, stretches={"fsync": 8, "crash_point": 8})
    for template in range(len(space.templates)):
        step = lengthened.new_step(template, random.Random(template), 0, 1)
        [written] = lengthened.timeline((step,))
        assert written.get("for", "0s") == f"{lengthened.duration_s(step):g}s"
