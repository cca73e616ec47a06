"""A fault that is removed externally makes the run inconclusive, and the reason gives the interval."""

from __future__ import annotations

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.system.conftest import Footprint, Trial, descendants, descriptors, namespace, wait_for

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.root]
FROM_TO = re.compile(r"from ([\d.]+) s to ([\d.]+) s")


def fault(verdict: dict, name: str) -> dict:
    return next(f for f in verdict["faults"] if f["name"] == name)


def reported_spans(verdict: dict, name: str) -> list[tuple[float, float]]:
    """The spans that the run's reasons on a fault name."""
    reasons = [r for r in verdict["reasons"] if f"'{name}'" in r]
    return [(float(a), float(b)) for r in reasons for a, b in FROM_TO.findall(r)]


def test_externally_flushed_rules_are_reported_with_the_time_range(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {at: 1s, for: 5s, partition: halves, name: split}\n"
            "expect:\n  - {during: split, within: 1s, that: components == 2}\n"
            "  - {always: [{no_conflict: finalized}]}\n"
        ),
        "--json",
    )
    live.at(3.0)
    flushed = live.in_switch("nft", "flush", "ruleset")
    assert flushed.returncode == 0, flushed.stderr
    ended = live.end()
    assert ended.code == 3, str(ended)
    verdict = ended.verdict
    assert verdict["verdict"] == "inconclusive"
    assert fault(verdict, "split")["effective"] is False
    assert all(e["verdict"] != "violated" for e in verdict["expectations"])
    spans = reported_spans(verdict, "split")
    assert spans, verdict["reasons"]
    start, end = spans[0]
    assert 2.5 <= start <= 3.6
    assert 5.5 <= end <= 6.5
    assert fault(verdict, "split")["healed"] is True


def test_interruption_of_a_partition_is_reported_even_if_its_nftables_rules_are_restored(trial, scenario):
    """The nftables set element that keeps the cuts active is removed; the next lease renewal restores it."""
    live = trial(
        scenario(
            "timeline:\n  - {at: 1s, for: 6s, partition: halves, name: split}\nexpect: [{before: faults, that: up}]\n"
        ),
        "--json",
    )
    live.at(2.5)
    flushed = live.in_switch("nft", "flush", "set", "ip", "seatrial", "alive")
    assert flushed.returncode == 0, flushed.stderr
    ended = live.end()
    assert ended.code == 3, str(ended)
    start, end = reported_spans(ended.verdict, "split")[0]
    assert 2.0 <= start < end <= 7.1


def put_back_the_clock(pid: int) -> None:
    """Write this process's own, unchanged vDSO over that of another."""

    def where(of: int | str) -> tuple[int, int]:
        line = next(m for m in Path(f"/proc/{of}/maps").read_text().splitlines() if m.endswith("[vdso]"))
        start, end = (int(x, 16) for x in line.split()[0].split("-"))
        return start, end - start

    start, length = where("self")
    with open("/proc/self/mem", "rb", buffering=0) as own_memory:
        own_memory.seek(start)
        true = own_memory.read(length)
    start, _ = where(pid)
    with open(f"/proc/{pid}/mem", "r+b", buffering=0) as node_memory:
        node_memory.seek(start)
        assert node_memory.read(length) != true, "the node's clock was not skewed"
        node_memory.seek(start)
        node_memory.write(true)


@pytest.fixture
def intruder() -> Iterator[list[subprocess.Popen[bytes]]]:
    """Processes to be ended with the test."""
    started: list[subprocess.Popen[bytes]] = []
    yield started
    for process in started:
        with suppress(ProcessLookupError):
            process.kill()
        process.wait()


@pytest.mark.core
def test_externally_reverted_pause_kill_and_clock_skew_are_detected(trial, scenario, intruder):
    live = trial(
        scenario(
            "limits: {lose_quorum: true}\n"
            "timeline:\n"
            "  - {at: 1s, for: 4s, pause: n1, name: asleep}\n"
            "  - {at: 1s, for: 4s, kill: n2, name: gone}\n"
            "  - {at: 1s, for: 4s, clock: {of: n3, offset: +1h}, name: ahead}\n"
            "  - {at: 1s, for: 4s, clock: {of: n4, offset: -1h}, name: behind}\n"
            "expect: [{before: faults, that: up}]\n"
        ),
        "--json",
    )
    live.wait_event("steady")
    paused, killed, skewed = (live.pids_of(n)[0] for n in ("n1", "n2", "n3"))
    room, agent = namespace(killed, "net"), live.status()["agent"]
    holder = next(p for p in descendants(agent)[2:] if room in descriptors(p))
    entrance = next(
        f"/proc/{holder}/fd/{fd}"
        for fd in os.listdir(f"/proc/{holder}/fd")
        if os.path.islink(f"/proc/{holder}/fd/{fd}") and os.readlink(f"/proc/{holder}/fd/{fd}") == room
    )
    live.at(2.5)
    os.kill(paused, signal.SIGCONT)
    put_back_the_clock(skewed)
    argv = ["nsenter", "-t", str(holder), "-p", f"--net={entrance}", "sleep", "1.5"]
    intruder.append(subprocess.Popen(argv))
    ended = live.end()
    assert ended.code == 3, str(ended)
    verdict = ended.verdict
    for name in ("asleep", "gone"):
        assert fault(verdict, name)["effective"] is False, verdict["faults"]
        start, end = reported_spans(verdict, name)[0]
        assert 2.0 <= start <= 3.3, name
        assert start < end <= 5.2, name
    assert fault(verdict, "ahead")["effective"] is False
    assert any("'ahead'" in r for r in verdict["reasons"]), verdict["reasons"]
    assert fault(verdict, "behind")["effective"] is True
    assert all(f["healed"] is not False for f in verdict["faults"])


def monitor_pid(live: Trial) -> int:
    """Return the agent's monitor process: the child that enters nodes' namespaces and traces no process."""
    inside = descendants(live.status()["agent"])
    named = {Path(f"/proc/{p}/comm").read_text().strip(): p for p in inside}
    found = [p for name, p in named.items() if "seatrial-mon" in name]
    assert found, named
    return found[0]


@pytest.mark.core
def test_fault_is_unverified_if_the_monitor_process_is_killed(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {at: 2s, for: 3s, partition: halves, name: split}\n"
            "expect:\n  - {after: split, within: 2s, hold: 1s, that: connected}\n"
        ),
        "--json",
    )
    live.at(1.0)
    os.kill(monitor_pid(live), signal.SIGKILL)
    ended = live.end()
    assert ended.code == 3, str(ended)
    assert fault(ended.verdict, "split")["effective"] is not True
    assert all(e["verdict"] == "unknown" for e in ended.verdict["expectations"])


def test_run_aborts_if_the_agents_send_no_samples_for_too_long(trial, scenario):
    live = trial(
        scenario(
            "limits: {blind: 2s}\ntimeline:\n  - {at: 1s, for: 60s, partition: halves, name: split}\nexpect: [{before: faults, that: up}]\n"
        ),
        "--json",
    )
    live.at(1.5)
    os.kill(monitor_pid(live), signal.SIGKILL)
    ended = live.end(20)
    assert ended.code == 4, str(ended)
    assert any("no samples arrived from the agents for 2 s" in r for r in ended.verdict["reasons"]), str(
        ended
    )


@pytest.mark.parametrize("which", ["outer", "agent"])
def test_agent_killed_mid_run_is_inconclusive_and_leaves_nothing_behind(trial, scenario, which):
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: 30s, partition: halves, name: split}\n"
            "expect:\n  - {after: split, within: 2s, hold: 1s, that: connected}\n"
        ),
        "--json",
    )
    live.at(1.5)
    print_of = Footprint(live)
    outer, _first, agent = descendants(live.status()["agent"])[:3]
    os.kill({"outer": outer, "agent": agent}[which], signal.SIGKILL)
    ended = live.end(15)
    print_of.assert_gone(2)
    assert ended.code in (4, 5), str(ended)
    assert ended.verdict["verdict"] == "inconclusive"
    assert any("agent" in r for r in ended.verdict["reasons"]), ended.verdict["reasons"]
    assert "Traceback" not in ended.err
    assert wait_for(lambda: live.events("end"), 1, "the end")[0]["why"] == "error"
