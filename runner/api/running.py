"""Runs a trial from Python."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Mapping
from typing import Any, TypedDict, Unpack

from runner.api.errors import InputError, RunError, error_of
from runner.api.loading import lease_seconds, wall_seconds
from runner.api.stored_run import Run
from runner.engine.control.run_process import RunProcess
from runner.records import exit_codes

Source = str | os.PathLike[str] | Mapping[str, Any]
"""A file, or its content as data."""


class Options(TypedDict, total=False):
    """The options that ``run`` and ``network`` share. Each matches the flag of ``seatrial run``."""

    params: Mapping[str, object]
    overrides: Mapping[str, object]
    """Values by path, like ``--set``: ``{"network.nodes.count": 20}``."""
    network: str | os.PathLike[str] | None
    seed: int | None
    out: str | os.PathLike[str]
    timeout: str | float | None
    lease: str | float | None
    allow_exec: bool
    progress: bool
    """Whether to print progress lines to standard error."""


def run(
    scenario: Source,
    *,
    brief: bool = False,
    fail_early: bool = False,
    undisturbed: bool = False,
    **options: Unpack[Options],
) -> Run:
    """Run one trial and return it, whatever its verdict.

    Raises InputError, RunError or NotHealedError. KeyboardInterrupt propagates after the heal.
    """
    __tracebackhide__ = True
    early = "decided" if brief else "violated" if fail_early else ""
    process = start(scenario, options, early=early, undisturbed=undisturbed)
    try:
        process.wait()
    except BaseException as error:
        abort(process, error)
        raise
    return finished_run(process)


def start(scenario: Source, options: Options, **engine: object) -> RunProcess:
    """Validate the options and start a trial's process. ``engine`` holds further ``RunOptions``."""
    if unknown := sorted(options.keys() - Options.__optional_keys__):
        raise TypeError(f"unknown option '{unknown[0]}': use {', '.join(Options.__annotations__)}")
    if not sys.platform.startswith("linux"):
        raise RunError("running a network needs Linux: use a virtual machine or a container")
    seed, timeout, lease = to_json(options.get("seed")), options.get("timeout"), options.get("lease")
    if seed is not None and type(seed) is not int:
        raise InputError(f"seed: expected an integer, got {seed!r}")
    engine |= {
        "seed": seed,
        "timeout_s": None if timeout is None else wall_seconds("timeout", duration(timeout)),
        "lease_s": None if lease is None else lease_seconds("lease", duration(lease)),
        "allow_exec": options.get("allow_exec") is True,
    }
    params, overrides = _mapping(options, "params"), _mapping(options, "overrides")
    given = {
        "scenario": to_json(scenario) if isinstance(scenario, Mapping) else os.path.expanduser(scenario),
        "params": {
            name: value if isinstance(value, str) else json.dumps(value) for name, value in params.items()
        },
        "sets": [f"{path}={json.dumps(value, ensure_ascii=False)}" for path, value in overrides.items()],
        "network": os.path.expanduser(network) if (network := options.get("network")) else None,
        "out": os.path.expanduser(options.get("out", "runs")),
        "progress": bool(options.get("progress")),
        "options": engine,
    }
    return RunProcess("runner.api.trial_process", given)


def finished_run(process: RunProcess) -> Run:
    """Return the run of a process that has exited, or raise the error that ended it."""
    __tracebackhide__ = True
    outcome = process.over or {"exit_code": exit_codes.ABORTED, "message": process.exit_reason}
    if outcome["exit_code"] in (exit_codes.HELD, exit_codes.VIOLATED, exit_codes.INCONCLUSIVE):
        return Run(process.run)
    folder = process.run if process.run.name and process.run.is_dir() else None
    raise error_of(outcome["exit_code"], [outcome.get("message", ""), *outcome.get("problems", ())], folder)


def abort(process: RunProcess, cause: BaseException) -> None:
    """Heal and end a run because of an exception. Raises NotHealedError, which must not stay hidden."""
    process.stop(type(cause).__name__)
    process.wait()
    if process.over.get("exit_code") == exit_codes.NOT_HEALED:
        finished_run(process)
    if process.run.name:
        cause.add_note(f"Seatrial run directory: {process.run}")


def duration(value: str | float) -> str:
    """Convert seconds to a scenario's duration; leave other values for validation."""
    plain = to_json(value)
    return f"{plain:f}".rstrip("0").rstrip(".") + "s" if type(plain) in (int, float) else str(plain)


def to_json(value: object) -> Any:
    """Convert an argument to JSON data, including paths, sets and NumPy values. Raises InputError."""

    def convert(other: Any) -> Any:
        if isinstance(other, Mapping):
            return dict(other)
        if isinstance(other, set | frozenset):
            return sorted(other)
        return other.tolist() if hasattr(other, "tolist") else os.fspath(other)

    try:
        return json.loads(json.dumps(value, default=convert, allow_nan=False))
    except (TypeError, ValueError):
        raise InputError(f"invalid value {value!r}: use strings, finite numbers, lists and dicts") from None


def _mapping(options: Options, name: str) -> dict[str, Any]:
    value = to_json(options.get(name) or {})
    if not isinstance(value, dict):
        raise InputError(f"{name}: expected a dict, got {value!r}")
    return value
