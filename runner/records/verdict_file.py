"""Reads a run's ``verdict.json`` as plain data, without validation."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from runner import input_files
from runner.records.migration.verdicts import rename_workload_keys


def read_verdict(folder: Path) -> dict[str, Any] | None:
    """Return a run directory's verdict, or None if it is missing or unreadable."""
    try:
        verdict = input_files.read_json(folder / "verdict.json")
    except OSError, ValueError:
        return None
    return rename_workload_keys(verdict) if isinstance(verdict, dict) else None
