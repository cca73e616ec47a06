"""Finding the few lines of a large text that contain one of several words."""

from __future__ import annotations

import ctypes
import re
from collections.abc import Iterable, Iterator

_FOLD = bytes.maketrans(b"123456789\0ABCDEFGHIJKLMNOPQRSTUVWXYZ", b"000000000 abcdefghijklmnopqrstuvwxyz")
# The C library's search uses vector instructions, and is many times as fast as ``bytes.find``.
_strstr = ctypes.PyDLL(None).strstr
_strstr.argtypes, _strstr.restype = (ctypes.c_char_p, ctypes.c_char_p), ctypes.c_void_p


def contains(text: bytes, word: bytes) -> bool:
    """Return ``word in text``, faster."""
    return word in text if b"\0" in text else _strstr(text, word) is not None


def fold(text: bytes) -> bytes:
    """Return a text of the same length in lower case, with 0 for each digit, and without NUL."""
    return text.translate(_FOLD)


class Word:
    """A text to find in folded text. From its first parenthesis on, it is a regular expression."""

    def __init__(self, source: str) -> None:
        literal, parenthesis, rest = source.encode().partition(b"(")
        self.literal = fold(literal)
        self.regex = re.compile(re.escape(self.literal) + parenthesis + rest)


class Words:
    """Several words, each as for ``Word``."""

    def __init__(self, sources: Iterable[str]) -> None:
        self._words = list(map(Word, set(sources)))

    def lines(self, text: bytes) -> list[bytes]:
        """Return the lines that contain any of the words, in their order."""
        ends = dict(self._line_spans(text))
        return [text[start : ends[start]] for start in sorted(ends)]

    def _line_spans(self, text: bytes) -> Iterator[tuple[int, int]]:
        folded = fold(text)
        for word in self._words:
            end = 0 if _strstr(folded, word.literal) else len(text)
            while end < len(text) and (found := word.regex.search(folded, end)):
                end = text.find(b"\n", found.start())
                end = len(text) if end < 0 else end
                yield text.rfind(b"\n", 0, found.start()) + 1, end
