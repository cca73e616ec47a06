"""Labels faults that a correct system need not survive. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any

from runner.campaigns.explore.search_space import Schedule, SearchSpace, kind_of
from runner.plan.byzantine import are_tolerated, ever_byzantine, twin_originals
from runner.plan.model import Plan


def hazards(timeline: Iterable[Mapping[str, Any]]) -> tuple[str, ...]:
    """Return the labels of the steps that exceed the usual fault model of crashes and network faults."""
    return tuple(dict.fromkeys(filter(None, map(_hazard, timeline))))


def hazardous_defaults(space: SearchSpace, labels: Collection[str]) -> set[int]:
    """Return the indexes of the default step templates that have one of these labels."""
    return {template for template in space.defaults if _hazard(space.templates[template]) in labels}


def label_of(step: Mapping[str, Any]) -> str:
    """Return the kind of a step's fault, with any hazard or operation, as in "kill (disk wipe)"."""
    request = step.get("request")
    detail = request.get("operation") if isinstance(request, Mapping) else _hazard(step)
    return f"{kind_of(step)} ({detail})" if detail and isinstance(detail, str) else kind_of(step)


def labels_of(space: SearchSpace, steps: Schedule | None = None) -> set[str]:
    """Return the labels of some steps, or of all templates. The user's steps are known only by their kind."""
    if not space.defaults:
        return space.kinds() if steps is None else set(map(space.kind, steps))
    templates = range(len(space.templates)) if steps is None else [step.template for step in steps]
    outage = [] if space.outages.isdisjoint(templates) else ["long outage"]
    return {*outage, *(label_of(space.templates[template]) for template in templates)}


def cuts_power(step: Mapping[str, Any]) -> bool:
    """Return whether a step discards unsynced writes."""
    crash = step.get("crash_point")
    return "power_loss" in step or (isinstance(crash, Mapping) and crash.get("then") == "power_loss")


def power_loss_defaults(space: SearchSpace) -> set[int]:
    """Return the indexes of the default step templates that discard unsynced writes."""
    return {template for template in space.defaults if cuts_power(space.templates[template])}


def twin_hazards(plan: Plan | None) -> tuple[str, ...]:
    """Return a label if a plan has more twins than a correct network must survive, or else no label.

    A twin is a second node with a validator's keys, so that validator can vote twice, like a Byzantine one. A
    network must survive this only if the validators without a twin still hold a quorum. A network whose
    quorum is a simple majority tolerates only crashes, so even one twin is too many.
    """
    if plan is None or not twin_originals(plan):
        return ()
    is_tolerated = are_tolerated(plan, ever_byzantine(plan))
    return () if is_tolerated else ("more than f twins",)


def _hazard(step: Mapping[str, Any]) -> str:
    """Return a label for a step that loses or corrupts stored data, or makes storage fail; else "".

    Such steps exceed the usual fault model of crashes and network faults.
    """
    kind = kind_of(step)
    fields = step[kind] if isinstance(step.get(kind), Mapping) else {}
    wipes_by_default = kind == "churn"
    if fields.get("wipe", wipes_by_default):
        return "disk wipe"
    if kind == "starve" and fields.get("disk") == "full":
        return "full disk"
    if kind == "fsync" and fields.get("fail"):
        return "failing fsync"
    return "file damage" if kind == "damage" else ""
