"""A scenario's timeline while a gate fits it to the network."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from faults.node_pool import NodeInfo
from faults.quorum import tolerated
from runner.campaigns.model import Candidate
from runner.networks.drivers import nodes_of
from runner.scenario.model import Group, Network, Scenario
from runner.scenario.standard.conditions import has_peers

RawStep = dict[str, Any]
SINGLE_NODE = "there is only one node"
UPGRADE = "upgrade"
"""The kind of fault, and the name of the step that installs the candidate."""


class Unsupported(Exception):
    """The network cannot run the scenario. The message is for the decision."""


class NoDataFolder(Unsupported):
    """The scenario needs the nodes' data folder, which the network file does not name."""


class Unadaptable(Exception):
    """The scenario is at fault. The message follows the name of its file."""


def as_text(value: Any) -> str:
    """Format a value for an override."""
    return json.dumps(value, ensure_ascii=False)


def candidate_of(base: Scenario) -> Candidate:
    """Return the release that consists of each running group's last version."""
    groups = [group for group in base.network.groups if group.versions and not group.waits]
    return Candidate(
        versions={group.name: [*group.versions][-1] for group in groups},
        previous=" and ".join(dict.fromkeys(group.version for group in groups if group.version)),
        upgraded=[node for group in groups for node in group.members],
        at_halt="halt" in base.resolved["network"],
    )


@dataclass
class Draft:
    """The steps and expectations as a file has them. ``base`` is the scenario with only its network."""

    base: Scenario
    candidate: Candidate
    steps: list[RawStep]
    expect: list[Any]
    sets: dict[str, Any] = field(default_factory=dict)
    """Further overrides, by path."""
    is_mixed: bool = False
    main_step: RawStep | None = None
    """The step whose target the gate has chosen for its stake, whichever version it runs."""
    caveats: list[str] = field(default_factory=list)

    @property
    def network(self) -> Network:
        """The parsed network."""
        return self.base.network

    @property
    def raw_network(self) -> Mapping[str, Any]:
        """The network as written, with its parameters substituted."""
        return dict(self.base.resolved["network"])

    @property
    def groups(self) -> list[Group]:
        """The groups of nodes that run from the start."""
        return [group for group in self.network.groups if not (group.helper or group.waits)]

    @property
    def candidates(self) -> list[Group]:
        """Those of the ``groups`` that run the candidate."""
        return [group for group in self.groups if group.name in self.candidate.versions] or self.groups

    @property
    def is_single_node(self) -> bool:
        """Whether the network is known to have no second node."""
        return self.network.surveyed and sum(len(group.members) for group in self.groups) == 1

    @property
    def implied_quorum(self) -> str:
        """The quorum of a single node, which need not declare one; otherwise empty."""
        return "" if has_peers(self.network) else "1/2"

    def set_workload(self, number: int, key: str, value: Any) -> None:
        """Override a field of one workload."""
        is_listed = isinstance(self.base.resolved["workload"], list)
        self.sets[f"workload.{number}.{key}" if is_listed else f"workload.{key}"] = value

    def step(self, *kinds: str) -> tuple[RawStep, dict[str, Any]]:
        """Return the first step of one of these kinds, and its fault's fields. Raises Unadaptable."""
        for step in self.steps:
            for kind in step.keys() & kinds:
                step[kind] = step[kind] if isinstance(step[kind], dict) else {"of": step[kind]}
                return step, step[kind]
        raise Unadaptable(f"has no step to adapt ({', '.join(kinds)}): change 'adapt'")

    def others_fail(self, step: RawStep) -> Iterator[RawStep]:
        """Take ``f`` other validators away, so that the step's targets must vote again, not only follow."""
        voters = self.voters
        count = tolerated(len({node.participant or node.name for node in voters}), self.network.quorum)
        if not (voters and count):
            return
        name, partition = step.setdefault("name", "first"), step.get("partition")
        sides = partition.get("sides") if isinstance(partition, dict) else None
        spared = [f"{name}.{next(iter(sides))}" if isinstance(sides, dict) else name]
        voting = list(dict.fromkeys(node.group for node in voters))
        kind = "kill" if "kill" in step else "pause" if "pause" in step else "isolate"
        targets = {"of": voting, "but": spared, "pick": "any f"}
        yield {"for": "1.5 failovers", kind: targets, "name": f"{name}-others"}

    @property
    def voters(self) -> list[NodeInfo]:
        """The nodes with stake that run from the start, as far as they are known."""
        groups = {group.name for group in self.groups}
        nodes = nodes_of(self.network) if self.network.surveyed else ()
        return [node for node in nodes if node.stake and node.group in groups]

    def upgrade(self, targets: list[str], version: str) -> RawStep:
        """Return a step that upgrades nodes at once, or each at the network's planned halt."""
        timing = dict(self.raw_network.get("halt", {}))
        upon = {"upon": timing.pop("upon", "halt")} if timing else {}
        return {**timing, UPGRADE: {"of": targets, "to": version, **upon}}
