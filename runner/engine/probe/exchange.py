"""The record of one request and its response, with credentials removed."""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from runner.redaction import REGISTRY, redact
from runner.redaction.redactor import MASK

MAX_RESPONSE_CHARS = 65_536
_PUBLIC_HEADERS = ("accept", "content-type")


@dataclass(frozen=True)
class MissingFact:
    """Why a fact has no value. ``suggestion`` is the nearest path in the response, if there is one."""

    reason: str
    suggestion: str = ""


@dataclass(frozen=True)
class Exchange:
    """One request to a node. ``role`` is ``observe``, or a workload's name and step."""

    node: str
    role: str
    request: str
    status: int | None = None
    """The HTTP status; None for other transports, and without a response."""
    response: str | None = None
    outcome: str = ""
    """The meaning of the response, where its facts do not show it."""
    error: str = ""
    facts: Mapping[str, Any] = field(default_factory=dict)
    missing: Mapping[str, MissingFact] = field(default_factory=dict)
    declined: bool = False
    """Whether the node failed a request that another node served, as a read-only replica may."""

    @property
    def ok(self) -> bool:
        """Whether the request did everything that the scenario needs from it."""
        return not (self.error or self.missing)


def exchange_of(role: str, request: Mapping[str, Any], reply: Mapping[str, Any]) -> Exchange:
    """Record an entry of the agent's ``fetch`` request, and its reply."""
    is_http = "port" in request and "grpc" not in request
    body = reply.get("body")
    return Exchange(
        request["node"],
        role,
        redact(_describe(request)),
        status=(reply.get("status") or None) if is_http else None,
        response=None if body is None else REGISTRY.text(body, MAX_RESPONSE_CHARS),
    )


def _describe(request: Mapping[str, Any]) -> str:
    """Format a request on one line. Header values may be credentials, so all but public ones are masked."""
    if arguments := request.get("command") or request.get("program"):
        return f"run {shlex.join(map(str, arguments))}"
    body = json.dumps(request["post"]) if "post" in request else request.get("body")
    default_method = "GET" if body is None else "POST"
    method = "gRPC" if "grpc" in request else (request.get("method") or default_method)
    scheme = "https" if request.get("tls") else "http"
    url = f"{scheme}://{request.get('host', 'localhost')}:{request['port']}{request['path']}"
    headers = [
        f"[{name}: {value if name.lower() in _PUBLIC_HEADERS else MASK}]"
        for name, value in request.get("headers", {}).items()
    ]
    return " ".join([method, url, *headers, *([body] if body else [])])
