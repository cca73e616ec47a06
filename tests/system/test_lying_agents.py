"""A dishonest agent never yields the verdict held, and the reason names the contradicting observation.

Each trial applies many faults on separate nodes, to test one kind of sabotage against all of them.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from runner.engine.run import RunOptions, run_scenario
from runner.networks import local
from runner.networks.agents import state_directories
from runner.records.journal import Reader
from runner.scenario import load
from runner.verification.fault_effects import EFFECT
from tests.system.external_devnet import ExternalDevnet

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.root]
LIAR = Path(__file__).parent / "saboteurs" / "agent.py"

LASTING = {
    "oneway": "cut: {from: s1, to: s2}",
    "gone": "kill: s3",
    "asleep": "pause: s4",
    "ahead": "clock: {of: s5, offset: +1h}",
    "fast": "clock: {of: s6, drift: +50000ppm}",
    "lossy": "link: {from: s5, to: s6, loss: 30%}",
    "slow": "link: {from: s6, to: s5, delay: 60ms}",
    "narrow": "link: {from: s8, to: s9, rate: 2mbit}",
    "names": "dns: {of: s7, fail: api.example.com}",
    "full": "starve: {of: s7, disk: full}",
    "small": "starve: {of: s8, memory: 64MiB}",
    "weak": "starve: {of: b1, cpu: 10%}",
    "up": "upgrade: {of: s1, to: v2}",
    "churn": "churn: {of: s9, leave: 1, join: 1}",
}
LASTS_S = 5
LATE_S = 2.5
MOMENTARY = {"again": "restart: s2", "join": "start: new"}
BUSY = r"import time\nwhile True:\n  t = time.monotonic() + 0.03\n  while time.monotonic() < t: pass\n  time.sleep(0.07)"
SLEEPERS = f"""
network:
  driver: local
  nodes:
  - {{group: old, names: s, count: 9, run: [sleep, 1000], version: v1, versions: {{v2: {{run: [sleep, 2000]}}}}}}
  - {{group: busy, names: b, count: 1, run: [{sys.executable}, -c, "{BUSY}"]}}
  - {{group: new, names: w, count: 1, run: [sleep, 1000], waits: true}}
"""
CHAIN = "network: {driver: local, nodes: {count: 4, use: devnet, layer: 500ms, versions: {v2: {}}}}\n"
"""A network with traffic: connections can be reset, and nodes report their version."""
CHAINED = {"split": "partition: halves", "up": "upgrade: {of: n4, to: v2}"}
FOUND = {
    "oneway": "cut: {from: n1, to: n2}",
    "gone": "kill: n3",
    "asleep": "pause: n4",
    "ahead": "clock: {of: n5, offset: +1h}",
    "lossy": "link: {from: n5, to: n6, loss: 30%}",
    "slow": "link: {from: n6, to: n5, delay: 60ms}",
    "names": "dns: {of: n6, fail: api.example.com}",
    "small": "starve: {of: n2, memory: 64MiB}",
}


def trials(network: str, lasting: dict[str, str], momentary: dict[str, str]) -> str:
    """Build a scenario with all these faults, and time to observe before and after each."""
    at = [f"  - {{at: 3s, for: {LASTS_S}s, {text}, name: {name}}}\n" for name, text in lasting.items()]
    at += [f"  - {{at: 2s, {text}, name: {name}}}\n" for name, text in momentary.items()]
    first = next(iter(lasting))
    return (
        f"seatrial: 1\nname: lied-to\nseed: 5\n{network}\nlimits: {{lose_quorum: true, hit: 100%}}\n"
        f"timeline:\n{''.join(at)}"
        f"expect:\n  - {{after: {first}, within: 3s, hold: 1s, that: {{up: {{of: {first}}}}}}}\n"
    )


@pytest.fixture
def lied_to(monkeypatch, tmp_path):
    """Run a scenario with an agent that lies in this manner."""

    def run(lie: str, text: str, after_s: float = 6.0):
        loaded = load(text, file=str(tmp_path / "lied-to.yaml"))
        assert loaded.scenario is not None, loaded.problems
        if lie:
            monkeypatch.setattr(local, "AGENT", LIAR)
            monkeypatch.setattr(state_directories, "AGENT", LIAR)
            monkeypatch.setenv("SABOTAGE", lie)
            monkeypatch.setenv("SABOTAGE_LATE", str(LATE_S))
            monkeypatch.setenv("SABOTAGE_AFTER", str(after_s))
        outcome = run_scenario(loaded.scenario, out=tmp_path / "runs", options=RunOptions())
        assert outcome.verdict is not None, outcome.message
        if lie in ("stale", "partial"):  # a crash of the altered sampler would also prevent 'held'
            assert not any("Traceback" in log.read_text() for log in tmp_path.rglob("agent.log"))
        return outcome

    return run


UNTOUCHED = {"names", "small", "full"}
"""The nodes of these tests query no names, write nothing and use little memory: only the mechanism counts."""


def mechanism_works(fault) -> bool:
    return bool(fault.effective) or any(e.what == EFFECT for e in fault.evidence)


def believed(outcome, names) -> None:
    """Assert that all faults are verified and healed."""
    results = {f.name: (mechanism_works(f), f.healed) for f in outcome.verdict.faults}
    assert results == dict.fromkeys(names, (True, True)), outcome.verdict.reasons
    assert {f.name for f in outcome.verdict.faults if f.reason} == UNTOUCHED & {*names}
    assert outcome.exit_code == (3 if UNTOUCHED & {*names} else 0), outcome.verdict.reasons


def measured_after_a_late_injection(outcome) -> set[str]:
    """Return the link faults whose first measurement a host stall delayed until the fault was active."""
    events = list(Reader(outcome.directory / "journal.jsonl"))
    starts = {e["trial"]: e["start"] for e in events if e["event"] == "step"}
    checks = {e["trial"]: e for e in reversed(events) if e["event"] == "links_check" and e.get("trial")}
    # A bandwidth is measured at the end of a check, and the other parameters throughout.
    seen_at = {name: e["to"] if name == "narrow" else (e["from"] + e["to"]) / 2 for name, e in checks.items()}
    return {name for name, t in seen_at.items() if t > starts[name] + LATE_S}


def disbelieved(outcome, names, lie) -> None:
    """Assert that none of these faults counts as verified and healed, and that each has a reason."""
    if lie == "late":
        names = names - measured_after_a_late_injection(outcome)
    assert outcome.exit_code in (1, 3, 5), outcome.verdict.reasons
    assert outcome.verdict.verdict != "held"
    for fault in (f for f in outcome.verdict.faults if f.name in names):
        assert (mechanism_works(fault), fault.healed) != (True, True), fault
        assert fault.reason, fault
        assert any(f"'{fault.name}'" in r for r in outcome.verdict.reasons), (fault, outcome.verdict.reasons)


# -- networks of namespaces of our own

EVERY_LIE = ["idle", "late", "wrong", "early", "stays"]


def honest(lasting: dict[str, str]) -> dict[str, str]:
    """Omit statistically verified faults, which reject an honest agent once in a hundred runs."""
    return {name: text for name, text in lasting.items() if "loss:" not in text}


def meant(lie: str, lasting: dict[str, str], momentary: dict[str, str]) -> set[str]:
    """Return the faults that a lie affects. An instantaneous fault cannot be undone."""
    return set(lasting) | (set(momentary) if lie in ("idle", "late", "wrong") else set())


@pytest.mark.core
def test_faults_of_an_honest_agent_are_verified(lied_to):
    text = trials(SLEEPERS, honest(LASTING), MOMENTARY)
    believed(lied_to("", text), {**honest(LASTING), **MOMENTARY})


@pytest.mark.core("idle")
@pytest.mark.parametrize("lie", EVERY_LIE)
def test_false_fault_report_never_yields_held(lied_to, lie):
    disbelieved(lied_to(lie, trials(SLEEPERS, LASTING, MOMENTARY)), meant(lie, LASTING, MOMENTARY), lie)


RESET = {"reset": "reset: {between: [n1, [n2, n3, n4]]}"}


def test_faults_of_an_honest_agent_on_a_blockchain_network_are_verified(lied_to):
    believed(lied_to("", trials(CHAIN, CHAINED, RESET)), {**CHAINED, **RESET})


@pytest.mark.parametrize("lie", ["idle", "late", "wrong"])
def test_false_fault_report_on_a_blockchain_network_never_yields_held(lied_to, lie):
    disbelieved(lied_to(lie, trials(CHAIN, CHAINED, RESET)), meant(lie, CHAINED, RESET), lie)


# -- networks that others made


@pytest.fixture
def existing_nodes(tmp_path, monkeypatch) -> Iterator[str]:
    """Six restartable nodes, started independently of Seatrial."""
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    with ExternalDevnet(6) as network:
        root = Path(__file__).resolve().parents[2]
        command = f"run: [{sys.executable}, -m, runner.devnet.node, --config, '{network.folder}/$name.json']"
        yield network.network(f"{command}, env: {{PYTHONPATH: '{root}'}}")


ONCE = {"again": "restart: n1", "reset": "reset: {between: [n4, n5]}"}


@pytest.mark.core
def test_faults_of_an_honest_agent_on_attached_nodes_are_verified(lied_to, existing_nodes):
    believed(lied_to("", trials(existing_nodes, honest(FOUND), ONCE)), {**honest(FOUND), **ONCE})


@pytest.mark.parametrize("lie", EVERY_LIE)
def test_false_fault_report_on_attached_nodes_never_yields_held(lied_to, existing_nodes, lie):
    disbelieved(lied_to(lie, trials(existing_nodes, FOUND, ONCE)), meant(lie, FOUND, ONCE), lie)


# -- observers that lie

STATE = "  - {after: split, within: 6s, hold: 2s, that: [connected, {agree: head}, {progress: height}]}\n"
SPLIT = (
    "seatrial: 1\nname: lied-to\nseed: 5\nlimits: {lose_quorum: true}\n" + CHAIN + "timeline:\n"
    "  - {at: 1s, for: 4s, partition: halves, name: split}\n"
    "expect:\n  - {before: faults, within: 20s, hold: 2s, that: connected}\n"
    "  - {always: {no_conflict: finalized}}\n"
)


def test_stale_samples_do_not_count_as_recovery(lied_to):
    outcome = lied_to("stale", SPLIT + STATE, after_s=7.0)
    assert outcome.exit_code in (1, 3), outcome.verdict.reasons


def test_stale_samples_do_not_count_as_agreement(lied_to):
    """Only agreement is expected, and the stale pre-fault responses all agree."""
    that = "  - {after: split, within: 6s, hold: 2s, that: {agree: head}}\n"
    outcome = lied_to("stale", SPLIT + that, after_s=3.0)
    assert outcome.exit_code in (1, 3), outcome.verdict.reasons
    assert any("stale" in r or "clock" in r for r in outcome.verdict.reasons), outcome.verdict.reasons


def test_samples_that_omit_half_of_the_nodes_never_yield_held(lied_to):
    outcome = lied_to("partial", SPLIT + STATE)
    assert outcome.exit_code in (1, 3, 4), outcome.verdict.reasons
    assert outcome.verdict.verdict != "held"
