"""A reconnecting link to a daemon agent, which keeps running when its connection breaks.

The link reconnects with exponential backoff until the lease expires. The agent buffers unacknowledged events
and replays them after a reconnect. When the lease expires, the agent heals on its own and the link emits
``gone``.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from runner.networks.agents.link import AgentLink, LinkError, OnEvent

INITIAL_BACKOFF_S = 0.1
MAX_BACKOFF_S = 3.0
HANDSHAKE_TIMEOUT_S = 5.0
START_WITHIN_S = 60.0
"""The timeout of the first handshake, which includes starting the daemon on a busy host."""
HOST_LOST_AFTER_S = 8.0
"""The silence before a host is reported lost. A shorter one may be a cluster service restarting."""
ACK_EVERY = 64
"""The batch size for event acknowledgements. Each lease renewal also acknowledges pending events."""


@dataclass(frozen=True)
class Pipe:
    """A new connection to an agent: two file descriptors and a function that ends the transport."""

    read_fd: int
    write_fd: int
    end: Callable[[], None] = lambda: None
    greets_within_s: float = HANDSHAKE_TIMEOUT_S
    """The handshake timeout when the daemon is already running."""


class HostLost(ConnectionError):
    """The host itself is down, not just the runner's connection: its cluster cannot reach it either."""


class ReconnectingLink:
    """A link to a host's daemon agent that reconnects automatically.

    ``connect`` opens a pipe or raises OSError. ``greeting`` identifies the runner to the agent (``run``,
    ``owner``).

    Besides the agent's events, ``on_event`` receives ``link`` on disconnect and on reconnect: ``{"event",
    "host", "lost": S, "back": S or None, "generation"}``, with S on the runner's monotonic clock. The event
    is repeated with ``why`` if the host itself is down. When the link gives up, it emits ``gone`` with
    ``why``; ``healed`` means that the agent's lease has expired.
    """

    def __init__(
        self,
        host: str,
        connect: Callable[[], Pipe],
        on_event: OnEvent,
        *,
        greeting: Mapping[str, Any],
        lease_s: float,
    ) -> None:
        self._host, self._connect, self._on_event = host, connect, on_event
        self._lease_s = lease_s
        self._greeting: dict[str, Any] = dict(greeting)
        self._lock = threading.Lock()
        self._link: AgentLink | None = None
        self._pipe: Pipe | None = None
        self._last_seq = self._acknowledged_seq = 0
        self._closing = threading.Event()
        self._close_reason = ""
        """The reason that the link is permanently closed."""
        self._generation: int | None = None
        self.hello: Mapping[str, Any] = {}
        if not self._establish(START_WITHIN_S):
            raise LinkError(f"the agent on {host} exited before it responded", "lost")

    def request(
        self,
        do: str,
        *,
        within_s: float = 10.0,
        monitor: bool = False,
        meanwhile: Callable[[], None] | None = None,
        **fields: Any,
    ) -> Any:
        """Send a request of type ``do`` over the current connection, and return its result.

        ``monitor`` addresses the agent's monitor process. Raises LinkError; while disconnected, it does so
        immediately, with the kind ``away``, or ``lost`` if the link is closed for good.
        """
        with self._lock:
            link, pipe = self._link, self._pipe
        if link is None or pipe is None:
            raise self._disconnected_error()
        sent_at = time.monotonic()
        if do == "renew":  # each lease renewal also acknowledges the events received so far
            self._acknowledge(link)
        if do == "hello":
            fields = {**self._greeting, **fields}
        try:
            reply = link.request(do, within_s=within_s, monitor=monitor, meanwhile=meanwhile, **fields)
        except LinkError as error:
            # If a request timed out (``late``) and no data at all arrived, the pipe is hung, not the agent.
            if error.kind == "late" and link.last_received_at < sent_at:
                pipe.end()
                raise self._disconnected_error() from None
            if error.kind == "lost":
                raise self._disconnected_error() from None
            raise
        if do == "bye":  # the agent exits, and reconnecting would start a new one
            self._closing.set()
        return reply

    def close(self) -> None:
        """Disconnect. The agent keeps running until its lease expires."""
        self._closing.set()
        with self._lock:
            link, pipe, self._link, self._pipe = self._link, self._pipe, None, None
            self._close_reason = self._close_reason or "the connection to the agent was closed"
        if link is not None:
            link.close()
        if pipe is not None:
            pipe.end()

    def _disconnected_error(self) -> LinkError:
        """Return the error for a request without a connection: ``lost`` if permanent, otherwise ``away``."""
        if self._close_reason:
            return LinkError(self._close_reason, "lost")
        return LinkError(f"the connection to the agent on {self._host} is interrupted", "away")

    def _acknowledge(self, link: AgentLink) -> None:
        """Acknowledge the received events, so that the agent can drop them from its replay buffer."""
        if self._last_seq > self._acknowledged_seq:
            with contextlib.suppress(LinkError):
                link.tell("ack", seq=self._last_seq)
                self._acknowledged_seq = self._last_seq

    # -- connecting and reconnecting

    def _establish(self, within_s: float = 0.0) -> bool:
        """Open a pipe and perform the handshake; return False if it breaks or times out.

        Raises LinkError if the agent rejects the run or was replaced, and OSError if no pipe can be opened.
        The handshake's timeout is ``within_s``, or the pipe's own if that is longer. On success, the pipe
        becomes the current connection.
        """
        pipe = self._connect()
        link = AgentLink(pipe.read_fd, pipe.write_fd, lambda event: self._handle_event(pipe, event))
        try:
            within_s = max(within_s, pipe.greets_within_s)
            # The agent replays the events after sequence number ``seen``.
            hello = link.request("hello", seen=self._last_seq, within_s=within_s, **self._greeting)
            link.request("hello", **self._greeting)  # this reply follows all replayed events
            # ``self.hello`` is the first connection's reply, so it is set only on a reconnect.
            if self.hello and (reason := self._replacement_reason(hello)):
                raise LinkError(reason, "refused")
        except LinkError as error:
            link.close()
            pipe.end()
            if error.kind in ("late", "lost"):
                return False
            raise
        self.hello = self.hello or hello
        self._generation = hello.get("generation")
        with self._lock:
            alive = not (link.gone or self._closing.is_set())
            if alive:
                self._link, self._pipe = link, pipe
        if not alive:
            link.close()
            pipe.end()
        return alive

    def _replacement_reason(self, hello: Mapping[str, Any]) -> str:
        """Explain how the original agent was replaced; return an empty string if it was not.

        Comparing PIDs is not enough, because the agent often gets the same PID after a reboot.
        """
        if hello.get("boot") != self.hello.get("boot"):
            return f"{self._host} rebooted: its agent and all of its active faults are gone"
        if any(hello.get(key) != self.hello.get(key) for key in ("pid", "started")):
            return f"the agent on {self._host} exited, which ended its active faults; a new agent was started"
        return ""

    def _handle_event(self, pipe: Pipe, event: Mapping[str, Any]) -> None:
        """Forward an agent's event once, or reconnect if the current pipe has closed (``gone``).

        The agent replays unacknowledged events after a reconnect, so sequence numbers that were already seen
        are dropped. This runs in the pipe's reader thread.
        """
        if event["event"] == "gone":
            with self._lock:
                if self._pipe is not pipe or self._link is None:
                    return
                last_data_at = self._link.last_received_at
                self._link = self._pipe = None
            pipe.end()
            self._reconnect(last_data_at)
            return
        seq = event.get("seq")
        if isinstance(seq, int):
            if seq <= self._last_seq:
                return
            self._last_seq = seq
        self._on_event(event)
        link = self._link
        if link is not None and self._last_seq - self._acknowledged_seq >= ACK_EVERY:
            self._acknowledge(link)

    def _reconnect(self, lost_at: float) -> None:
        """Try to reconnect to the agent until its lease expires, and report the outage with ``link`` events.

        ``lost_at`` is when data last arrived, because the pipe may have been hung since then. An event's
        ``back`` is the time of the reconnect, or None while the connection is down.
        """
        event: dict[str, Any] = {"event": "link", "host": self._host, "lost": lost_at}
        self._on_event({**event, "back": None})
        backoff_s, detail = INITIAL_BACKOFF_S, ""
        while not self._closing.wait(backoff_s):
            try:
                if time.monotonic() - lost_at < self._lease_s and self._establish():
                    reconnected = {"back": time.monotonic(), "generation": self._generation}
                    self._on_event({**event, **reconnected})
                    return
            except LinkError as error:  # the agent rejected the run or was replaced
                self._give_up(str(error))
                return
            except OSError as error:  # no pipe could be opened
                # Report once more, with the cause, if the host itself has been down for a while.
                is_host_lost = isinstance(error, HostLost) and time.monotonic() - lost_at > HOST_LOST_AFTER_S
                if is_host_lost and "why" not in event:
                    event["why"] = error.strerror
                    self._on_event({**event, "back": None})
                detail = f" ({error.strerror})"
            if time.monotonic() - lost_at >= self._lease_s:
                self._give_up_on_expired_lease(detail)
                return
            backoff_s = min(2 * backoff_s, MAX_BACKOFF_S)

    def _give_up_on_expired_lease(self, detail: str) -> None:
        """Close the link for good, reporting that the agent has healed. ``detail`` is the last error."""
        self._give_up(
            f"the connection to the agent on {self._host} was down for longer than the lease of "
            f"{self._lease_s:g} s{detail}: the agent has healed its faults automatically",
            healed=True,
        )

    def _give_up(self, reason: str, *, healed: bool = False) -> None:
        """Close the link permanently, and emit ``gone``."""
        self._close_reason = reason
        self._on_event({"event": "gone", "why": reason, "healed": healed})
