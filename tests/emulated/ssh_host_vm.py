"""An emulated x86_64 Debian host with systemd and sshd, which can be rebooted at any time.

Devnet nodes run as units that start at boot. ``fetch_host.sh`` downloads the host's files. The host is
reachable only through a loopback port.
"""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

from tests.builders.devnet_nodes import config_of
from tests.emulated.initramfs import write_archive

EMULATOR = "qemu-system-x86_64"
PARTS = Path(os.environ.get("SEATRIAL_EMULATED_HOST", f"{tempfile.gettempdir()}/seatrial-emulated-host"))
ROOT = Path(__file__).resolve().parents[2]
FILES = Path(__file__).resolve().parent / "files"
VIRTIO = ("virtio_ring", "virtio", "virtio_pci_legacy_dev", "virtio_pci_modern_dev", "virtio_pci")
MODULES = (*VIRTIO, "virtio_blk")
"""Of the kernel, in the order in which they are loaded: then there is a disk."""
FOLDERS = ("dev", "proc", "sys", "run", "tmp", "root", "var/log", "var/lib/chain", "etc/chain", "etc/ssh")
LAYER_S = 8.0
MASKED = (
    "dev-hugepages.mount", "dev-mqueue.mount", "kmod-static-nodes.service",
    "proc-sys-fs-binfmt_misc.automount", "sys-fs-fuse-connections.mount", "sys-kernel-config.mount",
    "sys-kernel-debug.mount", "sys-kernel-tracing.mount", "systemd-binfmt.service",
    "systemd-modules-load.service", "systemd-network-generator.service", "systemd-pstore.service",
    "systemd-random-seed.service", "systemd-repart.service", "systemd-udev-trigger.service",
    "systemd-udevd-control.socket", "systemd-udevd-kernel.socket", "systemd-udevd.service",
    "systemd-update-utmp.service", "user@.service",
)  # fmt: skip
"""Units that only take time here."""
_LINE = "console=ttyS0 quiet panic=1 mitigations=off systemd.getty_auto=no systemd.unit=multi-user.target"
_INIT = """#!/busybox sh
/busybox mount -t devtmpfs dev /dev
for module in {modules}; do /busybox insmod /$module.ko; done
until [ -e /dev/vda ]; do /busybox usleep 50000; done
/busybox mount -t ext4 -o noatime /dev/vda /root
exec /busybox switch_root /root /lib/systemd/systemd
"""
_CLIENT = """
Host chain
    HostName 127.0.0.1
    Port {port}
    User root
    IdentityFile {folder}/key
    IdentitiesOnly yes
    IdentityAgent none
    UserKnownHostsFile {folder}/known_hosts
    GlobalKnownHostsFile /dev/null
    StrictHostKeyChecking yes
"""


def why_not() -> str | None:
    """Return why the emulated host cannot run here, or None."""
    if not shutil.which(EMULATOR):
        return f"{EMULATOR} is not installed (Debian's package qemu-system-x86)"
    if not (PARTS / "complete").exists():
        return f"what the host is made of is not in {PARTS}: tests/emulated/fetch_host.sh {PARTS}"
    return None


class EmulatedHost:
    """A running host with the nodes ``names``; ``config`` is ssh's, which knows it as ``chain``."""

    def __init__(self, folder: Path, names: tuple[str, ...] = ("n1", "n2", "n3")) -> None:
        self.folder, self.names = folder, names
        self._genesis = time.clock_gettime(time.CLOCK_REALTIME)
        self.config, self.console = folder / "config", folder / "console"
        with socket.create_server(("127.0.0.1", 0)) as free:
            self._port = free.getsockname()[1]
        self._make()
        masked = " ".join(f"systemd.mask={unit}" for unit in MASKED)
        argv = [
            EMULATOR, "-accel", "tcg", "-cpu", "max", "-smp", "1", "-m", "768",
            "-display", "none", "-serial", f"file:{self.console}",
            "-qmp", f"unix:{folder}/monitor,server=on,wait=off",
            "-netdev", f"user,id=net,restrict=on,hostfwd=tcp:127.0.0.1:{self._port}-:22",
            "-device", "virtio-net-pci,netdev=net,romfile=",
            "-drive", f"file={folder}/disk,format=raw,if=virtio,cache=unsafe",
            "-kernel", str(PARTS / "vmlinuz"), "-initrd", str(folder / "initrd"),
            "-append", f"{_LINE} {masked}",
        ]  # fmt: skip
        with open(folder / "said", "wb") as log:
            self._machine = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stderr=log)

    def _make(self) -> None:
        """Build the host's disk image and the initramfs that mounts it."""
        for key in ("key", "host_key"):
            _run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(self.folder / key))
        host_key = " ".join((self.folder / "host_key.pub").read_text().split()[:2])
        (self.folder / "known_hosts").write_text(f"[127.0.0.1]:{self._port} {host_key}\n")
        self.config.write_text(_CLIENT.format(port=self._port, folder=self.folder))
        root = self.folder / "root"
        _run("cp", "-a", "--link", str(PARTS / "root"), str(root))
        shutil.copytree(FILES, root, dirs_exist_ok=True, symlinks=True)
        for name in FOLDERS:
            (root / name).mkdir(parents=True, exist_ok=True)
        shutil.copy(self.folder / "host_key", root / "etc/ssh/host_key")
        shutil.copy(self.folder / "key.pub", root / "etc/ssh/authorized_keys")
        code = shutil.ignore_patterns("__pycache__")
        shutil.copytree(ROOT / "runner/devnet", root / "opt/chain/runner/devnet", ignore=code)
        (root / "opt/chain/runner/__init__.py").touch()
        _run("chroot", str(root), "python3", "-m", "compileall", "-q", "/opt/chain")
        wants = root / "etc/systemd/system/multi-user.target.wants"
        wants.mkdir()
        (wants / "ssh.service").symlink_to("/lib/systemd/system/ssh.service")
        for name in self.names:
            (root / f"etc/chain/{name}.json").write_text(json.dumps(self._node(name)))
            (wants / f"chain@{name}.service").symlink_to("/etc/systemd/system/chain@.service")
        _run("/sbin/mke2fs", "-q", "-t", "ext4", "-d", str(root), str(self.folder / "disk"), "400M")
        shutil.rmtree(root)
        (modules,) = (PARTS / "root/lib/modules").iterdir()
        first = self.folder / "first"
        (first / "dev").mkdir(parents=True)
        (first / "root").mkdir()
        for name in MODULES:
            (found,) = modules.rglob(f"{name}.ko")
            shutil.copy(found, first)
        shutil.copy(PARTS / "root/bin/busybox", first)
        (first / "init").write_text(_INIT.format(modules=" ".join(MODULES)))
        (first / "init").chmod(0o755)
        with open(self.folder / "initrd", "wb") as file:
            write_archive(file, [(first, ())])

    def _node(self, name: str) -> dict[str, Any]:
        addresses = {n: f"10.77.0.{i}" for i, n in enumerate(self.names, 1)}
        data = f"/var/lib/chain/{name}"
        return config_of(name, addresses, genesis=self._genesis, layer_s=LAYER_S, data=data)

    def run(self, command: str, *, within_s: float = 120) -> str:
        """Run a command on the host and return its output. Raises AssertionError on failure.

        During a trial, the agent has priority on the only CPU, and a login can take half a minute.
        """
        argv = ["ssh", "-F", str(self.config), "-oBatchMode=yes", "chain", command]
        done = subprocess.run(
            argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=within_s, check=False
        )
        assert done.returncode == 0, f"{command}: {done.stderr}{self.last()}"
        return done.stdout

    def state(self) -> dict[str, Any]:
        """Return the reachable pairs (``reached``, as ``n1n2``), Seatrial's leftovers (``ours``) and
        ``boot``.
        """
        state: dict[str, Any] = json.loads(self.run("chain-state"))
        return state

    def wait(self, within_s: float = 240) -> None:
        """Wait until all nodes run and respond. Raises AssertionError."""
        until = time.monotonic() + within_s
        while True:
            try:
                self.run("true", within_s=15)  # QEMU accepts a connection even while the host is down
                if len(self.state()["reached"]) == len(self.names) ** 2:
                    return
            except AssertionError, subprocess.TimeoutExpired:
                if time.monotonic() > until or self._machine.poll() is not None:
                    raise
            assert time.monotonic() <= until, f"the nodes do not reach each other{self.last()}"
            time.sleep(1)

    def reset(self) -> None:
        """Simulate a brief power failure."""
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.settimeout(60)
            monitor.connect(str(self.folder / "monitor"))
            for command in ("qmp_capabilities", "system_reset"):
                monitor.sendall(json.dumps({"execute": command}).encode() + b"\n")
            with monitor.makefile() as stream:
                assert any('"RESET"' in line for line in stream)

    def last(self) -> str:
        """Return the latest console output, for error messages."""
        return self.console.read_text(errors="replace")[-3000:] if self.console.exists() else ""

    def close(self) -> None:
        """Remove the host."""
        self._machine.kill()
        self._machine.wait()


def _run(*argv: str) -> None:
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{' '.join(argv)}: {done.stderr}"
