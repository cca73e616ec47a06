"""Replacement of a deployed node's container, which the runner performs before its next start."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Iterable

from faults.agent.event_loop import now
from faults.agent.node_state import Emit, Node, PendingReplacement


def request_replacement(emit: Emit, node: Node, resume: Callable[[], None]) -> bool:
    """Ask the runner to replace the node if its start needs that; return whether the start must wait."""
    if node.replacement is not None:
        return True
    version = node.want.version or node.spec.version
    if not node.spec.replaceable or not (node.absent or node.wipe_due is not None or version != node.version):
        return False
    node.replacement = PendingReplacement(version, node.wipe_due, resume)
    node.expected = True  # a supervisor may have restarted the old container
    emit("replace", node=node.name, version=version, wipe=node.wipe_due is not None, done=False)
    node.wipe_due = None
    return True


def kill_obsolete(node: Node, pids: Iterable[int]) -> None:
    """Kill processes of the old container if its restart policy has revived it during a replacement."""
    for pid in pids if node.replacement is not None and node.spec.back else ():
        node.released_at = now()
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def finish_replacement(emit: Emit, node: Node, gone: bool | None, why: str) -> None:
    """Report the wipe, if any, and resume the start. Raises ValueError if none was requested."""
    pending, node.replacement = node.replacement, None
    if pending is None:
        raise ValueError(f"{node.name} is not being replaced")
    node.version, node.absent = pending.version, False
    emit("replace", node=node.name, version=pending.version, wipe=pending.wiped_at is not None, done=True)
    if pending.wiped_at is not None:
        emit("wiped", node=node.name, gone=gone, why=why, at=pending.wiped_at)
    node.released_at = now()
    if not node.unwanted:
        node.expected = False
        pending.resume()
