"""Removes a trial's namespace, or all namespaces of an in-cluster Job, as an undo record describes them."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from typing import Any

from runner.networks.base import NetworkError
from runner.networks.deploy.kubernetes import helm
from runner.networks.deploy.kubernetes.namespace import JOB_LABEL, Namespace
from runner.networks.kubernetes import job, kubeconfig
from runner.networks.kubernetes.api_client import NAMESPACES, PODS, Cluster, Json


def undo_record(cluster: Cluster, agents: str, within_s: float, *, is_job: bool = False) -> Json:
    """Return the data for ``remove``. It has the kubeconfig's path, but no credentials."""
    return {**cluster.origin, "server": cluster.server, "agents": agents, "within_s": within_s, "job": is_job}


def remove(name: str, record: Mapping[str, Any]) -> None:
    """Remove the trial namespace, or the in-cluster Job, called ``name``, as its undo ``record`` describes.

    A Helm release is uninstalled first. Raises NetworkError, also if the recorded context now selects another
    cluster.
    """
    if "workspace" in record:
        shutil.rmtree(record["workspace"], ignore_errors=True)
    with kubeconfig.preferring(record["kubeconfig"]):
        cluster = Cluster(record["context"])
    # In another cluster the namespace would be absent, and the removal would seem to succeed.
    if cluster.server != record["server"]:
        raise NetworkError(
            f"context '{cluster.context}' now points to {cluster.server}, not to {record['server']}"
        )
    if record["job"]:
        remove_job(cluster, record["agents"], name, record["within_s"])
        return
    namespace = Namespace(cluster, name, record["within_s"])
    if "release" in record:
        helm.uninstall(namespace, record["release"], min(record["within_s"], helm.UNINSTALL_WITHIN_S))
    namespace.remove(record["agents"])


def remove_job(cluster: Cluster, agents: str, name: str, within_s: float) -> None:
    """Delete a Job that runs trials in the cluster, and the trial namespaces that it left behind.

    The Job is called ``name`` and runs in the namespace ``agents``. The trial namespaces are removed even if
    its pods do not end within ``within_s``. Raises NetworkError.
    """

    def pending() -> str:
        """Return what is still being waited for, or an empty string once the Job's pods are gone."""
        pods, _ = cluster.list(PODS, agents, f"{job.LABEL}={name}")
        return f"Job {name} still has pods" if pods else ""

    job.RunnerJob(cluster, agents, name).delete()
    try:
        Namespace(cluster, agents, within_s).wait(pending)  # a running pod could create another namespace
    finally:
        namespaces, _ = cluster.list(NAMESPACES, labels=f"{JOB_LABEL}={name}")
        for namespace in namespaces:
            Namespace(cluster, namespace["metadata"]["name"], within_s).remove(agents)
