"""The standard checks on blocks and heights."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from faults.fields import Duration
from runner.predicates.chain.chain_safety import NeverBack, NoConflict
from runner.predicates.chain.progress import Progress
from runner.predicates.standard.chain_survival import UNTESTED, KeepsChain
from runner.predicates.standard.finality import RegainsFinality
from runner.predicates.standard.recovery import KeepsUp
from runner.predicates.standard.step_waivers import NoOtherConflict
from runner.records.standard_checks import Derived, NotChecked
from runner.scenario.checks.waivers import dated_waivers, waivers_of
from runner.scenario.model import Named, Network, Observe, Scenario
from runner.scenario.observers.observe import facts_of, points_in
from runner.scenario.standard.conditions import (
    Condition,
    declared_facts,
    has_peers,
    named,
    on_fact,
    queries_by_group,
    stood_still,
)
from runner.scenario.standard.deadline import deadline_of


def agree(scenario: Scenario) -> Iterator[Condition]:
    """Compare every point, and the heights of nodes that report no head."""
    if not has_peers(scenario.network):
        return
    groups = queries_by_group(scenario.network).values()
    points = {fact for queries in groups for fact in points_in(queries)}
    compare = partial(on_fact, scenario, KeepsUp, lag=0 if scenario.derived.idle else None)
    for fact in sorted(points, key=lambda fact: (fact != "head", fact)):
        yield from compare(fact, points_in)
    if any(fact.endswith(".head") for fact in scenario.derived.unreported):
        yield from compare("height", facts_of)
    else:
        yield from compare("height", _facts_without_head)
    for fact in plain_facts(scenario.network):
        queries = [query for own in groups for query in own if fact in query.facts]
        per = "height" if all("height" in declared_facts((query,)) for query in queries) else None
        if fact in scenario.derived.unshared:
            yield NotChecked("agree", f"'{fact}' is no point, and differs between healthy nodes", fact=fact)
        else:
            yield from compare(fact, per=per)


def _facts_without_head(queries: tuple[Observe, ...]) -> frozenset[str]:
    return frozenset() if "head" in points_in(queries) else facts_of(queries)


def plain_facts(network: Network) -> list[str]:
    """Return ``head`` and ``state`` if they are reported without a height, and so may mean anything."""
    queries = [query for own in queries_by_group(network).values() for query in own]
    return [fact for fact in ("head", "state") if fact in facts_of(queries) - points_in(queries)]


def progress(scenario: Scenario) -> Iterator[Condition]:
    """Require the pace of the steady state."""
    network, derived = scenario.network, scenario.derived
    for fact in ("height", "finalized"):
        for check in on_fact(
            scenario, Progress, fact, interval=_epoch(network, fact) or _paced(derived, fact)
        ):
            yield stood_still(network, "progress") if derived.idle and isinstance(check, Named) else check


def _epoch(network: Network, fact: str) -> Duration | None:
    """Return the interval of a fact that counts epochs, which would take too long to measure."""
    counts_epochs = any(
        one.units.get(fact) == "epoch" for own in queries_by_group(network).values() for one in own
    )
    return Duration(1, "epoch") if counts_epochs and "epoch" in network.units else None


def _paced(derived: Derived, fact: str) -> Duration | None:
    """Return an interval whose stall time covers the rest that the healthy chain took."""
    pause_s = derived.rest_s if fact == "height" else max(derived.rest_s, derived.pause_s)
    return Duration(pause_s / 2) if derived.rest_s else None


def no_conflict(scenario: Scenario) -> Iterator[Condition]:
    """Compare the finalized blocks that have a hash."""
    dated = (one for one in dated_waivers(scenario, "no_conflict") if one.fact in ("", "finalized"))
    if waivers := tuple((one.steps, one.nodes) for one in dated):
        return on_fact(scenario, NoOtherConflict, "finalized", points_in, waivers=waivers)
    return on_fact(scenario, NoConflict, "finalized", points_in)


def never_back(scenario: Scenario) -> Iterator[Condition]:
    """Watch ``finalized``, or else a durable ``height``."""
    deadline = Duration(deadline_of(scenario).seconds)
    resuming = tuple(
        name
        for one in waivers_of(scenario)
        if one.check == "never_back" and one.steps and one.fact in ("", "finalized")
        for name in one.nodes or ("nodes",)
    )
    yield from on_fact(scenario, RegainsFinality, "finalized", deadline=deadline, resuming=resuming)
    yield from on_fact(scenario, NeverBack, "height", _durable_facts)


def _durable_facts(queries: tuple[Observe, ...]) -> frozenset[str]:
    is_durable = any(query.protocol and query.protocol.durable_height for query in queries)
    return (
        declared_facts(queries) - {"finalized"}
        if is_durable and "finalized" not in declared_facts(queries)
        else frozenset()
    )


def keeps_chain(scenario: Scenario) -> Iterator[Condition]:
    """Stand in for ``never_back`` where no block is final."""
    waived_by = {
        one.source
        for one in waivers_of(scenario)
        if one.check == "never_back" and not (one.steps or one.nodes)
    }
    reported = (
        *on_fact(scenario, Progress, "finalized"),
        *on_fact(scenario, Progress, "height", _durable_facts),
    )
    is_final = any(isinstance(one, Named) for one in reported) and not waived_by
    has_height = any(isinstance(one, Named) for one in on_fact(scenario, Progress, "height"))
    restarts = any(step.fault.claims() & {"down", "restarted", "version"} for step in scenario.timeline)
    if has_height and not is_final and waived_by.isdisjoint({"scenario", "network"}):
        yield named(KeepsChain(deadline=Duration(deadline_of(scenario).seconds))) if restarts else UNTESTED
