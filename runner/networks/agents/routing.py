"""Splits requests among hosts and merges their replies.

These are pure functions on agent protocol messages. An agent manages its own nodes and knows the addresses of
all others. Partitions and link conditions involve both kinds, so every host receives them in full.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from faults.conditions.condition import node_condition_kinds
from runner.networks.agents.heartbeats import KNOWN_AFTER_S

HostOf = Callable[[str], str]
Reply = Mapping[str, Any]
LATE_S = 2.0
"""The lag beyond which a sample counts as buffered, given that all hosts sample simultaneously."""
CHANGES = ("bodies", "stamps", "processes", "born")
"""Per-node sample fields that are sent only when they change."""
BY_QUERY_KEY = ("heights", "amend")
"""Requests that address queries by their keys."""


def request_for_host(do: str, fields: Mapping[str, Any], host: str, host_of: HostOf) -> dict[str, Any] | None:
    """Return one host's part of a request, or None if the request does not involve that host.

    For ``BY_QUERY_KEY``, ``host_of`` maps query keys to hosts instead of node names.
    """
    converted = dict(fields)
    if fields.get("node") is not None:
        return converted if host_of(fields["node"]) == host else None
    if do == "reconcile":
        converted["changes"] = [_change(c, host, host_of) for c in fields["changes"]]
        return converted
    concerned = True
    if fields.get("nodes") is not None and do != "sweep":
        nodes = fields["nodes"]
        host_nodes = [n for n in nodes if host_of(n if isinstance(n, str) else n["name"]) == host]
        converted["nodes"] = {n: nodes[n] for n in host_nodes} if isinstance(nodes, Mapping) else host_nodes
        concerned = bool(converted["nodes"])
    for part in ("gets", "fetch"):
        if part in fields:
            converted[part] = [g for g in fields[part] if host_of(g["node"]) == host]
            concerned = part == "fetch" or bool(converted[part])
    if do in ("load", "seek"):  # all hosts get a workload: a host that sends nothing may still read back
        for part in ("streams", "walks", "reads", "finds"):
            if part in fields:
                converted[part] = [one for one in fields[part] if host_of(one["node"]) == host]
        concerned = do == "load" or not fields.get("streams") or bool(converted["streams"])
    if "files" in fields:
        converted["files"] = {n: path for n, path in fields["files"].items() if host_of(n) == host}
    if do in BY_QUERY_KEY:
        converted["of"] = {key: height for key, height in fields["of"].items() if host_of(key) == host}
        concerned = bool(converted["of"])
    for part in fields.keys() & {"ports", "routes"} if do in ("watch", "sweep") else ():
        converted[part] = [p for p in fields[part] if host in (host_of(p[0]), host_of(p[1]))]
    if "pairs" in fields:
        ends = (1,) if do == "measure" else (0, 1)
        converted["pairs"] = [p for p in fields["pairs"] if any(host_of(p[end]) == host for end in ends)]
        concerned = do != "measure" or bool(converted["pairs"])
    return converted if concerned else None


def own_addresses(addresses: Mapping[str, Sequence[str]], host_of: HostOf) -> dict[str, list[str]]:
    """Return the addresses that identify each node.

    Addresses that occur on several hosts, such as Docker's bridge address, are dropped unless the node has no
    others.
    """
    hosts: dict[str, set[str]] = {}
    for node, node_addresses in addresses.items():
        for address in node_addresses:
            hosts.setdefault(address, set()).add(host_of(node))
    return {
        node: [a for a in node_addresses if len(hosts[a]) == 1] or list(node_addresses)
        for node, node_addresses in addresses.items()
    }


def with_host_addresses(
    addresses: Mapping[str, Sequence[str]], hosts: Mapping[str, Sequence[str]], host_of: HostOf
) -> dict[str, list[str]]:
    """Add to each host's only node the addresses under which NAT makes it appear to other hosts.

    An address does not identify a node if its host has several nodes, or if another host has it too.
    """
    nodes_on = Counter(map(host_of, addresses))
    uses = Counter(
        address
        for node_addresses in (*addresses.values(), *hosts.values())
        for address in set(node_addresses)
    )
    usable = {
        host: [a for a in node_addresses if uses[a] == 1]
        for host, node_addresses in hosts.items()
        if nodes_on[host] == 1
    }
    return {
        n: list(dict.fromkeys([*node_addresses, *usable.get(host_of(n), ())]))
        for n, node_addresses in addresses.items()
    }


def _change(change: Mapping[str, Any], host: str, host_of: HostOf) -> dict[str, Any]:
    state = {
        part: {n: v for n, v in value.items() if host_of(n) == host}
        if part in node_condition_kinds()
        else value
        for part, value in change["state"].items()
    }
    events = []
    for event in change.get("events", ()):
        names = event.get("nodes")
        host_nodes = None if names is None else [n for n in names if host_of(n) == host]
        if host_nodes is None or host_nodes:
            events.append(dict(event) if host_nodes is None else {**event, "nodes": host_nodes})
    return {**change, "state": {p: v for p, v in state.items() if v}, "events": events}


def merge(do: str, replies: Mapping[str, Any], order: Sequence[str], host_of: HostOf) -> Any:
    """Merge the results in ``replies`` (host → result); ``order`` lists all nodes in order."""
    parts = list(replies.values())
    if len(parts) == 1:
        return parts[0]
    if do == "sockets":
        return merge_graphs(parts, order)
    merged: dict[str, Any] = {}
    for reply in parts:
        for key, value in reply.items():
            before = merged.get(key)
            if isinstance(value, Mapping):
                merged[key] = {**(before or {}), **value}
            elif isinstance(value, list):
                merged[key] = [*(before or []), *value]
            elif before is not None and key in ("at", "until") and do != "measure":
                merged[key] = min(before, value)
            else:
                merged[key] = value
    if do == "sweep":
        merged["reach"] = merge_reach({h: r["reach"] for h, r in replies.items()}, order, host_of)
    return merged


def merge_graphs(parts: Sequence[Reply], order: Sequence[str]) -> dict[str, Any]:
    """Merge the hosts' connection tables.

    A ``far`` endpoint is ``[local node, remote node, ports, ack_ms, acked]``. It forms a connection with the
    matching endpoint from the remote node's host; without a match, the connection is half-open.
    """
    index = {n: i for i, n in enumerate(order)}
    # Match by port numbers alone: behind NAT, the two hosts see different addresses of the same node.
    remote_streams = {
        (a, b, re.sub(r"\.\d+", "", ports)): (ack, acked)
        for p in parts
        for a, b, ports, ack, acked in p.get("far", ())
    }
    listening = {n: ports for p in parts for n, ports in p.get("listening", {}).items()}
    remote_streams = _with_inner_ports(remote_streams, listening)
    between: dict[tuple[str, str], list[int]] = {}
    half: dict[tuple[str, str], None] = {}
    for (a, b, ports), (ack, acked) in remote_streams.items():
        here, _, there = ports.partition(">")
        other = remote_streams.get((b, a, f"{there}>{here}"))
        pair = (a, b) if index.get(a, -1) < index.get(b, -1) else (b, a)
        if other is None:
            half[pair] = None
        elif pair[0] == a:
            edge = between.setdefault(pair, [max(ack, other[0]), 0])
            edge[0], edge[1] = min(edge[0], max(ack, other[0])), edge[1] + acked + other[1]
    edges = [[*pair, *edge] for pair, edge in between.items()]
    halves = [list(pair) for pair in half if pair not in between]
    return {
        "at": min(p["at"] for p in parts),
        "edges": [*(e for p in parts for e in p.get("edges", ())), *edges],
        "half": [
            *(h for p in parts for h in p.get("half", ())),
            *halves,
        ],
        "listening": listening,
    }


def _with_inner_ports(
    remote_streams: Mapping[tuple[str, str, str], Any], listening: Mapping[str, Collection[int]]
) -> dict[tuple[str, str, str], Any]:
    """Match the endpoints of connections to a port that is published under another number.

    Both endpoints agree only on the client's port. The client's key gets the port that the server sees.
    """
    ends = {(a, b, *ports.split(">")): seen for (a, b, ports), seen in remote_streams.items()}
    unmatched = {(a, b, here, there) for a, b, here, there in ends if (b, a, there, here) not in ends}
    inner = {(b, a, there): here for a, b, here, there in unmatched}
    renamed = {}
    for (a, b, here, there), seen in ends.items():
        is_client = (a, b, here, there) in unmatched and int(here) not in listening.get(a, ())
        renamed[a, b, f"{here}>{inner.get((a, b, here), there) if is_client else there}"] = seen
    return renamed


def merge_reach(parts: Mapping[str, Reply], order: Sequence[str], host_of: HostOf) -> dict[str, Any]:
    """Merge the hosts' reachability results, using the receiver's host for each pair."""
    missing = {
        (a, b)
        for host, reach in parts.items()
        for i, j in reach["cut"]
        for a in reach["blocks"][i]
        for b in reach["blocks"][j]
        if a != b and host_of(b) == host
    }
    return group_into_blocks(missing, order)


def group_into_blocks(missing: Collection[tuple[str, str]], order: Sequence[str]) -> dict[str, Any]:
    """Group nodes into blocks with identical reachability, given the unreachable ordered pairs."""
    rows = {
        n: (
            frozenset(b for b in order if (n, b) in missing),
            frozenset(a for a in order if (a, n) in missing),
        )
        for n in order
    }
    blocks: dict[Any, list[str]] = {}
    for name in order:
        blocks.setdefault(rows[name], []).append(name)
    named = list(blocks.values())
    lost = [
        [i, j]
        for i, one in enumerate(named)
        for j, other in enumerate(named)
        if any((a, b) in missing for a in one for b in other if a != b)
    ]
    return {"blocks": named, "cut": lost}


def _with_changes(former: Mapping[str, Any], sample: Mapping[str, Any]) -> Mapping[str, Any]:
    """Carry the still-valid changes of a dropped sample over into the next sample."""
    if not former:
        return sample
    converted = dict(sample)
    for key in CHANGES:
        old = {k: v for k, v in (former.get(key) or {}).items() if k not in former.get("asked", ())}
        if old:
            converted[key] = {**old, **(sample.get(key) or {})}
    if sample.get("sockets") is None:
        converted["sockets"] = former.get("sockets")
    return converted


class SampleMerger:
    """Merges the hosts' samples into one sample per round.

    A host without a sample is omitted from the round, and its nodes count as not having responded yet. Merged
    samples contain no reachability data: that comes from heartbeats, and ``swept`` is its timestamp.

    Samples that a host buffered during a disconnect arrive after newer samples from other hosts. They are
    dropped, so that period stays unknown, but their changes carry over to the next sample.
    """

    def __init__(self, hosts: Sequence[str], order: Sequence[str]) -> None:
        self._hosts, self._order = tuple(hosts), tuple(order)
        self._waiting: dict[str, Mapping[str, Any]] = {}
        self._sockets: dict[str, Mapping[str, Any]] = {}
        """Host → its latest connection table."""
        self._late: dict[str, Mapping[str, Any]] = {}
        """Host → the changes from its late samples."""
        self._latest = float("-inf")
        """The latest sample time received from any host."""

    def take(self, host: str, sample: Mapping[str, Any]) -> list[dict[str, Any]]:
        """Add a host's sample and return the merged samples that are now complete."""
        sample = _with_changes(self._late.pop(host, {}), sample)
        if len(self._hosts) > 1 and sample["at"] < self._latest - LATE_S:
            self._late[host] = sample
            return []
        self._latest = max(self._latest, sample["at"])
        done = [self._merged()] if host in self._waiting else []
        self._waiting[host] = sample
        if len(self._waiting) == len(self._hosts):
            done.append(self._merged())
        return done

    def _merged(self) -> dict[str, Any]:
        parts, self._waiting = self._waiting, {}
        if len(self._hosts) == 1:
            return dict(parts[self._hosts[0]])
        merged: dict[str, Any] = {"event": "sample", "sockets": None, "reach": None}
        for part in parts.values():  # merge the per-node fields
            for key, value in part.items():
                if isinstance(value, Mapping) and key not in merged:
                    merged[key] = {}
                if isinstance(merged.get(key), dict):
                    merged[key] |= value
        merged["at"] = max(p["at"] for p in parts.values())
        merged["swept"] = merged["at"] - KNOWN_AFTER_S
        merged["took_s"] = max(p.get("took_s", 0.0) for p in parts.values())
        if unread := [p["unread_s"] for p in parts.values() if "unread_s" in p]:
            merged["unread_s"] = max(unread)
        changed = {h: p["sockets"] for h, p in parts.items() if p.get("sockets") is not None}
        self._sockets |= changed
        if changed and len(self._sockets) == len(self._hosts):
            merged["sockets"] = merge_graphs(list(self._sockets.values()), self._order)
        return merged
