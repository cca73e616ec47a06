"""Events about the run itself and its timeline."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal, NotRequired, TypedDict

from runner.records.events.base import FromHost, Stamped


class Node(TypedDict):
    """A node's entry in the journal's first event."""

    name: str
    group: str
    index: int
    zone: str
    host: str
    stake: float
    labels: Mapping[str, str]
    address: str
    ready: NotRequired[bool]
    helper: NotRequired[bool]
    byzantine: NotRequired[bool]
    waits: NotRequired[bool]
    grace_s: NotRequired[float]
    participant: NotRequired[str]
    consensus: NotRequired[bool]


class Program(TypedDict):
    """The file or image that a group runs."""

    group: str
    program: str
    sha256: str | None
    version: NotRequired[str | None]
    why: NotRequired[str]
    child: NotRequired[bool]
    native: NotRequired[bool]


class RunEvent(Stamped):
    """The journal's first event, which describes the run."""

    event: NotRequired[Literal["run"]]
    schema: int
    revision: NotRequired[int]
    seatrial: str
    run: str
    scenario: Mapping[str, str]
    seed: int
    nodes: Sequence[Node]
    quorum: float
    units: Mapping[str, float]
    versions: Mapping[str, str]
    plugins: NotRequired[Sequence[Mapping[str, str]]]
    machine: NotRequired[Mapping[str, Any]]
    audits: NotRequired[bool]
    log_patterns: NotRequired[Sequence[str]]
    watches_processes: NotRequired[bool]
    records_effects: NotRequired[bool]
    narrow_excuses: NotRequired[bool]
    passive_checks: NotRequired[bool]
    led: NotRequired[bool]
    undisturbed: NotRequired[bool]


class ProgramsEvent(FromHost):
    """The programs that the nodes run."""

    event: NotRequired[Literal["programs"]]
    programs: Sequence[Program]


class InspectedEvent(Stamped):
    """The hashes of the code that a version's main processes were seen to run, behind any start script."""

    event: NotRequired[Literal["inspected"]]
    group: str
    version: str
    """Empty for the version that the group begins with."""
    sha256: Sequence[str]


class ProgressEvent(Stamped):
    """A message for the user, which is not judged."""

    event: NotRequired[Literal["progress"]]
    text: str
    awaited: NotRequired[str]


class SteadyEvent(Stamped):
    """The steady state was reached. The timeline began ``phase`` sampling intervals later than it could."""

    event: NotRequired[Literal["steady"]]
    zero: float
    learnt: Mapping[str, float]
    phase: NotRequired[float]
    derived: NotRequired[Mapping[str, Any]]
    """What the standard checks were adapted to."""


class AnewEvent(Stamped):
    """A new experiment began on a network that was left running."""

    event: NotRequired[Literal["anew"]]
    forgotten: Sequence[str]


class CheckEvent(Stamped):
    """A client added the expectation ``name``, whose ``within`` counts from ``origin``."""

    event: NotRequired[Literal["check"]]
    name: str
    origin: NotRequired[Literal["fault", "call"]]


class StepEvent(Stamped):
    """One occurrence of a fault was planned, or its plan changed."""

    event: NotRequired[Literal["step"]]
    step: str
    trial: str
    kind: str
    targets: Sequence[str]
    sides: Mapping[str, Sequence[str]]
    draws: Mapping[str, Mapping[str, Any]]
    claims: Sequence[str]
    start: float
    end: float | None
    spans: Sequence[Sequence[Any]]
    permanent: bool


class ModelEvent(Stamped):
    """The agents applied a new desired state."""

    event: NotRequired[Literal["model"]]
    state: Mapping[str, Any]
    asked: float
    at: float
    done: float
    key: str
    events: Sequence[Mapping[str, Any]]
    problems: Sequence[str]
    hosts: Mapping[str, Mapping[str, float]]


class TriggerEvent(Stamped):
    """A ``when`` or ``until`` was met or timed out."""

    event: NotRequired[Literal["trigger"]]
    step: str
    when: str
    met: bool


_Began = TypedDict("_Began", {"from": float | None})


class Result(Stamped, _Began):
    """The result of a Chaos Toolkit call."""

    output: Any
    why: str
    unanswered: NotRequired[Sequence[str]]
    """The nodes that did not respond to a ``request`` step with ``may_fail``."""


class ActivityEvent(Result):
    """A Chaos Toolkit activity ended."""

    event: NotRequired[Literal["activity"]]
    of: Literal["step", "rollback"]
    trial: str | None
    name: str
    status: str


class MembershipEvent(Stamped):
    """A request that sets the stake of ``nodes`` is about to be sent, or has succeeded (``done``)."""

    event: NotRequired[Literal["membership"]]
    change: int
    """Pairs the two events of one request."""
    trial: str
    nodes: Sequence[str]
    stake: float
    leaves: bool
    done: bool


class ProbeEvent(Result):
    """A Chaos Toolkit probe responded."""

    event: NotRequired[Literal["probe"]]
    key: str
    name: str
    met: bool | None


class HealEvent(Stamped):
    """The final heal began."""

    event: NotRequired[Literal["heal"]]
    why: str
    genesis: NotRequired[float | None]
    """When epoch 0 began, if the network declares epochs; None if that is unknown."""


class HealedEvent(Stamped):
    """The final heal ended; ``left`` could not be undone."""

    event: NotRequired[Literal["healed"]]
    left: Sequence[str]


EndCause = Literal[
    "",
    "node_exited",
    "node_not_ready",
    "not_created",
    "never_steady",
    "unjudgeable",
    "unsupported",
    "unrecovered",
]
"""What ended a run before its first fault, or that a step gave up waiting for a recovery; else empty."""


class EndEvent(Stamped):
    """The run ended."""

    event: NotRequired[Literal["end"]]
    why: str
    detail: str
    cause: NotRequired[EndCause]
    remedy: NotRequired[str]
    gaps: NotRequired[Sequence[Mapping[str, Any]]]
    kept: bool
    over: float


class KeptEvent(Stamped):
    """The run was judged, and its network stays up."""

    event: NotRequired[Literal["kept"]]
    verdict: str
    reasons: Sequence[str]
