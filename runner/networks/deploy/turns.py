"""Turns for deployments that cannot exist at the same time, such as those with a fixed subnet.

A lock is a bound abstract socket: it is shared by all users of the machine, and ends with its process.
"""

from __future__ import annotations

import errno
import hashlib
import socket
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from runner.networks.base import Meanwhile, Report

RETRY_S = 0.2


def wait_for_turn(resources: Sequence[str], out: Path, report: Report, meanwhile: Meanwhile) -> ExitStack:
    """Wait for and lock a deployment's exclusive resources. Raises OSError.

    Return a stack that holds the locks; close it once the deployment has been removed.

    The output folder ``out`` is locked too, because the subnets of one gate's scenarios may overlap.
    """
    is_reported = False
    # A deployment without exclusive resources takes no locks. Sorting prevents deadlocks.
    lock_names = (str(out), *sorted(set(resources))) if resources else ()
    with ExitStack() as locks:
        for name in lock_names:
            lock = locks.enter_context(socket.socket(socket.AF_UNIX))
            while not _acquire(lock, name):
                if not is_reported:
                    report(f"waiting for another trial to end, because of {resources[0]}")
                is_reported = True
                meanwhile()
                time.sleep(RETRY_S)
        return locks.pop_all()


def _acquire(lock: socket.socket, name: str) -> bool:
    """Take a lock by binding its abstract socket; return False if that name is in use."""
    try:
        lock.bind(f"\0seatrial-turn-{hashlib.sha256(name.encode(errors='replace')).hexdigest()}")
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        return False
    return True
