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

    The two differ if, for example, the file is on a volume that is mounted only in the agent's mount
    namespace. Only the driver knows that. It is reached through ``put``, the function that expands the node's
    variables. Without a driver that translates paths, ``path`` is returned unchanged.
    """
    translate = getattr(put.driver, "readable_path", None) if isinstance(put, NodeSubstitution) else None
    return translate(path) if translate else path
