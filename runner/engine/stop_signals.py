"""Signal handling: the first SIGINT, SIGTERM or SIGHUP ends a run gracefully, the second urgently."""

from __future__ import annotations

import os
import signal
import threading
from types import FrameType, TracebackType

from faults.agent.kernel.syscalls import die_with_parent

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
LEADER = "SEATRIAL_LEADER"
"""Environment variable with the PID of a controlling Seatrial process. The run ends if it exits."""


class Stop:
    """A stop request. As a context manager in the main thread, it installs the signal handlers."""

    def __init__(self) -> None:
        self.request_count = 0
        self.why = ""
        self._previous_handlers: dict[signal.Signals, object] = {}

    def ask(self, why: str) -> None:
        """Request a stop; a second request makes it urgent."""
        self.request_count += 1
        self.why = self.why or why

    @property
    def is_requested(self) -> bool:
        """Whether a stop was requested."""
        return self.request_count > 0

    @property
    def urgent(self) -> bool:
        """Whether a stop was requested more than once."""
        return self.request_count > 1

    def __enter__(self) -> Stop:
        if threading.current_thread() is threading.main_thread():
            for number in STOP_SIGNALS:
                self._previous_handlers[number] = signal.signal(number, self._on_signal)
            self._follow_leader()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for number, handler in self._previous_handlers.items():
            signal.signal(number, handler)  # type: ignore[arg-type]

    def _follow_leader(self) -> None:
        """Stop when the controlling Seatrial process exits, or now if it already has."""
        leader_pid = os.environ.get(LEADER)
        if leader_pid:
            die_with_parent(signal.SIGTERM)
            if str(os.getppid()) != leader_pid:
                self.ask("the controlling Seatrial process exited")

    def _on_signal(self, number: int, frame: FrameType | None) -> None:
        self.ask("Ctrl-C" if number == signal.SIGINT else signal.Signals(number).name)
