"""``up``, ``exec``, ``inject`` and ``down``, each a process of its own, as from several terminals."""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from runner.engine.control.client import request
from tests.system.conftest import COMMAND, ROOT, Footprint, Trial, descendants, seatrial, wait_for

pytestmark = [pytest.mark.system, pytest.mark.lab]

CRASH = "timeline:\n  - {at: 500ms, for: 500ms, kill: n1, name: crash}\n"
TEXT = """seatrial: 1
name: hand
seed: 5
network:
  driver: local
  nodes: {count: 4, use: devnet, layer: 500ms}
timeline:
  - {at: 1s, for: 60s, kill: n1}
expect: [{before: faults, that: up}]
"""


@pytest.fixture(scope="module")
def up(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Trial]:
    """A network that stays."""
    folder = tmp_path_factory.mktemp("hand")
    (folder / "hand.yaml").write_text(TEXT)
    argv = [*COMMAND, "up", str(folder / "hand.yaml"), "--out", str(folder / "runs")]
    pipe = subprocess.PIPE
    process = subprocess.Popen(argv, cwd=ROOT, text=True, stdout=pipe, stderr=pipe, stdin=subprocess.DEVNULL)
    live = Trial(process, folder / "runs")
    live.wait_event("kept")
    yield live
    if process.poll() is None:
        process.terminate()
    process.communicate(timeout=20)


def at_node(
    live: Trial, node: str, *arguments: str, given: str | None = None
) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*COMMAND, "exec", node, "--run", str(live.directory), "--", *arguments],
        cwd=ROOT,
        text=True,
        input=given,
        stdin=subprocess.DEVNULL if given is None else None,
        capture_output=True,
        timeout=30,
        check=False,
    )


def test_exec_runs_in_the_network_namespace_of_the_node(up):
    address = up.status()["nodes"]["n2"]["address"]
    program = (
        "import socket as s; a = s.socket(type=2); a.connect(('10.77.0.1', 9)); print(a.getsockname()[0])"
    )
    done = at_node(up, "n2", "python3", "-c", program)
    assert (done.returncode, done.stdout.strip()) == (0, address), done


def test_exec_forwards_exit_code_stdin_stdout_and_stderr(up):
    done = at_node(up, "n1", "sh", "-c", "cat; echo wrong >&2; exit 7", given="line\n" * 3000)
    assert done.returncode == 7
    assert done.stdout == "line\n" * 3000
    assert done.stderr.endswith("wrong\n")
    assert at_node(up, "n1", "sh", "-c", "kill -9 $$").returncode == 137
    assert not list(up.directory.glob("exec-*")), "the pipes are removed"


def test_exec_with_an_unknown_node_or_program_fails_with_a_clear_error(up):
    for arguments in (("n9", "true"), ("n1", "/no/such/program")):
        done = at_node(up, arguments[0], *arguments[1:])
        assert done.returncode != 0
        assert "Traceback" not in done.stderr
        assert arguments[0] in done.stderr or arguments[1] in done.stderr


def test_injected_partition_blocks_traffic_and_then_heals(up):
    done = seatrial("inject", "partition=halves", "for=6s", "--run", str(up.directory), "--json")
    assert done.code == 0, str(done)
    name = done.verdict["trial"]
    step = up.wait_event("step", trial=name)
    across = next((a, b) for a in step["sides"]["a"] for b in step["sides"]["b"])
    wait_for(lambda: [e for e in up.events("model") if e["state"].get("cuts")], 5, "a model with cuts")
    addresses = {n: found["address"] for n, found in up.status()["nodes"].items()}
    probe = "import socket, sys; socket.create_connection((sys.argv[1], 7000), 0.7)"
    assert at_node(up, across[0], "python3", "-c", probe, addresses[across[1]]).returncode != 0
    wait_for(lambda: [0] if not up.status()["state"].get("cuts") else [], 20, "the heal")
    time.sleep(0.2)
    assert at_node(up, across[0], "python3", "-c", probe, addresses[across[1]]).returncode == 0
    silent = [b for b in up.events("beat") if b["through"] is False and set(b["pair"]) == set(across)]
    assert silent, "the heartbeats saw it"
    assert up.events("beat")[-1]["through"] is True


def test_injected_kill_and_clock_faults_take_effect_and_heal(up):
    for arguments in (["kill={of: n3}", "for=1s"], ["{for: 1s, clock: {of: n4, offset: +30s}}"]):
        done = seatrial("inject", *arguments, "--run", str(up.directory), "--json")
        assert done.code == 0, str(done)
    up.wait_event("down", 5, node="n3")
    up.wait_event("clock", 5, node="n4", restored=True)
    up.wait_event("started", 5, node="n3", why="heal")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [(["kill=n9", "for=1s"], "n9"), (["kill=n1"], "for"), (["explode=n1", "for=1s"], "explode")],
)
def test_invalid_inject_exits_2_and_the_network_keeps_running(up, arguments, message):
    done = seatrial("inject", *arguments, "--run", str(up.directory))
    assert done.code == 2, str(done)
    assert message in done.err
    assert "Traceback" not in done.err
    assert up.process.poll() is None


def test_up_command_does_not_run_the_scenario_timeline(up):
    assert all(e["step"].startswith(("injected", "nap", "crash", "later")) for e in up.events("step"))


def test_injected_step_can_be_scheduled_relative_to_another_injected_step(up):
    for arguments in (
        ["pause=n2", "for=6s", "name=nap"],
        ["kill=nap", "at=end of nap + 500ms", "for=1s", "name=crash"],
    ):
        done = seatrial("inject", *arguments, "--run", str(up.directory), "--json")
        assert done.code == 0, str(done)
    up.wait_event("started", 10, node="n2", why="heal")
    nap, crash = (up.events("step")[n] for n in (-2, -1))
    assert crash["targets"] == nap["targets"] == ["n2"]
    assert crash["start"] == pytest.approx(nap["end"] + 0.5, abs=1e-3)
    down = up.wait_event("down", 5, node="n2")
    assert down["t"] == pytest.approx(crash["start"], abs=0.2)
    late = seatrial("inject", "pause=n1", "for=1s", "at=100ms", "--run", str(up.directory))
    assert late.code == 2
    assert "is scheduled in the past: it starts at 0.1s" in late.err


def height(live: Trial) -> int:
    """Return the highest height of any node."""
    return max(n.get("facts", {}).get("height", 0) for n in live.events("sample")[-1]["nodes"].values())


def test_injected_step_waits_for_its_trigger_condition(up):
    """``within`` counts from the injection, regardless of how long the network has been up."""
    up.at(6)
    arguments = [f"{{when: height >= {height(up) + 4}, within: 5s, for: 500ms, pause: n1, name: later}}"]
    done = seatrial("inject", *arguments, "--run", str(up.directory))
    assert done.code == 0, str(done)
    assert "later is scheduled" in done.out
    met = up.wait_event("trigger", 20, step="later", met=True)
    assert up.wait_event("step", 5, step="later")["start"] > met["t"]
    up.wait_event("paused", 5, node="n1")


def test_await_request_returns_once_its_condition_holds(up):
    up.at(6)
    target_height = height(up) + 4
    request(up.directory, {"do": "await", "step": {"when": f"height >= {target_height}", "within": "5s"}})
    assert height(up) >= target_height


def test_down_stops_the_network_and_leaves_nothing_behind(trial, scenario):
    up = trial(scenario("expect: [{before: faults, that: up}]\n"), command="up")
    up.wait_event("kept")
    footprint = Footprint(up)
    assert len(descendants(up.status()["agent"])) > 4
    done = seatrial("down", "--run", str(up.directory))
    assert done.code == 0, str(done)
    up.process.communicate(timeout=15)
    assert up.process.returncode == 0
    footprint.assert_gone(1.0)
    again = seatrial("down", "--run", str(up.directory))
    assert again.code == 4
    assert "no live network" in again.err


def test_network_of_a_violated_run_can_be_kept_running_until_a_signal(trial, scenario):
    rest = CRASH + "expect:\n  - {always: height > 9999}\n"
    live = trial(scenario(rest), "--keep-on-violation", "--json")
    live.wait_event("kept")
    time.sleep(1.0)
    assert live.process.poll() is None
    footprint = Footprint(live)
    assert at_node(live, "n1", "true").returncode == 0
    live.process.terminate()
    ended = live.end(15)
    assert ended.code == 1, str(ended)
    footprint.assert_gone(1.0)


def test_kept_network_does_not_resume_the_timeline_of_an_aborted_run(trial, scenario):
    rest = (
        "abort:\n  - {when: components >= 2}\ntimeline:\n"
        "  - {at: 500ms, for: rest, partition: halves, name: split}\n  - {at: 4s, for: 1s, pause: n1, name: nap}\n"
    )
    live = trial(scenario(rest), "--keep")
    live.wait_event("kept")
    done = seatrial("inject", "pause=n2", "for=200ms", "--run", str(live.directory))
    assert done.code == 0, str(done)
    live.wait_event("resumed", node="n2")
    assert live.status()["state"] == {}, "what lasted to the end does not come back"
    live.at(4.5)
    assert not [e for e in live.events("paused") if e["node"] == "n1"]


@pytest.mark.parametrize("event_name", ["steady", "heal"])
@pytest.mark.parametrize("command", ["up", "run"])
def test_fault_injected_while_the_run_ends_lasts_its_full_duration(trial, scenario, command, event_name):
    """With ``up``, the run ends one second after the steady state."""
    rest = "expect: [{before: faults, that: up}]\n"
    if command == "run" and event_name == "steady":
        rest = "timeline: [{at: 500ms, for: 1s, pause: n4, name: first}]\n" + rest
    live = trial(scenario(rest), *(["--keep"] if command == "run" else []), command=command)
    live.wait_event(event_name)
    step = {"partition": "halves", "for": "2s", "name": "split"}
    request(live.directory, {"do": "inject", "step": step})
    reply = request(live.directory, {"do": "begun", "step": "split"})
    live.wait_event("kept")
    time.sleep(max(0.0, reply["ends_s"] - reply["in_force_s"] + 1))
    assert live.status()["state"] == {}
    cuts = sorted(e["asked"] for e in live.events("model") if "cuts" in e["state"])
    free = min(e["asked"] for e in live.events("model") if e["asked"] > cuts[-1])
    assert 1.9 < free - cuts[0] < 2.5


def test_a_run_that_held_exits_despite_the_keep_on_violation_option(trial, scenario):
    assert (
        trial(scenario(CRASH + "expect: [{before: faults, that: up}]\n"), "--keep-on-violation").end(20).code
        == 0
    )


def test_concurrent_networks_are_isolated_from_each_other(trial, scenario):
    rest = (
        "timeline:\n  - {at: 500ms, for: 2s, partition: halves, name: split}\n"
        "expect:\n  - {before: faults, hold: 500ms, that: finalized >= 1}\n"
        "  - {always: {no_conflict: finalized}}\n"
    )
    both = [trial(scenario(rest, name=name), "--json") for name in ("one", "two")]
    for live in both:
        ended = live.end()
        assert ended.code == 0, str(ended)


def test_exec_defaults_to_the_newest_live_network(up_in: Path):
    """``--run`` is optional. The test uses a separate working directory."""
    folder = up_in
    done = subprocess.run(
        [*COMMAND, "exec", "n1", "--", "true"], cwd=folder, env=environment(), timeout=30, check=False
    )
    assert done.returncode == 0


def environment() -> dict[str, str]:
    return {**os.environ, "PYTHONPATH": str(ROOT)}


@pytest.fixture
def up_in(tmp_path: Path) -> Iterator[Path]:
    """A folder in which ``seatrial up`` was started without ``--out``."""
    (tmp_path / "hand.yaml").write_text(TEXT)
    process = subprocess.Popen(
        [*COMMAND, "up", "hand.yaml"], cwd=tmp_path, env=environment(), stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL, stdin=subprocess.DEVNULL,
    )  # fmt: skip
    Trial(process, tmp_path / "runs").wait_event("kept")
    yield tmp_path
    process.terminate()
    process.wait(15)
