"""A run's exported metrics: active faults, their targets and results."""

import json
import shutil
import subprocess
import threading
from pathlib import Path

import pytest
import yaml

from runner.exporters.elastic_common_schema import Documents
from runner.exporters.metric_definitions import METRICS
from runner.exporters.metrics import Metrics
from runner.exporters.prometheus import MetricsEndpoint, Textfile, exposition
from tests.builders.prometheus import prometheus
from tests.runner.exporters.event_builders import NODES, VERDICT, event, model, run, step


def fed(*events):
    metrics = Metrics()
    for one in events:
        metrics.feed(one)
    return metrics


def values(metrics, name):
    return {
        tuple(labels.values()): v for f in metrics.families() if f.name == name for labels, v in f.samples
    }


def test_fault_gauges_show_a_fault_as_active_from_injection_to_heal():
    metrics = fed(run(), step())
    assert values(metrics, "seatrial_fault_in_force") == {("split", "partition"): 0}
    metrics.feed(model(2.0))
    assert values(metrics, "seatrial_fault_in_force") == {("split", "partition"): 1}
    assert values(metrics, "seatrial_fault_nodes") == {("split", "validators"): 4}
    metrics.feed(model(4.0))
    assert values(metrics, "seatrial_fault_in_force") == {("split", "partition"): 0}
    assert values(metrics, "seatrial_fault_nodes") == {("split", "validators"): 0}
    assert values(metrics, "seatrial_fault_begun_total") == {("split", "partition"): 1}


def test_no_op_fault_of_a_control_trial_is_never_shown_as_active():
    metrics = fed(run(), {**step(), "claims": ["undisturbed"]}, model(2.0))
    assert values(metrics, "seatrial_fault_in_force") == {("split", "partition"): 0}
    assert values(metrics, "seatrial_fault_begun_total") == {("split", "partition"): 0}


def test_faulted_node_count_follows_each_nodes_fault_interval():
    spans = [[2.0, 4.0, ["v1"]], [3.0, 5.0, ["v2"]]]
    metrics = fed(run(), step(end=5.0, spans=spans))
    counted = []
    for at in (2.0, 3.0, 4.0, 5.0):
        metrics.feed(model(at))
        counted.append(values(metrics, "seatrial_fault_nodes")["split", "validators"])
    assert counted == [1, 2, 1, 0]


def test_fault_stays_active_until_its_heal_succeeds():
    broken = fed(run(), step(end=None), model(2.0), event("heal", 5.0, why="plan"))
    broken.feed(model(5.0, problems=["v1 is away"]))
    broken.feed(event("healed", 6.0, left=["a rule on v1"]))
    assert values(broken, "seatrial_fault_in_force") == {("split", "partition"): 1}
    assert values(broken, "seatrial_left_behind") == {(): 1}
    broken.feed(event("healed", 7.0, left=[]))
    assert values(broken, "seatrial_fault_in_force") == {("split", "partition"): 0}


def test_verdict_metrics_persist_during_the_next_run():
    metrics = fed(run(), step(), model(2.0), VERDICT, run("two"))
    assert values(metrics, "seatrial_fault_in_force") == {}
    assert values(metrics, "seatrial_verdict")["halves", "violated"] == 1
    assert values(metrics, "seatrial_expectation_answers") == {
        ("halves", "after split", answer): count
        for answer, count in [("held", 2), ("violated", 1), ("unknown", 0)]
    }
    assert values(metrics, "seatrial_recovery_seconds") == {("halves", "after split"): 2.5}
    assert values(metrics, "seatrial_fault_evidence") == {
        ("halves", "split", "yes"): 2,
        ("halves", "split", "unknown"): 1,
    }
    assert values(metrics, "seatrial_load_latency_seconds")["halves", "pay", "before", "99"] == 0.5


def test_each_scenario_keeps_its_own_last_verdict():
    other = {**VERDICT, "scenario": {"name": "other"}, "verdict": "held", "exit_code": 0}
    metrics = fed(run(), VERDICT, run("two", scenario="other"), other)
    shown = {labels for labels, value in values(metrics, "seatrial_verdict").items() if value}
    assert shown == {("halves", "violated"), ("other", "held")}
    assert {labels[0] for labels in values(metrics, "seatrial_recovery_seconds")} == {"halves", "other"}
    assert values(metrics, "seatrial_exit_code") == {(): 0}


def test_counters_are_zero_before_their_first_event():
    metrics = fed(run(), step(), event("workload", 1.0, load="pay"))
    for name in (name for name, definition in METRICS.items() if definition.kind == "counter"):
        assert set(values(metrics, name).values()) == {0}, name


def test_each_instantaneous_fault_is_counted_and_indexed_once():
    rolling = step(spans=[[2.0, 2.0, ["v1"]], [3.0, 3.0, ["v2"]], [9.0, 9.0, ["v3"]]])
    events = [run(), rolling, model(2.0), rolling, model(3.0), model(4.0), event("heal", 5.0), model(9.5)]
    assert values(fed(*events), "seatrial_fault_begun_total") == {("split", "partition"): 2}
    documents = Documents()
    indexed = [d for one in events for d in documents.of(one) if d["event"]["action"] == "fault-done"]
    assert [document["seatrial"]["nodes"] for document in indexed] == [["v1"], ["v2"]]


def test_workload_requests_are_counted_by_outcome():
    counts = {"sent": 10, "acked": "0-4,7", "ms": [], "refused": {"full": "5"}, "unknown": {"late": "6"}}
    later = {"sent": 12, "acked": "8-9"}
    metrics = fed(run(), *(event("load", 1, load="pay", nodes={"v1": n}) for n in (counts, later)))
    assert values(metrics, "seatrial_load_sent_total") == {("pay",): 12}
    assert values(metrics, "seatrial_load_answers_total") == {
        ("pay", "acknowledged"): 8, ("pay", "refused"): 1, ("pay", "unknown"): 1
    }  # fmt: skip


def test_cardinality_does_not_grow_with_nodes_or_occurrences():
    many = [{"name": f"v{i}", "group": "validators"} for i in range(1000)]
    names = [n["name"] for n in many]
    small = fed(run(), step(), model(2.0))
    repeated = [step(f"split.{i}", 2.0 * i, 2.0 * i + 1, targets=names) for i in range(1, 200)]
    large = fed(run(nodes=many), *repeated, *(model(2.0 * i) for i in range(1, 200)))
    assert [len(f.samples) for f in large.families()] == [len(f.samples) for f in small.families()]
    assert values(large, "seatrial_fault_begun_total") == {("split", "partition"): 199}


def events_of_run(run, *events):
    return [{**one, "of": run} for one in events]


def exit_at(wall, code=0):
    return {"event": "exit", "wall": wall, "code": code}


def test_parallel_trials_have_separate_series_that_expire_after_exit():
    metrics = fed(*events_of_run("a", run("a"), step(), model(2.0)), *events_of_run("b", run("b"), step()))
    assert values(metrics, "seatrial_fault_in_force") == {
        ("a", "split", "partition"): 1, ("b", "split", "partition"): 0
    }  # fmt: skip
    for one in events_of_run("a", event("end", 5.0), VERDICT, exit_at("2026-11-24T10:00:10+00:00", 1)):
        metrics.feed(one)
    assert values(metrics, "seatrial_verdict")["a", "halves", "violated"] == 1
    for minute in range(1, 60):  # weeks of a gate would be as many lines
        name, wall = f"c{minute}", f"2026-11-24T10:{minute:02}:00+00:00"
        for one in events_of_run(
            name, {**run(name), "wall": wall}, event("end", 5.0), VERDICT, exit_at(wall)
        ):
            metrics.feed(one)
    shown = {labels[0] for labels in values(metrics, "seatrial_run_info")}
    assert shown == {"b", *(f"c{minute}" for minute in range(55, 60))}
    assert values(metrics, "seatrial_verdicts_total")["halves", "violated"] == 60


def test_active_fault_series_are_removed_when_the_runner_is_killed():
    metrics = fed(run(), step(), model(2.0))
    assert values(metrics, "seatrial_fault_in_force") == {("split", "partition"): 1}
    metrics.feed(exit_at("2026-11-24T10:00:10+00:00", -9))
    assert values(metrics, "seatrial_fault_in_force") == {}


def test_wait_reason_and_next_trial_time_are_exported_between_trials():
    until = "2026-11-24T11:00:00+00:00"
    metrics = fed(run(), event("end", 5.0), event("waiting", 6.0, why="quiet hours", until=until))
    assert values(metrics, "seatrial_waiting") == {("quiet hours",): 1}
    assert values(metrics, "seatrial_next_trial_timestamp_seconds") == {(): 1795518000.0}
    metrics.feed(run("two"))
    assert (
        values(metrics, "seatrial_waiting") == values(metrics, "seatrial_next_trial_timestamp_seconds") == {}
    )


def test_gate_decision_is_exported():
    metrics = fed(event("gate", 1.0, gate="launch", answer="do not launch", reasons=[]))
    assert values(metrics, "seatrial_gate_answer") == {
        ("launch", "launch"): 0, ("launch", "do not launch"): 1, ("launch", "cannot tell"): 0
    }  # fmt: skip


def hostile():
    trial = run(scenario='a "b" \\ c\nd é'), step(), model(2.0), VERDICT
    waits = event("waiting", 6.0, why="pause", until="2026-11-24T11:00:00+00:00")
    return fed(*trial, *events_of_run("b", *trial), *events_of_run("c", *trial), waits)


def test_labels_are_escaped():
    assert r'scenario="a \"b\" \\ c\nd é"' in exposition(hostile().families())


def test_exposition_passes_promtool_check():
    if not shutil.which("promtool"):
        pytest.skip("promtool is missing (Debian: prometheus)")
    text = exposition(hostile().families())
    done = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True, text=True)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_retry_after_a_failed_textfile_write_does_not_double_count(tmp_path):
    file = Textfile(tmp_path / "later" / "seatrial.prom")
    events = [run(), event("load", 1, load="pay", nodes={"v1": {"sent": 3, "acked": "0-2"}})]
    with pytest.raises(OSError):
        file.send(events)
    (tmp_path / "later").mkdir()
    file.send(events)
    assert 'outcome="acknowledged"} 3.0' in (tmp_path / "later" / "seatrial.prom").read_text()
    assert [p.name for p in (tmp_path / "later").iterdir()] == ["seatrial.prom"]


@pytest.mark.long
def test_prometheus_scrapes_the_metrics_endpoint(tmp_path):
    page = MetricsEndpoint("127.0.0.1", 0)
    page.send([run(scenario='a "b" \\ c\nd é', nodes=NODES), step(), model(2.0)])
    pause = threading.Event()
    with prometheus(tmp_path, page.port) as run_query:
        while not (
            found := run_query(
                "seatrial_fault_in_force * on(instance) group_left(scenario) seatrial_run_info"
            )
        ):
            pause.wait(0.2)
    page.close()
    assert found[0]["metric"]["scenario"] == 'a "b" \\ c\nd é'
    assert found[0]["metric"]["fault"] == "split"
    assert found[0]["value"][1] == "1"


def test_the_textfile_renews_its_timestamp_without_events(tmp_path):
    path = tmp_path / "seatrial.prom"
    file, timestamps = Textfile(path), set()
    for _ in range(2):
        assert file.send([]) == 15
        timestamps.add(path.read_text().split("\nseatrial_textfile_updated_timestamp_seconds ")[1])
    assert len(timestamps) == 2


def check_documented_alert(folder, name, cases):
    """Have promtool evaluate a rule of the manual. A case is (series, whether it fires at minute 80)."""
    if not shutil.which("promtool"):
        pytest.skip("promtool is missing (Debian: prometheus)")
    page = (Path(__file__).parents[3] / "docs/monitoring.md").read_text()
    (rule,) = yaml.safe_load(page[page.index(f"- alert: {name}") :].partition("```")[0])
    tests = []
    for series, fires in cases:
        inputs = [{"series": name, "values": values} for name, values in series.items()]
        samples = [{"labels": "{}", "value": 1}] * fires
        check = {"expr": f"count({rule['expr']})", "eval_time": "80m", "exp_samples": samples}
        tests.append({"interval": "1m", "input_series": inputs, "promql_expr_test": [check]})
    (folder / "test.yaml").write_text(json.dumps({"tests": tests}))
    done = subprocess.run(["promtool", "test", "rules", folder / "test.yaml"], capture_output=True, text=True)
    assert done.returncode == 0, done


def test_the_documented_alert_is_not_suppressed_by_a_stale_textfile(tmp_path):
    series = {"chain_height": "5+0x80", "seatrial_fault_in_force": "1+0x80"}
    updated = "seatrial_textfile_updated_timestamp_seconds"
    cases = [("0+60x80", False), ("_", False), ("0+0x80", True)]
    check_documented_alert(
        tmp_path, "ChainStalled", [({**series, updated: at}, fires) for at, fires in cases]
    )


def test_the_documented_alert_fires_on_a_first_violation_even_if_its_zero_was_not_scraped(tmp_path):
    counter = 'seatrial_verdicts_total{scenario="new",verdict="violated"}'
    cases = [("_x77 0 1 1 1", True), ("_x78 1 1 1", True), ("0+0x80", False), ("0 1+0x80", False)]
    check_documented_alert(tmp_path, "SeatrialViolation", [({counter: v}, fires) for v, fires in cases])
