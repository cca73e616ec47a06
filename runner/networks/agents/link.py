"""The runner's end of a pipe to an agent: requests, replies and asynchronous events.

One reader thread parses lines into replies and events. Request routing and clock conversion are in ``fleet``;
reconnection is in ``reconnecting_link``.
"""

from __future__ import annotations

import json
import logging
import os
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, Protocol

from runner.networks.agents import redaction
from runner.redaction import redact
from runner.redaction.placeholders import reveal

_log = logging.getLogger("seatrial")

MEANWHILE_S, STEP_S = 0.1, 0.5
MAX_LINE_BYTES = 1 << 26
"""The maximum size of an unterminated line, in bytes, before the connection is dropped."""

Event = Mapping[str, Any]
OnEvent = Callable[[Event], None]


class LinkError(Exception):
    """A request failed.

    ``kind`` is ``refused``, ``missing``, ``held`` or ``failed`` if the agent reported the error; ``late`` for
    a timeout; ``away`` for a disconnect that may be temporary; or ``lost`` if the agent is permanently gone.
    """

    def __init__(self, message: str, kind: str = "failed") -> None:
        super().__init__(message)
        self.kind = kind


class Link(Protocol):
    """A connection to one agent."""

    hello: Mapping[str, Any]
    """The agent's first ``hello`` reply."""

    def request(
        self,
        do: str,
        *,
        within_s: float = 10.0,
        monitor: bool = False,
        meanwhile: Callable[[], None] | None = None,
        **fields: Any,
    ) -> Any:
        """Send a request of the type ``do`` and wait for its result. Raises LinkError.

        ``monitor`` addresses the agent's monitor process. ``meanwhile`` is called repeatedly during the wait.
        """

    def close(self) -> None:
        """Disconnect from the agent. Never raises."""


class AgentLink:
    """JSON lines over two file descriptors. ``on_event`` is called in the reader's thread; a last event
    ``gone`` reports the end.
    """

    def __init__(self, read_fd: int, write_fd: int, on_event: OnEvent) -> None:
        self._read_fd, self._write_fd = read_fd, write_fd
        self._on_event = on_event
        self._waiting: dict[int, tuple[threading.Event, list[Mapping[str, Any]]]] = {}
        """Request ID → the event that wakes the caller, and the list that receives the reply."""
        self._lock = threading.Lock()
        self._last_request_id = 0
        self.gone = False
        """Whether the agent's end is closed."""
        self.last_received_at = time.monotonic()
        """The monotonic time at which data last arrived."""
        self._has_received = False
        """Whether a valid message has arrived. Earlier lines may be a login banner."""
        self.hello: Mapping[str, Any] = {}
        self._thread = threading.Thread(target=self._read_messages, name="agent-link", daemon=True)
        self._thread.start()

    def handshake(self, *, within_s: float = 15.0, **fields: Any) -> Mapping[str, Any]:
        """Perform the ``hello`` handshake. Raises LinkError."""
        hello: Mapping[str, Any] = self.request("hello", within_s=within_s, **fields)
        self.hello = hello
        return hello

    def request(
        self,
        do: str,
        *,
        within_s: float = 10.0,
        monitor: bool = False,
        meanwhile: Callable[[], None] | None = None,
        **fields: Any,
    ) -> Any:
        """Send a request and wait for its result. Raises LinkError.

        ``meanwhile`` is called about ten times a second while waiting and can raise to abort.

        ``do`` is the request type, and ``monitor`` addresses the agent's monitor process.
        """
        done, replies = threading.Event(), list[Mapping[str, Any]]()
        with self._lock:
            self._last_request_id += 1
            request_id = self._last_request_id
            self._waiting[request_id] = (done, replies)
        message = {"id": request_id, "do": do, **fields}
        if monitor:
            message["monitor"] = True
        sent_at = time.monotonic()
        try:
            self._send(message)
            if not _wait_for_reply(done, within_s, meanwhile):
                raise LinkError(f"the agent did not respond to '{do}' within {within_s:g} s", "late")
        finally:
            with self._lock:
                self._waiting.pop(request_id, None)
            # Without the request's fields, which may hold credentials.
            outcome = replies[0].get("error", "ok") if replies else "no reply"
            _log.debug("agent request '%s' took %.0f ms: %s", do, (time.monotonic() - sent_at) * 1e3, outcome)
        if not replies:  # the reader thread has reached EOF and woken all waiting requests
            raise LinkError(f"the agent exited before it responded to '{do}'", "lost")
        reply = replies[0]
        if "error" in reply:
            raise LinkError(str(reply["error"]), str(reply.get("kind", "failed")))
        return reply.get("ok")

    def tell(self, do: str, **fields: Any) -> None:
        """Send a message that has no reply. Raises LinkError if the agent is gone."""
        self._send({"do": do, **fields})

    def close(self) -> None:
        """Close the pipe. A local agent exits immediately, along with every process it started."""
        with self._lock:
            if self._write_fd >= 0:
                os.close(self._write_fd)
            self._write_fd = -1
        if threading.current_thread() is not self._thread:
            self._thread.join(timeout=5)

    def _send(self, message: Mapping[str, Any]) -> None:
        """Write a message as one line of JSON, with its secrets. Raises LinkError if the link is closed."""
        data = json.dumps(reveal(message), separators=(",", ":")).encode() + b"\n"
        with self._lock:
            if self.gone or self._write_fd < 0:
                raise LinkError("the connection to the agent is closed", "lost")
            view = memoryview(data)
            try:
                while view:
                    view = view[os.write(self._write_fd, view) :]
            except OSError as error:
                raise LinkError(f"the connection to the agent is closed ({error.strerror})", "lost") from None

    def _read_messages(self) -> None:
        """Handle the agent's lines until EOF; then wake all waiting requests and emit ``gone``."""
        partial_line = b""
        while len(partial_line) < MAX_LINE_BYTES:
            try:
                data = os.read(self._read_fd, 1 << 18)
            except OSError:
                data = b""
            if not data:
                break
            self.last_received_at = time.monotonic()
            *lines, partial_line = (partial_line + data).split(b"\n")
            for line in lines:
                self._handle_line(line)
        with self._lock:
            self.gone = True
            waiting = list(self._waiting.values())
        for done, _ in waiting:
            done.set()
        os.close(self._read_fd)
        self._on_event({"event": "gone"})

    def _handle_line(self, line: bytes) -> None:
        """Pass an agent's event to the callback, or its reply to the request that waits for it.

        An invalid line is reported, unless it precedes the first valid message, as a login banner does.
        """
        if not line.strip():
            return
        try:
            message = redaction.parse(line)
        except ValueError, RecursionError:
            message = None
        if not isinstance(message, dict):
            if not self._has_received:
                return
            # Redact more than is shown, so that the cut does not leave part of a secret unrecognized.
            excerpt = redact(line[:1000].decode(errors="replace")).encode()[:200]
            text = f"the agent sent a line that is not a valid protocol message: {excerpt!r}"
            self._on_event({"event": "problem", "text": text})
            return
        self._has_received = True
        if "event" in message:
            self._on_event(message)
        else:
            request_id = message.get("id")
            with self._lock:
                waiting = self._waiting.get(request_id) if isinstance(request_id, int) else None
            if waiting:
                replied, replies = waiting
                replies.append(message)
                replied.set()


def _wait_for_reply(done: threading.Event, within_s: float, meanwhile: Callable[[], None] | None) -> bool:
    """Wait for ``done`` and return False on timeout.

    Time during which this process is suspended does not count, because it cannot receive replies then.
    """
    remaining_s, slice_s = within_s, STEP_S if meanwhile is None else MEANWHILE_S
    while remaining_s > 0:
        slice_start = time.monotonic()
        if done.wait(min(remaining_s, slice_s)):
            return True
        if meanwhile is not None:
            meanwhile()
        # A slice that overran by more than ``STEP_S`` was suspended, so only that much of it counts.
        remaining_s -= min(time.monotonic() - slice_start, slice_s + STEP_S)
    return False
