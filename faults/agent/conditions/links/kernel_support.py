"""Detection of the host's traffic shaping support, by probing in a temporary network namespace.

Each host uses one mechanism: netem with HTB if available, otherwise the NFQUEUE delay engine.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import cache, partial
from typing import NamedTuple

from faults.agent.conditions.links.classifier import BULK, NetfilterHook, Rules
from faults.agent.conditions.links.impairments import Impairment, Layout
from faults.agent.conditions.links.nfqueue import Queue, Sender
from faults.agent.conditions.links.qdiscs import QdiscTrees, can_mix_duplication
from faults.agent.kernel import nft
from faults.agent.kernel.syscalls import CLONE_NEWNET, unshare

NETEM, NFQUEUE, NOTHING = "netem", "nfqueue", ""
_LOOPBACK = 1


class ShapingSupport(NamedTuple):
    """Probe results. ``netem``, ``htb`` and ``nfqueue`` are empty if usable, otherwise the error.

    ``queue`` is the kind of queue rule that works ("native" or "target"). ``mixes`` is whether a duplicating
    netem may share an interface with other netem qdiscs.
    """

    netem: str
    htb: str
    nfqueue: str
    queue: str
    mixes: bool = True

    @property
    def mechanism(self) -> str:
        """The selected mechanism: NETEM, NFQUEUE or NOTHING."""
        netem_error, htb_error, nfqueue_error = self.netem, self.htb, self.nfqueue
        if not netem_error and not htb_error:
            return NETEM
        return NOTHING if nfqueue_error else NFQUEUE

    @property
    def unsupported_message(self) -> str:
        """The error message for a host on which no mechanism works."""
        return (
            f"this kernel does not support traffic shaping: netem: {self.netem or self.htb}; nfqueue: "
            f"{self.nfqueue} (as root: modprobe sch_netem, on Debian and Ubuntu in the package "
            "linux-modules-extra; or modprobe nfnetlink_queue)"
        )


class _ProbeThread(threading.Thread):
    """A thread that runs all probes in a network namespace that ends with the thread."""

    def run(self) -> None:
        """Probe traffic shaping support in a new network namespace, and store the result in ``found``."""
        try:
            unshare(CLONE_NEWNET)
        except OSError as problem:
            error = f"cannot create a network namespace: {problem}"
            self.found = ShapingSupport(netem=error, htb=error, nfqueue=error, queue="")
        else:
            self.found = _probe_all()


@cache
def _probe_thread() -> _ProbeThread:
    """Return the thread that probes traffic shaping support, starting it at the first call."""
    probe = _ProbeThread()
    probe.start()
    return probe


def start_probe() -> None:
    """Start probing in a thread, because loading kernel modules takes several milliseconds."""
    _probe_thread()


def shaping_support() -> ShapingSupport:
    """Wait for the probe and return its result. Needs permission to create network namespaces."""
    probe = _probe_thread()
    probe.join()
    return probe.found


def _probe_all() -> ShapingSupport:
    """Try NFQUEUE, netem and HTB in the current network namespace."""
    queue_kind, nfqueue_error = "", ""
    # Prefer the nftables ``queue`` expression, and fall back to the iptables NFQUEUE target.
    for kind in ("native", "target"):
        nfqueue_error = _probe_error(partial(_probe_nfqueue, kind))
        if not nfqueue_error:
            queue_kind = kind
            break
    netem_error, htb_error = _probe_error(_probe_netem), _probe_error(_probe_htb)
    # Check whether a netem that duplicates packets may share an interface with another netem.
    can_mix = not netem_error and not htb_error and can_mix_duplication()
    return ShapingSupport(
        netem=netem_error, htb=htb_error, nfqueue=nfqueue_error, queue=queue_kind, mixes=can_mix
    )


def _probe_error(attempt: Callable[[], None]) -> str:
    """Run a probe and return its error message, or an empty string if it succeeded."""
    try:
        attempt()
    except OSError as problem:
        return str(problem.strerror or problem).removeprefix(f"netem on interface {_LOOPBACK}: ")
    return ""


def _probe_netem() -> None:
    _try_qdiscs(Impairment(delay_s=0.001, corrupt=0.01))


def _probe_htb() -> None:
    _try_qdiscs(Impairment(rate_bit_s=1e6))


def _try_qdiscs(condition: Impairment) -> None:
    """Install and remove the qdiscs for an impairment on loopback. Raises OSError."""
    trees = QdiscTrees()
    try:
        # Add class 1. ``add`` is a generator, which does its work only when iterated.
        for _ in trees.add({_LOOPBACK: {1: condition}}):
            pass
    finally:
        trees.remove()
        trees.close()


def _probe_nfqueue(kind: str) -> None:
    """Create and discard everything that shaping with NFQUEUE needs. Raises OSError if a part is unsupported.

    ``kind`` is the kind of queue rule: "native" (nftables) or "target" (the iptables NFQUEUE target).
    """
    rules = Rules(NetfilterHook(nft.NFPROTO_INET, nft.HOOK_FORWARD, priority=1, queue=kind, grouped=True))
    try:
        # A layout without any traffic classes is enough to install the table with its queue rules.
        rules.commit(Layout(groups={}, classes={}), per_packet=frozenset(), now=0.0)
        Queue(BULK).close()  # the netlink socket that receives queued packets
        Sender().close()  # the raw sockets that send duplicates
    finally:
        rules.close()
