"""A search credits only verified faults, and loses no failure to an unverified fault or to another bug."""

import random
from collections import Counter
from dataclasses import replace

import pytest

from runner.api.searches import SearchResult
from runner.campaigns.explore.findings import Coverage, FaultCoverage
from runner.campaigns.explore.search import Search
from runner.campaigns.explore.search_space import GeneratedStep, SearchSpace
from runner.campaigns.explore.trials import Trial
from runner.campaigns.model import GateTrial, Result
from runner.campaigns.trials.trial_processes import ProcessExit
from runner.judge.excuses.host_stalls import REMEDY
from runner.judge.verdict.outcome import UNVERIFIED
from runner.records.verdict import ExpectationVerdict, FaultVerdict, Interval, Verdict
from runner.scenario import load
from tests.runner.campaigns.reference_model import KillTrials
from tests.runner.campaigns.scripted_project import Project
from tests.runner.campaigns.test_explore import KILL, MISSING, Scripted, kinds

PAUSE = {"for": "1s", "pause": {"pick": 1}}
FSYNC = {"for": "1s", "fsync": {"pick": 1, "stall": True}}
WIPE = {"restart": {"pick": 1, "wipe": True}}


class Modelled(Search):
    """The fault ``stalls`` prevents recovery, and ``fsync`` is never verified."""

    stalls = starves = ""

    def _run_schedules(self, schedules):
        for schedule in schedules:
            self.trials += 1
            names = {self.space.name(step): self.space.kind(step) for step in schedule}
            faults = tuple(
                FaultVerdict(name, kind, ("n1",), (Interval(0, 0),), effective=kind != "fsync", healed=True)
                for name, kind in names.items()
            )
            used = set(names.values())
            after = ExpectationVerdict(
                "after", "after", "violated" if self.stalls in used else "held", "stuck"
            )
            if {self.stalls, "fsync"} <= used:
                after = replace(after, verdict="unknown", remedy=UNVERIFIED)
            outcome = "inconclusive" if "fsync" in used else after.verdict
            outage = [ExpectationVerdict("available", "always", "unknown", "outage", remedy=REMEDY)]
            expectations = (after, *(outage if self.starves in used else ()))
            verdict = Verdict("", "", {}, 1, outcome, 0, ("stuck",), expectations, faults)
            result = Result(GateTrial("explore", self.trials), "", outcome, 0, ("stuck",))
            yield Trial(schedule, schedule, result, verdict)


def modelled(folder, space, *, stalls=""):
    search = Modelled(load(MISSING).scenario, space, folder, 7, per_network=4)
    search.stalls = stalls
    return search


@pytest.mark.parametrize("gap", [{"effective": None}, {"effective": False}, {"healed": None}])
def test_search_coverage_does_not_count_the_targets_of_an_unverified_fault(gap):
    fault, coverage = FaultVerdict("a", "kill", ("n1",), effective=True, healed=True), Coverage()
    coverage.add(1, [fault, replace(fault, targets=("n2",), **gap)])
    assert coverage.faults == {"kill": FaultCoverage(2, 1, ["n1"])}
    assert coverage.unverified() == {"kill": 1}


def test_an_unverified_fault_does_not_hide_a_failed_recovery(tmp_path):
    found = modelled(tmp_path, SearchSpace([KILL, FSYNC]), stalls="kill").run(most=4, within_s=None)
    assert (kinds(found.timeline), found.reproductions) == ({"kill"}, 3)


@pytest.mark.parametrize(
    ("stalls", "gap"),
    [("fsync", "trial 1: after: stuck"), ("", "requested faults were never verified: fsync")],
)
def test_a_search_cannot_pass_on_unverified_faults(tmp_path, stalls, gap):
    search = modelled(tmp_path, SearchSpace([KILL, FSYNC]), stalls=stalls)
    assert search.run(most=4, within_s=None) is None
    assert search.evidence_gap() == gap


@pytest.mark.parametrize(
    ("space", "code"),
    [
        (SearchSpace([KILL, PAUSE], 1), 3),
        (SearchSpace([{"any": [KILL, PAUSE]}], 1), 3),
        (SearchSpace([{"any": [KILL, {**KILL, "for": "9s"}]}], 1), 0),
        (SearchSpace([KILL, PAUSE], 1, defaults=frozenset({0, 1})), 0),
    ],
)
def test_a_search_passes_only_if_it_injected_every_requested_kind_of_fault(tmp_path, space, code):
    project = Project(tmp_path, lambda: "held")
    (tmp_path / "trials").mkdir()
    search = Search(project.scenario(), space, tmp_path, 1, processes=lambda: KillTrials(project))
    search.run(most=1, within_s=None)
    result = SearchResult(search)
    assert result.exit_code == code, str(result)
    assert ("requested faults were never injected: pause;" in str(result)) == (code == 3)


def test_search_reports_missing_evidence_if_a_trial_had_an_outage_under_cpu_pressure(tmp_path):
    search = modelled(tmp_path, SearchSpace([KILL, PAUSE]))
    search.starves = "pause"
    assert search.run(most=4, within_s=None) is None
    assert search.evidence_gap() == "trial 1: available: outage"


def test_search_runs_the_schedules_of_a_starved_trial_again(tmp_path):
    class Crowded(Modelled):
        def _run_schedules(self, schedules):
            for trial in super()._run_schedules(schedules):
                ran.append(trial.schedule)
                yield replace(trial, result=replace(trial.result, starved=len(ran) == 1))

    ran, search = [], Crowded(load(MISSING).scenario, SearchSpace([KILL, PAUSE]), tmp_path, 7, per_network=1)
    search.run(most=2, within_s=None)
    assert (len(ran), len(set(ran)), search.coverage.schedules) == (3, 2, 2)


def test_the_same_symptom_with_and_without_a_power_loss_gives_two_findings(tmp_path):
    space = SearchSpace([{"for": "1s", "power_loss": {"pick": 1}}, PAUSE], 1, defaults=frozenset({0, 1}))
    search = Scripted(load(MISSING).scenario, space, tmp_path, 1, keep_going=True)
    search.breaks, search.tried = lambda steps, before: "lost", Counter()
    for template in (0, 1, 1, 1):
        list(search._trials([(GeneratedStep(template, (), 0),)], is_new=True))
        search._investigate()
    assert [search._repeating_templates(finding) for finding in search.findings] == [{0}, set()]
    assert [(kinds(f.timeline), f.duplicates) for f in search.findings] == [
        ({"power_loss"}, 0),
        ({"pause"}, 2),
    ]


def test_shrinking_restores_the_original_value_if_the_simpler_one_rarely_fails(tmp_path):
    search = Scripted(
        load(MISSING).scenario, SearchSpace([{**KILL, "for": {"any": ["1s", "9s"]}}]), tmp_path, 1
    )
    fails = iter([True, True, True, False, False, True, True, True])  # found, shrunk, 1 of 3, 3 of 3
    search.breaks, search.tried = lambda steps, before: next(fails), Counter()
    original = (GeneratedStep(0, (1,), 0),)
    list(search._trials([original], is_new=True))
    assert [(f.schedule, f.reproductions) for f in search._investigate()] == [(original, 3)]


def test_node_data_is_kept_only_for_the_first_failure_of_a_symptom(tmp_path):
    search = modelled(tmp_path, SearchSpace([KILL]))
    for run, reason in {"a": "", "b": "n1 crashed", "c": "n2 crashed", "d": "n1 forked"}.items():
        (tmp_path / "trials" / run / "data/n1").mkdir(parents=True)
        result = Result(GateTrial("explore", 1), run, "violated" if reason else "held", 0, (reason,))
        search._accept((GeneratedStep(0, (), 0),), result, ProcessExit(1, 0, "", ""))
    assert {path.parent.name for path in tmp_path.glob("trials/*/data")} == {"b", "d"}


def test_search_continues_if_a_failure_is_caused_by_a_disk_wipe_that_the_user_did_not_request(tmp_path):
    search = modelled(tmp_path, SearchSpace([PAUSE, WIPE], defaults=frozenset({0, 1})), stalls="restart")
    found = search.run(most=12, within_s=None)
    assert (found.hazards, found.confirmation_runs, search.coverage.schedules) == (("disk wipe",), 0, 12)


@pytest.mark.parametrize(
    "cut", [{"partition": "halves"}, {"partition": "minority"}, {"isolate": {"pick": "minority"}}]
)
def test_a_generated_kill_just_after_a_heal_targets_the_nodes_that_were_cut_off(tmp_path, cut):
    space, rng = SearchSpace([{"for": "2s", **cut}, KILL, PAUSE, FSYNC], 2), random.Random(1)
    lasts = [space.generate(rng, first=0)[-1] for _ in range(200)]
    assert sum(step.template == 1 and step.same_as > 0 and 2 < step.at_s < 3 for step in lasts) > 25
    schedule = (GeneratedStep(0, (), 0, 1), GeneratedStep(1, (), 2.3, 2, same_as=1))
    first, kill = modelled(tmp_path, space)._plan(schedule)[0].occurrences
    assert kill.chosen.targets == first.fault.harmed(first.chosen)
    assert space.timeline(schedule)[1]["at"] == f"end of {first.name} + 0.3s"
