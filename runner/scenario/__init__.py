"""Scenario parsing and validation. All problems are reported at once, with source positions."""

from typing import TYPE_CHECKING, Any

from runner.scenario.problems import Problem

if TYPE_CHECKING:
    from runner.scenario.loader import Loaded, load

__all__ = ["Loaded", "Problem", "load"]


def __getattr__(name: str) -> Any:
    """Import ``load`` and ``Loaded`` lazily, so that commands such as ``inject`` start quickly."""
    if name not in ("Loaded", "load"):
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from runner.scenario import loader

    return getattr(loader, name)
