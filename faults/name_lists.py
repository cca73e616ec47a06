"""Shortens lists of names for messages."""

import re
from collections.abc import Iterable, Sequence


def abbreviate(names: Sequence[str], limit: int, rest: str = " and {} more") -> str:
    """Join the first ``limit`` names. ``rest`` follows if there are others, with their number for ``{}``."""
    return ", ".join(names[:limit]) + (rest.format(len(names) - limit) if len(names) > limit else "")


def ranges(names: Iterable[str], dash: str) -> list[tuple[str, int]]:
    """Collapse three or more consecutively numbered names to one item, such as ``v1`` + ``dash`` + ``v5``.

    Return each item with the number of names that it stands for.
    """
    runs: list[list[str]] = []
    next_in_run: tuple[str, int] | None = None  # the (prefix, number) that would continue the current run
    for name in names:
        numbered = re.fullmatch(r"(?P<prefix>.*?)(?P<number>\d+)", name)
        if not numbered or (numbered["prefix"], int(numbered["number"])) != next_in_run:
            runs.append([])
        runs[-1].append(name)
        next_in_run = (numbered["prefix"], int(numbered["number"]) + 1) if numbered else None
    items: list[tuple[str, int]] = []
    for run in runs:
        if len(run) > 2:
            items.append((f"{run[0]}{dash}{run[-1]}", len(run)))
        else:
            items.extend((name, 1) for name in run)
    return items
