"""Parsing of node groups, and assignment of names, stakes and zones to their members.

Drivers start the nodes.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath
from typing import Annotated, Any, Literal

from pydantic import Field, model_validator

from faults.fields import Duration, DurationField, NamesField, Values, format_value, graph_criterion
from faults.upgrade import VersionName
from runner.limits import MAX_NODES
from runner.networks.description import Argument, NodeList, PortField, StopSettings, Version
from runner.networks.drivers import DRIVERS, driver_keys
from runner.networks.secret_fields import SecretArgument
from runner.scenario.document.parameters import ensure_list, format_scalar
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import keys_of, validate_model
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.model import Group, NameField, Ready
from runner.scenario.networks.attach_fields import FindFields, check_attach_group, reject_attach_keys
from runner.scenario.networks.hosts import assign_hosts, describe_shortage, resolve_path
from runner.scenario.networks.versions import check_versions, initial_version
from runner.scenario.observers.observe import ObserveField, read_observe
from runner.scenario.problems import Loc, misspelt, unknown_name

_VERBATIM_KEYS = (
    "run",
    "env",
    "files",
    "lists",
    "version",
    "bugs_path",
    "addresses",
    "data",
    "log",
    "snapshot",
)


class GroupFields(Values):
    """A group of nodes that share a program and its configuration.

    With ``driver: local``, Seatrial starts the nodes from ``run`` or ``use``. With ``attach`` and ``ssh``, it
    locates existing nodes with ``find``. For Docker and Kubernetes, see ``containers`` and ``pods``. The
    topic ``commands`` lists the variables that ``run``, ``env`` and ``files`` can use.
    """

    group: NameField | None = None
    """Name of the group, for use in node selectors. Default: ``nodes``."""
    names: NameField | None = None
    """Prefix of the node names: ``m`` gives m1, m2 and so on. Requires ``count``. Default: ``n``."""
    count: Annotated[int, Field(ge=1, le=MAX_NODES)] | None = None
    """Number of nodes. Without it, the group is one node, named after ``group`` or else n1."""
    use: Literal["devnet"] | None = None
    """Runs the built-in blockchain instead of a command."""
    layer: DurationField | None = None
    """Block interval of the devnet, from 50ms to 1h. Default: ``1s``."""
    bugs: NamesField | None = None
    """Known devnet bugs to enable."""
    bugs_path: str | None = None
    """Folder with additional devnet bugs."""
    run: Annotated[list[SecretArgument], Field(min_length=1)] | None = None
    """Command and arguments that start a node, in the scenario's folder, with output in ``logs/NODE.log``.
    For existing nodes, the command that restarts a killed node. An argument may be a secret:
    ``{env: NAME}`` or ``{file: PATH}``.
    """
    env: dict[str, SecretArgument] | None = None
    """Environment variables added for ``run``. A value may be ``{env: NAME}`` or ``{file: PATH}``."""
    files: dict[str, Argument] | None = None
    """Files to write into the node's data folder before it starts. Each key is a path inside that folder, and
    its value is the path of a template, in which the node's variables are expanded.
    """
    snapshot: Annotated[Argument, Field(min_length=1)] | None = None
    """Folder of existing data with which each node's data folder begins, such as ``backups/$name``. It is
    never changed. ``setup`` and ``files`` apply on top of it, and a wipe returns the node to that state.

    A node gets reflinks if the folder and the run share a file system that has them, else an overlay, else a
    sparse copy. The copy is also needed if the folder contains a mount or, without root, another user's
    files. A symbolic link that leads out of the folder is replaced by a copy of its target. Trials identify
    the folder by its files' names, sizes and modification times.
    """
    lists: dict[NameField, NodeList] = Field(default_factory=dict)
    """Named lists, such as peer addresses, that commands use as ``$NAME``."""
    ports: dict[Annotated[str, Field(pattern=r"^[a-z][a-z0-9_]*$")], PortField] | None = None
    """Ports that the node listens on, by name. Commands use them as ``$port_NAME``."""
    ready: Ready | None = None
    """Readiness check that determines when a node has started."""
    stop: StopSettings | None = None
    """Signal, timeout and clean exit codes of a graceful stop: ``{timeout: 2m, clean_codes: [0]}``."""
    restarts: Literal["never", "always"] = "never"
    """Restart policy for a process that exits by itself."""
    stake: float | list[float] | dict[str, int] | None = None
    """Voting weight: one value, a list assigned round-robin, or node counts per value (``{40: 1, 10: 3}``).
    ``0`` is for a node that does not vote. Default: ``1``.
    """
    zones: str | list[str] | dict[str, int] | None = None
    """Zones of the nodes: one value, a list assigned round-robin, or node counts per zone."""
    version: VersionName | None = None
    """Name of the initial version, such as ``1.4.2``. The devnet uses ``v1``."""
    versions: Annotated[dict[VersionName, Version], Field(min_length=1, default_factory=dict)]
    """Other versions of the program, by name, for the ``upgrade`` fault."""
    helper: bool = False
    """Marks a supporting service, such as a proxy or database. Helpers are not in the graph, the quorum or
    ``nodes``, and ``network.observe`` does not apply to them. Select them by node or group name. They do not
    count towards the blast radius, and ``isolate`` and ``eclipse`` cut them off like any other node.
    """
    byzantine: bool = False
    """Whether the nodes are Byzantine from the start: they owe no check, their reports are no evidence, and
    their stake counts against the quorum and ``f``.
    """
    waits: bool = False
    """Whether the nodes stay stopped until a ``start`` or ``churn`` step starts them."""
    find: FindFields | None = None
    """Method for locating an existing node. Required with ``attach`` and ``ssh``."""
    host: str | list[str] | None = None
    """With ``ssh``, the inventory hosts or groups to assign round-robin. Default: all hosts."""
    addresses: Annotated[list[Argument], Field(min_length=1)] | None = None
    """IP addresses of an existing node that shares its network namespace with other nodes."""
    data: Annotated[Argument, Field(min_length=1)] | None = None
    """Path of an existing node's data folder."""
    log: Annotated[Argument, Field(min_length=1)] | None = None
    """Path of an existing node's log file."""
    observe: ObserveField | None = None
    """Queries that poll this group's nodes for facts. Default: ``network.observe``."""

    @model_validator(mode="after")
    def _names_of_many(self) -> GroupFields:
        """Reject ``names``, the prefix of numbered node names, without a node ``count``."""
        if self.names is not None and self.count is None:
            raise ValueError("'names' is a prefix for numbered nodes: add 'count'")
        return self


@dataclass(frozen=True)
class ParsedGroup:
    """A parsed group with its name and members, if known. ``validated`` is None if it is invalid."""

    loc: Loc
    name: str
    members: tuple[str, ...]
    use: str | None
    layer: Duration | None
    validated: Group | None
    named: bool = True
    members_known: bool = True
    """Whether ``members`` is reliable. False if a field that determines it is invalid."""


def read_groups(
    raw: Any, loc: Loc, read: Callable[[Any, Loc], ParsedGroup | None], context: Context
) -> tuple[tuple[ParsedGroup, ...], bool]:
    """Parse a network's ``nodes``, which is one group or a list of groups, calling ``read`` for each.

    Return the groups that could be parsed, and whether the names of all nodes are known. They are not after
    an error such as an invalid ``count``. Also report a network that has too many nodes, or only helpers.
    """
    if raw is not None and not isinstance(raw, dict | list):
        context.report.add(
            loc,
            f"{format_value(raw)} is not a node group: write {{count: 9, use: devnet}} or a list of groups",
        )
        return (), False
    if isinstance(raw, list) and len(raw) > 1 and all(isinstance(one, str) for one in raw):
        context.report.add(loc, f"'nodes' lists groups, not names: write {{count: {len(raw)}, use: devnet}}")
        return (), False
    if isinstance(raw, list) and not raw:
        context.report.add(loc, "'nodes' is empty: define at least one group")
    groups: list[ParsedGroup] = []
    all_members_known = raw is not None
    node_count = 0
    for index, raw_group in enumerate(ensure_list(raw)):
        group_loc = (*loc, index) if isinstance(raw, list) else loc
        group = read(raw_group, group_loc)
        if group is None or not group.members_known:
            all_members_known = False
        if group is None:
            continue
        node_count += len(group.members)
        if node_count > MAX_NODES:
            text = (
                f"the network reaches {node_count:,} nodes here, and the limit is {MAX_NODES:,}: "
                "lower 'count'"
            )
            context.report.add(group_loc, text)
            return tuple(groups), False
        groups.append(group)
        _check_helper(group, raw_group, context)
    all_are_parsed = groups and len(groups) == len(ensure_list(raw))
    if all_are_parsed and all(parsed.validated and parsed.validated.helper for parsed in groups):
        text = "every group is a helper: remove 'helper' from the nodes under test"
        context.report.add((*groups[0].loc, "helper"), text, key=True)
        all_members_known = False
    elif all_are_parsed and not any(map(_may_be_honest, groups)):
        loc = next(one.loc for one in groups if one.validated and one.validated.byzantine)
        text = "no honest node is left to check: put the honest nodes in a group without 'byzantine'"
        context.report.add((*loc, "byzantine"), text, key=True)
    return tuple(groups), all_members_known


def _may_be_honest(group: ParsedGroup) -> bool:
    return group.validated is None or not (group.validated.helper or group.validated.byzantine)


def _check_helper(group: ParsedGroup, raw: Mapping[str, Any], context: Context) -> None:
    """Report a helper group that has no name, or that has a stake."""
    if group.validated is None or not group.validated.helper:
        return
    if "group" not in raw:
        context.report.add((*group.loc, "helper"), "a helper is selected only by name: add 'group'", key=True)
    if "stake" in raw:
        context.report.add((*group.loc, "stake"), "a helper has no vote: remove 'stake'", key=True)


def read_group(raw: Any, loc: Loc, driver: str | None, context: Context) -> ParsedGroup | None:
    """Parse and check a group of nodes that Seatrial starts or attaches to.

    Problems are added to the context's report. Return None if the fields cannot be parsed at all.
    """
    if not isinstance(raw, dict):
        context.report.add(
            loc,
            f"{format_value(raw)} is not a node group: "
            f"write {{group: miners, names: m, count: 4, use: devnet}}",
        )
        return None
    # A missing or unknown driver is assumed to start its nodes.
    starts_nodes = driver is None or driver not in DRIVERS or driver_keys(driver).starts_nodes
    rejected_keys = reject_attach_keys(raw, loc, context) if starts_nodes else set()
    # Parse the fields, except those that were just rejected and ``observe``, which is parsed below.
    own_fields = {key: value for key, value in raw.items() if key not in {*rejected_keys, "observe"}}
    verbatim = _with_source_text(own_fields, loc, context)
    fields = validate_model(GroupFields, verbatim, loc, context.report, what="a group of nodes")
    if fields is None:
        return None
    collect(fields, verbatim, loc, context)  # records the references to nodes, facts and times
    members = _members(fields)
    hosts = assign_hosts(fields.host, len(members), (*loc, "host"), context)
    # A group that Seatrial starts must say what to run. A group of existing nodes must say how to find them.
    if starts_nodes:
        _check_program(fields, verbatim, loc, context)
    else:
        max_per_host = max(Counter(hosts).values(), default=len(members))
        check_attach_group(
            fields.find,
            max_per_host,
            verbatim,
            loc,
            context,
            driver=str(driver),
            shortage=describe_shortage(hosts),
        )
    check_ready(fields.ready, loc, context)
    if context.hosts is not None:  # the network has an inventory of remote hosts
        _check_absolute_paths(fields, loc, context)
    group = _build_group(fields, verbatim, loc, members, hosts, context)
    group = with_observe(group, raw, loc, context)
    return ParsedGroup(
        loc,
        name=fields.group or "nodes",
        members=members,
        use=fields.use,
        layer=fields.layer,
        validated=group,
        named=fields.group is not None,
        members_known=_are_members_known(fields, raw),
    )


def _check_absolute_paths(fields: GroupFields, loc: Loc, context: Context) -> None:
    """Report a relative ``data`` or ``log`` path in a group on remote hosts."""
    for key in ("data", "log"):
        if (path := getattr(fields, key)) is not None and not path.startswith("/"):
            text = f"'{path}' is a path on the node's host and must be absolute"
            context.report.add((*loc, key), text)


def _are_members_known(fields: GroupFields, raw: Mapping[str, Any]) -> bool:
    """Return whether a group's node names can be trusted, even if the group has errors.

    The names follow from the keys ``group``, ``names`` and ``count``. If one of those is invalid or misspelt,
    the names come from a default that the user did not intend.
    """
    for key in ("group", "names", "count"):
        if key in raw:
            if getattr(fields, key) is None:  # validation dropped the invalid value
                return False
        elif misspelt(key, raw, keys_of(GroupFields)):
            return False
    return True


def _with_source_text(raw: dict[str, Any], loc: Loc, context: Context) -> dict[str, Any]:
    """Return a group's fields with their commands and paths exactly as the user wrote them.

    YAML converts unquoted text that looks like a number, so that the argument ``1.10`` would become ``1.1``.
    The original text is restored in the group itself, and in its ``find``, ``ready`` and ``versions``.
    """
    verbatim = restore_source_text(raw, loc, _VERBATIM_KEYS, context)
    for key, text_keys in (("find", tuple(FindFields.model_fields)), ("ready", ("http", "log"))):
        if isinstance(verbatim.get(key), dict):
            verbatim[key] = restore_source_text(verbatim[key], (*loc, key), text_keys, context)
    if isinstance(verbatim.get("versions"), dict):
        versions = dict(verbatim["versions"])
        for name, version in verbatim["versions"].items():
            if isinstance(version, dict):
                version_loc = (*loc, "versions", name)
                versions[name] = restore_source_text(version, version_loc, ("run", "env"), context)
        verbatim["versions"] = versions
    return verbatim


def with_observe(made: Group | None, raw: Mapping[str, Any], loc: Loc, context: Context) -> Group | None:
    """Return the group with its own ``observe`` settings, if any, or None if they are invalid.

    ``made`` is the parsed group, or None if it is already invalid.
    """
    if "observe" not in raw:
        return made
    observe = read_observe(raw["observe"], (*loc, "observe"), made.ports if made else {}, context)
    return None if made is None or observe is None else replace(made, observe=observe)


def _members(fields: GroupFields) -> tuple[str, ...]:
    """Return the node names: ``count`` numbered names, or one node named after the group."""
    if fields.count is None:
        return (fields.group or "n1",)
    prefix = fields.names or "n"
    return tuple(f"{prefix}{i}" for i in range(1, fields.count + 1))


def check_ready(ready: Ready | None, loc: Loc, context: Context) -> None:
    """Require a readiness check to have exactly one of ``port``, ``http`` and ``log``."""
    if ready is not None and sum(method is not None for method in (ready.port, ready.http, ready.log)) != 1:
        text = "'ready' needs exactly one of port, http and log"
        context.report.add((*loc, "ready"), text, key=True)


def _check_program(fields: GroupFields, raw: Mapping[str, Any], loc: Loc, context: Context) -> None:
    """Check the fields that say what a started group runs: command or devnet, files, versions and bugs."""

    def report_key(key: str, message: str) -> None:
        context.report.add((*loc, key), message, key=True)

    if fields.use is None and fields.run is None and "use" not in raw and "run" not in raw:
        context.report.add(loc, "a group needs 'use: devnet' or 'run' (a command)")
    if fields.use is not None:
        for key in ("run", "ready", "files", "lists", "env", "ports"):
            if key in raw:
                report_key(
                    key, f"'{key}' applies only to custom commands: remove it, or remove 'use: {fields.use}'"
                )
    else:
        for key in ("bugs", "bugs_path", "layer"):
            if key in raw and "use" not in raw:
                report_key(key, f"'{key}' requires 'use: devnet'")
    if fields.layer is not None and (fields.layer.is_protocol or not 0.05 <= fields.layer.seconds() <= 3600):
        report_key("layer", f"'layer' (the block interval) must be 50ms to 1h, not {fields.layer}")
    _check_lists(fields, loc, context)
    _check_file_names(fields, loc, context)
    first_version = initial_version(fields.version, fields.use)
    check_versions(fields.versions, first_version, fields.use, loc, context)
    _check_bugs(fields, raw, loc, context)


def _check_lists(fields: GroupFields, loc: Loc, context: Context) -> None:
    """Report a group's node ``lists`` that select by observations, of which there are none before a start."""
    for name, node_list in (fields.lists or {}).items():
        if node_list is not None and (node_list.where is not None or graph_criterion(node_list.by)):
            key = "by" if node_list.where is None else "where"
            text = f"'{key}' needs observations, but lists are built before the nodes start: name the nodes"
            context.report.add((*loc, "lists", name, key), text, key=True)


def _check_file_names(fields: GroupFields, loc: Loc, context: Context) -> None:
    """Report a group's ``files`` whose paths could lead out of the node's data folder."""
    for name in fields.files or {}:
        if PurePosixPath(name).is_absolute() or ".." in PurePosixPath(name).parts:
            context.report.add(
                (*loc, "files", name),
                f"'{name}' must be inside the node's data folder: use a relative path without '..'",
                key=True,
            )


def _check_bugs(fields: GroupFields, raw: Mapping[str, Any], loc: Loc, context: Context) -> None:
    """Check a group's ``bugs_path`` or, without one, the bug names of the group and its versions."""
    folder = bugs_folder(fields.bugs_path, loc, context)
    if folder is not None and not folder.is_dir():
        context.report.add((*loc, "bugs_path"), f"'{fields.bugs_path}' is not a folder")
    if folder is None:  # checking custom bug names would mean executing the folder's code
        _check_bug_names(fields.bugs or (), raw.get("bugs"), loc, context)
        for name, version in fields.versions.items():
            _check_bug_names(
                version.bugs or (), raw["versions"][name].get("bugs"), (*loc, "versions", name), context
            )


def _check_bug_names(bugs: Sequence[str], raw: Any, loc: Loc, context: Context) -> None:
    """Report unknown devnet bug names."""
    if not bugs:
        return
    from runner.devnet.bugs import catalogue

    known_bugs = sorted(catalogue())
    for index, bug in enumerate(bugs):
        if bug not in known_bugs:
            bug_loc = (*loc, "bugs", index) if isinstance(raw, list) else (*loc, "bugs")
            context.report.add(
                bug_loc, unknown_name(f"the built-in network has no bug '{bug}'", bug, known_bugs)
            )


def bugs_folder(path: str | None, loc: Loc, context: Context) -> Path | None:
    """Return the folder of custom devnet bugs that the group at ``loc`` names in ``bugs_path``, if any.

    A relative path is resolved against the file's folder, or the working directory for a command-line
    override.
    """
    if path is None:
        return None
    return resolve_path(path, (*loc, "bugs_path"), context)


def _build_group(
    fields: GroupFields,
    raw: Mapping[str, Any],
    loc: Loc,
    members: tuple[str, ...],
    hosts: tuple[str, ...],
    context: Context,
) -> Group | None:
    """Build the group, assigning stakes and zones to its members; None if either is invalid."""
    stakes = assign_stakes(fields.stake, members, (*loc, "stake"), context)
    zones = _assign_zones(fields.zones, members, (*loc, "zones"), context)
    folder = bugs_folder(fields.bugs_path, loc, context)
    if stakes is None or zones is None:
        return None
    # ``about_hosts`` has the inventory entries, which give the nodes their labels and default zones.
    known_hosts = [context.about_hosts[host] for host in hosts if host in context.about_hosts]
    if fields.zones is None and known_hosts:
        zones = tuple(host.zone or "" for host in known_hosts)
    return Group(
        name=fields.group or "nodes",
        members=members,
        use=fields.use,
        run=tuple(fields.run or ()),
        bugs=fields.bugs or (),
        bugs_path=str(folder) if folder is not None else None,
        env=fields.env or {},
        files=fields.files or {},
        snapshot=fields.snapshot,
        lists=fields.lists,
        ports=fields.ports or {},
        ready=fields.ready,
        stop=fields.stop,
        restarts=fields.restarts,
        stakes=stakes,
        zones=zones,
        hosts=hosts,
        labels=tuple(host.labels for host in known_hosts) if any(host.labels for host in known_hosts) else (),
        version=initial_version(fields.version, fields.use),
        versions=fields.versions,
        waits=fields.waits,
        helper=fields.helper,
        byzantine=fields.byzantine,
        options={"layer": fields.layer} if fields.layer is not None else {},
        find=fields.find.methods() if fields.find is not None else {},
        addresses=tuple(fields.addresses or ()),
        data=fields.data,
        log=fields.log,
        stay_down=frozenset(members) if _stays_down(fields) else frozenset(),
    )


def _stays_down(fields: GroupFields) -> bool:
    """Return whether the group's nodes cannot be restarted.

    Existing nodes need a ``run`` command, unless they are systemd units or containers.
    """
    find = fields.find
    return find is not None and find.unit is None and find.container is None and not fields.run


def assign_stakes(
    stake: float | list[float] | dict[str, int] | None, members: tuple[str, ...], loc: Loc, context: Context
) -> tuple[float, ...] | None:
    """Assign stakes to members: one value, a list round-robin, or counts (``{40: 1, 10: 3}``)."""
    if stake is None:
        return (1.0,) * len(members)
    if isinstance(stake, dict):
        invalid = [key for key in stake if not re.fullmatch(r"\d+(?:\.\d+)?", key)]
        if invalid:
            context.report.add(
                (*loc, invalid[0]),
                f"'{invalid[0]}' is not a valid stake: map stakes to node counts, as in {{40: 1, 10: 3}}",
                key=True,
            )
            return None
        stakes = _assign_by_count({float(key): count for key, count in stake.items()}, members, loc, context)
    else:
        stakes = _round_robin(ensure_list(stake), members, loc, context)
    if stakes is not None and any(not 0 <= value < 1e15 for value in stakes):
        context.report.add(loc, "every stake must be 0 or more, and less than 1e15; only their ratios matter")
        return None
    return None if stakes is None else tuple(float(value) for value in stakes)


def _assign_zones(
    zones: str | list[str] | dict[str, int] | None, members: tuple[str, ...], loc: Loc, context: Context
) -> tuple[str, ...] | None:
    """Assign zones to members: one value, a list round-robin, or node counts per zone."""
    if zones is None:
        return ("",) * len(members)
    if isinstance(zones, dict):
        return _assign_by_count(zones, members, loc, context)
    return _round_robin(ensure_list(zones), members, loc, context)


def _round_robin(
    values: list[Any], members: tuple[str, ...], loc: Loc, context: Context
) -> tuple[Any, ...] | None:
    """Assign the values to the members in rotation; report an empty list and return None."""
    if not values:
        context.report.add(loc, "the list is empty: give at least one value to assign to the nodes")
        return None
    return tuple(values[i % len(values)] for i in range(len(members)))


def _assign_by_count(
    counts: Mapping[Any, int], members: tuple[str, ...], loc: Loc, context: Context
) -> tuple[Any, ...] | None:
    """Repeat each value by its count; report and return None unless that gives one per member."""
    total = sum(counts.values())
    if total != len(members) or any(count < 1 for count in counts.values()):
        listing = ", ".join(f"{format_scalar(value)}: {count}" for value, count in counts.items())
        context.report.add(
            loc, f"{{{listing}}} assigns values to {total} nodes, but the group has {len(members)}"
        )
        return None
    return tuple(value for value, count in counts.items() for _ in range(count))
