"""The built-in network on Kubernetes, as users get it: ``scenarios/kubernetes/devnet.yaml``."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

pytestmark = [pytest.mark.full, pytest.mark.cluster, pytest.mark.timeout(300)]
MANIFEST = Path(__file__).resolve().parents[2] / "scenarios" / "kubernetes" / "devnet.yaml"


@pytest.fixture
def network(cluster: Cluster) -> Iterator[str]:
    """The namespace of four nodes that are ready."""
    few = MANIFEST.read_text().replace("replicas: 9", "replicas: 4").replace("{0..8}", "{0..3}")
    with cluster.namespace("network") as namespace:
        cluster.apply(few, namespace)
        cluster.ready(namespace, 4)
        yield namespace


def status(cluster: Cluster, namespace: str, pod: str) -> dict[str, Any]:
    """Return a node's status; empty while it does not respond."""
    from kubernetes import client

    proxy_get = client.CoreV1Api(cluster.api).connect_get_namespaced_pod_proxy_with_path
    try:
        response = proxy_get(f"{pod}:7001", namespace, "status", _preload_content=False)
    except client.ApiException:
        return {}
    found: dict[str, Any] = json.loads(response.data)
    return found


def test_pods_finalize_and_a_replaced_pod_rejoins_at_its_new_address(cluster: Cluster, network: str) -> None:
    from kubernetes import client

    def together(above: int) -> int:
        """The lowest finalized height, once all four are one mesh and above a height."""
        end = time.monotonic() + 90
        while True:
            statuses = [status(cluster, network, f"validator-{n}") for n in range(4)]
            heights = [one["finalized"][0] for one in statuses if one and one["peers"] == 3]
            if len(heights) == 4 and min(heights) > above:
                return min(heights)
            assert time.monotonic() < end, statuses
            time.sleep(0.2)

    reached = together(2)
    (before,) = [p for p in cluster.ready(network, 4) if p.metadata.name == "validator-2"]
    client.CoreV1Api(cluster.api).delete_namespaced_pod("validator-2", network)
    while before.metadata.uid in [p.metadata.uid for p in cluster.ready(network, 4)]:
        time.sleep(0.2)
    (after,) = [p for p in cluster.ready(network, 4) if p.metadata.name == "validator-2"]
    assert after.status.pod_ip != before.status.pod_ip
    together(reached + 2)
