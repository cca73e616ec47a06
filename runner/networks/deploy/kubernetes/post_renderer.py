"""A Helm 4 post-renderer that hands the rendered objects, including hooks, to a function in the runner.

Helm creates exactly what that function returns. The objects include Secrets, so they pass through a socket.
"""

from __future__ import annotations

import json
import os
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from runner.networks.base import Meanwhile

NAME = "seatrial-post-renderer"
_TIMEOUT_S = 60.0
_RELAY = """\
import os, socket, sys
os.chdir(os.path.dirname(os.path.abspath(__file__)))
link = socket.socket(socket.AF_UNIX)
link.connect("socket")
link.sendall(sys.stdin.buffer.read())
link.shutdown(socket.SHUT_WR)
sys.stdout.buffer.write(link.makefile("rb").read())
"""


def environment(plugins: Path) -> dict[str, str]:
    """Return Helm's variables for the plug-in. Helm would split a literal command at its spaces."""
    return {"HELM_PLUGINS": str(plugins), "SEATRIAL_PYTHON": sys.executable}


@contextmanager
def serving(plugins: Path, edit: Callable[[str], str]) -> Iterator[Meanwhile]:
    """Write the plug-in into a private folder, and yield a function to call often while Helm runs.

    That function passes on the exceptions of ``edit``. Helm then gets no output, and creates nothing.
    """
    folder = plugins / NAME
    folder.mkdir(parents=True)
    (folder / "relay.py").write_text(_RELAY)
    command = {"command": "${SEATRIAL_PYTHON}", "args": ["-I", "-S", "${HELM_PLUGIN_DIR}/relay.py"]}
    plugin = {"apiVersion": "v1", "type": "postrenderer/v1", "name": NAME, "version": "1.0.0"}
    plugin_runtime = {"runtime": "subprocess", "runtimeConfig": {"platformCommand": [command]}}
    (folder / "plugin.yaml").write_text(json.dumps({**plugin, **plugin_runtime}))
    with socket.socket(socket.AF_UNIX) as listener:
        descriptor = os.open(folder, os.O_RDONLY)
        try:
            listener.bind(f"/proc/self/fd/{descriptor}/socket")  # a socket's path is limited to 107 bytes
        finally:
            os.close(descriptor)
        listener.listen()
        listener.setblocking(False)
        yield lambda: _respond(listener, edit)


def _respond(listener: socket.socket, edit: Callable[[str], str]) -> None:
    """Serve the plug-in if it has connected: read the rendered objects, and send back the edited ones."""
    try:
        connection, _ = listener.accept()
    except BlockingIOError:
        return
    connection.settimeout(_TIMEOUT_S)
    with connection, connection.makefile("rb") as request:
        connection.sendall(edit(request.read().decode(errors="replace")).encode())
