"""Output of ``seatrial export`` and ``seatrial import``."""

from __future__ import annotations

import json as jsonlib
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.cli.shared import console
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.chaostoolkit.translation.omission import Omission


def write_output(file: Path, text: str, mode: str) -> None:
    """Write the converted file; exit if that fails."""
    try:
        with file.open(mode, encoding="utf-8") as stream:
            stream.write(text)
    except FileExistsError:
        console.fail(f"{file} already exists and was not overwritten; choose another file")
    except OSError as error:
        console.fail(f"{file}: {error.strerror}")


def print_conversion(
    made: dict[str, Any],
    text: str,
    left_out: Sequence[Omission],
    output: Path | None,
    then: str,
    *,
    json: bool,
) -> None:
    """Print the result and the omitted parts, as one JSON document or on stdout and stderr."""
    if json:
        listed = [{"what": item.what, "why": item.why} for item in left_out]
        console.out(jsonlib.dumps({**made, "left_out": listed}, indent=2, ensure_ascii=False))
        return
    for item in left_out:
        console.note(clean(f"left out: {item}"))
    console.out(text if output is None else then, end="" if output is None else "\n")
