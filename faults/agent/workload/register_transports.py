"""Sends a register's operations over HTTP or through a client program, and interprets the responses."""

from __future__ import annotations

import binascii
import json
import re
from collections.abc import Callable, Mapping
from functools import partial
from time import monotonic
from typing import Any, NamedTuple

from faults.agent.workload.connection_pool import Pool
from faults.agent.workload.keys import Key
from faults.agent.workload.outcomes import (
    ACKED,
    DONE,
    REFUSED,
    UNKNOWN,
    UNSENT,
    Outcome,
    ResponseClassifier,
    value_at,
)
from faults.agent.workload.program_transport import ProgramTransport
from faults.agent.workload.register_operations import CAS, CONFLICT, READ, WRITE
from faults.agent.workload.request_template import Template
from faults.agent.workload.transports import TransportFactory

_VARIABLE = re.compile(r"\$(?:(key|value|expected)(_base64|_hex)?|revision)")
_REVISION = re.compile(r"[\w.-]{1,80}", re.ASCII)
_CONFLICT_STATUSES = (409, 412)


class Call(NamedTuple):
    """The arguments of an operation."""

    kind: str
    key: str
    value: str = ""
    expected: str = ""
    revision: str = ""

    def fill(self, text: str) -> str:
        """Substitute the arguments for their variables."""
        return _VARIABLE.sub(self._variable, text)

    def _variable(self, match: re.Match[str]) -> str:
        """Return the argument that a matched variable names, in base64 or hex if it has that suffix."""
        # A variable such as ``$value_hex`` names a field of this call. For ``$revision``, both are None.
        name, encoding_suffix = match.groups()
        text: str = getattr(self, name or "revision")
        if encoding_suffix == "_base64":
            return binascii.b2a_base64(text.encode(), newline=False).decode()
        return text.encode().hex() if encoding_suffix == "_hex" else text


class Response(NamedTuple):
    """An operation's outcome. A successful read has the value, or None if the register is empty."""

    outcome: Outcome
    value: str | None = None
    revision: str = ""


Responded = Callable[[Key, float, Response], None]


def open_transport(
    factory: TransportFactory, described: Mapping[str, Any], responded: Responded
) -> HttpRegisters | ProgramRegisters:
    """Open the transport for a workload stream that reads and writes registers. Raises Refused.

    ``described`` has the stream's settings: with ``program`` it uses a client program, and otherwise HTTP.
    ``responded`` receives each operation's key, completion time and response.
    """
    kind = HttpRegisters if described.get("program") is None else ProgramRegisters
    return kind(factory, described, responded)


class HttpRegisters:
    """One connection pool for each kind of operation, because their ports may differ."""

    def __init__(self, factory: TransportFactory, described: Mapping[str, Any], responded: Responded) -> None:
        """Create a request template and a connection pool for writes, reads and, if configured, CAS.

        ``described`` has the workload stream's settings. Its top level describes the write request, and its
        ``register`` the read and CAS requests. ``responded`` receives each operation's response.
        """
        register, self._responded = described["register"], responded
        self._read = register[READ]
        self._routes: dict[str, tuple[Template, Pool]] = {}
        requests = {WRITE: described, READ: self._read, CAS: register.get(CAS)}
        for kind, request in requests.items():
            if request:
                self._routes[kind] = self._open_route(factory, str(described["node"]), kind, request)

    def _open_route(
        self, factory: TransportFactory, node: str, kind: str, request: Mapping[str, Any]
    ) -> tuple[Template, Pool]:
        """Create the request template and the connection pool for one ``kind`` of operation at a node."""
        # ``key_length`` serves only to precompute Content-Length. Here, that is computed for each request.
        template = Template(node, request, key_length=0, words=factory.words)
        is_lookup = kind == READ  # the response to a lookup may say that the key is missing
        classifier = ResponseClassifier(request, finding=is_lookup)
        on_response = partial(self._on_response, classifier)
        # The pools for writes, reads and CAS share the transport's limit.
        max_connections = max(2, factory.max_connections // 3)
        pool = Pool(factory.loop, factory.nodes, template.query, max_connections, on_response, self._failed)
        return template, pool

    def call(self, request_key: Key, key: bytes, call: Call, until: float) -> None:
        """Send an operation; it times out at ``until``. Only client programs need its ID, ``key``."""
        template, pool = self._routes[call.kind]
        pool.ask((request_key, call), template.filled(call.fill), until)

    def _failed(self, token: tuple[Key, Call], was_sent: bool, reason: str) -> None:
        """Report an operation that got no response. If it was sent, its outcome is unknown."""
        request_key, _ = token
        self._responded(request_key, monotonic(), Response((UNKNOWN if was_sent else UNSENT, reason)))

    def _on_response(
        self, classifier: ResponseClassifier, token: tuple[Key, Call], at: float, status: int, body: bytes
    ) -> None:
        """Interpret the HTTP response to a register operation, and pass the result on.

        ``classifier`` first decides whether the request succeeded or was refused. A successful read then
        yields its value. Two refusals are regular results rather than errors: a refused read means that the
        register is empty, and a refused CAS may mean that its comparison failed.
        """
        key, call = token
        response = Response(classifier.judge(status, body, call.fill))
        outcome_kind, _ = response.outcome
        is_refused = outcome_kind == REFUSED
        if call.kind == READ and response.outcome is DONE:
            response = read_response(self._read, body)
        elif call.kind == READ and is_refused:
            response = Response(DONE)  # a successful read without a value
        elif call.kind == CAS and is_refused and (status // 100 == 2 or status in _CONFLICT_STATUSES):
            # The comparison failed: a 2xx response says so in its body, and 409 or 412 by its status.
            response = Response((CONFLICT, ""))
        self._responded(key, at, response)

    def look(self, now: float) -> None:
        """Expire overdue operations."""
        for _, pool in self._routes.values():
            pool.look(now)

    def reset(self, why: str) -> None:
        """Close all connections, and fail the operations in flight."""
        for _, pool in self._routes.values():
            pool.reset(why)

    def close(self) -> None:
        """Close all connections without invoking callbacks."""
        for _, pool in self._routes.values():
            pool.close()


def read_response(request: Mapping[str, Any], body: bytes) -> Response:
    """Extract the value and the revision from the body of a successful read.

    ``request`` has the read's settings: the JSON paths of both, and the value's encoding (``coded``). Without
    a path, the value is the whole body, and the revision is empty.
    """
    value_path, revision_path = request.get("value_path"), request.get("revision_path")
    try:
        document = json.loads(body) if value_path or revision_path else None
    except (ValueError, RecursionError):
        return Response((UNKNOWN, "the response is not JSON"))
    if value_path:
        value = value_at(document, value_path)
    else:
        body_text = body.decode(errors="replace").strip()
        value = body_text.strip('"')  # the body may be a JSON string
    if value is None or value == "":  # the register is empty
        return Response(DONE)
    revision = value_at(document, revision_path) if revision_path else ""
    if revision_path and (revision is None or not _REVISION.fullmatch(str(revision))):
        return Response((UNKNOWN, "the response has no valid 'revision'"))
    text = value if isinstance(value, str) else json.dumps(value)
    return Response(DONE, _decoded(text, request.get("coded")), str(revision))


def _decoded(text: str, encoding: str | None) -> str:
    """Decode a value. Text that is not in the encoding stays as it is, and so matches no write."""
    if not encoding:
        return text
    try:
        data = binascii.a2b_base64(text) if encoding == "base64" else bytes.fromhex(text.removeprefix("0x"))
    except ValueError:
        return text
    return data.decode(errors="replace") or text


class ProgramRegisters(ProgramTransport):
    """A client program that reads ``read ID KEY``, ``write ID KEY VALUE`` and ``cas ID KEY EXPECTED VALUE``.

    It replies ``ID ok``, to a read ``ID found VALUE`` or ``ID missing``, and to a compare-and-set whose
    comparison failed ``ID conflict``. ``ID refused WHY`` and ``ID unknown WHY`` are failures.
    """

    knows_accepted = False

    def __init__(self, factory: TransportFactory, described: Mapping[str, Any], responded: Responded) -> None:
        """Schedule the start of the client program. ``responded`` gets each operation's response."""
        self._kinds: dict[Key, str] = {}
        """The kind of each pending operation: read, write or CAS."""

        def on_outcome(key: Key, at: float, outcome: Outcome) -> None:
            del self._kinds[key]
            # An outcome is (status, reason). A successful read has its value in place of the reason.
            status, value_read = outcome
            response = Response(DONE, value=value_read or None) if status == ACKED else Response(outcome)
            responded(key, at, response)

        super().__init__(factory.loop, factory.nodes, factory.words, described, on_outcome, compare=None)

    def call(self, request_key: Key, key: bytes, call: Call, until: float) -> None:
        """Send an operation whose ID is ``key``; it times out at ``until``."""
        self._kinds[request_key] = call.kind
        # The line is KIND ID REGISTER [EXPECTED] [VALUE]. Arguments that this kind lacks are empty.
        fields = filter(None, (call.kind, key.decode(), call.key, call.expected, call.value))
        self._submit(request_key, key, " ".join(fields).encode() + b"\n", until)

    def _outcome(self, key: Key, reply: bytes) -> Outcome:
        """Classify a reply, including those to reads and CAS. A value that was read replaces the reason."""
        kind = self._kinds[key]
        status, _, value = reply.strip().partition(b" ")
        if kind == READ and status == b"missing":
            return DONE
        if kind == READ and status == b"found" and value:
            return ACKED, value.strip().decode(errors="replace")
        if kind == READ and status == b"ok":
            return UNKNOWN, "a read needs the reply 'found VALUE' or 'missing'"
        if kind == CAS and status == b"conflict":
            return CONFLICT, ""
        return super()._outcome(key, reply)
