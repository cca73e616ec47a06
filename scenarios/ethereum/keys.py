"""Generate the keys of one trial.

keys.py execution DATA   Write node.key, account.json and password, and print the devp2p node ID.
keys.py consensus DATA   Write node.key, and print the libp2p peer ID.
keys.py fund RUN         Write RUN/funded.json: genesis.json with a balance for each node's account.
"""

import json
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
PUBLIC_KEY_MULTIHASH_HEADER = bytes.fromhex("002508021221")
BALANCE_WEI = 10**24


def new_node_key(file: Path) -> bytes:
    """Write a secp256k1 private key in hexadecimal, and return the public key as x and y."""
    command = ["openssl", "ecparam", "-name", "secp256k1", "-genkey", "-noout", "-outform", "DER"]
    key = subprocess.check_output(command)  # RFC 5915: a 7-byte header, the private key, ..., the public key
    file.write_text(key[7:39].hex())
    return key[-64:]


def peer_id(public_key: bytes) -> str:
    """Encode a public key as a peer ID. The leading 1 is the multihash's zero byte."""
    compressed = bytes([2 + public_key[-1] % 2]) + public_key[:32]
    number, digits = int.from_bytes(PUBLIC_KEY_MULTIHASH_HEADER + compressed, "big"), ""
    while number:
        number, digit = divmod(number, 58)
        digits = BASE58[digit] + digits
    return "1" + digits


def new_account(data: Path) -> None:
    """Write a keystore file and its password."""
    password = data / "password"
    password.write_text("devnet")
    with TemporaryDirectory() as folder:
        command = ["geth", "account", "new", "--lightkdf", "--datadir", folder, "--password", str(password)]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        (keystore,) = Path(folder, "keystore").iterdir()
        (data / "account.json").write_text(keystore.read_text())


def fund_accounts(run: Path) -> None:
    """Copy genesis.json, adding the accounts in the nodes' data folders."""
    genesis = json.loads(Path(__file__).with_name("genesis.json").read_text())
    for file in run.glob("data/*/account.json"):
        genesis["alloc"][json.loads(file.read_text())["address"]] = {"balance": hex(BALANCE_WEI)}
    (run / "funded.json").write_text(json.dumps(genesis))


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["execution", data]:
            new_account(Path(data))
            print(new_node_key(Path(data, "node.key")).hex())
        case ["consensus", data]:
            print(peer_id(new_node_key(Path(data, "node.key"))))
        case ["fund", run]:
            fund_accounts(Path(run))
        case _:
            sys.exit(__doc__)
