"""Parses rendered manifests, and confines their objects to a trial's namespace. No I/O."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

import yaml

from runner import yaml_size
from runner.networks.base import Missing
from runner.networks.kubernetes.api_client import Json

CLUSTER_SCOPED = frozenset(
    {
        "APIService", "ClusterRole", "ClusterRoleBinding", "CustomResourceDefinition", "IngressClass",
        "MutatingWebhookConfiguration", "Node", "PersistentVolume", "PriorityClass", "RuntimeClass",
        "StorageClass", "ValidatingWebhookConfiguration",
    }
)  # fmt: skip
"""Common kinds, for an early error. Before anything is created, the cluster's own list decides."""
HOOK, HOOK_WEIGHT = "helm.sh/hook", "helm.sh/hook-weight"
_RUN_PODS = ("Pod", "Job", "StatefulSet", "Deployment", "DaemonSet", "ReplicaSet")
_NUMBER = "!number"


class _Loader(yaml.SafeLoader):
    """Keeps dates, ``=`` and ``12:30`` as text, as Kubernetes does."""


def _construct_integer(loader: _Loader, node: Any) -> Any:
    """Construct a YAML integer, but keep a base-60 one such as ``12:30`` as text."""
    return node.value if ":" in node.value else loader.construct_yaml_int(node)


_Loader.add_constructor("tag:yaml.org,2002:int", _construct_integer)
for _tag in ("timestamp", "value", "binary"):
    _Loader.add_constructor(f"tag:yaml.org,2002:{_tag}", lambda loader, node: node.value)


class _Unquoted(str):
    """A scalar that is a number for Helm, but text for PyYAML. Templates print a million as ``1e+06``."""


class _Dumper(yaml.SafeDumper):
    """Quotes all text, because Helm resolves unquoted scalars by other rules than PyYAML."""

    def ignore_aliases(self, data: Any) -> bool:
        return True


for _side in (_Loader, _Dumper):
    _side.add_implicit_resolver(_NUMBER, re.compile(r"(0o[0-7]+|-?[0-9.]+e[-+][0-9]+)$"), list("-0123456789"))
_Loader.add_constructor(_NUMBER, lambda loader, node: _Unquoted(node.value))
_Dumper.add_representer(_Unquoted, lambda dumper, text: dumper.represent_scalar(_NUMBER, str(text)))
_Dumper.add_representer(str, lambda dumper, text: dumper.represent_scalar("tag:yaml.org,2002:str", text, '"'))


def substitute(text: str, variables: Mapping[str, str]) -> str:
    """Replace ``${NAME}`` and ``${NAME:-default}`` for these names. Others may belong to a shell script."""
    return re.sub(r"\$\{(\w+)(?::-[^{}]*)?\}", lambda match: variables.get(match[1], match[0]), text)


def parse(text: str, source: str) -> list[Json]:
    """Return the objects in a YAML stream, with lists flattened. Raises Missing."""
    try:
        yaml_size.check(text)
        documents = list(yaml.load_all(text, _Loader))
    except yaml.MarkedYAMLError as error:
        line = f":{error.problem_mark.line + 1}" if error.problem_mark else ""
        raise Missing(f"{source}{line}: invalid YAML: {error.problem}") from None
    except (yaml.YAMLError, yaml_size.TooLarge, ValueError) as error:
        raise Missing(f"{source}: invalid YAML: {error}") from None
    return [
        manifest
        for number, document in enumerate(documents, 1)
        for manifest in _flatten(_without_nulls(document), f"{source}: document {number}")
    ]


def as_yaml(objects: Sequence[Json]) -> str:
    """Return a YAML stream of these objects, for Helm."""
    return yaml.dump_all(objects, Dumper=_Dumper, sort_keys=False, width=sys.maxsize)


def _without_nulls(value: Any) -> Any:
    """Copy a value without its null fields, which templates often leave and Kubernetes ignores."""
    if isinstance(value, dict):
        return {key: _without_nulls(inner) for key, inner in value.items() if inner is not None}
    return [_without_nulls(inner) for inner in value] if isinstance(value, list) else value


def _flatten(document: Any, position: str) -> Iterator[Json]:
    """Yield the Kubernetes objects in a document, which may be a list of them. Raises Missing."""
    match document:
        case None | {"Pulled": _, "Digest": _}:  # Helm prints these lines for a chart from a registry
            pass
        case {"items": list(items)}:
            for item in items:
                yield from _flatten(item, position)
        case {"apiVersion": str(), "kind": str(), "metadata": {"name": str()} | {"generateName": str()}}:
            yield document
        case _:
            raise Missing(
                f"{position} is not a Kubernetes object: it needs apiVersion, kind and metadata.name"
            )


def title(one: Json) -> str:
    """Return ``Kind/name`` for the Kubernetes object ``one``."""
    return f"{one['kind']}/{one['metadata'].get('name') or one['metadata']['generateName']}"


def group_and_kind(api_version: str, kind: str) -> tuple[str, str]:
    """Return (API group, kind), which identifies a resource type in any version: ``apps/v1`` → ``apps``."""
    return api_version.rpartition("/")[0], kind


def with_namespace(one: Json, old: str, new: str) -> Json:
    """Return a copy of the Kubernetes object ``one`` with the namespace ``old`` replaced by ``new``.

    This covers ``namespace`` fields, service DNS names, and the name of the Namespace object itself.
    """

    def rewrite(value: Any, key: str = "") -> Any:
        if isinstance(value, dict):
            return {name: rewrite(inner, name) for name, inner in value.items()}
        if isinstance(value, list):
            return [rewrite(inner) for inner in value]
        if (key, value) == ("namespace", old):
            return new
        has_dns_name = isinstance(value, str) and f".{old}.svc" in value
        return value.replace(f".{old}.svc", f".{new}.svc") if has_dns_name else value

    rewritten: Json = rewrite(one)
    if title(one) == f"Namespace/{old}":
        rewritten["metadata"]["name"] = new
    return rewritten


def free_node_ports(one: Json) -> None:
    """Remove fixed node ports if the object ``one`` is a Service, because trials would collide on them."""
    match one:
        case {"kind": "Service", "spec": {"ports": list(ports)}}:
            for port in ports:
                if isinstance(port, dict):
                    port.pop("nodePort", None)


def mentions_node_port(objects: Sequence[Json]) -> bool:
    """Return whether the number of a fixed node port also occurs elsewhere, so that nodes may dial it."""
    text = json.dumps(objects, default=str, skipkeys=True)
    field = r'"nodePort": (\d+)'
    return not set(re.findall(field, text)).isdisjoint(re.findall(r"\b\d+\b", re.sub(field, "", text)))


def require_confined(objects: Sequence[Json], namespace: str) -> None:
    """Raise Missing for an object that names another namespace, or has a common cluster-scoped kind."""
    for manifest in objects:
        if manifest["kind"] in CLUSTER_SCOPED:
            raise _cluster_scoped_error(manifest)
        namespace_key = "name" if manifest["kind"] == "Namespace" else "namespace"
        declared_namespace = manifest["metadata"].get(namespace_key)
        if declared_namespace and declared_namespace != namespace:
            raise Missing(
                f"{title(manifest)} has the fixed namespace '{declared_namespace}', but each trial gets "
                f"its own: remove it, or add 'replace_namespace: {declared_namespace}' to 'deploy'"
            )


def require_namespaced(objects: Sequence[Json], namespaced: Mapping[tuple[str, str], bool]) -> None:
    """Raise Missing unless the cluster reports each object's type as namespaced."""
    for manifest in objects:
        is_namespaced = namespaced.get(group_and_kind(manifest["apiVersion"], manifest["kind"]))
        if is_namespaced is None:
            raise Missing(
                f"{title(manifest)}: the cluster has no such kind in {manifest['apiVersion']}: "
                f"install its CRD, or add 'skip: [{manifest['kind']}]' to 'deploy'"
            )
        if not is_namespaced:
            raise _cluster_scoped_error(manifest)


def _cluster_scoped_error(manifest: Json) -> Missing:
    return Missing(
        f"{title(manifest)} is cluster-scoped, so trials would share it with each other and with other "
        f"users: install it once yourself, and add 'skip: [{manifest['kind']}]' to 'deploy'"
    )


def hooks_of(one: Json) -> Collection[str]:
    """Return the Helm events at which the Kubernetes object ``one`` is created; none if it is not a hook."""
    annotations = one["metadata"].get("annotations")
    events = annotations.get(HOOK, "") if isinstance(annotations, dict) else ""
    return str(events).lower().replace(",", " ").split()


def is_installed(one: Json) -> bool:
    """Return whether an installation creates the Kubernetes object ``one``, unlike a test or upgrade hook."""
    return not hooks_of(one) or any(event.endswith("-install") for event in hooks_of(one))


def is_delete_hook(one: Json) -> bool:
    """Return whether Helm creates the Kubernetes object ``one`` only when it uninstalls the release."""
    return not is_installed(one) and any(event.endswith("-delete") for event in hooks_of(one))


def stages(objects: Sequence[Json]) -> list[list[Json]]:
    """Split manifests into stages that are created one after another.

    Each of Helm's pre-install hooks is a stage. Then come all ordinary objects, with those that run pods
    last, and then each post-install hook.
    """

    def hook_stages(event: str) -> list[list[Json]]:
        return [
            [manifest]
            for manifest in sorted((item for item in objects if event in hooks_of(item)), key=_hook_order)
        ]

    ordinary = sorted(
        (manifest for manifest in objects if not hooks_of(manifest)),
        key=lambda item: item["kind"] in _RUN_PODS,
    )
    return [*hook_stages("pre-install"), ordinary, *hook_stages("post-install")]


def _hook_order(hook: Json) -> tuple[int, bool, str]:
    """Return the sort key of a hook: by weight, then objects that run pods last, then by kind and name."""
    weight_text = str(hook["metadata"]["annotations"].get(HOOK_WEIGHT, ""))
    weight = int(weight_text) if re.fullmatch(r"[+-]?\d{1,9}", weight_text) else 0
    return weight, hook["kind"] in _RUN_PODS, title(hook)
