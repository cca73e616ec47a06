"""gRPC observers. Responses arrive as JSON: a message, or the list of a stream's messages."""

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
