"""Bounds relative to the value before the first fault, and the built-in facts that they are meant for."""

from random import Random

import pytest

from faults.fields import Relative, Targets, parse_bound
from faults.node_pool import Pool
from faults.select import select
from runner.judge.judge import index_of, judge
from runner.judge.live.early_result import held_early
from runner.judge.live.live_judge import LiveJudge
from runner.reports.html import time_series
from runner.scenario import load
from tests.builders.journals import Journal, World, chain, expect, names, scenario, that
from tests.runner.reports.test_violations import report

pytestmark = pytest.mark.long

NODES = names(3)
START, END = 8, 10
MIB = 2**20
NETWORK = {"driver": "local", "nodes": {"count": 3, "run": ["x"]}}


def journal(value=lambda t, node: 10, *, fact="x", until=30.0, **world):
    world.setdefault("facts", lambda t, node: {**chain(t), fact: value(t, node)})
    world.setdefault("resources", lambda t, node: [100 * MIB, 10, 4])
    return Journal(World(NODES, **world), until)


def split(*args, **kwargs):
    return journal(*args, **kwargs).split(START, END, [NODES[:1], NODES[1:]])


def result(run, bound, phase="after"):
    window = {"of": "split", "within": "5s"} if phase == "after" else {}
    checked = scenario(expect(phase, bound, **window), steps=("split",))
    return judge(checked, run.events(), stages=False).expectations[0]


def step(before, after):
    return lambda t, node: after if t > START and node == "n2" else before


def loaded(condition, phase="always", network=NETWORK, **more):
    expectation = {"always": condition} if phase == "always" else {phase: "faults", "that": condition}
    timeline = [{"at": "3s", "for": "2s", "isolate": "n1", "name": "split"}]
    document = {"seatrial": 2, "network": network, "timeline": timeline, "expect": [expectation], **more}
    return load(document)


@pytest.mark.sampled(10)
@pytest.mark.parametrize("phase", ["after", "always"])
@pytest.mark.parametrize(
    ("bound", "value", "verdict"),
    [
        ("x <= 150% of before", step(10, 15), "held"),
        ("x <= 150% of before", step(10, 16), "violated"),
        ("x <= 110% of before", step(10, 11), "held"),
        ("x < 1.1x before", step(10, 11), "violated"),
        ("x <= before * 2 + 1", step(10, 21), "held"),
        ("x >= before - 2", step(10, 7), "violated"),
        ({"not": "x > 150% of before"}, lambda t, node: 16 if t > START else 10, "violated"),
        ("x <= 150% of before", lambda t, node: 10 if node == "n1" else 1000, "held"),
        ("x < 150% of before", step(0, 0), "held"),
        ("x <= 150% of before", step(0, 1), "violated"),
        ("x <= 150% of before + 1", step(0, 1), "held"),
        ("x <= 150% of before", step(-10, -10), "held"),
        ("x >= before", step(10**20 + 1, 10**20), "violated"),
        # One outlier, in either direction.
        ("x <= 150% of before", lambda t, node: 99 if t == 7.5 else step(10, 20)(t, node), "violated"),
        ("x <= 150% of before", lambda t, node: 1 if t == 7.5 else 10, "held"),
        # A fact that fluctuates, and one that warms up after the steady state.
        ("x <= 150% of before", lambda t, node: 30 if t % 2 == 0 else 10, "held"),
        ("x <= 150% of before", lambda t, node: 30 if t % 2 == 0 or t > START else 10, "violated"),
        ("x >= 50% of before", lambda t, node: 1 if t % 2 == 0 or t > START else 10, "violated"),
        ("x <= 150% of before", lambda t, node: 1 if t < 5.5 else 10, "held"),
        ("x <= 150% of before", lambda t, node: None if t < START and node == "n3" else 10, "unknown"),
        ("x <= 150% of before", lambda t, node: True, "unknown"),
    ],
)
def test_each_node_is_compared_with_its_own_baseline(bound, value, verdict, phase):
    assert result(split(value), bound, phase).verdict == verdict


@pytest.mark.parametrize(("halts", "verdict"), [(True, "violated"), (False, "held")])
@pytest.mark.parametrize("fact", ["height", "head"])
def test_the_baseline_of_a_counter_is_its_last_value(fact, halts, verdict):
    run = split(facts=lambda t, node: chain(min(t, 7.5) if halts else t))
    assert result(run, f"{fact} > before").verdict == verdict


@pytest.mark.sampled(4)
@pytest.mark.parametrize("start", [24, 26, 29, 31])
@pytest.mark.parametrize("bound", ["x <= 110% of before", "x >= 90% of before"])
@pytest.mark.parametrize(("leak", "verdict"), [(0, "held"), (40, "violated")])
def test_a_sawtooth_holds_wherever_the_fault_begins(leak, verdict, bound, start):
    change = leak if "<" in bound else -leak
    run = journal(lambda t, node: 100 + 12 * (t % 8) + change * (t > start), until=60.0)
    assert result(run.split(start, start + 2, [NODES[:1], NODES[1:]]), bound, "always").verdict == verdict


def test_a_result_says_that_before_is_a_text_in_an_equality():
    assert "100% of before" in result(split(), "x == before").remedy
    for bound in ("x != before", "x == before"):
        assert result(split(lambda t, node: "a"), bound).verdict == "unknown"
    assert result(split(lambda t, node: "before" if t < START else "after"), "x != before").verdict == "held"


def test_a_restart_does_not_hide_the_rise_of_a_total():
    run = journal(lambda t, node: 50 if t < START else int(t - START), fact="errors_total")
    assert result(run.kill(START, END, ["n2"], "split"), "errors_total <= before + 3").verdict == "violated"


def test_a_total_includes_what_a_new_process_counted_before_its_first_poll():
    run = journal(step(100, 15), fact="errors_total").kill(START, END, ["n2"], "split")
    assert [result(run, f"errors_total <= before + {n}").verdict for n in (14, 15)] == ["violated", "held"]


@pytest.mark.parametrize(
    ("at_n1", "allowed", "verdict"),
    [(10, 15, "violated"), (10, 25, "unknown"), (10, 30, "held"), (0, 25, "violated")],
)
def test_a_total_that_rose_across_a_restart_may_have_been_reset(at_n1, allowed, verdict):
    def errors(t, node):
        return {"n1": at_n1, "n2": 30}.get(node, 10) if t > END else 10

    run = journal(errors, fact="errors_total").kill(START, END, ["n1", "n2"], "split")
    assert result(run, f"errors_total <= before + {allowed}").verdict == verdict


@pytest.mark.parametrize(("allowed", "verdict"), [(0, "unknown"), (1, "held")])
def test_a_total_that_is_equal_after_a_restart_may_have_been_reset(allowed, verdict):
    run = journal(lambda t, node: 1, fact="errors_total").kill(START, END, ["n2"], "split")
    assert result(run, f"errors_total <= before + {allowed}").verdict == verdict


def test_a_run_without_faults_is_compared_with_the_steady_state():
    run = journal(lambda t, node: max(10, t))
    assert (
        judge(scenario(expect("always", "x <= 2x before")), run.events()).expectations[0].verdict
        == "violated"
    )


@pytest.mark.parametrize("broken", [False, True])
@pytest.mark.parametrize(
    "bound",
    [
        *("degree >= before", "diameter <= before", "lag <= before + 1", "finality_age <= before + 2s"),
        *(
            "finality_lag <= 150% of before",
            "finality_lag <= 2",
            "memory <= before + 10MiB",
            "memory < 128MiB",
        ),
        *("open_files <= 150% of before", "threads <= before"),
    ],
)
def test_computed_and_measured_facts_have_baselines(bound, broken):
    def is_broken(t, node="n2"):
        return broken and t > START and node == "n2"

    def facts(t, node):
        return (
            {**chain(t), "finalized": chain(START)["finalized"], "height": START}
            if is_broken(t, node)
            else chain(t)
        )

    run = split(
        facts=facts,
        edges=lambda t: [("n1", "n2"), ("n1", "n3"), ("n2", "n3")][is_broken(t) :],
        resources=lambda t, node: [200 * MIB, 20, 5] if is_broken(t, node) else [100 * MIB, 10, 4],
    )
    assert result(run, bound).verdict == ("violated" if broken else "held")


@pytest.mark.parametrize(("files", "verdict"), [(10, "held"), (20, "violated")])
def test_a_baseline_survives_a_wipe(files, verdict):
    run = journal(resources=lambda t, node: [MIB, files if t > END else 10, 4])
    run.kill(START, END, ["n2"], "split", wipe=True)
    assert result(run, "open_files <= 150% of before").verdict == verdict


@pytest.mark.parametrize(("after", "verdict"), [([9 * MIB, 1, 1], "violated"), (None, "unknown")])
def test_resources_need_a_process_but_no_response(after, verdict):
    run = split(
        facts=lambda t, node: "timeout" if t > START else chain(t),
        resources=lambda t, node: after if t > START else [MIB, 1, 1],
    )
    assert result(run, "memory <= 2x before", "always").verdict == verdict


def test_a_leak_is_watched_for_the_whole_window():
    def leak(per_s, until=30.0):
        return split(lambda t, node: 100 + max(0, t - END) * per_s, until=until)

    bound = "x <= 150% of before"
    assert result(leak(10), bound).verdict == "violated"
    assert len(result(leak(2), bound).caveats) == len(result(leak(0), bound).caveats) + 1
    checked = scenario(expect("after", bound, of="split", within="5s"), steps=("split",))
    assert held_early(checked, leak(10, until=14.5).events()) is None


@pytest.mark.parametrize("fact", ["memory", "finality_lag"])
@pytest.mark.parametrize(("own", "verdict"), [(5, "held"), (None, "unknown")])
def test_an_observed_fact_replaces_the_built_in_one(fact, own, verdict):
    observe = {"http": "/", "ports": {"api": 80}, "facts": {fact: "a", "height": "b", "finalized": "c"}}
    checked = loaded(f"{fact} == 5", network={**NETWORK, "observe": observe}).scenario
    events = split(lambda t, node: own, fact=fact).events()
    events[0]["nodes"] = [{**node, "group": "nodes"} for node in events[0]["nodes"]]
    assert judge(checked, events).expectations[0].verdict == verdict


def test_triggers_and_targets_compare_with_the_steady_state_until_the_first_fault():
    live = LiveJudge(scenario())
    for event in journal(resources=lambda t, node: [MIB, step(10, 20)(t, node), 1]).events():
        live.feed(event)
    assert live.evaluate(that("open_files <= before")).answer.value == "violated"
    pool = Pool(live.history.roster.nodes, Random(1), facts=live.facts())
    assert list(select(Targets(where="open_files > 150% of before"), pool)) == ["n2"]


def test_the_report_plots_the_built_in_facts():
    events = split().events()
    tracks = time_series.record(scenario(), events, index_of(events)[0])["tracks"]
    last = {track["key"]: sum(track["rows"][0][1::2]) for track in tracks}
    assert [last[fact] for fact in ("memory", "open_files", "threads", "finality_lag")] == [100, 10, 4, 2]


@pytest.mark.parametrize(("bound", "limit"), [("memory < 64MiB", 64), ("finality_lag < before", None)])
def test_a_violation_is_charted_in_the_unit_of_its_track(bound, limit):
    _, data, _ = report(split(), expect("always", bound))
    chart = data["violations"][0]["charts"][0]
    assert (chart["track"], chart["bound"]) == (bound.split()[0], limit)


@pytest.mark.parametrize(
    ("condition", "phase"),
    [
        ("memory <= 150% of before", "before"),
        ({"up": {"where": "threads > before"}}, "before"),
        *(
            (f"memory <= {limit}", "always")
            for limit in ("150%", "150% of baseline", "before + 5s", "before + 5%")
        ),
        ("threads < 1MiB", "always"),
        ("finality_lag < 3", "always"),
    ],
)
def test_check_refuses_a_bound_that_can_never_be_compared(condition, phase):
    assert len(loaded(condition, phase).problems) == 1


def test_released_names_and_texts_keep_their_meaning():
    assert loaded("memory", define={"memory": "threads < 9"}).scenario
    assert not any(isinstance(parse_bound(text).value, Relative) for text in ("a == before", "a < 'before'"))


@pytest.mark.parametrize(("after", "verdict"), [("1.2MB", "held"), ("1.5GB", "violated")])
def test_a_size_that_is_reported_as_text_has_a_baseline(after, verdict):
    assert result(split(step("900kB", after)), "x <= 200% of before").verdict == verdict
