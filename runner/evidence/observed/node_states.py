"""The states of a node, and what it owes in each. Times are seconds on the run's clock."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from math import inf

from runner.evidence.findings.spans import NEVER, Span, Spans
from runner.evidence.observed.visibility import STARTUP_GRACE_S


class State(Enum):
    """The first six states exclude each other. The others can accompany any of them."""

    ABSENT = "absent"
    """Not started yet, no longer a member, or Byzantine."""
    STOPPED = "stopped"
    STOPPING = "stopping"
    STARTING = "starting"
    CATCHING_UP = "catching up"
    RUNNING = "running"
    NO_QUORUM = "without a quorum"
    IMPAIRED = "impaired"
    STALLED = "with a stalled disk"
    NO_PARTNER = "without its partner"
    CHAIN_HALTED = "in a planned halt of the chain"


class Duty(Enum):
    """What a check requires of a node."""

    RESPOND = "respond"
    CONNECT = "stay connected"
    KEEP_UP = "keep up"
    SERVE = "serve"
    PROPOSE = "propose"
    VOTE = "count towards the quorum"
    SAFE = "stay safe"


LIVENESS = frozenset(Duty) - {Duty.SAFE}
NOT_OWED: Mapping[State, frozenset[Duty]] = {
    State.ABSENT: LIVENESS,
    State.STOPPED: LIVENESS,
    State.STOPPING: LIVENESS,
    State.STARTING: LIVENESS,
    State.CATCHING_UP: frozenset({Duty.SERVE, Duty.VOTE}),
    State.RUNNING: frozenset(),
    State.NO_QUORUM: frozenset({Duty.SERVE, Duty.VOTE}),
    State.IMPAIRED: frozenset({Duty.VOTE}),
    State.STALLED: frozenset({Duty.VOTE}),
    State.NO_PARTNER: frozenset({Duty.VOTE, Duty.PROPOSE}),
    State.CHAIN_HALTED: LIVENESS - {Duty.RESPOND, Duty.CONNECT},
}
RESUMES_SERVING_S = STARTUP_GRACE_S
"""How long a node may take to serve again, once it runs and can reach a quorum: it may need an election."""


@dataclass(frozen=True)
class Start:
    """One start of a node's process, other than its first before the timeline or one after a crash."""

    commanded: float
    began: float
    """When the process started, or should have if no start was seen."""
    responded: float
    ready: float
    """When its readiness check passed; ``began`` without a check."""
    grace_end: float
    """The end of its grace. Only a node that does become ready gets more than ``STARTUP_GRACE_S``."""
    limit: float
    """The end of the grace that it would have had by becoming ready."""
    interrupted: float = inf
    """When a fault stopped the node again."""
    delay_s: float = 0.0
    """For how long its supervisor or platform delayed the start, once the old process had ended."""

    @property
    def end(self) -> float:
        """When the node ceased to be starting."""
        return min(max(self.responded, self.ready), self.grace_end, self.interrupted)

    @property
    def unready_until(self) -> float:
        """The end of the time in which the node is not ready, but may still become so within its limit."""
        return min(self.ready, self.limit, self.interrupted)

    @property
    def is_slow(self) -> bool:
        """Whether ``ready.within`` extended the grace, and the node used that time."""
        return self.end > self.began + STARTUP_GRACE_S and self.limit > self.began + STARTUP_GRACE_S


class NodeStates:
    """Every node's states over time. This base describes nodes that run undisturbed throughout.

    For a stored journal, the states are known in advance, except for what only samples show: the first
    response after a start, and catching up.
    """

    def spans(self, node: str, state: State) -> Spans:
        """Return the times at which a node is in a state."""
        return Spans([(-inf, inf)]) if state is State.RUNNING else NEVER

    def starts(self, node: str) -> Sequence[Start]:
        """Return the starts that faults caused at a node, in order."""
        return ()

    def unsettled(self, start: float, end: float) -> list[str]:
        """Return the nodes that may be absent, stopped, stopping or starting at some time in a period."""
        return []

    def slow_starts(self, now: float) -> Mapping[str, Span]:
        """Return the nodes that are in an extended start-up grace at ``now``, with the part used so far."""
        return {}

    def exempt(self, node: str, duty: Duty, since: float = -inf) -> Spans:
        """Return the times at which a node does not owe a duty, because of its states from ``since`` on."""
        exempt = NEVER
        for state, duties in NOT_OWED.items():
            if duty in duties:
                lingers = duty is Duty.SERVE and state not in (State.STARTING, State.CATCHING_UP)
                exempt |= self.spans(node, state).clip(since).grow(0.0, RESUMES_SERVING_S if lingers else 0.0)
        return exempt
