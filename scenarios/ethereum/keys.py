"""Generate the node keys of one trial.

keys.py execution DATA   Write node.key, and print the devp2p node ID.
keys.py consensus DATA   Write node.key, and print the libp2p peer ID.
"""

import subprocess
import sys
from pathlib import Path

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
PUBLIC_KEY_MULTIHASH_HEADER = bytes.fromhex("002508021221")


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


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["execution", data]:
            print(new_node_key(Path(data, "node.key")).hex())
        case ["consensus", data]:
            print(peer_id(new_node_key(Path(data, "node.key"))))
        case _:
            sys.exit(__doc__)
