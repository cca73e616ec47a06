"""Reads bounded, dated and redacted excerpts of the node logs in a run directory."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from faults.agent.logs.container_logs import parse_timestamp, strip_escapes
from runner.records.log_times import EXCERPT_SUFFIX, read_log_times
from runner.redaction import IN_LOGS, MASK, REGISTRY
from runner.redaction.log_files import UNREDACTED
from runner.reports.formatting import clean
from runner.reports.html.log_clock import LogClock
from runner.reports.html.log_context import LogContext
from runner.state.occurrences import Event

MAX_LINE_CHARS = 500
_LABELLED_SECRET = re.compile(
    r"""((?:password|passwd|secret|token|(?:api|priv|private)[_-]?key|authorization)\\?["']?[:=] ?\\?["']?"""
    r"""(?:(?:bearer|basic) )?|://[^/\s:@]*:(?=[^/\s]+@))[^\s"'\\]+""",
    re.IGNORECASE,
)
"""Nodes have secrets that Seatrial does not know, and reports get shared."""
_SECRET_HINT = re.compile("passw|secret|token|key|authorization|://")
"""A much faster test for the lines that ``_LABELLED_SECRET`` can match, in lower case."""
_COMPARED_CHARS = 200
"""The journal truncates the lines that it quotes."""


class NodeLogs:
    """The logs of one run. Pass the journal through ``observe`` before reading."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._growth = read_log_times(folder)
        self._epoch = 0.0
        self._clocks: dict[str, LogClock] = {}
        self._quoted: dict[str, list[tuple[float, str]]] = defaultdict(list)
        self.context = LogContext()
        self.partial = False
        """Whether parts of a log were not read."""
        self.estimated = False
        """Whether a log was dated by its own timestamps alone."""

    def observe(self, journal: Iterable[Event]) -> Iterator[Event]:
        """Yield the journal's events, noting restarts, clock skew, quoted log lines and the ``context``."""
        for event in journal:
            kind, t = event["event"], event["t"]
            if kind == "run":
                self._epoch = (parse_timestamp(str(event.get("wall"))) or 0.0) - t
            elif kind == "clock":
                skew = 0 if event.get("restored") else event.get("expected_ns") or 0
                self._clock(event["node"]).skews.append((t, skew / 1e9))
            # ``logged`` is the size of the node's log at the time of the event.
            elif kind == "started" and event.get("logged") is not None:
                self._clock(event["node"]).starts.append((event["logged"], t))
            elif kind == "exited" and not event.get("expected") and event.get("logged"):
                self._clock(event["node"]).crashes.append((event["logged"], t))
            if kind in ("log", "exited", "crashed") and event.get("text"):
                self._quoted[event["node"]].append((t, event["text"]))
            self.context.add(event)
            yield event

    def read(self, node: str, limit: int, times: Sequence[float]) -> Iterator[tuple[float, str]]:
        """Yield (time, line) for the parts of a node's log that are worth showing in the report.

        At most ``limit`` bytes are read: the start of the log, and the parts that were written around
        ``times``. Lines that the journal quotes follow, unless they were among those.

        Also set ``partial`` if parts of the log are not read, and ``estimated`` if the lines can be dated
        only by their own timestamps.
        """
        yielded = set()  # the beginnings of the lines read from the log, so that quotes do not repeat them
        clock = self._clock(node)
        if path := self._path(node):
            with suppress(OSError):
                size = path.stat().st_size
                self.partial |= size > limit or path.name.endswith(EXCERPT_SUFFIX)
                self.estimated |= size > 0 and not clock.growth  # the log's size over time is unknown
                # Where the log's size at a time is unknown, read its end.
                centres = [0, *(clock.offset_at(t) or size for t in times)]
                ranges = _ranges(size, limit, centres)
                for offset, raw in _lines(path, ranges):
                    if text := printable(strip_escapes(raw).decode(errors="replace")):
                        yielded.add(text.strip()[:_COMPARED_CHARS])
                        yield clock.time_of(offset, text), text
        for t, quote in self._quoted[node]:
            quoted_text = printable(quote)
            if quoted_text.strip()[:_COMPARED_CHARS] not in yielded:
                yield t, quoted_text

    def _clock(self, node: str) -> LogClock:
        if node not in self._clocks:
            self._clocks[node] = LogClock(self._epoch, self._growth.get(node, ()))
        return self._clocks[node]

    def _path(self, node: str) -> Path | None:
        """Find a node's log. Links are not followed, because their targets have not been redacted."""
        paths = (self._folder / f"{node}{suffix}" for suffix in (EXCERPT_SUFFIX, ".log"))
        if "/" in node or self._folder.is_symlink() or (self._folder / UNREDACTED).exists():
            return None
        return next((path for path in paths if not path.is_symlink() and path.is_file()), None)


def printable(line: str) -> str:
    """Redact and truncate a log line, and remove its control characters."""
    # Keep more than is shown, so that a secret across the cut is still recognized.
    line = clean(line[: 2 * MAX_LINE_CHARS]).rstrip()
    text = REGISTRY.text(IN_LOGS.text(line), MAX_LINE_CHARS)
    # The cheap search for a hint spares most ASCII lines the substitution.
    if not text.isascii() or _SECRET_HINT.search(text.lower()):
        text = _LABELLED_SECRET.sub(rf"\1{MASK}", text)
    return text + ("…" if len(line) > MAX_LINE_CHARS else "")


def _ranges(size: int, limit: int, centres: Sequence[int]) -> list[tuple[int, int]]:
    """Return disjoint byte ranges around ``centres``, of at most ``limit`` bytes in total."""
    if size <= limit:
        return [(0, size)]
    width = limit // len(set(centres))
    ranges: list[tuple[int, int]] = []
    for centre in sorted(set(centres)):
        start = max(0, min(centre - width // 2, size - width))
        end = start + width
        if ranges and start <= ranges[-1][1]:  # merge with the previous range, which it overlaps
            start, _ = ranges.pop()
        ranges.append((start, end))
    return ranges


def _lines(path: Path, ranges: Iterable[tuple[int, int]]) -> Iterator[tuple[int, bytes]]:
    """Yield (offset, line) for each whole line in the byte ranges of a file.

    A range may begin or end in the middle of a line. So its first line is skipped unless the file begins
    there, and its last line unless the file ends there.
    """
    with path.open("rb") as file:
        for start, end in ranges:
            file.seek(start)
            offset, lines = start, file.read(end - start).split(b"\n")
            file_continues = bool(file.read(1))
            if file_continues:
                lines.pop()
            for line in lines:
                may_lack_beginning = offset == start and start != 0
                if not may_lack_beginning:
                    yield offset, line
                offset += len(line) + 1
