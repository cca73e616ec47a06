"""The rule ``differences``: what refuses, which trials confirm a suspicion, and what a waiver accepts."""

import json
from dataclasses import replace
from xml.etree import ElementTree as ET

import pytest

from runner.campaigns.gate import folder
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.trial_order import remaining_trials
from runner.campaigns.model import Candidate, GateTrial, Result, Series
from runner.records.comparison import Change, Examined, Figure, TrialComparison
from runner.records.difference_waivers import DifferenceWaiver
from runner.reports.digest.gate import gate_digest
from runner.reports.digest.model import Mark
from runner.reports.gate import markdown, render_text
from runner.reports.junit import gate_junit
from tests.runner.campaigns.builders import gate

SERIES = (
    Series("periods", "periods.yaml", compares="periods", role="candidate"),
    Series("halves", "halves.yaml", compares="halves", role="mixed"),
    Series("swapped", "swapped.yaml", 0, compares="halves", role="mixed", optional=True),
    Series("crash", "crash.yaml", role="candidate"),
)
GATE = gate(*SERIES, format=2, inconclusive=2, candidate=Candidate({"nodes": "new"}, "old", ["n1"]))
CPU = Figure("cpu", "validators", (10, 11), (10, 11), 1)
BUSY = replace(CPU, candidate=(20, 22))
LEAK = Figure("memory_leak", "", (0, 0), (7, 7), 3)
SLOW = Figure("block_time", "", (1,), (2,), 0.1)
GONE = Change("answer", "/block", "removed", "result.txs", "'result.txs' is gone", True, is_certain=True)
ERROR = Change("error_line", "cannot N", "error", "", "'cannot 7'", True, is_certain=True)


def trial(series, *found, number=1, outcome="held", previous="1.4.2", **more):
    design = next(one.compares for one in SERIES if one.name == series)
    parts = [tuple(one for one in found if isinstance(one, kind)) for kind in (Figure, Change, Examined)]
    comparison = TrialComparison(design, previous, "1.5.0", *parts) if found else None
    return Result(GateTrial(series, number), f"{series}-{number}", outcome, comparison=comparison, **more)


def both(*found, **more):
    return [trial("periods", *found, **more), trial("halves", *found, **more), trial("crash")]


def waiting(results, definition=GATE):
    decision = decide(definition, results)
    return (
        []
        if decision.is_settled
        else [str(one) for one in remaining_trials(definition, decision.tallies, results)]
    )


def data_of(results, definition=GATE):
    data = folder.to_json(
        definition, decide(definition, results), results, is_over=True, again="seatrial gate X"
    )
    return json.loads(json.dumps(data))


def accepting(*waivers):
    return replace(GATE, accept=waivers)


def waiver(difference="cpu", of="validators", previous="1.4.2", **more):
    return DifferenceWaiver(difference, previous, "it verifies more", of, **more)


def test_healthy_candidate_launches_without_the_swapped_trial():
    data = data_of(both(CPU))
    assert data["answer"] == "launch"
    assert [one["name"] for one in data["series"]] == ["periods", "halves", "crash"]
    assert "to_accept" not in data
    text = render_text(data, directory="X")
    assert text.startswith("LAUNCH  test: 1.5.0 against 1.4.2")
    assert text.count("CPU 1.0×; ratios within ±0.1") == 1
    assert "swapped" not in text


def test_difference_refuses_but_only_a_violation_settles_the_gate():
    results = both(BUSY)[:2]
    decision = decide(GATE, results)
    assert (decision.answer, decision.is_refused_by_trials) == ("do not launch", False)
    assert waiting(results) == ["crash 1"]
    results.append(trial("crash", outcome="violated"))
    assert decide(GATE, results).is_settled
    assert not data_of(results)["to_accept"]["command"]


@pytest.mark.parametrize(
    ("results", "expected"),
    [
        ([trial("periods", CPU), trial("halves", LEAK)], ["swapped 1", "crash 1"]),
        ([trial("periods", SLOW), trial("halves", CPU)], ["periods 2", "crash 1"]),
        ([trial("periods", SLOW), trial("halves", LEAK)], ["periods 2", "swapped 1", "crash 1"]),
        ([trial("periods", BUSY)], ["halves 1", "crash 1"]),
        ([trial("periods", BUSY, SLOW), trial("halves", CPU, LEAK)], ["periods 2", "swapped 1", "crash 1"]),
        ([trial("periods", CPU, SLOW), trial("halves", BUSY)], ["periods 2", "crash 1"]),
        (
            [*both(LEAK)[1:], trial("periods", CPU), trial("swapped", replace(LEAK, candidate=(0, 0)))],
            ["halves 2"],
        ),
        ([*both(LEAK)[1:], trial("periods", CPU), trial("swapped")], ["swapped 2"]),
    ],
)
def test_suspicion_gets_one_trial_before_all_others(results, expected):
    assert decide(GATE, results).answer == "cannot tell"
    assert waiting(results) == expected


def test_only_a_confirmation_that_needs_a_quiet_host_waits_for_the_overload():
    overload = Series("overload", "overload.yaml", compares="rate", role="candidate")
    results = [trial("periods", SLOW), trial("halves", LEAK), trial("crash")]
    assert waiting(results, replace(GATE, series=(*SERIES, overload))) == ["swapped 1", "overload 1"]


@pytest.mark.parametrize(
    ("last", "answer"),
    [
        (trial("swapped", LEAK), "do not launch"),
        (trial("swapped", outcome="violated"), "do not launch"),
        (trial("swapped", LEAK, outcome="inconclusive"), "cannot tell"),
    ],
)
def test_confirming_trial_counts_like_any_other(last, answer):
    assert decide(GATE, [trial("periods", CPU), *both(LEAK)[1:], last]).answer == answer


@pytest.mark.parametrize(
    ("definition", "further"),
    [
        (replace(GATE, series=SERIES[:2] + SERIES[3:]), []),
        (GATE, [trial("swapped", outcome="inconclusive", unsupported="no root")]),
        (GATE, [trial("swapped", outcome="inconclusive", number=n) for n in (1, 2, 3)]),
        (GATE, [trial("swapped", number=n) for n in (1, 2, 3)]),
    ],
)
def test_suspicion_whose_trial_cannot_run_is_undecided_and_gets_a_waiver(definition, further):
    results = [trial("periods", CPU), *both(LEAK)[1:], *further]
    data = data_of(results, definition)
    assert (data["answer"], waiting(results, definition)) == ("cannot tell", [])
    assert data["to_accept"]["lines"][1:] == [
        "  - {difference: memory_leak, previous: 1.4.2, up_to: 8.8 MB/min, reason: WHY}"
    ]


def test_accepted_suspicion_needs_no_trial():
    results = [trial("periods", CPU), *both(LEAK)[1:]]
    assert decide(accepting(waiver("memory_leak", "", up_to="9 MB/min")), results).answer == "launch"


def test_trial_without_a_comparison_is_repeated_twice():
    results = both(CPU)[1:]
    for number, expected in enumerate([["periods 2"], ["periods 3"], []], 1):
        results.append(trial("periods", number=number))
        assert (decide(GATE, results).answer, waiting(results)) == ("cannot tell", expected)
    assert decide(GATE, [*results[:3], trial("periods", CPU, number=2)]).answer == "launch"


def test_nothing_launches_while_a_trial_is_missing():
    definition = accepting(waiver(up_to="3x"))
    assert [decide(definition, both(BUSY)[:n]).answer for n in (1, 2, 3)] == ["cannot tell"] * 2 + ["launch"]


@pytest.mark.parametrize(
    ("found", "declared", "cause"),
    [
        (BUSY, waiver(up_to="2x"), None),
        (BUSY, waiver(up_to="1.9x"), "too_small"),
        (BUSY, waiver(up_to="9x", previous="1.4.1"), "other_previous"),
        (BUSY, waiver(up_to="9x", of=""), "no_difference"),
        (BUSY, waiver("memory", up_to="9x"), "no_difference"),
        (LEAK, waiver("memory_leak", "", up_to="6.9 MB/min"), "too_small"),
        (GONE, waiver("answer", "/block", fields=("result.txs", "more")), None),
        (GONE, waiver("answer", "/block", fields=("result",)), "other_fields"),
        (GONE, waiver("answer", "/block"), "other_fields"),
        (replace(GONE, field=""), waiver("answer", "/block", fields=("result.txs",)), "other_fields"),
        (replace(GONE, field=""), waiver("answer", "/block"), None),
        (ERROR, waiver("error_line", "cannot N"), None),
        (ERROR, waiver("error_line", "cannot"), "no_difference"),
    ],
)
def test_waiver_is_as_narrow_as_its_difference(found, declared, cause):
    data = data_of(both(found), accepting(declared))
    assert data["answer"] == ("do not launch" if cause else "launch")
    assert [one["cause"] for one in data["unused_waivers"]] == [cause] * bool(cause)


def test_waivers_must_name_all_fields_between_them():
    results = both(GONE, replace(GONE, field="b"))
    first, second = (waiver("answer", "/block", fields=(name,)) for name in ("result.txs", "b"))
    assert decide(accepting(first), results).answer == "do not launch"
    assert decide(accepting(first, second), results).answer == "launch"


def test_proposed_waivers_accept_the_next_gate_but_no_larger_difference():
    proposed = [one["waiver"] for one in data_of(both(BUSY, LEAK, GONE, ERROR))["comparisons"]]
    definition = accepting(*map(DifferenceWaiver.from_json, proposed))
    for candidate, answer in (((25, 27), "launch"), ((26, 29), "do not launch")):
        results = both(replace(BUSY, candidate=candidate), LEAK, GONE, ERROR)
        stored = folder.gate_of(json.loads(json.dumps(folder.definition(definition))))
        assert decide(stored, results).answer == answer


@pytest.mark.parametrize(
    ("changes", "results", "reason"),
    [
        ({"candidate": Candidate(), "series": SERIES[3:]}, [trial("crash")], "'versions'"),
        ({"series": SERIES[2:], "left_out": {"compare-halves": "no time"}}, [trial("crash")], "no time"),
        ({}, both(Examined("block_time", problem="an early halt")), "an early halt"),
    ],
)
def test_launch_says_why_nothing_was_compared(changes, results, reason):
    data = data_of(results, replace(GATE, **changes))
    assert data["answer"] == "launch"
    assert reason in data["compared"]["problem"]
    assert render_text(data, directory="X", width=200).count("nothing was compared") == 1


def test_gate_without_periods_names_the_measures_that_it_lacks():
    data = data_of(both(CPU)[1:], replace(GATE, series=SERIES[1:]))
    lacking = {one["measure"] for one in data["comparisons"] if one["status"] == "not compared"}
    assert (data["answer"], lacking) == ("launch", {"block_time", "finality_lag", "lost_peers"})


def test_every_report_shows_each_comparison():
    added = replace(GONE, of="/status", what="added", text="'\x1b[2J|new' is new", refuses=False)
    results = both(BUSY, LEAK, added, Examined("log", problem="no log"), replace(SLOW, candidate=(1,)))
    data = data_of(results, accepting(waiver(up_to="3x")))
    statuses = ["same", "accepted", "not compared", "different", "listed"]
    assert [one["status"] for one in data["comparisons"]] == statuses
    assert sum(item.mark is Mark.FAILED for item in gate_digest(data).items) == 1
    junit = gate_junit(data)
    for text in (render_text(data, directory="X", width=200), markdown(data), junit):
        for part in ("2.0× (1.8–2.2)", "it verifies more", "no log", "is new", "block time 1.0×", "gate X"):
            assert part in text
        assert "\x1b" not in text
    suite = ET.fromstring(junit).find("testsuite[@name='differences']")
    assert (suite.get("tests"), suite.get("failures")) == ("5", "1")
