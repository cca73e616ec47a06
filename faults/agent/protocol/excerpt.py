"""Truncation of text from nodes and programs, deferred until the runner has redacted that text.

Agents do not know which values are secret, and a secret that is cut short cannot be recognised. So an agent
only marks the cut and sends some of what follows. The runner redacts, then cuts at the mark.
"""

from __future__ import annotations

CUT, END = "\ufdd0", "\ufdd1"
"""Unicode noncharacters around the text that the runner drops."""
_LOOKAHEAD = 64


def excerpt(text: str, limit: int) -> str:
    """Return ``text``, marked to be truncated to ``limit`` characters. Use this instead of slicing.

    Up to ``_LOOKAHEAD`` further characters follow between the markers ``CUT`` and ``END``, so that the runner
    can redact a secret that spans the limit before it drops them.
    """
    text = text[: limit + _LOOKAHEAD].replace(CUT, "").replace(END, "")
    return text if len(text) <= limit else f"{text[:limit]}{CUT}{text[limit:]}{END}"
