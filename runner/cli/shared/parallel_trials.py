"""``run --jobs N``: runs up to N trials at a time."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from runner.api.trial import TrialResult
from runner.campaigns.model import GateTrial
from runner.campaigns.trials.trial_pool import TrialPool
from runner.campaigns.trials.trial_processes import EventCallback, Processes, ProcessExit
from runner.cli.shared import console
from runner.cli.shared.trial_results import TrialOptions
from runner.engine.trial_request import TrialRequest
from runner.records import exit_codes


def run_all(
    files: Sequence[Path],
    options: TrialOptions,
    extra: Sequence[str],
    *,
    jobs: int,
    fail_fast: bool,
    shared: Sequence[str],
    heard: EventCallback | None = None,
    template: TrialRequest | None = None,
) -> tuple[list[TrialResult], bool]:
    """Run one trial for each entry of ``files``, up to ``jobs`` at a time, each in a subprocess.

    Return the results in the order of ``files``, and whether a signal stopped the trials. A trial that never
    started has no result.

    ``shared[i]`` names the existing network that ``files[i]`` uses, if any; trials on the same network run
    one after another. ``template`` has the settings common to all trials, and ``extra`` further command-line
    flags. ``heard`` is called with the events of every trial.
    """
    results: dict[int, TrialResult] = {}
    template = template or TrialRequest(scenario="", out=str(options.out), options=options.engine)
    waiting = list(range(len(files)))  # the indexes of the files that have not been started
    with Processes[GateTrial](heard, side_by_side=True) as processes:
        pool = TrialPool(processes, jobs, arguments=extra, note=console.note)
        # After a signal or a failure of the pool, only wait for the trials that are running.
        while pool.is_busy or (waiting and not (processes.stopped or pool.failure)):
            _start_waiting_trials(pool, waiting, files, shared, template)
            for ended in pool.wait():
                result = _trial_result(ended.key.series, ended)
                results[ended.key.number] = result
                if not options.quiet:
                    _note_progress(result, finished=len(results), total=len(files))
                if fail_fast and result.exit_code:
                    waiting.clear()
    if len(results) < len(files):
        console.note(f"seatrial: {len(files) - len(results)} of {len(files)} trials were not started")
    if processes.stopped:
        console.note(f"seatrial: ended by {processes.stopped}; the trials that ran have healed")
    return [results[number] for number in sorted(results)], bool(processes.stopped)


def _start_waiting_trials(
    pool: TrialPool,
    waiting: list[int],
    files: Sequence[Path],
    networks: Sequence[str],
    template: TrialRequest,
) -> None:
    """Start each waiting trial that the pool accepts, and remove it from ``waiting``.

    ``waiting`` has indexes into ``files`` and ``networks``, which names each file's existing network, if any.
    """
    for index in list(waiting):
        # The pool identifies a trial by its series, here the file's path, and its number.
        trial = GateTrial(str(files[index]), index + 1)
        if not pool.has_room():
            continue
        request = replace(template, scenario=trial.series)
        if pool.offer(trial, request, networks[index]):
            waiting.remove(index)


def _note_progress(result: TrialResult, *, finished: int, total: int) -> None:
    """Print a trial's outcome, and how many trials have finished."""
    outcome = result.verdict["verdict"] if result.verdict else "no verdict"
    console.note(f"{finished} of {total}  {result.label}: {outcome} (exit {result.exit_code})")


def _trial_result(label: str, ended: ProcessExit[GateTrial]) -> TrialResult:
    """Convert a subprocess's exit into a trial result. A trial that a signal killed is aborted."""
    verdict: dict[str, Any] | None = None
    with suppress(ValueError):
        verdict = json.loads(ended.out)
    code = ended.code
    message = ended.last_error_line if code else ""
    if code < 0:
        code, message = exit_codes.ABORTED, f"the trial's process was killed by signal {-code}"
    return TrialResult(label, code, verdict, directory=None, message=message)
