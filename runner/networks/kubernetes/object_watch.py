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
        self._generation = 0
        """Identifies the background thread whose changes count."""
        self._version = self._list()
        self._start()

    def stop(self) -> None:
        """Stop the background watch."""
        self._stopped.set()

    def catch_up(self) -> None:
        """Deliver all object changes up to now, even if the background watch lags or hangs.

        The background thread is retired, and a short watch request fetches the changes that it has not
        delivered. If all attempts at that request fail, a gap is reported. A new background thread then takes
        over.
        """
        with self._lock:
            self._generation += 1  # a thread of an earlier generation delivers nothing more
            for attempts_left in reversed(range(_CATCH_UP_ATTEMPTS)):
                try:
                    for change in self._cluster.watch(
                        self._kind,
                        self._namespace,
                        "",  # no label selector
                        self._version,
                        _CATCH_UP_S,
                    ):
                        self._deliver(change)
                    break
                except NetworkError as error:
                    if not attempts_left:
                        self._gap(str(error))
            self._start()

    def _start(self) -> None:
        """Start a watch thread for the current generation, unless the watch is stopped."""
        if not self._stopped.is_set():
            name = f"watch-{self._kind.plural}"
            threading.Thread(target=self._run, args=(self._generation,), name=name, daemon=True).start()

    def _is_current(self, generation: int) -> bool:
        return generation == self._generation and not self._stopped.is_set()

    def _run(self, generation: int) -> None:
        """Repeat watch requests until this thread is stopped or superseded."""
        try:
            while self._is_current(generation):
                self._follow(generation)
        except Exception as error:  # the thread's end must not look like a quiet namespace
            self._gap(f"the watch on {self._kind.plural} failed: {error!r}")

    def _follow(self, generation: int) -> None:
        """Deliver the changes of one watch request, while this thread's ``generation`` is the current one.

        After an error, pause before the caller retries. If the resource version has expired, list again.
        """
        try:
            for change in self._cluster.watch(self._kind, self._namespace, "", self._version, WATCH_S):
                with self._lock:
                    if not self._is_current(generation):
                        return
                    self._deliver(change)
        except NetworkError as error:
            if isinstance(error, ApiError) and error.status == _EXPIRED:
                self._start_over(generation)
            self._stopped.wait(PAUSE_S)

    def _start_over(self, generation: int) -> None:
        """Report a gap, and continue from a new listing of the objects."""
        with self._lock:
            if not self._is_current(generation):
                return
            self._gap(
                f"the API server no longer has all changes of {self._kind.plural} since the watch broke"
            )
            try:
                self._version = self._list()
            except NetworkError:
                return  # the next watch fails too, which leads to another attempt

    def _list(self) -> str:
        """Deliver all existing objects, and return the resource version to watch from."""
        items, version = self._cluster.list(self._kind, self._namespace)
        for item in items:
            self._changed(item, False)  # not deleted
        return version

    def _deliver(self, change: Json) -> None:
        """Pass a watch event to the callback, and advance the resource version."""
        if change["type"] != "BOOKMARK":
            self._changed(change["object"], change["type"] == "DELETED")
        self._version = change["object"]["metadata"]["resourceVersion"]
