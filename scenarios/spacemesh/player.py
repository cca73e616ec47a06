"""Replays recorded API responses of a Spacemesh network, with one server per recorded node.

player.py node RECORDING NAME PORT PLAYING   serve the responses of node NAME
player.py begin PLAYING LAYER SECONDS        start playback at SECONDS, with layer duration LAYER (12s)
player.py wait SECONDS                       wait until playback reaches SECONDS

RECORDING is a directory with periodic samples in 'run1-NAME.jsonl' (optionally in 'recorded.tar.xz') and
full layer lists in 'layers-*-NAME.json'. Only recorded data is served, so a response omits layers that
were not queried at that time. PLAYING is the file that stores the playback position: 'playing' in the
run directory.
"""

import json
import os
import sys
import tarfile
import time
from bisect import bisect_right
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

STATUS = "/spacemesh.v2alpha1.NodeService/Status"
LAYERS = "/spacemesh.v2alpha1.LayerService/List"
LAYER_S = 12.0
"""The layer duration of the recorded network."""
FRESH_S = 20.0
"""How long a full layer list stays valid after it was recorded."""


def recorded(folder: Path, name: str) -> list[dict[str, Any]]:
    """Return a node's periodic samples."""
    file, packed = folder / f"run1-{name}.jsonl", folder / "recorded.tar.xz"
    if file.exists():
        return [json.loads(line) for line in file.read_text().splitlines()]
    if not packed.exists():
        sys.exit(f"no recording of {name} in '{folder}': set its location with --param recording=FOLDER")
    with tarfile.open(packed) as archive:
        member = next(m for m in archive if Path(m.name).name == file.name)
        return [json.loads(line) for line in archive.extractfile(member) or ()]


def lists(folder: Path, name: str) -> list[tuple[float, list[dict[str, Any]]]]:
    """Return a node's full layer lists with their timestamps, oldest first."""
    found = [json.loads(path.read_text()) for path in folder.glob(f"layers-*-{name}.json")]
    return sorted(
        ((one["at"], one["v2alpha1 LayerService/List"]["layers"]) for one in found), key=lambda f: f[0]
    )


def played_s(playing: Path) -> float:
    """Return the playback position in seconds; 0 before playback starts."""
    try:
        began, speed = json.loads(playing.read_text())
    except (FileNotFoundError, json.JSONDecodeError):
        return 0.0
    return (time.monotonic() - began) * speed


class Node(BaseHTTPRequestHandler):
    """Serves a node's recorded responses at the current playback position."""

    protocol_version = "HTTP/1.1"
    samples: list[dict[str, Any]]
    lists: list[tuple[float, list[dict[str, Any]]]]
    playing: Path

    def do_GET(self) -> None:
        """Reject GET requests, as the real gateway does."""
        self.answer(501, {"code": 12, "message": "Method Not Allowed", "details": []})

    def do_POST(self) -> None:
        """Serve the two recorded endpoints, and 404 for any other path."""
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])) or "{}")
        now = self.samples[0]["t"] + played_s(self.playing)
        sample = self.samples[max(0, bisect_right(self.samples, now, key=lambda s: s["t"]) - 1)]
        if "error" in sample["v2"]:  # the node was down
            self.close_connection = True
        elif self.path == STATUS:
            self.answer(200, sample["v2"])
        elif self.path == LAYERS:
            self.answer(200, {"layers": self.layers(request, sample["layers"], now)})
        else:
            self.answer(404, {"code": 5, "message": "Not Found", "details": []})

    def layers(self, asked: dict[str, Any], newest: list[dict[str, Any]], now: float) -> list[dict[str, Any]]:
        """Return the requested layers for which there is recent recorded data."""
        known = {}
        for at, layers in self.lists:
            if at <= now < at + FRESH_S:
                known = {layer["number"]: layer for layer in layers}
        known |= {layer["number"]: layer for layer in newest}
        first, last = asked.get("startLayer", 0), asked.get("endLayer", max(known))
        numbers = sorted((n for n in known if first <= n <= last), reverse=asked.get("sortOrder") == "DESC")
        return [known[n] for n in numbers[: int(asked["limit"])]]

    def answer(self, status: int, body: dict[str, Any]) -> None:
        """Send JSON."""
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_: Any) -> None:
        """Suppress the access log, which polling would flood."""


match sys.argv[1:]:
    case ["node", folder, name, port, playing]:
        Node.playing, Node.samples = Path(playing), recorded(Path(folder), name)
        Node.lists = lists(Path(folder), name)
        ThreadingHTTPServer(("", int(port)), Node).serve_forever()
    case ["begin", playing, layer, seconds]:
        speed = LAYER_S / float(layer.removesuffix("s"))
        Path(playing).write_text(json.dumps([time.monotonic() - float(seconds) / speed, speed]))
    case ["wait", seconds]:
        while played_s(Path(os.environ["SEATRIAL_RUN"], "playing")) < float(seconds):
            time.sleep(0.02)
    case _:
        sys.exit(__doc__)
