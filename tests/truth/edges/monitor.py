"""Stand-ins for the hosts' monitor processes, whose polls take time."""

from __future__ import annotations

import json
from math import inf
from random import Random
from typing import Any, NamedTuple

from tests.truth.edges import world
from tests.truth.edges.scripts import ROUND_S, Script
from tests.truth.edges.store import Store

CLOSES_S, TIMEOUT_S = 0.45, 1.0
MIB = 2**20


class Poll(NamedTuple):
    """One query. The node ``read`` its state at some instant while it was in flight."""

    sent: float
    read: float
    answered: float
    outcome: bool | str
    body: str | None = None
    height: int | None = None


class Monitors:
    """Implements the requests of the agent protocol that observation uses. Samples are on the run's clock."""

    def __init__(self, script: Script, store: Store) -> None:
        self._script, self._store, self._rng = script, store, Random(script.seed)
        self._queries: list[dict[str, Any]] = []
        self._heights: dict[str, int] = {}
        self._in_flight: dict[str, Poll] = {}
        self._due: dict[str, float] = {}
        self._bodies: dict[str, str] = {}
        self._processes: dict[str, tuple[str, float | None]] = {}
        self.responses: list[Poll] = []
        """The responses with the facts of the script's defective node."""

    def wall(self, node: str, at: float) -> float:
        return 1.8e9 + at

    def request(self, name: str, **fields: Any) -> dict[str, Any]:
        if name == "observe":
            self._queries = fields["fetch"]
        else:
            self._heights |= fields["of"]
        return {}

    def fetch(self, requests: list[dict[str, Any]], timeout_s: float) -> dict[str, dict[str, Any]]:
        """Respond to the requests of the final audit."""
        script = self._script
        found = {
            one["key"]: world.document(script, one["node"], one["path"], script.over) for one in requests
        }
        return {key: {"status": 200 if one else 404, "body": json.dumps(one)} for key, one in found.items()}

    def sample(self, nodes: tuple[str, ...], at: float) -> dict[str, Any]:
        """Return the ``sample`` event of the host of some nodes."""
        fields = "answers", "bodies", "stamps", "dispatched", "asked", "sent", "processes", "born"
        sample: dict[str, Any] = {"event": "sample", "at": at, "took_s": 0.0, **{name: {} for name in fields}}
        t = at - self._script.zero
        changed = [node for node in nodes if self._scan(node, t, sample)]
        for query in self._queries:
            if query["node"] in nodes:
                self._send_if_due(query, t)
                self._collect(query, t, sample)
            if query["node"] in changed:
                self._due[query["key"]] = t
        if self._script.gauge:
            sample["resources"] = {node: self._resources(node, t) for node in nodes}
        return sample

    def _resources(self, node: str, t: float) -> list[int] | None:
        if world.born(self._script, node, t) is None:
            return None
        amount = world.amount(self._script, node, t)
        return [amount * MIB, amount + self._store.connections(node, t), 1]

    def _scan(self, node: str, t: float, sample: dict[str, Any]) -> bool:
        script, before = self._script, self._processes.get(node)
        born = world.born(script, node, t)
        state = "none" if born is None else "stopped" if script.runs_from(node, t) > t + 0.002 else "running"
        now = self._processes[node] = state, None if born is None else max(0.1, script.zero + born)
        if now != before:
            sample["processes"][node], sample["born"][node] = now
        return before not in (None, now)

    def _send_if_due(self, query: dict[str, Any], t: float) -> None:
        key, path = query["key"], query["path"]
        is_due = t > self._due.get(key, -inf) - ROUND_S / 2 and (
            "$height" not in path or key in self._heights
        )
        if is_due and key not in self._in_flight:
            height = self._heights.pop(key, None)
            poll = self._poll(query["node"], path.replace("$height", str(height)), t)
            self._in_flight[key] = poll if height is None else poll._replace(height=height)
            self._due[key] = t if poll.outcome == "refused" else t + query.get("every", 0)

    def _poll(self, node: str, path: str, t: float) -> Poll:
        script = self._script
        took_s = script.poll_s[node] * self._rng.uniform(0.7, 1)
        reached = t + took_s * self._rng.choice((0.02, 0.5, 0.98))
        if not world.listens(script, node, reached):
            return Poll(t, reached, reached, "refused")
        read = script.runs_from(node, reached)
        answered = t + took_s + read - reached
        if answered > t + TIMEOUT_S + CLOSES_S:
            return Poll(t, read, t + TIMEOUT_S + CLOSES_S - 1e-6, "timeout")
        document = world.document(script, node, path, read)
        return Poll(t, read, answered, True if document else "status 404", json.dumps(document))

    def _collect(self, query: dict[str, Any], t: float, sample: dict[str, Any]) -> None:
        key, zero = query["key"], self._script.zero
        if (poll := self._in_flight.get(key)) is None:
            return
        sample["took_s"] = max(sample["took_s"], min(poll.answered - t, CLOSES_S))
        if poll.answered > t + CLOSES_S:
            return
        del self._in_flight[key]
        sample["answers"][key] = poll.outcome
        if poll.sent < t:
            sample["sent"][key] = zero + poll.sent
        if poll.height is not None:
            sample["asked"][key] = poll.height
        if poll.body is not None and (poll.height is not None or poll.body != self._bodies.get(key)):
            sample["bodies"][key] = self._bodies[key] = poll.body
            sample["dispatched"][key], sample["stamps"][key] = zero + poll.sent, zero + poll.answered
        if (query["node"], query["path"], poll.outcome) == (self._script.node, "/facts", True):
            self.responses.append(poll)
