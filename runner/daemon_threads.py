"""Runs blocking work that a run may abandon. An executor would keep the process from exiting."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future


def start[Result](name: str, work: Callable[[], Result]) -> Future[Result]:
    """Start ``work`` in a daemon thread with this name."""
    future = Future[Result]()

    def run() -> None:
        try:
            future.set_result(work())
        except Exception as error:  # raised again in the thread that asks for the result
            future.set_exception(error)

    threading.Thread(target=run, name=name, daemon=True).start()
    return future
