"""A restarted node computes a different state from the same blocks."""

from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.core import Core


@bug(
    name="corrupts-its-state",
    about="A restarted node replays the chain on the wrong initial state, so its state hash diverges.",
    caught_by="scenarios/devnet/rolling.yaml",
    expectation="agree",
    reason_has="state differs",
)
class CorruptsItsState(Core):
    """Replays its blocks on the wrong initial state."""

    def restore(self, records: Iterable[Sequence[Any]]) -> None:
        """Replay the disk records on an initial state that differs between nodes."""
        all_records = list(records)
        if any(record[0] == "b" for record in all_records):  # a block record
            self.ledger.state = f"{self.config.number:016x}"
        super().restore(all_records)
