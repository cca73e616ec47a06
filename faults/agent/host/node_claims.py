"""Node claims, published in each daemon's lock file so that two runs never control the same node.

Runs that discover the same nodes in the same way share a state folder and its lock. A run that discovers some
of them differently uses a sibling folder, so the overlap must be detected here.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from faults.agent.discovery.location import NodeLocation
from faults.agent.host.clients import lock_message
from faults.agent.host.state_folder import LOCK, StateFolder
from faults.agent.protocol.reply import Refused
from faults.agent.undo import same_process

_MAX_LOCK_FILE_BYTES = 1 << 22
_FLAGS = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
Row = Mapping[str, Any]


class Claims:
    """One daemon's node claims. ``tell`` publishes them for other daemons to read."""

    def __init__(self, folder: StateFolder, tell: Callable[[Sequence[Row]], None]) -> None:
        self._folder = folder
        self._write_claims = tell
        self._published: list[Row] = []

    def take(self, places: Iterable[NodeLocation]) -> None:
        """Claim exactly these nodes. On a conflict, restore the previous claims and raise Refused.

        Claims are published before checking, so two concurrent daemons cannot both miss a conflict.
        """
        previous, rows = self._published, [_claim_of(location) for location in places]
        self._publish(rows)
        for holder in self._other_holders():
            for claim in rows:
                if any(_conflicts(claim, other) for other in holder["nodes"]):
                    self._publish(previous)
                    raise Refused(f"{claim['name']} is in use by another run: {lock_message(holder)}", "held")

    def follow(self, places: Iterable[NodeLocation]) -> None:
        """Update this run's exclusive claims on nodes after those nodes have moved."""
        self._publish([_claim_of(location) for location in places])

    def _publish(self, rows: list[Row]) -> None:
        if rows != self._published:
            self._published = rows
            self._write_claims(rows)

    def _other_holders(self) -> Iterator[Mapping[str, Any]]:
        """Yield the lock file contents of other live daemons in sibling folders that claim nodes."""
        parent_folder = os.path.dirname(self._folder.name)
        for name in os.listdir(parent_folder):
            with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
                fd = os.open(os.path.join(parent_folder, name, LOCK), _FLAGS)
                with open(fd, "rb") as file:
                    holder = json.loads(file.read(_MAX_LOCK_FILE_BYTES))
                # ``same_process`` rules out a stale lock file, whose PID is gone or has been reused.
                if holder["nodes"] and holder["pid"] != os.getpid() and same_process(holder):
                    yield holder


def _claim_of(location: NodeLocation) -> Row:
    """Describe a node for the lock file, by its namespace, main process and cgroup."""
    main = location.main
    return {
        "name": location.name,
        "netns": location.inode,
        "shared": location.shared,
        "process": [main.pid, main.started] if main else None,
        "group": location.group,
    }


def _conflicts(claim: Row, other: Row) -> bool:
    """Return whether two runs' exclusive claims cover the same node.

    They do if they name the same network namespace. If both say that several nodes share the namespace, they
    must also name the same main process or the same cgroup (``group``).
    """
    if claim["netns"] != other["netns"] or not claim["netns"]:
        return False
    if not (claim["shared"] and other["shared"]):
        return True
    return any(claim[key] and claim[key] == other[key] for key in ("process", "group"))
