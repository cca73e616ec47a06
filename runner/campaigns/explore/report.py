"""Reads ``search.json`` for the HTML report."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from urllib.parse import quote

from runner.campaigns.errors import SetupError
from runner.campaigns.explore.findings import FILE
from runner.campaigns.trials.trial_records import TRIALS
from runner.input_files import read_json
from runner.reports.digest.run import stored_failures
from runner.yaml_writer import flow


def read_search(folder: Path, report_folder: Path) -> dict[str, Any] | None:
    """Return a search's findings and coverage, or None if the folder has none. Raises SetupError."""
    if not (folder / FILE).exists():
        return None
    try:
        data = read_json(folder / FILE)
        coverage = data["coverage"]
        return {
            "findings": [_finding(finding, folder, report_folder) for finding in data["findings"]],
            "unresolved": list(data.get("unresolved", ())),
            "schedules": coverage["schedules"],
            "skipped": list(coverage["skipped"]),
            "gaps": gap_lines(coverage),
            "faults": [
                (kind, row["injected"], row["verified"], ", ".join(row["nodes"]))
                for kind, row in sorted(coverage["faults"].items())
            ],
        }
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise SetupError(
            f"{folder / FILE} is damaged ({error}); remove it to report only the trials"
        ) from None


def gap_lines(coverage: Mapping[str, Any]) -> list[str]:
    """Describe the kinds of fault that never ran, and the share of orderings that did."""
    lines = [f"never ran: {', '.join(coverage['never_ran'])}"] if coverage.get("never_ran") else []
    if possible := coverage.get("possible_orderings"):
        tried = possible - len(coverage["untried_orderings"])
        lines.append(f"orderings of two faults tried: {tried} of {possible} ({100 * tried // possible}%)")
    return lines


def _finding(finding: Mapping[str, Any], folder: Path, report_folder: Path) -> dict[str, Any]:
    """Convert a finding from ``search.json`` to the fields that the HTML report shows."""
    name = Path(finding["file"]).name
    reproductions, reruns = finding["confirmed"]["broke"], finding["confirmed"]["tried"]
    status = (
        f"Reproduced in {reproductions} of {reruns} reruns." if reruns else "Not yet shrunk or confirmed."
    )
    if finding["duplicates"]:
        status += f" Other schedules with this symptom: {finding['duplicates']}."
    if hazards := finding["beyond_fault_model"]:
        status += f" Beyond the usual fault model ({', '.join(hazards)}): this need not be a bug."
    if limit := finding.get("chosen_limit"):
        status += f" Note: {limit}."
    return {
        "file": name,
        "link": quote(os.path.relpath(folder / name, report_folder)),
        "reason": finding["reason"],
        "failures": stored_failures(folder / TRIALS / Path(finding.get("trial", "")).name),
        "steps": [flow(step) for step in finding["timeline"]],
        "status": status,
    }
