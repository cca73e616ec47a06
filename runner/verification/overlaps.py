"""Steps that reach a node before it is back from an earlier step, which leaves one of them unverified."""

from __future__ import annotations

from collections.abc import Iterator

from runner.state.desired_state import AppliedState
from runner.state.index import JournalIndex

REMEDY = "space the steps further apart, or run fewer trials at once"

_SAME_INSTANT_S = 0.001
"""Steps this close together are simultaneous. The journal rounds the times of state changes."""


def overtaken_upgrade(
    index: JournalIndex, node: str, version: str, span: tuple[float, float], started: float | None
) -> str:
    """Describe a wipe or second upgrade that came before the node had started as ``version``, or return "".

    The upgrade to ``version`` is then unverified, because that version never ran on the node's old data.
    ``span`` is the upgrade's interval. ``started`` is when the node started as ``version``, or None if no
    start was reported. Times are on the run clock.
    """
    for change, action in _data_changes(index, node, version, span):
        if started is None or started > change.at:
            return (
                f"{node} was due to {action} at {change.scheduled_at - index.start:.2f} s, before it had "
                f"started as {version} on its old data; {REMEDY}"
            )
    return ""


def _data_changes(
    index: JournalIndex, node: str, version: str, span: tuple[float, float]
) -> Iterator[tuple[AppliedState, str]]:
    """Yield each change within ``span`` that wipes the node or switches it away from ``version``.

    Each change comes with a phrase for messages, such as "be wiped" or "switch to v3".
    """
    start, end = span
    previous_state_wipes = False
    previous_version = None
    for change in index.model_timeline.changes:
        current_version = change.state.get("versions", {}).get(node)
        if start - _SAME_INSTANT_S <= change.scheduled_at <= end + _SAME_INSTANT_S:
            if node in change.wiped() and not previous_state_wipes:
                yield change, "be wiped"
            elif previous_version == version and current_version not in (None, version):
                yield change, f"switch to {current_version}"
        # After a kill with a wipe, each state has the ``wipe`` flag for as long as the node stays down. Only
        # the first of those states removes data.
        node_status = change.state.get("status", {}).get(node, {})
        previous_state_wipes = bool(node_status.get("wipe"))
        previous_version = current_version


def early_restart(index: JournalIndex, node: str, due: float) -> str:
    """Explain that a restart came too early, while the node's container was being replaced; or return "".

    A wipe or an upgrade can replace the container. For example, a wipe begins at 10 s and the node starts
    again at 15 s. A restart that is ``due`` at 12 s then has no process to restart. ``due`` is on the run
    clock.
    """
    # An event that is not ``done`` marks the beginning of a replacement.
    begun_replacements = [
        event
        for event in index.replacements
        if event["node"] == node and not event["done"] and event["t"] < due
    ]
    process_start_times = [
        event["t"]
        for event in index.lifecycle_events
        if event["event"] == "started" and event.get("node") == node
    ]
    last_process_start = max((t for t in process_start_times if t <= due), default=None)
    if not begun_replacements:
        return ""
    # If the node had never run, the replacement is only its first start, which a step requested.
    if last_process_start is None:
        return ""
    replacement = begun_replacements[-1]
    if last_process_start >= replacement["t"]:  # the node is already back from it
        return ""
    cause = "a wipe" if replacement["wipe"] else "an upgrade"
    return (
        f"{node} was due to restart at {due - index.start:.2f} s, before it was back from {cause}; {REMEDY}"
    )
