"""Detects replaced containers by resolving their names again after each Docker event."""

from __future__ import annotations

import os
import select
import subprocess
import threading
from collections.abc import Callable, Mapping

from runner.networks.base import NetworkError
from runner.networks.docker.engine import DockerEngine

RETRY_INTERVAL_S = 0.5
"""The retry interval after a failure."""
REPLAY_SINCE = "30s"
"""How far back to replay events, so none is missed while connecting. Replays only cost a lookup."""
EVENTS = ("create", "rename", "start", "destroy")

Changed = Callable[[Mapping[str, str | None]], None]


class ContainerWatcher:
    """A background thread that calls ``changed`` with container name → new ID, or None if removed.

    The call is retried if it raises ConnectionError.
    """

    def __init__(self, engine: DockerEngine, containers: Mapping[str, str], changed: Changed) -> None:
        self._engine, self._changed = engine, changed
        self._known: dict[str, str | None] = dict(containers)
        self._done, self._end = os.pipe()
        self._thread = threading.Thread(target=self._run, name="containers", daemon=True)
        self._thread.start()

    def end(self) -> None:
        """Stop watching and join the thread."""
        os.close(self._end)
        self._thread.join()
        os.close(self._done)

    def _run(self) -> None:
        filters = [word for event in EVENTS for word in ("--filter", f"event={event}")]
        argv = self._engine.command("events", "--since", REPLAY_SINCE, "--filter", "type=container", *filters)
        going = True
        while going:
            with subprocess.Popen(
                argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
            ) as client:
                assert client.stdout
                going = self._listen(client.stdout.fileno())
                client.kill()

    def _listen(self, events: int) -> bool:
        """Check for changes after each burst of events until EOF; return False after ``end``."""
        behind = True
        while True:
            ready, _, _ = select.select([self._done, events], [], [], RETRY_INTERVAL_S if behind else None)
            if self._done in ready:
                return False
            if events in ready and not os.read(events, 1 << 16):
                return not select.select([self._done], [], [], RETRY_INTERVAL_S)[0]
            behind = not self._report_changes()

    def _report_changes(self) -> bool:
        """Report changed containers and return whether that succeeded."""
        try:
            there = self._engine.ids()
            fresh = {name: there.get(name) for name, one in self._known.items() if there.get(name) != one}
            if fresh:
                self._changed(fresh)
        except (NetworkError, ConnectionError):
            return False
        self._known |= fresh
        return True
