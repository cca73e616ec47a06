"""Shipped files that need more than one local network: the launch gate and the SSH scenario."""

import json
import subprocess

import pytest
import yaml

from tests.external_network import ExternalNetwork
from tests.networks import program_installer
from tests.networks.conftest import needs
from tests.sshd import Hosts
from tests.system.conftest import ROOT, seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]
SCENARIOS = ROOT / "scenarios"


@pytest.mark.timeout(1900)
@pytest.mark.parametrize("name", ["gates/launch", "standard/gate"])
def test_the_launch_gate_example_decides_to_launch(tmp_path, name):
    gate = SCENARIOS / f"{name}.yaml"
    ended = seatrial("gate", str(gate), "--out", str(tmp_path), "--json", within_s=1800)
    assert ended.code == 0, str(ended)
    assert ended.verdict["answer"] == "launch"


class Validators(ExternalNetwork):
    """CometBFT validators that were started outside Seatrial, each in its own network namespace."""

    def start(self, name: str, *, wait: bool = True) -> int:
        program, homes = program_installer.get("cometbft"), self.folder / "homes"
        if not homes.exists():
            options = ["--v", str(len(self.names)), "--starting-ip-address", self.addresses["n1"][0]]
            subprocess.run([program, "testnet", "--o", homes, *options], check=True, capture_output=True)
        node = [program, "node", "--home", homes / f"node{self.names.index(name)}", "--proxy_app", "kvstore"]
        with open(self.folder / f"{name}.log", "ab") as log:
            command = ["nsenter", f"--net=/run/netns/{self.netns[name]}", *node]
            process = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)
        self._processes[name], self.pids[name] = process, process.pid
        self.pidfiles[name].write_text(f"{process.pid}\n")
        return process.pid


@pytest.mark.root
@pytest.mark.thirdparty
@pytest.mark.timeout(300)
@needs("cometbft")
def test_the_ssh_scenario_holds(trial, tmp_path):
    """The test's hosts replace the example inventory. They have no systemd, so PID files replace the unit."""
    network = yaml.safe_load((SCENARIOS / "ssh/network.yaml").read_text())
    with Validators(3) as nodes:
        hosts = Hosts(nodes, nodes.names)
        try:
            network |= {"inventory": list(hosts.addresses.values()), "ssh_config": str(hosts.config)}
            network["nodes"]["find"] = {"pidfile": f"{nodes.folder}/$name.pid"}
            file = tmp_path / "network.yaml"
            file.write_text(json.dumps(network))
            ended = trial(SCENARIOS / "ssh/split.yaml", "--network", str(file), "--brief", "--json").end(240)
        finally:
            hosts.close()
    assert ended.code == 0, str(ended)
