"""The journal's record of graceful stops, and the one rule for how each has ended.

A stop lasts until the node's main process and its other programs have ended. Under a shell, the exit code is
that of the program; of several servers, one that failed decides. The first outcome that matches applies:

- *crashed*, which violates ``no_crash``. A process dies of a fatal signal (also as 128 + n) or exits with
  Rust's 101, or someone else kills the program, unless ``clean_codes`` lists that code. Or a process fails
  after a logged panic, a thread dies, or ``clean_codes`` omits the program's code. The default codes are 0,
  that of the stop signal, and those with which the group's previous version stopped. If the stop signal of a
  pod or an upgraded image is unknown, they allow SIGTERM, SIGINT and SIGQUIT.
- *interrupted*: a ``kill`` fault or the end of the run came first.
- *forced*: the timeout passed, or a ``pause`` began. The run is inconclusive.
- *unknown*: the code is Go's 2 and no panic was found, or ``clean_codes`` is set and the code cannot be read.
  Or the code is unusual, and neither ``clean_codes`` nor a stop of the previous version shows what is normal.
- *clean*. A caveat quotes a recovered panic, or any process's unusual exit code.

Stops of the final heal are not judged. A ``kill`` that ends during a stop waits for the exit, and is
unverified if that leaves a target down for less than 2 s and less than half of ``for``. The time spent
stopping postpones recovery windows, ``roll.within``, ``after_recovery`` and the end of the run.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any

from runner.records.stops import StopOutcome

GRACEFUL = {"term": 15, "int": 2}
"""The signals that request a shutdown. Any other is meant to crash a node."""
_FATAL = (4, 5, 6, 7, 8, 11, 31)
"""SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV and SIGSYS."""
_KILLED = 137
_GO_PANIC, _RUST_PANIC = 2, 101


def _shell_code(code: int | None) -> int | None:
    """Return an exit code as a shell or a container runtime reports it: 128 + n for the signal n."""
    return 128 - code if code is not None and code < 0 else code


@dataclass
class Stop:
    """The time from a fault's signal, other than SIGKILL, until the node's programs have ended."""

    node: str
    began: float
    signal: str
    timeout_s: float
    clean_codes: Sequence[int] | None = None
    end: float = inf
    code: int | None = None
    forced: bool = False
    interrupted: bool = False
    others: Sequence[Sequence[Any]] = ()
    text: str | None = None
    """The panic in the node's log; None if the log was not read."""
    thread_died: bool = False
    is_planned: bool = False
    """Whether a planned halt explains any failure in it."""
    is_final: bool = False
    """Whether it followed the final heal, so that its version would be stopped at least once."""
    process_started: float = -inf
    signal_numbers: Sequence[int] = ()
    limit_s: float = 0.0
    """The longest that it can take, with the platform's hooks."""
    is_strict: bool = False
    success_codes: Sequence[int] = ()
    learns_codes: bool = False
    is_previous: bool = False
    """Whether the node has run only the previous version, whose exit codes are normal by definition."""
    previous_codes: Sequence[int] = ()
    """The codes with which that version has stopped cleanly in the node's group."""

    @classmethod
    def of(cls, event: Mapping[str, Any]) -> Stop:
        """Read a ``stopping`` event."""
        return cls(
            event["node"],
            float(event["t"]),
            event["signal"],
            event["timeout_s"],
            event.get("clean_codes"),
            signal_numbers=event.get("signal_numbers", [GRACEFUL.get(event["signal"], 0)]),
            limit_s=event.get("limit_s", event["timeout_s"]),
            is_strict=event.get("strict", False),
            success_codes=event.get("success_codes", ()),
            learns_codes=event.get("learns_codes", False),
        )

    def finish(self, event: Mapping[str, Any]) -> None:
        """Read a ``stopped`` event. The code may be known already, from the node's supervisor."""
        self.end, self.forced = float(event["t"]), event["forced"]
        self.code = self.code if event["code"] is None else event["code"]
        self.interrupted, self.others = event.get("interrupted", False), event.get("others", ())
        self.text, self.limit_s = event.get("text"), event.get("limit_s", self.limit_s)
        self.thread_died = event.get("thread_died", "panicked at" in (self.text or ""))

    @property
    def _usual_codes(self) -> tuple[int, ...]:
        return 0, *(128 + number for number in self.signal_numbers)

    @property
    def _default_codes(self) -> tuple[int | None, ...]:
        return *self._usual_codes, *self.success_codes, *map(_shell_code, self.previous_codes)

    @property
    def unexplained_code(self) -> int | None:
        """The exit code, as a shell reports it, if nothing shows whether that code is normal."""
        status = _shell_code(self.code)
        is_open = self.learns_codes and not (self.is_previous or self.previous_codes or self.clean_codes)
        return status if is_open and status not in self._default_codes else None

    @property
    def unusual_exit(self) -> tuple[str, int] | None:
        """A process whose exit code neither the signal nor ``clean_codes`` explains, as in ``failure``."""
        explained = (None, _KILLED, *self._usual_codes, *(self.clean_codes or self.success_codes))
        exits: Sequence[Sequence[Any]] = (("", self.code), *self.others)
        return next(((name, code) for name, code in exits if _shell_code(code) not in explained), None)

    @property
    def failure(self) -> tuple[str, int | None] | None:
        """The process that crashed, as its name ("" for the node's program) and its exit code."""
        for program, code in (("", self.code), *self.others):
            status = _shell_code(code)
            # The kernel kills the rest of a container when its first process exits.
            was_killed = status in (None, _KILLED) and (self.forced or program)
            if was_killed or status in self._usual_codes:
                continue
            is_fatal = status in (_KILLED, _RUST_PANIC) or (status or 0) - 128 in _FATAL
            if self.text or (is_fatal and status not in (self.clean_codes or ())):
                return program, code
        if self.thread_died:  # only the main thread sets the exit code
            return "", self.code
        knows_codes = (
            self.is_strict and (self.previous_codes or not self.learns_codes) and not self.is_previous
        )
        clean_codes = self.clean_codes or (self._default_codes if knows_codes else None)
        is_listed = clean_codes is None or _shell_code(self.code) in (None, *clean_codes)
        return None if is_listed or self.forced else ("", self.code)

    @property
    def outcome(self) -> StopOutcome:
        """How the stop ended."""
        if self.end < inf and self.failure and not self.is_planned:
            return "crashed"
        if self.end == inf or self.interrupted:
            return "interrupted"
        if self.forced:
            return "forced"
        if self.failure:  # the planned exit came first
            return "interrupted"
        if self.clean_codes is not None:
            return "unknown" if self.code is None else "clean"
        if self.unexplained_code is not None:
            return "unknown"
        is_normal = self.is_previous or self.code in (*self.success_codes, *self.previous_codes)
        if is_normal and self.text is not None:
            return "clean"
        return "unknown" if self.code == _GO_PANIC else "clean"  # the panic may be in another file

    def forced_text(self, zero: float) -> str:
        """Describe a forced stop. ``zero`` is the start of the timeline."""
        return (
            f"{self.node} was still running {self.end - self.began:.1f} s after its stop began, "
            f"and got SIGKILL at {self.end - zero:.1f} s"
        )
