"""Manual cleanup of faults that an agent left on this host. A daemon with a client is not touched."""

from __future__ import annotations

import contextlib
import json
import os
import select
import signal
import time
from collections.abc import Mapping
from typing import Any

from faults.agent.discovery.restart_records import still_down
from faults.agent.host.state_folder import (
    EVENTS,
    LAB,
    SOCKET,
    UNDONE,
    FolderLocked,
    Lock,
    StateFolder,
    is_owned_within,
)
from faults.agent.host.stdio_proxy import connect
from faults.agent.host.watchdog import undo_open
from faults.agent.kernel import syscalls
from faults.agent.protocol.json_lines import encode
from faults.agent.undo import FILE, Record, UndoLog, read_open, start_ticks

_STATUS_TIMEOUT_S = 10.0
"""Time allowed for a busy or starting daemon to report its status."""
_EXIT_TIMEOUT_S = 10.0
_LOCK_S = 40.0
_RETRY_DELAY_S = 0.05
_RECONNECT_S = 4.0
"""Grace period for a client to reconnect before its daemon is terminated."""


def heal(path: str, within: str | None = None) -> dict[str, Any]:
    """Undo the faults that an agent left on this host, using the undo records in the state folder ``path``.

    Return ``{"undone": [record], "left": [record], "holder": None}``. ``left`` has the records that could not
    be undone. ``undone`` also has those that a watchdog undid since the last clean shutdown.

    A daemon may still hold the folder. If it has no client, terminate it, which makes it undo its own
    records; these count as ``undone`` too. If it has a client, change nothing, and describe it in ``holder``.

    With ``within``, leave the folder alone unless it was last used by a run in that directory. Raises
    FolderError, TimeoutError or OSError.
    """
    result: dict[str, Any] = {"undone": [], "left": [], "holder": None}
    daemon_records: list[Record] = []  # filled by ``_acquire_lock`` if it terminates a daemon
    try:
        folder = StateFolder(path, make=False)
        if within is not None and not was_used_within(folder, within):
            return result
        lock = _acquire_lock(folder, daemon_records)
    except FileNotFoundError:  # also raised if the holder exits meanwhile and removes the folder
        return {**result, "undone": daemon_records}
    if not isinstance(lock, Lock):  # it is the description of a daemon that is in use
        return {**result, "holder": lock}
    undo = UndoLog(folder.path)
    result["left"] = undo_open(folder, undo, by="heal")  # the records that could not be undone
    undone = folder.rows(UNDONE)
    # Add the terminated daemon's records, unless they are already reported. ``n`` is a record's number.
    reported_numbers = {record.get("n") for record in (*undone, *result["left"])}
    undone_by_daemon = [record for record in daemon_records if record["n"] not in reported_numbers]
    undone = [*undone_by_daemon, *undone]
    down = still_down(undone)
    result["undone"] = [record for record in undone if record not in down]
    result["left"] += [{**record, "why": "it is still down after a restart; see its log"} for record in down]
    for name in (UNDONE, EVENTS, SOCKET):  # this discards events that no client collected
        folder.remove(name)
    if not undo.open():  # keep the undo log only while it has records that are not undone
        folder.remove(FILE)
    lock.release()
    return result


def was_used_within(folder: StateFolder, within: str) -> bool:
    """Return whether the run that last used the state folder belongs to the directory ``within``.

    That run is the one whose agent holds the folder's lock, or else the one that wrote the last undo record.
    """
    records = [*folder.rows(UNDONE), *read_open(folder.path)]
    lock_holder = folder.holder() or {}
    runs = [record["of"] for record in records if record.get("of")]  # ``of`` describes the record's run
    if lock_holder.get("since"):  # only an agent records ``since``; ``seatrial heal`` also takes the lock
        runs.append(lock_holder)
    return bool(runs) and is_owned_within(runs[-1].get("owner"), within)


def _acquire_lock(folder: StateFolder, open_records: list[Record]) -> Lock | dict[str, Any]:
    """Acquire the folder's lock, terminating a daemon that has no client.

    Returns the lock, or the description of a daemon that is in use. ``open_records`` receives the open
    records of a terminated daemon, which undoes them itself. Raises TimeoutError, or FileNotFoundError if the
    folder is removed meanwhile.
    """
    started_at = time.monotonic()
    while True:
        with contextlib.suppress(FolderLocked):
            return folder.lock({"run": "heal", "owner": f"process {os.getpid()}"})
        if folder.removed:
            raise FileNotFoundError(folder.name)
        # A local lab agent's client is its parent process, so it always counts as in use.
        if (holder := folder.holder()) and holder["run"] == LAB:
            return {**holder, "client": True}
        daemon = _query_status(folder)
        if daemon and daemon["client"]:
            return daemon
        waited = time.monotonic() - started_at
        if abandoned := _abandoned_daemon(folder, daemon, waited):
            open_records[:] = read_open(folder.path) or open_records
            _terminate(abandoned)
        if waited > _LOCK_S:
            raise TimeoutError(
                f"{folder.name} is locked by {folder.holder()}, which does not release the lock"
            )
        time.sleep(_RETRY_DELAY_S)


def _abandoned_daemon(
    folder: StateFolder, status: Mapping[str, Any] | None, waited_s: float
) -> Mapping[str, Any] | None:
    """Describe the daemon that holds the folder's lock if it is time to terminate it; otherwise return None.

    ``status`` is the response of a daemon without a client, or None if there was no response. ``waited_s``
    is how long the caller has waited for the lock.
    """
    if status:
        return status if waited_s > _RECONNECT_S else None  # its client gets time to reconnect
    if waited_s > _STATUS_TIMEOUT_S:
        holder = folder.holder()
        # Only a daemon records ``since``. One that does not respond serves no client.
        if holder and holder.get("since"):
            return holder
    return None


def _query_status(folder: StateFolder) -> dict[str, Any] | None:
    """Query the daemon's status; return None if it does not respond."""
    sock = connect(folder)
    if sock is None:
        return None
    with sock:
        sock.settimeout(_STATUS_TIMEOUT_S)
        try:
            sock.sendall(encode({"id": 1, "do": "holder"}))
            line = sock.makefile("rb").readline()
            status: dict[str, Any] = json.loads(line)["ok"]
            return status
        except (OSError, ValueError, KeyError):
            return None


def _terminate(holder: Mapping[str, Any]) -> None:
    """Send SIGTERM so that a daemon heals and exits; use SIGKILL after a timeout.

    ``holder`` has the daemon's pid and start time. SIGCONT follows SIGTERM, in case the daemon is stopped.
    """
    pid = int(holder["pid"])
    try:
        pidfd = syscalls.pidfd_open(pid)
    except OSError:
        return
    poll = select.poll()
    poll.register(pidfd, select.POLLIN)
    with contextlib.suppress(ProcessLookupError):
        if start_ticks(pid) == holder["started"]:  # otherwise the pid has been reused
            syscalls.pidfd_send_signal(pidfd, signal.SIGTERM)
            syscalls.pidfd_send_signal(pidfd, signal.SIGCONT)
            if not poll.poll(_EXIT_TIMEOUT_S * 1000):
                syscalls.pidfd_send_signal(pidfd, signal.SIGKILL)
                poll.poll(_EXIT_TIMEOUT_S * 1000)
    os.close(pidfd)
