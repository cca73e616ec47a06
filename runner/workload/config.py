"""Value types that describe a workload. No I/O."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, Literal

from faults.agent.workload import register_operations
from faults.fields import Duration, Targets
from runner.networks.description import Observe

REQUEST_VARIABLES = (
    "key",
    "key_base64",
    "key_hex",
    "number",
    "word",
    "height",
    "hash",
    *register_operations.VARIABLES,
)
"""Per-request variables, substituted at send time in addition to the per-node variables."""
EVM_KEY = "EVM_KEY"
"""The name under which the ``env`` of a request that ``signs`` has the source of the private key."""
SPACEMESH_API = "/spacemesh.v2alpha1."
SPACEMESH_CLIENT = ("-m", "runner.workload.spacemesh.client")
"""The ``program`` of a request that ``pays``, as arguments for the agent's Python."""


@dataclass(frozen=True)
class SuccessCondition:
    """A success condition that compares the response's JSON path ``json_path`` with ``value``.

    A ``value`` of None stands for null or absent.
    """

    json_path: tuple[str | int, ...]
    op: Literal["==", "!=", ">", ">=", "<", "<="]
    value: int | float | str | bool | None

    def __str__(self) -> str:
        shown = self.value if isinstance(self.value, str) else json.dumps(self.value)
        return f"{'.'.join(map(str, self.json_path))} {self.op} {shown}"


@dataclass(frozen=True)
class ExpectedValue:
    """The text that a lookup must return at ``json_path``; with no path, as its whole response."""

    json_path: tuple[str | int, ...]
    text: str


@dataclass(frozen=True)
class RequestTemplate:
    """A request template.

    The request goes to a node as specified by ``ask`` (``http``, ``rpc`` or ``command``), or to a
    long-running ``program`` with a line-based protocol. ``body`` is raw text sent instead of JSON.
    """

    ask: Observe
    method: str | None = None
    body: str | None = None
    program: tuple[str, ...] = ()
    ok: SuccessCondition | None = None
    coded: Literal["base64", "hex"] | None = None
    """The encoding in which keys are searched for in blocks, in addition to plain text."""
    behind: int = 0
    """The confirmation depth: the number of blocks required above a block before it is read."""
    counts: bool = False
    """Whether the program reports duplicate keys."""
    hash: str | None = None
    """The JSON-RPC method that maps a height to a block hash, if blocks are fetched by hash."""
    value: ExpectedValue | None = None
    errors: tuple[tuple[str | int, ...], ...] = ()
    """JSON paths that report an error unless they are absent, empty or zero."""

    @property
    def by_height(self) -> bool:
        """Whether the request fetches blocks in sequence instead of individual keys."""
        request_parts: Any = (self.ask.http, self.ask.sent, self.ask.params, self.ask.command, self.body)
        return "$height" in str(request_parts) or "$hash" in str(request_parts)

    @property
    def signs(self) -> bool:
        """Whether Seatrial supplies the request's parameter, a signed EVM transaction."""
        return self.ask.rpc == "eth_sendRawTransaction" and not self.ask.params

    @property
    def pays(self) -> bool:
        """Whether Seatrial's Spacemesh client supplies the body: a signed payment, or its recipient."""
        query = self.ask
        return SPACEMESH_API in (query.http or "") and not (query.sent or self.body or self.method)

    @property
    def confirms(self) -> bool:
        """Whether the senders are funded first, and a write is acknowledged only in a block."""
        return self.signs or self.pays

    @property
    def about(self) -> str:
        """A short description of the request."""
        query = self.ask
        if argv := self.program or query.command:
            return " ".join(argv)
        has_body = query.sent or self.body  # ``sent`` is the query's POST data
        method = self.method or ("POST" if has_body else "GET")
        return query.rpc or f"{method} {query.http}"


@dataclass(frozen=True)
class Register:
    """The reads and compare-and-sets that make a workload's ``send`` the write of a few shared keys."""

    keys: int
    read: RequestTemplate
    cas: RequestTemplate | None
    value: tuple[str | int, ...] = ()
    """The JSON path of the value in a read's response; empty for the whole response."""
    revision: tuple[str | int, ...] = ()
    """The JSON path of the text that ``cas`` gets as ``$revision``."""


@dataclass(frozen=True)
class Workload:
    """A workload: ``rate_hz`` requests per second in total, sent round-robin to the nodes in ``to``.

    A request with no response within ``timeout`` has an unknown outcome. At the end of the run, ``find``
    reads each acknowledged write back from all nodes in ``at``, retrying for at most ``within``.
    """

    name: str
    send: RequestTemplate
    find: RequestTemplate | None
    rate_hz: float
    timeout: Duration
    to: Targets
    at: Targets
    within: Duration
    preset: str = ""
    read: RequestTemplate | None = None
    """The request that reads each write from other nodes as soon as it is acknowledged."""
    read_at: Targets | None = None
    """The nodes that ``read`` goes to. Default: those of ``at``."""
    register: Register | None = None
    contracts: bool | None = None
    """Whether contracts run beside the signed writes; None if the file leaves that to the gate."""

    @property
    def requests(self) -> tuple[RequestTemplate, ...]:
        """All request templates."""
        register_requests = (self.register.read, self.register.cas) if self.register else ()
        return tuple(filter(None, (self.send, self.find, self.read, *register_requests)))

    @property
    def about(self) -> str:
        """A short description of the request and its rate."""
        return f"{self.preset or self.send.about}, {self.rate_hz:g} requests/s"
