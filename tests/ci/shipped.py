"""The test that runs each shipped scenario against its documented verdict: ``pytest tests -m shipped``."""

from pathlib import Path

SCENARIOS = Path(__file__).resolve().parents[2] / "scenarios"

_DEVNET = "system/test_scenarios.py::test_holds_as_it_stands"
_BY_FOLDER = {
    ".": _DEVNET + "[../{name}]",
    "devnet": _DEVNET + "[{name}]",
    "deploy": "system/test_deploy.py::test_the_shipped_gate",
    "known-bugs": "networks/test_known_bugs.py::test_reproduces[{name}]",
    "spacemesh/live": "networks/test_spacemesh_live.py::test_plan[{name}]",  # CI has no go-spacemesh
    "ethereum": "networks/test_ethereum.py::test_plan[{name}]",  # CI has no Prysm
    "kubernetes": "cluster/test_scenarios.py::test_they_hold",  # runs its whole folder
}
_BY_FILE = {
    "attach/split.yaml": "system/test_attach.py::test_the_example_is_attached_to",
    "cometbft/halves.yaml": "networks/test_cometbft.py::test_halves_a_crash",
    "cometbft/twins.yaml": "networks/test_cometbft.py::test_twins",
    "docker/crash.yaml": "system/test_docker.py::test_the_shipped_scenario",
    "etcd/power-loss.yaml": "networks/test_etcd.py::test_power_loss",
    "etcd/leader.yaml": "networks/test_etcd.py::test_a_new_leader",
    "ethereum/launch.yaml": "networks/test_ethereum.py::test_the_gate_runs_each_scenario_twice",
    "gates/launch.yaml": "system/test_examples.py::test_the_launch_gate",
    "geth/f.yaml": "networks/test_geth.py::test_a_signer_is_killed",
    "geth/load.yaml": "networks/test_geth.py::test_what_a_signer_took",
    "litecoin/f.yaml": "networks/test_litecoin.py::test_one_loses_its_disk",
    "litecoin/halves.yaml": "networks/test_litecoin.py::test_halves_and_their_forks",
    "nats/load.yaml": "networks/test_nats.py::test_copies_that_differ",
    "redis/primary.yaml": "networks/test_redis.py::test_a_primary_that_nobody_sees",
    "spacemesh/halves.yaml": "networks/test_spacemesh.py::test_what_real_nodes_did",
    "spacemesh/live/gate.yaml": "networks/test_spacemesh_live.py::test_the_gate",
    "ssh/split.yaml": "system/test_examples.py::test_the_ssh_scenario",
}
_DEFAULT = "networks/test_{folder}.py::test_shipped[{name}]"


def by_scenario(root: Path = SCENARIOS) -> dict[str, str]:
    """Map each scenario and gate file to the ID prefix of the test that must exist for it."""
    files = [p.relative_to(root) for p in sorted(root.rglob("*.yaml")) if "seatrial: 1" in p.read_text()]
    return {
        str(file): _BY_FILE.get(str(file))
        or _BY_FOLDER.get(str(file.parent), _DEFAULT).format(folder=file.parent, name=file.stem)
        for file in files
    }
