"""Loads a search's candidate steps and its reset command."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice, product
from math import ceil
from pathlib import Path
from typing import Any

from faults.agent.storage import power
from faults.fields import has_selector
from runner import input_files
from runner.campaigns.errors import SetupError
from runner.campaigns.explore.checks import condition_of
from runner.campaigns.explore.documents import plan_timeline, required_availability
from runner.campaigns.explore.hazards import hazards
from runner.campaigns.explore.operations import operation_steps
from runner.campaigns.explore.search_space import (
    ANY,
    GeneratedStep,
    SearchSpace,
    choices_in,
    has_empty_choice,
    upgrades,
)
from runner.campaigns.model import Reset
from runner.campaigns.trials import network_reset
from runner.engine.recovery_wait import LATE_WINDOW_S
from runner.judge.signals.expressions import required_facts
from runner.networks.drivers import is_disposable
from runner.scenario.checks.windows import within_and_hold
from runner.scenario.document import yaml_parser as text
from runner.scenario.model import Network, Scenario
from runner.scenario.observers.observe import facts_of, queries_of

MAX_VARIANTS = 50
"""The most combinations of a step's options that are checked for one that can be planned."""
OUTAGE_MARGIN_S = 10
"""How long an outage lasts beyond the availability limit."""


def load_space(
    faults: Path | None,
    steps: int,
    scenario: Scenario,
    *,
    allow_exec: bool = False,
    is_allowed: Callable[[Mapping[str, Any]], bool] = lambda template: True,
) -> SearchSpace:
    """Build the search space from the file ``faults``, or else from the default steps.

    ``steps`` is the most steps in a schedule, and ``is_allowed`` selects among the default steps.
    Raises SetupError if the file is invalid or empty.
    """
    outages = [] if faults else [*filter(is_allowed, _outages(scenario))]
    if faults:
        templates = _read_steps(faults, scenario)
    else:
        templates = [*filter(is_allowed, _default_steps(scenario, allow_exec=allow_exec)), *outages]
    # The search space marks the default steps and the long outages by their indexes in ``templates``.
    default_indexes = frozenset(() if faults else range(len(templates)))
    space = SearchSpace(
        templates,
        steps,
        units=scenario.network.units,
        defaults=default_indexes,
        outages=frozenset(range(len(templates) - len(outages), len(templates))),  # they come last
    )
    space = with_waits(space, scenario)
    # For the standard checks, only a steady state shows which fact rises.
    return replace(space, service={}) if scenario.has_standard_recovery else space


def with_waits(space: SearchSpace, scenario: Scenario) -> SearchSpace:
    """Return the space with the conditions and time limits of the steps that wait for the network."""
    check = required_availability(scenario)
    # A workload that is restricted to some nodes may never reach the healthy quorum.
    can_wait = not any(has_selector(load.to) for load in scenario.workload)
    return replace(
        space,
        election_s=_recovery_s(scenario) if _has_leader(scenario) else None,
        recovery_s=_recovery_s(scenario),
        service=condition_of(check, scenario) if check and can_wait else {},
    )


def _has_leader(scenario: Scenario) -> bool:
    network = scenario.network
    facts = (facts_of(queries_of(network, group)) for group in network.groups if not group.helper)
    is_observed = scenario.has_standard_recovery and all("leader" in own for own in facts)
    return is_observed or "leader" in required_facts(scenario)


def outage_s(scenario: Scenario) -> int:
    """Return how long a fault must last to outlast the availability limit; 0 if there is no limit."""
    check = required_availability(scenario)
    return ceil(check.within.seconds(scenario.network.units) + OUTAGE_MARGIN_S) if check else 0


def _default_steps(scenario: Scenario, *, allow_exec: bool) -> list[dict[str, Any]]:
    """Return the step templates of the built-in faults, and of the scenario's upgrades and operations."""
    files = ["faults.yaml"]
    if not why_no_disk_faults(scenario.network):
        files.append("disk_faults.yaml")
    built_in = [step for file in files for step in _read_steps(Path(__file__).parent / file)]
    if not is_disposable(scenario.network):  # the planner rejects any schedule that stops all nodes
        built_in = [step for step in built_in if "disk wipe" not in hazards([step])]
    return [*built_in, *upgrades(scenario.network), *operation_steps(scenario, allow_exec=allow_exec)]


def _outages(scenario: Scenario) -> list[dict[str, Any]]:
    """Return step templates for faults that last longer than the network may be unavailable."""
    if not (shortest_s := outage_s(scenario)):
        return []
    steps = _read_steps(Path(__file__).parent / "outages.yaml")
    # An ``fsync`` step is a disk fault, which not every network supports.
    usable = (step for step in steps if "fsync" not in step or not why_no_disk_faults(scenario.network))
    # ``{ANY: options}`` lets the search choose one of the options. The longer one fits other faults.
    return [{"for": {ANY: [f"{shortest_s}s", f"{2 * shortest_s}s"]}, **step} for step in usable]


def why_no_disk_faults(network: Network) -> str:
    """Return why the default space has no disk faults except wipes, or "" if it has them."""
    if network.driver != "local":
        return "they require 'driver: local'"
    if any(group.use == "devnet" for group in network.groups):
        return "the built-in network never syncs its files"
    return power.unsupported_reason()


def _recovery_s(scenario: Scenario) -> float:
    """Return the longest time in which an ``after`` expectation is decided, plus a margin."""
    windows = (within_and_hold(e, scenario.network.units) for e in scenario.expect if e.phase == "after")
    return max((within + hold for within, hold in windows), default=0.0) + LATE_WINDOW_S


def _step_problem(
    template: Mapping[str, Any], scenario: Scenario, named_steps: Sequence[Mapping[str, Any]]
) -> str:
    """Return why a step from the search's file of faults is unusable, or "" if it is usable.

    ``template`` is a step that may contain choices (``{any: [OPTION, …]}``). Every option must be possible to
    plan in at least one combination with the options of the other choices. Up to ``MAX_VARIANTS``
    combinations are tried per option. The step may refer to the ``named_steps``.
    """
    for allowed_options in _each_option_fixed(template):
        # One choice is fixed to the option under test. A variant picks one option index for each choice.
        variants = islice(product(*allowed_options), MAX_VARIANTS)
        problems = (
            _planning_problem(_concrete_step(template, picks), scenario, named_steps) for picks in variants
        )
        if problem := _first_if_all_fail(problems):
            return problem
    return ""


def _each_option_fixed(template: Mapping[str, Any]) -> Iterator[list[Sequence[int]]]:
    """Fix each option of each of a step's choices in turn, and yield the allowed option indexes per choice.

    Two choices of two options give ``[[0], [0, 1]]``, ``[[1], [0, 1]]``, ``[[0, 1], [0]]`` and
    ``[[0, 1], [1]]``. A step without choices gives one empty list.
    """
    all_options = [range(len(options)) for options in choices_in(template)]
    if not any(all_options):
        yield []
    for choice, indexes in enumerate(all_options):
        for option in indexes:
            yield [*all_options[:choice], [option], *all_options[choice + 1 :]]


def _concrete_step(template: Mapping[str, Any], picks: Sequence[int]) -> dict[str, Any]:
    """Replace each choice in a step with the option at its index in ``picks``. The default start is 0 s."""
    generated = GeneratedStep(template=0, picks=tuple(picks), at_s=0)
    return {"at": "0s", **SearchSpace([template]).written(generated)}


def _planning_problem(
    step: dict[str, Any], scenario: Scenario, named_steps: Sequence[Mapping[str, Any]]
) -> str:
    """Try to plan a step for the scenario; return why that is impossible, or "" if it works.

    One failure proves little: the step may need one of the ``named_steps`` before it, or other random
    targets. So it is tried alone and after the steps that it mentions, each with three seeds. One success is
    enough.
    """
    referenced_steps = []
    for other in named_steps:
        if str(other["name"]) in str(step):
            choice_count = len(list(choices_in(other)))
            referenced_steps.append(_concrete_step(other, picks=[0] * choice_count))  # the first options
    if step.get("for") == "rest":  # it would never end, but 'after: faults' needs a fault that does
        step = {**step, "for": "1h"}
    attempts = (
        plan_timeline(scenario, [*extra_steps, step], seed)
        for extra_steps in ([], referenced_steps)
        for seed in range(3)
    )
    return _first_if_all_fail(reason for _, reason in attempts)


def _first_if_all_fail(problems: Iterator[str]) -> str:
    """Return the first problem if every attempt fails, or "" as soon as one succeeds.

    ``problems`` makes the attempts lazily. It yields each attempt's problem, or "" for a success.
    """
    first_problem = next(problems)
    if not first_problem:
        return ""
    return first_problem if all(problems) else ""  # ``all`` stops the lazy attempts at the first success


def _read_steps(file: Path, scenario: Scenario | None = None) -> list[dict[str, Any]]:
    """Read a file of steps, and check them against ``scenario`` if given. Raises SetupError."""
    try:
        parsed = text.read(input_files.read_bytes(file, text.MAX_BYTES), str(file))
    except OSError as error:
        raise SetupError(f"{file}: cannot be read: {error.strerror}") from error
    if parsed.problems:
        raise SetupError("\n".join(map(str, parsed.problems)))
    if (
        not isinstance(parsed.data, list)
        or not parsed.data
        or not all(isinstance(s, dict) for s in parsed.data)
    ):
        raise SetupError(f"{file}: a list of steps is expected, such as '- {{for: 5s, kill: {{pick: 1}}}}'")
    problems = []
    for index, step in enumerate(parsed.data):
        # A step may refer to the other steps by name.
        named_steps = [
            other
            for other in parsed.data
            if "name" in other and other is not step and not has_empty_choice(other)
        ]
        if has_empty_choice(step):
            problem = "'any' is empty: list at least one value"
        else:
            problem = _step_problem(step, scenario, named_steps) if scenario else ""
        if problem:
            problems.append(f"{file}:{parsed.where((index,)).line}: {problem}")
    if problems:
        raise SetupError("\n".join(problems))
    return parsed.data


def parse_reset(command: str) -> Reset | None:
    """Parse the ``--reset`` command. Raises SetupError if it cannot be run."""
    try:
        argv = tuple(shlex.split(command))
    except ValueError as error:
        raise SetupError(f"--reset: {error}: {command}") from error
    if not argv:
        return None
    reset = Reset(argv)
    if problem := network_reset.missing(reset, "."):
        raise SetupError(f"--reset: {problem}")
    return reset
