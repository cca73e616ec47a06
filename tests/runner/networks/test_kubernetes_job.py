"""The runner's Job: its pod template, and the choice among its pods."""

import pytest

from runner.networks.kubernetes import pod_template
from runner.networks.kubernetes.job import INDEX, JobEnded, PodOptions, RunnerJob

TEMPLATE = """
kind: Pod
metadata: {name: ignored, labels: {team: chain}}
spec:
  tolerations: [{operator: Exists}]
  containers: [{name: any, resources: {limits: {cpu: 100m}}, env: [{name: OWN, value: x}]}]
"""


class Api:
    def __init__(self, *pods):
        self.pods, self.job = list(pods), None

    def create(self, kind, body, namespace, strict):
        self.job = body
        return {"metadata": {"name": "run-1"}}

    def list(self, kind, namespace, labels):
        assert INDEX not in labels, "clusters before 1.28 have no such label"
        return self.pods, ""


def pod(name, index, status=None, **metadata):
    metadata |= {"name": name, "annotations": {INDEX: str(index)}}
    return {"metadata": metadata, "status": status or {"phase": "Running"}}


def test_the_pod_template_is_merged_into_the_runner_job(tmp_path):
    (tmp_path / "pod.yaml").write_text(TEMPLATE)
    api, options = Api(), PodOptions(pod_template.read(tmp_path / "pod.yaml"))
    RunnerJob.send(
        api, "ns", image="i", service_account="a", argv=["x"], environment={"A": "b"}, options=options
    )
    template = api.job["spec"]["template"]
    (container,) = template["spec"]["containers"]
    assert template["metadata"] == {"labels": {"team": "chain", "app.kubernetes.io/name": "seatrial-run"}}
    assert template["spec"]["tolerations"] == [{"operator": "Exists"}]
    assert container["resources"] == {"limits": {"cpu": "100m"}}, "the default request would exceed it"
    assert (container["name"], [one["name"] for one in container["env"]]) == (
        "run",
        ["OWN", "A", "SEATRIAL_JOB"],
    )


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "not a pod template"),
        ("kind: Deployment", "not a pod template"),
        ("spec: [", "invalid YAML"),
        ("tolerations: []", "unknown key 'tolerations'"),
        ("spec:", "must be mappings"),
        ("spec: {containers: [{}, {}]}", "must list one container"),
        ("spec: {containers: [{image: x}]}", "pass --image"),
    ],
)
def test_invalid_pod_template_is_rejected_with_a_specific_error(text, message, tmp_path):
    (tmp_path / "pod.yaml").write_text(text)
    with pytest.raises(ValueError, match=message):
        pod_template.read(tmp_path / "pod.yaml")


def test_pod_selection_skips_terminating_pods_and_other_job_indexes():
    api = Api(pod("other", 0), pod("old", 1, deletionTimestamp="now"), pod("new", 1))
    job = RunnerJob(api, "ns", "run-1", 1)
    job.wait()
    assert job._pod == "new"


def test_start_timeout_reports_the_reason_from_the_scheduler():
    condition = {"type": "PodScheduled", "status": "False", "message": "Insufficient memory"}
    api = Api(pod("p", 0, {"phase": "Pending", "conditions": [condition]}))
    with pytest.raises(JobEnded, match=r"--pod-timeout.*Insufficient memory"):
        RunnerJob(api, "ns", "run-1", options=PodOptions(start_within_s=0)).wait()
