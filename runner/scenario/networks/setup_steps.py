"""Parsing and validation of the commands and file copies in ``network.setup``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from runner.scenario.document.parameters import ensure_list
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.model import Setup
from runner.scenario.problems import Loc


def read_setup(raw: Any, loc: Loc, context: Context) -> tuple[Setup, ...]:
    """Parse the setup steps at ``loc``, and add problems to the context's report."""
    steps = []
    for index, raw_step in enumerate(ensure_list(raw)):
        step_loc = (*loc, index) if isinstance(raw, list) else loc
        if not isinstance(raw_step, dict):
            context.report.add(
                step_loc, "a setup step must be a mapping, such as {run: [word, …]} or {copy: FROM, to: PATH}"
            )
            continue
        verbatim = restore_source_text(raw_step, step_loc, ("run", "copy", "to"), context)
        step = validate_model(Setup, verbatim, step_loc, context.report, what="'setup'")
        if step is None:
            continue
        collect(step, verbatim, step_loc, context)
        _check_setup_step(step, raw_step, step_loc, context)
        steps.append(step)
    return tuple(steps)


def _check_setup_step(step: Setup, raw: Mapping[str, Any], loc: Loc, context: Context) -> None:
    """Report a set-up step whose keys do not fit together, or that selects nodes at run time."""
    if (step.run is None) == (step.copy_ is None):
        context.report.add(loc, "a setup step needs either 'run' or 'copy' with 'to'", needs=("run", "copy"))
    elif step.run is None and step.to is None:
        context.report.add(loc, "'copy' needs 'to': the destination path", needs=("to",))
    elif step.run is not None and step.to is not None:
        context.report.add((*loc, "to"), "'to' applies only to 'copy', not to 'run'", key=True)
    elif step.run is not None and not step.run:
        context.report.add((*loc, "run"), "'run' is empty: give a command and its arguments")
    elif step.save is not None and step.run is None:
        context.report.add(
            (*loc, "save"), "'save' stores a command's output, so it requires 'run'", key=True, needs=("run",)
        )
    if step.within is not None and step.run is None:
        context.report.add(
            (*loc, "within"), "'within' retries a command, so it requires 'run'", key=True, needs=("run",)
        )
    for key in ("where", "pick", "by"):
        if key in raw:
            context.report.add((*loc, key), f"'{key}' is not allowed in 'setup': name the nodes", key=True)
