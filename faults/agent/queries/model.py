"""Node queries: an HTTP request, a gRPC call, or a command that runs in the node's network namespace.

This module parses and fully validates queries before any is sent. ``http_client``, ``grpc_client``,
``subscriptions`` and ``commands`` execute them.

A query has a ``node``, and a ``key`` that identifies its response (by default the node's name). It is an HTTP
request (see ``read_request``), whose redirects count as failures, unless it has one of these fields:

- ``command``, with ``env`` and ``cwd``: an argument list, whose stdout is the response. With ``persistent``,
  the command keeps running (see ``programs``), and the items of ``post`` are its parameters.
- ``grpc``: a method, as ``package.Service/Method``, with ``port``, ``host``, ``headers`` and ``tls`` as for
  HTTP. ``message`` is the serialized request in base64. A ``stream`` is cancelled after ``messages``
  messages. The response is a JSON list of base64 messages.
- ``subscribe``: a transport. The response is the first event, a refusal, or the outcome ``NO_EVENT``.
  ``websocket`` sends the payload as a message, ``lines`` reads JSON lines, and both skip the first message,
  which acknowledges the subscription. ``events`` reads server-sent events.
- ``pending``: the reason why the query cannot be sent yet.

``once`` sends an HTTP request on a connection of its own, so that it is never retried. ``keep`` lists the
prefixes of the response lines to keep. ``tls`` has ``server_name``, ``verify``, and the PEM texts ``ca``,
``cert`` and ``key``.
"""

from __future__ import annotations

import json
import os
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from time import monotonic
from typing import TYPE_CHECKING, Any, Optional, Union

from faults.agent.protocol.reply import Refused
from faults.agent.worker.node_registry import is_address

if TYPE_CHECKING:
    from faults.agent.queries.tls import TlsClient

Endpoint = tuple[str, str, int, Optional["TlsClient"]]
HEIGHT = "$height"
"""The placeholder for a block height that is supplied later."""
INVALID_CALL = "gRPC query: "
"""The prefix of the outcome of a query that does not fit the service. It is no evidence about the node."""
SCHEMA_PENDING = f"{INVALID_CALL}the service's types are not loaded yet"
"""The outcome of a gRPC query that could connect, but has no request message yet."""
NOT_SENT = "not sent: "
"""The prefix of the outcome of a query that is ``pending``, which is no evidence either."""
NO_EVENT = "the subscription delivered no event"
"""The outcome of a subscription that the node accepted, and that ended or timed out without an event."""
_MAX_PARAMETER_BYTES = 4000  # a write below PIPE_BUF is atomic
_MAX_HEIGHT_CHARS = 100  # characters


@dataclass(frozen=True)
class HttpQuery:
    """An encoded HTTP request and its destination: a host and port in a node's namespace."""

    node: str
    host: str
    port: int
    data: bytes
    max_response_bytes: int | None = None
    """The maximum response size in bytes, if it exceeds the default."""
    tls: TlsClient | None = None
    once: bool = False
    """Whether to use a connection of its own, so that the request is never sent twice."""

    @property
    def endpoint(self) -> Endpoint:
        """Node, host, port and TLS settings."""
        return self.node, self.host, self.port, self.tls


@dataclass(frozen=True)
class NodeCommand:
    """A command to run in a node's network namespace. ``env`` extends the agent's environment."""

    node: str
    argv: tuple[str, ...]
    env: Mapping[str, str]
    cwd: str | None = None


@dataclass(frozen=True)
class ProgramQuery(NodeCommand):
    """A request to a command that keeps running."""

    parameters: tuple[bytes, ...] = ()


@dataclass(frozen=True)
class GrpcQuery(HttpQuery):
    """A gRPC call. ``data`` is its framed request message; without one, the query only connects."""

    headers: tuple[tuple[str, str], ...] = ()
    is_stream: bool = False
    messages: int | None = None
    """The number of messages after which the stream is cancelled."""


@dataclass(frozen=True)
class Subscription(HttpQuery):
    """A request that opens a stream of events."""

    transport: str = "events"
    message: bytes = b""
    """What to send once a WebSocket is open."""


@dataclass(frozen=True)
class PendingQuery:
    """A query that cannot be sent until the runner amends it."""

    node: str
    why: str


Query = Union[HttpQuery, NodeCommand, PendingQuery]


@dataclass(frozen=True)
class QueryResult:
    """A query's outcome at monotonic time ``at``: a status and a body, or status 0 and a reason.

    ``code`` is the exit code of a command that the monitor process did not kill.
    """

    at: float
    status: int = 0
    body: bytes = b""
    why: str = ""
    code: int | None = None
    start_failed: bool = False
    """Whether a command's program could not be started."""

    def describe(self) -> dict[str, Any]:
        """Return the outcome in the protocol's reply format."""
        why_field = {"why": self.why} if self.why else {}
        if self.status:
            body = self.body.decode("utf-8", "replace")
            return {"status": self.status, "body": body, "at": self.at} | why_field
        code_field = {"code": self.code} if self.code else {}
        return {"status": 0, "at": self.at} | why_field | code_field


class Exchange:
    """A query in flight. ``done`` is called at most once."""

    __slots__ = ("done", "query", "started_at")

    def __init__(self, asked: Any, done: Callable[[QueryResult], None]) -> None:
        self.query = asked
        self.started_at = monotonic()
        self.done: Callable[[QueryResult], None] | None = done

    def settle(self, outcome: QueryResult) -> None:
        """Call ``done``, unless the query is already complete or cancelled."""
        done, self.done = self.done, None
        if done is not None:
            done(outcome)

    def expire(self) -> None:
        """Complete the query with the outcome ``timeout``."""
        self.settle(QueryResult(monotonic(), why="timeout"))

    def drop(self) -> None:
        """Cancel the query without calling ``done``."""
        self.done = None


class Entry:
    """A query of an ``observe`` or ``fetch`` request, with its interval and response filter.

    Raises Refused for an invalid query.
    """

    def __init__(self, described: Mapping[str, Any]) -> None:
        """Validate and parse the runner's description of one query. Raises Refused."""
        if not isinstance(described, Mapping):
            raise Refused(f"a query must be a mapping, not {described!r}")
        self.node = _string_field(described, "node")
        self.key = _string_field(described, "key", self.node)
        self.every = _seconds_field(described, "every", self.node)  # the polling interval, if it has its own
        self.timeout = _seconds_field(described, "timeout", self.node)
        self._keep = tuple(prefix.encode() for prefix in _string_list(described, "keep", self.node))
        self.after = _string_list(described, "after", self.node) if "after" in described else None
        """The keys of the queries that provide this one's parameters; None if it never waits for any."""
        self._described = described
        # The fields in which ``$height`` can occur.
        self._request_fields = {
            field: described.get(field) for field in ("path", "post", "body", "command") if field in described
        }
        self.by_height = HEIGHT in json.dumps(self._request_fields)
        """Whether the query contains ``$height``, so that it is sent only when a block height is supplied."""
        self.may_skip_rounds = self.by_height or self.every is not None
        """Whether the query need not be sent in every round of polling."""
        # The real height is not known yet. Build the query with the height 0, so that it is validated now.
        self.query = self.of(height=0) if self.by_height else self._parse_query(described)

    @property
    def is_incomplete(self) -> bool:
        """Whether the query lacks a parameter or its serialized request."""
        query = self.query
        return isinstance(query, PendingQuery) or (isinstance(query, GrpcQuery) and not query.data)

    def of(self, height: int | str, call: Mapping[str, Any] | None = None) -> Query:
        """Return the query with ``$height`` replaced by this block height. Raises Refused.

        For gRPC, ``call`` holds further fields with the request message, serialized for that height.
        """
        if (
            isinstance(height, bool)
            or not isinstance(height, (int, str))
            or len(str(height)) > _MAX_HEIGHT_CHARS
        ):
            raise Refused(f"{self.key}: {height!r} is not a height")
        return self._parse_query(
            {**self._described, **substitute_height(self._request_fields, height), **(call or {})}
        )

    def amended(self, change: Mapping[str, Any]) -> Entry:
        """Return the entry with some fields replaced. Raises Refused."""
        return Entry({**self._described, **change, "key": self.key, "node": self.node})

    def filter_lines(self, body: bytes) -> bytes:
        """Return the lines that start with a prefix in ``keep``, or the whole body without ``keep``."""
        if not self._keep:
            return body
        return b"\n".join([line for line in body.split(b"\n") if line.startswith(self._keep)])

    def _parse_query(self, described: Mapping[str, Any]) -> Query:
        """Build the kind of query that the fields describe; HTTP by default. Raises Refused."""
        if described.get("pending"):  # says why the query cannot be sent until the runner amends it
            return PendingQuery(self.node, f"{NOT_SENT}{described['pending']}")
        if described.get("persistent"):
            return _read_program_query(self.node, described)
        if described.get("command") is not None:
            return read_command(self.node, described)
        if described.get("grpc") is not None:
            return read_call(self.node, described)
        if described.get("subscribe") is not None:
            return _read_subscription(self.node, described)
        # A block, or a response that is filtered by line prefixes (``keep``), may exceed the default limit.
        return read_request(self.node, described, most=LARGE if self._keep or self.by_height else None)


LARGE = 8 << 20
"""The maximum size in bytes of a block, or of a response that is filtered by ``keep``."""


def substitute_height(value: Any, height: int | str) -> Any:
    """Replace ``$height`` by a block height in all strings nested in a JSON value.

    A string that is exactly ``$height`` becomes the height itself. For example, with the height 7,
    ``["$height", "/block/$height"]`` becomes ``[7, "/block/7"]``.
    """
    if isinstance(value, str):
        return height if value == HEIGHT else value.replace(HEIGHT, str(height))
    if isinstance(value, Mapping):
        return {key: substitute_height(item, height) for key, item in value.items()}
    return [substitute_height(item, height) for item in value] if isinstance(value, list) else value


def read_command(node: str, described: Mapping[str, Any]) -> NodeCommand:
    """Parse ``{"command", "env", "cwd"}``. Raises Refused."""
    argv = described["command"]
    if not isinstance(argv, list) or not argv or argv[0] == "":
        raise Refused(f"node {node}: 'command' must be a list: a program and its arguments")
    # Integers are allowed, because a substituted ``$height`` may be one.
    if any(not isinstance(argument, (str, int)) or "\0" in str(argument) for argument in argv):
        raise Refused(f"node {node}: 'command' must be a list of strings")
    env = described.get("env") or {}
    if not isinstance(env, Mapping) or not all(
        _is_valid_variable(name, value) for name, value in env.items()
    ):
        raise Refused(f"node {node}: 'env' must map names to strings")
    cwd = described.get("cwd")
    if cwd is not None and not (isinstance(cwd, str) and os.path.isabs(cwd) and "\0" not in cwd):
        raise Refused(f"node {node}: 'cwd' must be an absolute path")
    return NodeCommand(node, tuple(map(str, argv)), dict(env), cwd)


def _read_program_query(node: str, described: Mapping[str, Any]) -> Query:
    command, post = read_command(node, described), described.get("post") or []
    parameters = tuple(_as_word(item).encode() for item in (post if isinstance(post, list) else [post]))
    if len(b" ".join(parameters)) > _MAX_PARAMETER_BYTES:
        return PendingQuery(node, f"{NOT_SENT}'params' is longer than {_MAX_PARAMETER_BYTES} bytes")
    return ProgramQuery(node, command.argv, {"PYTHONUNBUFFERED": "1", **command.env}, command.cwd, parameters)


def _as_word(value: Any) -> str:
    if isinstance(value, str) and value.isprintable() and value.split() == [value]:
        return value
    return json.dumps(value, separators=(",", ":")).replace(" ", "\\u0020")


def _is_valid_variable(name: str, value: Any) -> bool:
    """Return whether a name and a value can be passed to a program as an environment variable."""
    return isinstance(value, str) and "\0" not in name + value and "=" not in name and bool(name)


def read_request(
    node: str,
    described: Mapping[str, Any],
    most: int | None,
    protocol: str = "http/1.1",
    extra_headers: Mapping[str, str] | None = None,
) -> HttpQuery:
    """Validate the description of an HTTP query to a node, and build the query. Raises Refused.

    ``described`` has a ``port``, and optionally ``path``, ``host``, ``method``, ``headers``, ``tls``,
    ``once`` and a payload: ``post`` for JSON or ``body`` for text. ``most`` is the maximum response size in
    bytes, or None for the default. ``protocol`` is the protocol to offer in the TLS handshake (ALPN).
    """
    port, path = described.get("port"), str(described.get("path") or "/")
    host = str(described.get("host") or "127.0.0.1")
    if isinstance(port, bool) or not isinstance(port, int) or not 0 < port < 65536:
        raise Refused(f"node {node}: {port!r} is not a port")
    if not path.startswith("/") or any(character <= " " or character > "~" for character in path):
        raise Refused(f"node {node}: {path!r} is not a path")
    if not is_address(host):
        raise Refused(f"node {node}: the host must be an IP address, not {host!r}")
    tls = None
    if described.get("tls") is not None:
        from faults.agent.queries.tls import read_tls

        tls = read_tls(described["tls"], protocol)
    data = _encode_request(
        node, described, path, {"Host": _authority(host, port, tls), **(extra_headers or {})}
    )
    return HttpQuery(node, host, port, data, most, tls, once=bool(described.get("once")))


def _encode_request(
    node: str, described: Mapping[str, Any], path: str, default_headers: Mapping[str, str]
) -> bytes:
    """Encode the HTTP/1.1 request of a query, whose own headers replace ``default_headers``. Raises Refused.

    The field ``post`` is sent as JSON, and ``body`` as text.
    """
    header_fields = {
        "Host": default_headers["Host"],  # first, as RFC 9110 recommends
        "Accept": "*/*",
        "Accept-Encoding": "identity",  # compression is not supported
        **default_headers,
    }
    body = b""
    has_body = "post" in described or described.get("body") is not None
    if "post" in described:
        body = json.dumps(described["post"]).encode()
        header_fields["Content-Type"] = "application/json"
    elif has_body:
        body = str(described["body"]).encode()
    if has_body:
        header_fields["Content-Length"] = str(len(body))
    header_text = _format_headers(node, header_fields, described.get("headers") or {})
    method = str(described.get("method") or ("POST" if has_body else "GET"))
    if not method.isascii() or not method.isalpha():
        raise Refused(f"node {node}: {method!r} is not an HTTP method")
    return f"{method} {path} HTTP/1.1\r\n{header_text}\r\n".encode() + body


def _authority(host: str, port: int, tls: TlsClient | None) -> str:
    """Return ``HOST:PORT`` for a request's headers. A TLS server name replaces the address."""
    server_name = (tls.server_name if tls else "") or host
    return f"[{server_name}]:{port}" if ":" in server_name else f"{server_name}:{port}"


def _format_headers(node: str, default_headers: Mapping[str, str], custom_headers: Any) -> str:
    """Return the header lines, in which custom headers replace defaults of the same name. Raises Refused."""
    if not isinstance(custom_headers, Mapping):
        raise Refused(f"node {node}: 'headers' must map names to strings")
    custom_names = {str(header).lower() for header in custom_headers}
    header_fields = {
        header: value for header, value in default_headers.items() if header.lower() not in custom_names
    } | {str(header): str(value) for header, value in custom_headers.items()}
    header_text = "".join(f"{header}: {value}\r\n" for header, value in header_fields.items())
    # Any extra line break would come from inside a name or value, and would inject a header.
    if (
        not header_text.isascii()
        or header_text.count("\n") != len(header_fields)
        or header_text.count("\r") != len(header_fields)
    ):
        raise Refused(f"node {node}: each header must be a single line of plain text")
    return header_text


def _read_subscription(node: str, described: Mapping[str, Any]) -> Subscription:
    """Parse ``{"subscribe"}`` and an HTTP request. Raises Refused."""
    transport, message = described["subscribe"], b""
    headers: dict[str, str] = {}
    if transport == "websocket":
        message = (
            json.dumps(described["post"]) if "post" in described else str(described.get("body") or "")
        ).encode()
        described = {
            field: value for field, value in described.items() if field not in ("post", "body", "method")
        }
        headers = {
            "Connection": "Upgrade",
            "Upgrade": "websocket",
            "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": b64encode(os.urandom(16)).decode(),
        }
    elif transport == "events":
        headers = {"Accept": "text/event-stream"}
    elif transport != "lines":
        raise Refused(f"node {node}: 'subscribe' must be websocket, events or lines, not {transport!r}")
    http = read_request(node, described, most=None, extra_headers=headers)
    return Subscription(
        node, http.host, http.port, http.data, tls=http.tls, once=True, transport=transport, message=message
    )


def read_call(node: str, described: Mapping[str, Any]) -> GrpcQuery:
    """Parse ``{"grpc", "message", "stream", "messages"}`` and an HTTP destination. Raises Refused."""
    path = f"/{described['grpc']}"
    http = read_request(node, {**described, "path": path}, most=None, protocol="h2")
    metadata = {str(header).lower(): str(value) for header, value in (described.get("headers") or {}).items()}
    headers = {
        ":method": "POST",
        ":scheme": "https" if http.tls else "http",
        ":path": path,
        ":authority": metadata.pop("host", _authority(http.host, http.port, http.tls)),
        **metadata,
        "content-type": "application/grpc",
        "te": "trailers",
    }
    is_stream = bool(described.get("stream"))
    data = b""
    if described.get("message") is not None:
        try:
            message = b64decode(described["message"], validate=True)
        except (TypeError, ValueError):
            raise Refused(f"node {node}: 'message' must be base64") from None
        data = b"\0" + len(message).to_bytes(4, "big") + message  # not compressed, then the length
    return GrpcQuery(
        node,
        http.host,
        http.port,
        data,
        max_response_bytes=None,
        tls=http.tls,
        once=http.once or not data,  # without a message, the query only tests a new connection
        headers=tuple(headers.items()),
        is_stream=is_stream,
        messages=described.get("messages") if is_stream else None,
    )


def _string_field(described: Mapping[str, Any], name: str, default: str | None = None) -> str:
    """Return a field that must be a non-empty string; an integer is converted. Raises Refused."""
    value = described.get(name)
    if value is None:
        value = default
    elif isinstance(value, int):
        value = str(value)
    if not isinstance(value, str) or not value:
        raise Refused(f"the query field {name!r} must be a string, not {value!r}")
    return value


def _seconds_field(described: Mapping[str, Any], name: str, node: str) -> float | None:
    """Return an optional duration field in seconds, or None if it is absent. Raises Refused."""
    value = described.get(name)
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, (int, float)) or not 0.01 <= value <= 3600:
        raise Refused(f"node {node}: {name!r} must be between 0.01 and 3600 seconds")
    return float(value)


def _string_list(described: Mapping[str, Any], name: str, node: str) -> tuple[str, ...]:
    """Return an optional field that lists non-empty strings; empty if it is absent. Raises Refused."""
    strings = described.get(name)
    if strings is None:
        return ()
    if not isinstance(strings, list) or not all(
        isinstance(item, str) and item and "\0" not in item for item in strings
    ):
        raise Refused(f"node {node}: {name!r} must be a list of strings")
    return tuple(strings)
