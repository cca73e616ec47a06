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
    parent = syscalls.pidfd_open(os.getpid())
    pid = os.fork()
    if pid:
        os.close(parent)
        connection.close()
        return pid
    code = 1
    try:
        _init_child({connection.fileno(), parent}, name)
        serve(connection, parent)
        code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)


def _init_child(kept: set[int], comm_name: str) -> None:
    signal.set_wakeup_fd(-1)
    for number in (signal.SIGTERM, signal.SIGCHLD, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(number, signal.SIG_DFL)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    null = os.open(os.devnull, os.O_RDWR)
    for standard in (0, 1):
        os.dup2(null, standard)
    for name in os.listdir("/proc/self/fd"):
        if int(name) > 2 and int(name) not in kept:
            with contextlib.suppress(OSError):  # listdir's own descriptor is already closed
                os.close(int(name))
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    scheduling_priority.raise_priority()
    with contextlib.suppress(OSError), open("/proc/self/comm", "w") as comm:
        comm.write(comm_name)
    gc.freeze()
