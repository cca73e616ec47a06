"""Classifies a response: the request succeeded, definitely failed, or has an unknown outcome. Pure."""

from __future__ import annotations

import json
import operator
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from faults.agent.excerpt import CUT, END, excerpt
from faults.agent.reply import Refused

ACKED, REFUSED, UNKNOWN = "acked", "refused", "unknown"
UNSENT = "unsent"
"""No byte was sent, so the request definitely had no effect, although no node refused it."""
TWICE = "twice"
"""A lookup program found the key more than once."""
WRONG = "wrong"
"""A lookup returned another value than was written."""

_NOT_SERVED = range(-32602, -32599)
"""JSON-RPC error codes for an invalid request, method or parameters."""
_REFUSALS = frozenset(range(400, 500)) - {408}
_MISSING = frozenset({404, 410})
_SHORT = 1 << 16
"""Maximum size of a JSON-RPC error in bytes; longer responses are not parsed to check for one."""
_LONGEST = 80  # characters of a node's message that are reported
_SUSPECT = re.compile(rb'"(?:errors?"|(?:ok|success)"\s*:\s*false|result"\s*:\s*(?:null|false))')
"""Responses without a match need no parsing to rule out an error."""
_NOT_FOUND = re.compile(
    r"(?i): not.?found$|\bno such (key|.{0,24}transaction)"
    r"|\b(key|tx|transaction)( \S+)? (not found|does not exist)"
)
_TIMED_OUT = re.compile("time|deadline")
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
Fill = Callable[[str], str]
"""Substitutes one request's ``$key``, ``$word`` and ``$number`` in a text."""


class ClientFailure(str):
    """The reason for a request that failed in the workload's own program, not at the node."""

    cause = "client_failed"


class ErrorResponse(str):
    """The reason for an unknown outcome that is the node's error, not its time-out."""

    cause = "error_response"


def error_reason(text: str) -> str:
    """Mark a node's error message as an error response, unless it reports a time-out."""
    return text if _TIMED_OUT.search(text) else ErrorResponse(text)


def signature(why: str) -> str:
    """Return an error without its keys and heights; empty if it is too vague to identify a cause."""
    code, _, message = why.partition(": ")
    if not code.startswith("error") or _VAGUE.fullmatch(why):
        return ""
    return f"{code}: {_VARIABLE.sub('#', message.replace(CUT, '').replace(END, ''))[:_LONGEST]}"


class Value:
    """The value that a lookup must return, as ``{"place": [...], "text": "$word"}``. Raises Refused."""

    def __init__(self, described: Any) -> None:
        if not isinstance(described, Mapping) or not isinstance(described.get("text"), str):
            raise Refused(f"'value' needs a 'text', not {described!r:.50}")
        self._json_path, self.text = tuple(described.get("place") or ()), str(described["text"])

    def compare(self, body: bytes, fill: Fill) -> Outcome:
        """Compare the value at the JSON path, or the whole body if there is no path."""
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
        return WRONG, f"the value is '{excerpt(actual, _LONGEST)}', not '{expected}'"


def value_of(described: Mapping[str, Any]) -> Value | None:
    """Return a lookup's expected value, if it has one. Raises Refused."""
    return None if described.get("value") is None else Value(described["value"])


class ResponseCondition:
    """A condition on the response body: ``{"place": ["header", "revision"], "op", "value"}``.

    Numeric strings compare as numbers, and a missing value is null. Raises Refused for an invalid condition.
    """

    def __init__(self, described: Mapping[str, Any]) -> None:
        json_path, op = described.get("place"), described.get("op")
        if not isinstance(json_path, list) or any(not isinstance(step, (str, int)) for step in json_path):
            raise Refused(f"'ok' needs a 'place', a list of keys and indexes, not {json_path!r:.50}")
        if op not in _OPS:
            raise Refused(f"'ok' needs an 'op', one of {' '.join(_OPS)}, not {op!r:.50}")
        self._json_path, self._op, self._value = tuple(json_path), str(op), _number(described.get("value"))
        self.is_about_errors = json_path[:1] in (["error"], ["errors"])

    def mismatch(self, answer: Any, fill: Fill) -> str:
        """Describe the actual value if the condition fails; otherwise return ""."""
        actual = value_at(answer, self._json_path)
        value, expected = _number(actual), self._value
        if isinstance(expected, str) and "$" in expected:
            expected = _number(fill(expected))
        if self._op in ("==", "!="):
            holds = _OPS[self._op](value, expected)
        else:
            kinds = {float if isinstance(v, (int, float)) else type(v) for v in (value, expected)}
            holds = kinds in ({float}, {str}) and _OPS[self._op](value, expected)
        where = _dotted(self._json_path) or "the response"
        return "" if holds else f"{where} is {excerpt(json.dumps(actual), _LONGEST)}"


class ResponseClassifier:
    """Classifies one node's HTTP responses. For a lookup (``finding``), "refused" means "missing"."""

    def __init__(self, described: Mapping[str, Any], finding: bool = False) -> None:
        ok = described.get("ok")
        if ok is not None and not isinstance(ok, Mapping):
            raise Refused(f"'ok' must be a mapping, not {ok!r:.50}")
        self._success_condition = ResponseCondition(ok) if ok is not None else None
        self._value, self._errors = value_of(described), tuple(described.get("errors") or ())
        self._rpc, self._finding = bool(described.get("rpc")), finding
        self._needs_json = self._success_condition is not None or bool(self._errors)

    def judge(self, status: int, body: bytes, fill: Fill = str) -> Outcome:
        """Classify an HTTP response as a success, a definite failure or an unknown outcome."""
        answer, succeeded = None, status // 100 == 2
        if self._needs_json or (len(body) < _SHORT and (self._rpc or _SUSPECT.search(body))):
            try:
                answer = json.loads(body)
            except (ValueError, RecursionError):
                if succeeded and (self._needs_json or self._rpc):
                    return UNKNOWN, "the response is not JSON"
        may_explain = succeeded or self._rpc or (self._finding and status in (400, 422, 500))
        if may_explain and isinstance(answer, dict) and (failure := self._failure(answer, succeeded)):
            return failure
        if not succeeded:
            is_definite = status in (_MISSING if self._finding else _REFUSALS)
            why = f"status {status}"
            return REFUSED if is_definite else UNKNOWN, ErrorResponse(
                why
            ) if status in _SERVER_ERRORS else why
        for json_path in self._errors:
            if error := _number(value_at(answer, json_path)):
                why = f"{_dotted(json_path)} is {excerpt(json.dumps(error), _LONGEST)}"
                return (UNKNOWN, f"error: {why}") if self._finding else (REFUSED, why)
        if self._success_condition is not None and (why := self._success_condition.mismatch(answer, fill)):
            return REFUSED, why
        return DONE if self._value is None else self._value.compare(body, fill)

    def _failure(self, answer: Mapping[str, Any], succeeded: bool) -> Outcome | None:
        """Detect common error markers in a response body, unless the ``ok`` conditions cover them."""
        error = answer.get("error") or answer.get("errors")
        if self._rpc and answer.get("error") is not None:
            return self._error(answer["error"])
        if error and not (self._success_condition is not None and self._success_condition.is_about_errors):
            return self._error(error[0] if isinstance(error, list) else error)
        if self._success_condition is not None or not succeeded:
            return None
        if answer.get("ok") is False or answer.get("success") is False or answer.get("status") == "error":
            return self._error(answer)
        if self._rpc or "jsonrpc" in answer:
            result = answer.get("result")
            if result is False or (self._finding and result is None):
                return REFUSED, f"result is {json.dumps(result)}"
            if isinstance(result, dict) and result.get("error") and not self._finding:
                return self._error(result["error"])
        return None

    def _error(self, error: Any) -> Outcome:
        fields = error if isinstance(error, Mapping) else {"message": error}
        code, message = fields.get("code"), fields.get("message", "failed")
        why = f"error {code}: {message}" if code is not None else f"error: {message}"
        if self._finding and isinstance(fields.get("data"), str):
            why += f": {fields['data']}"
        is_definite = bool(_NOT_FOUND.search(why)) if self._finding else code in _NOT_SERVED
        why = excerpt(why, _LONGEST)
        return (REFUSED, why) if is_definite else (UNKNOWN, error_reason(why))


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


def _number(value: Any) -> Any:
    """Convert a numeric string to a number; return other values unchanged."""
    if isinstance(value, str):
        for kind in (int, float):
            try:
                return kind(value)
            except ValueError:
                continue
    return value
