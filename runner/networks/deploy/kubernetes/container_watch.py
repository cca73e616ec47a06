"""Watches all pods and Jobs of a trial's namespace, from before the first object to after the last."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from runner.networks.base import NetworkError
from runner.networks.deploy.backend import Backend
from runner.networks.deploy.kubernetes.delete_hooks import DeleteHooks
from runner.networks.deploy.kubernetes.namespace import Namespace
from runner.networks.deploy.ledger import Container, ContainerLedger
from runner.networks.deploy.tools import last_line
from runner.networks.description import Group
from runner.networks.kubernetes.api_client import EVENTS, JOBS, PODS, ApiError, Json, Kind
from runner.networks.kubernetes.container_failures import ContainerFailures
from runner.networks.kubernetes.object_watch import ObjectWatch
from runner.networks.kubernetes.teardown_clock import TeardownClock

START_WITHIN_S = 60.0
"""How long the end of a run waits for pods that are not ready yet, so that a slow pull is no failure."""
_QUIET_S = 3.0
"""The least time from the end of a run to the teardown, so that timestamps in seconds can order the two."""
_POLL_S = 1.0
_FORBIDDEN = 403
_NO_LOG = b"unable to retrieve container logs"
"""What the kubelet returns as the log of a container that it has removed."""


class ContainerWatch:
    """Feeds a ledger. ``flush`` waits for the agents' pending events. The constructor raises NetworkError."""

    def __init__(
        self,
        namespace: Namespace,
        groups: Sequence[Group],
        ledger: ContainerLedger,
        flush: Callable[[], None],
    ) -> None:
        self._namespace, self._ledger = namespace, ledger
        self._lock = threading.Lock()
        self._teardown, self._hooks = TeardownClock(), DeleteHooks()
        self._quiet_until = 0.0
        """The earliest monotonic time at which the teardown may begin; 0 until ``settle`` sets it."""
        self.failures = ContainerFailures(
            ledger,
            groups,
            flush=flush,
            output=self._last_output,
            teardown=self._teardown,
            is_delete_hook=self._hooks.has_created,
        )
        self._watches: list[ObjectWatch] = []
        try:
            self._watches.append(self._watch(JOBS, self.failures.update_job))
        except ApiError as error:
            if error.status != _FORBIDDEN:
                raise
            self.failures.sees_jobs = False  # the RBAC rules of earlier versions lack this permission
        try:
            self._watches.append(self._watch(PODS, self.failures.update_pod))
        except NetworkError:
            self.stop()
            raise

    def settle(self, backend: Backend, *, is_deployed: bool) -> None:
        """At the end of a run, record in the ledger the containers that never started or never finished.

        First wait for pods to start and for tasks (containers that are meant to exit) to finish, up to their
        time limits. If the deployment did not complete (not ``is_deployed``), only process the pending
        changes of pods and Jobs.
        """
        settle_start = time.monotonic()
        self._catch_up()
        if not is_deployed:
            return
        unstarted, running = self._await_containers(backend, settle_start)
        # After a long wait, the watches may again have changes pending.
        if time.monotonic() - settle_start > _QUIET_S:
            self._catch_up()
        # A run that ends early (abandoned) has cut the wait short, so these results are not final.
        for container, cause in unstarted:
            self._ledger.failed(container, code=None, text=cause, may_retry=backend.is_abandoned())
        for container in running:
            self._ledger.unfinished(container, is_cut_short=backend.is_abandoned())
        # Kubernetes timestamps have whole seconds. ``begin_teardown`` waits until this time, so that an exit
        # during the run cannot be mistaken for one that the teardown caused.
        self._quiet_until = settle_start + _QUIET_S

    def begin_teardown(self) -> None:
        """Mark the start of the teardown, after which container exits are no longer failures.

        First wait out the quiet period after the run, so that timestamps in whole seconds show which exits
        came earlier.
        """
        time.sleep(max(0.0, self._quiet_until - time.monotonic()))
        with self._lock:
            self._teardown.begin()

    def failed_hook(self) -> tuple[Container, int | None]:
        """Return the container of the Helm delete hook that failed, and its exit code if that is known."""
        self._catch_up()
        with self._lock:
            return self._hooks.culprit()

    def close(self) -> None:
        """Record the last changes, and stop watching."""
        self.stop()
        # ``settle`` sets this time only if the deployment was complete.
        was_deployed = bool(self._quiet_until)
        if was_deployed:
            self._catch_up()  # process the changes of pods and Jobs that the watches have not delivered

    def _await_containers(
        self, backend: Backend, settle_start: float
    ) -> tuple[list[tuple[Container, str]], list[Container]]:
        """Wait until all pods have started and all required tasks have finished, or until a timeout.

        A task is a container that is meant to exit. It is required unless the deployment allows it to fail.
        The timeouts count from the monotonic time ``settle_start``.

        Return two lists: the containers that have not started, each with the cause, and the tasks that still
        run.
        """
        deploy = backend.deploy
        has_reported_wait = False
        # Wait only for the tasks that exist now, because a CronJob may always have some Job running.
        with self._lock:
            instances = {task.instance for task in self.failures.unfinished()}
        while True:
            unstarted, running = self._pending_containers(instances)
            awaited = [task for task in running if not deploy.allows_failure(task.name, task.owner)]
            # With nothing to wait for, both limits are 0 and the loop ends at once.
            start_limit_s = START_WITHIN_S if unstarted else 0.0
            task_limit_s = deploy.within.seconds() if awaited else 0.0
            waited_s = time.monotonic() - settle_start
            if waited_s >= max(start_limit_s, task_limit_s) or backend.is_abandoned():
                return unstarted, running
            if awaited and not has_reported_wait:
                backend.report(f"waiting for {', '.join(sorted({task.owner for task in awaited}))} to finish")
                has_reported_wait = True
            time.sleep(_POLL_S)

    def _pending_containers(
        self, task_instances: set[str]
    ) -> tuple[list[tuple[Container, str]], list[Container]]:
        """Return the containers that have not started, each with the cause, and the tasks that still run.

        A task is a container that is meant to exit. Only those in ``task_instances`` are considered.
        """
        events, _ = self._namespace.cluster.list(EVENTS, self._namespace.name)
        with self._lock:
            unstarted = list(self.failures.unstarted(events))
            started = task_instances - {container.instance for container, _ in unstarted}
            running = [task for task in self.failures.unfinished() if task.instance in started]
        return unstarted, running

    def _catch_up(self) -> None:
        """Wait until every watch has delivered the changes up to now."""
        with ThreadPoolExecutor(len(self._watches)) as pool:
            list(pool.map(ObjectWatch.catch_up, self._watches))

    def stop(self) -> None:
        """Stop watching."""
        for watch in self._watches:
            watch.stop()

    def _watch(self, kind: Kind, update: Callable[[Json, bool], None]) -> ObjectWatch:
        """Start watching one kind of object; ``update`` receives each change under the lock."""
        changed = partial(self._update_under_lock, update)
        return ObjectWatch(self._namespace.cluster, kind, self._namespace.name, changed, self._ledger.gap)

    def _update_under_lock(self, update: Callable[[Json, bool], None], item: Json, is_deleted: bool) -> None:
        """Apply a change of a pod or Job. During the teardown, also keep it for finding a failed hook."""
        with self._lock:
            update(item, is_deleted)
            if self._teardown.has_begun:
                self._hooks.update(item)

    def _last_output(self, pod: str, container: str, is_previous: bool) -> str:
        """Return the last line that a container (or its previous instance) logged, or an empty string."""
        namespace = self._namespace
        try:
            log = b"".join(
                namespace.cluster.log(namespace.name, pod, container, previous=is_previous, lines=5)
            )
        except NetworkError:
            return ""  # the pod may be gone already
        return "" if log.startswith(_NO_LOG) else last_line(log.decode(errors="replace"))
