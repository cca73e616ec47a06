"""Writer and reader for the journal, a JSON Lines file of ``{"t", "wall", "event", …}``.

Events are plain mappings here, and are read in the current format whatever version wrote them.
``docs/reference/events.md`` describes them.
"""

from __future__ import annotations

import contextlib
import json
import math
import os
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from pydantic_core import from_json

from runner.records.compression import open_content
from runner.records.migration.journals import upgrade
from runner.records.sample_decoding import sample

SCHEMA = 0
Event = Mapping[str, Any]
_SCALARS, _MAPPINGS, _LISTS = (str, int), (dict, Mapping), (list, tuple)
_in_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), allow_nan=False).encode


class JournalError(Exception):
    """A journal cannot be written or read. The user-facing message names the file and line."""


def encode(event: Event) -> str:
    """Encode an event as one line of JSON, without a newline.

    NaN and infinity become null, sets become sorted lists, and other objects such as paths become strings.
    """
    try:
        return _in_json(event)
    except TypeError, ValueError:
        return _in_json(_plain(event))


def _plain(value: Any) -> Any:
    """Convert a value recursively to types that JSON can encode."""
    if value is None or isinstance(value, _SCALARS):
        return value
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    if isinstance(value, _MAPPINGS):
        return {str(k): _plain(v) for k, v in value.items()}
    if isinstance(value, _LISTS):
        return [_plain(v) for v in value]
    if isinstance(value, set | frozenset):
        return sorted((_plain(v) for v in value), key=str)
    return str(value)


class Writer:
    """A thread-safe journal appender. A crash can only truncate the last line.

    Raises JournalError if the file cannot be written.
    """

    def __init__(self, path: Path | str) -> None:
        self.path = Path(path)
        self._lock = threading.Lock()
        try:
            self._fd = os.open(self.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o644)
        except OSError as e:
            raise JournalError(f"{self.path}: the journal cannot be written: {e.strerror}") from None

    def write(self, event: Event | str, **fields: Any) -> None:
        """Append an event, given as a mapping or as a name with fields: ``write("heal", t=1.0)``."""
        record = {"event": event, **fields} if isinstance(event, str) else {**event, **fields}
        if "event" not in record or "t" not in record:
            raise ValueError("an event needs its name ('event') and its time ('t')")
        # Readers rely on these fields beginning the line.
        head = {"t": record.pop("t"), "wall": record.pop("wall", None), "event": record.pop("event")}
        line = (encode({**head, **record}) + "\n").encode("utf-8", "replace")
        with self._lock:
            if self._fd < 0:
                raise JournalError(f"{self.path}: the journal is closed")
            self._append(line)

    def _append(self, line: bytes) -> None:
        """Write all bytes of a line, continuing after a partial write."""
        try:
            while line:
                line = line[os.write(self._fd, line) :]
        except OSError as e:
            raise JournalError(f"{self.path}: the journal cannot be written: {e.strerror}") from None

    def close(self) -> None:
        """Flush the file with fsync and close it. Idempotent."""
        with self._lock:
            if self._fd >= 0:
                with contextlib.suppress(OSError):  # a pipe or a special file has nothing to sync
                    os.fsync(self._fd)
                os.close(self._fd)
                self._fd = -1  # marks the journal as closed

    def __enter__(self) -> Writer:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Upgraded:
    """Events that were not read by ``Reader``, in the current format. Can be iterated repeatedly."""

    def __init__(self, events: Iterable[Event]) -> None:
        self._events = list(events) if isinstance(events, Iterator) else events

    def __iter__(self) -> Iterator[Event]:
        return upgrade(self._events)


class Tail:
    """Reads a journal while this version writes it. ``size`` is the number of bytes seen so far."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._next_line_at = self.size = 0

    def read(self) -> Iterator[dict[str, Any]]:
        """Yield the complete events that have been added since the last call. Raises JournalError."""
        try:
            with self._path.open("rb") as file:
                file.seek(self._next_line_at)
                for line in file:
                    self.size = self._next_line_at + len(line)
                    if not line.endswith(b"\n"):
                        return
                    self._next_line_at = self.size
                    yield sample(line, brief=False) or from_json(line)
        except OSError as e:
            raise JournalError(f"{self._path}: the journal cannot be read: {e.strerror}") from None


class Reader:
    """Reads a plain or compressed journal. Each iteration starts from the beginning."""

    def __init__(self, path: Path | str) -> None:
        self.path = Path(path)
        self.torn = False
        """Whether the last line is truncated because the run was killed. Set after reading."""

    def __iter__(self) -> Iterator[dict[str, Any]]:
        return self.events()

    def events(self, brief: Callable[[], bool] | None = None) -> Iterator[dict[str, Any]]:
        """Yield the events in the order written, skipping a truncated last line.

        ``brief`` is called for each line. If it returns True, a sample's node entries may be omitted, unless
        they report a version.

        Raises JournalError, with the line number, for a corrupt journal, a file that is not a journal, or an
        unknown schema.
        """
        self.torn = False
        try:
            with open_content(self.path) as file:
                yield from upgrade(self._lines(file, brief))
        except OSError as e:
            raise JournalError(f"{self.path}: the journal cannot be read: {e.strerror}") from None

    def _lines(self, file: Any, brief: Callable[[], bool] | None) -> Iterator[dict[str, Any]]:
        """Yield the event of each line of the journal. Raises JournalError if it is damaged or empty.

        A crash can cut off the last line, so an invalid last line only sets ``torn``. A line is known to be
        the last only when the file ends, so its error is held back until then. While ``brief`` returns True,
        the node entries of samples may be omitted.
        """
        nonblank_lines = 0
        deferred_error: JournalError | None = None
        for line_number, line in enumerate(file, 1):
            if deferred_error:  # the invalid line was not the last one
                raise deferred_error
            if not line.strip():
                continue
            nonblank_lines += 1
            is_first = nonblank_lines == 1
            try:
                event = self._event(line, line_number, brief, is_first=is_first)
            except JournalError as e:
                if is_first and not self._looks_torn(line):
                    raise  # the file is not a journal at all
                deferred_error = e
                continue
            if is_first:
                self._check_first(event, line_number)
            yield event
        self.torn = deferred_error is not None
        if nonblank_lines == 0 or (nonblank_lines == 1 and deferred_error):
            raise JournalError(f"{self.path}: the journal is empty")

    @staticmethod
    def _looks_torn(line: bytes) -> bool:
        """Return whether a line is the beginning of an event whose writing was cut off."""
        prefix = b'{"t":'
        # The cut may lie inside the prefix, so compare only the length that both have.
        return not line.endswith(b"\n") and line[: len(prefix)] == prefix[: len(line)]

    def _event(
        self, line: bytes, line_number: int, brief: Callable[[], bool] | None, *, is_first: bool
    ) -> dict[str, Any]:
        """Decode one line. Raises JournalError unless it is an event with a name and a time."""

        def invalid(reason: str) -> JournalError:
            problem = "not a journal" if is_first else "the journal is damaged here"
            return JournalError(f"{self.path}:{line_number}: {problem}: {reason}")

        try:
            # ``sample`` is a fast decoder for sample events. It returns None for any other line.
            event = sample(line, brief=bool(brief and brief())) or from_json(line)
        except ValueError, RecursionError:
            raise invalid("the line is not JSON") from None
        if not isinstance(event, dict) or not isinstance(event.get("event"), str):
            raise invalid("the line is not a JSON object with an 'event' name")
        t = event.get("t")
        if isinstance(t, bool) or not isinstance(t, int | float) or not math.isfinite(t):
            raise invalid("the event has no time 't'")
        return event

    def _check_first(self, event: Event, line_number: int) -> None:
        """Raise JournalError unless the first event is a ``run`` header of a supported schema."""
        if event["event"] != "run":
            raise JournalError(
                f"{self.path}:{line_number}: not a run journal: "
                f"it begins with '{event['event']}' instead of 'run'"
            )
        if event.get("schema") != SCHEMA:
            raise JournalError(
                f"{self.path}:{line_number}: the journal has schema {event.get('schema')}, "
                f"but this version of Seatrial reads schema {SCHEMA}"
            )
