"""Parsing of ``network.participants``, which gives each client its participant, stake and zone."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Annotated, Any

from pydantic import Field

from faults.fields import NamesField, Values, participant_name
from runner.scenario.groups import ParsedGroup
from runner.scenario.model import Group
from runner.scenario.parameters import ensure_list
from runner.scenario.parse_context import Context
from runner.scenario.problems import Loc, nearest_or_all
from runner.scenario.pydantic_errors import validate_model


class ParticipantFields(Values):
    """Declares which nodes are clients of the same participant. A list is short for ``of``.

    Partitions, ``pick``, percentages, ``f``, ``churn``, quorums and ``limits`` then count participants; one
    is hit if any of its clients is. ``onset``, ``heal`` and ``roll`` proceed participant by participant.
    Filters such as ``where`` and ``but`` apply to single clients.

    Set ``stake`` on one of the groups; it is the whole participant's. A client without a zone takes that of
    its partners. A node of any other group counts as a participant by itself.

    ``cut``, ``link``, ``reset`` and ``network.links`` affect the links inside a participant only if their two
    sets have no layer in common, or lie within one participant. A partition cuts them only if its ``sides``
    or zones separate two partners.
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
    """Return the groups with the participant of each member, or unchanged if that is not known yet."""
    raw, loc = network.get("participants"), (*loc, "participants")
    if raw is None:
        return groups
    given = raw if isinstance(raw, dict) else {"of": raw}
    fields = validate_model(ParticipantFields, given, loc, context.report, what="'participants'")
    if fields is None or not groups or any(g.made is None for g in groups):
        return groups
    layers = {g.name: g.made for g in groups if g.made is not None and g.name in fields.of}
    staked = [g.get("group", "nodes") for g in ensure_list(network.get("nodes")) if _has_stake(g)]
    staked = [name for name in staked if name in layers]
    try:
        _check(fields, groups, staked)
        if not all(group.members for group in layers.values()):
            return groups
        numbers = _by_label(layers, fields.label) if fields.label else _by_position(layers, fields.of)
        assigned = _assign(layers, numbers, staked, fields.consensus)
    except _Invalid as error:
        context.report.add(loc, str(error), key=True)
        return groups
    return tuple(replace(g, made=assigned.get(g.name, g.made)) for g in groups)


def _has_stake(group: Any) -> bool:
    return isinstance(group, dict) and "stake" in group


def _check(fields: ParticipantFields, groups: Sequence[ParsedGroup], staked: Sequence[str]) -> None:
    known = [group.name for group in groups]
    for name in fields.of:
        if name not in known:
            raise _Invalid(
                f"'participants' lists '{name}', which is not a group{nearest_or_all(name, known)}"
            )
        if known.count(name) > 1:
            raise _Invalid(f"several groups are called '{name}': give each a name of its own")
        if any(group.name == name and group.made and group.made.helper for group in groups):
            raise _Invalid(f"group '{name}' is a helper, which belongs to no participant: remove 'helper'")
    if len(fields.of) < 2 and not (fields.of and fields.label):
        raise _Invalid("a participant has at least two clients: list their groups, such as [el, cl]")
    if fields.consensus is not None and fields.consensus not in fields.of:
        raise _Invalid(f"'consensus' is '{fields.consensus}': expected one of {', '.join(fields.of)}")
    if len(staked) > 1:
        raise _Invalid(f"{' and '.join(staked)} set 'stake', but a participant has one stake: keep one")


def _by_position(layers: Mapping[str, Group], listed: Sequence[str]) -> dict[str, tuple[str, ...]]:
    each = Counter(listed)
    count = len(layers[listed[0]].members) // each[listed[0]] or 1
    for name, group in layers.items():
        if len(group.members) != count * each[name]:
            raise _Invalid(
                f"group '{name}' has {len(group.members)} nodes, but {count} participants need "
                f"{count * each[name]}: give the groups equal sizes, or list a group once for each of its "
                "nodes in a participant"
            )
    return {name: tuple(str(i // each[name] + 1) for i in range(count * each[name])) for name in layers}


def _by_label(layers: Mapping[str, Group], label: str) -> dict[str, tuple[str, ...]]:
    for group in layers.values():
        for index, name in enumerate(group.members):
            if not (group.labels and group.labels[index].get(label)):
                raise _Invalid(
                    f"{name} has no label '{label}' to read its participant from: add the label, or remove "
                    "'label' to pair the nodes by position"
                )
    return {name: tuple(participant_name(of[label]) for of in group.labels) for name, group in layers.items()}


def _assign(
    layers: Mapping[str, Group],
    numbers: Mapping[str, tuple[str, ...]],
    staked: Sequence[str],
    consensus: str | None,
) -> dict[str, Group]:
    """Give each client its participant's number and stake, and its zone unless the client has its own."""
    stakes: dict[str, float] = {}
    for name in staked:
        for number, stake in zip(numbers[name], layers[name].stakes, strict=True):
            if stakes.setdefault(number, stake) != stake:
                raise _Invalid(f"the nodes of '{name}' give participant {number} two stakes: make them equal")
    zones: dict[str, str] = {}
    for name, group in layers.items():
        zones = {n: zone for n, zone in zip(numbers[name], group.zones, strict=True) if zone} | zones
        if staked and (missing := [n for n in numbers[name] if n not in stakes]):
            raise _Invalid(
                f"participant {missing[0]} has no node in '{staked[0]}' to read its stake from: set 'stake' "
                "on a group that all participants have"
            )
    return {
        name: replace(
            group,
            participants=numbers[name],
            consensus=name == consensus,
            stakes=tuple(stakes.get(n, 1.0) for n in numbers[name]),
            zones=tuple(zone or zones.get(n, "") for n, zone in zip(numbers[name], group.zones, strict=True)),
        )
        for name, group in layers.items()
    }
