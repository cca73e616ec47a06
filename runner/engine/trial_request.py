"""The description of a trial that a subprocess runs."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from runner.engine.run import RunOptions

CHILD = "runner.api.trial_process"
"""The module that runs a request."""


@dataclass(frozen=True)
class TrialRequest:
    """A scenario (a path, or data) with its overrides and options. The run's folder is made in ``out``."""

    scenario: str | Mapping[str, Any]
    out: str
    options: RunOptions = RunOptions()
    network: str = ""
    params: Mapping[str, str] = field(default_factory=dict)
    sets: Mapping[str, str] = field(default_factory=dict)
    label: str | None = None
    """What messages call a scenario that is given as data."""
    network_only: bool = False
    """Whether to ignore the timeline, and to accept a network file instead of a scenario."""
    reports: bool = True
    progress: bool = False
    verbose: bool = False

    def to_json(self) -> dict[str, Any]:
        """Serialize the request."""
        return {**vars(self), "options": asdict(self.options)}

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> TrialRequest:
        """Deserialize a request."""
        return cls(**{**data, "options": RunOptions(**data["options"])})


def flags_of(options: RunOptions, *, verbose: bool = False) -> list[str]:
    """Return options as flags of ``seatrial run``. An image that is too old for one refuses the trial."""
    switches = {
        "--allow-exec": options.allow_exec,
        "--keep-failed": options.keep_failed,
        "--brief": options.early in ("decided", "unsafe"),
        "--fail-early": options.early == "violated",
        "--undisturbed": options.undisturbed,
        "--blind-spots": options.blind_spots,
        "--needs-all-checks": options.needs_all_checks,
        "--verbose": verbose,
    }
    flags = [flag for flag, is_set in switches.items() if is_set]
    for flag, seconds in (("--timeout", options.timeout_s), ("--lease", options.lease_s)):
        if seconds is not None:
            flags += [flag, f"{seconds:.3f}s"]
    if options.gate_needs is not None:
        flags += ["--gate-needs", json.dumps(options.gate_needs)]
    if options.seed is not None:
        flags += ["--seed", str(options.seed)]
    return flags
