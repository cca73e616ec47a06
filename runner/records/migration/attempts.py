"""Upgrades the records in a campaign's ``attempts/``, and rebuilds them for a folder that has none.

The first release only listed its finished trials, in ``gate.json`` or ``sweep.json``.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from runner.input_files import read_json
from runner.records.exit_codes import ABORTED
from runner.records.migration.gates import upgrade_definition

_Record = Mapping[str, Any]


def upgrade(attempt: _Record, campaign: Path) -> _Record:
    """Return a record of the folder ``campaign`` in the current format."""
    if attempt.get("imported"):  # rebuilt when an earlier release resumed the campaign
        return _with_assessment(attempt, campaign, *attempt["imported"])
    if "role" not in attempt["trial"]:
        return {**attempt, "trial": _with_role(attempt["trial"], campaign)}
    return attempt


def _with_role(trial: _Record, campaign: Path) -> _Record:
    """Add the role and the versions of a trial, which follow from the definition of a candidate's gate."""
    role, versions = "previous" if trial.get("previous") else None, []
    with suppress(OSError, ValueError, LookupError, TypeError, AttributeError):
        gate = upgrade_definition(read_json(campaign / "definition.json"))
        old, new = (
            gate["candidate"]["previous"],
            " and ".join(dict.fromkeys(gate["candidate"]["versions"].values())),
        )
        role = role or {one["name"]: one["role"] for one in gate["series"]}[trial["series"]]
        versions = {"previous": [old], "mixed": [old, new], "candidate": [new]}[role]
    return {**trial, "role": role, "versions": versions}


def are_rebuilt(campaign: Path) -> bool:
    """Return whether a campaign's records are not stored, but follow from its list of trials."""
    return not (campaign / "attempts").is_dir()


def rebuild(campaign: Path, listed: Iterable[_Record]) -> list[_Record]:
    """Return records for the ``listed`` trials, then for those that were running when the campaign stopped.

    Raises LookupError or TypeError for a damaged entry.
    """
    finished = [_finished(entry, campaign) for entry in listed]
    unlisted = {folder.name for folder in campaign.glob("trials/*/")} - {one["run"] for one in finished}
    attempts = [*finished, *(_interrupted(run, campaign) for run in sorted(unlisted))]
    return [{"sequence": number, **attempt} for number, attempt in enumerate(attempts, 1)]


def _finished(entry: _Record, campaign: Path) -> _Record:
    ending = {
        "exit_code": entry["exit_code"],
        "outcome": entry["verdict"],
        "message": next(iter(entry["reasons"]), ""),
        "broken": entry["broken"],
    }
    trial = {key: entry[key] for key in ("series", "number", "undisturbed")}
    attempt = {"trial": trial, "run": entry["run"], "ending": ending}
    return _with_assessment(attempt, campaign, entry["unwell"], entry["left_unwell"])


def _interrupted(run: str, campaign: Path) -> _Record:
    """Return the record of a cancelled trial. Its series is unknown, so its folder's name stands in."""
    outcome = "inconclusive"
    with suppress(OSError, ValueError, LookupError, TypeError):
        if (verdict := read_json(campaign / "trials" / run / "verdict.json")["verdict"]) in (
            "held",
            "violated",
        ):
            outcome = verdict
    ending = {"exit_code": ABORTED, "outcome": outcome, "cancelled": True}
    attempt = {"trial": {"series": run, "number": 1}, "run": run, "ending": ending}
    return _with_assessment(attempt, campaign, unhealthy=False, left_unhealthy=False)


def _with_assessment(attempt: _Record, campaign: Path, unhealthy: bool, left_unhealthy: bool) -> _Record:
    # The release that wrote no ``inputs.json`` took a held trial as proof of every ``never`` predicate.
    has_inputs = (campaign / "trials" / attempt["run"] / "inputs.json").exists()
    assessment = {
        "unhealthy": unhealthy,
        "left_unhealthy": left_unhealthy,
        "confirms_never": attempt["ending"]["outcome"] == "held" and not has_inputs,
    }
    return {**attempt, "network": None, "assessment": assessment}
