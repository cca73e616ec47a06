"""Starts that fail between two polls, when a supervisor restarts an attached node after a fault.

A systemd unit or a named container has a restart counter, which is compared with the exits that the agent
saw. For any other supervisor, the kernel's process events show which of its children failed.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial

from faults.agent.discovery.location import NodeLocation
from faults.agent.discovery.lookup import command_line
from faults.agent.discovery.supervisor_state import SupervisorState
from faults.agent.event_loop import Loop
from faults.agent.kernel.process_events import EXEC, FORK, ProcessEvent, ProcessEvents
from faults.agent.node_state import DOWN, Emit, Node
from faults.agent.processes.crash_rules import UTILITIES
from faults.agent.processes.restart_commands import is_stopping, read_state

_POLL_S = 0.05
_EVENTS_PER_TURN, _EVENTS_AT_END = 200, 100_000
_INIT = 1
_SIGNALLED = {code for n in (signal.SIGKILL, signal.SIGTERM) for code in (-n, 128 + n)}
_HELPERS = (UTILITIES | {"pgrep", "pidof", "pkill", "rm", "test"}) - {
    *("sh", "ash", "bash", "dash", "ksh", "zsh", "busybox", "su", "sudo", "timeout", "flock")
}
"""Programs whose failure is routine in a supervising script, and that do not start other programs."""
_UNOBSERVED = (
    "{} was restarted by a supervisor whose failed starts cannot be observed: find the node by 'unit' or by "
    "its container's name, or run the agent in the host's namespaces"
)


@dataclass
class _Child:
    """A process that one of the node's ancestors forked."""

    parent: int
    commands: list[str] = field(default_factory=list)
    code: int | None = None


@dataclass
class _Restart:
    """The time from a fault's signal until the node runs again."""

    node: Node
    lineage: list[int]
    """The stopped main process and its ancestors."""
    command: str
    overflows: int
    children: dict[int, _Child] = field(default_factory=dict)
    was_down: bool = False


class StartAudit:
    """Emits ``crashed`` for starts of an attached node that failed before any poll saw them."""

    def __init__(self, loop: Loop, emit: Emit, nodes: Mapping[str, Node]) -> None:
        self._loop, self._emit, self._nodes = loop, emit, nodes
        self._restarts: dict[str, _Restart] = {}
        self._events: ProcessEvents | None = None
        self._explained: set[int] = set()
        """Processes whose exit the agent has caused or reported."""

    def attached(self, node: Node) -> None:
        """Begin to read a newly attached node's restart counter from its supervisor, if it has one.

        The value becomes the baseline against which later restarts are counted.
        """
        location = node.location
        # ``spec.state`` is the host command that prints the supervisor's view of the node.
        if not isinstance(location, NodeLocation) or not node.spec.state:
            return
        is_named_container = location.named
        is_systemd_unit = location.what.way == "unit"
        if is_named_container or is_systemd_unit:  # only these have a counter
            read_state(self._loop, node, partial(_rebase_restart_counter, node, node.pid))

    def stopping(self, node: Node) -> None:
        """Begin to watch for failed starts of a node that a fault is about to stop.

        Call this before the node's processes are signalled, while their ancestors can still be read. Do
        nothing if the node is not part of an existing network, if the runner checks its exits, or if it is
        already watched.
        """
        is_attached = node.location.is_discovered
        # ``spec.state`` is the host command that prints the supervisor's view of the node.
        # The runner itself checks the exits of externally supervised nodes, and of containers found by ID.
        is_audited_by_runner = node.spec.supervised or (node.spec.state and _is_container_id(node))
        if not is_attached or is_audited_by_runner or node.name in self._restarts:
            return
        # Without a supervisor's restart counter, failed starts are found through kernel process events.
        has_restart_counter = node.restart_offset is not None
        if not has_restart_counter and self._events is None:
            self._subscribe()
        # Remember how often the event queue has overflowed, to tell later whether events were lost.
        overflows = self._events.overflows if self._events else 0
        restart = _Restart(
            node, lineage=_lineage(node.pid), command=command_line(node.pid or 0), overflows=overflows
        )
        self._restarts[node.name] = restart
        self._poll(restart)

    def explain(self, *pids: int) -> None:
        """Record processes that the agent signalled, or whose exit it has reported."""
        if self._restarts:
            self._explained.update(pids)

    def _poll(self, restart: _Restart) -> None:
        """Check whether a stopped node runs again, and repeat the check on a timer until it does.

        Then look for starts that failed in the meantime, and stop watching the node. If the node is detached
        first, only stop watching.
        """
        node = restart.node
        restart.was_down |= node.desired.status == DOWN
        is_attached = node.start_requested and self._nodes.get(node.name) is node
        old_pid = restart.lineage[0] if restart.lineage else None
        has_new_process = node.pid is not None and node.pid != old_pid
        is_running_again = has_new_process and not node.must_stop and not is_stopping(node)
        if is_attached and not is_running_again:
            self._loop.after(_POLL_S, partial(self._poll, restart))
            return
        has_restart_counter = node.restart_offset is not None
        if is_attached and has_restart_counter:
            read_state(self._loop, node, partial(self._compare_counter, restart, node.pid))
        elif is_attached:  # use the kernel's process events instead
            self._read_events(_EVENTS_AT_END)
            self._check_children(restart)
        del self._restarts[node.name]
        if not self._restarts:
            self._unsubscribe()

    def _report_crash(self, node: Node, code: int | None, *, certain: bool) -> None:
        self._emit("crashed", node=node.name, pid=None, code=code, program="", certain=certain)

    # --- restart counters

    def _compare_counter(self, restart: _Restart, pid: int | None, state: SupervisorState) -> None:
        """Report a crash if the supervisor counted more restarts than the agent saw exits.

        Each extra restart means that a start failed unseen. If the counter is unreadable or was reset, that
        cannot be ruled out, so an uncertain crash is reported. ``pid`` was the node's main process when
        ``state`` was queried.
        """
        node = restart.node
        is_counter_lost, node.is_counter_lost = node.is_counter_lost, False
        # ``restart_offset`` is the supervisor's counter minus the agent's exit count, when last aligned.
        if is_counter_lost or state.restarts is None or node.restart_offset is None:
            self._report_crash(node, None, certain=False)
        elif state.restarts > node.restart_offset + node.exit_count:
            # Without a restart command (``back``), the supervisor also restarts a node that must stay down,
            # and the agent may have killed those instances without seeing their exits.
            may_be_own_kills = restart.was_down and not node.spec.back
            self._report_crash(node, None, certain=not may_be_own_kills)
        _rebase_restart_counter(node, pid, state)

    # --- process events

    def _subscribe(self) -> None:
        """Subscribe to the kernel's process events, if that is possible here."""
        with contextlib.suppress(OSError):
            self._events = ProcessEvents()
            self._loop.when_readable(
                self._events.socket.fileno(), partial(self._read_events, _EVENTS_PER_TURN)
            )

    def _unsubscribe(self) -> None:
        """Stop receiving the kernel's process events, and forget which exits were already explained."""
        events, self._events = self._events, None
        self._explained.clear()
        if events:
            self._loop.forget(events.socket.fileno())
            with contextlib.suppress(OSError):
                events.close()

    def _read_events(self, limit: int) -> None:
        """Read up to ``limit`` kernel process events, and record them for each watched restart."""
        if self._events is None:
            return
        for event in self._events.read(limit):
            for restart in self._restarts.values():
                self._record(restart, event)

    def _record(self, restart: _Restart, event: ProcessEvent) -> None:
        """Use one kernel process event to track the processes that may be attempts to start a node.

        The node's supervisor is an ancestor of its stopped process. So each fork by such an ancestor adds a
        candidate to ``restart.children``. An exec records the candidate's command line. An exit removes the
        candidate, unless it may have been a failed start.
        """
        child = restart.children.get(event.pid)
        if event.kind == FORK:
            old_ancestors = restart.lineage[1:]  # of the main process that was stopped
            parent_pid = event.value
            if parent_pid in old_ancestors and parent_pid != os.getpid():
                restart.children[event.pid] = _Child(parent_pid)
        elif child and event.kind == EXEC:
            if command := command_line(event.pid):
                child.commands.append(command)
        elif child:  # the child has exited
            exit_code = event.value
            child.code = exit_code
            # A failed start exited with an error or ran the node's command, and was not killed by a fault.
            by_fault = exit_code in _SIGNALLED and any(node.must_stop for node in self._nodes.values())
            may_be_failed_start = exit_code != 0 or restart.command in child.commands
            if by_fault or not may_be_failed_start:
                del restart.children[event.pid]

    def _check_children(self, restart: _Restart) -> None:
        """Report a crash if a start of the node failed during its restart, judging by process events.

        The candidates are the processes that were forked and exited during the restart. The crash is certain
        if the supervisor's child ran a start command and exited with an error. A start command is the node's
        own, or that of the launcher: the supervisor's child that finally started the node.

        The crash is reported as uncertain if a candidate only might have been a start, or if a start may have
        gone unobserved.
        """
        node = restart.node
        new_lineage = _lineage(node.pid)  # the new main process and its ancestors
        is_supervised = not _was_restarted_by_agent(node, new_lineage)
        supervisor, launcher = _supervisor_and_launcher(restart, new_lineage)
        start_commands = {restart.command, *(launcher.commands if launcher else ())}
        suspect_codes: list[int | None] = []
        for child in self._unexplained_exits(restart):
            if is_supervised and child.parent != supervisor:
                continue
            # Certainty needs a supervisor, because the command may otherwise be another node's. It also needs
            # a nonzero code, because the launcher of a daemon exits with 0 after a successful start.
            if is_supervised and child.code and start_commands.intersection(child.commands):
                self._report_crash(node, child.code, certain=True)
                return
            if restart.command in child.commands or (is_supervised and _may_be_node(child)):
                suspect_codes.append(child.code)
        # If the successful start went unseen or events were lost, a failed start may have been missed too.
        may_have_missed_start = launcher is None or not self._saw_all_events(restart)
        knows_old_and_new_process = bool(new_lineage and restart.lineage)
        if is_supervised and knows_old_and_new_process and may_have_missed_start:
            self._emit("problem", text=_UNOBSERVED.format(node.name), node=node.name)
            suspect_codes.append(None)  # an unknown exit code
        if suspect_codes:
            self._report_crash(node, suspect_codes[0], certain=False)

    def _unexplained_exits(self, restart: _Restart) -> list[_Child]:
        """Return the children that exited during a restart, unless the agent caused or reported that."""
        return [
            child
            for pid, child in restart.children.items()
            if child.code is not None and pid not in self._explained
        ]

    def _saw_all_events(self, restart: _Restart) -> bool:
        """Return whether kernel process events are received, and none was lost since the restart began."""
        return self._events is not None and self._events.overflows == restart.overflows


def _lineage(pid: int | None) -> list[int]:
    """Return the PIDs of a process and its ancestors, nearest first; empty if the process is gone."""
    lineage: list[int] = []
    with contextlib.suppress(OSError, IndexError):
        while pid and pid not in lineage:
            with open(f"/proc/{pid}/stat", "rb") as file:
                # The parent is the second field after the parenthesized command name.
                parent = int(file.read().rpartition(b")")[2].split()[1])
            lineage.append(pid)
            pid = parent
    return lineage


def _was_restarted_by_agent(node: Node, new_lineage: list[int]) -> bool:
    """Return whether the agent, rather than a supervisor, started a node's new main process.

    ``new_lineage`` has the PIDs of that process and its ancestors.
    """
    has_restart_command = bool(node.spec.back)
    # ``released_at`` is when the agent gave up the old processes, and ``started_at`` its latest own start.
    return has_restart_command or os.getpid() in new_lineage or node.started_at > node.released_at


def _supervisor_and_launcher(restart: _Restart, new_lineage: list[int]) -> tuple[int | None, _Child | None]:
    """Return the PID of the supervisor that restarted a node, and the launcher; each is None if unknown.

    ``new_lineage`` has the PIDs of the new main process and its ancestors, nearest first. The supervisor is
    the nearest common ancestor of the old and the new main process. The launcher is the supervisor's child
    from which the new main process descends.
    """
    supervisor = next((pid for pid in new_lineage[1:] if pid in restart.lineage), None)
    if not supervisor:
        return supervisor, None
    launcher_pid = new_lineage[new_lineage.index(supervisor) - 1]
    return supervisor, restart.children.get(launcher_pid)


def _may_be_node(child: _Child) -> bool:
    """Return whether a supervisor's failed child may have been an attempt to start the node.

    The child did not run the node's own command line, but it may have been a wrapper script. Routine
    utilities, such as ``pgrep``, are ruled out.
    """
    if not child.commands:
        return True  # it exited before its command line could be read
    if child.parent == _INIT:  # init starts many unrelated programs
        return False
    program = os.path.basename(child.commands[-1].split()[0])
    return program not in _HELPERS


def _is_container_id(node: Node) -> bool:
    """Return whether the node is found by container ID or pod UID, rather than by a container's name."""
    return isinstance(node.location, NodeLocation) and node.location.contained and not node.location.named


def _rebase_restart_counter(node: Node, pid: int | None, state: SupervisorState) -> None:
    """Set the baseline from which the supervisor's further restarts of a node are counted.

    For example, if the supervisor counts 7 restarts and the agent has seen 2 exits, the offset is 5. If the
    difference grows later, the agent has missed an exit.

    ``pid`` was the node's main process when ``state`` was queried. If the node has restarted since, the
    counter may be out of date, so an existing offset is kept.
    """
    if state.restarts is not None and (node.restart_offset is None or node.pid == pid):
        node.restart_offset = state.restarts - node.exit_count
