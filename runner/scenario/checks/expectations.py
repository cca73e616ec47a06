"""Parsing of expectations and abort conditions.

``name_resolution`` and ``timing_checks`` check that the referenced steps exist and have a duration.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any, Literal

from pydantic import Field

from faults.fields import NAME, DurationField, NamesField, Values, format_value
from runner.evidence.findings.share import PercentField
from runner.scenario.checks.predicates import read_condition, relative_bounds
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import keys_of, validate_model
from runner.scenario.model import INVALID_CONDITION, Abort, Expectation, NameField, ThatField
from runner.scenario.problems import Loc, misspelt

Phase = Literal["before", "during", "after", "always"]
PHASES: tuple[Phase, ...] = ("before", "during", "after", "always")
StepReference = Annotated[str, Field(pattern=rf"^{NAME}(?:\.\d+)?$")]


class ExpectationFields(Values):
    """An expectation: a condition that must hold in one phase of the run.

    Set exactly one of ``before``, ``during``, ``after`` and ``always``.
    """

    before: Literal["faults"] | None = None
    """Defines the steady state: the timeline starts once the condition has held for ``hold``."""
    during: StepReference | None = None
    """Step during whose fault the condition must hold."""
    after: StepReference | None = None
    """Step after which the network must recover, or ``faults`` for the end of the last fault. The condition
    must then last to the end of the window; a failure within the check's resolution is only noted.
    """
    always: ThatField | None = None
    """Invariant that must hold from the steady state to the end of the run. Replaces ``that``."""
    that: ThatField | None = None
    """Condition to check. Required with ``before``, ``during`` and ``after``."""
    within: DurationField | None = None
    """With ``after``, the recovery deadline (required). With ``before``, the timeout for reaching the steady
    state (60s if unset). With ``during``, a grace period after the fault takes effect, which excuses no
    safety failure, such as a crash, a rollback or a stale read.
    """
    hold: DurationField | None = None
    """How long the condition must stay true, with ``before`` and ``after``. If unset, it is extended on
    chains with slow blocks. Default: ``3s``.
    """
    tolerate: DurationField | None = None
    """How long a ``during`` or ``always`` condition may fail at a time."""
    missing: PercentField = 0.0
    """Percentage of the window in which coverage gaps are excused. It never excuses a violation."""
    name: NameField | None = None
    """Name shown in the verdict. Default: the phase and step."""
    despite: NamesField | None = None
    """Steps that may be active during the recovery window of an ``after`` expectation. A relapse does not
    count once such a step has begun.
    """


_KEYS = keys_of(ExpectationFields)


@dataclass(frozen=True)
class ParsedExpectation:
    """A parsed expectation with its document path. ``validated`` is None if it is invalid."""

    loc: Loc
    phase: Phase
    raw: Mapping[str, Any]
    validated: Expectation | None


def read_expectation(raw: Any, loc: Loc, context: Context, line: int) -> ParsedExpectation | None:
    """Parse the expectation at ``loc``, and add problems to the context's report.

    Return None if it has no phase. If it is invalid in another way, the result's ``validated`` may be None.
    Its name is empty unless the scenario specifies one. ``line`` is its line in the scenario file.
    """
    if not isinstance(raw, dict):
        context.report.add(
            loc, "an expectation must be a mapping, such as {after: faults, within: 15s, that: connected}"
        )
        return None
    phase = _read_phase(raw, loc, context)
    condition_key = "always" if phase == "always" else "that"
    expression = None
    if raw.get(condition_key) is not None:
        expression = read_condition(raw[condition_key], (*loc, condition_key), context)
    # Validate the fields with the parsed condition in place of the raw one.
    with_condition = {**raw, condition_key: expression} if condition_key in raw else raw
    fields = validate_model(ExpectationFields, with_condition, loc, context.report, what="an expectation")
    if phase is None:
        return None
    if condition_key not in raw and not misspelt(condition_key, raw, _KEYS):
        phase_value = format_value(raw[phase]).strip("'")
        context.report.add(loc, f"'that' is missing: what must hold {phase} {phase_value}?")
    if fields is None:
        return ParsedExpectation(loc, phase, raw, None)
    collect(fields, raw, loc, context)
    _check_fields_for_phase(phase, raw, loc, context)
    for bound in relative_bounds(expression) if expression and phase == "before" else ():
        text = f"'{bound}' cannot define the steady state, in which its baseline is measured"
        context.report.add((*loc, "that"), f"{text}: move it to 'during', 'after' or 'always'")
    # The value of the phase's key: a step's name, or "faults".
    step_reference = "" if phase == "always" else str(getattr(fields, phase) or "")
    _mention_steps(phase, step_reference, fields, loc, context)
    if expression is None or (not step_reference and phase != "always"):
        return ParsedExpectation(loc, phase, raw, None)
    expectation = Expectation(
        name=fields.name or "",
        phase=phase,
        that=expression,
        of=step_reference,
        within=fields.within,
        hold=fields.hold,
        missing=fields.missing,
        despite=fields.despite or (),
        line=line,
        tolerate=fields.tolerate,
    )
    return ParsedExpectation(loc, phase, raw, expectation)


def _mention_steps(
    phase: Phase, step_reference: str, fields: ExpectationFields, loc: Loc, context: Context
) -> None:
    """Record the steps that an expectation's phase and ``despite`` name, to check later that they exist."""
    if phase in ("during", "after") and step_reference:
        context.mention("step", step_reference, (*loc, phase))
    for index, name in enumerate(fields.despite or ()):
        context.mention("step", name, (*loc, "despite", index))


def _read_phase(raw: Mapping[str, Any], loc: Loc, context: Context) -> Phase | None:
    """Return the expectation's phase, and report if it has none or several."""
    phase_keys = [key for key in raw if key in PHASES]
    for extra in phase_keys[1:]:
        context.report.add(
            (*loc, extra),
            f"an expectation takes one phase, but has both {phase_keys[0]} and {extra}",
            key=True,
        )
        context.report.settled.add(context.report.value_position((*loc, extra)))
    # A misspelt phase is reported as an unknown key instead.
    if not phase_keys and any(misspelt(phase, raw, _KEYS) for phase in PHASES):
        return None
    if not phase_keys:
        context.report.add(loc, "an expectation needs a phase: before, during, after or always")
        return None
    # Return the first phase key, as a value of the type ``Phase``.
    return next(phase for phase in PHASES if phase == phase_keys[0])


def _check_fields_for_phase(phase: Phase, raw: Mapping[str, Any], loc: Loc, context: Context) -> None:
    """Report keys that the expectation's phase does not accept, or needs and lacks."""

    def report_key(key: str, message: str) -> None:
        context.report.add((*loc, key), message, key=True)

    if phase == "always":
        for key in ("that", "within", "hold"):
            if key in raw:
                report_key(
                    key,
                    f"'always' takes no '{key}': write the condition as the value of 'always', which covers "
                    "the whole run",
                )
    elif phase == "after" and "within" not in raw and not misspelt("within", raw, _KEYS):
        report_key("after", "'after' needs 'within': how long recovery may take")
    elif phase == "during" and raw.get("during") == "faults":
        report_key("during", "'during' needs a step's name: 'faults' is valid only in 'before' and 'after'")
    if phase in ("before", "after") and "tolerate" in raw:
        report_key(
            "tolerate", f"'tolerate' applies to 'during' and 'always': in '{phase}', use 'within' and 'hold'"
        )
    if phase != "after" and "despite" in raw:
        report_key(
            "despite", "'despite' applies only to 'after': it lists steps that may start during recovery"
        )


def read_abort(raw: Any, loc: Loc, context: Context) -> Abort | None:
    """Parse one abort condition.

    An invalid ``when`` is reported and replaced by a placeholder, so that the other fields are still checked.
    """
    if not isinstance(raw, dict):
        context.report.add(loc, "an abort condition must be a mapping, such as {when: height < 3, hold: 30s}")
        return None
    when = None if raw.get("when") is None else read_condition(raw["when"], (*loc, "when"), context)
    with_condition = {**raw, "when": when or INVALID_CONDITION} if "when" in raw else raw
    validated = validate_model(Abort, with_condition, loc, context.report, what="'abort'")
    if validated is not None:
        collect(validated, raw, loc, context)
    return validated


def with_default_names(expectations: list[ParsedExpectation]) -> tuple[Expectation, ...]:
    """Return the valid expectations, with default names such as ``after split 2`` filled in."""
    from dataclasses import replace

    taken = {
        other.validated.name for other in expectations if other.validated is not None and other.validated.name
    }
    named = []
    for parsed in expectations:
        if parsed.validated is None:
            continue
        name = parsed.validated.name
        if not name:
            name = default_name = f"{parsed.phase} {parsed.validated.of}".strip()
            number = 2
            while name in taken:
                name = f"{default_name} {number}"
                number += 1
        taken.add(name)
        named.append(replace(parsed.validated, name=name))
    return tuple(named)


def split_occurrence(name: str) -> tuple[str, int | None]:
    """Split a reference into step name and occurrence number: ``split.2`` → ``("split", 2)``."""
    match = re.fullmatch(rf"({NAME})\.(\d+)", name)
    return (match[1], int(match[2])) if match else (name, None)
