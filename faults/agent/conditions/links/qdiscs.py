"""HTB and netem qdiscs on the interfaces of one network namespace.

A shaped interface gets an HTB root, which passes unclassified traffic unchanged, and one class per
impairment. nftables selects the class by setting the packet's priority (``classifier``). The class limits the
rate, and its netem leaf applies the other impairments::

    htb 5ea7: root default 0
    └─ class 5ea7:N rate …            (effectively unlimited if no rate is set)
       └─ tbf N:                      (only with a rate)
          └─ netem delay … loss …     (bfifo if only a rate is set)

netem's own rate limit is not used, because it is computed from packet to packet and is inaccurate with
jitter. tbf limits nothing: it segments GSO packets, which can be larger than the whole queue.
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
LAST_CLASS = MAJOR - 1
"""A class's number is also the handle of its tbf, so it must differ from the root's."""
_NO_RATE_BYTES_S = 125_000_000_000
_TICK_NS = 64
"""Traffic control counts time in units of 64 ns."""
_BURST_S = 0.005
_MIN_BURST_BYTES = 3_000
_QUANTUM = 60_000
_ETHERNET = 1
_NETEM_PACKETS = 200_000
"""Large enough for a tenth of a second of full frames at 20 Gbit/s."""
_FULL_FRAME = 1514
_HEADROOM = 256
"""Bytes for link-layer headers beyond the MTU."""
_BATCH_SIZE = 128
_U32_MAX = 0xFFFF_FFFF


def class_of(number: int) -> int:
    """Return a class's tc handle, which is also the packet priority that selects it."""
    return ROOT | number


class QdiscTrees:
    """Seatrial's qdiscs in the network namespace in which this object was created."""

    def __init__(self) -> None:
        self._netlink = Netlink(buffer=1 << 20)
        self._installed: dict[int, dict[int, Impairment]] = {}
        """Interface index → class number → impairment."""
        self._snapshot: dict[tuple[int, int], Qdisc] = {}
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
        for qdisc in netlink.list_qdiscs(self._netlink):
            # The kernel's default root qdisc has handle 0. ``link`` is an interface index.
            is_foreign = (
                qdisc.parent == netlink.TC_ROOT and qdisc.handle != 0 and qdisc.link not in self._installed
            )
            if qdisc.link in links and is_foreign:
                hint = "left by an earlier run; `seatrial heal` removes it" if qdisc.handle == ROOT else ""
                return (
                    f"interface {qdisc.link} already has a qdisc ({qdisc.kind} {qdisc.handle >> 16:x}:), "
                    "which Seatrial does not replace" + (f" ({hint})" if hint else "")
                )
        return None

    def add(self, wanted: Mapping[int, Mapping[int, Impairment]]) -> Iterator[None]:
        """Create missing classes (by interface and number), yielding between batches.

        Raises OSError with the kernel's reason; classes created before the error remain.
        """
        for link, classes in wanted.items():
            installed = self._installed.get(link)  # None if the interface has no HTB root qdisc yet
            missing = {
                class_number: impairment
                for class_number, impairment in classes.items()
                if installed is None or class_number not in installed
            }
            if not missing:
                continue
            if installed is None:
                self._transact([netlink.add_qdisc(link, "htb", _root_options(), handle=ROOT)])
                installed = self._installed[link] = {}
            numbers = sorted(missing)
            for start in range(0, len(numbers), _BATCH_SIZE):
                for number in numbers[start : start + _BATCH_SIZE]:
                    self._add_class(link, number, missing[number])
                    installed[number] = missing[number]
                yield

    def _add_class(self, link: int, number: int, condition: Impairment) -> None:
        """Add an HTB class with its leaf qdisc. If the leaf fails, delete the class and raise OSError."""
        handle = class_of(number)
        kind, options = leaf_of(condition)
        self._transact(
            [netlink.traffic_class(link, handle, ROOT, "htb", _class_options(condition.rate_bit_s))]
        )
        try:
            parent = handle
            if condition.rate_bit_s:
                mtu = netlink.list_interfaces(self._netlink, link)[0].mtu
                tbf = netlink.add_qdisc(
                    link, "tbf", _segmenter_options(mtu), parent=handle, handle=number << 16
                )
                self._transact([tbf])
                parent = number << 16 | 1
            self._transact([netlink.add_qdisc(link, kind, options, parent=parent)])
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
                for parent in (class_of(number), number << 16 | 1):
                    self._snapshot.pop((link, parent), None)

    def remove(self, links: Collection[int] | None = None) -> None:
        """Delete the root qdiscs of ``links`` (None: all); the kernel restores its default qdisc."""
        for link in list(self._installed if links is None else links):
            if self._installed.pop(link, None) is not None:
                self._delete(netlink.delete_qdisc(link, handle=ROOT))
        self._snapshot = {
            (link, parent): qdisc
            for (link, parent), qdisc in self._snapshot.items()
            if link in self._installed
        }

    def snapshot(self) -> None:
        """Snapshot the current qdiscs as the reference for ``check``."""
        self._snapshot = self._read_owned_qdiscs()

    def check(self) -> dict[int, str]:
        """Describe missing or modified qdiscs, by interface index."""
        if not self._installed:
            return {}
        installed = self._read_owned_qdiscs()
        problems: dict[int, str] = {}
        for (link, parent), qdisc in self._snapshot.items():
            current = installed.get((link, parent))
            if current is None:
                problems[link] = f"the {qdisc.kind} qdisc of interface {link} is gone"
            elif current != qdisc:
                problems[link] = f"the {qdisc.kind} qdisc of interface {link} was changed by another program"
        return problems

    def close(self) -> None:
        """Close the netlink socket, leaving the qdiscs installed."""
        self._netlink.close()

    def _read_owned_qdiscs(self) -> dict[tuple[int, int], Qdisc]:
        """Read the qdiscs of the interfaces that Seatrial shapes, by (interface, parent)."""
        owned = {}
        for qdisc in netlink.list_qdiscs(self._netlink):
            if qdisc.link in self._installed:
                is_root = qdisc.parent == netlink.TC_ROOT
                # Ignore the root's options (they hold a packet counter) and kernel-assigned leaf handles.
                owned[qdisc.link, qdisc.parent] = (
                    qdisc._replace(options=b"") if is_root else qdisc._replace(handle=0)
                )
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
        # Add two classes to interface 1 (loopback). ``add`` is a generator, which works only when iterated.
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
    for qdisc in netlink.list_qdiscs(socket_, link):
        # ``ROOT`` is the handle that Seatrial gives its own root qdiscs.
        if qdisc.parent == netlink.TC_ROOT and qdisc.handle == ROOT:
            if qdisc.kind != "htb":
                return f"interface {link} has a qdisc ({qdisc.kind} {MAJOR:x}:) that Seatrial did not create"
            socket_.transact([netlink.delete_qdisc(link, handle=ROOT)])
    return None


def leaf_of(condition: Impairment) -> tuple[str, bytes]:
    """Return the kind and encoded options of the leaf qdisc that applies an impairment in an HTB class.

    The class itself limits the rate, so a byte FIFO is enough unless netem has to delay or alter packets.
    """
    if not (condition.delay_s or condition.jitter_s or condition.per_packet):  # only the rate is set
        return "bfifo", u32(condition.backlog_bytes)
    packet_limit = _NETEM_PACKETS
    if condition.rate_bit_s:  # bandwidth-delay product plus the rate limiter's backlog
        in_flight_bytes = (
            condition.rate_bit_s * (condition.delay_s + condition.jitter_s) / 8 + condition.backlog_bytes
        )
        # Convert the bytes to full-size packets, and allow at least 10.
        packet_limit = max(10, min(packet_limit, int(in_flight_bytes / _FULL_FRAME) + 1))
    # struct tc_netem_qopt: latency, limit, loss, gap, duplicate, jitter.
    base_options = struct.pack(
        "=6I",
        _ticks(condition.delay_s),
        packet_limit,
        _probability(condition.loss),
        1 if condition.reorder else 0,  # netem reorders only with a gap; 1 makes every packet eligible
        _probability(condition.duplicate),
        _ticks(condition.jitter_s),
    )
    # TCA_NETEM_REORDER (3) and TCA_NETEM_CORRUPT (4), each a probability and a correlation.
    attributes = b""
    if condition.reorder:
        attributes += attr(3, struct.pack("=2I", _probability(condition.reorder), 0))
    if condition.corrupt:
        attributes += attr(4, struct.pack("=2I", _probability(condition.corrupt), 0))
    return "netem", base_options + attributes


def _root_options() -> bytes:
    """Encode TCA_HTB_INIT: version 3, rate-to-quantum 10, and no default class."""
    return attr(2, struct.pack("=5I", 3, 10, 0, 0, 0))


def _segmenter_options(mtu: int) -> bytes:
    """Encode a tbf whose burst is one frame. A frame takes 0 ns at its rate, so it never awaits a timer."""
    rate_spec = struct.pack("=BBHhHI", 0, _ETHERNET, 0, 0, 0, _U32_MAX)
    options = rate_spec + bytes(len(rate_spec) + 12)  # struct tc_tbf_qopt, without a peak rate or a queue
    # TCA_TBF_PARMS, RATE64, BURST
    return attr(1, options) + attr(4, struct.pack("=Q", 10**15)) + attr(6, u32(mtu + _HEADROOM))


def _class_options(rate_bit_s: float) -> bytes:
    """Encode an HTB class whose rate and ceiling are both ``rate_bit_s`` (0: effectively unlimited)."""
    bytes_s = int(rate_bit_s / 8) if rate_bit_s else _NO_RATE_BYTES_S
    bytes_s = max(1, bytes_s)
    burst_bytes = max(_MIN_BURST_BYTES, bytes_s * _BURST_S)
    burst_ticks = min(_U32_MAX, int(burst_bytes / bytes_s * 1e9 / _TICK_NS))
    # struct tc_htb_opt: a struct tc_ratespec each for the rate and the ceiling, their two burst sizes, the
    # quantum, the level and the priority. The rate is repeated in 64 bits, because 32 may not be enough.
    rate_spec = struct.pack("=BBHhHI", 0, _ETHERNET, 0, 0, 0, min(bytes_s, _U32_MAX))
    options = rate_spec + rate_spec + struct.pack("=5I", burst_ticks, burst_ticks, _QUANTUM, 0, 0)
    rate_64 = struct.pack("=Q", bytes_s)
    return attr(1, options) + attr(6, rate_64) + attr(7, rate_64)  # TCA_HTB_PARMS, RATE64, CEIL64


def _ticks(seconds: float) -> int:
    """Convert seconds to the time unit of traffic control, saturating at 32 bits."""
    return min(_U32_MAX, round(seconds * 1e9 / _TICK_NS))


def _probability(fraction: float) -> int:
    """Scale a probability from 0 to 1 to netem's 32-bit range."""
    return round(fraction * _U32_MAX)
