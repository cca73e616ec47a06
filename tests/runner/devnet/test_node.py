"""Nodes as processes on real sockets of loopback addresses."""

from __future__ import annotations

import json
import os
import random
import signal
import socket
import subprocess
import sys

import pytest

from runner.devnet.frames import Frame, Hello, encode
from tests.runner.devnet.processes import PORT, Nodes, address, wait_for

pytestmark = [pytest.mark.long, pytest.mark.full]


@pytest.fixture
def four(tmp_path):
    with Nodes(tmp_path, 4) as nodes:
        nodes.start()
        wait_for(nodes.together)
        yield nodes


def test_status_health_and_peers_endpoints_return_the_expected_fields(four):
    status = four.ask("v1")
    assert set(status) == {
        "height",
        "head",
        "finalized",
        "recent",
        "peers",
        "synced",
        "state",
        "layer",
        "turn",
        "clock",
        "version",
    }
    assert status["head"][0] == status["height"] >= status["finalized"][0]
    assert status["recent"][-1] == status["finalized"]
    assert len(status["recent"]) <= 16
    assert status["synced"] is True
    assert four.ask("v1", "/health") == {"synced": True, "peers": 3}
    assert [peer["name"] for peer in four.ask("v1", "/peers")["peers"]]
    assert "peer v2 up" in four.log("v1")
    assert " finalized " in four.log("v1")


def test_killed_nodes_resume_from_disk(four):
    final = max(four.finals())
    prefix = four.ask("v1")["recent"]
    four.kill(*four.names)
    with (four.folder / "v2" / "chain.log").open("ab") as file:
        file.write(b'["v", 99')
    four.start()
    wait_for(lambda: four.together(above=final))
    line = {tuple(point) for point in four.ask("v1")["recent"]}
    assert line & {tuple(point) for point in prefix} or four.finals("v1")[0] > final + 16


def test_submitted_transactions_appear_in_every_nodes_chain(four):
    assert four.post("v1", '{"key": "a1"}') == 200
    assert four.post("v2", "b2\n") == 200

    def found(name: str) -> set[str]:
        blocks = [four.ask(name, f"/blocks/{height}") for height in range(four.finals(name)[0] + 1)]
        assert [block["height"] for block in blocks] == list(range(len(blocks)))
        return {key for block in blocks for key in block["transactions"]}

    wait_for(lambda: all(found(name) == {"a1", "b2"} for name in four.names))
    assert [four.ask("v1", f"/blocks/{height}") for height in (10**6, 10**15, "x", "-1")] == [{}] * 4


@pytest.mark.parametrize(
    "body", ["", "{", "{}", '{"key": 1}', '{"key": ""}', '"quoted"', "two\nlines", "ü", "x" * 129, "[" * 4000]
)
def test_invalid_transaction_is_rejected_with_400(four, body):
    assert four.post("v1", body) == 400
    assert four.post("v1", "x", "/status") == 405


def test_accepted_transactions_survive_killing_all_nodes(four):
    four.signal(signal.SIGSTOP, "v2", "v3", "v4")
    keys = {f"k{number}" for number in range(20)}
    assert {four.post("v1", key) for key in keys} == {200}
    four.kill(*four.names)
    four.start()
    wait_for(four.together)

    def found() -> list[str]:
        final = four.finals("v4")[0]
        return [key for at in range(final + 1) for key in four.ask("v4", f"/blocks/{at}")["transactions"]]

    wait_for(lambda: len(found()) >= len(keys))
    assert sorted(found()) == sorted(keys)


def test_paused_node_catches_up_after_it_resumes(four):
    four.signal(signal.SIGSTOP, "v4")
    wait_for(lambda: four.ask("v1").get("peers") == 2)
    final = four.finals("v1")[0]
    wait_for(lambda: four.finals("v1")[0] > final + 2)
    four.signal(signal.SIGCONT, "v4")
    wait_for(lambda: four.together(above=final + 2))


def test_garbage_from_unknown_clients_does_not_disturb_a_node(four):
    rng = random.Random(7)
    target = (four.addresses["v1"], PORT)
    frames = [
        encode(Frame(hello=Hello("v9", "x", "y"))),
        encode(Frame(want=0)),
        b"\x00\x00\x00\x02{}",
        b"\xff" * 9,
    ]
    for _ in range(60):
        with socket.create_connection(target, timeout=5) as sock:
            sock.sendall(rng.choice([*frames, rng.randbytes(rng.randint(1, 400))]))
    silent = [socket.create_connection(target, timeout=5) for _ in range(40)]
    final = max(four.finals())
    wait_for(lambda: four.together(above=final + 1))
    for sock in silent:
        sock.close()
    assert all(process.poll() is None for process in four.running.values())
    assert "Traceback" not in four.log("v1")


def test_peer_that_sends_garbage_after_the_handshake_is_disconnected(four):
    four.kill("v4")
    core_network = json.loads(four.config("v1").read_text())
    from runner.devnet.config import read
    from runner.devnet.core import Core

    network = Core(read(core_network)).network
    with socket.socket() as sock:
        sock.bind((address(4), 0))
        sock.settimeout(10)
        sock.connect((four.addresses["v1"], PORT))
        sock.sendall(encode(Frame(hello=Hello("v4", network, address(4)), ping=1.0)))
        assert sock.recv(4096), "it greets"
        rng = random.Random(3)
        strange = {
            "votes": [[2**40, "x" * 20, 0, "y", "f" * 1000]],
            "acks": [[0, "x", "ffff", "0"]],
            "want": 2**50,
        }
        body = json.dumps(strange | {"blocks": [[3, 9, "x", 200]], "head": [2**40, "z"]}).encode()
        sock.sendall(len(body).to_bytes(4, "big") + body)
        sock.sendall((50).to_bytes(4, "big") + rng.randbytes(50))
        while True:
            try:
                if not sock.recv(65536):
                    break
            except ConnectionError:
                break
    final = four.finals("v1")[0]
    wait_for(lambda: four.finals("v1")[0] > final + 1)


def test_node_exits_with_a_one_line_error_if_it_is_configured_with_an_unknown_bug_name(tmp_path):
    with Nodes(tmp_path, 2, bugs=["no-such"]) as nodes:
        nodes.start("v1")
        assert nodes.running["v1"].wait(20) == 1
        assert nodes.log("v1").startswith("v1 cannot run: unknown bug 'no-such'; expected one of ")
        assert nodes.log("v1").count("\n") == 1


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"name": "v1"}'])
def test_invalid_config_file_exits_with_2_and_a_one_line_error(tmp_path, text):
    path = tmp_path / "node.json"
    path.write_text(text)
    command = [sys.executable, "-m", "runner.devnet.node", "--config", str(path)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 2
    assert done.stderr.startswith(str(path))
    assert done.stderr.count("\n") == 1


def test_node_exits_with_an_error_if_its_data_folder_is_unusable(tmp_path):
    (tmp_path / "v1").write_text("in the way")
    with Nodes(tmp_path, 1) as nodes:
        nodes.start()
        assert nodes.running["v1"].wait(20) == 1
        assert nodes.log("v1").startswith("v1 cannot run: ")


def test_node_processes_configured_with_the_forgets_peers_bug_do_not_reconnect(tmp_path):
    with Nodes(tmp_path, 4, bugs=["forgets-peers"]) as nodes:
        nodes.start()
        wait_for(nodes.together)
        nodes.kill("v4")
        nodes.signal(signal.SIGSTOP, "v3")
        wait_for(lambda: nodes.ask("v1").get("peers") == nodes.ask("v2").get("peers") == 1)
        nodes.signal(signal.SIGCONT, "v3")
        wait_for(lambda: nodes.ask("v3").get("peers") == 0)
        os.kill(nodes.running["v3"].pid, 0)
