"""Fetches one node's blocks by height, and tells a missing block from a failed request."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from time import monotonic
from typing import Any, NamedTuple

from faults.agent.protocol.reply import Refused
from faults.agent.queries.model import HEIGHT, Entry, Exchange, HttpQuery, QueryResult
from faults.agent.queries.router import QueryRouter
from faults.agent.worker.event_loop import MonitorLoop, MonitorTimer
from faults.agent.workload.outcomes import ACKED, REFUSED, ResponseClassifier

PRESENT, ABSENT, ERROR, FAILED = "present", "absent", "error", "failed"
"""``ERROR`` is a response that nodes give both for a future height and when they are unhealthy."""
TIP = -1
"""Requests the height of the node's last block instead of a block."""

_MAX_BLOCK_BYTES = 64 << 20
_MAX_NULL_BYTES = 4096
"""A longer response is not null."""
_MIN_TIMEOUT_S = 10.0
_AMBIGUOUS_STATUSES = frozenset({400, 422, 500})
_NO_BLOCK = re.compile(r"(?i)skipped|null round|empty slot|no (such )?block|(block|slot)\b.{0,24}not found")


class Reply(NamedTuple):
    """The response for one height; ``sent`` is when the request left (monotonic s)."""

    state: str
    sent: float
    body: bytes = b""
    why: str = ""
    height: int | None = None
    """The height that the node reported for ``TIP``."""


class BlockSource:
    """Requests one block at a time. Raises Refused if the request has no ``$height``."""

    def __init__(
        self, loop: MonitorLoop, asker: QueryRouter, described: Mapping[str, Any], timeout: float
    ) -> None:
        """Prepare the queries that fetch a node's blocks, which the router ``asker`` will send.

        ``described`` has the settings of the block query. For a node that serves blocks only by hash, its
        ``hash`` is a second request, which returns the hash for a height.
        """
        self._loop, self._router, self._timeout = loop, asker, max(timeout, _MIN_TIMEOUT_S)
        # Clear ``value``, because a whole block is fetched, and not compared with an expected value.
        described = {**described, "key": described.get("node"), "value": None}
        self._entry = Entry(described)
        hash_request = described.get("hash")
        self._hash_entry = Entry({**described, "post": hash_request}) if hash_request is not None else None
        """The request for a block's hash, if blocks are fetched by hash."""
        self.reports_tip = described.get("tip") is not None
        self._tip_entry = Entry({**described, "post": described["tip"]}) if self.reports_tip else self._entry
        self.node = self._entry.node
        all_use_height = self._entry.by_height and (self._hash_entry is None or self._hash_entry.by_height)
        if not all_use_height:
            raise Refused(f"node {self.node}: the query that reads blocks must contain $height")
        query_parts = [described.get(part) for part in ("path", "post", "body", "command")]
        # A query that contains ``0x$height`` needs the height in hexadecimal.
        self._in_hex = f"0x{HEIGHT}" in json.dumps(query_parts)
        # ``finding`` marks the requests as lookups, for which a refusal means "not found".
        self._classifier = ResponseClassifier(described, finding=True)
        self._hash_classifier = ResponseClassifier({"rpc": True}, finding=True)
        self._exchange: Exchange | None = None
        self._timer: MonitorTimer | None = None

    def fetch(self, height: int, done: Callable[[Reply], None]) -> None:
        """Request the block at a height, and call ``done`` once with the reply.

        If the node serves blocks by hash, first request the hash for this height.
        """

        def fetch_by_hash(reply: Reply) -> None:
            if reply.state != PRESENT:
                done(reply)
                return
            try:
                block_hash = str(json.loads(reply.body)["result"])
            except (ValueError, LookupError, TypeError):
                done(Reply(FAILED, reply.sent, why="the response has no block hash"))
                return
            self._request(self._entry, block_hash, self._classifier, done)

        def read_height(reply: Reply) -> None:
            with suppress(ValueError, LookupError, TypeError):
                reply = reply._replace(height=int(json.loads(reply.body)["result"], 16))
            done(reply)

        if height == TIP:
            self._request(self._tip_entry, 0, self._hash_classifier, read_height)
        elif self._hash_entry is None:
            self._request(self._entry, f"{height:x}" if self._in_hex else height, self._classifier, done)
        else:
            self._request(self._hash_entry, height, self._hash_classifier, fetch_by_hash)

    def _request(
        self,
        entry: Entry,
        height_or_hash: int | str,
        classifier: ResponseClassifier,
        done: Callable[[Reply], None],
    ) -> None:
        """Send the query template ``entry``, filled in with a height or hash.

        ``done`` receives the classified reply from the event loop, never before this method returns.
        """
        query, sent_at = entry.of(height_or_hash), monotonic()
        if isinstance(query, HttpQuery):
            query = replace(query, max_response_bytes=_MAX_BLOCK_BYTES)

        def on_response(result: QueryResult) -> None:
            self._exchange = None
            if self._timer is not None:
                self._timer.cancel()
            self._timer = self._loop.at(0.0, lambda: done(_to_reply(result, classifier, sent_at)))

        exchange = self._router.ask(query, self._timeout, on_response)
        if exchange.done is not None:  # the callback is still set, so the request is in flight
            self._exchange = exchange
            self._timer = self._loop.at(monotonic() + self._timeout, exchange.expire)

    def close(self) -> None:
        """Drop the request in flight."""
        if self._timer is not None:
            self._timer.cancel()
        if self._exchange is not None:
            self._exchange.drop()


def _to_reply(result: QueryResult, classifier: ResponseClassifier, sent_at: float) -> Reply:
    """Classify the result of a block query.

    - ``PRESENT``: the node returned the block.
    - ``ABSENT``: the node says that it has no such block.
    - ``ERROR``: the node returned an error that may mean either "no such block" or that it is unhealthy.
    - ``FAILED``: the request failed, which says nothing about the block.
    """
    # Without an HTTP status, the request or command failed. Exit code 1 may also mean "no such block".
    if not result.status:
        return Reply(ERROR if result.code == 1 else FAILED, sent_at, why=result.why)
    is_success = result.status // 100 == 2
    if is_success and len(result.body) < _MAX_NULL_BYTES and result.body.strip() in (b"", b"null"):
        return Reply(ABSENT, sent_at)
    kind, reason = classifier.judge(result.status, result.body)
    if kind == ACKED:
        return Reply(PRESENT, sent_at, result.body)
    # For a lookup, a refusal means "not found".
    if kind == REFUSED:
        return Reply(ABSENT, sent_at, why=reason)
    if not is_success and result.status not in _AMBIGUOUS_STATUSES:
        return Reply(FAILED, sent_at, why=reason)
    # An error counts as an absent block only if its message says so.
    return Reply(ABSENT if _NO_BLOCK.search(reason) else ERROR, sent_at, why=reason)
