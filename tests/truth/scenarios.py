"""The scenario of a simulated run, read by the product's own parser."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from types import SimpleNamespace
from typing import Any

from faults.fault import NodeInfo
from runner.predicates.predicate import catalogue
from runner.scenario.checks.expectations import read_expectation, with_default_names
from runner.scenario.document.parse_context import Context
from runner.scenario.loader import load
from runner.scenario.model import Scenario
from runner.scenario.problems import Position, Report
from tests.builders.formats import OWN_CHECKS
from tests.truth.expectations import Expectation, points_needed
from tests.truth.timeline import STEP
from tests.truth.visibility import Queries


def driver_of(scenario: Scenario, link: Any) -> Any:
    """Return as much of a driver as observation and workloads use."""
    groups = scenario.network.groups
    nodes = [NodeInfo(name, group.name, i + 1) for group in groups for i, name in enumerate(group.members)]
    return SimpleNamespace(link=link, nodes=nodes, network=scenario.network)


def scenario_of(nodes: int, queries: Queries, expectations: Sequence[Expectation]) -> Scenario:
    """Parse the expectations and add them to a cached scenario, which is much faster than loading it all."""
    context = Context(Report(lambda loc, key: Position("generated")), {}, _predicates())
    read = [read_expectation(e.source(), ("expect", i), context, i) for i, e in enumerate(expectations)]
    assert not context.report.found, context.report.found
    names = {check.name for expectation in expectations for check in expectation.checks}
    if queries.topic == "chain":
        points = {fact for e in expectations for check in e.checks for fact in points_needed(check)}
        queries = replace(queries, points=tuple(sorted(points)))
    find = queries.topic == "ledger" or "nothing_lost" in names
    return replace(
        _base(nodes, queries, find=find, read="no_stale_read" in names), expect=with_default_names(read)
    )


_predicates = cache(catalogue)


@cache
def _base(nodes: int, queries: Queries, *, find: bool, read: bool) -> Scenario:
    """Return a scenario without expectations. The judge takes the fault from the journal, not from here."""
    network = {"driver": "local", "nodes": {"count": nodes, "run": ["node"]}, "observe": queries.observe()}
    timeline = [{"at": "1s", "for": "8s", "isolate": "n3", "name": STEP}]
    workload = {"workload": queries.workload(find=find, read=read)} if queries.lookup else {}
    loaded = load({**OWN_CHECKS, "network": network | {"quorum": "1/2"}, "timeline": timeline, **workload})
    assert loaded.scenario is not None, loaded.problems
    return loaded.scenario
