"""The ``check`` request: an expectation that a client adds to a run in progress."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from runner.engine.control.state import RequestRefused
from runner.engine.control.timeline_handlers import Reply, TimelineContext
from runner.judge.signals.expressions import leaves, patterns, probes
from runner.plan import edits
from runner.plan.model import Plan
from runner.records.events.run import CheckEvent
from runner.records.events.writing import emit
from runner.scenario.model import Named, Scenario


def start_check(live: TimelineContext, message: Mapping[str, Any], reply: Reply) -> None:
    """Handle a client's request to evaluate one more expectation from now on.

    Journal the request, and reply with a scenario that contains only this expectation. Raises RequestRefused
    if the timeline is not running, the run lacks the data, or the name is taken.
    """
    if live.has_ended or live.clock.zero is None:  # ``zero`` is None until the steady state is reached
        raise RequestRefused(live.why or "the run is not in progress")
    plan = live.run_control.retired.restore(live.scheduler.plan)
    expectation = {**message["expect"], **_phase(plan, live.clock.timeline())}
    scenario = edits.with_only(edits.with_actual_durations(plan), [expectation])
    _require_observed(scenario, plan.scenario)
    name = scenario.expect[0].name
    if any(other.name == name for other in live.expected):
        raise RequestRefused(f"the scenario already has an expectation named '{name}': choose another name")
    # ``origin`` is what the expectation's deadline counts from: the client's call, or the fault.
    emit(live.write, CheckEvent, name=name, origin="call" if message.get("from_call") else "fault")
    reply({"scenario": scenario.resolved, "expect": expectation})


def _phase(plan: Plan, now_s: float) -> dict[str, str]:
    """Return the expectation's phase: during the newest active fault, else after the last to end."""
    started = [occurrence for occurrence in plan.occurrences if occurrence.start_s <= now_s]
    if active := [
        occurrence for occurrence in started if occurrence.end_s is None or occurrence.end_s > now_s
    ]:
        return {"during": max(active, key=lambda occurrence: occurrence.start_s).name}
    if started:
        return {"after": max(started, key=lambda occurrence: occurrence.last_s).name}
    return {"before": "faults"}


def _require_observed(scenario: Scenario, running: Scenario) -> None:
    """Raise RequestRefused if the run in progress cannot evaluate a newly added expectation.

    ``scenario`` contains only that expectation, and ``running`` is the scenario of the run. Some predicates
    are decided only after the run. A log pattern or a probe has data only if the run has collected it from
    the start.
    """
    remedy = "add it to the scenario file as an 'always' expectation"
    for leaf in leaves(scenario.expect[0].that):
        if isinstance(leaf, Named) and leaf.predicate.afterwards:
            raise RequestRefused(f"'{leaf.predicate.name}' is decided at the end of the run: {remedy}")
    new_patterns = patterns(scenario).keys() - patterns(running).keys()
    if new_patterns or probes(scenario).keys() - probes(running).keys():
        raise RequestRefused(f"a log pattern or probe must be known when the network starts: {remedy}")
