"""Parsing of the conditions in ``that``, ``when``, ``until``, ``next`` and ``define``.

A condition is a bound, a name, ``{name: fact}``, ``{name: {fields}}``, ``{is: …}``, ``{not: …}``, or a list
of these. Predicates come from the catalogue. The names that they reference are checked later.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, cast

from pydantic_core import PydanticCustomError

from faults.fields import Bound, Relative, format_value, parse_bound
from runner.evidence.findings.evidence import Gap
from runner.predicates.facts.bounds import GRAPH_FACTS
from runner.predicates.predicate import Predicate, catalogue
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.model import All, Is, Named, Not, That
from runner.scenario.problems import Loc, UnknownName

if TYPE_CHECKING:
    from runner.predicates.service.workload import WorkloadPredicate

MAX_LEAVES = 1000
MAX_LEVELS = 40
_BARE = re.compile(r"[a-z][a-z0-9_-]*\Z")
_CONNECTIVE = re.compile(r"( and | or | AND | OR |&&|\|\||, )")
_PASTED = re.compile(r"[\u00ad\u200b\u2060\ufeff]|\A[\u2018\u201c\u201e].*[\u2019\u201c\u201d]\Z")
_QUOTED_COMPARISON = re.compile(r"""\w+ *[<>=!]+ *('[^']*'|"[^"]*")""")
_COMPARES = re.compile(r".*[<>=]")


def read_condition(raw: Any, loc: Loc, context: Context) -> That | None:
    """Parse the expression at ``loc``. If it is invalid, report the problem and return None."""
    if isinstance(raw, list):
        if not raw:
            context.report.add(loc, "the condition is an empty list: add a predicate")
            return None
        parts = [read_condition(item, (*loc, index), context) for index, item in enumerate(raw)]
        return All(tuple(part for part in parts if part is not None)) if None not in parts else None
    if not context.plugins.is_resolved and (mistake := _text_mistake(raw, loc, context)):
        context.report.add(loc, mistake)
        return None
    if isinstance(raw, str):
        return _read_string(raw, loc, context)
    if isinstance(raw, dict):
        return _read_mapping(raw, loc, context)
    context.report.add(
        loc,
        f"{format_value(raw)} is not a predicate: write a comparison such as 'height >= 100', a name, or "
        f"{{name: …}}",
    )
    return None


def _text_mistake(raw: Any, loc: Loc, context: Context) -> str:
    """Describe a slip in a condition. Most would compare with a text that never occurs, and so hold."""
    if isinstance(raw, dict):
        log = raw.get("log")
        text = log.get("text") if isinstance(log, dict) else log
        is_quoted = not {(*loc, "log"), (*loc, "log", "text")}.isdisjoint(context.scalar_texts)
        if isinstance(text, str) and (hidden := _PASTED.search(text[is_quoted:])):
            return f"{text!r} has the character U+{ord(hidden[0][0]):04X}: remove it, or escape it in 'match'"
        raw = raw.get("is", raw.get("where"))
    if not isinstance(raw, str):
        return ""
    if _PASTED.search(re.split(r"[<>=] *", raw)[-1]):
        return f"{raw!r} has a character that is invisible, or only resembles a quote"
    if negated := re.fullmatch(r"(?:not +|! *)([a-z].*)", raw):
        return f"'{raw}' is not a condition: write {{not: {negated[1]}}}"
    parts = _CONNECTIVE.split(raw)  # conditions and connectives in turn
    conditions = [part.strip() for part in parts[::2]]
    if len(parts) == 1 or _QUOTED_COMPARISON.fullmatch(raw):
        return ""
    names = {*context.predicates, *context.defined, *(context.facts or ())}
    if not all(part.removeprefix("not ") in names or _COMPARES.match(part) for part in conditions):
        return ""
    if {"or", "||"}.isdisjoint(part.strip().lower() for part in parts[1::2]):
        return f"'{raw}' joins conditions: write the list [{', '.join(conditions)}]"
    return f"'{raw}' joins conditions with 'or': derive one fact with '||' in 'observe', and expect that"


def bounds_in(that: That) -> Iterator[Bound]:
    """Yield the comparisons in an expression, including those of ``where``."""
    if isinstance(that, All | Not):
        for part in that.parts if isinstance(that, All) else (that.inner,):
            yield from bounds_in(part)
        return
    subject = that if isinstance(that, Is) else that.predicate
    values = (*vars(subject).values(), getattr(vars(subject).get("peers"), "where", None))
    yield from (value for value in values if isinstance(value, Bound))


def relative_bounds(that: That) -> list[Bound]:
    """Return the comparisons with a value from before the first fault."""
    return [bound for bound in bounds_in(that) if isinstance(bound.value, Relative)]


def _read_string(raw: str, loc: Loc, context: Context) -> That | None:
    """Parse a string condition: the name of a definition, predicate or fact, or a comparison."""
    is_bare_name = _BARE.match(raw) is not None
    if is_bare_name:
        if raw in context.defined:
            return _read_definition(raw, loc, context)
        # Built-in and file predicates take precedence over a fact of the same name, but plug-ins do not.
        if context.reserves(raw) or (raw not in (context.facts or ()) and _is_predicate(raw, context)):
            return _read_predicate(raw, {}, loc, context, text=raw)
        if not _is_fact(raw, context):
            context.report.add(loc, _unknown_name_message(raw, context))
            return None
    elif not _COMPARES.match(raw):  # it has no comparison operator either
        context.report.add(loc, _unknown_name_message(raw, context))
        return None
    return _read_bound(raw, loc, context)  # a comparison, or the name of a boolean fact


def _read_bound(raw: Any, loc: Loc, context: Context) -> That | None:
    """Parse a comparison such as ``height >= 100``; report an invalid one and return None."""
    try:
        bound = parse_bound(raw)
    except PydanticCustomError as error:
        context.report.add(loc, error.message())
        return None
    context.mention("fact", bound, loc)
    return Is(bound=bound)


def _is_predicate(name: str, context: Context) -> bool:
    """Return whether a name is that of a predicate, even if its code is unavailable."""
    stored = context.plugins.stored("predicate", name)
    return name in context.unavailable or name in context.predicates or stored is not None


def _is_fact(name: str, context: Context) -> bool:
    """Return whether a bare name is a fact.

    If the available facts are unknown, accept any name that does not resemble a predicate or definition.
    """
    if context.facts is not None:
        return name in context.facts
    return not difflib.get_close_matches(name, [*context.predicates, *context.defined], n=1, cutoff=0.8)


def _unknown_name_message(word: str, context: Context) -> str | UnknownName:
    """Return the error for an unknown name in a condition: a plug-in's problem, or a suggestion."""
    if plugin_problem := catalogue().problem(word):
        return plugin_problem
    known_names = [
        *context.predicates,
        *context.unavailable,
        *context.defined,
        *(context.facts or ()),
        "not",
        "is",
    ]
    return UnknownName(
        f"'{word}' is not a known predicate or fact",
        word,
        known_names,
        ": 'seatrial explain' lists the predicates",
        depends_on=("define",),
    )


def _read_definition(name: str, loc: Loc, context: Context) -> That | None:
    """Resolve a reference to ``define``. Each definition is parsed once, at its own position."""
    context.used_definitions.add(name)
    if name in context.open_definitions:  # the stack of definitions that are being parsed
        cycle_start = context.open_definitions.index(name)
        cycle = " → ".join([*context.open_definitions[cycle_start:], name])
        context.report.add(loc, f"'{name}' has a circular definition: {cycle}")
        return None
    if name not in context.definitions:
        if len(context.open_definitions) >= MAX_LEVELS:
            context.report.add(loc, f"definitions are nested more than {MAX_LEVELS} levels deep")
            return None
        context.definitions[name] = _parse_definition(name, context)
    return context.definitions[name]


def _parse_definition(name: str, context: Context) -> That | None:
    """Parse the condition under ``define.NAME``, outside the context of the step that refers to it."""
    outer_definitions, outer_step = context.open_definitions, context.step
    context.open_definitions = (*outer_definitions, name)  # the stack by which cycles are detected
    context.step = -1  # no step
    condition = read_condition(context.defined[name], ("define", name), context)
    definition = _bounded_definition(name, condition, context)
    context.open_definitions, context.step = outer_definitions, outer_step
    return definition


def _bounded_definition(name: str, inner: That | None, context: Context) -> That | None:
    """Wrap a parsed definition under its name; report it and return None if it expands too far."""
    if inner is None:
        return None
    # A definition is a named ``All``. An unnamed ``All``, which is a list of conditions, needs no second one.
    parts = inner.parts if isinstance(inner, All) and not inner.name else (inner,)
    definition = All(parts, name)
    # With nested definitions written out, ``leaves`` is the number of predicates and ``levels`` the depth.
    leaves, levels = _expanded_size(definition, {})
    if leaves > MAX_LEAVES or levels > MAX_LEVELS:
        excess = (
            f"more than {MAX_LEAVES} predicates" if leaves > MAX_LEAVES else f"more than {MAX_LEVELS} levels"
        )
        context.report.add(
            ("define", name), f"the definition '{name}' is too large: it expands to {excess}", key=True
        )
        return None
    return definition


def _expanded_size(expression: That, cache: dict[int, tuple[int, int]]) -> tuple[int, int]:
    """Return an expression's expanded leaf count and depth, memoizing shared subexpressions."""
    if id(expression) not in cache:
        children: tuple[That, ...] = ()
        if isinstance(expression, All):
            children = expression.parts
        elif isinstance(expression, Not):
            children = (expression.inner,)
        sizes = [_expanded_size(part, cache) for part in children]
        leaves = sum(child_leaves for child_leaves, _ in sizes) if children else 1
        cache[id(expression)] = leaves, 1 + max((child_depth for _, child_depth in sizes), default=0)
    return cache[id(expression)]


def _read_is(raw: dict[str, Any], loc: Loc, context: Context) -> That | None:
    """Parse ``{is: COMPARISON, …}``, and report the fields that do not apply to it."""
    fields = validate_model(Is, raw, loc, context.report, what="'is'")
    if fields is None:
        return None
    collect(fields, raw, loc, context)
    if fields.graph is not None and fields.bound.fact not in (*GRAPH_FACTS, "degree"):
        text = f"'graph' applies only to degree, {', '.join(GRAPH_FACTS)}: remove it"
        context.report.add((*loc, "graph"), text, key=True)
    if fields.pick is not None or fields.by is not None:
        context.report.add(
            (*loc, "pick" if "pick" in raw else "by"),
            "a predicate checks all its targets: use 'share' instead of 'pick' to set how many must pass",
            key=True,
        )
    return fields


def _read_mapping(raw: dict[str, Any], loc: Loc, context: Context) -> That | None:
    """Parse a mapping condition: ``{is: …}``, ``{not: …}`` or a predicate with its fields."""
    if "is" in raw:
        return _read_is(raw, loc, context)
    if len(raw) != 1:
        _report_key_count(raw, loc, context)
        return None
    ((name, value),) = raw.items()
    value_loc = (*loc, name)
    if name == "not":
        negated = read_condition(value, value_loc, context)
        return None if negated is None else Not(negated)
    if name in context.defined:
        context.used_definitions.add(name)
        context.report.add(
            value_loc, f"'{name}' is a definition and takes no fields: write it alone", key=True
        )
        return None
    if _is_predicate(name, context):
        return _read_predicate(name, value, value_loc, context, text=_as_written(name, value))
    message: str | UnknownName
    if _BARE.match(name) and name in (context.facts or ()):
        message = f"'{name}' is a fact: write a comparison, '{name} >= 3', or {{is: {name} >= 3, of: …}}"
    else:
        message = _unknown_name_message(name, context)
    context.report.add(value_loc, message, key=True)
    return None


def _report_key_count(raw: dict[str, Any], loc: Loc, context: Context) -> None:
    """Report a condition mapping that does not have exactly one key, with the most likely mistake."""
    predicate_keys = [key for key in raw if _is_predicate(key, context) or key in ("not", "is")]
    if not raw:
        context.report.add(loc, "the condition is an empty mapping: add a predicate")
    elif len(predicate_keys) > 1:
        context.report.add(
            (*loc, predicate_keys[1]),
            f"an item takes one predicate, but has {' and '.join(predicate_keys)}: make a list of them",
            key=True,
        )
    elif predicate_keys:
        other = next(key for key in raw if key != predicate_keys[0])
        context.report.add(
            (*loc, other),
            f"'{other}' is outside '{predicate_keys[0]}': put the predicate's fields inside it, as in "
            f"{{{predicate_keys[0]}: {{…}}}}",
            key=True,
        )
    else:
        first = next(iter(raw))
        context.report.add((*loc, first), _unknown_name_message(first, context), key=True)


def _placeholder_predicate(name: str, context: Context) -> Predicate:
    """Return the placeholder for a predicate whose file was not executed or whose package is missing.

    The placeholder's result is always unknown. ``context.unavailable`` has the reason, by predicate name.
    """
    from runner.predicates.custom import placeholder

    if name not in context.unavailable:
        remedy = "install a working version of the package, then judge the run again"
        context.unavailable[name] = Gap(context.plugins.problem(catalogue(), name), remedy)
        # Keep the stored scenario's record of the plug-in, although the plug-in cannot be loaded.
        context.plugins.add(context.plugins.stored("predicate", name))
    return placeholder(name, context.unavailable[name])


def _read_predicate(name: str, raw: Any, loc: Loc, context: Context, *, text: str) -> That | None:
    """Validate a predicate's fields, and record the facts, programs and workloads that it uses.

    ``text`` is the predicate as written, for display. Return None after reporting invalid fields.
    """
    if name in context.unavailable or name not in context.predicates:
        return Named(_placeholder_predicate(name, context), text)
    cls = context.predicates[name]
    if name not in context.file_predicates:
        context.plugins.add(catalogue().plugin(name))  # record the plug-in that provides it, if any
    # A value other than a mapping is allowed only if ``short`` names the field that it stands for.
    if raw is None or not (isinstance(raw, dict) or cls.short):
        context.report.add(loc, f"'{name}' takes a mapping of fields{_usage_hint(name, cls)}")
        return None
    validated = validate_model(cls, raw, loc, context.report, what=f"'{name}'")
    if validated is None:
        return None
    collect(validated, raw, loc, context)
    _record_uses(validated, raw, loc, context)
    for probe in validated.toolkit_probes().values():
        text = f"probe: {probe['name']}"  # a Chaos Toolkit probe is displayed by its name
    return Named(validated, text)


def _usage_hint(name: str, cls: type[Predicate]) -> str:
    """Return the end of an error message, which shows the predicate's required fields or that it has none."""
    required = [
        field.alias or field_name for field_name, field in cls.model_fields.items() if field.is_required()
    ]
    return f": {{{', '.join(required)}, …}}" if required else f", or nothing: write '{name}' alone"


def _record_uses(predicate: Predicate, raw: Any, loc: Loc, context: Context) -> None:
    """Record the facts, probes, workload and log patterns that a predicate uses, for later checks.

    ``raw`` is the predicate's value as written at ``loc``.
    """
    for fact in predicate.declared_facts():
        context.mention("fact", fact, loc)
    for probe in predicate.toolkit_probes().values():
        context.record_program("probe", probe, loc)
    if predicate.uses_workload:
        position = (*loc, "load") if isinstance(raw, dict) and "load" in raw else loc
        # Remember the predicate, to check its workload (``load``) once all workloads are known.
        context.of_loads.append((cast("WorkloadPredicate", predicate), position))
    if predicate.watched_patterns():
        # Report a log pattern that YAML cut short at a " #".
        context.free_text((*loc, "match") if isinstance(raw, dict) else loc)
        context.free_text((*loc, "text"))


def _as_written(name: str, raw: Any) -> str:
    """Format a predicate on one line, as written in the scenario."""
    return f"{name}: {format_flow_yaml(raw)}"


def format_flow_yaml(raw: Any) -> str:
    """Format plain data as one line of flow-style YAML, for display only."""
    if isinstance(raw, dict):
        return "{" + ", ".join(f"{key}: {format_flow_yaml(item)}" for key, item in raw.items()) + "}"
    if isinstance(raw, list):
        return "[" + ", ".join(format_flow_yaml(item) for item in raw) + "]"
    if isinstance(raw, bool):
        return "true" if raw else "false"
    return str(raw)
