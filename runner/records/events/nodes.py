"""Events about the nodes' processes and their hosts."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal, NotRequired

from runner.records.containers import ContainerKind
from runner.records.events.base import FromHost, Stamped


class StartedEvent(FromHost):
    """A node's process started."""

    event: NotRequired[Literal["started"]]
    node: str
    pid: int | None
    why: str
    logged: NotRequired[int]
    version: NotRequired[str]


class ExitedEvent(FromHost):
    """A node's main process exited."""

    event: NotRequired[Literal["exited"]]
    node: str
    pid: int | None
    code: int | None
    expected: bool
    may_be_planned: NotRequired[bool]
    """A step awaited the node's halt. The exit is planned if a ``halted`` event is dated before it."""
    logged: NotRequired[int]
    text: NotRequired[str]
    last_words: NotRequired[str]
    """The end of the log, if it has no fatal line."""


class FinalStopEvent(Stamped):
    """After the final heal, these nodes are stopped gracefully, as no step has stopped their versions."""

    event: NotRequired[Literal["final_stop"]]
    nodes: Sequence[str]


class StoppingEvent(FromHost):
    """A fault began to stop a node with a signal other than SIGKILL. That follows after ``timeout_s``."""

    event: NotRequired[Literal["stopping"]]
    node: str
    signal: str
    timeout_s: float
    clean_codes: NotRequired[Sequence[int]]
    success_codes: NotRequired[Sequence[int]]
    """A systemd unit's ``SuccessExitStatus``. ``clean_codes`` overrides it."""
    signal_numbers: NotRequired[Sequence[int]]
    """The signal that the node gets for the fault's ``signal``; several if its platform does not say."""
    limit_s: NotRequired[float]
    """When the agent sends SIGKILL, if the platform has not."""
    strict: NotRequired[bool]
    """Without ``clean_codes``, only 0 and the signal's code are clean."""
    learns_codes: NotRequired[bool]
    """So are the codes of the previous version's stops. Without any, another code is unknown."""
    previous_version: NotRequired[str]
    """The version that the node's group begins with, if the network has ``versions``; empty if unnamed."""


class StoppedEvent(FromHost):
    """The programs of a node that was ``stopping`` have ended."""

    event: NotRequired[Literal["stopped"]]
    node: str
    limit_s: NotRequired[float]
    """Replaces that of ``stopping``, now that the duration of the Compose hooks is known."""
    took_s: float
    code: int | None
    """That of the node's program, which may run under a wrapper script."""
    forced: bool
    interrupted: NotRequired[bool]
    """A later ``kill`` or the end of the run asked for the SIGKILL, or the node was replaced first."""
    others: NotRequired[Sequence[Sequence[Any]]]
    """The node's other processes, each as ``[program, code]``."""
    text: NotRequired[str]
    """The panic in the log since the signal, or ""."""
    thread_died: NotRequired[bool]
    """Whether ``text`` reports a dead thread, and no waiver allows that line."""


class StopCodeEvent(FromHost):
    """The exit code that a container runtime or systemd recorded for a node's last stop."""

    event: NotRequired[Literal["stop_code"]]
    node: str
    code: int


class CrashedEvent(FromHost):
    """A process under a node's wrapper, or a container that no agent saw, crashed or may have."""

    event: NotRequired[Literal["crashed"]]
    node: str
    pid: int | None
    code: int | None
    program: str
    certain: bool
    expected: NotRequired[bool]
    """The exit code is 0, and a request made the node leave, or the node was still starting."""
    may_be_planned: NotRequired[bool]
    in_deployment: NotRequired[bool]
    text: NotRequired[str]
    last_words: NotRequired[str]


class HaltedEvent(Stamped):
    """A node halted or exited by plan. Until it starts as ``version``, it is expected to exit."""

    event: NotRequired[Literal["halted"]]
    node: str
    step: str
    version: str
    expressions: NotRequired[list[str]]


class ProbeKillEvent(FromHost):
    """The platform began to stop a node, because ``probe`` had failed from ``failing_s`` earlier on."""

    event: NotRequired[Literal["probe_kill"]]
    node: str
    probe: str
    failing_s: float
    timeout_s: float
    """How long before this event the last failed check may have begun."""
    certain: bool
    """If false, only an exit is known, which the probe may explain if it failed within ``failing_s``."""


class AmbiguousEvent(FromHost):
    """It is unknown which of these containers of a pod is the node."""

    event: NotRequired[Literal["ambiguous"]]
    node: str
    containers: Sequence[str]


class ContainerEvent(Stamped):
    """A deployment's container that is not a node failed or did not finish, or a retried task succeeded."""

    event: NotRequired[Literal["container"]]
    name: str
    kind: ContainerKind
    instance: str
    owner: str
    failed: bool
    code: int | None
    text: str
    may_retry: NotRequired[bool]
    unfinished: NotRequired[bool]


class ContainerGapEvent(Stamped):
    """A failure of a deployment's container may have been missed."""

    event: NotRequired[Literal["container_gap"]]
    text: str


class DownEvent(FromHost):
    """All processes of a killed node are gone."""

    event: NotRequired[Literal["down"]]
    node: str
    gone: Sequence[int]
    leaked_s: float


class PausedEvent(FromHost):
    """A node's processes are stopped."""

    event: NotRequired[Literal["paused"]]
    node: str
    pids: Sequence[int]
    leaked_s: float


class ResumedEvent(FromHost):
    """A node's processes run again."""

    event: NotRequired[Literal["resumed"]]
    node: str
    pids: Sequence[int]
    leaked_s: float


class ReplaceEvent(FromHost):
    """The replacement of a deployed node's container has begun, or is ``done``."""

    event: NotRequired[Literal["replace"]]
    node: str
    version: str | None
    wipe: bool
    done: bool


class WipedEvent(FromHost):
    """The outcome of an attempt to wipe a node's disk."""

    event: NotRequired[Literal["wiped"]]
    node: str
    gone: bool | None
    why: str


class StorageEvent(FromHost):
    """The outcome of a storage fault on one node."""

    event: NotRequired[Literal["storage"]]
    node: str
    what: str
    verified: bool | None
    why: str
    file: NotRequired[str]
    offsets: NotRequired[Sequence[int]]


class ReadyEvent(Stamped):
    """A node's readiness check passed or timed out."""

    event: NotRequired[Literal["ready"]]
    node: str
    up: bool
    why: str


class PlaceEvent(FromHost):
    """A node was discovered, or moved."""

    event: NotRequired[Literal["place"]]
    node: str
    addresses: Sequence[str]
    pids: Sequence[int]
    netns: int | None
    why: str
    leaked_s: NotRequired[float]
    shared: NotRequired[bool]
    since: NotRequired[float | None]
    log: NotRequired[str | None]


class WatchedEvent(Stamped):
    """The nodes that were watched for crashes up to the end."""

    event: NotRequired[Literal["watched"]]
    nodes: Sequence[str]
    missing: Mapping[str, float]


class ClocksEvent(FromHost):
    """A host's clock offset from the runner."""

    event: NotRequired[Literal["clocks"]]
    offset_s: float
    error_s: float


class LinkEvent(FromHost):
    """The connection to a host's agent broke or returned."""

    event: NotRequired[Literal["link"]]
    lost: float
    back: float | None
    why: NotRequired[str]


class LostEvent(FromHost):
    """A host dropped events while it was unreachable."""

    event: NotRequired[Literal["lost"]]
    count: int


class LeaseEvent(FromHost):
    """The lease expired, and the agent healed its host."""

    event: NotRequired[Literal["lease"]]
    left: Sequence[str]


class ProblemEvent(FromHost):
    """The runner or an agent failed at something."""

    event: NotRequired[Literal["problem"]]
    text: str
    node: NotRequired[str]
    pid: NotRequired[int]
    unseen: NotRequired[bool]
    command: NotRequired[Literal["stop", "start"]]
    pending: NotRequired[bool]


LifeEvent = StartedEvent | ExitedEvent | DownEvent | PausedEvent | ResumedEvent
