"""Heartbeats on a link that is lossy at some time in the plan."""

import pytest

from faults.agent.monitor.probes.heartbeat_pair import Pair


@pytest.mark.parametrize(("cut", "changes"), [(False, []), (True, [(False, 10), (True, 20)])])
def test_brief_heartbeat_loss_on_a_lossy_link_is_reported_only_if_the_link_is_meant_to_be_cut(cut, changes):
    pair = Pair(0, "a", "b", patience=(0.0, 100))
    for t in range(30):
        pair.cut = cut and 11 <= t < 20  # the runner's request arrives after the cut has begun
        pair.sent(t, t).arrived = not 10 <= t < 20
    assert list(pair.judge(40, lambda: None)) == [(True, 0), *changes]


@pytest.mark.parametrize(("slack_s", "changes"), [(0.0, [(True, 1.05)]), (0.1, [])])
def test_a_heal_is_reported_at_once_unless_earlier_heartbeats_may_be_in_transit(slack_s, changes):
    pair = Pair(0, "a", "b", patience=(slack_s, 1))
    pair.sent(0, 0)
    assert list(pair.judge(1, lambda: None)) == [(False, 0)]
    pair.sent(1, 1)
    pair.sent(1.05, 1.05).arrived = True
    assert list(pair.judge(1.06, lambda: None)) == changes
