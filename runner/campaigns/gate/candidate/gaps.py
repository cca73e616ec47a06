"""What the files alone show that a candidate's gate cannot test. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from runner.campaigns.gate.tally import short_list
from runner.judge.standard.blindness import blind_gap
from runner.networks.drivers import driver_keys
from runner.records.gate_gaps import Gap, GapCause
from runner.scenario.model import Network, Scenario

_NO_QUORUM = Gap(
    "no_quorum",
    "the network has several nodes and no 'quorum', so the gate cannot tell which failures it must survive; "
    "declare 1/2 for a majority (Raft, Paxos), 2/3 for BFT, or another fraction of the stake",
    {"quorum": "1/2"},
)


def known_gaps(
    network: Network, scenarios: Mapping[str, Scenario], unmet: Mapping[GapCause, Sequence[str]]
) -> Iterator[Gap]:
    """Yield the gaps of a gate's ``scenarios``. Those in ``unmet`` lack a line in the network file."""
    blind = {name: gap for name, scenario in scenarios.items() if (gap := blind_gap(scenario))}
    if blind:
        gap = next(iter(blind.values()))
        yield (
            gap
            if len(blind) == len(scenarios)
            else replace(gap, text=f"in {short_list([*blind])}, {gap.text}")
        )
    if not all(scenario.network.has_quorum for scenario in scenarios.values()):
        yield _NO_QUORUM
    if without_data := unmet.get("no_data"):
        is_local = driver_keys(network.driver).starts_nodes
        remedy = "pass $data to every group" if is_local else "set 'data' in each group"
        yield Gap(
            "no_data",
            f"{', '.join(without_data)} cannot run, because the nodes' data folder is unknown; "
            f"{remedy}, or skip what does not apply to nodes without a disk",
            {"skip": dict.fromkeys(without_data, "WHY")},
        )
    if without_start := unmet.get("no_start"):
        yield Gap(
            "no_start",
            f"{', '.join(without_start)} cannot run, because nothing is known to start a node again; "
            "set 'run' in each group, or skip them",
            {"skip": dict.fromkeys(without_start, "WHY")},
        )
