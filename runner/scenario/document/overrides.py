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
from runner.scenario.document.lookups import Lookups
from runner.scenario.document.top_level import is_format_1
from runner.scenario.document.yaml_parser import MAX_BYTES, MAX_DIGITS, Document, read
from runner.scenario.problems import Loc, Position, Problem, is_typo, spelling_hint, value_at

NETWORK_FILES = (".yaml", ".yml", ".json")
PLACEHOLDER = "FILL_IN"
"""Stands for the values that the network file of ``seatrial init`` still lacks."""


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
    has_network_workload: bool = False
    """Whether the scenario's ``workload`` has come from its network."""
    lookups: Lookups = field(default_factory=Lookups, kw_only=True)
    labelled: set[str] = field(default_factory=set, kw_only=True)
    """The parameters whose values have labels in ``sweep``."""
    indirectly_used: set[str] = field(default_factory=set, kw_only=True)
    """Those of them that have been inserted, and the parameters that any of their values uses."""

    def problem(self, mark: Position, message: str) -> None:
        """Record a problem at a source position."""
        self.document.problems.append(Problem(mark.file, mark.line, mark.column, message))


def assemble(
    document: Document, *, file: str, folder: Path, sets: Sequence[str], network: str | None
) -> Assembly:
    """Return the document with the network file included and the overrides applied.

    ``sets`` has the ``PATH=VALUE`` texts of ``--set``. ``network`` is the file of ``--network``, which
    replaces the scenario's own network.
    """
    assembly = Assembly(document, file, folder=folder, home=folder)
    if not isinstance(document.data, dict):
        return assembly
    if network is not None:
        assembly.swapped = True  # the scenario no longer runs on its own network
        _include_network_file(assembly, Path(network), Position("--network"))
    for override in sets:
        _apply_override(assembly, override)
    document.spell_versions()
    # Last, because an override may have changed which file ``network`` names.
    return with_network(assembly)


def with_network(assembly: Assembly) -> Assembly:
    """Include the network file that the document names, and adopt or drop the network's workload."""
    _include_named_network(assembly)
    _adopt_network_workload(assembly)
    data = assembly.document.data
    if isinstance(data.get("network"), dict) and "workload" in data["network"]:  # nothing uses it
        del data["network"]["workload"]
        assembly.overridden.append(("network", "workload"))
    return assembly


def _adopt_network_workload(assembly: Assembly) -> None:
    """Move the network's ``workload`` to a scenario in format 2 that has none of its own."""
    document, source = assembly.document, ("network", "workload")
    network = document.data.get("network")
    is_offered = isinstance(network, dict) and "workload" in network
    if not is_offered or is_format_1(document.data) or "workload" in document.data:
        return
    if any(is_typo(str(key), "workload") for key in document.data):  # its correction needs the key to be free
        return
    document.data["workload"] = network.pop("workload")
    tables: tuple[dict[Loc, Any], ...] = (document.values, document.keys, document.scalar_texts, document.cut)
    for table in tables:
        table.update({loc[1:]: value for loc, value in table.items() if loc[:2] == source})
    assembly.has_network_workload = True


def read_file(path: Path, shown: str, problems: list[Problem], at: Position | None = None) -> bytes | None:
    """Read at most ``MAX_BYTES + 1`` bytes of a file.

    On failure, record a problem at ``at``, the position that names the file, and return None.

    The extra byte lets the parser detect an oversized file. ``shown`` is the file's name in messages.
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


def _include_named_network(assembly: Assembly) -> None:
    """Read the file that ``network`` names, if any.

    Only YAML and JSON extensions are accepted: an untrusted scenario could name any file, and error messages
    would disclose its content.
    """
    data = assembly.document.data
    if isinstance(data, dict) and isinstance(data.get("network"), str):
        name = data["network"]
        position = assembly.document.where(("network",))
        if "$" in name:  # parameters have not been substituted yet
            return
        if not name.endswith(NETWORK_FILES):
            assembly.problem(
                position, f"'{name}' is not a network file: the name must end in {' or '.join(NETWORK_FILES)}"
            )
            data["network"] = None
            return
        _include_network_file(assembly, assembly.folder / os.path.expanduser(name), position, name)


def _include_network_file(
    assembly: Assembly, path: Path, position: Position, shown_as: str | None = None
) -> None:
    """Read a network file into the document's ``network``, which becomes None if the file is invalid.

    ``position`` is where the file is named, and ``shown_as`` its name in a read error. The file's folder
    becomes the base of the network's relative paths.
    """
    name = str(path)
    raw = read_file(path, shown_as or name, assembly.document.problems, position)
    network = read(raw, name) if raw is not None else Document()
    if raw is not None and not network.problems and not isinstance(network.data, dict):
        network.problems.append(Problem(name, 1, 1, "a network must be a mapping: driver, nodes, …"))
    _report_placeholders(network)
    assembly.document.problems.extend(network.problems)
    graft(assembly.document, ("network",), network)
    assembly.document.keys.setdefault(("network",), position)
    assembly.folder = path.parent
    assembly.network_file = name
    if not isinstance(network.data, dict) or network.problems:
        # The problems are recorded already, so no part of an invalid network is kept.
        assembly.document.data.pop("network", None)
        assembly.document.data["network"] = None


def _report_placeholders(network: Document) -> None:
    """Add one problem for all values that have yet to be filled in."""
    if unfilled := [loc for loc in network.values if value_at(network.data, loc) == PLACEHOLDER]:
        keys = (f"{'.'.join(map(str, loc))} (line {network.values[loc].line})" for loc in unfilled)
        first = network.values[unfilled[0]]
        text = f"replace {PLACEHOLDER} with the values of your network: {', '.join(keys)}"
        network.problems.append(Problem(first.file, first.line, first.column, text))


def graft(document: Document, loc: Loc, inner: Document) -> None:
    """Insert another document's data and positions at ``loc``, whose parent must exist.

    Besides the positions of values and keys, it copies the scalars' source texts and trailing comments
    (``cut``).
    """
    _drop_positions(document, loc)
    parent = document.data
    for part in loc[:-1]:
        parent = parent[part]
    if isinstance(parent, list) and loc[-1] == len(parent):
        parent.append(inner.data)
    else:
        parent[loc[-1]] = inner.data
    document.values.update({loc + inner_loc: position for inner_loc, position in inner.values.items()})
    document.keys.update({loc + inner_loc: position for inner_loc, position in inner.keys.items()})
    document.scalar_texts.update(
        {loc + inner_loc: source_text for inner_loc, source_text in inner.scalar_texts.items()}
    )
    document.cut.update({loc + inner_loc: text for inner_loc, text in inner.cut.items()})


def _drop_positions(document: Document, loc: Loc) -> None:
    """Drop the source positions and texts that are recorded at or below ``loc``."""
    depth = len(loc)
    tables: tuple[dict[Loc, Any], ...] = (document.values, document.keys, document.scalar_texts, document.cut)
    for table in tables:
        for path in [recorded for recorded in table if recorded[:depth] == loc]:
            del table[path]


def value_of(text: str, place: str) -> Document:
    """Parse a command-line option's value as YAML.

    ``place`` names the option. It replaces the source positions of all values, keys and problems, so that
    messages refer to the option and not to a line and column.
    """
    document = read(text, place)
    position = Position(place)
    document.values = dict.fromkeys(document.values, position)
    document.values[()] = position  # the empty path is the document's root
    document.keys = dict.fromkeys(document.keys, position)
    document.cut = {}  # trailing comments are not reported for an option
    document.problems = [Problem(place, 0, 0, problem.message) for problem in document.problems]
    return document


def _apply_override(assembly: Assembly, text: str) -> None:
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
    # A network file must be included before one of its keys can be overridden.
    if len(parts) > 1 and parts[0] == "network":
        _include_named_network(assembly)
    elif len(parts) > 1 and parts[0] == "workload" and "workload" not in assembly.document.data:
        _include_named_network(assembly)
        _adopt_network_workload(assembly)
    for expanded in _expand_path(assembly.document.data, parts):
        loc = _resolve_path(assembly, expanded, Position(source))
        if loc is not None:
            graft(assembly.document, loc, parsed)
            assembly.document.keys[loc] = Position(source)
            assembly.overridden.append(loc)


def _expand_path(data: Any, parts: list[str]) -> list[list[str]]:
    """Return the concrete paths that an override's path, split into ``parts``, stands for in ``data``.

    A path may leave out a list index to mean every item. For example, with two node groups,
    ``network.nodes.bugs`` stands for ``network.nodes.0.bugs`` and ``network.nodes.1.bugs``. Any other path
    stands only for itself.
    """
    current = data
    for depth, part in enumerate(parts):
        if depth and parts[depth - 1] == "versions" and parts[0] in ("network", "nodes", "versions"):
            return [[*parts[:depth], *_with_version_name(parts[depth:], current)]]
        if isinstance(current, dict):
            current = current.get(part)
        elif not isinstance(current, list):
            current = None
        elif current and re.fullmatch(NAME, part):  # a key in place of an index
            expanded = []
            for index, item in enumerate(current):
                for rest in _expand_path(item, parts[depth:]):
                    expanded.append([*parts[:depth], str(index), *rest])
            return expanded
        else:
            current = current[int(part)] if part.isdigit() and int(part) < len(current) else None
    return [parts]


def _with_version_name(parts: list[str], versions: Any) -> list[str]:
    """Join the first parts of a path below ``versions`` into one name: ``1.4.2.run`` has two parts.

    The name is the longest that is declared, and takes any further parts that begin with a digit.
    """
    declared = versions if isinstance(versions, dict) else {}
    length = max((end for end in range(1, len(parts) + 1) if ".".join(parts[:end]) in declared), default=1)
    while length < len(parts) and parts[length][:1].isdigit():
        length += 1
    return [".".join(parts[:length]), *parts[length:]]


def _resolve_path(assembly: Assembly, parts: list[str], position: Position) -> Loc | None:
    """Resolve an override path, creating mappings for missing keys.

    If the path is invalid, record a problem and return None.
    """
    current: Any = assembly.document.data
    loc: Loc = ()
    for depth, part in enumerate(parts):
        is_last = depth == len(parts) - 1
        parent_path = ".".join(parts[:depth]) or "the scenario"
        if isinstance(current, list):
            # The index after the last item appends an item, so it is valid only at the end of the path.
            max_index = len(current) if is_last else len(current) - 1
            if not part.isdigit() or int(part) > max_index:
                valid_range = f"0 to {len(current) - 1}" if current else "none"
                assembly.problem(
                    position, f"'{parent_path}' is a list: '{part}' is not a valid index ({valid_range})"
                )
                return None
            loc = (*loc, int(part))
            current = current[int(part)] if int(part) < len(current) else None
        elif isinstance(current, dict):
            loc = (*loc, part)
            if current.get(part) is None and not is_last:
                current[part] = {}
                assembly.document.values[loc] = assembly.document.keys[loc] = position
            current = current.get(part)
        else:
            assembly.problem(position, f"'{parent_path}' is not a mapping or a list, so it has no '{part}'")
            return None
    return loc


def is_network_parameter(assembly: Assembly, name: str) -> bool:
    """Return whether the network of ``--network`` uses ``$name``, which the scenario need not declare."""
    sections = ("network", "workload") if assembly.has_network_workload else ("network",)
    text = str([assembly.document.data.get(section) for section in sections])
    return assembly.swapped and bool(re.search(rf"\$\{{?{re.escape(name)}(?![a-z0-9_])", text))


def parameters_of(
    assembly: Assembly, overrides: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Position]]:
    """Return the parameter values, with the ``--param`` overrides applied, and their source positions."""
    data = assembly.document.data
    raw = data.get("parameters") if isinstance(data, dict) else None
    values = dict(raw) if isinstance(raw, dict) else {}
    positions = {name: assembly.document.where(("parameters", name)) for name in values}
    for name, value in overrides.items():
        option = f"--param {name}"
        if name not in values and not is_network_parameter(assembly, name):
            assembly.problem(
                Position(option), f"the scenario has no parameter '{name}'{spelling_hint(name, values)}"
            )
            continue
        # Text from the command line is parsed as YAML. An amount such as 10^21 wei stays text.
        if isinstance(value, str) and not (value.isdecimal() and len(value) > MAX_DIGITS):
            parsed = value_of(value, option)
            assembly.document.problems.extend(parsed.problems)
            if parsed.data is None and not parsed.problems:
                assembly.problem(Position(option), "no value: write NAME=VALUE")
            value = parsed.data
        if value is not None:
            values[name], positions[name] = value, Position(option)
    return values, positions
