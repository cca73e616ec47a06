"""Read-only ``seatrial doctor`` checks of a cluster, using the same requests as a run."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping
from importlib.util import find_spec
from typing import Any

from runner.networks.base import NetworkError
from runner.networks.capability import Capability
from runner.networks.kubernetes import rbac
from runner.networks.kubernetes.agent_pods import agent_namespace
from runner.networks.kubernetes.api_client import Cluster
from runner.networks.kubernetes.kubeconfig import current_context


def installed() -> Capability:
    """Check that the ``kubernetes`` package is installed, without contacting a cluster."""
    if find_spec("kubernetes") is None:
        remedy = "only 'driver: kubernetes' needs it: pip install kubernetes"
        return Capability(
            "kubernetes",
            ok=False,
            needed=False,
            detail="the Python package 'kubernetes' is not installed",
            remedy=remedy,
        )
    return Capability(
        "kubernetes",
        ok=True,
        needed=False,
        detail="client installed; run 'seatrial doctor --driver kubernetes' to check the cluster",
    )


def examine(place: Mapping[str, Any]) -> Iterator[Capability]:
    """Check that the cluster responds and grants the permissions that a run needs.

    ``place`` holds the network's driver settings. If it is empty, ``kubectl``'s current context is checked.
    """
    namespace, mechanism = str(place.get("namespace", "")), place.get("mechanism")
    deploys = bool(place) and not namespace  # only a network with 'deploy' may omit the namespace
    try:
        cluster = Cluster(str(place.get("context", "")) if place else current_context())
        version, _ = cluster.about()
        denied = list(rbac.missing(cluster, namespace, agent_namespace(place), mechanism))
        denied_for_helm: list[str] = []
        if deploys:
            denied += rbac.missing_to_deploy(cluster, agent_namespace(place), mechanism)
            denied_for_helm += rbac.missing_for_helm(cluster, agent_namespace(place))
    except NetworkError as error:
        yield Capability("cluster", ok=False, needed=True, detail=str(error))
        return
    yield Capability(
        "cluster", ok=True, needed=True, detail=f"context '{cluster.context}' responds, Kubernetes {version}"
    )
    plan = rbac.plan_command(agent_namespace(place), "" if deploys else namespace or "NAME", mechanism)
    apply = shlex.join(["kubectl", "--context", cluster.context, "apply", "-f", "-"])
    remedy = f"ask the cluster administrator to run: {plan} | {apply}"
    yield Capability(
        "rights",
        ok=not denied,
        needed=True,
        detail="; ".join(denied) or "all required RBAC permissions are granted",
        remedy=remedy,
    )
    if deploys:
        detail = "; ".join(denied_for_helm[:3]) or "the RBAC permissions for 'deploy.helm' are granted"
        yield Capability(
            "Helm permissions", ok=not denied_for_helm, needed=False, detail=detail, remedy=remedy
        )
