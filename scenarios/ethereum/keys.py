"""Generate the node keys of one trial.

keys.py execution DATA   Write node.key, and print the devp2p node ID.
keys.py consensus DATA   Write node.key for Prysm and peer-id.json for Lodestar, and print the libp2p peer ID.
"""

import json
import subprocess
import sys
from base64 import b64encode
from pathlib import Path

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
MULTIHASH_HEADER, PUBLIC_KEY_HEADER, PRIVATE_KEY_HEADER = map(bytes.fromhex, ("0025", "08021221", "08021220"))


def new_node_key(file: Path) -> bytes:
    """Write a secp256k1 private key in hexadecimal, and return the public key as x and y."""
    command = ["openssl", "ecparam", "-name", "secp256k1", "-genkey", "-noout", "-outform", "DER"]
    key = subprocess.check_output(command)  # RFC 5915: a 7-byte header, the private key, ..., the public key
    file.write_text(key[7:39].hex())
    return key[-64:]


def libp2p_key(public_key: bytes) -> bytes:
    """Compress a public key, and wrap it in libp2p's protobuf message."""
    return PUBLIC_KEY_HEADER + bytes([2 + public_key[-1] % 2]) + public_key[:32]


def peer_id(public_key: bytes) -> str:
    """Encode a public key as a peer ID. The leading 1 is the multihash's zero byte."""
    number, digits = int.from_bytes(MULTIHASH_HEADER + libp2p_key(public_key), "big"), ""
    while number:
        number, digit = divmod(number, 58)
        digits = BASE58[digit] + digits
    return "1" + digits


def new_peer(data: Path) -> str:
    """Write a libp2p key in the formats of both consensus clients, and return its peer ID."""
    public_key = new_node_key(data / "node.key")
    private_key = PRIVATE_KEY_HEADER + bytes.fromhex((data / "node.key").read_text())
    keys = {"pubKey": b64encode(libp2p_key(public_key)).decode(), "privKey": b64encode(private_key).decode()}
    (data / "peer-id.json").write_text(json.dumps({"id": peer_id(public_key), **keys}))
    return peer_id(public_key)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["execution", data]:
            print(new_node_key(Path(data, "node.key")).hex())
        case ["consensus", data]:
            print(new_peer(Path(data)))
        case _:
            sys.exit(__doc__)
