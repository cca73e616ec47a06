"""The HTTP API of the hidden store, with the outages that spoil lookups."""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from tests.truth.store import LATENCY_S, SLUGGISH_S, Store, Write
from tests.truth.visibility import Visibility


class Reply(NamedTuple):
    """An HTTP response or, with status 0, the reason why there is none."""

    status: int
    body: str = ""
    delay_s: float = LATENCY_S


def _rpc(**fields: Any) -> Reply:
    return Reply(200, json.dumps({"jsonrpc": "2.0", "id": 1, **fields}))


class StoreApi:
    """Serves the raw requests of the real workload code."""

    def __init__(self, store: Store, visibility: Visibility) -> None:
        self._store, self._visibility, self._dialect = store, visibility, visibility.queries.lookup

    def serve(self, node: str, request: bytes, t: float) -> Reply:
        tick = self._store.tick(t)
        state = self._store.world.states[tick][node]
        if state.stopped or state.starting:
            return Reply(0, "refused" if state.killed or state.starting else "timeout")
        head, _, body = request.decode().partition("\r\n\r\n")
        _, action, *arguments = head.split(" ", 2)[1].split("/")
        if action == "put":
            return self._put(Write(*arguments, node, t), tick)
        if outage := self._visibility.outage(node, tick):
            return Reply(int(outage[-3:])) if outage.startswith("status") else Reply(0, outage)
        if action == "block":
            return self._block(node, int(arguments[0]), t)
        if not self._store.has_quorum(node, tick) and not self._store.has_defect("stale", node, t):
            return Reply(503)
        return self._lookup(self._store.get(node, (arguments or json.loads(body)["params"])[0], t))

    def _put(self, write: Write, tick: int) -> Reply:
        if self._store.has_defect("error_in_200", write.node, write.t):
            return _rpc(error={"code": -32603, "message": "mempool is full"})
        if not self._store.accepts(write.node, tick):
            return Reply(503)
        self._store.put(write)
        sluggish = self._store.has_defect("sluggish", write.node, write.t)
        return Reply(200, "{}", SLUGGISH_S if sluggish else LATENCY_S)

    def _lookup(self, value: str | None) -> Reply:
        if self._dialect == "finds anything":
            return Reply(200, "{}")
        if self._dialect == "rpc error" and value is None:
            return _rpc(error={"code": -32000, "message": "not found"})
        if self._dialect.startswith("rpc"):
            return _rpc(result=value and {"value": value})
        if value is None or self._dialect == "finds nothing":
            return Reply(404)
        return Reply(200, json.dumps({"value": value}))

    def _block(self, node: str, slot: int, t: float) -> Reply:
        if (keys := self._store.block(node, slot, t)) is None:
            return Reply(404)
        events = [{"stored": key} for key in keys] if self._dialect == "blocks with events" else []
        return Reply(200, json.dumps({"slot": slot, "txs": keys, "events": events}))
