"""The outcomes that queries and workloads report for socket errors."""

from __future__ import annotations

import errno

REASONS = {
    errno.ECONNREFUSED: "refused",
    errno.ECONNRESET: "reset",
    errno.EPIPE: "reset",
    errno.ETIMEDOUT: "timeout",
}


def reason_of(error: OSError, default: str = "reset") -> str:
    """Return the outcome for an error. TLS failures (EPROTO) carry their own text."""
    return str(error.strerror) if error.errno == errno.EPROTO else REASONS.get(error.errno or 0, default)
