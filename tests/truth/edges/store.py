"""How the nodes of a script respond to a workload. Uses no product code."""

from __future__ import annotations

from typing import NamedTuple

from tests.truth.edges import world
from tests.truth.edges.scripts import Script
from tests.truth.store_api import Reply

TIMEOUT_S = 5.0
IDLE_S = 1.5
"""How long the workload keeps an unused connection."""


class Request(NamedTuple):
    node: str
    sent: float
    answered: float


class Store:
    def __init__(self, script: Script) -> None:
        self._script = script
        self.accepted: list[Request] = []

    def serve(self, node: str, request: bytes, now: float) -> Reply:
        script, t = self._script, now - self._script.zero
        if not world.listens(script, node, t):
            return Reply(0, "refused", 0.001)
        if script.shows("refusal", node, t):
            return Reply(403, "{}", 0.005)
        latency_s = script.runs_from(node, t) - t + 0.005
        if script.spells and not script.gauge:
            latency_s += max(0.1, script.spells.remaining_s(t))
        if script.topic in ("tail", "slowdown") and script.at <= t < script.until:
            latency_s += script.size * (len(self.accepted) % script.one_in == 0)
        self.accepted.append(Request(node, t, t + min(latency_s, TIMEOUT_S)))
        return Reply(200, "{}", latency_s) if latency_s < TIMEOUT_S else Reply(0, "timeout")

    def connections(self, node: str, t: float) -> int:
        """Return the most requests that were in flight to a node at once, within the idle time."""
        recent = [one for one in self.accepted if one.sent <= t < one.answered + IDLE_S and one.node == node]
        return max((sum(one.sent <= at < one.answered for one in recent) for _, at, _ in recent), default=0)
