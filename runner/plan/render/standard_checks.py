"""The standard checks of a plan, as text and as JSON data. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict
from typing import Any

from runner.networks.drivers import is_created
from runner.plan.descriptions import format_time
from runner.scenario.checks.standard_checks import standard_checks
from runner.scenario.checks.waivers import conditions
from runner.scenario.model import Expectation, Named, Scenario

RELAPSE = "'seatrial run' watches the last recovery until that deadline, unless it is --brief"
FINAL_STOP = "at the end, one node of each version that no step has stopped gracefully is stopped"


def lines(scenario: Scenario) -> Iterator[str]:
    """Describe each check, then the waivers, and what the network file gives nothing to check."""
    if not scenario.standard:
        return
    checks = standard_checks(scenario)
    for one in checks.expectations:
        within = format_time(one.within.seconds()) if one.within else ""
        when = {
            "before": f"before the faults, within {within}",
            "after": f"within {within} of each fault's end",
        }
        yield f"{one.name} ({when.get(one.phase, 'always')}): {', '.join(map(_describe, conditions(one)))}"
    is_declared = scenario.recovery or scenario.network.recovery
    yield f"recovery deadline: {checks.deadline}" + ("" if is_declared else "; slow blocks lengthen it")
    if any(one.phase == "after" for one in checks.expectations):
        yield RELAPSE
    if "graceful_stop" in scenario.standard and is_created(scenario.network):
        yield FINAL_STOP
    for waiver in checks.waivers:
        scope = ", ".join(
            filter(None, (waiver.fact, waiver.line and repr(waiver.line), *waiver.nodes, *waiver.steps))
        )
        check = f"{waiver.check} ({scope})" if scope else waiver.check
        yield f"waived: {check}, by the {waiver.source}: {waiver.reason}"
    for gap in checks.not_checked:
        yield f"not checked: {gap.check}, because {gap.reason}"


def as_json(scenario: Scenario) -> dict[str, Any]:
    """Return the same as ``lines``, as plain data."""
    checks = standard_checks(scenario)
    return {
        "deadline_s": checks.deadline.seconds,
        "expectations": [_data(expectation) for expectation in checks.expectations],
        "waivers": [
            asdict(one) | {"steps": list(one.steps), "nodes": list(one.nodes)} for one in checks.waivers
        ],
        "not_checked": [asdict(one) for one in checks.not_checked],
    }


def _data(expectation: Expectation) -> dict[str, Any]:
    return {
        "name": expectation.name,
        "phase": expectation.phase,
        "within_s": expectation.within.seconds() if expectation.within else None,
        "that": [_describe(check) for check in conditions(expectation)],
    }


def _describe(check: Named) -> str:
    fields = vars(check.predicate)
    details = [fields.get("fact"), fields.get("load")]
    details += (f"{key} {' '.join(fields[key])}" for key in ("of", "but") if fields.get(key))
    details += [f"within {fields['within']}"] if fields.get("within") else []
    return " ".join(filter(None, (check.predicate.name, *details)))
