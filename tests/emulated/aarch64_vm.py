"""Boots an emulated aarch64 machine that runs a test script with the agent's code.

``fetch.sh`` must first download its files to SEATRIAL_EMULATED (default: ``seatrial-emulated`` in the
temporary directory). C programs are cross-compiled. This module downloads nothing.
"""

from __future__ import annotations

import fcntl
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from tests.emulated.initramfs import write_archive

EMULATOR = "qemu-system-aarch64"
COMPILER = "aarch64-linux-gnu-gcc"
PARTS = Path(os.environ.get("SEATRIAL_EMULATED") or Path(tempfile.gettempdir()) / "seatrial-emulated")
MARK = "@result "
HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parents[1]
TARGETS = HERE.parent / "builders" / "clock_targets"
PROGRAMS = {
    "shows": ("shows", ()),
    "shows-static": ("shows", ("-static",)),
    "hammer": ("hammer", ("-static",)),
    "sleepers": ("sleepers", ("-static",)),
    "rawly": ("rawly", ("-static", "-nostdlib", "-fno-stack-protector")),
}
_UNUSED = {
    "test",
    "distutils",
    "unittest",
    "lib2to3",
    "idlelib",
    "ensurepip",
    "pydoc_data",
    "asyncio",
    "xml",
    "email",
}
_WITHIN_S = 830.0
_INIT = """#!/bin/busybox sh
/bin/busybox mount -t proc proc /proc
/bin/busybox mount -t devtmpfs dev /dev
/bin/busybox mount -t tmpfs tmp /tmp
/bin/busybox --install -s /bin
export PATH=/bin:/usr/bin HOME=/tmp
/bin/busybox timeout 800 {python} -E -s -S -B /seatrial/guest_clock_checks.py
/bin/busybox poweroff -f
"""


def why_not() -> str | None:
    """Return why the virtual machine cannot run here, or None."""
    for program, package in ((EMULATOR, "qemu-system-arm"), (COMPILER, "gcc-aarch64-linux-gnu")):
        if not shutil.which(program):
            return f"{program} is not installed (Debian's package {package})"
    if not (PARTS / "complete").exists():
        return f"what the machine is made of is not in {PARTS}: tests/emulated/fetch.sh {PARTS}"
    return None


def boot_once(folder: Path) -> dict[str, Any]:
    """Return the results of all checks. Only the first process to use this folder boots the machine."""
    folder.mkdir(exist_ok=True)
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        kept = folder / "kept.json"
        if not kept.exists():
            kept.write_text(json.dumps(boot(folder)))
    found: dict[str, Any] = json.loads(kept.read_text())
    return found


def boot(folder: Path, only: str = "") -> dict[str, Any]:
    """Return each check's result by name; ``only`` is a comma-separated filter.

    Other output is under ``console``.
    """
    make(folder / "initrd")
    console = folder / "console"
    argv = [
        EMULATOR, "-M", "virt", "-cpu", "max,pauth-impdef=on", "-smp", "2", "-m", "512", "-nic", "none",
        "-display", "none", "-monitor", "none", "-serial", f"file:{console}", "-no-reboot",
        "-kernel", str(PARTS / "boot" / "vmlinuz"), "-initrd", str(folder / "initrd"),
        "-append", f"console=ttyAMA0 quiet panic=-1 SEATRIAL_CHECKS={only}",
    ]  # fmt: skip
    machine = subprocess.Popen(
        argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    try:
        output, _ = machine.communicate(timeout=_WITHIN_S)
        how = f"it ended with {machine.returncode}: {output.decode(errors='replace')}"
    except subprocess.TimeoutExpired:
        how = f"it did not end within {_WITHIN_S:g} s"
    finally:
        machine.kill()
        machine.wait()
    lines = console.read_text(errors="replace").splitlines() if console.exists() else []
    results: dict[str, Any] = {"console": [*[line for line in lines if not line.startswith(MARK)][-60:], how]}
    for line in lines:
        if line.startswith(MARK):
            name, _, value = line.removeprefix(MARK).partition(" ")
            results[name] = json.loads(value)
    (folder / "initrd").unlink()
    return results


def make(out: Path) -> None:
    """Write the machine's first file system: Debian's files, the agent, the script, the programs."""
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        python = next((PARTS / "root/usr/bin").glob("python3.*")).name
        added = root / "seatrial"
        shutil.copytree(CHECKOUT / "faults" / "agent", added / "faults" / "agent", ignore=_no_caches)
        shutil.copy(HERE / "guest_clock_checks.py", added)
        for name, (source, options) in PROGRAMS.items():
            argv = [
                COMPILER,
                "-O2",
                "-pthread",
                "-o",
                str(added / name),
                str(TARGETS / f"{source}.c"),
                *options,
            ]
            subprocess.run(argv, check=True)
        for empty in ("proc", "dev", "tmp"):
            (root / empty).mkdir()
        (root / "init").write_text(_INIT.format(python=python))
        (root / "init").chmod(0o755)
        library = root / "usr" / "lib" / python
        shutil.copytree(PARTS / "root" / "usr" / "lib" / python, library, symlinks=True, ignore=_unused)
        if python == f"python{sys.version_info[0]}.{sys.version_info[1]}":  # else it compiles at every start
            how = [
                "-m",
                "compileall",
                "-q",
                "--invalidation-mode",
                "unchecked-hash",
                str(library),
                str(added),
            ]
            subprocess.run([sys.executable, *how], check=False)
        with open(out, "wb") as file:
            write_archive(file, [(PARTS / "root", ("usr/lib/python3", "usr/share", "var")), (root, ())])


def _no_caches(folder: str, names: list[str]) -> set[str]:
    return {n for n in names if n == "__pycache__"}


def _unused(folder: str, names: list[str]) -> set[str]:
    return _UNUSED & set(names)
