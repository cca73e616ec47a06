"""Start-up of the local agent in a PID namespace, so that no process can outlive it.

There are three processes. The *outer* process, started by the runner, creates the namespaces and waits. *PID
1* of the new namespace only reaps children. It exits when the agent or the outer process exits, or when the
runner closes stdin and the agent does not react. The kernel then kills all processes in the namespace, which
destroys the network namespaces, links and rules. The *agent* is a child of PID 1 in its own session, so that
Ctrl-C reaches only the runner.
"""

from __future__ import annotations

import contextlib
import errno
import os
import select
import signal
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import NoReturn

from faults.agent.conditions.limits.cgroups import Owner, own_ancestors, remove_owned
from faults.agent.host import private_folders, temp_folders
from faults.agent.host.state_folder import LAB, UNDONE, FolderLocked, Lock, StateFolder, utc_timestamp
from faults.agent.host.watchdog import undo_open
from faults.agent.kernel import syscalls
from faults.agent.kernel.syscalls import CLONE_NEWIPC, CLONE_NEWNET, CLONE_NEWNS, CLONE_NEWPID, CLONE_NEWUSER
from faults.agent.undo import FILE, UndoLog

FORBIDDEN = 69
"""Exit code if the host does not permit the namespaces that a lab needs."""

_NAMESPACE_FLAGS = CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWNET
# How long PID 1 waits for the agent to exit after EOF on stdin.
_TIMEOUT_S = 1.0
_LOCK_TIMEOUT_S, _RETRY_DELAY_S = 2.0, 0.02
"""Timeout and retry interval for locking the state directory."""


class NamespacesForbidden(Exception):
    """The host does not permit creating namespaces. The message gives the cause and a remedy."""


def boot(
    agent: Callable[[bool], int],
    folder: StateFolder | None = None,
    run_folder: str | None = None,
    project: str | None = None,
) -> NoReturn:
    """Run ``agent(rootless)`` inside new namespaces and exit with its result.

    ``folder`` holds the undo records of changes that outlive the namespaces. Records that are still open
    after PID 1 has exited are applied here. If the host does not permit the namespaces, print one line to
    stderr and exit with ``FORBIDDEN``. Nodes can reach ``run_folder`` under any user ID. With it and their
    ``project`` folder, they get private temporary folders, apart from that one.
    """
    with contextlib.suppress(OSError):
        os.setsid()
    # These identify the agent's cgroups, which are removed below once PID 1 has exited.
    owner, cgroups = Owner.claim(), own_ancestors()
    try:
        lock = _lock_folder(folder) if folder else None
        rootless = _enter_namespaces()
    except NamespacesForbidden as problem:
        _exit_forbidden(str(problem))
    except FolderLocked:
        _exit_forbidden(f"{folder.name if folder else ''} is in use by another agent; use another --state")
    # Only this process keeps the write end, so PID 1 sees a hang-up when this process exits.
    alive_read_fd, alive_write_fd = os.pipe2(os.O_CLOEXEC)
    with private_folders.opened(None if rootless else run_folder):  # a user namespace has only one user
        init_pid = os.fork()
        if init_pid == 0:
            os.close(alive_write_fd)
            _run_init(
                partial(agent, rootless), alive_read_fd, partial(_isolate, run_folder, project, rootless)
            )
        os.close(alive_read_fd)
        # Only PID 1 and the agent may hold the runner's pipes: the runner detects the agent's exit by EOF.
        null_fd = os.open(os.devnull, os.O_RDWR)
        os.dup2(null_fd, 0)
        os.dup2(null_fd, 1)
        # Wait for PID 1, then clean up what has outlived its namespaces.
        _, wait_status = os.waitpid(init_pid, 0)
    exit_code = _exit_code(wait_status)
    if run_folder and project:
        temp_folders.remove(run_folder)
    for error in remove_owned(owner, cgroups):
        sys.stderr.write(f"seatrial: {error}\n")
    if folder and lock:
        _undo(folder, lock)
    os._exit(exit_code)


def _lock_folder(folder: StateFolder) -> Lock:
    """Lock the state directory. Raises FolderLocked.

    Retry, because a concurrent ``heal`` may hold the lock briefly or remove the empty directory.
    """
    deadline = time.monotonic() + _LOCK_TIMEOUT_S
    while True:
        try:
            return folder.lock({"run": LAB, "owner": "", "since": utc_timestamp()})
        except FolderLocked:
            if time.monotonic() > deadline:
                raise
            if folder.removed:
                folder.reopen()
            else:
                time.sleep(_RETRY_DELAY_S)


def _exit_forbidden(text: str) -> NoReturn:
    sys.stderr.write(f"seatrial: {text}\n")
    sys.stderr.flush()
    os._exit(FORBIDDEN)


def _undo(folder: StateFolder, lock: Lock) -> None:
    """Undo the changes that outlived the namespaces. Keep the records that fail for ``heal``."""
    try:
        undo = UndoLog(folder.path)
        for failed_record in undo_open(folder, undo, by="agent"):
            sys.stderr.write(f"seatrial: could not undo: {failed_record}\n")
        if not undo.open():  # no record is left, so delete the undo log
            folder.remove(FILE)
        folder.remove(UNDONE)  # the list of undone records, which no client will read
    except OSError as problem:
        sys.stderr.write(f"seatrial: the undo records in {folder.name} cannot be used: {problem}\n")
    lock.release()


def _enter_namespaces() -> bool:
    """Create the namespaces and return whether a user namespace was needed. Raises NamespacesForbidden."""
    uid, gid = os.geteuid(), os.getegid()
    if uid == 0:
        try:
            syscalls.unshare(_NAMESPACE_FLAGS)
            return False
        except OSError as problem:
            if problem.errno != errno.EPERM:
                raise NamespacesForbidden(remedy(problem)) from None
    # Without sufficient privileges, add a user namespace in which this user is root.
    try:
        syscalls.unshare(CLONE_NEWUSER | _NAMESPACE_FLAGS)
        _write("/proc/self/setgroups", "deny")
        _write("/proc/self/uid_map", f"0 {uid} 1")
        _write("/proc/self/gid_map", f"0 {gid} 1")
    except OSError as problem:
        raise NamespacesForbidden(remedy(problem)) from None
    return True


def remedy(problem: OSError) -> str:
    """Return one line that explains why the host refuses namespaces and how to fix that."""
    if _read("/proc/sys/kernel/apparmor_restrict_unprivileged_userns") == "1":
        return (
            "AppArmor forbids ordinary users to create user namespaces; run as root, or: sudo sysctl "
            "kernel.apparmor_restrict_unprivileged_userns=0"
        )
    if _read("/proc/sys/kernel/unprivileged_userns_clone") == "0":
        return (
            "this kernel forbids ordinary users to create user namespaces; run as root, or: sudo sysctl "
            "kernel.unprivileged_userns_clone=1"
        )
    if problem.errno == errno.ENOSPC or _read("/proc/sys/user/max_user_namespaces") == "0":
        return (
            "no more user namespaces are allowed here; run as root, or: "
            "sudo sysctl user.max_user_namespaces=10000"
        )
    return (
        f"namespaces cannot be created on this host ({problem.strerror or problem}); start a container with "
        "--privileged (or --cap-add SYS_ADMIN --security-opt seccomp=unconfined); outside a container, run "
        "as root"
    )


def _run_init(agent: Callable[[], int], outer_pipe_fd: int, isolate: Callable[[], None]) -> NoReturn:
    """Run as PID 1: start the agent and reap until the agent, outer process or runner exits."""
    syscalls.die_with_parent(signal.SIGKILL)
    hangup_poll = select.poll()
    hangup_poll.register(outer_pipe_fd, 0)  # an event mask of 0 reports only hang-ups and errors
    if hangup_poll.poll(0):
        os._exit(1)  # the outer process exited before PR_SET_PDEATHSIG took effect
    isolate()
    wakeup_read_fd, wakeup_write_fd = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
    signal.set_wakeup_fd(wakeup_write_fd, warn_on_full_buffer=False)
    # The empty handler makes each child's exit write to the wakeup pipe.
    signal.signal(signal.SIGCHLD, lambda *_: None)
    agent_pid = os.fork()
    if agent_pid == 0:  # the child undoes the signal set-up of PID 1, and becomes the agent
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.close(wakeup_read_fd)
        os.close(wakeup_write_fd)
        os.setsid()
        os._exit(agent())
    os._exit(_reap(agent_pid, wakeup_read_fd, outer_pipe_fd))


def _isolate(run_folder: str | None, project: str | None, rootless: bool) -> None:
    """Give the nodes their own mounts, ``/proc``, IPC objects and PIDs, or exit with ``FORBIDDEN``."""
    try:
        syscalls.unshare(CLONE_NEWNS)  # the outer process keeps its original /proc
        syscalls.mount("none", "/", "none", syscalls.MS_REC | syscalls.MS_PRIVATE)
        proc_flags = syscalls.MS_NOSUID | syscalls.MS_NODEV | syscalls.MS_NOEXEC
        syscalls.mount("proc", "/proc", "proc", proc_flags)
        if run_folder and not rootless:
            private_folders.cover_barriers(run_folder)
        if run_folder and project:
            temp_folders.cover(run_folder, project)
    except OSError as problem:
        sys.stderr.write(f"seatrial: {remedy(problem)}\n")
        os._exit(FORBIDDEN)
    with contextlib.suppress(OSError):  # a kernel may be built without IPC namespaces
        syscalls.unshare(CLONE_NEWIPC)
    # Programs name files after their PID also in shared folders, such as the JVM in /tmp/hsperfdata_USER.
    # Parallel trials would all count from 2.
    with contextlib.suppress(OSError, ValueError):
        last_pid = int.from_bytes(os.urandom(4), "big") % (int(_read("/proc/sys/kernel/pid_max")) - 1) + 1
        _write("/proc/sys/kernel/ns_last_pid", str(last_pid))


def _reap(agent_pid: int, wakeup_read_fd: int, outer_pipe_fd: int) -> int:
    """Reap children until the agent exits, and return its exit code.

    Returns 1 if the outer process exits, or if the agent outlives EOF on stdin by ``_TIMEOUT_S``.
    ``wakeup_read_fd`` becomes readable on SIGCHLD, and ``outer_pipe_fd`` is a pipe from the outer process,
    which is the parent of this PID namespace.
    """
    poll = select.poll()
    poll.register(wakeup_read_fd, select.POLLIN)
    # An event mask of 0 still reports a hang-up, which means that the outer process has exited.
    poll.register(outer_pipe_fd, 0)
    poll.register(0, select.POLLRDHUP)
    timeout_ms: int | None = None
    while True:
        ready = dict(poll.poll(timeout_ms))
        exit_code = _reap_exited(agent_pid)
        if exit_code is not None:
            return exit_code
        grace_period_expired = not ready and timeout_ms is not None
        if outer_pipe_fd in ready or grace_period_expired:
            return 1
        # Descriptor 0 is stdin. The runner has closed it, so start the agent's grace period.
        if 0 in ready:
            poll.unregister(0)
            timeout_ms = int(_TIMEOUT_S * 1000)
        with contextlib.suppress(BlockingIOError):
            os.read(wakeup_read_fd, 4096)  # empty the pipe, so that the next poll blocks


def _reap_exited(agent_pid: int) -> int | None:
    """Reap the children that have exited, and return the agent's exit code, or None if it still runs.

    Return 1 if there are no children at all.
    """
    while True:
        try:
            pid, status = os.waitpid(-1, os.WNOHANG)
        except ChildProcessError:
            return 1
        if pid == agent_pid:
            return _exit_code(status)
        if pid == 0:  # no other child has exited
            return None


def _exit_code(status: int) -> int:
    """Convert a wait status to a shell's exit code: 128 plus the number of a fatal signal."""
    code = os.waitstatus_to_exitcode(status)
    return code if code >= 0 else 128 - code


def _write(path: str, value: str) -> None:
    fd = os.open(path, os.O_WRONLY)
    try:
        os.write(fd, value.encode())
    finally:
        os.close(fd)


def _read(path: str) -> str:
    try:
        with open(path) as file:
            return file.read().strip()
    except OSError:
        return ""
