"""Read-only ``seatrial doctor`` checks of a cluster, using the same requests as a run."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from importlib.util import find_spec
from typing import Any

from runner.networks.base import NetworkError
from runner.networks.capability import Capability
from runner.networks.kubernetes import rbac
from runner.networks.kubernetes.agent_pods import agent_namespace
from runner.networks.kubernetes.api_client import Cluster
from runner.networks.kubernetes.kubeconfig import current_context

GRANT_COMMAND = "seatrial kube plan-rights {} | kubectl apply -f -"


def installed() -> Capability:
    """Check that the ``kubernetes`` package is installed, without contacting a cluster."""
    if find_spec("kubernetes") is None:
        remedy = "only 'driver: kubernetes' needs it: pip install kubernetes"
        return Capability(
            "kubernetes", False, False, "the Python package 'kubernetes' is not installed", remedy
        )
    return Capability(
        "kubernetes",
        True,
        False,
        "client installed; run 'seatrial doctor --driver kubernetes' to check the cluster",
    )


def examine(place: Mapping[str, Any]) -> Iterator[Capability]:
    """Check that the cluster responds and grants the permissions that these settings require."""
    namespace, mechanism = str(place.get("namespace", "")), place.get("mechanism")
    deploys = bool(place) and not namespace  # only a network with 'deploy' may omit it
    try:
        cluster = Cluster(str(place.get("context", "")) if place else current_context())
        version, _ = cluster.about()
        denied = list(rbac.missing(cluster, namespace, agent_namespace(place), mechanism))
        denied += rbac.missing_to_deploy(cluster, agent_namespace(place), mechanism) if deploys else []
        for_helm = list(rbac.missing_for_helm(cluster, agent_namespace(place))) if deploys else []
    except NetworkError as error:
        yield Capability("cluster", False, True, str(error))
        return
    yield Capability("cluster", True, True, f"context '{cluster.context}' responds, Kubernetes {version}")
    scope = "--deploy" if deploys else f"--namespace {namespace or 'NAME'}"
    remedy = "ask the cluster administrator to run: " + GRANT_COMMAND.format(
        f"{scope}{f' --mechanism {mechanism}' if mechanism else ''}"
    )
    yield Capability(
        "rights", not denied, True, "; ".join(denied) or "all required RBAC permissions are granted", remedy
    )
    if deploys:
        detail = "; ".join(for_helm[:3]) or "the RBAC permissions for 'deploy.helm' are granted"
        yield Capability("Helm permissions", not for_helm, False, detail, remedy)
