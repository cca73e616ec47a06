"""Parsing of ``observe`` for networks and groups, and of presets, which use the same syntax.

This module also determines the available facts. ``runner.observers`` parses responses, and the engine
schedules the queries.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path
from typing import Annotated, Any

from pydantic import BeforeValidator

import runner.observers
from faults.fields import Duration, as_list
from runner.networks.description import Call
from runner.networks.protocol import Protocol
from runner.observers.fact_parameters import facts_in
from runner.observers.facts import points_of
from runner.observers.json_path import QUERIED_HEIGHT
from runner.observers.logs import groups
from runner.observers.peer_lists import ID_FACT, PREFIX, is_peer_fact, list_fact
from runner.scenario.document.parameters import ensure_list
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import keys_of, validate_model
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.files.preset_files import INSTALLED, PresetFile, is_external, read_external
from runner.scenario.model import ForeignProgram, Group, Network, Observe
from runner.scenario.observers import dropped_facts, observe_fields
from runner.scenario.observers.call_fields import read_calls
from runner.scenario.observers.observe_fields import (
    QUERY_KINDS,
    ObserveFields,
    check,
    check_headers,
    query_request,
)
from runner.scenario.problems import Loc, UnknownName, available, misspelt

PRESETS = Path(runner.observers.__file__).parent / "presets"
ObserveField = Annotated[
    list[ObserveFields], BeforeValidator(as_list, json_schema_input_type=ObserveFields | list[ObserveFields])
]
_STATUSES: Mapping[Any, Any] = {"4xx": set(range(400, 500)) - {429}, "5xx": range(500, 600)}
DEVNET = Observe(
    "devnet", preset="devnet", protocol=Protocol(quorum="2/3", recovery=Duration(15), blocks="always")
)
"""The default observer of the built-in network."""
WITHDRAWN_FACTS = {
    name: {"verified": "add the preset 'spacemesh-metrics' to 'observe', or use 'head' to compare hashes"}
    for name in ("spacemesh", "spacemesh-grpc")
}


@dataclass(frozen=True)
class Preset:
    """An observer preset. ``source`` cites the API documentation; ``tried`` is a key of ``TEST_LEVELS``."""

    name: str
    about: str
    source: str
    tried: str
    queries: tuple[Observe, ...]
    text: str
    ran_against: str = ""
    """The real programs and versions that the preset has queried; empty if none."""


def read_observe(
    raw: Any, loc: Loc, ports: Mapping[str, int], context: Context
) -> tuple[Observe, ...] | None:
    """Parse and validate an ``observe`` section, and return its queries; None if they are unusable.

    The section is one item or a list of items. Each item is a preset, a query or a set of derived facts.
    ``ports`` are the nodes' declared ports, for queries that specify none. Problems are added to
    ``context.report``, and the names of the reported graphs to ``context.graphs``.
    """
    if isinstance(raw, list) and not raw:
        context.report.add(loc, "'observe' is an empty list: add a preset or a query, or remove 'observe'")

    def item_loc(index: int) -> Loc:
        return (*loc, index) if isinstance(raw, list) else loc

    items = ensure_list(raw)
    # Each item gives a tuple of queries (a preset may have several), or None if it is invalid.
    parsed = [_read_item(item, item_loc(index), ports, context) for index, item in enumerate(items)]
    all_are_valid = None not in parsed
    valid_queries = tuple(query for queries in parsed for query in queries or ())
    all_queries = _with_layer(valid_queries, items, loc, context)
    # An invalid item may have provided a fact, so check fact parameters only if all items are valid.
    if all_are_valid:
        earlier: list[Observe] = []
        for index, queries in enumerate(parsed):
            _check_fact_parameters(queries or (), earlier, item_loc(index), context)
            earlier += queries or ()
    context.graphs |= graphs_of(all_queries)
    if all_are_valid and all_queries and all_queries[0].is_derived:
        text = (
            f"the first item of 'observe' must be a query ({', '.join(QUERY_KINDS)}): "
            f"an item with only 'facts' "
            "derives them from earlier queries"
        )
        context.report.add(item_loc(0), text)
    # Skip this check for the scenario stored with a run (``is_resolved``), which must stay readable.
    if not context.plugins.is_resolved:
        _check_one_chain(items, loc, context)
    return all_queries if parsed and all_are_valid else None


def lacks_verification(queries: Sequence[Observe]) -> bool:
    """Return whether Spacemesh is observed only through its API, which does not show the verified layer."""
    others = [query for query in queries if query.preset not in WITHDRAWN_FACTS]
    return len(others) < len(queries) and "verified" not in facts_of(others)


def _with_layer(
    queries: tuple[Observe, ...], items: Iterable[Any], loc: Loc, context: Context
) -> tuple[Observe, ...]:
    """Return the queries, all in the first ``layer`` that one of the raw ``observe`` items declares.

    A layer, such as ``execution``, is the set of nodes whose facts are compared with each other. A node has
    only one, so an item that declares a different layer is reported.
    """
    declared = (item.get("layer") if isinstance(item, dict) else None for item in items)
    layers = [(index, layer) for index, layer in enumerate(declared) if isinstance(layer, str)]
    if not layers:
        return queries
    _, first_layer = layers[0]
    for index, layer in layers:
        if layer != first_layer:
            text = (
                f"a node has one layer, not both '{first_layer}' and '{layer}': give each program its own "
                "node group"
            )
            context.report.add((*loc, index, "layer"), text)
    return tuple(replace(query, layer=first_layer) for query in queries)


def _check_one_chain(items: Iterable[Any], loc: Loc, context: Context) -> None:
    """Report presets for different programs that would mix their blocks in one node's ``head``."""
    first_preset = ""
    for index, item in enumerate(items):
        use = item.get("use") if isinstance(item, dict) else item
        # Only bundled presets whose queries report ``head`` as a block can conflict.
        if use not in presets() or "head" not in points_in(preset(use).queries):
            continue
        first_preset = first_preset or use
        # The part before a '-' names the program, and a suffix another of its APIs: spacemesh-grpc.
        if use.partition("-")[0] != first_preset.partition("-")[0]:
            text = (
                f"the presets '{first_preset}' and '{use}' both report 'height' and 'head', "
                "for different chains: give each program its own node group, "
                "or write queries with other fact names"
            )
            context.report.add((*loc, index), text)


def _check_fact_parameters(
    queries: Sequence[Observe], earlier: Sequence[Observe], loc: Loc, context: Context
) -> None:
    """Report a ``$fact.NAME`` that no earlier query provides. This also rules out cycles."""
    for index, query in enumerate(queries):
        for name in facts_in([query.http, query.prometheus, query.sent, query.params, query.command]):
            if name not in (earlier_facts := sorted(facts_of([*earlier, *queries[:index]]))):
                text = (
                    f"'$fact.{name}' is not a fact of an earlier item in 'observe': add a query for it above"
                )
                context.report.add(loc, UnknownName(text, name, earlier_facts))


def _read_item(raw: Any, loc: Loc, ports: Mapping[str, int], context: Context) -> tuple[Observe, ...] | None:
    """Parse one item of ``observe``: a preset, derived facts or a query. None if it is invalid."""
    # Values in ``command`` and ``env`` keep their spelling in the file, so that 1.10 does not become 1.1.
    verbatim = (
        restore_source_text(raw, loc, ("command", "program", "env"), context)
        if isinstance(raw, dict)
        else raw
    )
    fields = validate_model(ObserveFields, verbatim, loc, context.report, what="'observe'")
    if fields is None or (*loc, "use") in context.report.dropped:
        return None
    collect(fields, verbatim, loc, context)  # records the names that it refers to, for checking later
    if fields.every is not None:
        context.mention("interval", fields.every, (*loc, "every"))
    if fields.use is not None:
        return _read_preset_item(fields, raw, loc, context)
    if fields.without is not None:
        text = "'without' drops facts of a preset: add 'use', or remove the fact from this query"
        context.report.add((*loc, "without"), text, key=True)
    kind = next((candidate for candidate in QUERY_KINDS if getattr(fields, candidate) is not None), None)
    # An item without a request derives its facts from other facts.
    if kind is None and fields.facts and raw.keys() <= {"facts", "layer", "units"}:
        return (_to_observe(fields, raw),)
    if kind is None:
        # Stay silent if a query key is invalid or misspelt: that has been reported already.
        if not (raw.keys() & QUERY_KINDS or misspelt("http", raw, keys_of(ObserveFields))):
            text = f"'observe' needs a preset ('use') or a query ({', '.join(QUERY_KINDS)}) with 'facts'"
            context.report.add(loc, text)
        return None
    check(fields, kind, raw, loc, ports, context)
    query = _to_observe(fields, raw)
    if query.command:
        _record_program(query, loc, context)
    elif kind != "log" and not query.ports:  # fall back to the nodes' declared ports
        query = replace(query, ports=dict(ports))
    return (query,)


def _record_program(query: Observe, loc: Loc, context: Context) -> None:
    """Add a query's command to the scenario's external programs, which need ``--allow-exec``."""
    command_line = " ".join(query.command).replace("$$", "$")  # "$$" is an escaped "$"
    context.programs.append(
        ForeignProgram("query", query.command[0], command_line, context.report.value_position(loc))
    )


def _to_observe(fields: ObserveFields, raw: Mapping[str, Any]) -> Observe:
    """Convert a query's fields to an ``Observe``. For a preset, this holds only the overrides.

    ``raw`` is the query as written in the document.
    """
    return replace(
        query_request(fields),
        log=None if fields.log is None else fields.log.replace("$$", "$"),  # "$$" is an escaped "$"
        # The declared facts, or else the log pattern's named groups; plus the peer lists and the node's ID.
        facts=(observe_fields.facts_of(fields, raw) or _log_facts(fields.log)) | _peer_facts(fields),
        every=fields.every,
        timeout=fields.timeout,
        random=tuple(fields.random or ()),
        units=fields.units or {},
        accept=frozenset(status for item in fields.accept or () for status in _STATUSES.get(item, [item])),
        thousands=tuple(fields.thousands or ()),
    )


def _peer_facts(fields: ObserveFields) -> dict[str, str]:
    """Return a query's ``graphs`` and ``id`` as facts with reserved names."""
    lists = {list_fact(graph): path for graph, path in (fields.graphs or {}).items()}
    return lists | ({ID_FACT: fields.id} if fields.id else {})


def _log_facts(pattern: str | None) -> dict[str, str]:
    """Return a log pattern's named groups as facts, or no facts if the pattern is invalid."""
    try:
        # In a scenario, "$$" is an escaped "$".
        return {name: name for name in groups((pattern or "").replace("$$", "$"))}
    except re.error:
        return {}


def _read_preset_item(
    fields: ObserveFields, raw: Any, loc: Loc, context: Context
) -> tuple[Observe, ...] | None:
    """Return a preset's queries with the item's overrides, and report keys that a preset cannot take."""
    _check_preset_keys(fields, loc, context)
    use = str(fields.use)
    use_loc = (*loc, "use") if isinstance(raw, dict) else loc  # the item may be only the preset's name
    queries = _preset_queries(use, use_loc, context)
    if queries is None:
        return None
    if fields.http and not any(query.http or query.rpc or query.prometheus for query in queries):
        text = f"preset '{use}' takes no URL path: remove 'http', or add your own query as another list item"
        context.report.add((*loc, "http"), text, key=True)
    queries = _without_facts(queries, fields.without or (), use, (*loc, "without"), context)
    for query in (*queries, *(call.request for call in preset_calls(queries))):
        if query.command:
            _record_program(query, loc, context)
    context.withdrawn_facts |= WITHDRAWN_FACTS.get(use, {})
    if isinstance(raw, str) and use in presets():
        return _plain_preset(use)
    return _overridden(queries, fields)


@lru_cache(maxsize=64)
def _plain_preset(name: str) -> tuple[Observe, ...]:
    """A gate reads its network dozens of times, and a preset's calls are slow to copy."""
    return _overridden(preset(name).queries, ObserveFields.model_validate({"use": name}))


def _overridden(queries: tuple[Observe, ...], fields: ObserveFields) -> tuple[Observe, ...]:
    overrides, use = _to_observe(fields, raw={}), str(fields.use)
    return tuple(replace(apply_overrides(query, queries, overrides), preset=use) for query in queries)


def _without_facts(
    queries: tuple[Observe, ...], facts: Sequence[str], use: str, loc: Loc, context: Context
) -> tuple[Observe, ...]:
    """Return a preset's queries without these facts, and report those that it cannot drop."""
    if not facts:
        return queries
    if any(query.use for query in queries):
        context.report.add(loc, f"the built-in observer '{use}' cannot drop facts: waive a check instead")
        return queries
    known = sorted(facts_of(queries))
    for fact in (one for one in facts if one not in known):
        text = f"the preset '{use}' has no fact '{fact}'"
        context.report.add(loc, UnknownName(text, fact, known, available(known, limit=len(known))))
    remaining = dropped_facts.without(queries, set(facts).intersection(known))
    context.withdrawn_facts |= dict.fromkeys(remaining[0].dropped, f"'without' drops it from '{use}'")
    return remaining


def _check_preset_keys(fields: ObserveFields, loc: Loc, context: Context) -> None:
    """Report the keys that an item with ``use`` cannot have, and its invalid headers."""
    for key in (*QUERY_KINDS, "post", "params", "messages"):
        if key in fields.model_fields_set and key != "http":
            text = f"'use' and '{key}' cannot be combined in one query: make 'observe' a list of two items"
            context.report.add((*loc, key), text, key=True)
    for key in ("facts", "graphs", "id", "units", "accept", "thousands"):
        if not getattr(fields, key):
            continue
        text = f"'{key}' cannot be added to a preset: make 'observe' a list and add your own query"
        context.report.add((*loc, key), text, key=True)

    def report_header(message: str, *path: str, key: bool = True) -> None:
        """Report a problem at ``path`` within the item: at the key, or else at its value."""
        context.report.add((*loc, *path), message, key=key)

    check_headers(fields, report_header)


def _preset_queries(use: str, loc: Loc, context: Context) -> tuple[Observe, ...] | None:
    """Return the queries of a preset. If it is unknown or invalid, report that and return None."""
    if use in _builtin_observers():
        return (DEVNET if use == DEVNET.use else Observe(use),)
    if use in presets():
        return preset(use).queries
    if is_external(use, context):
        external = read_external(use, loc, context, parse_preset)
        return external.queries if external else None
    known_presets = sorted([*_builtin_observers(), *presets(), *INSTALLED])
    message = UnknownName(f"'{use}' is not a known observer ({', '.join(known_presets)})", use, known_presets)
    context.report.add(loc, INSTALLED.problem(use) or message)
    return None


def apply_overrides(query: Observe, preset_queries: Collection[Observe], overrides: Observe) -> Observe:
    """Return one query of a preset with the scenario's overrides, such as ports and credentials."""
    for_calls = replace(overrides, timeout=None)  # a poll's timeout is too short for a subscription
    calls = tuple(
        replace(call, request=apply_overrides(call.request, [*preset_queries, call.request], for_calls))
        for call in query.calls
    )
    return replace(
        query,
        calls=calls,
        http=_under(overrides.http, query.http) if query.http or query.rpc else None,
        prometheus=query.prometheus and _under(overrides.http, query.prometheus),
        ports=dict(_overridden_ports(query, preset_queries, overrides.ports)),
        every=_overridden_interval(query.every, overrides.every),
        timeout=overrides.timeout or query.timeout,
        at_address=query.at_address or overrides.at_address,
        headers={**query.headers, **overrides.headers},
        tls=overrides.tls or query.tls,
        descriptors=overrides.descriptors or query.descriptors,
        login=overrides.login or query.login,
        token=overrides.token or query.token,
        env={**query.env, **overrides.env},
        random=(*query.random, *overrides.random),
    )


def _under(base: str | None, path: str | None) -> str | None:
    """Put a request's path under the path of the API, and keep the query strings of both."""
    if not base or path in (None, "/"):
        return base or path
    prefix, _, parameters = base.partition("?")
    return f"{prefix.rstrip('/')}{path}" + (parameters and "?&"["?" in str(path)] + parameters)


def _overridden_ports(
    query: Observe, preset_queries: Collection[Observe], ports: Mapping[str, int]
) -> Mapping[str, int]:
    """Return the ports for one query of a preset, so that a scenario can override the preset's defaults.

    ``ports`` are the scenario's ports by name. A port with the same name as the query's port replaces it. If
    the whole preset uses only one port, the name need not match: ``{api: 9000}`` then also replaces a port
    called ``rpc``. Otherwise the query keeps its own ports.
    """
    port_name = next(iter(query.ports), None)  # a query is sent to its first port
    if port_name is None:
        return ports
    if port_name in ports:
        return {port_name: ports[port_name]}
    preset_port_names = {next(iter(other.ports), port_name) for other in preset_queries}
    return ports if ports and len(preset_port_names) == 1 else query.ports


def _overridden_interval(interval: Duration | None, override: Duration | None) -> Duration | None:
    """Return the polling interval of a preset's query, given the scenario's ``override`` of ``every``.

    The longer of the two applies. The override always wins if the two cannot be compared, because one is in a
    protocol unit such as ``slot``.
    """
    if not override:
        return interval
    if interval is None or interval.is_protocol or override.is_protocol:
        return override
    return override if interval.seconds() < override.seconds() else interval


def _builtin_observers() -> Mapping[str, Any]:
    from runner.observers.observer import catalogue

    return catalogue()


def presets() -> tuple[str, ...]:
    """Return the names of the YAML presets."""
    return tuple(sorted(path.stem for path in PRESETS.glob("*.yaml")))


@lru_cache(maxsize=64)
def preset(name: str) -> Preset:
    """Load a preset with the scenario parser. Raises ValueError if its file is invalid."""
    return PresetFile(name, (PRESETS / f"{name}.yaml").read_text()).parse(parse_preset)


def parse_preset(file: PresetFile) -> Preset | None:
    """Parse the ``observe`` section of a preset file, which collects any problems."""
    queries = (
        read_observe(file.data["observe"], ("observe",), {}, file.context) if file.has("observe") else None
    )
    if not queries:
        return None
    if "protocol" in file.data:
        protocol = validate_model(
            Protocol, file.data["protocol"], ("protocol",), file.report, what="'protocol'"
        )
        queries = tuple(replace(query, protocol=protocol) for query in queries)
    inherited = preset_calls(queries)
    if (other := file.data.get("calls_from")) in presets() and other != file.name:
        inherited += preset_calls(preset(other).queries)
    elif other is not None:
        text = f"'calls_from' must name another bundled preset ({', '.join(presets())})"
        file.report.add(("calls_from",), text)
    own = read_calls(file.data.get("calls"), ("calls",), file.context, inherited=inherited, groups=None)
    calls = {call.name: call for call in (*inherited, *(connected(call, queries) for call in own))}
    queries = tuple(
        replace(query, calls=() if index else tuple(calls.values())) for index, query in enumerate(queries)
    )
    return Preset(file.name, file.about, file.source, file.tried, queries, file.text, file.ran_against)


def preset_calls(queries: Iterable[Observe]) -> list[Call]:
    """Return the read calls of the presets that the queries are from."""
    return [call for query in queries for call in query.calls]


def connected(call: Call, queries: Iterable[Observe]) -> Call:
    """Give a call without ``ports`` the connection settings of the first query that has a port."""
    own = call.request
    first = next((query for query in queries if query.ports), None)
    if own.ports or own.command or first is None:
        return call
    has_credentials = own.login or own.token
    request = replace(
        own,
        http=own.http or (first.http if own.rpc and first.rpc else None),
        ports=first.ports,
        at_address=own.at_address or first.at_address,
        headers={**first.headers, **own.headers},
        tls=own.tls or first.tls,
        descriptors=own.descriptors or first.descriptors,
        login=own.login if has_credentials else first.login,
        token=own.token if has_credentials else first.token,
    )
    return replace(call, request=request)


def all_presets() -> dict[str, Preset]:
    """Return all YAML presets by name."""
    return {name: preset(name) for name in presets()}


def queries_of(network: Network, group: Group) -> tuple[Observe, ...]:
    """Return the queries for a group's nodes. Without any, only kernel-level facts are available.

    A group without ``observe`` inherits the network's, unless it is a ``helper``, such as a proxy.
    """
    inherits_queries = group.observe is None and not group.helper
    queries = network.observe if inherits_queries else group.observe
    if queries:
        return queries
    return (DEVNET,) if group.use == "devnet" else ()


def protocols_of(shared: tuple[Observe, ...], groups: Iterable[Group]) -> dict[str, Protocol]:
    """Return what each preset declares about the nodes' protocol. ``shared`` are the network's queries."""
    network = Network("", (), observe=shared)
    queries = (query for group in groups if not group.helper for query in queries_of(network, group))
    return {query.preset: query.protocol for query in queries if query.protocol}


def facts_of(queries: Iterable[Observe]) -> frozenset[str]:
    """Return all facts that the queries can produce, except peer lists and node IDs.

    A query with ``use`` takes its facts from the built-in observer of that name.
    """
    return frozenset(
        fact
        for query in queries
        for fact in (_builtin_observers()[query.use].facts if query.use else query.facts)
        if not is_peer_fact(fact)
    )


def graphs_of(queries: Iterable[Observe]) -> frozenset[str]:
    """Return the names of the graphs that the queries report."""
    return frozenset(
        fact.removeprefix(PREFIX) for query in queries for fact in query.facts if fact.startswith(PREFIX)
    )


def points_in(queries: Iterable[Observe]) -> frozenset[str]:
    """Return the facts of the queries that are points (a block's height and hash).

    A query with ``use`` takes its facts from the built-in observer of that name.
    """
    return frozenset(
        fact
        for query in queries
        for fact in (_builtin_observers()[query.use].points if query.use else points_of(query.facts))
    )


def points_by_height(network: Network) -> set[str]:
    """Return the facts whose older blocks some query can read."""
    return _points_by_height(query for group in network.groups for query in queries_of(network, group))


def _points_by_height(queries: Iterable[Observe]) -> set[str]:
    return set(points_in([query for query in queries if QUERIED_HEIGHT in repr(query)]))


def rereads_finality(queries: Sequence[Observe]) -> bool:
    """Return whether final blocks can be read again, in any unit, by a query or a built-in observer."""
    observers = (_builtin_observers()[query.use] for query in queries if query.use)
    built_in = {fact for observer in observers for one in observer.by_height for fact in one.points}
    return any(fact.partition("_")[0] == "finalized" for fact in built_in | _points_by_height(queries))
