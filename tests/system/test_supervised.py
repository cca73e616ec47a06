"""Supervised nodes stay down during a kill fault and return to their supervisor afterwards."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.external_network import ExternalNetwork

pytestmark = [pytest.mark.system, pytest.mark.root]

LOOP = 'while :; do nsenter --net="$0" "$@"; sleep 0.7; done'
SCENARIO = """
seatrial: 1
network:
  driver: attach
  nodes:
    names: n
    count: 3
    find: {{netns: {mark}-$name}}
    ports: {{p2p: 7000}}
    run: [{python}, -c, "import time; time.sleep(999)"]
timeline:
- {{at: 1s, for: 4s, {fault}, name: crash}}
expect:
- {{after: crash, within: 6s, that: up}}
"""


@pytest.fixture
def network(tmp_path, monkeypatch):
    """Three nodes, the first of which a loop of the shell keeps alive."""
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    with ExternalNetwork(3) as made:
        made.end("n1")
        space = f"/run/netns/{made.netns['n1']}"
        loop = subprocess.Popen(["sh", "-c", LOOP, space, "sleep", "999"], start_new_session=True)
        try:
            yield made
        finally:
            os.killpg(loop.pid, signal.SIGKILL)
            loop.wait()


@pytest.mark.parametrize("fault", ["kill: n1", "kill: {of: n1, signal: term}"])
def test_killed_node_is_kept_down_and_then_restarted_by_its_supervisor(network, fault, run, tmp_path):
    path = tmp_path / "supervised.yaml"
    path.write_text(SCENARIO.format(mark=network.mark, python=sys.executable, fault=fault))
    ended = run(path)
    assert ended.code == 0, ended
    (crash,) = ended.verdict["faults"]
    assert (crash["effective"], crash["healed"]) == (True, True)
    (left,) = network.snapshot()["processes"]["n1"]
    assert Path(f"/proc/{left['pid']}/comm").read_text() == "sleep\n", "its supervisor's, not ours"


STARTS = {
    "crashes once": ("if test -e $0; then mv $0 $0.used; exit 3; fi", {"violated", "unknown"}),
    "starts": ("date >/dev/null", {"held"}),
}


@pytest.mark.parametrize(
    ("fault", "start", "verdicts"),
    [
        pytest.param("for: 2s, kill: n1", *STARTS["crashes once"], id="kill-crashes once"),
        pytest.param("for: 2s, kill: n1", *STARTS["starts"], id="kill-starts"),
        pytest.param("restart: n1", *STARTS["crashes once"], id="restart-crashes once"),
        pytest.param("restart: n1", *STARTS["starts"], id="restart-starts"),
    ],
)
def test_a_start_that_fails_between_two_polls_prevents_a_held_verdict(
    start, verdicts, fault, run, tmp_path, monkeypatch
):
    """The result may be unknown if the host is too busy to read the process's command line in time."""
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))
    marker, path = tmp_path / "crash", tmp_path / "supervised.yaml"
    with ExternalNetwork(3) as network:
        network.end("n1")
        script = f"{start}; exec nsenter --net=/run/netns/{network.netns['n1']} sleep 999"
        # Restarts must not be in step with the samples (0.5 s), or every sample finds a respawned process.
        supervisor = ["sh", "-c", 'while :; do sh -c "$@"; sleep 0.3; done', "loop", script, str(marker)]
        loop = subprocess.Popen(supervisor, start_new_session=True, stderr=subprocess.DEVNULL)
        try:
            text = SCENARIO.format(mark=network.mark, python=sys.executable, fault="FAULT")
            text = text.replace("for: 4s, FAULT", fault) + "- {always: no_crash}\n"
            path.write_text(text if "kill" in fault else re.sub(r"    run: .*\n", "", text))
            while not network.snapshot()["processes"]["n1"]:
                time.sleep(0.05)
            marker.touch()
            ended = run(path)
        finally:
            os.killpg(loop.pid, signal.SIGKILL)
            loop.wait()
    assert ended.verdict["expectations"][-1]["verdict"] in verdicts, ended
    assert ended.verdict["faults"][0]["effective"], ended
