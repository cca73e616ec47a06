"""Shortens lists of names for messages."""

import re
from collections.abc import Iterable, Sequence


def abbreviate(names: Sequence[str], limit: int, rest: str = " and {} more") -> str:
    """Join the first ``limit`` names. ``rest`` follows if there are others, with their number for ``{}``."""
    return ", ".join(names[:limit]) + (rest.format(len(names) - limit) if len(names) > limit else "")


def ranges(names: Iterable[str], dash: str) -> list[tuple[str, int]]:
    """Collapse three or more consecutively numbered names to one item. Return each item with its size."""
    runs: list[list[str]] = []
    expected: object = None
    for name in names:
        parts = re.fullmatch(r"(.*?)(\d+)", name)
        if not parts or (parts[1], int(parts[2])) != expected:
            runs.append([])
        runs[-1].append(name)
        expected = parts and (parts[1], int(parts[2]) + 1)
    return [
        item
        for run in runs
        for item in ([(f"{run[0]}{dash}{run[-1]}", len(run))] if len(run) > 2 else [(n, 1) for n in run])
    ]
