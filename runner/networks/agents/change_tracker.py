"""Tracks when a fault change is applied: every recipient host has confirmed it or is unreachable."""

from __future__ import annotations

import threading
from collections.abc import Collection, Mapping, Set
from typing import Any


class ChangeTracker:
    """A thread-safe collector of the hosts' ``began`` events."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._recipients: dict[int, frozenset[str]] = {}
        """Generation → the hosts that received it."""
        self._confirmations: dict[tuple[Any, str], dict[str, Mapping[str, Any]]] = {}

    def record_sent(self, generation: int, hosts: Collection[str]) -> None:
        """Record which hosts receive this generation (numbered batch) of scheduled fault changes."""
        self._recipients[generation] = frozenset(hosts)

    def record_began(self, host: str, event: Mapping[str, Any]) -> None:
        """Record a host's confirmation (``began`` event) that it applied a fault change."""
        with self._lock:
            key = (event.get("generation"), str(event.get("key", "")))
            self._confirmations.setdefault(key, {})[host] = event

    def pop_confirmed(self, hosts: Set[str], away: Set[str]) -> list[dict[str, Any]]:
        """Pop the fault changes that all reachable hosts have confirmed, as one event each.

        ``away`` lists the unreachable hosts.
        """
        with self._lock:
            ready = [
                key
                for key, by_host in self._confirmations.items()
                if by_host.keys() >= self._recipients.get(key[0], hosts) - away
            ]
            return [_merge_events(self._confirmations.pop(key), several=len(hosts) > 1) for key in ready]


def _merge_events(events_by_host: Mapping[str, Mapping[str, Any]], *, several: bool) -> dict[str, Any]:
    """Merge per-host events, spanning the earliest start to the latest completion."""
    return {
        **list(events_by_host.values())[-1],
        "asked": min(e["asked"] for e in events_by_host.values()),
        "at": min(e["at"] for e in events_by_host.values()),
        "done": max(e["done"] for e in events_by_host.values()),
        "problems": [
            f"{h}: {p}" if several else p for h, e in events_by_host.items() for p in e.get("problems", ())
        ],
        "hosts": {h: {k: e[k] for k in ("at", "done", "raw")} for h, e in events_by_host.items()},
    }
