"""Containers on remote hosts: restart policies, reused names and the engine's logs."""

from __future__ import annotations

import os
import signal

import pytest

from runner.networks.description import Ready
from runner.networks.readiness import unready

CONTAINERS = "tests.conformance.ssh_bench:Containers"
pytestmark = [pytest.mark.root, pytest.mark.parametrize("bench", [CONTAINERS], indirect=True, ids=["ssh"])]
SAY = "open('/proc/1/fd/1', 'w').write('I am up\\n')"


def ready(session, name):
    """Return whether the node's log reports readiness."""
    return not unready(session.driver, Ready(log="I am up"), [name], {})


def test_container_restarted_by_its_policy_is_rediscovered_and_stays_partitioned(sessions, bench):
    session = sessions(lease_s=120.0)  # the lease is not renewed during Docker's commands
    one, *others = bench.names
    bench.docker("update", "--restart", "always", bench.container(one))
    cut = {(a, b) for a, b in bench.reach() if one not in (a, b) or a == b}
    session.change(session.healthy.with_cut([one], others).with_cut(others, [one]))
    assert bench.reach() == cut
    (pid,) = bench.pids(one)
    os.kill(pid, signal.SIGKILL)
    session.until(lambda: bench.pids(one) not in ([], [pid]), "its policy has started it again")
    (again,) = bench.pids(one)
    # The process, its namespace and its address appear in turn, and Docker may assign another address.
    form = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
    address = bench.docker("inspect", "--format", form, bench.container(one)).strip()
    netns = os.stat(f"/proc/{again}/ns/net").st_ino
    session.event("place", node=one, pids=[again], netns=netns, addresses=[address])
    assert bench.reach() == cut


@pytest.mark.full
def test_remote_container_log_is_followed_to_a_replacement_with_the_same_name(session, bench):
    one, *_ = bench.names
    assert not ready(session, one)
    bench.docker("exec", bench.container(one), "python3", "-c", SAY)
    session.until(lambda: ready(session, one), "it was read")
    log = session.driver.log_of(one)
    bench.renew(one)
    session.until(lambda: session.driver.log_of(one) != log, "its log is another one")
    assert not ready(session, one)
    bench.docker("exec", bench.container(one), "python3", "-c", SAY)
    session.until(lambda: ready(session, one), "the new one was read")
