"""Watches all pods and Jobs of a trial's namespace, from before the first object is created."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from runner.networks.base import NetworkError
from runner.networks.deploy.kubernetes.namespace import Namespace
from runner.networks.deploy.ledger import Container, ContainerLedger
from runner.networks.deploy.tools import last_line
from runner.networks.description import Group
from runner.networks.kubernetes.api_client import EVENTS, JOBS, PODS, ApiError, Json, Kind
from runner.networks.kubernetes.container_failures import ContainerFailures
from runner.networks.kubernetes.object_watch import ObjectWatch

START_WITHIN_S = 60.0
"""How long the end of a run waits for pods that have not started, so that a slow pull is no failure."""
_POLL_S = 1.0
_FORBIDDEN = 403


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
        self.failures = ContainerFailures(ledger, groups, flush=flush, output=self._last_output)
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

    def finish(self, *, is_deployed: bool, is_abandoned: Callable[[], bool] = bool) -> None:
        """Record the last changes. Only after a complete deployment is a container that waits a failure."""
        until = time.monotonic() + START_WITHIN_S
        try:
            while (late := self._unstarted() if is_deployed else []) and time.monotonic() < until:
                if is_abandoned():
                    break
                time.sleep(_POLL_S)
        finally:
            with ThreadPoolExecutor(len(self._watches)) as pool:
                list(pool.map(ObjectWatch.finish, self._watches))
        for container, cause in late:
            self._ledger.failed(container, code=None, text=cause, may_retry=is_abandoned())

    def _unstarted(self) -> list[tuple[Container, str]]:
        events = self._namespace.cluster.list(EVENTS, self._namespace.name)[0]
        with self._lock:
            return list(self.failures.unstarted(events))

    def stop(self) -> None:
        """Stop watching."""
        for watch in self._watches:
            watch.stop()

    def _watch(self, kind: Kind, update: Callable[[Json, bool], None]) -> ObjectWatch:
        changed = partial(self._serialized, update)
        return ObjectWatch(self._namespace.cluster, kind, self._namespace.name, changed, self._ledger.gap)

    def _serialized(self, update: Callable[[Json, bool], None], item: Json, is_deleted: bool) -> None:
        with self._lock:
            update(item, is_deleted)

    def _last_output(self, pod: str, container: str, is_previous: bool) -> str:
        namespace = self._namespace
        try:
            log = b"".join(
                namespace.cluster.log(namespace.name, pod, container, previous=is_previous, lines=5)
            )
        except NetworkError:
            return ""  # the pod may be gone already
        return last_line(log.decode(errors="replace"))
