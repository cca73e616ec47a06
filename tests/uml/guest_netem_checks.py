"""Checks of traffic shaping with real netem, run inside User-Mode Linux.

``init`` starts this script with the results folder. Two node namespaces are joined by a bridge, because
Debian's User-Mode Linux supports only the nftables bridge family. The agent's own code applies the
impairments, and UDP and TCP traffic measures them. Each check's measurements go to ``results.json`` for
pytest to assert on.
"""

from __future__ import annotations

import ctypes
import json
import math
import os
import socket
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from faults.agent.conditions.links import kernel_support
from faults.agent.conditions.links.interfaces import LinkEnd
from faults.agent.conditions.links.reconciler import LinksReconciler
from faults.agent.conditions.links.undo import undo_shape
from faults.agent.event_loop import Loop
from faults.agent.kernel import nft
from faults.agent.kernel.syscalls import CLONE_NEWNET, setns, unshare
from tests.builders.udp_stream import Arrivals, stream

ADDRESSES = {"a": "10.0.0.1", "b": "10.0.0.2"}
PORT = 7000
MODULES = Path("/usr/lib/uml/modules")
WANTED = ("veth", "bridge", "sch_netem", "sch_htb", "sch_tbf", "nf_tables")
_FINIT_MODULE = 313
_TRIES = 4
CORRUPTED_FRACTION = 236 / 242
"""Of the bytes of a packet those where a turned bit is noticed: all but the sender's Ethernet address."""
_CALM_S = 0.0015


def load_modules(wanted: tuple[str, ...] = WANTED) -> None:
    """Load these modules and their dependencies, according to the modules' dependency list."""
    folder = MODULES / os.uname().release
    needs = dict(line.split(":", 1) for line in (folder / "modules.dep").read_text().splitlines())
    by_name = {Path(path).name.partition(".")[0]: path for path in needs}
    libc = ctypes.CDLL(None, use_errno=True)
    loaded: set[str] = set()
    for name in wanted:
        path = by_name[name]
        for one in [*reversed(needs[path].split()), path]:
            if one not in loaded:
                loaded.add(one)
                with open(folder / one, "rb") as file:
                    if libc.syscall(_FINIT_MODULE, file.fileno(), b"", 0):
                        raise OSError(ctypes.get_errno(), f"{one} cannot be loaded")


def namespace() -> int:
    """A new network namespace, held by its descriptor."""
    descriptors: list[int] = []

    def make() -> None:
        unshare(CLONE_NEWNET)
        descriptors.append(os.open("/proc/thread-self/ns/net", os.O_RDONLY))

    thread = threading.Thread(target=make)
    thread.start()
    thread.join()
    return descriptors[0]


def run(space: int, *argv: str) -> str:
    """A program's output, run in a network namespace."""
    done = subprocess.run(
        argv, preexec_fn=lambda: setns(space), capture_output=True, text=True, check=False, close_fds=False
    )
    if done.returncode:
        raise RuntimeError(f"{' '.join(argv)}: {done.stderr}")
    return done.stdout


class Net:
    """Nodes a and b on a bridge, which stand in for a lab network for the holder."""

    central = True
    family = nft.NFPROTO_BRIDGE

    def __init__(self) -> None:
        self.switch = namespace()
        # Keep a process in the namespace, as in an existing network: undo finds the namespace through it.
        subprocess.Popen(["sleep", "1000"], preexec_fn=lambda: setns(self.switch))
        self.spaces = {name: namespace() for name in ADDRESSES}
        run(
            self.switch,
            "ip",
            "link",
            "add",
            "br0",
            "type",
            "bridge",
            "forward_delay",
            "0",
            "mcast_snooping",
            "0",
        )
        run(self.switch, "ip", "link", "set", "br0", "up")
        for name, space in self.spaces.items():
            link = f"v{name}"
            run(self.switch, "ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns",
                f"/proc/{os.getpid()}/fd/{space}")  # fmt: skip
            run(self.switch, "ip", "link", "set", link, "master", "br0", "up")
            run(space, "ip", "link", "set", "lo", "up")
            run(space, "ip", "link", "set", "eth0", "up")
            run(space, "ip", "addr", "add", f"{ADDRESSES[name]}/24", "dev", "eth0")
        for name, other in (("a", "b"), ("b", "a")):  # no ARP while links are shaped
            mac = json.loads(run(self.spaces[other], "ip", "-j", "link", "show", "eth0"))[0]["address"]
            run(self.spaces[name], "ip", "neigh", "replace", ADDRESSES[other], "lladdr", mac, "dev", "eth0")
        lines = run(self.switch, "ip", "-o", "link", "show").splitlines()
        self._links = {x.split(":")[1].split("@")[0].strip(): int(x.split(":")[0]) for x in lines}
        locations = {
            n: SimpleNamespace(is_discovered=False, aliases=(), others=(), addresses=(ip,), ports={})
            for n, ip in ADDRESSES.items()
        }
        self.nodes: dict[str, Any] = {n: SimpleNamespace(name=n, location=p) for n, p in locations.items()}

    def ends(self, node: Any) -> list[LinkEnd]:
        """The bridge's port to a node."""
        return [LinkEnd(self.switch, self._links[f"v{node.name}"])]

    def socket(self, name: str, kind: int, port: int) -> socket.socket:
        """A socket of a node."""
        sockets: list[socket.socket] = []

        def make() -> None:
            setns(self.spaces[name])
            one = socket.socket(socket.AF_INET, kind)
            one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            one.bind((ADDRESSES[name], port))
            sockets.append(one)

        thread = threading.Thread(target=make)
        thread.start()
        thread.join()
        return sockets[0]

    def snapshot(self) -> dict[str, str]:
        """Return the state of the switch and the nodes."""
        found = {}
        for name, space in {"switch": self.switch, **self.spaces}.items():
            found[f"{name} qdiscs"] = run(space, "tc", "qdisc", "show")
            found[f"{name} rules"] = run(space, "nft", "list", "ruleset")
        return found


class UndoRecords:
    """Undo records in a list."""

    def __init__(self) -> None:
        self.open: dict[int, dict[str, Any]] = {}

    def record_undo(self, what: str, **fields: Any) -> int:
        self.open[len(self.open) + 1] = {"what": what, **fields}
        return len(self.open)

    def done(self, number: int) -> None:
        self.open.pop(number)


class Checks:
    """The conditions, one after the other."""

    def __init__(self) -> None:
        self.net = Net()
        self.loop = Loop()
        self.notes = UndoRecords()
        self.shape = LinksReconciler(self.loop, self.net.nodes, self.net, undo=self.notes, note="run uml")
        self.shape.renew(600, time.monotonic())
        self.sender = self.net.socket("a", socket.SOCK_DGRAM, PORT)
        self.receiver = self.net.socket("b", socket.SOCK_DGRAM, PORT)

    def hold(self, *shaped: tuple[str, str, dict[str, Any]]) -> list[str]:
        """Apply these conditions and return the problems."""
        state = {
            "blocks": [["a"], ["b"]],
            "shaped": [["ab".index(x), "ab".index(y), c] for x, y, c in shaped],
        }
        problems: list[list[str]] = []
        self.shape.hold(state, self.shape.prepare(state if shaped else None), 0.0, problems.append)
        while not problems:
            self.loop.step(0.1)
        return problems[0]

    def turn(self, seconds: float) -> None:
        """Run the reconciler's timers for a while."""
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            self.loop.step(0.05)

    def measure(self, count: int = 300, **how: Any) -> dict[str, Any]:
        """Datagrams from a to b."""
        how = {"patience_s": 0.4, **how}
        seen = stream(self.sender, self.receiver, (ADDRESSES["b"], PORT), count=count, **how)
        return summary(seen, how.get("size", 200))

    def calm(self, condition: dict[str, float], measure: Callable[[], dict[str, Any]]) -> dict[str, Any]:
        """Measured again where the machine was busy meanwhile, or chance has gone to its last hundredth."""
        for _ in range(_TRIES):
            seen = measure()
            late = "rate_bit_s" not in condition and seen["median"] - condition.get("delay_s", 0.0) > _CALM_S
            if not late and likely(condition, seen):
                break
        return seen

    def conditions(self) -> dict[str, Any]:
        """Every kind of condition alone, and two together."""
        cases: dict[str, tuple[dict[str, float], dict[str, Any]]] = {
            "plain": ({}, {}),
            "delay": ({"delay_s": 0.04}, {"every_s": 0.002}),
            "jitter": ({"delay_s": 0.04, "jitter_s": 0.01}, {"every_s": 0.002, "count": 500}),
            "loss": ({"loss": 0.1}, {"count": 2000, "every_s": 0.0005}),
            "duplicate": ({"duplicate": 0.1}, {"count": 2000, "every_s": 0.0005}),
            "reorder": ({"delay_s": 0.02, "reorder": 0.25}, {"count": 1000, "every_s": 0.0005}),
            "corrupt": ({"corrupt": 0.1}, {"count": 2000, "every_s": 0.0005}),
            "rate_1": ({"rate_bit_s": 1e6}, {"size": 1000, "count": 300, "every_s": 0.005}),
            "rate_10": ({"rate_bit_s": 1e7}, {"size": 1400, "count": 2000, "every_s": 0.0009}),
            "delay_and_rate": (
                {"delay_s": 0.03, "rate_bit_s": 1e6},
                {"size": 1000, "count": 200, "every_s": 0.005},
            ),
        }
        found: dict[str, Any] = {}
        for name, (condition, how) in cases.items():
            problems = self.hold(("a", "b", condition)) if condition else []
            found[name] = {"problems": problems, **self.calm(condition, lambda how=how: self.measure(**how))}
        for name, port in (("at_port", PORT), ("at_other_port", PORT + 100)):
            problems = self.hold(("a", "b", {"at_ports": [[[port], {"loss": 0.5}]]}))
            found[name] = {"problems": problems, **self.measure(100)}
        problems = self.hold(("a", "b", {"loss": 0.5}), ("b", "a", {"delay_s": 0.03}))
        found["two_links"] = {"problems": problems, **self.calm({"loss": 0.5}, lambda: self.measure(500))}
        found["two_links"]["back"] = self.calm(
            {"delay_s": 0.03},
            lambda: summary(
                stream(
                    self.receiver,
                    self.sender,
                    (ADDRESSES["a"], PORT),
                    count=100,
                    every_s=0.002,
                    patience_s=0.4,
                ),
                200,
            ),
        )
        return found

    def changing(self) -> dict[str, Any]:
        """A change while packets wait: none is lost."""
        self.hold(("a", "b", {"delay_s": 0.2}))
        first: list[Any] = []
        thread = threading.Thread(
            target=lambda: first.append(self.measure(200, every_s=0.002, patience_s=0.5))
        )
        thread.start()
        self.turn(0.2)
        problems = self.hold(("a", "b", {"delay_s": 0.1}))
        while thread.is_alive():
            self.turn(0.05)
        return {"problems": problems, **first[0]}

    def looking(self) -> dict[str, Any]:
        """Check that external removals are detected, and repaired by the next change."""
        self.hold(("a", "b", {"delay_s": 0.04}))
        quiet = dict(self.shape.find_drift(time.monotonic()))
        run(self.net.switch, "tc", "qdisc", "del", "dev", "vb", "root")
        gone = list(self.shape.find_drift(time.monotonic()).values())
        passed = self.measure(100)
        problems = self.hold(("a", "b", {"delay_s": 0.04, "loss": 0.01}))
        after = {"again": self.measure(100), "look": len(self.shape.find_drift(time.monotonic()))}
        run(self.net.switch, "nft", "delete", "table", "bridge", "seatrial_links")
        return {
            "quiet": len(quiet),
            "gone": gone,
            "passed": passed,
            "problems": problems,
            **after,
            "table": list(self.shape.find_drift(time.monotonic()).values()),
        }

    def refusing(self) -> str:
        """Check that an externally installed root qdisc is not replaced."""
        self.hold()
        self.turn(0.3)
        run(self.net.switch, "tc", "qdisc", "add", "dev", "vb", "root", "netem", "delay", "1ms")
        try:
            self.hold(("a", "b", {"delay_s": 0.04}))
        except ValueError as refusal:
            return str(refusal)
        finally:
            run(self.net.switch, "tc", "qdisc", "del", "dev", "vb", "root")
        return ""

    def undoing(self) -> dict[str, Any]:
        """Check that the undo record alone suffices, and can be applied twice."""
        before = self.net.snapshot()
        problems = self.hold(("a", "b", {"delay_s": 0.04}), ("b", "a", {"rate_bit_s": 1e6}))
        during = self.net.snapshot()
        records = list(self.notes.open.values())
        undo_results = [undo_shape(r) for r in records + records]
        return {
            "problems": problems,
            "records": records,
            "said": undo_results,
            "before": before,
            "differs": before != during,
            "after": self.net.snapshot(),
        }


def likely(condition: dict[str, float], seen: dict[str, Any]) -> bool:
    """Return whether each fraction is in the central 99% interval for its probability."""
    shares = {"loss": "lost", "duplicate": "doubled", "reorder": "at_once", "corrupt": "bent"}
    found = {**seen, "bent": seen["corrupted"] + seen["lost"]}
    expected = {shares[name]: probability for name, probability in condition.items() if name in shares}
    if "bent" in expected:
        expected["bent"] *= CORRUPTED_FRACTION
    return all(
        abs(found[name] - probability) <= 2.576 * math.sqrt(probability * (1 - probability) / seen["sent"])
        for name, probability in expected.items()
    )


def summary(seen: Arrivals, size: int) -> dict[str, Any]:
    """Return plain data for pytest to check."""
    delays = seen.delays or [0.0]
    return {
        "sent": seen.sent,
        "arrived": len(seen.arrived),
        "lost": seen.lost,
        "doubled": seen.doubled,
        "corrupted": seen.corrupted,
        "overtaken": seen.overtaken,
        "min": delays[0],
        "median": delays[len(delays) // 2],
        "p10": delays[len(delays) // 10],
        "p90": delays[len(delays) * 9 // 10],
        "max": delays[-1],
        "at_once": sum(d < 0.01 for d in delays) / len(delays),
        "bit_s": len(seen.arrived) * (size + 42) * 8 / max(seen.within_s, 1e-9),
    }


def main(folder: Path) -> None:
    """Run all checks. An exception is recorded as a result."""
    ctypes.CDLL(None).prctl(29, 1, 0, 0, 0)
    results: dict[str, Any] = {
        "kernel": os.uname().release,
        "booted_s": time.clock_gettime(time.CLOCK_BOOTTIME),
    }
    try:
        load_modules()
        results["means"] = kernel_support.shaping_support()._asdict()
        checks = Checks()
        before = checks.net.snapshot()
        for name in ("conditions", "changing", "looking", "refusing"):
            results[name] = getattr(checks, name)()
        checks.hold()
        checks.turn(0.3)
        results["removed"] = {"before": before, "after": checks.net.snapshot()}
        results["undoing"] = checks.undoing()
        results["done_s"] = time.clock_gettime(time.CLOCK_BOOTTIME)
    except BaseException:
        results["error"] = traceback.format_exc()
    (folder / "results.json").write_text(json.dumps(results, default=str))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
