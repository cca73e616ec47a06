"""Command queries run in a node's namespace, are killed with their children, and block nothing."""

import os
import time

import pytest

from tests.builders.monitor_lab import Lab, address, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]


@pytest.fixture
def lab():
    instance = Lab(2)
    yield instance
    instance.close()


def run(monitor, *arguments, node="n0", timeout=10.0, **more):
    gets = [{"key": "it", "node": node, "command": list(arguments), **more}]
    response = monitor.ask("fetch", gets=gets, timeout=timeout)["it"]
    del response["at"]
    return response


def children(pid):
    with open(f"/proc/{pid}/task/{pid}/children") as file:
        return file.read().split()


def test_command_runs_in_the_nodes_network_namespace(monitor):
    for i in (0, 1):
        response = run(monitor, "ip", "-o", "-4", "addr", "show", "dev", "eth0", node=f"n{i}")
        assert response["status"] == 200
        assert address(i) in response["body"]
    assert "eth0" not in os.popen("ip -o addr show dev lo").read()


@pytest.mark.parametrize(
    ("script", "seen"),
    [
        ("echo $SECRET; echo careful >&2", {"status": 200, "body": "s3\n"}),
        (
            "echo no >&2; echo 'wrong password' >&2; exit 3",
            {"status": 0, "why": "exit code 3: wrong password", "code": 3},
        ),
        ("exit 1", {"status": 0, "why": "exit code 1", "code": 1}),
        ("sh -c 'kill -9 $$'; exit 0", {"status": 200, "body": ""}),
        ("yes", {"status": 0, "why": "too large"}),
        ("yes >&2", {"status": 0, "why": "timeout"}),
        ("cat; pwd", {"status": 200, "body": "/tmp\n"}),
    ],
)
def test_command_result_reports_its_output_or_failure(monitor, script, seen):
    timeout = 0.5 if "yes >" in script else 10
    response = run(monitor, "sh", "-c", script, env={"SECRET": "s3"}, cwd="/tmp", timeout=timeout)
    assert response == seen


def test_missing_program_or_working_directory_fails_only_that_query(monitor):
    response = run(monitor, "no-such-program")
    assert response == {"status": 0, "why": "no-such-program cannot be run: No such file or directory"}
    assert run(monitor, "true", cwd="/no/such/folder")["status"] == 0
    assert run(monitor, "true")["status"] == 200


def test_timed_out_command_is_killed_with_all_its_descendants(monitor, tmp_path):
    """Detached descendants are killed too, and no zombies remain."""
    beats = tmp_path / "beats"
    detached = f"setsid sh -c 'while :; do echo >>{beats}; sleep 0.02; done' & sleep 60"
    assert run(monitor, "sh", "-c", detached, timeout=0.5)["why"] == "timeout"
    end = time.monotonic() + 5
    while children(monitor.pid) and time.monotonic() < end:
        time.sleep(0.02)
    assert children(monitor.pid) == []
    size = beats.stat().st_size
    assert size > 0
    time.sleep(0.2)
    assert beats.stat().st_size == size


def test_background_processes_are_killed_when_the_command_exits(monitor, tmp_path):
    beats = tmp_path / "beats"
    left = f"setsid sh -c 'while :; do echo >>{beats}; sleep 0.02; done' & sleep 0.2; echo done"
    assert run(monitor, "sh", "-c", left)["body"] == "done\n"
    size = beats.stat().st_size
    time.sleep(0.2)
    assert beats.stat().st_size == size


def test_slow_command_delays_only_its_first_sample(monitor):
    """Each command runs at its own interval, and its result is reported when it arrives."""
    quick = {"key": "quick", "node": "n0", "command": ["date", "+%N"]}
    slow = {
        "key": "slow",
        "node": "n1",
        "command": ["sh", "-c", "sleep 0.7; date +%N"],
        "every": 1.0,
        "timeout": 3,
    }
    monitor.ask("observe", every=0.2, fetch=[quick, slow])
    samples = [monitor.event("sample") for _ in range(20)]
    responses = [s["answers"].get("slow") for s in samples]
    assert 2 <= responses.count(True) <= 5
    assert responses.count(True) + responses.count(None) == len(responses)
    assert sum(s["answers"].get("quick") is True for s in samples) >= 15
    held_up = [s for s in samples if s["took_s"] > 0.17]
    assert len(held_up) <= 8


def test_running_commands_are_killed_when_observation_stops(lab, monitor):
    monitor.ask("observe", every=0.1, fetch=[{"node": "n0", "command": ["sleep", "60"], "timeout": 60}])
    while not children(monitor.pid):
        time.sleep(0.01)
    monitor.ask("observe", every=None)
    end = time.monotonic() + 5
    while children(monitor.pid) and time.monotonic() < end:
        time.sleep(0.01)
    assert children(monitor.pid) == []


@pytest.mark.parametrize(
    "wrong",
    [
        {"command": "date"},
        {"command": []},
        {"command": [""]},
        {"command": [["date"]]},
        {"command": ["date"], "env": ["A=1"]},
        {"command": ["date"], "env": {"A": 1}},
        {"command": ["date"], "cwd": "here"},
        {"command": ["date"], "every": "1s"},
        {"command": ["date"], "timeout": 0},
    ],
)
def test_invalid_command_queries_are_rejected(monitor, wrong):
    assert monitor.refused("fetch", gets=[{"key": "it", "node": "n0", **wrong}])["kind"] == "refused"


@pytest.mark.parametrize("child", ["sleep 60", "sh -c 'while :; do sleep 0; done'"])
def test_query_command_is_not_counted_as_a_process_of_the_node(monitor, child):
    """Children in a new session are not counted either, not even while they start or exit."""
    argv = ["sh", "-c", f"setsid {child} & sleep 60"]
    number = monitor.send("fetch", gets=[{"key": "it", "node": "n0", "command": argv}], timeout=1.0)
    end = time.monotonic() + 0.9
    while time.monotonic() < end:
        assert monitor.ask("processes")["nodes"]["n0"] == "none"
    assert monitor.reply(number)["ok"]["it"]["why"] == "timeout"
