"""Deploys the agent to a container or host through a pipe: the code archive and its commands.

Any image with ``python3`` works, and the agent's version always matches the runner's. The container must be
unconfined, have ``CAPABILITIES``, share the host's PID and cgroup namespaces (for Docker, see
``DOCKER_PRIVILEGES``), and mount the host's ``/run/seatrial`` and ``/sys/fs/cgroup``. Its main process is
``guard``. The runner writes ``archive`` to the stdin of ``unpack``, then runs ``attach`` as the proxy for
each connection.

On a plain host nothing is unpacked: the ``bootstrap_command`` command runs the agent from the
``bootstrap_payload`` bytes, which precede the protocol on stdin.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import tarfile
from collections.abc import Sequence
from functools import cache
from pathlib import Path

AGENT = Path(__file__).resolve().parents[3] / "faults" / "agent"
STATE = "/run/seatrial"
"""The root of the agents' state directories on a host; mounted at the same path in a container."""
HOST_ROOT = "/proc/1/root"
"""The host's root file system, as seen from a container in the host's PID namespace."""
CAPABILITIES = ("NET_ADMIN", "SYS_ADMIN", "SYS_PTRACE", "SYS_NICE", "DAC_READ_SEARCH")
"""The Linux capabilities that the agent needs beyond a root container's defaults."""
_UNCONFINED = ("seccomp=unconfined", "apparmor=unconfined", "systempaths=unconfined", "label=disable")
DOCKER_PRIVILEGES = (
    *(word for name in CAPABILITIES for word in ("--cap-add", name)),
    *(word for option in _UNCONFINED for word in ("--security-opt", option)),
    *("--pid", "host", "--cgroupns", "host", "--network", "host", "--userns", "host"),
)
"""The ``docker run`` options for the agent's container.

``--privileged`` would request capabilities that a nested engine lacks. With ``userns-remap``, the engine
shares host namespaces only with containers that use ``--userns host``.
"""
PATIENCE_S, FIRST_PATIENCE_S = 30.0, 60.0


@cache
def archive() -> bytes:
    """Return the agent's code as a reproducible tar.gz archive."""
    tar_bytes = io.BytesIO()
    with tarfile.open(fileobj=tar_bytes, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for path in [AGENT.parent / "__init__.py", *sorted(AGENT.rglob("*"))]:
            if path.is_file() and "__pycache__" not in path.parts:
                entry = tarfile.TarInfo(path.relative_to(AGENT.parents[1]).as_posix())
                entry.size = path.stat().st_size
                tar.addfile(entry, io.BytesIO(path.read_bytes()))
    return gzip.compress(tar_bytes.getvalue(), mtime=0)


def folder() -> str:
    """Return the agent's code directory in its container, named by hash so that versions never collide."""
    return f"/tmp/seatrial-{hashlib.sha256(archive()).hexdigest()[:12]}"


def unpack() -> list[str]:
    """Return the command that extracts ``archive`` from stdin.

    It reads exactly the archive's length and needs no EOF. It exits with 0 on success, and otherwise prints
    one line to stderr.
    """
    return [*_script_command("unpack"), folder(), str(len(archive()))]


def attach(state: str, run: str) -> list[str]:
    """Return the command that relays stdin and stdout to the agent daemon of state directory ``state``."""
    agent = f"{folder()}/faults/agent/__main__.py"
    return ["python3", "-E", "-s", agent, "attach", "--state", state, "--run", run]


def heal(state: str) -> list[str]:
    """Return the command that applies the undo records in ``state`` and prints a JSON result."""
    return ["python3", "-E", "-s", f"{folder()}/faults/agent/__main__.py", "heal", "--state", state]


def guard(state: str, *, patience_s: float = PATIENCE_S, first_s: float = FIRST_PATIENCE_S) -> list[str]:
    """Return the command for the main process of the agent's container, which keeps that container alive.

    The process exits once no agent daemon in the container has locked the state directory ``state`` for
    ``patience_s`` (``first_s`` at startup). On SIGTERM it exits immediately, unless a daemon still has to
    heal.
    """
    return [*_script_command("guard"), state, str(patience_s), str(first_s)]


def bootstrap_command(words: Sequence[str]) -> list[str]:
    """Return the command that runs the agent as root on a host without Seatrial installed.

    ``words`` are the agent's arguments, such as ``attach …``.
    """
    return ["python3", "-E", "-s", "-c", _BOOTSTRAP, str(len(archive())), *words]


@cache
def bootstrap_payload() -> bytes:
    """Return the loader and code archive that a ``bootstrap_command`` command reads first from stdin."""
    # The bootstrap executes only the first line, so the loader's source is quoted as one ASCII literal.
    return f"exec({(AGENT / 'bootstrap' / 'piped.py').read_text()!a})\n".encode() + archive()


_BOOTSTRAP = "; ".join(
    (
        "import os, shutil, sys",
        'old = "seatrial: the agent needs Python 3.9 or newer, and this host has " + sys.version.split()[0]',
        "sys.version_info < (3, 9) and sys.exit(old)",
        'us = [sys.executable] + open("/proc/self/cmdline").read().split(chr(0))[1:-1]',
        'way = "SSH_CONNECTION=" + os.environ.get("SSH_CONNECTION", "")',
        'user = os.geteuid() and "SUDO_UID" not in os.environ',
        'user and not shutil.which("sudo") and sys.exit("seatrial: log in as root: this host has no sudo")',
        'user and os.execvp("sudo", ["sudo", "-n", "env", way] + us)',
        'exec(open(0, "rb", 0, closefd=False).readline())',
    )
)
"""The bootstrap: one line that is safe in any login shell and parses on older Python versions."""


def _script_command(script: str) -> list[str]:
    """Return a ``python3 -c`` command for a script that runs before the agent is unpacked."""
    return ["python3", "-c", (AGENT / "bootstrap" / f"{script}.py").read_text()]
