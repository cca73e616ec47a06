"""How a candidate differs from the previous version: in one trial, and over the trials of a gate."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, Literal

Design = Literal["periods", "halves", "rate", "size"]
"""How a trial gave both versions the same conditions: in adjacent periods, side by side, or in overloads
that raise the rate or the size of writes."""
Kind = Literal["pace", "service", "cost", "leak", "peers", "answers", "errors", "metrics", "rollback"]
Status = Literal["different", "suspected", "accepted", "listed", "same", "not compared"]
"""``different`` refuses a release, and ``suspected`` needs another trial or a waiver.

The others prevent no launch.
"""


FACTOR = 1.5
"""How many times as bad a measure must be to count as a difference."""


@dataclass(frozen=True)
class Measure:
    """A quantity that is compared. ``title`` names it for people, and ``unit`` is that of its values."""

    kind: Kind
    title: str
    unit: str
    floor: float
    """The smallest excess that matters. A trial raises it to the noise that it has measured."""
    least: float | None = None
    """Smaller values count as this in a ratio. None if the measure is usually 0, and judged by its excess."""
    is_local: bool = False
    """Whether it depends on the node alone, so that nodes side by side show it better than periods do."""
    is_erratic: bool = False
    """Whether chance can multiply it, as when a starting node misses an election. Then its best counts."""
    is_capacity: bool = False
    """Whether less is worse. Its ``floor`` is then the smallest loss that matters."""


MEASURES: Mapping[str, Measure] = {
    "block_time": Measure("pace", "block time", "s", 0.05, 0.001),
    "finality_lag": Measure("pace", "finality lag", "blocks", 2, 1),
    "latency": Measure("service", "latency", "ms", 3, 0.5),
    "tail_latency": Measure("service", "tail latency", "ms", 50, 5),
    "failed_writes": Measure("service", "failed writes", "%", 1),
    "never_included": Measure("service", "writes never included", "%", 1),
    "peak_writes": Measure("service", "peak writes", "/s", 5, 1, is_capacity=True),
    "peak_reads": Measure("service", "peak reads", "/s", 5, 1, is_capacity=True),
    "largest_value": Measure("service", "largest value", "KiB", 0.06, 0.0625, is_capacity=True),
    "cpu": Measure("cost", "CPU", "% of a core", 0.5, 0.2),
    "traffic": Measure("cost", "traffic", "kB/s", 1, 0.1),
    "disk_growth": Measure("cost", "disk growth", "kB/s", 1, 0.2),
    "disk_writes": Measure("cost", "disk writes", "kB/s", 10, 2),
    "log": Measure("cost", "log", "kB/s", 0.1, 0.02),
    "memory": Measure("cost", "memory", "MB", 10, 1, is_local=True),
    "open_files": Measure("cost", "open files", "files", 12, 1, is_local=True),
    "threads": Measure("cost", "threads", "threads", 10, 1, is_local=True),
    "restart_time": Measure("cost", "restart time", "s", 2, 0.5, is_local=True, is_erratic=True),
    "memory_leak": Measure("leak", "memory growth", "MB/min", 3, is_local=True),
    "file_leak": Measure("leak", "growth of open files", "files/min", 4, is_local=True),
    "thread_leak": Measure("leak", "growth of threads", "threads/min", 5, is_local=True),
    "lost_peers": Measure("peers", "peers not regained", "peers", 1),
}
"""By the name that a waiver gives. More is worse, except in a capacity."""
ANSWER, ERROR_LINE, METRIC = "answer", "error_line", "metric"
"""The measures of a ``Change``."""
ROLLBACK: Final = "rollback"
"""The measure and kind of a failure of the previous version on the candidate's data."""


@dataclass(frozen=True)
class Figure:
    """One measure of both versions in one trial, with one number for each node."""

    measure: str
    of: str
    """The group or workload; empty if the network has only one."""
    previous: tuple[float, ...]
    candidate: tuple[float, ...]
    floor: float
    """The smallest excess that matters, or that this trial could tell from noise."""
    doubt: str = ""
    """Why an excess may not be due to the version."""


@dataclass(frozen=True)
class Change:
    """Something that the candidate answered, logged or exported differently in one trial."""

    measure: str
    of: str
    """The read call, the kind of error line, or the metrics endpoint. It is the same in every trial."""
    what: str
    """``removed``, ``type``, ``value``, ``error`` or ``added``; for a log line, ``error`` or ``warning``."""
    field: str
    """The path in the answer, or the metric's name; empty if the change concerns the whole."""
    text: str
    """The change in words, with an example. It may quote a node."""
    refuses: bool
    is_certain: bool = False
    """Whether this trial alone rules out chance and a single odd node. Otherwise another must confirm it."""


@dataclass(frozen=True)
class Examined:
    """How many calls, log lines or metrics were compared, or else why a measure was not."""

    measure: str
    of: str = ""
    count: int = 0
    problem: str = ""
    is_required: bool = False
    """Whether the ``problem`` prevents a launch, unless another trial compares it or a waiver accepts it."""


@dataclass(frozen=True)
class TrialComparison:
    """Both versions in one trial. Only a gate concludes from it, because one trial can mislead."""

    design: Design
    previous: str
    """The name of the previous release, which no later release shares."""
    candidate: str
    figures: tuple[Figure, ...] = ()
    changes: tuple[Change, ...] = ()
    examined: tuple[Examined, ...] = ()


@dataclass(frozen=True)
class Comparison:
    """What the trials of a gate show about one measure of one group, workload, call or kind of line."""

    kind: Kind
    measure: str
    of: str
    status: Status
    title: str
    text: str
    """The finding in words, without the title. It may quote a node."""
    previous: float | None = None
    candidate: float | None = None
    unit: str = ""
    ratio: float | None = None
    """Candidate ÷ previous; None if the measure is judged by its excess.

    If ``previous`` is below the measure's ``least``, this is a lower bound, or None for ``same``.
    """
    ratio_range: tuple[float, float] | None = None
    """The lowest and highest ratio that the nodes of any trial gave, without the outer quarters."""
    excess_range: tuple[float, float] | None = field(default=None, kw_only=True)
    """The same for the excess, in ``unit``, if there is no ratio."""
    floor: float | None = field(default=None, kw_only=True)
    """The smallest excess that counted, in ``unit``: the measure's own floor, or the measured noise."""
    size: float | None = None
    """What a waiver must accept: the ``ratio``, its inverse for a capacity, or else the excess in ``unit``.
    None for a ``Change``."""
    fields: tuple[str, ...] = ()
    """The fields of an answer that changed in a way that refuses. Among them, "" is the whole answer."""
    trials: tuple[str, ...] = field(default=(), compare=False)
    """The run folders that measured it."""
    repeat: Design | None = None
    """For a suspicion, the design of the trial that can resolve it; None if no further trial will."""
