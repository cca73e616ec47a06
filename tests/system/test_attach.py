"""An existing network is attached, partitioned, clock-skewed and restored to its original state."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.external_network import differences
from tests.system.conftest import Trial, descendants, seatrial, wait_for
from tests.system.external_devnet import ExternalDevnet

pytestmark = [pytest.mark.system, pytest.mark.root]

SPLIT = """
timeline:
- {name: split, at: 1s, for: 6s, partition: halves}
- {name: skew, at: 2s, for: 4s, clock: {of: n1, offset: +2s}}
expect:
- {name: apart, during: split, within: 2s, that: matches_model}
- {name: safe, always: [{no_conflict: finalized}, {never_back: finalized}]}
- {name: agree, after: faults, within: 20s, hold: 1s, that: {agree: finalized}}
- {name: alive, after: faults, within: 20s, that: {progress: finalized}}
"""
LONG = "timeline:\n- {name: split, at: 1s, for: 60s, partition: halves}\n"


@pytest.fixture(autouse=True)
def state(tmp_path, monkeypatch):
    """Agents' folders of this test alone, so that no other test's healing meets them."""
    folder = tmp_path / "state"
    monkeypatch.setenv("SEATRIAL_STATE", str(folder))
    return folder


@pytest.fixture(scope="module")
def network():
    """Six devnet nodes started independently of Seatrial."""
    with ExternalDevnet(6) as external:
        yield external


@pytest.fixture
def file(tmp_path, network):
    """Write a scenario that attaches to the network."""

    def write(rest: str, *, name: str = "found", more: str = "") -> Path:
        path = tmp_path / f"{name}.yaml"
        path.write_text(f"seatrial: 1\nname: {name}\nseed: 5\n{network.network(more)}{rest}")
        return path

    return write


def daemons(state: Path) -> list[int]:
    """Return the Seatrial processes that serve or watch this test's state folder."""
    found = []
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        try:
            argv = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
        except OSError:
            continue
        if any(str(state).encode() in w for w in argv) and b"--state" in argv:
            found.append(pid)
    return found


def wait_for_daemon_exit(state: Path, within_s: float) -> None:
    wait_for(lambda: [True] if not daemons(state) else [], within_s, f"the end of {daemons(state)}")


def as_before(network, before, within_s: float = 0.0) -> None:
    until = time.monotonic() + within_s
    while (found := differences(before, network.snapshot())) and time.monotonic() < until:
        time.sleep(0.1)
    assert found == []


def proxy_of(live: Trial) -> int:
    """The runner's proxy to the agent."""
    children = [p for p in descendants(live.process.pid) if p != live.process.pid]
    return next(p for p in children if b"attach" in Path(f"/proc/{p}/cmdline").read_bytes().split(b"\0"))


def test_attached_network_is_restored_after_partition_and_clock_skew(network, file, run, state):
    before = network.snapshot()
    ended = run(file(SPLIT))
    assert ended.code == 0, ended
    verdict = ended.verdict
    assert verdict["verdict"] == "held"
    assert [f["effective"] for f in verdict["faults"]] == [True, True]
    assert [f["healed"] for f in verdict["faults"]] == [True, True]
    as_before(network, before)
    wait_for_daemon_exit(state, 10)


def test_faults_heal_on_lease_expiry_after_the_runner_is_killed(network, file, trial, state):
    before = network.snapshot()
    live = trial(file(LONG), "--lease", "2s")
    live.wait_event("model", key="t1")
    wait_for(lambda: [True] if len(network.reach()) < 30 else [], 10, "the cut")
    live.process.send_signal(signal.SIGKILL)
    killed = time.monotonic()
    as_before(network, before, within_s=15)
    assert len(network.reach()) == 30
    assert time.monotonic() - killed > 0.3, "the lease is not the pipe's end"
    wait_for_daemon_exit(state, 20)
    done = seatrial("heal", "--json")
    assert done.code == 0, done
    assert all(not f["left"] for f in json.loads(done.out)["folders"].values())


def test_next_run_heals_leftovers_of_a_killed_runner_before_lease_expiry(network, file, trial, run, state):
    live = trial(file(LONG), "--lease", "10m")
    live.wait_event("model", key="t1")
    live.process.send_signal(signal.SIGKILL)
    live.process.wait()
    ended = run(file("expect: [{always: up}]\n", name="next"))
    assert ended.code == 0, ended
    assert f"healed leftovers of run {live.directory.name}" in ended.err, "whose faults it found"
    assert len(network.reach()) == 30


def test_heal_reports_the_reverted_faults_and_the_run_that_left_them(network, file, trial, state):
    live = trial(file(LONG), "--lease", "10m")
    live.wait_event("model", key="t1")
    live.process.send_signal(signal.SIGKILL)
    live.process.wait()
    done = seatrial("heal", "--json")
    (healed,) = json.loads(done.out)["folders"].values()
    assert healed["undone"] == ["packet filter rules"] * 6
    assert str(live.directory) in healed["former"][0]
    assert len(network.reach()) == 30


def test_concurrent_run_is_refused_with_the_name_and_pid_of_the_lock_holder(network, file, trial, state):
    live = trial(file(LONG))
    live.wait_event("steady")
    second = trial(file(LONG, name="second")).end()
    assert second.code == 4, second
    assert f"held by run {live.directory.name}" in second.out + second.err
    assert f"pid {live.process.pid}" in second.out + second.err
    live.process.send_signal(signal.SIGINT)
    ended = live.end()
    assert ended.code == 4, ended
    assert live.events("healed")[0]["left"] == []


def test_agent_disconnect_shorter_than_the_lease_does_not_end_the_run(network, file, trial, state):
    live = trial(file(SPLIT), "--json")
    live.wait_event("model", key="t1")
    os.kill(proxy_of(live), signal.SIGKILL)
    ended = live.end()
    lost, back = live.events("link")
    assert lost["back"] is None
    assert back["back"] > back["lost"]
    assert ended.code == 0, ended


def test_agent_disconnect_longer_than_the_lease_ends_the_run_with_the_reason(network, file, trial, state):
    before = network.snapshot()
    live = trial(file(LONG), "--lease", "2s", "--json")
    live.wait_event("model", key="t1")
    (socket,) = state.glob("*/socket")
    socket.rename(socket.with_name("away"))
    os.kill(proxy_of(live), signal.SIGKILL)
    ended = live.end()
    assert ended.code == 4, ended
    assert any(" 2 s" in r and "healed" in r for r in ended.verdict["reasons"]), ended
    assert live.events("healed")[0]["left"] == []
    as_before(network, before, within_s=5)
    wait_for_daemon_exit(state, 20)


def test_missing_node_exits_2_without_creating_a_run_directory(file, run, tmp_path):
    path = file(LONG)
    path.write_text(path.read_text().replace("count: 6", "count: 8"))
    ended = run(path)
    assert ended.code == 2, ended
    assert "n7" in ended.err
    assert "n8" in ended.err
    assert "netns" in ended.err or "namespace" in ended.err
    assert list(tmp_path.glob("runs*/*")) == [], "no run directory"


@pytest.mark.parametrize(
    ("find", "message"),
    [
        ('{command: "(($name"}', "is not a valid regular expression"),
        ('{command: "python|$name"}', "make the pattern match only one"),
    ],
)
def test_run_exits_with_2_if_the_find_setting_is_invalid_or_ambiguous(tmp_path, run, find, message):
    path = tmp_path / "odd.yaml"
    nodes = f"nodes: {{names: n, count: 2, find: {find}, ports: {{p2p: 7000}}}}"
    path.write_text(f"seatrial: 1\nname: odd\nnetwork: {{driver: attach, {nodes}}}\n{LONG}")
    ended = run(path)
    assert ended.code == 2, ended
    assert message in ended.err


def test_kill_of_a_node_without_a_restart_command_is_rejected(file):
    path = file("timeline:\n- {name: off, at: 1s, for: 3s, kill: n2}\n")
    done = seatrial("check", str(path))
    planned = seatrial("plan", str(path))
    assert planned.code == 2, planned
    assert "restart" in planned.err
    assert "n2" in planned.err
    assert done.code in (0, 2)


def test_killed_node_is_restarted_with_its_run_command(network, file, run):
    root = Path(__file__).resolve().parents[2]
    command = f"run: [{sys.executable}, -m, runner.devnet.node, --config, '{network.folder}/$name.json']"
    more = f"{command}, env: {{PYTHONPATH: '{root}'}}"
    ended = run(
        file(
            "timeline:\n- {name: off, at: 1s, for: 3s, kill: n2}\n"
            "expect:\n- {after: off, within: 20s, that: {agree: finalized}}\n",
            more=more,
        )
    )
    assert ended.code == 0, ended
    assert ended.verdict["faults"][0]["healed"] is True
    network.end("n2")  # what the agent started for it ends with the test's network
    network.start("n2")


def test_commands_up_exec_inject_and_down_work_on_an_attached_network(network, file, trial, state):
    live = trial(file(""), command="up")
    live.wait_event("kept")
    run = str(live.directory)
    done = seatrial("exec", "n1", "--run", run, "--", "ip", "-br", "addr")
    assert done.code == 0, done
    assert network.addresses["n1"][0] in done.out
    assert seatrial("inject", "partition=halves", "for=20s", "--run", run).code == 0
    wait_for(lambda: [True] if len(network.reach()) == 12 else [], 10, "the partition")
    assert seatrial("down", "--run", run).code == 0
    live.end()
    assert len(network.reach()) == 30


@pytest.mark.core
def test_bundled_attach_example_holds(run, state):
    root = Path(__file__).resolve().parents[2] / "scenarios" / "attach"
    script = [str(root / "network.sh")]
    env = {**os.environ, "PYTHON": sys.executable, "PYTHONPATH": str(root.parents[1])}
    try:
        subprocess.run([*script, "up"], check=True, env=env, capture_output=True, timeout=30)
        ended = run(root / "split.yaml")
        assert ended.code == 0, ended
    finally:
        subprocess.run([*script, "down"], check=True, env=env, capture_output=True, timeout=30)
    assert "example-" not in subprocess.run(["ip", "netns"], capture_output=True, text=True).stdout
