"""Tells a scenario that its network cannot support from one that is broken."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from pathlib import Path
from typing import Any

from runner.campaigns.model import Series
from runner.networks.drivers import group_of, nodes_of
from runner.plan.model import PlanError
from runner.plan.planner import make
from runner.scenario.document import overrides, yaml_parser
from runner.scenario.loader import DiscoveredNodes, Discovery, Loaded, load
from runner.scenario.model import Network, Scenario
from runner.scenario.portable.fitting import BASE_KEYS, check_keys
from runner.scenario.problems import Position, Report

_HINT = re.compile(r"(; did you mean | \(available: ).*")


def network_parameters(raw: Mapping[str, Any], network_path: str, names: Sequence[str]) -> list[str]:
    """Return those of ``names`` that the network file uses, and that the scenario need not declare."""
    if not (network_path and names):
        return []
    document = yaml_parser.of_data({key: raw[key] for key in ("seatrial", "workload") if key in raw}, "")
    assembly = overrides.assemble(document, file="", folder=Path(), sets=(), network=network_path)
    return [name for name in names if overrides.is_network_parameter(assembly, name)]


def once_per_network(survey: Discovery) -> Discovery:
    """Remember the nodes that ``survey`` finds, because it may render a chart or query a cluster."""
    found: dict[tuple[str, str], DiscoveredNodes] = {}

    def remembered(network: Network, /, *, folder: str) -> DiscoveredNodes:
        if (key := (repr(network), folder)) not in found:
            found[key] = survey(network, folder=folder)
        return found[key]

    return remembered


def load_series(series: Series, survey: Discovery | None = None, *, allow_exec: bool = False) -> Loaded:
    """Load a series' scenario."""
    return load(
        Path(series.file),
        params=series.params,
        sets=[f"{path}={value}" for path, value in series.overrides().items()],
        network=series.network or None,
        survey=survey,
        allow_exec=allow_exec,
    )


def network_of(series: Series, raw: Mapping[str, Any], survey: Discovery | None) -> Network | None:
    """Load a series' network without its timeline; None if the network is invalid."""
    scenario = load_base(series, raw, survey).scenario
    return scenario.network if scenario else None


def base_key(series: Series, raw: Mapping[str, Any]) -> str:
    """Return a text that is the same for the series whose ``load_base`` gives the same network."""
    return repr((_base_inputs(series, raw), series.params, series.network, Path(series.file).parent))


def load_base(series: Series, raw: Mapping[str, Any], survey: Discovery | None) -> Loaded:
    """Load a series' scenario with only its network and workload."""
    data, sets = _base_inputs(series, raw)
    return load(
        data,
        sets=[*sets, "timeline=[]"],  # with an override, unused parameters are no error
        params=series.params,
        network=series.network or None,
        file=series.file,
        survey=survey,
    )


def _base_inputs(series: Series, raw: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
    sets = [f"{path}={value}" for path, value in series.sets.items() if path.split(".")[0] in BASE_KEYS]
    return {key: raw[key] for key in BASE_KEYS if key in raw}, sets


def with_overrides(series: Series, raw: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a scenario's content with the series' ``sets`` applied; empty if one of them is invalid."""
    sets = [f"{path}={value}" for path, value in series.overrides().items()]
    document, folder = yaml_parser.of_data(deepcopy(raw), series.file), Path(series.file).parent
    overrides.assemble(document, file=series.file, folder=folder, sets=sets, network=series.network or None)
    return {} if document.problems else dict(document.data)


def is_well_formed(content: Mapping[str, Any]) -> bool:
    """Return whether a scenario has steps, and whether they and its portable keys can be rewritten."""
    steps, report = content.get("timeline"), Report(lambda loc, key: Position(""))
    check_keys(content, report)
    has_steps = isinstance(steps, list) and steps and all(map(_is_step, steps))
    return bool(has_steps) and not report.found


def _is_step(step: Any) -> bool:
    return (
        isinstance(step, dict)
        and isinstance(step.get("name", ""), str)
        and isinstance(step.get("upgrade", {}), dict)
    )


def versions_of(network: Network) -> dict[str, list[str]]:
    """Return each version that running nodes can be upgraded to, with the groups that declare it."""
    groups: dict[str, list[str]] = {}
    for group in (group for group in network.groups if not group.waits):
        for version in group.versions:
            groups.setdefault(version, []).append(group.name)
    return groups


def is_valid_without_network(series: Series, *, allow_exec: bool) -> bool:
    """Return whether a scenario has no problem of its own.

    Without a valid network, the loader skips exactly the checks that depend on one.
    """
    sets = [f"{path}={value}" for path, value in series.overrides().items() if not path.startswith("network")]
    loaded = load(Path(series.file), sets=[*sets, "network={}"], params=series.params, allow_exec=allow_exec)
    return all(one.file == "--set network" or one.file.startswith("--param") for one in loaded.problems)


def why_unsupported(
    series: Series, raw: Mapping[str, Any], loaded: Loaded, survey: Discovery | None, *, allow_exec: bool
) -> str:
    """Return why the network cannot run a series; empty if it can, or if either file is at fault."""
    if loaded.scenario:
        return _driver_limit(loaded.scenario)
    if network_of(series, raw, survey) and is_valid_without_network(series, allow_exec=allow_exec):
        return _HINT.sub("", loaded.problems[0].message)
    return ""


def lacks_only_start_command(scenario: Scenario) -> bool:
    """Return whether an unsupported scenario could run if each group of existing processes had a ``run``."""
    if group_of(scenario.network.driver):  # containers and pods are started by their platform, or never
        return False
    groups = tuple(replace(group, stay_down=frozenset()) for group in scenario.network.groups)
    return not _driver_limit(replace(scenario, network=replace(scenario.network, groups=groups)))


def _driver_limit(scenario: Scenario) -> str:
    if not scenario.network.surveyed:
        return ""
    # A missing 'disposable' is no limit of the driver. It must refuse the gate, not drop a scenario.
    scenario = replace(scenario, network=replace(scenario.network, disposable=True))
    nodes, seed = nodes_of(scenario.network), scenario.seed or 0
    try:
        plan = make(scenario, nodes, seed)
    except PlanError as error:
        local = replace(scenario, network=replace(scenario.network, driver="local"))
        try:
            make(local, tuple(replace(node, comes_back=True) for node in nodes), seed)
        except PlanError:
            return ""
        return error.problems[0].text
    # The planner trusts the author of a 'restart' that a supervisor exists, but this one may not know.
    restarted = {
        node for one in plan.occurrences if "restarted" in one.fault.claims() for node in one.chosen.targets
    }
    lost = [node.name for node in nodes if not node.comes_back and node.name in restarted]
    return f"nothing is known to start {lost[0]} again: set 'run' in its group" if lost else ""
