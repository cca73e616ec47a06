"""Sends all requests for a node through a user-supplied client program with a line protocol.

The program reads ``send KEY NUMBER WORD`` or ``find KEY`` and writes one line per request, in any order:
``KEY ok``, ``KEY refused WHY`` or ``KEY unknown WHY``; ``KEY found``, ``KEY missing`` or ``KEY twice``. A
program that responds in request order may omit the key. If it exits, it is restarted and its outstanding
requests have an unknown outcome.

``KEY accepted`` says that the node has taken a write, and leaves the request open for another reply.
"""

from __future__ import annotations

import contextlib
import os
import re
import select
import subprocess
import sys
from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from time import monotonic
from typing import Any

from faults.agent.kernel import syscalls
from faults.agent.protocol.excerpt import excerpt
from faults.agent.protocol.reply import Refused
from faults.agent.queries.commands import ERRORS, describe_exit, spawn
from faults.agent.queries.model import NodeCommand, read_command
from faults.agent.worker.event_loop import MonitorLoop, MonitorTimer
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload.keys import Key
from faults.agent.workload.large_values import MAX_RESPONSE_BYTES
from faults.agent.workload.outcomes import (
    ACCEPTED_ONLY,
    DONE,
    MAX_REASON_CHARS,
    REFUSED,
    TWICE,
    UNKNOWN,
    UNSENT,
    Accepted,
    ClientFailure,
    Outcome,
    error_reason,
)
from faults.agent.workload.request_template import RandomWords

_NODE_ERROR = re.compile(rb"\s*(status 50[0-3]|error)")
"""How a program's explanation of an unknown outcome begins if the node responded with an error."""
_RESTART_INTERVAL_S = 1.0
"""Minimum interval between starts of a program."""
_MAX_OUTSTANDING = 100_000
_KEY_REQUIRED = ClientFailure("a program that replies 'accepted' must begin every reply with the key")
_SEND_REPLIES: Mapping[bytes, str] = {b"refused": REFUSED, b"unknown": UNKNOWN}
_FIND_REPLIES: Mapping[bytes, str] = {b"missing": REFUSED, b"twice": TWICE, b"unknown": UNKNOWN}


class ProgramTransport:
    """Transport that talks to one long-running client process."""

    max_line = ERRORS
    knows_accepted = True
    """Whether ``accepted`` is a reply to a write."""

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        words: RandomWords,
        described: Mapping[str, Any],
        done: Callable[[Key, float, Outcome], None],
        compare: Callable[[Key, bytes], Outcome] | None,
    ) -> None:
        """Schedule the start of the program in the settings ``described``.

        ``done`` receives each request with its end time and outcome. With ``compare``, which checks a value
        that was found, the program looks keys up. Without it, the program sends writes that carry random
        values from ``words``. With the setting ``python``, ``program`` has the arguments of this interpreter.
        """
        node = str(described["node"])
        argv = [sys.executable, *described["program"]] if described.get("python") else described["program"]
        command = read_command(node, {**described, "command": argv})
        env = {"PYTHONUNBUFFERED": "1", **command.env}  # or Python would buffer the responses
        self._command = NodeCommand(node, command.argv, env, command.cwd)
        self._loop, self._nodes, self._random_words, self._done = loop, nodes, words, done
        self._compare = compare
        """Checks the value after ``found``; None for a program that sends."""
        self._success_reply, self._other_replies = (
            (b"found", _FIND_REPLIES) if compare else (b"ok", _SEND_REPLIES)
        )
        self._child: subprocess.Popen[bytes] | None = None
        self._stdin_fd = self._pidfd = -1
        self._started_at = 0.0
        self._pipes: dict[int, bytearray] = {}
        """File descriptor → buffer: the incomplete line of stdout, and the tail of stderr."""
        self._outstanding: dict[bytes, Key | None] = {}
        """Outstanding requests by key, in the order sent; None marks a request that timed out."""
        self._accepted: set[Key] = set()
        """The outstanding writes that the node has accepted."""
        self._requires_keys = False
        """Whether the program has replied ``accepted``, so that the order of its replies identifies none."""
        self._deadlines: deque[tuple[float, bytes]] = deque()
        """The (deadline, wire key) of each request written to stdin. A wire key is the key as text."""
        self._unsent: deque[tuple[Key, bytes, bytes, float]] = deque()
        """Requests not yet written to stdin: (request key, wire key, line, deadline)."""
        self._rest_of_line = b""
        """The end of a request that was too long for the pipe."""
        if words.are_large:
            self.max_line = MAX_RESPONSE_BYTES
        self._failure = ClientFailure("the program was not ready")
        self._timer: MonitorTimer | None = loop.at(0.0, self._start)

    def _start(self) -> None:
        """Start the program and watch its pipes and its exit. If it cannot be started, retry later."""
        self._timer = None
        pipes = [os.pipe2(os.O_CLOEXEC) for _ in range(3)]
        (stdin, self._stdin_fd), (out_fd, stdout), (err_fd, stderr) = pipes
        try:
            self._child = spawn(self._nodes, self._command, stdin, stdout, stderr)
        except (OSError, Refused) as error:
            for fd in (self._stdin_fd, out_fd, err_fd):
                os.close(fd)
            reason = getattr(error, "strerror", None) or error
            self._failure = ClientFailure(f"{self._command.argv[0]} cannot be run: {reason}")
            self._schedule_restart()
            return
        finally:
            for fd in (stdin, stdout, stderr):
                os.close(fd)
        self._started_at = monotonic()
        self._pidfd = syscalls.pidfd_open(self._child.pid)
        self._loop.watch(self._pidfd, select.EPOLLIN, self._on_exit)
        self._pipes = {out_fd: bytearray(), err_fd: bytearray()}
        for fd in (self._stdin_fd, out_fd, err_fd):
            os.set_blocking(fd, False)
        self._loop.watch(out_fd, select.EPOLLIN, partial(self._on_readable, out_fd))
        self._loop.watch(err_fd, select.EPOLLIN, partial(self._on_readable, err_fd))
        self._loop.watch(self._stdin_fd, select.EPOLLOUT, self._write_requests)

    def _schedule_restart(self) -> None:
        self._timer = self._loop.at(monotonic() + _RESTART_INTERVAL_S, self._start)

    def ask(self, asked: Key, key: bytes, until: float) -> None:
        """Write a ``send`` or ``find`` line to the program, or queue it until stdin is writable.

        ``asked`` is the request's stream and number, ``key`` its key as text, and ``until`` its deadline.
        """
        # Only a lookup transport has a function that compares values. Any other sends writes.
        if self._compare is None:
            self.write(asked, key, self._random_words.of(*asked), until)
        else:
            self._submit(asked, key, b"find %b\n" % key, until)

    def write(self, asked: Key, key: bytes, word: bytes, until: float) -> None:
        """Send a write with this word."""
        self._submit(asked, key, b"send %b %d %b\n" % (key, asked[1], word), until)

    def _submit(self, request_key: Key, key: bytes, line: bytes, until: float) -> None:
        """Queue a request line, and write it at once if the program runs and no other line is queued."""
        self._unsent.append((request_key, key, line, until))
        if self._child is not None and len(self._unsent) == 1 and self._child.returncode is None:
            self._write_requests(events=0)

    def _write_requests(self, events: int) -> None:
        """Write queued request lines to the program's stdin until the pipe is full."""
        unsent = self._unsent
        if events & select.EPOLLERR and self._child is not None:  # the program closed its stdin
            self._loop.forget(self._stdin_fd)
            self._child.kill()
            return
        while unsent or self._rest_of_line:
            line = self._rest_of_line or unsent[0][2]
            try:
                written = os.write(self._stdin_fd, line)
            except BlockingIOError:
                self._loop.change(self._stdin_fd, select.EPOLLOUT)
                return
            except OSError:  # broken pipe: EPOLLERR follows
                return
            was_begun, self._rest_of_line = bool(self._rest_of_line), line[written:]
            if was_begun:
                continue
            request_key, wire_key, _, deadline = unsent.popleft()
            self._outstanding[wire_key] = request_key
            self._deadlines.append((deadline, wire_key))
        self._loop.change(self._stdin_fd, events=0)  # nothing is left, so stop waiting for writability

    def _on_readable(self, fd: int, _: int) -> None:
        self._read(fd)

    def _read(self, fd: int) -> bool:
        """Read from stdout or stderr; return whether more data may be available.

        Each complete line of stdout is handled as a response.
        """
        try:
            data = os.read(fd, 1 << 16)
        except BlockingIOError:
            return False
        if not data:
            self._loop.forget(fd)
            return False
        buffer = self._pipes[fd]
        buffer += data
        stdout_fd = next(iter(self._pipes))  # stdout was added first
        if fd != stdout_fd:  # stderr: keep only its last ``ERRORS`` bytes
            del buffer[:-ERRORS]
            return True
        *lines, incomplete_line = buffer.split(b"\n")
        buffer[:] = incomplete_line[-self.max_line :]  # an endless line must not fill the memory
        now = monotonic()
        for line in lines:
            self._handle_response(bytes(line), now)
        return True

    def _handle_response(self, line: bytes, now: float) -> None:
        """Match a line of output to its request, by key or else by order, and report the outcome."""
        parts = line.split(None, 1)
        if not parts:
            return
        wire_key, response = parts[0], parts[1] if len(parts) > 1 else b""
        has_key = wire_key in self._outstanding
        if not has_key:
            # A key ends in "n" and nine digits.
            if wire_key[-10:-9] == b"n" and wire_key[-9:].isdigit():
                return  # the request timed out long ago
            # The line has no key, so it is the response to the oldest request.
            wire_key, response = next(iter(self._outstanding), b""), line
        is_accepted = response.split()[:1] == [b"accepted"] and self.knows_accepted and not self._compare
        self._requires_keys |= is_accepted
        if is_accepted and has_key:
            if (request_key := self._outstanding[wire_key]) is not None:
                self._accepted.add(request_key)
            return
        if self._requires_keys and not has_key:
            self._reject_keyless(wire_key, response, now)
            return
        request_key = self._outstanding.pop(wire_key, None)
        if request_key is None:  # the request has timed out, or none is outstanding
            return
        self._settle(request_key, now, self._outcome(request_key, response))

    def _reject_keyless(self, oldest: bytes, reply: bytes, now: float) -> None:
        """Fail the oldest request after a reply without a key, which may belong to any open request."""
        is_reply = reply.split()[0] in (b"accepted", self._success_reply, *self._other_replies)
        if is_reply and (request_key := self._outstanding.pop(oldest, None)) is not None:
            self._settle(request_key, now, (UNKNOWN, _KEY_REQUIRED))

    def _settle(self, request_key: Key, now: float, outcome: Outcome) -> None:
        """Report the outcome of a request that the program has received."""
        if request_key in self._accepted:
            self._accepted.remove(request_key)
            if outcome is not DONE:
                kind, reason = outcome
                outcome = kind, Accepted(ACCEPTED_ONLY if reason == "timeout" else reason)
        self._done(request_key, now, outcome)

    def _outcome(self, key: Key, reply: bytes) -> Outcome:
        """Convert the program's reply to the request ``key`` into an outcome, (kind, reason).

        The first word of the reply is its status. After ``found``, the rest is the value that was read. After
        a failure, as in ``refused disk full``, the rest is the reason. An unrecognised status gives an
        unknown outcome, whose reason quotes the whole reply.
        """
        status, _, detail = reply.strip().partition(b" ")
        if status == self._success_reply:
            return self._compare(key, detail) if self._compare else DONE
        kind = self._other_replies.get(status)  # None for an unrecognised status
        raw_reason = detail if kind else b"it said: " + reply
        reason = excerpt(raw_reason.decode(errors="replace").strip(), MAX_REASON_CHARS)
        if not reason:
            reason = status.decode(errors="replace")
        if kind == UNKNOWN and _NODE_ERROR.match(detail):
            reason = error_reason(reason)  # marks it as the node's error response, unless it is a timeout
        return kind or UNKNOWN, reason

    def _on_exit(self, _: int) -> None:
        """Handle the program's exit: mark outstanding requests as unknown and restart it."""
        if self._child is None:
            return
        for fd in list(self._pipes):
            while self._read(fd):
                pass
        code = self._child.wait()
        _stdout_rest, stderr_tail = self._pipes.values()
        stderr = bytes(stderr_tail)
        self._release()
        self._failure = ClientFailure(f"the program has ended: {describe_exit(code, stderr)}")
        now = monotonic()
        pending, self._outstanding = self._outstanding, {}
        self._deadlines.clear()
        for request_key in pending.values():
            if request_key is not None:  # None marks a request that has already timed out
                self._settle(request_key, now, (UNKNOWN, self._failure))
        # Restart at once, unless the program exited soon after its start and may be in a crash loop.
        if now - self._started_at > _RESTART_INTERVAL_S:
            self._start()
        else:
            self._schedule_restart()

    def _release(self) -> None:
        """Forget the exited program, and close its pipes and pidfd."""
        self._child, self._rest_of_line = None, b""
        for fd in (self._stdin_fd, self._pidfd, *self._pipes):
            self._loop.forget(fd)
            os.close(fd)

    def look(self, now: float) -> None:
        """Fail requests whose deadline has passed."""
        # A request that was never written to the program definitely had no effect.
        while self._unsent:
            unsent_key, _, _, deadline = self._unsent[0]
            if deadline > now:
                break
            self._unsent.popleft()
            self._done(unsent_key, now, (UNSENT, self._failure))
        # A request that was written but got no response has an unknown outcome.
        while self._deadlines:
            deadline, wire_key = self._deadlines[0]
            if deadline > now:
                break
            self._deadlines.popleft()
            request_key = self._outstanding.get(wire_key)
            if request_key is not None:
                # Keep the entry, so that a late response without a key is not matched to a later request.
                self._outstanding[wire_key] = None
                self._settle(request_key, now, (UNKNOWN, "timeout"))
        # Bound the memory use by dropping the oldest entries that have timed out.
        while len(self._outstanding) > _MAX_OUTSTANDING and next(iter(self._outstanding.values())) is None:
            del self._outstanding[next(iter(self._outstanding))]

    def reset(self, why: str) -> None:
        """Kill the program, so that it restarts in the node's new network namespace."""
        if self._child is not None:
            with contextlib.suppress(ProcessLookupError):
                self._child.kill()

    def close(self) -> None:
        """Kill and reap the program."""
        if self._timer is not None:
            self._timer.cancel()
        if self._child is not None:
            self._child.kill()
            self._child.wait()
            self._release()
