"""Converts a scenario in format 1 while it is loaded, so that no other code knows that format.

The conversion applies to the parsed sections, not to the document. So problems keep their positions, and
``Scenario.resolved`` stays the user's file, which is converted again whenever a stored copy is loaded.
The network's ``workload``, which such a scenario ignores, is dropped earlier, in ``document.overrides``.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from faults.quorum import DEFAULT_QUORUM
from runner.scenario.checks.windows import STANDARD_UNITS
from runner.scenario.document.parse_context import Context
from runner.scenario.document.top_level import is_format_1
from runner.scenario.model import Network, Observe, Scenario
from runner.scenario.networks.network import ParsedNetwork
from runner.scenario.observers.observe import WITHDRAWN_FACTS
from runner.scenario.problems import misspelt
from runner.scenario.timeline.steps import STEP_KEYS, ParsedStep

PASSIVE_CHECKS = frozenset(["no_crash", "no_conflict", "nothing_lost"])
_VERIFIED = "verified"


def convert_network(parsed: ParsedNetwork, document: Mapping[str, Any], context: Context) -> ParsedNetwork:
    """Return the network as the scenario ``document`` reads it."""
    raw = document.get("network")
    if not (is_format_1(document) and isinstance(raw, dict)):
        return parsed
    parsed = _with_verified(_without_standard_units(parsed, raw), context)
    # A preset's quorum would change the amount ``f``, and so the targets of a step.
    has_quorum = "quorum" in raw
    quorum = parsed.quorum if has_quorum else DEFAULT_QUORUM
    network = parsed.network and replace(
        parsed.network, quorum=quorum, has_quorum=has_quorum, upgrades_in_place=True, checks_stop_codes=False
    )
    return replace(parsed, network=network, quorum=quorum)


def _without_standard_units(parsed: ParsedNetwork, raw: Mapping[str, Any]) -> ParsedNetwork:
    """A step may have the name of a standard unit, such as ``failover``."""
    if parsed.units is None:
        return parsed
    implied = STANDARD_UNITS.keys() - set(raw["units"] if isinstance(raw.get("units"), dict) else ())
    units = {unit: seconds for unit, seconds in parsed.units.items() if unit not in implied}
    network = parsed.network and replace(parsed.network, units=units, standard_units=())
    return replace(parsed, network=network, units=units)


def _with_verified(parsed: ParsedNetwork, context: Context) -> ParsedNetwork:
    """Make ``verified`` another name for ``head`` where Spacemesh is observed only through its API."""
    if parsed.facts is None or _VERIFIED in parsed.facts or _VERIFIED not in context.withdrawn_facts:
        return parsed
    if not context.plugins.is_resolved:  # a stored run stays readable, whatever it did with the fact
        context.aliases.add(_VERIFIED)
    if "head" in context.fact_types:
        context.fact_types = {**context.fact_types, _VERIFIED: context.fact_types["head"]}
    network = parsed.network and _observing_verified(parsed.network)
    return replace(parsed, network=network, facts=parsed.facts | {_VERIFIED})


def _observing_verified(network: Network) -> Network:
    def aliased(queries: Iterable[Observe]) -> tuple[Observe, ...]:
        return tuple(
            replace(query, facts={**query.facts, _VERIFIED: query.facts["head"]})
            if query.preset in WITHDRAWN_FACTS and "head" in query.facts
            else query
            for query in queries
        )

    groups = (replace(one, observe=aliased(one.observe)) if one.observe else one for one in network.groups)
    return replace(network, observe=aliased(network.observe), groups=tuple(groups))


def report_format_2_features(
    document: Mapping[str, Any], steps: Iterable[ParsedStep], network: Network | None, context: Context
) -> None:
    """Report the keys that need the standard recovery, or a container that an upgrade replaces."""
    if not is_format_1(document):
        return
    report = context.report
    if "recovery" in document:
        text = "'recovery' is the deadline of the standard checks, which format 1 lacks: write seatrial: 2"
        report.add(("recovery",), text, key=True)
    if "watch" in document:
        text = "'watch' prolongs the standard checks, which format 1 lacks: write seatrial: 2"
        report.add(("watch",), text, key=True)
    for parsed in steps:
        step, loc, raw = parsed.step, parsed.loc, parsed.raw
        keys = [*STEP_KEYS, parsed.kind]
        if parsed.kind and not any(key in raw or misspelt(key, raw, keys) for key in ("at", "when")):
            text = "a step needs 'at' (a start time) or 'when' (a predicate, with 'within')"
            report.add(loc, f"{text}; with 'seatrial: 2', it would follow the step above it")
        if step is None:
            continue
        if step.measure:
            text = "'measure' follows the standard recovery, which format 1 lacks: write seatrial: 2"
            report.add((*loc, "measure"), text, key=True)
        if step.roll and step.roll.awaits_recovery:
            text = "'roll' needs either an interval ('roll: 10s') or 'next' (a predicate) with 'within'"
            report.add((*loc, "roll"), text, key=True)
        if network and network.replaces_nodes and "replaced" in step.fault.claims():
            report.add((*loc, step.kind, "replace"), "'replace' needs format 2: write seatrial: 2", key=True)


def convert_checks(scenario: Scenario, selected: Iterable[str] | None) -> Scenario:
    """Replace the standard checks by the passive ones.

    ``selected`` has the standard checks that a search has added, if any. An empty list leaves no check but
    the scenario's expectations.
    """
    if not is_format_1(scenario.resolved):
        return scenario
    standard = frozenset(selected or ())
    has_none = selected is not None and not standard
    return replace(scenario, standard=standard, passive=frozenset() if has_none else PASSIVE_CHECKS)
