"""Runs slow agent requests in a thread pool, and their callbacks in the engine's thread."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError

MAX_WORKERS = 8

Callback = Callable[[Any], None]


class BackgroundRequests:
    """Asynchronous agent requests. ``deliver_results`` delivers results, and passes errors to ``failed``."""

    def __init__(self, fleet: Fleet, failed: Callable[[LinkError], None]) -> None:
        self._fleet, self._failed = fleet, failed
        self._pool = ThreadPoolExecutor(MAX_WORKERS, thread_name_prefix="measure")
        self._waiting: list[tuple[Future[Any], Callback, Callable[[], None]]] = []

    @property
    def busy(self) -> bool:
        """Whether a result is pending."""
        return bool(self._waiting)

    def ask(
        self, do: str, then: Callback, *, otherwise: Callable[[], None] = lambda: None, **fields: Any
    ) -> None:
        """Send the request named ``do``, with the content ``fields``, to the agents in a background thread.

        ``deliver_results`` later calls ``then`` with the result, or ``otherwise`` if the request failed.
        """
        future = self._pool.submit(self._fleet.request, do, **fields)
        self._waiting.append((future, then, otherwise))

    def deliver_results(self) -> None:
        """Run the callbacks of completed requests."""
        completed = [
            (future, callback, otherwise) for future, callback, otherwise in self._waiting if future.done()
        ]
        self._waiting = [pending for pending in self._waiting if pending not in completed]
        for future, callback, otherwise in completed:
            try:
                result = future.result()
            except LinkError as error:
                otherwise()
                self._failed(error)
            else:
                callback(result)
