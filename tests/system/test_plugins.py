"""A separate package extends the installed commands."""

import json
import os
import re
import tomllib

import pytest

from tests.builders.plugin_package import PREDICATES, install
from tests.system.conftest import ROOT, seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(600)]

OTHERS = '''
from faults.fault import Fault
from faults.fields import Targets
from runner.networks.config import LocalSettings
from runner.networks.drivers import DriverEntry


class Deafen(Fault, Targets, kind="deafen", short="of"):
    """Drops inbound packets."""

    def effect(self, model, hit):
        return model.with_cut(model.nodes, hit.targets())

    def claims(self):
        return frozenset({"cut"})


class Settings(LocalSettings):
    rack: str = ""


class Names:
    def __init__(self, path):
        self.file = open(path, "w")

    def send(self, events):
        self.file.writelines(event["event"] + " " for event in events)

    def close(self):
        self.file.close()


def names(path):
    return lambda: Names(path)


BENCH = DriverEntry("runner.networks.local:LocalDriver", "others:Settings")
'''
SCENARIO = """seatrial: 1
network: {driver: bench, rack: a, nodes: {count: 3, use: devnet, layer: 500ms}}
predicates: checks.py
timeline: [{at: 0s, for: 3s, deafen: n1}]
expect:
  - {before: faults, within: 100s, hold: 1s, that: [synced, enough_peers, below]}
  - {always: {enough_peers: 5}, name: package}
  - {always: {below: -1}, name: file}
"""
GATE = """seatrial: 1
gate: launch
scenarios: [{file: custom.yaml, times: 1}]
pass: {never: [enough_peers, below]}
undisturbed: 0
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    """Install the package of docs/plugins.md, and one with a fault, a driver and an exporter."""
    page = (ROOT / "docs/plugins.md").read_text()
    source, metadata = (re.search(rf"```{kind}\n(.+?)```", page, re.S)[1] for kind in ("python", "toml"))
    assert (source + metadata).count("\n") < 30
    [(name, target)] = tomllib.loads(metadata)["project"]["entry-points"]["seatrial.predicates"].items()
    module, attribute = target.split(":")
    install(tmp_path / "site", module, source, predicates={name: attribute})
    groups = {"faults": {"deafen": "Deafen"}, "drivers": {"bench": "BENCH"}, "exporters": {"names": "names"}}
    install(tmp_path / "site", "others", OTHERS, **groups)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"), prepend=os.pathsep)
    for file, text in {"checks.py": PREDICATES, "custom.yaml": SCENARIO, "gate.yaml": GATE}.items():
        (tmp_path / file).write_text(text)
    return tmp_path


def results(done):
    return {e["name"]: e["verdict"] for e in done.verdict["expectations"] if e["phase"] == "always"}


def test_run_judge_and_explain_commands_load_plugins(project):
    options = ["--out", str(project / "runs"), "--export", f"names:{project}/events", "--json", "--verbose"]
    ran = seatrial("run", str(project / "custom.yaml"), "--allow-exec", *options, within_s=300)
    assert ran.code == 1, ran
    assert results(ran) == {"package": "violated", "file": "violated"}
    assert "file is at risk: n" in ran.err
    assert [p["name"] for p in ran.verdict["plugins"]] == ["bench", "deafen", "enough_peers", "checks.py"]
    assert "verdict" in (project / "events").read_text()
    run = project / "runs" / ran.verdict["run"]
    log = (run / "logs/diagnostic.log").read_text()
    assert "agent request 'observe' took" in log
    assert "expectation 'file' at this sample: violated" in log

    (project / "checks.py").unlink()
    assert seatrial("judge", str(run), "--json", "--allow-exec").verdict == ran.verdict
    assert results(seatrial("judge", str(run), "--json")) == {"package": "violated", "file": "unknown"}
    explained = seatrial("explain", "enough_peers").out
    assert "predicate from peer_checks 1.0" in explained
    assert "Minimum number of peers." in explained


def test_a_gate_can_forbid_violations_of_custom_predicates(project):
    options = ["--out", str(project / "runs"), "--allow-exec", "--json"]
    done = seatrial("gate", str(project / "gate.yaml"), *options, within_s=300)
    assert done.code == 1, done
    reasons = " ".join(json.loads(done.out)["reasons"])
    assert "enough_peers" in reasons
    assert "below" in reasons
