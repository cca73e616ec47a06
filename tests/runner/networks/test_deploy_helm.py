"""Rendering and pinning of charts with the real Helm client; tests/cluster covers installation."""

import json
import os
import sys
from types import SimpleNamespace

import pytest
import yaml

from runner.campaigns.errors import SetupError
from runner.campaigns.gate.chart_pins import FILE, ChartPins
from runner.campaigns.gate.gate_file import read_gate, scenario_of
from runner.networks import drivers, program_lookup
from runner.networks.base import Missing, nothing
from runner.networks.deploy.backend import backend_of
from runner.networks.deploy.kubernetes import helm, objects
from runner.networks.deploy.kubernetes.namespace import Namespace
from runner.networks.deploy.tool_errors import ToolErrors
from runner.networks.deploy.tools import ToolResult
from runner.scenario import load
from tests.builders import chart_repository
from tests.networks.conftest import needs

pytestmark = [pytest.mark.long, needs("helm")]
NODES = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: a}
spec: {template: {spec: {containers: [{name: c, image: i}]}}}
"""
CANARY = "Zq7vCanary4pX91kLm"


def hook(kind, event, **metadata):
    metadata = {"name": event.lower(), "annotations": {objects.HOOK: event}, **metadata}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata}


@pytest.fixture
def chart(tmp_path, monkeypatch):
    """A function that writes a chart, a scenario and a gate, and returns the scenario's file."""
    monkeypatch.setenv("PATH", program_lookup.path())
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "none"))
    (tmp_path / "chart/templates").mkdir(parents=True)
    (tmp_path / "chart/Chart.yaml").write_text("{apiVersion: v2, name: demo, version: 0.0.1}")
    (tmp_path / "gate.yaml").write_text("{seatrial: 1, gate: g, scenarios: [{file: trial.yaml, times: 2}]}")

    def write(text=NODES, **deploy):
        (tmp_path / "chart/templates/all.yaml").write_text(text)
        network = {"driver": "kubernetes", "deploy": {"helm": "./chart", **deploy}}
        scenario = {"seatrial": 2, "network": {**network, "nodes": {"find": {"statefulset": "a"}}}}
        scenario |= {"timeline": [{"at": "1s", "for": "1s", "pause": "nodes"}], "limits": {"hit": "100%"}}
        (tmp_path / "trial.yaml").write_text(yaml.safe_dump({**scenario, "expect": [{"always": "no_crash"}]}))
        return tmp_path / "trial.yaml"

    return write


def test_post_renderer_preserves_the_yaml_types_of_values(chart, tmp_path, monkeypatch):
    (tmp_path / "my python").symlink_to(os.path.realpath(sys.executable))
    monkeypatch.setattr(sys, "executable", str(tmp_path / "my python"))
    fields = "{mode: 0o755, size: 1e+06, day: 2024-01-01, flag: 'y', text: '1e+06', name: 'é 😀', 80: x}"
    chart(f"{yaml.safe_dump(hook('ConfigMap', 'pre-install'))}data: {fields}\n---\n{NODES}")
    seen = []

    def edit(text):
        seen.extend(objects.parse(text, ""))
        return objects.as_yaml(seen)

    helm.Helm(60).run_with_post_renderer(
        "template", [str(tmp_path / "chart")], edit, tmp_path / ("long" * 30), meanwhile=nothing
    )
    assert [one["kind"] for one in seen] == ["ConfigMap", "StatefulSet"]
    text = objects.as_yaml([objects.with_namespace(seen[0], "old", "new")])
    assert all(form in text for form in (": 0o755", ": 1e+06", '"2024-01-01"', '"y"', '"1e+06"'))
    assert objects.parse(text, "") == seen[:1]


@pytest.mark.parametrize(
    ("extra", "installed"),
    [
        (hook("ClusterRole", "test"), ["pre-delete"]),
        (hook("ConfigMap", "Post-Install"), ["post-install", "pre-delete"]),
        (hook("ClusterRole", "post-delete"), []),
        (hook("ConfigMap", "post-delete", namespace="prod"), []),
        (hook("ClusterRole", "Pre-Install"), None),
        (hook("ConfigMap", "post-install", namespace="prod"), None),
    ],
)
def test_chart_hooks_for_resources_outside_the_trial_namespace_are_never_passed_to_helm(
    chart, tmp_path, extra, installed
):
    backend = backend_of(load(chart()).scenario.network, name="trial", folder=str(tmp_path))
    backend._report = print
    rendered, resources = [extra, hook("ConfigMap", "pre-delete")], {("v1", "ConfigMap"): True}
    if installed is None:
        with pytest.raises(Missing):
            backend._release_objects(rendered, resources)
    else:
        assert [one["metadata"]["name"] for one in backend._release_objects(rendered, resources)] == installed


def test_helm_error_redacts_chart_values(chart, tmp_path):
    (tmp_path / "values.yaml").write_text(f"key: {CANARY}")
    file = chart('{{ fail (print "bad key " .Values.key) }}', values="values.yaml")
    assert "bad key ***" in str(load(file, survey=drivers.survey).problems)


def test_helm_log_omits_release_notes_and_redacts_secrets(tmp_path):
    errors, encoded = ToolErrors(), "WnE3dkNhbmFyeTRwWDkxa0xt"
    errors.hide_secrets([{"kind": "Secret", "data": {"a": encoded, "b": "not base64", "c": 1}}])
    errors.checked("helm", ToolResult(0, "NOTES", f"{CANARY} {encoded}"), tmp_path / "log")
    assert (tmp_path / "log").read_text() == "*** ***"


def test_secret_is_redacted_everywhere_except_inside_an_image_name():
    errors = ToolErrors()
    errors.hide({"password": "postgres"})
    errors.hide_secrets([{"kind": "Pod", "spec": {"containers": [{"name": "db", "image": "postgres:17"}]}}])
    assert errors.masked("postgres:17: bad password postgres") == "postgres:17: bad password ***"


def test_release_is_not_uninstalled_from_a_namespace_that_seatrial_did_not_create():
    cluster = SimpleNamespace(
        find=lambda *_: {"metadata": {}}, list=lambda *_: pytest.fail("it was searched")
    )
    assert helm.uninstall(Namespace(cluster, "prod", 1), "seatrial", 1) == ""


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("requested", "pinned"), [({}, "2.0.0"), ({"chart_version": "^1.0"}, "1.10.0")])
def test_a_resumed_gate_keeps_its_chart_version(chart, tmp_path, monkeypatch, requested, pinned):
    def versions(pins):
        read = read_gate(tmp_path / "gate.yaml", survey=pins.survey)
        assert read.gate, read.problems
        gate = pins.apply(read.gate, tmp_path, read.scenarios)
        return [scenario_of(series).network.deploy.chart_version for series in gate.series]

    with chart_repository.serving(tmp_path / "repository", monkeypatch) as publish:
        chart(helm="test/demo", **requested)
        for version in ("1.10.0", "2.0.0"):
            publish(tmp_path / "chart", version)
        assert versions(ChartPins()) == [pinned]
        chart("{{ fail `broken` }}", helm="test/demo", **requested)
        for version in ("1.11.0", "3.0.0"):
            publish(tmp_path / "chart", version)
        assert versions(ChartPins(tmp_path)) == [pinned]
    assert [row["version"] for row in json.loads((tmp_path / FILE).read_text())] == [pinned]


def test_corrupt_chart_pin_file_raises_a_setup_error(tmp_path):
    (tmp_path / FILE).write_text("[1]")
    with pytest.raises(SetupError):
        ChartPins(tmp_path)
