"""Name resolution for nodes, groups, steps, sides, definitions, units and facts.

Every referenced name must exist and be unique. ``timing_checks`` checks timing, and ``target_checks`` checks
target selection.
"""

from __future__ import annotations

import fnmatch
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from faults.fields import CLOCK_UNITS, NAME, Bound, Duration, Moment
from runner.observers.peer_lists import OBSERVED_GRAPHS
from runner.scenario.expectations import split_occurrence
from runner.scenario.groups import ParsedGroup
from runner.scenario.parse_context import Context, Mention
from runner.scenario.problems import Loc, nearest_or_all, spelling_hint
from runner.scenario.steps import ParsedStep, faults_in

RESERVED = frozenset({"nodes", "faults", "rest", "next", "end"})
AMOUNTS = frozenset({"minority", "majority", "f"})
TIME_FACTS = frozenset({"clock_error", "finality_age"})
COUNT_FACTS = frozenset(
    {
        "height",
        "lag",
        "degree",
        "components",
        "diameter",
        "edge_connectivity",
        "restarts",
        "peers",
        "fork_depth",
        "reorg_depth",
    }
)


@dataclass
class Names:
    """The symbol table. If ``complete``, all nodes are known and any other name is an error."""

    groups: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    nodes: frozenset[str] = frozenset()
    complete: bool = False
    steps: dict[str, ParsedStep] = field(default_factory=dict)
    units: Mapping[str, float] = field(default_factory=dict)
    zones: frozenset[str] = frozenset()

    def all(self) -> list[str]:
        """Return all valid target names, for suggestions."""
        return ["nodes", *self.groups, *sorted(self.nodes), *self.steps]


def collect_names(
    groups: Sequence[ParsedGroup], complete: bool, units: Mapping[str, float], context: Context
) -> Names:
    """Collect node and group names, and report collisions."""
    names = Names(units=units, complete=complete)
    seen: dict[str, str] = {}
    by_group: dict[str, tuple[str, ...]] = {}
    for group in groups:
        where = (*group.loc, "group") if group.named else group.loc
        if group.named:
            _claim(group.name, "group", where, seen, names, context)
        by_group[group.name] = (*by_group.get(group.name, ()), *group.members)
        clash = [m for m in group.members if m in seen and not (group.named and m == group.name)]
        if clash and group.made is not None and group.made.find:
            _report_duplicate(clash[0], seen[clash[0]], (*group.loc, "find"), context)
        elif clash:
            more = f" and {len(clash) - 1} more" if len(clash) > 1 else ""
            context.report.add(
                (*group.loc, "names"),
                f"node '{clash[0]}'{more} would have the name of a {seen[clash[0]]}: give 'names' a "
                "prefix of its own",
            )
        elif group.members and (group.members[0] in RESERVED | AMOUNTS or group.members[0] in CLOCK_UNITS):
            context.report.add((*group.loc, "names"), f"'{group.members[0]}' is a reserved word")
        seen.update({m: "node" for m in group.members if m not in seen})
    names.groups = by_group
    names.nodes = frozenset(m for members in by_group.values() for m in members)
    names.zones = frozenset(zone for g in groups if g.made is not None for zone in g.made.zones if zone)
    return names


def _report_duplicate(name: str, subject: str, loc: Loc, context: Context) -> None:
    """Report a discovered node whose name is already taken."""
    if subject == "node":
        text = f"'{name}' is matched by two groups: narrow 'find' so that each node belongs to one group"
    else:
        text = f"discovered node '{name}' has the same name as a {subject}: rename the {subject}"
    context.report.add(loc, text, key=True)


def _claim(name: str, subject: str, loc: Loc, seen: dict[str, str], names: Names, context: Context) -> bool:
    if name in RESERVED or name in AMOUNTS or name in CLOCK_UNITS or name in _unit_words(names.units):
        context.report.add(loc, f"'{name}' is a reserved word and cannot name a {subject}")
        return False
    if name in seen:
        context.report.add(
            loc,
            f"'{name}' is already the name of a {seen[name]}: nodes, groups and steps need distinct names",
        )
        return False
    seen[name] = subject
    return True


def _unit_words(units: Mapping[str, float]) -> set[str]:
    return {w for u in units for w in (u, u + "s")}


def name_steps(raw: Any, names: Names, context: Context) -> list[str]:
    """Return a name for each step, by default from its fault kind and position (``kill-3``)."""
    items = raw if isinstance(raw, list) else []
    seen = dict.fromkeys(names.nodes, "node") | {g: "group" for g in names.groups if g != "nodes"}
    explicit: dict[int, str] = {}
    for index, item in enumerate(items):
        name = item.get("name") if isinstance(item, dict) else None
        if isinstance(name, str) and re.fullmatch(NAME, name):
            _claim(name, "step", ("timeline", index, "name"), seen, names, context)
            explicit[index] = name
    step_names = []
    for index, item in enumerate(items):
        if index in explicit:
            step_names.append(explicit[index])
            continue
        kind = next(iter(faults_in(item, context)), "step") if isinstance(item, dict) else "step"
        name = base = f"{kind}-{index + 1}"
        number = 2
        while name in seen:
            name, number = f"{base}-{number}", number + 1
        seen[name] = "step"
        step_names.append(name)
    return step_names


def check_mentions(names: Names, context: Context) -> None:
    """Check that every node, step, unit and fact that the scenario references exists."""
    checks = {
        "target": _target,
        "step": _step,
        "moment": _resolve_time,
        "duration": _duration,
        "fact": _fact,
        "graph": _graph,
    }
    for mention in context.mentions:
        checks[mention.kind](mention, names, context)


def _target(mention: Mention, names: Names, context: Context) -> None:
    word = mention.value
    if not isinstance(word, str):
        context.report.add(mention.loc, f"{word!r} is not a name")
    elif word == "nodes" or word in names.groups or word in names.nodes:
        return
    elif "*" in word or "?" in word:
        if not re.fullmatch(r"[a-z][a-z0-9_-]*\*|\*", word):
            context.report.add(
                mention.loc, f"'{word}': a pattern must be a name prefix followed by '*', such as v*"
            )
        elif names.complete and not fnmatch.filter(names.nodes, word):
            context.report.add(mention.loc, f"no node's name begins with '{word[:-1]}'")
    elif word.split(".")[0] in names.steps:
        _part_of_step(word, mention, names, context)
    elif word in ("rest", "faults"):
        context.report.add(
            mention.loc,
            f"'{word}' alone is not a set of nodes: write STEP.{word} for a step that has that side"
            if word == "rest"
            else "'faults' is not a set of nodes: name the step",
        )
    elif names.complete:
        context.report.add(mention.loc, f"there is no node, group or step '{word}'{_name_hint(word, names)}")


def _name_hint(word: str, names: Names) -> str:
    """Suggest a fix for an unknown name: a zone, a node name prefix or a similar name."""
    if word in names.zones:
        return f": it is a zone, write {{zone: {word}}}"
    if any(name.startswith(word) and name[len(word) :].isdigit() for name in names.nodes):
        return f": nodes are called {word}1 and so on; write '{word}*', or give them 'group: {word}'"
    return spelling_hint(word, names.all())


def _part_of_step(word: str, mention: Mention, names: Names, context: Context) -> None:
    """Validate a target of the form ``STEP``, ``STEP.SIDE``, ``STEP.2`` or ``STEP.2.SIDE``."""
    name, *rest = word.split(".")
    parsed = names.steps[name]
    if parsed.index == mention.step and mention.step >= 0:
        context.report.add(mention.loc, f"step '{name}' cannot refer to itself in its targets")
        return
    if rest and rest[0].isdigit():
        _check_occurrence(parsed, int(rest.pop(0)), mention.loc, context)
    if parsed.step is not None and parsed.kind == "activity":
        context.report.add(
            mention.loc, f"step '{name}' has no targets: '{parsed.kind}' does not select nodes"
        )
        return
    if not rest or parsed.step is None:
        return
    sides = parsed.step.fault.side_names()
    if len(rest) > 1 or (sides is not None and rest[0] not in sides):
        side = ".".join(rest)
        hint = nearest_or_all(side, sorted(sides)) if sides else f": '{parsed.kind}' has none"
        context.report.add(mention.loc, f"step '{name}' has no side '{side}'{hint}")


def _check_occurrence(parsed: ParsedStep, number: int, loc: Loc, context: Context) -> None:
    if parsed.step is None:
        return
    repeat = parsed.step.repeat
    if repeat is None:
        context.report.add(loc, f"step '{parsed.name}' is not repeated, so it has no occurrence {number}")
    elif not 1 <= number <= repeat.times:
        context.report.add(loc, f"step '{parsed.name}' has occurrences 1 to {repeat.times}, not {number}")


def _named_step(word: str, loc: Loc, names: Names, context: Context) -> ParsedStep | None:
    name, occurrence = split_occurrence(word)
    parsed = names.steps.get(name)
    if parsed is None:
        context.report.add(
            loc, f"there is no step '{name}'" + nearest_or_all(name, step_names(names.steps.values()))
        )
    elif occurrence is not None:
        _check_occurrence(parsed, occurrence, loc, context)
    return parsed


def step_names(drafts: Iterable[ParsedStep]) -> list[str]:
    """Return the explicit step names, or the generated names if no step has an explicit name."""
    drafts = list(drafts)
    return [d.name for d in drafts if "name" in d.raw] or [d.name for d in drafts]


def _step(mention: Mention, names: Names, context: Context) -> None:
    word = mention.value
    if word == "faults":
        if not names.steps:
            context.report.add(mention.loc, "there are no faults: the timeline is empty")
        return
    _named_step(word, mention.loc, names, context)


def _resolve_time(mention: Mention, names: Names, context: Context) -> None:
    time_spec: Moment = mention.value
    _duration(Mention("duration", time_spec.plus, mention.loc), names, context)
    if time_spec.anchor in ("next", "nth"):
        if time_spec.name not in names.units:
            hint = spelling_hint(time_spec.name, names.units) or (
                f" (available: {', '.join(names.units)})" if names.units else ": define it in network.units"
            )
            context.report.add(mention.loc, f"the network has no unit '{time_spec.name}'{hint}")
    elif time_spec.anchor in ("start", "end"):
        parsed = _named_step(time_spec.name, mention.loc, names, context)
        if parsed is not None and parsed.index == mention.step and mention.step >= 0:
            context.report.add(mention.loc, f"step '{parsed.name}' cannot refer to itself in 'at'")


def _duration(mention: Mention, names: Names, context: Context) -> None:
    duration: Duration = mention.value
    if not duration.is_protocol:
        return
    if duration.unit not in names.units and duration.unit.removesuffix("s") not in names.units:
        known = sorted(_unit_words(names.units) | set(CLOCK_UNITS))
        hint = (
            spelling_hint(duration.unit, known) or f" (available: {', '.join([*CLOCK_UNITS, *names.units])})"
        )
        context.report.add(mention.loc, f"'{duration}': there is no unit '{duration.unit}'{hint}")


def _graph(mention: Mention, names: Names, context: Context) -> None:
    known = [*OBSERVED_GRAPHS, *sorted(context.graphs)]
    if context.facts is not None and mention.value not in known:
        hint = (
            spelling_hint(mention.value, known) or f" ({', '.join(known)}): add it to 'graphs' in 'observe'"
        )
        context.report.add(mention.loc, f"'{mention.value}' is not a known graph{hint}")


def _fact(mention: Mention, names: Names, context: Context) -> None:
    bound = mention.value if isinstance(mention.value, Bound) else Bound(mention.value)
    fact, value = bound.fact, bound.value
    if isinstance(value, Duration):
        _duration(Mention("duration", value, mention.loc), names, context)
    if context.facts is not None and fact not in context.facts:
        if fact in names.units and not isinstance(mention.value, Bound):
            return  # the name refers to a protocol time unit
        known = sorted(context.facts)
        hint = spelling_hint(fact, known) or f" (available: {', '.join(known)})"
        context.report.add(mention.loc, f"no observer provides the fact '{fact}'{hint}")
        return
    if bound.op is None:
        return
    if fact in TIME_FACTS and not isinstance(value, Duration):
        context.report.add(
            mention.loc,
            f"'{fact}' is a duration: compare it with a duration, such as '{fact} {bound.op} 50ms'",
        )
    elif fact in COUNT_FACTS and not isinstance(value, int | float):
        context.report.add(
            mention.loc,
            f"'{fact}' is a number and cannot be compared with '{value}': write, for example, '{fact} "
            f"{bound.op} 3'",
        )


def check_definitions(context: Context, *, whole: bool = True) -> None:
    """Report ``define`` names that are invalid, unused, or taken by a predicate or fact.

    Unused definitions are allowed if ``whole`` is False, because parts of the document may have been removed.
    """
    for name in context.defined:
        where = ("define", name)
        if not re.fullmatch(NAME, name):
            context.report.add(
                where,
                f"'{name}' is not a valid name: use lowercase letters, digits, _ and -, starting with a "
                "letter",
                key=True,
            )
        elif context.reserves(name) or name in ("not", "is"):
            context.report.add(where, f"'{name}' is already the name of a predicate", key=True)
        elif name in (context.facts or ()) or name in COUNT_FACTS | TIME_FACTS:
            context.report.add(where, f"'{name}' is already the name of a fact", key=True)
        elif whole and name not in context.used_definitions:
            context.report.add(where, f"'{name}' is defined and never used", key=True)
