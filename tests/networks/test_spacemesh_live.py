"""The scenarios for real Spacemesh nodes. CI has no go-spacemesh, so it plans them and judges a journal."""

import base64
import json
import runpy
import shutil
import tarfile
from contextlib import closing
from http.client import HTTPConnection
from http.server import HTTPServer
from pathlib import Path

import pytest
import yaml

from runner.campaigns.gate.gate_file import read_gate
from runner.cli.main import main
from runner.networks.base import describe_nodes
from runner.plan import planner
from runner.scenario import load
from tests.system.conftest import ROOT

LIVE = ROOT / "scenarios" / "spacemesh" / "live"
LAYER_S, STEADY_AT_S = 12, 150
HELPERS = ("poet1", "beacon1")
EXPECTED = {
    "partition-30-70": ([1, 3], 14, 5),
    "partition-50-50": ([2, 2], 14, 5),
    "time-skew": ([1], 13, 2),
    "failed-nodes": ([2], 15, 8),
}
"""The sizes of the sides or targets, the first layer, and the number of layers."""
POLLER_RECOVERY_S, LAYER_19_HASH = 47.6, "21f37326"
"""What an independent poller saw during the recorded run."""


@pytest.mark.parametrize("name", EXPECTED)
def test_planned_fault_has_the_expected_sides_start_and_duration(name):
    scenario = load(LIVE / f"{name}.yaml").scenario
    plan, step = planner.make(scenario, describe_nodes(scenario.network), 1), scenario.timeline[0].name
    (trial,) = planner.activate(plan, step, planner.opens_at(plan, step, -STEADY_AT_S)).occurrences
    sides = {*trial.chosen.sides.values()} - {HELPERS} or {trial.chosen.targets}
    first, layers = (trial.start_s + STEADY_AT_S) / LAYER_S, (trial.end_s - trial.start_s) / LAYER_S
    assert (sorted(map(len, sides)), first, layers) == EXPECTED[name]
    assert not set(HELPERS) & {node for side in sides for node in side}


@pytest.fixture(autouse=True)
def without_blind_spots(monkeypatch):
    monkeypatch.setattr("runner.judge.blind_spots.analysis.BUDGET", 0)


@pytest.fixture
def runs(tmp_path):
    with tarfile.open(Path(__file__).with_name("spacemesh_runs.tar.xz")) as archive:
        archive.extractall(tmp_path)
    shutil.copytree(LIVE, tmp_path / "live")
    return tmp_path


@pytest.fixture
def failed_nodes(runs):
    """A real run, in which the survivors stall at layer 14 and then apply five layers 0.5 s apart."""
    network_file = runs / "live" / "network.yaml"
    network = yaml.safe_load(network_file.read_text()) | {"observe": "spacemesh"}
    del network["workload"]  # this recording has neither transactions nor metrics
    network_file.write_text(yaml.safe_dump(network))
    return runs / "failed-nodes"


def judge(run, capsys):
    with pytest.raises(SystemExit) as ended:
        main(["judge", str(run), "--json", "--scenario", str(run.parent / "live" / f"{run.name}.yaml")])
    return ended.value.code, {one["name"]: one for one in json.loads(capsys.readouterr().out)["expectations"]}


@pytest.mark.full
@pytest.mark.timeout(300)
def test_scenario_holds_if_the_surviving_nodes_catch_up_one_after_another(failed_nodes, capsys):
    code, expectations = judge(failed_nodes, capsys)
    assert code == 0
    assert expectations["after failure"]["recovery_s"] == pytest.approx(POLLER_RECOVERY_S, abs=1)


@pytest.mark.full
@pytest.mark.timeout(300)
def test_surviving_nodes_that_catch_up_on_different_chains_are_reported_as_a_fork(failed_nodes, capsys):
    journal = failed_nodes / "journal.jsonl"
    events = [json.loads(line) for line in journal.read_text().splitlines()]
    for nodes in (event["nodes"] for event in events if event["event"] == "sample"):
        if "n1" in nodes:
            nodes["n1"] = json.loads(json.dumps(nodes["n1"]).replace(LAYER_19_HASH, "f" * 8))
    journal.write_text("".join(json.dumps(event) + "\n" for event in events))
    during = judge(failed_nodes, capsys)[1]["during failure"]
    assert during["verdict"] == "violated"
    assert [cause["kind"] for cause in during["causes"]] == ["fork"]


@pytest.mark.timeout(300)
@pytest.mark.full
@pytest.mark.parametrize(("last_verified", "expected_code"), [(1000, 0), (17, 1)])
def test_a_real_partition_with_payments_holds_unless_a_node_stops_verifying(
    runs, capsys, last_verified, expected_code
):
    journal, scenario = runs / "partition-30-70" / "journal.jsonl", runs / "live" / "partition-30-70.yaml"
    # The recording ends before the shipped deadline.
    scenario.write_text(scenario.read_text().replace("4 epochs", "2 epochs"))
    network = runs / "live" / "network.yaml"
    network.write_text(
        network.read_text().replace("workload: spacemesh", "workload: {send: spacemesh, name: load}")
    )
    events = [json.loads(line) for line in journal.read_text().splitlines()]
    for nodes in (event["nodes"] for event in events if event["event"] == "sample"):
        facts = nodes.get("n3", {}).get("facts", {})
        facts |= {
            name: min(facts[name], last_verified) for name in ("verified", "finalized") if facts.get(name)
        }
    journal.write_text("".join(json.dumps(event) + "\n" for event in events))
    code, expectations = judge(journal.parent, capsys)
    assert code == expected_code
    assert expectations["no lost write"]["verdict"] == expectations["no duplicate write"]["verdict"] == "held"


def test_the_gate_runs_each_scenario_twice():
    gate = read_gate(LIVE / "gate.yaml", allow_exec=False).gate
    assert {Path(series.file).stem: series.times for series in gate.series} == dict.fromkeys(EXPECTED, 2)


def test_a_generated_node_identity_has_the_libp2p_format(tmp_path, capsys):
    script, file = runpy.run_path(str(LIVE / "identity.py")), tmp_path / "p2p" / "p2p.key"
    script["main"](file)
    identity = json.loads(file.read_text())
    key = base64.b64decode(identity["Key"])
    assert len(key) == 68
    assert identity["ID"] == capsys.readouterr().out == script["peer_id"](key[-32:])
    assert identity["ID"].startswith("12D3KooW")


def test_the_bootstrap_server_has_a_beacon_for_every_epoch_and_no_active_set():
    with HTTPServer(("127.0.0.1", 0), runpy.run_path(str(LIVE / "beacons.py"))["Handler"]) as server:

        def get(path):
            with closing(HTTPConnection(*server.server_address)) as connection:
                connection.request("GET", path)
                server.handle_request()
                response = connection.getresponse()
                return response.status, response.read()

        epoch = json.loads(get("/epoch-31-update-bc")[1])["data"]["epoch"]
        assert (epoch["number"], len(bytes.fromhex(epoch["beacon"]))) == (31, 4)
        assert get("/epoch-31-update-as")[0] == 404
