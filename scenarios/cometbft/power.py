"""Sets the local validator's voting power with a transaction of the example application.

power.py HOME POWER

It exits once the new power is in effect: for the second block after the one with the transaction.
"""

import contextlib
import hashlib
import http.client
import json
import sys
import time
import urllib.request
from pathlib import Path
from typing import Any

RPC = "http://127.0.0.1:26657"
POLL_S = 0.3
FAILURES = (OSError, http.client.HTTPException, KeyError, ValueError)


def call(path: str) -> Any:
    """Return the result of a call to the local node. Raises KeyError for an error."""
    with urllib.request.urlopen(f"{RPC}/{path}", timeout=2) as response:
        return json.load(response)["result"]


def next_number(home: Path) -> int:
    """Count the changes, because the mempool drops a transaction that it has seen before."""
    file = home / "power-changes"
    with file.open("a") as stream:
        stream.write(".")
    return file.stat().st_size


def is_in_effect(transaction: bytes) -> bool:
    """Return whether the validator set of the next block includes the change."""
    included = call(f"tx?hash=0x{hashlib.sha256(transaction).hexdigest()}")
    return int(call("status")["sync_info"]["latest_block_height"]) > int(included["height"])


def main(home: Path, power: int) -> None:
    """Send the transaction until the validator set has changed. The step's timeout ends the process."""
    key = json.loads((home / "config" / "priv_validator_key.json").read_text())["pub_key"]["value"]
    transaction = f"val=ed25519!{key}!{'0' * next_number(home)}{power}".encode()
    while True:
        with contextlib.suppress(*FAILURES):  # the node is down, or the transaction is not in a block yet
            if is_in_effect(transaction):
                return
            time.sleep(POLL_S)
            continue
        with contextlib.suppress(*FAILURES):  # the mempool already has the transaction
            call(f"broadcast_tx_sync?tx=0x{transaction.hex()}")
        time.sleep(POLL_S)


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]))
