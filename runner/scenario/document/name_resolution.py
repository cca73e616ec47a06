"""Name resolution for nodes, groups, steps, sides, definitions, units and facts.

Every referenced name must exist and be unique. ``timing_checks`` checks timing, and ``target_checks`` checks
target selection.
"""

from __future__ import annotations

import fnmatch
import re
from collections.abc import Container, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from faults.fields import CLOCK_UNITS, NAME, Bound, Duration, Moment, Relative
from runner.observers.peer_lists import OBSERVED_GRAPHS
from runner.scenario.checks.expectations import split_occurrence
from runner.scenario.document.parse_context import Context, Mention
from runner.scenario.networks.groups import ParsedGroup
from runner.scenario.observers.fact_types import COUNT_FACTS, TIME_FACTS, FactType, builtin_types, type_error
from runner.scenario.problems import (
    Loc,
    UnknownName,
    available,
    is_obvious,
    unknown_name,
)
from runner.scenario.timeline.steps import ParsedStep, faults_in

RESERVED = frozenset({"nodes", "faults", "rest", "next", "end"})
AMOUNTS = frozenset({"minority", "majority", "f"})


@dataclass
class Names:
    """The symbol table. If ``complete``, all nodes are known and any other name is an error."""

    groups: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    nodes: frozenset[str] = frozenset()
    complete: bool = False
    steps: dict[str, ParsedStep] = field(default_factory=dict)
    units: Mapping[str, float] = field(default_factory=dict)
    zones: frozenset[str] = frozenset()
    has_all_steps: bool = True
    has_all_units: bool = True

    def all(self) -> list[str]:
        """Return all valid target names, for suggestions."""
        return ["nodes", *self.groups, *sorted(self.nodes), *self.steps]


def collect_names(
    groups: Sequence[ParsedGroup], complete: bool, units: Mapping[str, float], context: Context
) -> Names:
    """Collect node and group names, and report collisions.

    ``complete`` means that all nodes are known, and ``units`` has the protocol time units.
    """
    names = Names(units=units, complete=complete)
    kind_by_name: dict[str, str] = {}
    members_by_group: dict[str, tuple[str, ...]] = {}
    for group in groups:
        if group.named:
            _register_name(group.name, "group", (*group.loc, "group"), kind_by_name, names, context)
        members_by_group[group.name] = (*members_by_group.get(group.name, ()), *group.members)
        _check_node_names(group, kind_by_name, context)
        kind_by_name.update({member: "node" for member in group.members if member not in kind_by_name})
    names.groups = members_by_group
    names.nodes = frozenset(member for members in members_by_group.values() for member in members)
    names.zones = frozenset(
        zone for group in groups if group.validated is not None for zone in group.validated.zones if zone
    )
    return names


def _check_node_names(group: ParsedGroup, kind_by_name: Mapping[str, str], context: Context) -> None:
    """Report a group whose nodes have a name that is reserved or already taken.

    ``kind_by_name`` maps each name that is taken to what it names: a node or a group.
    """
    # If the scenario gives the group a name, one of its nodes may have that same name.
    own_name = group.name if group.named else None
    clashes = [member for member in group.members if member in kind_by_name and member != own_name]
    if clashes and group.validated is not None and group.validated.find:  # existing nodes, found by discovery
        _report_duplicate(clashes[0], kind_by_name[clashes[0]], (*group.loc, "find"), context)
    elif clashes:
        others = f" and {len(clashes) - 1} more" if len(clashes) > 1 else ""
        context.report.add(
            (*group.loc, "names"),
            f"node '{clashes[0]}'{others} would have the name of a {kind_by_name[clashes[0]]}: "
            "give 'names' a prefix of its own",
        )
    elif group.members and (group.members[0] in RESERVED | AMOUNTS or group.members[0] in CLOCK_UNITS):
        context.report.add((*group.loc, "names"), f"'{group.members[0]}' is a reserved word")


def _report_duplicate(name: str, subject: str, loc: Loc, context: Context) -> None:
    """Report a discovered node whose name is already taken."""
    if subject == "node":
        text = f"'{name}' is matched by two groups: narrow 'find' so that each node belongs to one group"
    else:
        text = f"discovered node '{name}' has the same name as a {subject}: rename the {subject}"
    context.report.add(loc, text, key=True)


def _register_name(
    name: str, subject: str, loc: Loc, kind_by_name: dict[str, str], names: Names, context: Context
) -> bool:
    """Record the name of a group or step; report it and return False if it is reserved or taken."""
    if name in RESERVED or name in AMOUNTS or name in CLOCK_UNITS or name in _unit_words(names.units):
        context.report.add(loc, f"'{name}' is a reserved word and cannot name a {subject}")
        return False
    if name in kind_by_name:
        context.report.add(
            loc,
            f"'{name}' is already the name of a {kind_by_name[name]}: "
            "nodes, groups and steps need distinct names",
        )
        return False
    kind_by_name[name] = subject
    return True


def _unit_words(units: Mapping[str, float]) -> set[str]:
    """Return the protocol time units in singular and plural."""
    return {spelling for unit in units for spelling in (unit, unit + "s")}


def name_steps(raw: Any, names: Names, context: Context) -> list[str]:
    """Return a name for each step, by default from its fault kind and position (``kill-3``).

    ``raw`` is the unvalidated timeline. An explicit name that is reserved or taken is reported.
    """
    items = raw if isinstance(raw, list) else []
    names.has_all_steps = isinstance(raw, list) or not (raw or context.report.found_within(("timeline",)))
    # Names that are taken. Explicit step names are registered first, so that generated names avoid them.
    kind_by_name = dict.fromkeys(names.nodes, "node") | {
        group: "group" for group in names.groups if group != "nodes"
    }
    explicit: dict[int, str] = {}
    for index, item in enumerate(items):
        name = item.get("name") if isinstance(item, dict) else None
        if isinstance(name, str) and re.fullmatch(NAME, name):
            _register_name(name, "step", ("timeline", index, "name"), kind_by_name, names, context)
            explicit[index] = name
        elif not isinstance(item, dict) or "name" in item:
            names.has_all_steps = False
    step_names = []
    for index, item in enumerate(items):
        if index in explicit:
            step_names.append(explicit[index])
            continue
        fault_kinds = faults_in(item, context) if isinstance(item, dict) else []
        kind = fault_kinds[0] if fault_kinds else "step"
        generated_name = _unused_name(f"{kind}-{index + 1}", kind_by_name)
        kind_by_name[generated_name] = "step"
        step_names.append(generated_name)
    return step_names


def _unused_name(base: str, taken: Container[str]) -> str:
    """Return the first of ``BASE``, ``BASE-2``, ``BASE-3`` and so on that is not taken."""
    name, number = base, 2
    while name in taken:
        name = f"{base}-{number}"
        number += 1
    return name


def check_mentions(names: Names, context: Context) -> None:
    """Check that every node, step, unit and fact that the scenario references exists."""
    checks = {
        "target": _check_target,
        "step": _check_step,
        "moment": _check_time,
        "duration": _check_duration,
        "interval": _check_interval,
        "fact": _check_fact,
        "graph": _check_graph,
    }
    for mention in context.mentions:
        checks[mention.kind](mention, names, context)


def _check_target(mention: Mention, names: Names, context: Context) -> None:
    """Report a node selector that names no node, group, name pattern or step.

    ``names.complete`` means that all nodes are known. Until then, any unknown name may still be a node.
    """
    selector = mention.value
    if not isinstance(selector, str):
        context.report.add(mention.loc, f"{selector!r} is not a name")
    elif selector == "nodes" or selector in names.groups or selector in names.nodes:
        return
    elif "*" in selector or "?" in selector:
        if not re.fullmatch(r"[a-z][a-z0-9_-]*\*|\*", selector):
            context.report.add(
                mention.loc, f"'{selector}': a pattern must be a name prefix followed by '*', such as v*"
            )
        elif names.complete and not fnmatch.filter(names.nodes, selector):
            context.report.add(mention.loc, f"no node's name begins with '{selector[:-1]}'")
    elif selector.split(".")[0] in names.steps:
        _check_step_target(selector, mention, names, context)
    elif selector == "rest":
        text = "'rest' alone is not a set of nodes: write STEP.rest for a step that has that side"
        context.report.add(mention.loc, text)
    elif selector == "faults":
        context.report.add(mention.loc, "'faults' is not a set of nodes: name the step")
    elif names.complete and names.has_all_steps:
        context.report.add(mention.loc, _unknown_target(selector, names, context))


def _unknown_target(word: str, names: Names, context: Context) -> str | UnknownName:
    message = f"there is no node, group or step '{word}'"
    if word in names.zones:
        return f"{message}: it is a zone, write {{zone: {word}}}"
    if any(name.startswith(word) and name[len(word) :].isdigit() for name in names.nodes):
        return f"{message}: nodes are called {word}1 and so on; write '{word}*', or give them 'group: {word}'"
    if word in (context.facts or ()):
        return f"{message}: to select nodes by an observed fact, write {{where: {word}}}"
    remedy = f": name a node, such as '{min(names.nodes, default='n1')}'"
    if re.fullmatch("[a-z_]+", word):
        remedy += f", or add a fact '{word}' to 'observe' and select by it with 'where'"
    # 'node7' resembles 'nodes', but does not mean all of them.
    known = [name for name in names.all() if name != "nodes" or not word[-1:].isdigit()]
    return UnknownName(message, word.partition(".")[0], known, remedy)


def _check_step_target(selector: str, mention: Mention, names: Names, context: Context) -> None:
    """Validate a target of the form ``STEP``, ``STEP.SIDE``, ``STEP.2`` or ``STEP.2.SIDE``."""
    name, *suffixes = selector.split(".")
    parsed = names.steps[name]
    # ``mention.step`` is the index of the step that contains the selector, or -1 outside the timeline.
    is_repeated = parsed.step is None or parsed.step.repeat is not None
    means_known_targets = "until" in mention.loc or (is_repeated and "but" in mention.loc and not suffixes)
    if parsed.index == mention.step and mention.step >= 0 and not means_known_targets:
        context.report.add(mention.loc, f"step '{name}' cannot refer to itself in its targets")
        return
    if suffixes and suffixes[0].isdigit():
        _check_occurrence(parsed, int(suffixes.pop(0)), mention.loc, context)
    if parsed.step is not None and parsed.kind == "activity":
        context.report.add(
            mention.loc, f"step '{name}' has no targets: '{parsed.kind}' does not select nodes"
        )
        return
    if not suffixes or parsed.step is None:
        return
    # ``sides`` is None if the side names depend on the nodes. Any single name is then accepted.
    sides = parsed.step.fault.side_names()
    if len(suffixes) > 1 or (sides is not None and suffixes[0] not in sides):
        side = ".".join(suffixes)
        text, remedy = f"step '{name}' has no side '{side}'", "" if sides else f": '{parsed.kind}' has none"
        context.report.add(mention.loc, unknown_name(text, side, sorted(sides or ()), if_none=remedy))


def _check_occurrence(parsed: ParsedStep, number: int, loc: Loc, context: Context) -> None:
    """Report an occurrence number that the step's ``repeat`` does not produce."""
    if parsed.step is None or context.report.found_within((*parsed.loc, "repeat")):
        return
    repeat = parsed.step.repeat
    if repeat is None:
        context.report.add(loc, f"step '{parsed.name}' is not repeated, so it has no occurrence {number}")
    elif not 1 <= number <= repeat.times:
        context.report.add(loc, f"step '{parsed.name}' has occurrences 1 to {repeat.times}, not {number}")


def _named_step(reference: str, loc: Loc, names: Names, context: Context) -> ParsedStep | None:
    """Return the step that ``STEP`` or ``STEP.N`` refers to, and report an unknown step or occurrence."""
    name, occurrence = split_occurrence(reference)
    parsed = names.steps.get(name)
    if parsed is None and names.has_all_steps:
        known = step_names(names.steps.values())
        context.report.add(loc, unknown_name(f"there is no step '{name}'", name, known))
    elif parsed is not None and occurrence is not None:
        _check_occurrence(parsed, occurrence, loc, context)
    return parsed


def step_names(drafts: Iterable[ParsedStep]) -> list[str]:
    """Return the explicit step names, or the generated names if no step has an explicit name."""
    drafts = list(drafts)
    return [step.name for step in drafts if "name" in step.raw] or [step.name for step in drafts]


def _check_step(mention: Mention, names: Names, context: Context) -> None:
    """Report a reference to an unknown step, or to ``faults`` in an empty timeline."""
    reference = mention.value
    if reference == "faults":
        if not names.steps and names.has_all_steps:
            context.report.add(mention.loc, "there are no faults: the timeline is empty")
        return
    _named_step(reference, mention.loc, names, context)


def _check_time(mention: Mention, names: Names, context: Context) -> None:
    """Report a start time that refers to an unknown unit or step, or to its own step."""
    time_spec: Moment = mention.value
    _check_duration(Mention("duration", time_spec.plus, mention.loc), names, context)
    if time_spec.anchor in ("next", "nth"):  # as in "next epoch" or "epoch 3"
        if time_spec.name not in names.units and names.has_all_units:
            text, remedy = f"the network has no unit '{time_spec.name}'", ": define it in network.units"
            context.report.add(mention.loc, unknown_name(text, time_spec.name, names.units, if_none=remedy))
    elif time_spec.anchor in ("start", "end"):  # as in "split + 5s" or "end of split"
        parsed = _named_step(time_spec.name, mention.loc, names, context)
        if parsed is not None and parsed.index == mention.step and mention.step >= 0:
            context.report.add(mention.loc, f"step '{parsed.name}' cannot refer to itself in 'at'")


def _check_duration(mention: Mention, names: Names, context: Context) -> None:
    """Report a duration in a protocol time unit that the network does not define."""
    duration: Duration = mention.value
    if not (duration.is_protocol and names.has_all_units):
        return
    if duration.unit not in names.units and duration.unit.removesuffix("s") not in names.units:
        known_units = sorted(_unit_words(names.units) | set(CLOCK_UNITS))
        text = f"'{duration}': there is no unit '{duration.unit}'"
        context.report.add(
            mention.loc,
            UnknownName(text, duration.unit, known_units, available([*CLOCK_UNITS, *names.units])),
        )


def _check_interval(mention: Mention, names: Names, context: Context) -> None:
    """Report a polling interval that the agent would refuse. ``_check_duration`` reports unknown units."""
    with suppress(KeyError):
        if not 0.01 <= mention.value.seconds(names.units) <= 3600:
            context.report.add(mention.loc, f"invalid polling interval {mention.value}: expected 10ms to 1h")


def _check_graph(mention: Mention, names: Names, context: Context) -> None:
    """Report a graph that is neither built in nor reported by an observer.

    Nothing is reported while the observers are unknown, which is when ``context.facts`` is None.
    """
    known_graphs = [*OBSERVED_GRAPHS, *sorted(context.graphs)]
    if context.facts is not None and mention.value not in known_graphs:
        text = f"'{mention.value}' is not a known graph"
        remedy = f" ({', '.join(known_graphs)}): add it to 'graphs' in 'observe'"
        context.report.add(mention.loc, UnknownName(text, mention.value, known_graphs, remedy))


def _check_fact(mention: Mention, names: Names, context: Context) -> None:
    """Report a fact that no observer provides, or that is compared with a value of the wrong type.

    The mention is either a comparison (``Bound``) or only the name of a fact.
    """
    bound = mention.value if isinstance(mention.value, Bound) else Bound(mention.value)
    fact, value = bound.fact, bound.value.offset if isinstance(bound.value, Relative) else bound.value
    types = {**builtin_types(context.facts), **context.fact_types}
    if isinstance(value, Duration):
        _check_duration(Mention("duration", value, mention.loc), names, context)
    if context.facts is not None and (
        (fact not in context.facts and fact not in types) or fact in context.aliases
    ):
        if fact in names.units and not isinstance(mention.value, Bound):
            return  # the name refers to a protocol time unit
        known_facts = sorted({*context.facts, *builtin_types(context.facts)})
        text = f"no observer provides the fact '{fact}'"
        # Any fact would be accepted, so a merely similar one would silently check something else.
        similar = [name for name in known_facts if is_obvious(fact, name)]
        unknown = UnknownName(text, fact, similar, available(known_facts, limit=len(known_facts)))
        remedy = context.withdrawn_facts.get(fact)
        context.report.add(mention.loc, f"{text}: {remedy}" if remedy else unknown)
        return
    # The scenario stored with a run must stay readable. Its mistyped bounds are unknown.
    types = dict.fromkeys((*COUNT_FACTS, *(context.facts or ())), FactType()) | types
    if not context.plugins.is_resolved and (error := type_error(bound, types, names.units)):
        context.report.add(mention.loc, error)


def check_definitions(context: Context, *, report_unused: bool = True) -> None:
    """Report ``define`` names that are invalid, unused, or taken by a predicate or fact.

    Turn ``report_unused`` off if parts of the document may have been removed.
    """
    for name in context.defined:
        definition_loc = ("define", name)
        if not re.fullmatch(NAME, name):
            context.report.add(
                definition_loc,
                f"'{name}' is not a valid name: use lowercase letters, digits, _ and -, starting with a "
                "letter",
                key=True,
            )
        elif context.reserves(name) or name in ("not", "is"):
            context.report.add(definition_loc, f"'{name}' is already the name of a predicate", key=True)
        elif name in (context.facts or ()) or name in COUNT_FACTS | TIME_FACTS:
            context.report.add(definition_loc, f"'{name}' is already the name of a fact", key=True)
        elif report_unused and name not in context.used_definitions:
            context.report.add_unused(definition_loc, f"'{name}' is defined and never used")
