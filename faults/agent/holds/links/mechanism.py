"""Detection of the host's traffic shaping support, by probing in a temporary network namespace.

Each host uses one mechanism: netem with HTB if available, otherwise the NFQUEUE delay engine.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import cache
from typing import NamedTuple

from faults.agent import nft
from faults.agent.holds.links.links import Impairment, Layout
from faults.agent.holds.links.queues import Queue, Sender
from faults.agent.holds.links.rules import BULK, Rules, Spot
from faults.agent.holds.links.trees import Trees, mixes
from faults.agent.syscalls import CLONE_NEWNET, unshare

NETEM, NFQUEUE, NOTHING = "netem", "nfqueue", ""
_LOOPBACK = 1


class Means(NamedTuple):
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
        if not self.netem and not self.htb:
            return NETEM
        return NOTHING if self.nfqueue else NFQUEUE

    @property
    def unsupported_message(self) -> str:
        """The error message for a host on which no mechanism works."""
        return (
            f"this kernel does not support traffic shaping: netem: {self.netem or self.htb}; nfqueue: "
            f"{self.nfqueue} (as root: modprobe sch_netem, on Debian and Ubuntu in the package "
            "linux-modules-extra; or modprobe nfnetlink_queue)"
        )


class _Trial(threading.Thread):
    """A thread that runs all probes in a network namespace that ends with the thread."""

    def run(self) -> None:
        try:
            unshare(CLONE_NEWNET)
        except OSError as problem:
            why = f"cannot create a network namespace: {problem}"
            self.found = Means(why, why, why, "")
        else:
            self.found = _try_all()


@cache
def _trial() -> _Trial:
    trial = _Trial()
    trial.start()
    return trial


def begin() -> None:
    """Start probing in a thread, because loading kernel modules takes several milliseconds."""
    _trial()


def means() -> Means:
    """Wait for the probe and return its result. Needs permission to create network namespaces."""
    trial = _trial()
    trial.join()
    return trial.found


def _try_all() -> Means:
    queue, why = "", ""
    for kind in ("native", "target"):
        why = _why(lambda kind=kind: _queue(kind))  # type: ignore[misc]
        if not why:
            queue = kind
            break
    netem, htb = _why(_netem), _why(_htb)
    return Means(netem, htb, why, queue, not netem and not htb and mixes())


def _why(attempt: Callable[[], None]) -> str:
    try:
        attempt()
    except OSError as problem:
        return str(problem.strerror or problem).removeprefix(f"netem on interface {_LOOPBACK}: ")
    return ""


def _netem() -> None:
    _tree(Impairment(delay_s=0.001, corrupt=0.01))


def _htb() -> None:
    _tree(Impairment(rate_bit_s=1e6))


def _tree(condition: Impairment) -> None:
    trees = Trees()
    try:
        for _ in trees.add({_LOOPBACK: {1: condition}}):
            pass
    finally:
        trees.remove()
        trees.close()


def _queue(kind: str) -> None:
    rules = Rules(Spot(nft.NFPROTO_INET, nft.HOOK_FORWARD, 1, kind, True))
    try:
        rules.commit(Layout({}, {}), frozenset(), 0.0)
        Queue(BULK).close()
        Sender().close()
    finally:
        rules.close()
