"""Validation of ``request`` steps by the rules of ``observe`` queries, and conversion to such a query."""

from __future__ import annotations

from dataclasses import replace

from faults.request import Request
from runner.scenario.model import ForeignProgram, Observe, Scenario
from runner.scenario.observe import request_of
from runner.scenario.observe_fields import QUERY_KINDS, ObserveFields, check
from runner.scenario.parse_context import Context
from runner.scenario.problems import Loc
from runner.scenario.pydantic_errors import validate_model


def check_request(request: Request, loc: Loc, context: Context) -> None:
    """Report the request's problems, and record a command as an external program."""
    if context.report.found_within(loc):
        return
    fields = validate_model(ObserveFields, request.query, loc, context.report, what="'request'")
    if fields is None or context.report.found_within(loc):
        return
    kind = next((kind for kind in QUERY_KINDS if getattr(fields, kind) is not None), None)
    if kind is None:
        context.report.add(loc, "'request' needs one of http, rpc, grpc and command")
        return
    check(fields, kind, request.query, loc, {}, context, needs_facts=False)
    if fields.command:
        position = context.report.where(loc, False)
        context.programs.append(ForeignProgram("request", fields.command[0], request.summary, position))


def step_queries(scenario: Scenario) -> list[Observe]:
    """Return the queries of all ``request`` steps."""
    return [query_of(request) for step in scenario.timeline if (request := step.fault.admin_request())]


def query_of(request: Request) -> Observe:
    """Convert a validated request to a query without facts."""
    fields = ObserveFields.model_validate(request.query)
    return replace(
        request_of(fields), grpc=fields.grpc, descriptors=fields.descriptors, messages=fields.messages
    )
