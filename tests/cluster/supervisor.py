"""Supervision of programs under a PID namespace's init process, restarting those that exit."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

AGAIN_S = 1.0


def become_init() -> None:
    """Exit unless this is PID 1 of a namespace, since the following steps would change the whole machine."""
    if os.getpid() != 1:
        sys.exit("this is a part of the cluster; start it by: python -m tests.cluster up")


class Services:
    """Keeps programs running and reaps orphans. ``logs`` gets a file for each program."""

    def __init__(self, logs: Path) -> None:
        self._logs = logs
        self._running: dict[str, int] = {}
        self._ended: dict[str, float] = {}

    def keep(self, desired: Mapping[str, Sequence[str]]) -> None:
        """Reconcile the running programs: kill extra ones and start missing ones."""
        self._reap()
        for name in self._running.keys() - desired.keys():
            os.kill(self._running[name], signal.SIGKILL)
        for name, argv in desired.items():
            if name not in self._running and time.monotonic() - self._ended.get(name, -AGAIN_S) >= AGAIN_S:
                self._start(name, argv)

    def _start(self, name: str, argv: Sequence[str]) -> None:
        with open(self._logs / f"{name}.log", "ab") as log:
            started = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        started.returncode = 0  # it is reaped here, not by its object
        self._running[name] = started.pid

    def _reap(self) -> None:
        try:
            while (ended := os.waitpid(-1, os.WNOHANG)[0]) != 0:
                for name in [name for name, pid in self._running.items() if pid == ended]:
                    del self._running[name]
                    self._ended[name] = time.monotonic()
        except ChildProcessError:
            return
