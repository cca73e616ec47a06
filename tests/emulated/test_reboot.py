"""An emulated SSH host reboots while faults are active."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.builders.devnet_nodes import PEERS, STATUS
from tests.emulated import ssh_host_vm as emulated
from tests.emulated.ssh_host_vm import EmulatedHost
from tests.system.conftest import Trial, seatrial, trial  # noqa: F401 - a fixture

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]

NETWORK = """
driver: ssh
ssh_config: {host.config}
inventory: [chain]
nodes:
  count: 3
  find: {{unit: chain@$name.service}}
  ports: {{p2p: {peers}, status: {status}}}
  log: /var/log/$name.log
  ready: {{log: block, within: 120s}}
observe: devnet
units: {{layer: {layer:g}s}}
"""
SCENARIO = """
seatrial: 1
name: reboot
timeline:
  - {at: 1s, for: 300s, partition: {sides: [n1, [n2, n3]]}, name: split}
  - {at: 1s, for: 300s, clock: {of: n3, offset: +1h}, name: wrong}
  - {at: 2s, for: 290s, kill: n2, name: down}
expect:
  - {before: faults, that: [connected]}
  - {after: split, within: 60s, that: [connected, {agree: head}]}
"""
FAULTS = {"split", "wrong", "down"}


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmulatedHost]:
    """The machine, once all of its nodes run."""
    if why := emulated.why_not():
        pytest.skip(why)
    vm = EmulatedHost(tmp_path_factory.mktemp("host"))
    try:
        vm.wait()
        yield vm
    finally:
        vm.close()


def everything(host: EmulatedHost) -> set[str]:
    """Every node reaches every other, and itself."""
    return {a + b for a in host.names for b in host.names}


@pytest.mark.parametrize("how", ["reset", "reboot"])
def test_host_reboot_ends_the_trial_and_leaves_nothing_to_heal(
    host: EmulatedHost,
    trial: Callable[..., Trial],  # noqa: F811
    tmp_path: Path,
    how: str,
) -> None:
    """The trial reports the reboot, and its faults on that host are gone afterwards."""
    about = {"peers": PEERS, "status": STATUS, "layer": emulated.LAYER_S}
    network, scenario = tmp_path / "network.yaml", tmp_path / "reboot.yaml"
    network.write_text(NETWORK.format(host=host, **about))
    scenario.write_text(SCENARIO)
    host.wait()  # an earlier test may have left it booting
    going = trial(scenario, "--network", str(network), "--json", "--lease", "120s")
    going.wait_event("down", 200)
    before = host.state()
    assert set(before["reached"]) == {"n1n1", "n3n3"}
    assert before["ours"] != []
    if how == "reset":
        host.reset()
    else:
        host.run("systemctl reboot")
    ended = going.end(200)
    assert ended.verdict["verdict"] == "inconclusive", ended
    messages = (
        "host chain was unreachable from",
        "chain rebooted",
    )  # which may take long
    assert any(text in reason for reason in ended.verdict["reasons"] for text in messages), ended
    proved = [fault["effective"] for fault in ended.verdict["faults"]]
    # In a clean shutdown the agent is signalled to heal, and may still report the heal.
    assert False not in proved, ended
    if how == "reset":
        # A guest that stalls sends no heartbeats, which leaves the partition unproved.
        unproved = {fault["kind"] for fault in ended.verdict["faults"] if not fault["effective"]}
        assert unproved <= ({"partition"} if going.events("blind") else set()), ended
    assert {fault["name"] for fault in ended.verdict["faults"] if fault["healed"] is not True} == FAULTS
    host.wait()
    after = host.state()
    assert after["boot"] != before["boot"]
    assert set(after["reached"]) == everything(host)
    assert after["ours"] == []
    healed = seatrial("heal", "--network", str(network), within_s=120)
    assert healed.code == 0, healed
    assert "nothing to heal" in healed.out, healed
