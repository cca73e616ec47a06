"""Leaves out the node groups whose ``count`` a parameter has set to zero, as the control of a sweep."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from runner.scenario.document.yaml_parser import Document
from runner.scenario.problems import Loc, value_at

_GROUPS = ("network", "nodes")


def drop_empty_groups(data: dict[str, Any], document: Document) -> None:
    """Remove those groups from ``data``, the substituted ``document``, and renumber the source positions."""
    groups = value_at(data, _GROUPS)
    if not isinstance(groups, list):
        return

    def is_empty(index: int) -> bool:
        count, written = (value_at(one, (*_GROUPS, index, "count")) for one in (data, document.data))
        return type(count) is int and not count and written != 0

    kept = [index for index in range(len(groups)) if not is_empty(index)]
    if len(kept) in (0, len(groups)):
        return
    data["network"]["nodes"] = [groups[index] for index in kept]
    new_index: dict[str | int, int] = {old: new for new, old in enumerate(kept)}

    def renumbered[T](table: Mapping[Loc, T]) -> dict[Loc, T]:
        inner = {loc for loc in table if loc[:2] == _GROUPS and loc[2:]}
        moved = {(*_GROUPS, new_index[loc[2]], *loc[3:]): table[loc] for loc in inner if loc[2] in new_index}
        return {loc: entry for loc, entry in table.items() if loc not in inner} | moved

    document.values, document.keys = renumbered(document.values), renumbered(document.keys)
    document.scalar_texts, document.cut = renumbered(document.scalar_texts), renumbered(document.cut)
