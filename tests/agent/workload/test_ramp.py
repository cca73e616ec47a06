"""The rising load of an overload, against simulated nodes in simulated time."""

import heapq
from functools import partial
from itertools import count
from math import ceil

import pytest

from faults.agent.workload.outcomes import DONE, UNKNOWN, ClientFailure
from faults.agent.workload.overload import ramp
from runner.engine.overload.peaks import peak_of

pytestmark = pytest.mark.quick
SECONDS, TIMEOUT_S = 7.0, 5.0


@pytest.fixture
def overload(monkeypatch):
    """Run a ramp against ``node(now, in_flight)``, which returns the time and outcome of a request."""

    def run(node, *, busy=0.1):
        timers, order, now, in_flight = [], count(), 0.0, 0

        class Loop:
            def at(self, when, call):
                heapq.heappush(timers, (when, next(order), call))

        def settle(number, outcome):
            nonlocal in_flight
            in_flight -= 1
            client.settle(number, now, outcome)

        def send(number, until):
            nonlocal in_flight
            at, outcome = node(now, in_flight)
            in_flight += 1
            Loop().at(at, partial(settle, number, outcome))

        monkeypatch.setattr(ramp, "monotonic", lambda: now)
        monkeypatch.setattr(ramp, "process_time", lambda: busy * now)
        client = ramp.Ramp(Loop(), seconds=SECONDS, most=768, timeout=TIMEOUT_S)
        client.start(send)
        while timers:
            when, _, call = heapq.heappop(timers)
            now = max(now, when)
            call()
        assert client.is_over
        return peak_of([client.report()]), now

    return run


def queue(rate):
    free_at = 0.0

    def node(now, in_flight):
        nonlocal free_at
        free_at = max(free_at, now) + 1 / rate
        return free_at, DONE

    return node


def blocks(pool, phase):
    def node(now, in_flight):
        return (ceil(now - phase + 1e-6) + phase, DONE) if in_flight < pool else (now, (UNKNOWN, "full"))

    return node


@pytest.mark.parametrize("phase", [0.05, 0.3, 0.55, 0.8])
def test_peak_of_a_chain_does_not_depend_on_the_phase_of_its_blocks(overload, phase):
    peak, _ = overload(blocks(100, phase))
    assert peak == {"rate": pytest.approx(100, rel=0.2), "limit": "node"}


def test_node_that_queues_is_saturated_unless_the_generator_was_busy(overload):
    assert overload(queue(1000))[0] == {"rate": pytest.approx(1000, rel=0.2), "limit": "node"}
    assert overload(queue(1000), busy=0.95)[0]["limit"] == "cpu"


def test_node_that_keeps_up_is_not_saturated(overload):
    assert overload(lambda now, _: (now + 0.5, DONE))[0]["limit"] == "window"


def test_failures_of_the_client_do_not_show_saturation(overload):
    outcomes = count()
    peak, _ = overload(
        lambda now, _: (now + 0.5, DONE if next(outcomes) % 5 else (UNKNOWN, ClientFailure("")))
    )
    assert peak["limit"] == "window"


def test_slow_node_is_left_with_a_backlog_of_about_one_timeout(overload):
    _, ended = overload(queue(20))
    assert ended < SECONDS + TIMEOUT_S
