"""Boots User-Mode Linux on this machine's file system to run one test script."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

KERNEL = "linux.uml"
MODULES = Path("/usr/lib/uml/modules")
HERE = Path(__file__).resolve().parent
_WITHIN_S = 110.0


def why_not() -> str | None:
    """Return why the virtual machine cannot run here, or None."""
    if not shutil.which(KERNEL) or not MODULES.is_dir():
        return "User-Mode Linux is not installed (Debian's package user-mode-linux)"
    missing = [
        p for p in ("tc", "ip", "nft", "cc") if not shutil.which(p, path=os.defpath + ":/sbin:/usr/sbin")
    ]
    return f"{', '.join(missing)} is missing here" if missing else None


def boot_once(folder: Path, script: str = "guest_netem_checks.py") -> dict[str, Any]:
    """Return the results of all checks. Only the first process to use this folder boots the machine."""
    folder.mkdir(exist_ok=True)
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        kept = folder / "kept.json"
        if not kept.exists():
            kept.write_text(json.dumps(_try(folder, script)))
    found: dict[str, Any] = json.loads(kept.read_text())
    assert "error" not in found, found["error"]
    return found


def _try(folder: Path, script: str) -> dict[str, Any]:
    try:
        return boot(folder, script)
    except AssertionError as problem:
        return {"error": str(problem)}


def boot(folder: Path, script: str) -> dict[str, Any]:
    """The results of all checks; ``folder`` is used for the files of the machine. Raises AssertionError."""
    out, own = folder / "out", folder / "uml"
    out.mkdir()
    own.mkdir()
    registers = folder / "registers.so"
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", registers, HERE / "registers.c"], check=True)
    settings = {
        "SEATRIAL_OUT": out,
        "SEATRIAL_PATH": str(HERE.parents[1]),
        "SEATRIAL_PYTHON": sys.executable,
        "SEATRIAL_SCRIPT": HERE / script,
    }
    argv = [
        KERNEL, "mem=256M", "root=/dev/root", "rootfstype=hostfs", "rootflags=/", "ro", "quiet", "con=null",
        "con0=null,fd:1", f"uml_dir={own}", f"init={HERE / 'init'}",
        *(f"{k}={v}" for k, v in settings.items()),
    ]  # fmt: skip
    with open(folder / "said", "wb") as log:
        machine = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            env={**os.environ, "TMPDIR": str(folder), "LD_PRELOAD": str(registers)},
        )
        try:
            machine.wait(_WITHIN_S)
        except subprocess.TimeoutExpired:
            log.write(f"it did not end within {_WITHIN_S:g} s".encode())
        finally:  # it is several processes of this machine; all of them are in a session of their own
            with contextlib.suppress(ProcessLookupError):
                os.killpg(machine.pid, signal.SIGKILL)
            machine.wait()
    results = out / "results.json"
    console = (out / "console").read_text() if (out / "console").exists() else ""
    last = (folder / "said").read_text(errors="replace")[-4000:]
    assert results.exists(), f"User-Mode Linux gave no results:\n{last}\n{console}"
    found: dict[str, Any] = json.loads(results.read_text())
    assert "error" not in found, f"{found['error']}\n{console}"
    return found
