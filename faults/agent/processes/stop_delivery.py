"""Who sends the signal of a graceful stop, and to which processes.

Without a platform, each program must get the signal exactly once. A wrapper script that forwards it is the
only recipient. Otherwise the script's programs get it, and so does the outermost shell unless it catches the
signal, so that the script cannot start a program again.

A launcher may exit and leave a server running. If the signal killed the launcher, the server is signalled at
once. Otherwise the launcher may have forwarded it, so the server is signalled after half of the timeout, and
not at all if it is the only program. The remaining processes get the signal when the programs have ended.
"""

from __future__ import annotations

import signal
from collections.abc import Mapping, Sequence

from faults.agent.discovery.location import NodeLocation
from faults.agent.event_loop import Loop, now
from faults.agent.kernel.members import Member
from faults.agent.kernel.signal_tasks import TerminateTask
from faults.agent.node_state import Emit, Node, QueuedCommand
from faults.agent.processes.process_roles import ProcessRoles
from faults.agent.processes.restart_commands import enqueue

_DRAIN_S = 1.0
"""The time for a log pipe to end by itself, after the node's programs."""
_AFTER_HOOK_S = 2.0
"""Like the kubelet, leave this long for the signal after a hook that has used up the timeout."""
_COMMAND_MARGIN_S = 30.0
_IMAGE_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT)


class StopDelivery:
    """Offers a stop to the runner and then to the platform's command; else the agent sends the signal.

    ``codes`` has the exit codes of the node's programs, as they become known.
    """

    def __init__(
        self,
        loop: Loop,
        emit: Emit,
        node: Node,
        task: TerminateTask,
        roles: ProcessRoles,
        codes: Mapping[int, int | None],
    ) -> None:
        self._loop, self._emit, self._node, self._task = loop, emit, node, task
        self._roles, self._codes, self._began = roles, codes, now()
        spec, is_standard = node.spec, task.number == signal.SIGTERM
        self._signum = (spec.stop_signal or task.number) if is_standard else task.number
        self._command = spec.stop if is_standard else ()
        self._awaits_runner = is_standard and spec.runner_stops
        self._is_contained = isinstance(node.location, NodeLocation) and node.location.contained
        self._recipients: set[int] | None = None
        self._ended_at: float | None = None
        self._has_platform_finished = False
        self.is_pending = False
        self.by_platform = bool(self._command) or self._awaits_runner
        self.hooks_s = spec.stop_hooks_s * self._awaits_runner
        """The time before the timeout begins: the hooks' limit until they have ended, then their duration."""
        # Kubernetes does not report an image's STOPSIGNAL, and an upgrade may have changed it.
        is_unknown = self.by_platform and (spec.supervised or node.version != spec.version)
        self.signal_numbers = sorted(map(int, {self._signum, *(_IMAGE_SIGNALS if is_unknown else ())}))

    @property
    def limit_s(self) -> float:
        """The time from the start of the stop until the agent sends SIGKILL."""
        return self.hooks_s + self._node.spec.stop_s + self._node.spec.stop_margin_s * self.by_platform

    def begin(self) -> None:
        """Hand the stop to its first performer."""
        if self._awaits_runner:
            is_restart = self._task.latest is not None
            self._emit("stop_due", node=self._node.name, pid=self._roles.main, is_restart=is_restart)
        else:
            self._take_over()

    def resume(self, pid: int) -> bool:
        """Continue after the runner's part in stopping process ``pid``; return whether that still runs."""
        if not self._awaits_runner or pid != self._roles.main or pid in self._codes or self._task.killed:
            return False
        self._awaits_runner = False
        if self.hooks_s:
            self.end_hooks()
            self._task.force_at = min(self._task.force_at, self._began + self.limit_s)
        self._take_over()
        return True

    def end_hooks(self) -> None:
        """Let the timeout begin now, unless it has begun."""
        self.hooks_s = min(self.hooks_s, now() - self._began)

    def _take_over(self) -> None:
        if not self._command:
            self._choose_recipients()
            return
        self.is_pending = True
        within_s = self.limit_s + _COMMAND_MARGIN_S
        command = QueuedCommand(self._command, lambda: True, self._command_ended, within_s=within_s)
        enqueue(self._loop, self._node, command)

    def _command_ended(self, error: str | None) -> None:
        self.is_pending, self._has_platform_finished = False, error is None
        if error and self._roles.main not in self._codes:
            text = f"{self._node.name} was not stopped by its platform: {error}"
            self._emit("problem", text=text, node=self._node.name, command="stop")
            self._choose_recipients()

    def _choose_recipients(self) -> None:
        roles, spec = self._roles, self._node.spec
        if self._is_contained:
            is_ambiguous_pod = spec.supervised and spec.container is None
            self._recipients = roles.roots if is_ambiguous_pod else {roles.main}
        else:
            self._recipients = roles.recipients(self._signum)
        self._enforce_timeout()

    def _enforce_timeout(self) -> None:
        self.end_hooks()
        deadline = max(self._began + self.hooks_s + self._node.spec.stop_s, now() + _AFTER_HOOK_S)
        self._task.force_at = min(self._task.force_at, deadline)

    def signals(self, members: Sequence[Member]) -> Mapping[int, int]:
        """Return PID → the signal that the agent must have sent to that process by now."""
        roles, alive = self._roles, {member.pid for member in members}
        if self.is_pending:
            return {}
        if self._has_platform_finished:  # as under KillMode=process
            return dict.fromkeys(alive, signal.SIGKILL)
        awaited = {roles.main} if self._recipients is None else self._recipients
        if not alive.isdisjoint((*awaited, *roles.principals)):
            return dict.fromkeys((*(self._recipients or ()), *self._abandoned(alive)), self._signum)
        if self._ended_at is None:
            self._ended_at = now()
            self._enforce_timeout()
        if self._is_contained:  # a pod's other containers, or instances that a restart policy has started
            firsts = (member.pid for member in members if member.parent not in alive)
            return {pid: signal.SIGTERM if pid in self._task.pids else signal.SIGKILL for pid in firsts}
        is_draining = now() < self._ended_at + _DRAIN_S
        return dict.fromkeys(alive - roles.log_readers if is_draining else alive, self._signum)

    def _abandoned(self, alive: set[int]) -> list[int]:
        """Return the principals whose launcher has ended, apparently without forwarding the signal."""
        if self._is_contained or not self._recipients:
            return []
        roles = self._roles
        # A script that forwards the signal can have meant only its one program.
        workers = {pid for pid in roles.programs if set(roles.principals).intersection(roles.ancestors(pid))}
        may_be_missed = len(set(roles.programs) - roles.log_readers - workers) > 1
        is_late = may_be_missed and now() > self._began + self._node.spec.stop_s / 2
        unhandled = {pid for pid in roles.programs if self._codes.get(pid, 0) in (None, -self._signum)}
        abandoned = []
        for pid in roles.principals:
            ancestors = set(roles.ancestors(pid))
            launchers = ancestors & {*self._recipients, *roles.principals}
            is_helper = not launchers.isdisjoint(roles.principals)
            if alive.isdisjoint(launchers) and (is_late or is_helper or launchers & unhandled):
                abandoned.append(pid)
        return abandoned
