"""Each Grafana panel shows the expected data from a real Prometheus that scrapes real trials."""

import pytest

from tests.builders.alertmanager import free_port
from tests.builders.grafana_dashboard import annotation_values, panel_values
from tests.builders.prometheus import prometheus
from tests.system.conftest import ROOT, pause
from tests.system.external_devnet import ExternalDevnet

pytestmark = [pytest.mark.system, pytest.mark.lab]

SCENARIO = """
workload:
  - name: payments
    send: transactions
    rate: 20/s
    find: {http: /blocks/$height, ports: {status: 7001}, within: 10s}
timeline:
  - {at: 2s, for: 4s, partition: halves, name: split}
  - {at: 8s, for: 2s, kill: {pick: 1}, name: crash}
expect:
  - {before: faults, that: [connected, {agree: head}]}
  - {after: faults, within: 10s, that: [connected, {agree: head}, nothing_lost]}
"""
VIOLATED = """
timeline: [{at: 1s, for: 8s, isolate: n1, name: alone}]
expect: [{before: faults, that: connected}, {during: alone, within: 2s, that: connected}]
"""
NAMES = {
    "Your network": {""},
    "Active faults": {"split (partition)", "crash (kill)"},
    "Duration": {""},
    "Left behind": {""},
    "Affected nodes": {"split: nodes", "crash: nodes"},
    "Fault activations": {"split (partition)", "crash (kill)"},
    "Verdict": {"short: held"},
    "Exit code": {""},
    "Expectations": {"short, before faults: held", "short, after faults: held"},
    "Slowest recovery": {"short, after faults"},
    "Evidence": {"short, split: yes", "short, crash: yes"},
    "Requests": {f"payments: {word}" for word in ("sent", "acknowledged", "refused", "unknown")},
    "Latency": {
        f"short, payments {phase}, p{p}" for phase in ("before", "during", "after") for p in (50, 95, 99)
    },
    "Lost writes": {"short, payments"},
    "Verdicts": {f"short: {word}" for word in ("held", "violated", "inconclusive")},
}


def test_each_panel_shows_the_expected_series_and_each_fault_is_annotated(trial, scenario, tmp_path):
    port = free_port()
    live = trial(scenario(SCENARIO), "--repeat", "2", "--export", f"prometheus:{port}", "--quiet")
    with prometheus(tmp_path, port) as run_query:
        while not run_query("seatrial_verdict and on () seatrial_load_sent_total"):  # the second one goes on
            assert live.process.poll() is None, live.end()
            pause(0.2)
        found = {title: panel_values(run_query, title) for title in (*NAMES, "Run")}
        marked = annotation_values(run_query, "Faults")
    assert {title: set(found[title]) for title in NAMES} == NAMES
    assert [name.partition(",")[0] for name in found["Run"]] == ["short"]
    assert set(marked) == {"split", "crash"}
    assert all(marked.values())
    assert found["Active faults"] == {"split (partition)": 1, "crash (kill)": 1}
    assert found["Affected nodes"] == {"split: nodes": 4, "crash: nodes": 1}
    assert found["Left behind"] == found["Exit code"] == {"": 0}


def test_prometheus_fires_the_manuals_alert_on_the_first_violation_under_watch(trial, tmp_path, monkeypatch):
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    page, port = (ROOT / "docs/monitoring.md").read_text(), free_port()
    rule = page[page.index("- alert: SeatrialViolation") :].partition("```")[0]
    with ExternalDevnet(3) as network, prometheus(tmp_path, port, rule) as run_query:
        (tmp_path / "new.yaml").write_text(f"seatrial: 1\nname: new\n{network.network()}{VIOLATED}")
        live = trial(
            tmp_path / "new.yaml", "--every", "1h", "--export", f"prometheus:{port}", command="watch"
        )
        while not (alerts := run_query('ALERTS{alertstate="firing"}')):
            assert live.process.poll() is None, live.end()
            pause(0.2)
        (count,) = run_query('seatrial_verdicts_total{verdict="violated"}')
        live.process.terminate()
        live.end()
    assert [(a["metric"]["alertname"], a["metric"]["scenario"]) for a in alerts] == [
        ("SeatrialViolation", "new")
    ]
    assert count["value"][1] == "1"
