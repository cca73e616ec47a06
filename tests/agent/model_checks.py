"""Comparison of a network model with external observations, without querying the agent.

It checks datagrams, processes, clocks, cgroups, disks and DNS. ``network_fixtures`` provides the network.
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import socket
import struct
import time
import zlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from math import sqrt
from pathlib import Path
from typing import Any, Protocol

from faults.conditions.dns import DnsFailure
from faults.conditions.ports import PortCut
from faults.conditions.versions import Version
from faults.model import ClockCondition, LinkCondition, NetworkModel, ResourceLimits, Status
from tests.agent.dns_server import answer, question
from tests.agent.resource_hogs import group_of
from tests.builders.udp_stream import ahead_of_other_tests, median_rate_bit_s

HOSTS = ("peers.example", "deep.down.test")
"""The names that are tried out."""
PORT = 7000
"""Where every node's program answers."""
OWN = "seatrial."
"""In the name of every group of ours."""
_HELD = 24 << 20
"""Bytes that a node's program held before it came under a limit: the kernel counts them elsewhere."""
_WITNESS, _TRAIN = 7300, 7301
_NO_CHECKSUM = 11
_HEAD = struct.Struct("=8sBBHd")
_BODY = bytes(i * 7 & 255 for i in range(180))
_LATE_S = 0.03
"""So much later than it should a packet may be; delays that tests ask for are more than twice as long."""
_BEHIND = 0.15
"""The share that a busy machine may make later still."""
_CLOCK_S = 0.01


class Stage(Protocol):
    """A network under test."""

    names: Sequence[str]
    addresses: Mapping[str, str]

    def inside(self, name: str, call: Callable[[], Any]) -> Any:
        """Call in the node's network namespace."""

    def processes(self, name: str) -> list[int]:
        """The node's living processes, by the host's ids."""

    def data(self, name: str) -> Path | None:
        """Return the host path of a node's data directory, if it is a separate file system."""


def discrepancies(
    stage: Stage, model: NetworkModel, *, count: int = 40, rates: bool = False, ports: Sequence[int] = ()
) -> list[str]:
    """Describe each difference between the network and the model.

    Each link is measured with ``count`` datagrams. ``rates`` also saturates the rate-limited links, one at a
    time. ``ports`` are also probed.
    """
    found = [*_processes(stage, model), *_limits(stage, model), *_disks(stage, model)]
    found += [*clocks(stage, model), *_names(stage, model), *_links(stage, model, count)]
    found += [wrong for port in ports for wrong in _links(stage, model, count, port)]
    return found + (list(_rates(stage, model)) if rates else [])


def agrees(stage: Stage, model: NetworkModel, within: float = 4.0, **how: Any) -> list[str]:
    """Wait until the network matches the model. Return the differences that remain at the timeout."""
    if not discrepancies(stage, model, **how):  # with rates, one comparison can outlast the timeout
        return []
    deadline = time.monotonic() + within
    while (wrong := discrepancies(stage, model, **how)) and time.monotonic() < deadline:
        time.sleep(0.02)
    return wrong


# --- processes, versions, clocks


def _state(pid: int) -> str:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    return "X"


def _version(pid: int) -> str:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/cmdline").read_bytes().rstrip(b"\0").rpartition(b"\0")[2].decode()
    return ""


def _processes(stage: Stage, model: NetworkModel) -> Iterator[str]:
    for name in model.nodes:
        expected = model.status_of(name).status
        states = {pid: _state(pid) for pid in stage.processes(name)}
        living = {pid: state for pid, state in states.items() if state not in "ZX"}
        stopped = [pid for pid, state in living.items() if state in "Tt"]
        if expected is Status.DOWN and living:
            yield f"{name} is down and has {living}"
        elif expected is not Status.DOWN and not living:
            yield f"{name} has no process"
        elif expected is Status.PAUSED and len(stopped) < len(living):
            yield f"{name} is paused and has {living}"
        elif expected is Status.RUNNING and stopped:
            yield f"{name} runs and has {living}"
        own = model.on_nodes(Version).get(name, Version("v1")).name
        for pid in living:
            # One that is stopped before its first instruction has no version yet.
            if (version := _version(pid)) in ("v1", "v2") and version != own:
                yield f"{name} is of version {own} and has {version}"
            elif (
                version not in ("v1", "v2") and name in model.on_nodes(Version) and expected is Status.RUNNING
            ):
                yield f"{name} is of version {own} and has another program"


def _reported_time(stage: Stage, name: str) -> tuple[float, float, float] | None:
    """Return a node's reported time and the true times just before and after; None without a response."""

    def query() -> bytes:
        with socket.create_connection((stage.addresses[name], PORT), 1) as stream:
            stream.settimeout(1)
            stream.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return b"".join(iter(lambda: stream.recv(4096), b""))

    before = time.time_ns() * 1e-9
    try:
        response: bytes = stage.inside(name, query)
    except OSError:
        return None
    if b"\r\n\r\n" not in response:
        return None
    return json.loads(response.split(b"\r\n\r\n", 1)[1])["clock_ns"] * 1e-9, before, time.time_ns() * 1e-9


def clocks(stage: Stage, model: NetworkModel) -> Iterator[str]:
    """Like ``discrepancies``, but check only the clocks of running nodes, which is quick."""
    wall = time.time_ns() * 1e-9 - time.monotonic()  # of the timeline's zero
    for name in model.running():
        reported = _reported_time(stage, name)
        if reported is None:
            yield f"{name} does not answer"
            continue
        clock, before, after = reported
        condition = model.on_nodes(ClockCondition).get(name, ClockCondition())
        expected = [(at, condition.error_at(at - wall)) for at in (before, (before + after) / 2, after)]
        low, high = (end(at + error for at, error in expected) for end in (min, max))
        if not low - _CLOCK_S <= clock <= high + _CLOCK_S:
            yield f"{name} reads {clock - before:+.4f} s, not {low - before:+.4f} to {high - before:+.4f}"


# --- limits


def _bound(pid: int, controller: str) -> str:
    """Return the limits of a process's cgroup: ``cpu`` in cores, ``memory`` and ``blkio`` in bytes; empty if
    unset.
    """
    try:
        group = group_of(pid, controller)
    except LookupError, OSError:
        return ""
    if OWN not in group:
        return ""
    root = Path(f"/sys/fs/cgroup/{controller}{group}")
    with contextlib.suppress(OSError):
        if controller == "cpu":
            quota, period = (int((root / f"cpu.cfs_{f}_us").read_text()) for f in ("quota", "period"))
            return f"{quota / period:.3g}"
        if controller == "memory":
            return (root / "memory.limit_in_bytes").read_text().strip()
        rows = (root / "blkio.throttle.write_bps_device").read_text().split("\n")
        return rows[0].partition(" ")[2]
    return "gone"


def _limits(stage: Stage, model: NetworkModel) -> Iterator[str]:
    for name in model.nodes:
        limits = model.on_nodes(ResourceLimits).get(name, ResourceLimits())
        expected = {
            "cpu": "" if limits.cpu is None else f"{limits.cpu:.3g}",
            "memory": "" if limits.memory is None else str(limits.memory),
            "blkio": "" if limits.disk_bytes_s is None else str(limits.disk_bytes_s),
        }
        for pid in stage.processes(name):
            for controller, bound in expected.items():
                has = _bound(pid, controller)
                if (
                    not _is_close(has, bound, _HELD if controller == "memory" else 0)
                    and _state(pid) not in "ZX"
                ):
                    yield f"{name} ({pid}) has {controller} {has or 'unbounded'}, not {bound or 'unbounded'}"


def _is_close(has: str, expected: str, less: int) -> bool:
    """The same, or up to ``less`` below."""
    return has == expected or bool(
        less and has and expected and int(expected) - less <= int(has) <= int(expected)
    )


def _disks(stage: Stage, model: NetworkModel) -> Iterator[str]:
    for name in model.nodes:
        folder = stage.data(name)
        if folder is None:
            continue
        trial = folder / "tried"
        try:
            trial.write_bytes(bytes(1 << 16))
            full = False
        except OSError:
            full = True
        with contextlib.suppress(FileNotFoundError):
            trial.unlink()
        if full != model.on_nodes(ResourceLimits).get(name, ResourceLimits()).disk_full:
            yield f"the disk of {name} is {'full' if full else 'not full'}"


# --- names


def _names(stage: Stage, model: NetworkModel) -> list[str]:
    """Query a resolver on each node's loopback interface from the same namespace."""
    with contextlib.ExitStack() as stack:
        clients = {}
        for name in model.nodes:
            server, client = (stack.enter_context(stage.inside(name, _datagrams)) for _ in "12")
            server.bind(("127.0.0.1", 53))
            client.bind(("127.0.0.1", 0))
            for number, host in enumerate(HOSTS):
                client.sendto(number.to_bytes(2, "big") + question(host)[2:], ("127.0.0.1", 53))
            for _ in HOSTS:
                response, peer = server.recvfrom(512)
                server.sendto(answer(response), peer)
            clients[name] = client
        resolved = {name: _answers(client) for name, client in clients.items()}
    return [
        f"{name} {'resolves' if host in resolved[name] else 'cannot resolve'} {host}"
        for name in model.nodes
        for host in HOSTS
        if (host in resolved[name]) == (host in model.on_nodes(DnsFailure).get(name, DnsFailure()).hosts)
    ]


def _datagrams() -> socket.socket:
    one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    one.settimeout(1)
    return one


def _answers(client: socket.socket) -> set[str]:
    """Return the resolved names. On loopback, a response arrives at once or never."""
    client.setblocking(False)
    found = set()
    with contextlib.suppress(BlockingIOError):
        while True:
            found.add(HOSTS[int.from_bytes(client.recv(512)[:2], "big")])
    return found


# --- links


@dataclass
class Arrivals:
    """The datagrams that arrived on one link."""

    delays: dict[int, float] = field(default_factory=dict)
    """By number, of the first copy that came whole."""
    copies: int = 0
    """Whole ones, of whatever number."""
    corrupted: int = 0


def _links(stage: Stage, model: NetworkModel, count: int, port: int = _WITNESS) -> Iterator[str]:
    longest = max((c.delay_s + c.jitter_s for c in model.on_links(LinkCondition)[1].values()), default=0.0)
    seen = exchanged(stage, model.nodes, count, quiet_s=0.2 + len(model.rules) * longest, port=port)
    for a, b in seen:
        closed = model.on_link(a, b, PortCut)
        passes = not model.is_cut(a, b) and (closed is None or port not in closed.ports)
        for wrong in _mismatches(seen[a, b], model.link(a, b).at_port([port]) if passes else None, count):
            yield f"{a} to {b} at {port}: {wrong}"


def _mismatches(seen: Arrivals, expected: LinkCondition | None, count: int) -> Iterator[str]:
    if expected is None:
        if seen.copies or seen.corrupted:
            yield f"{seen.copies + seen.corrupted} of {count} passed a cut"
        return
    # A bit turned in the head of a datagram loses it.
    lost = expected.loss * (1 - expected.duplicate)
    yield from _unlike(
        "lost",
        count - len(seen.delays) - seen.corrupted,
        lost,
        count,
        loose=expected.corrupt * 0.1 + expected.duplicate * expected.corrupt,
    )
    yield from _unlike(
        "doubled",
        seen.copies - len(seen.delays),
        expected.duplicate * (1 - expected.loss),
        count,
        loose=2 * expected.duplicate * expected.corrupt,
    )
    yield from _unlike(
        "bent",
        seen.corrupted,
        expected.corrupt * (1 - lost),
        count,
        loose=0.1 * expected.corrupt + expected.duplicate * expected.corrupt,
    )
    late = sorted(seen.delays.values())
    earliest = expected.delay_s - expected.jitter_s - 0.0005
    early = [d for d in late if d < earliest]
    yield from _unlike("early", len(early), expected.reorder, len(late) or 1)
    proper = late[len(early) :]
    behind = [d for d in late if d > expected.delay_s + expected.jitter_s + _LATE_S]
    if len(behind) > _BEHIND * len(late):
        yield f"{len(behind)} of {len(late)} are later than {expected.delay_s} +- {expected.jitter_s} s"
    if expected.jitter_s and len(proper) > 10 and proper[-1] - proper[0] < expected.jitter_s / 2:
        yield f"delays of {proper[0]:.4f} to {proper[-1]:.4f} s have no jitter of {expected.jitter_s}"


def _unlike(what: str, number: int, probability: float, of: int, loose: float = 0.0) -> Iterator[str]:
    """Five standard deviations are granted, and none where nothing is left to chance."""
    slack = 5 * sqrt(of * probability * (1 - probability)) + loose * of + (1 if 0 < probability < 1 else 0)
    if not of * probability - slack <= number <= of * probability + slack:
        yield f"{number} of {of} are {what}, not {probability:.0%}"


@ahead_of_other_tests()
def exchanged(
    stage: Stage,
    names: Sequence[str],
    count: int,
    *,
    every_s: float = 0.003,
    quiet_s: float = 0.2,
    port: int = _WITNESS,
) -> dict[tuple[str, str], Arrivals]:
    """Send ``count`` datagrams over every link, round by round, and wait until nothing more comes."""
    mark = os.urandom(8)
    with contextlib.ExitStack() as stack:
        ends = {n: stack.enter_context(stage.inside(n, _bound_to(stage.addresses[n], port))) for n in names}
        owner = {stage.addresses[n]: n for n in names}
        seen = {(a, b): Arrivals() for a in names for b in names if a != b}
        pairs = [(names.index(a), names.index(b)) for a, b in seen]

        def receive(until: float) -> bool:
            ready = select.select(list(ends.values()), [], [], max(0.0, until - time.monotonic()))[0]
            for b, one in ends.items():
                if one in ready:
                    _take(one, lambda sender, b=b: seen.get((owner.get(sender, ""), b)), mark)
            return bool(ready)

        started = time.monotonic()
        for number in range(count):
            while (until := started + number * every_s) > time.monotonic():
                receive(until)
            for i, j in pairs:
                head = _HEAD.pack(mark, i, j, number, time.monotonic())
                ends[names[i]].sendto(_with_checksum(head + _BODY), (stage.addresses[names[j]], port))
        quiet = 0.0
        while quiet < quiet_s:
            quiet = 0.0 if receive(time.monotonic() + 0.05) else quiet + 0.05
    return seen


def _with_checksum(data: bytes) -> bytes:
    """Append a checksum, so that a corrupted sequence number does not look like a duplicate."""
    return data + zlib.crc32(data).to_bytes(4, "big")


def _bound_to(address: str, port: int) -> Callable[[], socket.socket]:
    def make() -> socket.socket:
        one = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        one.setsockopt(socket.SOL_SOCKET, _NO_CHECKSUM, 1)
        one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        one.setblocking(False)
        one.bind((address, port))
        return one

    return make


def _take(one: socket.socket, link: Callable[[str], Arrivals | None], mark: bytes) -> None:
    """Receive all pending datagrams at one end."""
    while True:
        try:
            data, (sender, _) = one.recvfrom(512)
        except BlockingIOError:
            return
        arrivals = link(sender)
        if arrivals is None or len(data) < _HEAD.size:
            continue
        its, _, _, number, sent = _HEAD.unpack_from(data)
        late = time.monotonic() - sent
        if its != mark and data[8:] and sum(x != y for x, y in zip(its, mark, strict=True)) > 1:
            continue  # of another round
        if data != _with_checksum(data[:-4]):
            arrivals.corrupted += 1
            continue
        arrivals.copies += 1
        arrivals.delays.setdefault(number, late)


def _rates(stage: Stage, model: NetworkModel) -> Iterator[str]:
    for a in model.nodes:
        for b in model.nodes:
            expected = model.link(a, b)
            if a != b and expected.rate_bit_s and not model.is_cut(a, b):
                rate = _train(stage, a, b, expected.rate_bit_s)
                if not 0.6 * expected.rate_bit_s < rate < 1.25 * expected.rate_bit_s:
                    yield f"{a} to {b} carries {rate:.0f} bit/s, not {expected.rate_bit_s:.0f}"


@ahead_of_other_tests()
def _train(stage: Stage, a: str, b: str, rate: float, size: int = 1000, lasts_s: float = 0.8) -> float:
    """Bits a second that arrive where twice the rate is sent."""
    every = (size + 28) * 8 / (2 * rate)
    with contextlib.ExitStack() as stack:
        sender = stack.enter_context(stage.inside(a, _bound_to(stage.addresses[a], _TRAIN)))
        receiver = stack.enter_context(stage.inside(b, _bound_to(stage.addresses[b], _TRAIN)))
        receiver.setblocking(True)
        receiver.settimeout(0.0)
        times: list[float] = []

        def receive(until: float) -> None:
            while (left := until - time.monotonic()) > 0:
                if select.select([receiver], [], [], left)[0]:
                    receiver.recv(2048)
                    times.append(time.monotonic())

        started = time.monotonic()
        for number in range(int(lasts_s / every)):
            receive(started + number * every)
            sender.sendto(bytes(size), (stage.addresses[b], _TRAIN))
        receive(time.monotonic() + 0.6)
    return median_rate_bit_s(times, size + 28)
