"""The workload preset ``spacemesh``, from the scenario to its client program."""

import json
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from types import SimpleNamespace as Fake

import pytest

from faults.overload import Overload
from runner.engine import workload_requests
from runner.engine.overload.writes import OverloadWrites
from runner.engine.workload_requests import RunningWorkload, WorkloadRequests
from runner.scenario import load
from runner.workload.spacemesh.funding import TREASURY
from runner.workload.spacemesh.wallet import format_address
from tests.builders.read_calls import driver_of, network_scenario
from tests.runner.scenario.scenario_texts import scenario
from tests.runner.workload.spacemesh_node import Node

NODES = ("n1", "n2", "n3", "n4")


def running(tmp_path, written="spacemesh"):
    loaded = network_scenario(workload=written)
    workload = RunningWorkload(loaded.workload[0], "st1", 0.0, 60.0, NODES, NODES)
    return workload, WorkloadRequests(driver_of(loaded, None), tmp_path)


def test_the_name_alone_needs_no_permission_and_checks_values_and_duplicates(tmp_path):
    loaded = load(scenario(more="workload: spacemesh\n")).scenario
    (one,) = loaded.workload
    assert (loaded.programs, one.rate_hz, str(one.timeout), str(one.within)) == ((), 2, "60s", "60s")
    event = running(tmp_path)[0].journal_fields()
    assert (event["values"], event["counts"], event["confirms"]) == (["find"], True, True)


def test_each_node_gets_its_own_wallets_at_the_overridden_port(tmp_path):
    workload, requests = running(tmp_path, {"send": {"use": "spacemesh", "ports": {"json": 9000}}})
    fields = requests.load(workload, NODES, 1, {})
    settings = [json.loads(one["program"][-1]) for one in fields["streams"]]
    assert [(one["stream"], one["streams"]) for one in settings] == [(index, 4) for index in range(4)]
    assert {one["program"][2] for one in fields["streams"] + fields["finds"]} == {"http://127.0.0.1:9000"}


def test_credentials_are_rejected_and_not_ignored():
    (problem,) = load(scenario(more="workload: {send: {use: spacemesh, token: {env: T}}}\n")).problems
    assert "'token'" in problem.message


def test_the_extra_is_checked_before_the_run(tmp_path, monkeypatch):
    workload, _ = running(tmp_path)
    assert not workload_requests.signing_problems(workload.load, tmp_path)
    monkeypatch.setattr(workload_requests, "find_spec", lambda name: name != "blake3")
    assert "seatrial[spacemesh]" in workload_requests.signing_problems(workload.load, tmp_path)[0]


def test_an_overload_stays_within_the_idle_wallets_and_sends_no_large_value(tmp_path):
    asked = []
    agents = Fake(ask=lambda *_, **fields: asked.append(fields["most"]) or {})
    terms = {"name": "o", "running": NODES, "seed": 1, "height": 1, "within_s": 1.0}
    rate, size = (
        OverloadWrites(agents, Overload(raises=one), *running(tmp_path), **terms) for one in ("rate", "size")
    )
    rate.rise(1.0)
    assert "untried" in size.grow(None)
    assert asked == [(2048 - 120) // 4]


@pytest.fixture
def start(tmp_path):
    """Start a client of a model node, which applies a layer whenever its treasury is read."""
    node, treasury = Node(), format_address("stest", TREASURY.address)

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            if treasury.encode() in body or len(node.pool) == 1:
                node.apply_layer()
            response = node.open(self.path, body, None).read().encode()
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + response)

    def client(*, sends):
        send = {"use": "spacemesh", "ports": {"json": server.server_port}}
        workload, requests = running(tmp_path, {"send": send})
        request = requests.send_request if sends else requests.read_back_request
        argv = [sys.executable, *request(workload.load, "n1")["program"]]
        argv[-1] = argv[-1].replace('"banks": 32', '"banks": 1')
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        return subprocess.Popen(argv, text=True, bufsize=1, cwd="/", **pipes)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        yield node, client
        server.shutdown()


def test_the_client_funds_itself_pays_the_latest_write_and_reads_it_back(start):
    _, client = start
    with client(sends=True) as sender, client(sends=False) as finder:
        sender.stdin.write("send a 0 word\nsend b 1 word\n")
        replies = [sender.stdout.readline().split()[:2] for _ in range(3)]
        assert replies == [["a", "refused"], ["b", "accepted"], ["b", "ok"]]
        assert sorted(finder.communicate("find a\nfind b\n")[0].splitlines()) == ["a missing", "b found 1"]


def test_the_client_ends_with_the_line_that_the_genesis_lacks(start):
    node, client = start
    node.balances.clear()
    with client(sends=True) as sender:
        assert sender.wait() == 1
        assert format_address("stest", TREASURY.address) in sender.stderr.read()
