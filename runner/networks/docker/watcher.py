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
        self._latest_ns = {container.name: container.started_ns for container in containers}
        """Container name → the time of its latest event, on the engine's clock. Older events are replays."""
        self._signalled: set[str] = set()
        """The containers whose latest event was ``kill``, so that their next exit counts as requested."""

    def read(self, line: bytes) -> None:
        """Handle one line of ``docker events`` in JSON, and report a container's exit to the callback.

        An exit that directly follows a ``kill`` event was requested. Replays and other output are ignored.
        """
        try:
            event = json.loads(line)
            attributes = event["Actor"]["Attributes"]
            name, action, at_ns = attributes["name"], event["Action"], event["timeNano"]
        except ValueError, LookupError, TypeError:
            return
        # Ignore an event that is not newer than the container's latest. For an unknown container the default
        # is the event's own time, so its events are ignored too.
        if action not in ("start", "kill", "die") or at_ns <= self._latest_ns.get(name, at_ns):
            return
        self._latest_ns[name] = at_ns
        if action == "die":
            code = str(attributes.get("exitCode", ""))
            exit_code = int(code) if code.isdecimal() else None
            self._exited(name, ContainerExit(exit_code, is_requested=name in self._signalled))
        if action == "kill":
            self._signalled.add(name)
        else:
            self._signalled.discard(name)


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
        self._known_ids: dict[str, str | None] = dict(containers)
        self._stop_read_fd, self._stop_write_fd = os.pipe()
        self._thread = threading.Thread(target=self._run, name="containers", daemon=True)
        self._thread.start()

    def end(self) -> None:
        """Stop watching and join the thread."""
        os.close(self._stop_write_fd)  # the EOF wakes the thread
        self._thread.join()
        os.close(self._stop_read_fd)

    def _run(self) -> None:
        """Follow ``docker events``, and restart that client whenever it exits, until ``end`` is called."""
        filters = [option for event in EVENTS for option in ("--filter", f"event={event}")]
        options = ["--since", REPLAY_SINCE, "--format", "{{json .}}", "--filter", "type=container"]
        argv = self._engine.command("events", *options, *filters)
        keep_watching = True
        while keep_watching:
            with subprocess.Popen(
                argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
            ) as client:
                assert client.stdout
                keep_watching = self._listen(client.stdout.fileno())
                client.kill()

    def _listen(self, events_fd: int) -> bool:
        """Read ``docker events``, and check for replaced containers after each burst.

        Return True if the stream ended and must be reopened, or False once ``end`` was called.
        """
        needs_check = True
        partial_line = b""
        while True:
            # Until a check has succeeded, wake up to retry it even if no event arrives.
            timeout_s = RETRY_INTERVAL_S if needs_check else None
            ready, _, _ = select.select([self._stop_read_fd, events_fd], [], [], timeout_s)
            if self._stop_read_fd in ready:
                return False
            if events_fd in ready:
                if not (output := os.read(events_fd, 1 << 16)):
                    # The stream has ended. Pause before it is reopened, unless ``end`` is called meanwhile.
                    stop_requested, _, _ = select.select([self._stop_read_fd], [], [], RETRY_INTERVAL_S)
                    return not stop_requested
                *lines, partial_line = (partial_line + output).split(b"\n")
                for line in lines:
                    self._exits.read(line)
            needs_check = not self._report_changes()

    def _report_changes(self) -> bool:
        """Report changed containers and return whether that succeeded."""
        try:
            existing_ids = self._engine.ids()
            changed_ids = {
                name: existing_ids.get(name)
                for name, known_id in self._known_ids.items()
                if existing_ids.get(name) != known_id
            }
            if changed_ids:
                self._changed(changed_ids)
        except NetworkError, ConnectionError:
            return False
        self._known_ids |= changed_ids
        return True
