"""Verifies that a folder matches its manifest, and that its results follow from its journals.

Each journal is judged again and compared with its verdict. The gate's trial list and decision are then
compared with those derived from the trials.
"""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from functools import partial
from multiprocessing import get_context
from pathlib import Path
from typing import Any, Literal

from runner import __version__
from runner.campaigns.attestation.manifest import (
    FILE,
    RUN_FILES,
    FolderContent,
    Manifest,
    ManifestError,
    read_bounded,
)
from runner.campaigns.gate import folder as gates
from runner.campaigns.gate import state
from runner.campaigns.model import Result
from runner.campaigns.trials.never_rule import stored_scenario
from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import judge
from runner.records.blind_spots import covered
from runner.records.journal import JournalError, Reader
from runner.records.verdict import Verdict, VerdictError

MAX_WORKERS = 8
"""Each may need the memory of a whole judgement."""
_RESULTS = (*RUN_FILES, "inputs.json", "report.html", "junit.xml", "picture.svg", "chaostoolkit-journal.json")
"""The files that Seatrial writes directly into a run's folder."""


@dataclass(frozen=True)
class Finding:
    """A problem with a file or run folder. ``untrue``: its content contradicts other files."""

    file: str
    what: Literal["changed", "missing", "added", "untrue"]
    text: str

    def __str__(self) -> str:
        return f"{self.file}: {self.text}"


def omitted_files(evidence: Manifest, content: FolderContent) -> set[str]:
    """Return the files that the manifest lists and the folder lacks, but whose absence is acceptable.

    A folder may be shared without the files that can contain secrets, since no result depends on them. These
    are a run's whole ``logs`` folder, and the files that other programs wrote directly into a run's folder.
    """
    runs = set(content.runs)

    def is_optional(name: str) -> bool:
        run = _run_of(name) or "."
        top_name, _, subpath = name.removeprefix(f"{run}/").partition("/")
        if top_name == "logs":  # the logs may be omitted only as a whole
            return run in runs and not os.path.lexists(content.path / run / top_name)
        is_from_other_program = not subpath and top_name not in _RESULTS
        return run in runs and is_from_other_program

    absent_files = evidence.files.keys() - content.files.keys()
    return set(filter(is_optional, absent_files))


def compare_files(evidence: Manifest, found: FolderContent) -> Iterator[Finding]:
    """Yield the files in ``found`` that are changed, missing or added, compared with the manifest.

    A whole missing or added run is one finding. If all files match, the metadata is compared too.
    """
    omitted = omitted_files(evidence, found)
    listed_hashes = {path: listed_hash for path, listed_hash in evidence.files.items() if path not in omitted}
    actual_hashes = found.files
    for path, sha256 in listed_hashes.items():
        if path in actual_hashes and actual_hashes[path] != sha256:
            is_readable = bool(actual_hashes[path])  # an unreadable file has an empty hash
            text = "changed" if is_readable else "changed: damaged or not a regular file"
            yield Finding(path, "changed", text)
    for path in _collapse_to_runs(listed_hashes.keys() - actual_hashes.keys(), actual_hashes):
        yield Finding(path, "missing", "missing")
    for path in _collapse_to_runs(actual_hashes.keys() - listed_hashes.keys(), listed_hashes):
        yield Finding(path, "added", "added: not listed in the manifest")
    if listed_hashes != actual_hashes:
        return
    fields = evidence.model_dump()
    for key, value in found.metadata.items():
        if fields[key] != value:
            yield Finding(FILE, "untrue", f"the manifest's '{key}' field does not match the files")


def verify_results(
    found: FolderContent, changed: Collection[str], notes: list[str], *, allow_exec: bool = False
) -> Iterator[Finding]:
    """Yield the stored results that contradict their journals, skipping runs with ``changed`` inputs.

    Another version of Seatrial judged by other rules. For its runs, a difference is only appended to
    ``notes``, unless it is serious: the run is now violated, or cannot be judged.
    """
    prefixes = {}
    for run in found.runs:
        prefix = "" if run == "." else f"{run}/"
        journal_path, scenario_path, verdict_path = (
            prefix + name for name in ("journal.jsonl", "scenario.yaml", "verdict.json")
        )
        # A file that is missing or unreadable has no hash.
        is_readable = all(map(found.files.get, (journal_path, scenario_path, verdict_path)))
        if is_readable and not {journal_path, scenario_path} & set(changed):
            prefixes[run] = prefix
    differences = _verdict_differences([found.path / run for run in prefixes], allow_exec=allow_exec)
    for (run, prefix), (difference, is_serious) in zip(prefixes.items(), differences, strict=True):
        verdict_path = f"{prefix}verdict.json"
        if not difference:
            continue
        if is_serious or (
            f"{prefix}inputs.json" in found.files and _made_by(found.path / run) == __version__
        ):
            yield Finding(verdict_path, "untrue", difference)
        else:
            notes.append(f"{verdict_path} is from another version of Seatrial; {difference}")
    # A gate's decision is checked only if every file could be hashed.
    if found.files.get(gates.FILE) and all(found.files.values()):
        yield from _verify_gate(found, allow_exec=allow_exec)


def _made_by(run: Path) -> object:
    return next(iter(Reader(run / "journal.jsonl"))).get("seatrial")


def _collapse_to_runs(names: Collection[str], others: Mapping[str, str]) -> list[str]:
    """Return the paths to report, so that a wholly missing or added run appears once, not once per file.

    Two file listings are being compared: the manifest and the folder. ``names`` has the paths that only one
    listing contains, and ``others`` is the opposite listing (path → hash). A path is replaced by its run
    folder if the opposite listing has no file of that run.
    """
    runs_in_opposite_listing = set(map(_run_of, others))
    reported_paths: set[str] = set()
    for path in names:
        run_folder = _run_of(path)
        reported_paths.add(run_folder if run_folder and run_folder not in runs_in_opposite_listing else path)
    return sorted(reported_paths)


def _run_of(name: str) -> str:
    """Return the ``trials/RUN`` folder that contains a gate's file, or "" if there is none."""
    return "/".join(name.split("/")[:2]) if name.startswith(f"{gates.TRIALS}/") else ""


def _verdict_differences(runs: Sequence[Path], *, allow_exec: bool) -> list[tuple[str, bool]]:
    """Judge the runs on all CPUs. The first is judged here, so that the workers inherit what it loaded."""
    compare = partial(_verdict_difference, allow_exec=allow_exec)
    first = [*map(compare, runs[:1])]
    workers = min(len(runs) - 1, os.process_cpu_count() or 1, MAX_WORKERS)
    if workers < 2:
        return [*first, *map(compare, runs[1:])]
    pool = ProcessPoolExecutor(workers, get_context("fork"), signal.signal, (signal.SIGINT, signal.SIG_IGN))
    try:
        return [*first, *pool.map(compare, runs[1:])]
    finally:
        pool.kill_workers()


def _verdict_difference(run: Path, *, allow_exec: bool) -> tuple[str, bool]:
    """Judge a run again from its journal, and compare the result with its stored verdict.

    Return (description, is serious). The description is of the first difference, or "" if there is none. A
    difference is serious if the stored verdict hides a violation, or if the run cannot be judged.
    """
    try:
        stored_verdict = Verdict.from_json(json.loads(read_bounded(run / "verdict.json") or b""))
        scenario = stored_scenario(read_bounded(run / "scenario.yaml") or b"", allow_exec=allow_exec)
        if scenario.unavailable:
            raise ValueError(scenario.unavailable[0])
        recomputed = judge(scenario, Reader(run / "journal.jsonl"))
        stored_results = _comparable_results(stored_verdict)
        recomputed_results = _comparable_results(recomputed)
        for one in stored_verdict.expectations:  # earlier versions did not time failovers
            if one.phase == "during" and one.recovery_range_s is None and one.name in recomputed_results:
                recomputed_results[one.name] = recomputed_results[one.name][0], None
    except (ManifestError, VerdictError, JournalError, ValueError, TypeError, RecursionError) as error:
        return f"the run cannot be judged again: {error}", True
    if stored_verdict.verdict != recomputed.verdict:
        return (
            f"the verdict recomputed from the journal is {recomputed.verdict}, not {stored_verdict.verdict}",
            recomputed.verdict == "violated",
        )
    for name in {**recomputed_results, **stored_results}:
        old, new = stored_results.get(name), recomputed_results.get(name)
        if old != new:
            return (
                f"recomputed from the journal, '{name}' is {_format_result(new)}, not {_format_result(old)}",
                False,
            )
    if stored_verdict.to_json().get("comparison") != recomputed.to_json().get("comparison"):  # which rounds
        return "recomputed from the journal, its comparison of the two versions is different", False
    return "", False


def _comparable_results(verdict: Verdict) -> dict[str, Any]:
    """Return the result of each expectation and fault, without reasons, which vary by version."""
    results: dict[str, Any] = {
        expectation.name: (expectation.verdict, _rounded(expectation.recovery_s))
        for expectation in verdict.expectations
    }
    return results | {f"fault {fault.name}": (fault.effective, fault.healed) for fault in verdict.faults}


def _rounded(seconds: float | None) -> float | None:
    return None if seconds is None else round(seconds, 3)


def _format_result(result: Any) -> str:
    """Format an expectation's (verdict, recovery time) or a fault's (effective, healed) for a message."""
    if result is None:
        return "absent"
    is_expectation = isinstance(result[0], str)
    if is_expectation:
        verdict, recovery_s = result
        return str(verdict) if recovery_s is None else f"{verdict} after {recovery_s:g} s"
    effective, healed = result
    labels = {True: "proved", False: "disproved", None: "unknown"}
    return f"(injection {labels[effective]}, healing {labels[healed]})"


def _verify_gate(content: FolderContent, *, allow_exec: bool) -> Iterator[Finding]:
    """Compare ``gate.json`` with the state that the definition and the trial folders give."""
    try:
        stored, derived = gates.read(content.path), state.load(content.path)
    except gates.GateFolderError as error:
        yield Finding(gates.FILE, "untrue", str(error))
        return
    yield from _compare_trials(listed=stored.results, derived=derived.history.results)
    if stored.gate.rules != derived.gate.rules:
        yield Finding(gates.FILE, "untrue", f"its rules differ from those in {state.DEFINITION}")
    for result in derived.history.results:
        yield from _verify_coverage(content.path, result, derived.gate.rules.covers, allow_exec=allow_exec)
    decision = derived.decision
    comparisons = decision.differences.to_json()["comparisons"] if decision.differences else []
    if stored.gate.accept != derived.gate.accept or _accepted(stored.comparisons) != _accepted(comparisons):
        text = f"its accepted differences do not follow from the trials and {state.DEFINITION}"
        yield Finding(gates.FILE, "untrue", text)
    if decision.answer != stored.answer:
        text = f"the decision recomputed from the trials is '{decision.answer}', not '{stored.answer}'"
        yield Finding(gates.FILE, "untrue", f"{text}: {decision.reasons[0]}")


def _accepted(comparisons: Iterable[Mapping[str, Any]]) -> list[Any]:
    return [one.get("waiver") for one in comparisons if one.get("status") == "accepted"]


def _compare_trials(listed: Iterable[Result], derived: Iterable[Result]) -> Iterator[Finding]:
    """Compare the trials that are ``listed`` in ``gate.json`` with those ``derived`` from the trial folders.

    ``Result.run`` names a trial's folder. Trials without one are skipped.
    """
    unlisted_by_run = {result.run: result for result in derived}
    for entry in listed:
        if not entry.run:
            continue
        recomputed = unlisted_by_run.pop(entry.run, None)
        if recomputed is None:
            yield Finding(gates.FILE, "untrue", f"{entry.trial} refers to missing run '{entry.run}'")
        elif _comparable_fields(recomputed) != _comparable_fields(entry):
            text = (
                f"{entry.trial} is {recomputed.outcome} in {gates.TRIALS}/{entry.run}, "
                f"which does not match its entry ({entry.outcome})"
            )
            yield Finding(gates.FILE, "untrue", text)
    # ``gate.json`` may omit only held trials.
    for unlisted in unlisted_by_run.values():
        if unlisted.run and not unlisted.held:
            text = f"it omits {gates.TRIALS}/{unlisted.run}, which is {unlisted.outcome}"
            yield Finding(gates.FILE, "untrue", text)


def _verify_coverage(
    gate: Path, result: Result, required: Collection[str], *, allow_exec: bool
) -> Iterator[Finding]:
    """Yield a finding if a trial claims that it would have caught a defect, but its journal disagrees.

    A gate's ``covers`` rule lists the defects (``required``) that its trials must be able to detect. The
    blind-spot analysis is repeated to check this trial's claims. A control trial is skipped.
    """
    claimed = [defect for defect in required if defect in result.covered]
    is_control_trial = result.trial.undisturbed
    if not claimed or is_control_trial:
        return
    run = f"{gates.TRIALS}/{result.run}"
    try:
        scenario = stored_scenario(read_bounded(gate / run / "scenario.yaml") or b"", allow_exec=allow_exec)
        journal = Reader(gate / run / "journal.jsonl")
        recomputed = with_blind_spots(judge(scenario, journal), scenario, journal, requested=True)
    except ManifestError, JournalError, ValueError, TypeError, RecursionError:
        return  # The comparison of the trial's verdict has reported this.
    names = covered(recomputed.would_have_caught, recomputed.blind_spots)
    if missed := [defect for defect in claimed if defect not in names]:
        text = f"recomputed from the journal, the trial does not cover: {', '.join(missed)}"
        yield Finding(f"{run}/verdict.json", "untrue", text)


def _comparable_fields(result: Result) -> tuple[Any, ...]:
    """Return the parts of a trial's result that ``gate.json`` must state as the trial's own folder does.

    These are the outcome, each recovery's time and deadline, and the predicates that were violated although
    the gate's ``never`` rule forbids that.
    """
    recovered = {
        name: (_rounded(recovery.seconds), recovery.within_s) for name, recovery in result.recoveries.items()
    }
    violated_predicates = result.broken
    return result.outcome, recovered, violated_predicates
