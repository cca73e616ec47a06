"""Brings a network up, probes it, and tears it down."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from runner.engine.exec_policy import exec_problems
from runner.engine.live_run import LiveRun
from runner.engine.preflight import PreflightError
from runner.engine.probe.advice import gate_advice
from runner.engine.probe.client import ProbeClient
from runner.engine.probe.exchange import Exchange
from runner.engine.probe.observers import NO_BLOCK, ObserverProbe
from runner.engine.probe.workloads import WorkloadProbe
from runner.engine.run import RunOptions, plan_of
from runner.engine.stop_signals import Stop
from runner.evidence.findings.share import grouped
from runner.networks.agents.link import LinkError
from runner.networks.base import Missing, NetworkError
from runner.plan.model import Plan, PlanError
from runner.records import exit_codes
from runner.records.run_directory import RunDirectory, folder_name
from runner.scenario.checks.standard_checks import bind
from runner.scenario.model import Scenario, Toolkit
from runner.scenario.observers.observe import queries_of
from runner.scenario.problems import nearest_or_all

NODES_PER_GROUP = 10
START_S = 30.0
"""The default wait for nodes to start."""
SETTLE_S = 5.0
"""The default wait for missing facts once the nodes have started."""
_RETRY_S = 1.0
_SKIPPED_PROGRAMS = ("activity", "configuration", "control", "predicate file", "probe", "request", "rollback")
"""The kinds of external programs that a probe never runs. All others need ``--allow-exec``."""


@dataclass
class ProbeResult:
    """The requests of a probe. ``problems`` ended it early; ``logs`` is then kept."""

    exit_code: int = exit_codes.ABORTED
    exchanges: list[Exchange] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    logs: Path | None = None
    advice: list[str] = field(default_factory=list)


def probe(
    scenario: Scenario,
    *,
    nodes: Sequence[str] = (),
    wait_s: float | None = None,
    allow_exec: bool = False,
    progress: Callable[[str], None],
) -> ProbeResult:
    """Try a scenario's observers and workloads. User and network errors are returned, not raised.

    ``nodes`` names the nodes to probe. ``wait_s`` limits how long failing observers and read-backs are
    retried, and ``progress`` receives status lines.
    """
    scenario = _without_faults(scenario)
    groups = scenario.network.groups
    all_nodes = [name for group in groups for name in group.members]
    problems = [
        f"there is no node '{name}'{nearest_or_all(name, all_nodes)}"
        for name in nodes
        if name not in all_nodes
    ]
    if not allow_exec:
        problems += map(str, exec_problems(scenario))
    observed = {name for group in groups if queries_of(scenario.network, group) for name in group.members}
    chosen = list(dict.fromkeys(nodes)) or _default_nodes(scenario)
    if not problems and not scenario.workload and observed.isdisjoint(chosen):
        problems.append("there is nothing to probe: add 'observe' to the network, or a 'workload'")
    try:
        plan = plan_of(scenario, RunOptions())
    except PlanError as error:
        problems += map(str, error.problems)
    if problems:
        return ProbeResult(exit_codes.BAD_INPUT, problems=problems)
    return _probe_live(plan, chosen, wait_s, progress)


def _default_nodes(scenario: Scenario) -> list[str]:
    """Return the default nodes to probe: the first few of each group that starts with the network."""
    started_groups = (group for group in scenario.network.groups if not group.waits)  # others wait for a step
    return [name for group in started_groups for name in group.members[:NODES_PER_GROUP]]


def _probe_live(
    plan: Plan, nodes: Sequence[str], wait_s: float | None, progress: Callable[[str], None]
) -> ProbeResult:
    """Bring the network up in a temporary directory, probe the nodes, and tear it down.

    The directory is kept, for its logs, after a network error or an incomplete teardown. ``wait_s`` limits
    the retries of observers and read-backs.
    """
    scenario, result = plan.scenario, ProbeResult()
    parent = Path(tempfile.mkdtemp(prefix="seatrial-probe-"))
    directory = RunDirectory.named(parent, folder_name(scenario.name))

    def listen(event: Mapping[str, Any]) -> None:
        if event["event"] == "progress":
            progress(event["text"])

    with Stop() as stop, LiveRun(plan, directory, lease_s=None, listener=listen, stop=stop) as live:
        try:
            progress("waiting for the nodes")
            live.bring_up()
            if live.has_ended:
                raise NetworkError(live.why)
            result.exchanges.extend(_exchanges(ProbeClient(live), scenario, nodes, wait_s, progress))
            result.exit_code = (
                exit_codes.HELD if all(exchange.ok for exchange in result.exchanges) else exit_codes.VIOLATED
            )
            if result.exit_code == exit_codes.HELD:
                result.advice += gate_advice(ProbeClient(live), progress)
        except (PreflightError, Missing) as error:
            result.exit_code = exit_codes.BAD_INPUT
            result.problems += error.problems if isinstance(error, PreflightError) else [str(error)]
        except (NetworkError, LinkError) as error:
            result.problems.append(str(error))
            result.logs = None if stop.is_requested else directory.logs
        if leftovers := live.tear_down():
            result.exit_code, result.logs = exit_codes.NOT_HEALED, directory.logs
            result.problems += leftovers
    if result.logs is None:
        shutil.rmtree(parent, ignore_errors=True)
    return result


def _without_faults(scenario: Scenario) -> Scenario:
    """Reduce a scenario to its network, without baseline links, and its workloads."""
    skipped = _SKIPPED_PROGRAMS if scenario.workload else (*_SKIPPED_PROGRAMS, "workload")
    reduced = replace(
        scenario,
        network=replace(scenario.network, links=()),
        timeline=(),
        expect=(),
        abort=(),
        chaostoolkit=Toolkit(),
        programs=tuple(program for program in scenario.programs if program.kind not in skipped),
    )
    return bind(reduced, reduced.derived) if reduced.standard else reduced


def _exchanges(
    client: ProbeClient,
    scenario: Scenario,
    nodes: Sequence[str],
    wait_s: float | None,
    progress: Callable[[str], None],
) -> Iterator[Exchange]:
    """Probe the observers, then each workload. Raises NetworkError if a node is not ready."""
    observed = _observe(client, nodes, wait_s)
    yield from observed
    if unready := _unready(client, nodes):
        raise NetworkError(grouped(unready))
    for workload in scenario.workload:
        progress(
            f"workload '{workload.name}': sending a write" + (" and reading it back" if workload.find else "")
        )
        yield from WorkloadProbe(client, workload, Path(scenario.folder), wait_s).exchanges(nodes)
    if scenario.workload and any(exchange.outcome == NO_BLOCK for exchange in observed):
        again = zip(observed, _observe(client, nodes, wait_s), strict=False)  # the writes have made blocks
        yield from (replace(new, role="observe again") for old, new in again if old.outcome == NO_BLOCK)


def _observe(client: ProbeClient, nodes: Sequence[str], wait_s: float | None) -> list[Exchange]:
    """Repeat the observers until they all succeed or the wait is over; return the last attempt.

    ``wait_s`` limits the wait. If it is None, wait ``START_S`` for the nodes to start, but at most
    ``SETTLE_S`` more once they have.
    """
    clock = client.live.clock
    deadline = clock.now() + (wait_s or START_S)
    while True:
        client.pause(_RETRY_S)
        listening = client.request("sockets").get("listening", {})
        exchanges = ObserverProbe(client, listening).exchanges(nodes)
        is_ready = not _unready(client, nodes)
        if clock.now() >= deadline or (is_ready and all(exchange.ok for exchange in exchanges)):
            return exchanges
        # A node has started if it responds at all, or listens on some port.
        has_started = all(
            exchange.ok or exchange.response is not None or listening.get(exchange.node)
            for exchange in exchanges
        )
        # Once the nodes are up, missing facts are unlikely to appear, so shorten the default wait.
        awaits_block = any(one.facts.get("height") == 0 and "block_age" in one.missing for one in exchanges)
        if is_ready and has_started and wait_s is None and not awaits_block:
            deadline = min(deadline, clock.now() + SETTLE_S)


def _unready(client: ProbeClient, nodes: Sequence[str]) -> dict[str, str]:
    """Describe each node that has not passed its readiness check."""
    snapshot = client.live.watch.history.snapshot
    if snapshot is None:
        return dict.fromkeys(nodes, "was not observed")
    views = (view for view in snapshot.nodes.values() if view.name in nodes and view.unready is not None)
    return {view.name: "is not ready" + (f" ({view.unready})" if view.unready else "") for view in views}
