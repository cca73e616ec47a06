"""Parsing of one request of a workload."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from runner.scenario.document.parse_context import Context
from runner.scenario.model import ForeignProgram
from runner.scenario.observers.observe_fields import check_headers, request_of
from runner.scenario.problems import Loc
from runner.scenario.workloads.workload_fields import LookupFields, ReadFields, RequestFields, json_path
from runner.workload.config import SPACEMESH_CLIENT, RequestTemplate

REQUEST_KINDS = ("rpc", "command", "program", "http")
"""Request kinds in order of precedence. ``rpc`` precedes ``http``, which may give its path."""
_OVER_HTTP = ("ports", "headers", "login", "token", "tls", "on", "ok", "errors")
_KINDS_BY_KEY = {
    "post": ("http",),
    "body": ("http",),
    "method": ("http",),
    "params": ("rpc",),
    "http": ("http", "rpc"),
    "env": ("command", "program"),
    **dict.fromkeys(_OVER_HTTP, ("http", "rpc")),
}
"""Optional key → the request kinds that accept it."""


def request_text(request: RequestTemplate) -> str:
    """Return a request's query (``ask``) and body as one string, in which to search for variables."""
    return f"{request.ask} {request.body}"


def parse_request(
    fields: RequestFields, raw: Mapping[str, Any], loc: Loc, context: Context
) -> RequestTemplate | None:
    """Return the template of a request, or None if it has no kind, and report its problems.

    ``raw`` is the request as written at the location ``loc``, and ``fields`` is its validated form.
    """
    kind = next((candidate for candidate in REQUEST_KINDS if getattr(fields, candidate) is not None), None)
    if kind is None:
        if not context.report.found_within(loc):  # no problem has been reported for this request yet
            context.report.add(
                loc, f"a request needs one of {', '.join(REQUEST_KINDS)}", depends_on=("workload.send.use",)
            )
        return None
    _check_keys(kind, raw, loc, context)
    check_headers(fields, lambda text, *keys, key=True: context.report.add((*loc, *keys), text, key=key))
    # Record an external program, because running it requires ``--allow-exec``.
    argv = fields.command or fields.program
    if argv:
        command_line = " ".join(argv).replace("$$", "$")
        context.programs.append(
            ForeignProgram("workload", argv[0], command_line, context.report.value_position(loc))
        )
    request = _to_request(fields)
    return replace(request, program=SPACEMESH_CLIENT) if request.pays else request


def _check_keys(kind: str, raw: Mapping[str, Any], loc: Loc, context: Context) -> None:
    """Report the keys of the request ``raw`` at ``loc`` that conflict, are missing or do not fit its kind."""
    # ``http`` is allowed beside ``rpc``, where it gives the endpoint's path.
    other_kinds = [
        candidate
        for candidate in REQUEST_KINDS
        if candidate in raw and candidate != kind and not (kind == "rpc" and candidate == "http")
    ]
    for other in other_kinds:
        context.report.add(
            (*loc, other), f"'{kind}' and '{other}' cannot be combined in one request: remove one", key=True
        )
    for key, accepting_kinds in _KINDS_BY_KEY.items():
        if key in raw and kind not in accepting_kinds and key not in other_kinds:
            text = f"'{key}' cannot be used with '{kind}', only with {' or '.join(accepting_kinds)}"
            context.report.add((*loc, key), text, key=True)
    if "post" in raw and "body" in raw:
        context.report.add(
            (*loc, "body"),
            "'post' and 'body' cannot be combined: use 'post' for JSON or 'body' for text",
            key=True,
        )
    if kind in ("http", "rpc") and not raw.get("ports"):
        context.report.add(
            loc, f"'{kind}' needs 'ports': the port to send requests to, such as {{rpc: 26657}}"
        )


def _to_request(fields: RequestFields) -> RequestTemplate:
    """Convert validated fields to a request template.

    Only a ``find`` request has lookup options such as ``behind``. Any other request gets their defaults.
    """
    program = tuple(fields.program or ())
    lookup_fields = fields if isinstance(fields, LookupFields) else LookupFields()
    value = fields.value if isinstance(fields, ReadFields) else None
    errors = tuple(map(json_path, fields.errors or ()))
    return RequestTemplate(
        ask=request_of(fields),
        method=fields.method,
        body=fields.body,
        program=program,
        ok=fields.ok,
        coded=lookup_fields.coded,
        behind=lookup_fields.behind,
        counts=lookup_fields.counts,
        hash=lookup_fields.hash,
        value=value,
        errors=errors,
    )
