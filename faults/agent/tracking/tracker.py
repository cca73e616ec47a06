"""Tracking of discovered nodes whose processes, namespaces or addresses change externally.

Active faults must be reapplied within a second. Nodes are polled cheaply a few times per second, and a
``place`` event reports each change and how long the node ran without its faults (``leaked_s``).

That time runs from the start of the new process, or the last check before the change, until the faults apply
again. It is 0 if none was active. The event's ``netns`` is 0 while the node has no namespace.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from faults.agent.clock.reconciler import Clocks
from faults.agent.discovery.location import NodeLocation
from faults.agent.discovery.lookup import Description, command_line
from faults.agent.discovery.remote_nodes import peer
from faults.agent.event_loop import Loop, now
from faults.agent.kernel.members import Member, start_time
from faults.agent.node_state import DOWN, PAUSED, Emit, Node
from faults.agent.processes.reconciler import Nodes
from faults.agent.processes.replacement import kill_obsolete
from faults.agent.scheduling.timeline import Timeline
from faults.agent.tracking.attachment import AttachedNodes

_POLL_S, _POLL_WHILE_DOWN_S = 0.15, 0.03
_MAX_CPU_FRACTION = 0.05
"""Maximum fraction of a core spent on polling, except that the interval never exceeds 0.5 s."""
_MAX_POLL_S = 0.5
_CHANGE_MARGIN_S = 0.03
_SLOW_SUPERVISOR_S = 5.0
"""Restart delay assumed for a supervisor that took longer than the fault lasted."""


class _Change(NamedTuple):
    """A change of a node's location. ``moved``: its namespace or addresses changed, so link faults follow."""

    why: str
    moved: bool


class NodeTracker:
    """The poller for all discovered nodes."""

    def __init__(
        self,
        loop: Loop,
        emit: Emit,
        nodes: Nodes,
        ground: AttachedNodes,
        clocks: Clocks,
        timeline: Timeline,
    ) -> None:
        """Create an idle tracker; polling begins with the first ``register``.

        ``ground`` locates the attached nodes. ``clocks`` and ``timeline`` reapply their active faults.
        """
        self._loop = loop
        self._emit = emit
        self._nodes = nodes
        self._attached = ground
        self._clocks = clocks
        self._timeline = timeline
        self.moved: Callable[[], None] = _ignore_move
        """Callback for changes of node locations or addresses."""
        self._own_pid = os.getpid()
        self._checked_at: dict[str, float] = {}
        """Node → the time of its last poll."""
        self._reported_problems: dict[str, str] = {}
        """Node → its last reported tracking problem, which is not reported again."""
        self._is_polling = False

    def register(self, node: Node) -> None:
        """Start tracking a newly attached node: record its processes, and watch its main one."""
        if not self._is_polling:
            self._is_polling = True
            self._loop.after(_POLL_S, self._tick)
        members = self._nodes.members([node])[node.name]
        node.known = {member.pid: member.started for member in members}
        self._checked_at[node.name] = now()
        main_candidate = _location(node).main or _oldest(members)
        self._update_main(node, _main_process(node, members, main_candidate))
        self._nodes.audit.attached(node)  # read its supervisor's restart counter, as a baseline

    def rediscover(self, wanted: Mapping[str, Description | None]) -> None:
        """Change how nodes are found, such as after their containers were replaced, and look for them again.

        ``wanted`` maps each node to its new description: a discovery method and its argument. None means that
        the node has no replacement yet. A node that had a network namespace, and is not found again at once,
        is reported as gone.
        """
        had_namespace = []
        for name, description in wanted.items():
            node, location = self._nodes[name], _location(self._nodes[name])
            # Skip an unchanged description. While discovery is suspended, the node has none.
            current_description = None if location.is_discovery_suspended else location.what
            if description == current_description:
                continue
            # Restore and release the node's previous processes and namespace.
            self._clocks.leave(node)
            self._nodes.leave(node)
            if not location.has_no_namespace:
                had_namespace.append(node)
            location.reset(description)
            node.known = {}
            self._checked_at.pop(name, None)
            if node.restart_record:  # an open undo record for a kill must use the new description
                node.restart_record.follow()

        self.poll()
        absent = [node for node in had_namespace if node.location.has_no_namespace]
        if absent:
            self._timeline.follow_locations()
            self.moved()
        for node in absent:
            self._apply(node, new_members=[], reason="it is gone", moved=True, is_faulted=False)

    def leave(self, names: Sequence[str], done: Callable[[list[str]], None]) -> None:
        """Stop managing nodes that have moved to another host, and remove their faults on this host.

        They become peers, which are the nodes of other hosts. They keep their old addresses until new ones
        are reported. ``done`` receives any error messages.
        """
        nodes = [self._nodes[name] for name in names]
        for node in nodes:
            node.start_requested = False  # a stopped node is restarted on its new host
            if node.restart_record:
                node.restart_record.done()  # discard the undo record that would restart it on this host

        def make_peers(problems: list[str]) -> None:
            """Release the nodes' processes and namespaces, and list the nodes as remote instead."""
            for node in nodes:
                location = _location(node)
                self._nodes.leave(node)
                del self._nodes.all[node.name]
                self._nodes.peers[node.name] = peer(node.name, location.addresses, location.ports)
                location.leave()
            self._timeline.follow_peers()
            self.moved()
            done(problems)

        def on_faults_removed(problems: list[str]) -> None:
            """Make the nodes peers once the pending operations on processes have finished."""
            self._nodes.when_quiet(partial(make_peers, problems), nodes=nodes)

        self._timeline.exclude_nodes(names, on_faults_removed)

    def _tick(self) -> None:
        """Poll the nodes and schedule the next poll, backing off if polling uses too much CPU time."""
        started_at = now()
        next_change_at = self._timeline.next_at
        if next_change_at is not None and 0 < next_change_at - started_at < _CHANGE_MARGIN_S:
            # Polling must not delay a scheduled change.
            self._loop.at(next_change_at + _CHANGE_MARGIN_S, self._tick)
            return
        cpu_time_before = time.thread_time()  # CPU time, so that other load does not lengthen the interval
        self.poll()
        cpu_s = time.thread_time() - cpu_time_before
        interval_s = _POLL_WHILE_DOWN_S if self._any_down() else _POLL_S
        affordable_interval_s = cpu_s / _MAX_CPU_FRACTION
        self._loop.after(min(max(interval_s, affordable_interval_s), _MAX_POLL_S), self._tick)

    def _any_down(self) -> bool:
        """Return whether a discovered node is down or being replaced; its supervisor may restart it."""
        return any(
            node.location.is_discovered and (node.desired.status == DOWN or node.replacement)
            for node in self._nodes.all.values()
        )

    def poll(self) -> None:
        """Check every discovered node for a new location or new processes.

        Active faults are reapplied as needed. The callback ``moved`` runs if a location has changed, or the
        processes of a node in a shared namespace have.
        """
        nodes = [polled for polled in self._nodes.all.values() if polled.location.is_discovered]
        changes = {polled.name: change for polled in nodes if (change := self._check_location(polled))}
        if self._attached.update_sharing() or any(change.moved for change in changes.values()):
            self._timeline.follow_locations()
            self.moved()
        listed_at, members = now(), self._nodes.members(nodes)
        shared_members_before = self._shared_namespace_members(nodes)
        for node in nodes:
            self._check_processes(node, members[node.name], changes.get(node.name))
            self._checked_at[node.name] = listed_at
        if self._shared_namespace_members(nodes) != shared_members_before:
            self.moved()

    @staticmethod
    def _shared_namespace_members(nodes: Sequence[Node]) -> list[Mapping[int, int]]:
        """Return the known processes (pid → start time) of each node that shares its network namespace.

        The monitor process needs these pids to attribute connections to such nodes.
        """
        return [node.known for node in nodes if node.location.shared]

    # --- namespaces and addresses

    def _check_location(self, node: Node) -> _Change | None:
        """Look for a node again, and return how its location has changed, or None.

        A change is a different network namespace, different addresses, or a different main process. The first
        two count as a move. If the lookup fails, the result is None too.
        """
        location = _location(node)
        previous_main, previous_description = location.main, location.what
        if node.starting:
            return None  # the agent is starting it, and it may not be in its namespace yet
        try:
            # After a fault's stop, the runner decides which container is the node. But its report would
            # come too late to keep the node down.
            is_kept_down = node.desired.status == DOWN and node.down_reported
            is_ours = node.replacement or ((node.is_exit_expected or node.must_stop) and not is_kept_down)
            processes = self._attached.rediscover(location, None if is_ours else node.spec.container)
            if processes:
                # A new cgroup under the same container name means that the container was recreated.
                has_new_cgroup = processes.group != location.group
                if has_new_cgroup and location.named:
                    self._attached.renew(node)  # update the path of its log
                namespace_changed = location.update(processes)
            else:
                namespace_changed = self._release_namespace(node)
        except (FileNotFoundError, ProcessLookupError):
            return None  # its process exited during the poll
        except (ValueError, OSError) as problem:
            self._report_problem(node, str(problem))
            return None
        self._reported_problems.pop(node.name, None)
        addresses_changed = location.refresh_addresses()
        if namespace_changed:
            reason = (
                "it has left its network namespace"
                if location.has_no_namespace
                else "it is in another network namespace"
            )
            return _Change(reason, moved=True)
        if addresses_changed:
            return _Change("its addresses have changed", moved=True)
        if location.what != previous_description:
            return _Change("its container was restarted", moved=True)  # the monitor needs the new cgroup
        main = location.main
        if main is None:
            return None
        # The start time detects a reused pid.
        if previous_main is None or (previous_main.pid, previous_main.started) != (main.pid, main.started):
            return _Change("its process was replaced by another process", moved=False)
        return None

    def _release_namespace(self, node: Node) -> bool:
        """Release the network namespace of a node that was not found; return whether it was released.

        The agent holds the namespace open, which would keep it alive after the node has gone. It is released
        only if nothing else uses it.
        """
        location = _location(node)
        # Do nothing if it is already released, if the agent starts the node in it, or if it has processes.
        if location.has_no_namespace or node.forked or self._nodes.members([node])[node.name]:
            return False
        # The host's own namespace and a bind-mounted one exist with or without the agent.
        if self._attached.in_host_namespace(location) or location.is_bind_mounted():
            return False
        location.leave()
        return True

    def _report_problem(self, node: Node, text: str) -> None:
        """Emit a tracking problem, unless it repeats the node's previous one."""
        if self._reported_problems.get(node.name) != text:
            self._reported_problems[node.name] = text
            self._emit(
                "problem", text=f"the processes of {node.name} cannot be tracked: {text}", node=node.name
            )

    # --- processes

    def _check_processes(self, node: Node, members: list[Member], change: _Change | None) -> None:
        """Record a node's current processes, and reapply its faults if it has moved or has new processes.

        ``members`` are all its processes. ``change`` is the change of location that this poll found, if any.

        A new process may lack the node's faults if it is external, such as one that a supervisor started. A
        child of the agent, or of one of the node's known processes, is not external.
        """
        reason, moved = change or (None, False)
        new_members = [member for member in members if self._nodes.is_new(node, member)]
        known_parents = {*node.known, self._own_pid}
        external_members = [member for member in new_members if member.parent not in known_parents]
        # This kills only during a container's replacement, if a restart policy has revived the old container.
        kill_obsolete(node, (member.pid for member in new_members))
        had_no_processes = not node.known
        node.known = {member.pid: member.started for member in members}
        self._detect_supervisor(node, external_members, members)
        # After a change of location, discovery has just identified the main process.
        main_candidate = _location(node).main if reason else _oldest(members)
        self._update_main(node, _main_process(node, members, main_candidate))

        # Reapply the faults, except in the cases that need no action.
        if not reason and not external_members:
            return  # the location is unchanged, and no process was started externally
        if not reason and node.on_stop_exit:
            return  # the hook of a graceful stop has not escaped the fault
        if node.forked and node.pid is not None and not external_members and not moved:
            return  # the agent just started this process, with its faults already applied
        is_faulted = self._timeline.concerns(node.name, moved=moved) and bool(members)
        was_running = not had_no_processes and node.ended_at is None
        if reason is None and was_running and not is_faulted:
            return  # a new process of a running, unfaulted node needs neither faults nor an event
        self._apply(node, external_members, reason, moved=moved, is_faulted=is_faulted)

    def _update_main(self, node: Node, main: Member | None) -> None:
        """Watch the node's main process for its exit, and remember what is needed to restart it.

        That is the process's supervisor, its command line and, if there is an undo record for a restart, its
        identity. Nothing is remembered while the node must be down or is being terminated.
        """
        if main is None:
            return
        self._nodes.watch_main(node.name, main.pid)
        if node.must_stop:
            return
        # Any parent counts as a supervisor, except for none (0), init (1) and the agent itself.
        has_supervisor = main.parent not in (0, 1, self._own_pid)
        if has_supervisor and main.pid == node.pid:
            node.supervisor, node.command = main.parent, command_line(main.pid)
        if node.restart_record:
            node.restart_record.capture_identity(main)

    def _detect_supervisor(self, node: Node, new_members: list[Member], members: list[Member]) -> None:
        """Notice when a supervisor restarts a node that the agent would otherwise restart itself.

        The supervisor's restart delay is stored in ``node.supervisor_s``, so that the agent waits for the
        supervisor the next time. If both have restarted the node, the agent's instance is killed. ``members``
        are all of the node's processes, and ``new_members`` those that were just started externally.
        """
        is_started_by_agent = node.forked
        if not new_members or not is_started_by_agent:
            return
        started_at = min(map(start_time, new_members))
        if node.must_stop or node.ended_at is not None:
            # The supervisor came first, so its delay can be measured.
            node.supervisor_s = max(0.0, started_at - (node.ended_at or started_at))
            return
        # The supervisor may also run unrelated programs, so compare the command line too.
        has_second_instance = any(
            member.parent == node.supervisor and command_line(member.pid) == node.command
            for member in new_members
        )
        if has_second_instance:
            node.supervisor_s = _SLOW_SUPERVISOR_S  # it came after the agent, so assume a long delay
            self._kill_agent_instance(node, members)

    def _kill_agent_instance(self, node: Node, members: list[Member]) -> None:
        """Kill the instance of a node that the agent started, if it is among the processes ``members``.

        This is for a node that its supervisor has started too. Two instances would harm the node, and the
        supervisor would keep retrying if its own instance failed.
        """
        for member in members:
            if member.pid == node.pid and member.parent == self._own_pid:
                node.is_exit_expected = True
                node.released_at = now()  # so that the exit does not count as a crash
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(member.pid, signal.SIGKILL)

    def _apply(
        self, node: Node, new_members: list[Member], reason: str | None, *, moved: bool, is_faulted: bool
    ) -> None:
        """Apply a node's active faults to its new processes or namespace, then report its location.

        ``moved`` means that the node's namespace or addresses have changed. ``reason`` describes the change
        in the ``place`` event. ``is_faulted`` means that an active fault should affect the node. The event
        then also reports how long the node ran without that fault.
        """
        polled_at = self._checked_at.get(node.name)
        start_times = [start_time(member) for member in new_members]
        unfaulted_since = min(start_times, default=polled_at or now())
        # Neither a move nor a container's new program predates the last poll, even if the process does:
        # it may have been ``runc init`` for seconds.
        if polled_at and (moved or (reason is None and _location(node).contained)):
            unfaulted_since = max(polled_at, unfaulted_since)
        # Some of the steps below finish later, and the event must wait for all of them. ``pending`` counts
        # the unfinished steps. It starts at 1 for this method itself, which finishes on its last line.
        pending = 1

        def step_done(_: object = None) -> None:
            nonlocal pending
            pending -= 1
            if not pending:
                unfaulted_s = max(0.0, now() - unfaulted_since) if is_faulted else 0.0
                self._emit_location(node, reason or "a new process appeared", unfaulted_s)

        # Kill or pause the new processes, unless the node is already being signalled or started.
        is_busy = node.task is not None or node.starting
        if node.desired.status in (DOWN, PAUSED) and new_members and not is_busy:
            pending += 1
            self._nodes.reapply_status(node, unfaulted_since, step_done)
        # Apply any clock skew to the new processes.
        if self._clocks.holds(node.name) and new_members:
            pending += 1
            self._clocks.follow(node, step_done)
        # Apply the remaining faults, such as resource limits and traffic shaping.
        if moved or new_members:
            self._timeline.follow(node.name)
        step_done()

    def _emit_location(self, node: Node, reason: str, leaked_s: float) -> None:
        """Emit a ``place`` event with the node's current addresses, processes and namespace.

        ``leaked_s`` is how long the node ran without its active faults.
        """
        location = _location(node)
        pids = sorted(member.pid for member in self._nodes.members([node])[node.name])
        if pids:
            node.ended_at = None  # the node runs again, so forget the time of its last exit
        self._emit(
            "place",
            node=node.name,
            addresses=list(location.addresses),
            pids=pids,
            netns=location.inode,
            why=reason,
            leaked_s=round(leaked_s, 6),
            **_log_field(node),
        )


def describe(nodes: Nodes, chosen: list[Node]) -> Mapping[str, object]:
    """Return the nodes' locations and processes for the reply to ``attach``."""
    members = nodes.members(chosen)
    return {
        node.name: {
            "addresses": list(node.location.addresses),
            "pids": sorted(member.pid for member in members[node.name]),
            "netns": node.location.inode,
            **_log_field(node),
            "shared": node.location.shared,
            "since": min((round(start_time(member), 6) for member in members[node.name]), default=None),
        }
        for node in chosen
    }


def _log_field(node: Node) -> Mapping[str, object]:
    """Return the ``log`` field for a named container, whose log path comes from its engine."""
    return {"log": node.spec.log} if _location(node).named else {}


def _ignore_move() -> None:
    """Ignore a move; the default for ``NodeTracker.moved``."""


def _location(node: Node) -> NodeLocation:
    """Return a discovered node's location, with its narrower type."""
    assert isinstance(node.location, NodeLocation)
    return node.location


def _main_process(node: Node, members: list[Member], candidate: Member | None) -> Member | None:
    """Return the node's main process: ``candidate``, unless that is in another container of the pod."""
    location, container = _location(node), node.spec.container
    if candidate and location.is_sidecar(candidate.pid, container):
        return _oldest([member for member in members if not location.is_sidecar(member.pid, container)])
    return candidate


def _oldest(members: list[Member]) -> Member | None:
    return min(members, key=lambda member: (member.started, member.pid), default=None)
