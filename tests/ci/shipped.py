"""The test that runs each shipped scenario against its documented verdict: ``pytest tests -m shipped``."""

import re
from collections.abc import Iterable
from pathlib import Path

SCENARIOS = Path(__file__).resolve().parents[2] / "scenarios"

_DEVNET = "system/test_scenarios.py::test_bundled_scenario_holds_unmodified"
_UPGRADE = "networks/test_upgrades.py::test_gate_launches_the_real_release"
_BY_FOLDER = {
    ".": _DEVNET + "[../{name}]",
    "devnet": _DEVNET + "[{name}]",
    "avalanche": "networks/test_avalanche.py::test_the_gate_plans_every_scenario",  # CI has no avalanchego
    "cosmos": _UPGRADE + "[cosmos]",
    "deploy": "system/test_deploy.py::test_the_shipped_gate",
    "standard": "system/test_examples.py::test_the_launch_gate*[standard/gate]",
    "known-bugs": "networks/test_known_bugs.py::test_scenario_reproduces_the_symptom*[{name}]",
    "spacemesh/live": "networks/test_spacemesh_live.py::test_planned_fault*[{name}]",  # not run in CI
    "ethereum": "networks/test_ethereum.py::test_planned_first_fault*[{name}]",  # not run in CI
    "kubernetes": "cluster/test_scenarios.py::test_shipped_kubernetes_scenarios_hold",  # the whole folder
}
_BY_FILE = {
    "attach/split.yaml": "system/test_attach.py::test_bundled_attach_example_holds",
    "cometbft/halves.yaml": "networks/test_cometbft.py::test_scenario_with_partition_crash_and_clock_skew",
    "cometbft/twins.yaml": "networks/test_cometbft.py::test_twins",
    "docker/crash.yaml": "system/test_docker.py::test_the_shipped_scenario",
    "etcd/gate.yaml": _UPGRADE + "[etcd]",
    "etcd/upgrade.yaml": _UPGRADE + "[etcd]",
    "etcd/linearizable.yaml": "networks/test_registers.py::test_etcd",
    "etcd/power-loss.yaml": "networks/test_etcd.py::test_power_loss",
    "etcd/leader.yaml": "networks/test_etcd.py::test_leader_scenario_holds_and_changes_every_preset_fact",
    "ethereum/fork.yaml": "networks/test_ethereum.py::test_the_recorded_fork_holds",
    "ethereum/upgrade.yaml": "networks/test_ethereum.py::test_the_upgrade_gate",
    "ethereum/launch.yaml": "networks/test_ethereum.py::test_the_gate_runs_each_scenario_twice",
    "gates/launch.yaml": "system/test_examples.py::test_the_launch_gate",
    "geth/f.yaml": "networks/test_geth.py::test_verdict_matches_the_node_logs_when_a_signer_is_killed",
    "geth/load.yaml": "networks/test_geth.py::test_accepted_transactions_are_included_once_unless_the_chain",
    "known-bugs/avalanche-power-loss.yaml": "networks/test_avalanche.py::test_recorded_losses",
    "known-bugs/edge-stuck-nonce.yaml": "networks/test_edge.py::test_recorded_defects*[stuck",
    "known-bugs/neo-go-blackout.yaml": "recorded/test_recorded.py::*neo-go-blackout",  # CI has no NeoGo
    "litecoin/f.yaml": "networks/test_litecoin.py::test_disk_loss_scenario_holds_and_changes_the_preset",
    "litecoin/halves.yaml": "networks/test_litecoin.py::test_partition_scenario_holds",
    "nats/load.yaml": "networks/test_nats.py::test_run_is_violated_exactly_when_the_stream_replicas_diverge",
    "redis/primary.yaml": "networks/test_redis.py::test_isolated_primary_loses_acknowledged_writes",
    "spacemesh/halves.yaml": "networks/test_spacemesh.py::test_recording_of_real_nodes",
    "spacemesh/live/gate.yaml": "networks/test_spacemesh_live.py::test_the_gate",
    "ssh/split.yaml": "system/test_examples.py::test_the_ssh_scenario",
}
_DEFAULT = "networks/test_{folder}.py::test_shipped*[{name}]"


def matcher(patterns: Iterable[str]) -> re.Pattern[str]:
    """Compile prefixes of test IDs below ``tests/``. Only ``*`` is special."""
    return re.compile("|".join("tests/" + re.escape(one).replace(r"\*", ".*") for one in patterns))


def by_scenario(root: Path = SCENARIOS) -> dict[str, str]:
    """Map each scenario and gate file to the ID prefix of the test that must exist for it."""
    files = [p.relative_to(root) for p in sorted(root.rglob("*.yaml")) if "seatrial: " in p.read_text()]
    return {
        str(file): _BY_FILE.get(str(file))
        or _BY_FOLDER.get(str(file.parent), _DEFAULT).format(folder=file.parent, name=file.stem)
        for file in files
    }
