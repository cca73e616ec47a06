"""The Python API and the pytest plug-in on live networks."""

import asyncio
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import seatrial
from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import judge
from runner.records.journal import Reader
from runner.scenario import load
from tests.networks.conftest import needs
from tests.system.conftest import ROOT, descendants, started_at, wait_for

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(400)]

PAGE = (ROOT / "docs/python.md").read_text()
*EXAMPLES, PYTEST_EXAMPLE = re.findall(r"```python\n(.+?)```", PAGE, re.S)
NETWORK = {"driver": "local", "nodes": {"count": 3, "use": "devnet", "layer": "500ms"}}
RESTLESS = """
with seatrial.network('halves.yaml') as net:
    while True:
        net.inject(partition='halves', wait=False).heal()
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("halves.yaml").write_text(re.search(r"```yaml\n(.+?)```", PAGE, re.S)[1])


@pytest.mark.filterwarnings("ignore:.*'brief' ended")
def test_the_documented_examples_run_in_an_event_loop_outside_the_main_thread():
    names = {}

    async def cells():
        for example in EXAMPLES:
            exec(example, names)
            names["runs"] = [*names.get("runs", ()), *([names.pop("net").run] if "net" in names else [])]

    asyncio.run(asyncio.to_thread(asyncio.run, cells()))
    assert list(names["heights"]) == ["n1", "n2", "n3", "n4"]
    run, adversarial_run = names["runs"]
    assert [fault.kind for fault in adversarial_run.result.faults] == ["pause"]
    assert [e.phase for e in run.result.expectations if not e.standard] == ["during", "after"]
    checks = [e for e in Reader(run.folder / "journal.jsonl") if e["event"] == "check"]
    assert [e["origin"] for e in checks] == ["call", "fault"]
    assert (run.folder / "report.html").is_file()
    scenario, journal = load(run.folder / "scenario.yaml").scenario, Reader(run.folder / "journal.jsonl")
    again = with_blind_spots(judge(scenario, journal), scenario, journal)
    assert again.to_text() == (run.folder / "verdict.json").read_text()


def test_an_injected_step_makes_a_node_byzantine():
    with seatrial.network({**NETWORK, "nodes": {**NETWORK["nodes"], "count": 4}}) as net:
        net.inject(byzantine="n4")
        net.inject(pause="n4")
        net.expect({"up": {"of": ["n3", "n4"]}}, within="5s")
    assert (net.run.verdict, list(net.run.result.byzantine)) == ("held", ["n4"])


@pytest.mark.core
def test_failures_raise_typed_errors_and_a_caught_violation_stays_in_the_verdict():
    with seatrial.network(NETWORK) as net:
        with pytest.raises(seatrial.InputError, match="closest name is 'partition'"):
            net.inject(partiton="halves")
        with pytest.raises(seatrial.InputError, match="storage fault"):
            net.inject(power_loss="n1")
        with pytest.raises(seatrial.InputError, match="log pattern"):
            net.expect({"not": {"log": "panic"}})
        with pytest.raises(seatrial.ViolatedError, match="not met within 2 s"):
            net.expect("height > 100000")
    assert net.run.verdict == "violated"
    with pytest.raises(seatrial.RunError, match="closed"):
        net.inject(partition="halves")


def test_only_a_fault_that_is_healed_before_its_evidence_stays_unverified():
    scenario = {"seatrial": 1, "network": NETWORK, "expect": [{"always": "no_crash"}]}
    with pytest.raises(seatrial.InconclusiveError), seatrial.network(scenario) as net:  # noqa: PT012
        net.inject(isolate="n1").heal()
        net.inject(pause="n2").heal()
        net.inject(link={"of": "n3", "delay": "100ms"}, wait=False).heal()
    assert [fault.effective for fault in net.run.result.faults] == [True, True, None]


@needs("etcd")
def test_the_example_adversary_deposes_each_leader_of_etcd():
    command = [sys.executable, ROOT / "docs/examples/adversary.py", ROOT / "scenarios/etcd/network.yaml"]
    subprocess.run(command, check=True)
    (run,) = map(seatrial.open_run, Path("runs").iterdir())
    facts = run.facts("leader", "term")
    led_terms = facts[facts.leader.eq(True) & facts.time_s.between(0, 30)].term
    assert len(run.result.faults) >= led_terms.nunique() >= 5


@pytest.mark.parametrize(
    ("code", "number"),
    [
        ("seatrial.run('halves.yaml', params={'lasting': '1h'})", signal.SIGINT),
        ("with seatrial.network('halves.yaml') as n, n.inject(partition='halves'): input()", signal.SIGINT),
        ("seatrial.network('halves.yaml').inject(partition='halves'); input()", signal.SIGKILL),
        (RESTLESS, signal.SIGINT),
    ],
    ids=["run", "network", "killed", "adversary"],
)
def test_the_network_is_healed_when_the_caller_is_interrupted(code, number):
    def partitioned():
        return [file for file in Path().glob("runs/*/journal.jsonl") if b'"cuts"' in file.read_bytes()]

    start = "import seatrial, signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"
    with subprocess.Popen([sys.executable, "-c", start + code], stdin=subprocess.PIPE) as caller:
        try:
            (journal,) = wait_for(partitioned, 120, "the partition")
            processes = {pid: at for pid in descendants(caller.pid) if (at := started_at(pid))}
        finally:
            caller.send_signal(number)
        assert caller.wait(120) == -number
    assert number == signal.SIGKILL or journal.with_name("verdict.json").exists()
    wait_for(lambda: all(started_at(pid) != at for pid, at in processes.items()), 120, "the teardown")
    assert [e["left"] for e in Reader(journal) if e["event"] == "healed"] == [[]]
    assert "interrupted" in seatrial.open_run(journal.parent).reasons[0]


def test_the_pytest_plug_in_fails_violated_and_inconclusive_runs():
    Path("unchecked.yaml").write_text(f"seatrial: 1\nnetwork: {NETWORK}\n")
    broken = {"seatrial": 1, "network": NETWORK, "expect": [{"always": "height > 100000"}]}
    Path("test_it.py").write_text(
        f"{PYTEST_EXAMPLE}\ndef test_invariant(seatrial_network): seatrial_network({broken})\n"
    )
    command = [sys.executable, "-m", "pytest", "-v", "-p", "seatrial.pytest_plugin", "--seatrial"]
    env = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    out = subprocess.run(
        [*command, "test_it.py", "unchecked.yaml"], env=env, capture_output=True, text=True
    ).stdout
    assert dict(re.findall(r"::(\w+) ([A-Z]+)", out)) == {
        "test_a_crashed_node_reconnects": "PASSED",
        "test_invariant": "FAILED",
        "unchecked": "FAILED",
    }, out
    assert "ViolatedError: always" in out
    assert "InconclusiveError: the scenario has no expectations" in out
