"""An EVM chain with geth's rules for its transaction pool. Run as a program, it is one node on port 8545.

Usage: evm_chain.py FUNDED_ADDRESS. That node serves only the path /rpc, makes blocks only for transactions,
and keeps nothing across a restart.
"""

from __future__ import annotations

import json
import sys
import threading
import time
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

GAS = 21_400


class Transaction(NamedTuple):
    sender: str
    nonce: int
    price: int
    to: str
    value: int
    data: str
    gas: int = GAS
    tip: int | None = None


class Chain:
    """``decode`` converts the parameter of ``eth_sendRawTransaction``. It has no receipts."""

    def __init__(self, funded, decode, *, london=True):
        self.funded, self.decode, self.london = funded, decode, london
        self.price, self.min_price, self.slots = 1000, 0, 10**6
        self.gas = self.funding_gas = GAS
        self.blocks: list[list[Transaction]] = [[]]
        self.pool: dict[tuple[str, int], Transaction] = {}
        self.received: list[Transaction] = []

    @property
    def keys(self):
        return [tx.data for block in self.blocks for tx in block if tx.data]

    def state(self, height=None):
        nonces, balances = Counter(), Counter({self.funded: 10**24})
        for block in self.blocks[: None if height is None else height + 1]:
            for tx in block:
                nonces[tx.sender] += 1
                balances[tx.sender] -= tx.value + GAS * tx.price
                balances[tx.to] += tx.value if tx.gas >= self.funding_gas else 0
        return nonces, balances

    def seal(self):
        """Make a block if a transaction can be executed."""
        (nonces, balances), block = self.state(), []
        for (sender, nonce), tx in sorted(self.pool.items()):
            paid = tx.price if tx.tip is None else min(tx.price, self.price + tx.tip)
            if (
                nonce == nonces[sender]
                and paid >= max(self.price, self.min_price)
                and balances[sender] > tx.value
            ):
                nonces[sender] += 1
                block.append(self.pool.pop((sender, nonce)))
        self.blocks += [block] if block else []

    def respond(self, call):
        try:
            return {"result": getattr(self, call["method"])(*call["params"])}
        except (AttributeError, ValueError) as error:
            return {"error": {"code": -32000, "message": str(error)}}

    def eth_chainId(self):
        return "0x539"

    def eth_gasPrice(self):
        return hex(max(self.price, self.min_price))

    def eth_estimateGas(self, call):
        return hex(self.funding_gas if "value" in call else self.gas)

    def eth_blockNumber(self):
        return hex(len(self.blocks) - 1)

    def eth_getBlockByNumber(self, tag, _full):
        height = len(self.blocks) - 1 if tag == "latest" else int(tag, 16)
        if height >= len(self.blocks):
            return None
        transactions = [{"input": "0x" + tx.data.encode().hex()} for tx in self.blocks[height]]
        fee = {"baseFeePerGas": hex(self.price)} if self.london else {}
        return {"number": hex(height), "transactions": transactions, **fee}

    def eth_getBalance(self, address, _tag):
        return hex(self.state()[1][address])

    def eth_getTransactionCount(self, address, tag):
        count = self.state(int(tag, 16) if tag.startswith("0x") else None)[0][address]
        while tag == "pending" and (address, count) in self.pool:
            count += 1
        return hex(count)

    def eth_sendRawTransaction(self, raw):
        tx = self.decode(raw)
        self.received.append(tx)
        nonces, balances = self.state()
        if tx.nonce < nonces[tx.sender]:
            raise ValueError("nonce too low")
        if balances[tx.sender] < tx.value + GAS * tx.price:
            raise ValueError("insufficient funds for gas * price + value")
        if (old := self.pool.get(tx[:2])) and tx.price < 1.1 * old.price:
            raise ValueError("already known" if old == tx else "replacement transaction underpriced")
        if tx.gas < self.gas:
            raise ValueError("intrinsic gas too low")
        if tx.nonce >= nonces[tx.sender] + self.slots:
            raise ValueError("txpool is full")
        self.pool[tx[:2]] = tx
        return "0x" + "ab" * 32


def decode_dynamic_fee(raw):
    import rlp
    from eth_keys.datatypes import Signature

    *fields, v, r, s = rlp.decode(bytes.fromhex(raw[4:]))
    signature = Signature(vrs=[int.from_bytes(part) for part in (v, r, s)])
    sender = signature.recover_public_key_from_msg(b"\2" + rlp.encode(fields)).to_address()
    nonce, price, value = (int.from_bytes(fields[index]) for index in (1, 3, 6))
    return Transaction(sender, nonce, price, "0x" + fields[5].hex(), value, fields[7].decode())


def main(funded):
    chain, lock = Chain(funded, decode_dynamic_fee), threading.Lock()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            call = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            with lock:
                body = json.dumps(chain.respond(call)).encode()
            self.send_response(200 if self.path == "/rpc" else 404)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", 8545), Handler).serve_forever).start()
    while True:
        time.sleep(0.3)
        with lock:
            chain.seal()


if __name__ == "__main__":
    main(sys.argv[1])
