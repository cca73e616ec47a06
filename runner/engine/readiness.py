"""Runs readiness checks after every node start, without blocking the run.

A running process is not necessarily a usable node. If a group defines a readiness check, each of its nodes is
polled from its own start, and the result is journalled. A node that was wiped or started late runs its
post-start set-up steps before it counts as ready.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from runner.engine.clock import RunClock
from runner.networks.agents.link import LinkError
from runner.networks.base import Driver, NetworkError
from runner.networks.description import Ready
from runner.networks.readiness import describe_failure, describe_success, unready
from runner.records.events.nodes import ReadyEvent
from runner.records.events.writing import emit

RETRY_S = 0.1
"""Retry interval of a failed check."""
MAX_WORKERS = 8


@dataclass
class _Incarnation:
    """One incarnation of a node. Times are on the runner's monotonic clock."""

    since: float
    logged: int
    """The log offset in bytes from which to continue searching."""
    passed: bool = False
    timeout_reported: bool = False
    """Whether the readiness timeout has been reported."""
    done: bool = False


class Readiness:
    """Tracks node starts and exits, and polls readiness. ``failed`` receives set-up errors."""

    def __init__(
        self,
        driver: Driver,
        clock: RunClock,
        write: Callable[..., None],
        failed: Callable[[str], None],
        folder: Path = Path(),
    ) -> None:
        """``write`` appends an event to the journal, and ``failed`` receives the text of a set-up error."""
        self._folder = folder
        self._driver, self._clock, self._write, self._on_setup_error = driver, clock, write, failed
        groups = driver.network.groups
        self._checks = {
            name: group.ready for group in groups if group.ready is not None for name in group.members
        }
        self._needs_set_up = {name for group in groups if group.waits for name in group.members}
        """Nodes that the driver must set up once they run: at first, those that wait for a ``start`` step."""
        self._incarnations: dict[str, _Incarnation] = {}
        """Node → the readiness of its current process."""
        self._log_size_at_exit: dict[str, int] = {}
        self._pool: ThreadPoolExecutor | None = None
        self._pending_checks: dict[
            Ready, tuple[Future[tuple[float, Sequence[str]]], dict[str, _Incarnation]]
        ] = {}
        """Running check → its future (completion time, unready nodes), and the processes that it checks."""
        self._next_check_at: dict[Ready, float] = {}
        self._running_setups: list[tuple[str, _Incarnation, Future[None]]] = []

    # -- agent events

    def started(self, node: str, at: float, logged: int | None) -> None:
        """Begin to await a node that started at ``at``, if it has a readiness check or needs a set-up.

        ``logged`` is the size of its log in bytes at that time, if known. A check searches only later lines.
        """
        if node in self._checks or node in self._needs_set_up:
            log_offset = self._log_size_at_exit.get(node, 0) if logged is None else logged
            has_no_check = node not in self._checks
            self._incarnations[node] = _Incarnation(since=at, logged=log_offset, passed=has_no_check)

    def ended(self, node: str, logged: int | None) -> None:
        """Discard an exited node's readiness; ``logged`` is its log size in bytes at the exit."""
        if self._incarnations.pop(node, None) is not None and logged is not None:
            self._log_size_at_exit[node] = logged

    def wiped(self, node: str) -> None:
        """Mark a wiped node as needing set-up again."""
        self._needs_set_up.add(node)

    # -- polling

    @property
    def is_waiting(self) -> bool:
        """Whether a node is not ready or is being set up."""
        return bool(self._running_setups) or not all(
            incarnation.done for incarnation in self._incarnations.values()
        )

    def has_passed(self, node: str) -> bool | None:
        """Return whether a node's present process has passed its readiness check; None without either."""
        return (
            self._incarnations[node].passed if node in self._checks and node in self._incarnations else None
        )

    def poll(self) -> None:
        """Advance the readiness of all starting nodes without blocking. Call this regularly.

        Checks and set-ups run in worker threads. Each call collects those that have finished, and starts
        those that are due. An incarnation is the current process of a node.
        """
        # Collect the checks that have finished.
        for check, (future, checked) in list(self._pending_checks.items()):
            if future.done():
                del self._pending_checks[check]
                self._next_check_at[check] = time.monotonic() + RETRY_S
                self._on_check_result(check, future, checked)

        # Group the nodes that have not passed yet by their check. The others move on, once.
        waiting: dict[Ready, dict[str, _Incarnation]] = {}
        for node, incarnation in self._incarnations.items():
            if not incarnation.passed:
                waiting.setdefault(self._checks[node], {})[node] = incarnation
            elif not incarnation.done:
                self._set_up_or_report(node, incarnation)

        # Run each check for all its nodes together, unless it is still running or ran a moment ago.
        now = time.monotonic()
        for check, incarnations in waiting.items():
            if check not in self._pending_checks and self._next_check_at.get(check, now) <= now:
                future = self._submit(partial(self._run_check, check, incarnations))
                self._pending_checks[check] = (future, incarnations)
        self._collect_setups()

    def close(self) -> None:
        """Stop polling."""
        if self._pool is not None:
            self._pool.shutdown(wait=False, cancel_futures=True)

    def _submit[T](self, work: Callable[[], T]) -> Future[T]:
        if self._pool is None:
            self._pool = ThreadPoolExecutor(MAX_WORKERS, thread_name_prefix="ready")
        return self._pool.submit(work)

    def _run_check(self, ready: Ready, incarnations: dict[str, _Incarnation]) -> tuple[float, Sequence[str]]:
        """Run the check ``ready`` on these nodes; return its completion time and the unready nodes.

        This runs in a worker thread. ``incarnations`` has the current process of each node.
        """
        # A check for a log line searches from these byte offsets, and advances them in place.
        logged = {node: incarnation.logged for node, incarnation in incarnations.items()}
        not_ready = unready(self._driver, ready, list(incarnations), logged, self._folder)
        for node, incarnation in incarnations.items():
            incarnation.logged = logged[node]
        return time.monotonic(), not_ready

    def _on_check_result(
        self, ready: Ready, future: Future[tuple[float, Sequence[str]]], checked: dict[str, _Incarnation]
    ) -> None:
        """Mark the nodes that passed a finished check as ready, and report those that timed out.

        ``ready`` is the check. ``checked`` has the process (incarnation) that each node had when it began.
        """
        try:
            finished_at, not_ready = future.result()
        except LinkError:
            return  # the next poll retries
        for node, incarnation in checked.items():
            if self._incarnations.get(node) is not incarnation:
                continue  # the process has exited meanwhile
            if node not in not_ready:
                incarnation.passed = True
                self._set_up_or_report(node, incarnation, finished_at)
            elif not incarnation.timeout_reported:
                waited_s = finished_at - incarnation.since
                if waited_s > ready.within.seconds():
                    incarnation.timeout_reported = True
                    reason = f"not ready within {ready.within}: {describe_failure(ready)}"
                    self._report(node, finished_at, up=False, why=reason)

    def _set_up_or_report(self, node: str, incarnation: _Incarnation, at: float | None = None) -> None:
        """Take the next step for a node that has passed its readiness check, or has no such check.

        If the node still needs its set-up steps, start them in a worker thread; ``_collect_setups`` handles
        their result. Otherwise report the node as ready. A node without a check is never reported.

        ``incarnation`` is the node's current process. ``at`` is when its check passed; the default is now.
        """
        incarnation.done = True
        if node in self._needs_set_up:
            self._needs_set_up.discard(node)
            future = self._submit(partial(self._driver.set_up_again, node))
            self._running_setups.append((node, incarnation, future))
        elif node in self._checks:
            ready_at = time.monotonic() if at is None else at
            self._report(node, ready_at, up=True, why=describe_success(self._checks[node]))

    def _collect_setups(self) -> None:
        """Handle finished post-start set-ups: report the node as ready, fail the run, or retry later."""
        finished = [
            (node, incarnation, future) for node, incarnation, future in self._running_setups if future.done()
        ]
        self._running_setups = [entry for entry in self._running_setups if entry not in finished]
        for node, incarnation, future in finished:
            error = future.exception()
            if self._incarnations.get(node) is not incarnation:
                self._needs_set_up.add(node)  # the process exited meanwhile: retry at its next start
            elif isinstance(error, NetworkError | LinkError):
                self._on_setup_error(f"{node} could not be set up after its start: {error}")
            elif error is not None:
                raise error
            elif node in self._checks:
                self._report(node, time.monotonic(), up=True, why=describe_success(self._checks[node]))

    def _report(self, node: str, at: float, up: bool, why: str) -> None:
        emit(self._write, ReadyEvent, t=self._clock.from_monotonic(at), node=node, up=up, why=why)
