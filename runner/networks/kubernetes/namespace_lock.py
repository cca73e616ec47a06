"""Limits a namespace to one run at a time, using a Kubernetes Lease as the lock.

The lock lasts until it is released or expires. Timestamps use the API server's clock, so the runners' clocks
need not agree.
"""

from __future__ import annotations

import threading
import time
from datetime import datetime, timedelta

from runner.networks.base import Held, NetworkError
from runner.networks.kubernetes.api_client import LEASES, ApiError, Cluster, Json

NAME = "seatrial"
_TIME_FORMAT = "%Y-%m-%dT%H:%M:%S.%fZ"
RENEWALS = 3
"""The number of renewals per lease duration."""
LATE_S = 5.0
"""The tolerance for a late renewal from a busy machine."""
POLL_S = 0.5


class NamespaceLock:
    """A namespace lock, acquired on construction and renewed by a thread until ``release``.

    Raises Held if another run has the lock.
    """

    def __init__(self, cluster: Cluster, namespace: str, *, run: str, owner: str, lease_s: float) -> None:
        self._cluster, self._namespace = cluster, namespace
        self._holder = f"run {run} of {owner}"
        self._lease_s = max(1, round(lease_s))
        self._server_time_at_zero = _server_time_origin(cluster)
        self._held_lease: Json | None = self._acquire()
        self._done = threading.Event()
        self._thread = threading.Thread(target=self._renew, name="hold", daemon=True)
        self._thread.start()

    def abandon(self) -> None:
        """Stop renewing the Lease, and leave it to expire like that of a dead run."""
        self._done.set()
        self._thread.join()

    def release(self) -> None:
        """Delete the Lease unless another run has acquired it. Raises NetworkError."""
        self.abandon()
        while self._held_lease is not None:
            version = self._held_lease["metadata"]["resourceVersion"]
            try:
                self._cluster.delete(
                    LEASES, NAME, self._namespace, preconditions={"resourceVersion": version}
                )
                return
            except ApiError as error:
                if error.status != 409:
                    raise
            # 409 Conflict: the Lease has changed. Try again if this run still holds it.
            self._held_lease = self._lease_if_owned()

    def _server_now(self) -> datetime:
        """Return the current time on the API server's clock."""
        return self._server_time_at_zero + timedelta(seconds=time.monotonic())

    def _acquire(self) -> Json:
        """Create the Lease, or take over an expired one. Raises Held if another run has it."""
        while True:
            now = self._server_now().strftime(_TIME_FORMAT)
            spec = {
                "holderIdentity": self._holder,
                "leaseDurationSeconds": self._lease_s,
                "acquireTime": now,
                "renewTime": now,
            }
            manifest = {"metadata": {"name": NAME}, "spec": spec}
            try:
                return self._cluster.create(LEASES, manifest, self._namespace)
            except ApiError as error:
                if error.status != 409:  # 409: the Lease exists already
                    raise
            try:
                current = self._cluster.get(LEASES, NAME, self._namespace)
                _raise_if_unexpired(current.get("spec") or {}, self._namespace, self._server_now())
                return self._cluster.update(LEASES, {**current, "spec": spec}, self._namespace)
            except ApiError as error:
                if error.status not in (404, 409):  # 404, 409: concurrently released or acquired
                    raise

    def _lease_if_owned(self) -> Json | None:
        """Fetch the current Lease if this run still holds it, or else return None. Raises NetworkError.

        Call this after a write was rejected as a conflict. A conflict need not mean that the lock is lost: if
        the response to an earlier renewal never arrived, this run merely has an outdated copy of its own
        Lease.
        """
        try:
            current = self._cluster.get(LEASES, NAME, self._namespace)
        except ApiError as error:
            if error.status != 404:
                raise
            return None
        return current if (current.get("spec") or {}).get("holderIdentity") == self._holder else None

    def _renew(self) -> None:
        """Renew the Lease at regular intervals until it is released or lost."""
        while self._held_lease is not None and not self._done.wait(self._lease_s / RENEWALS):
            try:
                self._held_lease = self._renew_once(self._held_lease)
            except NetworkError:
                continue  # the next renewal may still succeed in time

    def _renew_once(self, lease: Json) -> Json | None:
        """Renew the Lease and return its new version, or None if the lock was lost. Raises NetworkError.

        The server rejects the update if ``lease`` is an outdated copy. In that case, fetch the Lease and try
        again, provided that this run still holds it.

        The lock is lost if the Lease was deleted, or if it expired and another run took it. If it expired,
        the agents' own leases expired too.
        """
        current: Json | None = lease
        while current is not None:
            spec = {**current["spec"], "renewTime": self._server_now().strftime(_TIME_FORMAT)}
            try:
                return self._cluster.update(LEASES, {**current, "spec": spec}, self._namespace)
            except ApiError as error:
                if error.status not in (404, 409):  # 404, 409: deleted or changed since it was last read
                    raise
            current = self._lease_if_owned()
        return None


def raise_if_locked(cluster: Cluster, namespace: str) -> None:
    """Raise Held if the namespace has an unexpired Lease, even from a dead run.

    The check is skipped if the user cannot read the Lease.
    """
    try:
        current = cluster.get(LEASES, NAME, namespace)
    except ApiError:
        return
    server_now = _server_time_origin(cluster) + timedelta(seconds=time.monotonic())
    _raise_if_unexpired(current.get("spec") or {}, namespace, server_now)


def holder_is_alive(cluster: Cluster, namespace: str, spec: Json) -> bool:
    """Return whether the Lease's holder is alive, polling until its next renewal is overdue.

    ``spec`` is the Lease's spec as last read. A renewal is overdue ``LATE_S`` after it was due. Raises
    NetworkError.
    """
    renewal_interval_s = float(spec.get("leaseDurationSeconds") or 0) / RENEWALS
    deadline = time.monotonic() + renewal_interval_s + LATE_S
    if spec.get("renewTime"):  # part of the interval has already passed
        server_now = _server_time_origin(cluster) + timedelta(seconds=time.monotonic())
        deadline -= (server_now - _renew_time(spec)).total_seconds()
    while time.monotonic() < deadline:
        time.sleep(POLL_S)
        try:
            current = cluster.get(LEASES, NAME, namespace).get("spec") or {}
        except ApiError as error:
            if error.status != 404:
                raise
            return True  # the holder has just released it
        if current.get("renewTime") != spec.get("renewTime"):
            return True
    return False


def _server_time_origin(cluster: Cluster) -> datetime:
    """Return the API server's time at which the runner's monotonic clock was zero."""
    _, server_now = cluster.about()
    return server_now - timedelta(seconds=time.monotonic())


def _renew_time(spec: Json) -> datetime:
    """Return the time of the Lease's last renewal."""
    return datetime.strptime(spec["renewTime"] + "+0000", _TIME_FORMAT + "%z")


def _raise_if_unexpired(spec: Json, namespace: str, now: datetime) -> None:
    """Raise Held, naming the holder, unless the Lease has expired or has no holder."""
    if not {"renewTime", "leaseDurationSeconds", "holderIdentity"} <= spec.keys():
        return  # the Lease exists but has no holder
    left_s = (_renew_time(spec) - now).total_seconds() + spec["leaseDurationSeconds"]
    if left_s > 0:
        since = spec.get("acquireTime") or spec["renewTime"]
        since_text = since[:19]  # YYYY-MM-DDTHH:MM:SS, without the fraction of a second
        run, _, owner = spec["holderIdentity"].partition(" of ")  # "run NAME of OWNER"
        raise Held(
            f"namespace '{namespace}' is locked by {run}; if that run is dead, run 'seatrial heal "
            f"--network FILE' or wait {left_s:.0f} s (started by {owner or 'an unknown user'} at "
            f"{since_text}Z)"
        )
