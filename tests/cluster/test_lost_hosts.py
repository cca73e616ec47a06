"""A host's loss of power or network is neither mistaken for an injected fault nor blamed on the nodes."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.cluster import layout, lifecycle, test_scenarios

if TYPE_CHECKING:
    from tests.cluster.client import Cluster

pytestmark = [pytest.mark.cluster, pytest.mark.system, pytest.mark.timeout(600)]
TRIAL = """
seatrial: 1
name: lost-host
timeline:
  - {at: 1s, for: 15s, partition: halves, name: split}
expect:
  - {after: split, within: 5s, hold: 3s, that: {progress: {fact: finalized, share: any}}}
  - {always: [{no_conflict: finalized}]}
"""


@pytest.fixture
def network(lone_cluster: Cluster, tmp_path: Path) -> Iterator[Path]:
    with test_scenarios.network(lone_cluster, tmp_path, count=4) as file:
        yield file


@pytest.mark.parametrize("what", ["power", "cable"])
def test_lost_host_makes_the_run_inconclusive_and_is_named_in_the_reason(
    lone_cluster: Cluster, network: Path, tmp_path: Path, what: str
) -> None:
    runs, file = tmp_path / "runs", tmp_path / "trial.yaml"
    file.write_text(TRIAL)
    arguments = ["run", str(file), "--network", str(network), "--out", str(runs), "--json", "--lease", "25s"]
    trial = subprocess.Popen(
        [sys.executable, "-m", "runner.cli.main", *arguments],
        env={**os.environ, "KUBECONFIG": str(lone_cluster.kubeconfig)},
        stdout=subprocess.PIPE,
        text=True,
    )
    while not [e for e in test_scenarios.events(runs, "model") if e["state"]]:
        assert trial.poll() is None
        time.sleep(0.2)
    time.sleep(2)  # the partition is seen
    lost = layout.MACHINES[1]
    if what == "power":
        lifecycle.cut_power(lost)
    else:
        lifecycle.plug(lost, into=False)
    output, _ = trial.communicate(timeout=300)
    verdict = json.loads(output)
    assert (verdict["verdict"], trial.returncode) == ("inconclusive", 3), verdict["reasons"]
    assert f"host {lost.name} was unreachable from" in verdict["reasons"][0]
    assert "the cluster cannot reach the host either" in verdict["reasons"][0]
    assert test_scenarios.events(runs, "healed")[0]["left"] == []
