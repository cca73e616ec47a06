"""Devnet containers are partitioned, replaced mid-run, killed and restored to their original state."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.conformance.packet_probes import reach
from tests.dockerd import IMAGE, Engine, engine
from tests.kernel_snapshot import difference, snapshot
from tests.system.conftest import SCENARIOS, seatrial, wait_for

pytestmark = [pytest.mark.system, pytest.mark.root]

FOLDER = SCENARIOS.parent / "docker"
COUNT = 5
LONG = "timeline:\n- {name: split, at: 1s, for: 60s, partition: halves}\n"


class Chain:
    """The network of ``scenarios/docker`` under a project of its own."""

    def __init__(self, docker: Engine) -> None:
        self.engine, self.project = docker, f"chain{os.getpid()}"
        self.names = [f"validator-{i}" for i in range(1, COUNT + 1)]
        self.env = {"DOCKER_HOST": docker.host, "PROJECT": self.project, "PYTHON": sys.executable}

    def script(self, *arguments: str) -> None:
        """Run the example's own script."""
        argv = [str(FOLDER / "network.sh"), *arguments]
        done = subprocess.run(
            argv, env={**os.environ, **self.env}, capture_output=True, text=True, timeout=90
        )
        assert done.returncode == 0, done.stderr

    def container(self, name: str) -> str:
        return f"{self.project}-{name}"

    def reach(self) -> set[tuple[str, str]]:
        """Return the reachable pairs."""
        return reach(self.engine.spots({n: self.container(n) for n in self.names}))

    def all_pairs(self) -> set[tuple[str, str]]:
        return {(a, b) for a in self.names for b in self.names if a != b}

    def kernel(self):
        """Return the kernel state of the containers' namespaces."""
        spots = self.engine.spots({n: self.container(n) for n in self.names})
        return snapshot({n: spot.namespace for n, spot in spots.items()}, marked=self.project)

    def as_before(self, before, within_s: float) -> None:
        """Nothing may be left after so long."""
        until = time.monotonic() + within_s
        while (found := difference(before, self.kernel())) and time.monotonic() < until:
            time.sleep(0.2)
        assert found == []


@pytest.fixture(scope="module")
def chain():
    instance = Chain(engine())
    try:
        instance.script("up", str(COUNT))
        yield instance
    finally:
        instance.script("down")


@pytest.fixture(autouse=True)
def isolated_engine(chain, monkeypatch, tmp_path):
    """The user's engine is that of the tests; agents' folders are this test's alone."""
    monkeypatch.setenv("DOCKER_HOST", chain.engine.host)
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))


@pytest.fixture
def network(chain, tmp_path):
    """The example's description, of this project."""
    path = tmp_path / "network.yaml"
    path.write_text(
        (FOLDER / "network.yaml").read_text().replace("project: example", f"project: {chain.project}")
    )
    return path


@pytest.fixture
def file(network, tmp_path):
    def write(rest: str) -> Path:
        path = tmp_path / "contained.yaml"
        path.write_text(f"seatrial: 1\nseed: 5\nnetwork: {network.name}\n{rest}")
        return path

    return write


@pytest.mark.core
def test_driver_independent_scenario_holds_on_docker(network, run):
    ended = run(SCENARIOS.parent / "gossip.yaml", "--network", str(network), "--brief")
    assert ended.code == 0, ended


def test_the_shipped_scenario_holds(network, run):
    ended = run(FOLDER / "crash.yaml", "--network", str(network), "--brief")
    assert ended.code == 0, ended


def test_container_replaced_during_a_partition_is_partitioned_again(chain, file, trial):
    """The partition is long enough for a busy host. The chain must then recover with the new container."""
    path = file(
        "timeline:\n- {name: split, at: 1s, for: 15s, partition: halves}\n"
        "expect:\n"
        "- {name: apart, during: split, within: 8s, that: components == 2}\n"
        "- {name: agree, after: split, within: 20s, hold: 1s, that: [connected, {agree: finalized}]}\n"
        "- {name: told, after: split, within: 20s, that: {log: {of: validator-2, text: finalized}}}\n"
        "waive: {check: no_crash, nodes: validator-2, reason: the test removes its container}\n"
    )
    live = trial(path, "--json", "--brief")
    live.wait_event("model", key="t1")
    split = chain.reach()
    assert len(split) == 8
    chain.engine.docker("rm", "--force", chain.container("validator-2"))
    chain.script("node", "2", str(COUNT))
    moved = live.wait_event("place", node="validator-2", why="it is in another network namespace")
    assert chain.reach() == split
    assert moved["leaked_s"] < 2
    ended = live.end()
    assert ended.code == 0, ended
    assert chain.reach() == chain.all_pairs()


def test_faults_heal_on_lease_expiry_after_the_runner_is_killed(chain, file, trial):
    """The agent runs on the host. Clock skew is included so that the heal covers more than nftables rules."""
    before = chain.kernel()
    live = trial(
        file(LONG + "- {at: 1s, for: 60s, clock: {of: validator-1, offset: +1s}}\n"), "--lease", "3s"
    )
    live.wait_event("clock", node="validator-1")
    assert len(chain.reach()) < 20
    live.process.send_signal(signal.SIGKILL)
    chain.as_before(before, within_s=30)
    assert chain.reach() == chain.all_pairs()


def test_containerised_agent_heals_and_exits_after_the_runner_is_killed(chain, network, file, trial):
    """A containerised agent is the option for non-root users and remote Docker engines."""
    network.write_text(f"{network.read_text()}agent: {{image: '{IMAGE}'}}\n")
    before = chain.kernel()
    live = trial(file(LONG), "--lease", "3s")
    live.wait_event("model", key="t1")
    mark = f"name=seatrial-{live.directory.name}"
    helpers = lambda: chain.engine.docker("ps", "--all", "--quiet", "--filter", mark)  # noqa: E731
    assert helpers()
    assert len(chain.reach()) == 8
    live.process.send_signal(signal.SIGKILL)
    chain.as_before(before, within_s=30)
    assert chain.reach() == chain.all_pairs()
    wait_for(lambda: [1] if not helpers() else [], 60, "the end of the agent's container")


def test_killed_container_is_kept_down_and_restarted_despite_its_restart_policy(chain, file, run):
    """Docker would restart a killed container immediately, and then with increasing back-off."""
    ended = run(
        file(
            "timeline:\n- {name: off, at: 1s, for: 4s, kill: validator-3}\n"
            "expect:\n- {after: off, within: 20s, that: [connected, {agree: finalized}]}\n"
        ),
        "--brief",
    )
    assert ended.verdict["expectations"][0]["verdict"] == "held", ended
    assert ended.verdict["faults"][0]["healed"] is True, ended
    assert chain.reach() == chain.all_pairs()


# --- what a user gets wrong


def refused(path, code, *fragments):
    """Assert that ``run`` fails with one line containing all these texts, and creates nothing."""
    done = seatrial("run", str(path), "--out", str(path.parent / "none"))
    assert done.code == code, done
    assert not any((path.parent / "none").glob("*")), "no run directory"
    for fragment in fragments:
        assert fragment in done.err, done
    assert len(done.err.splitlines()) == 1, done


def test_missing_or_stopped_container_and_unreachable_engine_are_reported(chain, network, file, monkeypatch):
    path = file(LONG)
    fine = network.read_text()
    network.write_text(fine.replace("service: validator", "service: miner"))
    refused(path, 2, "network.yaml:5:", "no container matches service 'miner'", "available: validator")
    network.write_text(fine)
    chain.engine.docker("stop", "--time", "0", chain.container("validator-4"))
    refused(path, 2, f"{chain.container('validator-4')} is exited", "docker start")
    chain.engine.docker("start", chain.container("validator-4"))
    monkeypatch.setenv("DOCKER_HOST", "unix:///nowhere/docker.sock")
    refused(path, 4, "does not respond", "docker context ls")
