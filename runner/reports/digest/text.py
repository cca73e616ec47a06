"""Lays out a digest as plain text, and as Markdown. Long lines wrap; nothing is cut off."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from runner.reports.digest.model import Digest, Item, Mark
from runner.reports.formatting import Paint, clean, wrap

WIDTH = 80
LOG_WIDTH = 130
"""For files, in which a search should find a whole message."""
_PLAIN = Paint()
_INDENT = " " * 8
_LABEL_WIDTH = 10
_STYLES = {
    Mark.PASSED: ("green",),
    Mark.FAILED: ("bold", "red"),
    Mark.UNKNOWN: ("bold", "yellow"),
    Mark.WARNING: ("yellow",),
}


def digest_lines(digest: Digest, width: int = WIDTH, paint: Paint = _PLAIN) -> list[str]:
    """Return the headline and the items."""
    result = digest.result.upper()
    name = f"{digest.name}: {digest.subject}" if digest.subject else digest.name
    title = f"{name} ({digest.about})" if digest.about else name
    room = width - len(result) - 2
    first, *rest = wrap(title, room) or [""]
    rest += [paint(line, "yellow") for line in wrap(digest.warning, room)]
    return [
        f"{paint.verdict(result)}  {first}",
        *(" " * (width - room) + line for line in rest),
        *item_lines(digest.items, width, paint),
    ]


def item_lines(items: Iterable[Item], width: int = WIDTH, paint: Paint = _PLAIN) -> list[str]:
    """Return the lines of some items."""
    return [line for item in items for line in _lines(item, width - len(_INDENT), paint)]


def _lines(item: Item, room: int, paint: Paint) -> Iterator[str]:
    lines, source = wrap(item.text, room) or [""], clean(item.source)
    if source:
        lines += [""] if len(lines[-1]) + 2 + len(source) > room else []
        lines[-1] = lines[-1].ljust(room - len(source)) + paint(source, "dim")
    yield f"  {paint(item.mark.value.ljust(4), *_STYLES.get(item.mark, ('dim',)))}  {lines[0]}"
    yield from (_INDENT + line for line in lines[1:])
    for label, texts in item.details:
        hanging = "  " if len(texts) > 1 else ""
        wrapped = (line for text in texts for line in wrap(text, room - _LABEL_WIDTH, hanging=hanging))
        for number, line in enumerate(wrapped):
            yield _INDENT + paint(("" if number else label).ljust(_LABEL_WIDTH), "dim") + line
    yield from map(clean, item.code)
    if item.report:
        yield _INDENT + paint("report".ljust(_LABEL_WIDTH), "dim") + clean(item.report)


def fenced(text: str, language: str = "text") -> str:
    """Return a Markdown code block whose fence is longer than any run of backticks in the text."""
    longest_backtick_run = max(map(len, re.findall("`+", text)), default=0)
    fence = "`" * max(3, longest_backtick_run + 1)
    return f"{fence}{language}\n{text.rstrip()}\n{fence}"


def markdown_block(items: Iterable[Item]) -> str:
    """Return items as a code block."""
    return fenced("\n".join(item_lines(items, LOG_WIDTH)))
