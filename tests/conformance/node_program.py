"""The conformance suite's node: ``node_program.py MARK PORT`` serves its current time over HTTP."""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer


class ClockHandler(BaseHTTPRequestHandler):
    """Responds to every request with the same body."""

    def do_GET(self) -> None:
        """The wall clock, as this process sees it."""
        body = json.dumps({"clock_ns": time.time_ns()}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        """Nothing is logged."""


if __name__ == "__main__":
    HTTPServer(("0.0.0.0", int(sys.argv[2])), ClockHandler).serve_forever()
