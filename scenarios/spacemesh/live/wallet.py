"""Spacemesh's single-signature wallets, with keys that anyone can derive. Use them only on a test network.

Usage: wallet.py NODE. Print the wallets of this node's client, as JSON members for genesis.accounts.
"""

import hashlib
import struct
import subprocess
import sys
from functools import cached_property
from tempfile import NamedTemporaryFile

WALLETS_PER_NODE, FUNDS, GAS_PRICE = 100, 10**14, 1
VERSION, SPAWN, SPEND = 0, 0, 16
TEMPLATE = (1).to_bytes(24, "big")
ADDRESS_PREFIX = "stest"
ED25519_DER_HEADER = bytes.fromhex("302e020100300506032b657004220420")

BECH32_DIGITS = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
BECH32_GENERATOR = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)
BLAKE3_IV = (0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A, 0x510E527F, 0x9B05688C, 0x1F83D9AB, 0x5BE0CD19)
BLAKE3_PERMUTATION = (2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8)
BLAKE3_ONLY_BLOCK = 0b1011


def blake3(block: bytes) -> bytes:
    """Hash at most 64 bytes. Neither hashlib nor OpenSSL has BLAKE3."""
    words = struct.unpack("<16I", block.ljust(64, b"\0"))
    state = [*BLAKE3_IV, *BLAKE3_IV[:4], 0, 0, len(block), BLAKE3_ONLY_BLOCK]
    for _ in range(7):
        for lane in range(8):  # four columns, then four diagonals
            a, b, c, d = (4 * row + (lane + row * (lane // 4)) % 4 for row in range(4))
            x, y = words[2 * lane : 2 * lane + 2]
            steps = (a, b, x, d, 16), (c, d, 0, b, 12), (a, b, y, d, 8), (c, d, 0, b, 7)
            for total, addend, word, rotated, bits in steps:
                state[total] = (state[total] + state[addend] + word) % 2**32
                mixed = state[rotated] ^ state[total]
                state[rotated] = (mixed >> bits | mixed << 32 - bits) % 2**32
        words = tuple(words[index] for index in BLAKE3_PERMUTATION)
    return struct.pack("<8I", *(state[index] ^ state[index + 8] for index in range(8)))


def bech32(address: bytes) -> str:
    """Encode a 24-byte address as the API expects it (BIP 173)."""
    padded, prefix = int.from_bytes(address, "big") << 3, ADDRESS_PREFIX.encode()
    digits, checksum = [padded >> shift & 31 for shift in range(190, -1, -5)], 1
    for digit in (*(byte >> 5 for byte in prefix), 0, *(byte & 31 for byte in prefix), *digits, *bytes(6)):
        overflow, checksum = divmod(checksum << 5 | digit, 2**30)
        for bit, term in enumerate(BECH32_GENERATOR):
            checksum ^= term * (overflow >> bit & 1)
    digits += [(checksum ^ 1) >> shift & 31 for shift in range(25, -1, -5)]
    return ADDRESS_PREFIX + "1" + "".join(BECH32_DIGITS[digit] for digit in digits)


def compact(number: int) -> bytes:
    """Encode a number below 2**30 as a SCALE compact integer."""
    mode = (number >= 2**6) + (number >= 2**14)
    return (number << 2 | mode).to_bytes(2**mode, "little")


def address_of(data: bytes) -> bytes:
    """Derive an address from at most 64 bytes."""
    return bytes(4) + blake3(data)[12:]


class Wallet:
    """An Ed25519 key, and the transactions of its account."""

    def __init__(self, name: str) -> None:
        self._private_key = ED25519_DER_HEADER + hashlib.sha256(name.encode()).digest()

    @cached_property
    def _public_key(self) -> bytes:
        derive = ["openssl", "pkey", "-inform", "DER", "-pubout", "-outform", "DER"]
        return subprocess.check_output(derive, input=self._private_key)[-32:]

    @cached_property
    def address(self) -> bytes:
        """The account that the key controls."""
        return address_of(TEMPLATE + self._public_key)

    def spawn(self, genesis_id: bytes) -> bytes:
        """Sign the transaction that publishes the key. The account can spend only after it is applied."""
        return self._sign(genesis_id, SPAWN, TEMPLATE + compact(0) + compact(GAS_PRICE) + self._public_key)

    def spend(self, genesis_id: bytes, nonce: int, recipient: bytes, amount: int) -> bytes:
        """Sign a payment."""
        return self._sign(
            genesis_id, SPEND, compact(nonce) + compact(GAS_PRICE) + recipient + compact(amount)
        )

    def _sign(self, genesis_id: bytes, method: int, arguments: bytes) -> bytes:
        body = compact(VERSION) + self.address + compact(method) + arguments
        with NamedTemporaryFile(buffering=0) as key, NamedTemporaryFile(buffering=0) as message:
            key.write(self._private_key)
            message.write(genesis_id + body)
            sign = ["openssl", "pkeyutl", "-sign", "-rawin", "-keyform", "DER", "-inkey", key.name]
            return body + subprocess.check_output([*sign, "-in", message.name])


def wallets_of(node: str) -> list[Wallet]:
    """Return the wallets that only this node's client uses."""
    return [Wallet(f"{node}/{index}") for index in range(WALLETS_PER_NODE)]


if __name__ == "__main__":
    sys.stdout.write(", ".join(f'"{bech32(one.address)}": {FUNDS}' for one in wallets_of(sys.argv[1])))
