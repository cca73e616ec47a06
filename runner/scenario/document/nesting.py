"""Recognises a key that is valid one level above or below the place where it was written."""

from __future__ import annotations

from runner.scenario.checks.expectations import ExpectationFields
from runner.scenario.document.pydantic_errors import keys_of
from runner.scenario.document.top_level import TOP_KEYS
from runner.scenario.document.yaml_parser import Document
from runner.scenario.networks.groups import GroupFields
from runner.scenario.networks.network import NETWORK_KEYS
from runner.scenario.problems import Loc
from runner.scenario.timeline.steps import STEP_KEYS

_SECTIONS = {
    (): ("at the top level", TOP_KEYS),
    ("network",): ("under 'network'", NETWORK_KEYS),
    ("network", "nodes"): ("under 'nodes'", keys_of(GroupFields)),
    ("timeline",): ("directly in a step", STEP_KEYS),
    ("expect",): ("directly in an expectation", keys_of(ExpectationFields)),
}


def nesting_hint(document: Document, loc: Loc) -> str:
    """Return where the unknown key at ``loc`` belongs, or "" if no adjacent section has it."""
    path = tuple(part for part in loc[:-1] if isinstance(part, str))
    for section, (_, keys) in _SECTIONS.items():
        if section != path and (section == path[:-1] or section[:-1] == path) and loc[-1] in keys:
            return belongs_in(document, loc, section)
    return ""


def belongs_in(document: Document, key: Loc, loc: Loc, *, renamed: str = "") -> str:
    """Return the hint to move ``key`` into the mapping at ``loc``."""
    if not loc and key[:-1] == ("network",) and document.where(key, key=True).column == 1:
        remedy = "; remove it, and pass --param NAME=VALUE" if (renamed or key[-1]) == "parameters" else ""
        return f": it belongs in a scenario, not in a network file{remedy}"
    path = tuple(part for part in loc if isinstance(part, str))
    place = _SECTIONS[path][0] if path in _SECTIONS else f"under '{path[-1]}'"
    return f": it belongs {place}" + (
        f", as '{renamed}'" if renamed else "; check the indentation or the braces"
    )
