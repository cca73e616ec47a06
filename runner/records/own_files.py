"""Recognises Seatrial's earlier output, the only kind of file that a command may replace."""

from __future__ import annotations

import mmap
import re
from pathlib import Path
from typing import Literal

Kind = Literal["junit", "report", "plan", "plot", "table", "experiment", "history", "metrics", "events"]

_SVG = rb'<svg xmlns="http://www.w3.org/2000/svg" viewBox="[\d. ]+" width="\d+" height="[\d.]+" role="img" '
_BEGINNINGS: dict[Kind, bytes] = {
    "junit": rb'<\?xml [^>]*>\n<testsuites name="(seatrial"|.*<testsuite name="answer")',
    "report": rb"<!doctype html>.{,300}\"default-src 'none'; style-src 'unsafe-inline'; img-src data:; ",
    "plan": _SVG + rb'aria-label="Plan of ',
    "plot": _SVG + rb'font-family="Helvetica',
    "table": rb"scenario,([^\n]*,)?run,undisturbed,seed,verdict,",
    "experiment": rb'(\{\n  ")?title.*?\n(  "tags": \[\n    "seatrial"\n|tags:\n- seatrial\n)',
    "history": rb"\{:index 0, :time \d+, :type :invoke, :process 0, :f [^\n]*\], :node ",
    "metrics": rb"# HELP seatrial_",
    "events": rb"\{[^\n]",  # any JSON lines, even cut off, because they are only appended to
}
_PROSE = ("", ".md", ".markdown", ".txt", ".log")  # GitHub's job summary has no extension


class ForeignFileError(FileExistsError):
    """A file is not Seatrial's own output. ``strerror`` has the remedy."""

    def __init__(self, file: Path) -> None:
        text = "it exists, and is not an earlier output of this kind; choose another file, or remove it"
        super().__init__(None, text, str(file))


def require_own(file: Path, *kinds: Kind) -> None:
    """Raise ForeignFileError unless ``file`` is absent, empty, or output of one of these kinds."""
    if _has_content(file):
        with file.open("rb") as stream, mmap.mmap(stream.fileno(), 0, access=mmap.ACCESS_READ) as content:
            is_own = any(re.match(_BEGINNINGS[kind], content, re.DOTALL) for kind in kinds)
        if not is_own:
            raise ForeignFileError(file)


def require_appendable(file: Path) -> None:
    """Raise ForeignFileError if Markdown at the end of ``file`` could damage it."""
    if not _has_content(file):
        return
    is_program = not file.suffix and file.stat().st_mode & 0o111
    if is_program or file.suffix.lower() not in _PROSE:
        raise ForeignFileError(file)


def write(file: Path, text: str) -> None:
    """Write output, in place of nothing but output of its own kind. Raises OSError."""
    content = text.encode()
    require_own(file, *(kind for kind, start in _BEGINNINGS.items() if re.match(start, content, re.DOTALL)))
    file.write_bytes(content)


def _has_content(file: Path) -> bool:
    """Return whether a path is a regular file with content, unlike a pipe or a redirected ``/dev/stdout``."""
    is_stream = file.parent in (Path("/dev"), Path("/dev/fd"))
    return not is_stream and file.is_file() and file.stat().st_size > 0
