"""HTB and netem qdiscs on the interfaces of one network namespace.

A shaped interface gets an HTB root, which passes unclassified traffic unchanged, and one class per
impairment. nftables selects the class by setting the packet's priority (``classifier``). The class limits the
rate, and its netem leaf applies the other impairments::

    htb 5ea7: root default 0
    └─ class 5ea7:N rate …            (effectively unlimited if no rate is set)
       └─ netem delay … loss …        (bfifo if only a rate is set)

netem's own rate limit is not used, because it is computed from packet to packet and is inaccurate with
jitter.
"""

from __future__ import annotations

import contextlib
import errno
import struct
from collections.abc import Collection, Iterator, Mapping

from faults.agent.conditions.links.impairments import Impairment
from faults.agent.kernel import netlink
from faults.agent.kernel.netlink import Netlink, Qdisc, attr, u32

MAJOR = 0x5EA7
ROOT = MAJOR << 16
LAST_CLASS = 0xFFFE
_NO_RATE_BYTES_S = 125_000_000_000
_TICK_NS = 64
"""Traffic control counts time in units of 64 ns."""
_BURST_S = 0.005
_LEAST_BURST = 3_000
_QUANTUM = 60_000
_ETHERNET = 1
_NETEM_PACKETS = 200_000
"""Large enough for a tenth of a second of full frames at 20 Gbit/s."""
_FULL_FRAME = 1514
_AT_ONCE = 128
_ALL = 0xFFFF_FFFF


def class_of(number: int) -> int:
    """Return a class's tc handle, which is also the packet priority that selects it."""
    return ROOT | number


class QdiscTrees:
    """Seatrial's qdiscs in the network namespace in which this object was created."""

    def __init__(self) -> None:
        self._netlink = Netlink(buffer=1 << 20)
        self._installed: dict[int, dict[int, Impairment]] = {}
        self._seen: dict[tuple[int, int], Qdisc] = {}
        """Snapshot of the qdiscs as the kernel reported them, by interface and parent."""

    @property
    def links(self) -> Collection[int]:
        """The indices of the interfaces that have a Seatrial root qdisc."""
        return self._installed.keys()

    def classes(self, link: int) -> Mapping[int, Impairment]:
        """Return the classes on an interface."""
        return self._installed.get(link, {})

    def conflict(self, links: Collection[int]) -> str | None:
        """Return an error message if an interface has a foreign, non-default root qdisc, else None."""
        for one in netlink.list_qdiscs(self._netlink):
            is_foreign = one.parent == netlink.TC_ROOT and one.handle and one.link not in self._installed
            if one.link in links and is_foreign:
                hint = "left by an earlier run; `seatrial heal` removes it" if one.handle == ROOT else ""
                return (
                    f"interface {one.link} already has a qdisc ({one.kind} {one.handle >> 16:x}:), which "
                    "Seatrial does not replace" + (f" ({hint})" if hint else "")
                )
        return None

    def add(self, wanted: Mapping[int, Mapping[int, Impairment]]) -> Iterator[None]:
        """Create missing classes (by interface and number), yielding between batches.

        Raises OSError with the kernel's reason; classes created before the error remain.
        """
        for link, classes in wanted.items():
            installed = self._installed.get(link)
            new = {n: c for n, c in classes.items() if installed is None or n not in installed}
            if not new:
                continue
            if installed is None:
                self._transact([netlink.add_qdisc(link, "htb", _root_options(), handle=ROOT)])
                installed = self._installed[link] = {}
            numbers = sorted(new)
            for at in range(0, len(numbers), _AT_ONCE):
                for number in numbers[at : at + _AT_ONCE]:
                    self._class(link, number, new[number])
                    installed[number] = new[number]
                yield

    def _class(self, link: int, number: int, condition: Impairment) -> None:
        handle = class_of(number)
        kind, options = leaf_of(condition)
        self._transact(
            [netlink.traffic_class(link, handle, ROOT, "htb", _class_options(condition.rate_bit_s))]
        )
        try:
            self._transact([netlink.add_qdisc(link, kind, options, parent=handle)])
        except OSError as problem:
            with contextlib.suppress(OSError):
                self._transact([netlink.delete_class(link, handle)])
            raise OSError(problem.errno, f"{kind} on interface {link}: {problem.strerror}") from None

    def drop(self, numbers: Collection[int]) -> None:
        """Delete these classes from all interfaces, dropping any packets queued in them."""
        removed = set(numbers)
        for link, installed in self._installed.items():
            for number in removed & installed.keys():
                self._delete(netlink.delete_class(link, class_of(number)))
                del installed[number]
                self._seen.pop((link, class_of(number)), None)

    def remove(self, links: Collection[int] | None = None) -> None:
        """Delete the root qdiscs of ``links`` (None: all); the kernel restores its default qdisc."""
        for link in list(self._installed if links is None else links):
            if self._installed.pop(link, None) is not None:
                self._delete(netlink.delete_qdisc(link, handle=ROOT))
        self._seen = {key: one for key, one in self._seen.items() if key[0] in self._installed}

    def snapshot(self) -> None:
        """Snapshot the current qdiscs as the reference for ``check``."""
        self._seen = self._owned()

    def check(self) -> dict[int, str]:
        """Describe missing or modified qdiscs, by interface index."""
        if not self._installed:
            return {}
        installed = self._owned()
        problems: dict[int, str] = {}
        for (link, parent), one in self._seen.items():
            now = installed.get((link, parent))
            if now is None:
                problems[link] = f"the {one.kind} qdisc of interface {link} is gone"
            elif now != one:
                problems[link] = f"the {one.kind} qdisc of interface {link} was changed by another program"
        return problems

    def close(self) -> None:
        """Close the netlink socket, leaving the qdiscs installed."""
        self._netlink.close()

    def _owned(self) -> dict[tuple[int, int], Qdisc]:
        owned = {}
        for one in netlink.list_qdiscs(self._netlink):
            if one.link in self._installed:
                root = one.parent == netlink.TC_ROOT
                # Ignore the root's options (they hold a packet counter) and kernel-assigned leaf handles.
                owned[one.link, one.parent] = one._replace(options=b"") if root else one._replace(handle=0)
        return owned

    def _transact(self, messages: list[bytes]) -> None:
        self._netlink.transact(messages)

    def _delete(self, message: bytes) -> None:
        """Send a delete request, ignoring errors if the object or its interface is already gone."""
        try:
            self._netlink.transact([message])
        except OSError as problem:
            if problem.errno not in (errno.ENOENT, errno.ENODEV, errno.EINVAL):
                raise


def can_mix_duplication() -> bool:
    """Test on loopback whether a duplicating netem may share an interface with another netem."""
    trees = QdiscTrees()
    try:
        for _ in trees.add({1: {1: Impairment(delay_s=0.001), 2: Impairment(duplicate=0.1)}}):
            pass
    except OSError:
        return False
    finally:
        trees.remove()
        trees.close()
    return True


def delete_root(socket_: Netlink, link: int) -> str | None:
    """Delete Seatrial's root qdisc from an interface, if present.

    Returns an error message if a foreign qdisc has the same handle, otherwise None.
    """
    for one in netlink.list_qdiscs(socket_, link):
        if one.parent == netlink.TC_ROOT and one.handle == ROOT:
            if one.kind != "htb":
                return f"interface {link} has a qdisc ({one.kind} {MAJOR:x}:) that Seatrial did not create"
            socket_.transact([netlink.delete_qdisc(link, handle=ROOT)])
    return None


def leaf_of(condition: Impairment) -> tuple[str, bytes]:
    """Return the kind and encoded options of a class's leaf qdisc."""
    if not any(condition[:6]):
        return "bfifo", u32(condition.backlog_bytes)
    limit = _NETEM_PACKETS
    if condition.rate_bit_s:  # bandwidth-delay product plus the rate limiter's backlog
        in_flight = (
            condition.rate_bit_s * (condition.delay_s + condition.jitter_s) / 8 + condition.backlog_bytes
        )
        limit = max(10, min(limit, int(in_flight / _FULL_FRAME) + 1))
    basic = struct.pack(
        "=6I",
        _ticks(condition.delay_s),
        limit,
        _probability(condition.loss),
        1 if condition.reorder else 0,
        _probability(condition.duplicate),
        _ticks(condition.jitter_s),
    )
    more = attr(3, struct.pack("=2I", _probability(condition.reorder), 0)) if condition.reorder else b""
    more += attr(4, struct.pack("=2I", _probability(condition.corrupt), 0)) if condition.corrupt else b""
    return "netem", basic + more


def _root_options() -> bytes:
    return attr(2, struct.pack("=5I", 3, 10, 0, 0, 0))


def _class_options(rate_bit_s: float) -> bytes:
    rate = int(rate_bit_s / 8) if rate_bit_s else _NO_RATE_BYTES_S
    rate = max(1, rate)
    burst = max(_LEAST_BURST, rate * _BURST_S)
    ticks = min(_ALL, int(burst / rate * 1e9 / _TICK_NS))
    spec = struct.pack("=BBHhHI", 0, _ETHERNET, 0, 0, 0, min(rate, _ALL))
    options = spec + spec + struct.pack("=5I", ticks, ticks, _QUANTUM, 0, 0)
    wide = struct.pack("=Q", rate)
    return attr(1, options) + attr(6, wide) + attr(7, wide)


def _ticks(seconds: float) -> int:
    return min(_ALL, round(seconds * 1e9 / _TICK_NS))


def _probability(part: float) -> int:
    return round(part * _ALL)
