"""A gossip node that floods messages over UDP, without retransmission: node.py NAME NEIGHBOUR,..."""

import contextlib
import itertools
import select
import socket
import sys
import time
from datetime import UTC, datetime

PORT = 7000
PUBLISH_EVERY_S = 0.5

name, neighbours = sys.argv[1], sys.argv[2].split(",")
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind(("", PORT))
seen: set[bytes] = set()


def flood(message: bytes) -> None:
    """Log a new message with its time of arrival, and forward it to all neighbours."""
    if message not in seen:
        seen.add(message)
        print(datetime.now(UTC).isoformat(timespec="microseconds"), "message", message.decode(), flush=True)
        for address in neighbours:
            with contextlib.suppress(OSError):
                udp.sendto(message, (address, PORT))


for number in itertools.count():
    due = time.monotonic() + PUBLISH_EVERY_S
    while (wait_s := due - time.monotonic()) > 0:
        if select.select([udp], [], [], wait_s)[0]:
            flood(udp.recv(100))
    flood(f"{name}-{number}".encode())
