"""Lookup self-tests, the final read-back and coverage of workload predicates."""

from random import Random

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.builders.workload_events import Load, runs

pytestmark = pytest.mark.long

N = names(4)
AUDITED = {"audits": True, "values": ["find", "read"], "read_at": N, "fanout": 3}


def recorded(
    *, finds_written=True, rejects_unsent=True, reads=lambda writer, reader, due: True, heal=25, **more
):
    """Return a run in which n4 is cut off from 15 s to ``heal``; ``reads`` selects the successful reads."""
    load = Load(list(N), **{"until": 39.5, "header": AUDITED, **more})
    journal = load.write(Journal(World(list(N)), until=40.0).split(15, heal, [N[:3], N[3:]]))
    results = {"finds_written": finds_written, "rejects_unsent": rejects_unsent}
    sent = range(int((load.until - load.at) / load.every))
    for reader in N:
        for lookup in ("find", "read"):
            journal.add("load_control", 6.0, load=load.name, request=lookup, node=reader, **results)
        found_ranges = {
            str(stream): runs(n for n in sent if reads(writer, reader, load.due(stream, n)))
            for stream, writer in enumerate(N)
            if writer != reader
        }
        journal.add("read", 40.1, load=load.name, node=reader, there=found_ranges, missing={})
    return journal


def always(journal, that):
    [found] = judge(scenario(expect("always", that)), journal.events()).expectations
    return found


def coverage(found):
    return {c.unit: (c.examined, c.required) for c in found.coverage}


def test_held_result_reports_its_coverage():
    writes, reads = (always(recorded(), that) for that in ("nothing_lost", "no_stale_read"))
    assert [(found.verdict, list(found.caveats)) for found in (writes, reads)] == [("held", [])] * 2
    assert coverage(writes) == {
        "writes read back": (1725, 1725),
        "nodes": (4, 4),
        "writes during split": (500, None),
    }
    assert coverage(reads)["writer-reader pairs"] == (12, 12)
    assert coverage(reads)["reads during split"][0] == pytest.approx(1500, rel=0.02)


@pytest.mark.parametrize(
    ("header", "caveat"), [({}, "no workload controls"), ({**AUDITED, "values": []}, "only the presence")]
)
def test_nothing_lost_predicate_adds_a_caveat_if_the_workload_has_no_self_test_or_does_not_check_values(
    header, caveat
):
    found = always(recorded(header=header), "nothing_lost")
    assert (found.verdict, caveat in found.caveats[0]) == ("held", True)


@pytest.mark.parametrize(("finds_written", "verdict"), [(True, "violated"), (False, "unknown")])
def test_loss_of_all_writes_is_a_violation_only_if_the_read_back_found_the_write_of_its_self_test(
    finds_written, verdict
):
    journal = recorded(finds_written=finds_written, stored=lambda *_: 0)
    assert always(journal, "nothing_lost").verdict == verdict


@pytest.mark.parametrize("that", ["nothing_lost", "no_stale_read"])
@pytest.mark.parametrize("rejects_unsent", [False, None])
def test_result_is_unknown_unless_the_read_back_reports_a_never_written_key_as_missing(that, rejects_unsent):
    found = always(recorded(rejects_unsent=rejects_unsent), that)
    assert (found.verdict, "never sent" in found.reason, bool(found.remedy)) == ("unknown", True, True)


@pytest.mark.parametrize("that", ["nothing_lost", "no_stale_read", "serves"])
def test_result_is_unknown_if_the_client_sent_no_requests_during_a_fault(that):
    def crashed(node, due):
        return ("refused", "the program has ended: exit code 1") if 14 < due < 26 else ("ok", 4.0)

    found = always(recorded(answer=crashed), that)
    assert (found.verdict, "fix the workload's client" in found.remedy) == ("unknown", True)


def test_result_is_unknown_if_a_low_rate_sends_no_request_during_a_fault():
    found = always(recorded(rate=1 / 21), "nothing_lost")
    assert (found.verdict, found.reason) == ("unknown", "payments: no request was sent during split")


@pytest.mark.parametrize(
    ("fails", "verdict"),
    [
        (lambda writer, reader, due: reader == "n4" and 15 < due < 30, "held"),
        (lambda writer, reader, due: reader == "n2" and 15 < due < 16.5, "held"),
        (lambda writer, reader, due: reader == "n2" and 15 < due < 20, "unknown"),
        (lambda writer, reader, due: reader == "n4" and due > 15, "unknown"),
        (lambda writer, reader, due: (writer, reader) == ("n1", "n3"), "unknown"),
    ],
    ids=["no quorum", "below the resolution", "with a quorum", "never back", "one pair"],
)
def test_no_stale_read_predicate_is_unknown_if_reads_keep_failing_at_a_node_that_should_be_available(
    fails, verdict
):
    assert always(recorded(reads=lambda *read: not fails(*read)), "no_stale_read").verdict == verdict


@pytest.mark.parametrize(
    ("node", "silences", "within", "verdict"),
    [
        ("n4", [(15, 34)], "20s", "held"),
        ("n4", [(15, 34)], "15s", "unknown"),
        ("n4", [(15, 99)], "90s", "unknown"),
        ("n4", [(15, 31), (33, 38)], "90s", "unknown"),
        ("n2", [(17, 34)], "90s", "unknown"),
    ],
    ids=["in time", "late", "never back", "silent again", "a bystander"],
)
def test_a_recovering_node_has_until_the_deadline_to_serve_reads(node, silences, within, verdict):
    journal = recorded(heal=17, reads=lambda _, n, t: n != node or not any(a < t < b for a, b in silences))
    expectation = expect("always", "no_stale_read"), expect("after", "up", of="faults", within=within)
    found = judge(scenario(*expectation), journal.events()).expectations[0]
    assert found.verdict == verdict
    assert verdict != "held" or any("n4" in caveat and "17 s" in caveat for caveat in found.caveats)


def test_wrong_value_is_a_violation_even_if_the_read_back_is_incomplete():
    journal = recorded(read={"n2": "timeout"}, stored=lambda reader, *_: reader != "n2")
    journal.add("found", 40.5, load="payments", node="n2", missing={"0": "7"}, wrong={"0": "7"})
    found = always(journal, "nothing_lost")
    assert (found.verdict, "has another value at n2; lost: at least 1 of" in found.reason) == (
        "violated",
        True,
    )


@pytest.mark.parametrize(
    ("first", "unconfirmed", "verdict"), [(0, {}, "held"), (1, {}, "violated"), (1, {"0": "0"}, "unknown")]
)
def test_nothing_lost_predicate_prefers_the_final_audit_to_blocks_that_were_read_back_earlier(
    first, unconfirmed, verdict
):
    journal = recorded(walks=True, looks_s=8.0, stored=lambda reader, node, number, due: due + 2.0)
    keys = {**dict.fromkeys("123", "0-430"), "0": f"{first}-431"}
    for node in N:
        audit = {"audit": True, "height": 47, "of": keys, "unconfirmed": unconfirmed}
        journal.add("found", 47.2, load="payments", node=node, **audit)
    assert always(journal, "nothing_lost").verdict == verdict


@pytest.mark.parametrize(
    ("found", "on_demand", "verdict"),
    [("0-429,431", True, "violated"), ("0-429,431", False, "unknown"), ("0-430", True, "unknown")],
)
def test_a_recent_write_is_lost_if_a_chain_passed_it_over_and_came_to_rest(found, on_demand, verdict):
    journal = recorded(walks=True, looks_s=8.0, stored=lambda reader, node, n, due: n < 430 and due + 0.1)
    keys = {**dict.fromkeys("123", "0-430"), "0": found}
    for node in N:
        journal.add(
            "found", 47.2, load="payments", node=node, audit=True, height=40, of=keys, on_demand=on_demand
        )
    assert always(journal, "nothing_lost").verdict == verdict


def test_latency_baseline_excludes_the_start_up_of_the_client():
    journal = recorded(answer=lambda node, due: ("ok", 400.0 if due < 12 or 15 <= due < 25 else 4.0))
    journal.add("load_control", 12.5, load="payments", request="send")
    [found] = judge(scenario(expect("during", "serves", of="split")), journal.events()).expectations
    assert found.verdict == "violated"


def after_split(journal):
    [found] = judge(
        scenario(expect("after", "serves", of="split", within="5s")), journal.events()
    ).expectations
    return found.verdict


def test_requests_in_flight_at_the_first_fault_do_not_lower_the_baseline():
    def answer(node, due):
        fails = 13 < due < 25 or (due >= 25 and round(due * 50) % 5 == 0)
        return ("refused", "no") if fails else ("ok", 2000.0)

    assert after_split(recorded(answer=answer)) == "violated"


def test_cpu_pressure_does_not_make_the_result_unknown_if_latency_comes_from_waiting_for_blocks():
    journal = recorded(answer=lambda node, due: ("ok", 2010.0 - due % 1 * 2000), busy=lambda t: 1.0)
    assert after_split(journal) == "held"


@pytest.mark.parametrize(("that", "verdict"), [("serves", "unknown"), ({"serves": "payments"}, "held")])
def test_serves_predicate_is_unknown_if_all_nodes_of_one_workload_are_stopped(that, verdict):
    journal = Journal(World(list(N)), until=40.0).kill(15, 25, ["n4"])
    Load(list(N[:3]), until=39.5).write(journal)
    Load(["n4"], until=39.5, name="votes").write(journal)
    [found] = judge(scenario(expect("during", that, of="crash")), journal.events()).expectations
    assert (found.verdict, "votes" in found.reason) == (verdict, verdict == "unknown")


@pytest.mark.parametrize(("action", "verdict"), [("power_loss", "held"), ("delay", "unknown")])
def test_a_node_is_excused_from_serving_reads_while_its_crash_point_is_armed(action, verdict):
    journal = recorded(reads=lambda writer, reader, due: not (reader == "n2" and 36 < due < 40))
    journal.model(35, {"syscalls": {"n2": [{"do": action}]}}).model(38, {})
    assert always(journal, "no_stale_read").verdict == verdict


@pytest.mark.parametrize(
    ("silences", "verdict"),
    [({"n2": (15, 20)}, "held"), ({"n2": (15, 25)}, "unknown"), ({"n1": (8, 13), "n2": (15, 20)}, "unknown")],
)
def test_missing_excuses_periods_without_reads_that_together_fit_into_it(silences, verdict):
    def reads(writer, reader, due):
        start, end = silences.get(reader, (0, 0))
        return not start < due < end

    expectation = expect("always", "no_stale_read", missing=0.2)
    [found] = judge(scenario(expectation), recorded(reads=reads).events()).expectations
    assert found.verdict == verdict
    assert any("n2" in caveat for caveat in found.caveats) == (verdict == "held")


@pytest.mark.parametrize("seed", range(8))
def test_a_reader_on_another_host_may_miss_one_relay_but_not_several(seed):
    rng = Random(seed)
    start, writes_s = rng.uniform(8, 28), rng.uniform(1.5, 5) if seed % 2 else rng.uniform(0.6, 1)
    journal = recorded(
        header=AUDITED | {"rotation_s": 1.0},
        answer=lambda node, due: ("refused", "no leader") if writes_s < due - start < 6 else ("ok", 4.0),
        reads=lambda writer, reader, due: not (0 if reader == "n2" else writes_s) < due - start < 6,
    )
    assert always(journal, "no_stale_read").verdict == ("unknown" if writes_s > 1 else "held")
