"""Deciding whether the exit of a node's child process is a crash, or the end of a helper."""

from __future__ import annotations

import signal
from typing import NamedTuple

CRASH, UNCERTAIN, HELPER = "crash", "uncertain", "helper"
SHORT_LIVED_S = 2.0
_STARTED_S = 0.5
_COMPANION_S = 5.0
_FATAL = {-signal.SIGABRT, -signal.SIGBUS, -signal.SIGFPE, -signal.SIGILL, -signal.SIGSEGV, -signal.SIGTRAP}
_STOPPED = {None, 0, -signal.SIGTERM, 128 + signal.SIGTERM}

SHELLS = frozenset({"sh", "ash", "bash", "dash", "ksh", "zsh", "busybox"})
UTILITIES = SHELLS.union(
    {"tini", "docker-init", "dumb-init", "su", "sudo"}
    | {"sleep", "timeout", "flock", "tail", "tee", "cat", "grep", "sed", "awk", "gawk", "mawk", "logger"}
    | {"coreutils", "curl", "wget", "ping", "dig", "nslookup", "getent", "nc", "nc.openbsd", "nc.traditional"}
)
"""Executables that scripts are made of. Their exits are not crashes, unless a fatal signal caused them."""


class Exit(NamedTuple):
    """A child process that ended without a fault."""

    code: int | None
    """Negative for a signal; None if the kernel did not keep the status."""
    lived_s: float
    """Its lifetime, without the time in which the node was paused."""
    listened: bool = False
    """It opened a listening socket."""
    known: bool = False
    """An earlier process with the same command line was the node's program."""
    node_listens: bool = False
    """Some process of the node has opened a listening socket."""
    early: bool = True
    """No program that is still running started much earlier."""
    alone: bool = True
    """No other program is running, apart from its ancestors and descendants."""
    utility: bool = False
    repeated: bool = False
    """The last program that failed had the same command line."""
    has_server_parent: bool = False
    """It descends from a program that listens too, and is still running."""

    @property
    def only_program(self) -> bool:
        """Whether this process is the only candidate for the node's main program."""
        # Another process is a candidate if it started much earlier, still runs beside this one, or listens.
        has_other_candidate = not self.early or not self.alone or self.node_listens
        return not has_other_candidate and not self.utility  # a shell utility is never the main program

    @property
    def needs_successor(self) -> bool:
        """Whether the process ran so long that it counts as set-up only if another program follows it."""
        return self.only_program and self.lived_s >= 2 * SHORT_LIVED_S


def classify(ended: Exit) -> str:
    """Classify the exit of a node's child process.

    Return ``CRASH`` if the node's own program died, ``HELPER`` if the exit is harmless (a set-up step or a
    shell utility, for example), and ``UNCERTAIN`` if it could be either. The first matching rule decides.
    """
    long_lived = ended.lived_s >= SHORT_LIVED_S
    # Without an exit code, a failure cannot be confirmed.
    crash_if_code_known = UNCERTAIN if ended.code is None else CRASH
    # A server may run another one for a task, such as a state transfer, and then stop it.
    if ended.has_server_parent and ended.listened and ended.code in _STOPPED:
        return UNCERTAIN if ended.code is None and long_lived else HELPER
    # Past its start-up, a server should not exit at all, and no process should die of a signal such as
    # SIGSEGV.
    if long_lived and (ended.listened or ended.code in _FATAL):
        return CRASH
    # Successful exits and failing shell utilities are routine in a wrapper script.
    if ended.code == 0 or ended.utility:
        return HELPER
    # The process was the node's program: it listened on a socket, had that program's command line
    # (``known``), or ran long with no other candidate (``only_program``).
    if ended.listened or ended.known or (ended.only_program and long_lived):
        return crash_if_code_known
    # The only candidate failed soon after its start, so it may have been a set-up step.
    if ended.only_program and ended.lived_s >= _STARTED_S:
        if ended.code in _FATAL:
            return CRASH
        # Repeated failures of one command may be a crash loop or a retried set-up step.
        return UNCERTAIN if ended.repeated else HELPER
    # One of several programs that started together may be part of the node, if it ran long enough.
    min_lifetime_s = _COMPANION_S if ended.node_listens else SHORT_LIVED_S
    started_with_others = ended.early and not ended.alone
    return UNCERTAIN if started_with_others and ended.lived_s >= min_lifetime_s else HELPER
