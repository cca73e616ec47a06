"""However late in a run an agent stops answering, the run has a verdict."""

from functools import partial
from itertools import count, pairwise

from runner.engine.live_run import LiveRun
from runner.engine.run import RunOptions, run_scenario
from runner.networks.agents.link import LinkError
from runner.scenario import load
from tests.builders.simulated_engine import Clock, Driver, Hosts, simulated_run

SCENARIO = {
    "seatrial": 2,
    "name": "timeout",
    "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}},
    "timeline": [{"at": "1s", "for": "2s", "kill": "n1"}],
    "expect": [{"always": "no_crash"}],
}


class HangingHosts(Hosts):
    """Still sends samples, but answers only the first requests."""

    def __init__(self, answers):
        super().__init__(Clock(), ["n1", "n2", "n3", "n4"])
        self.answers, self.has_hung = answers, False

    def request(self, do, **fields):
        if self._observes and do != "bye":
            self.answers -= 1
            if self.answers < 0:
                self.has_hung = True
                self.clock.pass_time(10.0)
                raise LinkError(do, "late")
        return super().request(do, **fields)


def test_a_timeout_at_any_request_leaves_a_verdict(monkeypatch, tmp_path):
    scenario = load(SCENARIO, file="timeout").scenario
    for answers in count():
        hosts = HangingHosts(answers)
        monkeypatch.setattr("runner.engine.live_run.driver_of", lambda net, folder, on=hosts: Driver(net, on))
        monkeypatch.setattr("runner.engine.run.LiveRun", partial(LiveRun, clock=hosts.clock))
        outcome = run_scenario(
            scenario, out=tmp_path / str(answers), options=RunOptions(skip_blind_spots=True)
        )
        assert (outcome.directory / "verdict.json").exists()
        assert outcome.verdict.verdict != "violated"
        if not hosts.has_hung:
            break
    assert answers > 5


def test_the_lease_is_renewed_while_a_slow_judge_reads_the_journal(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, **SCENARIO) as run:
        run.live.follow_timeline(None)
        for _ in run.live.record:
            run.clock.pass_time(3.0)
        renewals = [at for at, request, _ in run.hosts.asked if request == "renew"]
        assert max(b - a for a, b in pairwise([*renewals, run.clock.t])) < run.live.lease.lasts_s
