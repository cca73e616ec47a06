"""A workload client that sends signed Spacemesh transactions. Usage: client.py NODE URL.

A transaction has no data field. Each write therefore pays BASE plus its number to an address derived from its
key, whose balance then shows whether the write was applied, how often, and with which value.
"""

import base64
import json
import os
import sys
import time
from contextlib import suppress
from http.client import HTTPException
from threading import Lock, Thread
from typing import Any
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

from wallet import address_of, bech32, wallets_of

BASE = 10**8
TIMEOUT_S, POLL_S = 60.0, 1.0
NODE_ERRORS = (OSError, HTTPException)


class Client:
    """The workload's requests to one node's JSON gateway."""

    def __init__(self, node: str, url: str) -> None:
        self._wallets, self._url, self._http = wallets_of(node), url, build_opener(ProxyHandler({}))
        self._unspawned, self._spawning = list(self._wallets), Lock()

    def send(self, key: str, number: int) -> str:
        """Submit one payment, and acknowledge it once the node has applied it."""
        deadline = time.monotonic() + TIMEOUT_S
        genesis_id = base64.b64decode(self._call("NetworkService/Info")["genesisId"])
        wallet = self._wallets[number % len(self._wallets)]
        nonce = self._account(wallet.address, "current", "counter")
        if nonce == 0:
            self._spawn_wallets(genesis_id)
            return "refused the wallet is not spawned yet"
        # Nonces may have gaps, so a later transaction could overtake the pending one and invalidate it.
        if self._account(wallet.address, "projected", "counter") > nonce:
            return "refused the wallet's last transaction is pending"
        self._submit(wallet.spend(genesis_id, nonce, address_of(key.encode()), BASE + number))
        while time.monotonic() < deadline:
            time.sleep(POLL_S)
            with suppress(*NODE_ERRORS):
                if self.find(key) != "missing":
                    return "ok"
        return "unknown timeout"

    def find(self, key: str) -> str:
        """Report how often the node has applied a payment."""
        balance = self._account(address_of(key.encode()), "current", "balance")
        return "missing" if balance == 0 else "twice" if balance >= 2 * BASE else f"found {balance - BASE}"

    def respond(self, line: str) -> None:
        """Handle one line of Seatrial's protocol."""
        operation, key, *rest = line.split()
        try:
            reply = self.send(key, int(rest[0])) if operation == "send" else self.find(key)
        except HTTPError as error:
            outcome = "refused" if operation == "send" and error.code == 400 else "unknown"
            reply = f"{outcome} status {error.code} {error.read(200).decode(errors='replace')}"
        except NODE_ERRORS as error:
            reply = f"unknown {error}"
        os.write(1, f"{key} {' '.join(reply.split())}\n".encode())  # one write, so threads cannot interleave

    def _spawn_wallets(self, genesis_id: bytes) -> None:
        with self._spawning:
            while self._unspawned:
                if self._account(self._unspawned[0].address, "projected", "counter") == 0:
                    self._submit(self._unspawned[0].spawn(genesis_id))
                del self._unspawned[0]

    def _submit(self, transaction: bytes) -> None:
        self._call("TransactionService/SubmitTransaction", transaction=base64.b64encode(transaction).decode())

    def _account(self, address: bytes, state: str, field: str) -> int:
        accounts = self._call("AccountService/List", addresses=[bech32(address)], limit=1).get("accounts")
        return int(accounts[0][state].get(field, 0)) if accounts else 0

    def _call(self, method: str, **request: Any) -> Any:
        url = f"{self._url}/spacemesh.v2alpha1.{method}"
        with self._http.open(url, json.dumps(request).encode(), timeout=10) as response:
            return json.load(response)


if __name__ == "__main__":
    client = Client(*sys.argv[1:])
    for request in sys.stdin:
        Thread(target=client.respond, args=[request]).start()
