"""Chaos Toolkit probes: which response applies at each sample, and the result over a window."""

import pytest

from runner.evidence.findings.finding import Answer
from runner.judge.judge import judge
from runner.predicates.probe import Probe
from runner.records.cause import Cause
from tests.builders.journals import API, Journal, World, expect, found, names, scenario

pytestmark = pytest.mark.long

HELD, VIOLATED, UNKNOWN = Answer.HELD, Answer.VIOLATED, Answer.UNKNOWN
PROBE = {"probe": API}


def network(until=20.0):
    return Journal(World(names(4)), until=until)


def add_replies(journal, start, end, met=True, every=1.0, takes=0.1, **more):
    """Add probe responses from ``start`` on, one every ``every`` seconds."""
    t = start
    while t + takes <= end:
        journal.probe(API, t + takes, t, met, {"status": 200 if met else 503}, **more)
        t += every
    return journal


def test_probe_identifier_depends_on_the_probe_settings_but_not_on_their_order():
    one = Probe.model_validate(API)
    assert one.key == Probe.model_validate(dict(reversed(API.items()))).key
    assert one.key != Probe.model_validate({**API, "tolerance": 204}).key
    assert one.key.startswith("api-")


def test_probe_response_affects_only_samples_taken_after_it_arrives():
    journal = add_replies(network(), 6.0, 9.0).probe(API, 10.2, 10.0, False, {"status": 503})
    assert found(journal, PROBE, at=10.1).answer is HELD
    assert found(journal, PROBE, at=10.6).answer is VIOLATED


def test_response_to_a_request_sent_before_the_window_is_ignored():
    journal = add_replies(network(), 6.0, 12.0).probe(API, 12.4, 11.9, False)
    finding = found(journal, PROBE, at=12.6, since=12.0)
    assert (finding.answer, finding.neutral, finding.early) == (UNKNOWN, True, True)


def test_probe_that_never_responds_is_unknown_after_the_grace_period():
    finding = found(network(), PROBE, at=11.0)
    assert (finding.answer, finding.neutral) == (UNKNOWN, False)
    assert "api has not responded for 6.0 s" in finding.reason


def test_stale_response_makes_the_result_unknown():
    journal = add_replies(network(), 6.0, 9.2)
    assert found(journal, PROBE, at=12.0).answer is HELD
    old = found(journal, PROBE, at=12.6)
    assert old.answer is UNKNOWN
    assert "did not respond for 2.4 s" in old.reason


def test_slow_probe_response_stays_valid_for_longer_before_it_counts_as_stale():
    journal = network().probe(API, 8.0, 5.0, True)
    assert found(journal, PROBE, at=15.0).answer is HELD
    assert found(journal, PROBE, at=15.5).answer is UNKNOWN


def test_consistently_slow_probe_is_not_stale():
    journal = add_replies(network(), 1.0, 13.2, every=4.0, takes=4.0)
    assert found(journal, PROBE, at=20.0).answer is HELD


@pytest.mark.parametrize(
    ("output", "words"),
    [
        (0.93, "api returned 0.93, not 200"),
        ("x" * 500, "xxx..."),
        ({"status": 1, "stderr": "no such host\n"}, "status 1 (no such host)"),
        (None, "api returned null"),
    ],
)
def test_probe_output_is_summarised_in_the_reason(output, words):
    finding = found(network().probe(API, 11.0, 10.9, False, output), PROBE, at=12.0)
    assert words in finding.reason
    assert len(finding.reason) < 200


def answer(journal, expectation):
    """The verdict of one expectation after a split from 8 to 12 s, and its reason."""
    journal.split(8.0, 12.0, [["n1", "n2"], ["n3", "n4"]])
    one = judge(scenario(expectation, steps=("split",)), journal.events()).expectations[0]
    return one.verdict, one.reason


def test_expectation_is_unknown_if_its_probe_never_responds():
    after = expect("after", "connected", PROBE, of="split", within="4s", hold="2s")
    assert answer(add_replies(network(), 5.0, 20.0), after)[0] == "held"
    verdict, reason = answer(network(), after)
    assert verdict == "unknown"
    assert "api has not responded" in reason


@pytest.mark.parametrize(
    "later",
    [{}, {"t": 21.4, "met": True}, {"t": 21.4, "met": False}, {"t": 22.4, "met": None, "why": "too long"}],
    ids=["nothing", "met", "not met", "time-out"],
)
@pytest.mark.parametrize("phase", ["during", "after", "always"])
def test_pending_request_does_not_extend_the_validity_of_the_last_response(phase, later):
    """The probe stops responding mid-window. A much later response is not evidence for that period."""
    window = {"during": (8.0, 15.0), "after": (7.0, 9.0), "always": (7.0, 9.0)}[phase]
    times = {"within": "2s", "hold": "4s"} if phase == "after" else {}
    expectation = expect(phase, "connected", PROBE, of="" if phase == "always" else "split", **times)

    def verdict(journal):
        journal.split(*window, [["n1", "n2"], ["n3", "n4"]])
        return judge(scenario(expectation, steps=("split",)), journal.events()).expectations[0]

    stops = add_replies(network(until=16.0), 1.3, 10.5)
    if later:
        stops.probe(API, later["t"], 11.3, later["met"], why=later.get("why", ""))
    found = verdict(stops)
    assert found.verdict == "unknown"
    assert "api did not respond for" in found.reason
    assert verdict(add_replies(network(until=16.0), 1.3, 16.0)).verdict == "held"


@pytest.mark.sampled(2)
@pytest.mark.parametrize("takes", [0.1, 0.9, 2.0, 4.0])
@pytest.mark.parametrize("phase", ["during", "after", "always"])
def test_consistently_slow_probe_can_satisfy_every_window_type(phase, takes):
    times = {"within": "9s", "hold": "4s"} if phase == "after" else {}
    of = "" if phase == "always" else "split"
    for begun in (0.0, 0.3, 0.7, 1.1):
        journal = add_replies(network(until=40.0), begun, 39.0, every=max(1.0, takes), takes=takes)
        journal.split(8.0, 20.0, [["n1", "n2"], ["n3", "n4"]])
        expectation = scenario(expect(phase, PROBE, of=of, **times), steps=("split",))
        found = judge(expectation, journal.events()).expectations[0]
        assert (found.verdict, begun) == ("held", begun), found.reason


def test_slightly_delayed_response_does_not_make_the_window_unknown():
    journal = add_replies(network(), 1.0, 9.2).probe(API, 11.9, 10.0, True)
    assert answer(add_replies(journal, 12.0, 20.0), expect("during", PROBE, of="split"))[0] == "held"


def test_responses_outside_the_tolerance_violate_the_expectation():
    after = expect("after", "connected", PROBE, of="split", within="4s", hold="2s")
    verdict, reason = answer(add_replies(add_replies(network(), 5.0, 10.0), 10.0, 20.0, met=False), after)
    assert verdict == "violated"
    assert "status 503, not 200" in reason


def test_slow_probe_can_satisfy_the_steady_state():
    """Each response takes longer than the steady state's hold period."""
    slow = add_replies(network(), 1.0, 20.0, every=3.7, takes=3.7)
    slow.zero, slow.learnt = 9.0, {"hold_s": 3.0}
    before = expect("before", PROBE, of="faults")
    assert judge(scenario(before), slow.events()).expectations[0].verdict == "held"
    assert judge(scenario(before), network().events()).expectations[0].verdict == "unknown"


@pytest.mark.parametrize("phase", ["during", "always"])
def test_probe_must_hold_at_every_sample_of_the_window(phase):
    expectation = expect(phase, PROBE, of="split" if phase == "during" else "")
    held, _ = answer(add_replies(network(), 5.0, 20.0), expectation)
    once = add_replies(network(), 5.0, 9.2).probe(API, 10.1, 10.0, False, {"status": 503})
    violated, _ = answer(add_replies(once, 10.5, 20.0), expectation)
    raised = add_replies(network(), 5.0, 8.7)
    for at in (9.0, 10.0, 11.0):
        raised.probe(API, at + 0.1, at, None, why="KeyError: 'x'")
    unknown, why = answer(add_replies(raised, 12.0, 20.0), expectation)
    assert (held, violated, unknown) == ("held", "violated", "unknown")
    assert "KeyError: 'x'" in why


def test_unresponsive_probe_is_unknown_even_if_other_predicates_hold():
    for phase, of in (("during", "split"), ("always", "")):
        verdict, reason = answer(network(), expect(phase, "up", PROBE, of=of))
        assert (verdict, "api has not responded" in reason) == ("unknown", True)


def test_expectation_with_a_probe_can_be_violated_by_another_predicate_before_the_probe_responds():
    def silent(t, n):
        return "timeout" if 7.5 < t < 10 else {"height": 1}

    journal = Journal(World(names(4), facts=silent), until=20.0)
    add_replies(journal, 10.5, 20.0).split(8.0, 12.0, [["n1", "n2"], ["n3", "n4"]])
    checked = scenario(expect("during", "up", PROBE, of="split"), steps=("split",))
    (result,) = judge(checked, journal.events()).expectations
    assert result.verdict == "violated"
    assert result.causes == (Cause("up", kind="unresponsive"),)


def test_negated_probe_holds_only_if_the_probe_fails_at_every_sample():
    bad = expect("during", {"not": PROBE}, of="split")
    assert answer(add_replies(network(), 5.0, 20.0, met=False), bad)[0] == "held"
    mixed = add_replies(add_replies(network(), 5.0, 10.0, met=False), 10.0, 20.0)
    assert answer(mixed, bad)[0] == "violated"
