"""The entry points through which installed packages extend Seatrial.

A plug-in of kind ``fault`` is declared in the group ``seatrial.faults``, and so on. Package metadata is read
on first use, which a scenario with only built-in names never causes.
"""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Mapping, Sequence
from contextlib import redirect_stdout, suppress
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Literal, NamedTuple

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

PluginKind = Literal["predicate", "fault", "driver", "exporter", "preset"]


class Plugin(NamedTuple):
    """The record of a plug-in. ``source`` is a package with its version, or a file that a scenario names."""

    kind: str
    name: str
    source: str
    sha256: str
    """The hash of the module or file that defines the plug-in; empty if it cannot be read."""


class PluginError(Exception):
    """A plug-in cannot be used. The message gives the cause."""


def declared(kind: PluginKind) -> Mapping[str, Sequence[EntryPoint]]:
    """Return the installed entry points of a kind by name, without importing them."""
    return _entry_points(tuple(sys.path)).get(f"seatrial.{kind}s", {})


@cache
def _entry_points(search_path: tuple[str, ...]) -> Mapping[str, Mapping[str, Sequence[EntryPoint]]]:
    """Index Seatrial's entry points by group and name, skipping duplicates of the same object."""
    from importlib.metadata import distributions

    by_group: dict[str, dict[str, list[EntryPoint]]] = {}
    for package in distributions(path=list(search_path)):
        with suppress(OSError, ValueError, TypeError):  # damaged metadata of an unrelated package
            for entry in (e for e in package.entry_points if e.group.startswith("seatrial.")):
                same_name = by_group.setdefault(entry.group, {}).setdefault(entry.name, [])
                if all(entry.value != other.value for other in same_name):
                    same_name.append(entry)
    return by_group


def source_of(kind: PluginKind, name: str) -> str:
    """Return the name and version of each package that declares a plug-in."""
    return " and ".join(f"{e.dist.name} {e.dist.version}" for e in declared(kind).get(name, ()) if e.dist)


def load(kind: PluginKind, name: str) -> object:
    """Import the object of a declared entry point. Raises PluginError."""
    entry, *others = declared(kind)[name]
    if others:
        raise PluginError("the name is declared more than once")
    try:
        with redirect_stdout(sys.stderr):  # standard output may carry JSON
            return entry.load()
    except (Exception, SystemExit) as error:
        raise PluginError(f"importing {entry.value} raised {type(error).__name__}: {error}") from error


def describe(kind: PluginKind, name: str, loaded: object) -> Plugin:
    """Return the record of a loaded plugin: its kind, name, source and the hash of its module's file.

    The hash reveals edits that keep the package's version. It is empty if the file cannot be read.
    """
    # A class or function knows its module. For other objects, use the module that the entry point names.
    module = loaded.__module__ if callable(loaded) else declared(kind)[name][0].module
    digest = ""
    with suppress(OSError, KeyError, AttributeError):
        digest = hashlib.sha256(Path(sys.modules[module].__file__ or "").read_bytes()).hexdigest()
    return Plugin(kind, name, source_of(kind, name), digest)
