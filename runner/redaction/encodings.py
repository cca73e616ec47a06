"""The encodings in which a secret can return: escapes are decoded, base64 and hex are precomputed."""

from __future__ import annotations

import html
import re
from base64 import b64encode
from collections.abc import Iterator, Sequence

_ESCAPE = re.compile(
    r"(?P<percent>(?:%(?:25)*[0-9a-fA-F]{2}))"
    r"|\\++(?:u(?P<high>[dD][89abAB][0-9a-fA-F]{2})\\++u(?P<low>[dD][c-fC-F][0-9a-fA-F]{2})"
    r"|u(?P<unit>[0-9a-fA-F]{4})|x(?P<byte>[0-9a-fA-F]{2})|(?P<space>[nrtvf])|(?P<quoted>[\"'/]))?"
    r"|(?P<entity>&(?:#[0-9]{1,7}|#[xX][0-9a-fA-F]{1,6}|amp|lt|gt|quot|apos);)"
    r"|(?P<wide>[^\x00-\x7f])|(?P<blank>[\s+]{2,}|[^\S ]|\+)"
)
_HEX_KEY = re.compile(r"(?:0x)?((?:[0-9a-fA-F]{2}){16,})")


def decoded(text: str) -> tuple[str, Sequence[int]]:
    """Undo JSON, Python, URL and HTML escapes, however deeply each is nested.

    The result is a canonical form with one character per UTF-8 byte, no backslashes, and one space for each
    run of white space or ``+``. Also returns the offset in ``text`` of each character, and of the end.
    """
    parts: list[str] = []
    offsets: list[int] = []
    consumed = 0
    for match in _ESCAPE.finditer(text):
        start = match.start()
        if start > consumed:
            parts.append(text[consumed:start])
            offsets += range(consumed, start)
        value, consumed = _decode_escape(match), match.end()
        # Skip escapes that decode to nothing, and a space that follows another.
        if value and not (value == " " and parts and parts[-1].endswith(" ")):
            parts.append(value)
            offsets += [start] * len(value)
    if not consumed:
        return text, range(len(text) + 1)
    offsets += range(consumed, len(text) + 1)
    return "".join(parts) + text[consumed:], offsets


def _decode_escape(match: re.Match[str]) -> str:
    """Return the canonical text for one match of ``_ESCAPE``; lone backslashes give an empty string."""
    kind = match.lastgroup  # the name of the regular expression's group that matched
    if kind is None:
        return ""
    if kind in ("space", "blank"):  # an escape such as ``\n``, or literal white space or ``+``
        return " "
    # ``%41`` or ``\x41``: the last two characters are the byte in hex.
    if kind in ("percent", "byte"):
        data = bytes.fromhex(match[0][-2:])
    # A UTF-16 surrogate pair: two Unicode escapes that form one character.
    elif kind == "low":
        data = bytes.fromhex(match["high"] + match["low"]).decode("utf-16-be").encode()
    # ``\u0041`` (a UTF-16 code unit), or else an HTML entity or a literal character.
    else:
        character = chr(int(match[kind], 16)) if kind == "unit" else html.unescape(match[kind])
        data = character.encode(errors="surrogatepass")
    if data.isspace() or data == b"+":  # a URL may encode a space as ``+``
        return " "
    # The canonical form has one character per byte, as Latin-1 does, and no backslashes.
    return data.decode("latin-1").replace("\\", "")


def binary_forms(secret: str) -> Iterator[str]:
    """Yield ``secret`` in hex and base64, for each alignment it can have in a longer encoded text."""
    yield from _encoded(secret.encode(errors="surrogatepass"))
    if key := _HEX_KEY.fullmatch(secret):  # a node prints the key's bytes in its own way
        yield from _encoded(bytes.fromhex(key[1]))


def _encoded(data: bytes) -> Iterator[str]:
    yield data.hex()
    yield data.hex().upper()
    for shift in range(3):
        for alphabet in (b"+/", b"-_"):
            text = b64encode(bytes(shift) + data, alphabet).decode()
            # A base64 digit holds 6 bits. Digits at either end may also depend on the neighbouring bytes, so
            # round the secret's first bit up, and its last bit down, to whole digits.
            first_bit, end_bit = 8 * shift, 8 * (shift + len(data))
            first = (first_bit + 5) // 6
            last = end_bit // 6
            yield text[first:last]
            yield text[first:]  # if the secret ends the encoded text
