"""Parsing of ``request`` steps and ``network.operations``, which follow the rules of ``observe`` queries."""

from __future__ import annotations

import re
from typing import Any

from faults.fields import NAME, Duration
from faults.request import Request, Reversal
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.model import ForeignProgram, Observe, Scenario
from runner.scenario.observers.observe_fields import QUERY_KINDS, ObserveFields, check, query_request
from runner.scenario.problems import Loc, unknown_name


def read_operations(raw: Any, loc: Loc, context: Context) -> dict[str, Request]:
    """Parse ``network.operations``, and make them known to the steps."""
    if raw is not None and not isinstance(raw, dict):
        example = "{compact: {http: /compact, ports: {api: 2379}}}"
        context.report.add(loc, f"'operations' must map names to requests, such as {example}")
        return {}
    declared = {
        str(name): _read_operation(str(name), raw_operation, (*loc, name), context)
        for name, raw_operation in (raw or {}).items()
    }
    # An invalid operation is stored as None, so that a step that names it is not reported as well.
    context.operations = declared
    # An operation whose ``undo`` is invalid becomes invalid too, also in ``context.operations``.
    for name, operation in declared.items():
        if operation and operation.undo and not _undo_of(operation, (*loc, name), context):
            declared[name] = None
    return {name: operation for name, operation in declared.items() if operation}


def _read_operation(name: str, raw: Any, loc: Loc, context: Context) -> Request | None:
    """Parse one declared operation; report its problems and return None if it is invalid."""
    if not re.fullmatch(NAME, name):
        text = f"'{name}' is not a valid name: use lowercase letters, digits, _ and -, starting with a letter"
        context.report.add(loc, text, key=True)
    elif not isinstance(raw, dict):
        context.report.add(
            loc, "an operation must be a request, such as {http: /compact, post: {}, ports: {api: 2379}}"
        )
    elif "operation" in raw:
        text = "an operation cannot refer to another: give it one of http, rpc, grpc and command"
        context.report.add((*loc, "operation"), text, key=True)
    else:
        # Some fields must keep their spelling, which YAML loses when it converts a scalar.
        verbatim = restore_source_text(raw, loc, Request.verbatim_fields, context)
        if request := validate_model(Request, verbatim, loc, context.report, what=f"operation '{name}'"):
            collect(request, raw, loc, context)  # record the names that it refers to, for checking later
            _check_request_fields(request, loc, context)
            return None if context.report.found_within(loc) else request
    return None


def read_request(request: Request, lasting: Duration | str | None, loc: Loc, context: Context) -> Request:
    """Complete and check the request of a ``request`` step.

    A request that names an ``operation`` takes its fields from ``network.operations``. ``lasting`` is the
    step's ``for``: the clock time after which the ``undo`` operation is sent.
    """
    if request.operation is not None:
        if (declared := _declared_operation(request.operation, (*loc, "operation"), context)) is None:
            return request
        request = request.based_on(declared)
    undo = _undo_of(request, loc, context)
    for_loc = (*loc[:-1], "for")  # ``for`` is a sibling of ``request`` in the step
    if lasting is not None and request.undo is None:
        text = "'request' takes no 'for' without 'undo': it runs until it finishes or reaches its 'timeout'"
        context.report.add(for_loc, text, key=True, depends_on=("network.operations.undo",))
    elif isinstance(lasting, Duration) and not lasting.is_protocol:
        if undo:  # an invalid ``undo`` has already been reported
            request = request.reversed_by(Reversal(undo, lasting.seconds()))
    elif lasting is not None:  # a keyword or protocol time, rather than a clock time
        text = f"a request cannot last for '{lasting}': write a time such as 10s, or remove 'for' to keep it"
        context.report.add(for_loc, text)
    check_request(request, loc, context)
    return request


def check_request(request: Request, loc: Loc, context: Context) -> None:
    """Report the request's problems, and record its commands as external programs."""
    _check_request_fields(request, loc, context)
    for sent_request in _with_reversal(request):
        if sent_request.command and not context.report.found_within(loc):
            position = context.report.value_position(loc)
            context.programs.append(
                ForeignProgram("request", str(sent_request.command[0]), sent_request.summary, position)
            )


def _declared_operation(name: str, loc: Loc, context: Context) -> Request | None:
    """Return the network's operation of this name, and report a name that is not declared."""
    if name not in context.operations:
        text, remedy = f"the network has no operation '{name}'", ": declare it in 'network.operations'"
        unknown = unknown_name(text, name, sorted(context.operations), if_none=remedy)
        context.report.add(loc, unknown, depends_on=("network.operations",))
    return context.operations.get(name)


def _undo_of(request: Request, loc: Loc, context: Context) -> Request | None:
    """Return the declared operation that a request's ``undo`` names; None if there is no valid one.

    If the request changes the network's membership (``new_stake``), the operation must set the ``stake`` that
    it restores. That is reported only if the request has no other problem.
    """
    if request.undo is None:
        return None
    undo = _declared_operation(request.undo, (*loc, "undo"), context)
    if undo is None:
        return None
    lacks_stake = request.new_stake is not None and undo.stake is None
    if lacks_stake and not context.report.found_within(loc):
        text = f"'{request.undo}' undoes a membership change, so it needs 'stake': the stake that it restores"
        context.report.add(loc, text)
        return None
    return undo


def _with_reversal(request: Request) -> list[Request]:
    """Return the request, followed by the request that undoes it, if any."""
    return [request, *([request.reversal.request] if request.reversal else [])]


def _check_request_fields(request: Request, loc: Loc, context: Context) -> None:
    """Report contradictory membership fields, and check the request like an ``observe`` query."""
    if request.leaves and request.stake:
        context.report.add(loc, "a node that leaves has no stake: remove 'stake' or 'leaves'")
    elif request.may_fail and request.new_stake is not None:
        context.report.add(loc, "a failed membership change leaves the quorum unknown: remove 'may_fail'")
    if context.report.found_within(loc):
        return
    fields = validate_model(ObserveFields, request.query, loc, context.report, what="'request'")
    if fields is None or context.report.found_within(loc):
        return
    kind = next((kind for kind in QUERY_KINDS if getattr(fields, kind) is not None), None)
    if kind is None:
        context.report.add(loc, "'request' needs one of http, rpc, grpc and command")
        return
    check(fields, kind, request.query, loc, ports={}, context=context, needs_facts=False)


def step_queries(scenario: Scenario) -> list[Observe]:
    """Return the queries of all ``request`` steps."""
    requests = filter(None, (step.fault.admin_request() for step in scenario.timeline))
    return [query_of(sent_request) for request in requests for sent_request in _with_reversal(request)]


def query_of(request: Request) -> Observe:
    """Convert a validated request to a query without facts."""
    return query_request(ObserveFields.model_validate(request.query))
