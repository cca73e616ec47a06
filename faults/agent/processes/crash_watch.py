"""Watching the processes behind a node's main process, which may be only a wrapper script.

``Nodes`` reports the exit of the main process. This module emits ``crashed`` for the other processes.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from faults.agent.discovery.location import NodeLocation
from faults.agent.discovery.lookup import command_line
from faults.agent.event_loop import Loop, now
from faults.agent.kernel import syscalls
from faults.agent.kernel.members import ExcludedProcesses, read, start_time
from faults.agent.node_state import PAUSED, Emit, Node
from faults.agent.processes import process_info
from faults.agent.processes.crash_rules import CRASH, HELPER, UTILITIES, Exit, classify
from faults.agent.processes.new_processes import NewProcesses

_SCAN_S, _SLOWEST_SCAN_S = 0.1, 0.5
_CPU_SHARE = 0.03
_BUDGET_S = 0.005
_BEFORE_FAULT_S = 0.03
_SLOWEST_INSPECTION_S = 5.0
_TOGETHER_S = 1.0
"""Programs that start within this time of each other were started together."""
_START_UP_S = 5.0
"""How long a wrapper may run without its program before that is a coverage gap."""


@dataclass
class _Process:
    pid: int
    pidfd: int
    parent: int
    started_at: float
    main: bool
    executable: str = ""
    command: str = ""
    listens: bool = False
    paused_s: float = 0.0
    seen: float = field(default_factory=now)
    inspect_at: float = field(default_factory=now)

    @property
    def is_program(self) -> bool:
        """Whether the executable is known, and is not a shell or a utility that wrapper scripts use."""
        return bool(self.executable) and self.executable not in UTILITIES


@dataclass
class _Tree:
    """The processes of a node that has had more than one."""

    node: Node
    processes: dict[int, _Process] = field(default_factory=dict)
    commands: set[str] = field(default_factory=set)
    """Command lines that are known to be the node's program."""
    listens: bool = False
    program_seen: float = 0.0
    needs_program: bool = False
    last_failure: str | None = None

    def descends(self, process: _Process, ancestor: _Process) -> bool:
        """Return whether ``process`` is a descendant of ``ancestor``, among the tracked processes."""
        parent = process.parent
        for _ in self.processes:  # bounded, in case reused pids form a cycle
            if parent == ancestor.pid or parent not in self.processes:
                break
            parent = self.processes[parent].parent
        return parent == ancestor.pid

    def describe(self, ended: _Process, code: int | None) -> Exit:
        """Collect the facts from which ``classify`` decides whether the exit of ``ended`` was a crash.

        ``code`` is the exit code, if known. Most facts compare the process with the programs that still run.
        A program is any process other than a shell or a utility of a wrapper script.
        """
        running_programs = [other for other in self.processes.values() if other.is_program]
        # If a running program has the same command line, the process may have been only its forked worker.
        node_program_commands = self.commands
        was_node_program = ended.command in node_program_commands and all(
            other.command != ended.command for other in running_programs
        )
        no_much_older_program = all(
            ended.started_at - other.started_at < _TOGETHER_S for other in running_programs
        )
        only_relatives_run = all(
            self.descends(other, ended) or self.descends(ended, other) for other in running_programs
        )
        return Exit(
            code,
            lived_s=now() - ended.started_at - ended.paused_s,
            listened=ended.listens,
            known=was_node_program,
            node_listens=self.listens,
            early=no_much_older_program,
            alone=only_relatives_run,
            utility=not ended.is_program,
            repeated=ended.command == self.last_failure,
            has_server_parent=any(
                other.listens and self.descends(ended, other) for other in running_programs
            ),
        )


class CrashWatch:
    """Discovers processes by polling, and learns of their exits through pidfds."""

    def __init__(
        self,
        loop: Loop,
        emit: Emit,
        nodes: Mapping[str, Node],
        foreign: ExcludedProcesses,
        next_fault: Callable[[], float | None],
    ) -> None:
        """Start scanning the nodes' processes periodically.

        ``emit`` sends an event to the runner. ``foreign`` has the processes that belong to no node, and
        ``next_fault`` returns the time of the next scheduled fault, if any.
        """
        self._loop, self._emit, self._nodes, self._excluded = loop, emit, nodes, foreign
        self._next_fault = next_fault
        self._trees: dict[str, _Tree] = {}
        self._new_processes = NewProcesses()
        self._scanned_at = now()
        loop.after(_SCAN_S, self._tick)

    def coverage(self) -> dict[str, Any]:
        """Report which nodes are watched for crashes, and which may have lost their program unnoticed.

        A wrapper script can keep running after the node's program has gone. ``missing`` maps each such node
        to the seconds without its program, once that is longer than a start-up may take.
        """
        missing: dict[str, float] = {}
        for name, tree in self._trees.items():
            should_have_program = bool(tree.commands) or tree.needs_program
            absent_s = self._scanned_at - tree.program_seen
            if should_have_program and absent_s > _START_UP_S:
                missing[name] = round(absent_s, 3)
        return {"nodes": list(self._nodes), "missing": missing}

    def _tick(self) -> None:
        """Scan the nodes' processes, and schedule the next scan within the CPU budget."""
        next_fault_at = self._next_fault()
        # Postpone a scan that could delay an imminent fault, unless the last scan is a second old or more.
        if (
            next_fault_at is not None
            and 0 < next_fault_at - now() < _BEFORE_FAULT_S
            and now() - self._scanned_at < 1
        ):
            self._loop.at(next_fault_at + _BEFORE_FAULT_S, self._tick)
            return
        cpu_time_before = time.thread_time()
        self._scan()
        cpu_s = time.thread_time() - cpu_time_before
        interval_s = max(_SCAN_S, cpu_s / _CPU_SHARE)  # so that scanning takes at most that share of a CPU
        self._loop.after_about(min(interval_s, _SLOWEST_SCAN_S), self._tick)

    def _scan(self) -> None:
        """Start watching the nodes' new processes, and refresh what is known about the watched ones."""
        for node, pid in self._candidates():
            # A node that has only ever had its main process needs no watching: ``Nodes`` reports that exit.
            is_main = pid == node.pid
            if not is_main or node.name in self._trees:
                self._watch(node, pid)
        scanned_at = now()
        self._update_trees(scanned_at)
        self._scanned_at = scanned_at
        self._inspect_due(scanned_at)

    def _update_trees(self, scanned_at: float) -> None:
        """Bring each node's process tree up to date after the scan at ``scanned_at``.

        The node's main process is watched too. While the node is paused, its processes collect pause time,
        which does not count as lifetime. ``program_seen`` is kept current while all is well, so that its age
        shows how long a wrapper script has been running without the node's program.
        """
        for tree in self._trees.values():
            node = tree.node
            if node.pid is not None:
                self._watch(node, node.pid)
            if node.desired.status == PAUSED:
                for process in tree.processes.values():
                    process.paused_s += scanned_at - self._scanned_at
            # The program does not count as missing while the node is down, being terminated, or paused.
            is_absence_expected = (
                node.must_stop or node.is_exit_expected or node.pid is None or node.desired.status == PAUSED
            )
            if is_absence_expected or any(watched.is_program for watched in tree.processes.values()):
                tree.program_seen = scanned_at

    def _inspect_due(self, scanned_at: float) -> None:
        """Inspect the processes that are due by ``scanned_at``, earliest first, within the CPU budget."""
        due_for_inspection = [
            (watched, node_tree)
            for node_tree in self._trees.values()
            for watched in node_tree.processes.values()
            if watched.inspect_at <= scanned_at
        ]
        deadline = time.thread_time() + _BUDGET_S
        for process, tree in sorted(due_for_inspection, key=lambda pair: pair[0].inspect_at):
            self._inspect(tree, process)
            if time.thread_time() > deadline:
                break

    def _candidates(self) -> Iterator[tuple[Node, int]]:
        """Yield (node, pid) for each process that may need to be watched.

        The processes of an existing network's node have already been discovered, and all but a pod's sidecars
        are yielded. For the local driver's nodes, the processes that started since the last call are
        searched.
        """
        node_by_inode = {}
        for node in self._nodes.values():
            location = node.location
            if isinstance(location, NodeLocation):  # the node belongs to an existing network
                for known_pid in node.known:
                    if not location.is_sidecar(known_pid, node.spec.container):
                        yield node, known_pid
            else:
                node_by_inode[location.inode] = node
        if not node_by_inode:  # there are no local nodes
            return
        # A new process belongs to the node in whose network namespace it runs.
        for pid in self._new_processes.since_last_call():
            with contextlib.suppress(OSError, KeyError):
                namespace_inode = os.stat(f"/proc/{pid}/ns/net").st_ino
                yield node_by_inode[namespace_inode], pid

    def _watch(self, node: Node, pid: int) -> None:
        """Start watching a node's process through a pidfd, unless it is watched or the node is stopping."""
        tree = self._trees.get(node.name)
        if node.must_stop or (tree and pid in tree.processes):
            return
        member = read(pid, self._excluded)  # from /proc
        if member is None:  # it has exited, or is not a node's process
            return
        try:
            pidfd = syscalls.pidfd_open(pid)
        except OSError:
            return
        # In a new tree, the time for which the node's program has been missing counts from now.
        tree = self._trees.setdefault(node.name, _Tree(node, program_seen=now()))
        tree.node = node  # a node that returns from another host is a new object
        is_main = pid == node.pid
        process = _Process(pid, pidfd, parent=member.parent, started_at=start_time(member), main=is_main)
        tree.processes[pid] = process
        process.executable, process.command = process_info.executable(pid), command_line(pid)
        self._loop.when_readable(pidfd, partial(self._on_exit, tree, process))

    def _inspect(self, tree: _Tree, process: _Process) -> None:
        """Read what a process runs and whether it listens, to find out if it is the node's program.

        A process may call exec or listen at any time, so it is inspected again, less often as it ages.
        Inspections end once a program (not a shell or a utility) listens on a socket, because that identifies
        it.
        """
        # The next inspection follows after a quarter of the process's age, up to a maximum.
        process.inspect_at = now() + min((now() - process.started_at) / 4, _SLOWEST_INSPECTION_S)
        if process.pid == tree.node.pid:
            process.main = True
        process.executable = process_info.executable(process.pid) or process.executable
        process.command = command_line(process.pid) or process.command
        if process.is_program and process_info.listens(process.pid, process.parent):
            process.listens = tree.listens = True
            process.inspect_at = float("inf")
            if not process.main:
                tree.commands.add(process.command)  # now known to be the node's program

    def _on_exit(self, tree: _Tree, process: _Process) -> None:
        """Stop watching a process that has exited, and judge its exit unless it was expected."""
        if read(process.pid, self._excluded):
            return  # /proc shows that the process is alive, so this is a stale event for a reused descriptor
        code = process_info.exit_code(process.pid, process.pidfd)
        self._loop.forget(process.pidfd)
        os.close(process.pidfd)
        del tree.processes[process.pid]
        node = tree.node
        # When the agent kills or releases a node's processes, all that exist by then may exit.
        existed_at_last_kill = process.seen <= node.released_at
        caused_by_agent = node.must_stop or node.is_exit_expected or existed_at_last_kill
        # The exit of the main process is reported by ``Nodes``.
        if caused_by_agent or process.main or process.pid == node.pid:
            return
        self._judge_exit(tree, process, code)

    def _judge_exit(self, tree: _Tree, process: _Process, code: int | None) -> None:
        """Decide whether an unexpected exit was a crash, and emit ``crashed`` if it was or may have been.

        The exit of a helper, such as a set-up step of a wrapper script, is harmless. ``code`` is the exit
        code, if known. The tree also remembers what the exit reveals, to judge later exits and to notice a
        missing program.
        """
        exit_facts = tree.describe(process, code)
        kind = classify(exit_facts)
        # A process that ran for long was only a set-up step if the real program follows, so expect one.
        tree.needs_program |= exit_facts.needs_successor
        if code != 0 and process.is_program:
            tree.last_failure = process.command  # to recognize a command that fails repeatedly
        if kind == CRASH and process.is_program:
            tree.commands.add(process.command)  # now known to be the node's program
        if kind != HELPER:
            fields = {"pid": process.pid, "code": code, "program": process.executable}
            self._emit("crashed", node=tree.node.name, **fields, certain=kind == CRASH)
