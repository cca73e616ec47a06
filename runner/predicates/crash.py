"""The ``no_crash`` predicate: no node's program exits unless a fault stops it."""

from __future__ import annotations

from collections.abc import Collection
from math import inf
from typing import TYPE_CHECKING, ClassVar

from runner.predicates.evidence import Coverage, Evidence, Gap, Needs, NodeEvidence, Observed
from runner.predicates.node_predicate import NodePredicate
from runner.records.cause import Cause

if TYPE_CHECKING:
    from runner.predicates.view import View

_OLD_JOURNAL = "this journal records only main processes, so a crash under a wrapper script would not show"
_UNDER_WRAPPER = "start the node's program with 'exec', and have long-running helpers exit with code 0"


class NoCrash(NodePredicate, name="no_crash"):
    """Checks that no target's program exited, unless a fault stopped it.

    This includes a program under a wrapper script, but not the script's short-lived helpers.
    """

    cumulative: ClassVar[bool] = True

    def needs(self) -> Needs:
        """Return the observations needed; a crash counts even if a host was lost."""
        return Needs(when_idle="neither")

    def is_clean(self, view: View) -> bool:
        """Check that no node has crashed at any time."""
        return self.share == "all" and not view.memory.processes.crashes

    def examine(self, view: View) -> Evidence:
        """Find each target's first crash in the window, and the targets that were not watched throughout."""
        index, targets = view.memory.processes, view.targets(self)
        nodes: dict[str, NodeEvidence] = dict.fromkeys(targets, (Observed.MATCH, "did not crash"))
        gaps = _gaps(view, nodes.keys())
        nodes |= {node: (Observed.GAP, gap.text) for node, gap in gaps.items()}
        crashes = [
            crash for crash in index.crashes if view.since <= crash.t <= view.until and crash.node in nodes
        ]
        # A crash overrides a gap. Go in reverse, so that a node's earliest crash is the one that remains.
        for crash in reversed(crashes):
            nodes[crash.node] = (
                Observed.MISMATCH,
                f"exited unexpectedly at {view.at(crash.t)} ({crash.how}){crash.quote}",
            )
            gaps.pop(crash.node, None)
        return Evidence(
            nodes=nodes,
            share=self.share,
            summary="no node crashed",
            coverage=(Coverage("nodes watched for crashes", len(nodes) - len(gaps), len(nodes), minimum=0),),
            remedy=next((gap.remedy for gap in gaps.values()), ""),
            # An old journal watched only main processes, which matters only if no crash was found.
            caveats=() if index.records_coverage or crashes else (_OLD_JOURNAL,),
            distance=float(len(crashes)),
            unit="crashes",
            causes=tuple(Cause(output=crash.text) for crash in crashes[:1]),
        )


def _gap(view: View, node: str) -> Gap | None:
    """Return the reason why a crash of the node could have been missed, or None if there is none."""
    index = view.memory.processes  # the record of all nodes' process starts and exits
    until = view.now.t if view.until == inf else view.until  # an open-ended window is examined up to now
    if node in index.ambiguous:
        containers = index.ambiguous[node]
        text = f"is one of the containers of its pod ({containers}), but 'find' has no 'container'"
        return Gap(text, "name the node's container in 'find.container'")
    if node in view.memory.unfollowed:
        text = f"its processes cannot be observed ({view.memory.unfollowed[node]})"
        return Gap(text, "make sure that an agent can start on the node's new host")
    if view.phase == "always" and node in index.deployment_exits:
        remedy = "check the node's log; if it exits to wait for a dependency, order the start-up instead"
        return Gap("exited during the deployment, and was restarted", remedy)
    if index.watched_until(node) < until:
        text = "its processes were not watched to the end of the window"
        return Gap(text, "check the connection to the node's host and run again")
    if index.missing_since.get(node, inf) < until:
        text = f"its program has not been running since {view.at(index.missing_since[node])}"
        return Gap(text, "check the node's log for a failed start, and start the program with 'exec'")
    if crash := index.still_down(node, view.since, until):
        text = f"has not run since it crashed at {view.at(crash.t)}, before the window ({crash.how})"
        return Gap(text, "check for crashes in the whole run with 'always: no_crash'")
    if index.awaits_start(node, view.now.t) and view.node(node).status == "running":
        return Gap(
            "it was not seen again after a fault stopped it", "check the node's log for a failed start"
        )
    return None


def _gaps(view: View, targets: Collection[str]) -> dict[str, Gap]:
    """Return, for each target that may have crashed unnoticed in the window, why its result is unknown."""
    index = view.memory.processes
    gaps = {node: gap for node in targets if (gap := _gap(view, node))}
    # A suspect is an exit that may or may not be a crash, so it makes the node's result unknown.
    for suspect in index.suspects:
        if suspect.node in index.ambiguous:
            continue  # the node's container is not known, which ``_gap`` has already reported
        if view.since <= suspect.t <= view.until and suspect.node in targets:
            gaps[suspect.node] = Gap(
                f"may have crashed at {view.at(suspect.t)} ({suspect.how})",
                _UNDER_WRAPPER if suspect.program else "check the node's log for a failed start",
            )
    return gaps
