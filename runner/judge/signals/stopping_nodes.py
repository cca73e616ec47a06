"""The bounds that a node broke while it was stopping. It owes none then, so they are only a caveat."""

from __future__ import annotations

from dataclasses import replace

from runner.evidence.decision.view import View
from runner.evidence.findings.finding import Answer
from runner.judge.signals.expressions import evaluate, leaves
from runner.scenario.model import Is, That


def exempted_failure(that: That, view: View) -> str:
    """Describe how a bound on a reported fact would fail if the stopping nodes counted; "" if not."""
    now = view.now
    if not all(isinstance(leaf, Is) and leaf.bound.fact in view.memory.known for leaf in leaves(that)):
        return ""
    stopping = {
        stop.node: view.node(stop.node)._replace(status="running")
        for stop in view.memory.processes.stops
        if stop.began <= now.t + now.took_s and now.t <= stop.end
        if view.node(stop.node).answers and not view.is_running(stop.node)
    }
    if not stopping:
        return ""
    finding = evaluate(that, replace(view, now=replace(now, nodes={**now.nodes, **stopping})))
    text = f"a node is not checked while it stops; at {view.at(now.t)}: {finding.reason}"
    return text if finding.answer is Answer.VIOLATED else ""
