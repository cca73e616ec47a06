"""Devnet nodes that a test starts in its own namespaces, to act as an existing network."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path
from types import TracebackType

from tests.builders.devnet_nodes import PEERS, STATUS, config_of
from tests.external_network import ExternalNetwork

ROOT = Path(__file__).resolve().parents[2]
LAYER_S = 0.5


class ExternalDevnet(ExternalNetwork):
    """``count`` devnet nodes; ``network`` is how a scenario finds them."""

    def __init__(self, count: int) -> None:
        super().__init__(count)
        self._genesis = time.clock_gettime(time.CLOCK_REALTIME)
        self.prefix = self.netns["n1"].removesuffix("-n1")

    def __enter__(self) -> ExternalDevnet:
        super().__enter__()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None = None,
        error: BaseException | None = None,
        trace: TracebackType | None = None,
    ) -> None:
        self.close()

    def network(self, more: str = "") -> str:
        """The ``network`` of a scenario that attaches to it; ``more`` goes into its group."""
        find = f"find: {{netns: '{self.prefix}-$name'}}, ports: {{p2p: {PEERS}, status: {STATUS}}}"
        log = f"log: '{self.folder}/$name.log'"
        group = f"{{count: {len(self.names)}, {find}, {log}{more and ', ' + more}}}"
        return f"network:\n  driver: attach\n  nodes: {group}\n  observe: devnet\n  units: {{layer: {LAYER_S:g}s}}\n"

    def start(self, name: str, *, wait: bool = True, pass_fds: tuple[int, ...] = ()) -> int:
        """Start a node, and wait until it responds."""
        config = self.folder / f"{name}.json"
        config.write_text(json.dumps(self._config(name)))
        argv = [sys.executable, "-m", "runner.devnet.node", "--config", str(config)]
        with self._lock, open(self.folder / f"{name}.log", "ab") as log:
            process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{self.netns[name]}", *argv],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                pass_fds=pass_fds,
                env={**os.environ, "PYTHONPATH": str(ROOT)},
            )
            self._processes[name] = process
            self.pids[name] = process.pid
            self.pidfiles[name].write_text(f"{process.pid}\n")
        until = time.monotonic() + 20
        if not wait:
            return process.pid
        while process.poll() is None and time.monotonic() < until:
            try:
                self.inside(name, lambda: socket.create_connection(("127.0.0.1", STATUS), 1).close())
                return process.pid
            except OSError:
                time.sleep(0.05)
        raise AssertionError(f"{name} did not begin: {(self.folder / f'{name}.log').read_text()}")

    def _config(self, name: str) -> dict:
        data = self.folder / "data" / name
        data.mkdir(parents=True, exist_ok=True)
        addresses = {n: self.addresses[n][0] for n in self.names}
        return config_of(name, addresses, genesis=self._genesis, layer_s=LAYER_S, data=str(data))
