"""A test agent for existing nodes: a proxy to a private daemon, both stopped after the test."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.builders.agent_client import AGENT, Agent
from tests.external_network import ExternalNetwork


class FoundAgent(Agent):
    """A client of a daemon in ``folder`` or a new one.

    It sends ``hello`` with the ID ``run``. ``proxy`` replaces the proxy command.
    """

    def __init__(
        self,
        run: str = "test",
        folder: str | None = None,
        env: Mapping[str, str] | None = None,
        prefix: Sequence[str] = (),
        proxy: Sequence[str] = (),
    ) -> None:
        self._own = tempfile.TemporaryDirectory(prefix="found-") if folder is None else None
        self.folder = Path(folder or str(self._own and self._own.name))
        self.run = run
        agent = [sys.executable, "-E", "-s", str(AGENT), "attach"]
        argv = proxy or [*prefix, *agent, "--state", str(self.folder), "--run", run]
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(
            argv, stdin=pipe, stdout=pipe, stderr=pipe, cwd="/", env={**os.environ, **(env or {})}
        )
        self.events: list[dict[str, Any]] = []
        self._replies: dict[int, dict[str, Any]] = {}
        self._next = 0
        self._rest = b""
        self.pid = int(self.ask("hello", run=run, seen=0)["pid"])
        self.ask("renew", lease=60)

    def attach(
        self, network: ExternalNetwork, *names: str, by: str = "pidfile", **fields: Any
    ) -> dict[str, Any]:
        """Attach nodes of a network (all) by their pid files or names of namespaces.

        Those that share a namespace are given with their addresses.
        """
        chosen = names or tuple(network.names)
        lookups = {"pidfile": network.pidfiles, "netns": network.netns}
        nodes = []
        for n in chosen:
            given = {"addresses": network.addresses[n]} if n in network.shared else {}
            node = {"name": n, "find": {by: str(lookups[by][n])}, "ports": {"api": network.ports[n]}}
            nodes.append({**node, **given, **fields})
        return dict(self.ask("attach", nodes=nodes)["nodes"])

    def close(self) -> None:
        """Close the session and make sure that the daemon exits."""
        try:
            if self.process.poll() is None:
                with contextlib.suppress(Exception):
                    self.ask("bye")
            super().close()
        finally:
            self._end_daemon()
            if self._own:
                self._own.cleanup()

    def _end_daemon(self) -> None:
        deadline = time.monotonic() + 10
        while os.path.exists(f"/proc/{self.pid}/ns/net") and time.monotonic() < deadline:
            time.sleep(0.02)
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)

    def heal(self) -> dict[str, Any]:
        """Run ``heal`` on the state folder and return its output."""
        argv = [sys.executable, "-E", "-s", str(AGENT), "heal", "--state", str(self.folder)]
        return dict(json.loads(subprocess.run(argv, capture_output=True, check=True).stdout))


def halves(names: Sequence[str]) -> dict[str, Any]:
    """A STATE that cuts the first half from the second, both ways."""
    middle = len(names) // 2
    blocks = [list(names[:middle]), list(names[middle:])]
    return {"cuts": {"blocks": blocks, "cut": [[0, 1], [1, 0]]}}
