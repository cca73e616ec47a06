"""File damage: a node's files are corrupted or rolled back while it is down."""

from __future__ import annotations

from dataclasses import replace

from pydantic import Field, model_validator

from faults.conditions.status import DiskOperation
from faults.fault import Chosen, Fault, Hit, Pool
from faults.fields import Targets
from faults.model import NetworkModel, NodeStatus, Status
from faults.storage_fields import FilesField


class Damage(Fault, Targets, kind="damage"):
    """Kills the targets, damages their data, and restarts them when the step ends.

    The damage is permanent, and a correct node may refuse to start. It requires ``driver: local``.

    Trailing zeros count as preallocated space and are skipped, as are symbolic and hard links. The offsets
    depend on the seed and the file's size, and the journal's ``storage`` event records them.
    """

    files: FilesField = "*"
    """Glob pattern for a file's name or path in the data folder. The last modified match is damaged."""
    truncate: int | None = Field(default=None, strict=True, ge=1)
    """Number of bytes to cut off the file, not counting trailing zeros."""
    flip: int | None = Field(default=None, strict=True, ge=1, le=1000)
    """Number of random bits to flip, each in a different byte."""
    restore: bool = False
    """Whether to replace the whole data folder with the copy from the latest ``backup`` step."""

    @model_validator(mode="after")
    def _one_kind(self) -> Damage:
        kinds_given = [self.truncate is not None, self.flip is not None, self.restore]
        if sum(kinds_given) != 1:
            raise ValueError("give exactly one of 'truncate', 'flip' and 'restore: true'")
        if self.restore and self.files != "*":
            raise ValueError("'restore' replaces the whole data folder: remove 'files'")
        return self

    @property
    def _operation(self) -> str:
        """The name of the disk operation that the fields select."""
        if self.restore:
            return "restore"
        return "flip" if self.flip else "truncate"

    def choose(self, pool: Pool) -> Chosen:
        """Select the targets, and the seeds that determine which bits are flipped."""
        chosen = super().choose(pool)
        if not self.flip:
            return chosen
        seeds = {node: float(pool.rng.randrange(10**6)) for node in chosen.targets}
        return replace(chosen, draws={"seed": seeds})

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Mark the targets as down and damaged."""
        for name in hit.targets():
            # Only ``flip`` has a random seed for each target, which ``choose`` has drawn.
            seed = int(hit.chosen.draws.get("seed", {}).get(name, 0))
            bytes_or_bits = self.truncate or self.flip or 0
            operation = DiskOperation(self._operation, self.files, count=bytes_or_bits, seed=seed)
            model = model.with_status([name], NodeStatus(Status.DOWN, disk=frozenset({operation})))
        return model

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes have exited and that the data has changed."""
        return frozenset({"down", self._operation})
