"""Separates runs of one scenario whose node programs or referenced files differ."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field, replace

from runner.campaigns.trial_identity import Identity, conflicts, differences


@dataclass
class Variant:
    """Runs with the same inputs, apart from intended differences such as swept parameters."""

    changes: Sequence[str] = ()
    """How it differs from the first variant."""
    _cells: dict[Hashable, Identity] = field(default_factory=dict)

    def admit(self, cell: Hashable, identity: Identity) -> list[str]:
        """Add a run to this group of runs with equal inputs, or return why it does not belong.

        Runs of one parameter combination (``cell``) must agree in every input.
        """
        identity = replace(identity, settings={k: v for k, v in identity.settings.items() if k != "seed"})
        known = self._cells.get(cell, identity)
        first = next((one for one in self._cells.values() if one.programs), None)
        first = first or next(iter(self._cells.values()), identity)
        if changes := differences(known, identity) or conflicts(first, identity):
            return changes
        # A run that recorded less is compatible with anything, so it must not stand for the cell.
        files = identity.files if known.files is None else known.files
        variables = identity.variables if known.variables is None else known.variables
        programs = known.programs or identity.programs
        self._cells[cell] = replace(known, programs=programs, files=files, variables=variables)
        return []


def assign(variants: list[Variant], cell: Hashable, identity: Identity) -> int:
    """Add a run to the first group with matching inputs, or to a new one; return the group's index."""
    changes: list[str] = []
    for index, variant in enumerate(variants):
        if not (admitted := variant.admit(cell, identity)):
            return index
        changes = changes or admitted
    variants.append(Variant(changes))
    variants[-1].admit(cell, identity)
    return len(variants) - 1
