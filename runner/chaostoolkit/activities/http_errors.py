"""Extracts the root cause from HTTP connection errors.

Most extensions use urllib3, which buries the cause at the end of a long nested message.
"""

from __future__ import annotations

import re

_WRAPPED = re.compile(r"HTTPS?ConnectionPool\(.*\(Caused by (?P<cause>.+)\)")
_NESTED_EXCEPTION = re.compile(r"\w+\((?:-?\d+, |<.*?>, )?(['\"])(?P<inner>.*)\1\)")
_CONNECTION_PREFIX = re.compile(
    r"^(?:HTTPS?Connection\([^)]*\)|<[^>]*>): (?:Failed to establish a new connection: )?"
)


def root_cause(text: str) -> str:
    """Rewrite a urllib3 error as "cause (context)"; return other text unchanged."""
    match = _WRAPPED.search(text)
    if match is None:
        return text
    cause = match["cause"]
    while inner := _NESTED_EXCEPTION.search(cause):
        cause = inner["inner"]
    cause = re.sub(r"^\[Errno -?\d+\] ", "", _CONNECTION_PREFIX.sub("", cause))
    context = text[: match.start()].rstrip(": ")
    return f"{cause} ({context})" if context else cause
