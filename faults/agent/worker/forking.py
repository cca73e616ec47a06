"""Forking the agent's child processes without exec, so that they share the loaded modules."""

from __future__ import annotations

import contextlib
import gc
import os
import resource
import signal
import socket
import traceback
from collections.abc import Callable

from faults.agent.kernel import scheduling_priority, syscalls


def fork(connection: socket.socket, name: str, serve: Callable[[socket.socket, int], None]) -> int:
    """Fork a named process that runs ``serve``, and return its PID.

    ``serve`` receives ``connection``, which is closed in the parent, and a pidfd of the parent. The child
    inherits no signal handlers, and no other descriptors except stderr.
    """
    parent_pidfd = syscalls.pidfd_open(os.getpid())
    pid = os.fork()
    if pid:
        os.close(parent_pidfd)
        connection.close()
        return pid
    exit_code = 1
    try:
        _init_child({connection.fileno(), parent_pidfd}, name)
        serve(connection, parent_pidfd)
        exit_code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(exit_code)


def _init_child(keep_fds: set[int], comm_name: str) -> None:
    """Reset the inherited signals and descriptors, raise the limits and priority, and name the process."""
    signal.set_wakeup_fd(-1)
    for signum in (signal.SIGTERM, signal.SIGCHLD, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(signum, signal.SIG_DFL)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    null_fd = os.open(os.devnull, os.O_RDWR)
    for standard_fd in (0, 1):
        os.dup2(null_fd, standard_fd)
    for name in os.listdir("/proc/self/fd"):
        if int(name) > 2 and int(name) not in keep_fds:
            with contextlib.suppress(OSError):  # listdir's own descriptor is already closed
                os.close(int(name))
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    scheduling_priority.raise_priority()
    with contextlib.suppress(OSError), open("/proc/self/comm", "w") as comm:
        comm.write(comm_name)
    gc.freeze()  # keep the garbage collector away from inherited objects, so that their pages stay shared
