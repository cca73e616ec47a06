"""The part of HTTP/2 header compression (RFC 7541) that a gRPC client needs. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator

from faults.agent.queries.http_parser import MalformedResponse

Header = tuple[str, str]

_STATIC_ENTRIES = 61
_STATUSES = dict(enumerate(("200", "204", "206", "304", "400", "404", "500"), 8))
"""The static entries of ``:status``. No other static entry matters to a gRPC client."""
_DYNAMIC_ENTRIES = 4096 // 32
"""The most entries that fit the default table. Indexes count from the newest, so sizes need no tracking."""
_SYMBOLS_BY_BITS = {
    5: "012aceiost",
    6: " %-./3456789=A_bdfghlmnpru",
    7: ":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz",
    8: "&*,;XZ",
    10: '!"()?',
    11: "'+|",
    12: "#>",
    13: "\0$@[]~",
    14: "^}",
    15: "<`{",
    19: "\\",
}
"""The canonical Huffman code as far as it covers printable ASCII, the alphabet of gRPC's headers."""


def _huffman_codes() -> Iterator[tuple[int, str]]:
    """Yield each symbol's code, with a leading 1 bit that marks its length."""
    # The code is canonical: codes of one length are consecutive, and each longer length appends a 0 bit.
    code = 0
    for bits in range(1, max(_SYMBOLS_BY_BITS) + 1):
        code <<= 1
        for symbol in _SYMBOLS_BY_BITS.get(bits, ""):
            yield 1 << bits | code, symbol
            code += 1


_HUFFMAN = dict(_huffman_codes())


def _decode_huffman(data: bytes) -> str:
    """Decode a string up to its first character that is not printable ASCII."""
    text, code = [], 1  # the leading 1 bit marks the code's length
    for byte in data:
        for shift in range(7, -1, -1):
            code = (code << 1) | ((byte >> shift) & 1)
            if code in _HUFFMAN:
                text.append(_HUFFMAN[code])
                code = 1
        if code >> 20:  # longer than any code in the table
            break
    return "".join(text)


def encode(headers: Iterable[Header]) -> bytes:
    """Encode headers as literals, which leave the server's table unchanged."""
    # A zero byte introduces a literal name and value that are not indexed.
    return b"".join(b"\0" + _encode_string(name) + _encode_string(value) for name, value in headers)


def _encode_string(text: str) -> bytes:
    """Encode a string without Huffman coding, after its length as an integer with a 7-bit prefix."""
    # From 127 on, the remainder follows in groups of 7 bits. A set top bit means that another group follows.
    data = text.encode()
    length_bytes = [min(len(data), 127)]
    remainder = len(data) - 127
    while remainder >= 128:
        length_bytes.append(remainder & 127 | 128)
        remainder >>= 7
    if remainder >= 0:
        length_bytes.append(remainder)
    return bytes(length_bytes) + data


class HeaderDecoder:
    """Decodes the header blocks of one connection, which must all be passed in order."""

    def __init__(self) -> None:
        self._table: deque[Header] = deque(maxlen=_DYNAMIC_ENTRIES)

    def decode(self, block: bytes) -> dict[str, str]:
        """Return the headers of a block. Raises MalformedResponse.

        The leading bits of each field's first byte give its type (RFC 7541, section 6), and the remaining
        bits begin an integer. ``1`` is a reference to a table entry, and ``001`` a new table size. All others
        are literal headers, of which those with ``01`` are added to the table.
        """
        data, headers = iter(block), []
        try:
            for first_byte in data:
                if first_byte & 0b1000_0000:  # the name and value are in the table
                    headers.append(self._table_entry(_decode_integer(first_byte, 0b0111_1111, data)))
                elif first_byte & 0b1110_0000 == 0b0010_0000:  # a new table size, which is ignored
                    _decode_integer(first_byte, 0b0001_1111, data)
                else:  # a literal value, and a name that is literal if its index is 0
                    adds_to_table = first_byte & 0b0100_0000
                    index = _decode_integer(first_byte, 0b0011_1111 if adds_to_table else 0b0000_1111, data)
                    if index:
                        name, _ = self._table_entry(index)
                    else:
                        name = _decode_string(data)
                    headers.append((name, _decode_string(data)))
                    if adds_to_table:
                        self._table.appendleft(headers[-1])
        except (StopIteration, IndexError):
            raise MalformedResponse("its HTTP/2 headers are malformed") from None
        return dict(headers)

    def _table_entry(self, index: int) -> Header:
        """Return the header at an index of the static or dynamic table; empty for irrelevant static ones."""
        if index > _STATIC_ENTRIES:
            return self._table[index - _STATIC_ENTRIES - 1]
        return (":status", _STATUSES[index]) if index in _STATUSES else ("", "")


def _decode_integer(first_byte: int, mask: int, data: Iterator[int]) -> int:
    """Decode an integer that starts in the ``mask`` bits of a byte and may continue, 7 bits per byte."""
    value = first_byte & mask
    if value < mask:
        return value
    for shift in range(0, 28, 7):
        byte = next(data)
        value += (byte & 127) << shift
        if byte < 128:
            return value
    raise IndexError  # the integer is too long; the caller reports malformed headers


def _decode_string(data: Iterator[int]) -> str:
    """Decode a length-prefixed string, which is Huffman-coded if its first bit is set."""
    first_byte = next(data)
    text = bytes([next(data) for _ in range(_decode_integer(first_byte, 0x7F, data))])
    return _decode_huffman(text) if first_byte & 0x80 else text.decode("latin-1")
