"""Classifies a response: the request succeeded, definitely failed, or has an unknown outcome. Pure.

A request is acknowledged if the status is 2xx, the body has no error, and ``ok`` holds. It is refused after a
4xx other than 408, a 2xx for which ``ok`` fails, a JSON-RPC error from -32600 to -32602, or a failure to
connect. Anything else is unknown, such as a 5xx, a timeout, a connection that closed after sending began, or
invalid JSON.
"""

from __future__ import annotations

import json
import operator
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from faults.agent.protocol.excerpt import CUT, END, excerpt
from faults.agent.protocol.reply import Refused

ACKED, REFUSED, UNKNOWN = "acked", "refused", "unknown"
UNSENT = "unsent"
"""No byte was sent, so the request definitely had no effect, although no node refused it."""
TWICE = "twice"
"""A lookup program found the key more than once."""
WRONG = "wrong"
"""A lookup returned another value than was written."""

_INVALID_CALL_CODES = range(-32602, -32599)
"""JSON-RPC error codes for an invalid request, method or parameters."""
_REFUSALS = frozenset(range(400, 500)) - {408}
_MISSING = frozenset({404, 410})
_MAX_ERROR_BYTES = 1 << 16
"""Maximum size of a JSON-RPC error in bytes; longer responses are not parsed to check for one."""
_MAX_VALUE_CHARS = 80
MAX_REASON_CHARS = 300
"""The characters of a node's message that are reported."""
_AUTH_STATUSES = (401, 403)
"""Their bodies may repeat the credentials, so they are not quoted."""
_MESSAGE_KEYS = ("error", "errors", "message", "msg", "reason", "detail", "log", "raw_log", "error_message")
_ERROR_MARKER = re.compile(rb'"(?:errors?"|(?:ok|success)"\s*:\s*false|result"\s*:\s*(?:null|false))')
"""Responses without a match need no parsing to rule out an error."""
_NOT_FOUND = re.compile(
    r"(?i): not.?found$|\bno such (key|.{0,24}transaction)"
    r"|\b(key|tx|transaction)( \S+)? (not found|does not exist)"
)
_TIMED_OUT = re.compile("time|deadline")
_TIMEOUT_WITHIN_CHARS = 145
_NOT_IN_A_BLOCK = b'"timed out waiting for tx to be included in a block"'
"""CometBFT's error, with status 200 or 500, for a transaction that has entered its mempool."""
_SERVER_ERRORS = range(500, 504)
_VAGUE = re.compile(r"(?i)error[^:]*: (\W|internal|server|unknown|error|failed|none|true)*")
_VARIABLE = re.compile(r"[\w+/=]*\d[\w+/=]*")
_OPS: Mapping[str, Callable[[Any, Any], bool]] = {
    "==": operator.eq,
    "!=": operator.ne,
    ">": operator.gt,
    "<": operator.lt,
    ">=": operator.ge,
    "<=": operator.le,
}

Outcome = tuple[str, str]
"""One of the outcomes above, and the reason."""
DONE: Outcome = (ACKED, "")
UNFUNDED = "waiting for the block that funds the sender"
ACCEPTED_ONLY = "timeout: accepted, but not acknowledged"
Fill = Callable[[str], str]
"""Substitutes one request's ``$key``, ``$word`` and ``$number`` in a text."""


class RefusingExit(str):
    """The reason of a command's exit code 1, which some clients give for every error."""


class ClientFailure(str):
    """The reason for a request that failed in the workload's own program, not at the node."""

    cause = "client_failed"


class ErrorResponse(str):
    """The reason for an unknown outcome that is the node's error, not its time-out."""

    cause = "error_response"


class Pooled(str):
    """The reason for a transaction that the node accepted, but did not confirm in time."""

    cause = "pooled"


class Accepted(str):
    """The reason for a write that the node accepted and never acknowledged, and that is not sent again."""

    cause = "accepted"

    def __init__(self, failure: str) -> None:
        self.failure = failure
        """The same reason, with the type that gives its further cause."""


def error_reason(text: str) -> str:
    """Mark a node's error message as an error response, unless it reports a time-out."""
    return text if _TIMED_OUT.search(text, 0, _TIMEOUT_WITHIN_CHARS) else ErrorResponse(text)


def signature(why: str) -> str:
    """Reduce the error text ``why`` to its cause, so that errors with the same cause compare equal.

    Words that contain a digit, such as keys and heights, are masked. For example, "error 5: nonce 17 is too
    low" becomes "error 5: nonce # is too low". Return "" if the text does not begin with "error", or is as
    vague as "error: internal".
    """
    code, _, message = reason_template(why).partition(": ")
    if not code.startswith("error") or _VAGUE.fullmatch(why):
        return ""
    return f"{code}: {message[:_MAX_VALUE_CHARS]}"


def reason_template(reason: str) -> str:
    """Mask the words with a digit in the node's message, which follows the first colon."""
    code, colon, message = reason.replace(CUT, "").replace(END, "").partition(": ")
    return code + colon + _VARIABLE.sub("#", message)


def _message_in(document: Any) -> str:
    """Return the text of a JSON value: itself, its first item's, or that of a usual field for errors."""
    for _ in range(3):
        if isinstance(document, list):
            document = next(iter(document), None)
        if isinstance(document, Mapping):
            if "code" in document and all(isinstance(document.get(key), str) for key in ("message", "data")):
                return f"{document['message']}: {document['data']}"  # a JSON-RPC error
            document = next((document[key] for key in _MESSAGE_KEYS if document.get(key)), None)
    return document if isinstance(document, str) else ""


def _with_message(reason: str, message: str) -> str:
    message = " ".join(message[: 4 * MAX_REASON_CHARS].split())
    return f"{reason}: {excerpt(message, MAX_REASON_CHARS)}" if message and message not in reason else reason


class Value:
    """The value that a lookup must return, as ``{"place": [...], "text": "$word"}``. Raises Refused."""

    def __init__(self, described: Any) -> None:
        if not isinstance(described, Mapping) or not isinstance(described.get("text"), str):
            raise Refused(f"'value' needs a 'text', not {described!r:.50}")
        self._json_path, self.text = tuple(described.get("place") or ()), str(described["text"])

    def compare(self, body: bytes, fill: Fill) -> Outcome:
        """Compare a lookup's response with the expected value, whose variables ``fill`` substitutes.

        The value at the JSON path is compared, or the whole body if there is no path. A null value means
        that the key is missing, which is reported as REFUSED.
        """
        expected, actual = fill(self.text), body.decode(errors="replace").strip()
        if self._json_path:
            try:
                value = value_at(json.loads(body), self._json_path)
            except (ValueError, RecursionError):
                return UNKNOWN, "the response is not JSON"
            if value is None:
                return REFUSED, f"{_dotted(self._json_path)} is null"
            actual = value if isinstance(value, str) else json.dumps(value)
        if actual in (expected, f'"{expected}"'):
            return DONE
        return WRONG, f"the value is '{excerpt(actual, _MAX_VALUE_CHARS)}', not '{expected}'"


def value_of(described: Mapping[str, Any]) -> Value | None:
    """Return a lookup's expected value, if it has one. Raises Refused."""
    return None if described.get("value") is None else Value(described["value"])


class ResponseCondition:
    """A condition on the response body: ``{"place": ["header", "revision"], "op", "value"}``.

    Numeric strings compare as numbers, and a missing value is null. Raises Refused for an invalid condition.
    """

    def __init__(self, described: Mapping[str, Any]) -> None:
        """Parse a condition that compares the value at the JSON path ``place`` with ``value`` by ``op``."""
        json_path, op = described.get("place"), described.get("op")
        if not isinstance(json_path, list) or any(not isinstance(step, (str, int)) for step in json_path):
            raise Refused(f"'ok' needs a 'place', a list of keys and indexes, not {json_path!r:.50}")
        if op not in _OPS:
            raise Refused(f"'ok' needs an 'op', one of {' '.join(_OPS)}, not {op!r:.50}")
        self._json_path, self._op, self._value = tuple(json_path), str(op), _as_number(described.get("value"))
        self.is_exact_body = not json_path and op == "=="
        """Whether the condition gives the exact value of the whole body."""
        self.is_about_errors = json_path[:1] in (["error"], ["errors"])
        """Whether the condition checks the response's top-level error field."""

    def message_in(self, answer: Any) -> str:
        """Return the message that a parsed response has beside the value that is checked, if any."""
        return _message_in(value_at(answer, self._json_path[:-1]))

    def mismatch(self, answer: Any, fill: Fill) -> str:
        """Check the condition against the parsed response ``answer``. Return "" if it holds.

        Otherwise return the actual value as a reason, such as "header.revision is 0". ``fill`` substitutes
        the request's variables in the expected value.
        """
        actual = value_at(answer, self._json_path)
        value, expected = _as_number(actual), self._value
        if isinstance(expected, str) and "$" in expected:
            expected = _as_number(fill(expected))
        if self._op in ("==", "!="):
            holds = _OPS[self._op](value, expected)
        else:
            # Only two numbers or two strings can be ordered.
            are_numbers = isinstance(value, (int, float)) and isinstance(expected, (int, float))
            are_strings = type(value) is str and type(expected) is str
            holds = (are_numbers or are_strings) and _OPS[self._op](value, expected)
        path_text = _dotted(self._json_path) or "the response"
        return "" if holds else f"{path_text} is {excerpt(json.dumps(actual), MAX_REASON_CHARS)}"


class ResponseClassifier:
    """Classifies one node's HTTP responses. For a lookup (``finding``), "refused" means "missing"."""

    def __init__(self, described: Mapping[str, Any], finding: bool = False) -> None:
        """Read the success condition ``ok``, expected ``value``, error paths and JSON-RPC flag of a request.

        ``finding`` means that the request is a lookup rather than a write. Raises Refused.
        """
        ok = described.get("ok")
        if ok is not None and not isinstance(ok, Mapping):
            raise Refused(f"'ok' must be a mapping, not {ok!r:.50}")
        self._success_condition = ResponseCondition(ok) if ok is not None else None
        self._value, self._errors = value_of(described), tuple(described.get("errors") or ())
        self._rpc, self._is_lookup = bool(described.get("rpc")), finding
        self._needs_json = self._success_condition is not None or bool(self._errors)

    def judge(self, status: int, body: bytes, fill: Fill = str) -> Outcome:
        """Classify an HTTP response as a success, a definite failure or an unknown outcome.

        The first of these checks that fails decides: common error markers in the body, the HTTP status, the
        user's error fields, the user's success condition, and the expected value.

        ``fill`` substitutes the request's variables in expected values. The default leaves them unchanged.
        """
        if not self._is_lookup and len(body) < _MAX_ERROR_BYTES and _NOT_IN_A_BLOCK in body:
            return UNKNOWN, Accepted(ACCEPTED_ONLY)
        succeeded = 200 <= status < 300
        document = None
        # Parse the body only if a condition needs it, or if it is small and may hold an error.
        if self._needs_json or (len(body) < _MAX_ERROR_BYTES and (self._rpc or _ERROR_MARKER.search(body))):
            try:
                document = json.loads(body)
            except (ValueError, RecursionError):
                if succeeded and (self._needs_json or self._rpc):
                    return self._judge_text(body, fill)
        # A JSON-RPC error can come with any status, and a lookup's "not found" with 400, 422 or 500.
        body_may_hold_error = succeeded or self._rpc or (self._is_lookup and status in (400, 422, 500))
        if body_may_hold_error and isinstance(document, dict):
            failure = self._failure_in_body(document, succeeded)
            if failure:
                return failure
        if not succeeded:
            return self._classify_failed_status(status, body)
        # The configured error fields report a failure unless they are absent, empty or zero.
        for json_path in self._errors:
            error = _as_number(value_at(document, json_path))
            if error:
                reason = f"{_dotted(json_path)} is {excerpt(json.dumps(error), MAX_REASON_CHARS)}"
                # An error refuses a write. For a lookup, it does not prove that the key is missing.
                if self._is_lookup:
                    return UNKNOWN, f"error: {reason}"
                return REFUSED, _with_message(reason, _message_in(value_at(document, json_path[:-1])))
        if self._success_condition is not None:
            mismatch = self._success_condition.mismatch(document, fill)
            if mismatch:
                message = "" if self._is_lookup else self._success_condition.message_in(document)
                return REFUSED, _with_message(mismatch, message)
        return DONE if self._value is None else self._value.compare(body, fill)

    def _classify_failed_status(self, status: int, body: bytes) -> Outcome:
        """Classify an HTTP status other than 2xx as a definite refusal or an unknown outcome."""
        # For a lookup, only a "not found" status is definite; in JSON-RPC, that is about the endpoint.
        is_definite = status in _MISSING and not self._rpc if self._is_lookup else status in _REFUSALS
        reason = f"status {status}"
        if not self._is_lookup and status not in _AUTH_STATUSES:
            text = body[:_MAX_ERROR_BYTES].decode(errors="replace").strip()
            with suppress(ValueError, RecursionError):
                document = json.loads(text)
                text = _message_in(document) or (text if document else "")
            reason = _with_message(reason, "" if text.startswith("<") else text)  # not a proxy's HTML page
        kind = REFUSED if is_definite else UNKNOWN
        # Mark 500 to 503 as errors of the node, to distinguish them from time-outs such as 504.
        return kind, (ErrorResponse(reason) if status in _SERVER_ERRORS else reason)

    def _judge_text(self, body: bytes, fill: Fill) -> Outcome:
        """Classify a 2xx response that is not JSON. Only a condition that gives its exact text accepts it."""
        condition = self._success_condition
        if condition is None or not condition.is_exact_body or self._errors or self._rpc:
            return UNKNOWN, "the response is not JSON"
        if reason := condition.mismatch(body.decode(errors="replace").strip(), fill):
            # Any other text may be an error that leaves the outcome open, such as a timeout.
            return UNKNOWN, reason
        return DONE if self._value is None else self._value.compare(body, fill)

    def _failure_in_body(self, document: Mapping[str, Any], succeeded: bool) -> Outcome | None:
        """Return the failure that common error markers in a JSON response indicate, or None.

        ``succeeded`` means that the HTTP status was 2xx.
        """
        error = document.get("error") or document.get("errors")
        if self._rpc and document.get("error") is not None:  # a JSON-RPC error always counts
            return self._classify_error(document["error"])
        # Other error fields count unless the user's success condition (``ok``) checks them itself.
        ok_checks_errors = self._success_condition is not None and self._success_condition.is_about_errors
        if error and not ok_checks_errors:
            return self._classify_error(error[0] if isinstance(error, list) else error)
        # The remaining markers are guesses, used only for a 2xx response without a success condition.
        if self._success_condition is not None or not succeeded:
            return None
        if (
            document.get("ok") is False
            or document.get("success") is False
            or document.get("status") == "error"
        ):
            return self._classify_error(document)
        if self._rpc or "jsonrpc" in document:
            result = document.get("result")
            if result is False or (self._is_lookup and result is None):
                return REFUSED, f"result is {json.dumps(result)}"
            if isinstance(result, dict) and result.get("error") and not self._is_lookup:
                return self._classify_error(result["error"])
        return None

    def _classify_error(self, error: Any) -> Outcome:
        """Classify an error in a response body as a definite refusal or an unknown outcome."""
        fields = error if isinstance(error, Mapping) else {"message": error}
        code, message = fields.get("code"), fields.get("message", "failed")
        reason = f"error {code}: {message}" if code is not None else f"error: {message}"
        data = fields["data"] if isinstance(fields.get("data"), str) else ""
        if self._is_lookup and data:
            reason += f": {data}"
        # Only "not found" is definite for a lookup, and only an invalid JSON-RPC call for a write.
        is_definite = bool(_NOT_FOUND.search(reason)) if self._is_lookup else code in _INVALID_CALL_CODES
        is_timeout = _TIMED_OUT.search(reason, 0, _TIMEOUT_WITHIN_CHARS)
        reason = excerpt(f"{reason}: {data}" if data and not self._is_lookup else reason, MAX_REASON_CHARS)
        return (
            (REFUSED, reason) if is_definite else (UNKNOWN, reason if is_timeout else ErrorResponse(reason))
        )


def _dotted(json_path: Sequence[str | int]) -> str:
    return ".".join(map(str, json_path))


def value_at(answer: Any, json_path: Sequence[str | int]) -> Any:
    """Return the value at a JSON path, or None."""
    for step in json_path:
        if isinstance(answer, Mapping):
            answer = answer.get(str(step))
        elif isinstance(answer, list) and str(step).lstrip("-").isdecimal():
            index = int(step)
            answer = answer[index] if -len(answer) <= index < len(answer) else None
        else:
            return None
    return answer


def _as_number(value: Any) -> Any:
    """Convert a numeric string to a number; return other values unchanged."""
    if isinstance(value, str):
        for kind in (int, float):
            try:
                return kind(value)
            except ValueError:
                continue
    return value
