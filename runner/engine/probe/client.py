"""Sends a probe's requests through a live run's agents, while keeping its event loop going."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.engine.live_run import LiveRun
from runner.engine.steady_state import fail_on_exited_nodes
from runner.networks.base import NetworkError

_REPLY_MARGIN_S = 30.0


class ProbeClient:
    """All methods raise LinkError, and NetworkError once the run has ended or was interrupted."""

    def __init__(self, live: LiveRun) -> None:
        self.live = live

    def pause(self, seconds: float) -> None:
        """Wait for ``seconds``, while processing events and polling the nodes' readiness."""
        until = self.live.clock.now() + seconds
        while self.live.clock.now() < until:
            self.live.process_events()
            self._poll()
            self.live.readiness.poll()
            fail_on_exited_nodes(self.live)

    def request(self, do: str, takes_s: float = 0.0, **fields: Any) -> Any:
        """Send a request to the monitor processes, and handle the events that precede its reply.

        ``do`` names the request, and ``takes_s`` is how long the agents may need for it.
        """
        within_s = takes_s + _REPLY_MARGIN_S
        # ``meanwhile`` is called during the wait.
        reply = self.live.driver.link.request(
            do, monitor=True, within_s=within_s, meanwhile=self._poll, **fields
        )
        self._poll()
        return reply

    def fetch(self, queries: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
        """Send queries to nodes, each with its timeout, and return their replies in the same order."""
        requests = [{**query, "key": str(index)} for index, query in enumerate(queries)]
        replies: dict[str, Mapping[str, Any]] = {}
        for timeout_s in dict.fromkeys(request.get("timeout") for request in requests):
            batch = [request for request in requests if request.get("timeout") == timeout_s]
            limit = {"timeout": timeout_s} if timeout_s else {}
            replies |= self.request("fetch", timeout_s or 0.0, gets=batch, **limit)
        return [
            replies.get(request["key"]) or {"status": 0, "why": "its host is unreachable"}
            for request in requests
        ]

    def _poll(self) -> None:
        """Process queued events and renew the lease; raise NetworkError if the run has ended."""
        live = self.live
        live.process_events(0)
        if live.stop.is_requested or live.agent_lost or live.has_ended:
            raise NetworkError(live.stop.why or live.agent_events.loss_reason or live.why)
        live.if_reachable(live.lease.renew_if_due)
