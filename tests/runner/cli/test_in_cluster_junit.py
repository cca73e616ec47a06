"""``run --in-cluster --junit`` reports the downloaded trial."""

import json
from types import SimpleNamespace
from xml.etree import ElementTree

from runner.cli.shared import cluster_trial
from tests.runner.cli.conftest import verdict_of


def test_in_cluster_trial_writes_the_junit_report(call, folder, monkeypatch):
    job = SimpleNamespace(name="run-1", namespace="seatrial", wait=lambda: None, run_command=lambda _: b"")
    directory = folder / "runs/r"
    directory.mkdir(parents=True)
    (directory / "verdict.json").write_text(json.dumps(verdict_of("violated", 1)))
    monkeypatch.setattr(cluster_trial, "submit", lambda *_, **__: (job, "context"))
    monkeypatch.setattr(cluster_trial, "stream_events", lambda _: ())
    monkeypatch.setattr(cluster_trial, "unpack", lambda *_: (1, "", directory))
    done = call("run", "good.yaml", "--in-cluster", "--json", "--junit", "report.xml", catch_exceptions=False)
    assert done.exit_code == 1
    assert ElementTree.parse(folder / "report.xml").find(".//failure") is not None
