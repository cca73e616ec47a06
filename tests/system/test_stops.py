"""Graceful stops of local processes and of containers."""

from __future__ import annotations

import json
import sys

import pytest

from tests.builders.stopping_nodes import HANDLERS, RULES, TIMEOUT_S, check, command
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
    assert [(fault["effective"], fault["healed"]) for fault in verdict["faults"]] == [(True, True)]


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
