"""Each benchmark runs to its end at a small size and prints a figure. The figures are not asserted."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from runner.networks.program_lookup import path
from tests.networks.conftest import needs

pytestmark = pytest.mark.full

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
NAMES = sorted(file.stem.removeprefix("bench_") for file in HERE.glob("bench_*.py"))
SMALL = {
    "activities": "1",
    "catch_rate": "redis-without-log",
    "cluster": "4",
    "comparison": "2 7",
    "contracts": "4",
    "deploy": "--trials 2 --pause 3",
    "election": "--times 1 --crashes 1",
    "explore": "forgets-peers --budget 1 --jobs 1",
    "fault_rate": "1 --mix short",
    "first_difference": "log",
    "first_node": "--times 1",
    "graph": "100",
    "jobs": "--trials 2 --only auto",
    "standard_gate": "etcd --nodes 1 --skip long",
    "journal": "--nodes 20",
    "judged_load": "--minutes 1",
    "lab": "4",
    "linearizable": "1000",
    "matrix": "10",
    "observation": "scenarios/etcd/network.yaml --warm-up 10 --seconds 5",
    "overload": "etcd",
    "page": "--nodes 20",
    "partition": "4",
    "pods": "40",
    "program_query": "2 --polls 3",
    "log_panel": "--rounds 1",
    "log_search": "--mb 1",
    "log_trigger": "--nodes 2 --rounds 2",
    "power_loss": "--nodes 2 --rounds 2",
    "reaction": "--faults 2",
    "resources": "10 --seconds 2",
    "shape": "0.3",
    "sockets": "20",
    "steps": "10",
    "stop": "1",
    "trial_gap": "2",
    "udp": "10",
}
"""Arguments of the benchmarks that take a size."""
MARKS = {
    **dict.fromkeys(
        ["cli", "comparison", "graph", "journal", "judged_load", "log_search", "page", "steps"], ()
    ),
    "cluster": [pytest.mark.root, pytest.mark.cluster],
    "contracts": [pytest.mark.root, needs("geth")],
    "deploy": [pytest.mark.root, needs("etcd"), needs("docker-compose")],
    "election": [pytest.mark.root, needs("etcd")],
    "fault_rate": [pytest.mark.root, needs("etcd")],
    "first_difference": [pytest.mark.root, needs("etcd")],
    "jobs": [pytest.mark.root, needs("etcd")],
    "standard_gate": [pytest.mark.root],
    "linearizable": needs("porcupine"),
    "log_panel": pytest.mark.skipif(not shutil.which("chromedriver"), reason="there is no browser"),
    "observation": [pytest.mark.root, needs("etcd")],
    "overload": [pytest.mark.root, needs("etcd")],
    "pods": [pytest.mark.root, pytest.mark.cluster, needs("kwok")],
}


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", [pytest.param(n, marks=MARKS.get(n, pytest.mark.root)) for n in NAMES])
def test_each_benchmark_exits_0_and_prints_a_measurement(name):
    command = [sys.executable, str(HERE / f"bench_{name}.py"), *SMALL.get(name, "").split()]
    env = {**os.environ, "PATH": path()}
    done = subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Traceback" not in done.stderr
    assert re.search(r"\d", done.stdout)
