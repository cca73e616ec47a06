"""A step that injects nothing excuses nothing, and is reported as no fault."""

import pytest

from runner.campaigns.sweeps.suggested_deadlines import suggest
from runner.judge.judge import judge
from runner.reports.digest.model import Mark
from runner.reports.digest.passes import fault_items
from runner.scenario import load
from tests.builders.journals import Journal, World, names
from tests.runner.judge.test_standard_checks import chain
from tests.runner.scenario.scenario_texts import scenario

NETWORK = "network: {driver: local, quorum: 1/2, nodes: {count: 3, use: devnet}}\n"
CONTROL = "{at: 6s, for: 12s, kill: {pick: 0}, name: idle}"
CRASH = "{at: 1s, for: 1s, kill: n3, name: crash}\n"


def verdict_of(silent, *, steps=CRASH + CONTROL, **parts):
    def facts(t, node):
        return "refused" if node == "n3" and any(since < t < until for since, until in silent) else chain(t)

    journal = Journal(World(names(3), facts), 40.0)
    journal.step("idle", "control", 16.0, 28.0, targets=[], claims=("undisturbed",))
    if CRASH in steps:
        journal.kill(11.0, 12.0, ["n3"])
    return judge(load(scenario(step=steps, network=NETWORK, **parts)).scenario, journal.events())


def result_of(verdict, phase="after", *, standard):
    return [one.verdict for one in verdict.expectations if (one.phase, one.standard) == (phase, standard)]


def test_a_control_does_not_move_the_deadline_of_a_real_fault():
    assert "violated" in result_of(verdict_of([(11, 27)], more="recovery: 10s\n"), standard=True)


def test_a_control_suggests_no_deadline():
    expect = "{after: idle, within: 5s, that: up}"
    assert suggest([verdict_of([], expect=expect)])
    assert not suggest([verdict_of([], steps=CONTROL, expect=expect)])


def test_a_control_does_not_excuse_a_relapse():
    verdict = verdict_of([(11, 12), (18, 26)], expect="{after: crash, within: 10s, that: up}")
    assert result_of(verdict, standard=False) == ["violated"]


@pytest.mark.parametrize("check", ["available", "back"])
def test_a_control_shows_no_survival(check):
    expect = "{after: idle, within: 5s, that: {up: {of: idle}}, name: back}"
    verdict = verdict_of([], steps=CONTROL, expect=expect)
    assert verdict.verdict == "held"
    assert check in {one.check for one in verdict.not_checked}
    assert [item.mark for item in fault_items(verdict.to_json(), is_brief=False)] == [Mark.SKIPPED]
