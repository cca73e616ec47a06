"""The Kubernetes driver's preflight checks on a real cluster, and their errors."""

from __future__ import annotations

import hashlib
import os
import threading
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from runner.devnet.image import NAME as IMAGE
from runner.networks.base import Held, Missing, NetworkError
from runner.networks.description import Group, Network
from runner.networks.kubernetes import api_client as api
from runner.networks.kubernetes.discovery import ALLOW, discover
from runner.networks.kubernetes.exec_stream import ExecStream
from runner.networks.kubernetes.namespace_lock import NamespaceLock

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.timeout(400)]

PODS = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: v}}
spec:
  serviceName: v
  replicas: 2
  podManagementPolicy: Parallel
  selector: {{matchLabels: {{app: v}}}}
  template:
    metadata: {{labels: {{app: v}}, annotations: {{stake: "3"}}}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{{name: v, image: "{image}", command: [python3, -m, http.server, "7000"]}}]
---
apiVersion: v1
kind: Pod
metadata: {{name: stuck, labels: {{app: stuck}}}}
spec:
  nodeSelector: {{no: such}}
  containers: [{{name: v, image: "{image}"}}]
"""


@pytest.fixture(scope="module")
def prepared_cluster(running_cluster: Cluster) -> Iterator[tuple[api.Cluster, str]]:
    """A cluster as a run sees it, and a namespace that allows trials: two pods, and one that never runs."""
    with pytest.MonkeyPatch.context() as patch, running_cluster.namespace("asking", {ALLOW: "true"}) as name:
        patch.setenv("KUBECONFIG", str(running_cluster.kubeconfig))
        running_cluster.apply(PODS.format(image=IMAGE), name)
        running_cluster.ready(name, 2, "app=v")
        yield api.Cluster(running_cluster.context), name


def network(namespace: str, find: dict[str, object], **fields) -> Network:
    return Network("kubernetes", (Group("nodes", (), find=find, **fields),), place={"namespace": namespace})


@pytest.mark.full
def test_discovery_reads_zone_stake_and_host_in_three_api_requests(prepared_cluster):
    cluster, namespace = prepared_cluster
    requests_before = cluster.requests
    marks = {"zone_from": {"label": "kubernetes.io/hostname"}, "stake_from": {"annotation": "stake"}}
    found = discover(cluster, network(namespace, {"statefulset": "v"}, **marks))
    nodes = found.groups["nodes"]
    assert [(n.name, n.stake, n.zone) for n in nodes] == [
        ("v-0", 3.0, nodes[0].host),
        ("v-1", 3.0, nodes[1].host),
    ]
    assert cluster.requests - requests_before == 3, "one for the namespace, one list of pods, one of hosts"


@pytest.mark.parametrize(
    ("where", "find", "message"),
    [
        ("", {"statefulset": "w"}, "no pod matches statefulset 'w' .*; available: StatefulSet v, stuck"),
        ("", {"labels": {"app": "w"}}, "no pod matches label app=w"),
        ("", {"pod": "*"}, r"not running: stuck \(Pending\)"),
        ("kube-system", {"pod": "*"}, "system namespace"),
        ("default", {"pod": "*"}, f"kubectl --context .* annotate namespace default {ALLOW}=true"),
        ("nowhere", {"pod": "*"}, "no namespace 'nowhere'"),
    ],
)
def test_discovery_rejects_forbidden_missing_or_unusable_targets(prepared_cluster, where, find, message):
    cluster, namespace = prepared_cluster
    with pytest.raises(NetworkError, match=message) as refused:
        discover(cluster, network(where or namespace, find))
    assert isinstance(refused.value, Missing) == message.startswith("no pod matches")


def test_unknown_context_error_lists_the_available_contexts(prepared_cluster):
    for wrong in ("", "elsewhere"):
        with pytest.raises(
            NetworkError, match=rf"context.*kubeconfig defines .*{prepared_cluster[0].context}"
        ):
            api.Cluster(wrong)


def test_namespace_lock_is_exclusive_until_its_lease_expires(prepared_cluster):
    cluster, namespace = prepared_cluster
    first = NamespaceLock(cluster, namespace, run="one", owner="ann", lease_s=3)
    time.sleep(4)  # renewed meanwhile
    with pytest.raises(Held, match=r"locked by run one; .*started by ann at 20"):
        NamespaceLock(cluster, namespace, run="two", owner="bob", lease_s=3)
    first._done.set()  # as if it had died
    until = time.monotonic() + 60
    while True:
        try:
            second = NamespaceLock(cluster, namespace, run="two", owner="bob", lease_s=30)
            break
        except Held:
            assert time.monotonic() < until
            time.sleep(0.3)
    first.release()  # it has nothing to give back any more
    with pytest.raises(Held, match=r"locked by run two; .*started by bob"):
        NamespaceLock(cluster, namespace, run="three", owner="ann", lease_s=3)
    second.release()
    assert not cluster.list(api.LEASES, namespace)[0]


def test_exec_stream_carries_binary_data_both_ways_and_ends_with_its_command(prepared_cluster):
    cluster, namespace = prepared_cluster
    copy = "import shutil,sys; shutil.copyfileobj(sys.stdin.buffer, sys.stdout.buffer); sys.exit('done')"
    stream = ExecStream(cluster.execute(namespace, "v-0", ["python3", "-c", copy]))
    data = os.urandom(1 << 20) * 8

    def write() -> None:
        with open(stream.write_fd, "wb") as file:
            file.write(data)

    writer = threading.Thread(target=write)
    writer.start()
    with open(stream.read_fd, "rb") as file:
        assert hashlib.sha256(file.read()).digest() == hashlib.sha256(data).digest()
    writer.join()
    assert stream.wait(10)
    assert stream.stderr_tail == b"done\n"
    assert stream.status["reason"] == "NonZeroExitCode"


def test_aborted_exec_stream_gives_eof_and_terminates(prepared_cluster):
    cluster, namespace = prepared_cluster
    stream = ExecStream(cluster.execute(namespace, "v-0", ["python3", "-c", "input()"]))
    stream.end()
    stream.end()
    assert os.read(stream.read_fd, 10) == b""
    assert stream.wait(10)
    os.close(stream.read_fd)
    os.close(stream.write_fd)
