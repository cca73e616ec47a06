"""The subprocess in which the API runs a trial: ``python -m runner.api.trial_process``.

The caller's event loop, threads and debugger can thus neither delay sampling nor prevent the heal.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from runner.api.errors import InputError, SeatrialError
from runner.api.loading import plan_problems, with_example_hint
from runner.api.trial import complete_trial
from runner.engine.control.run_process import emit, serve
from runner.engine.exec_policy import exec_problems
from runner.engine.run import Listener, RunOptions, run_scenario
from runner.engine.stop_signals import Stop
from runner.networks import drivers
from runner.networks.base import NetworkError
from runner.plan import edits
from runner.records.exit_codes import ABORTED
from runner.records.journal import JournalError
from runner.records.run_directory import DirectoryError, RunDirectory
from runner.reports.formatting import Paint, clean
from runner.reports.progress import ProgressReporter
from runner.scenario import load
from runner.scenario.file_kinds import top_level_keys
from runner.scenario.model import Scenario


def _run(given: Mapping[str, Any], stop: Stop) -> dict[str, Any]:
    options, out = RunOptions(**given["options"]), Path(given["out"])
    try:
        scenario = _load(given, options)
        listener = _listener(out, progress=given["progress"])
        outcome = run_scenario(scenario, out=out, options=options, listener=listener, stop=stop)
    except SeatrialError as error:
        return {"exit_code": error.exit_code, "problems": error.reasons}
    except (NetworkError, DirectoryError, JournalError) as error:
        return {"exit_code": ABORTED, "message": str(error)}
    if options.led and outcome.directory:  # the caller has added steps and expectations
        scenario = load(RunDirectory(outcome.directory).scenario).scenario or scenario
    result = complete_trial(scenario.name, scenario, outcome, warn=lambda text: emit(note=text))
    problems = [*outcome.problems, *(outcome.verdict.reasons if outcome.verdict else ())]
    message = "" if any(result.message in problem for problem in problems) else result.message
    return {"exit_code": result.exit_code, "message": message, "problems": problems}


def _load(given: Mapping[str, Any], options: RunOptions) -> Scenario:
    """Load and validate the scenario as ``seatrial run`` does. Raises InputError and NetworkError."""
    source, file = given["scenario"], None
    if isinstance(source, str):
        file = source
        source = Path(file)
    keys = top_level_keys(source) if file else source.keys()
    if options.led and keys and keys.isdisjoint({"seatrial", "network"}):  # only a network
        source = {"seatrial": 1, "network": str(source.absolute()) if file else source}
    loaded = load(
        source,
        file=file,
        params=given["params"],
        sets=given["sets"],
        network=given["network"],
        survey=drivers.survey,
        allow_exec=options.allow_exec,
    )
    for line in loaded.told:
        emit(note=clean(line))
    if (scenario := loaded.scenario) is None:
        raise InputError(*(str(with_example_hint(problem)) for problem in loaded.problems))
    if options.led:
        try:
            scenario = edits.without_steps(scenario)
        except edits.InvalidStep as error:
            raise InputError(f"{scenario.file}: network() ignores the file's timeline: {error}") from None
    problems = [] if options.allow_exec else exec_problems(scenario)
    if problems := problems or plan_problems(Path(scenario.file), scenario, options.seed)[0]:
        raise InputError(*(str(problem).replace("--allow-exec", "allow_exec=True") for problem in problems))
    return scenario


def _listener(out: Path, *, progress: bool) -> Listener:
    reporter = ProgressReporter()

    def listen(event: Mapping[str, Any]) -> None:
        if event["event"] == "run":
            emit(run=str((out / event["run"]).absolute()))
        for line in reporter.feed(event) if progress else ():
            emit(note=line.show(Paint(False)))

    return listen


if __name__ == "__main__":
    serve(_run, orphaned="the Python process that started the run has ended")
