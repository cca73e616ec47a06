"""Healing SSH hosts remotely after the runner has died."""

from __future__ import annotations

import pytest

from runner.networks import drivers
from tests.ci.marks import full_except

KINDS = ("SshBench", "Greeted", "Strict", "Csh", "Behind")
BENCHES = [f"tests.conformance.ssh_bench:{kind}" for kind in KINDS]
pytestmark = [
    pytest.mark.root,
    pytest.mark.parametrize("bench", full_except(BENCHES, BENCHES[0]), indirect=True, ids=KINDS),
]


def test_heal_removes_the_faults_of_a_dead_run_on_every_host(bench, sessions):
    session = sessions(lease_s=100.0)
    whole = bench.reach()
    session.change(session.healthy.with_cut(bench.names[:2], bench.names[2:]))
    session.silent = True
    bench.hinder(True)
    bench.cut()
    assert bench.reach() < whole
    healed = dict(drivers.heal(session.driver.network))
    assert {host.partition(":")[0] for host in healed} == {"east", "west"}
    assert all(one.undone and not one.left for one in healed.values())
    assert bench.reach() == whole
