"""Usage: beacons.py ADDRESS PORT. Serve a fallback beacon for every epoch, as a bootstrap server does."""

import hashlib
import json
import re
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

SCHEMA = "https://spacemesh.io/bootstrap.schema.json.1.0"


class Handler(BaseHTTPRequestHandler):
    """Has no active sets, which the nodes also request."""

    def do_GET(self) -> None:
        """Respond to /epoch-N-update-bc."""
        match = re.fullmatch(r"/epoch-(\d+)-update-bc", self.path)
        if not match:
            self.send_error(HTTPStatus.NOT_FOUND)
            return
        epoch = {"number": int(match[1]), "beacon": hashlib.sha256(match[1].encode()).hexdigest()[:8]}
        self.send_response(HTTPStatus.OK)
        self.end_headers()
        self.wfile.write(json.dumps({"version": SCHEMA, "data": {"epoch": epoch}}).encode())

    def log_message(self, *_: object, **__: object) -> None:
        """Stay silent, because the nodes poll all the time."""


if __name__ == "__main__":
    ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
