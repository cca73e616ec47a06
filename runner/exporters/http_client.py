"""The HTTP client and credential handling for exporters.

A busy or unreachable server raises ``RetryableError`` (retryable); a rejection raises ``PermanentError``
(permanent). Error messages never include a URL, header or body, because these may contain secrets.
"""

from __future__ import annotations

import base64
import errno
import json
import os
import re
import urllib.error
import urllib.request
from collections.abc import Iterable, Mapping
from email.message import Message
from email.utils import parsedate_to_datetime
from functools import cache
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.parse import SplitResult

from runner import input_files
from runner.exporters.exporter import BadTarget, PermanentError, RetryableError
from runner.redaction import REGISTRY, redact, register
from runner.tls_context import client_context
from runner.urls import split_url

TIMEOUT_S = 10.0
MAX_ERROR_BYTES = 4096
"""The number of bytes kept from an error response."""
RETRYABLE_STATUSES = frozenset((408, 429, *range(500, 600)))


class _NoRedirects(urllib.request.HTTPRedirectHandler):
    """Refuses redirects, so credentials reach only the configured server."""

    def redirect_request(self, *args: Any, **kwargs: Any) -> None:
        """Return None, which turns the redirect into an HTTP error."""


@cache
def _opener() -> urllib.request.OpenerDirector:
    return urllib.request.build_opener(_NoRedirects, urllib.request.HTTPSHandler(context=client_context()))


class HttpStatusError(PermanentError):
    """An error response: its status and the start of its body, redacted."""

    def __init__(self, why: str, status: int, body: bytes) -> None:
        super().__init__(why)
        self.status, self.body = status, body


def send_request(
    method: str,
    url: str,
    body: bytes | None = None,
    headers: Mapping[str, str] | None = None,
    *,
    busy: frozenset[int] = RETRYABLE_STATUSES,
) -> bytes:
    """Send a request and return the redacted response body.

    Raises RetryableError for a connection error or a status in ``busy``, and HttpStatusError for other error
    statuses.
    """
    return request_with_headers(method, url, body, headers, busy=busy)[0]


def request_with_headers(
    method: str,
    url: str,
    body: bytes | None = None,
    headers: Mapping[str, str] | None = None,
    *,
    busy: frozenset[int] = RETRYABLE_STATUSES,
) -> tuple[bytes, Message]:
    """Send a request like ``send_request``, and return both the body and the headers."""
    try:
        all_headers = {"User-Agent": "seatrial", **(headers or {})}
        request = urllib.request.Request(url, body, all_headers, method=method)
        with _opener().open(request, timeout=TIMEOUT_S) as response:
            return _redacted(input_files.read_stream(response)), response.headers
    except urllib.error.HTTPError as error:
        with error:
            status = f"{error.code} {redact(str(error.reason))}"
            if error.code not in busy:
                # Read more than is kept, so that a secret across the cut is still redacted.
                raise HttpStatusError(
                    status, error.code, _redacted(error.read(2 * MAX_ERROR_BYTES))[:MAX_ERROR_BYTES]
                ) from None
            raise RetryableError(status, after_s=_retry_after_s(error.headers)) from None
    except OSError as error:
        cause = error.reason if isinstance(error, urllib.error.URLError) else error
        raise RetryableError(redact(str(getattr(cause, "strerror", None) or cause))) from None
    except (HTTPException, ValueError) as error:
        raise RetryableError(f"the server's response is not valid HTTP ({type(error).__name__})") from None


def _redacted(body: bytes) -> bytes:
    """Mask the registered credentials in a response body, preserving bytes that are not UTF-8."""
    return REGISTRY.document(body.decode(errors="surrogateescape")).encode(errors="surrogateescape")


def parse_server_url(text: str, expected: str, secrets: Iterable[str], *, asks: bool = False) -> SplitResult:
    """Parse and validate a target's server URL. Raises BadTarget, or ValueError for a bad host or port.

    ``expected`` is the message for a malformed URL. ``secrets`` names the variables to suggest if the URL
    contains credentials. ``asks`` allows a query string.
    """
    url = split_url(text)
    if url.scheme not in ("http", "https") or not url.hostname or url.fragment or (url.query and not asks):
        raise BadTarget(expected)
    if "@" in url.netloc + url.path:
        raise BadTarget(
            f"the URL must not contain credentials; set them in the environment: {', '.join(secrets)}"
        )
    return url


def reason(body: bytes) -> str:
    """Extract the error from a chat, PagerDuty or Alertmanager response: JSON or a single word."""
    try:
        payload = json.loads(body)
    except ValueError:
        word = body.decode("utf-8", "replace").strip()
        return word if re.fullmatch(r"\w+", word) else ""
    if isinstance(payload, dict):
        errors = payload.get("errors")
        parts = [
            payload.get("message") or payload.get("error"),
            *(errors if isinstance(errors, list) else ()),
        ]
        return ": ".join(str(part) for part in parts if part)
    return payload if isinstance(payload, str) else ""


def secret(name: str) -> str:
    """Return an environment variable, or the file that ``NAME_FILE`` names; empty if neither is set.

    The caller registers the secret part for redaction. Raises OSError.
    """
    if path := os.environ.get(f"{name}_FILE"):
        return input_files.read_credential(Path(path))
    return os.environ.get(name, "").strip()


def authorization(schemes: Mapping[str, str]) -> dict[str, str]:
    """Build the Authorization header from the first secret that is set. Raises OSError.

    ``schemes`` maps variable names to schemes; ``Basic`` expects ``USER:PASSWORD``.
    """
    for name, scheme in schemes.items():
        if value := register(secret(name)):
            credential = base64.b64encode(value.encode()).decode() if scheme == "Basic" else value
            if not (credential.isascii() and credential.isprintable()):
                raise OSError(errno.EINVAL, f"{name} must be one line of ASCII")
            return {"Authorization": f"{scheme} {credential}"}
    return {}


def _retry_after_s(headers: Message) -> float | None:
    """Return ``Retry-After`` in seconds; a date is measured against the server's ``Date``."""
    after = headers.get("Retry-After") or ""
    if after.isdecimal():
        return float(after)
    try:
        server_time = parsedate_to_datetime(headers.get("Date") or "")
        return max((parsedate_to_datetime(after) - server_time).total_seconds(), 0.0)
    except TypeError, ValueError:
        return None
