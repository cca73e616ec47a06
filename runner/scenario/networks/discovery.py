"""Groups whose nodes a driver discovers, such as containers and pods.

This module has the rules common to all drivers; ``runner.networks.config`` has the driver-specific fields. A
group has no members before discovery. The discovered nodes are inserted under ``found`` and the group is
parsed again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from faults.fault import NodeInfo
from runner.networks.config import DiscoveredGroup, DiscoveredNode, MetadataSource
from runner.networks.deploy.variables import expand
from runner.networks.description import Version
from runner.scenario.document.parameters import ensure_list
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import keys_of, validate_model
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.model import Group
from runner.scenario.networks.deploy import generated_settings, replaces_nodes
from runner.scenario.networks.groups import ParsedGroup, assign_stakes, check_ready, with_observe
from runner.scenario.problems import Loc, misspelt

_STARTED_ONLY = "it applies only to nodes that Seatrial starts"
UNSUPPORTED_KEYS = {
    "count": "discovery determines the number of nodes",
    "names": "nodes keep their discovered names",
    "zones": "zones are discovered: write zone: {label: NAME}",
    "use": "to query existing devnet nodes, write 'observe: devnet'",
    "run": "the container runtime restarts them with their own command and environment",
    "env": "the container runtime restarts them with their own command and environment",
    "files": "Seatrial writes files only for nodes that it starts",
    "snapshot": "it needs 'driver: local'; restore the data with the tool that starts these nodes",
    "restarts": "their own supervisor sets the restart policy",
    "versions": "Seatrial can upgrade only nodes that it starts",
    "waits": "they are already running, so their start cannot be delayed",
    "addresses": "addresses are discovered",
    **dict.fromkeys(("layer", "bugs", "bugs_path", "lists", "version"), _STARTED_ONLY),
}
"""Group keys that do not apply to discovered nodes, with the reason."""
_REPLACEMENT_KEYS = ("waits", "version", "versions")


def read_discovered(
    raw: Any, loc: Loc, kind: type[DiscoveredGroup], network: Mapping[str, Any], context: Context
) -> ParsedGroup | None:
    """Parse the ``raw`` YAML of a group of discovered nodes; return None if it cannot be parsed.

    ``kind`` is the driver's pydantic model of a group. Problems are added to ``context.report`` at the
    group's location ``loc``. Before discovery, the group has no members unless it lists ``names``.
    """
    driver = network["driver"]
    if not isinstance(raw, dict):
        example = "{group: validators, find: {labels: {app: validator}}}"
        context.report.add(loc, f"a group of driver {driver} must be a mapping, such as {example}")
        return None
    unsupported = _unsupported_keys(kind, network)
    for key in (key for key in raw if key in unsupported):
        text = f"'{key}' is not supported for existing nodes (driver: {driver}): {unsupported[key]}"
        context.report.add((*loc, key), text, key=True)
    # ``observe`` is parsed separately, by ``with_observe`` below.
    accepted = {key: value for key, value in raw.items() if key not in {*unsupported, "observe"}}
    verbatim = _with_source_text(accepted, loc, context)
    if "find" not in raw and not misspelt("find", raw, keys_of(kind)):
        context.report.add(loc, f"a group needs 'find' to select its nodes, such as find: {kind.example}")
        return None
    fields = validate_model(kind, verbatim, loc, context.report, what="a group of nodes")
    if fields is None:
        return None
    collect(fields, verbatim, loc, context)  # records the names that the fields refer to, for a later check
    # Settings that the deployment will generate must not be reported as missing.
    network_with_generated = {**dict.fromkeys(generated_settings(network)), **network}
    driver_problems = fields.wrong(network_with_generated)
    for text, path in driver_problems:
        context.report.add((*loc, *path), text, key=True)
    _check_fields(fields, verbatim["find"], loc, context)
    check_ready(fields.ready, loc, context)
    group = _build_group(fields, verbatim["find"])
    if fields.stake is not None and not isinstance(fields.stake, MetadataSource):
        group = _with_stakes(group, fields.stake, (*loc, "stake"), context)
    return ParsedGroup(
        loc,
        group.name,
        group.members,
        use=None,
        layer=None,
        validated=with_observe(group, raw, loc, context),
        named=fields.group is not None,
        members_known=bool(group.members),
    )


def _with_stakes(
    group: Group, stake: float | list[float] | dict[str, int], loc: Loc, context: Context
) -> Group:
    if group.members:
        return replace(group, stakes=assign_stakes(stake, group.members, loc, context) or group.stakes)
    # Before discovery, only the values can be checked.
    values = dict.fromkeys(stake, 1) if isinstance(stake, dict) else ensure_list(stake)
    assign_stakes(values, ("",) * len(values), loc, context)
    return group


def _unsupported_keys(kind: type[DiscoveredGroup], network: Mapping[str, Any]) -> dict[str, str]:
    """Return the keys that a group of this network may not have, each with the reason.

    ``kind`` is the driver's model of a group, and ``kind.refused`` has further keys that it rejects.
    """
    unsupported = {**UNSUPPORTED_KEYS, **kind.refused}
    # A deployed network can name its nodes in advance. Some back ends can also upgrade or delay them.
    if "deploy" in network:
        del unsupported["names"]
        if replaces_nodes(network):
            for key in _REPLACEMENT_KEYS:
                del unsupported[key]
    return unsupported


def _with_source_text(group: dict[str, Any], loc: Loc, context: Context) -> dict[str, Any]:
    """Return a group with its text values as written, not as the numbers or booleans that YAML reads."""
    verbatim = restore_source_text(group, loc, ("find", "data", "log", "version"), context)
    if isinstance(verbatim.get("ready"), dict):
        verbatim["ready"] = restore_source_text(verbatim["ready"], (*loc, "ready"), ("http", "log"), context)
    return verbatim


def _check_find(find: Any, wildcard_key: str, loc: Loc, context: Context) -> None:
    """Report the values in a group's ``find`` selector that have a per-node variable or a misplaced ``*``.

    ``loc`` is the group's path in the document. A ``*`` is allowed only as the last character of a value, and
    only under ``wildcard_key``.
    """
    for keys, text in _strings_in(find):
        text_loc = (*loc, "find", *keys)
        without_deployment = expand(text, "")  # removes ``$deployment``, the only variable that is allowed
        if "$" in without_deployment:
            problem = f"'{text}': 'find' selects the whole group, so it cannot use per-node '$' variables"
            context.report.add(text_loc, problem)
        elif "*" in text[:-1] or ("*" in text and keys[-1] != wildcard_key):
            problem = f"'{text}': only names of containers and pods may end in a '*'"
            context.report.add(text_loc, problem)


def _check_fields(fields: DiscoveredGroup, find: Any, loc: Loc, context: Context) -> None:
    """Check the ``find``, ``zone``, ``stake`` and ``versions`` fields of the group at ``loc``."""
    _check_find(find, wildcard_key=fields.starred, loc=loc, context=context)
    has_discovery_run = fields.found is not None
    if has_discovery_run and not fields.found:
        node_noun = fields.one  # such as "container"
        context.report.add((*loc, "find"), f"no nodes were discovered: no running {node_noun} matches 'find'")
    for key, source in (("zone", fields.zone), ("stake", fields.stake)):
        if not isinstance(source, MetadataSource):
            continue
        has_both_or_neither = (source.label is None) == (source.annotation is None)
        if has_both_or_neither:
            context.report.add((*loc, key), f"'{key}' needs exactly one of label, annotation", key=True)
        elif fields.names:  # the nodes are named in advance, and deployed later
            text = (
                f"'{key}' cannot be read before the nodes in 'names' exist: remove it, and use several groups"
            )
            context.report.add((*loc, key), text, key=True)
    if fields.version is not None and fields.version in (fields.versions or {}):
        text = f"'{fields.version}' is the group's initial version: choose another name"
        context.report.add((*loc, "versions", fields.version), text, key=True)


def check_groups(groups: Sequence[ParsedGroup], context: Context) -> None:
    """Require a name for every group if the network has several."""
    for group in groups:
        if len(groups) > 1 and not group.named:
            text = "'group' is missing: every group needs a name when the network has several groups"
            context.report.add(group.loc, text)


def _strings_in(raw: Any, keys: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield each string in a nested mapping, with the keys that lead to it."""
    if isinstance(raw, dict):
        for key, value in raw.items():
            yield from _strings_in(value, (*keys, key))
    elif isinstance(raw, list):
        for item in raw:
            yield from _strings_in(item, keys)
    elif isinstance(raw, str):
        yield keys, raw


def _build_group(fields: DiscoveredGroup, find: Mapping[str, Any]) -> Group:
    """Build a group from its discovered nodes, or from its ``names`` before discovery.

    ``fields.found`` has the discovered nodes, and ``find`` is the selector as written. ``stay_down`` lists
    the nodes that cannot be restarted after a kill.
    """
    nodes = fields.found or [DiscoveredNode(name=name) for name in fields.names or ()]
    images = {name: version.image for name, version in (fields.versions or {}).items()}
    return Group(
        name=fields.group or "nodes",
        members=tuple(node.name for node in nodes),
        ports=fields.ports or {},
        ready=fields.ready,
        stop=fields.stop,
        helper=fields.helper,
        byzantine=fields.byzantine,
        waits=fields.waits,
        version=fields.version,
        versions={name: Version.model_validate({}) for name in images},
        images=images,
        stakes=tuple(node.stake for node in nodes),
        zones=tuple(node.zone for node in nodes),
        find=dict(find),
        zone_from=_metadata_source(fields.zone),
        stake_from=_metadata_source(fields.stake),
        labels=tuple(node.labels for node in nodes),
        hosts=tuple(node.host for node in nodes),
        stay_down=frozenset(node.name for node in nodes if not node.comes_back),
        data=getattr(fields, "data", None),
        log=getattr(fields, "log", None),
    )


def _metadata_source(source: object) -> dict[str, str]:
    return source.model_dump(exclude_none=True) if isinstance(source, MetadataSource) else {}


def group_path(network: Mapping[str, Any], group: str) -> Loc:
    """Return the document path of the named group within the network's data; empty if there is none."""
    nodes = network["nodes"]
    names = [raw_group.get("group", "nodes") for raw_group in ensure_list(nodes)]
    if group not in names:
        return ()
    return ("nodes", names.index(group)) if isinstance(nodes, list) else ("nodes",)


def insert_discovered(network: Any, found: Mapping[str, Iterable[NodeInfo]]) -> Any:
    """Return the network's data with each group's discovered nodes under ``found``."""
    groups = [
        {**group, "found": [_node_data(node) for node in found.get(group.get("group", "nodes"), ())]}
        for group in ensure_list(network["nodes"])
    ]
    return {**network, "nodes": groups if isinstance(network["nodes"], list) else groups[0]}


def _node_data(node: NodeInfo) -> dict[str, Any]:
    """Serialize a node for ``config.DiscoveredNode``, omitting default values."""
    row = {
        "name": node.name,
        "zone": node.zone,
        "stake": node.stake,
        "host": node.host,
        "labels": dict(node.labels),
        "comes_back": node.comes_back,
    }
    defaults = {"zone": "", "stake": 1.0, "host": "", "labels": {}, "comes_back": True}
    return {key: value for key, value in row.items() if key == "name" or value != defaults[key]}
