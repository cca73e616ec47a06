"""Fits a trial to a network that does not survive a graceful stop of all its nodes. Pure.

Such a network skips ``restart-all``. Its upgrades, rollbacks and graceful restarts then take one node at a
time, each when the network has recovered from the previous one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from faults.fields import as_list
from faults.upgrade import FIRST_VERSION
from runner.scenario.checks.waivers import is_named
from runner.scenario.portable.raw_steps import UPGRADE, RawStep, fault_of, kind_of
from runner.scenario.portable.traits import Traits
from runner.scenario.standard.conditions import has_peers

RESTART_ALL, INTERRUPT_START = "restart-all", "interrupt_start"
CAVEAT = f"upgrades and graceful restarts take one node at a time, because the network skips {RESTART_ALL}"
_START_KEYS = ("at", "when", "within", "after_recovery")


def must_roll(traits: Traits) -> bool:
    """Return whether a network's nodes must stop one at a time."""
    return RESTART_ALL in traits.skips and has_peers(traits.network)


def rolled(steps: Sequence[RawStep], traits: Traits) -> list[RawStep]:
    """Return ordinary steps with a ``roll`` in each graceful stop of several nodes."""
    stops = {step.get("name") for step in steps if _stops_several(step)} - {None}
    interruptions = [
        step for step in steps if INTERRUPT_START in step and step.get("at") in stops and _nodes(step, traits)
    ]
    timeline: list[RawStep] = []
    for step in (step for step in steps if step not in interruptions):
        if not _stops_several(step):
            timeline.append(step)
            continue
        own = {key: value for key, value in step.items() if key != "at" or value not in stops}
        fault = fault_of(step)
        if fault.get("to") == FIRST_VERSION and "of" not in fault:  # no other node has a turn to take
            own[UPGRADE] = fault | {"of": [node for one in traits.versioned for node in one.members]}
        targets = _nodes(own, traits)
        if interrupted := [one for one in interruptions if _nodes(one, traits)[0] in targets]:
            timeline += _with_interruptions(own, targets, interrupted, traits)
        else:
            timeline.append({**own, "roll": {}})
    return timeline


def _stops_several(step: RawStep) -> bool:
    fault = fault_of(step)
    is_graceful = UPGRADE in step or (kind_of(step) == "restart" and fault.get("signal") == "term")
    is_spread = not step.keys().isdisjoint(("roll", "onset", "for")) or "upon" in fault
    return is_graceful and not is_spread and fault.get("pick") not in (1, "any 1")


def _nodes(step: RawStep, traits: Traits) -> list[str]:
    of = [*map(str, as_list(fault_of(step).get("of", "nodes")))]
    return [
        node for group in traits.network.groups for node in group.members if is_named(node, group.name, of)
    ]


def _with_interruptions(
    stop: RawStep, targets: Sequence[str], interruptions: Sequence[RawStep], traits: Traits
) -> Iterator[RawStep]:
    """Give each interrupted start a step to begin with, after the roll of the other nodes."""
    kind, name = kind_of(stop), stop["name"]
    turns = [(_nodes(one, traits), [one]) for one in interruptions]
    others = [node for node in targets if not any(node in nodes for nodes, _ in turns)]
    for number, (nodes, following) in enumerate([(others, [])] * bool(others) + turns):
        step = {**stop, kind: fault_of(stop) | {"of": nodes}, **({} if following else {"roll": {}})}
        if number:
            step = {key: value for key, value in step.items() if key not in _START_KEYS}
            step["name"] = f"{name}-{nodes[0]}"
        yield step
        yield from ({**one, "at": step["name"]} for one in following)
