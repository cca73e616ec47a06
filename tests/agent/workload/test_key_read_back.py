"""The read-back of optional keys, on a virtual clock."""

from types import SimpleNamespace

import pytest

from faults.agent.workload import key_read_back
from faults.agent.workload.found_keys import FoundKeys
from faults.agent.workload.outcomes import ACKED, REFUSED, TWICE, UNKNOWN, WRONG
from tests.truth.virtual_agent import VirtualLoop

WITHIN_S = 30.0


@pytest.fixture
def read_back(monkeypatch):
    """Read back the keys 0-1 and the optional ones from 2 on; ``respond(number, t)`` is the outcome."""

    def run(respond, stop=6, latency_s=0.01, acknowledged=2):
        loop, keys, seen = VirtualLoop(), FoundKeys("n1"), SimpleNamespace(lookups=[])
        monkeypatch.setattr(key_read_back, "monotonic", lambda: loop.now)

        def done(result):
            seen.result, seen.took_s, seen.event = result, loop.now, keys.report()

        def ask(key, text, until):
            seen.lookups.append(key[1])
            loop.at(
                loop.now + latency_s,
                lambda: reader.settled(key, loop.now, (respond(key[1], loop.now), "why")),
            )

        reader = key_read_back.KeyReadBack(
            loop,
            "st0",
            {0: [range(acknowledged)]},
            keys,
            optional={0: [range(acknowledged, stop)]},
            until=WITHIN_S,
            timeout=5,
            done=done,
        )
        reader.transport = SimpleNamespace(ask=ask, close=lambda: None)
        reader.advance()
        loop.advance(3 * WITHIN_S + key_read_back.OPTIONAL_S)
        return seen

    return run


def test_optional_keys_are_looked_up_once_without_waiting(read_back):
    seen = read_back(lambda number, t: [ACKED, ACKED, REFUSED, TWICE, WRONG, ACKED][number])
    assert (seen.result, seen.lookups) == (True, [0, 1, 2, 3, 4, 5])
    assert seen.took_s < 0.1
    assert seen.event == {"node": "n1", "of": {"0": "0-1,3,5"}, "twice": {"0": "3"}, "missing": {"0": "2,4"}}


def test_optional_keys_wait_until_a_lagging_node_has_the_acknowledged_writes(read_back):
    seen = read_back(lambda number, t: REFUSED if t < 10 else TWICE if number == 3 else ACKED)
    assert (seen.result, seen.event) == (True, {"node": "n1", "of": {"0": "0-5"}, "twice": {"0": "3"}})


def test_optional_keys_are_looked_up_although_an_acknowledged_write_is_lost(read_back):
    seen = read_back(lambda number, t: TWICE if number == 3 else REFUSED)
    assert (seen.result, seen.event["twice"], seen.event["missing"]) == (True, {"0": "3"}, {"0": "0-2,4-5"})


def test_failed_lookup_of_an_optional_key_is_retried(read_back):
    seen = read_back(lambda number, t: ACKED if number != 3 else UNKNOWN if t < 1 else TWICE)
    assert (seen.result, seen.event) == (True, {"node": "n1", "of": {"0": "0-5"}, "twice": {"0": "3"}})


def test_optional_keys_that_keep_failing_are_unconfirmed_and_leave_the_read_back_complete(read_back):
    seen = read_back(lambda number, t: ACKED if number < 3 else UNKNOWN, stop=100)
    assert (seen.result, seen.event["unconfirmed"]) == (True, {"0": "3-99"})
    assert seen.took_s < 6


def test_optional_keys_are_unconfirmed_if_time_runs_out(read_back):
    seen = read_back(lambda number, t: ACKED if number < 2 else REFUSED, stop=1000, latency_s=4.6)
    assert (seen.result, seen.took_s) == (True, 2 * WITHIN_S + key_read_back.OPTIONAL_S)
    assert (seen.event["missing"], seen.event["unconfirmed"]) == ({"0": "2-609"}, {"0": "610-999"})


def test_failed_lookup_of_an_acknowledged_key_leaves_the_read_back_incomplete(read_back):
    assert read_back(lambda number, t: UNKNOWN if number == 1 else ACKED).result == "why"


def test_the_keys_of_a_run_of_hours_get_more_than_five_minutes():
    assert key_read_back.lookups_s(10**4) == key_read_back.MANY_KEYS_S < key_read_back.lookups_s(10**6)


def test_a_slow_node_gets_time_for_each_of_many_keys(read_back):
    seen = read_back(lambda number, t: REFUSED if number == 999 else ACKED, latency_s=1.5, acknowledged=1000)
    assert (seen.result, seen.event["missing"]) == (True, {"0": "999"})
