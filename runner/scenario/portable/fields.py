"""The format of the portable keys."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import BeforeValidator, Field

from faults.fields import DurationField, NamesField, Values, as_list
from runner.evidence.findings.share import PercentField
from runner.networks.description import Setup

Need = Literal[
    "peers",
    "three_validators",
    "spare_stake",
    "spare_validator",
    "leader",
    "versions",
    "mixed_versions",
    "no_halt",
    "local",
    "data",
    "fsync",
    "containers",
    "removal",
    "epoch",
]
Role = Literal["leader", "proposer", "heaviest", "first", "alternate", "other_half", "expendable", "any"]
NeedsField = Annotated[list[Need], BeforeValidator(as_list, json_schema_input_type=Need | list[Need])]
RolesField = Annotated[list[Role], BeforeValidator(as_list, json_schema_input_type=Role | list[Role])]


class Pace(Values):
    """The share of its usual pace to which the chain must return, within a deadline of the last fault.

    This adds the expectation ``usual-pace``, for the fact and the nodes of the standard check ``progress``.
    Nothing is added if that check is waived, or if the chain grows only with writes and has no workload.
    """

    rate: PercentField
    """Lowest acceptable share of the pace before the first fault."""
    random: PercentField | None = None
    """The same for a chain whose blocks are declared ``random``. Default: ``rate``."""


class PortableFields(Values):
    """The top-level keys for a scenario that runs on any network."""

    needs: NeedsField = Field(default_factory=list)
    """Requirements on the network. An unmet one is an error, and a gate leaves out an ``optional`` scenario
    with that reason. ``peers``: two nodes. ``three_validators``: three nodes with stake. ``spare_stake``:
    ``f`` is not 0, or the stakes are unequal. ``spare_validator``: ``f`` is not 0 if each validator counts
    once. ``leader``: the fact ``leader`` or ``proposes``. ``versions``: a running group has ``versions``.
    ``mixed_versions``: the same, without a planned ``halt``. ``local``: ``driver: local``. ``data``: Seatrial
    creates the nodes, and knows their data folders. ``fsync``: the nodes are not all of the built-in network,
    which never calls it. ``containers``: Seatrial deploys containers or pods. ``removal``: an operation
    removes a validator and has an ``undo``. ``epoch``: ``units`` has an epoch of at most 10 minutes or one
    deadline. ``no_halt``: the network has no planned ``halt``.
    """
    setup: list[Setup] | None = None
    """Set-up steps that run after those of the network. Their paths are relative to the network's file."""
    extra_recovery: DurationField | None = None
    """Time to add to a declared ``recovery``. A default deadline stays as it is."""
    pace: Pace | None = None
    """Share of its usual pace to which the chain must return after the last fault."""


class PortableStepFields(Values):
    """The keys that fit a step to whichever network the scenario runs on.

    Write them beside ``for``, without parameters. They are replaced with ordinary targets and steps when the
    scenario is loaded, and ``seatrial plan`` shows the result. See also ``needs`` in ``scenario``,
    ``to: last version`` in ``upgrade``, and ``operation: any removal`` in ``request``.
    """

    only_if: NeedsField = Field(default_factory=list)
    """Requirements, as in ``needs``, without which the step is left out, with a note. With ``each``,
    ``spare_validator`` also needs a validator in that group. The ``measure`` of a step that is left out
    passes to the step above it, unless that has its own.
    """
    skip_with: NamesField = ()
    """Scenarios of the standard gate that inject the same fault. The step is left out, with a note, if the
    network file or a preset skips one of them. It is also left out if the network lacks its ``role``, cannot
    start a killed node again, or has no more nodes than the steps in its ``but``. A ``power_loss`` or
    ``fsync`` is left out if this machine cannot inject it, and any other fault if ``skip_if_unsupported``
    names one of the scenarios. Later steps may name such a step in ``but``.
    """
    setup: list[Setup] | None = None
    """Set-up steps that only this step needs. They follow those of the scenario, unless it is left out."""
    role: RolesField = Field(default_factory=list)
    """Narrows the fault's targets to the first of these roles that the network has, in place of ``of`` and
    ``where``. It is an error if the network has none. ``leader``, ``proposer``: the nodes whose fact
    ``leader`` or ``proposes`` is true at the step's start. ``heaviest``: the validator with the most declared
    stake, if the stakes differ. ``first``: the first node, or any node of an existing network, whose names
    may change. ``alternate``: every other node of the groups with ``versions``. ``other_half``: their other
    nodes, if one of those groups has two. ``any``: every node.
    ``expendable``: the node with the least stake, unless it cannot sync from an empty disk, for example
    because it is a quorum by itself. Workloads with ``find`` send it no writes, which a wipe could erase.
    """
    each: Literal["group", "changed group"] | None = None
    """Repeats the step for each group that runs from the start and is no helper. ``changed group`` takes only
    those with ``versions``, if there are any. ``role`` and the default targets refer to that group; a group
    without the role is left out, with a note. Adjacent steps with the same ``each`` are repeated together.
    Only the first repetition keeps its names, and the others add the group's name. They also lose their
    start time, unless that is a step's name.
    ``$group`` in a name places it there in all of them. In waivers, and in the ``of`` and ``but`` of later
    steps, the written name stands for all repetitions.
    """
