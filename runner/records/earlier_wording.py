"""The typed fields that records of earlier versions lack, recovered from their wording.

No other code may match Seatrial's own messages. The patterns describe released text, so they never change.
Each function returns the record's own field if it has one.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

_END_CAUSES = {
    "node_exited": "ended before it was ready|ended by itself|container '.*' exited with code",
    "node_not_ready": "not ready within",
}
_REQUEST_CAUSES = {
    "client_failed": r"^(the program (has ended|was not ready)|too many programs|(\S+ )?cannot be run)",
    "error_response": r"^(status 50[0-3]|error(?!.*(time|deadline)))",
}
_RESPONSES = {"error": "^status ", "invalid": "^its (response|answer)"}
_OWN_LIMITS = ("too large", "status 429")
"""Failures that Seatrial causes, which were recorded as the node's silence."""


def end_cause(end: Mapping[str, Any]) -> str:
    """Return the ``cause`` of an ``end`` event."""
    if "cause" in end:
        return str(end["cause"])
    return _first(_END_CAUSES, str(end.get("detail", ""))) if end["why"] == "error" else ""


def request_causes(outcomes: Mapping[str, Any]) -> Mapping[str, str]:
    """Return the ``causes`` of one node's entry in a ``load`` event."""
    if "causes" in outcomes:
        return dict(outcomes["causes"])
    found: dict[str, list[str]] = {}
    for outcome in ("refused", "unknown"):
        for why, ranges in (outcomes.get(outcome) or {}).items():
            cause = _first(_REQUEST_CAUSES, why)
            if cause == "client_failed" or (cause and outcome == "unknown"):
                found.setdefault(cause, []).append(ranges)
    return {cause: ",".join(ranges) for cause, ranges in found.items()}


def node_answers(entry: Mapping[str, Any], default: Any) -> Any:
    """Return ``answers`` of one node's entry in a sample, or ``default`` if it is unchanged."""
    return None if entry.get("why") in _OWN_LIMITS else entry.get("answers", default)


def node_response(entry: Mapping[str, Any]) -> str:
    """Return ``response`` of a sample's entry for a node that gave no usable response."""
    return str(entry.get("response") or _first(_RESPONSES, str(entry.get("why", ""))) or "none")


def _first(patterns: Mapping[str, str], text: str) -> str:
    return next((value for value, pattern in patterns.items() if re.search(pattern, text)), "")
