"""The host daemon: an agent that outlives its connections but not its lease.

It locks the state folder, undoes faults left by a previous daemon, and serves a Unix socket. It exits on
``bye`` or SIGTERM, or when no client, fault or lease remains. Killing it is always safe, because the watchdog
then undoes its faults.

A ``hello`` may name the run's ``owner``, and the runner's ``process`` as ``[pid, start time]``. If that
process was on this host and has died, a ``hello`` from another run makes the daemon heal and exit, and a new
daemon replies. In the reply, ``boot``, ``pid`` and ``started`` identify the daemon, and ``resumed`` is
whether it has had a client before. The event ``watcher`` reports that the watchdog died and was replaced.
"""

from __future__ import annotations

import contextlib
import gc
import os
import signal
import socket
import sys
import traceback
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from faults.agent.clock.reconciler import start_clock_tracer
from faults.agent.conditions.limits.cgroups import Owner
from faults.agent.event_loop import Loop, now
from faults.agent.host import watchdog
from faults.agent.host.clients import SocketChannel
from faults.agent.host.event_buffer import EventBuffer
from faults.agent.host.login_session import leave_session
from faults.agent.host.node_claims import Claims, Row
from faults.agent.host.state_folder import (
    EVENTS,
    LOG,
    SOCKET,
    UNDONE,
    FolderLocked,
    Lock,
    StateFolder,
    boot_id,
    utc_timestamp,
)
from faults.agent.kernel.members import is_alive
from faults.agent.server.main_process import raise_limits, start_monitor
from faults.agent.undo import FILE, UndoLog, start_ticks

_CHECK_INTERVAL_S = 0.25
_RECONNECT_S = 5.0
"""Time to wait for a client to reconnect when no lease is active."""
_WATCHDOG_RESTART_S = 0.1
_MAX_LOG_BYTES = 1 << 20
_UNDO_WITHIN_S = 3.0

UP, HELD = b"up\n", b"held\n"
"""The start-up statuses that a daemon sends to the process that launched it."""


def start(folder: StateFolder, run: str, owner: str) -> str:
    """Start a daemon, detached by a double fork and setsid, and wait for its start-up status.

    Returns ``up``, ``held`` (another process has locked the folder) or an error message. Raises OSError.
    """
    read_fd, write_fd = os.pipe2(os.O_CLOEXEC)
    pid = os.fork()
    if pid == 0:
        try:
            os.close(read_fd)
            os.setsid()
            if os.fork() == 0:
                _run_daemon(folder, run, owner, write_fd)
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(write_fd)
    os.waitpid(pid, 0)
    with open(read_fd, "rb") as pipe:
        status = pipe.read(4096).decode(errors="replace").strip()
        return status or f"the agent exited; see {folder.name}/{LOG}"


def _detach(folder: StateFolder, report_fd: int) -> None:
    """Detach this process from its caller's session, directory, descriptors and terminal signals.

    Its output goes to the folder's log. The folder's descriptor and ``report_fd`` stay open.
    """
    leave_session()
    os.chdir("/")
    os.umask(0o077)
    log_fd = os.open(folder.file(LOG), os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW, 0o600)
    null_fd = os.open(os.devnull, os.O_RDWR)
    for standard_fd, fd in ((0, null_fd), (1, log_fd), (2, log_fd)):
        os.dup2(fd, standard_fd)
    # Close all inherited descriptors, except stdio and the two that the daemon needs.
    for name in os.listdir("/proc/self/fd"):
        if int(name) > 2 and int(name) not in (folder.fd, report_fd):
            with contextlib.suppress(OSError):
                os.close(int(name))
    for signum in (signal.SIGINT, signal.SIGHUP):
        signal.signal(signum, signal.SIG_IGN)
    signal.signal(signal.SIGPIPE, signal.SIG_IGN)
    # Set the process name that ``ps`` shows.
    with contextlib.suppress(OSError), open("/proc/self/comm", "w") as comm:
        comm.write("seatrial-agent")


def _run_daemon(folder: StateFolder, run: str, owner: str, report_fd: int) -> None:
    """Detach from the caller's session and descriptors, lock the folder, and serve until shutdown.

    ``report_fd`` receives the start-up status.
    """
    _detach(folder, report_fd)
    try:
        lock = folder.lock({"run": run, "owner": owner, "since": utc_timestamp()})
    except FolderLocked:
        os.write(report_fd, HELD)  # another process has locked the folder
        return
    Owner.claim()  # tag the cgroups that are created from now on as this process's
    try:
        Daemon(folder, lock, run, owner, report_fd).serve()
    except Exception as problem:
        traceback.print_exc()
        sys.stderr.flush()
        with contextlib.suppress(OSError):
            os.write(report_fd, f"{type(problem).__name__}: {problem}".encode())
        os._exit(1)  # the watchdog undoes the faults


class Daemon:
    """The daemon's state. Construct it in the daemon process, holding the folder's lock.

    ``tell`` is the descriptor that receives the start-up status.
    """

    def __init__(self, folder: StateFolder, lock: Lock, run: str, owner: str, tell: int) -> None:
        """Start the watchdog, undo what a previous daemon left, and set up the socket and the server.

        The watchdog is a process that undoes the faults if the daemon dies. ``run`` and ``owner`` identify
        who holds the folder's ``lock``, and ``tell`` is the descriptor that receives the start-up status.
        """
        self._folder = folder
        self._lock = lock
        self._holder = {"run": run, "owner": owner, "since": utc_timestamp()}
        self._status_fd = tell
        self._claimed_nodes: Sequence[Row] = ()
        self._watchdog = watchdog.start(folder, run)  # the watchdog process's (pid, pidfd)
        self._undo = UndoLog(folder.path)
        self._failed_undo_records = watchdog.undo_open(folder, self._undo, by="agent", within=_UNDO_WITHIN_S)
        tracer, tracer_error = start_clock_tracer()
        monitor_fd, monitor_error = start_monitor()
        raise_limits()
        from faults.agent.server.handlers import Server

        self._loop = Loop()
        self._events = self._saved_events(run)
        self._channel = SocketChannel(
            self._loop, self._listen(), run, self._events, self.describe, self._greeting
        )
        self._server = Server(
            self._loop,
            self._channel,
            rootless=False,
            undo=self._undo,
            tracer=tracer,
            no_tracer_reason=tracer_error,
            monitor_fd=monitor_fd,
            no_monitor_reason=monitor_error,
            run=run,
            claims=Claims(folder, self._publish_claims),
        )
        # When another run connects, the channel calls this to learn whether the daemon makes way for it.
        self._channel.gives_way = self._exit_if_runner_dead
        self._runner: tuple[int, int] | None = None
        """The runner's (pid, start time), if it runs on this host."""
        self._ending = False
        self._yielded_records: list[dict[str, Any]] = []
        """Undo records that were open when the daemon yielded to another run, which reports them."""

    def serve(self) -> None:
        """Serve until shutdown, then clean up. Records that could not be undone go to the watchdog."""
        _, watchdog_pidfd = self._watchdog
        self._loop.when_readable(watchdog_pidfd, self._on_watchdog_exit)
        self._install_signal_handlers()
        self._loop.after(_CHECK_INTERVAL_S, self._check_idle)
        # Exempt the long-lived objects of the start-up from later garbage collections.
        gc.collect()
        gc.freeze()
        self._channel.gone_at = now()  # start the idle timeout only now: start-up is slow on a busy host
        os.write(self._status_fd, UP)  # tell the waiting parent that the start succeeded
        os.close(self._status_fd)
        self._server.run()
        self._close()

    def describe(self) -> dict[str, Any]:
        """Return the daemon's status: which run holds it, and how long it will stay.

        ``client`` says whether a client is connected, and ``holds`` whether any fault is active.
        ``ends_in_s`` is the time until the lease has expired and a client that has gone can no longer
        reconnect.
        """
        idle_left_s = 0.0 if self._channel.connected else self._channel.gone_at + _RECONNECT_S - now()
        return {
            **self._holder,
            "pid": os.getpid(),
            "started": start_ticks(os.getpid()),
            "client": self._channel.connected,
            "holds": self._server.has_conditions,
            "ends_in_s": round(max(self._server.lease_left, idle_left_s, 0.0), 3),
        }

    # --- start-up and handshake

    def _saved_events(self, run: str) -> EventBuffer:
        """Load the events that a previous daemon of the same run could not deliver."""
        rows = self._folder.rows(EVENTS)
        self._folder.remove(EVENTS)
        if not rows or rows[0].get("run") != run:  # the first row is a header
            return EventBuffer()
        return EventBuffer.restored(rows)

    def _listen(self) -> socket.socket:
        """Bind the daemon's Unix socket, accessible only to its owner."""
        self._folder.remove(SOCKET)
        listener = socket.socket(socket.AF_UNIX)
        previous_umask = os.umask(0o177)
        try:
            listener.bind(self._folder.file(SOCKET))
        finally:
            os.umask(previous_umask)
        return listener

    def _greeting(self, hello: Mapping[str, Any]) -> Mapping[str, Any]:
        """Handle a client's ``hello`` message, and return the fields of the reply.

        The client and its ancestors must never be taken for processes of a node, so they are excluded. If the
        runner is one of them, it runs on this host. It is then remembered, so that its death can be detected.
        """
        excluded_processes, client_pid = self._server.foreign, self._channel.peer
        ancestors = excluded_processes.serve(client_pid)  # their start times by PID
        runner_process = hello.get("process")  # [pid, start time]
        for pid, started in ancestors.items():
            if [pid, started] == runner_process:
                self._runner = (pid, started)
                break
        if hello.get("owner"):
            self._holder["owner"] = str(hello["owner"])
            self._publish_claims(self._claimed_nodes)  # rewrite the lock file with the new owner
        self._undo.holder = dict(self._holder)
        # ``undone`` lists the undo records that were already undone, and ``left`` those that failed.
        return {
            "run": self._holder["run"],
            "boot": boot_id(),
            "started": start_ticks(os.getpid()),
            "resumed": hello["again"],
            "seq": self._events.last,
            "undone": self._folder.rows(UNDONE),
            "left": self._failed_undo_records,
        }

    def _exit_if_runner_dead(self) -> bool:
        """Heal and shut down if the runner is known to be dead, and return whether it is.

        A dead runner cannot reconnect, so the next run need not wait for the lease to expire.
        """
        if self._runner is None:  # the runner is not known to be on this host
            return False
        runner_pid, runner_started = self._runner
        if is_alive(runner_pid) and start_ticks(runner_pid) == runner_started:
            return False
        # Keep the open undo records, so that the next run can report them as undone.
        self._yielded_records = [{**record, "by": "agent"} for record in self._undo.open()]
        self._shut_down("the runner process has died")
        return True

    def _publish_claims(self, nodes: Sequence[Row]) -> None:
        """Write the nodes that this run controls to the lock file, for other daemons to read."""
        self._claimed_nodes = nodes
        self._lock.write_holder({**self._holder, "nodes": nodes})

    # --- housekeeping

    def _check_idle(self) -> None:
        """Periodically truncate an oversized log, and shut down if no client, fault or lease remains."""
        self._loop.after(_CHECK_INTERVAL_S, self._check_idle)
        with contextlib.suppress(OSError):
            if os.fstat(2).st_size > _MAX_LOG_BYTES:  # descriptor 2, stderr, is the log file
                os.ftruncate(2, 0)
        is_idle = not self._channel.connected and now() - self._channel.gone_at > _RECONNECT_S
        if is_idle and not self._server.has_conditions and not self._server.awaits_lease:
            self._shut_down("no runner is connected")

    def _install_signal_handlers(self) -> None:
        wakeup_read_fd, wakeup_write_fd = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        # The handler is empty, because the event loop reads the signal's number from the wakeup pipe.
        signal.signal(signal.SIGTERM, lambda *_: None)
        signal.set_wakeup_fd(wakeup_write_fd, warn_on_full_buffer=False)
        self._loop.when_readable(wakeup_read_fd, partial(self._on_signal, wakeup_read_fd))

    def _on_signal(self, wakeup_read_fd: int) -> None:
        if signal.SIGTERM in os.read(wakeup_read_fd, 4096):
            self._server.emit("problem", text="the agent received SIGTERM and is healing all faults")
            self._shut_down("SIGTERM")

    def _shut_down(self, reason: str) -> None:
        """Heal all faults and stop the server, unless that is already under way."""
        if not self._ending:
            self._ending = True
            self._server.end(reason, lambda problems: None)

    def _on_watchdog_exit(self) -> None:
        """Reap the watchdog, report its exit, and schedule its restart."""
        pid, pidfd = self._watchdog
        self._loop.forget(pidfd)
        os.close(pidfd)
        _, status = os.waitpid(pid, 0)
        self._watchdog = (0, -1)  # (pid, pidfd) while there is no watchdog
        self._server.emit("watcher", pid=pid, code=os.waitstatus_to_exitcode(status))
        self._loop.after(_WATCHDOG_RESTART_S, self._restart_watchdog)

    def _restart_watchdog(self) -> None:
        """Fork a new watchdog and watch for its exit. If the fork fails, try again after a second."""
        try:
            self._watchdog = watchdog.start(self._folder, self._holder["run"])
        except OSError as problem:
            self._server.emit("problem", text=f"the agent's watchdog cannot be started ({problem.strerror})")
            self._loop.after(1.0, self._restart_watchdog)
            return
        _, watchdog_pidfd = self._watchdog
        self._loop.when_readable(watchdog_pidfd, self._on_watchdog_exit)

    # --- shutdown

    def _close(self) -> None:
        """Save undelivered events for the run's next daemon, clean up the folder, and release the lock."""
        self._folder.remove(SOCKET)
        if self._ending and self._events.waiting:
            header, *rows = self._events.rows()
            with contextlib.suppress(OSError):
                self._folder.write(EVENTS, [{**header, "run": self._holder["run"]}, *rows])
        if self._undo.open():
            os._exit(1)  # some faults could not be undone, so leave them to the watchdog
        watchdog_pid, watchdog_pidfd = self._watchdog
        if watchdog_pid:
            watchdog.end(watchdog_pid, watchdog_pidfd)
        self._update_undone_file()
        self._undo.close()
        self._folder.remove(FILE)  # the undo log, which has no open records
        self._lock.release()

    def _update_undone_file(self) -> None:
        """Update the file ``UNDONE`` at shutdown. It tells the next client which leftover faults were undone.

        Every client receives the file's records when it connects. If this daemon had a client, they have been
        reported, so the file is removed. If the daemon is making way for another run, it adds the faults that
        it undid for that reason, so that the other run can report them.
        """
        has_had_client = self._channel.left
        if has_had_client:
            self._folder.remove(UNDONE)
        if self._yielded_records:
            with contextlib.suppress(OSError):
                self._folder.append(UNDONE, self._yielded_records)
