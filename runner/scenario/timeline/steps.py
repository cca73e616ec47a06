"""Parsing and validation of one timeline step: its fault, start, duration and modifiers.

``name_resolution`` and ``timing_checks`` have the checks that involve several steps.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from faults.fault import Fault, catalogue
from faults.fields import Duration, Moment, Targets
from runner.scenario.checks.predicates import read_condition
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import keys_of, validate_model
from runner.scenario.document.synonyms import synonym_among
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.model import INVALID_CONDITION, MAX_REPEATS, Repeat, Step, StepFields, That
from runner.scenario.problems import Loc, UnknownName, available, misspelt
from runner.scenario.timeline.request_steps import read_request

STEP_KEYS = frozenset(keys_of(StepFields))
FIRST_STEP_AT = Moment("steady", plus=Duration(1))
TIMELINE_ONLY = frozenset({"overload", "request", "twins"})
"""Steps that are prepared before the network starts, so they cannot be injected later."""
_NOT_STEPS = {
    **dict.fromkeys(
        ("wait", "sleep"),
        "remove it; to delay the next fault, give that step a start time, as in 'at: 30s'",
    ),
    **dict.fromkeys(
        ("expect", "assert", "check", "verify"),
        "write it at the top level, as in 'expect: [{after: faults, within: 30s, that: {progress: height}}]'",
    ),
    "steps": "list each step directly in 'timeline'; to repeat a step, give it "
    "'repeat: {times: 3, every: 1m}'",
    "parallel": "list each step directly in 'timeline', with the same start time, as in 'at: 5s'",
}


@dataclass(frozen=True)
class ParsedStep:
    """A parsed step with the data needed for cross-step checks. ``step`` is None if it is invalid."""

    index: int
    loc: Loc
    name: str
    kind: str
    raw: Mapping[str, Any]
    step: Step | None
    momentary: bool = False


def read_step(raw: Any, loc: Loc, name: str, index: int, context: Context, line: int) -> ParsedStep | None:
    """Parse one step of the timeline, and add its problems to the context's report.

    A step has its own fields, such as ``at`` and ``for``, and one fault, such as ``partition``. The two are
    parsed separately, so that the problems of both are reported. If either fails, the result's ``step`` is
    None. If ``raw`` is not even a mapping, the result itself is None.

    ``loc`` is the step's path in the document, ``index`` its position in the timeline, and ``line`` its line.
    """
    if not isinstance(raw, dict):
        context.report.add(loc, "a step must be a mapping, such as {at: 10s, for: 20s, partition: halves}")
        return None
    if not faults_in(raw, context) and _report_other_syntax(raw, loc, context):
        return ParsedStep(index, loc, name, "", raw, step=None)
    kind = _read_fault_kind(raw, loc, context)
    context.step = index  # the references that are collected from here on belong to this step
    fields = validate_model(StepFields, _parse_conditions(raw, loc, context), loc, context.report)
    fault_class = context.faults.get(kind)
    parsed = ParsedStep(
        index, loc, name, kind, raw, step=None, momentary=fault_class.momentary if fault_class else False
    )
    fault = None
    if fault_class is not None:
        fault = _read_fault(raw[kind], (*loc, kind), kind, fault_class, name, fields, context)
    if fields is None:
        return parsed
    collect(fields, raw, loc, context)  # records the references to nodes, facts and times, for later checks
    has_one_fault = len(faults_in(raw, context)) == 1
    _check_step(fields, raw, loc, kind, fault_class if has_one_fault else None, context)
    context.step = -1  # no current step
    if fault is None:
        return parsed
    if "when" not in raw and not fault.aims():
        _check_without_waits(fields, loc, context)
    step_fields = {**dict(fields), "name": name, "kind": kind, "fault": fault}
    step_fields |= _cycles_as_occurrences(fields, loc, context)
    if fields.at is None and fields.when is None:
        step_fields |= {"after_recovery": True} if index else {"at": FIRST_STEP_AT, "after_recovery": False}
    # Both parts are already validated, so build the step without validating them again.
    step = Step.model_construct(**step_fields, named=fields.name is not None, line=line)
    return ParsedStep(index, loc, name, kind, raw, step, parsed.momentary)


def _check_without_waits(fields: StepFields, loc: Loc, context: Context) -> None:
    """Report the fields that need a ``when`` or a ``where``, in a step that has neither."""
    if fields.within is not None:
        text = "'within' is the timeout for 'when' or 'where': add one of them, or remove 'within'"
        context.report.add((*loc, "within"), text, key=True)
    if fields.repeat is not None and fields.repeat.every is None:
        text = (
            "'repeat' needs 'every', the interval between occurrences, unless the step has 'when' or 'where'"
        )
        context.report.add((*loc, "repeat"), text)


def _cycles_as_occurrences(fields: StepFields, loc: Loc, context: Context) -> dict[str, Any]:
    """Return the fields that turn a ``flap`` with ``redraw`` into a ``repeat``; none for other steps."""
    flap = fields.flap
    if flap is None or not flap.redraw or not isinstance(fields.lasting, Duration):
        return {}
    durations = fields.lasting, flap.every, flap.lasting
    units = {one.unit.removesuffix("s") if one.is_protocol else "" for one in durations}
    total, period, active = (one.seconds(dict.fromkeys(units, 1.0)) for one in durations)
    if not 0 < active < period <= total:
        return {}  # ``timing_checks`` reports that
    times = int((total - active) / period + 1e-9) + 1
    if fields.repeat or fields.until or len(units) > 1 or times > MAX_REPEATS:
        text = (
            f"'redraw' in 'flap' needs a step without 'repeat' and 'until', one kind of time unit, and at "
            f"most {MAX_REPEATS} cycles: use 'repeat' instead of 'flap'"
        )
        context.report.add((*loc, "flap", "redraw"), text, key=True)
        return {}
    repeat = Repeat(times=times, every=flap.every, redraw=True)
    return {"lasting": flap.lasting, "flap": None, "repeat": repeat}


def _read_fault(
    raw: Any,
    loc: Loc,
    kind: str,
    fault_class: type[Fault],
    step_name: str,
    step_fields: StepFields | None,
    context: Context,
) -> Fault | None:
    """Parse ``raw``, the value under a step's fault key ``kind``. Return None if it cannot be parsed.

    The fault's references and external programs are recorded in the context, for later checks.
    """
    # A bare value, as in ``kill: v1``, is allowed only if the fault has a short form.
    if fault_class.short is None and not isinstance(raw, dict):
        fault_keys = [key for key in keys_of(fault_class) if key not in Targets.model_fields]
        if issubclass(fault_class, Targets):
            fault_keys.insert(0, "of")  # it stands for all the target fields in the message
        context.report.add(loc, f"'{kind}' takes a mapping of its fields: {{{', '.join(fault_keys)}, …}}")
        return None
    value = raw
    if fault_class.verbatim_fields:  # these fields keep their source text, not YAML's reading of it
        value = restore_source_text(raw, loc, fault_class.verbatim_fields, context)
    fault = validate_model(fault_class, value, loc, context.report, what=f"fault '{kind}'")
    if fault is None:
        return None
    fault = fault.of_step(step_name)
    if activity := fault.toolkit_activity():
        context.record_program("activity", activity, loc)
    collect(fault, raw, loc, context)  # records the references to nodes, facts and times
    if request := fault.admin_request():
        return read_request(request, step_fields.lasting if step_fields else None, loc, context)
    return fault


def faults_in(raw: Mapping[str, Any], context: Context) -> list[str]:
    """Return the keys of a step that name faults.

    ``STEP_KEYS`` is tested first for speed: looking up a name that is not a fault makes the catalogue search
    for all faults.
    """
    return [key for key in raw if key not in STEP_KEYS and key in context.faults]


def _read_fault_kind(raw: Mapping[str, Any], loc: Loc, context: Context) -> str:
    """Return the step's fault kind, or "" if it has none. Report unknown keys and missing or extra faults.

    A problem reported with ``key=True`` points at the key instead of its value. If a plug-in provides the
    fault, the plug-in is recorded in the context.
    """
    fault_keys = faults_in(raw, context)
    for extra in fault_keys[1:]:
        context.report.add(
            (*loc, extra),
            f"a step takes one fault, but has both {fault_keys[0]} and {extra}: make two steps",
            key=True,
        )
    unknown_keys = [name for name in raw if name not in STEP_KEYS and name not in fault_keys]
    for key in unknown_keys:
        message = _unknown_field(key, fault_keys[0], context) if fault_keys else _unknown_fault(key, context)
        context.report.add((*loc, key), message, key=True)
    if not fault_keys and not unknown_keys:
        context.report.add(loc, f"a step needs one fault: {', '.join(context.faults)}")
    if fault_keys:
        context.plugins.add(catalogue().plugin(fault_keys[0]))
    return fault_keys[0] if fault_keys else ""


def _unknown_field(key: str, kind: str, context: Context) -> str | UnknownName:
    message, fields = f"unknown key '{key}' in a step", keys_of(context.faults[kind])
    if key in _NOT_STEPS:
        return f"{message}: {_NOT_STEPS[key]}"
    hint = available(sorted(STEP_KEYS))
    if field := key if key in fields else synonym_among(key, fields):
        hint = f": a field of '{kind}' goes inside it, as in {kind}: {{{field}: …}}"
    return UnknownName(message, key, sorted(STEP_KEYS), hint)


def _unknown_fault(key: str, context: Context) -> str | UnknownName:
    if plugin_problem := context.plugins.problem(catalogue(), key):
        return plugin_problem
    owners = [kind for kind in catalogue().builtin if key in keys_of(context.faults[kind])]
    hint = f" (faults: {', '.join(context.faults)})"
    if len(owners) == 1:
        hint = f": it is a field of '{owners[0]}'; see 'seatrial explain {owners[0]}'"
    known = sorted({*context.faults, *STEP_KEYS})
    return UnknownName(f"'{key}' is not a known fault or step field", key, known, hint)


def _report_other_syntax(raw: Mapping[str, Any], loc: Loc, context: Context) -> bool:
    """Report an item without a fault that other tools would accept as a step; return whether it is one."""
    for key, value in raw.items():
        if key in _NOT_STEPS and not (key == "sleep" and "for" in raw):
            text = f"'{key}' is not a step: {_NOT_STEPS[key]}"
        elif key in ("heal", "recover", "restore") and raw.keys() <= {key, "at", "name"}:
            text = f"'{key}' is not a step: remove this item; a fault heals when its 'for' has elapsed"
        elif key in ("fault", "type", "kind", "action") and isinstance(value, str):
            example = "partition: halves" if value == "partition" else "kill: n1"
            text = f"a step has no '{key}': the fault's name is the key, as in {{for: 10s, {example}}}"
        else:
            continue
        context.report.add((*loc, key), text, key=True)
        return True
    return False


def _parse_conditions(raw: Mapping[str, Any], loc: Loc, context: Context) -> dict[str, Any]:
    """Return the step's own fields, without its fault, and parse the conditions among them.

    The conditions are ``when``, ``until`` and ``roll.next``. An invalid one is reported to the context and
    replaced by the placeholder ``INVALID_CONDITION``. ``loc`` is the step's path in the document.
    """

    def parse(value: Any, *path: str) -> That | None:
        if value is None:
            return None
        return read_condition(value, (*loc, *path), context) or INVALID_CONDITION

    fields = {name: value for name, value in raw.items() if name in STEP_KEYS}
    for key in fields.keys() & {"when", "until"}:
        fields[key] = parse(fields[key], key)
    if isinstance(roll := fields.get("roll"), dict) and "next" in roll:
        fields["roll"] = {**roll, "next": parse(roll["next"], "roll", "next")}
    return fields


def _check_step(
    fields: StepFields,
    raw: Mapping[str, Any],
    loc: Loc,
    kind: str,
    fault_class: type[Fault] | None,
    context: Context,
) -> None:
    """Check the fields of one step against each other and against its fault.

    ``fields`` are the parsed fields of the step ``raw``, and ``kind`` is its fault's key. ``fault_class`` is
    None unless the step has exactly one known fault.
    """

    def report_key(key: str, message: str) -> None:
        context.report.add((*loc, key), message, key=True)

    has_unknown_keys = any(name not in STEP_KEYS and name != kind for name in raw)

    def is_set(key: str) -> bool:
        # A misspelt key counts as set, so that it is not also reported as missing.
        return key in raw or (has_unknown_keys and misspelt(key, raw, [*STEP_KEYS, *context.faults]))

    if "when" in raw and not is_set("within"):
        report_key("when", "'when' needs 'within': the maximum time to wait for the condition")
    if fault_class is not None:
        _check_keys_for_fault(raw, kind, fault_class, is_set, report_key)
    _check_modifiers(fields, raw, report_key)


def _check_keys_for_fault(
    raw: Mapping[str, Any],
    kind: str,
    fault_class: type[Fault],
    is_set: Callable[[str], bool],
    report_key: Callable[[str, str], None],
) -> None:
    """Report the timing keys of the step ``raw`` that make no sense for its fault, and a missing ``for``.

    For example, a ``restart`` is instantaneous, so it takes no ``for``. ``kind`` is the fault's key.
    ``is_set`` returns whether the step has a key, even misspelt. ``report_key`` takes a key and a message.
    """
    runs_to_completion = fault_class.beside  # an activity or a request
    permanent_by_default = fault_class.stays
    schedules_own_targets = fault_class.timed
    if runs_to_completion:
        subject = "it" if issubclass(fault_class, Targets) else "it has no targets, and"
        limit = " or reaches its 'timeout'" * (kind != "overload")
        for key in ("for", "until", "flap", "onset", "heal", "roll"):
            if key in raw and (kind, key) != ("request", "for"):  # 'read_request' checks a request's 'for'
                report_key(
                    key,
                    f"'{kind}' takes no '{key}': {subject} runs until it finishes{limit}",
                )
    elif fault_class.momentary:
        for key in ("for", "until", "flap", "onset", "heal"):
            if key in raw:
                report_key(key, f"'{kind}' is instantaneous: it takes no '{key}'")
    elif permanent_by_default and not is_set("for"):
        for key in ("until", "flap", "heal"):
            if key in raw:
                report_key(key, f"'{key}' requires 'for': without 'for', the '{kind}' is permanent")
    elif not is_set("for"):
        until_note = " as the time limit for 'until'" if "until" in raw else ""
        report_key(
            kind,
            f"'{kind}' needs a duration: add 'for'{until_note} ('for: rest' lasts until the end of the run)",
        )
    if schedules_own_targets:
        for key in ("roll", "onset", "heal", "flap"):
            if key in raw:
                report_key(key, f"'{kind}' schedules its own targets: it takes no '{key}'")


def _check_modifiers(
    fields: StepFields, raw: Mapping[str, Any], report_key: Callable[[str, str], None]
) -> None:
    """Check modifiers that exclude or require each other."""
    for modifier, other in (
        ("roll", "onset"),
        ("roll", "heal"),
        ("roll", "flap"),
        ("flap", "onset"),
        ("flap", "heal"),
    ):
        if modifier in raw and other in raw:
            report_key(other, f"'{modifier}' and '{other}' cannot be combined in one step")
    if fields.roll is not None:
        if fields.roll.every is not None and fields.roll.next is not None:
            report_key(
                "roll", "'roll' needs either an interval ('roll: 10s') or 'next' (a predicate) with 'within'"
            )
        elif fields.roll.next is not None and fields.roll.within is None:
            report_key(
                "roll", "'roll' with 'next' needs 'within': the maximum time to wait for the condition"
            )
        elif fields.roll.next is None and fields.roll.within is not None:
            report_key("roll", "'within' in 'roll' is the timeout for 'next': add 'next' or remove 'within'")
        elif fields.roll.next is None and "scope" in fields.roll.model_fields_set:
            report_key("roll", "'scope' in 'roll' selects the nodes for 'next': add 'next' or remove 'scope'")
    if fields.lasting == "rest":
        for key in ("heal", "repeat"):
            if key in raw:
                report_key(key, f"'{key}' cannot be used with 'for: rest': the fault never ends")
