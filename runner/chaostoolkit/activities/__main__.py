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
from functools import partial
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

_EMPTY_RESULT: dict[str, Any] = {"output": None, "why": "", "met": None}

Message = Mapping[str, Any]
ResultCallback = Callable[[dict[str, Any]], None]


@dataclass
class _Pending:
    """A request in progress. Writing to ``stop_fd`` cancels it."""

    on_result: ResultCallback
    stop_fd: int
    output: bytes = b""


class ActivityServer:
    """Reads requests from ``request_fd`` and responds on ``response_fd``; both are private to it."""

    def __init__(self, request_fd: int, response_fd: int, context: chaoslib_adapter.ActivityContext) -> None:
        self._request_fd, self._response_fd = request_fd, response_fd
        self._liveness_read_fd, self._liveness_write_fd = os.pipe()
        """A liveness pipe: every guard sees EOF on it when this process exits for any reason."""
        self._pending: dict[int, _Pending] = {}
        self._guards: set[int] = set()
        self._rollback_pids: set[int] = set()
        """PIDs started by rollbacks, which are left running."""
        self._fork_servers: dict[tuple[str, ...], ForkServer] = {}
        """The fork servers, keyed by their preloaded modules."""
        self._context = context
        self._queued: list[Message] | None = None
        """Requests queued while the configuration is loading."""

    def serve(self) -> None:
        """Serve requests until EOF, then kill all descendants except those kept by rollbacks."""
        partial_line = b""
        while True:
            ready = self._wait()
            for modules, fork_server in list(self._fork_servers.items()):
                if fork_server.response_fd in ready:
                    self._read_fork_server(modules, fork_server)
            for descriptor in ready & set(self._pending):
                self._read_response(descriptor)
            if self._request_fd in ready:
                data = os.read(self._request_fd, _CHUNK)
                if not data:
                    break
                *lines, partial_line = (partial_line + data).split(b"\n")
                for line in lines:
                    self._dispatch(json.loads(line))
        self._shut_down()

    def _shut_down(self) -> None:
        """End the guards and fork servers, and kill all descendants except those kept by rollbacks.

        A guard is the process that supervises one activity. A fork server is a copy of this server with
        preloaded modules.
        """
        # Closing this pipe makes every guard kill its activity.
        os.close(self._liveness_write_fd)
        for fork_server in self._fork_servers.values():
            os.close(fork_server.request_fd)
            # A fork server exits on EOF, but one that is still importing its modules would not see that.
            if not fork_server.ready:
                with suppress(ProcessLookupError):
                    os.kill(fork_server.pid, signal.SIGKILL)
        deadline = time.monotonic() + 2 * GONE_WITHIN_S
        rollback_pids = frozenset(self._rollback_pids)
        # Give the guards time to clean up.
        while True:
            _, has_children = reap()
            if not has_children or not descendants(os.getpid(), rollback_pids):
                break
            if time.monotonic() >= deadline:
                break
            time.sleep(0.005)
        kill_and_reap(GONE_WITHIN_S, rollback_pids)

    def _wait(self) -> set[int]:
        """Poll the request pipe and the response pipes of tasks and fork servers; return the readable ones.

        An activity may have stopped the process that supervises it. So while tasks or fork servers exist,
        wait at most ``WAKE_S``, and then send SIGCONT to those processes.
        """
        poll = select.poll()
        for descriptor in (
            self._request_fd,
            *self._pending,
            *(server.response_fd for server in self._fork_servers.values()),
        ):
            poll.register(descriptor, select.POLLIN)
        timeout_ms = 1000 * WAKE_S if self._pending or self._fork_servers else None
        ready = {fd for fd, _ in poll.poll(timeout_ms)}
        for pid in self._supervisor_pids():
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
        return ready

    def _supervisor_pids(self) -> frozenset[int]:
        """Return the PIDs of guards and fork servers, which clean up their own descendants."""
        return frozenset(self._guards | {server.pid for server in self._fork_servers.values()})

    def _dispatch(self, message: Message) -> None:
        """Pass a request to its handler, or queue it while the configuration is loading."""
        if self._queued is not None:
            self._queued.append(message)
            return
        handlers = {"open": self._open, "check": self._check, "run": self._run, "end": self._end}
        handlers[message["do"]](message)

    def _end(self, message: Message) -> None:
        """Cancel all running activities, including those in fork servers."""
        for pending in self._pending.values():
            with suppress(OSError):  # already finished; its response is pending
                os.write(pending.stop_fd, b"\n")  # any byte cancels the task
        for fork_server in self._fork_servers.values():
            fork_server.ask(message)

    def _open(self, message: Message) -> None:
        """Load the configuration and secrets, then any values from probes. Other requests wait meanwhile."""
        try:
            chaoslib_adapter.prepare(message["folder"])
        except ActivityError as error:
            self._finish_open(message, {"why": str(error), "about": ALL})
            return
        self._queued = []  # from now on, ``_dispatch`` queues requests
        task = Task(CONFIGURATION, lambda: chaoslib_adapter.load(message), OPEN_WITHIN_S)
        self._start(task, partial(self._on_static_loaded, message))

    def _on_static_loaded(self, message: Message, result: dict[str, Any]) -> None:
        """Continue the ``open`` request ``message``: store the loaded configuration and secrets.

        If the configuration takes further values from probes, run those before responding.
        """
        if result["status"] != "succeeded":
            self._finish_open(message, result)
            return
        self._context = chaoslib_adapter.ActivityContext(
            title=message.get("title", ""),
            configuration=result["configuration"],
            secrets=result["secrets"],
            controls=tuple(message.get("controls") or ()),
            hide=Redactor(result["secrets"]).text,
        )
        if not chaoslib_adapter.has_probes(self._context.configuration):
            self._finish_open(message, result)
            return
        task = Task(
            name=CONFIGURATION,
            work=lambda: chaoslib_adapter.resolve_dynamic_configuration(self._context),
            within_s=OPEN_WITHIN_S,
            hide=self._context.hide,
        )
        self._start(task, partial(self._on_dynamic_loaded, message))

    def _on_dynamic_loaded(self, message: Message, result: dict[str, Any]) -> None:
        """Finish the ``open`` request ``message``, storing the configuration with the probes' values."""
        if result["status"] == "succeeded":
            self._context = replace(self._context, configuration=result["configuration"])
        self._finish_open(message, result)

    def _finish_open(self, message: Message, result: Mapping[str, Any]) -> None:
        """Respond to the ``open`` request ``message``, then run the requests that were queued meanwhile.

        If loading failed, ``result`` has the error (``why``) and its subject (``about``).
        """
        queued = self._queued or []
        self._queued = None
        self._respond(message, problem=result.get("why", ""), about=result.get("about", ""))
        for queued_message in queued:
            self._dispatch(queued_message)

    def _check(self, message: Message) -> None:
        """Validate an activity in a child process, and respond with the problem, if any.

        Validation imports the activity's modules. If it is a probe and those imports have no side effects,
        also start a fork server: a copy of this server that has the modules loaded, so that repeated calls
        start fast.
        """
        activity = message["activity"]

        def work() -> dict[str, Any]:
            side_effects = ImportSideEffects()
            chaoslib_adapter.check(activity)
            # "copy": whether a fork server may preload the probe's modules.
            return {"copy": not side_effects.anything()}

        def on_checked(result: dict[str, Any]) -> None:
            modules = tuple(chaoslib_adapter.modules(activity))
            if result.get("copy") and modules and activity.get("type") == "probe":
                self._start_fork_server(modules)
            self._respond(message, problem=result.get("why", ""))

        self._start(Task(str(activity.get("name")), work, CHECK_WITHIN_S, self._context.hide), on_checked)

    def _start_fork_server(self, modules: tuple[str, ...]) -> None:
        """Start a copy of this server that preloads ``modules``, unless one exists already."""
        if modules not in self._fork_servers:
            context = self._context
            self._fork_servers[modules] = start_fork_server(
                modules,
                lambda request_fd, response_fd: ActivityServer(request_fd, response_fd, context).serve(),
            )

    def _read_fork_server(self, modules: tuple[str, ...], fork_server: ForkServer) -> None:
        """Relay a fork server's responses. If it has exited, fail its outstanding requests."""
        responses = fork_server.read_responses()
        if responses is None:  # the fork server exited; later probes run without it
            del self._fork_servers[modules]
            reaped_pids, _ = reap()
            self._guards -= reaped_pids
            responses = [{"id": request_id, **_killed_result()} for request_id in fork_server.unanswered_ids]
        for response in responses:
            self._respond(response, **response)  # the response has the request's ID, so it stands in for it

    def _run(self, message: Message) -> None:
        """Run an activity: a probe in its fork server if that is ready, anything else under a new guard."""
        activity = message["activity"]
        fork_server = self._fork_servers.get(tuple(chaoslib_adapter.modules(activity)))
        if fork_server is not None and fork_server.ready and activity.get("type") == "probe":
            fork_server.ask(message)
            return

        def on_result(result: dict[str, Any]) -> None:
            self._rollback_pids.update(result.pop("kept", ()))  # the processes that a rollback left running
            self._respond(message, **{**_EMPTY_RESULT, **result})

        is_rollback = message.get("keep", False)
        task = Task(
            name=str(activity.get("name")),
            work=lambda: chaoslib_adapter.run(activity, self._context),
            within_s=message["within_s"],
            hide=self._context.hide,
            stay=activity.get("type") != "probe",  # background processes survive until the server exits
            keep=is_rollback,  # background processes survive indefinitely
            yields=not is_rollback,  # runs at a lower priority
        )
        self._start(task, on_result)

    def _start(self, task: Task, callback: ResultCallback) -> None:
        """Start a task under a guard process; ``callback`` will receive its result."""
        # The guard must close the server's own descriptors, including both pipes of each fork server.
        fork_server_fds = (
            fd for server in self._fork_servers.values() for fd in (server.request_fd, server.response_fd)
        )
        guarded = start(
            task,
            self._liveness_read_fd,
            (self._liveness_write_fd, self._request_fd, self._response_fd, *fork_server_fds),
        )
        self._guards.add(guarded.pid)
        # ``answer`` is the descriptor that delivers the result; writing to ``stop`` cancels the task.
        self._pending[guarded.answer] = _Pending(callback, guarded.stop)

    def _read_response(self, descriptor: int) -> None:
        """Read the next chunk of a task's result. At EOF, pass the result to its callback."""
        pending = self._pending[descriptor]
        data = os.read(descriptor, _CHUNK)
        pending.output += data
        if data:
            return
        os.close(descriptor)
        os.close(pending.stop_fd)
        del self._pending[descriptor]
        reaped_pids, _ = reap()
        self._guards -= reaped_pids
        if pending.output:
            pending.on_result(json.loads(pending.output))
            return
        # The guard died without a result, and its children were reparented to this process.
        kill_descendants(self._supervisor_pids() | self._rollback_pids)
        pending.on_result(_killed_result())

    def _respond(self, message: Message, **fields: Any) -> None:
        """Write the response to the request ``message`` as one JSON line, continuing after partial writes."""
        data = json.dumps({"id": message["id"], **fields}).encode() + b"\n"
        while data:
            data = data[os.write(self._response_fd, data) :]


def _killed_result() -> dict[str, Any]:
    """Return the failed result of an activity whose guard or fork server was killed."""
    now = time.monotonic()
    return {
        **_EMPTY_RESULT,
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
