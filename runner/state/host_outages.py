"""Unreachable hosts, and nodes that moved to a host on which no agent has found them yet.

The behavior of these nodes is unknown. If a host itself was lost, the network is not blamed for later
liveness failures.

The nodes of a host that never reconnects are unobserved from its last message on. The host counts as lost
only if its ``link`` event has a ``why``. Such a run is never held.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from runner.records.events.nodes import LinkEvent, PlaceEvent, ProblemEvent


@dataclass(frozen=True)
class Outage:
    """A host that was unreachable from ``since`` until ``reconnected_at``, if any (run-clock seconds).

    ``why`` is set if the host itself was lost, meaning that other hosts could not reach it either.
    """

    host: str
    since: float
    reconnected_at: float | None
    why: str

    def text(self, zero: float) -> str:
        """Describe the outage, with times relative to ``zero``, the start of the timeline."""
        until = "on" if self.reconnected_at is None else f"to {self.reconnected_at - zero:.1f} s"
        detail = f": {self.why}" if self.why else ""
        return f"host {self.host} was unreachable from {self.since - zero:.1f} s {until}{detail}"


class Outages:
    """All host outages in a run's journal."""

    def __init__(self) -> None:
        self._all: dict[tuple[str, float], Outage] = {}

    def __iter__(self) -> Iterator[Outage]:
        """Yield the outages that affect the verdict: hosts that were lost or never reconnected."""
        return (outage for outage in self._all.values() if outage.why or outage.reconnected_at is None)

    def record(self, event: LinkEvent) -> None:
        """Record the loss or recovery of the connection to a host's agent, from a ``link`` event.

        The host and the time of the loss identify an outage. A later event for the same outage updates it,
        but keeps the earlier reason if it gives none.
        """
        host = str(event["host"])
        lost_at = float(event["lost"])
        back_at = event.get("back")  # None while the host is unreachable
        earlier = self._all.get((host, lost_at))
        reason = str(event.get("why") or (earlier.why if earlier else ""))
        reconnected_at = None if back_at is None else float(back_at)
        self._all[host, lost_at] = Outage(host, lost_at, reconnected_at, reason)

    def hides(self, host: str, t: float) -> Outage | None:
        """Return the outage that makes a host's nodes unobservable at ``t``, if any.

        A temporary loss of the connection to the agent does not count, because the agent's events are
        delivered later.
        """
        for outage in self:  # this iteration skips temporary connection losses
            if outage.host != host:
                continue
            if outage.since <= t and (outage.reconnected_at is None or t < outage.reconnected_at):
                return outage
        return None

    def excuses(self, t: float) -> Outage | None:
        """Return a host loss up to ``t``, if any. It may affect the network for the rest of the run."""
        return next((outage for outage in self if outage.why and outage.since <= t), None)


class UnlocatedNodes:
    """Nodes that moved to another host, where no agent has found them yet.

    Failed queries from the former host are no evidence about these nodes.
    """

    def __init__(self) -> None:
        self._missing: dict[str, tuple[float, str, str]] = {}

    def record(self, event: ProblemEvent | PlaceEvent) -> None:
        """Update the missing nodes from one event.

        A ``problem`` event with the flag ``unseen`` reports that a node is missing. Only the first such
        report is kept. A ``place`` event reports a node's location, and may show that the node has been
        found.
        """
        node = event.get("node")
        if event["event"] == "problem":
            if node and event.get("unseen"):
                since, host, reason = float(event["t"]), str(event.get("host")), str(event["text"])
                self._missing.setdefault(node, (since, host, reason))
        elif node in self._missing:
            _, missing_on_host, _ = self._missing[node]
            # The node is found once it has processes, or once the host that missed it reports its location.
            if event.get("pids") or event.get("host") == missing_on_host:
                del self._missing[node]

    def since(self, node: str) -> float | None:
        """Return the time since which a node is unobservable, or None if it has been found."""
        return self._missing[node][0] if node in self._missing else None

    def reasons(self) -> dict[str, str]:
        """Return the nodes not yet found, with the reasons."""
        return {node: reason for node, (_, _, reason) in self._missing.items()}
