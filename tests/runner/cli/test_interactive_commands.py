"""``up``, ``inject``, ``exec`` and ``down``, against a fake control socket."""

import json
import os
import socket
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from runner.cli.shared import control_client
from runner.engine.control.server import ControlServer
from tests.runner.cli.valid_scenario import ROOT

pytestmark = pytest.mark.long


@pytest.fixture
def live(folder):
    """A control socket that records requests, and runs commands locally instead of in a node."""
    run = folder / "runs" / "20261124-100000-pair"
    run.mkdir(parents=True)
    requests, children = [], {}

    def put(event):
        message = event["message"]
        requests.append(message)
        threading.Thread(target=respond, args=(message, event["reply"])).start()

    def respond(message, reply):
        if message["do"] == "exec" and message["node"] == "n9":
            reply({"error": "there is no node 'n9'"})
        elif message["do"] == "exec":
            with (
                open(message["stdin"], "rb") as given,
                open(message["stdout"], "wb") as out,
                open(message["stderr"], "wb") as err,
            ):
                child = subprocess.Popen(message["argv"], stdin=given, stdout=out, stderr=err)
            children[child.pid] = child
            reply({"pid": child.pid})
        elif message["do"] == "wait":
            reply({"code": children[message["pid"]].wait()})
        elif message["do"] == "inject" and "n9" in message["step"]:
            reply({"error": "there is no node 'n9'", "refused": True})
        elif message["do"] == "inject":
            reply({"trial": "injected-1", "targets": ["n1", "n2", "n3"], "ends_s": 9.0})
        else:
            reply({})

    server = ControlServer(run, put)
    yield requests
    server.close()


def test_exec_forwards_stdin_stdout_stderr_and_the_exit_code(program, live):
    code = "import sys; sys.stdout.write(sys.stdin.read().upper()); sys.stderr.write('oh'); sys.exit(7)"
    done = program("exec", "n1", "--", sys.executable, "-c", code, input="hello")
    assert (done.returncode, done.stdout, done.stderr) == (7, "HELLO", "oh")
    assert live[0]["node"] == "n1"
    assert not list(Path("runs").glob("*/exec-*")), "the pipes are gone"


def test_exec_delivers_large_output_with_empty_stdin(program, live):
    code = "print('x' * 300000)"
    done = program("exec", "n1", "--", sys.executable, "-c", code, stdin=subprocess.DEVNULL)
    assert len(done.stdout) == 300001


def test_exec_exits_with_137_if_the_command_is_killed(program, live):
    done = program("exec", "n1", "--", "sh", "-c", "kill -9 $$", stdin=subprocess.DEVNULL)
    assert done.returncode == 137


def test_exec_passes_options_to_the_command(program, live):
    done = program("exec", "n1", "--", "echo", "--json", "-q", stdin=subprocess.DEVNULL)
    assert done.stdout == "--json -q\n"


def test_exec_in_an_unknown_node_fails(program, live):
    done = program("exec", "n9", "--", "true", stdin=subprocess.DEVNULL)
    assert (done.returncode, done.stderr) == (4, "seatrial: there is no node 'n9'\n")
    assert not list(Path("runs").glob("*/exec-*"))


def test_inject_sends_the_step_and_prints_its_targets(call, live):
    done = call("inject", "partition=halves", "for=10s")
    assert done.stdout == "injected injected-1: n1–n3\n"
    assert live[0] == {"do": "inject", "step": "partition: halves\nfor: 10s", "seed": None}
    assert json.loads(call("inject", "kill=n1", "for=1s", "--json").stdout)["trial"] == "injected-1"


@pytest.mark.parametrize(
    "arguments",
    [
        ["kill={of: n1}", "for=5s", "--seed", "7"],
        ["--json", "{for: 10s, clock: {of: n2, offset: +30s}}", "--seed=7"],
        ["--run", "20261124-100000-pair", "partition = halves"],
        ["--run=runs/20261124-100000-pair", "when=height >= 5", "kill=n1"],
    ],
)
def test_inject_fast_path_sends_the_same_request_as_the_full_cli(call, live, capsys, arguments):
    assert control_client.try_fast_inject(["inject", *arguments]) == 0
    assert call("inject", *arguments).stdout == capsys.readouterr().out
    assert live[0] == live[1]


@pytest.mark.parametrize(
    "arguments",
    [
        *(["--help"], ["kill=n1", "-h"], ["kill=n1", "--", "for=1s"], ["kill=n1", "--seed"], []),
        *(["kill=n1", "--seed", "x"], ["kill=n1", "kill=n2"], ["kill"], ["=n1"], ["kill=n1", "--run", ""]),
    ],
)
def test_inject_fast_path_defers_unusual_arguments_to_the_full_cli(live, arguments):
    assert control_client.try_fast_inject(["inject", *arguments]) is None
    assert live == []


def test_inject_imports_no_heavy_modules(folder, live):
    code = (
        "import atexit, sys\n"
        "heavy = {'typer', 'click', 'yaml', 'pydantic', 'pathlib'}\n"
        "atexit.register(lambda: print(*heavy.intersection(sys.modules)))\n"
        "from runner.cli.main import main\n"
        "main(['inject', 'kill=n1', 'for=5s'])"
    )
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, env=env, check=False)
    assert done.stdout == "injected injected-1: n1–n3\n\n", done.stderr


@pytest.mark.parametrize("arguments", [["partition"], ["a: [", "b"], ["=x"]])
def test_inject_with_a_malformed_step_exits_with_2(call, live, arguments):
    done = call("inject", *arguments)
    assert done.exit_code == 2
    assert live == []


def test_inject_rejected_by_the_runner_exits_with_2(program, live):
    done = program("inject", "kill=n9")
    assert (done.returncode, done.stderr) == (2, "seatrial: there is no node 'n9'\n")


def test_down_command_asks_the_live_network_to_shut_down(call, live):
    assert call("down").exit_code == 0
    assert live == [{"do": "down"}]


def test_stale_control_socket_of_a_killed_runner_is_ignored(call, live, folder):
    left = folder / "runs" / "20261124-110000-killed"
    left.mkdir()
    with socket.socket(socket.AF_UNIX) as link:
        link.bind(os.path.relpath(left / "control.sock"))
    assert call("down").exit_code == 0
    assert live == [{"do": "down"}]
    (left / "journal.jsonl").write_text("")
    (folder / "runs/20261124-100000-pair/journal.jsonl").write_text("")
    listed = call("list", "runs").stdout
    assert listed.count("(its network is up)") == 1


def test_commands_exit_with_4_without_a_live_network(call):
    for command in (["down"], ["inject", "kill=n1"], ["exec", "n1", "true"], ["down", "--run", "nowhere"]):
        done = call(*command)
        assert done.exit_code == 4
        assert "no live network" in done.stderr


def test_up_command_ignores_the_timeline_and_keeps_the_network_running(call, engine):
    done = call("up", "good.yaml", "--seed", 5)
    assert done.exit_code == 0
    scenario, options = engine.asked[0]
    assert (scenario.timeline, scenario.explicit, options.keep, options.seed) == ((), (), "always", 5)
    assert "the trial is over" not in done.stderr
