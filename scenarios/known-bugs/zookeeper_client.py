"""A workload client that creates one znode per key through the local ZooKeeper server.

send KEY NUMBER WORD  →  KEY ok | KEY refused WHY | KEY unknown WHY
"""

import socket
import struct
import sys

CREATE, ALL_PERMISSIONS, SESSION_TIMEOUT_MS = 1, 31, 10_000


def sized(data: bytes) -> bytes:
    """Prefix data with its length, as ZooKeeper encodes strings and messages."""
    return struct.pack(">i", len(data)) + data


def exchange(connection: socket.socket, request: bytes) -> bytes:
    """Send a request and return the response. Raises OSError if the server closes the connection."""
    connection.sendall(sized(request))
    with connection.makefile("rb") as stream:
        response = stream.read(int.from_bytes(stream.read(4), "big"))
    if len(response) < 16:
        raise ConnectionResetError("the server closed the connection")
    return response


def open_session() -> socket.socket:
    """Connect to the local server and start a session."""
    connection = socket.create_connection(("127.0.0.1", 2181), timeout=2)
    exchange(connection, struct.pack(">iqiq", 0, 0, SESSION_TIMEOUT_MS, 0) + sized(bytes(16)))
    return connection


def create(connection: socket.socket, key: str, value: str) -> int:
    """Create a persistent znode that anyone may access, and return the server's error code."""
    acl = struct.pack(">ii", 1, ALL_PERMISSIONS) + sized(b"world") + sized(b"anyone")
    znode = sized(f"/{key}".encode()) + sized(value.encode()) + acl + struct.pack(">i", 0)
    response = exchange(connection, struct.pack(">ii", 1, CREATE) + znode)
    return int.from_bytes(response[12:16], "big", signed=True)


session: socket.socket | None = None
for line in sys.stdin:
    _, key, number, _ = line.split()
    try:
        session = session or open_session()
        code = create(session, key, number)
        print(key, f"unknown error {code}" if code else "ok", flush=True)
    except OSError as error:
        print(key, "unknown" if session else "refused", error, flush=True)
        session = None
