"""The RBAC permissions that a run needs: one list for both generating and checking them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from runner.networks.kubernetes import namespace_lock
from runner.networks.kubernetes.agent_pods import NAMESPACE
from runner.networks.kubernetes.api_client import (
    JOBS,
    LEASES,
    NAMESPACES,
    NODES,
    PODS,
    REVIEWS,
    Cluster,
    Kind,
)
from runner.networks.kubernetes.chaos_mesh import NETWORK_CHAOS

ACCOUNT = "seatrial"


@dataclass(frozen=True)
class Permission:
    """An RBAC rule and its purpose. ``name`` restricts the rule to one object."""

    kind: Kind
    verbs: tuple[str, ...]
    why: str
    name: str = ""


IN_NETWORK = (
    Permission(NAMESPACES, ("get",), "check that the namespace has opted in to fault injection"),
    Permission(PODS, ("list", "watch"), "discover the nodes and detect replaced pods"),
    Permission(PODS, ("delete",), "replace a killed pod without waiting for CrashLoopBackOff"),
    Permission(LEASES, ("create",), "lock the namespace, so that only one run uses it at a time"),
    Permission(
        LEASES, ("delete", "get", "update"), "renew and release the namespace lock", namespace_lock.NAME
    ),
)
"""Permissions in the network's namespace."""
FOR_AGENTS = (
    Permission(JOBS, ("create", "delete"), "deploy an agent to each host for the duration of a run"),
    Permission(PODS, ("list",), "check that the agent pods are running"),
    Permission(Kind("pods/exec"), ("create", "get"), "connect to the agents"),
)
"""Permissions in the agents' namespace."""
BY_MESH = (
    Permission(
        NETWORK_CHAOS, ("create", "delete", "list"), "inject partitions and link faults through Chaos Mesh"
    ),
)
"""Additional permissions in the network's namespace for Chaos Mesh."""
IN_CLUSTER = (Permission(NODES, ("list",), "read zones and stakes from host labels"),)
"""Cluster-wide permissions, needed only if zones or stakes come from host labels."""


def missing(cluster: Cluster, namespace: str, agents: str, mechanism: str | None = None) -> Iterator[str]:
    """Describe each permission that the user lacks. An empty ``namespace`` is skipped.

    Each verb gets its own SelfSubjectAccessReview, the only check that every cluster supports.
    """
    for where, rights in ((namespace, _in_network(mechanism)), (agents, FOR_AGENTS)):
        for right in rights if where else ():
            lacks = [verb for verb in right.verbs if not _allowed(cluster, verb, right, where)]
            if lacks:
                yield f"no permission to {' or '.join(lacks)} {right.kind.plural} in namespace '{where}'"


def _in_network(mechanism: str | None) -> tuple[Permission, ...]:
    return (*IN_NETWORK, *BY_MESH) if mechanism else IN_NETWORK


def _allowed(cluster: Cluster, verb: str, right: Permission, namespace: str) -> bool:
    plural, _, part = right.kind.plural.partition("/")
    asked = {"verb": verb, "group": right.kind.group, "resource": plural, "subresource": part}
    review = {"spec": {"resourceAttributes": {**asked, "namespace": namespace, "name": right.name}}}
    return bool(cluster.create(REVIEWS, review)["status"]["allowed"])


# -- manifests for the cluster administrator


def as_yaml(namespaces: Sequence[str], agents: str = NAMESPACE, mechanism: str | None = None) -> str:
    """Render ``manifests`` as YAML, with a comment giving each rule's purpose."""
    import yaml

    whys = {(r.kind.plural, *r.verbs): r.why for r in (*IN_NETWORK, *BY_MESH, *FOR_AGENTS, *IN_CLUSTER)}
    parts = []
    for made in manifests(namespaces, agents, mechanism):
        rules = made.pop("rules", None)
        text = yaml.safe_dump(made, sort_keys=False)
        if rules is not None:
            text += "rules:\n"
        for rule in rules or ():
            text += f"# {whys[rule['resources'][0], *rule['verbs']]}\n"
            text += yaml.safe_dump([rule], sort_keys=False, default_flow_style=None)
        parts.append(text)
    return "---\n".join(parts)


def manifests(
    namespaces: Sequence[str], agents: str = NAMESPACE, mechanism: str | None = None
) -> list[dict[str, Any]]:
    """Return the objects that the cluster administrator must create, in dependency order."""
    places: dict[str, tuple[Permission, ...]] = {agents: FOR_AGENTS}
    for namespace in dict.fromkeys(namespaces):  # may include the agents' namespace
        places[namespace] = (*places.get(namespace, ()), *_in_network(mechanism))
    out: list[dict[str, Any]] = [
        _object("v1", "Namespace", agents, labels={"pod-security.kubernetes.io/enforce": "privileged"}),
        _object("v1", "ServiceAccount", ACCOUNT, agents),
    ]
    for namespace, rights in places.items():
        out += _role_and_binding("Role", rights, agents, namespace)
    return out + _role_and_binding("ClusterRole", IN_CLUSTER, agents)


def _role_and_binding(
    kind: str, rights: Sequence[Permission], agents: str, namespace: str = ""
) -> list[dict[str, Any]]:
    """Return a role with these rules and its binding to the service account."""
    group = "rbac.authorization.k8s.io"
    rules = []
    for right in rights:
        rule = {"apiGroups": [right.kind.group], "resources": [right.kind.plural], "verbs": [*right.verbs]}
        rules.append({**rule, "resourceNames": [right.name]} if right.name else rule)
    role = _object(f"{group}/v1", kind, ACCOUNT, namespace)
    binding = _object(f"{group}/v1", f"{kind}Binding", ACCOUNT, namespace)
    whom = [{"kind": "ServiceAccount", "name": ACCOUNT, "namespace": agents}]
    given = {"apiGroup": group, "kind": kind, "name": ACCOUNT}
    return [{**role, "rules": rules}, {**binding, "roleRef": given, "subjects": whom}]


def _object(
    version: str, kind: str, name: str, namespace: str = "", labels: Mapping[str, str] | None = None
) -> dict[str, Any]:
    about = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {**about, **({"labels": labels} if labels else {})},
    }
