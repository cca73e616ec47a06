"""The versions that ran, and were never stopped gracefully.

After the last recovery, Seatrial gracefully stops one node of each group and version that no step has
stopped. It does so only in a network that the trial has started or deployed, and does not stop helpers. A
conflict or rollback that a node reports meanwhile counts too.

Your own ``no_crash`` in ``always`` also judges this final stop, including its ``stop_within``. A waiver of
``graceful_stop`` without ``steps`` cancels the stop, so ``expect`` then has none to judge.

The stop has its group's timeout, and counts neither towards ``--timeout`` nor towards the verdict's duration.
Ctrl-C during the stop interrupts the trial.
"""

from __future__ import annotations

from math import inf
from typing import NamedTuple

from runner.judge.verdict.node_versions import declared_version
from runner.records.standard_checks import AppliedWaiver, NotChecked
from runner.scenario.checks.waivers import is_named
from runner.scenario.model import Group, Network
from runner.state.index import JournalIndex

_JUDGED = ("clean", "crashed", "forced", "unknown")


class Unstopped(NamedTuple):
    """A version of a group's program, and the nodes that have it at the end."""

    group: Group
    version: str
    nodes: tuple[str, ...]
    was_tried: bool

    def not_checked(self) -> NotChecked:
        """Describe the crash that the run could not have shown."""
        program = f"version '{self.version}'" if self.version else "the program"
        program += "" if self.group.name == "nodes" else f" of {self.group.name}"
        reason = f"no graceful stop of {program} was tried; restart a node that runs it, with 'signal: term'"
        if self.was_tried:
            reason = f"a graceful stop of {program} began, but was cut short"
        return NotChecked("graceful_stop", reason, "never_stopped")


def unstopped_versions(
    index: JournalIndex, network: Network, waivers: tuple[AppliedWaiver, ...] = ()
) -> list[Unstopped]:
    """Return each group's versions that no node, other than a waived one, was seen to stop."""
    own = [waiver for waiver in waivers if waiver.check == "graceful_stop" and not waiver.steps]
    if not all(waiver.nodes for waiver in own):
        return []
    own += (waiver for waiver in waivers if waiver.check == "no_crash" and not waiver.steps)
    waived = [name for waiver in own for name in waiver.nodes]
    joins, found = index.model_timeline.joins(), []
    for group in (group for group in network.groups if not group.helper):
        members = [
            node
            for node in group.members
            if joins.get(node, 0.0) < inf and not is_named(node, group.name, waived)
            if node not in index.byzantine.since
        ]
        states = [{}, *(change.state for change in index.model_timeline.changes)]
        ran = dict.fromkeys(
            state.get("versions", {}).get(node) or group.version or "" for state in states for node in members
        )
        stops = {
            (declared_version(index, group, stop.node, stop.process_started), stop.outcome)
            for stop in index.processes.graceful_stops
            if stop.node in members
        }
        stopped = {version for version, outcome in stops if outcome in _JUDGED}
        for version in (version for version in ran if version not in stopped):
            nodes = tuple(node for node in members if declared_version(index, group, node, inf) == version)
            found.append(Unstopped(group, version, nodes, (version, "interrupted") in stops))
    return found
