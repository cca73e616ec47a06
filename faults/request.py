"""Request: an administrative call to nodes, such as a defragmentation or a snapshot."""

from __future__ import annotations

from typing import Annotated, Any, ClassVar, Literal, NamedTuple

from pydantic import Field, field_validator

from faults.fault import Chosen, Fault
from faults.fields import Duration, DurationField, Targets, has_selector

UNDO_ATTEMPTS = 3
"""Other faults may outlast the timeout of one attempt."""
_NOT_IN_QUERY = frozenset({*Targets.model_fields, "may_fail", "operation", "stake", "leaves", "undo"})


class Reversal(NamedTuple):
    """The request that undoes a step, and the time from the step's response until it is sent."""

    request: Request
    after_s: float


class Request(Fault, Targets, kind="request", momentary=True):
    """Sends one admin request to each target, in the syntax of an ``observe`` query.

    Set one of ``http``, ``rpc``, ``grpc``, ``command`` and ``operation``. The requests run in parallel and do
    not delay other steps; use ``at: end of STEP`` to wait for the responses. They can use node variables
    (``$data``). The journal's ``activity`` event stores the first 300 characters of each response.

    A request fails on a status other than 2xx or gRPC's OK, a non-zero exit code, a timeout or a failed
    connection. It also fails if a JSON body or its ``result`` has an error, if an ABCI result or a gRPC
    message's ``status`` has a non-zero ``code``, or if the result is ``false`` (unless the call's only
    parameter is ``false``, because calls such as ``setnetworkactive`` return the new state). A failure makes
    the run inconclusive, unless ``may_fail`` is set or an expectation is violated.

    Only a step with ``undo`` takes ``for``. Seatrial undoes no other request.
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
    """Whether to accept an error response, or no response from a node that crashes meanwhile."""
    grpc: str | None = None
    """Unary or server-streaming gRPC method: ``package.Service/Method``. Requires the ``grpc`` extra."""
    descriptors: str | None = None
    """Path of a protobuf descriptor set for ``grpc``. Default: server reflection."""
    messages: int | None = None
    """Number of messages after which a gRPC stream is cancelled. Default: read until the stream ends."""
    operation: str | None = None
    """Name of a request in ``network.operations``. The step's own fields replace those declared there. An
    operation without ``stake`` is repeated at the nodes where it fails, until ``timeout``. ``any removal``
    is the first operation that removes a validator and has an ``undo``. Its default target is one validator,
    from a group with ``versions`` if one of those votes.
    """
    stake: Annotated[float, Field(ge=0, allow_inf_nan=False)] | None = None
    """Voting weight of each target's participant once the request has succeeded. The request must not
    succeed before the change is in effect. It is sent once, because a lost attempt may take effect later.
    """
    leaves: bool = False
    """Whether the targets leave the network. Their stake becomes 0, and expectations treat them as stopped
    until another request sets their stake. An exit with code 0 is then no crash.
    """
    undo: str | None = None
    """Operation that reverses this request. If the step has ``for``, it is sent that long after the
    response, even after a failure, and at most three times.
    """
    _reversal: Reversal | None = None

    @property
    def new_stake(self) -> float | None:
        """The targets' stake after the request; None if it does not change the membership."""
        return 0.0 if self.leaves else self.stake

    @property
    def reversal(self) -> Reversal | None:
        """The request that undoes this one and its delay; None if the step has no ``for``."""
        return self._reversal

    def based_on(self, declared: Request) -> Request:
        """Return the ``declared`` operation, overridden by this step's fields.

        If the step sets any target field, none of the operation's target fields is inherited.
        """
        not_inherited = Targets.model_fields.keys() if has_selector(self) else set[str]()
        inherited = declared.model_fields_set - not_inherited
        fields = {name: getattr(declared, name) for name in inherited}
        fields |= {name: getattr(self, name) for name in self.model_fields_set}
        return Request.model_construct(**fields)

    def reversed_by(self, reversal: Reversal) -> Request:
        """Return a copy of this request that is later undone by the request in ``reversal``."""
        copy = self.model_copy()
        copy._reversal = reversal
        return copy

    @field_validator("timeout")
    @classmethod
    def _in_seconds(cls, timeout: Duration) -> Duration:
        """Reject a timeout in a protocol time unit, such as epochs."""
        if timeout.is_protocol:
            raise ValueError("a request's timeout cannot use protocol units: write a time such as 10s")
        return timeout

    @property
    def timeout_s(self) -> float:
        """The longest wait for a response."""
        return self.timeout.seconds()

    @property
    def query(self) -> dict[str, Any]:
        """The given fields that are also fields of an ``observe`` query."""
        shared = self.model_fields_set - _NOT_IN_QUERY
        return {name: value for name, value in self if name in shared}

    @property
    def summary(self) -> str:
        """The request's method, path or command line."""
        return self.rpc or self.grpc or self.http or " ".join(map(str, self.command or ()))

    def admin_request(self) -> Request:
        """Return the admin request that the step sends to its targets, which is this fault itself."""
        return self

    def longest_wait_s(self) -> float:
        """Return the timeout, plus the time until the last attempt to undo the request ends."""
        undo = self.reversal
        return self.timeout_s + (undo.after_s + UNDO_ATTEMPTS * undo.request.timeout_s if undo else 0.0)

    def plan_headline(self, format_names: object) -> str:
        """Return the step's headline for ``plan``: the request, and any operation that later undoes it."""
        undo = f", then {self.undo} after {self.reversal.after_s:g}s" if self.reversal else ""
        return f"request {self.operation or self.summary}{undo}"

    def harmed(self, chosen: Chosen) -> tuple[str, ...]:
        """Count no node towards the blast radius."""
        return ()

    def claims(self) -> frozenset[str]:
        """Require evidence that every target responded."""
        return frozenset({"activity"})
