"""``propagates`` and the propagation figures, on a partition from 10 s to 20 s."""

import pytest

from runner.judge.judge import judge
from runner.reports.propagation_summary import propagation_rows
from tests.builders.journals import Journal, World, expect, names, scenario

NODES = names(2)
PATTERN = "propagates: got (.+)"


def judged(delay, *, read=NODES, sent=range(30), read_at=lambda t: t, gap=(0, 0), **fields):
    """n1 sends a message every second, and n2 logs it after ``delay(t)``, or never if that is None."""
    world = World(list(NODES))
    world.reach = lambda t: {"blocks": [["n1"], ["n2"]], "cut": [[0, 1], [1, 0]] if 10 <= t < 20 else []}
    header, *events, end = Journal(world, until=30).split(10, 20, [["n1"], ["n2"]]).events()
    events = [e for e in events if e["event"] != "sample" or not gap[0] < e["t"] < gap[1]]
    for t in sent:
        for node, after in (("n1", 0), ("n2", delay(t))):
            if after is not None and node in read:
                when = {"from": t + after + 0.2, "t": read_at(t) + after + 0.25}
                events.append({"event": "log", **when, "node": node, "pattern": PATTERN, "ids": [f"m{t}"]})
    events.append({"event": "log_read", "t": 31, "nodes": dict.fromkeys(read, 1), "behind": {}})
    check = expect("always", {"propagates": {"match": "got (.+)", **fields}})
    return judge(scenario(check), [{**header, "log_patterns": [PATTERN]}, *events, end])


@pytest.mark.parametrize(
    ("delay", "options", "expected"),
    [
        pytest.param(lambda t: 1, {}, "held", id="timely"),
        pytest.param(lambda t: None if t == 22 else 0, {}, "violated", id="one message is lost"),
        pytest.param(lambda t: None if t == 22 else 0, {"gap": (24.2, 25.4)}, "violated", id="lost in a gap"),
        pytest.param(lambda t: 3, {}, "violated", id="late"),
        pytest.param(lambda t: None, {"share": "50%"}, "held", id="share"),
        pytest.param(lambda t: 0, {"read": ["n1"]}, "unknown", id="a log is not read"),
        pytest.param(lambda t: 0, {"sent": ()}, "unknown", id="the pattern never matches"),
        pytest.param(lambda t: 0, {"sent": range(15)}, "unknown", id="messages stop"),
        pytest.param(
            lambda t: None if t > 22 else 0,
            {"read_at": lambda t: 30 if t > 22 else t},
            "unknown",
            id="read late",
        ),
    ],
)
def test_late_or_lost_messages_violate_propagation_and_missing_evidence_makes_it_unknown(
    delay, options, expected
):
    assert judged(delay, **options).expectations[0].verdict == expected


def test_delivery_rate_and_delays_are_reported_before_during_and_after_faults():
    verdict = judged(lambda t: 0.5 if t < 10 else None if t < 18 else 1).to_json()
    _, before, during, after = propagation_rows(verdict["propagation"]["got (.+)"])
    assert before[2:] == ("100%", "0.00 s", "0.50 s", "0.50 s")
    assert during == ("during", "10", "60%", "0.00 s", "never", "never")
    assert after[2:] == ("100%", "0.00 s", "1.00 s", "1.00 s")


@pytest.mark.parametrize(("delay_s", "expected"), [(1.0, "held"), (4.0, "violated")])
def test_a_restarted_node_counts_towards_a_share_if_it_gets_the_message_in_time(delay_s, expected):
    journal = Journal(World(names(3)), until=14).kill(10.1, 10.2, ["n2"]).kill(11.1, 11.2, ["n3"], "other")
    for t in range(14):
        for node, after in (("n1", 0), ("n2", delay_s if t == 8 else 1), ("n3", 1)):
            when = {"from": t + after}
            journal.add("log", t + after + 0.05, **when, node=node, pattern=PATTERN, ids=[f"m{t}"])
    header, *events = journal.add("log_read", 14, nodes=dict.fromkeys(names(3), 1), behind={}).events()
    check = expect("always", {"propagates": {"match": "got (.+)", "share": 2}})
    [result] = judge(scenario(check), [{**header, "log_patterns": [PATTERN]}, *events]).expectations
    assert result.verdict == expected, result.reason
