"""Application of the state's ``interrupted_starts``, which maps nodes to true.

Each kill emits a ``storage`` event whose ``what`` is ``interrupted_start``, and the removal of the condition
emits ``interrupted_start_end``. Nothing needs to be undone.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from functools import partial
from itertools import count
from typing import Any, ClassVar

from faults.agent.conditions.interrupted_starts.fleeting_states import PhaseWait
from faults.agent.conditions.interrupted_starts.folder_watch import FolderWatch
from faults.agent.conditions.kind import Done, Host
from faults.agent.event_loop import Timer, now
from faults.agent.node_state import RUNNING, Node

_POD_DELAYS_S = (0.1, 0.4, 1.6)
_RETRY_S = 0.008


def _growing(first_s: float, factor: float) -> Iterator[float]:
    return (first_s * factor**step for step in count())


class _Delays:
    """The delays from one kind of event until a kill. Only a kill advances them."""

    def __init__(self, since: str, delays_s: Iterator[float]) -> None:
        self.since, self._delays_s = since, delays_s
        self.next_s: float | None = next(delays_s)

    def advance(self) -> None:
        self.next_s = next(self._delays_s, None)


class _Target:
    """Kills the new processes of one node.

    A runtime may take seconds to load, and then migrate in milliseconds. So the delay counts from the first
    change of the data folder, and only until then from the start of the process.
    """

    def __init__(self, host: Host, node: Node) -> None:
        self._host, self._name = host, node.name
        from_start = iter(_POD_DELAYS_S) if node.spec.supervised else _growing(0.02, 2)
        self._from_start = _Delays("it started", from_start)
        self._from_change = _Delays("it first changed its data", _growing(0.01, 1.6))
        self._pid = self._changed_by = node.pid
        """The latest process that has a kill scheduled or is spared, and the latest that changed data."""
        self._delays, self._since = self._from_start, now()
        self._wait: PhaseWait | None = None
        self._timer: Timer | None = None
        self._watch: FolderWatch | None = None
        if node.spec.data and not node.location.is_discovered:
            with contextlib.suppress(OSError):  # without inotify, every delay counts from the start
                self._watch = FolderWatch(host.loop, node.spec.data, self._on_change)

    def on_start(self, node: Node) -> None:
        """Schedule the kill of a new process."""
        if node.pid not in (None, self._pid):
            self._schedule(node, self._from_start)

    def close(self) -> None:
        """Let the present process live."""
        if self._timer:
            self._timer.cancel()
        if self._watch:
            self._watch.close()

    def _on_change(self) -> None:
        node = self._host.nodes.all.get(self._name)
        # After a wipe, the new process first gets its set-up files back.
        if (
            node
            and node.pid not in (None, self._changed_by)
            and not (node.must_stop or node.needs_setup_files)
        ):
            self._changed_by = node.pid
            self._schedule(node, self._from_change)

    def _schedule(self, node: Node, delays: _Delays) -> None:
        self._pid, self._delays, self._since, self._wait = node.pid, delays, now(), None
        self._try_after(delays.next_s, node)

    def _try_after(self, delay_s: float | None, node: Node) -> None:
        if self._timer:
            self._timer.cancel()
        if delay_s is not None:
            self._timer = self._host.loop.after(delay_s, partial(self._try_kill, node))

    def _try_kill(self, node: Node) -> None:
        if node.pid != self._pid or node.must_stop or node.desired.status != RUNNING:
            return
        delays, changes = self._delays, self._entry_changes()
        wait = self._wait = self._wait or PhaseWait(changes, is_watched=self._watch is not None)
        may_kill = (
            wait.is_over(partial(self._pids, node), changes) and not node.starting
        )  # its start must be reported first
        if self._watch:
            self._watch.poll()
        if self._wait is not wait:  # the process has just made its first change
            return
        if not (may_kill and (self._entry_changes() == changes or wait.is_overdue(changes))):
            self._try_after(_RETRY_S, node)
            return
        self._host.nodes.restart([self._name], name_of_signal="kill", wipes=False, since=now())
        detail = f"killed {now() - self._since:.2f} s after {delays.since}"
        self._host.emit("storage", node=self._name, what="interrupted_start", verified=True, why=detail)
        delays.advance()

    def _pids(self, node: Node) -> list[int]:
        return [member.pid for member in self._host.nodes.members([node])[self._name]]

    def _entry_changes(self) -> int:
        return self._watch.entry_changes if self._watch else 0


class StartInterrupter:
    """Interrupts the starts of the nodes that have the condition."""

    part: ClassVar[str] = "interrupted_starts"

    def __init__(self, host: Host) -> None:
        self._host = host
        self._targets: dict[str, _Target] = {}

    def prepare(self, wanted: Any) -> set[str]:
        """Return the targets. Raises LookupError."""
        names = set(wanted or ())
        for name in names - self._host.nodes.all.keys():
            raise LookupError(f"there is no node {name!r}")
        return names

    def hold(self, wanted: Any, prepared: Any, since: float, done: Done) -> None:
        """Interrupt the further starts of exactly the nodes in ``prepared``."""
        for name in self._targets.keys() - prepared:
            self._targets.pop(name).close()
            self._host.emit("storage", node=name, what="interrupted_start_end", verified=True, why="")
        for name in (prepared - self._targets.keys()) & self._host.nodes.all.keys():
            self._targets[name] = _Target(self._host, self._host.nodes[name])
        done([])

    def follow(self, node: Node) -> None:
        """Schedule the kill of a target's new process."""
        if node.name in self._targets:
            self._targets[node.name].on_start(node)

    def follow_peers(self) -> None:
        """Do nothing, because no address matters."""

    def find_drift(self, now: float) -> Mapping[str | None, str]:
        """Return nothing, because the condition exists only in the agent's memory."""
        return {}

    def renew(self, seconds: float, now: float) -> None:
        """Do nothing, because the condition ends with the agent."""

    def capabilities(self) -> Mapping[str, Any]:
        """Return nothing, because every host can kill a process."""
        return {}

    def close(self) -> None:
        """Let all processes live."""
        while self._targets:
            self._targets.popitem()[1].close()
