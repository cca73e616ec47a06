"""The agent's main process: fork the child processes, raise the limits, then run the server.

The children are forked first so that they inherit none of the later state.
"""

from __future__ import annotations

import contextlib
import gc
import os
import resource
import signal
import socket
import sys
import traceback

from faults.agent.clock.reconciler import start_clock_tracer
from faults.agent.kernel import scheduling_priority
from faults.agent.kernel.spawn import OriginalLimits

_EXIT_INTERNAL_ERROR = 70
LASTING = ("group", "ballast")
"""Kinds of records that outlive the namespaces of a lab."""


def serve(rootless: bool, folder: str | None = None) -> int:
    """Run a local agent and return its exit code.

    ``folder`` holds the undo records of changes that outlive the namespaces. None disables recording.
    """
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    tracer, tracer_error = start_clock_tracer()
    monitor_fd, monitor_error = start_monitor()
    raise_limits()
    scheduling_priority.raise_session_priority()
    scheduling_priority.set_realtime()
    # These modules are imported only now, so that the child processes forked above do not inherit them.
    from faults.agent.event_loop import Loop
    from faults.agent.protocol.channel import StdioChannel
    from faults.agent.server.handlers import Server
    from faults.agent.undo import UndoLog

    try:
        loop = Loop()
        server = Server(
            loop,
            StdioChannel(loop),
            rootless=rootless,
            undo=UndoLog(folder, LASTING),
            tracer=tracer,
            no_tracer_reason=tracer_error,
            monitor_fd=monitor_fd,
            no_monitor_reason=monitor_error,
        )
        # Exempt the start-up objects from later garbage collections, which keeps those short.
        gc.collect()
        gc.freeze()
        server.run()
    except Exception:
        traceback.print_exc(file=sys.stderr)
        sys.stderr.flush()
        return _EXIT_INTERNAL_ERROR
    return 0


def start_monitor() -> tuple[int | None, str]:
    """Fork the monitor process. Return (socket descriptor, "") or (None, reason)."""
    try:
        from faults.agent.monitor import startup
    except ImportError as problem:
        return None, str(problem)
    parent_sock, child_sock = socket.socketpair()
    try:
        startup.start(child_sock)
    except Exception as problem:
        parent_sock.close()
        return None, str(problem)
    finally:
        child_sock.close()
    return parent_sock.detach(), ""


def raise_limits() -> None:
    """Raise the open-file limit (each namespace takes a descriptor) and the scheduling priority.

    Nodes are started with the original values.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    OriginalLimits.files = (soft, hard)
    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with contextlib.suppress(OSError):
        OriginalLimits.nice = os.getpriority(os.PRIO_PROCESS, 0)
    scheduling_priority.raise_priority()
