"""Finds secrets, and fragments of them, in text. The cost does not grow with the number of long secrets."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any
from urllib.parse import quote

from runner.redaction.encodings import binary_forms, decoded

MASK = "***"
FRAGMENT = 8
"""Characters of a secret that are redacted even without the rest: servers truncate what they echo."""
UNAMBIGUOUS = 16
"""Characters from which a match is no coincidence, even inside a hash or a field name."""

_STRIDE = 4
_ANCHOR = FRAGMENT - _STRIDE + 1
"""Every fragment contains a substring of this length that starts at a multiple of the stride."""
_MAX_PROBES = 300
"""Beyond this, searching for each probe is slower than examining every line."""
_ESCAPE_MARKS = ("%", "\\", "&")
_BLANKS = ("+", "  ", "\t", "\r")
_ORDINARY = re.compile(r"[\W_]*(?:[A-Z]?[a-z]+|[0-9.]+)[\W_]*")
_NUMBER = re.compile(r"-?[0-9.]{1,20}|0x[0-9a-fA-F]{1,16}")
_JSON_START = re.compile(r'\s*(?:\{\s*"|\[\s*[\[{"]|")')
_JSON_TOKEN = re.compile(r'"((?:[^"\\]|\\.)*+)("\s*:|"?)|[^\s"\[\]{},:]+', re.DOTALL)
_METRIC = re.compile(r"([a-zA-Z_:][\w:]*)(\{.*\}|)( [-+0-9.eE]+(?: \d+)?\s*)")

Span = tuple[int, int]


class Redactor:
    """A set of secrets. One thread may add secrets while others redact."""

    def __init__(self, secrets: Any = None) -> None:
        self.clear()
        self.add(secrets)

    def __bool__(self) -> bool:
        return bool(self._whole)

    def clear(self) -> None:
        """Forget all secrets."""
        self._added: set[str] = set()
        self._whole: set[str] = set()
        self._fragments: set[str] = set()
        self._anchors: set[str] = set()
        self._probes: frozenset[str] = frozenset()
        """Substrings of which every literal match contains one."""
        self._has_blanks = self._is_multiline = False
        self._short: dict[str, bool] = {}
        """Forms shorter than a fragment, and whether each matches only as a whole word."""

    def add(self, secrets: Any) -> None:
        """Add a secret, or all values in nested mappings and lists."""
        for secret in set(_secret_strings(secrets)) - self._added - {""}:
            self._added.add(secret)
            self._has_blanks |= " " in decoded(secret)[0]
            self._is_multiline |= "\n" in secret
            self._index(secret, word=True)  # with ``word``, a short secret matches only as a whole word
            # Text is unescaped before it is searched. If a server URL-encodes the secret, unescaping that
            # may not give exactly the secret, so index the result of this round trip too.
            round_tripped, _offsets = decoded(quote(secret, errors="surrogatepass"))
            self._index(round_tripped, word=True)
            # Also index the hex and base64 encodings, unless the secret is very short.
            if len(secret) >= _STRIDE:
                for form in binary_forms(secret):
                    self._index(form, word=False)

    def _index(self, text: str, *, word: bool) -> None:
        """Add one form of a secret, such as its base64 encoding, to the search indexes.

        A long form is found by its fragments, which are all its substrings of ``FRAGMENT`` characters. That
        also finds a secret that was truncated. Anchors are shorter substrings that speed up the search for
        fragments.

        A form that is shorter than a fragment is searched for directly. With ``word``, it then matches only
        as a whole word.
        """
        unescaped, _offsets = decoded(text)
        for form in {text, unescaped} - {"", " "}:
            self._whole.add(form)
            if len(form) < FRAGMENT:
                # Replace the dict instead of changing it, because another thread may be iterating over it.
                self._short = {**self._short, form: word}
            starts = range(0, len(form) - _ANCHOR + 1, _STRIDE)
            probes = {form[i : i + _ANCHOR] for i in starts} if len(form) >= FRAGMENT else {form}
            if len(self._probes) <= _MAX_PROBES:
                self._probes |= probes
            self._fragments.update(form[i : i + FRAGMENT] for i in range(len(form) - FRAGMENT + 1))
            self._anchors.update(form[i : i + _ANCHOR] for i in range(len(form) - _ANCHOR + 1))

    def text(self, text: str, limit: int | None = None) -> str:
        """Redact a message. With ``limit``, return only what remains of its first ``limit`` characters."""
        return _masked(text[:limit], self._spans(text))

    def log(self, text: str) -> str:
        """Redact many lines. Substring searches, which are fast, first select the lines to examine."""
        if not self._whole or len(self._probes) > _MAX_PROBES or self._is_multiline:
            return self.text(text)
        line_ends: dict[int, int] = {}
        for probe in (*self._probes, *_ESCAPE_MARKS, *(_BLANKS if self._has_blanks else ())):
            position = text.find(probe)
            while position >= 0:
                end = text.find("\n", position) + 1 or len(text)
                line_ends[text.rfind("\n", 0, position) + 1] = end
                position = text.find(probe, end)
        spans = [
            (start + first, start + last)
            for start, end in _merged(line_ends.items())
            for first, last in self._spans(text[start:end])
        ]
        return _masked(text, spans)

    def name(self, text: str, *, fragments: bool = True) -> str:
        """Redact an identifier, such as a JSON key or a hash.

        A short match with a secret may be a coincidence, so only matches of at least ``UNAMBIGUOUS``
        characters are masked. If ``fragments`` is False, a part of a secret is not masked either, only a
        whole secret.
        """
        if len(text) < UNAMBIGUOUS or _NUMBER.fullmatch(text):
            return text
        long_spans = [(start, end) for start, end in self._spans(text) if end - start >= UNAMBIGUOUS]
        to_mask = [(start, end) for start, end in long_spans if fragments or text[start:end] in self._whole]
        return _masked(text, to_mask)

    def document(self, text: str) -> str:
        """Redact a node's response (JSON, Prometheus metrics or plain text) so that it can still be parsed.

        A weak password, such as ``height`` or ``1234``, may equal a key or a number in the response. Masking
        that would destroy a fact and could change the verdict. So numbers are never masked, and keys, metric
        names and hashes only if the match is too long to be a coincidence.
        """
        if not self._spans(text):
            return text
        if _JSON_START.match(text):
            return _JSON_TOKEN.sub(self._redact_json_token, text)
        return "\n".join(map(self._redact_line, text.split("\n")))

    def _redact_json_token(self, match: re.Match[str]) -> str:
        """Redact one JSON token: a string, or an unquoted value."""
        content, closing = match[1], match[2]  # the closing quote includes the colon after a key
        if content is None:  # not a string
            token = match[0]
            return token if token in ("true", "false", "null") else self._redact_value(token)
        is_key = closing.endswith(":") and bool(re.fullmatch(r"[a-z][a-zA-Z_]*", content))
        redacted = self.name(content) if is_key else self._redact_value(content)
        return f'"{redacted}{closing}'

    def _redact_line(self, line: str) -> str:
        """Redact a line of text. In a Prometheus sample, the value is kept and the name is an identifier."""
        if metric := _METRIC.fullmatch(line):
            name, labels, value = metric[1], metric[2], metric[3]
            return self.name(name) + _JSON_TOKEN.sub(self._redact_json_token, labels) + value
        return self._redact_value(line)

    def _redact_value(self, text: str) -> str:
        """Redact a value in a node's response, without damaging numbers and hashes.

        A number is never masked. A hash may contain a short secret by chance, so only long matches are masked
        in it. In any other text, all matches are masked.
        """
        if _NUMBER.fullmatch(text):
            return text
        is_hash = len(text) >= 2 * UNAMBIGUOUS and text.isalnum()
        return self.name(text) if is_hash else self.text(text)

    def _spans(self, text: str) -> list[Span]:
        """Return the merged ranges of ``text`` that hold secrets, either literally or escaped."""
        if not self._whole:
            return []
        spans = list(self._matches(text))
        plain, offsets = decoded(text)
        if plain != text:
            spans += [(offsets[start], offsets[end]) for start, end in self._matches(plain)]
        return _merged(_whole_escapes(text, *span) for span in spans)

    def _matches(self, text: str) -> Iterator[Span]:
        """Yield the (start, end) of each place where ``text`` literally contains a secret or a part of one.

        A long secret is found by its fragments, which are any ``FRAGMENT`` consecutive characters of it.
        Testing every offset of the text would be slow. So only every ``_STRIDE``-th offset is tested, for an
        anchor: a substring of a secret that is short enough for every fragment to cover one at such an
        offset. Fragments are then looked for only next to those anchors.
        """
        anchors = self._anchors
        anchor_hits = [i for i in range(0, len(text), _STRIDE) if text[i : i + _ANCHOR] in anchors]
        # A fragment starts less than one stride before its anchor.
        fragments: list[Span] = []
        for hit in anchor_hits:
            for i in range(max(0, hit - _STRIDE + 1), hit + 1):
                if text[i : i + FRAGMENT] in self._fragments:
                    fragments.append((i, i + FRAGMENT))
        for start, end in _merged(fragments):
            # A whole secret always matches, but a fragment not if it is an ordinary word or number.
            if text[start:end] in self._whole or not _is_ordinary(text[start:end]):
                yield start, end
        # Secrets that are shorter than a fragment are searched for one by one.
        for form, only_as_word in self._short.items():
            start = text.find(form)
            while start >= 0:
                end = start + len(form)
                is_inside_word = text[start - 1 : start].isalnum() or text[end : end + 1].isalnum()
                if not (only_as_word and is_inside_word):
                    yield start, end
                start = text.find(form, start + 1)


def _is_ordinary(fragment: str) -> bool:
    """Return whether a part of a secret is so common that it should not be masked on its own.

    One case is a single repeated character, such as padding. The other is one short word or number. For
    example, the password ``validator-pass-7`` must not cause every ``validator`` in a log to be masked.
    """
    if len(set(fragment)) == 1:
        return True
    return len(fragment) < FRAGMENT + _STRIDE and bool(_ORDINARY.fullmatch(fragment))


def _whole_escapes(text: str, start: int, end: int) -> Span:
    """Adjust a span so that it splits no backslash escape: JSON must stay JSON."""
    if _is_escaped(text, start):  # include the backslash that escapes the first character
        start -= 1
    # Leave out trailing backslashes, which may escape the character after the span.
    while end > start + 1 and text[end - 1] == "\\":
        end -= 1
    return start, end


def _is_escaped(text: str, index: int) -> bool:
    """Return whether an odd number of backslashes precedes the character at ``index``."""
    first = index
    while first and text[first - 1] == "\\":
        first -= 1
    return (index - first) % 2 == 1


def _merged(spans: Iterable[Span]) -> list[Span]:
    """Sort spans, and join those that overlap or touch."""
    merged: list[Span] = []
    for start, end in sorted(spans):
        if merged and start <= merged[-1][1]:
            previous_start, previous_end = merged[-1]
            merged[-1] = previous_start, max(end, previous_end)
        else:
            merged.append((start, end))
    return merged


def _masked(text: str, spans: Iterable[Span]) -> str:
    """Replace each of the sorted spans with ``MASK``. A span may extend beyond the text."""
    parts, consumed = [], 0
    for start, end in spans:
        if start < len(text):
            parts += [text[consumed:start], MASK]
            consumed = end
    return "".join(parts) + text[consumed:]


def _secret_strings(secrets: Any) -> Iterator[str]:
    """Yield the scalars in nested mappings and lists as text, except None and booleans."""
    if isinstance(secrets, Mapping):
        secrets = list(secrets.values())
    if isinstance(secrets, list | tuple):
        for value in secrets:
            yield from _secret_strings(value)
    elif secrets is not None and not isinstance(secrets, bool):
        yield str(secrets).strip()
