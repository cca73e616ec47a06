"""Signs EVM transactions for ``faults.agent.workload.evm``. Needs the extra ``evm``.

Agents have only the standard library, so they run this file's text as a program of its own. It reads ``ID
JSON`` and writes ``ID found HEX``. The JSON is an account's name, for its address; a ``creator`` and
``nonce``, for a contract's address; or a transaction to sign.
The name "" stands for the key in ``EVM_KEY``, from which the keys of all other names are derived.
"""

from __future__ import annotations

import json
import os
import sys
from functools import cache
from typing import Any

try:
    import rlp
    from btclib_secp256k1 import keys, recovery
    from eth_hash.auto import keccak
except ImportError as error:
    sys.exit(f"{sys.executable} lacks '{error.name}': install seatrial[evm] on the node's host")


@cache
def _key(name: str) -> bytes:
    secret = bytes.fromhex(os.environ["EVM_KEY"][-64:])
    return keccak(secret + name.encode()) if name else secret


@cache
def _address(name: str | None) -> bytes:
    if name is None or name.startswith("0x"):
        return bytes.fromhex((name or "")[2:])
    return keccak(keys.pubkey_from_prvkey(_key(name), compressed=False)[1:])[12:]


def _signed(name: str, prefix: bytes, fields: list[Any]) -> list[Any]:
    signature, v = recovery.sign(
        keccak(prefix + rlp.encode(fields)), _key(name), verify=False
    )  # nodes verify
    return [*fields, v, int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big")]


def respond(request: Any) -> bytes:
    """Return an address, or a signed transaction. Its default ``type`` is 2 with a ``tip``, or else 0."""
    if isinstance(request, str):
        return _address(request)
    if "creator" in request:
        return keccak(rlp.encode([_address(request["creator"]), request["nonce"]]))[12:]
    sender, chain, nonce, price, tip = (request[key] for key in ("from", "chain", "nonce", "price", "tip"))
    data = bytes.fromhex(request["input"][2:]) if "input" in request else request["data"].encode()
    to, kind = _address(request["to"]), request.get("type") or (0 if tip is None else 2)
    call = [request["gas"], to, request["value"], data]
    if not kind:
        v, r, s = _signed(sender, b"", [nonce, price, *call, chain, 0, 0])[-3:]
        return bytes(rlp.encode([nonce, price, *call, v + 35 + 2 * chain, r, s]))
    slots = [slot.to_bytes(32, "big") for slot in request.get("slots", ())]
    fields = [chain, nonce, *([price] if kind == 1 else [tip, price]), *call, [[to, slots]] if slots else []]
    if "blob_hash" in request:
        fields += [price, [bytes.fromhex(request["blob_hash"])]]
    if "delegate" in request:
        fields.append([_signed(request["to"], b"\5", [chain, _address(request["delegate"]), 0])])
    payload = _signed(sender, bytes([kind]), fields)
    if "blob_hash" in request:  # the commitment and proofs of a blob of zeros are the point at infinity
        blobs, points = [bytes(2**17)], [b"\xc0" + bytes(47)]
        sidecar = [1, blobs, points, points * 128] if request.get("cell_proofs") else [blobs, points, points]
        payload = [payload, *sidecar]
    return bytes([kind]) + bytes(rlp.encode(payload))


if __name__ == "__main__":
    for line in sys.stdin:
        request_id, _, text = line.partition(" ")
        print(request_id, "found", "0x" + respond(json.loads(text)).hex(), flush=True)
