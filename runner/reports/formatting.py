"""Formats numbers, times, node lists and verdicts for display, with optional colour.

All external text (reasons, log lines, discovered node names) must pass through ``clean`` before it reaches a
terminal, because control characters could move the cursor or forge a verdict.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from faults.name_lists import ranges
from runner.records.time_format import digits, format_measured, under

_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]")
_BESIDE_NUMBER = re.compile(r"(?<=\d) (?=(?:ms|s|m)\b)|(?<=:) (?=\d)")
_STYLES = {"bold": "1", "dim": "2", "red": "31", "green": "32", "yellow": "33", "cyan": "36"}
TONES = {
    "held": "green",
    "violated": "red",
    "inconclusive": "yellow",
    "unknown": "yellow",
    "launch": "green",
    "do not launch": "red",
    "cannot tell": "yellow",
}
"""The colour of each verdict and decision."""


@dataclass(frozen=True)
class Paint:
    """Applies ANSI colours. ``Paint(on=False)`` returns text unchanged."""

    on: bool = False

    def __call__(self, text: str, *styles: str) -> str:
        """Apply the named styles (bold, dim, red, green, yellow, cyan)."""
        if not self.on or not styles:
            return text
        return f"\x1b[{';'.join(_STYLES[style] for style in styles)}m{text}\x1b[0m"

    def verdict(self, word: str) -> str:
        """Colour a verdict."""
        tone = TONES.get(word.lower())
        return self(word, "bold", tone) if tone else word


def clean(text: object) -> str:
    """Return the text on one line, without control and bidirectional formatting characters."""
    return _CONTROL.sub("", str(text).replace("\n", " ").replace("\t", " "))


def truncate(text: str, width: int) -> str:
    """Truncate text to ``width`` characters, ending in an ellipsis if it was longer."""
    return text if len(text) <= width else text[: max(width - 1, 0)].rstrip() + "…"


def wrap(
    text: str, width: int, *, lines: int | None = None, hanging: str = "", splits_words: bool = False
) -> list[str]:
    """Wrap text to ``width`` characters, and keep commands whole, and each number with its label and unit.

    A longer word overflows, unless ``splits_words`` is set.
    ``hanging`` indents all lines but the first. Beyond ``lines`` lines, if given, truncate with an ellipsis.
    """
    import textwrap

    from runner.advised_commands import IN_TEXT

    glued = IN_TEXT.sub(lambda command: command[0].replace(" ", "\0"), clean(text))
    glued = _BESIDE_NUMBER.sub("\0", glued)
    wrapped = textwrap.wrap(
        glued, width, subsequent_indent=hanging, break_long_words=splits_words, break_on_hyphens=False
    )
    wrapped = [line.replace("\0", " ") for line in wrapped]
    if lines is None or len(wrapped) <= lines:
        return wrapped
    return [*wrapped[: lines - 1], truncate(" ".join(wrapped[lines - 1 :]), width)]


def format_timestamp(seconds: float | None) -> str:
    """Format a timeline time as ``+10.02 s``, or None as a dash."""
    return "–" if seconds is None else f"{seconds:+.2f} s"


def format_duration(seconds: float | None) -> str:
    """Format a duration as ``20 ms``, ``2.4 s`` or ``3 m 20 s``, or None as a dash."""
    if seconds is None:
        return "–"
    # The limits lie just below 100 ms and 120 s, so that a value that rounds up gets the larger unit.
    if seconds and abs(seconds) < 0.0995:
        return f"{seconds * 1000:.0f} ms"
    if abs(seconds) < 119.95:
        return f"{seconds:.1f} s"
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes} m {rest:02d} s"


def format_limit(seconds: float | None) -> str:
    """Format a duration that was chosen, not measured: ``15 s``, ``0.25 s`` or ``3 m 20 s``."""
    return f"{seconds:g} s" if seconds is not None and seconds < 120 else format_duration(seconds)


def format_sampled(seconds: float | None, resolution_s: float | None) -> str:
    """Format the time of the poll that showed an event, with the digits of its resolution, if known."""
    if seconds is None or not resolution_s or seconds >= 120:
        return format_duration(seconds)
    # The first poll shows only that the event came before it.
    return f"{under(seconds) if seconds <= resolution_s else digits(seconds, resolution_s)} s"


def format_recovered(expectation: Mapping[str, Any]) -> str:
    """Format the recovery or failover time of an expectation in a verdict, also if it was late."""
    seconds, bounds = expectation.get("recovery_s"), expectation.get("recovery_range_s")
    if seconds is None:
        return format_duration(expectation.get("late_recovery_s"))
    return format_measured(seconds, bounds) if bounds and seconds < 120 else format_duration(seconds)


def count(number: int, noun: str, many: str = "") -> str:
    """Format a count as ``1 node`` or ``4 nodes``; ``many`` is an irregular plural."""
    return f"{number} {noun}" if number == 1 else f"{number} {many or f'{noun}s'}"


def fault_label(fault: Mapping[str, Any]) -> str:
    """Format a fault as ``split (partition)``, omitting the kind if the name starts with it."""
    name, kind = str(fault["name"]), str(fault["kind"])
    return name if name.startswith(kind) else f"{name} ({kind})"


def format_names(nodes: Iterable[str], most: int = 6) -> str:
    """Format node names with ranges (``n1–n4 n7``); beyond ``most`` items, add the total instead."""
    items = ranges(map(clean, nodes), "–")
    labels = [label for label, _ in items]
    if len(labels) <= most:
        return " ".join(labels) or "no nodes"
    return f"{' '.join(labels[: most - 1])} … ({sum(size for _, size in items)} in total)"
