"""Pairs each trial with a control trial. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any


def pair_with_controls(
    trials: Sequence[Mapping[str, Any]], is_control: Callable[[Path], bool]
) -> dict[Path, Path]:
    """Map the folders of a summary's conclusive trials to those of their controls, if they have one.

    The controls of a group are the one control group that differs from it in at most one label. No control
    serves twice in a group, so that its pairs stay independent. A control group pairs up its own trials.
    """
    groups: dict[frozenset[tuple[str, object]], list[Path]] = {}
    for trial in sorted(trials, key=lambda trial: trial["started"] or ""):
        if trial["verdict"] != "inconclusive":
            labels = {**trial["values"], "": (trial["scenario"], trial["undisturbed"])}
            groups.setdefault(frozenset(labels.items()), []).append(Path(trial["folder"]))
    controls = [key for key, folders in groups.items() if all(map(is_control, folders))]
    pairs: dict[Path, Path] = {}
    for key, folders in groups.items():
        similar = [other for other in controls if len({name for name, _ in key ^ other}) == 1]
        if key in controls:
            pairs.update(zip(folders[::2], folders[1::2], strict=False))
        elif len(similar) == 1:
            pairs.update(zip(folders, groups[similar[0]], strict=False))
    return pairs
