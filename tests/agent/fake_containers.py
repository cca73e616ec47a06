"""Fake containers and pods, without a runtime: cgroups with runtime-style names, and pod sandboxes."""

from __future__ import annotations

import contextlib
import os
import secrets
import shlex
import shutil
import subprocess
import uuid
from pathlib import Path

from tests.external_network import ExternalNetwork

GROUPS = next(p for p in ("/sys/fs/cgroup/pids", "/sys/fs/cgroup") if os.path.exists(f"{p}/cgroup.procs"))


class FakeContainers(ExternalNetwork):
    """An ``ExternalNetwork`` whose nodes are containers or, with ``pods``, single-container pods.

    ``ids`` (containers), ``uids`` and ``sandboxes`` (pods) are keyed by node name.
    """

    def __init__(self, count: int, *, pods: bool = False, shared: bool | int = 0) -> None:
        super().__init__(count, shared=shared)
        self.ids = {n: secrets.token_hex(32) for n in self.names}
        self.uids = {n: str(uuid.uuid4()) for n in self.names} if pods else {}
        self.sandboxes: dict[str, subprocess.Popen[bytes]] = {}

    def find(self, name: str) -> dict[str, str]:
        """Return the ``find`` selector for a node."""
        return {"pod": self.uids[name]} if self.uids else {"container": self.ids[name]}

    def _above(self, name: str) -> str:
        inner = f"kubepods/burstable/pod{self.uids[name]}" if self.uids else "docker"
        return f"{GROUPS}/{self.mark}/{inner}"

    def start(self, name: str, *, wait: bool = True) -> int:
        """Start the node's program in its container, for a pod after its sandbox."""
        if self.uids and (name not in self.sandboxes or self.sandboxes[name].poll() is not None):
            self._make_sandbox(name)
        pid = super().start(name, wait=False)
        self._put(pid, f"{self._above(name)}/{self.ids[name]}")
        if wait:
            self._await(name, self._processes[name])
        return pid

    def _make_sandbox(self, name: str) -> None:
        program = self.folder / "pause"
        if not program.exists():
            shutil.copy(str(shutil.which("sleep")), program)
        argv = ["nsenter", f"--net=/run/netns/{self.netns[name]}", str(program), "10000"]
        self.sandboxes[name] = subprocess.Popen(argv, start_new_session=True)
        self._put(self.sandboxes[name].pid, f"{self._above(name)}/{secrets.token_hex(32)}")
        while Path(f"/proc/{self.sandboxes[name].pid}/comm").read_text() != "pause\n":
            pass

    def _put(self, pid: int, group: str) -> None:
        os.makedirs(group, exist_ok=True)
        with contextlib.suppress(ProcessLookupError):  # it was killed at once
            Path(group, "cgroup.procs").write_text(str(pid))

    def back(self, name: str) -> list[str]:
        """A command that starts the node's program in its container, as an engine's client would."""
        line = Path(f"/proc/{self.pids[name]}/cmdline").read_bytes().rstrip(b"\0").decode().split("\0")
        enter = f"nsenter --net=/run/netns/{self.netns[name]} {shlex.join(line)}"
        begin = f"echo $$ > {self._above(name)}/{self.ids[name]}/cgroup.procs; exec {enter}"
        return ["sh", "-c", f"setsid sh -c {shlex.quote(begin)} >/dev/null 2>&1 &"]

    def replace(self, name: str, *, wait: bool = True) -> None:
        """Replace a node's container or pod by one with a new ID, namespace and processes."""
        self.ids[name] = secrets.token_hex(32)
        if self.uids:
            self.uids[name] = str(uuid.uuid4())
            self.sandboxes[name].kill()
            self.sandboxes[name].wait()
        self.replace_namespace(name, wait=wait)

    def close(self) -> None:
        """End everything, and remove the groups."""
        for sandbox in self.sandboxes.values():
            sandbox.kill()
            sandbox.wait()
        super().close()
        for folder, _, _ in os.walk(f"{GROUPS}/{self.mark}", topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(folder)
