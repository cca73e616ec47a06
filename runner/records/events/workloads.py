"""Events about a workload's requests and their read-back."""

from collections.abc import Mapping, Sequence
from typing import Literal, NotRequired, TypedDict

from runner.records.events.base import Ranges, Since, Stamped


class RegisterSettings(TypedDict):
    """The number of keys of a register workload, and whether it has a compare-and-set."""

    keys: int
    cas: bool


class HostClock(TypedDict):
    """The conversion of a host's monotonic clock to the run clock, with its error bound."""

    host: str
    offset_s: float
    error_s: float


class WorkloadEvent(Stamped):
    """A workload began."""

    event: NotRequired[Literal["workload"]]
    load: str
    prefix: str
    every: float
    timeout: float
    at: float
    streams: Mapping[str, Sequence[float]]
    readers: Sequence[str]
    walks: bool
    counts: bool
    reads: bool
    about: str
    audits: NotRequired[bool]
    confirms: NotRequired[bool]
    suites: NotRequired[Sequence[str]]
    values: NotRequired[Sequence[str]]
    read_at: NotRequired[Sequence[str]]
    fanout: NotRequired[int]
    rotation_s: NotRequired[float]
    register: NotRequired[RegisterSettings]


class Outcomes(TypedDict):
    """The outcomes of the requests to one node."""

    sent: int
    acked: NotRequired[str]
    ms: NotRequired[Sequence[float]]
    refused: NotRequired[Ranges]
    unknown: NotRequired[Ranges]
    causes: NotRequired[Ranges]
    dropped: NotRequired[Sequence[tuple[int, float, float]]]
    rejected: NotRequired[Mapping[str, str]]
    operations: NotRequired[Sequence[tuple[int, str, int, int, int, str, str | None]]]


class LoadEvent(Stamped):
    """A workload's requests and their outcomes in the last second."""

    event: NotRequired[Literal["load"]]
    load: str
    late_s: float
    nodes: Mapping[str, Outcomes]
    busy: NotRequired[float | None]
    clock: NotRequired[HostClock]


class LoadControlEvent(Stamped):
    """The result of a workload's read-back self-test, or the end of its warm-up."""

    event: NotRequired[Literal["load_control"]]
    load: str
    request: Literal["send", "find", "read"]
    node: NotRequired[str]
    finds_written: NotRequired[bool | None]
    rejects_unsent: NotRequired[bool | None]
    why: NotRequired[str]


class Mismatch(TypedDict):
    """One of an event's ``wrong`` writes. ``text`` quotes the returned and the expected value."""

    stream: int
    number: int
    text: str


class FoundEvent(Stamped):
    """The written keys that a workload's read-back (``find``) returned at one node."""

    event: NotRequired[Literal["found"]]
    load: str
    node: str
    of: NotRequired[Ranges]
    twice: NotRequired[Ranges]
    wrong: NotRequired[Ranges]
    mismatch: NotRequired[Mismatch]
    missing: NotRequired[Ranges]
    unconfirmed: NotRequired[Ranges]
    on_demand: NotRequired[bool]
    height: NotRequired[int | None]
    audit: NotRequired[bool]
    blocks: NotRequired[Sequence[tuple[float | None, float, Ranges]]]


class ReadEvent(Stamped):
    """One node's responses for newly acknowledged writes."""

    event: NotRequired[Literal["read"]]
    load: str
    node: str
    there: Ranges
    missing: Ranges
    wrong: NotRequired[Ranges]
    mismatch: NotRequired[Mismatch]
    why: NotRequired[str]


class Execution(TypedDict):
    """A receipt of a contract ``transaction``, or else a call at a block with the timestamp ``time``."""

    suite: str
    results: str
    ago: tuple[float, float]
    height: int
    time: NotRequired[int]
    transaction: NotRequired[str]
    block: NotRequired[str]
    particular: NotRequired[Mapping[str, str]]


class ExecutedEvent(Stamped):
    """How one node executed a workload's contracts."""

    event: NotRequired[Literal["executed"]]
    load: str
    node: str
    executions: NotRequired[Sequence[Execution]]
    results: NotRequired[Mapping[str, Mapping[str, str]]]
    errors: NotRequired[Mapping[str, str]]


class InterimReadBackEvent(Stamped):
    """The writes in ``of`` were read back between two steps, from ``since`` on, because of a step's waiver.

    ``missing`` has an entry for each node whose read-back was complete.
    """

    event: NotRequired[Literal["interim_read_back"]]
    load: str
    since: float
    of: Ranges
    missing: Mapping[str, Ranges]
    twice: Mapping[str, Ranges]
    unconfirmed: Mapping[str, Ranges]


class SoughtEvent(Stamped):
    """The read-back of a workload's writes at the end of the run finished."""

    event: NotRequired[Literal["sought"]]
    load: str
    nodes: Mapping[str, bool | str]
    within: float


class Requests(TypedDict):
    """How many requests succeeded, and how many failed for each of the commonest reasons."""

    succeeded: int
    failed: Mapping[str, int]


class Peak(TypedDict):
    """The most successes per second. Their ``limit`` was the nodes, or the generator's CPU or window."""

    rate: float
    limit: Literal["node", "cpu", "window"]


class Damage(TypedDict):
    """How many writes are damaged at any node, with the first of them and its ``nodes``."""

    count: int
    key: str
    number: int
    nodes: Sequence[str]


class ReadBack(TypedDict):
    """What the nodes have of the acknowledged writes. ``unread`` says why a node's result is incomplete."""

    examined: int
    lost: Damage | None
    wrong: Damage | None
    twice: Damage | None
    unread: Mapping[str, str]


class OverloadResult(TypedDict):
    """The writes of one workload, or the read calls if ``load`` is empty. ``sizes`` are in bytes."""

    load: str
    untried: NotRequired[str]
    requests: NotRequired[Requests]
    peak: NotRequired[Peak]
    sizes: NotRequired[Sequence[int]]
    stored: NotRequired[Sequence[int]]
    read_back: NotRequired[ReadBack]


class OverloadEvent(Stamped, Since):
    """An ``overload`` step has sent its requests, and read the acknowledged writes back."""

    event: NotRequired[Literal["overload"]]
    trial: str
    step: str
    raises: Literal["rate", "size"]
    baseline: bool
    seconds: float
    """How long a rising load lasts."""
    results: Sequence[OverloadResult]
