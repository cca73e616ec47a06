"""Verdict hints that help to attribute a failure to its cause."""

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)


def test_node_stalled_after_a_clock_fault_gets_a_wall_clock_timer_hint():
    def facts(t, n):
        return chain(min(t, stalls_at) if n == "n1" else t)

    stalls_at = 20
    journal = Journal(World(list(N), facts), until=45)
    journal.step("ahead", "clock", 10, 20, targets=["n1"], claims=("clock",))
    skewed = {"clocks": {"n1": {"offset_s": 30.0}}}
    journal.model(10, skewed).model(20, {})
    for t, offset in ((10.1, 30e9), (19.0, 30e9)):
        journal.add("clock", t, node="n1", offset_ns=[[7, offset]], restored=False)
    journal.add("clock", 20.1, node="n1", offset_ns=[[7, 0]], restored=True)
    expectation = expect("after", {"progress": "height"}, of="ahead", within="10s", hold="3s")
    (row,) = judge(scenario(expectation), journal.events()).expectations
    assert row.verdict == "violated"
    assert "the clock of n1 was skewed by 'ahead': a wall-clock timer" in row.reason
    up = expect("after", "height >= 100", of="ahead", within="10s", hold="3s")
    (row,) = judge(scenario(up), journal.events()).expectations
    assert "wall-clock" not in row.reason
    stalls_at = 12
    (row,) = judge(scenario(expectation), journal.events()).expectations
    assert (row.verdict, row.hints) == ("violated", ())
    stalls_at, skewed["clocks"]["n1"]["offset_s"] = 20, -30.0
    (row,) = judge(scenario(expectation), journal.events()).expectations
    assert "wall-clock" not in row.reason


def test_recovery_time_is_reported_from_both_the_verified_and_planned_heal():
    sides = [["n1", "n2"], ["n3", "n4"]]
    journal = Journal(World(list(N)), until=45).split(10, 20, sides)
    for event in journal.extra:
        if event["event"] == "step":
            event["end"], event["spans"] = 20.0, [[10.0, 20.0, None]]
        if event["event"] == "model" and event["asked"] == 20:
            event |= {"at": 24.0, "done": 24.0, "t": 24.1}
    verdict = judge(
        scenario(expect("after", "connected", of="split", within="10s", hold="3s")), journal.events()
    )
    row = verdict.expectations[0]
    assert row.since_planned_s - row.recovery_s == 4.0
    assert verdict.sampled_s == 0.5


def test_fact_that_no_node_reports_gets_a_hint_to_map_it_in_observe():
    journal = Journal(World(list(N), lambda t, n: {"peers": 3}), until=20)
    expected = {
        "height >= 1": "map height in 'observe'",
        "lag <= 1": "map height in 'observe'",
        "finality_age < 1m": "map finalized in 'observe'",
    }
    for bound, words in expected.items():
        verdict = judge(scenario(expect("always", bound)), journal.events())
        assert (verdict.exit_code, words in verdict.reasons[0]) == (3, True), verdict.reasons
    verdict = judge(scenario(expect("always", {"no_conflict": "finalized"})), journal.events())
    assert "map finalized: [HEIGHT, HASH] in 'observe'" in verdict.remedies


def test_nodes_that_cannot_be_compared_get_the_error_of_their_query_by_height():
    journal = Journal(World(N[:2], lambda t, n: chain(4 * t + (n == "n1"))), until=30)
    journal.add("audit", 29.9, fact="head", nodes={"n2": {"points": [], "asked": 4, "why": "status 507"}})
    (row,) = judge(scenario(expect("always", {"no_conflict": "head"})), journal.events()).expectations
    assert row.verdict == "unknown"
    assert row.hints[0].endswith("n2: status 507")
