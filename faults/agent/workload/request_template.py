"""Templates of a workload's requests to nodes, serialized once and filled in per request. Pure.

``$key``, ``$key_base64``, ``$key_hex``, ``$word`` and ``$number`` may appear in paths, headers, bodies and
command arguments. Only the number varies in length, so Content-Length rarely needs recomputing.
"""

from __future__ import annotations

import binascii
import json
import random
import re
from collections.abc import Callable, Mapping
from string import ascii_lowercase
from typing import Any

from faults.agent.queries.model import HttpQuery, read_request
from faults.agent.workload.keys import DOLLAR

_PLACEHOLDER = re.compile(r"\$(key_base64|key_hex|key|word|number)")
_CONTENT_LENGTH = re.compile(rb"(\r\nContent-Length: )[0-9]+(?=\r\n)")
_NUMBER = "\x01"
"""Marker for a JSON string that is exactly ``$number``, which is sent as a JSON number."""
_WORD_COUNT, _WORD_LENGTH = 4093, 8


class RandomWords:
    """Random words, the same for the same seed."""

    are_large = False

    def __init__(self, seed: int) -> None:
        source = random.Random(seed)
        self._words = [
            "".join(source.choices(ascii_lowercase, k=_WORD_LENGTH)).encode() for _ in range(_WORD_COUNT)
        ]

    def of(self, stream: int, number: int) -> bytes:
        """Return the random value that replaces the placeholder ``$word`` in a request."""
        # Two primes spread consecutive streams and numbers over the list.
        return self._words[(stream * 1021 + number * 1327) % _WORD_COUNT]

    def key(self, text: bytes, number: int) -> bytes:
        """Return the value of ``$key`` for a request's plain key."""
        return text


def substitute(text: str, key: bytes, number: int, word: bytes) -> str:
    """Substitute the placeholders in a text."""
    values = {"key": key, "word": word, "number": b"%d" % number}
    values |= {"key_base64": _base64(key), "key_hex": binascii.b2a_hex(key)}
    return _PLACEHOLDER.sub(lambda match: values[match[1]].decode(), text).replace(DOLLAR, "$")


class Template:
    """An HTTP request with placeholders, given as a ``fetch`` entry. Raises Refused if invalid."""

    def __init__(self, node: str, described: Mapping[str, Any], key_length: int, words: RandomWords) -> None:
        """Serialize the request to ``node`` whose HTTP settings are ``described``.

        ``key_length`` is the size of a ``$key`` in bytes, and ``words`` supplies the values of ``$word``. A
        ``post`` setting becomes a JSON body.
        """
        described = dict(described)
        if "post" in described:
            text = json.dumps(_mark_numbers(described.pop("post")))
            # U+0001 (``_NUMBER``) marks a bare $number: unquote it, so that it is sent as a JSON number.
            text = text.replace('"\\u0001"', "$number")
            # U+0002 (``DOLLAR``) marks a literal "$": write it as a JSON escape, not as a placeholder.
            text = text.replace("\\u0002", "\\u0024")
            headers = described.get("headers") or {}
            if isinstance(headers, Mapping) and "content-type" not in map(str.lower, map(str, headers)):
                described["headers"] = {**headers, "Content-Type": "application/json"}
            described["body"] = text
        self.query: HttpQuery = read_request(node, described, most=None)  # default response size limit
        data = self.query.data
        self._head_length = data.index(b"\r\n\r\n") + 4  # the headers, including the blank line
        self._placeholders = tuple(_PLACEHOLDER.findall(data.decode()))
        self._key_length, self._words = key_length, words
        # ``_build_format`` sets these three attributes.
        self._next_power_of_ten = 0
        self._format, self._key_only_count = b"", 0
        self._build_format(digits=1)

    def _build_format(self, digits: int) -> None:
        """Prepare ``_format``, so that each request can be filled in with a single ``%`` operation.

        The format is the serialized request, with ``%b`` in place of each placeholder such as ``$key``. It
        already has the final Content-Length. That length depends on the number of ``digits`` in ``$number``,
        so the format must be rebuilt when the request number gains a digit.
        """
        data = self.query.data
        body = data[self._head_length :].decode()
        body_length = self._filled_length(body, digits)
        head = _CONTENT_LENGTH.sub(rb"\g<1>%d" % body_length, data[: self._head_length], count=1)
        # Escape literal percent signs for the ``%`` operator. ``DOLLAR`` is the marker for a literal "$".
        template = (head + body.encode()).replace(b"%", b"%%").decode()
        self._format = _PLACEHOLDER.sub("%b", template).replace(DOLLAR, "$").encode()
        # If $key is the only placeholder, ``request`` has a fast path.
        self._key_only_count = len(self._placeholders) if set(self._placeholders) <= {"key"} else 0
        # Rebuild the format at this request number. Without $number, use one that is never reached.
        self._next_power_of_ten = 10**digits if "number" in self._placeholders else 1 << 62

    def _filled_length(self, body: str, digits: int) -> int:
        """Return the size in bytes of ``body`` once it is filled in, if ``$number`` has ``digits`` digits."""
        value_lengths = {
            "key": self._key_length,
            "key_base64": (self._key_length + 2) // 3 * 4,  # 4 characters per 3 bytes, rounded up
            "key_hex": 2 * self._key_length,
            "word": _WORD_LENGTH,
            "number": digits,
        }
        literal_length = len(_PLACEHOLDER.sub("", body).encode())
        return literal_length + sum(value_lengths[name] for name in _PLACEHOLDER.findall(body))

    def filled(self, fill: Callable[[str], str]) -> bytes:
        """Return the serialized request, with ``fill`` substituting the variables of its head and body."""
        parts = self.query.data[: self._head_length], self.query.data[self._head_length :]
        head, body = (fill(part.decode()).replace(DOLLAR, "$").encode() for part in parts)
        return _CONTENT_LENGTH.sub(rb"\g<1>%d" % len(body), head, count=1) + body

    def request(self, key: bytes, stream: int, number: int) -> bytes:
        """Return the serialized HTTP request for a key, with all placeholders filled in.

        ``stream`` is the index of the request's stream, and ``number`` its sequence number in that stream.
        """
        # Fast paths: if $key is the only placeholder, ``_key_only_count`` is how often it occurs, else 0.
        if self._key_only_count == 1:
            return self._format % key
        if self._key_only_count:
            return self._format % ((key,) * self._key_only_count)
        # Content-Length depends on $number: rebuild the format if it has more or fewer digits than before.
        if number >= self._next_power_of_ten or (
            number * 10 < self._next_power_of_ten and "number" in self._placeholders
        ):
            self._build_format(len(str(number)))
        parts = []
        for name in self._placeholders:
            if name == "key":
                parts.append(key)
            elif name == "key_base64":
                parts.append(_base64(key))
            elif name == "key_hex":
                parts.append(binascii.b2a_hex(key))
            elif name == "word":
                parts.append(self._words.of(stream, number))
            else:
                parts.append(b"%d" % number)
        return self._format % tuple(parts)


def _base64(key: bytes) -> bytes:
    return binascii.b2a_base64(key, newline=False)


def _mark_numbers(value: Any) -> Any:
    """Replace each string that is exactly ``$number`` with a marker, throughout a JSON value."""
    if isinstance(value, str):
        return _NUMBER if value == "$number" else value
    if isinstance(value, Mapping):
        return {k: _mark_numbers(v) for k, v in value.items()}
    return [_mark_numbers(v) for v in value] if isinstance(value, list) else value
