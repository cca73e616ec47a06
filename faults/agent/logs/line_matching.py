"""Splitting log bytes into lines and matching patterns against them."""

from __future__ import annotations

import re
import signal
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from typing import Any, NamedTuple

from faults.agent.logs import container_logs, crash_reports
from faults.agent.protocol.excerpt import excerpt
from faults.agent.protocol.reply import Refused

MAX_LINE = 1 << 22
"""Longer lines are searched in overlapping parts."""
_OVERLAP = 1 << 16
_CUT = b"\0"
"""Marks where a long line was cut, so that ``^`` and ``$`` do not match there."""
_SEARCH_CPU_S = 0.5
_EXCERPT_CHARS = 500
_OPTIONS = ("facts", "ids", "words", "report", "unless")
_LITERAL = re.compile(r"(?:[^\\.^$*+?{}\[\]|()]|\\\W)*")
_SINGLE_LINE_ONLY = re.compile(r"\\[AZzWD]|\[\^|\(\?(?!:|P<|i\))|[*+?}]\+")
"""Constructs that make a search of many lines at once wrong (anchors, lookarounds) or slow."""
_COLOUR_OR_CARRIAGE_RETURN = re.compile(r"\x1b|\\(x1b|033|u001b|r)|\\\[[\d;]+m", re.IGNORECASE)
"""Finds, in a regular expression's source, ESC in any notation, an escaped CR, or a colour code."""
_LEADING_WILDCARD = re.compile(r"^(\(\?[a-z]+\))?\.\*\??(?![+?])")


class Interval(NamedTuple):
    """The time range in which log data was written, in monotonic seconds."""

    start: float
    end: float


class Block(NamedTuple):
    """Lines that were written in one interval, joined by line feeds."""

    text: bytes
    written: Interval
    matched: set[str]
    """Patterns that were already reported for this text; the searcher adds to it."""
    stamp: str = ""
    """The container runtime's timestamp."""
    cut: bool = False
    """Whether this is a part of a line longer than ``MAX_LINE``."""
    framed: bool = False
    """Whether the lines may still be a container runtime's entries, each of which is a whole line."""

    def unframed(self) -> Iterator[Block]:
        """Yield the lines without a container runtime's framing, each with its timestamp."""
        if not self.framed:
            yield self
            return
        for entry in map(container_logs.read, self.text.split(b"\n")):
            yield Block(entry.text, self.written, set(), entry.stamp)


class Pattern:
    """A compiled pattern.

    With ``facts``, every change in its groups' values matters. With ``ids``, every value of its group does.
    """

    def __init__(
        self,
        source: str,
        *,
        facts: bool = False,
        ids: bool = False,
        words: Sequence[str] = (),
        report: str = "",
        unless: Sequence[str] = (),
    ) -> None:
        """Compile the regular expression ``source``, and prepare the faster searches that it allows.

        ``facts`` and ``ids`` mean that its groups capture fact values or message IDs. With ``words``, only
        the lines that contain one of them are searched. With ``report``, a line matches if it is a crash
        report of that kind. A line that contains one of the texts in ``unless`` never matches.
        """
        self.facts, self.ids, self.words = facts, ids, words
        self._report, self._unless = report, unless
        self.regex = re.compile(source)
        # Drop a leading ``.*``, but keep inline flags before it. It does not change which lines match, and
        # makes the search quadratic. It does change what groups capture, so patterns that use them keep it.
        if not (facts or ids):
            self.regex = re.compile(_LEADING_WILDCARD.sub(r"\1", source))
        # A multi-line version rules out a whole block of lines with one search. There is none if the pattern
        # has constructs, such as lookarounds, that would be wrong or slow across lines.
        self._multiline_regex = (
            None if _SINGLE_LINE_ONLY.search(source) else re.compile(self.regex.pattern, re.M)
        )
        # A pattern without operators is unescaped, for a plain substring search.
        self.literal = re.sub(r"\\(\W)", r"\1", source) if _LITERAL.fullmatch(source) else None
        self.raw = bool(_COLOUR_OR_CARRIAGE_RETURN.search(source))
        """Whether the pattern itself contains colour codes or a carriage return."""

    def lines(self, text: str) -> list[str]:
        """Return the matching lines. Raises TimeoutError if the expression backtracks for too long."""
        if self._report:
            lines = [line for line in text.split("\n") if crash_reports.is_report(self._report, line)]
        else:
            lines = self._matching_lines(text)
        for allowed in self._unless:
            lines = [line for line in lines if allowed not in line]
        return lines

    def _matching_lines(self, text: str) -> list[str]:
        literal = self.literal
        if literal is not None:
            return [line for line in text.split("\n") if literal in line] if literal in text else []
        if self._multiline_regex and not self._multiline_regex.search(text):
            return []
        return list(filter(self.regex.search, text.split("\n")))

    def excerpt(self, line: str) -> str:
        """Shorten a matching line for an event.

        If the pattern captures ``facts``, allow extra characters up to the end of the match, because the
        runner extracts the groups from the shortened line.
        """
        match = self.regex.search(line) if self.facts and len(line) > _EXCERPT_CHARS else None
        extra_chars = min(match.end(), _OVERLAP) if match else 0
        return excerpt(line, _EXCERPT_CHARS + extra_chars)


def compile_patterns(described: Mapping[str, Any]) -> dict[str, Pattern]:
    """Compile ``{id: {"text": …} | {"match": …} | "regex"}``. Raises Refused for anything else."""
    compiled = {}
    for name, pattern in described.items():
        if isinstance(pattern, str):
            pattern = {"match": pattern}
        try:
            source = re.escape(str(pattern["text"])) if "text" in pattern else str(pattern["match"])
            options = {key: pattern[key] for key in _OPTIONS if key in pattern}
            compiled[name] = Pattern(source, **options)
        except (KeyError, TypeError):
            raise Refused(f"pattern {name}: give a 'text' or a 'match'") from None
        except re.error as error:
            raise Refused(f"pattern {name}: not a regular expression: {error}") from None
    return compiled


def search(block: Block, patterns: Mapping[str, Pattern]) -> Iterator[tuple[str, Sequence[str] | None]]:
    """Search a block of log lines, and yield (pattern name, matching lines) for each pattern that matches.

    The lines are None if it is unknown whether the pattern matches. That happens if the search times out. It
    also happens if a regular expression finds nothing in a fragment of an overlong line (``block.cut``),
    because the whole line might match. Patterns that were already reported for this block are skipped.
    """
    text = container_logs.strip_escapes(block.text).decode("utf-8", "replace")
    for name, pattern in patterns.items():
        if name in block.matched:
            continue
        try:
            with _cpu_limit() if pattern.literal is None else nullcontext():
                lines = pattern.lines(text)
                # A ``raw`` pattern contains colour codes or a carriage return, so try the unstripped text.
                if pattern.raw and not lines:
                    lines = pattern.lines(block.text.decode("utf-8", "replace"))
        except TimeoutError:
            yield name, None
            continue
        if lines:
            block.matched.add(name)
            yield name, lines
        elif block.cut and pattern.literal is None and not pattern.words:
            yield name, None


@contextmanager
def _cpu_limit() -> Iterator[None]:
    """Raise TimeoutError in a search that exceeds its CPU time, since heartbeats and samples wait for it.

    Only the main thread can handle the timer's signal, so other threads have no limit.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def on_timeout(*_: object) -> None:
        raise TimeoutError

    signal.signal(signal.SIGVTALRM, on_timeout)
    signal.setitimer(signal.ITIMER_VIRTUAL, _SEARCH_CPU_S)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)


class _PartialLine:
    """A line whose end has not been read yet."""

    def __init__(self) -> None:
        self.text = b""
        self.unsearched: Interval | None = None
        self.matched: set[str] = set()

    def add(self, text: bytes, written: Interval) -> Interval:
        """Append text to the line, and return the interval in which its unsearched part was written."""
        self.text += text
        earliest_write = self.unsearched or written
        self.unsearched = Interval(earliest_write.start, written.end)
        return self.unsearched


class Splitter:
    """Turns the bytes of one file into blocks of lines, without a container runtime's framing."""

    def __init__(self) -> None:
        self._partial_line = _PartialLine()
        self._streams: dict[str, _PartialLine] = {}
        """Lines that the runtime continues in a later entry."""

    def feed(self, data: bytes, written: Interval) -> Iterator[Block]:
        """Yield the lines that ``data`` completes, and keep its unfinished last line for the next call.

        ``written`` is the interval in which the data was written. The lines are yielded as one block,
        unless a container runtime may have split some of them into several entries.
        """
        if self._partial_line.text and b"\n" in data:
            line_end, _, data = data.partition(b"\n")
            finished, self._partial_line = self._partial_line, _PartialLine()
            line_written = finished.add(line_end, written)
            yield from self._feed_line(finished.text, line_written, finished.matched)
        lines, newline, rest = data.rpartition(b"\n")
        framed = container_logs.may_be_framed(lines)
        if framed and (self._streams or container_logs.may_continue(lines)):
            for line in lines.split(b"\n"):
                yield from self._feed_line(line, written, matched=set())
        elif newline:
            yield Block(lines, written, matched=set(), framed=framed)
        if rest:
            yield from _extend_partial(self._partial_line, rest, written)

    def _feed_line(self, line: bytes, written: Interval, matched: set[str]) -> Iterator[Block]:
        """Unwrap one line of the file, and yield its text unless a later runtime entry continues it.

        ``matched`` names the patterns that were already reported for this line.
        """
        entry = container_logs.read(line)
        if not entry.ends:
            yield from _extend_partial(
                self._streams.setdefault(entry.stream, _PartialLine()), entry.text, written
            )
        elif earlier_part := self._streams.pop(entry.stream, None):
            line_written = earlier_part.add(entry.text, written)
            yield Block(earlier_part.text, line_written, earlier_part.matched | matched)
        else:
            yield Block(entry.text, written, matched, entry.stamp)

    def unsearched_since(self) -> float:
        """Return the earliest time at which an unsearched partial line may have been written."""
        intervals = (partial.unsearched for partial in (self._partial_line, *self._streams.values()))
        return min((written.start for written in intervals if written), default=float("inf"))

    def flush(self, before: float) -> Iterator[Block]:
        """Yield the unfinished lines that have waited too long for their end, so that they are searched too.

        A program that dies does not finish its last line. A line is yielded if it has text that has not been
        searched yet, and that may have been written by the time ``before``. The line is kept, as it may still
        be continued.
        """
        for partial in (self._partial_line, *self._streams.values()):
            written = partial.unsearched
            if written and written.start <= before:
                partial.unsearched = None
                # Only the file's own last line may still have a container runtime's framing.
                text = partial.text
                if partial is self._partial_line:
                    text = container_logs.read(text).text
                yield Block(text, written, partial.matched)


def _extend_partial(partial: _PartialLine, text: bytes, written: Interval) -> Iterator[Block]:
    """Append to an unfinished line. Yield it once it exceeds ``MAX_LINE``, and keep only an overlap."""
    line_written = partial.add(text, written)
    if len(partial.text) > MAX_LINE:
        yield Block(partial.text + _CUT, line_written, partial.matched, cut=True)
        partial.text = _CUT + partial.text[-_OVERLAP:]
        partial.unsearched = written
