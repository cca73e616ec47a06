"""The main process of a dedicated agent container. It exits when the container is idle.

This file is passed to the container's Python (3.9 or newer) as source text before the agent is installed, so
it imports no agent code. Arguments: the daemon's state folder, the idle timeout in seconds, and the timeout
for the first daemon to start. The timeouts stop the container even if no runner is left to remove it. On
SIGTERM it makes the daemon heal before exiting.
"""

from __future__ import annotations

import json
import os
import signal
import sys
import time

POLL_S = 1.0
HEAL_WITHIN_S = 30.0


def daemon(folder: str) -> int:
    """Return the pid of the process in this container that has locked the folder, or 0."""
    try:
        with open(os.path.join(folder, "lock")) as lock:
            holder = json.loads(lock.readline())
        pid = int(holder["pid"])
        with open(f"/proc/{pid}/stat") as stat:
            fields = stat.read().rpartition(")")[2].split()
        in_this_container = os.stat("/proc/self/ns/mnt").st_ino == os.stat(f"/proc/{pid}/ns/mnt").st_ino
    except (OSError, ValueError, KeyError, TypeError):
        return 0
    if not in_this_container:
        return 0
    state, start_ticks = fields[0], fields[19]
    # A zombie (Z) holds no lock, and another start time means that the pid was reused.
    return pid if state != "Z" and int(start_ticks) == holder["started"] else 0


def guard(folder: str, patience_s: float, first_s: float) -> None:
    """Keep the container alive while an agent daemon runs in it, and return when the container may exit.

    The first daemon has ``first_s`` seconds to start. After that, the container exits once no daemon has run
    for ``patience_s`` seconds. A daemon is recognized by its lock in the state ``folder``.

    On SIGTERM or SIGINT, the daemon is signalled to stop, and gets time to heal its faults first.
    """
    stop_signals = {signal.SIGTERM, signal.SIGINT}
    signal.pthread_sigmask(signal.SIG_BLOCK, stop_signals)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # as PID 1, reap orphans automatically
    deadline = time.monotonic() + first_s
    # Sleep for one polling interval at a time. A stop signal ends the loop.
    while not signal.sigtimedwait(stop_signals, min(POLL_S, patience_s / 4)):
        if daemon(folder):
            deadline = time.monotonic() + patience_s
        elif time.monotonic() > deadline:
            return
    # A stop signal has arrived. Send SIGTERM once to each process that locks the folder, and wait for it.
    deadline = time.monotonic() + HEAL_WITHIN_S
    signalled_pid = 0
    while (pid := daemon(folder)) and time.monotonic() < deadline:
        if pid != signalled_pid:
            os.kill(pid, signal.SIGTERM)
        signalled_pid = pid
        time.sleep(0.05)


if __name__ == "__main__":
    guard(sys.argv[1], float(sys.argv[2]), float(sys.argv[3]))
