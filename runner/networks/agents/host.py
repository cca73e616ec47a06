"""One host's link and clock offset. Request timestamps are converted to the host's clock."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from typing import Any

from runner.networks.agents.clock_offsets import ClockOffset, moved_state
from runner.networks.agents.link import Link

EXCHANGES = 5


class Host:
    """A member of the fleet; ``link`` is set once the host is connected."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.link: Link
        self.offset = ClockOffset()

    def measure_offset(self) -> None:
        """Measure the clock offset with several ``hello`` round trips. Raises LinkError."""
        for _ in range(EXCHANGES):
            before = time.monotonic()
            hello = self.link.request("hello")
            self.offset.exchange(before, time.monotonic(), hello)

    def prepare_request(
        self,
        do: str,
        fields: Mapping[str, Any],
        *,
        within_s: float,
        monitor: bool = False,
        meanwhile: Callable[[], None] | None = None,
    ) -> Callable[[], Any]:
        """Return a callable that sends a request of type ``do`` to this host's agent.

        Times in ``fields`` are on the runner's clock. ``monitor`` addresses the agent's monitor process.
        ``meanwhile`` is called while waiting and can raise to abort.
        """
        converted = self._to_host_clock(fields)
        return lambda: self.link.request(
            do, within_s=within_s, monitor=monitor, meanwhile=meanwhile, **converted
        )

    def _to_host_clock(self, fields: Mapping[str, Any]) -> dict[str, Any]:
        """Convert the times in a request, including those of scheduled fault changes, to the host's clock."""
        converted = dict(fields)
        to_host = self.offset.to_host
        if "changes" in converted:
            converted["changes"] = [
                {**change, "at": to_host(change["at"]), "state": moved_state(change["state"], to_host)}
                for change in converted["changes"]
            ]
        if "at" in converted:
            converted["at"] = to_host(converted["at"])
        return converted
