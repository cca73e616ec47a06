"""Secrets stay out of argument lists, pod specs and the reports of killed runs."""

import base64
import gzip
import json
from pathlib import Path
from unittest.mock import Mock

from runner.campaigns.cluster import trial_job
from runner.campaigns.model import Series
from runner.campaigns.trials.trial_processes import Processes
from runner.engine.observe.log_archive import LogArchive
from runner.networks.deploy import secret_values
from runner.networks.kubernetes.job import PodOptions, RunnerJob
from runner.redaction import REGISTRY, placeholders, redact_log, register
from runner.reports.html.log_reading import NodeLogs
from runner.scenario import load

SECRET = "q7Xz2wLm9Pk4Rt"


def test_a_trial_process_gets_secrets_through_its_environment():
    processes = Processes()
    processes.start_trial = Mock()
    series = Series("a", "a.yaml", params={"password": SECRET}, sets={"network.nodes.env.API_KEY": "sesame"})
    processes.begin(Mock(), series, out=Path("runs"), words=())
    argv = str(processes.start_trial.call_args)
    assert SECRET not in argv
    assert "sesame" not in argv
    assert set(placeholders.environment().values()) == {SECRET, "sesame"}


def test_a_pod_gets_secrets_through_the_exec_api(monkeypatch):
    network = {"driver": "kubernetes", "namespace": "a", "nodes": {"find": {"statefulset": "node"}}}
    data = {"seatrial": 2, "network": network, "chaostoolkit": {"secrets": {"db": {"pin": SECRET}}}}
    send = Mock()
    monkeypatch.setattr(RunnerJob, "send", send)
    monkeypatch.setattr("runner.networks.kubernetes.api_client.Cluster", Mock())
    trial_job.submit(load(data).scenario, (), image="seatrial", options=PodOptions())
    assert "SEATRIAL_TRIAL" not in send.call_args.kwargs["environment"]
    trial = json.loads(gzip.decompress(base64.b64decode(send.return_value.run_command.call_args.args[1])))
    assert list(trial["secrets"].values()) == [SECRET]
    assert SECRET not in trial["scenario"]


def test_a_report_quotes_no_log_that_was_left_unredacted(tmp_path):
    log = tmp_path / "n1.log"
    log.write_text(f"saw {register(SECRET)}\n")
    archive = LogArchive(tmp_path, lambda: 0.0)
    archive.watch("n1", log)
    assert list(NodeLogs(tmp_path).read("n1", 1000, ())) == []
    archive.close()
    assert [line for _, line in NodeLogs(tmp_path).read("n1", 1000, ())] == ["saw ***"]


def test_the_secret_variables_of_a_deployment_are_redacted():
    variables = {"DB_PASSWORD": SECRET, "ADMIN_PASS": "admin", "ROLE": "leader"}
    secret_values.register_compose({"services": {"db": {"environment": variables}}}, {})
    assert redact_log(f"{SECRET} admin leader") == "*** *** leader"
    assert REGISTRY.text(f"{SECRET} admin leader") == "*** admin leader"
