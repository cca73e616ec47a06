"""``run --jobs N``: runs up to N trials at a time, as ``seatrial run --json --quiet`` subprocesses."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from runner.campaigns.trial_processes import EventCallback, Processes, ProcessExit, seatrial
from runner.cli.shared import console
from runner.cli.shared.trial_results import TrialOptions, TrialResult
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
) -> tuple[list[TrialResult], bool]:
    """Run every file, including repeats; return the results and whether a signal stopped them.

    ``shared`` names each file's existing network, if any; trials on the same network run serially. ``heard``
    receives all events. Results keep the input order and omit trials that never started.
    """
    results: dict[int, TrialResult] = {}
    waiting = list(range(len(files)))
    busy: dict[int, str] = {}
    with Processes[int](heard, side_by_side=True) as processes:
        while busy or (waiting and not processes.stopped):
            for i in [] if processes.stopped else list(waiting):
                if len(busy) < jobs and (not shared[i] or shared[i] not in busy.values()):
                    processes.start_trial(i, _argv(files[i], options, extra))
                    busy[i] = shared[i]
                    waiting.remove(i)
            for ended in processes.wait():
                busy.pop(ended.key)
                results[ended.key] = done = _trial_result(str(files[ended.key]), ended)
                if not options.quiet:
                    word = done.verdict["verdict"] if done.verdict else "no verdict"
                    console.note(
                        f"{len(results)} of {len(files)}  {done.label}: {word} (exit {done.exit_code})"
                    )
                if fail_fast and done.exit_code:
                    waiting.clear()
    if len(results) < len(files):
        console.note(f"seatrial: {len(files) - len(results)} of {len(files)} trials were not started")
    if processes.stopped:
        console.note(f"seatrial: ended by {processes.stopped}; the trials that ran have healed")
    return [results[i] for i in sorted(results)], bool(processes.stopped)


def _argv(file: Path, options: TrialOptions, extra: Sequence[str]) -> list[str]:
    words = ["--out", str(options.out), *extra]
    if options.lease_s is not None:
        words += ["--lease", f"{options.lease_s:.3f}s"]
    words += [] if options.seed is None else ["--seed", str(options.seed)]
    words += [] if options.timeout_s is None else ["--timeout", f"{options.timeout_s:.3f}s"]
    return [*seatrial("run", str(file), "--json", "--quiet"), *words]


def _trial_result(label: str, ended: ProcessExit[int]) -> TrialResult:
    verdict: dict[str, Any] | None = None
    with suppress(ValueError):
        verdict = json.loads(ended.out)
    code, message = ended.code, ended.last_error_line
    if code < 0:
        code, message = exit_codes.ABORTED, f"the trial's process was killed by signal {-code}"
    return TrialResult(label, code, verdict, None, message)
