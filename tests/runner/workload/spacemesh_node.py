"""A model of go-spacemesh's accounts and mempool behind the real client's ``Gateway``."""

import base64
import io
import json
from collections import Counter
from urllib.error import HTTPError

from bech32 import bech32_decode, convertbits

from runner.workload.spacemesh.funding import GENESIS_FUNDS, TREASURY
from runner.workload.spacemesh.gateway import Gateway


def _compact(data):
    mode = data.read(1)[0]
    if mode & 3 == 3:
        return int.from_bytes(data.read(4 + (mode >> 2)), "little")
    return int.from_bytes(bytes([mode]) + data.read(2 ** (mode & 3) - 1), "little") >> 2


def decode(transaction):
    """Return the sender, nonce, recipient and amount. A spawn has the nonce 0."""
    sender, data = transaction[1:25], io.BytesIO(transaction[25:])
    if not _compact(data):
        return sender, 0, sender, 0
    nonce, _, recipient, amount = _compact(data), _compact(data), data.read(24), _compact(data)
    return sender, nonce, recipient, amount


def status(code):
    return HTTPError("", code, "", {}, io.BytesIO(b"two\nlines"))


class Node:
    """``failures`` maps the last word of a method to the exception that it raises, or its HTTP status."""

    def __init__(self):
        self.balances, self.nonces = Counter({TREASURY.address: GENESIS_FUNDS}), Counter()
        self.changed, self.layer, self.pool, self.failures = Counter(), 0, [], {}
        self.stranded, self._seen = [], set()
        """``stranded`` transactions count as pending, but are never applied."""
        self.gateway = Gateway("")
        self.gateway._http = self

    def open(self, url, body, timeout):
        method = url.rpartition("/")[2]
        if failure := self.failures.get(method):
            raise status(failure) if isinstance(failure, int) else failure
        return io.StringIO(json.dumps(getattr(self, method)(**json.loads(body))))

    def Info(self):
        return {"genesisId": base64.b64encode(bytes(20)).decode(), "hrp": "stest"}

    def List(self, addresses, limit):
        assert 0 < len(addresses) <= limit <= 100
        accounts, pending = [], {sender: nonce + 1 for sender, nonce, _, _ in self.stranded + self.pool}
        for name in addresses:
            own = bytes(convertbits(bech32_decode(name)[1], 5, 8, False))
            current = {"balance": self.balances[own], "counter": self.nonces[own], "layer": self.changed[own]}
            projected = {"counter": max(pending.get(own, 0), self.nonces[own])}
            accounts += [{"address": name, "current": current, "projected": projected}] * bool(
                self.balances[own]
            )
        return {"accounts": accounts[::-1]}

    def SubmitTransaction(self, transaction):
        sender, nonce, _, amount = decoded = decode(base64.b64decode(transaction))
        is_unspawned = nonce and not self.nonces[sender]
        if (
            (transaction in self._seen and decoded in self.stranded + self.pool)
            or is_unspawned
            or nonce < self.nonces[sender]
            or amount >= self.balances[sender]
        ):
            raise status(400)
        self.pool.append(decoded)
        self._seen.add(transaction)
        return {}

    def apply_layer(self):
        """Apply the mempool, and return the transactions that took effect."""
        self.layer, applied = self.layer + 1, []
        for sender, nonce, recipient, amount in self.pool:
            if nonce >= self.nonces[sender]:
                self.nonces[sender], self.changed[sender] = nonce + 1, self.layer
                self.balances[sender] -= amount
                self.balances[recipient] += amount
                applied.append((sender, nonce, recipient, amount))
        self.pool = []
        return applied
