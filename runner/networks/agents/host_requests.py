"""Sends one request to each of several hosts at once."""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Executor, ThreadPoolExecutor, wait
from typing import Any

from runner.networks.agents.link import MEANWHILE_S, LinkError

MAX_CONCURRENT_REQUESTS = 32

Requests = Mapping[str, Callable[[], Any]]
Outcomes = tuple[dict[str, Any], dict[str, LinkError]]
"""The replies and the errors, each by host."""


def send_all(requests: Requests, pool: Executor) -> Outcomes:
    """Send the requests concurrently; a single one in the calling thread."""
    if len(requests) > 1:
        requests = {host: pool.submit(send).result for host, send in requests.items()}
    return _outcomes(requests)


class AttendedWait:
    """Calls ``meanwhile`` only in the waiting thread, since it runs the event loop and writes the journal."""

    def __init__(self, meanwhile: Callable[[], None]) -> None:
        self._meanwhile = meanwhile
        self._is_over = threading.Event()

    def raise_if_over(self) -> None:
        """Release a request's thread once nobody waits for its reply."""
        if self._is_over.is_set():
            raise LinkError("the request was abandoned", "late")

    def send_all(self, requests: Requests) -> Outcomes:
        """Send the requests from a pool of their own, so that they cannot hold up those of ``meanwhile``."""
        pool = ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS, thread_name_prefix="attended")
        try:
            futures = {host: pool.submit(send) for host, send in requests.items()}
            while wait(futures.values(), MEANWHILE_S).not_done:
                self._meanwhile()
        finally:
            self._is_over.set()
            pool.shutdown(wait=False, cancel_futures=True)
        return _outcomes({host: future.result for host, future in futures.items()})


def _outcomes(results: Requests) -> Outcomes:
    replies, errors = {}, {}
    for host, result in results.items():
        try:
            replies[host] = result()
        except LinkError as error:
            errors[host] = error
    return replies, errors
