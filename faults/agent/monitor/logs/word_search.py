"""Finding the few lines of a large text that contain one of several words."""

from __future__ import annotations

import ctypes
from collections.abc import Iterable, Iterator

_FOLD = bytes.maketrans(b"123456789\0ABCDEFGHIJKLMNOPQRSTUVWXYZ", b"000000000 abcdefghijklmnopqrstuvwxyz")
# The C library's search uses vector instructions, and is many times as fast as ``bytes.find``.
_strstr = ctypes.PyDLL(None).strstr
_strstr.argtypes, _strstr.restype = (ctypes.c_void_p, ctypes.c_char_p), ctypes.c_void_p


class Words:
    """Words to search for, ignoring ASCII case and the values of digits."""

    def __init__(self, words: Iterable[str]) -> None:
        self._words = {word.encode().translate(_FOLD) for word in words}

    def offsets(self, text: bytes, *, once_per_line: bool = False) -> Iterator[int]:
        """Yield the offsets of each word in turn."""
        folded = text.translate(_FOLD)  # like all bytes objects, it is followed by a NUL
        address = ctypes.cast(ctypes.c_char_p(folded), ctypes.c_void_p).value or 0
        for word in self._words:
            start = 0
            while start >= 0 and (found := _strstr(address + start, word)):
                yield found - address
                start = text.find(b"\n", found - address + 1) if once_per_line else found - address + 1

    def lines(self, text: bytes) -> list[bytes]:
        """Return the lines that contain any of the words, in their order."""
        starts = {text.rfind(b"\n", 0, offset) + 1 for offset in self.offsets(text, once_per_line=True)}
        ends = ((start, text.find(b"\n", start)) for start in sorted(starts))
        return [text[start:] if end < 0 else text[start:end] for start, end in ends]
