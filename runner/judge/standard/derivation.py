"""Derives from a healthy network, before its faults, what the standard checks can expect of it.

These observations in the steady state change the checks:

- No node of a group reports a declared fact for 10 s (``height`` and ``finalized``: 60 s). The group is
  exempt from ``agree`` and ``progress`` on that fact.
- ``head`` or ``state`` has no height, and differs between the nodes for 10 s. The fact is not compared.
- No lasting connection is observed for 10 s, as when each request opens its own. ``connected`` is not
  checked, unless a preset has a ``protocol`` and the peer graph is observable.
- The chain does not grow for 60 s, or for ``recovery`` if that is set. The chain is *idle*, so ``progress``
  is not checked, and no node may stay even one block behind. A chain must grow if a workload has ``find`` or
  ``register``. A single node that starts from a ``snapshot`` is idle after 20 s, and a gate accepts that.
- A growing chain pauses for over 3 s, and four times as long as before. ``progress`` allows pauses that are
  1.5 times as long.
- A node rejects every request of a workload. The node counts as read-only, and the verdict names it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from math import inf

from runner.evidence.decision import layer_split
from runner.evidence.decision.view import View
from runner.evidence.findings.finding import Answer
from runner.evidence.observed.block_interval import INTERVALS, SPREADS
from runner.judge.signals.expressions import evaluate, predicates
from runner.judge.standard.connection_lifetimes import ConnectionLifetimes
from runner.predicates.chain.progress import IntervalPredicate
from runner.predicates.connections.graph import adjacency
from runner.records.standard_checks import Derived
from runner.scenario.checks.standard_checks import STEADY, idle_after_s
from runner.scenario.checks.waivers import conditions
from runner.scenario.checks.windows import BEFORE_WITHIN_S, HOLD_S
from runner.scenario.model import Group, Scenario
from runner.scenario.observers.observe import points_in, protocols_of, queries_of
from runner.scenario.standard.chain import plain_facts
from runner.scenario.standard.conditions import declared_facts, is_offline_copy
from runner.scenario.standard.deadline import PAUSES_PER_DEADLINE, deadline_of

PATIENCE_S = 10.0
"""How long responding nodes have to connect, to agree on a plain value, or to report a further point."""
RANDOM_GAPS = 64
"""The mean of this many random gaps has a standard error of an eighth."""
MAX_MEASUREMENT_S = 180.0
_CHAIN_FACTS = ("height", "finalized")


class Derivation:
    """Follows the samples before the steady state. A later sample may take back any conclusion."""

    def __init__(self, scenario: Scenario) -> None:
        network = self._network = scenario.network
        self._idle_after_s = idle_after_s(scenario)
        self._protocols = protocols_of(network.observe, network.groups).values()
        steady = [one for one in scenario.expect if one.name == STEADY]
        self._paced = [
            check
            for check in predicates(*(one.that for one in steady))
            if isinstance(check, IntervalPredicate) and not check.interval
        ]
        self._plain = {
            fact: check
            for one in steady
            for check in conditions(one)
            if (fact := vars(check.predicate).get("fact")) in plain_facts(network)
        }
        self._responding_since = inf
        self._agreed_at: dict[str, float] = {}
        self._has_graph = False
        self._connections = ConnectionLifetimes()
        self._checks_connections = any(
            one.name == "connected" for one in predicates(*(e.that for e in steady))
        )
        self._rest_s = 0.0
        is_declared = scenario.recovery or network.recovery
        self._least_deadline_s = (
            inf if is_declared else deadline_of(replace(scenario, derived=Derived())).seconds
        )
        self.awaits_connections = self._checks_connections
        self.awaited = ""
        """What is still being measured, and must not be disturbed by a fault."""

    def update(self, view: View, *, all_respond: bool) -> Derived:
        """Return the conclusions as of the view's sample."""
        now = view.now.t
        if all_respond:
            self._responding_since = min(self._responding_since, now)
        waited_s = now - self._responding_since
        graph = adjacency(view, "overlay")
        # The nodes of a known protocol must connect, so there only a graph that cannot be seen is excused.
        self._has_graph |= graph is not None and (bool(self._protocols) or any(graph.values()))
        if graph is not None and all_respond and self._checks_connections and not self._protocols:
            self._connections.feed(now, graph)
        are_lasting = self._has_graph if self._protocols else self._connections.are_lasting
        self.awaits_connections = self._checks_connections and waited_s < PATIENCE_S and not are_lasting
        pause_s, gaps = max(self._pauses(view), default=(0.0, inf))
        self.awaited = self._awaited(waited_s, pause_s, gaps)
        for fact, check in self._plain.items():
            if evaluate(check, view).answer is not Answer.VIOLATED:
                self._agreed_at[fact] = now
        heights = view.memory.interval_estimators.get("height")
        if heights and (rest_s := heights.latest_outlier_s()) > HOLD_S:
            self._rest_s = max(self._rest_s, round(rest_s, 1))
        is_idle = (
            self._idle_after_s is not None and min(waited_s, now - last_rise(view)) >= self._idle_after_s
        )
        return Derived(
            pause_s=round(pause_s, 1),
            unreported=tuple(
                f"{group.name}.{fact}"
                for group in self._network.groups
                for fact in self._unreported(group, view, waited_s, is_idle=is_idle)
            ),
            unshared=tuple(
                fact
                for fact in self._plain
                if min(waited_s, now - self._agreed_at.get(fact, -inf)) >= PATIENCE_S
            ),
            rest_s=self._rest_s,
            idle=is_idle,
            unconnected=waited_s >= PATIENCE_S and (not self._has_graph or self._connections.are_short),
        )

    def _awaited(self, waited_s: float, pause_s: float, gaps: float) -> str:
        if self._connections.are_short and waited_s < PATIENCE_S:
            return "learning whether the nodes stay connected"
        may_set_deadline = 2 * PAUSES_PER_DEADLINE * pause_s > self._least_deadline_s
        if may_set_deadline and gaps < RANDOM_GAPS and waited_s < MAX_MEASUREMENT_S:
            return f"timing {RANDOM_GAPS} random blocks for the deadline (declare 'recovery' to skip)"
        return ""

    def _pauses(self, view: View) -> Iterator[tuple[float, float]]:
        """Yield each longest normal pause, with the number of gaps behind it; inf for regular blocks."""
        for check in self._paced:
            for part in layer_split.split(view, check, check.needs()):
                timing, memory = check.timing(part.view), part.view.memory
                if timing.interval_s is None:
                    continue
                estimator = memory.interval_estimators.get(check.fact)
                if estimator is None or timing.longest_gap_s <= INTERVALS * timing.interval_s:
                    yield timing.longest_gap_s, inf
                    continue
                mean_s, gaps = estimator.average()
                yield (
                    (1 + SPREADS) * mean_s if check.fact in memory.random_facts else timing.longest_gap_s,
                    gaps,
                )

    def _unreported(self, group: Group, view: View, waited_s: float, *, is_idle: bool) -> Iterator[str]:
        queries = () if group.helper or group.waits or group.byzantine else queries_of(self._network, group)
        optional = {fact for query in queries if query.protocol for fact in query.protocol.optional}
        must_grow = any(query.protocol and query.protocol.blocks == "always" for query in queries)
        must_grow &= not is_offline_copy(self._network)
        declared = declared_facts(queries)
        for fact in sorted(points_in(queries) | declared & {*_CHAIN_FACTS, *self._plain}):
            patience_s = BEFORE_WITHIN_S if fact in _CHAIN_FACTS else PATIENCE_S
            is_overdue = fact in optional or (not must_grow and (is_idle or waited_s >= patience_s))
            if is_overdue and all(view.fact(node, fact) is None for node in group.members):
                was_reported = any(node in view.of_layer(node).memory.series(fact) for node in group.members)
                yield from () if was_reported else (fact,)


def last_rise(view: View) -> float:
    """Return when the chain last grew, in any layer."""
    layers = view.memory.by_layer.values() or (view.memory,)
    estimators = (layer.interval_estimators.get(fact) for layer in layers for fact in _CHAIN_FACTS)
    return max((one.rises[-1][0] for one in estimators if one and one.rises), default=-inf)
