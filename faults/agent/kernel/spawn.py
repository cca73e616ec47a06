"""Process creation: fork, enter the namespace, optionally wait on a *gate* pipe, then exec."""

from __future__ import annotations

import contextlib
import os
import resource
import signal
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, NoReturn

from faults.agent.kernel import syscalls
from faults.agent.kernel.syscalls import setns

_NAMESPACES = ("net", "ipc", "uts", "cgroup", "mnt")


class OriginalLimits:
    """The original values of the limits that the agent raised. Its children get these values back."""

    files = resource.getrlimit(resource.RLIMIT_NOFILE)
    nice: int | None = None


class Child(NamedTuple):
    """A forked process that has yet to call exec.

    The ``status`` pipe yields EOF after a successful exec, or an error message. A held process continues when
    a byte is written to the ``gate`` pipe, and exits if that pipe is closed first.
    """

    pid: int
    pidfd: int
    status: int
    gate: int | None


class Identity(NamedTuple):
    """A process's user, groups and cgroup directories."""

    uid: int
    gid: int
    groups: Sequence[int] = ()
    cgroups: Sequence[str] = ()


class Stdio(NamedTuple):
    """Paths that become standard input, output and error; None is /dev/null. Output is appended to."""

    stdin: str | None = None
    stdout: str | None = None
    stderr: str | None = None


def spawn(
    argv: Sequence[str],
    *,
    env: Mapping[str, str],
    cwd: str | None,
    stdio: Stdio | tuple[int, int],
    namespace: int | None,
    held: bool = False,
    keep: int | None = None,
    identity: Identity | None = None,
    host: int | None = None,
    first: Callable[[], None] | None = None,
    intercept: Callable[[], None] | None = None,
) -> Child:
    """Fork a session leader that runs ``argv``. Raises OSError if the fork fails.

    ``stdio`` may be a pair of descriptors for stdout and stderr. The program inherits descriptor ``keep``.
    ``identity`` sets its user and cgroups, which default to the agent's. ``host`` is a PID whose namespaces
    it enters. ``first`` and then ``intercept`` run in the child before the identity changes. A ``held``
    child waits before exec until a byte is written to its ``gate`` pipe.
    """
    # The child writes any failure to the status pipe. A successful exec closes the pipe without a message.
    status_read_fd, status_write_fd = os.pipe2(os.O_CLOEXEC)
    gate_read_fd, gate_write_fd = os.pipe2(os.O_CLOEXEC) if held else (None, None)
    try:
        pid = os.fork()
    except OSError:
        for fd in (status_read_fd, status_write_fd, gate_read_fd, gate_write_fd):
            if fd is not None:
                os.close(fd)
        raise
    if pid == 0:
        os.close(status_read_fd)
        if gate_write_fd is not None:
            os.close(gate_write_fd)
        _exec_child(
            argv,
            env,
            cwd,
            stdio,
            namespace,
            gate_fd=gate_read_fd,
            keep_fd=keep,
            identity=identity,
            host_pid=host,
            set_up=first,
            intercept=intercept,
            result_fd=status_write_fd,
        )
    os.close(status_write_fd)
    if gate_read_fd is not None:
        os.close(gate_read_fd)
    return Child(pid, syscalls.pidfd_open(pid), status_read_fd, gate_write_fd)


def _exec_child(
    argv: Sequence[str],
    env: Mapping[str, str],
    cwd: str | None,
    stdio: Stdio | tuple[int, int],
    namespace: int | None,
    gate_fd: int | None,
    keep_fd: int | None,
    identity: Identity | None,
    host_pid: int | None,
    set_up: Callable[[], None] | None,
    intercept: Callable[[], None] | None,
    result_fd: int,
) -> NoReturn:
    """Set up the forked child as ``spawn`` describes, and exec. Write any failure to ``result_fd``.

    ``stage`` names the current step for the error message.
    """
    stage = "start"
    try:
        os.setsid()
        if host_pid is not None:
            stage = "enter the host's namespaces for"
            _enter_namespaces(host_pid)
        if namespace is not None:
            setns(namespace)
        _reset_signals()
        resource.setrlimit(resource.RLIMIT_NOFILE, OriginalLimits.files)
        if OriginalLimits.nice is not None:
            os.setpriority(os.PRIO_PROCESS, 0, OriginalLimits.nice)
        stage = "open the files of"
        _redirect_stdio(stdio)
        if cwd:
            stage = f"enter {cwd} for"
            os.chdir(cwd)
        if keep_fd is not None:
            os.set_inheritable(keep_fd, True)
        if set_up is not None:
            stage = "repeat the set-up of"
            set_up()
        if intercept is not None:
            stage = "intercept the system calls of"
            intercept()
        if identity is not None:
            stage = "set the user and cgroups of"
            _assume_identity(identity)
        # Wait to be released. EOF means that the start was cancelled.
        if gate_fd is not None and not os.read(gate_fd, 1):
            os._exit(0)
        stage = "run"
        os.execvpe(argv[0], list(argv), dict(env))
    except BaseException as problem:
        reason = getattr(problem, "strerror", None) or str(problem)
        with contextlib.suppress(Exception):
            os.write(result_fd, f"cannot {stage} {argv[0]}: {reason}".encode(errors="replace")[:4000])
    finally:
        os._exit(127)  # never return: the child would continue as a second agent


def _reset_signals() -> None:
    """Reset ignored and blocked signals, which survive exec.

    Otherwise the nodes of a runner under ``nohup`` or in a background job would ignore a fault's signals.
    """
    for signum in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
        if signal.getsignal(signum) == signal.SIG_IGN:
            signal.signal(signum, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def _enter_namespaces(pid: int) -> None:
    """Enter a process's namespaces. Open them all first: a new mount namespace may change /proc."""
    for fd in [os.open(f"/proc/{pid}/ns/{name}", os.O_RDONLY | os.O_CLOEXEC) for name in _NAMESPACES]:
        setns(fd, kind=0)  # 0 accepts any type of namespace


def _assume_identity(identity: Identity) -> None:
    """Join the identity's cgroups, then switch to its groups and user."""
    for folder in identity.cgroups:
        procs = os.path.join(folder, "cgroup.procs")
        with contextlib.suppress(OSError), open(procs, "w") as file:  # the cgroup may have been removed
            file.write("0")  # pid 0 means the calling process
    if (os.getuid(), os.getgid()) != (identity.uid, identity.gid):
        os.setgroups(list(identity.groups))
        os.setgid(identity.gid)
        os.setuid(identity.uid)


def _redirect_stdio(stdio: Stdio | tuple[int, int]) -> None:
    """Redirect stdin, stdout and stderr to files, or the two outputs to a pair of descriptors."""
    if not isinstance(stdio, Stdio):
        null_fd = os.open(os.devnull, os.O_RDONLY)
        os.dup2(null_fd, 0)
        stdout_fd, stderr_fd = stdio
        os.dup2(stdout_fd, 1)
        os.dup2(stderr_fd, 2)
        return
    append_flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND
    for standard_fd, path, flags in ((0, stdio.stdin, os.O_RDONLY), (1, stdio.stdout, append_flags)):
        os.dup2(os.open(path or os.devnull, flags, 0o644), standard_fd)
    if stdio.stderr == stdio.stdout:
        os.dup2(1, 2)
    else:
        os.dup2(os.open(stdio.stderr or os.devnull, append_flags, 0o644), 2)


def result_of(status: int) -> str | None:
    """Read a child's status pipe to EOF. Return the error message, or None if exec succeeded."""
    output = b""
    while chunk := os.read(status, 4096):
        output += chunk
    return output.decode(errors="replace") or None
