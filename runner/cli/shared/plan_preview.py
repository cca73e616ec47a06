"""The plan that ``seatrial plan`` and ``run --dry-run`` print."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from runner.advised_commands import command
from runner.cli.shared import console, inputs

if TYPE_CHECKING:
    from runner.plan.model import Plan
    from runner.scenario.model import Scenario


def make_plan(file: Path, scenario: Scenario, seed: int | None) -> Plan:
    """Plan a scenario; if that fails, print the problems and exit with code 2."""
    from runner.engine.diagnostics import host_warnings
    from runner.networks.drivers import nodes_of
    from runner.plan.planner import make

    effective_seed = seed if seed is not None else scenario.seed
    if effective_seed is None:
        effective_seed = random.SystemRandom().randrange(1, 2**31)
    inputs.require_plannable([(file, scenario)], effective_seed)
    plan = make(scenario, nodes_of(scenario.network), effective_seed)
    warnings = (*host_warnings.controller_warnings(plan), *host_warnings.storage_warnings(plan))
    return replace(plan, warnings=(*plan.warnings, *warnings))


def format_plan(
    planned: Plan,
    seed: int | None,
    *,
    network: Path | None = None,
    params: Sequence[str] = (),
    sets: Sequence[str] = (),
) -> str:
    """Format a plan, with the command that runs it if the seed was random. The rest are the given flags."""
    from runner.plan.render import formats
    from runner.scenario.document.secrets import conceal_flags

    width, _ = console.size()
    text = formats.text(planned, width=width)
    if seed is not None or planned.scenario.seed is not None:
        return text
    flags = conceal_flags(params, sets)
    scenario = planned.scenario
    run = command(
        "run", scenario.file, network=network, **flags, allow_exec=bool(scenario.programs), seed=planned.seed
    )
    return f"{text}\nthe seed is random; to run this plan: {run}\n"
