"""``seatrial watch`` on a live testnet: a hung node, its recovery, a signal and a later resume."""

import json
import os
import signal
import subprocess

import pytest

from runner.reports.formatting import count
from tests.system.conftest import wait_for
from tests.system.external_devnet import ExternalDevnet

pytestmark = [pytest.mark.system, pytest.mark.root, pytest.mark.timeout(400)]

CUT = """
timeline:
  - {at: 500ms, for: 90s, cut: {between: [n1, n2]}, name: apart}
expect:
  - {before: faults, within: 5s, that: up}
  - {after: apart, within: 20s, that: {agree: finalized}}
"""


def until(stream, expected):
    """Read up to the line that contains this text."""
    seen = []
    for line in stream:
        seen.append(line)
        if expected in line:
            return
    raise AssertionError(f"'{expected}' was never printed: {''.join(seen)}")


def rules(network):
    """Return the nftables rules of all nodes."""
    argv = ["nft", "list", "ruleset"]
    return [subprocess.check_output(["ip", "netns", "exec", n, *argv]) for n in network.netns.values()]


def test_watch_command_injects_no_fault_into_an_unhealthy_network_heals_on_sigterm_and_can_be_resumed(
    trial, tmp_path, monkeypatch
):
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    with ExternalDevnet(3) as network:
        file, out = tmp_path / "cut.yaml", tmp_path / "watch"
        file.write_text(f"seatrial: 1\nname: cut\n{network.network()}{CUT}")
        how = ["--every", "1s", "--json", "--out", str(out)]
        before = rules(network)
        os.kill(network.pids["n3"], signal.SIGSTOP)
        first = trial(file, *how, command="watch").process
        until(first.stderr, "the network failed its health check, so no fault was injected")
        os.kill(network.pids["n3"], signal.SIGCONT)
        while rules(network) == before:
            assert first.poll() is None
        first.send_signal(signal.SIGTERM)
        output, notes = first.communicate(timeout=120)
        assert (first.returncode, rules(network)) == (4, before), notes
        entries = [json.loads(line) for line in output.splitlines()]
        assert entries
        assert all(entry["unwell"] for entry in entries)
        assert not any('"step"' in (out / "trials" / n["run"] / "journal.jsonl").read_text() for n in entries)

        file.write_text(file.read_text().replace("for: 90s", "for: 2s"))
        page = tmp_path / "seatrial.prom"
        second = trial(file, *how, "--export", f"textfile:{page}", command="watch").process
        following = json.loads(second.stdout.readline())
        assert (following["verdict"], following["number"]) == ("held", 1)
        until(second.stderr, f"{count(len(entries), 'trial')} so far")
        until(second.stderr, "the network is healthy again")
        wait_for(lambda: 'seatrial_waiting{why="pause"} 1.0' in page.read_text(), 10, "the next trial")
