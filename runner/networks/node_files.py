"""Locates the files that a scenario names with a node's variables, such as ``$data/.cookie``."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class NodeSubstitution:
    """Substitutes one node's variables in a text. ``driver`` may offer ``readable_path``."""

    driver: object
    substitute: Callable[[str], str]

    def __call__(self, text: str) -> str:
        """Expand the variables. Raises UnknownVariable."""
        return self.substitute(text)


def readable_path(path: Path, put: Callable[[str], str]) -> Path:
    """Return the path at which the runner can read a file that a node sees at ``path``.

    ``put`` expands that node's variables. If it is a ``NodeSubstitution``, its driver may translate the path.
    """
    locate = getattr(put.driver, "readable_path", None) if isinstance(put, NodeSubstitution) else None
    return locate(path) if locate else path
