"""HTTP observers: JSON over GET or POST, and JSON-RPC."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from runner.observers import facts as mapped
from runner.observers.json_path import HTTP_STATUS, reads_list, with_status
from runner.observers.observer import InvalidResponse, Observer, Reading

_SHOWN = 60
"""The number of response characters quoted in an error message."""


def parse_json(body: str) -> Any:
    """Parse a response body as JSON. Raises InvalidResponse with a description of any other content."""
    text = body.removeprefix("\ufeff").strip(" \t\r\n")
    if not text:
        raise InvalidResponse("its response is empty")
    try:
        return json.loads(text)
    except RecursionError:
        raise InvalidResponse("its response is nested too deeply") from None
    except ValueError as error:
        raise InvalidResponse(_describe_non_json(text, error)) from None


def _describe_non_json(text: str, error: ValueError) -> str:
    """Explain what a response is instead of JSON, given the parser's error."""
    excerpt = "".join(character if character.isprintable() else " " for character in text[:_SHOWN])
    if text.startswith("\x1f"):  # the first byte of gzip data
        return "its response is compressed, although compression was not requested"
    if text[0] == "<":
        return f"its response is a web page, not JSON: {excerpt}"
    if text.startswith(("# HELP", "# TYPE")):
        return "its response is Prometheus text, not JSON: use 'prometheus' instead of 'http'"
    if not isinstance(error, json.JSONDecodeError):  # Python's limit on integer digits
        return "its response contains a number with too many digits"
    return f"its response is not JSON: {excerpt}"


def http(
    path: str,
    port: int,
    facts: Mapping[str, Any],
    request: Mapping[str, Any] | None = None,
) -> Observer:
    """Create an observer that fetches JSON by GET, or by POST if ``request`` has a ``post`` body."""

    def read(body: str, height: int | None = None) -> Reading:
        response = parse_json(body)
        if isinstance(response, dict) and "jsonrpc" in response and response.get("error") is not None:
            return _error_reading(response["error"], path)  # some servers accept JSON-RPC over GET
        return read_document(response, path, facts, height)

    points = mapped.points_of(facts)
    return Observer(
        name=path,
        port=port,
        path=path,
        read=read,
        facts=tuple(facts),
        points=points,
        request=request or {},
        read_at=read,
    )


def accepting_errors(observer: Observer, facts: Mapping[str, Any]) -> Observer:
    """Make an HTTP observer read error responses too. Its facts may use ``$http_status``."""

    def read(body: str, status: int) -> Reading:
        # These facts need no JSON: those of the status, and the whole body.
        of_status = {
            name: with_status(path, status)
            for name, path in facts.items()
            if isinstance(path, str) and (HTTP_STATUS in path or path == ".")
        }
        others = {name: path for name, path in facts.items() if name not in of_status}
        try:
            document = parse_json(body)
        except InvalidResponse as error:
            if not of_status:
                raise
            document, reading = body.strip(), Reading({}, problem=str(error), error=str(error))
        else:
            failure = {"message": f"status {status}"} if status >= 300 else None
            reading = read_document(document, observer.name, others, None, error=failure)
        own = mapped.read(document, of_status)
        return replace(reading, facts={**reading.facts, **own.facts}) if others else own

    return replace(observer, read_status=read)


def rpc(
    method: str,
    params: Sequence[Any] | Mapping[str, Any],
    port: int,
    facts: Mapping[str, Any],
    *,
    path: str = "/",
) -> Observer:
    """Create an observer that calls a JSON-RPC 2.0 method. JSON paths are relative to ``result``.

    A response with an ``error`` yields no facts, regardless of its HTTP status.
    """

    def read(body: str, height: int | None = None) -> Reading:
        return _read_rpc_response(parse_json(body), method, facts, height)

    call = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
    return Observer(
        method,
        port,
        path,
        read,
        tuple(facts),
        points=mapped.points_of(facts),
        request={"post": call},
        tells_errors=True,
        read_at=read,
    )


def _read_rpc_response(response: Any, method: str, facts: Mapping[str, Any], height: int | None) -> Reading:
    """Read the facts from a JSON-RPC response's ``result``, or report its ``error``."""
    if not isinstance(response, dict) or not response.keys() & {"result", "error"}:
        raise InvalidResponse("its response is not JSON-RPC: it has neither 'result' nor 'error'")
    if response.get("error") is None:
        return read_document(response.get("result"), method, facts, height)
    return _error_reading(response["error"], method)


def _error_reading(error: Any, method: str) -> Reading:
    """Return a reading without facts that reports the error with which ``method`` responded."""
    fields = error if isinstance(error, dict) else {"message": error}
    code = f" {fields['code']}" if isinstance(fields.get("code"), int) else ""
    message = str(fields.get("message", ""))[:200]
    return Reading({}, problem=f"{method} returned error{code}: {message}", error=message or "error")


def read_document(
    answer: Any, source: str, facts: Mapping[str, Any], asked: int | None, *, error: Any = None
) -> Reading:
    """Read the facts from the parsed response ``answer``, which may have both data and an error.

    For example, a GraphQL server may respond with status 200 and ``{"data": null, "errors": [...]}``. A fact
    with a default would then look like a real value. So after an error, a fact is read only if it refers to a
    top-level field that is not null.

    ``source`` names the path or method in the error message, and ``asked`` is the queried height. ``error``
    stands in if the body has no error of its own.
    """
    error = _embedded_error(answer) or error
    if not error:
        return mapped.read(answer, facts, asked)
    fields = answer if isinstance(answer, dict) else {}
    present_fields = [name for name, value in fields.items() if value is not None]
    readable_facts = {
        name: definition
        for name, definition in facts.items()
        if mapped.inputs_of(definition, present_fields)
        or (isinstance(answer, list) and any(map(reads_list, mapped.json_paths({name: definition}))))
    }
    reading = mapped.read(answer, readable_facts, asked)
    error_reading = _error_reading(error, source)
    were_all_facts_read = len(readable_facts) == len(facts) and not reading.problem
    if were_all_facts_read:  # the error did no harm, so it is not reported
        return reading
    return replace(reading, problem=error_reading.problem, error=error_reading.error)


def _embedded_error(response: Any) -> Any:
    """Return the error of a REST, GraphQL or gRPC gateway response, or a false value."""
    if not isinstance(response, dict):
        return None
    # A response of only a code and a message is a status object. Codes 0 (gRPC) and 200 mean success.
    is_status_object = response.keys() - {"details", "stacktraces"} == {"code", "message"}
    if is_status_object and response["code"] not in (0, 200):
        return response
    error = response.get("error") or response.get("errors")
    return error[0] if error and isinstance(error, list) else error
