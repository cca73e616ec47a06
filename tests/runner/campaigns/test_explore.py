"""Schedules are drawn from a space, and the smallest that breaks a network is found in few trials."""

import itertools
import random
from collections import Counter
from pathlib import Path

import pytest
import yaml

from runner.campaigns import explore
from runner.campaigns.explore.search import Search, SearchError
from runner.campaigns.explore.search_space import GeneratedStep, SearchSpace, _choices, from_start, upgrades
from runner.campaigns.explore.shrink import shrink_schedule
from runner.campaigns.model import GateTrial, Reset, Result
from runner.scenario import load

FILE = "scenarios/devnet/explore.yaml"
TEMPLATES = yaml.safe_load((Path(explore.__file__).parent / "faults.yaml").read_text())


def search(tmp_path, *bugs):
    scenario = load(Path(FILE), sets=[f"network.nodes.bugs=[{', '.join(bugs)}]"] if bugs else []).scenario
    return Search(scenario, SearchSpace(TEMPLATES), tmp_path, 7)


def test_a_space_draws_one_of_each_choice_and_the_same_again():
    space = SearchSpace([{"for": {"any": ["5s", "10s"]}, "kill": {"pick": {"any": [1, 2, 3]}}}], 4, 10)
    drawn = [space.generate(random.Random(seed)) for seed in range(40)]
    steps = [step for schedule in drawn for step in space.timeline(schedule)]
    assert {step["for"] for step in steps} == {"5s", "10s"}
    assert {step["kill"]["pick"] for step in steps} == {1, 2, 3}
    assert {len(schedule) for schedule in drawn} == {1, 2, 3, 4}
    assert all(schedule[0].at_s == 0 for schedule in drawn)
    assert drawn == [space.generate(random.Random(seed)) for seed in range(40)]


@pytest.mark.parametrize("needed", [{0}, {2}, {0, 3}, {1, 2}])
def test_the_smallest_is_found_in_few_trials(needed):
    """Broken where steps of all the needed templates are there, whatever else is."""
    tried = []

    def breaks(schedules):
        for schedule in schedules:
            tried.append(schedule)
            if needed <= {step.template for step in schedule}:
                return schedule
        return None

    schedule = tuple(GeneratedStep(i, (2, 1), i) for i in range(4))
    found = shrink_schedule(schedule, breaks)
    assert {step.template for step in found} == needed
    assert all(step.picks == (0, 0) for step in found)
    assert len(tried) <= 12


def test_a_choice_that_matters_is_kept():
    def breaks(schedules):
        return next((s for s in schedules if any(step.picks[1] == 1 for step in s)), None)

    (step,) = shrink_schedule((GeneratedStep(0, (2, 1), 0), GeneratedStep(1, (1, 0), 3)), breaks)
    assert step.picks == (0, 1)


def test_a_network_that_breaks_only_later_keeps_its_moment():
    def breaks(schedules):
        return next((s for s in schedules if any(step.template == 1 and step.at_s >= 4 for step in s)), None)

    assert shrink_schedule((GeneratedStep(0, (), 0), GeneratedStep(1, (2,), 5)), breaks) == (
        GeneratedStep(1, (0,), 5),
    )


def test_every_fault_of_the_space_can_be_planned(tmp_path):
    one = search(tmp_path)
    for number, template in enumerate(TEMPLATES):
        for picks in itertools.product(*(range(len(options)) for options in _choices(template))):
            schedule = (GeneratedStep(number, picks, 0),)
            assert not one._plan(schedule)[1], one.space.timeline(schedule)


def test_the_first_step_is_at_once():
    assert [s.at_s for s in from_start([GeneratedStep(0, (), 7), GeneratedStep(1, (), 4)])] == [0, 3]


@pytest.mark.parametrize(
    ("bug", "kind"), [("forgets-peers", "partition"), ("crashes-on-clock-jump", "clock")]
)
def test_the_simulation_shows_known_bugs_and_none_where_there_is_none(tmp_path, bug, kind):
    template = next(i for i, step in enumerate(TEMPLATES) if kind in step)
    schedule = (GeneratedStep(template, (0,) * (3 if kind == "clock" else 2), 0),)
    assert search(tmp_path, bug)._breaks_simulation(schedule)
    assert not search(tmp_path)._breaks_simulation(schedule)


def test_what_lasts_for_an_instant_is_no_hint(tmp_path):
    """A node that asks the others for its chain again is back before anybody sees that it was gone."""
    number = next(i for i, step in enumerate(TEMPLATES) if "kill" in step)
    one, every = ((GeneratedStep(number, (0, who), 0),) for who in (0, 3))
    assert not search(tmp_path, "loses-its-disk")._breaks_simulation(one)
    assert search(tmp_path, "loses-its-disk")._breaks_simulation(every)


def kinds(timeline):
    return {next(key for key in step if key not in ("at", "for")) for step in timeline}


def test_nodes_are_upgraded_where_there_are_versions(tmp_path):
    broken, healthy = search(tmp_path, "refuses-newer"), search(tmp_path)
    steps = upgrades(healthy.scenario.network)
    assert upgrades(load(MISSING, file="missing.yaml").scenario.network) == []
    for one in (broken, healthy):
        one.space = SearchSpace(steps)
    one_node = (GeneratedStep(0, (0,), 0),)
    assert healthy.space.timeline(one_node) == [
        {"at": "0s", "upgrade": {"of": "nodes", "pick": 1, "to": "v2"}}
    ]
    assert broken._breaks_simulation(one_node)
    assert not healthy._breaks_simulation(one_node)


def test_paused_nodes_that_are_upgraded_go_on(tmp_path):
    one = search(tmp_path)
    steps = [{"for": "10s", "pause": {"pick": "minority"}}, *upgrades(one.scenario.network)]
    one.space = SearchSpace(steps)
    assert not one._breaks_simulation((GeneratedStep(0, (), 0), GeneratedStep(1, (1,), 3)))


class Scripted(Search):
    """Its trials are over at once; ``breaks(kinds of steps, how often they were tried before)`` is told."""

    def _run_schedules(self, schedules):
        for schedule in schedules:
            self.trials += 1
            broken = self.breaks(kinds(self.space.timeline(schedule)), self.tried[schedule])
            self.tried[schedule] += 1
            self._reasons[schedule] = "broken"
            yield schedule, Result(GateTrial("explore", 1), "", "violated" if broken else "held", 0, ())


def scripted(tmp_path, breaks, most=60):
    one = Scripted(search(tmp_path).scenario, SearchSpace(TEMPLATES), tmp_path, 7)
    one.breaks, one.tried = breaks, Counter()
    return one.run(most=most, within_s=None)


def test_what_broke_the_network_by_chance_does_not_end_the_search(tmp_path):
    found = scripted(tmp_path, lambda steps, before: "pause" in steps or not before)
    assert found.broke == 3
    assert "pause" in kinds(found.timeline)
    found = scripted(tmp_path, lambda steps, before: not before, most=5)
    assert (found.broke, found.tried) == (0, 3)


def quick(one, monkeypatch, log):
    """Trials that do nothing but to say so."""
    monkeypatch.setattr(one, "_command", lambda number, schedule: ["sh", "-c", f"echo trial >> {log}"])


def test_results_are_taken_while_the_next_schedule_is_still_sought(tmp_path, monkeypatch):
    one, over = search(tmp_path), []
    one.parallel = 2
    quick(one, monkeypatch, tmp_path / "log")

    def schedules():
        yield one.space.generate(random.Random(1))
        for _ in range(100_000):
            if over:
                return
            yield None
        pytest.fail("its result was not taken")

    for _, result in one._run_schedules(schedules()):
        over.append(result)
    assert len(over) == 1


def test_a_running_network_is_put_back_between_trials(tmp_path, monkeypatch):
    one, log = search(tmp_path), tmp_path / "log"
    quick(one, monkeypatch, log)
    one.reset = Reset(("sh", "-c", f"echo reset >> {log}"))
    assert len(one._run_all([one.space.generate(random.Random(i)) for i in range(3)])) == 3
    assert log.read_text().split() == ["trial", "reset", "trial", "reset", "trial"]
    one.reset = Reset(("sh", "-c", "echo no disk >&2; exit 3"))
    with pytest.raises(SearchError, match=r"could not be reset.*ended with status 3"):
        one._run_all([one.space.generate(random.Random(1))])


def test_what_is_handed_over_is_a_scenario(tmp_path):
    one = search(tmp_path)
    schedule = one.space.generate(random.Random(1))
    text = one._text(schedule, "after faults: it's <b>not</b>\nwell")
    loaded = load(text, file="found.yaml")
    assert loaded.problems == []
    assert len(loaded.scenario.timeline) == len(schedule)
    assert {e.phase for e in loaded.scenario.expect} == {"before", "after", "always"}


MISSING = """seatrial: 1
name: missing
network: {driver: local, nodes: {count: 3, run: [/no/such/program]}}
timeline: [{at: 1s, for: 1s, kill: {pick: 1}}]
expect: [{after: faults, within: 5s, that: up}]
"""


def test_a_network_that_cannot_run_ends_the_search_at_once(tmp_path):
    (tmp_path / "trials").mkdir()
    one = Search(load(MISSING, file="missing.yaml").scenario, SearchSpace(TEMPLATES), tmp_path, 7)
    with pytest.raises(SearchError, match="no/such") as told:
        one.run(most=3, within_s=None)
    assert told.value.exit_code in (2, 4)
    assert one.trials == 1
