"""Spacemesh's single-signature wallets. Anyone can derive their keys, so they suit only test networks."""

from __future__ import annotations

import hashlib

from bech32 import bech32_encode, convertbits
from blake3 import blake3
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

_VERSION, _SPAWN, _SPEND = 0, 0, 16
_TEMPLATE = (1).to_bytes(24, "big")


def address_of(data: bytes) -> bytes:
    """Derive an address by hashing."""
    return bytes(4) + blake3(data).digest()[12:]


def format_address(prefix: str, address: bytes) -> str:
    """Encode an address as the API and the genesis expect it. Each network has its own ``prefix``."""
    return bech32_encode(prefix, convertbits(address, 8, 5) or [])


def _compact(number: int) -> bytes:
    """Encode a SCALE compact integer."""
    if number >= 2**30:
        size = (number.bit_length() + 7) // 8
        return bytes([(size - 4) << 2 | 3]) + number.to_bytes(size, "little")
    mode = (number >= 2**6) + (number >= 2**14)
    return (number << 2 | mode).to_bytes(1 << mode, "little")


class Wallet:
    """An Ed25519 key that is derived from a name, and the transactions of its account."""

    def __init__(self, name: str) -> None:
        self._key = Ed25519PrivateKey.from_private_bytes(hashlib.sha256(name.encode()).digest())
        self._public_key = self._key.public_key().public_bytes_raw()
        self.address = address_of(_TEMPLATE + self._public_key)

    def spawn(self, genesis_id: bytes, *, gas_price: int = 1) -> bytes:
        """Sign the transaction that publishes the key. The account can spend only after it is applied."""
        arguments = _TEMPLATE + _compact(0) + _compact(gas_price) + self._public_key
        return self._sign(genesis_id, _SPAWN, arguments)

    def spend(
        self, genesis_id: bytes, nonce: int, recipient: bytes, amount: int, *, gas_price: int = 1
    ) -> bytes:
        """Sign a payment of ``amount`` smidge."""
        arguments = _compact(nonce) + _compact(gas_price) + recipient + _compact(amount)
        return self._sign(genesis_id, _SPEND, arguments)

    def _sign(self, genesis_id: bytes, method: int, arguments: bytes) -> bytes:
        body = _compact(_VERSION) + self.address + _compact(method) + arguments
        return body + self._key.sign(genesis_id + body)
