"""Judging of journals with planted defects, within a budget of work."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from runner.judge.blind_spots.periods import progress_checks
from runner.judge.judge import judge
from runner.judge.planting.defects import Events, NotPlanted, Planted
from runner.judge.planting.plant import plant
from runner.judge.state.index import node_of
from runner.predicates.layers import Layers
from runner.records.blind_spots import Defect
from runner.scenario.layers import declarations
from runner.scenario.model import Expectation, Scenario

MOMENTARY: frozenset[Defect] = frozenset(["crash", "rollback"])
"""Defects that are planted with an immediate recovery, which is the form that is easiest to miss."""
CLOCK_FACTS = frozenset(["layer", "slot", "epoch", "round"])
"""Counters that follow the clock, and keep rising when a chain halts."""


class OverBudgetError(Exception):
    """The analysis needs more replays of the journal than it may use."""


class Replays:
    """Plants defects into one run's journal, and judges the results."""

    def __init__(self, scenario: Scenario, events: Events, budget: float) -> None:
        """Prepare to judge altered copies of the journal ``events``, at most ``budget`` times.

        ``before`` expectations are left out: they only define the steady state.
        """
        self.events = events
        self.expectations = tuple(
            expectation for expectation in scenario.expect if expectation.phase != "before"
        )
        self._scenario, self._budget = scenario, budget
        # A planted halt must freeze the facts that the scenario expects to rise, except those that follow the
        # clock, such as ``slot``.
        self._counters = {check.fact for check in progress_checks(scenario)} - CLOCK_FACTS
        node_entries = next((event.get("nodes", ()) for event in events if event["event"] == "run"), ())
        nodes = tuple(map(node_of, node_entries))
        self.layers = Layers(nodes, declarations(scenario.network))

    def plant(
        self, defect: Defect, node: str, at: float, load: str | None, into: Events | None = None
    ) -> Planted | NotPlanted:
        """Return a copy of the run's journal that looks as if ``node`` had a defect from the time ``at`` on.

        If the defect would change nothing in the journal, return the reason instead. ``load`` names the
        workload of a lost write. To combine defects, pass a journal that already has some as ``into``.
        """
        events = into or self.events
        is_permanent = defect not in MOMENTARY
        nodes_by_layer = tuple(self.layers.members.values())  # such as beacon and execution clients
        return plant(
            events,
            defect,
            node,
            at,
            is_permanent=is_permanent,
            counters=self._counters,
            load=load,
            layers=nodes_by_layer,
        )

    def failing(self, events: Events, expectations: Sequence[Expectation]) -> dict[str, Expectation]:
        """Judge a journal against these expectations, and return those that do not hold.

        The keys are the names of the results in the verdict. An expectation with several windows has one
        result for each, such as "recovers (split.2)".

        Each call with any expectations uses one replay of the budget. Raises OverBudgetError if none is left.
        """
        if not expectations:
            return {}
        self._budget -= 1
        if self._budget < 0:
            raise OverBudgetError
        verdict = judge(replace(self._scenario, expect=tuple(expectations)), events, stages=False)
        # Map every name that a result may have, with or without an occurrence, to its expectation.
        by_name: dict[str, Expectation] = {}
        for result in verdict.expectations:
            for expectation in expectations:
                by_name[f"{expectation.name} ({result.of})"] = expectation
        by_name |= {expectation.name: expectation for expectation in expectations}
        return {
            result.name: by_name[result.name] for result in verdict.expectations if result.verdict != "held"
        }
