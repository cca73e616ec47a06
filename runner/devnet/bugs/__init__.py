"""Deliberate devnet bugs, one per file, which prove that Seatrial can detect a faulty network.

A file declares its bug with ``bug(name=…)`` on a subclass of ``Core``, and ``build`` combines the selected
subclasses. Users can add such files in their own folder (``bugs_path``).
"""

from __future__ import annotations

import importlib
import importlib.util
import pkgutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Any, TypeVar

from runner.devnet.config import BadConfig, Config
from runner.devnet.core import Core

_T = TypeVar("_T", bound=type[Core])


@dataclass(frozen=True)
class Bug:
    """A planted bug.

    In the scenario ``caught_by``, it violates the check ``expectation``, with ``reason_has`` in the reason.
    """

    name: str
    about: str
    caught_by: str
    expectation: str
    reason_has: str
    core: type[Core]


_declared: dict[str, Bug] = {}


def bug(*, name: str, about: str, caught_by: str, expectation: str, reason_has: str) -> Callable[[_T], _T]:
    """Register the decorated subclass of ``Core`` as a planted bug.

    ``about`` describes the bug. In the scenario ``caught_by``, it must violate the check ``expectation``,
    with a reason that contains ``reason_has``. Raises ``BadConfig`` for a duplicate name.
    """

    def declare(core: _T) -> _T:
        if name in _declared:
            raise BadConfig(f"duplicate bug name {name!r}: rename one of the bugs")
        _declared[name] = Bug(name, about, caught_by, expectation, reason_has, core)
        return core

    return declare


def _load_shipped() -> None:
    """Import the built-in bug modules, each of which registers its bug."""
    for module in pkgutil.iter_modules(__path__):
        importlib.import_module(f"{__name__}.{module.name}")


def _load_folder(folder: str) -> dict[str, Bug]:
    """Import the user's bug files and return their bugs, leaving the global registry unchanged."""
    path = Path(folder)
    if not path.is_dir():
        raise BadConfig(f"bugs_path: folder {folder} does not exist")
    bugs: dict[str, Bug] = {}
    for file in sorted(path.glob("*.py")):
        bugs.update(_load_file(file))
    return bugs


def _load_file(file: Path) -> dict[str, Bug]:
    """Import one of the user's files and return the bugs that it declares. Raises ``BadConfig``.

    The file's ``@bug`` decorators add to the global registry, ``_declared``, which is restored afterwards.
    """
    registered_before = dict(_declared)
    try:
        spec = importlib.util.spec_from_file_location(f"devnet_bug_{file.stem}", file)
        if spec is None or spec.loader is None:
            raise BadConfig("the file cannot be imported")
        spec.loader.exec_module(importlib.util.module_from_spec(spec))
        new_bugs = {name: declared for name, declared in _declared.items() if name not in registered_before}
        if not new_bugs:
            raise BadConfig("the file declares no bug: decorate a subclass of Core with @bug(…)")
    except (Exception, SystemExit) as error:  # a user's file may raise anything
        kind = "" if isinstance(error, BadConfig) else f"{type(error).__name__}: "
        text = f"bugs_path: {file}: {kind}{error}"
        raise BadConfig(" ".join(text.split())) from None
    finally:
        _declared.clear()
        _declared.update(registered_before)
    return new_bugs


def catalogue(path: str | None = None) -> Mapping[str, Bug]:
    """Return all bugs sorted by name, including those in folder ``path``. Raises ``BadConfig``."""
    _load_shipped()
    bugs = dict(_declared)
    if path is not None:
        bugs.update(_load_folder(path))
    return MappingProxyType(dict(sorted(bugs.items())))


def as_json(path: str | None = None) -> dict[str, Any]:
    """Return the catalogue as ``{"bugs": [{name, about, caught_by, expectation, reason_has}]}``."""
    keys = ("name", "about", "caught_by", "expectation", "reason_has")
    return {"bugs": [{key: getattr(entry, key) for key in keys} for entry in catalogue(path).values()]}


def build(config: Config) -> type[Core]:
    """Build the ``Core`` class with the configured bugs. Raises ``BadConfig`` for an unknown bug."""
    if not config.bugs:
        return Core
    available = catalogue(config.bugs_path)
    for name in config.bugs:
        if name not in available:
            raise BadConfig(f"unknown bug {name!r}; expected one of {', '.join(available)}")
    # Each bug is a subclass of ``Core``; several are combined by multiple inheritance.
    bases = tuple(dict.fromkeys(available[name].core for name in config.bugs))
    return bases[0] if len(bases) == 1 else type("BuggyCore", bases, {})
