"""Link impairments that are independent of Seatrial's own mechanisms.

They use the kernel's tools, or a program that forwards one direction of a link through a tun interface and
impairs each packet as configured.
"""

from __future__ import annotations

import contextlib
import fcntl
import heapq
import os
import random
import select
import struct
import subprocess
import time
from collections.abc import Callable
from typing import Any

from faults.agent.kernel.scheduling_priority import set_realtime
from tests.builders.monitor_lab import Lab, address, in_thread

_TUNSETIFF = 0x400454CA
_TUN_NO_PI = 0x1001

Fate = Callable[[random.Random, int], list[tuple[float, bool]]]
"""Given the number of the packet: a delay (s) for each copy that arrives, and whether it is damaged."""


def in_switch(lab: Lab, command: str) -> str:
    """Run a shell command in the switch's namespace; returns its output."""

    def run() -> str:
        lab._enter(-1)
        done = subprocess.run(command, shell=True, text=True, capture_output=True)
        assert done.returncode == 0, f"{command}: {done.stderr}"
        return done.stdout

    return str(in_thread(run))


def detour(lab: Lab, a: int, b: int, fate: Fate) -> int:
    """Route packets from a to b through a program, and return its PID."""
    name = f"tun{a}x{b}"
    pid = lab.fork(-1, lambda: _forward(name, fate))
    end = time.monotonic() + 5
    while name not in in_switch(lab, "ip -o link"):
        assert time.monotonic() < end, "no tun interface"
        time.sleep(0.01)
    table = 100 + a * 16 + b
    in_switch(
        lab,
        f"ip link set {name} up && ip route add default dev {name} table {table} "
        f"&& ip rule add iif v{a} to {address(b)} lookup {table}",
    )
    return pid


def _forward(name: str, fate: Fate) -> None:
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _TUN_NO_PI))
    set_realtime()  # or other tests would add to the delays
    rng = random.Random(7)
    waiting: list[tuple[float, int, bytes]] = []
    number = copies = 0
    while True:
        now = time.monotonic()
        while waiting and waiting[0][0] <= now:
            with contextlib.suppress(OSError):
                os.write(tun, heapq.heappop(waiting)[2])
        wait = max(0.0, waiting[0][0] - time.monotonic()) if waiting else None
        if not select.select([tun], [], [], wait)[0]:
            continue
        data, now = os.read(tun, 4096), time.monotonic()
        if data[0] >> 4 != 4:
            continue
        for delay, damaged in fate(rng, number):
            copies += 1
            heapq.heappush(waiting, (now + delay, copies, _damaged(data, rng) if damaged else data))
        number += 1


def _damaged(data: bytes, rng: random.Random) -> bytes:
    """Flip one bit of the payload."""
    changed = bytearray(data)
    changed[rng.randrange(28, len(data))] ^= 1 << rng.randrange(8)
    return bytes(changed)


def loses(lab: Lab, a: int, b: int, share: float) -> None:
    """Make the switch drop this fraction of the packets from a to b."""
    in_switch(
        lab,
        "nft add table ip bad; nft add chain ip bad f '{type filter hook forward priority 0;}'; "
        f"nft add rule ip bad f ip saddr {address(a)} ip daddr {address(b)} "
        f"numgen random mod 1000 lt {round(share * 1000)} drop",
    )


def narrows(lab: Lab, b: int, rate: str, burst: int = 5000) -> None:
    """Whatever goes to node b passes at this rate (of tc)."""
    in_switch(lab, f"tc qdisc add dev v{b} root tbf rate {rate} burst {burst} latency 100ms")


def pair_figures(reply: dict[str, Any], a: int, b: int) -> dict[str, Any]:
    """The figures of one pair."""
    found: dict[str, Any] = reply["pairs"][f"n{a} n{b}"]
    return found
