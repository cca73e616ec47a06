"""``--jobs auto`` runs what fits, backs off at stalls, and replaces the trials that it starved."""

import json
import os
from dataclasses import replace
from itertools import pairwise

import pytest

from runner.api.campaign_session import Session
from runner.api.errors import InputError
from runner.campaigns.gate import state
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.folder import GateFolder
from runner.campaigns.model import GateTrial, Result, Series
from runner.campaigns.scheduler import CampaignScheduler
from runner.campaigns.trials import host_usage
from runner.campaigns.trials.auto_jobs import AutoJobs
from runner.campaigns.trials.host_usage import Host, Usage
from runner.judge.excuses.host_stalls import REMEDY
from runner.scenario import load
from tests.runner.campaigns.builders import gate, results
from tests.runner.campaigns.scripted_project import Project, ScriptedTrials

GIB = 2**30


class Machine:
    """A host whose trials are steady after ``steady_s``, and use the (cores, GiB) that ``costs`` gives."""

    def __init__(self, folder, costs, *, cpus=8, cores=8, memory=64, foreign=0, containers=False, steady_s=2):
        self.folder, self.costs, self.cpus, self.cores = folder, costs, cpus, cores
        self.memory, self.foreign, self.containers = memory * GIB, foreign, containers
        self.now, self.idle, self.trials, self.steady_s = 0, 0, {}, steady_s
        self.auto = AutoJobs({s: s for s in costs}, containers=containers, host=self, clock=lambda: self.now)

    def idle_s(self):
        return self.idle

    def free_memory(self):
        return self.memory - sum(self.costs[trial.series][1] * GIB for trial in self.trials)

    def trees(self, roots):
        share = not self.containers
        return {
            trial.number: Usage(share * cores * (self.now - began), share * gib * GIB)
            for trial, began in self.trials.items()
            for cores, gib in [self.costs[trial.series]]
        }

    def log(self, trial, event, **fields):
        (run := self.folder / str(trial.number)).mkdir(exist_ok=True)
        with (run / "journal.jsonl").open("a") as journal:
            journal.write(json.dumps({"event": event, **fields}) + "\n")

    def run(self, series, seconds=60):
        """Offer trials of a series, and return how many trials are running."""
        for _ in range(seconds):
            while self.auto.admits(series):
                trial = GateTrial(series, 100 * self.now + len(self.trials))
                self.trials[trial] = self.now
                self.auto.begin(trial, trial.number, self.folder / str(trial.number))
            self.now += 1
            self.idle += max(0, self.cpus - self.foreign - sum(self.costs[t.series][0] for t in self.trials))
            for trial in (trial for trial, began in self.trials.items() if self.now == began + self.steady_s):
                self.log(trial, "steady")
                self.log(trial, "sample", resources={"n1": [self.costs[trial.series][1] * GIB, 1, 1]})
            self.auto.measure()
        return len(self.trials)

    def end(self):
        trial, _ = self.trials.popitem()
        self.auto.end(Result(trial, "", "held"))


@pytest.mark.parametrize("containers", [False, True])
@pytest.mark.parametrize(
    ("cost", "machine", "expected"),
    [
        ((1, 1), {}, 7),
        ((1, 1), {"cores": 3}, 2),
        ((0.01, 0), {"cores": 2}, 8),
        ((0.1, 8), {}, 4),
        ((20, 100), {}, 1),
        ((1, 1), {"foreign": 8}, 1),
    ],
)
def test_as_many_trials_run_as_fit(tmp_path, cost, machine, expected, containers):
    assert Machine(tmp_path, {"a": cost}, containers=containers, **machine).run("a") == expected


@pytest.mark.parametrize(("gib", "fits"), [(1, True), (40, False)])
def test_a_long_trial_needs_room_for_its_network_but_no_slot(tmp_path, gib, fits):
    machine = Machine(tmp_path, {"a": (1, gib)}, foreign=8)
    assert machine.run("a") == 1
    machine.auto.background = trial = GateTrial("a", 1)
    assert machine.auto.admits("a") == fits
    machine.end()
    machine.auto.begin(trial, 1, tmp_path)
    assert machine.auto.admits("a")


def test_the_first_trial_runs_alone_only_until_it_has_been_measured(tmp_path):
    machine = Machine(tmp_path, {"a": (1, 1)})
    assert [machine.run("a", 5), machine.run("a", 5)] == [1, 6]


@pytest.mark.parametrize(("is_prestarted", "apart_s"), [(False, 2), (True, 1)])
def test_costly_starts_take_turns_unless_the_cost_was_paid_in_advance(tmp_path, is_prestarted, apart_s):
    machine = Machine(tmp_path, {"a": (0.1, 1)})
    trees = machine.trees
    machine.trees = lambda roots: {
        n: Usage(one.cpu_s + 16 * bool(is_prestarted or one.cpu_s), one.memory)
        for n, one in trees(roots).items()
    }
    assert machine.run("a", 20) > 3
    assert min(b - a for a, b in pairwise(machine.trials.values())) == apart_s


def test_a_first_step_that_idles_the_nodes_does_not_make_room_for_more_trials(tmp_path):
    machine = Machine(tmp_path, {"a": (1, 1)})
    machine.trees = lambda roots: {
        trial.number: Usage(min(machine.now - began, 2 + (machine.now - began) / 100), GIB)
        for trial, began in machine.trials.items()
    }
    machine.idle_s = lambda: 7.5 * machine.now
    assert machine.run("a") <= 7


def test_the_calls_just_before_the_steady_state_do_not_keep_other_trials_waiting(tmp_path):
    cores = [1.24, 0.52, 0.44, 0.43, 0.53, 0.89, 1.26] + [0.42] * 60  # of five etcd members, each second
    machine = Machine(tmp_path, {"a": (0.42, 1)}, cpus=2, cores=2, steady_s=7)
    machine.trees = lambda roots: {
        trial.number: Usage(sum(cores[: machine.now - began]), GIB) for trial, began in machine.trials.items()
    }
    assert machine.run("a") == 3


def test_a_larger_network_is_not_taken_to_cost_as_little_as_a_smaller_one(tmp_path):
    machine = Machine(tmp_path, {"small": (0.1, 1), "large": (0.1, 20)})
    assert [machine.run("small", 6), machine.run("large")] == [2, 3]


@pytest.mark.parametrize(("lost_s", "expected"), [(0.5, 7), (4, 6)])
def test_only_lasting_stalls_lower_the_number_of_trials_until_the_host_is_calm(tmp_path, lost_s, expected):
    machine = Machine(tmp_path, {"a": (1, 1)})
    machine.run("a", 59)
    for trial in machine.trials:
        machine.log(trial, "host_stall", lost_s=lost_s)
    machine.run("a", 1)
    for _ in range(5):
        machine.end()
    assert machine.run("a", 8) == expected
    assert machine.run("a") == 7


class Eager(AutoJobs):
    """Starts trials up to its ceiling without measuring them."""

    def admits(self, series):
        return len(self._running) < self.ceiling


class StallingTrials(ScriptedTrials):
    """The unknown results of ``unobserved`` trials are put down to host stalls."""

    def _end(self, trial, truth, run, words, inputs):
        ended = super()._end(trial, truth, run, words, inputs)
        if "unobserved" in truth.kind:
            verdict = json.loads(run.verdict.read_text())
            verdict["expectations"][1]["remedy"] = REMEDY
            run.verdict.write_text(json.dumps(verdict))
        return ended


@pytest.fixture
def session(tmp_path):
    """Run or resume a gate of six trials on one core. Trials of the given kinds are followed by ``then``."""
    project = Project(tmp_path, None)
    definition = gate(Series("crash", str(tmp_path / "s.yaml"), 6))
    folder = GateFolder.create(tmp_path, definition)
    state.define(folder.path, definition, None)

    def run(*kinds, then="held"):
        script = iter(kinds)
        project.script = lambda: next(script, then)
        trials = StallingTrials(project)
        trials.auto = Eager({}, host=Machine(tmp_path, {}, cores=1))
        scheduler = CampaignScheduler(definition, folder, parallel=4, trials=lambda: trials)
        decision = scheduler.run()
        assert state.load(folder.path).decision == decision
        return decision, sum(result.starved for result in scheduler.results), trials.auto.ceiling

    return run


def test_starved_trials_are_replaced_without_using_the_allowance(session):
    decision, starved, ceiling = session(*["unobserved"] * 4)
    assert (decision.answer, decision.tallies[0].held, starved, ceiling) == ("launch", 6, 4, 2)


def test_a_host_that_always_stalls_ends_with_one_job_and_no_decision(session):
    decision, _, ceiling = session(then="unobserved")
    assert (decision.answer, ceiling) == ("cannot tell", 1)


@pytest.mark.parametrize(("kind", "answer"), [("late, unobserved", "do not launch"), ("down", "cannot tell")])
def test_a_violation_or_a_gap_that_no_stall_explains_still_counts(session, kind, answer):
    decision, starved, _ = session(kind)
    assert (decision.answer, starved) == (answer, 0)


def test_a_resumed_gate_remembers_its_starved_trials(session):
    assert session("unobserved", "interrupted")[0].answer == "cannot tell"
    decision, starved, ceiling = session()
    assert (decision.answer, decision.tallies[0].held, starved, ceiling) == ("launch", 6, 1, 2)


@pytest.mark.parametrize("sign", ["may_have_crashed", "is_unreadable", "crashed_at_start"])
def test_a_starved_trial_that_may_hide_a_crash_prevents_a_launch(sign):
    definition, (starved,) = gate("a", never=("no_crash",)), results("a", "?", first=2, starved=True)
    assert decide(definition, [*results("a", "+"), starved]).answer == "launch"
    assert decide(definition, [*results("a", "+"), replace(starved, **{sign: True})]).answer == "cannot tell"


@pytest.mark.parametrize(
    ("cpu", "memory"),
    [
        ({"cpu.max": "50000 100000"}, {"memory.max": 900, "memory.high": "max", "memory.current": 500}),
        (
            {"cpu.cfs_quota_us": 50000, "cpu.cfs_period_us": 100000},
            {"memory.limit_in_bytes": 900, "memory.usage_in_bytes": 500},
        ),
    ],
)
def test_the_limits_of_an_enclosing_cgroup_and_the_affinity_apply(tmp_path, monkeypatch, cpu, memory):
    stat = "cpu  0 0 0 900 0\ncpu0 0 0 0 700 0\ncpu1 0 0 0 200 0"
    files = {"memory.stat": "inactive_file 100", "meminfo": "MemAvailable: 8 kB", "stat": stat}
    for name, text in (cpu | memory | files).items():
        (tmp_path / name).write_text(str(text))
    monkeypatch.setattr(host_usage, "_own_cgroups", lambda controller: [f"{tmp_path}/inner", str(tmp_path)])
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {1})
    host = Host(str(tmp_path))
    assert (host.cpus, host.cores, host.free_memory()) == (1, 0.5, 500)
    assert host.idle_s() == 200 / os.sysconf("SC_CLK_TCK")


def test_a_process_tree_includes_its_descendants():
    parent, own = (Host().trees([pid])[pid] for pid in (os.getppid() or os.getpid(), os.getpid()))
    assert parent.memory >= own.memory / 2 > 0


def test_only_networks_that_trials_start_on_this_machine_run_in_parallel():
    def jobs(network, **how):
        scenario = load(f"seatrial: 2\nnetwork: {network}").scenario
        assert scenario
        return Session({"jobs": "auto", "progress": False}).parallel([("a", scenario)], **how)

    local = "{driver: local, nodes: {count: 1, run: [node]}}"
    assert jobs(local) > 1
    assert jobs(local, default=3, in_cluster=True) == 3
    assert jobs("{driver: docker, project: p, nodes: {find: {service: node}}}") == 1
    with pytest.raises(InputError, match="or 'auto'"):
        Session({"jobs": "many"})
