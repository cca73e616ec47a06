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


def call(port: int, method: str, *params: str) -> Any:
    """Return the result of a JSON-RPC request. Raises ValueError for an error response."""
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
    with closing(HTTPConnection("127.0.0.1", port, timeout=2)) as connection:
        connection.request("POST", "/", body, {"Content-Type": "application/json"})
        response = json.load(connection.getresponse())
    if response.get("result") is None:
        raise ValueError(response.get("error"))
    return response["result"]


def send(port: int, account: LocalAccount, key: str) -> str:
    """Send a transaction from the account to itself, with the key as data. Return the outcome."""
    outcome = "refused"
    try:
        transaction = {
            "chainId": int(call(port, "eth_chainId"), 16),
            "nonce": int(call(port, "eth_getTransactionCount", account.address, "pending"), 16),
            "gasPrice": 2 * int(call(port, "eth_gasPrice"), 16),
            "gas": GAS,
            "to": account.address,
            "data": key.encode(),
        }
        signed = account.sign_transaction(transaction).raw_transaction.to_0x_hex()
        outcome = "unknown"  # from here on, the node may have the transaction
        call(port, "eth_sendRawTransaction", signed)
    except (OSError, HTTPException, ValueError) as error:
        return f"{outcome} {error!r}"
    return "ok"


def main(keystore: str, password: str, port: str = "8545") -> None:
    """Answer each 'send KEY ...' line on standard input."""
    secret = Account.decrypt(Path(keystore).read_text(), Path(password).read_text().rstrip("\r\n"))
    account = Account.from_key(secret)
    for line in sys.stdin:
        key = line.split()[1]
        print(key, send(int(port), account, key), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
