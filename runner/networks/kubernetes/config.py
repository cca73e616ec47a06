"""Scenario syntax for ``driver: kubernetes``: its settings and pod groups."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Annotated, Any, ClassVar, Literal

from pydantic import AfterValidator, Field

from faults.conditions.condition import OnLinks
from faults.fields import Values, problem
from runner.networks.config import Agent, DiscoveredGroup, DriverKeys, GroupProblem, Text
from runner.networks.description import SYSTEM_NAMESPACE_PREFIX, Network

WORKLOADS = ("statefulset", "deployment", "daemonset")


def _reject_system_namespace(namespace: str) -> str:
    if namespace.startswith(SYSTEM_NAMESPACE_PREFIX):
        raise problem(
            "namespace",
            "'{v}' is a Kubernetes system namespace: faults are never injected there",
            v=namespace,
        )
    return namespace


class PodFind(Values):
    """The selector of a pod group. A pod must match all fields that are set."""

    labels: Annotated[dict[str, Text], Field(min_length=1)] | None = None
    """Labels that a pod must all have."""
    statefulset: Text | None = None
    """Name of the StatefulSet that owns the pods."""
    deployment: Text | None = None
    """Name of the Deployment that owns the pods."""
    daemonset: Text | None = None
    """Name of the DaemonSet that owns the pods."""
    pod: Text | None = None
    """Pod name. A trailing ``*`` matches a prefix: ``chain-*``."""
    container: Text | None = None
    """Container that is the node, in a pod with several containers. Faults then spare the others. Without it,
    faults apply to the whole pod, and the node is the one container that is named by the annotation
    ``kubectl.kubernetes.io/default-container``; else that has an image from the repository of one of the
    group's ``versions``; else that has the workload's name or its ending (``geth`` in ``testnet-geth``); else
    that is named by the label ``app`` or ``app.kubernetes.io/name``. Init containers and native sidecars
    never qualify."""


class Pods(DiscoveredGroup):
    """A group of existing pods (``driver: kubernetes``), discovered before the run is planned.

    Example: ``{group: miners, find: {labels: {app: miner}}, stake: {annotation: example.org/stake}}``. If a
    pod lacks the label for ``zone`` or ``stake``, the label of its host is used, such as
    ``topology.kubernetes.io/zone``.

    A Deployment's nodes are named ``NAME-1``, ``NAME-2``, … in order of age, and a DaemonSet's likewise in
    order of host name. Other pods keep their names, and a replacement pod inherits the node's name. Container
    output is the node's log, also after restarts. A ``hostNetwork`` pod must declare ``ports``, and
    partitions block only those; each host may have one such node.
    """

    one, example, starred = "pod", "{statefulset: validator}", "pod"
    refused: ClassVar[Mapping[str, str]] = {
        "data": "disk faults are not supported for pods",
        "log": "container logs are read automatically",
    }

    find: PodFind
    """Selector for the pods: by ``labels``, ``statefulset``, ``deployment``, ``daemonset`` or ``pod``."""

    def wrong(self, network: Mapping[str, Any]) -> Iterator[GroupProblem]:
        """Yield the group's problems: no pod selector, several workloads, or a log readiness check."""
        find_keys = self.ways()  # the keys of ``find`` that are set
        has_pod_selector = any(key != "container" for key in find_keys)
        if not has_pod_selector:
            selectors = [key for key in PodFind.model_fields if key != "container"]
            yield GroupProblem(f"'find' needs at least one of {', '.join(selectors)}", ("find",))
        workloads = [key for key in find_keys if key in WORKLOADS]
        for extra in workloads[1:]:
            text = (
                f"'find' cannot have both '{workloads[0]}' and '{extra}': a pod belongs to only one workload"
            )
            yield GroupProblem(text, ("find", extra))
        if self.ready is not None and self.ready.log is not None:
            yield GroupProblem(
                "'ready.log' is not supported for pods: use 'port' or 'http'", ("ready", "log")
            )


class KubernetesSettings(DriverKeys):
    """``driver: kubernetes`` attaches to existing pods (see 'pods')."""

    required_keys: ClassVar[Mapping[str, str]] = {
        "namespace": "the namespace of its pods, such as namespace: testnet"
    }
    groups = Pods
    where = "in this cluster"
    stays_down = "{who} cannot be restarted: that requires restartPolicy Always; use 'isolate' or 'pause'"

    context: Text | None = None
    """Kubeconfig context of the target cluster. Required, except in a pod without a kubeconfig. Contexts that
    use impersonation (``as:``) are rejected."""
    namespace: Annotated[Text, AfterValidator(_reject_system_namespace)] | None = None
    """Namespace of the pods; required. It must have the annotation ``seatrial.dev/allow=true``."""
    agent: Agent | None = None
    """Image and namespace of the agent pods."""
    mechanism: Literal["chaos-mesh"] | None = None
    """``chaos-mesh`` delegates partitions and link faults to the cluster's Chaos Mesh installation."""
    restart: Literal["container", "pod"] | None = None
    """Scope of the 'restart' fault: the ``container`` processes (default) or the whole ``pod``."""

    @classmethod
    def unsupported_conditions(cls, network: Network, condition: OnLinks) -> Iterable[str]:
        """Describe unsupported parts of a link condition, if the network uses Chaos Mesh."""
        from runner.networks.kubernetes.chaos_mesh_specs import unsupported_parts

        return unsupported_parts(network, condition)
