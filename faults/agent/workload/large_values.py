"""The values of writes whose size grows with their number. Pure."""

from __future__ import annotations

import random
from string import ascii_lowercase

from faults.agent.workload.request_template import RandomWords

EXPONENTS, CLIENT_EXPONENTS = range(7, 21), range(7, 16)
"""The sizes to send, as powers of two. A command or a program gets only the second range."""
MAX_SIZE, MAX_CLIENT_SIZE = 1 << EXPONENTS[-1], 1 << CLIENT_EXPONENTS[-1]
SIZES_PER_ATTEMPT = 32
MAX_RESPONSE_BYTES = 16 * MAX_SIZE
"""A response may repeat a value several times, and in hexadecimal."""
_LETTERS = (ascii_lowercase * 10)[:256].encode()


def size_of(number: int) -> int:
    """Return the bytes in the value of a write. A retry has a number of its own, with the same size."""
    return min(MAX_SIZE, 1 << number % SIZES_PER_ATTEMPT)


class LargeValues(RandomWords):
    """Lengthens each write's word, or its key if ``grows`` is ``key``, with random letters."""

    are_large = True

    def __init__(self, seed: int, grows: str) -> None:
        super().__init__(seed)
        self._grows = grows
        self._letters = random.Random(seed).randbytes(MAX_SIZE).translate(_LETTERS)

    def of(self, stream: int, number: int) -> bytes:
        """Return the value of ``$word``."""
        word = super().of(stream, number)
        return word if self._grows == "key" else self._padded(word, number)

    def key(self, text: bytes, number: int) -> bytes:
        """Return the value of ``$key``."""
        return self._padded(text, number) if self._grows == "key" else text

    def _padded(self, text: bytes, number: int) -> bytes:
        return text + self._letters[len(text) : size_of(number)]


def words_of(seed: int, grows: object) -> RandomWords:
    """Return the words of a request whose field ``grows`` is ``word``, ``key`` or absent."""
    return LargeValues(seed, str(grows)) if grows else RandomWords(seed)
