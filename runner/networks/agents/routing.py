"""Splits requests among hosts and merges their replies.

These are pure functions on agent protocol messages. An agent manages its own nodes and knows the addresses of
all others. Partitions and link conditions involve both kinds, so every host receives them in full.
"""

from __future__ import annotations

import re
from collections import Counter, deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from math import inf
from typing import Any

from faults.conditions.condition import node_condition_kinds
from runner.networks.agents.heartbeats import KNOWN_AFTER_S

HostOf = Callable[[str], str]
Reply = Mapping[str, Any]
LATE_S = 2.0
"""How long a round waits for a host's sample."""
SAME_ROUND = 0.6
"""The fraction of the sampling interval within which the hosts' samples of one round begin."""
CHANGES = ("bodies", "dispatched", "stamps", "processes", "born", "resources", "usage")
"""Per-node sample fields that are sent only when they change."""
BY_QUERY_KEY = ("heights", "amend")
"""Requests that address queries by their keys."""


def request_for_host(do: str, fields: Mapping[str, Any], host: str, host_of: HostOf) -> dict[str, Any] | None:
    """Return one host's part of a request, or None if the request does not involve that host.

    ``do`` is the request type. Each list or mapping in ``fields`` is reduced to the host's own nodes.
    ``host_of`` maps a node's name to its host or, for the request types in ``BY_QUERY_KEY``, a query's key.
    """
    if fields.get("node") is not None:
        return dict(fields) if host_of(fields["node"]) == host else None
    if do == "reconcile":
        changes = [_change_for_host(change, host, host_of) for change in fields["changes"]]
        return {**fields, "changes": changes}
    host_fields = _fields_for_host(do, fields, host, host_of)
    return host_fields if _involves_host(do, fields, host_fields) else None


def _fields_for_host(do: str, fields: Mapping[str, Any], host: str, host_of: HostOf) -> dict[str, Any]:
    """Return the fields of a request of type ``do``, without the entries that concern only other hosts.

    For example, ``nodes: [n1, n2]`` becomes ``nodes: [n1]`` for the host of n1. Fields name their nodes in
    different ways, so each kind of field has its own filter below. Other fields are copied unchanged.
    """
    host_fields = dict(fields)
    # A reachability scan (``sweep``) keeps all its nodes.
    if fields.get("nodes") is not None and do != "sweep":
        host_fields["nodes"] = _nodes_on_host(fields["nodes"], host, host_of)

    # In these lists, each entry names its node: queries, and the parts of a workload or its read-back.
    per_node_lists = ["gets", "fetch"]
    if do in ("load", "seek", "overload", "recall"):  # start a workload, or read its writes back
        per_node_lists += ["streams", "walks", "reads", "finds", "executions"]
    for field in per_node_lists:
        if field in fields:
            host_fields[field] = [item for item in fields[field] if host_of(item["node"]) == host]

    if "files" in fields:
        host_fields["files"] = {node: path for node, path in fields["files"].items() if host_of(node) == host}
    if do in BY_QUERY_KEY:  # ``of`` has one value for each query's key
        host_fields["of"] = {key: value for key, value in fields["of"].items() if host_of(key) == host}

    # For heartbeats (``watch``) and reachability scans (``sweep``), keep the pairs with an end on this host.
    if do in ("watch", "sweep"):
        for field in fields.keys() & {"ports", "routes"}:
            host_fields[field] = [
                pair for pair in fields[field] if host in (host_of(pair[0]), host_of(pair[1]))
            ]
    if "pairs" in fields:
        host_fields["pairs"] = [pair for pair in fields["pairs"] if host in map(host_of, pair[:2])]
    return host_fields


def _involves_host(do: str, fields: Mapping[str, Any], host_fields: Mapping[str, Any]) -> bool:
    """Decide whether a host gets a request of type ``do``. The first rule that applies decides.

    ``fields`` are those of the whole request, and ``host_fields`` the host's part of them.
    """
    if "pairs" in fields:  # only a link measurement skips the hosts without a pair
        return do != "measure" or bool(host_fields["pairs"])
    if do in BY_QUERY_KEY:
        return bool(host_fields["of"])
    if do == "load":  # a workload: a host that sends nothing may still read back
        return True
    if do == "seek":  # a read-back: if it lists streams, it goes only to their hosts
        return not fields.get("streams") or bool(host_fields["streams"])
    if do in ("overload", "recall"):
        return bool(host_fields["streams"] or host_fields.get("walks"))
    if "fetch" in fields:  # polled queries: even a host without any must sample
        return True
    if "gets" in fields:  # one-off queries
        return bool(host_fields["gets"])
    if fields.get("nodes") is not None and do != "sweep":  # a reachability scan goes to all hosts
        return bool(host_fields["nodes"])
    return True


def _nodes_on_host(nodes: Collection[Any], host: str, host_of: HostOf) -> dict[str, Any] | list[Any]:
    """Reduce a mapping by node name, or a list of node names or descriptions, to one host's nodes."""
    if isinstance(nodes, Mapping):
        return {name: value for name, value in nodes.items() if host_of(name) == host}
    return [node for node in nodes if host_of(node if isinstance(node, str) else node["name"]) == host]


def own_addresses(addresses: Mapping[str, Sequence[str]], host_of: HostOf) -> dict[str, list[str]]:
    """Return the addresses that identify each node.

    Addresses that occur on several hosts, such as Docker's bridge address, are dropped unless the node has no
    others.
    """
    hosts_by_address: dict[str, set[str]] = {}
    for node, node_addresses in addresses.items():
        for address in node_addresses:
            hosts_by_address.setdefault(address, set()).add(host_of(node))
    return {
        node: [own_address for own_address in node_addresses if len(hosts_by_address[own_address]) == 1]
        or list(node_addresses)
        for node, node_addresses in addresses.items()
    }


def with_host_addresses(
    addresses: Mapping[str, Sequence[str]], hosts: Mapping[str, Sequence[str]], host_of: HostOf
) -> dict[str, list[str]]:
    """Return each node's addresses, including its host's NAT addresses where they identify the node.

    Behind NAT, other hosts see a node's packets come from an address of its host. That address identifies the
    node only if the host has no other node, and no node or other host has the same address.

    ``addresses`` maps nodes to their own addresses, and ``hosts`` maps hosts to their NAT addresses.
    """
    node_counts = Counter(map(host_of, addresses))
    address_counts = Counter(
        address
        for node_addresses in (*addresses.values(), *hosts.values())
        for address in set(node_addresses)
    )
    nat_addresses = {
        host: [address for address in host_addresses if address_counts[address] == 1]
        for host, host_addresses in hosts.items()
        if node_counts[host] == 1
    }
    return {
        node: list(dict.fromkeys([*node_addresses, *nat_addresses.get(host_of(node), ())]))
        for node, node_addresses in addresses.items()
    }


def _change_for_host(change: Mapping[str, Any], host: str, host_of: HostOf) -> dict[str, Any]:
    """Reduce a scheduled fault change to one host: drop the node conditions and events of other hosts."""
    state = dict(change["state"])
    for kind, section in change["state"].items():
        if kind in node_condition_kinds():
            state[kind] = {node: condition for node, condition in section.items() if host_of(node) == host}
    events = []
    for event in change.get("events", ()):
        event_nodes = event.get("nodes")
        if event_nodes is None:  # an event without a node list goes to every host
            events.append(dict(event))
        elif host_nodes := [node for node in event_nodes if host_of(node) == host]:
            events.append({**event, "nodes": host_nodes})
    return {
        **change,
        "state": {kind: section for kind, section in state.items() if section},
        "events": events,
    }


def merge(do: str, replies: Mapping[str, Any], order: Sequence[str], host_of: HostOf) -> Any:
    """Merge the hosts' results (host → result) of a request of type ``do``.

    Mappings are united and lists are concatenated. For most other values, the last host's value wins.
    ``order`` lists all nodes in network order.
    """
    results = list(replies.values())
    if len(results) == 1:
        return results[0]
    if do == "sockets":  # connection tables
        return merge_graphs(results, order)
    if do == "measure":
        return _merge_link_measurement(results)
    merged: dict[str, Any] = {}
    for reply in results:
        for key, value in reply.items():
            previous = merged.get(key)
            if isinstance(value, Mapping):
                merged[key] = {**(previous or {}), **value}
            elif isinstance(value, list):
                merged[key] = [*(previous or []), *value]
            elif previous is not None and key in ("at", "until"):
                merged[key] = min(previous, value)
            else:
                merged[key] = value
    if do == "sweep":  # a reachability scan
        merged["reach"] = merge_reach(
            {host: host_reply["reach"] for host, host_reply in replies.items()}, order, host_of
        )
    return merged


def _merge_link_measurement(parts: Sequence[Reply]) -> dict[str, Any]:
    """Join each pair's sender and receiver. Between hosts, ``delay_s`` becomes a round trip.

    The round trip returns with the fastest packet of the opposite direction, so that only the pair's own
    jitter shows in it.
    """
    ends: dict[str, list[Reply]] = {}
    for part in parts:
        for pair, figures in part["pairs"].items():
            ends.setdefault(pair, []).append(figures)
    joined = {pair: {key: value for end in both for key, value in end.items()} for pair, both in ends.items()}
    pairs = dict(joined)
    for pair in (pair for pair, both in ends.items() if len(both) > 1):
        back_s = joined[" ".join(reversed(pair.split()))]["delay_s"]["min"]
        delays = {
            name: None if None in (out_s, back_s) else round(out_s + back_s, 6)
            for name, out_s in joined[pair]["delay_s"].items()
        }
        pairs[pair] = {**joined[pair], "delay_s": delays, "round_trip": True}
    latest = {key: max(part[key] for part in parts) for key in ("until", "late_s")}
    return {"at": min(part["at"] for part in parts), **latest, "pairs": pairs}


def merge_graphs(parts: Sequence[Reply], order: Sequence[str]) -> dict[str, Any]:
    """Merge the hosts' connection tables.

    A table's ``far`` lists its endpoints of connections to other hosts, each as ``[local node, remote node,
    ports, ms since the last ACK, bytes acknowledged]``. An endpoint forms a connection with the matching one
    from the remote node's host; without a match, the connection is half-open. ``order`` lists all nodes.
    """
    # Match by port numbers alone: behind NAT, the two hosts see different addresses of the same node. So
    # remove each ".N" in ``ports``, which identifies one of a node's addresses.
    remote_streams = {
        (local, remote, re.sub(r"\.\d+", "", ports)): (ack_ms, acked)
        for table in parts
        for local, remote, ports, ack_ms, acked in table.get("far", ())
    }
    listening = {node: ports for table in parts for node, ports in table.get("listening", {}).items()}
    remote_streams = _with_inner_ports(remote_streams, listening)
    # An end that sees only a translated address is matched by its port, which the other end knows.
    strays = {(node, str(port)): stats for table in parts for node, port, *stats in table.get("strays", ())}
    indirect = [pair for table in parts for pair in table.get("indirect", ())]
    for local, remote, ports in list(remote_streams):
        port, _, remote_port = ports.partition(">")
        mirror = (remote, local, f"{remote_port}>{port}")
        if mirror not in remote_streams and (remote, remote_port) in strays:
            remote_streams[mirror] = strays[remote, remote_port]
            indirect.append([local, remote])
    edges, half_open_pairs = _match_endpoints(remote_streams, order)
    unattributed = [row for table in parts for row in table.get("unattributed", ())]
    return {
        "at": min(table["at"] for table in parts),
        "edges": [*(local_edge for table in parts for local_edge in table.get("edges", ())), *edges],
        "half": [
            *(local_pair for table in parts for local_pair in table.get("half", ())),
            *half_open_pairs,
        ],
        **({"indirect": indirect} if indirect else {}),
        **({"unattributed": unattributed} if unattributed else {}),
        "listening": listening,
    }


def _match_endpoints(
    endpoints: Mapping[tuple[str, str, str], Any], order: Sequence[str]
) -> tuple[list[list[Any]], list[list[str]]]:
    """Match the two ends of each connection between hosts; return the edges and the half-open node pairs.

    ``endpoints`` maps (local node, remote node, "PORT>REMOTE_PORT") to (ms since the last ACK, bytes
    acknowledged). An edge is a node pair followed by those two values, over all the pair's connections.
    ``order`` lists all nodes, and determines which node of a pair comes first.
    """
    position = {node: i for i, node in enumerate(order)}
    connections: dict[tuple[str, str], tuple[int, int]] = {}
    half_open: dict[tuple[str, str], None] = {}  # an ordered set
    for (local, remote, ports), (ack_ms, acked) in endpoints.items():
        local_port, _, remote_port = ports.partition(">")
        peer_end = endpoints.get((remote, local, f"{remote_port}>{local_port}"))
        pair = (local, remote) if position.get(local, -1) < position.get(remote, -1) else (remote, local)
        if peer_end is None:
            half_open[pair] = None
        elif pair[0] == local:  # both ends list the connection; count it once
            # A connection is as stale as its staler end, and a pair as fresh as its freshest connection.
            peer_ack_ms, peer_acked = peer_end
            connection_ack_ms = max(ack_ms, peer_ack_ms)
            pair_ack_ms, pair_acked = connections.get(pair, (connection_ack_ms, 0))
            connections[pair] = (min(pair_ack_ms, connection_ack_ms), pair_acked + acked + peer_acked)
    edges = [[*pair, *edge] for pair, edge in connections.items()]
    half_open_pairs = [list(pair) for pair in half_open if pair not in connections]
    return edges, half_open_pairs


def _with_inner_ports(
    remote_streams: Mapping[tuple[str, str, str], Any], listening: Mapping[str, Collection[int]]
) -> dict[tuple[str, str, str], Any]:
    """Undo port forwarding in the keys of ``remote_streams``, so that both ends of a connection match.

    Each key is (node, peer, "PORT>PEER_PORT"). For example, if port 80 is published as 8080, the client
    reports "5000>8080", but the server "80>5000". Both know the client's port, 5000, so it links the two
    reports. The client's key then becomes "5000>80". The values are unchanged.

    ``listening`` has each node's listening ports. An end whose own port is not among them is a client.
    """
    endpoints = {
        (node, peer, *ports.split(">")): counters for (node, peer, ports), counters in remote_streams.items()
    }
    # The endpoints whose mirror image the peer does not report.
    unmatched = {
        (node, peer, port, peer_port)
        for node, peer, port, peer_port in endpoints
        if (peer, node, peer_port, port) not in endpoints
    }
    # Read each unmatched end as if it were a server's: (client, server, client's port) → the server's port.
    server_ports = {(peer, node, peer_port): port for node, peer, port, peer_port in unmatched}
    rekeyed = {}
    for (node, peer, port, peer_port), counters in endpoints.items():
        is_client = (node, peer, port, peer_port) in unmatched and int(port) not in listening.get(node, ())
        target_port = server_ports.get((node, peer, port), peer_port) if is_client else peer_port
        rekeyed[node, peer, f"{port}>{target_port}"] = counters
    return rekeyed


def merge_reach(parts: Mapping[str, Reply], order: Sequence[str], host_of: HostOf) -> dict[str, Any]:
    """Merge the hosts' reachability results, using the receiver's host for each pair.

    A result groups nodes into ``blocks``. A ``cut`` entry ``[i, j]`` means that block ``i`` does not reach
    block ``j``.
    """
    unreachable = {
        (sender, receiver)
        for host, reach in parts.items()
        for sender_block, receiver_block in reach["cut"]
        for sender in reach["blocks"][sender_block]
        for receiver in reach["blocks"][receiver_block]
        if sender != receiver and host_of(receiver) == host
    }
    return group_into_blocks(unreachable, order)


def group_into_blocks(missing: Collection[tuple[str, str]], order: Sequence[str]) -> dict[str, Any]:
    """Compress the unreachable (sender, receiver) pairs in ``missing`` into blocks and cuts.

    A block lists nodes that have identical reachability. A cut ``[i, j]`` means that block ``i`` does not
    reach block ``j``. ``order`` lists all nodes.
    """
    # A node's signature: the nodes that it cannot reach, and the nodes that cannot reach it.
    signatures = {
        node: (
            frozenset(receiver for receiver in order if (node, receiver) in missing),
            frozenset(sender for sender in order if (sender, node) in missing),
        )
        for node in order
    }
    nodes_by_signature: dict[Any, list[str]] = {}
    for name in order:
        nodes_by_signature.setdefault(signatures[name], []).append(name)
    blocks = list(nodes_by_signature.values())
    cuts = [
        [i, j]
        for i, senders in enumerate(blocks)
        for j, receivers in enumerate(blocks)
        if any(
            (sender, receiver) in missing
            for sender in senders
            for receiver in receivers
            if sender != receiver
        )
    ]
    return {"blocks": blocks, "cut": cuts}


def _with_changes(dropped: Mapping[str, Any], sample: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``sample`` with the news from an earlier sample of its host that was dropped for being late.

    A host sends some values (``CHANGES``) only when they change, so dropping a sample would lose them. Where
    both samples have a value, that of ``sample`` wins.
    """
    if not dropped:
        return sample
    combined = dict(sample)
    height_queries = dropped.get("asked", ())  # queries for a particular height, which are not carried over
    for key in CHANGES:
        carried_over = {
            name: value for name, value in (dropped.get(key) or {}).items() if name not in height_queries
        }
        if carried_over:
            combined[key] = {**carried_over, **(sample.get(key) or {})}
    if sample.get("sockets") is None:  # the connection table, too, is sent only when it changes
        combined["sockets"] = dropped.get("sockets")
    return combined


def _merge_per_node_fields(samples: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """Return a sample that unites the hosts' per-node fields, which are those whose values are mappings.

    ``sockets`` and ``reach`` are mappings too, but not by node. They are None in the result.
    """
    merged: dict[str, Any] = {"event": "sample", "sockets": None, "reach": None}
    for sample in samples:
        for key, value in sample.items():
            if isinstance(value, Mapping) and key not in merged:
                merged[key] = {}
            if isinstance(merged.get(key), dict):  # false for the keys that were preset above
                merged[key] |= value
    return merged


class SampleMerger:
    """Merges the hosts' samples into one sample per round.

    A round waits up to ``LATE_S`` for a host, which is then left out until it has caught up. Its samples from
    that time are dropped, so that period stays unknown, but their changes carry over to its next sample.

    Merged samples contain no reachability data: that comes from heartbeats, and ``swept`` is its timestamp.
    """

    def __init__(self, hosts: Sequence[str], order: Sequence[str], every_s: float = 0.5) -> None:
        self._hosts, self._order, self._spread_s = tuple(hosts), tuple(order), SAME_ROUND * every_s
        self._queues: dict[str, deque[Mapping[str, Any]]] = {host: deque() for host in hosts}
        self._awaited = set(hosts)
        self._sockets: dict[str, Mapping[str, Any]] = {}
        """Host → its latest connection table."""
        self._late_changes: dict[str, Mapping[str, Any]] = {}
        """Host → the changes from its late samples."""
        self._sampled_at: dict[str, float] = {}
        self._host_of_query: dict[str, str] = {}
        self._overdue_s = 2.5 * every_s
        self._latest_at = self._merged_until = -inf

    def take(self, host: str, sample: Mapping[str, Any]) -> list[dict[str, Any]]:
        """Add a host's sample and return the merged samples that are now complete, in time order."""
        if len(self._hosts) == 1:
            return [dict(sample)]
        sample = _with_changes(self._late_changes.pop(host, {}), sample)
        self._latest_at = max(self._latest_at, sample["at"])
        if sample["at"] >= self._latest_at - LATE_S:
            self._awaited.add(host)
        if sample["at"] <= self._merged_until:
            self._late_changes[host] = sample
            return []
        self._queues.setdefault(host, deque()).append(sample)
        return [self._merge_round(samples) for samples in iter(self._pop_round, {})]

    def _pop_round(self) -> dict[str, Mapping[str, Any]]:
        """Remove and return the samples of the oldest round by host; none while a host is awaited."""
        oldest = {host: queue[0]["at"] for host, queue in self._queues.items() if queue}
        began = min(oldest.values(), default=inf)
        if not oldest or (self._awaited - oldest.keys() and self._latest_at - began <= LATE_S):
            return {}
        self._awaited, until = set(oldest), began + self._spread_s
        samples = {host: self._queues[host].popleft() for host, at in oldest.items() if at <= until}
        self._merged_until = began if len(samples) == len(self._hosts) else until
        return samples

    def _merge_round(self, samples: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
        """Merge a round. It lasts from its first query to its last response, so no report looks newer."""
        merged = _merge_per_node_fields(samples.values())
        times = {host: sample["at"] for host, sample in samples.items()}
        self._sampled_at |= times
        merged["at"], merged["hosts"] = min(times.values()), {host: times.get(host) for host in self._hosts}
        self._host_of_query |= {key: host for host, one in samples.items() for key in one.get("answers", ())}
        if overdue := {host for host, at in self._sampled_at.items() if merged["at"] - at > self._overdue_s}:
            merged["unreported"] = {key: host for key, host in self._host_of_query.items() if host in overdue}
        # ``swept`` is the time up to which reachability is known from heartbeats.
        merged["swept"] = merged["at"] - KNOWN_AFTER_S
        merged["took_s"] = max(one["at"] + one.get("took_s", 0.0) for one in samples.values()) - merged["at"]
        # ``unread_s`` is the time since a host's connection table could last be read.
        unread_times = [sample["unread_s"] for sample in samples.values() if "unread_s" in sample]
        unread_times += [merged["at"] - at for host, at in self._sampled_at.items() if host not in samples]
        if unread_times:
            merged["unread_s"] = max(unread_times)
        # Hosts send their connection table only when it changes. The graph needs one from every host.
        changed_tables = {
            host: host_sample["sockets"]
            for host, host_sample in samples.items()
            if host_sample.get("sockets") is not None
        }
        self._sockets |= changed_tables
        if changed_tables and len(self._sockets) == len(self._hosts):
            merged["sockets"] = merge_graphs(list(self._sockets.values()), self._order)
        return merged
