"""Which nodes are Byzantine, and from when. Times are on the run clock.

A group is Byzantine from the start. The targets of a ``byzantine`` or ``twins`` step are from when the step
reaches them, and never become honest again. The other clients of their participants follow them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from math import inf

from faults.participants import Participants
from runner.records.events.run import RunEvent
from runner.records.participants import participants_of
from runner.state.occurrences import Occurrence

_KINDS = ("byzantine", "twins")


class ByzantineNodes:
    """The declarations of a run. A step is recorded when it is planned, so ``since`` may lie ahead."""

    def __init__(self) -> None:
        self.since: dict[str, float] = {}
        """Node → when it ceased to be honest; -inf if it never was."""
        self.steps: dict[str, str] = {}
        """Node → the step that declared it, unless its group did."""
        self.revision = 0
        self._participants = Participants()
        self._from_start: list[str] = []
        self._occurrences: dict[str, Occurrence] = {}

    def record_header(self, event: RunEvent) -> None:
        """Record the nodes that are Byzantine from the start."""
        self._participants = participants_of(event)
        self._from_start = [node["name"] for node in event.get("nodes", ()) if node.get("byzantine")]
        self._derive()

    def record_step(self, occurrence: Occurrence) -> None:
        """Record a new or changed occurrence of any step. A control trial declares nothing."""
        if occurrence.kind in _KINDS and not occurrence.is_control:
            self._occurrences[occurrence.name] = occurrence
            self._derive()

    def cancel(self, is_cancelled: Callable[[Occurrence], bool]) -> None:
        """Forget the occurrences that will never begin."""
        self._occurrences = {name: one for name, one in self._occurrences.items() if not is_cancelled(one)}
        self._derive()

    def at(self, t: float) -> frozenset[str]:
        """Return the nodes that are Byzantine at a time."""
        return frozenset(node for node, since in self.since.items() if since <= t)

    def is_honest(self, node: str, t: float) -> bool:
        """Return whether a node is still honest at a time."""
        return t < self.since.get(node, inf)

    def _derive(self) -> None:
        declared = [(-inf, node, "") for node in self._from_start] + [
            (interval.start, node, one.step)
            for one in self._occurrences.values()
            for interval in one.intervals
            for node in one.targets
            if interval.units is None or node in interval.units
        ]
        earliest: Mapping[str, tuple[float, str]] = {
            client: (t, step)
            for t, node, step in sorted(declared, reverse=True)
            for client in self._participants.clients(node)
        }
        nodes = [node for node in self._participants.nodes if node in earliest]
        self.since.clear()  # the history of facts shares this mapping
        self.since.update((node, earliest[node][0]) for node in nodes)
        self.steps = {node: step for node in nodes if (step := earliest[node][1])}
        self.revision += 1
