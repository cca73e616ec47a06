"""Four-node networks with an agent: agent-created (lab) or existing (found), behind one interface.

Each node runs the program in ``tests/external_network.py``.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from faults.agent.undo import read_open
from faults.model import NetworkModel
from tests import external_network, kernel_snapshot
from tests.agent.host_agent_client import FoundAgent
from tests.agent.model_checks import PORT
from tests.builders.agent_client import Agent, node
from tests.builders.agent_lab import host_pid, inside, unprivileged_python, wait_for

COUNT = 4
NAMES = tuple(f"n{i}" for i in range(1, COUNT + 1))
NOTE = "kept"
"""A file in every node's data folder, to see whether that was wiped."""
_MIB = 1 << 20


class Stage:
    """The base of lab and attached networks.

    ``disk`` is ``""`` (the host's file system), ``"memory"`` or ``"disk"`` (a loop device). ``waiting`` lists
    the nodes that have not started.
    """

    network_kind = ""
    agent: Agent
    addresses: Mapping[str, str]
    records: str
    """The folder of the agent's undo records."""

    def __init__(self, disk: str, waiting: Sequence[str]) -> None:
        self.names: Sequence[str] = NAMES
        self.disk = disk
        self.waiting = tuple(waiting)
        self.generation = 0
        self.clean = False
        """Whether it was left as it was found."""
        self.folder = Path(tempfile.mkdtemp(prefix="stage-"))
        os.chmod(self.folder, 0o755)
        for name in NAMES:
            (self.folder / name).mkdir()

    # --- what differs

    def space(self, name: str) -> str:
        """A path of the node's network namespace."""
        raise NotImplementedError

    def snapshot(self) -> dict[str, Any]:
        """Everything that the kernel holds of the network; without the identity of its processes."""
        raise NotImplementedError

    def end(self, name: str) -> None:
        """Kill and restart a node's processes externally."""
        raise NotImplementedError

    # --- what does not

    def change(self, model: NetworkModel, *events: Mapping[str, Any]) -> list[str]:
        """Apply a state immediately and return the problems. Raises Refused."""
        self.generation += 1
        began = self.agent.change(self.generation, model.describe(), events=events)
        return list(began["problems"])

    def inside(self, name: str, call: Callable[[], Any]) -> Any:
        """Call in the node's network namespace."""
        fd = os.open(self.space(name), os.O_RDONLY | os.O_CLOEXEC)
        try:
            return inside(fd, call)
        finally:
            os.close(fd)

    def processes(self, name: str) -> list[int]:
        """The processes in the node's network namespace."""
        inode = os.stat(self.space(name)).st_ino
        found = []
        for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
            with contextlib.suppress(OSError):
                if os.stat(f"/proc/{pid}/ns/net").st_ino == inode and pid != os.getpid():
                    found.append(pid)
        return found

    def at(self, name: str) -> Path:
        """Return the host path of a node's data directory."""
        return self.folder / name

    def data(self, name: str) -> Path | None:
        """Return that path if the directory is a separate file system."""
        return self.at(name) if self.disk else None

    def open_records(self) -> list[Any]:
        """Return the open undo records, which always include the network's own resources, such as disks."""
        return read_open(self.records) if os.path.isdir(self.records) else []

    def rows(self, name: str) -> list[dict[str, Any]]:
        """Return a node's process states, without PIDs and times."""
        found = []
        for pid in self.processes(name):
            with contextlib.suppress(OSError):
                row = external_network.of_process(pid)
                mounts = Path(f"/proc/{pid}/mountinfo").read_text().splitlines()
                own = sorted(line.split(" - ")[1] for line in mounts if str(self.folder) in line)
                kept = {key: row[key] for key in ("stopped", "cgroups", "vdso")}
                found.append({**kept, "mounts": own})
        return found

    def close(self) -> None:
        """End it and remove everything."""
        shutil.rmtree(self.folder, ignore_errors=True)

    def answers(self, name: str) -> bool:
        """Whether the node's program listens."""
        try:
            to = (self.addresses[name], PORT)
            self.inside(name, lambda: socket.create_connection(to, 1).close())
        except OSError:
            return False
        return True

    def settle(self) -> None:
        """Wait until every started node responds."""
        for name in NAMES:
            if name not in self.waiting:
                assert wait_for(lambda name=name: self.answers(name), 20), f"{name} did not begin"
            (self.at(name) / NOTE).touch()


class LabStage(Stage):
    """Nodes of an agent that made their namespaces."""

    network_kind = "lab"

    def __init__(self, disk: str = "", waiting: Sequence[str] = ()) -> None:
        super().__init__(disk, waiting)
        self.records = str(self.folder / "records")
        self.agent = Agent(arguments=["--state", self.records])
        self._spaces: dict[str, str] = {}
        self._held: list[int] = []
        try:
            self._begin()
        except BaseException:
            self.close()
            raise

    def _begin(self) -> None:
        self.agent.ask("renew", lease=60)
        pid = host_pid(self.agent, self.agent.ask("hello")["pid"])
        self.root, self.switch = Path(f"/proc/{pid}/root"), f"/proc/{pid}/ns/net"
        reply = self.agent.ask("create", nodes=[self._node(n) for n in NAMES])
        self.addresses = reply["addresses"]
        self.agent.ask("start", nodes=[n for n in NAMES if n not in self.waiting], patience=30)
        self.settle()

    def _node(self, name: str) -> dict[str, Any]:
        own = {"memory": {"bytes": 16 * _MIB}, "disk": {"bytes": 16 * _MIB, "slow": True}}
        more = {"disk": own[self.disk]} if self.disk else {}
        return node(
            name,
            *self._argv(name, "v1"),
            data=str(self.folder / name),
            log=str(self.folder / f"{name}.log"),
            restarts="always",
            version="v1",
            versions={"v2": {"run": self._argv(name, "v2")}},
            **more,
        )

    def _argv(self, name: str, version: str) -> list[str]:
        return [
            unprivileged_python(),
            "-E",
            "-s",
            "-S",
            external_network.__file__,
            name,
            str(PORT),
            "0.0.0.0",
            version,
        ]

    def space(self, name: str) -> str:
        """Kept open from the first process on: it outlives all of them."""
        if name not in self._spaces:
            # One that was started just now may still be on its way there.
            assert wait_for(lambda: self.agent.members(name)), f"{name} has no process in its namespace"
            pid = host_pid(self.agent, self.agent.members(name)[0]["pid"])
            fd = os.open(f"/proc/{pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
            self._held.append(fd)
            self._spaces[name] = f"/proc/{os.getpid()}/fd/{fd}"
        return self._spaces[name]

    def at(self, name: str) -> Path:
        """Return the path through the agent's mount namespace."""
        return self.root / str(self.folder / name).lstrip("/")

    def snapshot(self) -> dict[str, Any]:
        present = [n for n in NAMES if n not in self.waiting]
        spaces = {**{n: self.space(n) for n in present}, "switch": self.switch}
        seen = kernel_snapshot.snapshot(spaces, marked=f"{self.agent.process.pid}-")
        return {
            "namespaces": dict(seen.namespaces),
            "groups": dict(seen.groups),
            "processes": {n: self.rows(n) for n in present},
            "files": {n: _files(self.at(n)) for n in present},
        }

    def end(self, name: str) -> None:
        for pid in self.processes(name):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def close(self) -> None:
        self.agent.close()
        for fd in self._held:
            os.close(fd)
        super().close()


class FoundStage(Stage):
    """Externally started nodes in external namespaces. The agent has commands to restart them."""

    network_kind = "found"

    def __init__(self, disk: str = "", waiting: Sequence[str] = ()) -> None:
        super().__init__(disk, waiting)
        self.network = external_network.ExternalNetwork(COUNT)
        self.addresses = {n: of[0] for n, of in self.network.addresses.items()}
        self._mounted: list[str] = []
        try:
            self._begin()
        except BaseException:
            self.close()
            raise

    def _begin(self) -> None:
        for name in NAMES if self.disk else ():
            self._mount(name)
        self.network.__enter__()
        for name in self.waiting:
            self.network.end(name)
        self.agent = FoundAgent()
        self.records = str(self.agent.folder)
        self.agent.ask("attach", nodes=[self._node(n) for n in NAMES])
        self.settle()

    def _mount(self, name: str) -> None:
        folder = str(self.folder / name)
        if self.disk == "memory":
            how = ["-t", "tmpfs", "-o", "size=16m", "tmpfs"]
        else:
            image = self.folder / f"{name}.image"
            with image.open("wb") as file:
                file.truncate(16 * _MIB)
            subprocess.run(["mkfs.ext4", "-q", "-F", str(image)], check=True)
            how = ["-o", "loop", str(image)]
        subprocess.run(["mount", *how, folder], check=True)
        self._mounted.append(folder)

    def _node(self, name: str) -> dict[str, Any]:
        by_netns = name in self.waiting or name in NAMES[2:]
        find = (
            {"netns": self.network.netns[name]} if by_netns else {"pidfile": str(self.network.pidfiles[name])}
        )
        argv = [
            unprivileged_python(),
            "-E",
            "-s",
            "-S",
            external_network.__file__,
            name,
            str(PORT),
            "::",
            self.network.mark,
        ]
        return {
            "name": name,
            "find": find,
            "ports": {"api": PORT},
            "run": argv,
            "data": str(self.folder / name),
            "log": str(self.folder / f"{name}.log"),
        }

    def space(self, name: str) -> str:
        return f"/run/netns/{self.network.netns[name]}"

    def snapshot(self) -> dict[str, Any]:
        spaces = {
            space: {
                **held,
                "tc": sorted(held["tc"].splitlines()),
                "routes": sorted(held["routes"].splitlines()),
            }
            for space, held in self.network.snapshot()["namespaces"].items()
        }
        return {
            "namespaces": spaces,
            "groups": dict(
                kernel_snapshot.snapshot(marked=f"seatrial.{getattr(self.agent, 'pid', 0)}-").groups
            ),
            "processes": {n: self.rows(n) for n in NAMES},
            "files": {n: _files(self.at(n)) for n in NAMES},
        }

    def end(self, name: str) -> None:
        self._kill(name)
        self.network.start(name, wait=False)

    def replace(self, name: str) -> None:
        """End the node, and start it in a new namespace with the same addresses."""
        self._kill(name)
        self.network.replace_namespace(name, wait=False)

    def _kill(self, name: str) -> None:
        for pid in self.processes(name):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        assert external_network.ended(self.processes(name))

    def close(self) -> None:
        if hasattr(self, "agent"):
            self.agent.close()
        self.network.close()
        for folder in self._mounted:
            deadline = time.monotonic() + 5
            while (
                subprocess.run(["umount", folder], capture_output=True).returncode
                and time.monotonic() < deadline
            ):
                time.sleep(0.05)
        super().close()


STAGES: Mapping[str, type[LabStage] | type[FoundStage]] = {"lab": LabStage, "found": FoundStage}


class StagePool:
    """Stages that were left as they were found, to be used again: making one takes longer than most tests."""

    def __init__(self) -> None:
        self._stages: dict[tuple[str, str], Stage] = {}

    def take(self, network_kind: str, disk: str = "", waiting: Sequence[str] = ()) -> Stage:
        """Return a pooled stage or a new one. It is closed at the end unless the test returns it as clean."""
        kept = None if waiting else self._stages.pop((network_kind, disk), None)
        stage = kept or STAGES[network_kind](disk, waiting)
        stage.clean = False
        return stage

    def put_back(self, stage: Stage) -> None:
        """Keep or close it."""
        if stage.clean and not stage.waiting:
            self._stages[stage.network_kind, stage.disk] = stage
        else:
            stage.close()

    def close(self) -> None:
        """Close all."""
        for stage in self._stages.values():
            stage.close()


def _files(folder: Path) -> list[str]:
    return sorted(name for name in os.listdir(folder) if name != NOTE)
