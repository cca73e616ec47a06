"""Parsing of ``network.participants``, which gives each client its participant, stake and zone."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Annotated, Any

from pydantic import Field

from faults.fields import NamesField, Values, participant_name
from runner.scenario.document.parameters import ensure_list
from runner.scenario.document.parse_context import Context
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.model import Group
from runner.scenario.networks.groups import ParsedGroup
from runner.scenario.problems import Loc, unknown_name


class ParticipantFields(Values):
    """Declares which nodes are clients of the same participant. A list is short for ``of``.

    Partitions, ``pick``, percentages, ``f``, ``churn``, quorums and ``limits`` then count participants
    instead of nodes. A participant counts as faulted if any of its clients is. ``onset``, ``heal`` and
    ``roll`` proceed participant by participant. Filters such as ``where`` and ``but`` apply to single
    clients.

    Set ``stake`` on one of the groups; the value applies to the whole participant. A client without a zone
    takes the zone of the participant's other clients. A node of any other group counts as a participant by
    itself.

    ``cut``, ``link``, ``reset`` and ``network.links`` affect the links inside a participant only if the two
    selected sets of nodes have no layer in common, or both lie within one participant. A partition cuts such
    links only if its ``sides`` or zones separate two clients of the participant.
    """

    of: NamesField
    """Groups whose n-th nodes form participant n. Each group is a layer. A group that is listed twice gives
    two redundant nodes to each participant. Discovered nodes are in the natural order of their names.
    """
    label: Annotated[str, Field(min_length=1)] | None = None
    """Label of a container, pod or host whose value names the node's participant, instead of its position.
    The value becomes ``$participant``, and a participant may lack a layer.
    """
    consensus: str | None = None
    """Group whose links carry the votes. It decides who has a quorum when a fault cuts only some layers.
    Without it, ``plan`` warns and assumes that such a cut separates the participants, and the cut excuses no
    failed request.
    """


class _Invalid(Exception):
    """A mistake in the declaration."""


def read_participants(
    network: Mapping[str, Any], loc: Loc, groups: tuple[ParsedGroup, ...], context: Context
) -> tuple[ParsedGroup, ...]:
    """Parse ``network.participants``, and return the groups with each node's participant, stake and zone.

    For example, ``participants: [el, cl]`` pairs the first node of ``el`` with the first of ``cl``, and so
    on. With ``label``, nodes are paired by that label instead. The listed groups are called layers.

    The groups are returned unchanged if no participants are declared, if the declaration or a group is
    invalid, or if the nodes are not discovered yet.
    """
    raw = network.get("participants")
    loc = (*loc, "participants")
    if raw is None:
        return groups
    mapping = raw if isinstance(raw, dict) else {"of": raw}
    fields = validate_model(ParticipantFields, mapping, loc, context.report, what="'participants'")
    if fields is None or not groups or any(group.validated is None for group in groups):
        return groups
    if len(groups) < len(ensure_list(network.get("nodes"))):  # the others have been reported
        return groups
    group_names = [group.name for group in groups]
    for name in fields.of:
        if name not in group_names:
            text = f"'participants' lists '{name}', which is not a group"
            if not any((*group.loc, "group") in context.report.dropped for group in groups):
                context.report.add(
                    (*loc, "of") if raw is mapping else loc, unknown_name(text, name, group_names)
                )
            return groups
    layers = {
        group.name: group.validated
        for group in groups
        if group.validated is not None and group.name in fields.of
    }
    staked_groups = [name for name in _groups_with_stake(network) if name in layers]
    try:
        _check_declaration(fields, groups, staked_groups)
        if not all(group.members for group in layers.values()):  # the nodes are not discovered yet
            return groups
        # Group → the participant of each of its nodes.
        participants_by_group = (
            _participants_by_label(layers, fields.label)
            if fields.label
            else _participants_by_position(layers, fields.of)
        )
        assigned = _assign(layers, participants_by_group, staked_groups, fields.consensus)
    except _Invalid as error:
        context.report.add(loc, str(error), key=True)
        return groups
    return tuple(replace(group, validated=assigned.get(group.name, group.validated)) for group in groups)


def _has_stake(group: Any) -> bool:
    return isinstance(group, dict) and "stake" in group


def _groups_with_stake(network: Mapping[str, Any]) -> list[str]:
    """Return the names of the groups that set ``stake``. A group without a name is called ``nodes``."""
    raw_groups = ensure_list(network.get("nodes"))
    return [raw_group.get("group", "nodes") for raw_group in raw_groups if _has_stake(raw_group)]


def _check_declaration(
    fields: ParticipantFields, groups: Sequence[ParsedGroup], staked_groups: Sequence[str]
) -> None:
    """Raise _Invalid if the listed groups cannot form participants.

    ``fields.of`` lists the groups, and ``staked_groups`` are those of them that set ``stake``.
    """
    group_names = [group.name for group in groups]
    for name in fields.of:
        if group_names.count(name) > 1:
            raise _Invalid(f"several groups are called '{name}': give each a name of its own")
        if any(group.name == name and group.validated and group.validated.helper for group in groups):
            raise _Invalid(f"group '{name}' is a helper, which belongs to no participant: remove 'helper'")
    # With ``label``, one group is enough: several of its nodes can name the same participant.
    if len(fields.of) < 2 and not (fields.of and fields.label):
        raise _Invalid("a participant has at least two clients: list their groups, such as [el, cl]")
    if fields.consensus is not None and fields.consensus not in fields.of:
        raise _Invalid(f"'consensus' is '{fields.consensus}': expected one of {', '.join(fields.of)}")
    if len(staked_groups) > 1:
        raise _Invalid(
            f"{' and '.join(staked_groups)} set 'stake', but a participant has one stake: keep one"
        )


def _participants_by_position(
    layers: Mapping[str, Group], listed: Sequence[str]
) -> dict[str, tuple[str, ...]]:
    """Pair the nodes by position; return, for each group, the participant number of each of its nodes.

    ``listed`` has the group names as declared. A group that is listed twice has two consecutive nodes in each
    participant. For example, [el, cl, cl] with two and four nodes gives "1", "2" for ``el`` and "1", "1",
    "2", "2" for ``cl``. Raises _Invalid if the group sizes do not fit together.
    """
    nodes_per_participant = Counter(listed)
    first_group = listed[0]
    participant_count = max(1, len(layers[first_group].members) // nodes_per_participant[first_group])
    for name, group in layers.items():
        if len(group.members) != participant_count * nodes_per_participant[name]:
            raise _Invalid(
                f"group '{name}' has {len(group.members)} nodes, but {participant_count} participants need "
                f"{participant_count * nodes_per_participant[name]}: give the groups equal sizes, "
                "or list a group once for each of its nodes in a participant"
            )
    return {
        name: tuple(
            str(i // nodes_per_participant[name] + 1)
            for i in range(participant_count * nodes_per_participant[name])
        )
        for name in layers
    }


def _participants_by_label(layers: Mapping[str, Group], label: str) -> dict[str, tuple[str, ...]]:
    """Return, by group, the participant that each node's label names. Raises _Invalid."""
    for group in layers.values():
        for index, name in enumerate(group.members):
            if not (group.labels and group.labels[index].get(label)):
                raise _Invalid(
                    f"{name} has no label '{label}' to read its participant from: add the label, or remove "
                    "'label' to pair the nodes by position"
                )
    return {
        name: tuple(participant_name(labels[label]) for labels in group.labels)
        for name, group in layers.items()
    }


def _assign(
    layers: Mapping[str, Group],
    participants_by_group: Mapping[str, tuple[str, ...]],
    staked_groups: Sequence[str],
    consensus: str | None,
) -> dict[str, Group]:
    """Return the groups with each node's participant, stake and zone filled in. Raises _Invalid.

    A node takes its participant's stake, which comes from ``staked_groups``. It also takes the participant's
    zone, unless it has its own.

    ``layers`` has the groups by name, and ``participants_by_group`` the participant of each of their nodes.
    ``consensus`` names the group whose links carry the votes.
    """
    stakes = _stakes_by_participant(layers, participants_by_group, staked_groups)
    zones = _zones_by_participant(layers, participants_by_group)
    assigned: dict[str, Group] = {}
    for name, group in layers.items():
        participants = participants_by_group[name]
        node_zones = tuple(
            own_zone or zones.get(participant, "")
            for participant, own_zone in zip(participants, group.zones, strict=True)
        )
        assigned[name] = replace(
            group,
            participants=participants,
            consensus=name == consensus,
            stakes=tuple(stakes.get(participant, 1.0) for participant in participants),
            zones=node_zones,
        )
    return assigned


def _stakes_by_participant(
    layers: Mapping[str, Group],
    participants_by_group: Mapping[str, tuple[str, ...]],
    staked_groups: Sequence[str],
) -> dict[str, float]:
    """Return each participant's stake, from its nodes in ``staked_groups``; nothing without such groups.

    ``layers`` has the groups by name, and ``participants_by_group`` the participant of each of their nodes.
    Raises _Invalid if a participant has two different stakes, or none.
    """
    if not staked_groups:
        return {}
    stakes: dict[str, float] = {}
    for name in staked_groups:
        for number, stake in zip(participants_by_group[name], layers[name].stakes, strict=True):
            first_stake = stakes.setdefault(number, stake)
            if first_stake != stake:
                raise _Invalid(f"the nodes of '{name}' give participant {number} two stakes: make them equal")
    without_stake = [
        number for name in layers for number in participants_by_group[name] if number not in stakes
    ]
    if without_stake:
        raise _Invalid(
            f"participant {without_stake[0]} has no node in '{staked_groups[0]}' to read its stake from: "
            "set 'stake' on a group that all participants have"
        )
    return stakes


def _zones_by_participant(
    layers: Mapping[str, Group], participants_by_group: Mapping[str, tuple[str, ...]]
) -> dict[str, str]:
    """Return each participant's zone, from the first of the groups in ``layers`` that gives it one.

    ``participants_by_group`` has the participant of each node in each group.
    """
    zones: dict[str, str] = {}
    for name, group in layers.items():
        group_zones = {
            participant: zone
            for participant, zone in zip(participants_by_group[name], group.zones, strict=True)
            if zone
        }
        zones = group_zones | zones  # the zones from earlier groups take precedence
    return zones
