"""Crashes that only the container runtime sees.

An agent finds processes by polling. A container that fails at start-up and is restarted by its policy can
come and go between two polls, so the runtime's record of exits is compared with the agent's.
"""

from __future__ import annotations

import threading
import time
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Any, Literal, NamedTuple

from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError, OnEvent

SIGNALLED = (137, 143)
"""The exit codes for SIGKILL and SIGTERM, which faults send."""
_FLUSH_WITHIN_S = 10.0


class ContainerExit(NamedTuple):
    """An exit in a runtime's record. ``code`` is None if the record no longer has it."""

    code: int | None
    is_requested: bool = False
    """Whether the runtime was asked to stop the container."""
    is_oom: bool = False
    """Whether the kernel killed it for lack of memory."""


OnExit = Callable[[str, ContainerExit], None]
_Report = Literal["crash", "fault", "repeat"]
"""An agent's explanation of an exit. A ``repeat`` stops an instance that a policy started during a fault."""


class ExitAudit:
    """Passes the agents' events on, and adds ``crashed`` for the exits that no agent reported."""

    def __init__(self, on_event: OnEvent, link: Callable[[], Fleet]) -> None:
        self._on_event, self._link = on_event, link
        self._lock = threading.Lock()
        self._unmatched: defaultdict[str, deque[_Report]] = defaultdict(deque)
        """Node → the exits that its agent has reported, but the runtime has not."""
        self._running_since: dict[str, float] = {}
        self._exited_at: dict[str, float] = {}
        """Node → the time of its last exit, if no fault requested it."""
        self._pids: dict[str, set[int]] = {}
        self._found_again: dict[str, dict[str, Any]] = {}
        """Node → the time and PID of its first new process after that exit; its sidecars run on."""
        self._probe_killed: set[str] = set()
        """The nodes that a probe has stopped, and that do not run again yet."""
        self._stopped: set[str] = set()
        """The nodes that a fault has stopped, and that have not been started since."""
        self._fault_codes: dict[str, int | None] = {}
        """Node → its exit code in response to the last fault's signal."""
        self._kept_down: set[str] = set()
        """The nodes whose new instances the agent kills, because a fault or a replacement keeps them down."""
        self._early_exits: Counter[str] = Counter()
        """Node → the signalled exits that the runtime reported while the node's agent was unreachable."""
        self._failed_stops: set[str] = set()
        self._stopping: set[str] = set()
        """The nodes whose graceful stop the runtime has yet to record."""

    def forward(self, event: Mapping[str, Any]) -> None:
        """Record an agent's event and pass it on. This runs in a link's thread."""
        with self._lock:
            self._record(event, event.get("node", ""))
        self._on_event(event)

    def _emit_probe_restart(self, node: str) -> None:
        """Emit ``started`` once a probe's kill and the next process are known: the agent did not await it."""
        if node in self._probe_killed and (place := self._found_again.get(node)):
            self._probe_killed.remove(node)
            self._on_event({"event": "started", "node": node, **place, "why": "supervisor"})

    def _record(self, event: Mapping[str, Any], node: str) -> None:
        """Update a node's state from its agent's event. The caller holds the lock."""
        kind = event["event"]
        if kind == "exited" and event["pid"] is not None:
            self._record_exit(node, is_expected=bool(event.get("expected")))
            self._exited_at.pop(node, None)
            self._found_again.pop(node, None)
            if not event.get("expected"):
                self._exited_at[node] = event["at"]
        # During a replacement, the agent kills a node's new instances until it is due to run (``awaited``).
        elif kind == "replace":
            self._kept_down.add(node)
        elif kind in ("awaited", "started"):
            self._kept_down.discard(node)
        elif kind == "place":
            if new_pids := set(event["pids"]) - self._pids.get(node, set()):
                self._found_again.setdefault(node, {"at": event["at"], "pid": min(new_pids)})
                self._emit_probe_restart(node)
            self._pids[node] = set(event["pids"])
        elif kind == "stopping":
            self._stopping.add(node)
        elif kind == "problem" and event.get("command") == "stop":
            self._failed_stops.add(node)
        if kind == "started" and event["pid"] is not None:
            self._running_since[node] = event["at"]
            self._probe_killed.discard(node)
            self._stopped.discard(node)

    def _record_exit(self, node: str, *, is_expected: bool) -> None:
        """Queue an exit that the agent reported, unless the runtime has already reported it."""
        self._running_since.pop(node, None)
        report: _Report = "crash"
        # An expected exit is a fault's doing. A ``repeat`` is the kill of an instance that the restart policy
        # started during the same fault.
        if is_expected:
            report = "repeat" if node in self._stopped else "fault"
            self._stopped.add(node)
            self._kept_down.add(node)
        if self._early_exits[node]:  # the runtime reported it while the agent was unreachable
            self._early_exits[node] -= 1
        else:
            self._unmatched[node].append(report)

    def forget(self, node: str) -> None:
        """Stop expecting the exits of a node's previous container, whose record is gone."""
        with self._lock:
            self._unmatched.pop(node, None)
            self._stopping.discard(node)
            self._early_exits.pop(node, None)

    def report_deployment_exits(self, nodes: Iterable[str]) -> None:
        """Report the nodes of a new deployment that exited before the agents attached."""
        for node in nodes:
            self._emit_crash(node, code=None, certain=False, in_deployment=True)

    def last_unexpected_exit(self, node: str) -> float | None:
        """Return the time of a node's last exit, unless a fault or a probe is known to have caused it."""
        return self._exited_at.get(node)

    def report_probe_kill(self, node: str, at: float | None, **fields: Any) -> None:
        """Report that a probe explains the last exit that the agent saw. ``at`` defaults to that exit."""
        with self._lock:  # so that ``awaited`` precedes the ``started`` that ends the wait
            exited_at = self._exited_at.pop(node, None)
            if exited_at is not None:
                killed_at = min(at or exited_at, exited_at)
                self._on_event({"event": "probe_kill", "at": killed_at, "node": node, **fields})
                if node not in self._running_since:
                    self._on_event({"event": "awaited", "at": time.monotonic(), "node": node, "why": "probe"})
                    self._probe_killed.add(node)
                    self._emit_probe_restart(node)

    def check(self, node: str, ended: ContainerExit) -> None:
        """Compare the runtime's record of an exit with the agent's; emit ``crashed`` if it is unexplained.

        This may block, so do not call it in a link's thread.

        The agent's report is ``crash``, ``fault`` (a fault stopped the node), ``repeat`` (the agent killed a
        restarted instance during that fault), or None if the agent saw no exit.
        """
        report = self._pop_agent_report(node)
        is_reachable = True
        if report is None:  # it may still be on its way
            is_reachable = self._flush(node)
            report = self._pop_agent_report(node)
        if report == "fault":
            self._fault_codes[node] = ended.code  # remember how this program exits on a fault's signal
            if node in self._stopping and ended.code is not None:  # an old kernel hides it from the agent
                self._on_event(
                    {"event": "stop_code", "at": time.monotonic(), "node": node, "code": ended.code}
                )
            self._stopping.discard(node)
        elif report == "crash":
            # The agent has already reported the crash, but without an exit code. If the node's stop command
            # has failed, the judge would ascribe the exit to that command, so report an abnormal exit again.
            is_abnormal = ended.is_oom or ended.code not in (None, 0, *SIGNALLED)
            if node in self._failed_stops and is_abnormal:
                self._emit_crash(node, ended.code, certain=True)
        else:
            self._check_unexplained_exit(node, ended, is_repeat=report == "repeat", is_reachable=is_reachable)

    def _check_unexplained_exit(
        self, node: str, ended: ContainerExit, *, is_repeat: bool, is_reachable: bool
    ) -> None:
        """Decide whether an exit that the container runtime recorded may be a crash; if so, emit ``crashed``.

        The agent either missed this exit, or took it for its own kill of an instance that restarted during a
        fault (``is_repeat``). ``is_reachable`` is whether the agent responds.

        An out-of-memory kill is always a crash. Any other exit is judged by its code, and by whether the node
        was stopped on purpose. The event's ``certain`` is false if a fault could also explain the exit.
        """
        was_stopped_on_purpose = is_repeat or ended.is_requested
        if ended.is_oom:
            self._emit_crash(node, ended.code, certain=True)
        elif ended.code in SIGNALLED:  # SIGKILL or SIGTERM, which faults send
            if not is_repeat and not is_reachable:
                with self._lock:
                    self._early_exits[node] += 1  # the agent may still report this exit once it reconnects
            elif not was_stopped_on_purpose and node not in self._kept_down:
                # No known stop explains the signal, but this may still be a late record of a fault's kill.
                self._emit_crash(node, ended.code, certain=False)
        elif not was_stopped_on_purpose:
            # The program exited unexpectedly. Two doubts remain: code 0 may mean that the kubelet stopped it,
            # and an unreachable agent may have yet to report that a fault signalled it.
            self._emit_crash(node, ended.code, certain=is_reachable and bool(ended.code))
        elif ended.code and ended.code != self._fault_codes.get(node):
            # This is not the code with which the program exited on a fault's signal, so it may have failed
            # just before it was stopped.
            self._emit_crash(node, ended.code, certain=False)

    def _emit_crash(self, node: str, code: int | None, **fields: bool) -> None:
        """Emit a ``crashed`` event for a node."""
        # The runtime reports late, but the exit precedes the start of the process that runs now.
        at = self._running_since.get(node, time.monotonic())
        self._on_event(
            {"event": "crashed", "at": at, "node": node, "pid": None, "code": code, "program": "", **fields}
        )

    def _pop_agent_report(self, node: str) -> _Report | None:
        """Pop the agent's oldest unmatched report of an exit of this node, if there is one."""
        with self._lock:
            return self._unmatched[node].popleft() if self._unmatched[node] else None

    def _flush(self, node: str) -> bool:
        """Wait for the events that the node's agent has yet to send; return whether it is reachable."""
        link = self._link()
        with suppress(LinkError):
            # Any reply follows the agent's earlier events; this one lists the nodes that it watches. Ask
            # twice: the agent may answer the first request before it handles an exit of the same moment.
            replies = [link.request("watched", within_s=_FLUSH_WITHIN_S) for _ in range(2)]
            return all(node in reply["nodes"] for reply in replies)
        return False
