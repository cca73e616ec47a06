"""Each scenario in ``scenarios/known-bugs`` reproduces its documented symptom."""

import re
import shutil

import pytest

from runner.networks.program_lookup import path
from tests.networks.conftest import verdicts
from tests.system.conftest import ROOT

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.thirdparty, pytest.mark.timeout(900)]
ATTEMPTS = 4
"""Most of these failures depend on timing."""
SYMPTOMS = {
    "etcd-defrag-full": ("etcd-3.5.16", "n3.*code 2"),
    "etcd-no-fsync": ("etcd-3.5.16", "is missing|does not respond|exited"),
    "etcd-rejoin": ("etcd-3.4.23", "became leader"),
    "geth-clique-deadlock": ("geth", "head differs.*did not rise"),
    "nats-blackout": ("nats-server-2.10.22", "is missing at s1, s2, s3"),
    "nats-deposed": ("nats-server-2.9.10", "is missing"),
    "nats-power-loss": ("nats-server-2.15.1", "is missing"),
    "redis-power-loss": ("redis-server", "is missing at r1, r2, r3"),
}
"""Scenario → its program, and a pattern for the reason of a violated expectation."""


@pytest.mark.parametrize("name", SYMPTOMS)
def test_reproduces(trial, name):
    program, symptom = SYMPTOMS[name]
    if not shutil.which(program, path=path()):
        pytest.skip(f"{program} is not installed: see docs/known-bugs.md")
    for _ in range(ATTEMPTS):
        file = ROOT / "scenarios" / "known-bugs" / f"{name}.yaml"
        ended = trial(file, "--json", "--brief", "--allow-exec").end(200)
        if any(result == "violated" and re.search(symptom, why) for result, why in verdicts(ended).values()):
            return
    pytest.fail(f"not reproduced in {ATTEMPTS} runs; the last: {ended}")
