"""Edits of a parsed document that keep its source positions."""

from __future__ import annotations

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass
from typing import Any

from runner.scenario.document.yaml_parser import Document
from runner.scenario.problems import Loc, value_at


@dataclass(frozen=True)
class Edit:
    """Replaces the entry at ``loc`` by ``entries`` in the container at ``parent``."""

    loc: Loc
    parent: Loc
    entries: Mapping[Any, Any]
    hint: str
    """The end of an error message that asks for this edit."""

    @property
    def value(self) -> Any:
        """The value of the first new entry."""
        return next(iter(self.entries.values()))

    def applied_to(self, document: Document) -> Document:
        """Return an edited copy, in which the new entries have the position of the old one."""
        data = deepcopy(document.data)
        if self.parent != self.loc[:-1] or self.loc[-1] not in self.entries:
            del value_at(data, self.loc[:-1])[self.loc[-1]]
        for key, value in self.entries.items():
            value_at(data, self.parent)[key] = deepcopy(value)
        return Document(
            data,
            self._moved(document.values),
            self._moved(document.keys),
            self._moved(document.scalar_texts),
            self._moved(document.cut),
            list(document.problems),
        )

    def _moved[T](self, table: dict[Loc, T]) -> dict[Loc, T]:
        depth = len(self.loc)
        inner = {loc[depth:]: value for loc, value in table.items() if loc[:depth] == self.loc}
        return table | {(*self.parent, key, *loc): inner[loc] for key in self.entries for loc in inner}
