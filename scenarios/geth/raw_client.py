"""A workload program that sends signed raw transactions, for nodes without unlocked accounts.

Usage: raw_client.py KEYSTORE_FILE PASSWORD_FILE [RPC_PORT]. Requires 'pip install eth-account'.
Each node needs its own funded account, because concurrent senders would reuse nonces.
"""

import json
import sys
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from eth_account import Account
from eth_account.signers.local import LocalAccount

GAS = 50_000
NONCE_USED = ("already known", "nonce too low", "replacement transaction underpriced")
"""The errors with which geth rejects a transaction whose nonce is taken."""


def call(port: int, method: str, *params: str) -> Any:
    """Return the result of a JSON-RPC request. Raises ValueError for an error response."""
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
    with closing(HTTPConnection("127.0.0.1", port, timeout=2)) as connection:
        connection.request("POST", "/", body, {"Content-Type": "application/json"})
        response = json.load(connection.getresponse())
    if response.get("result") is None:
        raise ValueError(response.get("error"))
    return response["result"]


class Sender:
    """Sends transactions from an account to itself, and never gives two of them the same nonce.

    The node's transaction count is only a lower bound: it falls after a restart or a reorg. A second
    transaction with the same nonce would be acknowledged too, but only one of them could be included.
    """

    def __init__(self, port: int, account: LocalAccount) -> None:
        self._port = port
        self._account = account
        self._next_nonce = 0
        self._unsettled: tuple[int, str] | None = None
        """The nonce and encoding of a transaction that the node may or may not have."""

    def send(self, key: str) -> str:
        """Send a transaction with the key as data. Return the outcome."""
        outcome = "refused"
        try:
            if self._unsettled:
                self._settle(*self._unsettled)
            count = int(call(self._port, "eth_getTransactionCount", self._account.address, "pending"), 16)
            nonce = max(count, self._next_nonce)
            signed = self._sign(nonce, key)
            outcome, self._unsettled = "unknown", (nonce, signed)
            call(self._port, "eth_sendRawTransaction", signed)
        except (OSError, HTTPException, ValueError) as error:
            return f"{outcome} {error!r}"
        self._next_nonce, self._unsettled = nonce + 1, None
        return "ok"

    def _settle(self, nonce: int, signed: str) -> None:
        """Repeat an unacknowledged transaction, because a skipped nonce would block all later ones."""
        try:
            call(self._port, "eth_sendRawTransaction", signed)
        except ValueError as error:
            if not any(text in str(error) for text in NONCE_USED):
                raise
        self._next_nonce, self._unsettled = nonce + 1, None

    def _sign(self, nonce: int, key: str) -> str:
        transaction = {
            "chainId": int(call(self._port, "eth_chainId"), 16),
            "nonce": nonce,
            "gasPrice": 2 * int(call(self._port, "eth_gasPrice"), 16),
            "gas": GAS,
            "to": self._account.address,
            "data": key.encode(),
        }
        return self._account.sign_transaction(transaction).raw_transaction.to_0x_hex()


def main(keystore: str, password: str, port: str = "8545") -> None:
    """Answer each 'send KEY ...' line on standard input."""
    secret = Account.decrypt(Path(keystore).read_text(), Path(password).read_text().rstrip("\r\n"))
    sender = Sender(int(port), Account.from_key(secret))
    for line in sys.stdin:
        key = line.split()[1]
        print(key, sender.send(key), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
