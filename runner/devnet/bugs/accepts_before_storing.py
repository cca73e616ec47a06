"""A node acknowledges a transaction before persisting it."""

from collections import deque
from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.config import Config
from runner.devnet.core import Core
from runner.devnet.events import Now

DELAY_S = 2.0
"""Applies to each transaction. With a periodic flush, a crash just after the flush would lose nothing."""


@bug(
    name="accepts-before-storing",
    about="Transactions are acknowledged at once but persisted 2 s later, so a crash loses the latest.",
    caught_by="scenarios/devnet/payments.yaml",
    expectation="nothing_lost",
    reason_has="lost: ",
)
class AcceptsBeforeStoring(Core):
    """Keeps transactions in a write-behind queue."""

    def __init__(self, config: Config, records: Iterable[Sequence[Any]] = ()) -> None:
        self._unwritten: deque[tuple[float, str]] = deque()
        self._last_tick = 0.0
        super().__init__(config, records)

    def on_submitted(self, key: str) -> None:
        """Queue the transaction in memory, with the time at which it is due to be persisted."""
        self._unwritten.append((self._last_tick + DELAY_S, key))

    def tend(self, now: Now) -> None:
        """Do the periodic peer maintenance, and persist the transactions that have waited ``DELAY_S``."""
        super().tend(now)
        self._last_tick = now.mono
        while self._unwritten:
            due_at, transaction = self._unwritten[0]
            if due_at > now.mono:
                break
            self._unwritten.popleft()
            super().on_submitted(transaction)
