"""The work that the runner does for a deployed node: replacing its container, and starting that.

The event ``replace`` asks for a new container, unless ``done`` is true, and the request ``replaced`` answers
it. The event ``start_due`` asks for a start. No other command runs for that node until the request
``start_ended``.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Iterable
from functools import partial

from faults.agent.event_loop import now
from faults.agent.node_state import Emit, Node, PendingReplacement


def request_replacement(emit: Emit, node: Node, resume: Callable[[], None]) -> bool:
    """Ask the runner to replace the node if its start needs that; return whether the start must wait.

    A replacement is needed if a step asks for it, or the node's container does not exist yet, is to be wiped,
    or has another version. The request is a ``replace`` event. ``resume`` continues the start afterwards.
    """
    if node.replacement is not None:  # already requested
        return True
    version = node.desired.version or node.spec.version
    needs_new_container = node.absent or node.wipe_due is not None or version != node.version
    if not node.spec.replaceable or not (needs_new_container or node.is_replacement_due):
        return False
    node.is_replacement_due = False
    node.replacement = PendingReplacement(version, node.wipe_due, resume)
    node.is_exit_expected = True  # a supervisor may have restarted the old container
    emit("replace", node=node.name, version=version, wipe=node.wipe_due is not None, done=False)
    node.wipe_due = None  # the replacement performs the wipe
    return True


def kill_obsolete(node: Node, pids: Iterable[int]) -> None:
    """Kill ``pids``, the processes of an old container that came back while it was being replaced.

    The container's restart policy can revive it in that time. Do nothing unless the node is being replaced
    and has a restart command.
    """
    restart_command = node.spec.back
    if node.replacement is None or not restart_command:
        return
    for pid in pids:
        node.released_at = now()  # so that the exit does not count as a crash
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def finish_replacement(emit: Emit, node: Node, gone: bool | None, why: str) -> None:
    """Complete a container's replacement, and resume its start. Raises ValueError if none is pending.

    ``gone`` is whether the wipe removed all data (None: unknown), and ``why`` gives the evidence.
    """
    pending, node.replacement = node.replacement, None
    if pending is None:
        raise ValueError(f"{node.name} is not being replaced")
    node.version, node.absent = pending.version, False
    node.is_new = True
    emit("replace", node=node.name, version=pending.version, wipe=pending.wiped_at is not None, done=True)
    if pending.wiped_at is not None:
        emit("wiped", node=node.name, gone=gone, why=why, at=pending.wiped_at)
    node.released_at = now()  # so that exits of the old container's processes do not count as crashes
    # Do not start a node that must be down or is being terminated.
    if not node.must_stop:
        node.is_exit_expected = False
        pending.resume()


def start_delegate(emit: Emit, node: Node) -> Callable[[], None] | None:
    """Return a function that asks the runner to start the node, or None if the agent starts it itself.

    ``spec.runner_starts`` says which starts the runner performs: ``all``, the ``first`` of each replacement
    container, or none.
    """
    is_first_start_of_container = node.is_new
    if node.spec.runner_starts == "all" or (node.spec.runner_starts and is_first_start_of_container):
        return partial(emit, "start_due", node=node.name)
    return None


def finish_start(node: Node, error: str | None) -> bool:
    """Record that the runner has finished starting the node, with ``error`` if the start failed.

    Returns whether a fault interrupted the start. Raises ValueError if the runner was not asked to start it.
    """
    # ``delegated`` is the callback that awaits the runner's result.
    on_finished, node.delegated = node.delegated, None
    if on_finished is None:
        raise ValueError(f"{node.name} is not being started")
    interrupted = node.is_start_interrupted
    # A replacement container stays new until one of its starts completes.
    node.is_new = node.is_new and (interrupted or error is not None)
    on_finished(error)
    return interrupted
