"""The interface for a kind of condition (link impairments, resource limits, DNS failures).

A reconciler reconciles the kernel with its part of the desired state, reports settings that have disappeared,
and reverts everything when given an empty state. If the agent is killed, its undo records are used to clean
up.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, ClassVar, NamedTuple, Protocol

from faults.agent.event_loop import Loop
from faults.agent.node_state import Emit, Node
from faults.agent.processes.reconciler import Nodes
from faults.agent.undo import UndoLog

Done = Callable[[list[str]], None]
"""A completion callback that receives error messages, or an empty list on success."""


class Host(NamedTuple):
    """A reconciler's dependencies. ``run`` is the run ID for an existing network, otherwise None."""

    loop: Loop
    emit: Emit
    nodes: Nodes
    undo: UndoLog
    run: str | None


class Reconciler(Protocol):
    """The reconciler of one desired-state key (``part``) for all nodes of a host."""

    part: ClassVar[str]

    def prepare(self, wanted: Any) -> Any:
        """Validate a change before its scheduled time, without applying it.

        ``wanted`` is this reconciler's part of the desired state, or None if absent. The result is passed to
        ``hold``. Raising ValueError, KeyError or LookupError rejects the whole reconcile request with that
        message.
        """

    def hold(self, wanted: Any, prepared: Any, since: float, done: Done) -> None:
        """Apply the change now, and also to processes and namespaces that appear later.

        Called at the scheduled time (``since``, monotonic seconds), and only if the part has changed. Must
        not block: work that takes more than a few milliseconds continues in the event loop or a child
        process, and ``done`` is called on completion. Kernel errors are passed to ``done``, never raised.
        """

    def follow(self, node: Node) -> None:
        """Extend the active conditions to the node's new processes, namespace or addresses."""

    def follow_peers(self) -> None:
        """Handle address changes of nodes on other hosts (``Nodes.peers``)."""

    def find_drift(self, now: float) -> Mapping[str | None, str]:
        """Describe missing or modified settings by node (None: host-wide). Cheap; never repairs."""

    def renew(self, seconds: float, now: float) -> None:
        """Extend the lease to ``seconds`` from ``now``, for mechanisms that expire automatically."""

    def capabilities(self) -> Mapping[str, Any]:
        """Return host capabilities for ``hello``: each is True or the reason it is unavailable."""

    def close(self) -> None:
        """Revert all changes and release resources. Never raises."""


class ConditionKind(NamedTuple):
    """A kind of condition: its reconciler factory, and its undo functions by record type (``what``)."""

    make: Callable[[Host], Reconciler]
    undo: Mapping[str, Callable[[Mapping[str, Any]], str | None]]
