"""The node states: the steps that cause each, and what truly happens to the nodes. Uses no product code.

Times are seconds on the fault timeline. A state lasts from ``BEGIN`` to ``END``.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property
from math import inf
from typing import Any

BEGIN, END, DEADLINE, OVER = 2.0, 16.0, 24.0, 30.0
"""The state's start and end, the deadline of ``after``, and the end of the run."""
BOOT_S = 0.6
"""How long a healthy process takes to listen, unless its state is about starting."""
PEER_PORT = 7000

Step = dict[str, Any]


@dataclass(frozen=True)
class Period:
    """A condition or defect of some nodes; without nodes, of all."""

    kind: str
    nodes: tuple[str, ...]
    start: float
    end: float = inf

    def affects(self, node: str, t: float) -> bool:
        return self.start <= t < self.end and (not self.nodes or node in self.nodes)


@dataclass(frozen=True, eq=False)
class Situation:
    """One way in which ``subject`` gets into a state."""

    name: str
    state: str
    """The column of ``duties.TABLE``."""
    steps: tuple[Step, ...]
    periods: tuple[Period, ...] = ()
    subject: str = "n4"
    during: str = "hit"
    after: str = "hit"
    ends: float = END
    """When the step of ``after`` ends."""
    over: float = OVER
    paired: bool = False
    """Whether each node needs a second client."""

    @property
    def is_final(self) -> bool:
        """Whether the subject never leaves its state."""
        return self.state in ("removed", "left")

    @cached_property
    def unframed(self) -> Situation:
        """The situation for ``after`` without ``FRAME``, whose end could explain a brief relapse."""
        steps = tuple(step for step in self.steps if step is not FRAME)
        return self if self.after == "frame" else replace(self, steps=steps)


def _hit(at: float = BEGIN, end: float | None = END, name: str = "hit", **fault: Any) -> Step:
    lasts = {} if end is None else {"for": "rest" if end == inf else f"{end - at:g}s"}
    return {"at": f"{at:g}s", **lasts, **fault, "name": name}


def _of_n4(kind: str, start: float = BEGIN, end: float = END) -> Period:
    return Period(kind, ("n4",), start, end)


FRAME = _hit(BEGIN - 0.5, name="frame", pause="db1")
"""A fault of a helper, which gives ``during`` a window where the state's own step has no duration.

It begins first, because a fault that begins during a recovery excuses relapses.
"""
_RESTART = _hit(end=None, restart="n4")
_RESTARTED = _of_n4("killed", BEGIN, BEGIN + 0.02)
_REMOVAL = _hit(end=None, request={"operation": "remove", "of": "n4"})
_FRAMED: dict[str, Any] = {"during": "frame", "ends": BEGIN}
_CUT = (_of_n4("cut"),)

SITUATIONS = (
    Situation("running", "running", (FRAME,), during="frame", after="frame"),
    Situation(
        "not yet started",
        "waiting",
        (FRAME, _hit(END, None, start="late1")),
        (Period("waiting", ("late1",), -inf, END),),
        subject="late1",
        during="frame",
    ),
    Situation(
        "killed for good",
        "removed",
        (FRAME, _hit(end=inf, kill="n4")),
        (_of_n4("killed", end=inf),),
        during="frame",
        after="frame",
    ),
    Situation("left", "left", (FRAME, _REMOVAL), (_of_n4("left", end=inf),), during="frame", after="frame"),
    Situation("killed", "stopped", (_hit(kill="n4"),), (_of_n4("killed"),)),
    Situation("paused", "stopped", (_hit(pause="n4"),), (_of_n4("paused"),)),
    Situation(
        "stopping",
        "stopping",
        (FRAME, _hit(kill={"of": "n4", "signal": "term"})),
        (_of_n4("stopping", end=BEGIN + 6), _of_n4("killed", BEGIN + 6)),
        during="frame",
    ),
    Situation("starting", "starting", (FRAME, _RESTART), (_RESTARTED, _of_n4("starting")), **_FRAMED),
    Situation(
        "joining",
        "joining",
        (FRAME, _hit(end=None, start="late1")),
        (Period("waiting", ("late1",), -inf, BEGIN), Period("starting", ("late1",), BEGIN, END)),
        subject="late1",
        **_FRAMED,
    ),
    Situation("replaying", "replay", (FRAME, _RESTART), (_RESTARTED, _of_n4("replaying")), **_FRAMED),
    Situation(
        "wiped",
        "wiped",
        (FRAME, _hit(end=None, restart={"of": "n4", "wipe": True})),
        (_RESTARTED, _of_n4("replaying"), _of_n4("wiped", end=BEGIN)),
        **_FRAMED,
    ),
    Situation("isolated", "cut_off", (_hit(isolate="n4"),), _CUT),
    Situation(
        "peer port cut",
        "cut_off",
        (_hit(cut={"between": ["n4", ["n1", "n2", "n3"]], "ports": PEER_PORT}),),
        _CUT,
    ),
    # The language refuses a loss of 100%.
    Situation("total loss", "cut_off", (_hit(link={"of": "n4", "loss": "99.99%"}),), _CUT),
    Situation("delayed", "impaired", (_hit(link={"of": "n4", "delay": "20ms"}),)),
    Situation(
        "partner killed", "alone", (_hit(kill="e4"),), (Period("killed", ("e4",), BEGIN, END),), paired=True
    ),
)

_ALL = ("n1", "n2", "n3", "n4")
_BLACKOUT = Period("killed", _ALL, BEGIN, 4)
SPECIAL = (
    Situation("fast restart", "starting", (FRAME, _RESTART), (_RESTARTED,), **_FRAMED),
    Situation(
        "short kill",
        "starting",
        (FRAME, _hit(end=BEGIN + 0.8, kill="n4")),
        (_of_n4("killed", end=BEGIN + 0.8),),
        during="frame",
        ends=BEGIN + 0.8,
    ),
    Situation("blackout", "stopped", (_hit(end=4, kill=list(_ALL)),), (_BLACKOUT,), ends=4),
    Situation(
        "blackout, slow start",
        "starting",
        (_hit(end=4, kill=list(_ALL)),),
        (_BLACKOUT, Period("starting", _ALL, 4, END)),
        ends=4,
    ),
    Situation(
        "blackout at the end", "stopped", (_hit(end=4, kill=list(_ALL)),), (_BLACKOUT,), ends=4, over=6
    ),
    Situation("all delayed", "impaired", (_hit(link={"of": list(_ALL), "delay": "20ms"}),)),
    Situation(
        "two killed", "stopped", (_hit(kill=["n3", "n4"]),), (Period("killed", ("n3", "n4"), BEGIN, END),)
    ),
    Situation(
        "one left, one killed",
        "left",
        (_REMOVAL | {"at": "1s", "name": "removal"}, _hit(kill="n3")),
        (_of_n4("left", 1, inf), Period("killed", ("n3",), BEGIN, END)),
    ),
    Situation(
        "isolated, then another restarts",
        "cut_off",
        (_hit(isolate="n4"), _hit(21, None, "other", restart="n2")),
        (*_CUT, Period("killed", ("n2",), 21, 21.02)),
    ),
    Situation(
        "two restart in turn",
        "starting",
        (FRAME, _hit(9, None, restart="n4"), _hit(11.5, None, "other", restart="n3")),
        (_of_n4("killed", 9, 9.02), Period("killed", ("n3",), 11.5, 11.52)),
        during="frame",
    ),
)
"""Situations that only single rules and the equivalences use."""
BY_NAME = {situation.name: situation for situation in (*SITUATIONS, *SPECIAL)}
