"""gRPC observers. Responses arrive as JSON: a message, or the list of a stream's messages.

The agent makes the calls on its own schedule, so a busy runner delays samples but loses none. The runner only
serializes requests and converts responses. It loads the types when a node first accepts a connection, after
each restart, and when an ``Any`` field has a new type; the samples in between are unobserved.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from runner.observers.http_json import http
from runner.observers.observer import Observer


def grpc_method(
    method: str, params: Any, messages: int | None, port: int, facts: Mapping[str, Any]
) -> Observer:
    """Create an observer that calls ``package.Service/Method`` and reads at most ``messages`` messages."""
    request = {"grpc": method, "post": params or {}, "messages": messages}
    return replace(http(method, port, facts, request), path=f"/{method}")
