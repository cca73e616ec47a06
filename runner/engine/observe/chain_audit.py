"""The final audit: a few heights of each chain are read again from every running node. Pure.

Each round sends one request per node and fact, so a node never gets a burst of concurrent requests. If reorgs
are measured, the audit also ends their search, as no later sample can.

It reads the anchors, the highest common heights, three heights spread over the run, and then the final blocks
that a poll missed. Below a missing block, it reads ever older reported heights until one is served, to rule
out pruning. For reorgs it also reads the last ``head`` and the unread former ones, and does so again after
the run's last sample. An audit takes at most 6 s, or three times a longer ``timeout``.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any

from runner.engine.observe.block_anchors import DENIALS
from runner.engine.observe.node_chain import NodeChain, by_layer
from runner.engine.observe.node_facts import QueryState
from runner.engine.observe.node_record import NodeRecord
from runner.engine.observe.queries import at_height
from runner.engine.observe.served_blocks import ServedBlocks
from runner.evidence.finality.blocks.points import EMPTY
from runner.records.events.observations import NodeAudit

SPREAD = 3
"""Heights spread evenly over the blocks of the run."""
MAX_FAILURES = 2
"""Requests without any response after which a node no longer delays the others."""
TIMEOUT_S = 2.0

Fetch = Callable[[list[dict[str, Any]], float], Mapping[str, Mapping[str, Any]] | None]
"""Sends requests with a timeout (s) and returns the responses by key; None ends the audit."""


def audit(
    records: Mapping[str, NodeRecord],
    requests: Mapping[str, Mapping[str, Any]],
    fetch: Fetch,
    *,
    only_reorgs: bool = False,
) -> dict[str, dict[str, NodeAudit]]:
    """Re-read blocks from the nodes at the end of the run, and return fact → node → result.

    ``requests`` has each query's request by its key. ``only_reorgs`` audits only the traceable chains.
    """
    by_fact: dict[str, dict[str, NodeChain]] = {}
    for node, record in records.items():
        for fact, chain in record.chains.items():
            if chain.lookup is not None and (chain.is_traceable or not only_reorgs):
                by_fact.setdefault(fact, {})[node] = chain
    # Nodes of one layer have comparable heights, so they are all audited at the same heights.
    audits: dict[str, _NodeAudit] = {}
    for fact, chains in by_fact.items():
        for layer in by_layer(chains):
            common_heights = shared_heights(list(layer.values()))
            audits |= {
                f"{node}/{fact}": _NodeAudit(chain, common_heights, records[node].why)
                for node, chain in layer.items()
            }
    _read_heights(audits, requests, fetch)
    return {
        fact: {node: audits[f"{node}/{fact}"].result() for node in chains} for fact, chains in by_fact.items()
    }


def _read_heights(
    audits: Mapping[str, _NodeAudit], requests: Mapping[str, Mapping[str, Any]], fetch: Fetch
) -> None:
    """Read one height per audit in each round, until none has a height left or ``fetch`` returns None.

    An audit's key identifies its request and its response. ``requests`` has each query's request by its key.
    """
    while True:
        next_heights = {key: node_audit.next_height() for key, node_audit in audits.items()}
        heights = {key: height for key, height in next_heights.items() if height is not None}
        if not heights:
            return
        round_requests = [
            {**audits[key].request(requests, height), "key": key} for key, height in heights.items()
        ]
        timeout_s = max(TIMEOUT_S, *(request.get("timeout", 0.0) for request in round_requests))
        responses = fetch(round_requests, timeout_s)
        if responses is None:
            return
        for key, height in heights.items():
            audits[key].add_response(height, responses.get(key, {"status": 0, "why": "unreachable"}))


def shared_heights(chains: Sequence[NodeChain]) -> list[int]:
    """Choose the block heights to re-read from all nodes.

    These are the highest heights that all nodes, half of the nodes and two nodes have reached. They are
    followed by ``SPREAD`` heights, evenly spaced from the first height seen in the run up to the median tip.
    """
    tips = sorted(chain.last_height for chain in chains if chain.last_height is not None)
    if not tips:
        return []
    median = tips[(len(tips) - 1) // 2]
    first_height = min(chain.first_height for chain in chains if chain.first_height is not None)
    lowest_height = min(median, max(1, first_height))
    second_highest = tips[-2] if len(tips) > 1 else tips[0]
    lowest_tip = tips[0]
    spread_heights = [lowest_height + (median - lowest_height) * i // SPREAD for i in range(SPREAD)]
    return [lowest_tip, median, second_highest, *spread_heights]


class _NodeAudit:
    """The audit of one fact at one node: the heights to read, and the block hashes read so far."""

    def __init__(self, chain: NodeChain, shared: Sequence[int], unresponsive_reason: str) -> None:
        """Plan which heights of a node's chain to read, up to the last height that the node reported.

        ``shared`` are the heights that are read from all nodes. ``unresponsive_reason`` is the node's error,
        if any, which is reported if there is nothing to read.
        """
        assert chain.lookup is not None
        self._fact = chain.fact
        self._query = chain.lookup.definition
        self._slots = chain.slots.fresh_copy()
        self._tracer = deepcopy(chain.tracer)  # samples go on using the original
        self._served = chain.served or ServedBlocks()
        self._tip = -1 if chain.last_height is None else chain.last_height
        # Read first the height that all nodes have, then the pre-fault blocks (newest first), then the rest.
        common_tip, other_shared_heights = shared[:1], shared[1:]
        pre_fault_heights = chain.anchors.heights() + (chain.final.anchors.heights() if chain.final else [])
        heights = dict.fromkeys([*common_tip, *reversed(pre_fault_heights), *other_shared_heights])
        if self._tracer and self._tip >= 0:
            heights[self._tip] = None
        self._heights = [height for height in heights if height <= self._tip]
        self._queue = list(self._heights)
        self._follow_ups = self._trace_holes()
        self._hashes: dict[int, str] = {}
        self._reasons: dict[int, str] = {}
        self._stale: set[int] = set()
        """Heights read before a lower block was found replaced, and so perhaps before its reorg."""
        self._replaced: set[int] = set()
        self._absences: Counter[int] = Counter()
        self._failures = 0
        self._nothing_to_read_reason = ""
        if not self._heights:
            self._nothing_to_read_reason = unresponsive_reason or f"the node does not report '{chain.fact}'"

    def next_height(self) -> int | None:
        """Return the next height to read, or None if none is left or the node has stopped responding.

        A height without a block may be an empty slot. The control queries that verify this come first.
        """
        if self._failures >= MAX_FAILURES:
            return None
        control_height = self._slots.next_height()
        if control_height is not None:
            return control_height
        if self._queue:
            return self._queue.pop(0)
        height = self._tracer.next_height(self._tip) if self._tracer else None
        if height is not None and height not in self._heights:
            self._heights.append(height)
        if height is None:
            return self._stale.pop() if self._stale else next(self._follow_ups, None)
        return height

    def _trace_holes(self) -> Iterator[int]:
        """Yield the heights that the polls missed. They come last, as the audit may run out of time."""
        yield from self._rule_out_pruning()
        for missed in sorted((one for one in self._served.missed_at if one <= self._tip), reverse=True):
            if (height := min(missed, self._owed)) >= 0 and height not in self._heights:
                self._heights.append(height)
                yield height
        yield from self._rule_out_pruning()

    def _rule_out_pruning(self) -> Iterator[int]:
        """Yield older heights until the node serves one below each missing block, or seems to prune."""
        for missing in filter(self._served.is_reported, reversed(self._absent())):
            if any(1 < height < missing and self._has_block(height) for height in self._heights):
                continue
            controls = sorted(filter(self._has_block, self._hashes), reverse=True)
            unread = [one for one in self._served.reported_below(missing) if not self._absences[one]]
            ever_older = (unread[2**i - 1] for i in range(len(unread).bit_length()))
            for height in dict.fromkeys(one for one in (*controls, *ever_older) if 1 < one < missing):
                self._hashes.pop(height, None)  # it may have been pruned since
                yield height
                if self._has_block(height):
                    self._heights = list(dict.fromkeys([*self._heights, height]))
                    break
            else:
                return

    def _has_block(self, height: int) -> bool:
        return self._hashes.get(height, EMPTY) != EMPTY

    def _absent(self) -> list[int]:
        """Return the heights at which the node repeatedly had no block, although a lag cannot explain it."""
        denied = (height for height in sorted(self._heights) if self._absences[height] >= DENIALS)
        return [height for height in denied if height <= self._owed and not self._has_block(height)]

    @property
    def _owed(self) -> int:
        return max([self._served.owed, *self._hashes])

    def request(self, requests: Mapping[str, Mapping[str, Any]], height: int) -> dict[str, Any]:
        """Return this node's request for the block at ``height``."""
        return at_height(requests[self._query.key], self._query.height(height))

    def add_response(self, height: int, response: Mapping[str, Any]) -> None:
        """Record the block hash in the response for a height, or why it has none.

        A failed request is queued for one retry, and so is a missing final block. A height without a block is
        recorded as ``EMPTY`` once control queries at other heights have proved that it is an empty slot.
        """
        query = self._parse_response(height, response)
        result = query.result(self._fact)
        if result == "found":
            self._add_block(height, dict(query.points(self._fact))[height])
        else:
            if not response["status"]:  # the node did not respond at all
                self._failures += 1
            is_denied = result == "absent" and self._fact != "head"
            self._absences[height] += is_denied
            if (is_denied or result == "failed") and height not in self._reasons:
                self._queue.append(height)  # one retry
            self._reasons[height] = query.why or "no such block"
            owed = self._served.owed
            if is_denied and 0 <= owed < height and owed not in self._heights:
                self._heights.append(owed)
                self._queue.append(owed)
        # This response may complete the proof that an earlier height is an empty slot.
        empty_height = self._slots.add_result(height, result)
        if empty_height is not None and not self._served.is_hole(empty_height):
            self._add_block(empty_height, EMPTY)

    def _add_block(self, height: int, digest: str) -> None:
        self._hashes[height] = digest
        self._stale.discard(height)
        if self._tracer:
            self._tracer.replaced.clear()
            self._tracer.check([(height, digest)], sent=self._tracer.now)
            if self._tracer.replaced:
                self._replaced.add(height)
                self._stale |= {one for one in self._hashes.keys() - self._replaced if one > height}
                self._hashes = {one: read for one, read in self._hashes.items() if one not in self._stale}

    def _parse_response(self, height: int, response: Mapping[str, Any]) -> QueryState:
        """Return a new query state that has seen only this response to the request for ``height``."""
        key, status = self._query.key, response["status"]
        query = QueryState(self._query, max_missed_samples=1)
        # ``QueryState`` parses only samples, so wrap the response in a minimal one. In a sample, an outcome
        # is True for a success, and otherwise the text of the failure.
        failure = f"status {status}" if status else response.get("why", "")
        outcome = True if 200 <= status < 300 else failure
        sample = {
            "answers": {key: outcome},
            "bodies": {key: response.get("body", "")},
            "asked": {key: height},
        }
        query.update(sample, t=0.0, wall_of=lambda node, at: at)  # times do not matter in an audit
        return query

    def result(self) -> NodeAudit:
        """Return the blocks that were read, the number of heights requested, and why one is missing.

        The reason is that of the first unread height, or else says why there was nothing to read.
        """
        unread = (height for height in self._heights if height not in self._hashes)
        reasons = (
            f"height {height}: {self._reasons.get(height, 'the audit ended first')}" for height in unread
        )
        result: NodeAudit = {
            "points": [
                [height, self._hashes[height]] for height in sorted(self._heights) if height in self._hashes
            ],
            "asked": len(self._heights),
            "why": next(reasons, self._nothing_to_read_reason),
        }
        if absent := self._absent():
            result["absent"] = absent
        missed_at = self._served.missed_at
        if missed := [[height, missed_at[height]] for height in absent if height in missed_at]:
            result["missed"] = missed
        return result
