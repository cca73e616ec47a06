"""Resolves the state, network and baseline of a new or resumed gate. Errors are ``SetupError``."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from runner.campaigns.errors import SetupError
from runner.campaigns.gate import baselines, state
from runner.campaigns.gate.candidate.shared_trials import scenario_names
from runner.campaigns.gate.folder import FILE, GateFolderError
from runner.campaigns.gate.gate_file import LAST
from runner.campaigns.gate.state import GateState
from runner.campaigns.model import Baseline, Gate
from runner.redaction import placeholders
from runner.redaction.advice import secrets_request
from runner.scenario.document.secrets import resupplied


def load_resumed(file: Path) -> tuple[Path | None, GateState | None]:
    """Return the folder and state of the gate to resume, or (None, None) if ``file`` is a gate file."""
    if not (file.is_dir() or file.name == FILE):
        return None, None
    path = file if file.is_dir() else file.parent
    try:
        return path, state.load(path, as_run=True)
    except GateFolderError as error:
        raise SetupError(str(error)) from error


def resumed_network(stored: Gate, given: Path | None) -> Path | None:
    """Return the network file that a resumed gate began with, which cannot change."""
    if given and given.resolve() != Path(stored.network).resolve():
        raise SetupError(f"--network {given}: a gate resumes on the network it began with; start a new gate")
    return Path(stored.network) if stored.network else None


def resumed_scenarios(stored: Gate, only: Sequence[str]) -> Sequence[str]:
    """Return the scenarios to which a resumed gate is restricted, which cannot change."""
    if only and {*scenario_names(only)} != {*stored.only}:
        raise SetupError(
            f"--only {only[0]}: a gate resumes with the scenarios it began with; start a new gate, "
            "with its gate file or --network in place of the folder"
        )
    return stored.only


def resumed_params(
    stored: Gate, given: Mapping[str, str], again: Callable[..., str] | None = None
) -> Mapping[str, str]:
    """Return the parameters that a resumed gate began with, which cannot change.

    Secrets must be given again; the command that ``again`` builds is then advised.
    """
    params, changed = resupplied(stored.params, given)
    if changed:
        raise SetupError(
            f"--param {changed[0]}: a gate resumes with the values it began with; start a new gate"
        )
    if labels := placeholders.unknown_in(params):
        raise SetupError(secrets_request(labels, again))
    return params


def choose_baseline(
    named: str,
    gate: Gate,
    out: Path,
    own: Path | None,
    stored: GateState | None,
    *,
    note: Callable[[str], None],
) -> tuple[Gate, Baseline | None]:
    """Return the gate with its baseline's path filled in, and that baseline, if there is one.

    The baseline is an earlier gate whose recovery times this one is compared with. A resumed gate keeps the
    baseline that it began with, so a retry cannot drop it.

    ``named`` is the value of ``--baseline``: a path, ``last``, ``none`` or empty. ``out`` is the folder of
    earlier gates. ``own`` and ``stored`` are a resumed gate's folder and state, and None for a new gate.
    """
    if stored and stored.baseline:
        if named.lower() == baselines.NONE:
            raise SetupError(f"--baseline {named}: this gate began with a baseline; start a new gate")
        if named.lower() in ("", LAST):
            if stored.baseline.regressed is None:  # its figures are stored
                return replace(gate, baseline=stored.gate.baseline), stored.baseline
            named = stored.gate.baseline  # read the figures again from the baseline's path
    if not named and not stored:  # only a new gate takes the baseline that its file names
        named = gate.baseline
    return _load_baseline(named, gate, out, own, note)


def _load_baseline(
    choice: str, gate: Gate, out: Path, resumed_folder: Path | None, note: Callable[[str], None]
) -> tuple[Gate, Baseline | None]:
    """Find and read the baseline, the earlier gate to compare with. Raises SetupError.

    Return the gate with the baseline's path filled in, and the baseline, or None if there is none.

    ``choice`` is a path, ``last``, ``none`` or empty. Look for earlier gates in ``out`` or, if this gate is
    resumed, beside its ``resumed_folder``. Warnings about the baseline go to ``note``.
    """
    try:
        gates_folder = resumed_folder.absolute().parent if resumed_folder else out
        path = baselines.locate(choice, gate, gates_folder, resumed_folder)
        baseline = baselines.read(path) if path else None
    except GateFolderError as error:
        raise SetupError(str(error)) from error
    if path is None and choice.lower() == LAST:
        note(f"{out}: no baseline: gate '{gate.name}' has no earlier 'launch' decision")
    for warning in baselines.warnings(gate, baseline):
        note(f"warning: {warning}")
    return replace(gate, baseline=str(path.absolute()) if path else ""), baseline
