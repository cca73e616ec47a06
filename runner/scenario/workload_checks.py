"""Validation of workload predicates.

The workload must exist, its read-back must support the predicate, and no trigger may wait for a result that
is only known at the end of the run.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from runner.scenario.expectations import ParsedExpectation
from runner.scenario.model import Abort, All, Is, Not, That
from runner.scenario.parse_context import Context
from runner.scenario.problems import Loc, nearest_or_all
from runner.scenario.steps import ParsedStep
from runner.workload.config import Workload

if TYPE_CHECKING:
    from runner.predicates.predicate import Predicate
    from runner.predicates.workload import WorkloadPredicate


def check_workload_predicates(loads: Sequence[Workload], context: Context) -> None:
    """Check each workload predicate against the declared workloads."""
    for predicate, loc in context.of_loads:
        named = [load for load in loads if predicate.load in (None, load.name)]
        chosen = [load for load in named if predicate.selects(load.name, is_register=bool(load.register))]
        if not loads:
            context.report.add(loc, f"'{predicate.name}' needs a workload: add a 'workload' section")
        elif not named:
            known = nearest_or_all(str(predicate.load), [load.name for load in loads])
            context.report.add(loc, f"there is no workload '{predicate.load}'{known}")
        elif not chosen and predicate.registers:
            text = f"'{predicate.name}' needs a register workload, and '{named[0].name}' is none"
            context.report.add(loc, f"{text}: use a preset such as etcd-register, or add 'register'")
        elif not chosen:
            text = f"'{predicate.name}' needs unique keys, but workload '{named[0].name}' overwrites its keys"
            context.report.add(loc, f"{text}: use 'linearizable', or add a workload without 'register'")
        elif predicate.lookup == "read" and (mute := [load.name for load in chosen if not load.read]):
            text = f"'no_stale_read' needs a read request for workload '{mute[0]}': give it a 'read'"
            context.report.add(loc, text)
        elif predicate.lookup == "find" and (why := _unsupported_reason(predicate, chosen)):
            context.report.add(loc, why)


def check_availability(
    expected: Sequence[ParsedExpectation], loads: Sequence[Workload], context: Context
) -> None:
    """Require something for ``available`` to examine."""
    for one in expected if not loads else ():
        predicates = _predicates(one.made.that) if one.made else ()
        if any(p.name == "available" and not p.needs().facts for p in predicates):
            context.report.add(
                one.loc, "'available' needs a workload, or a 'fact' that must rise, such as height"
            )


def _unsupported_reason(predicate: WorkloadPredicate, loads: Sequence[Workload]) -> str:
    """Return why the workloads' read-back cannot support the predicate, or an empty string."""
    for load in loads:
        if load.find is None:
            return f"the writes of workload '{load.name}' cannot be read back: give it a 'find'"
        by_program = predicate.name == "nothing_twice" and load.find.program
        if predicate.name in ("included", "nothing_twice") and not (
            load.find.by_height or (by_program and load.find.counts)
        ):
            remedy = "which is read back by key: use a 'find' that reads blocks by their '$height'"
            if by_program:
                remedy += ", or whose program reports 'KEY twice' ('counts: true')"
            return f"'{predicate.name}' cannot be evaluated for workload '{load.name}', {remedy}"
    return ""


def check_waiting(
    drafts: Sequence[ParsedStep],
    expected: Sequence[ParsedExpectation],
    aborts: Sequence[Abort],
    context: Context,
) -> None:
    """Reject conditions that wait for a predicate which is only evaluated after the run."""
    for loc, expression in _awaited_conditions(drafts, expected, aborts):
        if name := next((one.name for one in _predicates(expression) if one.afterwards), None):
            text = (
                f"'{name}' is evaluated only after the run, so it cannot be used in a trigger, an abort "
                "condition or 'before'"
            )
            context.report.add(loc, f"{text}; use 'serves', which is evaluated continuously")


def _awaited_conditions(
    parsed_steps: Sequence[ParsedStep], expected: Sequence[ParsedExpectation], aborts: Sequence[Abort]
) -> Iterator[tuple[Loc, That]]:
    for parsed in parsed_steps:
        if parsed.step is not None:
            loc = ("timeline", parsed.index)
            roll = parsed.step.roll.next if parsed.step.roll else None
            for path, condition in (
                (("when",), parsed.step.when),
                (("until",), parsed.step.until),
                (("roll", "next"), roll),
            ):
                if condition is not None:
                    yield (*loc, *path), condition
    for expectation in expected:
        if expectation.phase == "before" and expectation.made is not None:
            yield (*expectation.loc, "that"), expectation.made.that
    for index, abort in enumerate(aborts):
        yield ("abort", index, "when"), abort.when


def _predicates(expression: That) -> Iterator[Predicate]:
    if isinstance(expression, All):
        for part in expression.parts:
            yield from _predicates(part)
    elif isinstance(expression, Not):
        yield from _predicates(expression.inner)
    elif not isinstance(expression, Is):
        yield expression.predicate
