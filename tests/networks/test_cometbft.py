"""CometBFT: shipped scenarios hold, deliberately broken networks do not, and preset facts are accurate."""

import os
import re
import runpy
import shutil

import pytest

import seatrial
from tests.networks import program_installer
from tests.networks.conftest import needs, verdicts
from tests.networks.preset_facts import changed, promised, reported_facts
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(240),
    needs("cometbft"),
]
SCENARIOS = ROOT / "scenarios" / "cometbft"
NODE = "cometbft node --home $data --proxy_app kvstore"


def test_scenario_with_partition_crash_and_clock_skew_holds(trial):
    ended = trial(SCENARIOS / "halves.yaml", "--json").end(180)
    assert ended.code == 0, str(ended)


@pytest.mark.parametrize("name", ["f", "f-plus-one", "clock", "split", "wiped", "load"])
def test_shipped_scenario_holds(trial, name):
    ended = trial(SCENARIOS / f"{name}.yaml", "--json").end(180)
    assert ended.code == 0, str(ended)


@pytest.mark.parametrize("name", ["stabl"])
def test_shipped_study_shows_that_a_partition_delays_transactions(trial, name):
    trials = [
        trial(SCENARIOS / f"{name}.yaml", "--json", "--param", f"fault={fault}")
        for fault in ("partition", "control")
    ]
    assert [live.end(180).code for live in trials] == [0, 0]
    sensitivity_s = runpy.run_path(str(SCENARIOS / f"{name}.py"))["sensitivity_s"]
    # The requests of the partition's 10 s, out of 28 s, wait for 5 s on average.
    assert 1.5 < sensitivity_s(*(seatrial.open_run(live.directory) for live in trials)) < 20


@pytest.mark.parametrize("name", ["validators"])
def test_shipped_operations_scenarios_change_the_voting_power_that_the_nodes_report(trial, name):
    live = trial(SCENARIOS / f"{name}.yaml", "--json", "--allow-exec")
    ended = live.end(220)
    assert ended.code == 0, str(ended)
    assert {str(power) for power in reported_facts(live)["power"]} >= {"0", "10", "30"}


@pytest.mark.parametrize(
    ("validators", "safety"), [("[v4]", "held"), ("[v3,v4]", "violated")], ids=["f", "more"]
)
def test_twins_violate_safety_only_with_more_than_f_duplicated_validators(trial, validators, safety):
    ended = trial(SCENARIOS / "twins.yaml", "--json", "--param", f"validators={validators}").end(180)
    assert verdicts(ended)["no conflict"][0] == ended.verdict["verdict"] == safety, str(ended)


def network(run: str) -> str:
    """The shipped network with another command, which ``sh`` reads."""
    text = (SCENARIOS / "network.yaml").read_text()
    return re.sub(r"(?m)^  run: .*$", lambda _: f"  run: [sh, -c, '{run}']", text)


@pytest.fixture
def judged(trial, tmp_path):
    """Run steps and expectations on a network. Return each expectation's verdict and reason."""

    def judge(network: str, timeline: str, *expectations: str):
        (tmp_path / "network.yaml").write_text(network)
        lines = [f"  - {one}" for one in ("{before: faults, that: {progress: height}}", *expectations)]
        head = "seatrial: 1\nnetwork: network.yaml\nlimits: {lose_quorum: true}\ntimeline:\n"
        path = tmp_path / "broken.yaml"
        path.write_text(f"{head}  - {timeline}\nexpect:\n" + "\n".join(lines) + "\n")
        ended = trial(path, "--json").end(120)
        assert ended.code == 1, str(ended)
        return verdicts(ended)

    return judge


def test_two_disjoint_chains_are_reported_as_conflicting(judged):
    """Both chains advance at the same heights; only their hashes differ."""
    text = (SCENARIOS / "network.yaml").read_text()
    one = "  - {run: [cometbft, testnet, --v, 2, --o, $run/%s, --starting-ip-address, $%s.address]}\n"
    copy = "  - {of: %s, copy: $run/%s/node%d, to: $data}\n"
    setup = one % ("a", "v1") + one % ("b", "v3")
    setup += "".join(copy % each for each in [("v1", "a", 0), ("v2", "a", 1), ("v3", "b", 0), ("v4", "b", 1)])
    found = judged(
        re.sub(r"(?s)(?<=setup:\n).*?(?=nodes:)", lambda _: setup, text),
        "{at: 3s, for: 3s, clock: {pick: 1, offset: +30s}, name: skew}",
        "{during: skew, that: {agree: head}, name: met}",
        "{after: skew, within: 4s, that: {agree: head}, name: meets}",
        "{always: {no_conflict: finalized}, name: one_chain}",
        "{always: {never_back: finalized}, name: kept}",
    )
    assert [found[name][0] for name in ("met", "meets", "one_chain", "kept")] == [*["violated"] * 3, "held"]
    assert re.search(
        r"conflict in finalized at height 1: v., v. have \w+…; v., v. have", found["one_chain"][1]
    )


BACK = "{after: crash, within: 10s, that: {agree: head}, name: agrees}"
KEPT = "{always: {never_back: finalized}, name: kept}"


@pytest.mark.parametrize(
    "loses",
    [
        "cometbft unsafe-reset-all --home $data",
        "for i in 1 2 3; do cometbft rollback --hard --home $data; done",
    ],
    ids=["wiped", "rolled-back"],
)
def test_validator_that_loses_committed_blocks_violates_never_back(judged, loses):
    again = f"test -e $data/was && {{ {loses}; }}; touch $data/was; exec {NODE}"
    found = judged(network(again), "{at: 4s, for: 3s, kill: v2, name: crash}", BACK, KEPT)
    assert found["kept"][0] == "violated"
    assert re.search(r"v2 finalized fell from \d+ to \d+ ", found["kept"][1])


def test_unexpected_exit_of_a_validator_violates_the_agree_up_and_no_crash_predicates(judged):
    found = judged(
        network(f"test $name = v4 && exec timeout 14 {NODE}; exec {NODE}"),
        "{at: 2s, for: 10s, clock: {of: v1, offset: +30s}, name: skew}",
        "{after: skew, within: 4s, that: {agree: head}, name: agrees}",
        "{after: skew, within: 4s, that: up, name: runs}",
        "{always: no_crash, name: stays}",
    )
    assert {name: found[name][0] for name in ("agrees", "runs", "stays")} == dict.fromkeys(
        ("agrees", "runs", "stays"), "violated"
    )
    assert "v4 exited unexpectedly" in found["stays"][1]


def test_killing_f_plus_one_validators_violates_progress_until_healed(judged):
    found = judged(
        (SCENARIOS / "network.yaml").read_text(),
        "{at: 1s, for: 8s, kill: {pick: f+1}, name: crash}",
        "{during: crash, within: 2s, that: {progress: finalized}, name: goes_on}",
        BACK.replace("10s", "15s"),
    )
    assert (found["goes_on"][0], found["agrees"][0]) == ("violated", "held")


def test_every_preset_fact_tracks_changes_in_the_network(trial, tmp_path, monkeypatch):
    """A validator restarts with new keys and another version, so that every fact changes."""
    program = program_installer.get("cometbft").resolve()
    other = tmp_path / "bin" / "cometbft-next"
    other.parent.mkdir()
    shutil.copy(program, other)
    # The version is a text in the program: one of the same length makes it another.
    other.write_bytes(other.read_bytes().replace(b"0.38.26", b"0.38.99"))
    monkeypatch.setenv("PATH", f"{other.parent}:{os.environ['PATH']}")
    new = "rm $data/config/node_key.json $data/config/priv_validator_key.json"
    again = f"test -e $data/was && {{ {new}; exec {NODE.replace('cometbft', other.name)}; }}; "
    (tmp_path / "network.yaml").write_text(network(f"{again}touch $data/was; exec {NODE}"))
    path = tmp_path / "facts.yaml"
    path.write_text(
        "seatrial: 1\nnetwork: network.yaml\ntimeline: [{at: 3s, for: 3s, kill: v2, name: crash}]\n"
        "expect: [{after: crash, within: 15s, that: {agree: head}}]\n"
    )
    live = trial(path, "--json")
    ended = live.end(120)
    assert ended.code == 0, str(ended)
    assert changed(live) == promised("cometbft")
    assert reported_facts(live)["version"] >= {"0.38.26", "0.38.99"}
    assert reported_facts(live)["power"] >= {"0", "10"}
