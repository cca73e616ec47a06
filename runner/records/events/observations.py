"""Events with the nodes' facts, blocks and log lines."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal, NotRequired, TypedDict

from runner.records.events.base import FromHost, MaybeSince, Pairs, Points, Since, Stamped


class NodeEntry(TypedDict):
    """What changed at one node since the previous sample."""

    answers: NotRequired[bool | None]
    why: NotRequired[str]
    response: NotRequired[Literal["error", "invalid"]]
    fact_errors: NotRequired[Mapping[str, str]]
    facts: NotRequired[Mapping[str, Any]]
    observed: NotRequired[Mapping[str, float | None]]
    every_s: NotRequired[Mapping[str, float]]
    points: NotRequired[Mapping[str, Points]]
    confirmed: NotRequired[Mapping[str, Points]]
    denied: NotRequired[Mapping[str, Points]]


class UdpStatus(TypedDict):
    """The time after which a silent UDP edge ends, and the reason if the UDP edges are unknown."""

    idle_s: float
    problem: NotRequired[str]


class SampleEvent(FromHost):
    """One round of polling. Only a ``key`` frame repeats what is unchanged."""

    event: NotRequired[Literal["sample"]]
    n: int
    key: bool
    nodes: Mapping[str, NodeEntry]
    logged: NotRequired[dict[str, list[dict[str, Any]]]]
    skipped: NotRequired[dict[str, list[str]]]
    unchained: NotRequired[dict[str, list[list[int]]]]
    graph: NotRequired[Mapping[str, Pairs] | None]
    unattributed: NotRequired[Pairs]
    reach: NotRequired[Mapping[str, Any]]
    udp: NotRequired[UdpStatus | None]
    swept: NotRequired[float]
    took_s: NotRequired[float]
    answered_s: NotRequired[Mapping[str, float]]
    polls_s: NotRequired[Mapping[str, Mapping[str, Sequence[float]]]]
    hosts: NotRequired[Mapping[str, float | None]]
    processes: NotRequired[Mapping[str, str]]
    born: NotRequired[Mapping[str, float | None]]
    resources: NotRequired[Mapping[str, Sequence[int] | None]]
    usage: NotRequired[Mapping[str, Sequence[float | None]]]


class StopSampleEvent(Stamped):
    """A sample from the final stop, which only the checks for conflicts and rollbacks examine."""

    event: NotRequired[Literal["stop_sample"]]
    sample: Mapping[str, Any]


class MissedEvent(Stamped):
    """Seatrial failed to take a sample or a measurement."""

    event: NotRequired[Literal["missed"]]
    why: str
    what: NotRequired[Literal["sample", "measurement"]]


class NodeAudit(TypedDict):
    """The blocks that one node returned for ``asked`` heights."""

    points: Points
    asked: int
    why: str
    absent: NotRequired[Sequence[int]]
    missed: NotRequired[Sequence[Sequence[float]]]


class AuditEvent(Stamped):
    """Blocks were read again at the end of the run."""

    event: NotRequired[Literal["audit"]]
    fact: str
    nodes: Mapping[str, NodeAudit]


class LogEvent(Stamped, MaybeSince):
    """One or more log lines matched a pattern."""

    event: NotRequired[Literal["log"]]
    node: str
    pattern: str
    text: str
    count: NotRequired[int]
    ids: NotRequired[list[str]]
    stamps_s: NotRequired[list[float | None]]
    resolution_s: NotRequired[float]
    first_s: NotRequired[float]
    last_s: NotRequired[float]


class FatalLineEvent(Stamped):
    """At the end of the run, a node still ran, although its process had logged the fatal line ``text``."""

    event: NotRequired[Literal["fatal_line"]]
    node: str
    text: str


class LogReadEvent(Stamped):
    """How far the logs have been searched."""

    event: NotRequired[Literal["log_read"]]
    nodes: Mapping[str, int]
    behind: Mapping[str, float]


class LogGapEvent(Stamped, Since):
    """Log lines may be missing."""

    event: NotRequired[Literal["log_gap"]]
    node: str
    cause: str
    pattern: NotRequired[str]


class UnreadEvent(Stamped):
    """The logs of these nodes cannot be read."""

    event: NotRequired[Literal["unread"]]
    nodes: Sequence[str]
