"""Overload: more requests than the nodes can serve, or ever larger values."""

from __future__ import annotations

from typing import ClassVar, Literal

from faults.fault import Chosen, Fault, Pool

LONGEST_S = 900.0
USUAL_S = {"rate": 10.0, "size": 4.0}


class Overload(Fault, kind="overload", short="raises", momentary=True):
    """Raises the load until the nodes saturate, or sends values of growing size. It takes no ``for``.

    The step sends each workload's writes with keys of its own, beside the workload itself. It ends once the
    acknowledged writes have been read back, for which it waits as long as their backlog shrinks. Until then,
    the nodes may refuse requests, and owe no availability. A lost or duplicated write violates
    ``nothing_lost`` or ``nothing_twice``. A ``find`` by key reads an even sample of 5000 writes at each node.

    With ``rate``, closed-loop clients send writes and HTTP read calls for 7 s, or for 7 blocks up to 28 s.
    They rise to 768 writes and 16 reads in flight at each node, to 4608 writes in all, and to 32 commands.
    They never keep more in flight than the node answers within the workload's ``timeout``. The peak is the
    highest rate of successes over half of that time. Unless requests failed or queued at most nodes,
    Seatrial's generator was the limit, and the verdict says so.

    With ``size``, one write of each power of two from 128 bytes to 1 MiB goes to the nodes in turn, and a
    failed one is repeated at another node. The value is ``$word``, a register's ``$value``, or the number in
    ``$key=$number``. A write without these gets a longer ``$key``. A ``command`` or ``program`` gets at most
    32 KiB, because longer arguments and lines break many clients.

    With the workload preset ``spacemesh``, the 7 blocks may take up to 120 s, and each write in flight needs
    an idle wallet. Its payments carry no data, so ``size`` sends none.
    """

    beside: ClassVar[bool] = True
    raises: Literal["rate", "size"]
    """What grows: the rate of requests, or the size of their values."""
    baseline: bool = False
    """Whether the step only measures the previous version. A write that it loses is then no violation, and
    later steps send only the sizes that it stored.
    """

    def overload(self) -> Overload:
        """Return this fault, which the engine runs."""
        return self

    def overloads_host(self) -> bool:
        """Return whether it raises the rate. A few large values disturb no other trial."""
        return self.raises == "rate"

    def longest_wait_s(self) -> float:
        """Return the time after which the step is abandoned."""
        return LONGEST_S

    def assumed_wait_s(self) -> float:
        """Return the duration on a network with fast blocks, which leaves no backlog."""
        return USUAL_S[self.raises]

    def plan_headline(self, format_names: object) -> str:
        """Return the step's headline for ``plan``."""
        load = "a rising load" if self.raises == "rate" else "growing values"
        return f"overload with {load}{', as a baseline' * self.baseline}"

    def choose(self, pool: Pool) -> Chosen:
        """Select no targets, because each workload has its own recipients."""
        return Chosen(())

    def claims(self) -> frozenset[str]:
        """Require evidence that the requests were sent."""
        return frozenset({"activity"})
