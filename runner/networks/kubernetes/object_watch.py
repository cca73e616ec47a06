"""A watch that delivers every change of one kind of object, or reports that it could not."""

from __future__ import annotations

import threading
from collections.abc import Callable

from runner.networks.base import NetworkError
from runner.networks.kubernetes.api_client import ApiError, Cluster, Json, Kind
from runner.networks.kubernetes.watcher import PAUSE_S, WATCH_S

_EXPIRED = 410
_CATCH_UP_S = 1.0
"""The shortest watch that the API server offers."""
_CATCH_UP_ATTEMPTS = 3


class ObjectWatch:
    """Calls ``changed(object, is_deleted)`` for each version of an object, and ``gap(cause)`` after a loss.

    An interrupted watch resumes at its last resource version, which loses nothing while the API server still
    has that version. The constructor lists the existing objects, and raises NetworkError.
    """

    def __init__(
        self,
        cluster: Cluster,
        kind: Kind,
        namespace: str,
        changed: Callable[[Json, bool], None],
        gap: Callable[[str], None],
    ) -> None:
        self._cluster, self._kind, self._namespace = cluster, kind, namespace
        self._changed, self._gap = changed, gap
        self._lock = threading.Lock()
        self._stopped = threading.Event()
        self._version = self._list()
        threading.Thread(target=self._run, name=f"watch-{kind.plural}", daemon=True).start()

    def stop(self) -> None:
        """Stop the background watch."""
        self._stopped.set()

    def finish(self) -> None:
        """Deliver the remaining changes and stop. A new request also replaces a connection that hangs."""
        self.stop()
        with self._lock:
            for attempts_left in reversed(range(_CATCH_UP_ATTEMPTS)):
                try:
                    for change in self._cluster.watch(
                        self._kind, self._namespace, "", self._version, _CATCH_UP_S
                    ):
                        self._deliver(change)
                    return
                except NetworkError as error:
                    if not attempts_left:
                        self._gap(str(error))

    def _run(self) -> None:
        try:
            while not self._stopped.is_set():
                self._follow()
        except Exception as error:  # the thread's end must not look like a quiet namespace
            self._gap(f"the watch on {self._kind.plural} failed: {error!r}")

    def _follow(self) -> None:
        try:
            for change in self._cluster.watch(self._kind, self._namespace, "", self._version, WATCH_S):
                with self._lock:
                    if self._stopped.is_set():
                        return
                    self._deliver(change)
        except NetworkError as error:
            if isinstance(error, ApiError) and error.status == _EXPIRED:
                self._start_over()
            self._stopped.wait(PAUSE_S)

    def _start_over(self) -> None:
        with self._lock:
            if self._stopped.is_set():
                return
            self._gap(
                f"the API server no longer has all changes of {self._kind.plural} since the watch broke"
            )
            try:
                self._version = self._list()
            except NetworkError:
                return  # the next watch fails too, which leads to another attempt

    def _list(self) -> str:
        items, version = self._cluster.list(self._kind, self._namespace)
        for item in items:
            self._changed(item, False)
        return version

    def _deliver(self, change: Json) -> None:
        if change["type"] != "BOOKMARK":
            self._changed(change["object"], change["type"] == "DELETED")
        self._version = change["object"]["metadata"]["resourceVersion"]
