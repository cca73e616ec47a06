"""The peer wire protocol: length-prefixed JSON, validated field by field on receipt.

One frame holds all messages that a node has for one peer in one tick.
"""

from __future__ import annotations

import hashlib
import json
import math
import re
import struct
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple

MAX_FRAME = 256 * 1024
MAX_ITEMS = 512
MAX_TRANSACTIONS = 500
"""Maximum transactions per block, and per frame in addition to those in its blocks."""
MAX_BLOCKS_BYTES = 64 * 1024
BATCH = 200
_LENGTH = struct.Struct(">I")
_MAX_INT = 1 << 53
_TRANSACTION = re.compile(r"[ !#-\[\]-~]{1,128}")


class Malformed(ValueError):
    """The received data is not a valid protocol message."""


@dataclass(frozen=True)
class Block:
    """A block. Its hash commits to all ancestors; ``proposer`` is an index into ``Config.names``."""

    layer: int
    height: int
    parent: str
    proposer: int
    transactions: tuple[str, ...] = ()

    @cached_property
    def hash(self) -> str:
        """The first 20 hex digits of the SHA-256 of the block's fields."""
        text = f"{self.layer}:{self.height}:{self.parent}:{self.proposer}"
        return hashlib.sha256("\n".join((text, *self.transactions)).encode()).hexdigest()[:20]

    def row(self) -> list[Any]:
        """Serialize the block for wire and disk, omitting an empty transaction list for older nodes."""
        row = [self.layer, self.height, self.parent, self.proposer]
        return [*row, list(self.transactions)] if self.transactions else row


class Ack(NamedTuple):
    """Non-binding acks for block ``target`` in ``layer``.

    ``bits`` is the bitmap of acking nodes, and ``blank`` the subset that has no vote history.
    """

    layer: int
    target: str
    bits: int
    blank: int


class Vote(NamedTuple):
    """Binding votes (a bitmap) for the link from the justified block ``source`` to ``target``."""

    layer: int
    target: str
    source_layer: int
    source: str
    bits: int


@dataclass(frozen=True)
class Hello:
    """The handshake message that both ends send first.

    ``network`` identifies the genesis, ``address`` is the sender's listen address, and ``version`` its
    software version.
    """

    name: str
    network: str
    address: str
    version: str = "v1"


@dataclass
class Frame:
    """All messages for one peer in one tick. Unset fields are omitted on the wire.

    ``want`` requests the receiver's chain from that height, and ``range`` is the response. ``full`` rejects a
    new peer because the peer limit is reached.
    """

    hello: Hello | None = None
    ping: float | None = None
    pong: tuple[float, float] | None = None
    peers: dict[str, str] = field(default_factory=dict)
    blocks: list[Block] = field(default_factory=list)
    acks: list[Ack] = field(default_factory=list)
    votes: list[Vote] = field(default_factory=list)
    head: tuple[int, str] | None = None
    want: int | None = None
    range: list[Block] | None = None
    transactions: list[str] = field(default_factory=list)
    full: bool = False

    def empty(self) -> bool:
        """Return whether there is nothing to send."""
        return not _to_dict(self)


def _to_dict(frame: Frame) -> dict[str, Any]:
    """Convert a frame to its JSON form, omitting unset fields."""
    data: dict[str, Any] = {}
    if frame.hello:
        hello = frame.hello
        data["hello"] = [hello.name, hello.network, hello.address, hello.version]
    if frame.ping is not None:
        data["ping"] = frame.ping
    if frame.pong is not None:
        data["pong"] = frame.pong
    if frame.peers:
        data["peers"] = frame.peers
    if frame.blocks:
        data["blocks"] = [block.row() for block in frame.blocks]
    if frame.acks:
        data["acks"] = [
            [ack_set.layer, ack_set.target, f"{ack_set.bits:x}", f"{ack_set.blank:x}"]
            for ack_set in frame.acks
        ]
    if frame.votes:
        data["votes"] = [
            [vote_set.layer, vote_set.target, vote_set.source_layer, vote_set.source, f"{vote_set.bits:x}"]
            for vote_set in frame.votes
        ]
    if frame.head is not None:
        data["head"] = frame.head
    if frame.want is not None:
        data["want"] = frame.want
    if frame.range is not None:
        data["range"] = [block.row() for block in frame.range]
    if frame.transactions:
        data["transactions"] = frame.transactions
    if frame.full:
        data["full"] = True
    return data


def encode(frame: Frame) -> bytes:
    """Encode a frame with its length prefix."""
    body = json.dumps(_to_dict(frame), separators=(",", ":")).encode()
    return _LENGTH.pack(len(body)) + body


def _int(value: Any) -> int:
    """Validate a received integer: not negative, and below 2**53. Raises ``Malformed``."""
    if type(value) is not int or not 0 <= value < _MAX_INT:
        raise Malformed("not a whole number")
    return value


def _float(value: Any) -> float:
    if type(value) not in (int, float) or not math.isfinite(value) or abs(value) > 1e15:
        raise Malformed("not a number")
    return float(value)


def _text(value: Any) -> str:
    if type(value) is not str or not 0 < len(value) <= 128 or not value.isprintable():
        raise Malformed("not a valid string")
    return value


def _bits(value: Any) -> int:
    """Parse a received bitmap of up to 1024 hex digits. Raises ``Malformed`` or ValueError."""
    if type(value) is not str or not 0 < len(value) <= 1024 or not value.isalnum():
        raise Malformed("not a bitmap")
    return int(value, 16)


def _list(value: Any, width: int | None = None) -> list[Any]:
    """Validate a received list, which must have exactly ``width`` items if given. Raises ``Malformed``."""
    if type(value) is not list or len(value) > MAX_ITEMS or (width is not None and len(value) != width):
        raise Malformed("not a list of the right length")
    return value


def read_transaction(value: Any) -> str:
    """Validate a transaction: 1 to 128 printable ASCII characters, no double quote or backslash."""
    if type(value) is not str or not _TRANSACTION.fullmatch(value):
        raise Malformed("not a transaction")
    return value


def read_block(row: Any) -> Block:
    """Parse ``[layer, height, parent, proposer]``, optionally followed by a transaction list."""
    layer, height, parent, proposer, *optional = _list(row)
    if len(optional) > 1:
        raise Malformed("not a block")
    transactions = (
        tuple(read_transaction(transaction) for transaction in _list(optional[0])) if optional else ()
    )
    return Block(_int(layer), _int(height), _text(parent), _int(proposer), transactions)


def portion(blocks: list[Block]) -> list[Block]:
    """Return the longest prefix of ``blocks`` that fits in a frame, but at least one block."""
    bytes_left = MAX_BLOCKS_BYTES
    for position, block in enumerate(blocks):
        # Estimate the JSON size: 64 bytes of header, and quotes and a comma per transaction.
        bytes_left -= 64 + sum(len(key) + 3 for key in block.transactions)
        if bytes_left < 0:
            return blocks[: max(1, position)]
    return blocks


def ack(row: Any) -> Ack:
    """Parse an ack set from ``[layer, target, bits, blank]``."""
    layer, target, bits, blank = _list(row, 4)
    return Ack(_int(layer), _text(target), _bits(bits), _bits(blank))


def vote(row: Any) -> Vote:
    """Parse a vote set from ``[layer, target, source layer, source, bits]``."""
    layer, target, source_layer, source, bits = _list(row, 5)
    return Vote(_int(layer), _text(target), _int(source_layer), _text(source), _bits(bits))


def _from_dict(fields: dict[str, Any]) -> Frame:
    """Build a frame from its JSON form, validating every field. Raises ``Malformed`` or ValueError."""
    frame = Frame()
    if "hello" in fields:
        frame.hello = Hello(*(_text(part) for part in _list(fields["hello"], 4)))
    if "ping" in fields:
        frame.ping = _float(fields["ping"])
    if "pong" in fields:
        echo, wall = _list(fields["pong"], 2)
        frame.pong = (_float(echo), _float(wall))
    if "peers" in fields:
        peers = fields["peers"]
        if type(peers) is not dict or len(peers) > 4096:
            raise Malformed("not a list of peers")
        frame.peers = {_text(name): _text(address) for name, address in peers.items()}
    frame.blocks = [read_block(row) for row in _list(fields.get("blocks", []))]
    frame.acks = [ack(row) for row in _list(fields.get("acks", []))]
    frame.votes = [vote(row) for row in _list(fields.get("votes", []))]
    if "head" in fields:
        height, block_hash = _list(fields["head"], 2)
        frame.head = (_int(height), _text(block_hash))
    if "want" in fields:
        frame.want = _int(fields["want"])
    if "range" in fields:
        frame.range = [read_block(row) for row in _list(fields["range"])]
    frame.transactions = [
        read_transaction(transaction) for transaction in _list(fields.get("transactions", []))
    ]
    frame.full = fields.get("full") is True
    return frame


def decode(body: bytes) -> Frame:
    """Decode a frame body, without its length prefix. Raises ``Malformed``."""
    try:
        fields = json.loads(body)
    except (ValueError, RecursionError):
        raise Malformed("not JSON") from None
    if type(fields) is not dict:
        raise Malformed("not a mapping")
    try:
        return _from_dict(fields)
    except Malformed:
        raise
    except ValueError as error:
        raise Malformed(str(error)) from None


class Splitter:
    """An incremental decoder that splits a byte stream into frames.

    ``feed`` raises ``Malformed`` for a length above ``MAX_FRAME`` or an invalid body.
    """

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[Frame]:
        """Buffer ``data`` and return the frames that are now complete."""
        buffer = self._buffer
        buffer += data
        frames: list[Frame] = []
        offset = 0
        # Each frame is a 4-byte length, followed by a body of that length.
        while len(buffer) - offset >= _LENGTH.size:
            (length,) = _LENGTH.unpack_from(buffer, offset)
            if length > MAX_FRAME:
                raise Malformed("the frame exceeds the size limit")
            body_start = offset + _LENGTH.size
            body_end = body_start + length
            if len(buffer) < body_end:
                break
            frames.append(decode(bytes(buffer[body_start:body_end])))
            offset = body_end
        del buffer[:offset]
        return frames
