"""The rollback and the interrupted starts: their steps, the answers that count, and the waiver."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from runner.api.output import trial_reporter
from runner.campaigns.gate.commands import GateCommands
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.model import GateTrial, Result, Series
from runner.campaigns.trials.rollbacks import shortened
from runner.judge.comparison.rollback import changed_answers
from runner.judge.comparison.trial import ComparedTrial
from runner.records.comparison import ROLLBACK, Change, Examined, TrialComparison
from runner.records.difference_waivers import DifferenceWaiver
from runner.reports.digest.candidate import untried_items
from runner.reports.digest.comparisons import NO_WAY_BACK, failed_rollbacks
from runner.reports.digest.gate import gate_digest
from runner.reports.gate import rules, series_table
from runner.reports.html.campaign import render_gate_report
from tests.builders.read_calls import NOT_FOUND, CallTrial
from tests.runner.campaigns.builders import gate
from tests.runner.campaigns.gate.planned_faults import COMPLETE, SCENARIOS, network_file, occurrences
from tests.runner.campaigns.gate.test_differences import GATE, data_of

ONLY_ROLLBACK = gate(Series("back", "back.yaml", role="candidate"), format=2, candidate=GATE.candidate)
FAILURE = Change(ROLLBACK, "", "error", "", "n1 exited", True, is_certain=True)


def rolled_back(*changes):
    comparison = TrialComparison("periods", "1.4", "1.5", (), changes, (Examined(ROLLBACK, count=1),))
    return [Result(GateTrial("back", 1), "back-1", "held", comparison=comparison)]


@pytest.mark.parametrize(
    ("changes", "accepted", "answer"),
    [
        ((), "", "launch"),
        ((FAILURE,), "", "do not launch"),
        ((FAILURE,), "1.3", "do not launch"),
        ((FAILURE,), "1.4", "launch"),
    ],
)
def test_a_failed_rollback_needs_a_waiver_for_this_previous_version(changes, accepted, answer):
    waivers = (DifferenceWaiver(ROLLBACK, accepted, "why"),) * bool(accepted)
    definition, results = replace(ONLY_ROLLBACK, accept=waivers), rolled_back(*changes)
    assert decide(definition, results).answer == answer
    assert failed_rollbacks(data_of(results, definition)) == ["back-1"] * len(changes)


@pytest.mark.parametrize(("changes", "held"), [((), 1), ((FAILURE,), 0)])
def test_a_failed_rollback_is_not_printed_as_held(changes, held, capsys):
    definition = replace(ONLY_ROLLBACK, accept=(DifferenceWaiver(ROLLBACK, "1.4", "why"),))
    data = data_of(results := rolled_back(*changes), definition)
    trial_reporter(0, quiet=False)(results[0])
    for text in (capsys.readouterr().err, render_gate_report(data)):
        assert (NO_WAY_BACK in text) != held
    for text in (data["reasons"][0], gate_digest(data).about, series_table(data)[1][1]):
        assert text.startswith(f"{held} of 1")


def test_a_failed_rollback_is_explained_and_can_be_investigated(tmp_path):
    results = [replace(one, exit_code=1, seed=7) for one in rolled_back(FAILURE)]
    (tmp_path / "trials/back-1").mkdir(parents=True)
    items = gate_digest(data := data_of(results, ONLY_ROLLBACK), tmp_path).items
    assert items[0].report == "trials/back-1/report.html"
    evidence = {rule: text for rule, _, text in rules(data)}
    assert all("'differences'" in evidence[rule] for rule in ("held", "no damage"))
    assert "nothing was compared" not in str([items, evidence])
    commands = GateCommands(ONLY_ROLLBACK, tmp_path).to_investigate(decide(ONLY_ROLLBACK, results), results)
    assert "back-1/scenario.yaml --seed 7" in commands["keep"]


def test_a_long_failure_keeps_the_whole_last_line_of_its_first_node():
    crash = "exited; its log ends: " + "word; " * 45 + "cause"
    assert shortened(f"n1 {crash}; n2 {crash}", ["n1", "n2"]) == f"n1 {crash} …"


def test_a_launch_says_how_long_its_longest_trial_lasted():
    results = [replace(one, took_s=550.0) for one in rolled_back()]
    (item,) = untried_items(data_of(results, replace(ONLY_ROLLBACK, name="standard")))
    assert item.text.endswith(" 10 min")


class RolledBack(CallTrial):
    """The candidate answers the second round, and ``previous`` the third. The first is healthy."""

    def _run(self, rounds, step, candidate):
        own, self._upgraded_at = self.previous, {}
        if step is None:
            self.previous = lambda query, status, document: None
        super()._run(rounds, step, self.nodes if step == "first" else [])
        self.previous = own


def changing(route, **fields):
    return lambda query, status, document: (status, document | fields) if query.route == route else None


def losing(is_lost):
    return lambda query, status, document: NOT_FOUND if query.route == "block" and is_lost(query) else None


@pytest.mark.parametrize("count", [1, 4])
@pytest.mark.parametrize(
    ("versions", "has_changed"),
    [
        ({}, False),
        ({"candidate": changing("tx", gas=22, extra=1)}, False),  # the other comparisons judge that
        ({"previous": losing(lambda query: query.height < 70)}, False),  # it prunes
        ({"previous": changing("tx", gas=22)}, True),
        ({"previous": losing(lambda query: 40 < query.height < 70)}, True),
    ],
)
def test_only_final_data_that_the_rollback_changed_counts(count, versions, has_changed):
    calls = RolledBack("periods", count=count, **versions)
    events = {"answers": [one for one in calls.events if one["event"] == "answers"]}
    trial = ComparedTrial(calls.scenario, SimpleNamespace(stalls=()), "periods", calls.periods, events)
    assert bool(changed_answers(trial)) == has_changed


def standard(tmp_path, name, **settings):
    file = SCENARIOS / "standard" / f"{name}.yaml"
    entries = f"[{{file: {file}, optional: true}}, {{file: {file.with_stem('upgrade')}}}]"
    (path := tmp_path / "gate.yaml").write_text(
        f"seatrial: 2\ngate: g\ncandidate: true\nscenarios: {entries}\n"
    )
    return read_gate(path, network=network_file(tmp_path, COMPLETE | settings)).scenarios.get(name)


def test_one_node_of_each_changed_group_is_interrupted_from_the_upgrade_on(tmp_path):
    upgrade, *interruptions = occurrences(standard(tmp_path, "interrupted-migration"), 1)
    assert [(one.start_s, one.chosen.targets) for one in interruptions] == [
        (upgrade.start_s, (node,)) for node in ("v1", "m1")
    ]


def test_a_planned_halt_has_no_rollback_and_no_first_start_of_the_candidate(tmp_path):
    halt = {"when": {"log": "UPGRADE NEEDED"}, "within": "1m"}
    assert standard(tmp_path, "rollback", halt=halt) is None
    assert "interrupt_start" not in {step.kind for step in standard(tmp_path, "resync", halt=halt).timeline}


def test_no_start_is_interrupted_if_every_other_kill_is_skipped(tmp_path):
    kills = ["resync", "crash-f", "crash-f-plus-one", "crash-all", "mixed-crash"]
    assert standard(tmp_path, "interrupted-migration", skip=dict.fromkeys(kills[1:], "why"))
    assert standard(tmp_path, "interrupted-migration", skip=dict.fromkeys(kills, "why")) is None
