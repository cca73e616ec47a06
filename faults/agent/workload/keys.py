"""Formats the keys that identify workload requests, and finds them in responses. Pure.

``st3fa9c1s0002n000000017`` consists of the run's prefix, the stream index (four digits) and the request
number (nine digits). All keys of a run have the same length.
"""

from __future__ import annotations

import binascii
import json
import re
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any

from faults.agent.protocol.reply import Refused

_PREFIX = re.compile(r"[A-Za-z][A-Za-z0-9]{2,30}")
_TRANSACTIONS = re.compile(r"(?i)txs?|txns|transactions|extrinsics|messages")
_ESCAPED = ((b"\\/", b"/"), (b"\\u002B", b"+"), (b"\\u002b", b"+"), (b"\\u003d", b"="), (b"\\u003D", b"="))
"""Escapes that some JSON encoders apply to base64 characters."""
CODES = ("base64", "hex")
"""Supported encodings of keys in a response, besides plain text."""
DOLLAR = "\x02"
"""Marker for a literal dollar sign in a request, as in GraphQL variables."""
MAX_FANOUT = 8
"""A key is read at no more than this many nodes of a host."""
_URL_SAFE = bytes.maketrans(b"-_", b"+/")

Key = tuple[int, int]
"""A stream index and a request number."""


def validate_prefix(prefix: object) -> str:
    """Validate and return a key prefix. Raises Refused."""
    if not isinstance(prefix, str) or _PREFIX.fullmatch(prefix) is None:
        raise Refused(f"'prefix' must be a short alphanumeric string, not {prefix!r:.50}")
    return prefix


def stream_prefix(prefix: str, stream: int) -> bytes:
    """Return the common prefix of a stream's keys: ``prefix``, "s", a four-digit stream index and "n"."""
    return b"%bs%04dn" % (prefix.encode(), stream)


def key_text(prefix: str, key: Key) -> bytes:
    """Return a workload key as the text that is sent to a node."""
    stream, number = key
    return stream_prefix(prefix, stream) + b"%09d" % number


class KeyFinder:
    """Finds the keys with a prefix in a block; with ``coded``, also in that encoding.

    ``payload`` returns the text that was sent for a key, which begins with the key. Raises Refused for an
    unknown encoding.
    """

    def __init__(
        self, prefix: str, coded: str | None = None, payload: Callable[[Key], bytes] | None = None
    ) -> None:
        """Compile the patterns for keys of the form PREFIX, "s", four digits, "n" and nine digits.

        ``coded`` names an encoding to search too, and ``payload`` returns the text that was sent for a key.
        """
        if coded is not None and coded not in CODES:
            raise Refused(f"'coded' must be one of {', '.join(CODES)}, not {coded!r:.50}")
        self._payload = payload
        self._plain_key = re.compile(prefix.encode() + rb"s([0-9]{4})n([0-9]{9})")
        self._hex_key = self._base64_string = None
        if coded == "hex":
            # In hex, the digits are 30 to 39, and "n" is 6e.
            start = f"{prefix}s".encode().hex().encode()
            self._hex_key = re.compile(rb"(?i:%b)((?:3[0-9]){4})6[eE]((?:3[0-9]){9})" % start)
        elif coded == "base64":
            # Match any quoted base64 string that is long enough for a key: the prefix and 15 characters.
            min_length = (len(prefix) + 15) * 4 // 3
            self._base64_string = re.compile(rb'"([A-Za-z0-9+/_-]{%d,}=*)"' % min_length)

    def transactions(self, block: bytes) -> Iterator[tuple[Key, bool]]:
        """Yield (key, whether its payload is intact) once for each workload transaction in a block.

        A key is yielded twice if two transactions contain it, which reveals a duplicate. It is yielded only
        once if one transaction mentions it several times, for example in its data and in an event.
        """
        intact: set[Key] = set()
        mentions: Counter[Key] = Counter()
        # First yield each key once: as intact if any of its mentions has the payload.
        for key, has_payload in self._mentions(block):
            mentions[key] += 1
            if has_payload and key not in intact:
                intact.add(key)
                yield key, True
        yield from ((key, False) for key in mentions if key not in intact)
        # If a key is mentioned repeatedly, yield it once more for each further transaction that contains it.
        if any(count > 1 for count in mentions.values()):
            for key, copies in self._count_copies(block).items():
                for _ in range(copies - 1):
                    yield key, key in intact

    def _mentions(self, text: bytes) -> Iterator[tuple[Key, bool]]:
        """Yield each key in a text, plain or encoded, and whether the payload that was sent is there."""
        yield from self._plain_mentions(text)
        if self._hex_key is not None:
            for match in self._hex_key.finditer(text):
                # The ASCII digit d is "3d" in hex, so every second character is the digit itself.
                key = int(match[1][1::2]), int(match[2][1::2])
                expected_hex = binascii.b2a_hex(self._payload(key)) if self._payload else b""
                yield key, text[match.start() : match.start() + len(expected_hex)].lower() == expected_hex
        if self._base64_string is not None:
            if b"\\" in text:  # undo the JSON escapes of base64 characters
                for escaped, plain in _ESCAPED:
                    text = text.replace(escaped, plain)
            for match in self._base64_string.finditer(text):
                yield from self._plain_mentions(_decode_base64(match[1]))

    def _plain_mentions(self, text: bytes) -> Iterator[tuple[Key, bool]]:
        """Yield each unencoded key in a text, and whether the payload that was sent is there."""
        for match in self._plain_key.finditer(text):
            key = int(match[1]), int(match[2])
            payload = self._payload(key) if self._payload else match[0]
            end = match.start() + len(payload)
            # The payload "KEY=1" must not match the text "KEY=12", in which the value's number continues.
            has_value = end > match.end()
            number_continues = has_value and text[end - 1 : end + 1].isdigit() and end < len(text)
            yield key, text.startswith(payload, match.start()) and not number_continues

    def _count_copies(self, block: bytes) -> dict[Key, int]:
        """Count, for each key, how many transactions of a block contain it.

        The block's format is unknown, and its JSON may mention a key in several lists. For example, a key
        that is in one element of ``txs`` and in three of ``events`` has one copy. So guess which list has the
        transactions, and count only its elements. Prefer a list with a usual name, then the least nested
        list, then the one with the fewest mentions.
        """
        # key → path of a list → the indexes of the elements that mention the key
        elements_by_key: dict[Key, dict[tuple[str, ...], set[tuple[int, ...]]]] = {}
        try:
            for text, path, indexes in _strings(json.loads(block), path=(), list_path=(), indexes=()):
                # Quote the string again, because base64 is recognised only between quotes.
                for key, _ in self._mentions(b'"%b"' % text.encode(errors="replace")):
                    elements_by_key.setdefault(key, {}).setdefault(path, set()).add(indexes)
        except (ValueError, RecursionError):  # not JSON: nothing tells transactions apart
            return Counter(key for key, _ in self._mentions(block))

        def rank(list_path: tuple[str, ...], elements: set[tuple[int, ...]]) -> tuple[bool, bool, int, int]:
            """Rank a possible transaction list; lowest is best. The last item counts ``elements``."""
            has_unusual_name = not (list_path and _TRANSACTIONS.fullmatch(list_path[-1]))
            is_outside_any_list = () in elements
            nesting_depth = len(min(elements))
            return has_unusual_name, is_outside_any_list, nesting_depth, len(elements)

        copies: dict[Key, int] = {}
        for key, elements_by_list in elements_by_key.items():
            best_rank = min(rank(path, elements) for path, elements in elements_by_list.items())
            _, _, _, element_count = best_rank
            copies[key] = element_count
        return copies


def _strings(
    value: Any, path: tuple[str, ...], list_path: tuple[str, ...], indexes: tuple[int, ...]
) -> Iterator[tuple[str, tuple[str, ...], tuple[int, ...]]]:
    """Yield (string, path of the list that contains it, position) for each string in a JSON document.

    For example, "x" in ``{"block": {"txs": [{}, {"data": "x"}]}}`` gives ``("x", ("block", "txs"), (1,))``.
    The position has one index for each enclosing list. Lists inside a transaction are ignored, so that all
    strings of a transaction have the same position.

    The other parameters track the recursion, and are empty at the root. ``path`` has the object keys that
    lead to ``value``. ``list_path`` and ``indexes`` are the list path and position so far.
    """
    if isinstance(value, str):
        yield value, list_path, indexes
    elif isinstance(value, dict):
        for name, item in value.items():
            yield name, list_path, indexes
            yield from _strings(item, (*path, name), list_path, indexes)
    elif isinstance(value, list):
        in_transaction = bool(list_path and _TRANSACTIONS.fullmatch(list_path[-1]))
        for index, item in enumerate(value):
            if in_transaction:
                yield from _strings(item, path, list_path, indexes)
            else:
                yield from _strings(item, path, list_path=path, indexes=(*indexes, index))


def _decode_base64(text: bytes) -> bytes:
    """Decode standard or URL-safe base64, with or without padding. Return b"" if it is invalid."""
    text = text.rstrip(b"=").translate(_URL_SAFE)
    try:
        return binascii.a2b_base64(text + b"=" * (-len(text) % 4))
    except binascii.Error:
        return b""
