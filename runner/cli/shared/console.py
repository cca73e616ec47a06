"""Terminal output, colours and one-line errors.

Results go to stdout; progress and problems go to stderr. A write error never ends a trial: output is dropped,
silently for a broken pipe (``| head``) and with a message for a full disk.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress

from runner.records.ci_logs import without_commands
from runner.records.exit_codes import BAD_INPUT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import NoReturn, TextIO

    from runner.api.errors import SeatrialError
    from runner.reports.formatting import Paint


def out(text: str = "", end: str = "\n") -> None:
    """Write to standard output."""
    _write(sys.stdout, text + end)


def note(text: str = "", end: str = "\n") -> None:
    """Write to standard error: progress, warnings."""
    _write(sys.stderr, text + end)


class ReportedError(Exception):
    """The cause of a ``typer.Exit``, with one error message per line."""


def fail(message: str, code: int = BAD_INPUT) -> NoReturn:
    """End the command with one line on standard error."""
    import typer

    from runner.reports.formatting import clean

    note(f"seatrial: {clean(message)}")
    raise typer.Exit(code) from ReportedError(message)


def print_error(error: SeatrialError) -> None:
    """Print an error of the API, one reason per line."""
    from runner.reports.formatting import clean

    for reason in dict.fromkeys(error.reasons):
        # A problem in a file is printed as it is, without the program's name.
        note(clean(reason if reason in error.problems else f"seatrial: {reason}"))


def paint(stream: TextIO, *, wanted: bool = True) -> Paint:
    """Return a ``Paint`` that uses colour only on a capable terminal without NO_COLOR."""
    from runner.reports.formatting import Paint

    return Paint(wanted and is_terminal(stream) and not os.environ.get("NO_COLOR"))


def is_terminal(stream: TextIO) -> bool:
    """Return whether the stream is a terminal that supports cursor movement."""
    with suppress(ValueError):
        return stream.isatty() and os.environ.get("TERM", "") != "dumb"
    return False


def size() -> tuple[int, int]:
    """Return the terminal's columns (60 to 120) and lines (at least 16); 80 × 24 by default."""
    import shutil

    columns, lines = shutil.get_terminal_size((80, 24))
    return min(max(columns, 60), 120), max(lines, 16)


def _write(stream: TextIO, text: str) -> None:
    """Write and flush, replacing characters that cannot be encoded. Write errors are not raised."""
    text = without_commands(text)
    try:
        try:
            stream.write(text)
        except UnicodeEncodeError:
            encoding = stream.encoding or "ascii"
            stream.write(text.encode(encoding, "replace").decode(encoding))
        stream.flush()
    except BrokenPipeError:
        _redirect_to_null(stream)
    except OSError as error:
        _mark_lost(stream, error)


def flush(stream: TextIO) -> bool:
    """Flush before exit; return whether all output was written. A broken pipe is not an error."""
    try:
        stream.flush()
    except BrokenPipeError:
        _redirect_to_null(stream)
    except OSError as error:
        _mark_lost(stream, error)
    except ValueError:  # closed already
        pass
    return stream not in _lost


_lost: list[TextIO] = []


def _mark_lost(stream: TextIO, error: OSError) -> None:
    """Mark a stream's output as lost, and report that once."""
    _redirect_to_null(stream)
    if stream not in _lost:
        _lost.append(stream)
        if stream is sys.stdout:
            note(f"seatrial: standard output cannot be written: {error.strerror}")


def reopen_closed_streams() -> None:
    """Open /dev/null on any closed standard descriptor, so that later files cannot take its number."""
    # ``open`` returns the lowest free descriptor, so this fills the gaps among 0, 1 and 2.
    while (opened := os.open(os.devnull, os.O_RDWR)) <= 2:
        os.set_inheritable(opened, True)
    os.close(opened)
    # Python sets a stream to None if its descriptor was closed at start-up.
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        if getattr(sys, name) is None:
            setattr(sys, name, os.fdopen(number, "w" if number else "r", encoding="utf-8", closefd=False))


def _redirect_to_null(stream: TextIO) -> None:
    """Redirect a stream to /dev/null, so that later writes and Python's final flush cannot fail."""
    with suppress(OSError, ValueError):
        null_fd = os.open(os.devnull, os.O_WRONLY)
        os.dup2(null_fd, stream.fileno())
        os.close(null_fd)
