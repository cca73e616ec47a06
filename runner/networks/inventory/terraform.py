"""Reads machines from the ``show -json`` output of a Terraform or OpenTofu state.

Terraform itself is never run: it would execute the directory's providers, and validating a scenario must not
execute anything.

``machines.yaml`` defines which resource types are machines and which attributes hold their addresses.
https://developer.hashicorp.com/terraform/internals/json-format
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from ipaddress import ip_address
from pathlib import Path
from typing import Any

import yaml

from runner import input_files
from runner.networks.inventory.allowlist import Machine, matcher, to_host_name
from runner.networks.inventory.config import TerraformState
from runner.networks.inventory.host import InventoryError

KNOWN = Path(__file__).with_name("machines.yaml")
MAJORS = ("0", "1")
"""The supported major format versions. The format's documentation requires rejecting others."""

_ELASTIC_ADDRESSES = {"aws_eip": "instance", "aws_eip_association": "instance_id"}
"""Resource type → the attribute with the ID of the instance that has its address. The last type wins."""
_INSTANCE_KEY = re.compile(r'\[(?:\d+|"(?:[^"\\]|\\.)*")\]')


@dataclass(frozen=True)
class _Resource:
    """A resource instance; ``of`` is its ``address`` without the ``count`` or ``for_each`` key."""

    address: str
    of: str
    module: str
    kind: str
    managed: bool
    values: Mapping[str, Any]
    hidden: Mapping[str, Any]


def read(path: Path, wanted: TerraformState) -> list[Machine]:
    """Return the machines of a state file in order. Raises InventoryError and OSError."""
    if path.is_dir():
        raise InventoryError(
            "the path is a directory: run 'terraform show -json > state.json' there and use that file"
        )
    return machines(input_files.read_bytes(path), wanted)


def machines(text: bytes, wanted: TerraformState) -> list[Machine]:
    """Parse a state and return the machines that ``wanted`` selects. Raises InventoryError."""
    try:
        return _machines(list(_resources(_root(text))), wanted)
    except AttributeError, TypeError:
        raise InventoryError("the state's resources are not in the format of Terraform or OpenTofu") from None


def _machines(resources: Sequence[_Resource], spec: TerraformState) -> list[Machine]:
    """Return the machines that ``spec.resources`` matches, or else all resources of a known machine type."""
    if not resources:
        raise InventoryError(
            "the state is empty: check the directory and workspace, and that 'terraform apply' has run"
        )
    machine_types = _machine_types()
    if spec.resources is None:
        selected = _of_machine_types(resources, machine_types)
    else:
        selected = _matching(resources, spec.resources)
    return [
        _machine(resource, machine_types.get(resource.kind, {}), spec)
        for resource in _with_elastic_addresses(selected, resources)
    ]


def _of_machine_types(resources: Sequence[_Resource], machine_types: Mapping[str, Any]) -> list[_Resource]:
    """Return the managed resources of a known machine type. Raises InventoryError if there are none."""
    selected = [resource for resource in resources if resource.managed and resource.kind in machine_types]
    if not selected:
        kinds = sorted({resource.kind for resource in resources if resource.managed})
        message = f"the state has no resource of a known machine type (found: {', '.join(kinds[:12])})"
        raise InventoryError(f"{message}: set 'resources' and 'address' to select the machines")
    return selected


def _matching(resources: Sequence[_Resource], patterns: Sequence[str]) -> list[_Resource]:
    """Return the resources that match any pattern. Raises InventoryError if a pattern matches nothing."""

    def matches(regex: re.Pattern[str], resource: _Resource) -> bool:
        """Match the resource's address, or that address without its instance key (``of``)."""
        return bool(regex.fullmatch(resource.address) or regex.fullmatch(resource.of))

    for pattern in patterns:
        regex = matcher([pattern])
        if not any(matches(regex, resource) for resource in resources):
            raise InventoryError(f"the state has no resource '{pattern}'")
    any_pattern = matcher(patterns)
    return [resource for resource in resources if matches(any_pattern, resource)]


def _with_elastic_addresses(selected: Sequence[_Resource], state: Sequence[_Resource]) -> Iterator[_Resource]:
    """Yield the selected resources, with ``public_ip`` set to their AWS Elastic IP if one is attached.

    The instance's own ``public_ip`` may be stale, and AWS may have reassigned it.
    """
    instance_by_ip = _elastic_ip_attachments(state)
    ip_by_instance = {instance: address for address, instance in instance_by_ip.items()}
    for resource in selected:
        instance = str(resource.values.get("spot_instance_id") or resource.values.get("id"))
        # Keep a ``public_ip`` that is already one of the instance's Elastic IPs.
        if (
            instance in ip_by_instance
            and instance_by_ip.get(resource.values.get("public_ip", "")) != instance
        ):
            yield replace(resource, values={**resource.values, "public_ip": ip_by_instance[instance]})
        else:
            yield resource


@lru_cache(maxsize=1)
def _machine_types() -> Mapping[str, Mapping[str, Any]]:
    types: Mapping[str, Mapping[str, Any]] = yaml.safe_load(KNOWN.read_text())
    return types


def _elastic_ip_attachments(state: Sequence[_Resource]) -> dict[str, Any]:
    """Map each attached AWS Elastic IP in the state to the ID of its instance."""
    instance_by_ip = {}
    for kind, instance_attribute in _ELASTIC_ADDRESSES.items():
        for resource in state:
            if resource.kind == kind and (instance := resource.values.get(instance_attribute)):
                for address in _strings_at(resource.values, "public_ip"):
                    instance_by_ip[address] = instance
    return instance_by_ip


def _root(text: bytes) -> Mapping[str, Any]:
    """Return the root module, or an empty mapping for an empty state."""
    try:
        data = json.loads(text)
    except ValueError, RecursionError:
        data = None
    # The output of ``show -json`` has ``format_version``; a raw state file has ``lineage`` instead.
    if not isinstance(data, dict) or ("format_version" not in data and "lineage" not in data):
        raise InventoryError("the file is not the output of 'terraform show -json' or 'tofu show -json'")
    if "format_version" not in data:
        raise InventoryError("the file is a raw state file: use the output of 'terraform show -json' instead")
    if "planned_values" in data or "resource_changes" in data:
        raise InventoryError(
            "the file is a plan, whose machines may not exist: export the state with "
            "'terraform show -json > FILE'"
        )
    version = str(data["format_version"])
    if version.partition(".")[0] not in MAJORS:
        raise InventoryError(
            f"unsupported state format version {version}: the latest supported major version is 1"
        )
    root = (data.get("values") or {}).get("root_module") or {}
    if not isinstance(root, dict):
        raise InventoryError("the state's root module is not a mapping")
    return root


def _resources(root: Mapping[str, Any]) -> Iterator[_Resource]:
    """Yield the resources of all modules, skipping deposed instances."""
    pending = [root]
    while pending:
        module = pending.pop()
        module_address = str(module.get("address") or "")
        for instance in module.get("resources") or ():
            if instance.get("deposed_key"):
                continue
            managed = instance.get("mode") != "data"
            parts = (
                module_address,
                "" if managed else "data",
                str(instance.get("type")),
                str(instance.get("name")),
            )
            yield _Resource(
                address=str(instance.get("address")),
                of=".".join(part for part in parts if part),  # the address without an instance key
                module=module_address,
                kind=str(instance.get("type")),
                managed=managed,
                values=instance.get("values") or {},
                hidden=instance.get("sensitive_values") or {},
            )
        pending += reversed(module.get("child_modules") or [])


def _machine(resource: _Resource, type_schema: Mapping[str, Any], source: TerraformState) -> Machine:
    """Build a machine from a resource's attributes.

    Their paths are those that the user set in ``source``, or else the resource type's (``type_schema``).
    Sensitive labels and tags are left out. Raises InventoryError.
    """
    address_paths = [source.address] if source.address else type_schema.get("address", ())
    if not address_paths:
        raise InventoryError(f"the address attribute of {resource.address} is unknown: set 'address'")
    default_name = _name(resource, type_schema.get("name", ()))
    name = _name(resource, [source.name]) if source.name else default_name
    if source.name and not name:
        raise InventoryError(f"{resource.address} has no attribute '{source.name}' to read its name from")
    addresses = (_bare_address(text) for path in address_paths for text in _strings_at(resource.values, path))
    # An attribute that the user chose is trusted, even if its address is not routable.
    usable = (text for text in addresses if source.address or _is_routable(text))
    labels, tags = _labels_and_tags(resource, type_schema)
    return Machine(
        name=name or to_host_name(resource.address),
        source=resource.address,
        address=next(usable, ""),
        # The explanation to show if the address is empty.
        no_address_reason=(
            f"no usable value in {', '.join(address_paths)}; set 'address' to another attribute"
        ),
        user=source.user or _first_string_at(resource, type_schema.get("user", "")),
        zone=_first_string_at(resource, source.zone or type_schema.get("zone", "")) or "",
        groups=_groups(resource, tags),
        labels=labels,
        default_name=default_name,
    )


def _first_string_at(resource: _Resource, path: str) -> str | None:
    """Return the first non-empty scalar at an attribute path of the resource, or None."""
    return next(iter(_strings_at(resource.values, path)), None)


def _groups(resource: _Resource, tags: Sequence[str]) -> tuple[str, ...]:
    """Return a machine's groups: its module and resource, with and without instance keys, and its tags."""
    paths = (resource.module, resource.of)
    paths_without_keys = [_INSTANCE_KEY.sub("", path) for path in paths]
    return tuple(dict.fromkeys(group for group in (*paths, *paths_without_keys, *tags) if group))


def _labels_and_tags(resource: _Resource, type_schema: Mapping[str, Any]) -> tuple[dict[str, str], list[str]]:
    """Return a resource's labels and its tags. Either is empty if its attribute is sensitive."""
    sensitive_keys = {key for key, value in resource.hidden.items() if _is_sensitive(value)}
    labels: dict[str, str] = {}
    labels_key = type_schema.get("labels", "")
    if labels_key not in sensitive_keys and isinstance(values := resource.values.get(labels_key), dict):
        labels = {str(label): str(value) for label, value in values.items()}
    tags: list[str] = []
    if "tags" in type_schema and type_schema["tags"] not in sensitive_keys:
        tags = list(_strings_at(resource.values, type_schema["tags"]))
    return labels, tags


def _name(resource: _Resource, attributes: Sequence[str]) -> str:
    """Return the first non-empty host name in these attributes of a resource, or an empty string."""
    names = (to_host_name(text) for path in attributes for text in _strings_at(resource.values, path))
    return next(filter(None, names), "")


def _strings_at(value: Any, path: str) -> Sequence[str]:
    """Return the non-empty scalars, as strings, at a path such as ``network_interface.0.addresses``.

    A number in the path indexes a list. Without one, the path applies to every item of the list.
    """
    if isinstance(value, list):
        first, _, rest = path.partition(".")
        if first.isdecimal():
            return _strings_at(value[int(first)], rest) if int(first) < len(value) else ()
        return [text for item in value for text in _strings_at(item, path)]
    if not path:
        return [str(value)] if isinstance(value, str | int | float) and value != "" else ()
    if not isinstance(value, dict):
        return ()
    if path in value:  # the key itself may contain dots
        return _strings_at(value[path], "")
    first, _, rest = path.partition(".")
    return _strings_at(value.get(first), rest) if rest else ()


def _is_sensitive(marks: Any) -> bool:
    """Return whether any part of a value is sensitive; ``marks`` mirrors the value's structure."""
    if isinstance(marks, dict):
        return any(map(_is_sensitive, marks.values()))
    if isinstance(marks, list):
        return any(map(_is_sensitive, marks))
    return marks is True


def _bare_address(text: str) -> str:
    """Strip the brackets and prefix length that some providers add to an address."""
    return text.partition("/")[0].strip("[]")


def _is_routable(text: str) -> bool:
    """Return whether an address is usable remotely; guests also report loopback addresses."""
    try:
        address = ip_address(text)
    except ValueError:
        return True  # a host name
    return not (address.is_loopback or address.is_link_local or address.is_unspecified)
