"""The waivers that apply to a scenario, and their effect on the standard checks."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from faults.fields import Targets
from runner.networks.protocol import Waiver
from runner.records.checks import STANDARD
from runner.records.standard_checks import AppliedWaiver
from runner.scenario.document.parse_context import Context
from runner.scenario.model import All, Expectation, Named, Network, Scenario, Step
from runner.scenario.observers.observe import protocols_of
from runner.scenario.problems import Loc, unknown_name

WHOLE_RUN = frozenset(name for name, row in STANDARD.items() if "steps" not in row.waivable_by)
"""The checks that have one window, whatever the steps of their waivers."""
_UNDATED = frozenset(["same_execution"])
"""Those of them whose failures cannot be traced to a step."""


def waivers_of(scenario: Scenario) -> tuple[AppliedWaiver, ...]:
    """Return the waivers of the scenario, its network and its presets, with the steps that each covers."""
    declared = [
        *((waiver, "scenario") for waiver in scenario.waive),
        *((waiver, "network") for waiver in scenario.network.waive),
        *(
            (waiver, f"preset {preset}")
            for preset, protocol in protocols_of(scenario.network.observe, scenario.network.groups).items()
            for waiver in protocol.waive
        ),
    ]
    applied = []
    for waiver, source in declared:
        steps = _covered_steps(waiver, scenario.timeline)
        if waiver.steps and (not steps or _is_undecidable(waiver, scenario.timeline)):
            continue
        nodes, fact = waiver.nodes or (), waiver.fact or ""
        applied.append(
            AppliedWaiver(waiver.check, waiver.reason, source, steps, nodes, fact, waiver.line or "")
        )
    return tuple(dict.fromkeys(applied))


def _covered_steps(waiver: Waiver, timeline: Iterable[Step]) -> tuple[str, ...]:
    return tuple(step.name for step in timeline if not {step.name, step.kind}.isdisjoint(waiver.steps or ()))


def _is_undecidable(waiver: Waiver, timeline: Sequence[Step]) -> bool:
    return waiver.check in _UNDATED and 0 < len(_covered_steps(waiver, timeline)) < len(timeline)


def is_lasting(waiver: AppliedWaiver, timeline: Sequence[Step] = ()) -> bool:
    """Return whether a waiver covers the whole run. For a check in ``WHOLE_RUN``, give the ``timeline``."""
    return not waiver.steps or (waiver.check in WHOLE_RUN and len(waiver.steps) == len(timeline))


def dated_waivers(scenario: Scenario, check: str) -> list[AppliedWaiver]:
    """Return the waivers for only some steps of a check of the whole run, which must date its failures."""
    applies = check in scenario.standard | scenario.passive
    own = (one for one in waivers_of(scenario) if one.check == check and applies)
    return [one for one in own if not is_lasting(one, scenario.timeline)]


def covers(waiver: AppliedWaiver, check: Named) -> bool:
    """Return whether a waiver is about this condition."""
    is_about = waiver.check == check.predicate.name and waiver.fact in ("", vars(check.predicate).get("fact"))
    return is_about and not waiver.line  # 'no_crash' stays in force, and leaves out that line itself


def without_nodes(check: Named, nodes: Iterable[str]) -> Named:
    """Return a condition that leaves out these nodes, if it has targets."""
    predicate, nodes = check.predicate, tuple(nodes)
    if not (nodes and isinstance(predicate, Targets)):
        return check
    return replace(check, predicate=predicate.model_copy(update={"but": (*(predicate.but or ()), *nodes)}))


def remaining(
    checks: Iterable[Named], waivers: Collection[AppliedWaiver], network: Network
) -> tuple[Named, ...]:
    """Return what the waivers leave of some conditions."""
    left = []
    for check in checks:
        own = [waiver for waiver in waivers if covers(waiver, check)]
        if all(waiver.nodes for waiver in own):
            narrowed = without_nodes(check, (node for waiver in own for node in waiver.nodes))
            if not own or _has_targets(narrowed, network):
                left.append(narrowed)
    return tuple(left)


def _has_targets(check: Named, network: Network) -> bool:
    targets = check.predicate
    assert isinstance(targets, Targets)
    groups = (one for one in network.groups if (one.name in targets.of if targets.of else not one.helper))
    return not network.surveyed or any(
        not is_named(node, group.name, targets.but or ()) for group in groups for node in group.members
    )


def is_named(node: str, group: str, names: Iterable[str]) -> bool:
    """Return whether one of the names selects a node by its group, its name or a pattern."""
    return any(name in ("nodes", group) or fnmatchcase(node, name) for name in names)


def conditions(expectation: Expectation) -> list[Named]:
    """Return the conditions of a standard expectation."""
    parts = expectation.that.parts if isinstance(expectation.that, All) else ()
    return [part for part in parts if isinstance(part, Named)]


def step_waivers(expectation: Expectation, steps: Collection[str]) -> list[AppliedWaiver]:
    """Return an expectation's waivers for any of these steps."""
    return [waiver for waiver in expectation.waivers if any(step in steps for step in waiver.steps)]


def for_steps(expectation: Expectation, steps: Collection[str], network: Network) -> Expectation:
    """Return a standard expectation as it applies during these steps, and in the recovery from them."""
    waivers = step_waivers(expectation, steps)
    if not waivers:
        return expectation
    return replace(expectation, that=All(remaining(conditions(expectation), waivers, network)))


def after_step(
    expectation: Expectation, step: str, targets: Collection[str], network: Network
) -> Expectation:
    """Return a standard expectation without a step's targets, in the conditions that were waived for it.

    A condition stays whole if no node would be left to meet it.
    """
    checks = conditions(expectation)
    groups = {node: group.name for group in network.groups for node in group.members}
    for waiver in step_waivers(expectation, [step]):
        named = waiver.nodes or targets
        if nodes := tuple(node for node in targets if is_named(node, groups.get(node, ""), named)):
            narrowed = [replace(waiver, nodes=nodes)]
            checks = [next(iter(remaining([check], narrowed, network)), check) for check in checks]
    return replace(expectation, that=All(tuple(checks)))


def check_waivers(
    waivers: Sequence[Waiver], loc: Loc, timeline: Sequence[Step], context: Context, *, is_shared: bool
) -> None:
    """Report the waivers that cannot apply. Those of a network (``is_shared``) may name steps of others."""
    names = {step.name for step in timeline}
    for index, waiver in enumerate(waivers):
        for name in () if is_shared else waiver.steps or ():
            if name not in names and name not in context.faults:
                known = sorted({*names, *context.faults})  # imports every fault
                text = unknown_name(f"'{name}' is neither a step nor a kind of fault", name, known)
                context.report.add((*loc, index, "steps"), text)
        if waiver.fact and context.facts is not None and waiver.fact not in context.facts:
            text = unknown_name(f"there is no fact '{waiver.fact}'", waiver.fact, sorted(context.facts))
            context.report.add((*loc, index, "fact"), text)
        if not is_shared and _is_undecidable(waiver, timeline):
            context.report.add(
                (*loc, index, "steps"),
                f"'{waiver.check}' examines the whole run, so it cannot be waived for only some of the "
                "steps: move those to a scenario of their own, or remove 'steps'",
            )
