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
        """Generation (a numbered batch of fault changes) → the hosts that received it."""
        self._confirmations: dict[tuple[Any, str], dict[str, Mapping[str, Any]]] = {}
        """A fault change, as (generation, key) → host → the event with which that host confirmed it."""

    def record_sent(self, generation: int, hosts: Collection[str]) -> None:
        """Record which hosts receive this generation (numbered batch) of scheduled fault changes."""
        self._recipients[generation] = frozenset(hosts)

    def record_began(self, host: str, event: Mapping[str, Any]) -> None:
        """Record a host's confirmation (``began`` event) that it applied a fault change."""
        with self._lock:
            key = (event.get("generation"), str(event.get("key", "")))
            self._confirmations.setdefault(key, {})[host] = event

    def pop_confirmed(self, hosts: Set[str], away: Set[str]) -> list[dict[str, Any]]:
        """Remove and return the fault changes that are fully applied, as one merged event for each change.

        A change is fully applied once every host that received it has confirmed it. Unreachable hosts
        (``away``) are not waited for. Changes are sent in numbered batches, called generations. If the
        recipients of a generation were not recorded, all ``hosts`` count as its recipients.
        """
        with self._lock:
            confirmed_keys = []
            for (generation, change_key), events_by_host in self._confirmations.items():
                awaited_hosts = self._recipients.get(generation, hosts) - away
                if events_by_host.keys() >= awaited_hosts:
                    confirmed_keys.append((generation, change_key))
            return [
                _merge_events(self._confirmations.pop(key), several=len(hosts) > 1) for key in confirmed_keys
            ]


def _merge_events(events_by_host: Mapping[str, Mapping[str, Any]], *, several: bool) -> dict[str, Any]:
    """Merge the hosts' ``began`` events, spanning the earliest start to the latest completion.

    If the network has ``several`` hosts, each problem is prefixed with its host.
    """
    # ``asked`` is the scheduled time of the fault change, ``at`` its start, and ``done`` its completion.
    # ``raw`` is the start on the host's own clock.
    return {
        **list(events_by_host.values())[-1],
        "asked": min(event["asked"] for event in events_by_host.values()),
        "at": min(event["at"] for event in events_by_host.values()),
        "done": max(event["done"] for event in events_by_host.values()),
        "problems": [
            f"{host}: {problem}" if several else problem
            for host, event in events_by_host.items()
            for problem in event.get("problems", ())
        ],
        "hosts": {
            host: {field: event[field] for field in ("at", "done", "raw")}
            for host, event in events_by_host.items()
        },
    }
