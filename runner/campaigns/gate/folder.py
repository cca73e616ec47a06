"""A gate's folder and its ``gate.json``: the machine-readable decision and a cache of its state.

Besides the definition, the decision and the trials, ``gate.json`` has these keys:

- ``blind_spots`` and ``not_analysed``: the trials' blind spots, and the trials without that analysis.
- ``incidents``: the crashes and finality conflicts that violated no expectation.
- ``caveats``: the limits of a launch that follow from the files alone.
- ``candidate``: see ``Candidate``. Each series and trial then has a ``role`` (see ``TrialRole``), and each
  trial the ``versions`` that met its faults.
- ``regressions``: for each failed ``scenario``, a ``run`` on the previous version, whether the ``failure``
  is ``new``, the ``same``, ``different``, ``intermittent`` or ``unknown``, and how many runs ``failed``
  ``of`` those of the ``candidate`` and the ``previous`` version. A repeat on the previous version has a
  record in ``attempts/``, but is not among ``trials``, and no rule or summary counts it. One on the candidate
  is an ``extra`` trial that is marked ``repeat``.
- ``deadlines``: for each ``scenario`` in which the previous version missed the deadline (``missed_s``), the
  one that it met (``met_s``) in a further ``run``, and its slowest recovery there (``recovered_s``).
- ``compared``: the ``previous`` and ``candidate`` versions, or why nothing was compared (``problem``).
- ``comparisons``: see ``Comparison``. The ``waiver`` of each is the one that accepts it, or that would.
- ``unused_waivers``: each ``waiver`` of ``accept`` that accepted nothing, with the ``cause``.
- ``to_accept``: the ``lines`` that accept the differences, and the ``command`` that then decides again.
- ``to_waive``: the same for the failures of the previous version, with their ``waivers`` as data.
- ``only``: the scenarios that ``--only`` selected.
- ``to_investigate``: after a refusal, the commands that run ``only`` the failed scenarios, and that ``keep``
  the network of a violated trial running.
- ``waiver_changes``: each change of the network's waivers: those ``added`` and ``removed``, the trials that
  it came ``after``, and the decision and the hash of the manifest that it ``supersedes``.
- ``judged_again``: what each trial that those changes concern ``was`` and ``is``. A ``missing`` trial cannot
  count, for the given ``reason``, and is among ``interrupted``.
- ``search``: what the search of ``--budget`` tried: the number of ``schedules``, the ``verified`` faults by
  kind, the ``orderings``, the faults that ``never_ran``, and why others were ``skipped``. Each trial that the
  budget added is marked ``extra``, and counts in its series' ``held`` or ``violated``.
"""

from __future__ import annotations

import json
import math
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from fractions import Fraction
from pathlib import Path
from typing import Any

from runner.campaigns.gate import coverage, damage
from runner.campaigns.gate.candidate import regressions
from runner.campaigns.gate.decision import Decision
from runner.campaigns.gate.extra_trials import SEARCH
from runner.campaigns.gate.tally import Tally, tally
from runner.campaigns.model import Candidate, Gate, Result, Rules, Series
from runner.campaigns.statistics import median_of, quantile
from runner.campaigns.trial_identity import Identity
from runner.campaigns.trials import trial_records
from runner.campaigns.trials import trial_results as records
from runner.input_files import read_json
from runner.records.built_in_rules import BuiltInRules
from runner.records.difference_waivers import DifferenceWaiver
from runner.records.gate_gaps import Gap
from runner.records.migration import gates as migration
from runner.records.pasted_lines import ListPlace
from runner.records.run_directory import DirectoryError, RunDirectory
from runner.reports.digest.comparisons import to_accept

SCHEMA = 0
FILE = "gate.json"
TRIALS = trial_records.TRIALS


class GateFolderError(Exception):
    """A gate's folder is unusable. The message is user-facing."""


@dataclass(frozen=True)
class StoredGate:
    """The content of a ``gate.json``."""

    gate: Gate
    answer: str
    is_over: bool
    results: tuple[Result, ...]
    identities: Mapping[str, Identity]
    ended_by: str
    invalid: str
    """See ``Decision.invalid``."""
    comparisons: Sequence[Mapping[str, Any]] = ()


class GateFolder:
    """The folder with a gate's decision and trials."""

    def __init__(self, path: Path) -> None:
        self.path = path

    @classmethod
    def create(cls, out: Path, gate: Gate) -> GateFolder:
        """Make ``OUT/<time>-<gate>``. Raises GateFolderError."""
        return cls(create_folder(out, gate.name))

    @property
    def trials(self) -> Path:
        """The folder that contains the run folders."""
        return self.path / TRIALS

    def write(self, gate: Gate, decision: Decision, results: Sequence[Result], *, is_over: bool) -> None:
        """Write ``gate.json``. Raises DirectoryError."""
        self.store(to_json(gate, decision, results, is_over=is_over))

    def store(self, data: Mapping[str, Any]) -> None:
        """Write the content of ``gate.json``. Raises DirectoryError."""
        text = json.dumps(data, indent=2, ensure_ascii=False, allow_nan=False) + "\n"
        RunDirectory(self.path).write(self.path / FILE, text)


def create_folder(out: Path, name: str) -> Path:
    """Make a campaign's folder, ``OUT/<time>-<name>``. Raises GateFolderError."""
    try:
        path = RunDirectory.create(out, name, moment=time.localtime()).path
        (path / "logs").rmdir()  # only a run's folder needs it
        (path / TRIALS).mkdir()
    except (DirectoryError, OSError) as error:
        raise GateFolderError(str(error)) from None
    return path


def definition(gate: Gate) -> dict[str, Any]:
    """Return the parts of the gate file that the launch decision depends on, as plain data."""
    return {
        "schema": SCHEMA,
        "gate": gate.name,
        **_left_out_to_json(gate.left_out),
        **({"candidate": asdict(gate.candidate)} if gate.candidate else {}),
        **({"caveats": list(gate.caveats)} if gate.caveats else {}),
        **({"only": list(gate.only)} if gate.only else {}),
        **_gaps_to_json(gate.gaps),
        **({"accept": [waiver.to_json() for waiver in gate.accept]} if gate.accept else {}),
        **({"accept_place": asdict(gate.accept_place)} if gate.accept_place.file else {}),
        **({"waive_place": asdict(gate.waive_place)} if gate.waive_place.file else {}),
        "file": gate.file,
        "network": gate.network,
        "baseline": gate.baseline,
        **({"parameters": dict(gate.params)} if gate.params else {}),
        "sha256": gate.sha256,
        "pass": _rules_to_json(gate.rules),
        "built_in": {**asdict(gate.rules.built_in), "damage": sorted(gate.rules.built_in.damage)},
        "undisturbed": gate.undisturbed,
        "series": [{**_series_to_json(series), "shares": series.network_key} for series in gate.series],
    }


def _left_out_to_json(reasons: Mapping[str, str]) -> dict[str, Any]:
    entries = [{"scenario": name, "reason": reason} for name, reason in reasons.items()]
    return {"left_out": entries} if entries else {}


def _gaps_to_json(gaps: Sequence[Gap]) -> dict[str, Any]:
    return {"gaps": [asdict(gap) for gap in gaps]} if gaps else {}


def gate_of(data: Mapping[str, Any]) -> Gate:
    """Build a gate from its stored definition or ``gate.json``. Call this inside ``open_json``."""
    series = tuple(
        Series(
            str(entry["name"]),
            str(entry["scenario"]),
            int(entry["wanted"]),
            values=dict(entry["values"]),
            shares=str(entry.get("shares", "")),
            ignores=tuple(entry["ignores"]),
            partial=tuple(entry["partial"]),
            has_faults=bool(entry["has_faults"]),
            optional=bool(entry.get("optional")),
            role=entry.get("role"),
            compares=entry.get("compares"),
        )
        for entry in data["series"]
    )
    return Gate(
        str(data["gate"]),
        series,
        _rules_from_json(data["pass"], data["built_in"]),
        undisturbed=int(data["undisturbed"]),
        baseline=str(data["baseline"]),
        network=str(data["network"]),
        file=str(data["file"]),
        sha256=str(data["sha256"]),
        params=dict(data.get("parameters", {})),
        left_out={str(entry["scenario"]): str(entry["reason"]) for entry in data.get("left_out", ())},
        candidate=Candidate(**data["candidate"]) if "candidate" in data else None,
        caveats=tuple(map(str, data.get("caveats", ()))),
        only=tuple(map(str, data.get("only", ()))),
        gaps=tuple(Gap(**entry) for entry in data.get("gaps", ())),
        accept=tuple(map(DifferenceWaiver.from_json, data.get("accept", ()))),
        accept_place=ListPlace(**data.get("accept_place", {})),
        waive_place=ListPlace(**data.get("waive_place", {})),
    )


def to_json(
    gate: Gate,
    decision: Decision,
    results: Sequence[Result],
    *,
    is_over: bool,
    ended_by: str = "",
    again: str = "",
) -> dict[str, Any]:
    """Return a gate with its decision as plain data (schema 0).

    ``ended_by`` is why it stopped early, and ``again`` the command that resumes it.
    """
    return {
        **{key: value for key, value in definition(gate).items() if key != "series"},
        "answer": decision.answer,
        "over": is_over,
        "reasons": [*([ended_by] if ended_by else []), *decision.reasons],
        "ended_by": ended_by,
        "invalid": decision.invalid,
        "rules": [{"rule": r.name, "status": r.status, "evidence": r.evidence} for r in decision.rules],
        **_left_out_to_json(decision.left_out),
        **_gaps_to_json(decision.gaps),
        **damage.to_json(results),
        **coverage.to_json(results),
        **regressions.to_json(gate, [*results, *decision.interrupted], decision.on_previous),
        **_differences_to_json(gate, decision, again),
        **decision.waivers.to_json(gate.waive_place, again),
        **({"search": decision.search} if decision.search else {}),
        "series": [*map(_tally_to_json, (*decision.tallies, *_search_tally(gate, results)))],
        "trials": [*map(_trial_to_json, results)],
        "interrupted": [*map(_trial_to_json, decision.interrupted)],
    }


def _search_tally(gate: Gate, results: Sequence[Result]) -> list[Tally]:
    own = [result for result in results if result.trial.is_extra and result.trial.series == SEARCH.name]
    return [tally(gate, SEARCH, own, baseline=None)] if own else []


def _trial_to_json(result: Result) -> dict[str, Any]:
    flags = {"extra": result.trial.is_extra, "repeat": result.trial.is_repeat}
    return records.to_json(result) | {key: True for key, is_set in flags.items() if is_set}


def _differences_to_json(gate: Gate, decision: Decision, again: str) -> dict[str, Any]:
    if decision.differences is None:
        return {}
    data = decision.differences.to_json()
    # After a violation, the same folder would only be refused again.
    again = "" if decision.is_refused_by_trials else again
    advice = to_accept(data["comparisons"], gate.accept, gate.accept_place, again)
    return data | ({"to_accept": advice} if advice else {})


def undecided_json(file: str, reasons: Sequence[str]) -> dict[str, Any]:
    """Return a *cannot tell* document for a gate that is invalid or could not start."""
    undecided = Decision("cannot tell", tuple(reasons), tallies=(), is_settled=False)
    return to_json(Gate(name="", series=(), file=file), undecided, results=(), is_over=False)


def _rules_to_json(rules: Rules) -> dict[str, Any]:
    """Serialize the rules with the keys of a gate file's ``pass``; percentages become fractions."""
    inconclusive_limit = rules.inconclusive
    return {
        "held": str(rules.held),
        "never": list(rules.never),
        "inconclusive": inconclusive_limit
        if isinstance(inconclusive_limit, int)
        else str(inconclusive_limit),
        "slower": rules.slower,
        **({"covers": list(rules.covers)} if rules.covers else {}),
    }


def _rules_from_json(data: Mapping[str, Any], built_in: Mapping[str, Any]) -> Rules:
    """Rebuild a gate's pass criteria. The limit on inconclusive trials is a count, or a fraction as text."""
    limit = data["inconclusive"]
    return Rules(
        held=Fraction(data["held"]),
        never=tuple(map(str, data["never"])),
        inconclusive=limit if isinstance(limit, int) else Fraction(limit),
        slower=None if data["slower"] is None else float(data["slower"]),
        covers=tuple(map(str, data.get("covers", ()))),
        built_in=BuiltInRules(frozenset(built_in["damage"]), built_in["liveness"], built_in["all_trials"]),
    )


def _series_to_json(series: Series) -> dict[str, Any]:
    return {
        "name": series.name,
        "scenario": series.file,
        "values": dict(series.values),
        "wanted": series.times,
        "ignores": list(series.ignores),
        "partial": list(series.partial),
        "has_faults": series.has_faults,
        **({"optional": True} if series.optional else {}),
        **({"role": series.role} if series.role else {}),
        **({"compares": series.compares} if series.compares else {}),
    }


def _tally_to_json(tally: Tally) -> dict[str, Any]:
    """Serialize the results of a series of trials for ``gate.json``.

    ``undisturbed`` counts the control trials. ``holds`` is the 95% confidence interval of the fraction of
    trials that hold.
    """
    controls_held, controls_violated = tally.undisturbed
    interval_low, interval_high = tally.share
    sampling_interval_s = tally.exact_s
    return {
        **_series_to_json(tally.series),
        "wanted": tally.wanted,
        "held": tally.total_held,
        "violated": tally.total_violated,
        "inconclusive": tally.inconclusive,
        "unwell": tally.unhealthy,
        "undisturbed": {"held": controls_held, "violated": controls_violated},
        "flaky": tally.is_flaky,
        "holds": {"low": round(interval_low, 4), "high": round(interval_high, 4)},
        "sampled_s": sampling_interval_s,
        "recoveries": {name: _recovery_to_json(name, tally) for name in tally.recoveries},
        **({"unmeasured": tally.unmeasured} if tally.unmeasured else {}),
        "inputs": tally.identity.to_json(),
    }


def _recovery_to_json(name: str, tally: Tally) -> dict[str, Any]:
    """Return an expectation's recovery statistics; a time of None means a missed deadline.

    The ``before`` keys describe the baseline, and ``chance`` is the p-value of the comparison with it.
    """
    times, comparison = tally.recoveries[name], tally.comparisons.get(name)
    entry = {
        "trials": len(times),
        "median_s": _rounded_or_none(median_of(times)),
        "most_s": _rounded_or_none(quantile(times, 0.9)),
        "slowest_s": _rounded_or_none(max(times)),
        "never": sum(map(math.isinf, times)),
        "within_s": tally.timed[name].within_s if name in tally.timed else None,
    }
    if comparison is None:
        return entry
    _, baseline_trials = comparison.trials
    baseline_fields = {
        "before_s": _rounded_or_none(comparison.before_s),
        "before_trials": baseline_trials,
    }
    return {**entry, **baseline_fields, "chance": round(comparison.chance, 4), "slower": comparison.is_slower}


def _rounded_or_none(seconds: float) -> float | None:
    return round(seconds, 3) if math.isfinite(seconds) else None


@contextmanager
def open_json(file: Path) -> Iterator[Mapping[str, Any]]:
    """Yield the content of a gate's JSON file. Any defect in it becomes a GateFolderError."""
    try:
        data = read_json(file)
        if data["schema"] != SCHEMA:
            raise GateFolderError(f"{file}: unsupported schema {data['schema']}; upgrade Seatrial")
        yield migration.upgrade_definition(data)
    except OSError as error:
        raise GateFolderError(f"{file}: cannot be read: {error.strerror}") from None
    except (ValueError, LookupError, TypeError, AttributeError, ArithmeticError) as error:
        raise GateFolderError(f"{file}: not a valid gate result ({type(error).__name__}: {error})") from None


def read(path: Path) -> StoredGate:
    """Read a ``gate.json``, given the file or its folder. Raises GateFolderError."""
    with open_json(path / FILE if path.is_dir() else path) as data:
        return StoredGate(
            gate=gate_of(data),
            answer=str(data["answer"]),
            is_over=bool(data["over"]),
            results=tuple(map(records.from_json, data["trials"])),
            identities={
                series["name"]: Identity.from_json(series["inputs"])
                for series in data["series"]
                if "inputs" in series
            },
            ended_by=str(data.get("ended_by", "")),
            invalid=str(data.get("invalid", "")),
            comparisons=[dict(entry) for entry in data.get("comparisons", ())],
        )
