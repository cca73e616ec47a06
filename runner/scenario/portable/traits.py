"""What the portable keys need to know about a network."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from faults.fields import as_list
from faults.node_pool import NodeInfo
from runner.networks.drivers import nodes_of
from runner.scenario.model import Group, Network, Scenario
from runner.scenario.observers.observe import facts_of, protocols_of, queries_of
from runner.scenario.problems import Loc


class Unsupported(Exception):
    """The network cannot run the scenario. The message is the reason; ``loc`` is the requirement."""

    def __init__(self, reason: str, loc: Loc = ()) -> None:
        super().__init__(reason)
        self.loc = loc


class NoDataFolder(Unsupported):
    """The scenario needs the nodes' data folder, and lacks nothing else."""


@dataclass(frozen=True)
class Traits:
    """A network, given as a scenario without steps and expectations (``base``)."""

    base: Scenario

    @property
    def network(self) -> Network:
        """The parsed network."""
        return self.base.network

    @property
    def raw_network(self) -> Mapping[str, Any]:
        """The network as written, with its parameters substituted."""
        return dict(self.base.resolved["network"])

    @cached_property
    def groups(self) -> list[Group]:
        """The groups that run from the start, without helpers."""
        return [group for group in self.network.groups if not (group.helper or group.waits)]

    @cached_property
    def versioned(self) -> list[Group]:
        """The groups that run from the start and have ``versions``, including helpers."""
        return [group for group in self.network.groups if group.versions and not group.waits]

    @property
    def last_versions(self) -> dict[str, str]:
        """The last version of each of the ``versioned`` groups."""
        return {group.name: [*group.versions][-1] for group in self.versioned}

    @property
    def changed_groups(self) -> list[Group]:
        """Those of the ``groups`` that have ``versions``, or else all."""
        return [group for group in self.groups if group.versions] or self.groups

    @property
    def halt(self) -> dict[str, Any]:
        """The planned halt as written; empty if there is none."""
        return dict(self.raw_network.get("halt", {}))

    @cached_property
    def skips(self) -> dict[str, str]:
        """The gate's scenarios that the network file or a preset skips, each with the reason."""
        protocols = protocols_of(self.network.observe, self.network.groups).values()
        own = self.raw_network.get("skip", {})
        skips = {name: reason for protocol in protocols for name, reason in protocol.skip.items()}
        return skips | {name: f"skipped by the network file: {reason}" for name, reason in own.items()}

    @property
    def skips_if_unsupported(self) -> list[str]:
        """The scenarios that the network file does without on a host that cannot run them."""
        return list(as_list(self.raw_network.get("skip_if_unsupported", [])))

    @cached_property
    def voters(self) -> list[NodeInfo]:
        """The nodes with stake in the ``groups``; empty until the nodes are discovered."""
        names = {group.name for group in self.groups}
        nodes = nodes_of(self.network) if self.network.surveyed else ()
        return [node for node in nodes if node.stake and node.group in names]

    @property
    def stakes(self) -> dict[str, float]:
        """The stake of each validator. The clients of one participant count once."""
        return {node.participant or node.name: node.stake for node in self.voters}

    def facts(self, *groups: Group) -> frozenset[str]:
        """Return the facts that any of these groups reports."""
        return facts_of(query for group in groups for query in queries_of(self.network, group))
