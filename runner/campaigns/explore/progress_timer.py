"""Periodic progress lines, because one trial can run for minutes without a result."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager


@contextmanager
def repeating(call: Callable[[], None], every_s: float) -> Iterator[None]:
    """Call a function at this interval, in another thread, until the block ends."""
    done = threading.Event()

    def repeat() -> None:
        while not done.wait(every_s):
            call()

    thread = threading.Thread(target=repeat, name="progress", daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
