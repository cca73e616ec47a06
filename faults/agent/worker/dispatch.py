"""Dispatch of protocol requests by name, with field validation and one reply per request."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from time import monotonic
from typing import Any

from faults.agent.protocol.reply import Refused
from faults.agent.worker.agent_stream import AgentStream

MAX_AHEAD_S = 60.0
"""How far in the future an operation may be scheduled."""


class Request:
    """A request's fields and its single reply."""

    def __init__(self, link: AgentStream, number: Any, fields: dict[str, Any]) -> None:
        self._stream, self._id, self.fields = link, number, fields
        self._answered = False

    def ok(self, result: Any) -> None:
        """Reply with a result."""
        self.respond({"ok": result})

    def failed(self, error: Exception) -> None:
        """Reply with an error."""
        kind = error.kind if isinstance(error, Refused) else "failed"
        text = str(error) if isinstance(error, (Refused, OSError)) else f"{type(error).__name__}: {error}"
        self.respond({"error": text, "kind": kind})

    def respond(self, reply: dict[str, Any]) -> None:
        """Send a reply with the request's ID added. Later replies are ignored."""
        if not self._answered:
            self._stream.send({"id": self._id, **reply})
            self._answered = True

    def number(self, name: str, default: float, least: float, most: float) -> float:
        """Return a numeric field after checking its range. Raises Refused."""
        value = self.fields.get(name)
        if value is None:
            return default
        if isinstance(value, bool) or not isinstance(value, (int, float)) or not least <= value <= most:
            raise Refused(f"{name!r} must be between {least:g} and {most:g}, not {value!r:.50}")
        return float(value)

    def scheduled_time(self) -> float:
        """Return the scheduled time in monotonic seconds (0: immediately). Raises Refused."""
        return self.number("at", default=0.0, least=0.0, most=monotonic() + MAX_AHEAD_S)

    def seconds(self, name: str, default: float, *, most: float = 3600) -> float:
        """Return a duration field in seconds. Raises Refused."""
        value = self.fields.get(name)
        if value is None:
            return default
        if isinstance(value, bool) or not isinstance(value, (int, float)) or not 0.01 <= value <= most:
            raise Refused(f"{name!r} must be between 0.01 and {most:g} seconds")
        return float(value)


def dispatch_request(
    link: AgentStream, line: bytes, known: Mapping[str, Callable[[Request], None]], who: str
) -> None:
    """Dispatch a request to its handler in ``known``, turning any exception into an error reply.

    ``who`` names the serving process in error messages.
    """
    try:
        fields = json.loads(line)
    except (ValueError, RecursionError):
        fields = None
    if not isinstance(fields, dict):
        link.send({"event": "problem", "at": monotonic(), "text": "the request is not a JSON object"})
        return
    request = Request(link, fields.get("id"), fields)
    name = fields.get("do")
    handler = known.get(name) if isinstance(name, str) else None
    try:
        if handler is None:
            raise Refused(f"{who} does not support the request {name!r}")
        handler(request)
    except Refused as error:
        request.failed(error)
    except OSError as error:
        request.failed(Refused(f"{name}: {error.strerror or error}", "failed"))
    except Exception as error:  # an unexpected field type must not crash the process
        detail = f"the field {error} is missing" if isinstance(error, KeyError) else str(error)
        request.failed(Refused(f"{name}: {detail}"))
