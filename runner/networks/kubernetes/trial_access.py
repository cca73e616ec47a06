"""Confines an account to the trials' namespaces, which RBAC cannot select because they do not exist yet.

The account binds one role to itself in each namespace that it creates. An admission policy refuses that
elsewhere.
"""

from __future__ import annotations

from contextlib import suppress

from runner.networks.deploy.backend import LABEL
from runner.networks.kubernetes.api_client import ApiError, Cluster, Json, Kind

BINDINGS = Kind("rolebindings", "rbac.authorization.k8s.io")
_IDENTITY = Kind("selfsubjectreviews", "authentication.k8s.io")
_IS_TRIAL = (
    "[request.operation == 'DELETE' ? dyn(oldObject) : dyn(namespaceObject)].all(n, has(n.metadata.labels)"
    f" && '{LABEL}' in n.metadata.labels && n.metadata.labels['{LABEL}'] == n.metadata.name)"
)


def role(agents: str) -> str:
    """Return the name of the ClusterRole for the trials' namespaces. ``agents`` is the agents' namespace."""
    return f"{agents}-trial"


def bind(cluster: Cluster, namespace: str, service_account: str, agents: str) -> None:
    """Bind the trial role in ``namespace`` to a service account and to the current user.

    ``agents`` is the service account's namespace. Raises NetworkError.
    """
    subjects = [{"kind": "ServiceAccount", "name": service_account, "namespace": agents}]
    with suppress(ApiError):  # SelfSubjectReview, which names the user, needs Kubernetes 1.28
        user = cluster.create(_IDENTITY, {})["status"]["userInfo"]["username"]
        subjects.append({"kind": "User", "name": user})
    binding = {
        "metadata": {"name": role(agents), "labels": {LABEL: namespace}},
        "roleRef": {"apiGroup": BINDINGS.group, "kind": "ClusterRole", "name": role(agents)},
        "subjects": subjects,
    }
    cluster.create(BINDINGS, binding, namespace)


def admission_policy(name: str, service_account: str, agents: str) -> list[Json]:
    """Return a policy and its binding: the account may delete, and bind roles in, only trials' namespaces."""
    rules = [
        {"apiGroups": [group], "apiVersions": ["*"], "operations": [operation], "resources": [plural]}
        for group, plural, operation in (
            (BINDINGS.group, BINDINGS.plural, "CREATE"),
            ("", "namespaces", "DELETE"),
        )
    ]
    is_account = f"request.userInfo.username == 'system:serviceaccount:{agents}:{service_account}'"
    specs = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": {"resourceRules": rules},
            "matchConditions": [{"name": "account", "expression": is_account}],
            "validations": [
                {"expression": _IS_TRIAL, "reason": "Forbidden", "message": "not the namespace of a trial"}
            ],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": name, "validationActions": ["Deny"]},
    }
    return [
        {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": kind,
            "metadata": {"name": name},
            "spec": spec,
        }
        for kind, spec in specs.items()
    ]
