"""Checks the capabilities of a network's hosts by starting a temporary agent on each."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from runner.engine.verifiability import LINKS_UNMEASURED, OPEN_PORTS, describe_unreachable
from runner.networks import drivers
from runner.networks.agents.probe_routes import ProbeRoutes
from runner.networks.base import NetworkError
from runner.networks.capability import Capability
from runner.plan.validate.host_requirements import (
    LOCAL_ONLY,
    REQUIREMENT_NAMES,
    RequiredBy,
    missing_capabilities,
)
from runner.scenario.model import Network


def check_hosts(network: Network) -> Iterator[Capability]:
    """Start the network's agents and yield each host's capabilities."""
    if network.deploy is not None:
        summary = f"{len(drivers.nodes_of(network))} will be deployed; each trial then checks their hosts"
        yield Capability(node_term(network.driver), ok=True, needed=True, detail=summary)
        return
    driver = drivers.driver_of(network, folder=".")
    with tempfile.TemporaryDirectory(prefix="seatrial-doctor-") as folder:
        # The agents report their capabilities when they connect, so they are stopped again at once.
        try:
            driver.open(Path(folder), run="doctor", lease_s=5.0, on_event=lambda event: None)
            capabilities_by_host = driver.link.capabilities
        except NetworkError as error:
            yield Capability("agents", ok=False, needed=True, detail=str(error))
            return
        finally:
            leftovers = driver.close()
    summary = f"{len(driver.nodes)} found, by an agent on each of {len(capabilities_by_host)} hosts"
    yield Capability(node_term(network.driver), ok=True, needed=True, detail=summary)
    if leftovers:
        yield Capability(
            "agents",
            ok=False,
            needed=True,
            detail="; ".join(leftovers),
            remedy="the agents exit automatically within a minute",
        )
    yield from _check_fault_support(capabilities_by_host)
    if len(capabilities_by_host) > 1:
        yield from _check_verification(
            driver.link.probe_routes, alone=len(capabilities_by_host) == len(driver.nodes)
        )


def _check_fault_support(capabilities_by_host: Mapping[str, Mapping[str, Any]]) -> Iterator[Capability]:
    """Report for each host which faults it cannot inject, given the capabilities that its agent reported."""
    # There is no scenario, so check every requirement that a remote host can meet, without a step's name.
    requirements = {name: RequiredBy("") for name in REQUIREMENT_NAMES if name not in LOCAL_ONLY}
    for host, capabilities in capabilities_by_host.items():
        problems = [str(problem) for problem in missing_capabilities(requirements, capabilities, host)]
        yield Capability(
            f"host {host}",
            ok=not problems,
            needed=False,
            detail="; ".join(problems) or "supports every fault",
        )


def _check_verification(routes: ProbeRoutes, *, alone: bool) -> Iterator[Capability]:
    """Report obstacles to verifying faults between hosts.

    ``routes`` has the node pairs that no probe reaches (``unreachable``), and those whose probes must use the
    nodes' own ports (``routed``). ``alone`` means that each host has only one node.
    """
    name = "verification of partitions"
    if routes.unreachable:
        yield Capability(
            name, ok=False, needed=False, detail=describe_unreachable(routes.unreachable), remedy=OPEN_PORTS
        )
    elif routes.routed:
        ports = sorted({port for targets in routes.routed.values() for _, _, port in targets})
        detail = (
            f"UDP ports 9 and 19 are blocked, so probes use the nodes' ports: {', '.join(map(str, ports))}"
        )
        yield Capability(name, ok=True, needed=False, detail=detail)
    if alone and (routes.routed or routes.unreachable):
        remedy = "open UDP ports 9, 19 and 61000 to 65000 between the hosts"
        yield Capability(
            "verification of link faults", ok=False, needed=False, detail=LINKS_UNMEASURED, remedy=remedy
        )


def settings_for_used_hosts(network: Network) -> Mapping[str, Any]:
    """Return the driver settings without the hosts that have no nodes, so that none is contacted.

    ``network.place`` holds the driver settings.
    """
    if "inventory" not in network.place:
        return network.place
    used = {host for group in network.groups for host in group.hosts}
    return {
        **network.place,
        "inventory": [host for host in network.place["inventory"] if host["name"] in used],
    }


def node_term(driver: str) -> str:
    """Return the driver's term for nodes, such as pods or containers."""
    group = drivers.group_of(driver)
    return f"{group.one}s" if group else "nodes"  # ``group.one`` is the term in the singular
