"""Test hosts with one OpenSSH server each, attached to an externally created network.

A host has its own network namespace, or shares a node's namespace and can then be rebooted. Keys,
configuration, known hosts and sshd's account are private to the tests; the machine's own are neither read nor
changed. The client connects from the namespace of the network's switch.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.external_network import ExternalNetwork

FETCHED = Path(os.environ.get("SEATRIAL_SSHD", f"{tempfile.gettempdir()}/seatrial-sshd"))
"""Where Debian's package may have been unpacked, so that none need be installed."""
CLIENT, FIRST = 250, 200
_SERVER = """
Port 22
ListenAddress {address}
HostKey {folder}/host_key
AuthorizedKeysFile {folder}/key.pub
PidFile none
StrictModes no
UsePAM no
PasswordAuthentication no
PermitRootLogin prohibit-password
MaxStartups 100
"""
_PROXY_SCRIPT = """
import socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2])), 10) as stream, socket.socket(fileno=1) as ssh:
    socket.send_fds(ssh, [b"x"], [stream.fileno()])
"""
"""Hands ssh a connection that was made in another namespace."""
_CLIENT = """
Host *
    IdentityFile {folder}/key
    IdentitiesOnly yes
    IdentityAgent none
    UserKnownHostsFile {folder}/known_hosts
    GlobalKnownHostsFile /dev/null
    StrictHostKeyChecking yes
    User root
    ProxyCommand nsenter --net=/run/netns/{client} {python} -E -s -S {folder}/way.py %h %p
    ProxyUseFdpass yes
"""


def _sshd() -> str:
    for path in ("/usr/sbin/sshd", f"{FETCHED}/usr/sbin/sshd"):
        if os.access(path, os.X_OK):
            return path
    pytest.skip("sshd is missing (Debian: openssh-server)")


class Hosts:
    """SSH hosts named ``names``, next to the nodes of ``network`` or each running the node of its name.

    ``addresses`` are the hosts' addresses, and ``config`` is the client configuration. Each host has its own
    ``/run/seatrial`` (``records``). ``shell`` is the login shell, and ``more`` is added to the servers'
    configuration.
    """

    def __init__(
        self, network: ExternalNetwork, names: Sequence[str], *, shell: str = "/bin/sh", more: str = ""
    ) -> None:
        self._sshd, self._network, self.names = _sshd(), network, tuple(names)
        self.folder = Path(tempfile.mkdtemp(prefix="seatrial-hosts-"))
        self.config = self.folder / "config"
        self._below = network.addresses["n1"][0].rpartition(".")[0]
        self.addresses = {name: f"{self._below}.{FIRST + i}" for i, name in enumerate(names)}
        self.addresses |= {name: network.addresses[name][0] for name in names if name in network.names}
        self.spaces = {name: f"{network.mark}-{name}" for name in names}
        self.records = {name: self.folder / "run" / name for name in names}
        self._shell, self._more = shell, more
        self._servers: dict[str, subprocess.Popen[bytes]] = {}
        try:
            self._make()
        except BaseException:
            self.close()
            raise

    def _make(self) -> None:
        for key in ("key", "host_key"):
            _run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(self.folder / key))
        host_key = " ".join((self.folder / "host_key.pub").read_text().split()[:2])
        known = [f"{address} {host_key}\n" for address in self.addresses.values()]
        (self.folder / "known_hosts").write_text("".join(known))
        about = {"folder": self.folder, "client": self._network.switch, "python": sys.executable}
        self.config.write_text(_CLIENT.format(**about))
        (self.folder / "way.py").write_text(_PROXY_SCRIPT)
        accounts = f"root:x:0:0:root:/root:{self._shell}\nsshd:x:65533:65534::/run/sshd:/usr/sbin/nologin\n"
        (self.folder / "passwd").write_text(accounts)
        _run("ip", "-n", self._network.switch, "addr", "add", f"{self._below}.{CLIENT}/24", "dev", "br0")
        for i, name in enumerate(self.names):
            self.records[name].mkdir(parents=True)
            if name in self._network.names:
                self.start(name)
                continue
            space, link = self.spaces[name], f"h{i}"
            _run("ip", "netns", "add", space)
            _run("ip", "-n", space, "link", "set", "lo", "up")
            peer = ("type", "veth", "peer", "name", "eth0", "netns", space)
            _run("ip", "-n", self._network.switch, "link", "add", link, *peer)
            _run("ip", "-n", self._network.switch, "link", "set", link, "master", "br0", "up")
            _run("ip", "-n", space, "addr", "add", f"{self.addresses[name]}/24", "dev", "eth0")
            _run("ip", "-n", space, "link", "set", "eth0", "up")
            self.start(name)

    def start(self, name: str) -> None:
        """Start a host's server, and wait until it listens."""
        config = self.folder / f"{name}.conf"
        config.write_text(_SERVER.format(address=self.addresses[name], folder=self.folder) + self._more)
        log = self.folder / f"{name}.log"
        script = (
            'mount --bind "$1" /etc/passwd && mkdir -p /run/sshd /run/seatrial && '
            'mount --bind "$2" /run/seatrial && shift 2 && exec "$@"'
        )
        server = (self._sshd, "-D", "-f", str(config), "-E", str(log))
        inside = ("nsenter", f"--net=/run/netns/{self.spaces[name]}", "unshare", "--mount", "--propagation")
        libraries = {"LD_LIBRARY_PATH": f"{FETCHED}/usr/lib/{os.uname().machine}-linux-gnu"}
        shell = ("sh", "-c", script, "sh")
        self._servers[name] = subprocess.Popen(
            [*inside, "slave", *shell, str(self.folder / "passwd"), str(self.records[name]), *server],
            env={**os.environ, **(libraries if self._sshd.startswith(str(FETCHED)) else {})},
            start_new_session=True,
        )
        until = time.monotonic() + 60
        while self._ssh(name, "true").returncode:
            if time.monotonic() > until or self._servers[name].poll() is not None:
                log_text = log.read_text() if log.exists() else ""
                raise AssertionError(f"no sshd on {name}: {self._ssh(name, 'true').stderr!r} {log_text}")
            time.sleep(0.1)

    def stop(self, name: str, *, sessions: bool = False) -> None:
        """End a host's server; sessions go on, as with systemd, unless they are to end too."""
        server = self._servers.pop(name)
        own = _sessions(server.pid) if sessions else []
        server.terminate()
        server.wait(10)
        _kill(own)

    def end_sessions(self, name: str) -> None:
        """End a host's sessions, leaving its server running."""
        _kill(_sessions(self._servers[name].pid))

    def reboot(self, name: str) -> None:
        """Reboot a host that runs a node. No earlier process, rule or record remains."""
        self._servers.pop(name).kill()
        self._network.end_all(self.spaces[name])
        self._network.replace_namespace(name)
        shutil.rmtree(self.records[name])
        self.records[name].mkdir()
        self.start(name)

    def _ssh(self, name: str, command: str) -> subprocess.CompletedProcess[bytes]:
        argv = ["ssh", "-F", str(self.config), "-oBatchMode=yes", self.addresses[name], command]
        return subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=90, check=False)

    def close(self) -> None:
        """Stop the servers and remove the hosts; processes left in their namespaces had been detached."""
        for name in list(self._servers):
            self.stop(name)
        for space in set(self.spaces.values()) - set(self._network.netns.values()):
            subprocess.run(["ip", "netns", "del", space], capture_output=True, check=False)
        shutil.rmtree(self.folder, ignore_errors=True)


def _sessions(server: int) -> list[int]:
    """Return the server's per-session processes."""
    found, pending = [], [server]
    while pending:
        pid = pending.pop()
        with contextlib.suppress(OSError):
            children = map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())
            pending += [p for p in children if Path(f"/proc/{p}/comm").read_text() == "sshd\n"]
        found.append(pid)
    return found[1:]


def _kill(pids: Sequence[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def _run(*argv: str) -> None:
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{' '.join(argv)}: {done.stderr}"
