"""Parsing and validation of ``network``: driver, groups, setup, units and observers.

Drivers start and manage the network itself.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Annotated, Any

from pydantic import Field

from faults.fields import Duration, DurationField, Values, format_value
from faults.quorum import DEFAULT_QUORUM, parse_quorum
from runner.evidence.observed.builtin_facts import FINALITY_LAG
from runner.networks.description import UdpPeering
from runner.networks.drivers import DRIVERS, driver_keys, group_of
from runner.predicates.facts.bounds import GRAPH_FACTS
from runner.predicates.facts.node_bounds import COMPUTED_FACTS
from runner.scenario.checks.windows import STANDARD_UNITS
from runner.scenario.document.parameters import ensure_list
from runner.scenario.document.parse_context import Context
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.document.top_level import StandardFields
from runner.scenario.model import Group, Links, Network, Observe
from runner.scenario.networks import discovery, driver_settings
from runner.scenario.networks.deploy import read_deploy
from runner.scenario.networks.genesis import read_genesis
from runner.scenario.networks.groups import ParsedGroup, read_group, read_groups
from runner.scenario.networks.hosts import read_hosts
from runner.scenario.networks.links import read_links
from runner.scenario.networks.node_variables import check_node_variables
from runner.scenario.networks.participants import read_participants
from runner.scenario.networks.setup_steps import read_setup
from runner.scenario.networks.topology import read_topology
from runner.scenario.observers.call_fields import read_calls
from runner.scenario.observers.fact_types import types_of
from runner.scenario.observers.layers import unit_conflicts
from runner.scenario.observers.observe import (
    DEVNET,
    facts_of,
    preset_calls,
    protocols_of,
    queries_of,
    read_observe,
)
from runner.scenario.problems import (
    Loc,
    UnknownName,
    misspelt,
    unknown_name,
)
from runner.scenario.timeline.request_steps import read_operations

NETWORK_KEYS = (
    "driver",
    "nodes",
    "participants",
    "deploy",
    "disposable",
    "setup",
    "observe",
    "calls",
    "units",
    "genesis",
    "quorum",
    "links",
    "topology",
    "udp",
    "operations",
    "workload",
    "recovery",
    "waive",
    "halt",
    "skip",
    "skip_if_unsupported",
    "accept",
)
DEFAULT_LAYER_S = 1.0
KERNEL_FACTS = frozenset({*GRAPH_FACTS, "degree", "restarts"})
"""Facts that are available without querying the nodes."""
BASE_FACTS = frozenset({"height", "head", "finalized"})
"""Facts from which other facts are derived."""


@dataclass(frozen=True)
class ParsedNetwork:
    """The result of parsing a network.

    ``complete`` means that all nodes are known. ``facts`` is None if the available facts are unknown.
    """

    network: Network | None
    groups: tuple[ParsedGroup, ...] = ()
    complete: bool = False
    units: Mapping[str, float] | None = None
    facts: frozenset[str] | None = None
    quorum: float = DEFAULT_QUORUM
    links: tuple[Links, ...] = ()


class OwnershipFields(Values):
    """What a run may do to a network that it has not created."""

    disposable: bool = False
    """Whether an existing network may lose its data, and go down as a whole. Without it, Seatrial refuses a
    step that wipes a node, or that kills, pauses or restarts all voters at once. A network that Seatrial
    starts or deploys is always disposable.
    """


def read_network(raw: Any, loc: Loc, context: Context) -> ParsedNetwork:
    """Parse the network at ``loc`` as far as possible, and add problems to the context's report.

    The result has a ``Network`` only if all groups are valid, and their nodes are known or will be
    discovered.
    """
    if not isinstance(raw, dict):
        if raw is not None:
            context.report.add(
                loc, "'network' must be a mapping (driver, nodes, …) or the path of a network file"
            )
        return ParsedNetwork(None)

    # Read the driver and the nodes first, because the other sections depend on them.
    driver = _read_driver(raw, loc, context)
    settings = (
        driver_settings.read_driver_settings(raw, loc, driver, context)
        if driver and driver in DRIVERS
        else {}
    )
    read_hosts(raw, loc, settings, context)
    deploy = read_deploy(raw, loc, driver, context)
    # Only a driver that discovers its nodes, such as Docker, has its own model of a group.
    group_model = group_of(driver or "")

    def read_one_group(raw_group: Any, group_loc: Loc) -> ParsedGroup | None:
        if group_model is not None:
            return discovery.read_discovered(raw_group, group_loc, group_model, raw, context)
        return read_group(raw_group, group_loc, driver, context)

    groups, all_members_known = read_groups(
        raw.get("nodes") if driver else None, (*loc, "nodes"), read_one_group, context
    )
    if "nodes" in raw and not groups:  # every other section refers to the nodes
        _check_keys(raw, loc, driver or "", context)
        return ParsedNetwork(None)
    groups = read_participants(raw, loc, groups, context)

    # Read the other sections. Each reader reports its own problems, so that the user sees all at once.
    units = _read_units(raw.get("units"), (*loc, "units"), groups, context)
    observe = _read_observers(raw.get("observe"), (*loc, "observe"), groups, context)
    facts = None if observe is None else _read_facts(observe, groups, driver, context)
    if len(groups) < len(ensure_list(raw.get("nodes"))) or _has_lost_facts(groups, context):
        facts = None
    setup = read_setup(raw.get("setup"), (*loc, "setup"), context)
    _check_setup_applies(raw, loc, driver, context)
    genesis = read_genesis(raw.get("genesis"), (*loc, "genesis"), setup, facts, context)
    preset_quorums = (one.quorum for one in protocols_of(observe or (), members(groups)).values())
    preset_quorum = next(filter(None, preset_quorums), None)
    quorum = preset_quorum if preset_quorum and "quorum" not in raw else _read_quorum(raw, loc, context)
    standard = read_standard_fields(raw, loc, context)
    standard_units = tuple(unit for unit in STANDARD_UNITS if unit not in units)
    units.update({unit: STANDARD_UNITS[unit] for unit in standard_units})
    links = read_links(raw.get("links"), (*loc, "links"), context)
    udp = _read_udp(raw.get("udp"), (*loc, "udp"), groups, context)
    own = {"disposable": raw["disposable"]} if "disposable" in raw else {}
    ownership = validate_model(OwnershipFields, own, loc, context.report) or OwnershipFields()
    operations = read_operations(raw.get("operations"), (*loc, "operations"), context)
    calls = read_calls(
        raw.get("calls"),
        (*loc, "calls"),
        context,
        inherited=preset_calls(_all_queries(observe or (), groups)),
        groups=[group.name for group in members(groups)] if len(members(groups)) == len(groups) else None,
    )
    _check_keys(raw, loc, driver or "", context)
    if group_model is not None:
        discovery.check_groups(groups, context)

    # Build the network. ``complete`` means that the scenario itself names all nodes, without discovery.
    complete = driver in DRIVERS and all_members_known and bool(groups)
    will_be_discovered = group_model is not None and bool(groups)
    all_groups_are_valid = all(group.validated is not None for group in groups)
    network = None
    if (complete or will_be_discovered) and observe is not None and all_groups_are_valid:
        network = Network(
            driver or "",
            members(groups),
            setup,
            observe,
            units,
            quorum,
            links,
            place=settings,
            surveyed=complete,
            genesis=genesis,
            udp=udp,
            file=os.path.realpath(context.report.key_position((*loc, "driver")).file),
            deploy=deploy,
            disposable=ownership.disposable,
            operations=operations,
            calls=calls,
            has_quorum="quorum" in raw or preset_quorum is not None,
            recovery=standard.recovery,
            waive=tuple(standard.waive or ()),
            standard_units=standard_units,
        )
        _check_whole_network(network, groups, loc, context, all_nodes_known=complete)
    topology = read_topology(raw, loc, network, context)
    if topology and network:
        network = replace(network, topology=topology)
    return ParsedNetwork(
        network,
        groups=groups,
        complete=complete and not _has_invalid(("zones",), loc, context),
        units=None if _has_invalid(("use", "units"), loc, context) else units,
        facts=facts if groups and not _has_invalid(("use",), loc, context) else None,
        quorum=quorum,
        links=links,
    )


def _has_lost_facts(groups: tuple[ParsedGroup, ...], context: Context) -> bool:
    return any(
        path[-1] in ("facts", "graphs") and "observe" in path for path in context.report.dropped
    ) or any(
        group.validated is None and context.report.found_within((*group.loc, "observe")) for group in groups
    )


def _has_invalid(keys: tuple[str, ...], loc: Loc, context: Context) -> bool:
    return any(
        key in path for path in context.report.document_paths if path[: len(loc)] == loc for key in keys
    )


def read_standard_fields(raw: Mapping[str, Any], loc: Loc, context: Context) -> StandardFields:
    """Parse ``recovery`` and ``waive`` of a scenario or its network. Report and omit invalid ones."""
    own = {key: raw[key] for key in StandardFields.model_fields if key in raw}
    fields = validate_model(StandardFields, own, loc, context.report) or StandardFields()
    if recovery := fields.recovery:
        context.mention("duration", recovery, (*loc, "recovery"))
        if recovery.value <= 0 or recovery.unit.removesuffix("s") in STANDARD_UNITS:
            context.report.add((*loc, "recovery"), f"'recovery' must be a time such as 30s, not {recovery}")
    for index, waiver in enumerate(fields.waive or ()):
        waiver_loc = (*loc, "waive", index) if isinstance(own["waive"], list) else (*loc, "waive")
        context.free_text((*waiver_loc, "reason"))
        for name in waiver.nodes or ():
            context.mention("target", name, (*waiver_loc, "nodes"))
    return fields


def _check_setup_applies(raw: Mapping[str, Any], loc: Loc, driver: str | None, context: Context) -> None:
    """Report ``setup`` in a network that Seatrial neither starts with its driver nor deploys."""
    if driver and not driver_keys(driver).starts_nodes and "setup" in raw and "deploy" not in raw:
        text = "'setup' applies only to networks that Seatrial starts, not to an existing network"
        context.report.add((*loc, "setup"), text, key=True)


def _check_whole_network(
    network: Network, groups: tuple[ParsedGroup, ...], loc: Loc, context: Context, *, all_nodes_known: bool
) -> None:
    """Check the node variables, the stakes, and the units in which the groups report their facts."""
    stakes = [stake for group in network.groups if not group.helper for stake in group.stakes]
    if stakes and not any(stakes):
        context.report.add((*loc, "nodes"), "no node has stake: give the voters a 'stake' above 0", key=True)
    if all_nodes_known:
        check_node_variables(network, groups, context)
    for call in network.calls:
        asked = [group for group in network.groups if group.name in call.groups or not call.groups]
        queries = [query for group in asked for query in queries_of(network, group)]
        has_port = call.request.ports or any(query.ports or query.use for query in queries)
        if asked and not (has_port or call.request.command):
            text = "the call needs 'ports', because no query has any: write, for example, {rpc: 26657}"
            context.report.add((*loc, "calls", call.name), text)
    for text in unit_conflicts(network):
        context.report.add((*loc, "nodes"), text, key=True)


def _read_driver(raw: Mapping[str, Any], loc: Loc, context: Context) -> str | None:
    """Return the driver's name; report a missing or unknown one and return None."""
    driver = raw.get("driver")
    if driver is None:
        if "driver" not in raw and not misspelt("driver", raw, NETWORK_KEYS):
            context.report.add(loc, "'driver' is missing in the network: write driver: local")
        return None
    if str(driver) not in DRIVERS:
        known_drivers = list(DRIVERS)
        context.report.add(
            (*loc, "driver"),
            context.plugins.problem(DRIVERS, str(driver))
            or UnknownName(
                f"'{driver}' is not a known driver ({', '.join(known_drivers)})", str(driver), known_drivers
            ),
        )
        return None
    context.plugins.add(DRIVERS.plugin(str(driver)))
    return str(driver)


def _check_keys(raw: Mapping[str, Any], loc: Loc, driver: str, context: Context) -> None:
    """Report a missing ``nodes``, unknown keys, and keys that belong to other drivers."""
    if "nodes" not in raw and not misspelt("nodes", raw, NETWORK_KEYS):
        context.report.add(loc, "'nodes' is missing in the network: write nodes: {count: 9, use: devnet}")
    known_keys = [*NETWORK_KEYS, *driver_settings.setting_keys(driver)]
    for key in raw:
        if key in known_keys:
            continue
        owners = driver_settings.drivers_with_key(key)
        if not owners:
            context.report.add(
                (*loc, key), context.report.unknown_key((*loc, key), known_keys, "the network"), key=True
            )
        elif driver in DRIVERS:  # an unknown driver has been reported already
            message = f"'{key}' belongs to driver {' and '.join(owners)}, not to {driver}"
            context.report.add((*loc, key), message, key=True)


def _read_units(raw: Any, loc: Loc, groups: tuple[ParsedGroup, ...], context: Context) -> dict[str, float]:
    """Resolve protocol units, which may reference each other, to seconds. Devnet adds ``layer``."""
    units: dict[str, float] = {}
    if any(group.use == "devnet" for group in groups):
        units["layer"] = next(
            (group.layer.seconds() for group in groups if group.layer and not group.layer.is_protocol),
            DEFAULT_LAYER_S,
        )
    if raw is None:
        return units
    # The model wraps the key ``units``, so its path is that of the network.
    fields = validate_model(_UnitFields, {"units": raw}, loc[:-1], context.report)
    if fields is None:
        return units
    declared = _valid_units(fields.units, loc, context)
    return _resolve_units(declared, units, loc, context)


def _valid_units(declared: Mapping[str, Duration], loc: Loc, context: Context) -> dict[str, Duration]:
    """Return the declared protocol units, except those with a reserved name or no length; report those."""
    valid: dict[str, Duration] = {}
    for name, length in declared.items():
        if name in ("ms", "s", "m", "h", "min", "sec") or name.rstrip("s") in ("block", "height"):
            text = f"'{name}' is reserved and cannot name a protocol time unit"
            context.report.add((*loc, name), text, key=True)
        elif length.value <= 0:
            context.report.add((*loc, name), f"a protocol time unit must be longer than 0s, not {length}")
        else:
            valid[name] = length
    return valid


def _resolve_units(
    declared: Mapping[str, Duration], built_in: Mapping[str, float], loc: Loc, context: Context
) -> dict[str, float]:
    """Return the length in seconds of the ``built_in`` units and of the ``declared`` ones.

    A unit whose length is given in an unknown unit, or is circular, is reported and left out.
    """
    units, unresolved = dict(built_in), dict(declared)
    # Each round resolves the units that are given in clock time or in a unit that is already resolved.
    while unresolved:
        resolvable = {
            unit: length
            for unit, length in unresolved.items()
            if not length.is_protocol or _seconds_if_known(length, units) is not None
        }
        if not resolvable:
            for name, duration in unresolved.items():
                text = f"'{duration}': there is no unit '{duration.unit}'"
                context.report.add((*loc, name), UnknownName(text, duration.unit, [*units, *unresolved]))
            break
        for name, duration in resolvable.items():
            units[name] = duration.seconds(units)
            del unresolved[name]
    return units


class _UnitFields(Values):
    units: dict[Annotated[str, Field(pattern=r"^[a-z][a-z_]+$")], DurationField]


def _seconds_if_known(duration: Duration, units: Mapping[str, float]) -> float | None:
    try:
        return duration.seconds(units)
    except KeyError:
        return None


def _default_ports(groups: tuple[ParsedGroup, ...]) -> dict[str, int]:
    """Return the ports for queries without their own: those of the first non-helper group that has any."""
    for group in groups:
        if group.validated and group.validated.ports and not group.validated.helper:
            return dict(group.validated.ports)
    return {}


def _read_observers(
    raw: Any, loc: Loc, groups: tuple[ParsedGroup, ...], context: Context
) -> tuple[Observe, ...] | None:
    """Return the network's queries; None if they are invalid."""
    return () if raw is None else read_observe(raw, loc, _default_ports(groups), context)


def _all_queries(queries: tuple[Observe, ...], groups: tuple[ParsedGroup, ...]) -> list[Observe]:
    return [*queries, *(query for group in members(groups) for query in group.observe or ())]


def _read_facts(
    queries: tuple[Observe, ...], groups: tuple[ParsedGroup, ...], driver: str | None, context: Context
) -> frozenset[str] | None:
    """Return the names of all available facts; None if nothing is observed and the driver is unknown."""
    all_queries = _all_queries(queries, groups)
    if not queries and any(group.use == "devnet" for group in groups):
        all_queries.append(DEVNET)
    if not all_queries:
        return KERNEL_FACTS if driver in DRIVERS else None
    context.fact_types = types_of(all_queries)
    return _available_facts(facts_of(all_queries))


def _available_facts(reported: frozenset[str]) -> frozenset[str]:
    """Return all available facts, given the facts that the nodes report."""
    derived = {*COMPUTED_FACTS, "height"} - {FINALITY_LAG} if reported & BASE_FACTS else set()
    return reported | KERNEL_FACTS | derived


def _read_udp(raw: Any, loc: Loc, groups: tuple[ParsedGroup, ...], context: Context) -> UdpPeering | None:
    """Parse the ``udp`` settings; return None if they are absent or malformed.

    Report an ``idle`` time that is below 1 s or in protocol units, and port names that no group declares.
    """
    udp = None if raw is None else validate_model(UdpPeering, raw, loc, context.report, what="'udp'")
    if udp is None:
        return None
    if udp.idle is not None and (udp.idle.is_protocol or udp.idle.seconds() < 1):
        context.report.add((*loc, "idle"), f"'idle' must be a time of at least 1s, not {udp.idle}")
    declared = sorted({name for group in members(groups) for name in group.ports})
    for index, port in enumerate(udp.ports or ()):
        # An invalid group's ports are unknown, so names are checked only if all groups are valid.
        if isinstance(port, str) and port not in declared and all(group.validated for group in groups):
            context.report.add(
                (*loc, "ports", index),
                unknown_name(f"no group declares a port '{port}'", port, declared),
                depends_on=("network.nodes.ports*",),
            )
    return udp


def _read_quorum(raw: Mapping[str, Any], loc: Loc, context: Context) -> float:
    written = raw.get("quorum", "2/3")
    quorum = parse_quorum(str(written))
    if quorum is None:
        context.report.add(
            (*loc, "quorum"),
            f"'quorum' must be a fraction of the stake between 0 and 1, not {format_value(written)}: write "
            "2/3 or 75% if a decision needs more than that, or 'at least 3/4'",
        )
    return quorum or DEFAULT_QUORUM


def members(groups: tuple[ParsedGroup, ...]) -> tuple[Group, ...]:
    """Return the network's node groups that parsed without errors."""
    return tuple(group.validated for group in groups if group.validated is not None)
