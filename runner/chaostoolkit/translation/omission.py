"""The record of an item that could not be converted."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Omission:
    """An omitted item: ``what`` names it as its author did; ``why`` gives reason and remedy."""

    what: str
    why: str

    def __str__(self) -> str:
        return f"{self.what}: {self.why}"
