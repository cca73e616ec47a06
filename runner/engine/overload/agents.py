"""The requests of an overload step to the agents. They block, so the step runs in threads."""

from __future__ import annotations

import threading
from dataclasses import dataclass, field
from queue import SimpleQueue
from typing import Any

from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError

_REPLY_S = 30.0


@dataclass(frozen=True)
class Agents:
    """Sends requests until the run has ``ended``, and collects the ``notes`` for its progress display."""

    fleet: Fleet
    ended: threading.Event = field(default_factory=threading.Event)
    notes: SimpleQueue[str] = field(default_factory=SimpleQueue)

    def ask(self, do: str, takes_s: float, **fields: Any) -> dict[str, Any]:
        """Return each node's result of a request that ``takes_s`` at most. Raises LinkError."""
        self._raise_if_ended()
        reply = self.fleet.request(
            do, monitor=True, within_s=takes_s + _REPLY_S, meanwhile=self._raise_if_ended, **fields
        )
        return dict(reply["nodes"])

    def _raise_if_ended(self) -> None:
        if self.ended.is_set():
            raise LinkError("the run has ended", "failed")
