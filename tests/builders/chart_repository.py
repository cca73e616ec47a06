"""A Helm chart repository on the loopback interface, named ``test`` in a private Helm configuration."""

from __future__ import annotations

import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from runner.networks import program_lookup


@contextmanager
def serving(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[Path, str], None]]:
    """Yield a function that publishes a chart folder as a version, and updates Helm's index."""
    monkeypatch.setenv("PATH", program_lookup.path())
    for kind in ("CONFIG", "CACHE", "DATA"):
        monkeypatch.setenv(f"HELM_{kind}_HOME", str(folder / kind.lower()))
    served = folder / "served"
    served.mkdir(parents=True)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=served)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()

        def publish(chart: Path, version: str) -> None:
            for arguments in (
                ["package", str(chart), f"--version={version}", f"--destination={served}"],
                ["repo", "index", str(served)],
                ["repo", "add", "--force-update", "test", f"http://127.0.0.1:{server.server_port}"],
            ):
                subprocess.run(["helm", *arguments], check=True, capture_output=True)

        try:
            yield publish
        finally:
            server.shutdown()
