"""Events that verify that faults took effect and were removed."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal, NotRequired

from runner.records.events.base import FromHost, Pairs, Since, Stamped


class BeatEvent(FromHost):
    """The heartbeats between two nodes stopped or resumed."""

    event: NotRequired[Literal["beat"]]
    pair: Sequence[str]
    through: bool
    since: float


class PortBeatEvent(FromHost):
    """The probes of one port stopped or resumed."""

    event: NotRequired[Literal["port_beat"]]
    pair: Sequence[str]
    port: str | int
    way: str
    through: bool
    since: float


class BlindEvent(FromHost, Since):
    """No heartbeats were sent for a while."""

    event: NotRequired[Literal["blind"]]
    to: float


class HostStallEvent(FromHost, Since):
    """The host did not let the nodes run for ``lost_s`` seconds of an interval."""

    event: NotRequired[Literal["host_stall"]]
    to: float
    lost_s: float
    cause: Literal[
        "suspended", "cpu", "throttled", "steal", "io", "memory", "start", "unobserved", "neighbour"
    ]
    """The last two are the runner's own. ``unobserved``: it began a node's readiness check that late.
    ``neighbour``: another trial of its gate was overloading the host."""


class SweepEvent(Stamped):
    """A reachability scan of all pairs."""

    event: NotRequired[Literal["sweep"]]
    reach: Mapping[str, Any]
    at: float


class StreamsEvent(Stamped, Since):
    """The connections across a partition that still carried data."""

    event: NotRequired[Literal["streams"]]
    trial: str
    moved: Pairs
    idle: int
    to: float
    beyond: NotRequired[Sequence[Sequence[str]]]


class NatCheckEvent(Stamped):
    """The check for paths through NAT around a partition became necessary, or is done."""

    event: NotRequired[Literal["nat_check"]]
    trial: str
    done: bool


class ProcessesEvent(Stamped):
    """The state of processes between two samples."""

    event: NotRequired[Literal["processes"]]
    nodes: Mapping[str, str]
    at: float


class ClockEvent(FromHost):
    """An agent skewed or restored a node's clock."""

    event: NotRequired[Literal["clock"]]
    node: str
    pids: Sequence[int]
    offset_ns: Sequence[Sequence[int]]
    expected_ns: int
    restored: bool
    problems: Sequence[str]


class ClockCheckEvent(Stamped):
    """The measured clocks of the nodes' processes."""

    event: NotRequired[Literal["clock_check"]]
    nodes: Mapping[str, Sequence[Mapping[str, Any]]]
    asked: float


class LinksCheckEvent(Stamped, Since):
    """The measured latency, loss and bandwidth of links."""

    event: NotRequired[Literal["links_check"]]
    trial: str | None
    pairs: Mapping[str, Mapping[str, Any]]
    without: Mapping[str, Mapping[str, Any]]
    over: float
    late_s: float
    by: str
    to: float
    indirect: NotRequired[Sequence[Sequence[str]]]
    port: NotRequired[str | int | None]
    """The port at which the packets were sent, if the fault has ``ports``."""
    port_names: NotRequired[Mapping[str, Sequence[str | int]]]
    """For each measured node that has this port: its number and names there."""


class ShortFlowsEvent(FromHost):
    """Translated flows that began after ``since`` carried data before a fault could recognize them."""

    event: NotRequired[Literal["short_flows"]]
    since: float
    flows: Sequence[Sequence[Any]]
    """Each has a node, the node that did not recognize it, and the server port's number and names."""


class UsageCheckEvent(Stamped):
    """The measured resource usage of nodes."""

    event: NotRequired[Literal["usage_check"]]
    nodes: Mapping[str, Mapping[str, Any]]


class DnsCheckEvent(Stamped):
    """The results of DNS queries from inside a node."""

    event: NotRequired[Literal["dns_check"]]
    node: str
    hosts: Mapping[str, Mapping[str, Any]]
    asked: float


class DnsDroppedEvent(FromHost, Since):
    """A DNS failure that was applied at ``from`` has dropped a response to the node's own query."""

    event: NotRequired[Literal["dns_dropped"]]
    node: str


class TrafficEvent(Stamped):
    """Nodes sent their own traffic on the links that a fault needs to have an effect."""

    event: NotRequired[Literal["traffic"]]
    trial: str
    senders: Sequence[str]
    problem: NotRequired[str]


class RejectedEvent(Stamped, Since):
    """A connection attempt across a rejecting cut was refused."""

    event: NotRequired[Literal["rejected"]]
    trial: str
    pair: Sequence[str]
    to: float


class PostponedEvent(Stamped):
    """A step that was due at ``due`` could only be scheduled for ``start``."""

    event: NotRequired[Literal["postponed"]]
    step: str
    due: float
    start: float
    protocol_time: bool


class AimEvent(Stamped):
    """``nodes`` were selected by ``where``. A second event adds the result of the polls after the strike."""

    event: NotRequired[Literal["aim"]]
    trial: str
    where: str
    nodes: Sequence[str]
    confirmed: float
    """When a poll last showed no change."""
    is_rechecked: bool
    """Whether a poll after the strike is owed."""
    changed: NotRequired[Sequence[str]]
    """The targets that the next poll found not to match, or the nodes that had begun to."""


class ResetEvent(FromHost):
    """An agent reset connections."""

    event: NotRequired[Literal["reset"]]
    pairs: Pairs
    destroyed: int
    left: int


class ResetCheckEvent(Stamped, Since):
    """The connections that survived a reset."""

    event: NotRequired[Literal["reset_check"]]
    trial: str
    before: int
    left: Pairs
    to: float


class LapsedEvent(FromHost, Since):
    """An active fault disappeared without being healed."""

    event: NotRequired[Literal["lapsed"]]
    what: str
    detail: str
    to: float | None
    node: NotRequired[str]
