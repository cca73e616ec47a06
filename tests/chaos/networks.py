"""The chaos harness's networks: started by the runner, or created externally."""

from __future__ import annotations

import contextlib
import os
import re
import sys
import textwrap
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests import external_network
from tests.external_network import ExternalNetwork, differences

LEASE_S = {"local": 2.0, "attach": 3.0}
"""Of the faults, in seconds; how long something of ours may last after the runner's end hangs on it."""
AFTER_S = 6.0
"""More than the lease, for noticing and healing on a busy machine."""

FAULTS = """
timeline:
  - {at: 100ms, for: 2500ms, partition: {sides: {a: [n1, n3], b: [n2, n4]}}, name: split}
  - {at: 300ms, for: 2s, pause: n1, name: asleep}
  - {at: 200ms, for: 2s, clock: {of: n2, offset: +1h, drift: +100ppm}, name: ahead}
  - {at: 400ms, for: 2s, link: {between: [n1, n3], delay: 20ms}, name: slow}
  - {at: 300ms, for: 2s, starve: {of: n4, memory: 512MiB}, name: hungry}
  - {at: 500ms, for: 1500ms, kill: n3, name: gone}
expect:
  - {before: faults, within: 30s, hold: 200ms, that: {is: pid >= 1}}
  - {after: faults, within: 2s, hold: 500ms, that: {is: pid >= 1}}
limits: {lose_quorum: true, hit: 100%}
"""


@dataclass
class TargetNetwork:
    """A network for consecutive attempts: its scenario file, and the state that must be restored."""

    kind: str
    scenario: Path
    net: ExternalNetwork | None = None

    def with_long_faults(self) -> Path:
        """Return a copy of the scenario for attempts that must hold.

        Attaching to the runner suspends it, and it cannot verify a fault that ends in the meantime.
        Nor is a memory limit verified that the idle nodes never reach.
        """
        path = self.scenario.with_stem("long-faults")
        text = re.sub(r"for: \w+", "for: 9s", self.scenario.read_text())
        text = re.sub(r".*starve:.*\n", "", text)
        path.write_text(text.replace("within: 2s", "within: 15s"))
        return path

    def take_snapshot(self) -> Mapping[str, Any]:
        """Return the state that must be unchanged afterwards."""
        return self.net.snapshot() if self.net else {}

    def changed(self, before: Mapping[str, Any], within_s: float) -> list[str]:
        """Wait for the initial state, and return the remaining differences.

        A killed node may have a new process.
        """
        deadline = time.monotonic() + within_s
        while (
            found := differences(_settled(before), _settled(self.take_snapshot()))
        ) and time.monotonic() < deadline:
            time.sleep(0.1)
        return found


def _settled(snapshot: Mapping[str, Any]) -> dict[str, Any]:
    """Take a snapshot without PIDs. Every process must be unpaused and have a correct clock."""
    if not snapshot:
        return {}
    processes = {
        name: sorted(
            [{k: v for k, v in one.items() if k not in ("pid", "started")} for one in some], key=repr
        )
        for name, some in snapshot["processes"].items()
    }
    return {**snapshot, "processes": processes}


@contextlib.contextmanager
def local(folder: Path) -> Iterator[TargetNetwork]:
    """Nodes that the runner starts."""
    node = Path(external_network.__file__)
    network = f"""
        seatrial: 1
        name: hurt
        seed: 3
        network:
          driver: local
          observe: {{http: /, ports: {{http: 7000}}, facts: {{pid: pid}}, every: 200ms}}
          nodes:
            names: n
            count: 4
            run: [{sys.executable}, -E, -s, -S, {node}, $name, "7000", 0.0.0.0, mark]
            ready: {{port: 7000}}
    """
    path = folder / "hurt.yaml"
    path.write_text(textwrap.dedent(network).lstrip() + FAULTS)
    yield TargetNetwork("local", path)


@contextlib.contextmanager
def attach(folder: Path) -> Iterator[TargetNetwork]:
    """Provide externally started nodes, in namespaces with their own nftables rules."""
    node = Path(external_network.__file__)
    with ExternalNetwork(4) as net:
        prefix = net.netns["n1"].removesuffix("n1")
        network = f"""
            seatrial: 1
            name: hurt
            seed: 3
            network:
              driver: attach
              observe: {{http: /, ports: {{http: 7000}}, facts: {{pid: pid}}, every: 200ms}}
              nodes:
                names: n
                count: 4
                find: {{netns: {prefix}$name}}
                run: [{sys.executable}, -E, -s, -S, {node}, $name, "7000", "::", started-again]
        """
        path = folder / "hurt.yaml"
        path.write_text(textwrap.dedent(network).lstrip() + FAULTS)
        yield TargetNetwork("attach", path, net)


GROUNDS = {"local": local, "attach": attach}


def marked(mark: str) -> dict[int, str]:
    """Return PID → name for the processes with the mark in their environment or command line."""
    found = {}
    for name in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if int(name) == os.getpid():
                continue
            text = Path(f"/proc/{name}/environ").read_bytes() + Path(f"/proc/{name}/cmdline").read_bytes()
            if (
                mark.encode() in text
                and Path(f"/proc/{name}/stat").read_text().rpartition(")")[2].split()[0] not in "ZX"
            ):
                found[int(name)] = Path(f"/proc/{name}/comm").read_text().strip()
    return found
