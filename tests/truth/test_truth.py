"""A seeded subset of the simulated runs. ``python -m tests.truth`` runs any number of them.

Every generated predicate must get both verdicts. Disabling any one soundness rule must break a property.
"""

import json
import subprocess
import sys
from functools import cache
from itertools import islice
from pathlib import Path

import pytest

from runner.evidence.decision import observations, soundness
from runner.evidence.findings.spans import ALWAYS, Spans
from runner.judge.signals import signal as signals
from runner.judge.windows import window_result, window_rules
from runner.predicates.facts.bounds import GRAPH_FACTS
from runner.predicates.facts.node_bounds import COMPUTED_FACTS
from runner.predicates.predicate import catalogue
from runner.predicates.service import workload_coverage
from tests.ci.marks import full
from tests.truth.__main__ import main
from tests.truth.expectations import GENERATORS, Check, Expectation
from tests.truth.properties import ERROR, FALSE_HELD, broken_properties, generate, observe_and_judge, simulate
from tests.truth.tally import Tally, plant_seeds, run_seeds
from tests.truth.timeline import Episode
from tests.truth.visibility import Queries, Visibility
from tests.truth.world import Script, World

pytestmark = pytest.mark.long

NODES = ("n1", "n2", "n3")
ON_SLOTS = {"missed_slots", "proposed", "layers_agree"}
"""This world has no slots or layers. ``tests/runner/judge/test_proposals.py`` generates runs for these."""
ELSEWHERE = {"linearizable", "available"}
"""These need longer runs: see ``test_registers.py`` and ``test_availability.py``."""
MATRIX_ONLY = {"finality_lag"}
CHECKS = sorted({*catalogue(), *COMPUTED_FACTS, *GRAPH_FACTS} - ON_SLOTS - ELSEWHERE - MATRIX_ONLY)


def unchanged(evidence, *args, **options):
    return evidence


def nothing(*args):
    return None


DISABLED_RULES = {
    "positive evidence": (soundness, "coverage_gap", nothing, {"nothing_lost", "finds nothing"}),
    "enough coverage: samples": (
        signals.Signal,
        "gaps",
        lambda *_: Spans(),
        {"synced", "unsynced", "always", "hidden"},
    ),
    "enough coverage: history": (
        observations,
        "incomplete_history",
        nothing,
        {"unchanged", "new_term", "always", "hidden"},
    ),
    "three-valued logic: share": (
        soundness,
        "possible_results",
        lambda share, matching, unknown, total: {share.accepts(matching, total)},
        {"leads", "second_leader", "hidden"},
    ),
    "three-valued logic: list": (window_result, "worst", lambda results: results[0], {"no_crash", "list"}),
    "event time": (observations, "outdated", lambda *_: {}, {"root", "wrong_root", "during", "slow poll"}),
    "silence": (soundness, "is_overdue", nothing, {"up", "hang", "always"}),
    "controls": (workload_coverage, "require_controls", unchanged, {"no_stale_read", "finds nothing"}),
    "final audit: writes": (
        workload_coverage,
        "require_audit",
        unchanged,
        {"nothing_lost", "loss", "hidden"},
    ),
    "recovery lasts: relapse": (window_rules, "exceeds_resolution", nothing, {"facts", "after", "relapse"}),
    "decisive": (soundness, "coverage_gap", lambda evidence: soundness.NOTHING_EXAMINED, {"facts"}),
}
"""Rule → its module and function, a replacement that disables it, and the features of runs that need it."""


@cache
def features(seed):
    """Describe the first expectation of a seed and its world, without simulating them."""
    script, (view, *_), (expectation, *_) = generate(seed)
    spans = {(outage.nodes, outage.start, outage.end) for outage in view.outages}
    flags = {
        "hidden": any((d.nodes, d.start, d.end) in spans for d in script.defects),
        "relapse": any(d.start > script.fault.end + 2 and d.end > script.last for d in script.defects),
        "slow poll": view.queries.poll_ticks > 4,
        "list": len(expectation.checks) > 1,
        "no outage": not view.outages,
    }
    return {
        *(script.topic, expectation.phase, view.queries.blocks, view.queries.lookup),
        *(check.name for check in expectation.checks),
        *(episode.kind for episode in (*script.defects, *view.outages)),
        *(name for name, is_set in flags.items() if is_set),
    }


def seeds_with(required):
    return islice((seed for seed in range(200_000) if required <= features(seed)), 100)


def assert_clean(tally):
    assert not tally.failures, "\n".join(map(str, tally.failures))


@pytest.mark.parametrize("first", [0, full(100)])
def test_verdicts_agree_with_the_simulations_ground_truth(first):
    tally = run_seeds(range(first, first + 100))
    assert_clean(tally)
    # A reference that calls most expectations borderline would accept any judge.
    decided = tally.outcomes["true", "held"] + tally.outcomes["false", "violated"]
    borderline = sum(count for (truth, _), count in tally.outcomes.items() if truth == "borderline")
    assert borderline < tally.outcomes.total() / 3
    assert decided > 0.45 * tally.outcomes.total()


def test_a_late_response_on_a_fast_chain_is_not_mistaken_for_a_lagging_node():
    nodes = ("n1", "n2", "n3")
    world = World(Script("chain", nodes, 7, 33, Episode("kill", ("n3",), 9, 25), (), block_ticks=1, burst=3))
    view = Visibility(Queries("chain", "tip"), (Episode("timeout", ("n2",), 17, 19),))
    agreement = Expectation("during", {}, (Check("agree", {"fact": "finalized"}),))
    assert not list(broken_properties([observe_and_judge(world, view, (agreement,))]))


def assert_correct(script, visibility, expectation):
    run = observe_and_judge(World(script), visibility, (expectation,))
    assert not [f"{name}: {result}" for name, result in broken_properties([run])]


def test_verdict_is_not_held_if_blocks_were_rewritten_and_the_block_audit_failed(monkeypatch):
    fault, defect = Episode("partition", ("n3",), 9, 15), Episode("rewrite", NODES, 20, 31)
    script = Script("chain", NODES, 7, 30, fault, (defect,), block_ticks=1)
    view = Visibility(Queries("chain", "by height"), (Episode("no history", NODES, 9, 31),))
    expectation = Expectation("always", {}, (Check("never_back", {"fact": "finalized"}),))
    assert_correct(script, view, expectation)
    monkeypatch.setattr(observations, "failed_audit", nothing)
    with pytest.raises(AssertionError, match=FALSE_HELD):
        assert_correct(script, view, expectation)


def test_a_log_truncation_long_after_a_restart_causes_no_wrong_verdict():
    fault, defect = Episode("kill", ("n3",), 6, 22), Episode("flood", ("n3",), 25, 35)
    outages = Episode("copytruncate", ("n3",), 25, 35), Episode("backlog", ("n2",), 15, 29)
    expectation = Expectation("always", {}, (Check("log", {"text": "ERR wrong app hash"}),))
    script = Script("log", NODES, 4, 34, fault, (defect,), startup=1)
    assert_correct(script, Visibility(Queries("log"), outages), expectation)


def test_simulation_has_a_test_case_generator_for_each_covered_predicate_and_computed_fact():
    assert not set(CHECKS) - {generator.name for generator in GENERATORS}


@pytest.mark.sampled(5)
@pytest.mark.parametrize("name", CHECKS)
def test_every_check_holds_in_one_simulated_run_and_is_violated_in_another(name):
    tally = Tally()
    for seed in seeds_with({name, "no outage"}):
        tally.add(run_seeds([seed]))
        assert_clean(tally)
        if tally.confirmed[name, "held"] and tally.confirmed[name, "violated"]:
            return
    pytest.fail(f"'{name}' did not reach both verdicts in {tally.runs} runs")


@pytest.mark.full
@pytest.mark.parametrize("rule", DISABLED_RULES)
def test_disabling_any_soundness_rule_is_detected_by_the_simulation(rule, monkeypatch):
    module, function, replacement, required = DISABLED_RULES[rule]
    with monkeypatch.context() as patch:
        patch.setattr(module, function, replacement)
        failure = next((f for seed in seeds_with(required) for f in run_seeds([seed]).failures), None)
    assert failure is not None, f"no run needs {module.__name__}.{function}"
    assert failure.broken != ERROR, failure
    assert_clean(run_seeds([failure.seed]))


def test_reference_model_catches_a_judge_that_accepts_a_recovery_without_progress(monkeypatch):
    """Use a fixed script: few random ones halt exactly one block after the fault."""
    nodes = ("n1", "n2", "n3")
    world = World(
        Script(
            "chain", nodes, 12, 32, Episode("partition", ("n3",), 14, 20), (Episode("halt", nodes, 22, 33),)
        )
    )
    recovery = Expectation("after", {"within": "2s", "hold": "1s"}, (Check("progress", {"fact": "head"}),))

    def broken():
        run = observe_and_judge(world, Visibility(Queries("chain", "tip")), (recovery,))
        return [name for name, _ in broken_properties([run])]

    assert not broken()
    monkeypatch.setattr(signals.Signal, "proofs", ALWAYS)
    assert not broken()  # the window also stays open for an overdue block
    monkeypatch.setattr("runner.judge.windows.evaluator.Evaluation._is_halted_at_close", lambda *_: False)
    assert broken() == [FALSE_HELD]


@pytest.mark.timeout(600)
@pytest.mark.parametrize("seeds", [16, full(40)])
def test_a_planted_defect_that_an_expectation_forbids_never_yields_held(seeds):
    tally = plant_seeds(range(seeds))
    assert_clean(tally)
    assert tally.planted.total() > 3.75 * seeds
    assert tally.planted_in_recorded


@pytest.mark.full
@pytest.mark.timeout(600)
def test_a_planted_defect_exposes_a_judge_that_ignores_relapses(monkeypatch, capsys):
    monkeypatch.setattr(*DISABLED_RULES["recovery lasts: relapse"][:3])
    monkeypatch.setattr("runner.judge.windows.evaluator.Evaluation.ends_failing", lambda *_: False)
    assert main(["--planted", "1", "--first-seed", "16"]) == 1
    seed = capsys.readouterr().out.split("--replay-planted ")[1].split()[0]
    assert main(["--replay-planted", seed, "--journal"]) == 1
    assert '"event": "sample"' in capsys.readouterr().out


def test_the_reference_judge_imports_no_product_code():
    modules = "tests.truth.reference.windows, tests.truth.planted.exposure"
    code = f"import sys, {modules}; assert not {{'runner', 'faults'}} & sys.modules.keys()"
    subprocess.run([sys.executable, "-c", code], cwd=Path(__file__).parents[2], check=True)


def test_the_simulation_command_reports_a_failing_seed_and_replays_it(monkeypatch, capsys):
    assert main(["--runs", "3", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["runs"] == 3
    monkeypatch.setattr(*DISABLED_RULES["decisive"][:3])
    assert main(["--runs", "10"]) == 1
    seed = capsys.readouterr().out.split("--replay ")[1].split()[0]
    assert main(["--replay", seed, "--journal"]) == 1
    assert '"event": "sample"' in capsys.readouterr().out


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param("103572", id="a failure after a window without any result"),
        pytest.param("301229", id="matches_model with one running node"),
        pytest.param("306210", id="a member of a list does not vouch for another"),
        pytest.param("303113", id="a node below a fork counts for the larger side"),
        pytest.param("302175", id="an irregular chain that is hardly slower than the polls"),
        pytest.param("435870", id="a crash that the share allows leaves a host stall in doubt"),
        pytest.param("407795", id="a brief silence does not hide that a fact was never polled"),
    ],
)
def test_a_run_that_was_once_misjudged(seed):
    assert main(["--replay", seed]) == 0


def test_a_sample_that_is_journaled_late_does_not_undo_a_crash():
    assert plant_seeds([439714]).failures == []


def test_a_fork_that_skipped_heights_hide_in_two_brief_flaps_does_not_hold():
    (run,) = simulate(403928)
    assert [result.verdict for result in run.results] == ["held", "unknown"]


def test_the_startup_grace_ends_with_the_first_response():
    """The term changes and changes back while samples are missed, directly after a restart."""
    nodes = ("n1", "n2", "n3")
    fault, defect = Episode("kill", nodes, 6, 12), Episode("new_term", nodes, 15, 20)
    world = World(Script("facts", nodes, 4, 20, fault, (defect,), startup=2))
    visibility = Visibility(Queries("facts"), (Episode("missed samples", nodes, 15, 20),))
    expectation = Expectation("always", {}, (Check("unchanged", {"fact": "term"}),))
    assert observe_and_judge(world, visibility, (expectation,)).results[0].verdict == "unknown"


def test_propagates_predicate_is_violated_if_a_restarted_node_receives_no_messages():
    fault, deaf = Episode("kill", ("n3",), 6, 12), Episode("error_line", ("n3",), 12, 41)
    world = World(Script("log", ("n1", "n2", "n3"), 4, 40, fault, (deaf,), startup=19))
    check = Check("propagates", {"match": r"received (\w+)", "latency": "1s"})
    expectation = Expectation("after", {"within": "4s"}, (check,))
    assert (
        observe_and_judge(world, Visibility(Queries("log"), ()), (expectation,)).results[0].verdict
        == "violated"
    )


def test_verdict_is_correct_if_udp_connections_form_while_no_samples_are_taken():
    nodes = (*NODES, "n4", "n5")
    script = Script("graph", nodes, 4, 24, Episode("pause", ("n5",), 6, 12), udp=True)
    view = Visibility(Queries("graph"), (Episode("no samples", nodes, 8, 16),))
    assert_correct(
        script, view, Expectation("after", {"within": "2s"}, (Check("diameter", {"is": "diameter <= 2"}),))
    )


def test_the_only_writer_owes_no_read_after_the_fault():
    script = Script("store", NODES, 4, 30, Episode("partition", ("n3",), 12, 18))
    view = Visibility(Queries("store", lookup="rpc null", one_writer=True), ())
    expectation = Expectation("always", {}, (Check("no_stale_read", {}),))
    assert observe_and_judge(World(script), view, (expectation,)).results[0].verdict == "held"


def test_a_failure_seen_only_as_the_window_closes_does_not_refute_a_recovery_in_a_gap():
    nodes = (*NODES, "n4")
    fault, halt = Episode("partition", ("n3", "n4"), 40, 50), Episode("halt", nodes, 56, 65)
    script = Script("chain", nodes, 34, 70, fault, (halt,), startup=1, catch_up=3, hiccup=range(10, 20))
    view = Visibility(
        Queries("chain", "by height", maps_height=False), (Episode("too large", nodes, 56, 65),)
    )
    check = Check("stalled", {"fact": "head", "gain": 1, "of": ["n4"]})
    assert_correct(script, view, Expectation("after", {"within": "6s", "hold": "2s"}, (check,)))
