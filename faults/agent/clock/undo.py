"""Removal of clock skew from an undo record, after the clock tracer has died.

The record has ``node``, ``inode`` (of the network namespace) and ``tracer`` (a pid). Every patched
process in that namespace is restored, including those forked after the record was written. Processes attached
to another live tracer are skipped.
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import signal
import time
import traceback
from collections.abc import Mapping
from typing import Any

from faults.agent.clock.errors import ProcessGone, Refusal
from faults.agent.clock.measure import close_other_fds
from faults.agent.clock.ptrace_stops import status_field
from faults.agent.clock.vdso_patch import Target

_ROUNDS = 5
_DETACH_S = 0.4
"""The wait for a dying tracer, whose socket closes before the kernel detaches its processes."""
_TIMEOUT_S = 15.0


def undo(record: Mapping[str, Any]) -> str | None:
    """Restore the node's clocks. Return None on success, otherwise a description of the problems.

    The work runs in a forked process, because other code that waits for children would consume the ptrace
    stops.
    """
    read_fd, write_fd = os.pipe2(os.O_CLOEXEC)
    pid = os.fork()
    if pid == 0:
        try:
            _restore(write_fd, record)
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(write_fd)
    poll = select.poll()
    poll.register(read_fd, select.POLLIN)
    if not poll.poll(_TIMEOUT_S * 1000):
        os.kill(pid, signal.SIGKILL)
    with open(read_fd, "rb") as pipe:
        output = pipe.read()
    os.waitpid(pid, 0)
    if not output:
        return f"the clock of {record['node']} was not restored: the cleanup process exited early"
    return "; ".join(json.loads(output)) or None


def _restore(result_fd: int, record: Mapping[str, Any]) -> None:
    """Remove the clock skew from a node's processes, and write the problems to ``result_fd`` as JSON.

    This runs in a forked child. The tracer that applied the skew has died, which leaves the processes patched
    but untraced. A new tracer attaches to them and restores their clocks.
    """
    from faults.agent.clock.tracer import TracerService

    # Drop the signal handling and descriptors that were inherited from the parent.
    signal.set_wakeup_fd(-1)
    for signum in (signal.SIGTERM, signal.SIGCHLD):
        signal.signal(signum, signal.SIG_DFL)
    close_other_fds(result_fd)
    service = TracerService()
    problems = [] if service.is_supported else [service.why]
    rounds = _ROUNDS if service.is_supported else 0
    # Repeat, because a process with a patched clock may fork meanwhile. Only the last round's problems count.
    for _ in range(rounds):
        tracer_by_pid = _patched_processes(int(record["inode"]))
        untraced = [pid for pid, tracer_pid in tracer_by_pid.items() if not tracer_pid]
        # A process that is still traced cannot be attached to. That is a problem only if its tracer is the
        # one that applied this skew, whose pid is ``record["tracer"]``.
        problems = [
            f"process {pid} is still traced by the clock tracer ({tracer_pid})"
            for pid, tracer_pid in tracer_by_pid.items()
            if tracer_pid and tracer_pid == record["tracer"]
        ]
        if untraced:
            # Setting no skew (``line=None``) restores the real clock.
            reply = service.set(str(record["node"]), int(record["inode"]), line=None, pids=untraced)
            problems += reply["problems"]
        elif problems:
            time.sleep(_DETACH_S)
        else:
            break
    service.end()
    os.write(result_fd, json.dumps(problems).encode())


def _patched_processes(inode: int) -> dict[int, int]:
    """Map each process whose vDSO is patched for clock skew to its tracer's pid, or 0 if it is untraced.

    Only processes in the network namespace with this ``inode`` are included.
    """
    tracers = {}
    for name in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError, ProcessGone, Refusal, ValueError):
            if os.stat(f"/proc/{name}/ns/net").st_ino != inode:
                continue
            with Target(int(name)) as target:
                if target.patched():
                    # TracerPid names the tracing thread, and that thread's Tgid is the tracer's pid.
                    tracer = int(status_field(int(name), "TracerPid"))
                    tracers[int(name)] = int(status_field(tracer, "Tgid") or 0) if tracer else 0
    return tracers
