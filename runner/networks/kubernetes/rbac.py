"""The RBAC permissions that a run needs: one list for both generating and checking them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from runner.advised_commands import command
from runner.networks.base import NetworkError
from runner.networks.kubernetes import namespace_lock, trial_access
from runner.networks.kubernetes.agent_pods import NAMESPACE
from runner.networks.kubernetes.api_client import (
    CLAIMS,
    EVENTS,
    JOBS,
    LEASES,
    LOGS,
    NAMESPACES,
    NODES,
    PODS,
    REVIEWS,
    SECRETS,
    SERVICE_ACCOUNTS,
    Cluster,
    Kind,
)
from runner.networks.kubernetes.chaos_mesh import NETWORK_CHAOS

ACCOUNT = "seatrial"
_RBAC = trial_access.BINDINGS.group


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
_EVENTS = Permission(
    EVENTS, ("list",), "recognize restarts by liveness probes, and explain a failed deployment"
)
"""Optional in an existing network's namespace: without it, the cause of such a restart may be unknown."""
_HOOKS = Permission(Kind("pods/exec"), ("create", "get"), "run preStop hooks in graceful stops")
"""Optional in an existing network's namespace: without it, a stop that needs a hook is inconclusive."""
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
_DEPLOYED_KINDS = (
    Kind("configmaps"), SECRETS, SERVICE_ACCOUNTS, Kind("services"), CLAIMS, PODS, JOBS,
    Kind("statefulsets", "apps"), Kind("deployments", "apps"), Kind("daemonsets", "apps"),
    Kind("poddisruptionbudgets", "policy"), Kind("networkpolicies", "networking.k8s.io"),
)  # fmt: skip
_OWN_NAMESPACES = Permission(
    NAMESPACES, ("create", "delete", "list"), "create and remove each trial's namespace"
)
_OWN_JOBS = Permission(JOBS, ("list",), "remove the agents of a killed runner")
_EVERYWHERE = (
    _OWN_NAMESPACES,
    Permission(NAMESPACES, ("get",), "wait until a trial's namespace is gone"),
    Permission(PODS, ("watch",), "follow the deployment's pods until their namespace is gone"),
    Permission(JOBS, ("watch",), "follow the deployment's Jobs until their namespace is gone"),
)
"""Cluster-wide permissions for ``deploy``."""
_IN_TRIAL = (
    *(Permission(kind, ("create",), f"create the deployment's {kind.plural}") for kind in _DEPLOYED_KINDS),
    Permission(SERVICE_ACCOUNTS, ("get",), "wait until a new namespace accepts pods"),
    Permission(JOBS, ("get", "list"), "follow the deployment's Jobs"),
    Permission(PODS, ("get", "patch"), "start late nodes and upgrade nodes"),
    Permission(CLAIMS, ("delete", "get"), "wipe nodes"),
    Permission(Kind("pods/exec"), ("get", "create"), "run set-up steps"),
    Permission(LOGS, ("get",), "collect logs before teardown"),
    _EVENTS,
)
"""Permissions for ``deploy`` in a trial's namespace."""
TO_DEPLOY = (*_EVERYWHERE, *_IN_TRIAL)
_HELM_VERBS = ("create", "delete", "get", "list", "patch", "watch")
_CHART_KINDS = (
    *_DEPLOYED_KINDS, Kind("cronjobs", "batch"), Kind("horizontalpodautoscalers", "autoscaling"),
    Kind("ingresses", "networking.k8s.io"), Kind("roles", _RBAC), Kind("rolebindings", _RBAC),
)  # fmt: skip
_RELEASE_RECORDS = Permission(SECRETS, ("delete", "list", "update"), "store Helm's release record")
FOR_HELM = (
    _RELEASE_RECORDS,
    *(Permission(kind, _HELM_VERBS, f"let Helm manage the chart's {kind.plural}") for kind in _CHART_KINDS),
)
"""Additional permissions for ``deploy.helm`` in a trial's namespace. Helm watches hooks of every kind."""
TO_DEPLOY_FOR_AGENTS = (_OWN_JOBS, Permission(SECRETS, ("get",), "read the Secrets in 'deploy.copy_secrets'"))
"""Permissions for ``deploy`` in the agents' namespace."""
_FOR_DRY_RUNS = tuple(
    Permission(kind, ("get",), f"let a chart look up {kind.plural}")
    for kind in _CHART_KINDS
    if kind != SECRETS
)
"""Optional permissions in the agents' namespace, for planning a chart that needs ``lookup``."""


def missing(cluster: Cluster, namespace: str, agents: str, mechanism: str | None = None) -> Iterator[str]:
    """Describe each permission that the user lacks. An empty ``namespace`` is skipped.

    ``namespace`` is the network's namespace, and ``agents`` the agents'. Each verb gets its own
    SelfSubjectAccessReview, the only check that every cluster supports.
    """
    if namespace:
        yield from _missing_permissions(cluster, _network_permissions(mechanism), namespace)
    yield from _missing_permissions(cluster, FOR_AGENTS, agents)


def missing_to_deploy(cluster: Cluster, agents: str, mechanism: str | None = None) -> Iterator[str]:
    """Describe each additional permission that the user lacks for a network with ``deploy``.

    ``agents`` is the agents' namespace, and ``mechanism`` the network's setting for how link faults are
    applied. The permissions inside a trial's namespace are checked cluster-wide, because that namespace does
    not exist yet.
    """
    # A user who can bind the trial role gets these permissions in each trial's namespace.
    in_trial = () if _can_bind(cluster, agents) else (*_IN_TRIAL, *_network_permissions(mechanism))
    yield from _missing_permissions(cluster, (*_EVERYWHERE, *in_trial), namespace="")
    yield from _missing_permissions(cluster, TO_DEPLOY_FOR_AGENTS, agents)


def require_for_deployment(cluster: Cluster, agents: str) -> None:
    """Raise NetworkError unless the user can create a deployment's namespace, and remove it again.

    Removal also needs to list the Jobs in the agents' namespace, ``agents``.
    """
    denials = [
        *_missing_permissions(cluster, [_OWN_NAMESPACES], namespace=""),
        *_missing_permissions(cluster, [_OWN_JOBS], agents),
    ]
    if denials:
        raise denied(denials[0], agents)
    if not any(one["metadata"]["name"] == agents for one in cluster.list(NAMESPACES)[0]):
        raise denied(f"there is no namespace '{agents}' for the agents", agents)


def plan_command(agents: str, namespace: str = "", mechanism: str | None = None) -> str:
    """Return the command that prints a network's manifests; without ``namespace``, a deployed one's."""
    own = None if agents == "seatrial" else agents
    return command(
        "kube plan-rights", namespace=namespace, deploy=not namespace, agents=own, mechanism=mechanism
    )


def denied(problem: str, agents: str, namespace: str = "", mechanism: str | None = None) -> NetworkError:
    """Return the error for a cluster that is not prepared for trials, which no repeat would change."""
    text = f"{problem}; to print the required manifests: {plan_command(agents, namespace, mechanism)}"
    return NetworkError(text).caused_by("not_created")


def grant_in_trial(cluster: Cluster, namespace: str, agents: str) -> Callable[[], str]:
    """Give the user the permissions that a trial needs in its new namespace. Raises NetworkError.

    They come from binding the trial role. That is skipped if the user already has them, as an administrator
    does, or may not bind the role.

    A binding takes a moment to apply, so the result is a function to poll. It describes a permission that is
    still missing, or returns an empty string once there is nothing to wait for.
    """
    # Two of the role's permissions serve as a sample of all.
    needed = [_RELEASE_RECORDS, _IN_TRIAL[0]]
    lacks_permissions = any(_missing_permissions(cluster, needed, namespace))
    if not lacks_permissions or not _can_bind(cluster, agents):
        return lambda: ""
    trial_access.bind(cluster, namespace, ACCOUNT, agents)
    # The binding grants all permissions at once, so polling for one of them is enough.
    return lambda: next(_missing_permissions(cluster, _IN_TRIAL[:1], namespace), "")


def missing_for_helm(cluster: Cluster, agents: str) -> Iterator[str]:
    """Describe each additional permission that the user lacks for a network with ``deploy.helm``."""
    # A user who can bind the trial role gets these permissions in each trial's namespace.
    needed = () if _can_bind(cluster, agents) else FOR_HELM
    return _missing_permissions(cluster, needed, namespace="")


def require_for_helm(cluster: Cluster, agents: str) -> None:
    """Raise NetworkError unless Helm can keep a release record. Other kinds depend on the chart."""
    # A user who can bind the trial role gets this permission in each trial's namespace.
    if _can_bind(cluster, agents):
        return
    denial = next(_missing_permissions(cluster, [_RELEASE_RECORDS], namespace=""), None)
    if denial is not None:
        raise denied(f"{denial}, which Helm needs", agents)


def _binding_permissions(agents: str) -> tuple[Permission, ...]:
    """Return the permissions for binding the trial role in a new namespace."""
    purpose = "give the account the trial role in each trial's namespace; the admission policy forbids others"
    return (
        Permission(trial_access.BINDINGS, ("create",), purpose),
        Permission(Kind("clusterroles", _RBAC), ("bind",), "bind only this role", trial_access.role(agents)),
    )


def _can_bind(cluster: Cluster, agents: str) -> bool:
    """Return whether the user may bind the trial role in new namespaces."""
    return not any(_missing_permissions(cluster, _binding_permissions(agents), namespace=""))


def _missing_permissions(
    cluster: Cluster, permissions: Sequence[Permission], namespace: str
) -> Iterator[str]:
    """Describe each of these permissions that the user lacks in a namespace (empty: cluster-wide)."""
    scope = f"in namespace '{namespace}'" if namespace else "cluster-wide"
    for permission in permissions:
        if denied := [
            verb for verb in permission.verbs if not _is_allowed(cluster, verb, permission, namespace)
        ]:
            yield f"no permission to {' or '.join(denied)} {permission.kind.plural} {scope}"


def _network_permissions(mechanism: str | None) -> tuple[Permission, ...]:
    return (*IN_NETWORK, *BY_MESH) if mechanism else IN_NETWORK


def _is_allowed(cluster: Cluster, verb: str, permission: Permission, namespace: str) -> bool:
    """Ask the API server whether the user may use one verb of a permission."""
    plural, _, subresource = permission.kind.plural.partition("/")
    attributes = {
        "verb": verb,
        "group": permission.kind.group,
        "resource": plural,
        "subresource": subresource,
    }
    review = {"spec": {"resourceAttributes": {**attributes, "namespace": namespace, "name": permission.name}}}
    return bool(cluster.create(REVIEWS, review)["status"]["allowed"])


# -- manifests for the cluster administrator


def as_yaml(
    namespaces: Sequence[str], agents: str = NAMESPACE, mechanism: str | None = None, *, deploy: bool = False
) -> str:
    """Render ``manifests`` as YAML, with a comment giving each rule's purpose."""
    import yaml

    purposes = _purposes(agents)
    documents = []
    for manifest in manifests(namespaces, agents, mechanism, deploy=deploy):
        rules = manifest.pop("rules", None)
        text = yaml.safe_dump(manifest, sort_keys=False)
        if rules is not None:
            text += "rules:\n"
        for rule in rules or ():
            purpose = purposes[rule["resources"][0], *rule["verbs"]]  # each rule has one resource
            text += f"# {purpose}\n"
            text += yaml.safe_dump([rule], sort_keys=False, default_flow_style=None)
        documents.append(text)
    return "---\n".join(documents)


def _purposes(agents: str) -> dict[tuple[str, ...], str]:
    """Return the purpose of every permission, by (resource, *verbs). ``agents`` is the agents' namespace."""
    permissions = (
        *IN_NETWORK,
        *BY_MESH,
        *FOR_AGENTS,
        *IN_CLUSTER,
        *TO_DEPLOY,
        *FOR_HELM,
        *TO_DEPLOY_FOR_AGENTS,
    )
    return {
        (permission.kind.plural, *permission.verbs): permission.why
        for permission in (*_FOR_DRY_RUNS, *permissions, *_binding_permissions(agents))
    }


def manifests(
    namespaces: Sequence[str], agents: str = NAMESPACE, mechanism: str | None = None, *, deploy: bool = False
) -> list[dict[str, Any]]:
    """Return the objects that the cluster administrator must create, in dependency order.

    ``namespaces`` hold the networks, and ``agents`` is the namespace of the agents and the service account.

    ``mechanism`` is the networks' setting for how link faults are applied. ``deploy`` adds the roles with
    which each trial deploys its network into a namespace of its own.
    """
    by_namespace: dict[str, tuple[Permission, ...]] = {agents: FOR_AGENTS}
    for namespace in dict.fromkeys(namespaces):  # may include the agents' namespace
        by_namespace[namespace] = (
            *by_namespace.get(namespace, ()),
            *_network_permissions(mechanism),
            _EVENTS,
            _HOOKS,
        )
    objects: list[dict[str, Any]] = [
        _object("v1", "Namespace", agents, labels={"pod-security.kubernetes.io/enforce": "privileged"}),
        _object("v1", "ServiceAccount", ACCOUNT, agents),
    ]
    for namespace, permissions in by_namespace.items():
        objects += _role_and_binding("Role", permissions, agents, namespace)
    if deploy:  # separate roles, so that applying the basic ones later does not revoke them
        objects += _deployment_objects(agents, mechanism)
    return objects + _role_and_binding("ClusterRole", IN_CLUSTER, agents)


def _deployment_objects(agents: str, mechanism: str | None) -> list[dict[str, Any]]:
    """Return the roles, bindings and admission policy that let each trial deploy into its own namespace.

    ``agents`` is the agents' namespace, and ``mechanism`` the setting for how link faults are applied.
    """
    name = f"{agents}-deploy"
    objects = _role_and_binding(
        "Role", (*TO_DEPLOY_FOR_AGENTS, *_FOR_DRY_RUNS), agents, namespace=agents, name=name
    )
    in_trial = (*_IN_TRIAL, *FOR_HELM, *_network_permissions(mechanism))
    # Only the role: each trial binds it in its own namespace.
    trial_role, _ = _role_and_binding("ClusterRole", in_trial, agents, name=trial_access.role(agents))
    objects.append(trial_role)
    objects += trial_access.admission_policy(name, ACCOUNT, agents)
    objects += _role_and_binding(
        "ClusterRole", (*_EVERYWHERE, *_binding_permissions(agents)), agents, name=name
    )
    return objects


def _role_and_binding(
    kind: str, permissions: Sequence[Permission], agents: str, namespace: str = "", *, name: str = ACCOUNT
) -> list[dict[str, Any]]:
    """Return a Role or ClusterRole (``kind``) and its binding to the service account in ``agents``."""
    group = _RBAC
    rules = []
    for permission in permissions:
        rule = {
            "apiGroups": [permission.kind.group],
            "resources": [permission.kind.plural],
            "verbs": [*permission.verbs],
        }
        rules.append({**rule, "resourceNames": [permission.name]} if permission.name else rule)
    role = _object(f"{group}/v1", kind, name, namespace)
    binding = _object(f"{group}/v1", f"{kind}Binding", name, namespace)
    subjects = [{"kind": "ServiceAccount", "name": ACCOUNT, "namespace": agents}]
    role_ref = {"apiGroup": group, "kind": kind, "name": name}
    return [{**role, "rules": rules}, {**binding, "roleRef": role_ref, "subjects": subjects}]


def _object(
    version: str, kind: str, name: str, namespace: str = "", labels: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """Return the skeleton of a Kubernetes object: API version, kind and metadata."""
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {**metadata, **({"labels": labels} if labels else {})},
    }
