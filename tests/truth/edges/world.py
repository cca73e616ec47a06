"""What the nodes of a script serve at each time. Uses no product code."""

from __future__ import annotations

from math import floor, inf
from typing import Any

from tests.truth.edges.scripts import Script
from tests.truth.store_api import Reply

BLOCK_S = 1.0
SUPERVISOR_S = 0.05
"""How long a crashed node has no process."""


def born(script: Script, node: str, t: float) -> float | None:
    """Return when a node's process started: -inf for the first one, and None if it has none."""
    gaps = [(one.exited, one.started) for one in [script.outages.get(node)] if one]
    if (script.topic, script.node) == ("crash", node):
        gaps.append((script.at, script.at + SUPERVISOR_S))
    if any(exited <= t < started for exited, started in gaps):
        return None
    return max((started for _, started in gaps if started <= t), default=-inf)


def listens(script: Script, node: str, t: float) -> bool:
    since = born(script, node, t)
    return since is not None and t >= since + script.boot_s


def document(script: Script, node: str, path: str, t: float) -> dict[str, Any] | None:
    """Return what a node serves at a path; None for 404."""
    is_defective = node == script.node and t >= script.at
    wiped = script.outages.get(node) if script.step == "wipe" else None
    resynced_s = t - wiped.started if wiped and t >= wiped.started else inf
    if path == "/ping":
        return {"role": "validator"}
    if script.topic in ("rollback", "change"):
        return {"x": (50 if resynced_s == inf else 20) - 5 * is_defective}
    if script.topic == "leak":
        return {"x": 10 + (script.size if is_defective else 0)}
    halted_s = min(max(t - script.at, 0), script.size) if script.topic == "halt" else 0
    height = floor(min(30 + (t - halted_s) / BLOCK_S, 1 + 40 * resynced_s))
    if script.topic == "stuck" and is_defective and resynced_s < inf:
        height = 1
    asked = height if path == "/facts" else int(path.rpartition("/")[2])
    branch = "b" if script.topic == "rewrite" and is_defective and t < script.at + script.size else "a"
    return {"height": asked, "hash": f"0x{branch}{asked:063}"} if asked <= height else None


class Store:
    """Acknowledges writes. While the defect lasts, one in four is slow."""

    def __init__(self, script: Script) -> None:
        self._script, self._count = script, 0

    def serve(self, node: str, request: bytes, now: float) -> Reply:
        script = self._script
        self._count += 1
        is_slow = script.at <= now - script.zero < script.heal and self._count % 4 == 0
        return Reply(200, "{}", script.size if is_slow else 0.005)
