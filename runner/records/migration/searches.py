"""Upgrades a search's ``search.json``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

_Record = Mapping[str, Any]


def upgrade(search: _Record) -> _Record:
    """Return a search's state in the current format. Raises AttributeError or TypeError if it is damaged."""
    return {**search, "cases": [_with_standard_name(case) for case in search.get("cases", ())]}


def _with_standard_name(case: _Record) -> _Record:
    """Rename the expectation that a search once added in place of the standard check ``available``."""
    symptom, old, new = case.get("symptom", {}), "availability", "quorum available"
    if not case.get("limit") or symptom.get("group") != old:
        return case
    return {**case, "symptom": {**symptom, "key": symptom.get("key", "").replace(old, new, 1), "group": new}}
