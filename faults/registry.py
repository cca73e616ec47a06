"""A lazy registry of classes that register themselves by name when they are defined.

A scenario uses few classes, and imports are slow. So a lookup imports only the modules whose source declares
the name. Iteration, or a name that is not found, imports all modules.
"""

from __future__ import annotations

import pkgutil
import re
from collections.abc import Iterator, Mapping
from functools import cached_property
from importlib import import_module
from typing import TypeVar

Class = TypeVar("Class")


class LazyRegistry(Mapping[str, Class]):
    """The classes of ``package`` by the class argument ``keyword``: ``class Kill(Fault, kind="kill")``.

    ``known`` is the mapping in which classes register, including classes from other packages. Any lookup
    imports all modules that declare a duplicate name, so that registration reports the conflict. With
    ``literal``, every name appears in a class header, so looking up an unknown name imports nothing.
    """

    def __init__(
        self, package: str, keyword: str, known: Mapping[str, Class], *, literal: bool = False
    ) -> None:
        self._package, self._keyword, self._known = package, keyword, known
        self._literal = literal

    def __getitem__(self, name: str) -> Class:
        for module in self._declaring.get(name, ()):
            import_module(module)
        if name not in self._known and not (self._literal and self._declaring):
            self._import_all()
        return self._known[name]

    def __iter__(self) -> Iterator[str]:
        self._import_all()
        return iter(sorted(self._known))

    def __len__(self) -> int:
        self._import_all()
        return len(self._known)

    @cached_property
    def _modules(self) -> tuple[str, ...]:
        """The names of the package's modules."""
        inside = import_module(self._package).__path__
        return tuple(f"{self._package}.{m.name}" for m in pkgutil.iter_modules(inside) if not m.ispkg)

    @cached_property
    def _declaring(self) -> Mapping[str, list[str]]:
        """The modules whose source declares each name. Unreadable sources are skipped."""
        header = re.compile(rf"^class \w+\([^)]*\b{self._keyword} *= *[\"'](\w+)[\"']".encode(), re.MULTILINE)
        found: dict[str, list[str]] = {}
        for module in self._modules:
            try:
                text = pkgutil.get_data(self._package, f"{module.rpartition('.')[2]}.py") or b""
            except OSError:
                continue
            for name in header.findall(text):
                found.setdefault(name.decode(), []).append(module)
        for modules in found.values():
            if len(modules) > 1:
                for module in modules:
                    import_module(module)
        return found

    def _import_all(self) -> None:
        for module in self._modules:
            import_module(module)
