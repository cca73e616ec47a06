"""Upgrades a gate's ``definition.json``, ``gate.json`` and manifest."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

_Record = Mapping[str, Any]
_DAMAGE = [
    "conflict", "crash", "dropped_transaction", "duplicate_write", "execution_split", "lost_block",
    "lost_chain", "lost_write", "not_linearizable", "rollback", "stale_read", "unrecovered",
]  # fmt: skip
_BUILT_IN = {
    1: {"damage": [], "liveness": False, "all_trials": False},
    2: {"damage": _DAMAGE, "liveness": True, "all_trials": True},
}
"""The rules under which a gate was decided, if it stored the ``format`` of its file instead of them."""


def definition_file(gate: Path) -> Path:
    """Return the file that defines the gate in a folder. The first release had only ``gate.json``."""
    return gate / ("definition.json" if (gate / "definition.json").exists() else "gate.json")


def upgrade_definition(definition: _Record) -> _Record:
    """Complete the content of either file to a definition in the current format."""
    series = [{"ignores": [], "partial": [], "has_faults": True, **one} for one in definition["series"]]
    if "candidate" in definition:
        series = [{"role": "mixed" if one.get("mixed") else "candidate", **one} for one in series]
    upgraded = {"built_in": _BUILT_IN[definition.get("format", 1)], **definition, "series": series}
    if "trials" in definition:
        upgraded["compared_with"] = _recorded_comparison(definition) if definition["baseline"] else None
    return upgraded


def _recorded_comparison(result: _Record) -> _Record:
    """Return the baseline of a ``gate.json``, which has the comparison's outcome but not the figures."""
    recoveries = (one for series in result["series"] for one in series["recoveries"].values())
    regressed = any(one.get("slower") for one in recoveries)
    return {
        "name": Path(result["baseline"]).name,
        "problem": "",
        "recoveries": {},
        "inputs": {},
        "regressed": regressed,
    }


def covers_all_files(manifest_schema: int) -> bool:
    """Return whether a manifest covers more than the journals, scenarios, plans and results."""
    return manifest_schema > 0
