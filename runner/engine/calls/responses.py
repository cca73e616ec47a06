"""Sorts the response to a read call into an answer, an error, or no evidence. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

from faults.agent.queries.model import INVALID_CALL, NO_EVENT, SCHEMA_PENDING
from runner.engine.calls.catalogue import GroupCall
from runner.observers.client_output import parse_output
from runner.observers.http_json import parse_json
from runner.observers.json_path import KeyValueLines, find
from runner.observers.observer import InvalidResponse

_ENVELOPE_KEYS = frozenset({"status", "success", "ok", "jsonrpc", "id"})
_ERROR_KEYS = _ENVELOPE_KEYS | {"error", "errors", "code", "message", "details", "stacktraces"}
_GRPC_STATUS = re.compile(r"([A-Z_]+):")
_HEX = re.compile(r"0x[0-9a-fA-F]+")
_METRIC = re.compile(r"^(?:# TYPE +(\S+) +(\w+)|([A-Za-z_:][\w:]*)[{ ])", re.MULTILINE)
_SERIES_SUFFIX = re.compile(r"_(?:bucket|sum|count|total|created|info|gcount|gsum)\Z")


class Text(str):
    """A response that is not JSON."""

    __slots__ = ()


class Response(NamedTuple):
    """``kind`` and ``outcome`` are those of a ``Reply``. Only an answer has a ``document``."""

    kind: Literal["answer", "error", "closed", "silence", "unusable"]
    outcome: str
    document: Any = None
    message: str = ""


def read(call: GroupCall, result: Mapping[str, Any]) -> Response:
    """Interpret the result of an agent's query."""
    status, body, why = result.get("status", 0), result.get("body", ""), result.get("why", "")
    if not status:
        return _without_status(call, why, result.get("code"))
    if status == 429:
        return Response("unusable", "a rate limit")
    document = _metrics(body) if call.about == "metrics" else _parsed(call, body)
    codes = [] if 200 <= status < 300 else [f"status {status}"]
    if name := _GRPC_STATUS.match(why):
        codes = [name[1]]
    error = _error_in(document)
    if isinstance(error, dict) and isinstance(error.get("code"), int | str):
        codes.append(f"code {error['code']}")
        if _HEX.fullmatch(str(error.get("data"))):  # a contract's revert data, which clients decode
            codes.append(f"data {error['data']}")
    if codes or error:
        details = (
            [error.get("message"), error.get("data")] if isinstance(error, dict) else [error or why or body]
        )
        message = ": ".join(str(detail) for detail in details if detail)
        return Response("error", ", ".join(codes) or "an error", message=message)
    is_envelope = isinstance(document, dict) and "result" in document
    if is_envelope and call.call.request.rpc and not call.subscribes:
        document = document["result"]
    elif is_envelope and "jsonrpc" in document and document["result"] is None:
        document = None
    return Response("error", "null") if document is None else Response("answer", "", document)


def _without_status(call: GroupCall, why: str, exit_code: int | None) -> Response:
    if exit_code:
        return Response("error", f"exit code {exit_code}", message=why)
    if why in ("refused", "reset"):
        return Response("closed", f"connection {why}")
    if why == NO_EVENT:
        return Response("silence", "no event")
    # A command is slow to start on a busy host, so its timeout says nothing about the node.
    if why == "timeout" and not call.call.request.command:
        return Response("silence", "no response")
    if why.startswith(INVALID_CALL) and why != SCHEMA_PENDING:
        return Response("error", "an unknown method or parameter", message=why)
    return Response("unusable", why or "no response")


def _parsed(call: GroupCall, body: str) -> Any:
    try:
        document = parse_output(body) if call.call.request.command else parse_json(body)
    except InvalidResponse:
        return Text(body.strip())
    return Text(document.whole) if isinstance(document, KeyValueLines) and not document else document


def _error_in(document: Any) -> Any:
    """Return the error that a response consists of. An ``error`` beside data is just a field."""
    query = find(document, "result.response")
    if isinstance(query, dict) and query.get("code") and "log" in query:  # ABCI fails with status 200
        return {"code": query["code"], "message": query["log"]}
    if not isinstance(document, dict) or any(document[key] for key in document.keys() - _ERROR_KEYS):
        return None
    if "message" in document and document.get("code") not in (None, 0, 200):
        return document
    error = document.get("error") or document.get("errors")
    return error[0] if error and isinstance(error, list) else error


def _metrics(body: str) -> dict[str, str]:
    """Return the type of each metric family."""
    found = _METRIC.findall(body)
    types = {family: kind for family, kind, _ in found if family}
    series = {name for _, _, name in found if name and name not in types}
    return types | {name: "untyped" for name in series if _SERIES_SUFFIX.sub("", name) not in types}
