"""Derive the results of a campaign from its trial records and run folders."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from runner.campaigns import trial_identity
from runner.campaigns.model import GateTrial, Outcome, Result
from runner.campaigns.trials import rejudging, trial_records, waiver_changes
from runner.campaigns.trials.symptoms import damage_in
from runner.campaigns.trials.trial_records import TRIALS, Attempt, TrialExit
from runner.campaigns.trials.trial_results import from_json, read_result, verdict_of
from runner.campaigns.trials.waiver_changes import WaiverRecord, WaiverSections
from runner.input_files import read_bytes
from runner.records.exit_codes import ABORTED, HELD, INCONCLUSIVE, NOT_HEALED, VIOLATED
from runner.records.run_directory import RunDirectory

LOST = "the trial was started but left no verdict: it was killed, or is still running"


@dataclass(frozen=True)
class Entry:
    """A started trial and what its folder shows. ``problem``: why the folder cannot be trusted."""

    attempt: Attempt
    result: Result
    problem: str = ""
    as_run: Outcome | None = None
    """The trial's own outcome, if ``result`` is the one under the gate's changed waivers."""
    is_missing: bool = False
    """Whether the trial cannot count under those waivers."""
    scenario: bytes = b""
    """Its ``scenario.yaml`` with those waivers."""

    @property
    def is_interrupted(self) -> bool:
        """Whether the trial runs again: it is missing, or was inconclusive when its campaign stopped it."""
        if self.is_missing:
            return True
        ending = self.attempt.ending
        # Without a record of the trial's exit, the run's own folder tells whether it was interrupted.
        stopped = ending.cancelled if ending else self.result.ended == "interrupt"
        stopped |= self.attempt.trial.is_extra and self.result.ended in ("interrupt", "")  # by the budget
        is_conclusive = self.result.counts
        return stopped and not is_conclusive and self.result.exit_code == ABORTED


@dataclass
class History:
    """Every trial of a campaign by sequence number, and the problems of its folder as a whole."""

    entries: dict[int, Entry] = field(default_factory=dict)
    damage: list[str] = field(default_factory=list)
    waivers: Sequence[WaiverRecord] = ()
    folder: Path | None = None
    """The campaign's folder, if its trials may be judged again."""

    @property
    def problems(self) -> list[str]:
        """The reasons why some started trials have no trustworthy result."""
        return [*self.damage, *(entry.problem for entry in self.entries.values() if entry.problem)]

    @property
    def interrupted(self) -> list[Result]:
        """The trials that were stopped with the campaign, and do not count."""
        return [entry.result for _, entry in self._deciding if entry.is_interrupted]

    @property
    def on_previous(self) -> list[Result]:
        """The repeats of failed trials on the previous version."""
        repeats = (entry for entry in self.entries.values() if entry.attempt.trial.role == "previous")
        return [entry.result for entry in repeats if not entry.is_interrupted]

    @property
    def _deciding(self) -> list[tuple[int, Entry]]:
        return sorted(item for item in self.entries.items() if item[1].attempt.trial.role != "previous")

    @property
    def results(self) -> list[Result]:
        """The results of all trials that were not interrupted, in start order.

        Trials on an existing network can harm each other. For example, trial 3 holds, but trial 4 then finds
        the network unhealthy. Trial 3 is blamed for that, and is marked ``left_unhealthy``.

        An aborted trial is never blamed. If the very first trial finds the network unhealthy, it is an
        ordinary inconclusive trial.
        """
        by_sequence: dict[int, Result] = {}
        last_on_network: dict[str | None, int] = {}  # network → the sequence number of its latest trial
        for sequence, entry in self._deciding:
            by_sequence[sequence] = entry.result
            network = entry.attempt.network  # empty if the trial started a network of its own
            if network and entry.result.unhealthy and not entry.is_interrupted:
                previous_sequence = last_on_network.get(network)
                if previous_sequence is None:
                    by_sequence[sequence] = replace(entry.result, unhealthy=False)
                else:
                    previous = self.entries[previous_sequence].result
                    # A predecessor that found the network unhealthy too cannot be the cause.
                    if not previous.unhealthy and previous.exit_code != ABORTED:
                        by_sequence[previous_sequence] = replace(previous, left_unhealthy=True)
            # A trial that was interrupted before its steady state has injected no faults.
            if entry.result.began or not (entry.is_interrupted or entry.result.unsupported):
                last_on_network[network] = sequence
        return [
            result
            for sequence, result in by_sequence.items()
            if result.left_unhealthy or not self.entries[sequence].is_interrupted
        ]


def read_history(campaign: Path, *, never: Sequence[str] = (), as_run: bool = False) -> History:
    """Read all trials in a campaign's folder, and describe any damage to that folder.

    Each trial has a record, which the campaign wrote, and a run folder. A missing record counts as damage.
    ``never`` names the predicates that no trial may violate. Trials are judged with the gate's latest
    waivers, unless ``as_run`` is set.
    """
    listed = _listed(campaign)  # first, because a running campaign lists a trial after it has recorded it
    records, damage = trial_records.read(campaign)
    damage += _unrecorded(listed, records)
    for run in _runs_without_record(campaign, records):
        result = read_result(GateTrial(series=run, number=1), campaign / TRIALS / run)
        damage.append(f"{TRIALS}/{run} ({result.outcome}) has no record in {trial_records.FOLDER}/")
    waivers, problems = waiver_changes.read(campaign)
    entries = {record.sequence: read_entry(campaign, record, never) for record in records}
    for sequence, entry in entries.items() if waivers and not as_run else ():
        sections = waivers[-1].series.get(entry.attempt.trial.series)
        if sections and sequence <= waivers[-1].after and entry.result.run:
            entries[sequence] = _with_waivers(campaign / TRIALS / entry.result.run, entry, sections, never)
    return History(entries, [*damage, *problems], waivers, None if as_run else campaign)


def _runs_without_record(campaign: Path, records: Sequence[Attempt]) -> list[str]:
    """Return the sorted names of the campaign's run folders to which no record refers."""
    recorded_runs = {record.run for record in records}
    run_folders = (campaign / TRIALS).glob("*/")
    return sorted(folder.name for folder in run_folders if folder.name not in recorded_runs)


def unrecorded(campaign: Path) -> list[str]:
    """Describe the trials that the campaign's last result lists, but whose records are gone."""
    return _unrecorded(_listed(campaign), trial_records.read(campaign)[0])


def _unrecorded(listed: Sequence[Result], records: Sequence[Attempt]) -> list[str]:
    recorded_trials = {record.trial for record in records if record.trial.role != "previous"}
    return [
        f"the record of {r.trial} ({r.outcome}) is missing" for r in listed if r.trial not in recorded_trials
    ]


def _listed(campaign: Path) -> list[Result]:
    """Return the results in ``gate.json`` or ``sweep.json``. These are caches, and may be damaged."""
    try:
        return [from_json(entry) for entry in trial_records.listed(campaign)]
    except OSError, ValueError, LookupError, TypeError, AttributeError, ArithmeticError:
        return []


def read_entry(campaign: Path, attempt: Attempt, never: Sequence[str]) -> Entry:
    """Read the result of a started trial from its run folder, and check it against the trial's record.

    ``attempt`` is that record, which the campaign wrote. A trial whose folder is missing is inconclusive. If
    the folder contradicts the record, the entry's ``problem`` says how.

    ``never`` names the predicates that no trial may violate.
    """
    ending = attempt.ending  # how the trial exited; None if that was not recorded
    folder = campaign / TRIALS / attempt.run
    message = (ending.message if ending else "") or LOST
    # The folder name comes from a file, so do not let it lead outside the campaign.
    is_inside_campaign = (
        attempt.run not in ("", ".", "..") and "/" not in attempt.run and not folder.is_symlink()
    )
    if is_inside_campaign and folder.is_dir():
        result = read_result(attempt.trial, folder, never=never, message=message)
        result = replace(result, identity=trial_identity.of_run(folder))
    else:
        result = Result(attempt.trial, "", "inconclusive", ABORTED, (message,), unchecked=tuple(never))
    return _entry(attempt, ending, result)


def _entry(attempt: Attempt, ending: TrialExit | None, result: Result) -> Entry:
    problem = ""
    if ending:
        problem = _mismatch(attempt, ending, result)
        result = _with_recorded_exit(result, ending)
    result = _reclassify_failed_start(attempt, result)
    if assessment := attempt.assessment:
        result = replace(result, unhealthy=assessment.unhealthy, left_unhealthy=assessment.left_unhealthy)
        if assessment.confirms_never and result.outcome == "held":
            result = replace(result, unchecked=())
    return Entry(attempt, result, problem)


def _with_waivers(folder: Path, entry: Entry, sections: WaiverSections, never: Sequence[str]) -> Entry:
    """Return a trial's entry under other waivers. A failure stands unless it is seen to be waived."""
    stored = amended = b""
    try:
        stored = read_bytes(RunDirectory(folder).scenario)
        amended = rejudging.amended_scenario(stored, sections)
        if stored != amended:
            result = replace(entry.result, identity=trial_identity.of_run(folder, amended))
            entry = replace(entry, result=result, scenario=amended)
        if entry.problem or not rejudging.is_concerned(stored, amended):
            return entry
        return replace(_judged_again(folder, entry, amended, never), scenario=amended)
    except rejudging.UNREADABLE as error:
        if not entry.result.held or (amended and rejudging.only_adds(stored, amended)):
            return entry
        return _missing(replace(entry, as_run="held"), f"it cannot be judged again: {error}")


def _judged_again(folder: Path, entry: Entry, amended: bytes, never: Sequence[str]) -> Entry:
    attempt, ending, earlier, original = entry.attempt, entry.attempt.ending, entry.result, None
    with suppress(OSError, ValueError):
        original = verdict_of(RunDirectory(folder))
    judgement = rejudging.judge_again(folder, amended, original)
    verdict = judgement.verdict
    if original is None or not {one.kind for one in earlier.damage} <= {
        one.kind for one in damage_in(original)
    }:
        return replace(entry, result=replace(earlier, damage=earlier.damage or damage_in(verdict)))
    result = read_result(attempt.trial, folder, never=never, judgement=judgement)
    if ending:
        waived = {one.check for one in verdict.waivers}
        ending = replace(
            ending,
            outcome=result.outcome,
            exit_code=verdict.exit_code
            if ending.exit_code in (HELD, VIOLATED, INCONCLUSIVE)
            else ending.exit_code,
            broken=tuple(name for name in ending.broken if name not in waived),
            damage=(),
        )
    entry = replace(
        _entry(attempt, ending, replace(result, identity=earlier.identity)), as_run=earlier.outcome
    )
    has_failed = "violated" in (verdict.verdict, entry.result.outcome)
    if has_failed or entry.result.exit_code == NOT_HEALED or entry.is_interrupted:
        return entry
    if result.ended == "violated" or (original.verdict == "violated" and result.ended != "plan"):
        return _missing(entry, "it ended early, at a failure that is now waived")
    if result.gaps or result.obstacle:  # the engine found these, and the judge only repeats them
        return _missing(entry, "it ended before its first fault")
    return _missing(entry, judgement.lacks) if judgement.lacks else entry


def _missing(entry: Entry, reason: str) -> Entry:
    result = replace(entry.result, outcome="inconclusive", exit_code=ABORTED, reasons=(reason,))
    return replace(entry, result=result, is_missing=True)


def _with_recorded_exit(result: Result, ending: TrialExit) -> Result:
    """Combine the ``result`` in a trial's run folder with what the campaign recorded when the trial exited.

    The folder may have been damaged since. So a recorded violation stands, even if the folder no longer shows
    it.
    """
    # A trial that exited as inconclusive had written its journal to the end. If the journal has no end now,
    # events were lost, and they may have shown a violation or a crash.
    journal_has_end = bool(result.ended)
    journal_is_lost = ending.exit_code == INCONCLUSIVE and not journal_has_end
    return replace(
        result,
        outcome="violated" if ending.outcome == "violated" else result.outcome,
        exit_code=ending.exit_code,
        failed_start=result.failed_start or ending.nodes_missing,
        may_have_crashed=result.may_have_crashed or (journal_is_lost and "no_crash" in result.unchecked),
        is_unreadable=result.is_unreadable or journal_is_lost,
        broken=tuple(sorted({*result.broken, *ending.broken})),
        starved=bool(ending.starved_among) and ending.outcome == result.outcome == "inconclusive",
        damage=result.damage or ending.damage,
        unsupported=result.unsupported or ending.unsupported,
    )


def _mismatch(attempt: Attempt, ending: TrialExit, result: Result) -> str:
    """Return why a trial's result contradicts its record or cannot be trusted, or an empty string."""
    folder_reveals_violation = ending.outcome == "inconclusive" and result.outcome == "violated"
    if ending.outcome == result.outcome or folder_reveals_violation:
        # A conclusive result (``counts``) cannot be trusted if source files were edited during the trial.
        is_edited = ending.edited and result.counts
        return f"{ending.edited[0]} changed while {attempt.trial} ran" if is_edited else ""
    state = f"is now {result.outcome}" if result.run else "is missing"
    return f"{attempt.trial} was recorded as {ending.outcome}, but {TRIALS}/{attempt.run} {state}"


def _reclassify_failed_start(attempt: Attempt, result: Result) -> Result:
    """Decide what it means if a trial's network never reached the steady state (``failed_start``).

    Directly after a reset, the network should have started, so the trial is a violation. Otherwise, if the
    trial used an existing network, the result is marked ``unhealthy``: an earlier trial may have broken that
    network.
    """
    if result.failed_start and attempt.after_reset:
        reason = f"the network did not start after a reset: {'; '.join(result.reasons[:1])}"
        return replace(result, outcome="violated", unhealthy=False, reasons=(reason, *result.reasons[1:]))
    return replace(result, unhealthy=result.failed_start and bool(attempt.network))
