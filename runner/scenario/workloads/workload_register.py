"""Parsing of a workload's ``register``: the reads and compare-and-sets that ``linearizable`` checks."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any

from faults.agent.workload.register_operations import VARIABLES
from runner.scenario.document.parse_context import Context
from runner.scenario.problems import Loc
from runner.scenario.workloads.workload_fields import RegisterFields, RequestFields, json_path
from runner.scenario.workloads.workload_request import parse_request, request_text
from runner.workload.config import REQUEST_VARIABLES, Register, RequestTemplate

_VARIABLE = re.compile(r"\$([a-z][a-z0-9_]*)")
_ALLOWED_VARIABLES = {
    "send": ("key", "value"),
    "read": ("key",),
    "cas": ("key", "value", "expected", "revision"),
}
"""Request → its variables, without the suffixes of their encodings."""


def parse_register(
    fields: RegisterFields,
    raw: Mapping[str, Any],
    send: RequestTemplate,
    preset: Register | None,
    loc: Loc,
    context: Context,
) -> Register | None:
    """Return the register of the workload ``raw`` at ``loc``, or None after reporting its problems.

    ``send`` is the write request. The ``fields`` override those of the preset's register, if there is one.
    """
    problems_before = len(context.report.found)
    register_loc = (*loc, "register")
    for key in ("find", "read"):
        if raw.get(key) is None:
            continue
        text = f"'{key}' needs unique keys, but a register overwrites its keys: use a second workload"
        context.report.add((*loc, key), text, key=True)
    register = _merge_with_preset(fields, raw, send, preset, register_loc, context)
    # Check the requests' variables only if the requests themselves are valid.
    if not send.program and len(context.report.found) == problems_before:
        _check_variables("send", send, (*loc, "send"), context)
        _check_comparison(register, register_loc, context)
    return register if len(context.report.found) == problems_before else None


def _merge_with_preset(
    fields: RegisterFields,
    raw: Mapping[str, Any],
    send: RequestTemplate,
    preset: Register | None,
    loc: Loc,
    context: Context,
) -> Register:
    """Build a workload's register: start from the preset's, and apply the scenario's ``fields`` to it.

    A register is a few shared keys, with requests to write them (``send``), to read them, and to
    compare-and-set them (``cas``). ``raw`` is the workload's document, and ``loc`` the path of its
    ``register``. Problems are reported to ``context``, and make the result unusable.
    """
    if preset:
        register = preset
    elif send.program:  # a client program handles all operations
        register = Register(fields.keys, read=send, cas=send)
    else:  # ``read=send`` is only a placeholder: the scenario must set ``read``
        register = Register(fields.keys, read=send, cas=None)
    if "keys" in fields.model_fields_set:
        register = replace(register, keys=fields.keys)
    if fields.read:
        read = _read_register_request("read", fields.read, raw, send, loc, context)
        if read:
            value = json_path(fields.read.value or ".")
            revision = json_path(fields.read.revision or ".")
            read = replace(read, coded=fields.read.coded)
            register = replace(register, read=read, value=value, revision=revision)
    elif not (preset or send.program):
        context.report.add(
            loc,
            "'register' needs 'read': the request that returns the value of '$key'",
            key=True,
            needs=("read",),
        )
    if fields.cas:
        register = replace(register, cas=_read_register_request("cas", fields.cas, raw, send, loc, context))
    elif fields.cas is not None:  # False disables compare-and-set
        register = replace(register, cas=None)
    return register


def reject_register_variables(
    requests: Iterable[RequestTemplate], known: Collection[str], loc: Loc, context: Context
) -> None:
    """Report variables such as ``$expected`` in the requests of a workload that has no ``register``.

    Only a register gives them a value. A name is allowed if it is also a node variable, listed in ``known``.
    """
    used = {name for request in requests for name in _variables(request)}
    register_variables = used.intersection(VARIABLES)
    for name in sorted(register_variables.difference(known)):
        context.report.add(
            loc,
            f"'${name}' is neither a parameter nor a node variable, and needs 'register'",
            needs=("register",),
        )


def _read_register_request(
    key: str, fields: RequestFields, raw: Mapping[str, Any], send: RequestTemplate, loc: Loc, context: Context
) -> RequestTemplate | None:
    """Parse a register's ``read`` or ``cas`` request, and check its variables."""
    if send.program or fields.program:
        text = f"a register's 'program' gets all operations: put it in 'send', and remove '{key}'"
        context.report.add((*loc, key), text, key=True)
        return None
    raw_register = raw.get("register") or raw["register_"]  # the model field's alias, or its name
    request = parse_request(fields, raw_register[key], (*loc, key), context)
    if request is not None:
        _check_variables(key, request, (*loc, key), context)
    return request


def _variables(request: RequestTemplate) -> set[str]:
    """Return the names of the ``$`` variables that a request uses."""
    return set(_VARIABLE.findall(f"{request_text(request)} {request.program}".replace("$$", "")))


def _base_variables(request: RequestTemplate) -> set[str]:
    """Return the request variables in use, without encoding suffixes such as ``_base64``."""
    return {name.partition("_")[0] for name in _variables(request) & {*REQUEST_VARIABLES}}


def _check_variables(key: str, request: RequestTemplate, loc: Loc, context: Context) -> None:
    """Report a register request that is a command, uses a foreign variable or lacks a required one.

    ``key`` is ``send``, ``read`` or ``cas``.
    """
    if request.ask.command:  # ``ask`` is the request's query
        text = "a register cannot use 'command', whose exit code is ambiguous: use 'http', 'rpc' or 'program'"
        context.report.add(loc, text, key=True)
        return
    used = _base_variables(request)
    allowed = _ALLOWED_VARIABLES[key]
    for name in sorted(used - set(allowed)):
        choices = ", ".join(f"${variable}" for variable in allowed)
        context.report.add(loc, f"a register's '{key}' cannot use '${name}': use {choices}", key=True)
    # ``$key`` and ``$value`` are required wherever they are allowed.
    for name in ("key", "value"):
        if name in allowed and name not in used:
            context.report.add(loc, f"a register's '{key}' must contain '${name}'", key=True)


def _check_comparison(register: Register, loc: Loc, context: Context) -> None:
    """Report a ``cas`` that compares nothing, or that uses a revision which ``read`` does not provide."""
    if register.cas is None:
        return
    used = _base_variables(register.cas)
    if not used & {"expected", "revision"}:
        context.report.add(loc, "'cas' compares nothing: put '$expected' or '$revision' in it", key=True)
    elif "revision" in used and not register.revision:
        context.report.add(
            loc, "'cas' uses '$revision': give its JSON path as 'revision' in 'read'", key=True
        )
