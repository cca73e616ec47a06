"""Replies to agent requests, and the exception that rejects a request."""

from __future__ import annotations

from typing import Any

from faults.agent.protocol.channel import Channel
from faults.agent.protocol.json_lines import encode


class Refused(Exception):
    """A rejected request. ``kind`` is the protocol's error kind: refused, missing, failed or held."""

    def __init__(self, text: str, kind: str = "refused") -> None:
        super().__init__(text)
        self.kind = kind


class Reply:
    """The reply to a request. It may be deferred and is sent at most once."""

    def __init__(self, out: Channel, number: Any) -> None:
        self._channel = out
        self._request_id = number
        self._is_pending = True

    def ok(self, result: Any) -> None:
        """Reply with a result."""
        self._send({"ok": result})

    def error(self, text: str, kind: str = "failed") -> None:
        """Reply with an error."""
        self._send({"error": text, "kind": kind})

    def either(self, result: Any, error: object) -> None:
        """Reply with the error if there is one, otherwise with the result."""
        if error is None:
            self.ok(result)
        else:
            self.error(str(error))

    def _send(self, fields: dict[str, Any]) -> None:
        if self._is_pending:
            self._is_pending = False
            self._channel.send(encode({"id": self._request_id, **fields}))
