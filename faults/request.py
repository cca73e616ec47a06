"""Request: an administrative call to nodes, such as a defragmentation or a snapshot."""

from __future__ import annotations

from typing import Any, ClassVar, Literal

from pydantic import field_validator

from faults.fault import Chosen, Fault
from faults.fields import Duration, DurationField, Targets


class Request(Fault, Targets, kind="request", momentary=True):
    """Sends one admin request to each target, in the syntax of an ``observe`` query. It takes no ``for``.

    Set one of ``http``, ``rpc``, ``grpc`` and ``command``. The requests run in parallel and do not delay
    other steps; use ``at: end of STEP`` to wait for the responses. They can use node variables (``$data``).

    A request fails on a status other than 2xx or gRPC's OK, an error or the result ``false`` in a JSON body,
    a non-zero exit code or a timeout. A failure makes the run inconclusive, unless ``may_fail`` is set.
    Seatrial does not undo a request.
    """

    verbatim_fields = ("command", "env")
    beside: ClassVar[bool] = True
    http: str | None = None
    """Path of the HTTP request, or of the JSON-RPC endpoint with ``rpc``."""
    post: Any = None
    """JSON body to send with POST."""
    rpc: str | None = None
    """JSON-RPC method to call."""
    params: list[Any] | dict[str, Any] | None = None
    """Parameters of the JSON-RPC call, or the gRPC request message as JSON."""
    command: list[Any] | None = None
    """Command to run in the node's network namespace. Requires ``--allow-exec``."""
    env: dict[str, Any] | None = None
    """Environment variables for ``command``."""
    ports: dict[str, int] | None = None
    """The port by name, such as ``{client: 2379}``. A group's port of that name takes precedence."""
    on: Literal["address"] | None = None
    """Sends the request to the node's IP address instead of 127.0.0.1."""
    tls: bool | dict[str, Any] | None = None
    """Connects with TLS: ``true``, or a CA and a client certificate, as in the topic ``tls``."""
    login: dict[str, str] | None = None
    """Source of ``user:password`` for HTTP basic authentication: ``{env: NAME}`` or ``{file: PATH}``."""
    token: dict[str, str] | None = None
    """Source of a bearer token: ``{env: NAME}`` or ``{file: PATH}``."""
    headers: dict[str, Any] | None = None
    """HTTP request headers."""
    timeout: DurationField = Duration(10)
    """Response timeout, at most 60s."""
    may_fail: bool = False
    """Whether to accept an error response, or no response from a node that hits a crash point meanwhile."""
    grpc: str | None = None
    """Unary or server-streaming gRPC method: ``package.Service/Method``. Requires the ``grpc`` extra."""
    descriptors: str | None = None
    """Path of a protobuf descriptor set for ``grpc``. Default: server reflection."""
    messages: int | None = None
    """Number of messages after which a gRPC stream is cancelled. Default: read until the stream ends."""

    @field_validator("timeout")
    @classmethod
    def _in_seconds(cls, timeout: Duration) -> Duration:
        if timeout.is_protocol:
            raise ValueError("a request's timeout cannot use protocol units: write a time such as 10s")
        return timeout

    @property
    def timeout_s(self) -> float:
        """The longest time that the step can take."""
        return self.timeout.seconds()

    @property
    def query(self) -> dict[str, Any]:
        """The given fields that are also fields of an ``observe`` query."""
        shared = self.model_fields_set - {*Targets.model_fields, "may_fail"}
        return {name: value for name, value in self if name in shared}

    @property
    def summary(self) -> str:
        """The request's method, path or command line."""
        return self.rpc or self.grpc or self.http or " ".join(map(str, self.command or ()))

    def admin_request(self) -> Request:
        """Return this request."""
        return self

    def longest_wait_s(self) -> float:
        """Return the timeout."""
        return self.timeout_s

    def plan_headline(self, format_names: object) -> str:
        """Name the method, path or command line."""
        return f"request {self.summary}"

    def harmed(self, chosen: Chosen) -> tuple[str, ...]:
        """Count no node towards the blast radius."""
        return ()

    def claims(self) -> frozenset[str]:
        """Require evidence that every target responded."""
        return frozenset({"activity"})
