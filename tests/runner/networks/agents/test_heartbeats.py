"""A cross-host heartbeat that was never sent does not count as lost."""

from runner.networks.agents.heartbeats import Heartbeats


def beat(through, since, at=None):
    return {"event": "beat", "pair": ["a", "c"], "through": through, "since": since, "at": at or since or 0.0}


def transitions(events):
    return [(e["through"], e["since"]) for e in events]


def test_heartbeat_loss_counts_only_after_the_sender_confirms_sending():
    heartbeats = Heartbeats()
    assert transitions(heartbeats.beat("east", beat(True, 1.0))) == [(True, 1.0)]
    assert heartbeats.sending("east", 0.5, 2.0) == []
    assert heartbeats.beat("east", beat(False, 2.1)) == []
    assert heartbeats.sending("west", 0.5, 9.0) == [], "another host"
    assert transitions(heartbeats.sending("east", 0.5, 2.3)) == [(False, 2.1)]
    assert transitions(heartbeats.beat("east", beat(True, 4.0))) == [(True, 4.0)]


def test_stalled_sender_does_not_count_as_heartbeat_loss():
    heartbeats = Heartbeats()
    heartbeats.beat("east", beat(True, 1.0))
    heartbeats.sending("east", 0.5, 2.0)
    assert heartbeats.beat("east", beat(False, 2.1)) == []
    assert heartbeats.sending("east", 3.0, 3.0) == [], "its heartbeats may be under way"
    assert heartbeats.beat("east", beat(True, 3.0003)) == []
    assert heartbeats.sending("east", 3.0, 9.0) == []


def test_heartbeat_loss_that_began_while_the_sender_was_stalled_counts_from_the_end_of_the_stall():
    heartbeats = Heartbeats()
    heartbeats.beat("east", beat(True, 1.0))
    heartbeats.beat("east", beat(False, 2.1))
    assert heartbeats.sending("east", 3.0, 3.2) == []
    assert transitions(heartbeats.sending("east", 3.0, 3.6)) == [(False, 3.0)]


def test_heartbeat_loss_uses_the_receivers_timestamp_if_no_heartbeat_ever_arrived():
    heartbeats = Heartbeats()
    heartbeats.sending("east", 0.5, 1.0)
    heartbeats.beat("east", beat(False, None, at=2.25))
    assert transitions(heartbeats.sending("east", 0.5, 2.1)) == [(False, 2.0)]


def test_brief_heartbeat_loss_and_recovery_are_reported_in_order():
    heartbeats = Heartbeats()
    heartbeats.beat("east", beat(True, 1.0))
    heartbeats.beat("east", beat(False, 2.0))
    assert heartbeats.beat("east", beat(True, 2.2)) == []
    assert transitions(heartbeats.sending("east", 0.5, 2.3)) == [(False, 2.0), (True, 2.2)]


def test_each_port_probe_type_is_tracked_separately():
    heartbeats = Heartbeats()
    heartbeats.sending("east", 0.5, 9.0)
    for probe_kind in ("tcp to", "udp to"):
        event = {**beat(False, 2.0), "event": "port_beat", "port": "p2p", "way": probe_kind}
        assert transitions(heartbeats.beat("east", event)) == [(False, 2.0)]
    assert transitions(heartbeats.beat("east", beat(False, 2.0))) == [(False, 2.0)]
