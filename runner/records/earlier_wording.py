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


def end_cause(end: Mapping[str, Any]) -> str:
    """Return the ``cause`` of an ``end`` event."""
    if "cause" in end:
        return str(end["cause"])
    return _first(_END_CAUSES, str(end.get("detail", ""))) if end["why"] == "error" else ""


def _first(patterns: Mapping[str, str], text: str) -> str:
    return next((value for value, pattern in patterns.items() if re.search(pattern, text)), "")
