"""A node acknowledges a transaction before persisting it."""

from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.config import Config
from runner.devnet.core import Core
from runner.devnet.events import Now

EVERY_S = 3.0


@bug(
    name="accepts-before-storing",
    about="Transactions are acknowledged at once but persisted every 3 s, so a crash loses the latest.",
    caught_by="scenarios/devnet/payments.yaml",
    expectation="always: nothing_lost",
    reason_has="lost: ",
)
class AcceptsBeforeStoring(Core):
    """Batches disk writes."""

    def __init__(self, config: Config, records: Iterable[Sequence[Any]] = ()) -> None:
        self._unwritten: list[str] = []
        self._written = 0.0
        super().__init__(config, records)

    def on_submitted(self, key: str) -> None:
        """Buffer the transaction in memory."""
        self._unwritten.append(key)

    def tend(self, now: Now) -> None:
        """Persist the buffered transactions every ``EVERY_S`` seconds."""
        super().tend(now)
        if now.mono - self._written >= EVERY_S:
            self._written, keys, self._unwritten = now.mono, self._unwritten, []
            for key in keys:
                super().on_submitted(key)
