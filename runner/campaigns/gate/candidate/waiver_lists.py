"""Reads a network's ``accept``, and finds the place in its file where further waivers go."""

from __future__ import annotations

from pathlib import Path

from faults.fields import as_list
from runner.records.difference_waivers import ACCEPT, DifferenceWaiver
from runner.records.pasted_lines import ListPlace
from runner.scenario.document import yaml_parser
from runner.scenario.document.overrides import read_file
from runner.scenario.model import Scenario
from runner.scenario.problems import Loc


def accepted_differences(base: Scenario) -> tuple[DifferenceWaiver, ...]:
    """Return the waivers of a validated network. A resolved scenario has its dollar signs escaped."""
    return tuple(
        DifferenceWaiver(
            **{key: text.replace("$$", "$") for key, text in entry.items() if key != "fields"},
            fields=tuple(text.replace("$$", "$") for text in as_list(entry.get("fields", []))),
        )
        for entry in as_list(base.resolved["network"].get(ACCEPT) or [])
    )


def place_of(key: str, base: Scenario) -> ListPlace:
    """Return the state and indentation of a list in the network's file, or else in the scenario's."""
    file = str(Path(base.network.file or base.file).absolute())
    content = read_file(Path(file), file, []) or b""
    document, lines = yaml_parser.read(content, file), content.decode("utf-8-sig", "replace").splitlines()
    network: Loc = () if ("driver",) in document.keys else ("network",)
    own, driver = (*network, key), document.keys.get((*network, "driver"))

    def first_character(loc: Loc) -> str:
        at = document.values[loc]
        return "".join(lines[at.line - 1 : at.line])[at.column - 1 : at.column]

    def is_last(loc: Loc) -> bool:
        return max(document.keys, key=document.keys.__getitem__)[: len(loc)] == loc

    if driver is None or first_character(network) == "{":
        return ListPlace(file, "nested")
    indent = driver.column - 1
    if own not in document.keys:
        return ListPlace(file, "absent" if is_last(network) else "nested", indent, indent + 2)
    if first_character(own) != "-":
        return ListPlace(file, "inline", indent, indent + 2)
    return ListPlace(file, "last" if is_last(own) else "earlier", indent, document.values[own].column - 1)
