"""The client through which tests operate a cluster."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

import yaml
from kubernetes import client, config, utils

from runner.tls_context import client_context

WITHIN_S = 120.0


@dataclass(frozen=True)
class Cluster:
    """A cluster for tests. If it is Seatrial's ``own``, tests may also power off or disconnect its hosts."""

    kubeconfig: Path
    own: bool

    @cached_property
    def api(self) -> client.ApiClient:
        """Return the official API client."""
        api = config.new_client_from_config(str(self.kubeconfig))
        trusted = client_context(api.configuration.ssl_ca_cert)
        api.rest_client.pool_manager.connection_pool_kw["ssl_context"] = trusted
        return api

    @property
    def context(self) -> str:
        """Return the cluster's kubeconfig context."""
        return str(config.list_kube_config_contexts(str(self.kubeconfig))[1]["name"])

    @contextlib.contextmanager
    def namespace(self, name: str, annotations: Mapping[str, str] | None = None) -> Iterator[str]:
        """Create a temporary namespace whose name starts with ``name``."""
        core = client.CoreV1Api(self.api)
        about = {"generateName": f"{name}-", "annotations": dict(annotations or {})}
        made = core.create_namespace({"metadata": about}).metadata.name
        try:
            yield made
        finally:
            core.delete_namespace(made)

    def apply(self, manifests: str, namespace: str) -> None:
        """Apply YAML manifests."""
        utils.create_from_yaml(
            self.api, yaml_objects=yaml.safe_load_all(manifests), namespace=namespace, apply=True
        )

    def delete(self, namespace: str, pod: str) -> None:
        """Delete a pod; its controller replaces it."""
        client.CoreV1Api(self.api).delete_namespaced_pod(pod, namespace, grace_period_seconds=0)

    def pods(self, namespace: str, labels: str = "") -> list[client.V1Pod]:
        """The pods that are not about to go."""
        found = client.CoreV1Api(self.api).list_namespaced_pod(namespace, label_selector=labels).items
        return [pod for pod in found if pod.metadata.deletion_timestamp is None]

    def ready(
        self, namespace: str, count: int, labels: str = "", within_s: float = WITHIN_S
    ) -> list[client.V1Pod]:
        """Wait for this many ready pods and return them. Raises AssertionError with their status."""
        end = time.monotonic() + within_s
        while True:
            pods = self.pods(namespace, labels)
            if len(pods) == count and all(map(_is_ready, pods)):
                return pods
            assert time.monotonic() < end, {p.metadata.name: p.status.to_str() for p in pods}
            time.sleep(0.1)


def _is_ready(pod: client.V1Pod) -> bool:
    return any(one.type == "Ready" and one.status == "True" for one in pod.status.conditions or ())
