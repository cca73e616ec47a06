"""Draining the logs at the end of a run."""

from types import SimpleNamespace

import pytest

from runner.engine.observe.final_coverage import STALLED_S, drain_logs
from runner.networks.agents.link import LinkError


class Backlog:
    """A run and its logs, of which each request takes a second and reads ``rate`` bytes."""

    def __init__(self, size, rate=1, failures=0):
        self.size, self.rate, self.failures = size, rate, failures
        self.t, self.read, self.written, self.renewals = 0.0, 0, [], []
        self.clock, self.stop = SimpleNamespace(now=lambda: self.t), SimpleNamespace(is_requested=False)
        self.lease, self.agent_lost = (
            SimpleNamespace(renew_if_due=lambda: self.renewals.append(self.t)),
            False,
        )

    def drain(self, until):
        self.t += 1
        if self.t <= self.failures:
            raise LinkError("no reply", "late")
        return self.read >= self.size

    def process_events(self, wait_s):
        self.read += self.rate

    def bytes_read(self):
        return self.read

    def if_reachable(self, work):
        work()

    def write(self, event, **fields):
        self.written.append(event)


@pytest.mark.parametrize("failures", [0, 3])
def test_a_long_backlog_is_read_to_its_end_with_progress_and_a_lease(failures):
    run = Backlog(600, failures=failures)
    drain_logs(run, run, 0.0)
    assert run.read >= run.size
    assert set(run.written) == {"progress"}
    assert run.renewals[-1] == run.t


@pytest.mark.parametrize("stuck", [{"rate": 0}, {"failures": 10**6}])
def test_a_backlog_that_cannot_be_read_is_given_up(stuck):
    run = Backlog(600, **stuck)
    drain_logs(run, run, 0.0)
    assert run.t == STALLED_S + 1


def test_a_signal_ends_the_reading():
    run = Backlog(600)
    run.stop.is_requested = True
    drain_logs(run, run, 0.0)
    assert run.t == 1
