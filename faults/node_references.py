"""Resolution of facts that refer to a node, such as a leader reported by name, address or ID."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

IDENTITY_FACTS = ("id", "name", "address")
"""Facts that identify a node, in addition to its name and address in the network."""

Facts = Mapping[str, Mapping[str, Any]]


def resolve_node_reference(fact: str, facts: Facts, addresses: Mapping[str, str]) -> dict[str, bool]:
    """Turn a fact whose value names a node into a boolean for each node: whether it names that node.

    For example, if n1 and n2 both report ``leader: n1``, the result is ``{n1: True, n2: False}``. A value may
    be a node's name, ID or address. The result is empty if no value names a node.

    Each node is judged by its own report. A node that does not report the fact is judged by the other nodes'
    reports: it is True if all of them name it, False if none does, and otherwise left out.

    ``facts`` holds the latest facts of the responding nodes, and ``addresses`` the addresses of all nodes.
    """
    values = {
        node: node_facts[fact] for node, node_facts in facts.items() if _is_identifier(node_facts.get(fact))
    }
    by_identifier = _nodes_by_identifier(fact, facts, addresses)
    # The node that each reporting node's value refers to, or None.
    referents = {
        node: by_identifier.get(_normalize(value)) or _node_by_address(str(value), addresses)
        for node, value in values.items()
    }
    referenced = set(referents.values()) - {None}
    if not referenced:
        return {}
    result = {
        node: referents.get(node) == node
        for node, node_facts in facts.items()
        if node_facts.get(fact) is not None or node not in referenced
    }
    # The remaining nodes have no report of their own, but at least one other node names them.
    for node in facts.keys() - result:
        if all(referents.get(other) == node for other in facts if other != node):
            result[node] = True
    return result


def referenced_node(fact: str, value: str, facts: Facts, addresses: Mapping[str, str]) -> str | None:
    """Return the node that one value of a fact names, if any."""
    by_identifier = _nodes_by_identifier(fact, facts, addresses)
    return by_identifier.get(_normalize(value)) or _node_by_address(value, addresses)


def _nodes_by_identifier(fact: str, facts: Facts, addresses: Mapping[str, str]) -> dict[str, str]:
    """Map node names, and the IDs, names and addresses that nodes report, to the node; keys are lower case.

    An identifier that several nodes report is omitted. So is ``fact`` itself, which is being resolved.
    """
    nodes: dict[str, str] = {}
    for key in IDENTITY_FACTS:
        if key == fact:
            continue
        reporters: dict[str, list[str]] = {}  # identifier → the nodes that report it
        for node, node_facts in facts.items():
            if _is_identifier(node_facts.get(key)):
                reporters.setdefault(_normalize(node_facts[key]), []).append(node)
        nodes |= {identifier: names[0] for identifier, names in reporters.items() if len(names) == 1}
    return nodes | {node.lower(): node for node in addresses}


def _node_by_address(text: str, addresses: Mapping[str, str]) -> str | None:
    """Return the node whose address occurs in a text such as ``http://10.77.0.2:2379``."""
    for node, address in addresses.items():
        # Match only a whole address, so that 10.0.0.1 is not found in 10.0.0.12.
        if address and re.search(rf"(?<![\w.:]){re.escape(address)}(?![\w.])", text):
            return node
    return None


def _is_identifier(value: Any) -> bool:
    """Return whether a fact's value can identify a node: an integer or a non-empty string."""
    return isinstance(value, str | int) and not isinstance(value, bool) and value != ""


def _normalize(value: Any) -> str:
    return str(value).lower()
