"""Validation of workload predicates.

The workload must exist, its read-back must support the predicate, and no trigger may wait for a result that
is only known at the end of the run.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from runner.scenario.checks.expectations import ParsedExpectation
from runner.scenario.document.parse_context import Context
from runner.scenario.model import Abort, All, Is, Not, That
from runner.scenario.problems import Loc, unknown_name
from runner.scenario.timeline.steps import ParsedStep
from runner.workload.config import Workload

if TYPE_CHECKING:
    from runner.predicates.predicate import Predicate
    from runner.predicates.service.workload import WorkloadPredicate


def check_workload_predicates(loads: Sequence[Workload], context: Context) -> None:
    """Report each predicate, such as ``no_stale_read``, that the scenario's workloads cannot support.

    ``loads`` are the workloads. A predicate needs a workload of the right type, and that workload must have
    the lookup request that the predicate uses: ``read`` or ``find``.
    """
    workload_predicates = context.of_loads
    for predicate, loc in workload_predicates:
        # ``predicate.load`` names the workload to check, or is None for all.
        matching = [workload for workload in loads if predicate.load in (None, workload.name)]
        # A predicate may apply only to register workloads, or only to workloads with unique keys.
        applicable = [
            workload
            for workload in matching
            if predicate.selects(workload.name, is_register=bool(workload.register))
        ]
        if not loads:
            context.report.add(loc, f"'{predicate.name}' needs a workload: add a 'workload' section")
        elif not matching:
            text, names = f"there is no workload '{predicate.load}'", [workload.name for workload in loads]
            context.report.add(loc, unknown_name(text, str(predicate.load), names))
        elif not applicable and predicate.registers:  # it applies only to register workloads
            text = f"'{predicate.name}' needs a register workload, and '{matching[0].name}' is none"
            context.report.add(loc, f"{text}: use a preset such as etcd-register, or add 'register'")
        elif not applicable:
            text = (
                f"'{predicate.name}' needs unique keys, but workload '{matching[0].name}' overwrites its keys"
            )
            context.report.add(loc, f"{text}: use 'linearizable', or add a workload without 'register'")
        elif predicate.lookup == "read":
            without_read = [workload.name for workload in applicable if not workload.read]
            if without_read:
                text = f"'no_stale_read' needs a read request for workload '{without_read[0]}'"
                context.report.add(loc, f"{text}: give it a 'read'")
        elif predicate.lookup == "find":
            reason = _unsupported_reason(predicate, applicable)
            if reason:
                context.report.add(loc, reason)


def check_availability(
    expected: Sequence[ParsedExpectation], loads: Sequence[Workload], context: Context
) -> None:
    """Report each ``available`` predicate without a ``fact`` if the scenario has no workload either.

    ``expected`` has the parsed expectations, and ``loads`` the workloads.
    """
    if loads:
        return
    for expectation in expected:
        predicates = _predicates(expectation.validated.that) if expectation.validated else ()
        if any(predicate.name == "available" and not predicate.needs().facts for predicate in predicates):
            context.report.add(
                expectation.loc, "'available' needs a workload, or a 'fact' that must rise, such as height"
            )


def _unsupported_reason(predicate: WorkloadPredicate, workloads: Sequence[Workload]) -> str:
    """Return why the workloads' read-back cannot support the predicate, or an empty string.

    ``included`` and ``nothing_twice`` need a read-back (``find``) that reads blocks by height.
    ``nothing_twice`` also accepts a client program that counts duplicates.
    """
    for workload in workloads:
        if workload.find is None:
            return f"the writes of workload '{workload.name}' cannot be read back: give it a 'find'"
        needs_blocks = predicate.name in ("included", "nothing_twice")
        if not needs_blocks or workload.find.by_height:
            continue
        program_could_count = predicate.name == "nothing_twice" and bool(workload.find.program)
        program_counts = program_could_count and workload.find.counts
        if not program_counts:
            remedy = "which is read back by key: use a 'find' that reads blocks by their '$height'"
            if program_could_count:
                remedy += ", or whose program reports 'KEY twice' ('counts: true')"
            return f"'{predicate.name}' cannot be evaluated for workload '{workload.name}', {remedy}"
    return ""


def check_waiting(
    drafts: Sequence[ParsedStep],
    expected: Sequence[ParsedExpectation],
    aborts: Sequence[Abort],
    context: Context,
) -> None:
    """Reject each condition that the run would wait for forever, because it is evaluated only after the run.

    The run waits for triggers, abort conditions and ``before`` expectations. ``drafts`` are the parsed steps,
    and ``expected`` the parsed expectations.
    """
    for loc, expression in _awaited_conditions(drafts, expected, aborts):
        post_run_names = [predicate.name for predicate in _predicates(expression) if predicate.afterwards]
        if post_run_names:
            name = post_run_names[0]
            text = (
                f"'{name}' is evaluated only after the run, so it cannot be used in a trigger, an abort "
                "condition or 'before'"
            )
            context.report.add(loc, f"{text}; use 'serves', which is evaluated continuously")


def _awaited_conditions(
    parsed_steps: Sequence[ParsedStep], expected: Sequence[ParsedExpectation], aborts: Sequence[Abort]
) -> Iterator[tuple[Loc, That]]:
    """Yield each condition that a run waits for, with its path: triggers, ``before`` and aborts."""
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
        if expectation.phase == "before" and expectation.validated is not None:
            yield (*expectation.loc, "that"), expectation.validated.that
    for index, abort in enumerate(aborts):
        yield ("abort", index, "when"), abort.when


def _predicates(expression: That) -> Iterator[Predicate]:
    """Yield the named predicates in a condition, including negated ones."""
    if isinstance(expression, All):
        for part in expression.parts:
            yield from _predicates(part)
    elif isinstance(expression, Not):
        yield from _predicates(expression.inner)
    elif not isinstance(expression, Is):
        yield expression.predicate
