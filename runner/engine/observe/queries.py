"""Builds the queries for nodes' facts, with endpoints and intervals, for the monitor process.

Credentials come from ``credentials``, and the heights of block queries from ``height_schedule``.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from pathlib import Path
from typing import Any

from runner.engine.credentials import Substitute, credential_fields, resolve_credential
from runner.networks.description import Group
from runner.networks.discovery import with_node_ports
from runner.observers import commands, http_json, logs
from runner.observers.fact_parameters import facts_in
from runner.observers.facts import derived_observer, inputs_of, is_declared_timestamp
from runner.observers.grpc_method import grpc_method
from runner.observers.json_path import QUERIED_HEIGHT
from runner.observers.observer import Observer, catalogue
from runner.observers.prometheus import prometheus
from runner.scenario.model import Observe, Scenario
from runner.scenario.observers.observe import DEVNET, queries_of
from runner.scenario.observers.observe_fields import MAX_TIMEOUT_S, MIN_TIMEOUT_S

DEFAULT_EVERY_S = 0.5
DEFAULT_PORT = "status"
"""The port name that Python observers use if the scenario specifies none."""
HEX = "0x" + QUERIED_HEIGHT
BATCH_SIZE = 6
"""Heights that are read at once from a node whose reorgs are measured."""
COMMAND_TIMEOUT_S = 3.0
"""Default timeout of observer commands. They are slow on a busy host, which is not the node's fault."""


@dataclass(frozen=True)
class NodeQuery:
    """One observer's query to one node, polled every ``every_s``. ``key`` is its ID in the monitor."""

    key: str
    node: str
    observer: Observer
    every_s: float = DEFAULT_EVERY_S
    spec: Observe = DEVNET
    height_fact: str | None = None
    """The point fact that is queried by height; None for other queries."""
    hexadecimal: bool = False
    """Whether the height is sent in hexadecimal."""
    timeout_s: float | None = None
    """The ``timeout`` that the scenario sets, if any."""
    on_demand: bool = False
    """Whether this query by height only reads known blocks again."""
    batched: bool = False
    """Whether this is one of the queries that read several heights in the same round."""
    reads_tip: bool = False
    """Whether this query by height asks for the node's ``height`` of the same round."""

    @property
    def is_polled(self) -> bool:
        """Whether the query polls the node, rather than reading its log or deriving facts."""
        return self.spec.log is None and not self.spec.is_derived

    @property
    def is_by_height(self) -> bool:
        """Whether the query requests the block at a given height."""
        return self.height_fact is not None

    @property
    def parameters(self) -> list[str]:
        """The facts that the request takes as parameters."""
        return facts_in([self.observer.path, dict(self.observer.request)]) if self.is_polled else []

    @property
    def awaits_parameters(self) -> bool:
        """Whether each poll waits for the current values of its parameters."""
        return not self.is_by_height and bool(self.parameters)

    def height(self, height: int) -> int | str:
        """Format a block height as this query expects it."""
        return f"{height:x}" if self.hexadecimal else height


@dataclass(frozen=True)
class WatchedFacts:
    """The block-valued facts that must be re-read repeatedly, to check ``prefixes`` or find ``reorgs``."""

    prefixes: frozenset[str] = frozenset()
    reorgs: frozenset[str] = frozenset()

    @property
    def facts(self) -> frozenset[str]:
        """All facts that are re-read, whether for prefix checks or for reorg detection."""
        return self.prefixes | self.reorgs


UNWATCHED = WatchedFacts()
Queries = Mapping[str, Sequence[NodeQuery]]
"""Node → its queries. The first determines whether the node counts as responding."""


def build_queries(
    scenario: Scenario,
    names: Sequence[str],
    put_of: Mapping[str, Substitute] | None = None,
    watched: WatchedFacts = UNWATCHED,
) -> dict[str, tuple[NodeQuery, ...]]:
    """Return the queries with which each node in ``names`` is polled for its facts.

    A node that is observed only through the kernel has none. Building queries is done once per group and
    reused, except for a node that has its own ports or whose fact paths contain variables.

    ``put_of`` maps each node to a function that substitutes its variables. It is None while the variables are
    unknown. ``watched`` has the block facts that need extra queries to read blocks again.
    """
    groups = {member: group for group in scenario.network.groups for member in group.members}
    by_group: dict[str, list[NodeQuery]] = {}
    by_node = {}
    for name in names:
        group = with_node_ports(groups[name], name)
        specs = queries_of(scenario.network, group)
        is_shareable = group is groups[name]  # a node with its own ports has its own copy of the group
        # Fact paths with variables differ from node to node too.
        if put_of is not None and any("$" in str(spec.facts) for spec in specs):
            specs = tuple(replace(spec, facts=map_strings(spec.facts, put_of[name])) for spec in specs)
            is_shareable = False
        if is_shareable and group.name in by_group:
            queries = by_group[group.name]
        else:
            queries = _group_queries(specs, group, scenario.network.units, watched)
            if is_shareable:
                by_group[group.name] = queries
        # Give each query a unique key: "n1" for the node's first, then "n1/1", "n1/2" and so on.
        by_node[name] = tuple(
            replace(query, key=f"{name}/{index}" if index else name, node=name)
            for index, query in enumerate(queries)
        )
    return by_node


def _group_queries(
    specs: Sequence[Observe], group: Group, units: Mapping[str, float], watched: WatchedFacts
) -> list[NodeQuery]:
    """Build the queries for the nodes of a group: one for each of its ``specs``, plus on-demand ones.

    An on-demand query is not polled regularly. It reads a known block again by its height, to see whether the
    block has changed. This is needed for finalized blocks, and for the facts in ``watched``.
    """
    queries: list[NodeQuery] = []
    for spec in specs:
        observer = observer_of(spec, group)
        height_fact, is_hexadecimal = _height_fact(spec, observer)
        # Health checks state their facts with a 503. The first query decides whether the node is up, though.
        is_plain = spec.http and not (spec.rpc or spec.preset or spec.accept or height_fact)
        if is_plain and any(query.is_polled for query in queries):
            spec = replace(spec, accept=frozenset({503}))
        if spec.accept:
            observer = http_json.accepting_errors(observer, spec.facts)
        if spec.thousands:
            observer = replace(observer, thousands=spec.thousands)
        if timestamps := tuple(
            fact for fact, unit in spec.units.items() if is_declared_timestamp(fact, unit)
        ):
            observer = replace(observer, timestamps=timestamps)
        interval_s = spec.every.seconds(units) if spec.every else DEFAULT_EVERY_S
        timeout_s = (
            min(max(spec.timeout.seconds(units), MIN_TIMEOUT_S), MAX_TIMEOUT_S) if spec.timeout else None
        )
        # The key and the node name stay empty here; ``build_queries`` fills them in for each node.
        query = NodeQuery(
            key="",
            node="",
            observer=observer,
            every_s=interval_s,
            spec=spec,
            height_fact=height_fact,
            hexadecimal=is_hexadecimal,
            timeout_s=timeout_s,
        )
        queries.append(query)
        # ``by_height`` has the lookups that this observer offers for reading a block again.
        for lookup in observer.by_height:
            fact = lookup.facts[0]
            if fact == "finalized" or fact in watched.facts:
                lookup_observer = replace(lookup, port=observer.port)
                queries.append(replace(query, observer=lookup_observer, height_fact=fact, on_demand=True))
    return _with_reread_queries(queries, watched)


def _with_reread_queries(queries: list[NodeQuery], watched: WatchedFacts) -> list[NodeQuery]:
    """Return the queries, plus copies of them that read earlier blocks again to detect changes.

    A query has only one request in flight at a time. The regular queries by height are busy comparing the
    nodes, so reading a block again needs a copy. A copy is ``on_demand``: it is not polled regularly.
    """
    polled = [query for query in queries if query.is_by_height and not query.on_demand]
    # An observer's ``points`` are its block facts, whose values are (height, hash).
    copies = [replace(query, on_demand=True) for query in polled if query.observer.points & watched.facts]
    # Finding the depth of a reorg means reading many heights at once, which takes ``BATCH_SIZE`` more copies.
    reorg_queries = [
        query
        for query in polled
        if query.observer.points & watched.reorgs and (query.spec.persistent or not query.spec.command)
    ]
    if reorg_queries:
        copies += [replace(reorg_queries[0], on_demand=True, batched=True)] * BATCH_SIZE
    # Without a query for the latest block, its fact would trail the node's ``height`` by a poll or more.
    tips = {fact for query in queries if not query.is_by_height for fact in query.observer.points}
    if any("height" in query.observer.facts for query in queries if not query.is_by_height):
        copies += [
            replace(query, on_demand=True, reads_tip=True) for query in polled if query.observer.points - tips
        ]
    return queries + copies


def _height_fact(spec: Observe, observer: Observer) -> tuple[str | None, bool]:
    """Return the block fact that a query fetches by height, and whether the height is hexadecimal.

    A query is by height if its path or request contains ``$height``; otherwise the result is (None, False).
    """
    # Serialize the request, to search all of its nested values at once.
    request = json.dumps([observer.path, dict(observer.request)], default=str)
    if QUERIED_HEIGHT not in request:
        return None, False
    block_facts = (fact for fact in spec.facts if fact in observer.points)
    return next(block_facts, None), HEX in request


def sources_of(query: NodeQuery, queries: Sequence[NodeQuery]) -> list[str]:
    """Return the keys of the node's earlier queries that provide a query's parameters, even indirectly."""
    needed = {*query.parameters, "height"} if query.reads_tip else set(query.parameters)
    providers = providers_of(needed, queries)
    earlier = takewhile(lambda other: other is not query, queries)
    return [other.key for other in earlier if other.is_polled and other in providers]


def providers_of(facts: Iterable[str], queries: Sequence[NodeQuery]) -> list[NodeQuery]:
    """Return a node's queries that provide the current values of some facts, even indirectly."""
    needed = set(facts)
    declared = {fact for query in queries for fact in query.observer.facts}
    for derived in (query.spec.facts for query in reversed(queries) if query.spec.is_derived):
        needed.update(*[inputs_of(derived[name], declared) for name in needed if name in derived])
    return [
        query for query in queries if not query.is_by_height and needed.intersection(query.observer.facts)
    ]


def sampling_interval_s(queries: Queries) -> float:
    """Return the sampling interval in seconds: the shortest interval of any query."""
    return min(
        (query.every_s for node_queries in queries.values() for query in node_queries),
        default=DEFAULT_EVERY_S,
    )


def fetch_entry(
    query: NodeQuery, round_s: float, folder: Path, address: str, substitute: Substitute
) -> dict[str, Any]:
    """Build a ``fetch`` entry for an ``observe`` request with the sampling interval ``round_s``.

    ``substitute`` fills in the node's variables. Raises ``credentials.CredentialUnavailable``.
    """
    spec, entry = query.spec, entry_without_credentials(query, round_s, address, substitute)
    if spec.command:
        env = {name: resolve_credential(value, folder, substitute) for name, value in spec.env.items()}
        return {**entry, "env": env, "cwd": str(folder)}
    return entry | descriptor_fields(spec, folder) | credential_fields(spec, folder, substitute)


def descriptor_fields(spec: Observe, folder: Path) -> dict[str, str]:
    """Return the field that names a gRPC query's descriptor set, if it has one."""
    return {"descriptors": str(folder / spec.descriptors)} if spec.grpc and spec.descriptors else {}


def entry_without_credentials(
    query: NodeQuery, round_s: float, address: str, substitute: Substitute
) -> dict[str, Any]:
    """Build a query definition for the monitor process, without credentials.

    ``round_s`` is the sampling interval, and ``substitute`` fills in the node's variables.
    """
    spec, observer = query.spec, query.observer
    entry = {"key": query.key, "node": query.node, **map_strings(observer.request, substitute)}
    if spec.command:
        entry["timeout"] = COMMAND_TIMEOUT_S
    else:
        entry |= {"port": observer.port, "path": substitute(observer.path)}
        if spec.at_address and address:
            entry["host"] = address
        if spec.tls is not None:
            entry["tls"] = {"verify": spec.tls.verify}  # never plain text, even while a file is missing
    if query.timeout_s is not None:
        entry["timeout"] = query.timeout_s
    if query.every_s > round_s:
        entry["every"] = query.every_s
    return entry


def at_height(request: Mapping[str, Any], height: int | str) -> dict[str, Any]:
    """Return a copy of a request with the placeholder ``$height`` replaced by ``height``.

    Within a longer string, it is replaced as text: ``/block/$height`` becomes ``/block/7``. A string that is
    exactly ``$height`` becomes the value itself, so that a JSON body gets the number 7 and not "7".
    """

    def fill_height(text: str) -> int | str:
        return height if text == QUERIED_HEIGHT else text.replace(QUERIED_HEIGHT, str(height))

    return {
        key: map_strings(value, fill_height) if key in ("path", "post", "command") else value
        for key, value in request.items()
    }


def map_strings(value: Any, put: Callable[[str], Any]) -> Any:
    """Apply ``put`` to every string value in a nested structure."""
    if isinstance(value, str):
        return put(value)
    if isinstance(value, Mapping):
        return {key: map_strings(item, put) for key, item in value.items()}
    return [map_strings(item, put) for item in value] if isinstance(value, list | tuple) else value


def observer_of(spec: Observe, group: Group) -> Observer:
    """Create the observer that sends the query ``spec`` to a group's nodes and parses the response."""
    port = _port(spec, group)
    if spec.use is not None:
        program = catalogue()[spec.use]
        return replace(program, port=port or program.port)
    if spec.log is not None:
        return logs.log(spec.log)
    if spec.is_derived:
        return derived_observer(spec.facts)
    if spec.command:
        line = {"persistent": True, "post": spec.params} if spec.persistent else {}
        return commands.command(spec.command[0], spec.facts, {"command": spec.command, **line})
    if spec.prometheus is not None:
        return prometheus(spec.prometheus, port or 80, spec.facts)
    if spec.grpc is not None:
        return grpc_method(spec.grpc, spec.params, spec.messages, port or 80, spec.facts)
    if spec.rpc is not None:
        return http_json.rpc(spec.rpc, spec.params, port or 80, spec.facts, path=spec.http or "/")
    # ``sent`` has the POST body as its only item, or is empty if there is no body.
    return http_json.http(
        spec.http or "/", port or 80, spec.facts, {"post": spec.sent[0]} if spec.sent else {}
    )


def _port(spec: Observe, group: Group) -> int | None:
    """Return the port to query: the group's port of that name, otherwise the query's own."""
    name = next(iter(spec.ports), DEFAULT_PORT)
    return group.ports.get(name) or spec.ports.get(name)
