"""Lapses: periods in which an active fault was not in effect. They are reported, never repaired."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from faults.agent.node_state import Emit


class _Lapse(NamedTuple):
    since: float
    detail: str


class Lapses:
    """Periods in which one kind of fault (``what``) was not in effect, per node or host-wide (None)."""

    def __init__(self, what: str, emit: Emit) -> None:
        self._what = what
        self._emit = emit
        self._open_lapses: dict[str | None, _Lapse] = {}
        self._checked_at: float | None = None

    def record_check(
        self, gone: Mapping[str | None, str], now: float, floor: Mapping[str | None, float] | None = None
    ) -> None:
        """Record the result of checking, at ``now``, whether an active fault is still in effect.

        ``gone`` has the nodes on which it is not, each with a description. A lapse begins for each of them,
        unless one is open already. The open lapses of all other nodes end.

        The fault may have stopped working at any time since the previous check, so a new lapse starts at that
        check. If the fault was applied later than that, the lapse starts then. ``floor`` has the time at
        which it was applied to each node.
        """
        for node in [lapsed_node for lapsed_node in self._open_lapses if lapsed_node not in gone]:
            self.end(node, now)
        for node, detail in gone.items():
            if node not in self._open_lapses:
                previous_check_at = self._checked_at if self._checked_at is not None else now
                applied_at = (floor or {}).get(node, 0.0)
                self._open_lapses[node] = _Lapse(max(previous_check_at, applied_at), detail)
                self._emit_lapse(node, None)
        self._checked_at = now

    def mark_applied(self, now: float) -> None:
        """Record that the fault was applied at ``now``, so that no later failure of it is dated earlier."""
        self._checked_at = now

    def end(self, node: str | None, now: float) -> None:
        """Close a period in which a fault was not in effect, as it works again or is no longer required."""
        if node in self._open_lapses:
            self._emit_lapse(node, now)
            del self._open_lapses[node]

    def end_all(self, now: float, *, but: Collection[str | None] = ()) -> None:
        """Close all open periods in which a fault was not in effect, except for the nodes in ``but``."""
        for node in [lapsed_node for lapsed_node in self._open_lapses if lapsed_node not in but]:
            self.end(node, now)

    def report(self, detail: str, since: float, until: float) -> None:
        """Report a period in which a fault was not in effect, detected only after it had ended."""
        self._emit("lapsed", what=self._what, detail=detail, **{"from": since, "to": until})

    def _emit_lapse(self, node: str | None, until: float | None) -> None:
        """Emit ``lapsed``: a fault was not in effect on a node until ``until`` (None: it still is not)."""
        lapse = self._open_lapses[node]
        node_field = {"node": node} if node is not None else {}
        times = {"from": lapse.since, "to": until}
        self._emit("lapsed", what=self._what, **node_field, **times, detail=lapse.detail)
