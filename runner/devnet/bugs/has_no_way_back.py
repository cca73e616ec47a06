"""A new version marks its data in a way that the first version misreads."""

from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Now, Store

MARKER = ["v", 10**9, "format 2", 0, ""]
"""The first version reads this as its own vote, far in the future."""


@bug(
    name="has-no-way-back",
    about="A version after v1 writes a record that stops v1 from voting, so finality ends at a rollback.",
    caught_by="scenarios/devnet/migration.yaml",
    expectation="progress",
    reason_has="finalized did not",
)
class HasNoWayBack(Core):
    """Reuses a kind of record for its format marker."""

    _needs_marker = False

    def restore(self, records: Iterable[Sequence[Any]]) -> None:
        """Skip the marker, if this version knows it."""
        is_new, stored = self.config.version != "v1", [list(record) for record in records]
        self._needs_marker = is_new and MARKER not in stored
        super().restore(record for record in stored if not (is_new and record == MARKER))

    def decide(self, now: Now) -> None:
        """Write the marker once."""
        if self._needs_marker:
            self._needs_marker = False
            self.out.append(Store(MARKER))
        super().decide(now)
