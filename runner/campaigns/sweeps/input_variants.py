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
        """Add a run to this variant if its inputs match, and return []. Otherwise return the differences.

        ``identity`` describes the run's inputs. ``cell`` is its combination of parameter values in a sweep.

        Runs of the same cell must agree in every input except the seed. Runs of different cells differ on
        purpose. They only have to agree in the programs, files and variables that both use: for example, they
        must not run two builds of the same program.
        """
        identity = replace(identity, settings={k: v for k, v in identity.settings.items() if k != "seed"})
        cell_identity = self._cells.get(cell, identity)  # a cell's first run trivially matches itself
        # One cell stands for all the others, preferably one that recorded its programs.
        reference = next((member for member in self._cells.values() if member.programs), None)
        reference = reference or next(iter(self._cells.values()), identity)
        if changes := differences(cell_identity, identity) or conflicts(reference, identity):
            return changes
        # Inputs that were not recorded match anything. Fill those in from this run, so that later runs of
        # the cell are compared with them.
        files = identity.files if cell_identity.files is None else cell_identity.files
        variables = identity.variables if cell_identity.variables is None else cell_identity.variables
        programs = cell_identity.programs or identity.programs
        running = max(cell_identity.running, identity.running, key=lambda one: len(one.programs))
        self._cells[cell] = replace(
            cell_identity, programs=programs, files=files, variables=variables, running=running
        )
        return []


def assign(variants: list[Variant], cell: Hashable, identity: Identity) -> int:
    """Add a run to the first variant whose inputs match, or to a new one. Return that variant's index.

    A variant is a group of runs with the same inputs. ``identity`` describes this run's inputs, and ``cell``
    is its combination of parameter values.
    """
    differences_from_first: list[str] = []
    for index, variant in enumerate(variants):
        mismatches = variant.admit(cell, identity)  # adds the run if there are none
        if not mismatches:
            return index
        if index == 0:
            differences_from_first = mismatches
    variants.append(Variant(differences_from_first))
    variants[-1].admit(cell, identity)
    return len(variants) - 1
