"""Follows Docker's events: reports exits, and resolves names again to detect replaced containers."""

from __future__ import annotations

import json
import os
import select
import subprocess
import threading
from collections.abc import Callable, Iterable, Mapping

from runner.networks.base import NetworkError
from runner.networks.container_exits import ContainerExit, OnExit
from runner.networks.docker.engine import Container, DockerEngine

RETRY_INTERVAL_S = 0.5
"""The retry interval after a failure."""
REPLAY_SINCE = "30s"
"""How far back to replay events, so none is missed while connecting. Replays only cost a lookup."""
EVENTS = ("create", "rename", "start", "kill", "die", "destroy")

Changed = Callable[[Mapping[str, str | None]], None]


class ExitEvents:
    """A parser of ``docker events`` that calls ``exited`` once for each new exit of these containers."""

    def __init__(self, containers: Iterable[Container], exited: OnExit) -> None:
        self._exited = exited
        self._latest_ns = {one.name: one.started_ns for one in containers}
        """By container name, on the engine's clock. Earlier events are replays."""
        self._signalled: set[str] = set()

    def read(self, line: bytes) -> None:
        """Handle one event in JSON; ignore any other output."""
        try:
            event = json.loads(line)
            attributes = event["Actor"]["Attributes"]
            name, action, at_ns = attributes["name"], event["Action"], event["timeNano"]
        except (ValueError, LookupError, TypeError):
            return
        if action not in ("start", "kill", "die") or at_ns <= self._latest_ns.get(name, at_ns):
            return
        self._latest_ns[name] = at_ns
        if action == "die":
            code = str(attributes.get("exitCode", ""))
            self._exited(
                name, ContainerExit(int(code) if code.isdecimal() else None, name in self._signalled)
            )
        (self._signalled.add if action == "kill" else self._signalled.discard)(name)


class ContainerWatcher:
    """A background thread that calls ``changed`` with container name → new ID, or None if removed.

    The call is retried if it raises ConnectionError.
    """

    def __init__(
        self,
        engine: DockerEngine,
        containers: Mapping[str, str],
        changed: Changed,
        exits: ExitEvents,
    ) -> None:
        self._engine, self._changed, self._exits = engine, changed, exits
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
        options = ["--since", REPLAY_SINCE, "--format", "{{json .}}", "--filter", "type=container"]
        argv = self._engine.command("events", *options, *filters)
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
        behind, partial_line = True, b""
        while True:
            ready, _, _ = select.select([self._done, events], [], [], RETRY_INTERVAL_S if behind else None)
            if self._done in ready:
                return False
            if events in ready:
                if not (output := os.read(events, 1 << 16)):
                    return not select.select([self._done], [], [], RETRY_INTERVAL_S)[0]
                *lines, partial_line = (partial_line + output).split(b"\n")
                for line in lines:
                    self._exits.read(line)
            behind = not self._report_changes()

    def _report_changes(self) -> bool:
        """Report changed containers and return whether that succeeded."""
        try:
            existing_ids = self._engine.ids()
            fresh = {
                name: existing_ids.get(name)
                for name, one in self._known.items()
                if existing_ids.get(name) != one
            }
            if fresh:
                self._changed(fresh)
        except (NetworkError, ConnectionError):
            return False
        self._known |= fresh
        return True
