"""The line protocol of a workload ``program``, for one node. Usage: client URL [SETTINGS].

A client that sends gets the JSON object SETTINGS, with ``timeout_s`` and the arguments of ``Funding``.
"""

from __future__ import annotations

import json
import os
import sys
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from threading import Lock, Thread
from time import monotonic, sleep
from typing import Any

from faults.agent.workload.outcomes import UNFUNDED
from runner.workload.spacemesh.funding import EmptyTreasury, Funding
from runner.workload.spacemesh.gateway import Gateway, NodeError
from runner.workload.spacemesh.payments import Payments, find

_THREADS = 16
_FUNDING_POLL_S, _POLL_S = 1.0, 0.5


def _reply(key: str, text: str) -> None:
    os.write(1, f"{key} {' '.join(text.split())}\n".encode())  # one write, so threads cannot interleave


def _or_exit(task: Callable[..., None], *arguments: Any) -> None:
    """Run a thread's task. If it fails, end the process, so that the node is not blamed for the silence."""
    try:
        task(*arguments)
    except EmptyTreasury as error:
        os.write(2, f"{error}\n".encode())
        os._exit(1)
    except Exception:
        traceback.print_exc()
        os._exit(1)


class _Sender:
    """Until the wallets are funded, only the latest write waits: a backlog would inflate the baseline."""

    def __init__(self, gateway: Gateway, threads: ThreadPoolExecutor, settings: dict[str, Any]) -> None:
        self._gateway, self._threads, self._timeout_s = gateway, threads, settings.pop("timeout_s")
        self._funding = Funding(gateway, **settings)
        self._payments: Payments | None = None
        self._waiting: tuple[str, int, float] | None = None
        self._obstacle, self._lock = UNFUNDED, Lock()

    def send(self, key: str, number: int) -> None:
        write = key, number, monotonic() + self._timeout_s
        with self._lock:
            if self._payments:
                self._threads.submit(_or_exit, self._payments.send, *write)
                return
            if self._waiting:
                _reply(self._waiting[0], f"refused {self._obstacle}")
            self._waiting = write

    def run(self) -> None:
        payments = self._fund()
        with self._lock:
            self._payments = payments
        if self._waiting:
            payments.send(*self._waiting)
        while True:
            sleep(_POLL_S)
            payments.poll()

    def _fund(self) -> Payments:
        while True:
            try:
                if wallets := self._funding.advance():
                    return Payments(self._gateway, wallets, _reply)
                self._obstacle = UNFUNDED
            except NodeError as error:
                self._obstacle = str(error)
            sleep(_FUNDING_POLL_S)


def main(url: str, settings: str = "") -> None:
    """Handle the lines of standard input until it ends."""
    gateway, threads = Gateway(url), ThreadPoolExecutor(_THREADS)
    sender = _Sender(gateway, threads, json.loads(settings)) if settings else None
    if sender:
        Thread(target=_or_exit, args=[sender.run], daemon=True).start()
    for line in sys.stdin:
        _, key, *rest = line.split()
        if sender:
            sender.send(key, int(rest[0]))
        else:
            threads.submit(_or_exit, lambda key: _reply(key, find(gateway, key)), key)


if __name__ == "__main__":
    main(*sys.argv[1:])
