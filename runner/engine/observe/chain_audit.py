"""The final audit: a few heights of each chain are read again from every running node. Pure.

Each round sends one request per node and fact, so a node never gets a burst of concurrent requests.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from runner.engine.observe.node_chain import NodeChain, by_layer
from runner.engine.observe.node_facts import QueryState
from runner.engine.observe.node_record import NodeRecord
from runner.engine.observe.queries import at_height
from runner.predicates.snapshot import EMPTY
from runner.records.events.observations import NodeAudit

SPREAD = 3
"""Heights spread evenly over the blocks of the run."""
MAX_FAILURES = 2
"""Requests without any response after which a node no longer delays the others."""
TIMEOUT_S = 2.0

Fetch = Callable[[list[dict[str, Any]], float], Mapping[str, Mapping[str, Any]] | None]
"""Sends requests with a timeout (s) and returns the responses by key; None ends the audit."""


def audit(
    records: Mapping[str, NodeRecord], requests: Mapping[str, Mapping[str, Any]], fetch: Fetch
) -> dict[str, dict[str, NodeAudit]]:
    """Re-read blocks from the nodes at the end of the run, and return fact → node → result.

    ``requests`` has each query's request by its key.
    """
    by_fact: dict[str, dict[str, NodeChain]] = {}
    for node, record in records.items():
        for fact, chain in record.chains.items():
            if chain.lookup is not None:
                by_fact.setdefault(fact, {})[node] = chain
    audits: dict[str, _NodeAudit] = {}
    for fact, chains in by_fact.items():
        for layer in by_layer(chains):
            shared = shared_heights(list(layer.values()))
            audits |= {f"{n}/{fact}": _NodeAudit(chain, shared, records[n].why) for n, chain in layer.items()}
    while heights := {key: h for key, one in audits.items() if (h := one.next_height()) is not None}:
        gets = [{**audits[key].request(requests, h), "key": key} for key, h in heights.items()]
        responses = fetch(gets, max(TIMEOUT_S, *(get.get("timeout", 0.0) for get in gets)))
        if responses is None:
            break
        for key, height in heights.items():
            audits[key].add_response(height, responses.get(key, {"status": 0, "why": "unreachable"}))
    return {fact: {n: audits[f"{n}/{fact}"].result() for n in chains} for fact, chains in by_fact.items()}


def shared_heights(chains: Sequence[NodeChain]) -> list[int]:
    """Choose the block heights to re-read from all nodes.

    These are the highest heights that all, half and two of the nodes have, then a spread of others.
    """
    tips = sorted(chain.reached for chain in chains if chain.reached is not None)
    if not tips:
        return []
    median = tips[(len(tips) - 1) // 2]
    first = min(median, max(1, min(chain.first for chain in chains if chain.first is not None)))
    return [tips[0], median, tips[-2:][0], *(first + (median - first) * i // SPREAD for i in range(SPREAD))]


class _NodeAudit:
    def __init__(self, chain: NodeChain, shared: Sequence[int], silence: str) -> None:
        assert chain.lookup is not None
        self._fact, self._query, self._slots = chain.fact, chain.lookup.question, chain.slots.fresh_copy()
        heights = dict.fromkeys([*shared[:1], *chain.anchors.heights()[::-1], *shared[1:]])
        self._heights = [h for h in heights if chain.reached is not None and h <= chain.reached]
        self._queue = list(self._heights)
        self._hashes: dict[int, str] = {}
        self._reasons: dict[int, str] = {}
        self._failures = 0
        self._silence = "" if self._heights else silence or f"the node does not report '{chain.fact}'"

    def next_height(self) -> int | None:
        if self._failures >= MAX_FAILURES:
            return None
        control = self._slots.next_height()
        return self._queue.pop(0) if control is None and self._queue else control

    def request(self, requests: Mapping[str, Mapping[str, Any]], height: int) -> dict[str, Any]:
        return at_height(requests[self._query.key], self._query.height(height))

    def add_response(self, height: int, response: Mapping[str, Any]) -> None:
        key, query, status = self._query.key, QueryState(self._query, patience=1), response["status"]
        outcome = 200 <= status < 300 or (f"status {status}" if status else response.get("why", ""))
        sample = {
            "answers": {key: outcome},
            "bodies": {key: response.get("body", "")},
            "asked": {key: height},
        }
        query.update(sample, 0.0, lambda node, at: at)
        result = query.result(self._fact)
        if result == "found":
            self._hashes[height] = dict(query.points(self._fact))[height]
        else:
            self._failures += not status
            if result == "failed" and height not in self._reasons:
                self._queue.append(height)  # one retry
            self._reasons[height] = query.why or "no such block"
        if (empty := self._slots.add_result(height, result)) is not None:
            self._hashes[empty] = EMPTY

    def result(self) -> NodeAudit:
        unread = (h for h in self._heights if h not in self._hashes)
        reasons = (f"height {h}: {self._reasons.get(h, 'the audit ended first')}" for h in unread)
        return {
            "points": [[h, self._hashes[h]] for h in sorted(self._heights) if h in self._hashes],
            "asked": len(self._heights),
            "why": next(reasons, self._silence),
        }
