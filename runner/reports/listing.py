"""Finds and describes scenarios, runs and region sets for ``seatrial list``."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path
from typing import Any

from runner import input_files
from runner.engine.control.client import is_listening
from runner.networks.regions import region_sets
from runner.records.run_directory import RunDirectory
from runner.records.verdict_file import read_verdict
from runner.scenario.document.yaml_parser import MAX_BYTES, read


def scenario_rows(folder: Path) -> list[dict[str, Any]]:
    """Return the file, name and description of every scenario below a folder."""
    files = [
        path
        for path in sorted(folder.rglob("*.yaml"))
        if _is_scenario(path) and not _inside_run(path, folder)
    ]
    return [_scenario_row(path) for path in files]


def run_row(run: Path) -> dict[str, Any]:
    """Return a run's verdict and seed, and whether its network is still running."""
    verdict = read_verdict(run) or {}
    name = (verdict.get("scenario") or {}).get("name")
    return {
        "run": str(run),
        "scenario": name,
        "verdict": verdict.get("verdict"),
        "seed": verdict.get("seed"),
        "exit_code": verdict.get("exit_code"),
        "live": is_listening(run),
    }


def region_rows() -> list[dict[str, str]]:
    """Return the name, description and source of every region set."""
    return [
        {"name": region_set.name, "about": region_set.about, "source": region_set.source}
        for region_set in region_sets().values()
    ]


def _inside_run(file: Path, top: Path) -> bool:
    """Return whether a file is in a run directory below ``top``, such as a run's scenario copy."""
    return any(
        RunDirectory(parent).has_journal for parent in file.parents if parent == top or top in parent.parents
    )


def _is_scenario(file: Path) -> bool:
    """Return False for files that are clearly network definitions, Compose files or Kubernetes manifests."""
    with suppress(OSError):
        content = input_files.read_bytes(file, MAX_BYTES)
        return re.search(rb"^(driver|apiVersion|services):", content, re.MULTILINE) is None
    return True


def _scenario_row(file: Path) -> dict[str, Any]:
    """Read a scenario's name and description without validation, so invalid files are listed too."""

    data: Any = None
    with suppress(OSError):
        data = read(input_files.read_bytes(file, MAX_BYTES), str(file)).data
    data = data if isinstance(data, dict) else {}
    description = " ".join(str(data.get("about") or "").split())
    return {"file": str(file), "name": str(data.get("name") or file.stem), "about": description}
