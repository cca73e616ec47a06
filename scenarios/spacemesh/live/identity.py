"""Usage: identity.py FILE. Write a new libp2p Ed25519 identity for go-spacemesh, and print its peer ID."""

import base64
import json
import subprocess
import sys
from pathlib import Path

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
PRIVATE_KEY_HEADER = bytes.fromhex("08011240")
PUBLIC_KEY_MULTIHASH_HEADER = bytes.fromhex("002408011220")


def peer_id(public_key: bytes) -> str:
    """Encode a public key as a peer ID. The leading 1 is the multihash's zero byte."""
    number, digits = int.from_bytes(PUBLIC_KEY_MULTIHASH_HEADER + public_key, "big"), ""
    while number:
        number, digit = divmod(number, 58)
        digits = BASE58[digit] + digits
    return "1" + digits


def main(file: Path) -> None:
    """Generate the key pair. Each DER encoding ends with the 32 bytes of the key."""
    private = subprocess.check_output(["openssl", "genpkey", "-algorithm", "ed25519", "-outform", "DER"])
    derive = ["openssl", "pkey", "-inform", "DER", "-pubout", "-outform", "DER"]
    public = subprocess.check_output(derive, input=private)[-32:]
    key = base64.b64encode(PRIVATE_KEY_HEADER + private[-32:] + public).decode()
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    file.write_text(json.dumps({"Key": key, "ID": peer_id(public)}))
    sys.stdout.write(peer_id(public))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
