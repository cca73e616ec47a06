"""Keeps finished steps out of a running plan, so that an edit takes no longer for the steps before it."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from faults.fields import NAME
from runner.plan.edits import is_past, raw_steps
from runner.plan.model import Plan, PlannedOccurrence
from runner.plan.validate.ownership import START_UP_S
from runner.scenario.model import Step


class _Entry(NamedTuple):
    raw: Mapping[str, Any]
    step: Step
    occurrences: Sequence[PlannedOccurrence]


class RetiredSteps:
    """The steps that were taken out of a plan. The plan keeps its run-time decisions about them."""

    def __init__(self) -> None:
        self._entries: dict[str, _Entry] = {}
        self._positions: dict[str, int] = {}
        """Step → its index in the whole timeline."""

    @property
    def names(self) -> Collection[str]:
        """The steps that have been retired."""
        return self._entries.keys()

    def retire(
        self, plan: Plan, until_s: float, *, keep: Collection[str], upcoming: Sequence[Mapping[str, Any]]
    ) -> Plan:
        """Return the plan with only the steps that matter after ``until_s``; retired ones may return.

        These are the steps in ``keep``, the unfinished ones, and all that they or the ``upcoming`` steps
        refer to.
        """
        current = self._read(plan)
        needed = {name for name, entry in current.items() if name in keep or _matters(entry, plan, until_s)}
        unread = [*upcoming, *(current[name].raw for name in needed)]
        while unread:
            raw = unread.pop()
            if raw.get("after_recovery") and raw.get("name") not in plan.activated:
                return self.restore(plan)  # it waits for all steps above it
            # A word that only looks like a reference costs time, and does no harm.
            for name in set(re.findall(NAME, json.dumps(raw))) - needed:
                if entry := current.get(name) or self._entries.get(name):
                    needed.add(name)
                    unread.append(entry.raw)
        self._entries |= {name: entry for name, entry in current.items() if name not in needed}
        return self._with_only(plan, current, needed)

    def restore(self, plan: Plan) -> Plan:
        """Return the plan with all of its steps."""
        current = self._read(plan)
        return self._with_only(plan, current, {*current, *self._entries}) if self._entries else plan

    def _read(self, plan: Plan) -> dict[str, _Entry]:
        for name in plan.steps:
            self._positions.setdefault(name, len(self._positions))
        return {
            name: _Entry(raw, plan.steps[name], plan.index.by_name(name))
            for name, raw in raw_steps(plan).items()
        }

    def _with_only(self, plan: Plan, current: Mapping[str, _Entry], names: Iterable[str]) -> Plan:
        ordered = sorted(names, key=self._positions.__getitem__)
        if ordered == list(current):
            return plan
        entries = [current.get(name) or self._entries[name] for name in ordered]
        scenario = replace(
            plan.scenario,
            timeline=tuple(entry.step for entry in entries),
            resolved={**plan.scenario.resolved, "timeline": [entry.raw for entry in entries]},
        )
        occurrences = tuple(occurrence for entry in entries for occurrence in entry.occurrences)
        return replace(plan, scenario=scenario, occurrences=occurrences)


def _matters(entry: _Entry, plan: Plan, at_s: float) -> bool:
    if entry.step.roll or entry.step.onset:  # its nodes count as stopped while they start
        at_s -= START_UP_S
    return entry.step.name in plan.open_steps or not all(is_past(one, at_s) for one in entry.occurrences)
