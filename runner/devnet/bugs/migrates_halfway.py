"""A node that is killed while it migrates its data never works again."""

from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.bugs import bug
from runner.devnet.core import Core
from runner.devnet.events import Now, Store

MIGRATION_S = 0.5
BEGUN, DONE = "migrating", "migrated"


@bug(
    name="migrates-halfway",
    about="A version after v1 migrates old data for half a second, and crashes if that was interrupted.",
    caught_by="scenarios/devnet/migration.yaml",
    expectation="no_crash",
    reason_has="exited unexpectedly",
)
class MigratesHalfway(Core):
    """Cannot resume its migration."""

    _is_migrating = _is_half_migrated = False
    _began: float | None = None

    def restore(self, records: Iterable[Sequence[Any]]) -> None:
        """Note whether the data needs the migration, or has half of it."""
        stored = list(records)
        kinds = {record[0] for record in stored}
        self._is_migrating = self.config.version != "v1" and "b" in kinds and DONE not in kinds
        self._is_half_migrated = self._is_migrating and BEGUN in kinds
        super().restore(stored)

    def decide(self, now: Now) -> None:
        """Migrate in the background."""
        assert not self._is_half_migrated, "the data is half migrated"
        if self._is_migrating and self._began is None:
            self._began = now.mono
            self.out.append(Store([BEGUN]))
        elif self._is_migrating and self._began is not None and now.mono > self._began + MIGRATION_S:
            self._is_migrating = False
            self.out.append(Store([DONE]))
        super().decide(now)
