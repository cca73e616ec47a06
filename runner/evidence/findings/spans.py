"""Sets of time intervals, in seconds on the run's clock."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from math import inf
from operator import itemgetter

Span = tuple[float, float]


class Spans:
    """Closed intervals, sorted and disjoint. An interval may be a single instant, or endless."""

    __slots__ = ("_spans",)

    def __init__(self, spans: Iterable[Span] = ()) -> None:
        """Merge the intervals that overlap or touch, and drop those that end before they start."""
        merged: list[Span] = []
        for start, end in sorted(spans):
            if not start <= end:
                continue
            if merged and start <= merged[-1][1]:
                merged[-1] = merged[-1][0], max(end, merged[-1][1])
            else:
                merged.append((start, end))
        self._spans = merged

    def __iter__(self) -> Iterator[Span]:
        return iter(self._spans)

    def __len__(self) -> int:
        return len(self._spans)

    def __getitem__(self, index: int) -> Span:
        return self._spans[index]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Spans) and self._spans == other._spans

    def __hash__(self) -> int:
        return hash(tuple(self._spans))

    def __repr__(self) -> str:
        return f"Spans({self._spans})"

    def __contains__(self, t: float) -> bool:
        return bool(self._spans and self.overlapping(t, t))

    def __or__(self, other: Spans) -> Spans:
        if self._spans and other._spans:
            return Spans(self._spans + other._spans)
        return self if self._spans else other

    def __and__(self, other: Spans) -> Spans:
        return Spans(span for start, end in other for span in self.clip(start, end))

    def __sub__(self, other: Spans) -> Spans:
        """Remove ``other``. What remains keeps the instants at which it borders on ``other``."""
        if not (self._spans and other._spans):
            return self
        remaining = []
        for start, end in self:
            covering = other.overlapping(start, end)
            edges = [start, *(t for span in covering for t in span), end]
            pieces = zip(edges[::2], edges[1::2], strict=True)
            remaining += [(a, b) for a, b in pieces if a < b or not covering]
        return Spans(remaining)

    @property
    def total(self) -> float:
        """The sum of the intervals' lengths."""
        return sum(end - start for start, end in self)

    def overlapping(self, start: float, end: float = inf) -> list[Span]:
        """Return the whole intervals that share an instant with ``[start, end]``."""
        first = bisect_left(self._spans, start, key=itemgetter(1))
        return self._spans[first : bisect_right(self._spans, end, key=itemgetter(0))]

    def clip(self, start: float, end: float = inf) -> Spans:
        """Return the part inside ``[start, end]``."""
        if not self._spans:
            return self
        return Spans((max(a, start), min(b, end)) for a, b in self.overlapping(start, end))

    def grow(self, before: float, after: float) -> Spans:
        """Start each interval earlier, and end it later."""
        return Spans((start - before, end + after) for start, end in self)

    def split_by(self, other: Spans) -> list[Spans]:
        """Group the intervals into episodes, between which an interval of ``other`` starts."""
        episodes: dict[int, list[Span]] = {}
        for span in self:
            episodes.setdefault(bisect_left(other._spans, span[0], key=itemgetter(0)), []).append(span)
        return [Spans(episode) for episode in episodes.values()]


NEVER = Spans()
ALWAYS = Spans([(-inf, inf)])
