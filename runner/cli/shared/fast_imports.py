"""Shortens the imports of ``seatrial check``, which defines over a hundred dataclasses."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any


@contextmanager
def lazy_dataclass_methods() -> Iterator[None]:
    """Make the dataclasses that are defined in the ``with`` block cheaper to import.

    Python 3.11 and 3.12 compile each generated method separately, in ``dataclasses._create_fn``. That takes a
    sixth of the time of ``seatrial check``. The function is therefore patched, so that each method is
    compiled only on its first call, which most never get. Later Python versions compile all methods
    together, and need no patch.
    """
    if sys.version_info >= (3, 13):
        yield
        return
    create = vars(dataclasses)["_create_fn"]

    def create_lazily(name: str, *source: Any, **options: Any) -> Callable[..., Any]:
        compile_once: Callable[[], Callable[..., Any]] = cache(lambda: create(name, *source, **options))

        def method(*arguments: Any, **keywords: Any) -> Any:
            return compile_once()(*arguments, **keywords)

        method.__name__ = name
        return method

    vars(dataclasses)["_create_fn"] = create_lazily
    try:
        yield
    finally:
        vars(dataclasses)["_create_fn"] = create
