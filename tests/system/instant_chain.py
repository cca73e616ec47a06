"""An EVM node without the tag ``finalized``. Usage: instant_chain.py DATA DEFECT

The defect, ``conflict`` or ``rollback``, shows for the first seconds after a restart.
"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


def block(tag):
    now = int(time.monotonic())
    tip = now - 10 if defect == "rollback" and now < started + 4 else now
    number = tip if tag == "latest" else int(tag, 16)
    branch = "b" if defect == "conflict" and started <= number < started + 4 else "a"
    return {"number": hex(number), "hash": f"0x{branch}{number:063x}", "timestamp": hex(number)}


class Rpc(BaseHTTPRequestHandler):
    def do_POST(self):
        tag = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["params"][0]
        is_known = tag != "finalized" and self.path == "/rpc"
        reply = {"result": block(tag)} if is_known else {"error": {"code": -32602, "message": "bad params"}}
        body = json.dumps(reply).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    marker = Path(sys.argv[1], "started")
    defect, started = sys.argv[2] if marker.exists() else "", time.monotonic()
    marker.touch()
    ThreadingHTTPServer(("127.0.0.1", 9650), Rpc).serve_forever()
