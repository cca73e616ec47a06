"""Signs EVM transactions for ``faults.agent.workload.evm_transport``. Needs the extra ``evm``.

Agents have only the standard library, so they run this file's text as a program of its own. It reads ``ID
JSON`` and writes ``ID found HEX``. The JSON is an account's name, for its address, or a transaction to sign.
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
    from eth_hash.auto import keccak
    from eth_keys.datatypes import PrivateKey
except ImportError as error:
    sys.exit(f"{sys.executable} lacks '{error.name}': install seatrial[evm] on the node's host")


@cache
def _key(name: str) -> PrivateKey:
    secret = bytes.fromhex(os.environ["EVM_KEY"][-64:])
    return PrivateKey(keccak(secret + name.encode()) if name else secret)


def respond(request: Any) -> bytes:
    """Return an address, or a signed transaction: of EIP-1559 if it has a ``tip``, otherwise of EIP-155."""
    if isinstance(request, str):
        return _key(request).public_key.to_canonical_address()
    chain, nonce, price, tip = (request[field] for field in ("chain", "nonce", "price", "tip"))
    call = [request["gas"], respond(request["to"]), request["value"], request["data"].encode()]
    if tip is None:
        kind, fields, suffix, v_offset = b"", [nonce, price, *call], [chain, 0, 0], 35 + 2 * chain
    else:
        kind, fields, suffix, v_offset = b"\2", [chain, nonce, tip, price, *call, []], [], 0
    v, r, s = _key(request["from"]).sign_msg(kind + rlp.encode(fields + suffix)).vrs
    return kind + bytes(rlp.encode([*fields, v + v_offset, r, s]))


if __name__ == "__main__":
    for line in sys.stdin:
        request_id, _, text = line.partition(" ")
        print(request_id, "found", "0x" + respond(json.loads(text)).hex(), flush=True)
