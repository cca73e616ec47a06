"""Advice for an EVM chain that does not know the block tag ``finalized``."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace

import yaml

from runner.engine.observe.queries import NodeQuery
from runner.engine.probe.exchange import Exchange
from runner.scenario.model import Observe

_METHOD, _FACT = "eth_getBlockByNumber", "finalized"


def revised_tag_queries(queries: Sequence[NodeQuery], results: Mapping[str, Exchange]) -> dict[str, Exchange]:
    """Accept each declined query for the tag that another query replaces, or else suggest such a query."""
    polled = [
        (query, results[query.key]) for query in queries if query.key in results and not query.is_by_height
    ]
    provided = {(query.node, fact) for query, exchange in polled for fact in exchange.facts}
    revised = {}
    for query, exchange in polled:
        is_declined = not exchange.ok and exchange.response is not None
        if not is_declined or (query.spec.rpc, query.spec.params) != (_METHOD, [_FACT, False]):
            continue
        if (query.node, _FACT) in provided:
            outcome = f"not needed: another query provides '{_FACT}'"
            revised[query.key] = replace(exchange, error="", missing={}, outcome=outcome)
        elif (query.node, "head") in provided:
            revised[query.key] = replace(exchange, outcome=_advice(query.spec))
    return revised


def _advice(spec: Observe) -> str:
    query = {
        "rpc": _METHOD,
        "params": ["latest", False],
        "http": spec.http,
        "ports": dict(spec.ports),
        "on": spec.at_address and "address",
        "facts": {_FACT: ["number", "hash"]},
    }
    fields = {key: value for key, value in query.items() if value}
    line = yaml.safe_dump(fields, default_flow_style=True, sort_keys=False, width=math.inf).strip()
    # These may hold credentials, so they are named and not printed.
    access = ", ".join(f"'{key}'" for key in ("headers", "login", "token", "tls") if getattr(spec, key))
    return (
        f"conflicts and rollbacks are not checked without '{_FACT}'; if every block is final at once, "
        f"add this item to the list 'observe'{access and f', with the same {access}'}: {line}"
    )
