"""A trial process that is forked from ``seatrial gate``, and so has its modules and validators loaded."""

from __future__ import annotations

import gc
import os
import signal
from collections.abc import Collection, Mapping
from contextlib import suppress
from importlib import import_module
from multiprocessing import get_context
from typing import IO

from runner.engine.stop_signals import STOP_SIGNALS
from runner.engine.trial_request import CHILD

_DEFAULT_GC_THRESHOLD = gc.get_threshold()
"""A gate raises its own, which would lengthen a trial's pauses."""


class ForkedTrial:
    """Serves a request like a newly started ``CHILD``, and has the methods of its ``Popen``."""

    is_allowed = False
    """Whether this process is Seatrial's own. A trial must not inherit the state of a user's program."""
    _has_forked = False

    @classmethod
    def is_possible(cls) -> bool:
        """Return whether forking is safe. Another thread, such as an exporter's, may hold a lock."""
        with suppress(OSError):
            return cls.is_allowed and len(os.listdir("/proc/self/task")) == 1
        return False

    def __init__(
        self, out: IO[bytes], err: IO[bytes], inherited_fds: Collection[int], environment: Mapping[str, str]
    ) -> None:
        """Fork into a new session. Raises OSError."""
        trial_process = import_module(CHILD)
        if ForkedTrial._has_forked:  # the first trial does not wait for what it needs only at its end
            trial_process.warm_up()
        ForkedTrial._has_forked = True
        request_fd, stdin_fd = os.pipe()
        self.stdin = os.fdopen(stdin_fd, "wb")

        def run() -> None:
            gc.freeze()  # a collection would copy the pages that the parent shares
            gc.set_threshold(*_DEFAULT_GC_THRESHOLD)
            os.setsid()
            os.environ.update(environment)
            _replace_descriptors((request_fd, out.fileno(), err.fileno()), inherited_fds)
            for number in STOP_SIGNALS:
                signal.signal(number, signal.SIG_DFL)
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            trial_process.main()

        self._process = get_context("fork").Process(target=run)
        # In the child, the parent's handlers would stop the other trials.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
        try:
            self._process.start()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            os.close(request_fd)
        assert self._process.pid is not None
        self.pid = self._process.pid

    def poll(self) -> int | None:
        """Return the exit code, which is negative for a signal, or None while the process runs."""
        return self._process.exitcode

    def wait(self) -> int:
        """Wait for the process, and return its exit code."""
        self._process.join()
        assert self._process.exitcode is not None
        return self._process.exitcode

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has exited."""
        if self.poll() is None:
            os.kill(self.pid, number)


def _replace_descriptors(standard: tuple[int, int, int], kept: Collection[int]) -> None:
    """Install the ``standard`` streams, and release the parent's other files, such as its campaign's lock.

    Their numbers stay in use, because objects of the parent may still close them.
    """
    for number, descriptor in enumerate(standard):
        os.dup2(descriptor, number)
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        if descriptor not in (0, 1, 2, null, *kept):
            os.dup2(null, descriptor, inheritable=False)
    os.close(null)
