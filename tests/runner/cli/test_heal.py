"""``seatrial heal``: orphaned agents, undo records and unfinished runs."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from faults.agent.host.state_folder import owner_label
from runner.networks import orphans
from runner.networks.agents import state_directories

pytestmark = pytest.mark.long


@pytest.fixture
def agent(folder, monkeypatch):
    """Start programs, private to this test, whose command lines resemble an agent's."""
    # With the path of a real agent, a concurrent test's ``seatrial heal`` would stop these programs.
    mark = folder / "fake_agent.py"
    mark.write_text("import signal, sys\nprint('ready', flush=True)\nsignal.pause()\n")
    monkeypatch.setattr(orphans, "MARK", str(mark).encode())
    monkeypatch.setenv("SEATRIAL_STATE", str(folder / "state"))
    started = []

    def start(*, orphan, log=None):
        """The pid of an agent whose parent is this program, or is gone."""
        if not orphan:
            child = subprocess.Popen([sys.executable, str(mark)], stdout=subprocess.PIPE, text=True)
            child.stdout.readline()
            started.append(child.pid)
            return child.pid
        code = "import subprocess as s, sys; print(s.Popen([sys.executable, sys.argv[1]], stdout=-3).pid)"
        pipe = subprocess.run(
            [sys.executable, "-c", code, str(mark)], stdout=subprocess.PIPE, stderr=log, text=True, check=True
        )
        started.append(int(pipe.stdout.split()[0]))
        return started[-1]

    yield start
    for pid in started:
        try:
            os.kill(pid, signal.SIGKILL)
        except ProcessLookupError:
            continue


def test_heal_reports_when_there_is_nothing_to_heal(call, agent):
    done = call("heal")
    assert done.exit_code == 0
    assert "nothing to heal" in done.stdout


def test_heal_leaves_running_trials_alone(call, agent):
    pid = agent(orphan=False)
    done = call("heal")
    assert f"agent {pid} belongs to a running trial" in done.stdout
    assert orphans._stat(pid) is not None, "it runs on, and is no zombie"


def test_heal_names_runs_that_ended_without_a_verdict(call, folder, agent):
    for name, last in (("dead", "sample"), ("over", "end")):
        run = folder / "runs" / name
        run.mkdir(parents=True)
        events = [{"t": 0, "event": "run", "schema": 0}, {"t": 1, "event": last}]
        (run / "journal.jsonl").write_text("".join(json.dumps(e) + "\n" for e in events))
    (folder / "runs" / "empty").mkdir()
    (folder / "runs" / "empty" / "journal.jsonl").write_text("")
    found = json.loads(call("heal", "--json").stdout)
    assert found["unfinished"] == ["runs/dead", "runs/empty"]
    with (folder / "runs/dead/journal.jsonl").open("a"):
        assert json.loads(call("heal", "--json").stdout)["unfinished"] == ["runs/empty"], (
            "an open journal is in use"
        )


def test_heal_ends_an_agent_whose_runner_is_gone(call, agent):
    pid = agent(orphan=True)
    parent = orphans._stat(pid)[0]
    if orphans._is_runner(parent):
        pytest.skip("orphans are given to a python program here")
    found = json.loads(call("heal", "--json").stdout)
    assert [a["pid"] for a in found["ended"]] == [pid]
    assert orphans._stat(pid) is None


def test_heal_does_not_treat_an_agent_with_a_state_folder_as_an_orphan(call, agent, folder):
    child = subprocess.Popen(
        [sys.executable, str(folder / "fake_agent.py"), "attach", "--state", "x", "--run", "y"],
        stdout=subprocess.PIPE,
        text=True,
    )
    try:
        child.stdout.readline()
        assert child.pid not in [a.pid for a in orphans.local_agents()]
        assert call("heal").exit_code == 0
        assert child.poll() is None
    finally:
        child.kill()
        child.communicate()


def test_heal_of_one_run_keeps_the_agent_and_state_folder_of_another_run(call, agent, folder, monkeypatch):
    monkeypatch.setattr(orphans, "_is_runner", lambda pid: False)
    pids, labs = [], []
    for run in (folder / "runs/gate/trials/one", folder / "runs/gate-2/trials/one"):
        run.mkdir(parents=True)
        (run / "plan.json").touch()
        with (run / "agent.log").open("w") as log:
            pids.append(agent(orphan=True, log=log))
        labs.append(state_directories.lab_folder(run.name, run))
        labs[-1].mkdir(mode=0o700, parents=True)
    found = json.loads(call("heal", "runs/gate", "--json").stdout)
    assert [a["pid"] for a in found["ended"]] == pids[:1]
    assert [orphans._stat(pid) is not None for pid in pids] == [lab.exists() for lab in labs] == [False, True]


def test_heal_of_one_run_ignores_the_undo_records_of_a_later_run_on_the_same_network(call, agent, folder):
    state = folder / "state" / "0123456789abcdef"
    state.mkdir(mode=0o700, parents=True)
    of = {"run": "one.a1b2c3", "owner": owner_label("ci", 1, "host", str(folder / "runs/one-2"))}
    (state / "undo.jsonl").write_text(json.dumps({"n": 1, "what": "enchanted", "of": of}) + "\n")
    for name, code in (("one", 0), ("one-2", 5)):
        (folder / "runs" / name).mkdir(parents=True)
        assert call("heal", f"runs/{name}").exit_code == code
        assert bool(state_directories.heal(state, folder / "runs" / name).left) == bool(code)


@pytest.mark.parametrize("arguments", [["missing"], [".", "--network", "net.yaml"]])
def test_heal_of_one_run_refuses_bad_input(call, agent, arguments):
    assert call("heal", *arguments).exit_code == 2


def stat_of(pid):
    return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()


def test_heal_applies_the_undo_records_of_a_state_folder(call, agent, folder, monkeypatch):
    state = folder / "state" / "0123456789abcdef"
    state.mkdir(parents=True)
    state.chmod(0o700)
    stopped = subprocess.Popen(["sleep", "1000"])
    try:
        stopped.send_signal(signal.SIGSTOP)
        started = int(stat_of(stopped.pid)[19])
        record = {"n": 1, "what": "stopped", "node": "n1", "pid": stopped.pid, "started": started}
        (state / "undo.jsonl").write_text(json.dumps(record) + "\n")
        done = call("heal")
        assert done.exit_code == 0, done.stdout
        assert f"undone: a stopped process of n1 (process {stopped.pid})" in done.stdout
        assert stat_of(stopped.pid)[0] != "T"
        assert "nothing to heal" in call("heal").stdout
        unknown = {"n": 2, "what": "enchanted", "node": "n1"}
        state.mkdir(mode=0o700, exist_ok=True)  # an empty folder goes with its last record
        (state / "undo.jsonl").write_text(json.dumps(unknown) + "\n")
        done = call("heal")
        assert done.exit_code == 5
        assert "enchanted" in done.stdout
    finally:
        stopped.kill()
        stopped.wait()


def test_heal_names_the_run_that_still_locks_a_network(call, agent, monkeypatch):
    holder = {"run": "one.abc", "owner": "me (pid 7 on east)", "since": "2026-01-01T00:00:00Z", "pid": 9}
    held = [(Path("/run/seatrial/x"), state_directories.HealResult(holder=holder))]
    monkeypatch.setattr(state_directories, "heal_all", lambda: iter(held))
    done = call("heal")
    assert done.exit_code == 0, done.stdout
    output = " ".join(done.stdout.split())
    assert (
        "held by run one.abc of me (pid 7 on east) since 2026-01-01T00:00:00Z (agent 9): left alone" in output
    )


def test_heal_substitutes_parameters_in_a_network_file(call, folder, agent, monkeypatch):
    healed = []
    monkeypatch.setattr("runner.networks.drivers.heal", lambda network: healed.append(network) or {})
    (folder / "net.yaml").write_text("{driver: docker, project: $project, nodes: {find: {service: node}}}")
    assert call("heal", "--network", "net.yaml", "--param", "project=mine").exit_code == 0
    assert [network.place["project"] for network in healed] == ["mine"]
