"""A node without peers, which serves the blocks in its data folder and makes no new ones.

Usage: ``archive_node.py DATA [migrates | damages | forgets]``. Each mode rewrites the blocks in its first
start: ``damages`` spoils one in a thousand, and ``forgets`` loses the newer half.
"""

import json
import os
import signal
import socket
import sys
from pathlib import Path


def migrate(data: Path, mode: str) -> None:
    """Rewrite the blocks atomically."""
    lines = (data / "blocks").read_text().split()
    if mode == "damages":
        lines[499::1000] = ["0"] * len(lines[499::1000])
    with open(data / "blocks.new", "w") as file:
        file.write("\n".join(lines[: len(lines) // 2] if mode == "forgets" else lines))
        file.flush()
        os.fsync(file.fileno())
    (data / "blocks.new").replace(data / "blocks")
    (data / "migrated").touch()


def serve(blocks: list[str]) -> None:
    """Answer ``/`` with the newest block, and ``/HEIGHT`` with that one."""
    server = socket.create_server(("", 8000))
    while True:
        with server.accept()[0] as client:
            try:
                client.settimeout(1)
                height = int(client.recv(4096).decode().split(" ")[1][1:] or len(blocks))
                block = {"height": height, "hash": f"h{height}", "payload": blocks[height - 1 : height]}
                status, body = (200, json.dumps(block)) if 0 < height <= len(blocks) else (404, "{}")
                head = f"HTTP/1.0 {status} X\r\nConnection: close\r\nContent-Length: {len(body)}"
                client.sendall(f"{head}\r\n\r\n{body}".encode())
            except OSError, IndexError, ValueError:
                continue


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    folder = Path(sys.argv[1])
    if sys.argv[2:] and not (folder / "migrated").exists():
        migrate(folder, sys.argv[2])
    with open(folder / "state", "w") as state:
        os.fsync(state.fileno())
    serve((folder / "blocks").read_text().split())
