"""Resource starvation: CPU, memory and disk limits."""

from __future__ import annotations

from typing import Annotated, Any

from pydantic import BeforeValidator, WithJsonSchema, model_validator

from faults.fault import Chosen, Fault, Hit, Pool
from faults.fields import Range, Targets
from faults.model import NetworkModel, ResourceLimits
from faults.quantities import BYTE_RATE, CpuField, MemoryField, parse_byte_rate
from faults.random_ranges import sample_ranges, sampled_value
from faults.select import select

FULL = "full"
NO_SPACE = r"(?i)no space left|ENOSPC|disk (?:is )?full|out of (?:disk )?space|disk space is (?:too )?low"
"""The log lines which show that a node has met its full disk."""


def _parse_disk(value: Any) -> Range | str:
    return FULL if value == FULL else parse_byte_rate(value)


DiskField = Annotated[
    Range | str,
    BeforeValidator(_parse_disk),
    WithJsonSchema(
        {
            "type": "string",
            "pattern": rf"^(?:full|{BYTE_RATE}(?:\.\.{BYTE_RATE})?)$",
            "examples": ["full", "1MiB/s"],
        }
    ),
]


class Starve(Fault, Targets, kind="starve"):
    """Limits the CPU, memory or disk of the targets.

    Set at least one limit. A range such as ``10%..30%`` gives each node a random value, determined by the
    seed. If limits overlap, the lowest applies.
    """

    cpu: CpuField | None = None
    """CPU limit for all processes of a node together, as a percentage of one core."""
    memory: MemoryField | None = None
    """Memory limit. A node that exceeds it is OOM-killed, and runs again only if it has a restart policy,
    such as ``restarts: always``.
    """
    disk: DiskField | None = None
    """Read and write throughput limit of the data folder, or ``full`` to leave it no free space. A full
    disk is verified only if a target logs the error, exits, falls silent or fails requests.
    """

    @model_validator(mode="after")
    def _some_limit(self) -> Starve:
        if self.cpu is None and self.memory is None and self.disk is None:
            raise ValueError("give at least one of 'cpu', 'memory' and 'disk'")
        return self

    def _ranges(self) -> dict[str, Range]:
        """Return the numeric limits that are set, by field name. ``disk: full`` is not numeric."""
        limits = {"cpu": self.cpu, "memory": self.memory, "disk": self.disk}
        return {name: value for name, value in limits.items() if isinstance(value, Range)}

    def choose(self, pool: Pool) -> Chosen:
        """Select the targets, and random CPU (cores), memory (bytes) and disk (bytes/s) limits."""
        targets = select(self, pool)
        return Chosen(targets, draws=sample_ranges(self._ranges(), targets, pool.rng))

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Apply each target's resource limits."""
        ranges = self._ranges()
        for node in hit.targets():
            values = {name: sampled_value(hit, name, span, node) for name, span in ranges.items()}
            limits = ResourceLimits(
                cpu=values.get("cpu"),
                memory=int(values["memory"]) if "memory" in values else None,
                disk_full=self.disk == FULL,
                disk_bytes_s=int(values["disk"]) if "disk" in values else None,
            )
            model = model.with_limits([node], limits)
        return model

    def may_crash(self) -> bool:
        """Return whether the targets can be OOM-killed, or meet a full disk."""
        return self.memory is not None or self.disk == FULL

    def host_requirements(self) -> tuple[str, ...]:
        """Return the capability that a host needs to enforce each limit that is set."""
        disk_capability = "disk_full" if self.disk == FULL else "disk_rate"
        limits = {"starve_cpu": self.cpu, "starve_memory": self.memory, disk_capability: self.disk}
        return tuple(capability for capability, limit in limits.items() if limit is not None)

    def claims(self) -> frozenset[str]:
        """Require evidence that the limits are enforced."""
        return frozenset({"starved"})
