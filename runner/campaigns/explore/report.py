"""Reads ``search.json`` for the HTML report."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import quote

from runner.advised_commands import command
from runner.campaigns.errors import SetupError
from runner.campaigns.explore.findings import FILE
from runner.campaigns.explore.step_names import readable_names, renamed
from runner.campaigns.trials.trial_records import TRIALS
from runner.input_files import read_json
from runner.reports.digest.model import Detail, Item, Mark
from runner.reports.digest.run import stored_failures
from runner.reports.html import FILE as PAGE
from runner.yaml_writer import flow


def read_search(folder: Path, report_folder: Path) -> dict[str, Any] | None:
    """Return a search's findings and coverage, or None if the folder has none. Raises SetupError."""
    if not (folder / FILE).exists():
        return None
    try:
        data = read_json(folder / FILE)
        coverage = data["coverage"]
        cases = {Path(case["run"]).name: case for case in data.get("cases", ()) if case.get("run")}
        return {
            "findings": [
                _finding(one, cases.get(one.get("trial"), {}), folder, report_folder)
                for one in data["findings"]
            ],
            "seed": data["seed"],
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


def _finding(
    finding: Mapping[str, Any], case: Mapping[str, Any], folder: Path, report_folder: Path
) -> dict[str, Any]:
    """Convert a finding to the fields that the HTML report shows. ``case`` is its complete stored form."""
    file, trial = folder / Path(finding["file"]).name, folder / TRIALS / Path(finding.get("trial", "")).name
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
    names = readable_names(case.get("timeline", ()))
    failures = [_with_step_names(item, names) for item in stored_failures(trial)]
    links = {"the trial's report": trial / PAGE, file.name: file, "upstream report": file.with_suffix(".md")}
    return {
        "links": {
            label: quote(os.path.relpath(path, report_folder))
            for label, path in links.items()
            if path.exists()
        },
        "failures": failures or [Item(Mark.FAILED, finding["reason"])],
        "command": command("run", file, allow_exec=case.get("needs_exec")),
        "steps": [flow(step) for step in finding["timeline"]],
        "status": status,
    }


def _with_step_names(item: Item, names: Mapping[str, str]) -> Item:
    """Name the steps as the finding's scenario does. The trial's own file and lines do not apply to it."""
    details = [Detail(label, [renamed(line, names) for line in lines]) for label, lines in item.details]
    return replace(item, text=renamed(item.text, names), details=details, source="")
