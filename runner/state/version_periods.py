"""The periods in which a node certainly ran one version."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from math import inf
from typing import Any

from runner.state.desired_state import ModelTimeline

_DATING_S = 0.1


class VersionPeriods:
    """Follows a growing journal. A version is uncertain from the command until the node's next start."""

    def __init__(
        self, timeline: ModelTimeline, lifecycle_events: Sequence[Any], replacements: Sequence[Any]
    ) -> None:
        self._timeline, self._events, self._replacements = timeline, lifecycle_events, replacements
        self._by_node: dict[str, tuple[object, list[tuple[float, float, str]]]] = {}

    def revision(self) -> tuple[int, ...]:
        """Return a value that changes whenever the periods may."""
        return len(self._timeline.changes), len(self._events), len(self._replacements)

    def during(self, node: str, since: float, until: float) -> str | None:
        """Return the version to which a step had changed a node: "" for none, and None if uncertain."""
        if self._by_node.get(node, (None,))[0] != self.revision():
            self._by_node[node] = self.revision(), self._periods(node)
        periods = self._by_node[node][1]
        return next((version for start, end, version in periods if start <= since and until <= end), None)

    def _periods(self, node: str) -> list[tuple[float, float, str]]:
        starts = [one["t"] for one in self._events if one["event"] == "started" and one["node"] == node]
        starts += [one["t"] for one in self._replacements if one["done"] and one["node"] == node]
        changes = self._timeline.changes
        commands = [(-inf, ""), *((one.at, one.state.get("versions", {}).get(node) or "") for one in changes)]
        firsts = [next(group) for _, group in groupby(commands, key=lambda command: command[1])]
        return [
            (min((t for t in (-inf, *starts) if t >= at), default=inf), following - _DATING_S, version)
            for (at, version), following in zip(firsts, [*(at for at, _ in firsts[1:]), inf], strict=True)
        ]
