"""When the connections across a partition are sampled."""

from types import SimpleNamespace

import pytest

from runner.measurements.measurement import SETTLE_S, Phase
from runner.measurements.streams import StreamMeasurement
from runner.networks.drivers import nodes_of
from runner.plan.changes import change_at
from runner.plan.planner import make
from runner.scenario import load

CUT_S = 4.0


def first_sample_s(link, heal_s):
    """Return the time from a partition to its first sample, or None if it is not sampled."""
    scenario = load(f"""seatrial: 2
network: {{driver: local, nodes: {{count: 4, run: [x]}}}}
timeline:
  - {{at: 0s, for: 20s, link: {{of: nodes, {link}}}}}
  - {{at: {CUT_S}s, for: {heal_s - CUT_S}s, partition: halves}}
""").scenario
    plan, times = make(scenario, nodes_of(scenario.network), 1), []
    run = SimpleNamespace(
        fleet=SimpleNamespace(several=False, unlisted=()),
        now=lambda: CUT_S,
        timeline=lambda: CUT_S,
        look=lambda at_s, job: times.append(at_s - CUT_S),
    )
    StreamMeasurement(run).begun(Phase(plan, change_at(plan, CUT_S), CUT_S, heal_s, heal_s, healed=False))
    return min(times, default=None)


def test_sampling_waits_for_the_packets_in_flight_on_a_slow_link():
    assert 1.0 < first_sample_s("delay: 1s", heal_s=10) < 1.5
    assert first_sample_s("loss: 20%", heal_s=10) == pytest.approx(SETTLE_S)


def test_partition_is_not_sampled_if_it_ends_while_earlier_packets_may_still_be_in_flight():
    assert first_sample_s("delay: 2s", heal_s=6) is None
