"""Assembly of a scenario document from its file, its network file and command-line overrides.

The overrides are ``--network``, ``--param`` and ``--set``. Every value keeps its source position, so a
problem names the network file or the ``--set PATH`` that caused it. ``parameters`` substitutes ``$name``.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from faults.fields import NAME
from runner.scenario.problems import Loc, Position, Problem, spelling_hint
from runner.scenario.yaml_parser import MAX_BYTES, Document, read

NETWORK_FILES = (".yaml", ".yml", ".json")


@dataclass
class Assembly:
    """The document being assembled.

    ``folder`` is the base of the network's relative paths, and ``home`` the base of the scenario's own.
    ``swapped`` means that ``--network`` replaced the network.
    """

    document: Document
    file: str
    folder: Path
    home: Path
    swapped: bool = False
    network_file: str = ""
    overridden: list[Loc] = field(default_factory=list)

    def problem(self, mark: Position, message: str) -> None:
        """Record a problem at a source position."""
        self.document.problems.append(Problem(mark.file, mark.line, mark.column, message))


def assemble(
    document: Document, *, file: str, folder: Path, sets: Sequence[str], network: str | None
) -> Assembly:
    """Return the document with the network file included and the overrides applied."""
    assembly = Assembly(document, file, folder, folder)
    if not isinstance(document.data, dict):
        return assembly
    if network is not None:
        assembly.swapped = True
        _network_file(assembly, Path(network), Position("--network"))
    for one in sets:
        _override(assembly, one)
    _named_network(assembly)
    return assembly


def read_file(path: Path, shown: str, problems: list[Problem], at: Position | None = None) -> bytes | None:
    """Read at most ``MAX_BYTES + 1`` bytes of a file.

    On failure, record a problem at ``at``, the position that names the file, and return None.
    """
    position = at or Position(shown)
    try:
        with path.open("rb") as stream:
            return stream.read(MAX_BYTES + 1)
    except OSError as error:
        problem = f"'{shown}' cannot be read" if at else "cannot be read"
        problems.append(
            Problem(
                position.file,
                position.line,
                position.column,
                f"{problem}: {error.strerror or type(error).__name__}",
            )
        )
    except ValueError:
        problems.append(
            Problem(position.file, position.line, position.column, f"'{shown}' is not a valid file name")
        )
    return None


def _named_network(assembly: Assembly) -> None:
    """Read the file that ``network`` names, if any.

    Only YAML and JSON extensions are accepted: an untrusted scenario could name any file, and error messages
    would disclose its content.
    """
    data = assembly.document.data
    if isinstance(data, dict) and isinstance(data.get("network"), str):
        name = data["network"]
        at = assembly.document.where(("network",))
        if "$" in name:
            return
        if not name.endswith(NETWORK_FILES):
            assembly.problem(
                at, f"'{name}' is not a network file: the name must end in {' or '.join(NETWORK_FILES)}"
            )
            data["network"] = None
            return
        _network_file(assembly, assembly.folder / os.path.expanduser(name), at, name)


def _network_file(assembly: Assembly, path: Path, at: Position, shown: str | None = None) -> None:
    name = str(path)
    raw = read_file(path, shown or name, assembly.document.problems, at)
    inner = read(raw, name) if raw is not None else Document()
    if raw is not None and not inner.problems and not isinstance(inner.data, dict):
        inner.problems.append(Problem(name, 1, 1, "a network must be a mapping: driver, nodes, …"))
    assembly.document.problems.extend(inner.problems)
    _graft(assembly.document, ("network",), inner)
    assembly.document.keys.setdefault(("network",), at)
    assembly.folder = path.parent
    assembly.network_file = name
    if not isinstance(inner.data, dict) or inner.problems:
        assembly.document.data.pop("network", None)
        assembly.document.data["network"] = None


def _graft(document: Document, loc: Loc, inner: Document) -> None:
    """Insert another document's data and positions at ``loc``, whose parent must exist."""
    _forget(document, loc)
    parent = document.data
    for part in loc[:-1]:
        parent = parent[part]
    if isinstance(parent, list) and loc[-1] == len(parent):
        parent.append(inner.data)
    else:
        parent[loc[-1]] = inner.data
    document.values.update({loc + where: mark for where, mark in inner.values.items()})
    document.keys.update({loc + where: mark for where, mark in inner.keys.items()})
    document.words.update({loc + where: word for where, word in inner.words.items()})
    document.cut.update({loc + where: text for where, text in inner.cut.items()})


def _forget(document: Document, loc: Loc) -> None:
    size = len(loc)
    all_places: tuple[dict[Loc, Any], ...] = (document.values, document.keys, document.words, document.cut)
    for positions in all_places:
        for known in [k for k in positions if k[:size] == loc]:
            del positions[known]


def value_of(text: str, place: str) -> Document:
    """Parse an option's value as YAML, attributing all positions to the option."""
    inner = read(text, place)
    mark = Position(place)
    inner.values = dict.fromkeys(inner.values, mark)
    inner.values[()] = mark
    inner.keys = dict.fromkeys(inner.keys, mark)
    inner.cut = {}
    inner.problems = [Problem(place, 0, 0, p.message) for p in inner.problems]
    return inner


def _override(assembly: Assembly, text: str) -> None:
    """Apply one ``PATH=VALUE`` override."""
    path, equals, value = text.partition("=")
    source = f"--set {path.strip()}"
    if not equals or not path.strip():
        assembly.problem(Position(f"--set {text}"), "write PATH=VALUE, such as network.nodes.count=20")
        return
    parsed = value_of(value, source)
    assembly.document.problems.extend(parsed.problems)
    if parsed.problems:
        return
    parts = path.strip().split(".")
    if len(parts) > 1 and parts[0] == "network":
        _named_network(assembly)
    for expanded in _expand_path(assembly.document.data, parts):
        loc = _resolve_path(assembly, expanded, Position(source))
        if loc is not None:
            _graft(assembly.document, loc, parsed)
            assembly.document.keys[loc] = Position(source)
            assembly.overridden.append(loc)


def _expand_path(data: Any, parts: list[str]) -> list[list[str]]:
    """Expand an override path over lists: ``network.nodes.bugs`` applies to every group."""
    here = data
    for number, part in enumerate(parts):
        if isinstance(here, list):
            if here and re.fullmatch(NAME, part):
                items = range(len(here))
                return [
                    [*parts[:number], str(i), *rest]
                    for i in items
                    for rest in _expand_path(here[i], parts[number:])
                ]
            here = here[int(part)] if part.isdigit() and int(part) < len(here) else None
        else:
            here = here.get(part) if isinstance(here, dict) else None
    return [parts]


def _resolve_path(assembly: Assembly, parts: list[str], at: Position) -> Loc | None:
    """Resolve an override path, creating mappings for missing keys.

    If the path is invalid, record a problem and return None.
    """
    here: Any = assembly.document.data
    loc: Loc = ()
    for number, part in enumerate(parts):
        last = number == len(parts) - 1
        shown = ".".join(parts[:number]) or "the scenario"
        if isinstance(here, list):
            if not part.isdigit() or int(part) > len(here) or (int(part) == len(here) and not last):
                have = f"0 to {len(here) - 1}" if here else "none"
                assembly.problem(at, f"'{shown}' is a list: '{part}' is not a valid index ({have})")
                return None
            loc = (*loc, int(part))
            here = here[int(part)] if int(part) < len(here) else None
        elif isinstance(here, dict):
            loc = (*loc, part)
            if here.get(part) is None and not last:
                here[part] = {}
                assembly.document.values[loc] = assembly.document.keys[loc] = at
            here = here.get(part)
        else:
            assembly.problem(at, f"'{shown}' is not a mapping or a list, so it has no '{part}'")
            return None
    return loc


def parameters_of(whole: Assembly, given: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, Position]]:
    """Return the parameter values, with ``--param`` overrides applied, and their source positions."""
    data = whole.document.data
    raw = data.get("parameters") if isinstance(data, dict) else None
    values = dict(raw) if isinstance(raw, dict) else {}
    marks = {name: whole.document.where(("parameters", name)) for name in values}
    for name, text in given.items():
        position = f"--param {name}"
        if name not in values:
            whole.problem(
                Position(position), f"the scenario has no parameter '{name}'{spelling_hint(name, values)}"
            )
            continue
        if isinstance(text, str):
            inner = value_of(text, position)
            whole.document.problems.extend(inner.problems)
            if inner.data is None and not inner.problems:
                whole.problem(Position(position), "no value: write NAME=VALUE")
            text = inner.data
        if text is not None:
            values[name], marks[name] = text, Position(position)
    return values, marks
