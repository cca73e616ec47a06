"""Output of ``seatrial export`` and ``seatrial import``."""

from __future__ import annotations

import json as jsonlib
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.cli.shared import console
from runner.records import own_files
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.chaostoolkit.translation.omission import Omission


def write_output(file: Path, text: str) -> None:
    """Write the converted file; exit if that fails. An imported scenario never replaces a file."""
    try:
        own_files.write(file, text)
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
    """Print a conversion's result and its omitted parts (``left_out``).

    With ``json``, print one document with the fields in ``made``. Otherwise print ``text``, or the hint
    ``then`` if the text was written to ``output``.
    """
    if json:
        listed = [{"what": omission.what, "why": omission.why} for omission in left_out]
        console.out(jsonlib.dumps({**made, "left_out": listed}, indent=2, ensure_ascii=False))
        return
    for omission in left_out:
        console.note(clean(f"left out: {omission}"))
    if output is None:
        console.out(text, end="")
    else:
        console.out(then)
