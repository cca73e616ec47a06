"""A node of a full mesh: ``mesh.py NAME PEER=HOST,…``. /status counts the peers heard in the last 2 s."""

import json
import os
import signal
import socket
import sys
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

NAME, PEERS = sys.argv[1], dict(word.split("=") for word in sys.argv[2].split(","))
heard_at = {}


def exchange(connection):
    with connection, suppress(OSError, IndexError):
        connection.settimeout(3)
        while True:
            connection.sendall(f"{NAME} ".encode())
            heard_at[connection.recv(999).split()[-1]] = time.monotonic()
            time.sleep(0.2)


def dial(host):
    while True:
        with suppress(OSError):
            exchange(socket.create_connection((host, 7000), 1))
        time.sleep(0.3)


class Status(BaseHTTPRequestHandler):
    def do_GET(self):
        heard = sum(time.monotonic() - at < 2 for at in list(heard_at.values()))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"heard": heard}).encode())


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))  # daemon threads can crash an orderly exit of Python
Thread(target=ThreadingHTTPServer(("", 7001), Status).serve_forever, daemon=True).start()
for peer, host in PEERS.items():
    if peer > NAME:
        Thread(target=dial, args=(host,), daemon=True).start()
server = socket.create_server(("", 7000))
while True:
    Thread(target=exchange, args=(server.accept()[0],), daemon=True).start()
