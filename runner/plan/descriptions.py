"""Text formatting of a plan's times, steps and targets. No layout."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import groupby

from pydantic import BaseModel

from faults import name_lists
from faults.control import Control
from faults.fault import Chosen, Fault
from faults.fields import Range, Targets
from faults.quantities import FORMATTERS
from faults.select import describe
from runner.plan.byzantine import are_tolerated, ever_byzantine, leave_quorum
from runner.plan.model import Plan, PlannedOccurrence
from runner.scenario.model import Step

UNITS = {"offset": "s", "strobe": "s", "drift": "ppm"}
SIGNED = frozenset({"offset", "drift"})


def format_time(seconds: float) -> str:
    """Format seconds to the millisecond: ``12.5s``, or from two minutes ``3m20s``, ``2h5m``."""
    if seconds < 0:
        return f"-{format_time(-seconds)}"
    if seconds < 120:
        return f"{round(seconds, 3):g}s"
    total_minutes, remaining_s = divmod(round(seconds, 3), 60)
    hours, minutes = divmod(int(total_minutes), 60)
    seconds_text = f"{remaining_s:g}s" if remaining_s else ""
    return (f"{hours}h" if hours else "") + (f"{minutes}m" if minutes else "") + seconds_text


def tick_intervals() -> Iterator[float]:
    """Yield round tick intervals for a time axis, in seconds and in ascending order."""
    yield from (0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1200, 1800)
    hours = 1
    while True:
        yield 3600.0 * hours
        hours *= 2


def format_names(nodes: Iterable[str]) -> str:
    """Join node names in the given order, collapsing consecutive numbers: ``n1…n4, n7``."""
    return ", ".join(item for item, _ in name_lists.ranges(nodes, "…"))


def describe_fault(fault: Fault) -> str:
    """Describe a fault and its explicitly set fields."""
    if headline := fault.plan_headline(format_names):
        return headline
    parts = []
    for name in _explicit_fields(fault):
        value = _format_value(getattr(fault, name))
        # ``short`` names the fault's main field, whose value is shown alone. A ``timed`` fault, which has its
        # own schedule as churn does, shows the names of all its fields.
        if name == fault.short and not fault.timed:
            parts.append(value)
        else:
            parts.append(f"{type(fault).model_fields[name].alias or name}: {value}")
    # A fault that selects nodes inherits the fields of ``Targets``, which are described together.
    if isinstance(fault, Targets) and not fault.selects_link_sets():
        parts.append(_describe_selector(fault))
    return f"{fault.kind} " + ", ".join(parts)


def _describe_selector(fault: Targets) -> str:
    """Describe the fields with which a fault selects its nodes: ``on all nodes``, or a mapping in braces."""
    selector_fields = {name: getattr(fault, name) for name in Targets.model_fields}
    targets = describe(Targets(**selector_fields))
    if targets == "nodes":
        return "on all nodes"
    return targets if targets.startswith("{") else f"on {targets}"


def _explicit_fields(fault: Fault) -> list[str]:
    """Return the fields that the scenario sets, other than target selectors and random ranges."""
    range_fields = {name for name, value in fault if isinstance(value, Range)}
    return [
        name
        for name in type(fault).model_fields
        if name in fault.model_fields_set - set(Targets.model_fields) - range_fields
    ]


def _format_value(value: object) -> str:
    """Format a field's value in YAML flow style."""
    if isinstance(value, Targets):
        return describe(value)
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{key}: {_format_value(item)}" for key, item in value.items()) + "}"
    if isinstance(value, tuple | list):
        return "[" + ", ".join(_format_value(item) for item in value) + "]"
    if isinstance(value, BaseModel):
        return (
            "{" + ", ".join(f"{key}: {_format_value(item)}" for key, item in value if item is not None) + "}"
        )
    return str(value)


def describe_ranges(fault: Fault) -> list[str]:
    """Describe the per-target random ranges, before targets are chosen: ``offset -2s..+2s``."""
    ranges = [(name, value) for name, value in fault if isinstance(value, Range)]
    parts = []
    for name, bounds in ranges:
        low, high = _format_random_value(name, bounds.low), _format_random_value(name, bounds.high)
        parts.append(f"{name} {low}" if low == high else f"{name} {low}..{high}")
    return parts


def describe_random_values(chosen: Chosen) -> list[str]:
    """Describe each field's random values: ``offset +30s`` if all are equal, otherwise per node."""
    parts = []
    for name, values in chosen.draws.items():
        texts = {node: _format_random_value(name, value) for node, value in values.items()}
        distinct = set(texts.values())
        if len(distinct) == 1:
            summary = distinct.pop()
        else:
            summary = ", ".join(f"{node} {text}" for node, text in texts.items())
        parts.append(f"{name} {summary}")
    return parts


def _format_random_value(name: str, value: float) -> str:
    """Format a value of the named fault field with its unit, and its sign where that matters."""
    if name in FORMATTERS:
        return FORMATTERS[name](value)
    return f"{value:{'+' if name in SIGNED else ''}.9g}{UNITS.get(name, '')}"


def describe_targets(occurrence: PlannedOccurrence, plan: Plan) -> list[str]:
    """Return lines that list a fault occurrence's target nodes or partition sides, then any details.

    The details are its twins (second nodes with a validator's keys), its own schedule if it has one
    (``timed``), or its random values. A Chaos Toolkit activity has no targets, and so no lines.
    """
    if occurrence.fault.toolkit_activity() or occurrence.fault.overload() or occurrence.kind == Control.kind:
        return []
    lines = _describe_sides(occurrence.chosen, plan)
    if twins := occurrence.fault.twin_pairs(plan.nodes):
        return [*lines, ", ".join(f"{twin} signs as {name}" for twin, name in twins.items())]
    if occurrence.fault.timed:
        return lines + describe_churn(occurrence)
    return lines + describe_random_values(occurrence.chosen)


def _describe_sides(chosen: Chosen, plan: Plan) -> list[str]:
    """Return the lines that list a fault's nodes: its targets, the sides of its partition, or both.

    They look like ``targets 2 of 9: n1, n4`` and ``left (2): n1, n4``. If the network declares participants,
    each of which may have several nodes, the numbers count participants.
    """
    count = plan.participants.count
    member_count = count(node.name for node in plan.nodes if not node.helper)
    total = f"{member_count} participants" if plan.participants.declared else len(plan.nodes)
    lines = [f"{side} ({count(names)}): {format_names(names)}" for side, names in chosen.sides.items()]
    # List the targets if the fault has no sides, or if it only separates them from the rest.
    if not lines or "rest" in chosen.sides:
        helpers = {node.name for node in plan.nodes if node.helper and plan.participants.declared}
        members = [name for name in chosen.targets if name not in helpers]
        share = f"{count(members)} of {total}"
        if extra := len(chosen.targets) - len(members):
            share = f"{share} and " * bool(members) + f"{extra} helper{'s' * (extra > 1)}"
        lines.insert(0, f"targets {share}: {format_names(chosen.targets)}")
    return lines


def describe_byzantine(plan: Plan) -> list[str]:
    """Name the Byzantine nodes of all groups and steps, and compare their stake with f."""
    if not (byzantine := ever_byzantine(plan)):
        return []
    participants = plan.participants
    if are_tolerated(plan, byzantine):
        bound = "does not exceed f: the honest nodes must stay safe and live"
    elif leave_quorum(plan, byzantine):
        bound = "exceeds f for double signing: two quorums need not share an honest node"
    else:
        bound = "exceeds f: safety is not guaranteed, and the honest nodes hold no quorum"
    nodes = format_names(node for node in participants.nodes if node in byzantine)
    stake = f"{participants.stake(byzantine):g} of {participants.stake(participants.nodes):g}"
    return [f"not checked once declared: {nodes}", f"their stake, {stake}, {bound}"]


def describe_churn(occurrence: PlannedOccurrence) -> list[str]:
    """Describe when each target of a churn-like fault is absent from the network or joins it."""
    absences, joins = [], []
    for span in occurrence.spans:
        # A span applies to the nodes in its ``units``, or to all targets if that is None.
        nodes = format_names(
            target for target in occurrence.chosen.targets if span.units is None or target in span.units
        )
        is_join = span.end_s == span.start_s  # a join is an instant, and an absence is a period
        if is_join:
            joins.append(f"{nodes} at {format_time(span.start_s)}")
        else:
            until = "onwards" if span.end_s is None else f"to {format_time(span.end_s)}"
            absences.append(f"{nodes} from {format_time(span.start_s)} {until}")
    return [
        f"{label}: {', '.join(parts)}" for label, parts in (("absent", absences), ("join", joins)) if parts
    ]


def describe_duration(occurrence: PlannedOccurrence) -> str:
    """Describe a fault occurrence's start, end and duration."""
    # An activity runs outside the agents (``beside``), and its end is ``awaited`` until it is reported.
    is_unfinished_activity = occurrence.awaited and occurrence.fault.beside
    if is_unfinished_activity:
        return (
            f"at {format_time(occurrence.start_s)}, for "
            f"{format_time(occurrence.fault.longest_wait_s())} at most"
        )
    if occurrence.end_s == occurrence.start_s and not occurrence.pending:
        return f"at {format_time(occurrence.start_s)}"
    if occurrence.pending:  # the batches of a rolling fault that have not started
        pending_count = sum(map(len, occurrence.pending))
        return f"from {format_time(occurrence.start_s)}, then {pending_count} more one after another"
    if occurrence.end_s is None:
        return f"from {format_time(occurrence.start_s)} to the end of the run"
    return (
        f"from {format_time(occurrence.start_s)} to {format_time(occurrence.end_s)} "
        f"({format_time(occurrence.end_s - occurrence.start_s)})"
    )


def describe_modifiers(step: Step) -> list[str]:
    """Describe the step's timing modifiers, keeping protocol time units as written."""
    parts = []
    if step.onset:
        parts.append(f"onset over {step.onset.over}, {step.onset.order}")
    if step.heal:
        parts.append(f"heal over {step.heal.over}, {step.heal.order}")
    if step.roll:
        scope = " on the whole network" if step.roll.scope == "network" else ""
        every = f"every {step.roll.every}" if step.roll.every else f"each once its condition holds{scope}"
        parts.append(
            f"rolling, {step.roll.batch} at a time, {every}"
            + (f", at most {step.roll.within}" if step.roll.within else "")
        )
    if step.fault.awaits_halts():
        parts.append("each node once it has halted by plan")
    if step.flap:
        parts.append(f"on for {step.flap.lasting} every {step.flap.every}")
    if step.fault.stays and step.lasting is None:
        parts.append("not reverted")
    if step.repeat:
        parts.append(
            f"{step.repeat.times} times"
            + (f", every {step.repeat.every}" if step.repeat.every else "")
            + (", with new targets each time" if step.repeat.redraw else "")
        )
    if step.until is not None:
        parts.append("or until its condition holds")
    if step.measure:
        parts.append(f"after the recovery, measured for {step.measure}")
    return parts


def format_sizes(members: Sequence[frozenset[str]], size_of: Callable[[frozenset[str]], int] = len) -> str:
    """Format component sizes, collapsing repeats: ``5, 4`` or ``96, 4×1`` (four single nodes)."""
    parts: list[str] = []
    for size, same_size in groupby(members, key=size_of):
        repeats = len(list(same_size))
        parts += [f"{repeats}×{size}"] if repeats > 2 else [str(size)] * repeats
    return ", ".join(parts) or "none"
