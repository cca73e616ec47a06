"""Supervised nodes stay down during a kill fault and return to their supervisor afterwards."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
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
def test_it_is_kept_down_and_then_left_to_its_supervisor(network, fault, run, tmp_path):
    path = tmp_path / "supervised.yaml"
    path.write_text(SCENARIO.format(mark=network.mark, python=sys.executable, fault=fault))
    ended = run(path)
    assert ended.code == 0, ended
    (crash,) = ended.verdict["faults"]
    assert (crash["effective"], crash["healed"]) == (True, True)
    (left,) = network.snapshot()["processes"]["n1"]
    assert Path(f"/proc/{left['pid']}/comm").read_text() == "sleep\n", "its supervisor's, not ours"
