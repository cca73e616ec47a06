"""Validation of ``twins`` steps, and the set-up steps that give each twin its original's keys."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from pathlib import PurePosixPath

from faults.fields import Duration
from faults.twins import START_DELAY_S, Twins
from runner.networks.base import describe_nodes
from runner.networks.description import Network, Setup
from runner.scenario.document.parse_context import Context
from runner.scenario.model import Step
from runner.scenario.problems import unknown_name
from runner.scenario.timeline.steps import ParsedStep


def check_twins(drafts: Iterable[ParsedStep], network: Network, context: Context) -> None:
    """Report ``twins`` steps that cannot run as written.

    ``drafts`` are the parsed steps of the timeline.
    """
    used: set[str] = set()
    for parsed in drafts:
        if parsed.step is None or not isinstance(twins := parsed.step.fault, Twins):
            continue
        problems = list(_problems(parsed.step, twins, network))
        if parsed.step.repeat or twins.spares in used:
            problems.append("a twin starts only once: use separate steps, each with its own 'spares' group")
        used.add(twins.spares)
        for text in problems:
            context.report.add((*parsed.loc, "twins"), text, key=True)


def _problems(step: Step, twins: Twins, network: Network) -> Iterator[str]:
    """Yield the reasons why a ``twins`` step cannot run: driver, spares, duration or key paths."""
    if network.driver != "local":
        yield f"'twins' needs 'driver: local', not '{network.driver}'"
    elif any(group.name == twins.spares and not (group.waits and group.helper) for group in network.groups):
        yield f"group '{twins.spares}' cannot provide twins: add 'waits: true' and 'helper: true' to it"
    duration = step.lasting
    is_too_short = (
        isinstance(duration, Duration) and not duration.is_protocol and duration.seconds() <= START_DELAY_S
    )
    if is_too_short or duration == "rest" or step.until:
        yield f"'twins' needs a fixed duration: set 'for' to more than {START_DELAY_S:g}s, without 'until'"
    paths = [PurePosixPath(key) for key in twins.keys]
    if not paths or any(path.is_absolute() or ".." in path.parts for path in paths):
        yield "'keys' must list paths inside the node's data folder: use relative paths without '..'"


def with_twin_keys(network: Network, steps: Iterable[Step]) -> Network:
    """Return the network with extra set-up steps that copy each original node's key files to its twin.

    A twin is a spare node that runs with the identity of another node, its original.
    """
    copies: list[Setup] = []
    for step in steps:
        if not isinstance(step.fault, Twins):
            continue
        for twin, original in step.fault.pairs(describe_nodes(network)).items():
            for key_file in step.fault.keys:
                path = key_file.replace("$", "$$")  # set-up steps would expand it as a variable
                fields = {"of": twin, "copy": f"${original}.data/{path}", "to": f"$data/{path}"}
                copies.append(Setup.model_validate(fields))
    return replace(network, setup=(*network.setup, *copies))


def report_unknown_spares(parsed: ParsedStep, groups: Collection[str], context: Context) -> bool:
    """Return whether this is a ``twins`` step whose ``spares`` is no group, and report that."""
    fault = parsed.step.fault if parsed.step else None
    if not isinstance(fault, Twins) or fault.spares in groups:
        return False
    unknown = unknown_name(f"there is no group '{fault.spares}'", fault.spares, [*groups])
    context.report.add((*parsed.loc, parsed.kind, "spares"), unknown)
    return True
