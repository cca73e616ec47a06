"""Graceful stops of local processes and of containers."""

from __future__ import annotations

import json
import signal
import sys

import pytest

from tests.builders.stopping_nodes import HANDLERS, RULES, TIMEOUT_S, check, command
from tests.external_network import ExternalNetwork
from tests.networks.conftest import needs
from tests.system.compose_trials import NODES, SERVICE, WITHIN_S, write

pytestmark = pytest.mark.system

FLUSH = "import os, signal, time; signal.signal(15, lambda *_: (time.sleep(3), {})); print('ready', flush=True); time.sleep(3600)"


def run_locally(trial, tmp_path, groups, **rules):
    groups = [{"ready": {"log": "ready"}, **group} for group in groups]
    path = tmp_path / "stops.yaml"
    path.write_text(
        json.dumps({"seatrial": 1, "network": {"driver": "local", "nodes": groups}, **RULES, **rules})
    )
    running = trial(path, "--json")
    return running, running.end().verdict


@pytest.mark.lab
def test_stops_on_the_local_driver(trial, tmp_path):
    groups = [
        {"group": name, "run": command(name), "stop": {"timeout": f"{TIMEOUT_S}s"}} for name in HANDLERS
    ]
    running, verdict = run_locally(trial, tmp_path, groups)
    check(verdict)
    assert "Graceful stops" in (running.directory / "report.html").read_text()


@pytest.mark.core
@pytest.mark.lab
def test_a_program_under_a_wrapper_finishes_its_stop_although_the_kill_ends_first(trial, tmp_path):
    groups = [
        {
            "group": name,
            "run": ["sh", "-c", f'{sys.executable} -c "{FLUSH.format(end)}"; true'],
            "stop": {"clean_codes": [0]},
        }
        for name, end in {"good": "os._exit(0)", "unlisted": "os._exit(3)"}.items()
    ]
    timeline = [{"at": "1s", "for": "1s", "kill": {"of": "nodes", "signal": "term"}}]
    _, verdict = run_locally(trial, tmp_path, groups, timeline=timeline)
    if any(stop["code"] is None for stop in verdict["stops"]):
        pytest.skip("the exit code of a child process needs Linux 6.15")
    assert {stop["node"]: stop["outcome"] for stop in verdict["stops"]} == {
        "good": "clean",
        "unlisted": "crashed",
    }
    assert [(fault["effective"], fault["healed"]) for fault in verdict["faults"]] == [(None, True)]


@pytest.mark.root
@pytest.mark.timeout(900)
@needs("etcd")
@needs("docker-compose")
def test_stops_on_docker_use_the_grace_period_of_compose(docker, trial, tmp_path):
    services = {
        name: {**SERVICE, "command": command(name), "stop_grace_period": f"{TIMEOUT_S}s"} for name in HANDLERS
    }
    services["panic"]["restart"] = "always"
    path = write(tmp_path, {"services": services}, [], nodes={**NODES, "ready": {"log": "ready"}})
    path.write_text(json.dumps(json.loads(path.read_text()) | RULES))
    check(trial(path, "--json").end(WITHIN_S).verdict)


@pytest.mark.root
def test_an_interrupted_run_does_not_leave_an_existing_node_stopping(trial, tmp_path, monkeypatch):
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    with ExternalNetwork(1) as network:
        nodes = {"find": {"netns": f"{network.mark}-n1"}, "run": command("deaf"), "stop": {"timeout": "10m"}}
        timeline = [
            {"at": "1s", "restart": "n1"},
            {"at": "3s", "for": "10m", "kill": {"of": "n1", "signal": "term"}},
        ]
        scenario = {
            "seatrial": 1,
            "network": {"driver": "attach", "disposable": True, "nodes": nodes},
            **RULES,
            "timeline": timeline,
        }
        (tmp_path / "stops.yaml").write_text(json.dumps(scenario))
        running = trial(tmp_path / "stops.yaml", "--json")
        running.wait_event("stopping")
        stopping = running.events("started")[-1]["pid"]
        running.process.send_signal(signal.SIGINT)
        result = running.end()
        left = {process["pid"] for process in network.snapshot()["processes"]["n1"]}
    assert (result.code, [stop["outcome"] for stop in result.verdict["stops"]]) == (4, ["interrupted"])
    assert left
    assert stopping not in left


@pytest.mark.core("panic")
@pytest.mark.lab
@pytest.mark.parametrize(
    ("handler", "outcome"),
    [("echo panic: closed; exit 2", "violated"), ("exit 0", "held")],
    ids=["panic", "clean"],
)
def test_format_2_judges_the_stop_of_a_version_that_no_step_stops(trial, tmp_path, handler, outcome):
    old, new = (
        ["sh", "-c", f"trap '{one}' TERM; echo ready; sleep {n} & wait"]
        for one, n in (("exit 0", 3600), (handler, 3601))
    )
    waiver = {"check": "no_crash", "steps": "upgrade", "reason": "the old version may crash in its stop"}
    group = {"group": "a", "run": old, "versions": {"new": {"run": new}}}
    _, verdict = run_locally(
        trial, tmp_path, [group], seatrial=2, timeline=[{"upgrade": {"to": "new"}}], expect=[], waive=waiver
    )
    assert verdict["verdict"] == outcome
    assert [stop["outcome"] for stop in verdict["stops"]] == [
        "clean",
        "clean" if outcome == "held" else "crashed",
    ]


@pytest.mark.lab
def test_a_signal_in_the_final_stop_interrupts_the_trial(trial, tmp_path):
    nodes = {"count": 1, "run": ["sh", "-c", "trap '' TERM; exec sleep 3600"], "stop": {"timeout": "2m"}}
    scenario = {"seatrial": 2, "network": {"driver": "local", "nodes": nodes}, "limits": RULES["limits"]}
    path = tmp_path / "hangs.yaml"
    path.write_text(json.dumps(scenario | {"timeline": [{"for": "2s", "pause": "nodes"}]}))
    running = trial(path, "--json")
    running.wait_event("stopping", 90)
    running.process.send_signal(signal.SIGTERM)
    ended = running.end()
    assert ended.code == 4, ended
    assert "early_end" in ended.verdict["gaps"]
