"""Keeps the steps that inject nothing from passing for faults in a gate."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from faults.control import Control
from runner.campaigns.gate.network_support import load_series
from runner.campaigns.model import Series
from runner.plan.control_trial import CLAIM
from runner.scenario.model import Scenario
from runner.scenario.problems import Loc, Report


def with_controls_marked(
    entry: Sequence[Series], scenario: Scenario, loc: Loc, report: Report
) -> list[Series]:
    """Return an entry's series with ``has_faults``. Report a control that has no fault to compare with.

    ``scenario`` has the default values of any parameters that the entry sweeps.
    """
    timelines = [((load_series(one).scenario if one.values else None) or scenario).timeline for one in entry]
    controls = [[step.name for step in steps if isinstance(step.fault, Control)] for steps in timelines]
    if all(controls):
        text = f"the step '{controls[0][0]}' of '{scenario.name}' is a control, so the gate would not test it"
        report.add(loc, f"{text}: give it targets, or add 'sweep: true' with values that do")
    return [
        replace(one, has_faults=any(CLAIM not in step.fault.claims() for step in steps))
        for one, steps in zip(entry, timelines, strict=True)
    ]
