"""The activity server's main loop: run each request under a guard and relay the response."""

from __future__ import annotations

import json
import os
import select
import signal
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from runner.chaostoolkit.activities import chaoslib_adapter
from runner.chaostoolkit.activities.fork_server import ForkServer, ImportSideEffects, start_fork_server
from runner.chaostoolkit.activities.process_guard import GONE_WITHIN_S, ActivityError, Task, start
from runner.chaostoolkit.activities.process_tree import (
    become_subreaper,
    descendants,
    kill_and_reap,
    kill_descendants,
    reap,
)
from runner.redaction import Redactor

CONFIGURATION = "configuration"
ALL = "*"
OPEN_WITHIN_S = 60.0
CHECK_WITHIN_S = 30.0
WAKE_S = 1.0
"""The interval for sending SIGCONT to guards and fork servers, in case an activity stopped them."""
_CHUNK = 1 << 16

_NOTHING: dict[str, Any] = {"output": None, "why": "", "met": None}

Message = Mapping[str, Any]
ResultCallback = Callable[[dict[str, Any]], None]


@dataclass
class _Pending:
    """A request in progress; ``then`` receives its result."""

    then: ResultCallback
    stop: int
    output: bytes = b""


class ActivityServer:
    """Reads requests from descriptor ``asks`` and responds on ``tells``; both are private to it."""

    def __init__(self, asks: int, response_fd: int, world: chaoslib_adapter.ActivityContext) -> None:
        self._request_fd, self._response_fd = asks, response_fd
        self._life, self._lives = os.pipe()
        """A liveness pipe: every guard sees EOF on it when this process exits for any reason."""
        self._pending: dict[int, _Pending] = {}
        self._guards: set[int] = set()
        self._rollback_pids: set[int] = set()
        """PIDs started by rollbacks, which are left running."""
        self._copies: dict[tuple[str, ...], ForkServer] = {}
        """The fork servers, keyed by their preloaded modules."""
        self._world = world
        self._queued: list[Message] | None = None
        """Requests queued while the configuration is loading."""

    def serve(self) -> None:
        """Serve requests until EOF, then kill all descendants except those kept by rollbacks."""
        rest = b""
        while True:
            ready = self._wait()
            for modules, one in list(self._copies.items()):
                if one.tells in ready:
                    self._read_fork_server(modules, one)
            for descriptor in ready & set(self._pending):
                self._read_response(descriptor)
            if self._request_fd in ready:
                data = os.read(self._request_fd, _CHUNK)
                if not data:
                    break
                *lines, rest = (rest + data).split(b"\n")
                for line in lines:
                    self._dispatch(json.loads(line))
        os.close(self._lives)
        for one in self._copies.values():
            os.close(one.asks)
            if not one.ready:
                with suppress(ProcessLookupError):
                    os.kill(one.pid, signal.SIGKILL)
        until = time.monotonic() + 2 * GONE_WITHIN_S
        kept = frozenset(self._rollback_pids)
        while reap()[1] and descendants(os.getpid(), kept) and time.monotonic() < until:
            time.sleep(0.005)
        kill_and_reap(GONE_WITHIN_S, kept)

    def _wait(self) -> set[int]:
        poll = select.poll()
        for descriptor in (self._request_fd, *self._pending, *(c.tells for c in self._copies.values())):
            poll.register(descriptor, select.POLLIN)
        ready = {fd for fd, _ in poll.poll(1000 * WAKE_S if self._pending or self._copies else None)}
        for pid in self._supervisor_pids():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
        return ready

    def _supervisor_pids(self) -> frozenset[int]:
        """Return the PIDs of guards and fork servers, which clean up their own descendants."""
        return frozenset(self._guards | {one.pid for one in self._copies.values()})

    def _dispatch(self, message: Message) -> None:
        if self._queued is not None:
            self._queued.append(message)
            return
        known = {"open": self._open, "check": self._check, "run": self._run, "end": self._end}
        known[message["do"]](message)

    def _end(self, message: Message) -> None:
        for pending in self._pending.values():
            with suppress(OSError):  # already finished; its response is pending
                os.write(pending.stop, b"\n")
        for one in self._copies.values():
            one.ask(message)

    def _open(self, message: Message) -> None:
        def on_result(answer: Mapping[str, Any]) -> None:
            queued, self._queued = self._queued or [], None
            self._respond(message, problem=answer.get("why", ""), about=answer.get("about", ""))
            for one in queued:
                self._dispatch(one)

        def loaded(answer: dict[str, Any]) -> None:
            if answer["status"] != "succeeded":
                on_result(answer)
                return
            self._world = chaoslib_adapter.ActivityContext(
                title=message.get("title", ""),
                configuration=answer["configuration"],
                secrets=answer["secrets"],
                controls=tuple(message.get("controls") or ()),
                hide=Redactor(answer["secrets"]).text,
            )
            if chaoslib_adapter.has_probes(self._world.configuration):
                ask = Task(
                    CONFIGURATION,
                    lambda: chaoslib_adapter.resolve_dynamic_configuration(self._world),
                    OPEN_WITHIN_S,
                    self._world.hide,
                )
                self._start(ask, on_loaded)
            else:
                on_result(answer)

        def on_loaded(answer: dict[str, Any]) -> None:
            if answer["status"] == "succeeded":
                self._world = replace(self._world, configuration=answer["configuration"])
            on_result(answer)

        try:
            chaoslib_adapter.prepare(message["folder"])
        except ActivityError as error:
            on_result({"why": str(error), "about": ALL})
        else:
            self._queued = []
            self._start(Task(CONFIGURATION, lambda: chaoslib_adapter.load(message), OPEN_WITHIN_S), loaded)

    def _check(self, message: Message) -> None:
        activity = message["activity"]

        def work() -> dict[str, Any]:
            left = ImportSideEffects()
            chaoslib_adapter.check(activity)
            return {"copy": not left.anything()}

        def checked(answer: dict[str, Any]) -> None:
            modules = tuple(chaoslib_adapter.modules(activity))
            if answer.get("copy") and modules and activity.get("type") == "probe":
                self._start_fork_server(modules)
            self._respond(message, problem=answer.get("why", ""))

        self._start(Task(str(activity.get("name")), work, CHECK_WITHIN_S, self._world.hide), checked)

    def _start_fork_server(self, modules: tuple[str, ...]) -> None:
        if modules not in self._copies:
            context = self._world
            self._copies[modules] = start_fork_server(
                modules,
                lambda request_fd, response_fd: ActivityServer(request_fd, response_fd, context).serve(),
            )

    def _read_fork_server(self, modules: tuple[str, ...], one: ForkServer) -> None:
        answers = one.read_responses()
        if answers is None:  # the fork server exited; later probes run without it
            del self._copies[modules]
            self._guards -= reap()[0]
            answers = [{"id": number, **_killed()} for number in one.owed]
        for answer in answers:
            self._respond(answer, **answer)

    def _run(self, message: Message) -> None:
        activity = message["activity"]
        one = self._copies.get(tuple(chaoslib_adapter.modules(activity)))
        if one is not None and one.ready and activity.get("type") == "probe":
            one.ask(message)
            return

        def on_result(answer: dict[str, Any]) -> None:
            self._rollback_pids.update(answer.pop("kept", ()))
            self._respond(message, **{**_NOTHING, **answer})

        task = Task(
            str(activity.get("name")),
            lambda: chaoslib_adapter.run(activity, self._world),
            message["within_s"],
            self._world.hide,
            stay=activity.get("type") != "probe",
            keep=message.get("keep", False),
            yields=not message.get("keep", False),
        )
        self._start(task, on_result)

    def _start(self, task: Task, callback: ResultCallback) -> None:
        copies = (d for one in self._copies.values() for d in (one.asks, one.tells))
        guarded = start(task, self._life, (self._lives, self._request_fd, self._response_fd, *copies))
        self._guards.add(guarded.pid)
        self._pending[guarded.answer] = _Pending(callback, guarded.stop)

    def _read_response(self, descriptor: int) -> None:
        """Read the next chunk of a response, and complete the request at EOF."""
        pending = self._pending[descriptor]
        data = os.read(descriptor, _CHUNK)
        pending.output += data
        if data:
            return
        os.close(descriptor)
        os.close(pending.stop)
        del self._pending[descriptor]
        self._guards -= reap()[0]
        if pending.output:
            pending.then(json.loads(pending.output))
            return
        kill_descendants(
            self._supervisor_pids() | self._rollback_pids
        )  # the dead guard's children were reparented here
        pending.then(_killed())

    def _respond(self, message: Message, **fields: Any) -> None:
        data = json.dumps({"id": message["id"], **fields}).encode() + b"\n"
        while data:
            data = data[os.write(self._response_fd, data) :]


def _killed() -> dict[str, Any]:
    now = time.monotonic()
    return {
        **_NOTHING,
        "status": "failed",
        "why": "its supervisor process was killed",
        "from": now,
        "to": now,
    }


def main() -> None:
    """Serve on private duplicates of stdin and stdout, so activities cannot corrupt the protocol."""
    request_fd, response_fd = os.dup(0), os.dup(1)
    null_fd = os.open(os.devnull, os.O_RDONLY)
    os.dup2(null_fd, 0)
    os.dup2(2, 1)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent handles Ctrl-C and decides when to stop
    become_subreaper()
    ActivityServer(request_fd, response_fd, chaoslib_adapter.ActivityContext()).serve()


if __name__ == "__main__":
    main()
