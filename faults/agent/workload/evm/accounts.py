"""The state of the workload's accounts and their unconfirmed transactions."""

from __future__ import annotations

from dataclasses import dataclass, field
from time import monotonic

from faults.agent.workload.evm.fees import Fees
from faults.agent.workload.keys import Key

_STUCK_BLOCKS, _STUCK_S = 4, 8.0
_MAX_SPEED_UPS = 3


class Wait:
    """The wait for a transaction's inclusion."""

    def __init__(self) -> None:
        self._began = monotonic()
        self._blocks: set[object] = set()

    def is_overdue(self, block: object) -> bool:
        """Note the latest block's number, and return whether the chain has gone on for too long."""
        if len(self._blocks) <= _STUCK_BLOCKS:
            self._blocks.add(block)
        return len(self._blocks) > _STUCK_BLOCKS and monotonic() > self._began + _STUCK_S


@dataclass
class Transaction:
    """A write or a funding transfer, until it is confirmed."""

    to: str
    value: int
    data: str
    fees: Fees
    request: Key | None = None
    """The request that awaits its outcome, until ``deadline``."""
    deadline: float = 0.0
    number: int | None = None
    """The number of its write, until a loss of it has been counted."""
    accepted: tuple[str, float] | None = None
    """Its hash, and when it was sent to the node that returned that."""
    signed: str = ""
    resend_at: float = 0.0
    failure: str = "timeout"
    """The reason to report at the deadline."""
    wait: Wait | None = None
    """Begins when it is its account's next transaction."""
    speed_ups: int = 0

    def replace_fees(self, market: Fees) -> None:
        """Make it a new transaction with the same nonce and key."""
        self.fees, self.signed, self.accepted = market.replacing(self.fees), "", None

    def take_speed_up(self, block: object) -> bool:
        """Return whether to replace it, because its request has failed and the chain goes on without it."""
        self.wait = self.wait or Wait()
        is_stranded = self.wait.is_overdue(block) and 0 < self.deadline < monotonic()
        if not is_stranded or self.speed_ups == _MAX_SPEED_UPS:
            return False
        self.wait, self.speed_ups = None, self.speed_ups + 1
        return True


@dataclass(eq=False)
class Account:
    """A sender, or the funder."""

    name: str
    address: str = ""
    confirmed: int = 0
    """The highest transaction count that was seen at the confirmation depth."""
    included: int = 0
    """The highest transaction count that was seen in the latest block."""
    next_nonce: int = 0
    unconfirmed: dict[int, Transaction] = field(default_factory=dict)
    is_resending: bool = False
