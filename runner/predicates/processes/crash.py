"""The ``no_crash`` predicate: no node's program exits unless a fault stops it."""

from __future__ import annotations

from collections.abc import Collection
from math import inf
from typing import TYPE_CHECKING, ClassVar

from faults.fields import DurationField
from runner.evidence.findings.evidence import Coverage, Evidence, Gap, Needs, NodeEvidence, Observed
from runner.evidence.findings.spans import NEVER, Spans
from runner.predicates.node_predicate import NodePredicate
from runner.records.cause import Cause

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.evidence.observed.process_index import Crash
    from runner.evidence.observed.stops import Stop

_OLD_JOURNAL = "this journal records only main processes, so a crash under a wrapper script would not show"
_UNDER_WRAPPER = "start the node's program with 'exec', and have long-running helpers exit with code 0"
_IN_STOP = "set 'log' or 'stop.clean_codes' in the node's group; exit codes may need Linux 6.15"
_PROBE_UNKNOWN = (
    "let Seatrial list the namespace's events, or make the fault shorter than the probe's threshold"
)
_NO_STOP = "no target was stopped gracefully, so 'stop_within' checked nothing"
_NO_CODE = "the exit code of a graceful stop is unknown, so a fatal signal would not show"


class NoCrash(NodePredicate, name="no_crash"):
    """Checks that no target's program exited, unless a fault stopped it.

    This includes a program under a wrapper script, but not the script's short-lived helpers. A graceful stop
    is a crash if it ends in a fatal signal, a panic, or a code that the group's ``stop.clean_codes`` omits.
    In format 2, those codes default to 0, the code of the stop signal, and those of the previous version.

    Under a script without ``exec``, the check can miss a child that lives for less than 0.5 s and, before
    Linux 6.15, a worker's fatal signal. Up to three children may exit with code 0 before the node is ready.
    The result is unknown if Docker or systemd restarted a node, and their records neither prove nor exclude a
    crash.
    """

    detects_defect = "crash"
    cumulative: ClassVar[bool] = True
    allows_no_grace = True
    stop_within: DurationField | None = None
    """Maximum duration of each graceful stop. Default: a slow or forced stop is no violation."""

    def needs(self) -> Needs:
        """Return the observations needed; a crash counts even if a host was lost."""
        return Needs(when_idle="neither")

    def is_clean(self, view: View) -> bool:
        """Check that no node has crashed at any time."""
        index = view.memory.processes
        has_exits = index.crashes or index.probe_restarts
        return self.share == "all" and not has_exits and not (self.stop_within and index.stops)

    def examine(self, view: View) -> Evidence:
        """Find each target's first crash in the window, and the targets that were not watched throughout."""
        index, targets = view.memory.processes, view.targets(self)
        nodes: dict[str, NodeEvidence] = dict.fromkeys(targets, (Observed.MATCH, "did not crash"))
        gaps = _gaps(view, nodes.keys())
        crashes = [crash for crash in index.crashes if _is_in_window(view, crash) and crash.node in nodes]
        limit_s = self.stop_within.seconds(view.units) if self.stop_within else inf
        stops = [stop for stop in _stops(view) if stop.node in nodes] if self.stop_within else []
        slow = [stop for stop in stops if stop.began + limit_s < stop.end < inf]
        for stop in stops:
            if stop.outcome == "forced" or (stop.end == inf and view.phase == "always"):
                text = f"was not seen to finish the stop that began at {view.at(stop.began)}"
                gaps[stop.node] = Gap(text, "set 'stop.timeout' in its group to 'stop_within' or more")
        nodes |= {node: (Observed.GAP, gap.text) for node, gap in gaps.items()}
        failures = [
            (
                crash.t,
                crash.node,
                f"exited unexpectedly at {view.at(crash.t)} ({crash.how}){crash.quote or _hint(crash)}",
            )
            for crash in crashes
        ]
        for stop in slow:
            took = "had not stopped after" if stop.forced else "stopped only after"
            text = f"was signalled at {view.at(stop.began)} and {took} {stop.end - stop.began:.1f} s"
            failures.append((stop.end + 1e-6, stop.node, f"{text} ({self.stop_within} wanted)"))
        # A node's earliest failure overrides later ones and gaps. A stop that crashed is named as a crash.
        nodes |= {node: (Observed.MISMATCH, text) for _, node, text in sorted(failures, reverse=True)}
        gaps = {node: gap for node, gap in gaps.items() if nodes[node][0] is Observed.GAP}
        # An old journal watched only main processes, which matters only if no crash was found.
        caveats = [] if index.records_coverage or crashes else [_OLD_JOURNAL]
        caveats += [_NO_STOP] if self.stop_within and not stops else []
        caveats += [_NO_CODE for stop in _stops(view) if stop.node in nodes and stop.code is None][:1]
        caveats += [
            f"{stop.node} logged a panic in a stop that then ended normally: {stop.text}"
            for stop in _stops(view)
            if stop.node in nodes and stop.text and stop.outcome == "clean"
        ][:1]
        caveats += [
            f"{unusual[0] or 'the program'} of {stop.node} ended a stop with exit code {unusual[1]}: "
            "check its log, and set 'stop.clean_codes'"
            for stop in _stops(view)
            if stop.node in nodes and stop.outcome == "clean" and (unusual := stop.unusual_exit)
        ][:1]
        caveats += dict.fromkeys(
            f"a fault made the {restart.probe} of {restart.node} fail, which restarted it: that is no crash"
            for restart in index.probe_restarts
            if _is_in_window(view, restart) and restart.node in nodes
        )
        return Evidence(
            nodes=nodes,
            share=self.share,
            summary="no node crashed",
            coverage=(Coverage("nodes watched for crashes", len(nodes) - len(gaps), len(nodes), minimum=0),),
            remedy=next((gap.remedy for gap in gaps.values()), ""),
            caveats=tuple(caveats),
            distance=float(len(crashes)) if crashes or not slow else None,
            unit="crashes",
            occurred_at=min((t for t, _, _ in failures), default=None),
            causes=tuple(Cause(output=crash.text) for crash in crashes[:1]),
            outages=NEVER if crashes else Spans((stop.began, stop.end) for stop in slow),
            allowed_s=limit_s if slow else 0.0,
            # An earlier forced stop does not explain how a node stops.
            explained_by=(frozenset(),) if slow or any(crash.in_stop for crash in crashes) else (),
        )


def _hint(crash: Crash) -> str:
    is_plain_error = crash.in_stop and not crash.program and crash.code in (1, 255)
    return f"; if that code is normal, give its group stop: {{clean_codes: [{crash.code}]}}" * is_plain_error


def _is_in_window(view: View, crash: Crash) -> bool:
    return view.claimed(crash.node).has_event(crash.t, ends_stop=crash.in_stop)


def _stops(view: View) -> list[Stop]:
    """Return the graceful stops that ended in the window, or began in it and never ended."""
    return [
        stop
        for stop in view.memory.processes.graceful_stops
        if view.claimed(stop.node).has_event(stop.end if stop.end < inf else stop.began, ends_stop=True)
    ]


def _gap(view: View, node: str) -> Gap | None:
    """Return the reason why a crash of the node could have been missed, or None if there is none."""
    index = view.memory.processes  # the record of all nodes' process starts and exits
    until = view.now.t if view.until == inf else view.until  # an open-ended window is examined up to now
    until = min(until, view.honest_until(node))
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
        if _is_in_window(view, suspect) and suspect.node in targets:
            remedy = _UNDER_WRAPPER if suspect.program else "check the node's log for a failed start"
            remedy = _PROBE_UNKNOWN if suspect.probe else remedy
            text = f"may have crashed at {view.at(suspect.t)} ({suspect.how})"
            gaps[suspect.node] = Gap(text, _IN_STOP if suspect.in_stop else remedy)
    for stop in _stops(view):
        if stop.node in targets and stop.outcome == "unknown" and (code := stop.unexplained_code):
            line = f"if that code is normal, give its group stop: {{clean_codes: [0, {code}]}}"
            text = f"ended a graceful stop at {view.at(stop.end)} with exit code {code}; {line}"
            gaps[stop.node] = Gap(text, "check the end of the node's log for an error")
    return gaps
