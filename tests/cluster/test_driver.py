"""The Kubernetes driver on real pods: minimal RBAC permissions, replaced pods and clean-up after crashes.

tests/conformance covers the contract common to all drivers.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import yaml

from runner.networks.base import NetworkError
from runner.networks.kubernetes import agent_pods, rbac
from runner.networks.kubernetes import api_client as api
from tests.conformance.driver_session import Session
from tests.conformance.kubernetes_bench import KubernetesBench

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.timeout(600)]
WITHIN_S = 120.0
ROOT = Path(__file__).resolve().parents[2]

KILLED = """
import sys, time
from pathlib import Path
from tests.conformance.kubernetes_bench import KubernetesBench, Pods
from tests.conformance.driver_session import Session
bench = KubernetesBench(Pods(None, *sys.argv[2:]))
session = Session(bench, Path(sys.argv[1]), lease_s=5)
session.start()
session.change(session.healthy.with_cut(bench.names[:2], bench.names[2:]))
print("cut", flush=True)
while True:
    session.pump()
"""


@pytest.fixture
def bench() -> Iterator[KubernetesBench]:
    instance = KubernetesBench()
    yield instance
    instance.close()


def until(true: Callable[[], object], what: str) -> None:
    end = time.monotonic() + WITHIN_S
    while not true():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.2)


def seatrial_objects(bench: KubernetesBench) -> list[str]:
    """List Seatrial's objects in the cluster."""
    pods = bench.pods
    client = api.Cluster(pods.context)
    found = [*client.list(api.JOBS, pods.agents)[0], *client.list(api.PODS, pods.agents)[0]]
    return [item["metadata"]["name"] for item in (*found, *client.list(api.LEASES, pods.namespace)[0])]


def service_account_kubeconfig(bench: KubernetesBench, folder: Path, name: str) -> str:
    """A kubeconfig with which one is a service account of the agents' namespace."""
    from kubernetes import client

    core = client.CoreV1Api(bench.pods.cluster.api)
    token = core.create_namespaced_service_account_token(name, bench.pods.agents, {"spec": {}}).status.token
    config = yaml.safe_load(bench.pods.cluster.kubeconfig.read_text())
    for user in config["users"]:
        user["user"] = {"token": token}
    (folder / name).write_text(yaml.safe_dump(config))
    return str(folder / name)


def test_printed_rbac_rules_are_required_and_sufficient_for_a_run(bench, tmp_path, monkeypatch):
    pods = bench.pods
    given = list(yaml.safe_load_all(rbac.as_yaml([pods.namespace], pods.agents)))
    for one in (o for o in given if "namespace" in o["metadata"]):
        pods.cluster.apply(yaml.safe_dump(one), one["metadata"]["namespace"])

    monkeypatch.setenv("KUBECONFIG", service_account_kubeconfig(bench, tmp_path, "default"))
    with pytest.raises(NetworkError, match=r"no permission to get namespaces in namespace .*plan-rights"):
        Session(bench, tmp_path / "refused")
    monkeypatch.undo()
    assert seatrial_objects(bench) == []

    monkeypatch.setenv("KUBECONFIG", service_account_kubeconfig(bench, tmp_path, rbac.ACCOUNT))
    session = Session(bench, tmp_path / "run", lease_s=30)
    try:
        session.start()
        one = bench.names[0]
        session.change(session.healthy.with_cut([one], bench.names[1:]))
        assert {b for a, b in bench.reach() if a == one} == set()

        old = pods.uids()[one]
        pods.cluster.delete(pods.namespace, one)
        until(lambda: pods.uids().get(one, old) != old and pods.addresses().get(one), f"{one} is replaced")
        location = session.event(
            "place", within_s=WITHIN_S, node=one, why="it is in another network namespace"
        )
        session.until(lambda: pods.addresses()[one] in location["addresses"], "it is the new one", WITHIN_S)
        session.until(lambda: not {b for a, b in bench.reach() if a == one}, "it is cut again", WITHIN_S)

        session.change(session.healthy)
        all_pairs = {(a, b) for a in bench.names for b in bench.names if a != b}
        session.until(lambda: bench.reach() == all_pairs, "all is healed", WITHIN_S)
    finally:
        left = session.close()
    assert left == []
    monkeypatch.undo()
    until(lambda: not seatrial_objects(bench), "nothing of ours is in the cluster")


@pytest.mark.full
def test_agent_pod_starts_on_a_host_without_spare_cpu(bench, tmp_path, monkeypatch):
    monkeypatch.setattr(agent_pods, "CPU_REQUEST", "1000")  # cores
    session = Session(bench, tmp_path, lease_s=30)
    hosts = set(session.driver.link.capabilities)
    assert (session.close(), hosts) == ([], {n.host for n in session.driver.nodes})


@pytest.mark.full
def test_cluster_is_restored_after_the_runner_is_killed(bench, tmp_path):
    before = bench.footprint()
    pods = bench.pods
    argv = [sys.executable, "-c", KILLED, str(tmp_path), pods.context, pods.namespace, pods.agents]
    with subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.PIPE, text=True) as runner:
        assert runner.stdout is not None
        assert runner.stdout.readline() == "cut\n"
        assert bench.footprint() != before
        os.kill(runner.pid, signal.SIGKILL)
    until(lambda: bench.footprint() == before, "all is healed")
    until(lambda: seatrial_objects(bench) in ([], ["seatrial"]), "the agents are gone")
