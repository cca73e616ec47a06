"""``seatrial heal FOLDER`` reverts one dead run's faults, and leaves those of another."""

import json
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.external_network import ExternalNetwork
from tests.sshd import Hosts
from tests.system.conftest import seatrial, wait_for

pytestmark = [pytest.mark.system, pytest.mark.root]


def is_paused(network):
    return Path(f"/proc/{network.pids['n1']}/stat").read_text().rpartition(")")[2].split()[0] == "T"


@pytest.mark.parametrize("driver", ["attach", "ssh"])
def test_healing_one_dead_run_leaves_the_faults_of_another_in_place(driver, trial, tmp_path, monkeypatch):
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    with ExitStack() as stack:

        def start(nodes, settings):
            find = {"pidfile": f"{nodes.folder}/$name.pid"}
            scenario = {
                "seatrial": 1,
                "network": {
                    "driver": driver,
                    "disposable": True,
                    "nodes": {"count": 1, "find": find},
                    **settings,
                },
                "timeline": [{"at": "0s", "for": "20m", "pause": "n1"}],
                "limits": {"hit": "100%", "lose_quorum": True},
            }
            (file := tmp_path / f"{nodes.mark}.yaml").write_text(json.dumps(scenario))
            running = trial(file, "--lease", "10m")
            stack.callback(seatrial, "heal", str(running.directory), within_s=200)
            running.wait_event("paused", 200)
            running.process.kill()
            running.end()
            return running.directory

        def heal_first():  # a host may take a moment to notice that its client has died
            done = seatrial("heal", str(first), within_s=200)
            return [done] * (done.code == 0 and not is_paused(networks[0]))

        networks, driver_settings = [stack.enter_context(ExternalNetwork(1)) for _ in range(2)], [{}, {}]
        for nodes, settings in zip(networks, driver_settings if driver == "ssh" else (), strict=False):
            hosts = Hosts(nodes, nodes.names)
            stack.callback(hosts.close)
            settings |= {
                "ssh_config": str(hosts.config),
                "inventory": [{"name": "n1", "address": hosts.addresses["n1"]}],
            }
        first, _ = map(start, networks, driver_settings)
        wait_for(heal_first, 200, "the resumed node")
        assert is_paused(networks[1])
