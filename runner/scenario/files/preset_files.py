"""Lookup of presets that are not bundled: files that a scenario names, and files of installed packages."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from faults.plugins import PluginError, source_of
from faults.registry import Registry
from runner.scenario.document import yaml_parser
from runner.scenario.document.parse_context import Context
from runner.scenario.document.secrets import conceal_preset
from runner.scenario.problems import Loc, Report, nearest_or_all

SUFFIXES = (".yaml", ".yml", ".json")
"""Other files are not read, because error messages could disclose their content."""
TEST_LEVELS = {
    "live": "tested on live nodes",
    "recorded": "tested on recorded responses",
    "documented": "based on the documentation, not tested",
}
"""The levels to which a preset can have been tested."""
_KINDS = {"network": "observer preset", "workload": "workload preset"}
_KEYS = (
    "about",
    "source",
    "tried",
    "ran_against",
    "observe",
    "calls",
    "calls_from",
    "protocol",
    "send",
    "find",
    "read",
    "register",
)


def describe_testing(tried: str, ran_against: str) -> str:
    """Describe how a preset was tested, with the real programs that it ran against."""
    programs = f"Ran against {ran_against}" if ran_against else "Has not run against a real program"
    return f"{TEST_LEVELS[tried].capitalize()}. {programs}."


def _path(name: str, value: object) -> Path:
    """Convert a plug-in's value to the path of its preset file. Raises PluginError."""
    if not isinstance(value, str | os.PathLike) or not os.path.isfile(value):
        raise PluginError("it must be the path of a preset file that is installed with the package")
    return Path(value)


INSTALLED: Registry[Path] = Registry("preset", {}, _path)


class PresetFile:
    """The parsed YAML of a preset, with the context in which to parse its requests."""

    def __init__(self, name: str, text: str) -> None:
        document = yaml_parser.read(text, name)
        self.name, self.text = name, text
        self.data: dict[str, Any] = document.data if isinstance(document.data, dict) else {}
        self.report = Report(document.where, found=document.problems)
        self.context = Context(
            self.report, faults={}, predicates={}, scalar_texts=document.scalar_texts, in_preset=True
        )
        self.about, self.source = (str(self.data.get(key) or "") for key in ("about", "source"))
        # ``tried`` is the level to which the preset has been tested.
        self.tried = str(self.data.get("tried", "documented"))
        if self.tried not in TEST_LEVELS:
            self.report.add(("tried",), f"'tried' must be one of {', '.join(TEST_LEVELS)}")
        self.ran_against = str(self.data.get("ran_against") or "")
        for key in (key for key in self.data if key not in _KEYS):
            self.report.add((key,), f"unknown key '{key}' in a preset{nearest_or_all(key, _KEYS)}", key=True)

    def has(self, *keys: str) -> bool:
        """Return whether the file has these sections. Report a missing one, unless it has other problems."""
        missing = [key for key in keys if self.data.get(key) is None]
        if missing and not self.report.found:
            self.report.add((), f"'{missing[0]}' is missing in the preset")
        return not missing

    def parse[Parsed](self, parser: Callable[[PresetFile], Parsed | None]) -> Parsed:
        """Return the preset that ``parser`` reads. Raises ValueError if the file is invalid."""
        parsed = parser(self)
        if parsed is None or self.report.found:
            raise ValueError("; ".join(map(str, self.report.found)))
        return parsed


def is_external(use: str, context: Context) -> bool:
    """Return whether ``use`` names a preset file, or a preset that is installed or stored with the run."""
    return (
        use.endswith(SUFFIXES)
        or any(context.plugins.stored(kind, use) for kind in _KINDS.values())
        or use in INSTALLED
    )


def read_external[Parsed](
    use: str, loc: Loc, context: Context, parser: Callable[[PresetFile], Parsed | None]
) -> Parsed | None:
    """Parse an external preset. If it is invalid, report its problems and return None.

    ``use`` is the preset's name or path. ``loc[0]`` is the section that uses it: ``network`` or ``workload``.
    """
    if context.in_preset:
        context.report.add(loc, f"a preset can use only bundled presets, not '{use}': copy its queries")
        return None
    section = str(loc[0])
    kind = _KINDS[section]
    read = partial(context.plugins.read, kind, use, conceal=partial(conceal_preset, name=use))
    try:
        if use.endswith(SUFFIXES):  # the path of a file
            is_in_network = section == "network" or context.has_network_workload
            folder = context.folder if is_in_network else context.scenario_folder
            text = read(folder / use)
        elif stored_text := context.plugins.stored_text(kind, use):  # a stored run's copy takes precedence
            text = stored_text
        else:  # the preset of an installed package
            text = read(INSTALLED.get(use, Path(use)), source_of("preset", use))
    except PluginError as error:
        context.report.add(loc, str(error))
        return None
    file = PresetFile(use, text)
    parsed = parser(file)
    context.report.found.extend(file.report.found)
    # Record the external programs that a workload preset runs. For a network, the caller does that.
    if section == "workload":
        context.programs.extend(file.context.programs)
    # The preset's references are checked with the scenario's, at the position that uses the preset.
    context.mentions.extend(replace(mention, loc=loc) for mention in file.context.mentions)
    return None if file.report.found else parsed
