"""Results of external lookups, which the repeated validations of one document share."""

from __future__ import annotations

from collections.abc import Callable
from typing import cast


class Lookups:
    """A cache that also keeps failures, so that an unreachable service costs one timeout."""

    def __init__(self) -> None:
        self._results: dict[str, object] = {}

    def once[T](self, key: str, look_up: Callable[[], T]) -> T:
        """Return the result of the first lookup of ``key``, or raise its error."""
        if key not in self._results:
            try:
                self._results[key] = look_up()
            except Exception as error:
                self._results[key] = error
        if isinstance(result := self._results[key], Exception):
            raise result
        return cast("T", result)
