"""Validates a new or resumed parameter sweep. Errors are ``SetupError``."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path

from runner import input_files
from runner.advised_commands import command
from runner.campaigns.errors import SetupError
from runner.campaigns.gate.folder import GateFolderError
from runner.campaigns.gate.tally import short_list
from runner.campaigns.model import Gate, Result
from runner.campaigns.resume import changes
from runner.campaigns.sweeps.sweep import Sweep, read
from runner.limits import MAX_TRIALS
from runner.redaction import placeholders
from runner.redaction.advice import secrets_request
from runner.reports.formatting import count
from runner.scenario.document.secrets import conceal_params, file_hash, resupplied
from runner.scenario.loader import load
from runner.scenario.model import Scenario
from runner.scenario.problems import nearest_or_all


def swept_values(
    file: Path, scenario: Scenario, given: Mapping[str, str | list[str]]
) -> Mapping[str, list[str]]:
    """Return each parameter's distinct values, from ``--sweep`` or else from the scenario."""
    parameters = scenario.parameters
    for name in given:
        if name not in parameters:
            hint = nearest_or_all(name, parameters) if parameters else ": the scenario has none"
            raise SetupError(f"--sweep {name}: there is no parameter '{name}'{hint}")
    values_by_name = {
        name: [v.strip() for v in values.split(",") if v.strip()] if isinstance(values, str) else values
        for name, values in given.items()
    }
    if not values_by_name:
        values_by_name = {name: list(values) for name, values in scenario.sweep.items()}
    if not values_by_name or not all(values_by_name.values()):
        raise SetupError(
            f"{file}: no values to sweep: pass --sweep NAME=VALUE,VALUE or add 'sweep' to the file"
        )
    return {
        name: [
            conceal_params({name: value}, suffix=str(number))[name]
            for number, value in enumerate(dict.fromkeys(values), 1)
        ]
        for name, values in values_by_name.items()
    }


def check_size(sweep: Sweep, *, has_budget: bool) -> None:
    """Check a sweep against its budget and the limit on trials."""
    trials, times = sweep.trials, sweep.times
    if sum(map(len, sweep.values.values())) > MAX_TRIALS:
        raise SetupError(f"the sweep lists more values than the limit of {MAX_TRIALS:,} trials can cover")
    if trials is not None and trials < times:
        raise SetupError(
            f"--budget {trials} is too small: one combination needs {count(times, 'trial')} (--times)"
        )
    if not has_budget and sweep.combinations * times > MAX_TRIALS:
        raise SetupError(
            f"the sweep needs {sweep.combinations * times} trials, over the limit of {MAX_TRIALS:,}: "
            "set a --budget"
        )


def load_resumed(folder: Path, times: int | None) -> tuple[Sweep, tuple[Result, ...]]:
    """Load a sweep and its results for resuming; ``times`` overrides the trials per combination."""

    try:
        sweep, results = read(folder)
        content = input_files.read_bytes(Path(sweep.file))
        if sweep.sha256 not in (file_hash(content), hashlib.sha256(content).hexdigest()):
            raise SetupError(f"{sweep.file} has changed since the sweep started; start a new sweep")
    except GateFolderError as error:
        raise SetupError(str(error)) from error
    except OSError as error:
        raise SetupError(f"{sweep.file}: cannot be read: {error.strerror}") from error
    if times and sweep.trials is not None:
        raise SetupError(f"{folder}: --times cannot change in a sweep with a trial budget; start a new sweep")
    resumed = replace(sweep, times=times or sweep.times)
    if resumed.selected_combinations() != sweep.selected_combinations():
        raise SetupError(
            f"--times {times}: the sweep's combinations would change at the limit of {MAX_TRIALS:,} trials"
        )
    return resumed, results


def with_secrets(sweep: Sweep, given: Mapping[str, str], folder: Path, *, allow_exec: bool) -> Sweep:
    """Return a resumed sweep with the secrets that it did not store. ``given`` can change nothing else."""
    sets = [f"{path}={text}" for path, text in sweep.sets.items()]
    # Loading provides the secrets that the files themselves contain.
    load(Path(sweep.file), network=sweep.network or None, params=sweep.params, sets=sets)
    params, changed = resupplied(sweep.params, given, [sweep.sets, sweep.values])
    if changed:
        raise SetupError(f"{folder}: a resumed sweep keeps its original settings: only --times can change")
    if labels := placeholders.unknown_in([params, sweep.sets, sweep.values]):
        raise SetupError(secrets_request(labels, partial(command, "sweep", folder, allow_exec=allow_exec)))
    return replace(sweep, params=params)


def require_same_inputs(gate: Gate, folder: Path) -> None:
    """Raise SetupError if the trials in the folder ran with other inputs than new trials would."""
    if changed := changes(gate, folder):
        raise SetupError(
            f"{folder}: cannot resume, because inputs have changed: {short_list(changed)}; "
            "restore them, or start a new sweep"
        )
