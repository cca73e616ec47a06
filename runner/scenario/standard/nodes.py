"""The standard checks on processes and connections."""

from __future__ import annotations

from collections.abc import Iterator

from runner.predicates.connections.graph import Connected
from runner.predicates.standard.panics import NoCrashOrPanic
from runner.predicates.standard.recovery import RunningUp
from runner.records.standard_checks import NotChecked
from runner.scenario.checks.waivers import waivers_of
from runner.scenario.model import Scenario
from runner.scenario.observers.observe import protocols_of
from runner.scenario.standard.conditions import (
    Condition,
    has_peers,
    named,
)


def up(scenario: Scenario) -> Iterator[Condition]:
    """Require every node that no fault has stopped."""
    yield named(RunningUp())


def connected(scenario: Scenario) -> Iterator[Condition]:
    """Require one peer graph, if the steady state showed lasting connections."""
    if has_peers(scenario.network):
        no_graph = NotChecked("connected", "the nodes had no lasting connections before the faults")
        yield no_graph if scenario.derived.unconnected else named(Connected())


def no_crash(scenario: Scenario) -> Iterator[Condition]:
    """Watch the helpers too."""
    groups = scenario.network.groups
    has_helpers = any(group.helper for group in groups)
    protocols = protocols_of(scenario.network.observe, groups).values()
    fatal = tuple(dict.fromkeys(line for protocol in protocols for line in protocol.fatal))
    allowed = tuple(dict.fromkeys(waiver.line for waiver in waivers_of(scenario) if waiver.line))
    of = tuple(group.name for group in groups) if has_helpers else None
    yield named(NoCrashOrPanic(fatal=fatal, allowed=allowed, of=of))
