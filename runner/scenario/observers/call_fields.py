"""Fields and validation of ``calls``: the read requests that both versions of a release must answer alike."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field

from faults.fields import DurationField, Values, format_value
from runner.networks.description import Argument, Call, FactName, Observe, PortField
from runner.networks.secret_fields import SecretFields
from runner.networks.tls import TlsField
from runner.observers import expression_checks
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.model import ForeignProgram
from runner.scenario.observers.observe_fields import (
    QUERY_KINDS,
    JsonPath,
    ObserveFields,
    check_request,
    check_timeout,
    query_request,
)
from runner.scenario.problems import Loc, UnknownName, unknown_name

ARGUMENT = re.compile(r"\$\$|\$(?:(height|key_base64|key_hex|key|number)\b|arg\.([a-z][a-z0-9_]*))")
"""Matches an argument from the run (group 1) or from an earlier call (group 2), and the escape ``$$``."""
MAX_NAME_CHARS = 100
_KINDS = tuple(kind for kind in QUERY_KINDS if kind != "log")


class CallFields(Values):
    """A read request that the standard gate sends to both versions, to compare their responses.

    ``calls`` maps a name, which waivers refer to, to each call: ``/block: {http: /block/$height, take: {tx:
    txs.0.hash}}``, and then ``/tx: {http: /tx/$arg.tx}``. The calls of presets, the queries of ``observe``,
    and the ``find`` and ``read`` of workloads are sent too. A call replaces a preset's call of the same name.

    ``$height`` is a final height (``0x$height`` in hexadecimal), if possible that of a block with
    transactions. ``$key``, ``$key_hex``, ``$key_base64`` and ``$number`` belong to an acknowledged write.
    ``$arg.NAME`` is a value that an earlier call has taken. A call is not sent without its arguments.
    """

    http: Annotated[str, Field(pattern=r"^/\S*$")] | None = None
    """Path of the HTTP request, or of the JSON-RPC endpoint with ``rpc``."""
    post: Any = None
    """JSON body to send with POST."""
    rpc: Annotated[str, Field(min_length=1)] | None = None
    """JSON-RPC method to call. Paths start inside its ``result``."""
    params: list[Any] | dict[str, Any] | None = None
    """Parameters of the JSON-RPC call or the ``program``, or the gRPC request message as JSON."""
    grpc: str | None = None
    """gRPC method, as in ``observe``."""
    descriptors: Annotated[str, Field(min_length=1)] | None = None
    """Path of a protobuf descriptor set for ``grpc``. Default: server reflection."""
    messages: Annotated[int, Field(ge=1, le=100_000)] | None = None
    """Number of messages after which a gRPC stream is cancelled."""
    prometheus: Annotated[str, Field(pattern=r"^/\S*$")] | None = None
    """Path of a Prometheus endpoint. The names and types of its metrics are compared."""
    command: Annotated[list[Argument], Field(min_length=1)] | None = None
    """Command to run in the node's network namespace, as in ``observe``. Requires ``--allow-exec``."""
    program: Annotated[list[Argument], Field(min_length=1)] | None = None
    """Long-running client, as in ``observe``. Requires ``--allow-exec``."""
    subscribe: Literal["websocket", "events", "lines"] | None = None
    """Makes the request a subscription, whose first event is the response: over a WebSocket, as server-sent
    events, or as JSON lines after an acknowledgement.
    """
    about: Literal["final", "state", "node", "missing"] | None = None
    """Subject of the call. For ``final`` data, values are compared. ``state`` is final data that a node may
    prune, so an error about an old block counts only side by side. For the ``node`` or its tip, only fields
    and types are compared. For a ``missing`` object, the error code or the empty response must stay the same.
    Default: ``final`` for a call with an argument, unless it subscribes; otherwise ``node``.
    """
    take: dict[FactName, JsonPath] | None = None
    """Arguments for later calls, each with its path in the response. Besides JMESPath's own functions, paths
    can use ``base64_to_hex``, ``hex_to_base64``, ``upper``, and ``sha256`` from and to hexadecimal.
    """
    ignore: list[JsonPath] | None = None
    """Dotted paths that are not compared. ``*`` stands for any key, and for the items of a list."""
    groups: Annotated[list[str], Field(min_length=1)] | None = None
    """Groups whose nodes get the call. Default: all but helpers."""
    ports: dict[str, PortField] | None = None
    """Ports by name; requests go to the first. Default: the port, credentials and TLS of the first query."""
    timeout: Annotated[DurationField, AfterValidator(check_timeout)] | None = None
    """Response timeout, at most 60s. Default: ``5s``, or ``15s`` for a subscription."""
    on: Literal["address"] | None = None
    """Sends requests to the node's IP address instead of 127.0.0.1."""
    tls: TlsField = None
    """Connects with TLS: ``true``, or a CA and a client certificate."""
    login: SecretFields | None = None
    """Source of ``user:password`` for HTTP basic authentication."""
    token: SecretFields | None = None
    """Source of a bearer token."""
    headers: dict[str, str | SecretFields] | None = None
    """HTTP request headers. Secret values must be ``{env: NAME}`` or ``{file: PATH}``."""
    env: dict[str, Argument | SecretFields] | None = None
    """Environment variables for ``command`` or ``program``."""


def arguments_of(request: Observe, body: str | None = None) -> frozenset[str]:
    """Return the arguments that a request needs: ``height``, ``key`` and the like, and ``arg.NAME``."""
    parts = [request.http, request.sent, request.params, request.command, dict(request.headers), body]
    text = json.dumps(parts, default=str)
    return frozenset(match[0][1:] for match in ARGUMENT.finditer(text) if match[0] != "$$")


def read_calls(
    raw: Any, loc: Loc, context: Context, *, inherited: Collection[Call], groups: Collection[str] | None
) -> tuple[Call, ...]:
    """Parse a ``calls`` section. Report and omit the invalid calls.

    ``inherited`` are the calls of presets, whose arguments these may use. ``groups`` are the network's
    groups, or None if they are unknown.
    """
    if raw is not None and not isinstance(raw, dict):
        context.report.add(loc, "'calls' must map names to requests, such as {block: {http: /block/$height}}")
        return ()
    taken = {name for call in inherited for name in call.take}
    calls = []
    for name, item in (raw or {}).items():
        call = _read_call(name, item, (*loc, name), context)
        if call is not None:
            _check_references(call, taken, groups, (*loc, name), context)
            calls.append(call)
        if isinstance(item, dict) and isinstance(item.get("take"), dict):
            taken.update(map(str, item["take"]))
    return tuple(calls)


def _read_call(name: Any, raw: Any, loc: Loc, context: Context) -> Call | None:
    report = context.report
    if not (isinstance(name, str) and name.strip() and name.isprintable() and len(name) <= MAX_NAME_CHARS):
        text = f"{format_value(name)} cannot name a call: write a text of up to {MAX_NAME_CHARS} characters"
        report.add(loc, text, key=True)
        return None
    if not isinstance(raw, dict):
        report.add(loc, "a call must be a request, such as {http: /block/$height}")
        return None
    raw = restore_source_text(raw, loc, ("command", "program", "env"), context)
    fields = validate_model(CallFields, raw, loc, report, what=f"call '{name}'")
    if fields is None or report.found_within(loc):
        return None
    collect(fields, raw, loc, context)
    kind = next((kind for kind in _KINDS if getattr(fields, kind) is not None), None)
    if kind is None:
        report.add(loc, f"a call needs one of {', '.join(_KINDS)}")
        return None
    as_query = {key: value for key, value in raw.items() if key in ObserveFields.model_fields}
    query = ObserveFields.model_validate(as_query)
    check_request(query, kind, as_query, loc, context, split_remedy="make two calls")
    _check_keys(fields, kind, loc, context)
    request = replace(query_request(query), timeout=fields.timeout)
    if request.command:
        line = " ".join(request.command).replace("$$", "$")
        context.programs.append(ForeignProgram("query", request.command[0], line, report.value_position(loc)))
    is_final = bool(arguments_of(request)) and not fields.subscribe
    return Call(
        name,
        request,
        about=fields.about or ("final" if is_final else "node"),
        take=fields.take or {},
        ignore=tuple(fields.ignore or ()),
        groups=tuple(fields.groups or ()),
        options={"subscribe": fields.subscribe} if fields.subscribe else {},
    )


def _check_keys(fields: CallFields, kind: str, loc: Loc, context: Context) -> None:
    """Check the keys that a call has, and a query has not."""
    kinds_by_key: Mapping[str, Collection[str]] = {
        "subscribe": ("http", "rpc"),
        **dict.fromkeys(("take", "about", "ignore"), tuple(set(_KINDS) - {"prometheus"})),
    }
    for key, kinds in kinds_by_key.items():
        if getattr(fields, key) and kind not in kinds:
            context.report.add((*loc, key), f"'{key}' cannot be used with '{kind}': remove it", key=True)
    if any(match[0] != "$$" for word in fields.program or () for match in ARGUMENT.finditer(word)):
        text = "a 'program' starts only once: move the arguments of the call to 'params'"
        context.report.add((*loc, "program"), text, key=True)
    for name, path in (fields.take or {}).items():
        for problem in expression_checks.problems(path):
            context.report.add((*loc, "take", name), problem)


def _check_references(
    call: Call, taken: Collection[str], groups: Collection[str] | None, loc: Loc, context: Context
) -> None:
    for argument in sorted(arguments_of(call.request)):
        name = argument.removeprefix("arg.")
        if name != argument and name not in taken:
            text = f"no earlier call takes '${argument}': add 'take: {{{name}: PATH}}' to a call above"
            context.report.add(loc, UnknownName(text, name, sorted(taken)), depends_on=("network.observe*",))
    for index, group in enumerate(call.groups):
        if groups is not None and group not in groups:
            unknown = unknown_name(f"there is no group '{group}'", group, sorted(groups))
            context.report.add((*loc, "groups", index), unknown, depends_on=("network.nodes.group",))
