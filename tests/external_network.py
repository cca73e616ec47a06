"""A network built without Seatrial: named namespaces on a bridge, with programs and firewall rules.

``snapshot`` captures its kernel state for comparison before and after a test. Run as a program, this module
is the node, which responds to HTTP and datagrams on ``PORT``.
"""

from __future__ import annotations

import contextlib
import ctypes
import hashlib
import json
import os
import selectors
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

PORT = 7000
"""Of every node's program, TCP and UDP."""
_PROBE_PORT = 5
_libc = ctypes.CDLL(None, use_errno=True)
_OWN_RULES = """
table inet own {
    set friends { type ipv4_addr; elements = { 192.0.2.1, 192.0.2.2 } }
    chain input { type filter hook input priority 10; policy accept; ip saddr 203.0.113.7 drop; }
    chain early { type filter hook prerouting priority -300; policy accept; ip saddr @friends accept; }
}
table ip mine {
    chain out { type filter hook output priority 0; policy accept; tcp dport 9999 drop; }
}
"""
_made = 0


class ExternalNetwork:
    """``count`` nodes n1, n2, … that run when the block is entered; everything is gone when it is left.

    ``ipv6``: True gives each node an address of both kinds, ``"only"`` no IPv4 address at all. ``shared``:
    so many of the first nodes (True: all) live in one namespace, each with an address of its own on a link
    ``eth{i}`` and with a port of its own (``ports``). Needs root. Attributes, by node name: ``addresses`` (a
    list each, IPv4 first), ``pids``, ``mark`` (the last word of their command lines),
    ``netns`` (names below /run/netns), ``pidfiles``, ``ports``; ``folder`` holds pid files and logs.
    """

    def __init__(self, count: int, ipv6: bool | str = False, *, shared: bool | int = 0) -> None:
        global _made
        _made += 1
        self.mark = f"hm{os.getpid()}x{_made}"
        self._net = (os.getpid() * 7 + _made) % 250 + 1
        self.names = [f"n{i}" for i in range(1, count + 1)]
        self.shared = set(self.names if shared is True else self.names[:shared])
        self.netns = {n: f"{self.mark}-{'all' if n in self.shared else n}" for n in self.names}
        self.switch = f"{self.mark}-switch"
        self.addresses = {n: self._addresses(i, ipv6) for i, n in enumerate(self.names, 1)}
        self.ports = {n: PORT + (i if n in self.shared else 0) for i, n in enumerate(self.names, 1)}
        self.pids: dict[str, int] = {}
        self.folder = Path()
        self.pidfiles: dict[str, Path] = {}
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._supervised: set[str] = set()
        self._supervisor: threading.Thread | None = None
        self._lock = threading.RLock()
        self._ending = threading.Event()
        self._groups: list[str] = []

    def _addresses(self, i: int, ipv6: bool | str) -> list[str]:
        four = [] if ipv6 == "only" else [f"10.88.{self._net}.{i}"]
        return four + ([f"fd88:{self._net:x}::{i:x}"] if ipv6 else [])

    # --- making

    def __enter__(self) -> ExternalNetwork:
        self.folder = Path(tempfile.mkdtemp(prefix="handmade-"))
        os.chmod(self.folder, 0o755)
        self.pidfiles = {n: self.folder / f"{n}.pid" for n in self.names}
        try:
            self._make()
            for name in self.names:
                self.start(name)
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _make(self) -> None:
        for space in dict.fromkeys([self.switch, *self.netns.values()]):
            _run("ip", "netns", "add", space)
            _run("ip", "-n", space, "link", "set", "lo", "up")
        _run("ip", "-n", self.switch, "link", "add", "br0", "type", "bridge")
        _run("ip", "-n", self.switch, "link", "set", "br0", "addrgenmode", "none", "up")
        for i, name in enumerate(self.names, 1):
            self._link(i, name)
        for space in dict.fromkeys(self.netns.values()):
            _run("ip", "netns", "exec", space, "nft", "-f", "-", text=_OWN_RULES)

    def _link(self, i: int, name: str) -> None:
        space, link = self.netns[name], self.link_of(name)
        peer = ("type", "veth", "peer", "name", link, "netns", space)
        _run("ip", "-n", self.switch, "link", "add", f"v{i}", *peer)
        _run("ip", "-n", self.switch, "link", "set", f"v{i}", "master", "br0", "addrgenmode", "none", "up")
        for one in self.addresses[name]:
            more = ("/64", "nodad") if ":" in one else ("/24",)
            _run("ip", "-n", space, "addr", "add", one + more[0], "dev", link, *more[1:])
        _run("ip", "-n", space, "link", "set", link, "addrgenmode", "none", "up")

    def link_of(self, name: str) -> str:
        """The name of the node's link in its namespace."""
        return f"eth{self.names.index(name) + 1}" if name in self.shared else "eth0"

    # --- programs

    def start(self, name: str, *, wait: bool = True) -> int:
        """Start the node's program in a new session, write its PID file and return the PID.

        With ``wait``, wait until it responds.
        """
        with self._lock:
            argv = [sys.executable, "-E", "-s", "-S", __file__, name, str(self.ports[name])]
            argv += [self._bound(name), self.mark]
            with open(self.folder / f"{name}.log", "ab") as log:
                process = subprocess.Popen(
                    ["nsenter", f"--net=/run/netns/{self.netns[name]}", *argv],
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    start_new_session=True,
                )
            self._processes[name] = process
            self.pids[name] = process.pid
            self.pidfiles[name].write_text(f"{process.pid}\n")
        if wait:
            self._await(name, process)
        return process.pid

    def _bound(self, name: str) -> str:
        """Return the listen address: the node's own in a shared namespace, otherwise the wildcard."""
        return self.addresses[name][0] if name in self.shared else "::"

    def _await(self, name: str, process: subprocess.Popen[bytes]) -> None:
        deadline = time.monotonic() + 20
        to = self._bound(name) if name in self.shared else "::1"
        while time.monotonic() < deadline and process.poll() is None:
            try:
                self.inside(name, lambda: socket.create_connection((to, self.ports[name]), 1).close())
                return
            except OSError:
                time.sleep(0.02)
        if process.poll() is None:
            raise AssertionError(f"{name} did not begin: {(self.folder / f'{name}.log').read_text()}")

    def end(self, name: str) -> None:
        """Kill the node's program and wait for its end."""
        process = self._processes[name]
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        process.wait(10)

    def supervise(self, *names: str) -> None:
        """Restart these nodes within a few hundredths of a second whenever they exit."""
        self._supervised |= set(names)
        if self._supervisor is None:
            self._supervisor = threading.Thread(target=self._supervise, daemon=True)
            self._supervisor.start()

    def _supervise(self) -> None:
        while not self._ending.wait(0.03):
            for name in list(self._supervised):
                if self._processes[name].poll() is not None and not self._ending.is_set():
                    with contextlib.suppress(AssertionError):  # it was ended while it began: once more
                        self.start(name)

    def group(self, name: str, controller: str = "pids") -> str:
        """Move the node's processes into a new cgroup, and return its path below the mount point."""
        path = f"/sys/fs/cgroup/{controller}/{self.mark}-{name}"
        os.mkdir(path)
        self._groups.append(path)
        Path(path, "cgroup.procs").write_text(str(self.pids[name]))
        return path

    # --- changes by others

    def replace_namespace(self, name: str, *, wait: bool = True) -> None:
        """End the node, give it a new namespace under the same name and addresses, and start it there."""
        self._supervised.discard(name)
        self.end(name)
        i = self.names.index(name) + 1
        subprocess.run(["ip", "-n", self.switch, "link", "del", f"v{i}"], capture_output=True, check=False)
        subprocess.run(["ip", "netns", "del", self.netns[name]], capture_output=True, check=False)
        _run("ip", "netns", "add", self.netns[name])
        _run("ip", "-n", self.netns[name], "link", "set", "lo", "up")
        self._link(i, name)
        _run("ip", "netns", "exec", self.netns[name], "nft", "-f", "-", text=_OWN_RULES)
        self.start(name, wait=wait)

    def replace_address(self, name: str, new: str) -> None:
        """Replace the node's addresses by this one."""
        space, link = self.netns[name], self.link_of(name)
        for one in self.addresses[name]:
            _run("ip", "-n", space, "addr", "del", one + ("/64" if ":" in one else "/24"), "dev", link)
        more = ("/64", "nodad") if ":" in new else ("/24",)
        _run("ip", "-n", space, "addr", "add", new + more[0], "dev", link, *more[1:])
        self.addresses[name] = [new]

    # --- looking

    def inside(self, name: str, call: Callable[[], Any]) -> Any:
        """The value of ``call`` in the node's network namespace."""
        return inside(f"/run/netns/{self.netns[name]}", call)

    def everything(self) -> set[tuple[str, str]]:
        """Return all ordered pairs of nodes."""
        return {(a, b) for a in self.names for b in self.names if a != b}

    def reach(self, port: int | None = None, timeout_s: float = 0.5) -> set[tuple[str, str]]:
        """Return the ordered pairs (a, b) for which a datagram from any address of a reaches any address of
        b. The datagrams go to ``port`` (default 5), which must be unused. Returns as soon as all have
        arrived.
        """
        to = port or _PROBE_PORT
        owner = {a: n for n, all_of in self.addresses.items() for a in all_of}
        socks = {a: self.inside(n, lambda a=a: _bound_udp(a, to)) for a, n in owner.items()}
        mark = os.urandom(8)
        seen: set[tuple[str, str]] = set()
        with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
            for a, sock in socks.items():
                stack.enter_context(sock)
                selector.register(sock, selectors.EVENT_READ, owner[a])
            for _ in range(2):  # the first packet may be lost during neighbour resolution
                for a, sock in socks.items():
                    for b in owner:
                        if owner[a] != owner[b] and (":" in a) == (":" in b):
                            with contextlib.suppress(OSError):
                                sock.sendto(mark, (b, to))
            deadline, most = time.monotonic() + timeout_s, len(self.everything())
            while len(seen) < most and (left := deadline - time.monotonic()) > 0:
                for key, _ in selector.select(left):
                    data, sender = key.fileobj.recvfrom(64)  # type: ignore[union-attr]
                    if data == mark:
                        seen.add((owner[sender[0]], key.data))
        return seen

    def ask(self, a: str, b: str, timeout_s: float = 1.0) -> dict[str, Any] | None:
        """Return the response of b's program to an HTTP request from a; None without a response."""
        host = self.addresses[b][0]

        def get() -> bytes:
            with socket.create_connection((host, self.ports[b]), timeout_s) as stream:
                stream.sendall(b"GET / HTTP/1.0\r\n\r\n")
                return b"".join(iter(lambda: stream.recv(4096), b""))

        try:
            return dict(json.loads(self.inside(a, get).split(b"\r\n\r\n", 1)[1]))
        except OSError, IndexError:
            return None

    def snapshot(self) -> dict[str, Any]:
        """Everything the kernel holds of this network: by namespace its packet filter, qdiscs, links,
        addresses and routes, by node its processes with state, cgroups and a digest of the vDSO.
        """
        spaces = dict.fromkeys([self.switch, *self.netns.values()])
        return {
            "namespaces": {space: _of_namespace(space) for space in spaces},
            "processes": {name: self._of_processes(name) for name in self.names},
        }

    def _of_processes(self, name: str) -> list[dict[str, Any]]:
        inode = os.stat(f"/run/netns/{self.netns[name]}").st_ino
        found = []
        for pid in [int(p) for p in os.listdir("/proc") if p.isdecimal()]:
            with contextlib.suppress(OSError):
                if os.stat(f"/proc/{pid}/ns/net").st_ino == inode and (
                    name not in self.shared or os.getsid(pid) == self.pids[name]
                ):
                    found.append({"pid": pid, **of_process(pid)})
        return found

    # --- taking away

    def close(self) -> None:
        """Kill all processes and remove everything. Idempotent."""
        self._ending.set()
        if self._supervisor:
            self._supervisor.join(25)
        for process in self._processes.values():
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(10)
        for space in dict.fromkeys([*self.netns.values(), self.switch]):
            self.end_all(space)
            subprocess.run(["ip", "netns", "del", space], capture_output=True, check=False)
        for group in self._groups:
            with contextlib.suppress(OSError):
                os.rmdir(group)
        if self.folder != Path():
            shutil.rmtree(self.folder, ignore_errors=True)

    def end_all(self, space: str) -> None:
        """Kill all processes in one of our namespaces, so that none of them sees another exit."""
        with contextlib.suppress(OSError):
            inode = os.stat(f"/run/netns/{space}").st_ino
            for number in (signal.SIGSTOP, signal.SIGKILL):
                for pid in [int(p) for p in os.listdir("/proc") if p.isdecimal()]:
                    with contextlib.suppress(OSError):
                        if os.stat(f"/proc/{pid}/ns/net").st_ino == inode and pid != os.getpid():
                            os.kill(pid, number)


def differences(before: Mapping[str, Any], after: Mapping[str, Any], at: str = "") -> list[str]:
    """Describe the differences between two snapshots."""
    found: list[str] = []
    for key in dict.fromkeys([*before, *after]):
        old, new = before.get(key), after.get(key)
        if isinstance(old, Mapping) and isinstance(new, Mapping):
            found += differences(old, new, f"{at}/{key}")
        elif old != new:
            found.append(f"{at}/{key}: {old!r} became {new!r}")
    return found


def _run(*argv: str, text: str | None = None) -> str:
    done = subprocess.run(argv, input=text, text=True, capture_output=True, check=False)
    if done.returncode:
        raise AssertionError(f"{' '.join(argv)}: {done.stderr.strip()}")
    return done.stdout


def _of_namespace(space: str) -> dict[str, str]:
    return {
        "nft": _run("ip", "netns", "exec", space, "nft", "-s", "list", "ruleset"),
        "tc": _run("ip", "netns", "exec", space, "tc", "qdisc", "show"),
        "links": _run("ip", "-n", space, "link"),
        "addresses": _run("ip", "-n", space, "-br", "addr"),
        "routes": _run("ip", "-n", space, "route") + _run("ip", "-n", space, "-6", "route"),
    }


def of_process(pid: int) -> dict[str, Any]:
    """A process: whether it is stopped, when it was started, its cgroups, a digest of its vDSO."""
    stat = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    groups = sorted(Path(f"/proc/{pid}/cgroup").read_text().splitlines())
    return {"stopped": stat[0] in "Tt", "started": stat[19], "cgroups": groups, "vdso": _vdso(pid)}


def _vdso(pid: int) -> str:
    for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
        if line.endswith("[vdso]"):
            start, end = (int(x, 16) for x in line.split()[0].split("-"))
            with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
                memory.seek(start)
                return hashlib.sha256(memory.read(end - start)).hexdigest()[:16]
    return ""


def _bound_udp(host: str, port: int) -> socket.socket:
    sock = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM)
    sock.bind((host, port))
    return sock


def inside(namespace: str, call: Callable[[], Any]) -> Any:
    """Run ``call`` in a new thread inside the network namespace at a path.

    Return its result or raise its error.
    """
    fd = os.open(namespace, os.O_RDONLY | os.O_CLOEXEC)

    def moved() -> Any:
        if _libc.setns(fd, 0x40000000):
            raise OSError(ctypes.get_errno(), f"setns {namespace}")
        return call()

    try:
        return in_thread(moved)
    finally:
        os.close(fd)


def in_thread(call: Callable[[], Any]) -> Any:
    """Run a call in a separate thread, where changing namespaces is harmless. Its errors propagate."""
    result: list[Any] = []

    def run() -> None:
        try:
            result.append((call(), None))
        except BaseException as error:
            result.append((None, error))

    thread = threading.Thread(target=run)
    thread.start()
    thread.join()
    value, error = result[0]
    if error is not None:
        raise error
    return value


# --- the node


def _node(name: str, port: int, host: str) -> None:
    """Respond to HTTP requests with the node's identity and time, and echo datagrams."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    stream, packets = (
        _listener(family, kind, host, port) for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)
    )
    stream.listen(64)
    with selectors.DefaultSelector() as selector:
        selector.register(stream, selectors.EVENT_READ)
        selector.register(packets, selectors.EVENT_READ)
        while True:
            for key, _ in selector.select():
                if key.fileobj is packets:
                    data, sender = packets.recvfrom(2048)
                    with contextlib.suppress(OSError):
                        packets.sendto(data, sender)
                else:
                    _respond(stream.accept()[0], name)


def _listener(family: int, kind: int, host: str, port: int) -> socket.socket:
    sock = socket.socket(family, kind)
    if family == socket.AF_INET6:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.bind((host, port))
    return sock


def _respond(stream: socket.socket, name: str) -> None:
    body = json.dumps({"node": name, "pid": os.getpid(), "clock_ns": time.time_ns()}).encode()
    head = f"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    with contextlib.suppress(OSError), stream:
        stream.settimeout(0.5)
        if stream.recv(4096):
            stream.sendall(head.encode() + body)


def _main(argv: Sequence[str]) -> None:
    name, port, host, _ = argv
    _node(name, int(port), host)


def ended(pids: Iterable[int], within_s: float = 10.0) -> bool:
    """Wait until none of these processes lives."""
    deadline = time.monotonic() + within_s
    while any(os.path.exists(f"/proc/{p}/ns/net") and _lives(p) for p in pids):
        if time.monotonic() > deadline:
            return False
        time.sleep(0.01)
    return True


def _lives(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] not in "ZX"
    except OSError:
        return False


if __name__ == "__main__":
    _main(sys.argv[1:])
