"""A plot that displays in a notebook and saves as a vector graphic."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path

from runner.api.errors import InputError
from runner.records import own_files


@dataclass(frozen=True)
class Figure:
    """An SVG document, and a caption that explains its marks and gives the numbers of trials.

    It displays in a notebook. Each panel is 89 mm wide, one journal column, and is legible in greyscale. For
    LaTeX, convert the file with ``rsvg-convert -f pdf``.
    """

    svg: str = field(repr=False)
    caption: str

    def _repr_svg_(self) -> str:
        return self.svg

    def save(self, file: str | os.PathLike[str]) -> None:
        """Write the figure to an ``.svg`` file. It may replace only an earlier figure.

        Raises InputError.
        """
        path = Path(file).expanduser()
        if path.suffix.lower() != ".svg":
            raise InputError(
                f"{file}: figures are SVG files: save as .svg, and convert with 'rsvg-convert -f pdf'"
            )
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            own_files.write(path, self.svg)
        except OSError as error:
            raise InputError(f"{file}: the figure cannot be written: {error.strerror}") from None
