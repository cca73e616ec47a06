"""The entry point of every trial's subprocess. It reads a ``TrialRequest``; see ``run_process``.

The caller's event loop, threads and debugger can thus neither delay sampling nor prevent the heal.
"""

from __future__ import annotations

import atexit
import gc
import select
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any

from faults.fault import catalogue
from runner.api.diagnostic_log import diagnostic_log
from runner.api.errors import InputError, SeatrialError
from runner.api.export_targets import open_exports
from runner.api.loading import plan_problems, refuse, with_example_hint
from runner.api.trial import complete_trial, placeholder_verdict
from runner.engine.control.run_process import emit, serve
from runner.engine.exec_policy import exec_problems
from runner.engine.run import Listener, run_scenario
from runner.engine.stop_signals import Stop
from runner.engine.trial_request import TrialRequest
from runner.judge.verdict.outcome import fault_summary
from runner.networks import drivers
from runner.networks.base import NetworkError
from runner.plan import edits
from runner.records.exit_codes import ABORTED
from runner.records.journal import JournalError
from runner.records.run_directory import DirectoryError, RunDirectory
from runner.reports.formatting import Paint, clean
from runner.reports.progress import ProgressReporter
from runner.scenario import load
from runner.scenario.document.file_kinds import is_bare_network, top_level_keys
from runner.scenario.model import Scenario, StepFields
from runner.verification.claim import claims

_LATE_IMPORTS = (
    *("runner.networks.local", "runner.chaostoolkit.journal", "runner.reports.junit"),
    *("runner.reports.html.run", "msgspec"),
)
_TEMPLATES = ("run", "frame", "spread", "list", "logs", "propagation", "peers")
_SAMPLE = {
    "seatrial": 1,
    "network": {"driver": "local", "nodes": {"count": 2, "run": ["true"]}},
    "expect": [{"always": "no_crash"}],
}


def _run(task: Mapping[str, Any], stop: Stop) -> dict[str, Any]:
    """Run the trial that ``task`` requests, and return its outcome, or the error that prevented it.

    The optional ``task["events"]`` is a pipe to the parent process, which exports the journal events.
    """
    request = TrialRequest.from_json({key: value for key, value in task.items() if key != "events"})
    try:
        with open_exports((), task.get("events")) as exports:
            outcome = _run_trial(request, stop, [exports.feed] if exports else [])
            # ``document`` is the verdict. The placeholder of a trial without one has no ``run`` key.
            if exports and "run" in outcome.get("document", ()):
                exports.emit_verdict(outcome["document"])
            return outcome
    except SeatrialError as error:
        return {"exit_code": error.exit_code, "problems": error.reasons}
    except (NetworkError, DirectoryError, JournalError) as error:
        return {"exit_code": ABORTED, "message": str(error)}


def _run_trial(request: TrialRequest, stop: Stop, listeners: list[Listener]) -> dict[str, Any]:
    """Run a trial, emit its progress to the parent, write its reports, and return its outcome."""
    scenario, out = _load(request), Path(request.out)
    if request.network_only:  # otherwise the first injection of each kind would wait for its validator
        StepFields.model_rebuild()
        for fault in catalogue().builtin.values():
            fault.model_rebuild()
    reporter = ProgressReporter() if request.progress else None

    def listen(event: Mapping[str, Any]) -> None:
        if event["event"] == "run":
            emit(run=str((out / event["run"]).absolute()))
        if reporter:
            for line in reporter.feed(event):
                emit(note=line.show(Paint(False)))  # without colours
        for listener in listeners:
            listener(event)

    with ExitStack() as stack:
        if request.verbose:
            listeners.append(stack.enter_context(diagnostic_log(scenario, out)))
        outcome = run_scenario(scenario, out=out, options=request.options, listener=listen, stop=stop)
    verdict = outcome.verdict
    final_outcome: dict[str, Any] = {
        "exit_code": outcome.exit_code,
        "message": outcome.message,
        "problems": outcome.problems,
        "verdict": verdict.verdict if verdict else None,
        "reasons": verdict.reasons if verdict else (),
    }
    if verdict and not verdict.expectations:  # then the faults are all that the run shows
        final_outcome["faults"] = fault_summary(verdict.faults)
    if not request.reports:
        return final_outcome
    # A ``led`` run is driven by its caller, which has added steps and expectations to the stored scenario.
    if request.options.led and outcome.directory:
        scenario = load(RunDirectory(outcome.directory).scenario).scenario or scenario
    result = complete_trial(scenario.name, scenario, outcome, warn=lambda text: emit(note=text))
    return {**final_outcome, "document": result.verdict or placeholder_verdict(result)}


def _load(request: TrialRequest) -> Scenario:
    """Load and validate the scenario as ``seatrial run`` does. Raises InputError and NetworkError."""
    options, source = request.options, request.scenario
    # ``source`` is either the path of a scenario file, or the scenario itself as a mapping.
    content = Path(source) if isinstance(source, str) else source
    if request.network_only:  # the caller wants only the network, without the scenario's timeline
        content = _as_scenario(content)
    loaded = load(
        content,
        file=source if isinstance(source, str) else request.label,
        params=request.params,
        sets=[f"{path}={value}" for path, value in request.sets.items()],
        network=request.network or None,
        survey=drivers.survey,
        allow_exec=options.allow_exec,
    )
    for line in loaded.notes:
        emit(note=clean(line))
    if (scenario := loaded.scenario) is None:
        raise InputError(*(str(with_example_hint(problem)) for problem in loaded.problems))
    if request.network_only:
        try:
            scenario = edits.without_steps(scenario)
        except edits.InvalidStep as error:
            raise InputError(f"{scenario.file}: network() ignores the file's timeline: {error}") from None
    # Reject external programs unless they are allowed, then plans that cannot run. ``refuse`` raises
    # InputError if it is given any problem.
    refuse([] if options.allow_exec else exec_problems(scenario))
    planning_errors, _ = plan_problems(Path(scenario.file), scenario, options.seed)
    refuse(planning_errors)
    return scenario


def _as_scenario(content: Path | Mapping[str, Any]) -> Path | Mapping[str, Any]:
    """Wrap a file or mapping that describes only a network in a minimal scenario; keep a scenario as is."""
    keys = top_level_keys(content) if isinstance(content, Path) else content.keys()
    if not is_bare_network(keys):
        return content
    return {"seatrial": 1, "network": str(content.absolute()) if isinstance(content, Path) else content}


def warm_up(until: Callable[[], object] = lambda: False) -> None:
    """Preload modules, validators and templates to speed up the trial, and stop early at ``until``."""
    steps: list[Callable[[], object]] = [
        *(partial(import_module, name) for name in _LATE_IMPORTS),
        claims,
        partial(load, _SAMPLE),  # builds the validators
        *(partial(_compile_template, f"{name}.html") for name in _TEMPLATES),
    ]
    for step in steps:
        if until():
            return
        step()


def _compile_template(name: str) -> None:
    from runner.reports.html.rendering import compile_templates

    compile_templates(name)


def main() -> None:
    """Run the trial whose request arrives on stdin, and exit with its code."""
    atexit.register(gc.freeze)  # skips a full garbage collection at shutdown
    serve(_run, orphaned="the Python process that started the run has ended")


if __name__ == "__main__":
    warm_up(until=lambda: select.select([0], [], [], 0)[0])  # the request is readable
    main()
