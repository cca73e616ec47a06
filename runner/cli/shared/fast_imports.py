"""Shortens the imports of ``seatrial check``, which defines over a hundred dataclasses."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

_RARELY_CALLED = frozenset({"__repr__", "__eq__", "__hash__", "__setattr__", "__delattr__"})


@contextmanager
def lazy_dataclass_methods() -> Iterator[None]:
    """Compile the generated methods of new dataclasses on their first call.

    Python 3.11 and 3.12 compile each method separately in ``dataclasses._create_fn``, which takes a sixth of
    the command's time. Later versions compile them together, and are left alone.
    """
    if sys.version_info >= (3, 13):
        yield
        return
    create = vars(dataclasses)["_create_fn"]

    def create_lazily(name: str, *source: Any, **options: Any) -> Callable[..., Any]:
        compiled: Callable[[], Callable[..., Any]] = cache(lambda: create(name, *source, **options))

        def method(*arguments: Any) -> Any:
            return compiled()(*arguments)

        method.__name__ = name
        return method if name in _RARELY_CALLED else compiled()

    vars(dataclasses)["_create_fn"] = create_lazily
    try:
        yield
    finally:
        vars(dataclasses)["_create_fn"] = create
