"""Runs a trial from Python."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any, TypedDict, Unpack

from runner.api.arguments import assignments, duration, integer, require_linux, to_json
from runner.api.errors import error_of
from runner.api.loading import lease_seconds, parse_pairs, wall_seconds
from runner.api.stored_run import Run
from runner.engine.control.run_process import RunProcess
from runner.engine.run import RunOptions
from runner.engine.trial_request import CHILD, TrialRequest
from runner.records import exit_codes

Source = str | os.PathLike[str] | Mapping[str, Any]
"""A file, or its content as data."""


class Options(TypedDict, total=False):
    """The options of ``run`` and ``network``. Most match a flag of ``seatrial run``.

    A duration is a string, or a number of seconds.
    """

    params: Mapping[str, object]
    """Values by parameter, like ``--param``."""
    overrides: Mapping[str, object]
    """Values by path, like ``--set``: ``{"network.nodes.count": 20}``."""
    network: str | os.PathLike[str] | None
    seed: int | None
    out: str | os.PathLike[str]
    timeout: str | float | None
    lease: str | float | None
    allow_exec: bool
    progress: bool
    """Whether to print progress lines to standard error. Default: False."""


def run(
    scenario: Source,
    *,
    brief: bool = False,
    fail_early: bool = False,
    undisturbed: bool = False,
    **options: Unpack[Options],
) -> Run:
    """Run one trial and return it, whatever its verdict.

    ``scenario`` is a path, or the scenario as a dict. The run directory is that of ``seatrial run``. Unless
    ``brief`` is set, the last recovery is watched until its deadline. Raises InputError, RunError or
    NotHealedError. KeyboardInterrupt propagates after the heal.
    """
    __tracebackhide__ = True
    # When the trial may end early: once its verdict is decided, only once it is violated, or never.
    if brief:
        early = "decided"
    elif fail_early:
        early = "violated"
    else:
        early = ""
    process = start(scenario, options, early=early, undisturbed=undisturbed, watches_deadline=not brief)
    try:
        process.wait()
    except BaseException as error:
        abort(process, error)
        raise
    return finished_run(process)


def start(scenario: Source, options: Options, **engine: Any) -> RunProcess:
    """Validate the user's ``options``, and start a trial in a child process without waiting for it.

    ``engine`` holds fields of ``RunOptions`` that the calling API function sets itself, such as
    ``undisturbed=True``.
    """
    if unknown := sorted(options.keys() - Options.__optional_keys__):
        raise TypeError(f"unknown option '{unknown[0]}': use {', '.join(Options.__annotations__)}")
    require_linux()
    timeout, lease = options.get("timeout"), options.get("lease")
    is_externally_controlled = bool(engine.get("led"))  # by control requests, not by a timeline
    engine |= {
        "seed": integer("seed", options.get("seed")),
        "timeout_s": None if timeout is None else wall_seconds("timeout", duration(timeout)),
        "lease_s": None if lease is None else lease_seconds("lease", duration(lease)),
        "allow_exec": options.get("allow_exec") is True,
    }
    request = TrialRequest(
        scenario=to_json(scenario) if isinstance(scenario, Mapping) else os.path.expanduser(scenario),
        out=os.path.expanduser(options.get("out", "runs")),
        options=RunOptions(**engine),
        network=os.path.expanduser(options.get("network") or ""),
        params=parse_pairs("--param", assignments("params", options.get("params"))),
        sets=parse_pairs("--set", assignments("overrides", options.get("overrides"))),
        network_only=is_externally_controlled,
        progress=bool(options.get("progress")),
    )
    return RunProcess(CHILD, request.to_json())


def finished_run(process: RunProcess) -> Run:
    """Return the run of a process that has exited, or raise the error that ended it."""
    __tracebackhide__ = True
    # The outcome is empty if the process died before reporting it.
    code = process.outcome.get("exit_code", exit_codes.ABORTED)
    if code in (exit_codes.HELD, exit_codes.VIOLATED, exit_codes.INCONCLUSIVE):
        return Run(process.run)
    has_run_directory = process.run.name and process.run.is_dir()
    folder = process.run if has_run_directory else None
    raise error_of(code, process.reasons or [process.exit_reason], folder)


def abort(process: RunProcess, cause: BaseException) -> None:
    """Heal and end a run because of an exception. Raises NotHealedError, which must not stay hidden."""
    process.stop(type(cause).__name__)
    process.wait()
    if process.outcome.get("exit_code") == exit_codes.NOT_HEALED:
        finished_run(process)  # raises NotHealedError
    if process.run.name:
        cause.add_note(f"Seatrial run directory: {process.run}")
