"""Verification of blocked ports: their probes are dropped while other traffic passes."""

import pytest

from tests.runner.judge.test_fault_verification import fault, plain

LINKS = {"blocks": [["n1"], ["n2", "n3", "n4"]], "cut": [[0, 1, ["p2p"]]]}
UNSEEN = "no probe confirmed that only port p2p is blocked from n1 to n2, n3, n4"
WAYS = ("tcp to", "tcp from", "udp to", "udp from")


CUT = {"blocks": [["n1"], ["n2", "n3", "n4"]], "cut": [[0, 1]]}


def closed(*beats, whole=(30.0, 30.0)):
    """Gossip from n1 is closed from 10 s to 20 s, as commanded, and in the time ``whole`` all else too; the
    pair's heartbeats pass but for ``beats``.
    """
    journal = plain().beats([("n1", "n2")], *beats)
    journal.step(
        "quiet", "cut", 10.0, 20.0, sides={"from": ["n1"], "to": ["n2", "n3", "n4"]}, claims=["port_cut"]
    )
    for t in sorted({10.0, 20.0, *(t for t in whole if t < 30.0)}):
        state = {"port_cuts": LINKS} if 10.0 <= t < 20.0 else {}
        journal.model(t, state | ({"cuts": CUT} if whole[0] <= t < whole[1] else {}))
    return journal


def probed(journal, *changes, ways=WAYS):
    for way in ways:
        for since, through in ((1.0, True), *changes):
            journal.add(
                "port_beat", since + 0.2, pair=["n1", "n2"], port="p2p", way=way, through=through, since=since
            )
    return journal


def test_silent_probes_prove_closed_ports_and_that_they_are_open_again():
    found, _ = fault(probed(closed(), (10.05, False), (20.06, True)), "quiet")
    assert (found.effective, found.healed, found.reason) == (True, True, "")
    assert found.intervals[0].effective_s == pytest.approx(5.05)
    assert found.intervals[0].healed_s == pytest.approx(15.06)


def test_a_probe_that_passes_one_way_disproves_it():
    journal = probed(closed(), (10.05, False), (20.06, True), ways=WAYS[1:])
    found, _ = fault(probed(journal, ways=WAYS[:1]), "quiet")
    assert found.effective is False
    assert "packets passed n1→n2 at p2p (tcp to)" in found.reason


def test_ports_that_stay_closed_are_told():
    found, _ = fault(probed(closed(), (10.05, False)), "quiet")
    assert (found.effective, found.healed) == (True, False)
    assert "still blocked" in found.reason


def test_where_nothing_passes_nobody_can_tell_the_ports_apart():
    found, _ = fault(probed(closed((10.05, False), (20.06, True)), (10.05, False), (20.06, True)), "quiet")
    assert (found.effective, found.healed) == (None, True)
    assert found.reason == UNSEEN
    assert "no traffic passes between the nodes: n1→n2 at p2p (tcp to)" in found.evidence[0].seen


def test_under_a_cut_of_all_they_are_proved_in_the_rest_of_the_time():
    journal = closed((13.04, False), (17.04, True), whole=(13.0, 17.0))
    found, _ = fault(probed(journal, (10.05, False), (20.06, True)), "quiet")
    assert (found.effective, found.healed, found.reason) == (True, True, "")


def test_under_a_cut_of_all_that_lasts_longer_they_are_open_when_it_ends():
    journal = closed((15.04, False), (24.04, True), whole=(15.0, 24.0))
    found, _ = fault(probed(journal, (10.05, False), (24.05, True)), "quiet")
    assert (found.effective, found.healed) == (True, True)
    assert found.intervals[0].healed_s == pytest.approx(19.05)


@pytest.mark.parametrize("whole", [(15.0, 30.0), (30.0, 30.0)])
def test_that_they_are_open_again_is_unknown_where_nothing_passes_any_more(whole):
    """Cut off by another fault, or away by itself."""
    found, _ = fault(probed(closed((15.04, False), whole=whole), (10.05, False)), "quiet")
    assert (found.effective, found.healed) == (True, None)


def test_one_pair_does_not_speak_for_a_node_that_is_away_since():
    journal = probed(closed(), (10.05, False), (20.06, True)).beats([("n1", "n3")], (18.0, False))
    for since, through in ((1.0, True), (10.05, False)):
        told = {"pair": ["n1", "n3"], "port": "p2p", "way": "tcp to", "through": through}
        journal.add("port_beat", since + 0.2, since=since, **told)
    found, _ = fault(journal, "quiet")
    assert (found.effective, found.healed) == (True, None)
    assert (
        "the heal cannot be verified because these nodes are unreachable on all ports: n1→n3" in found.reason
    )


def test_a_way_that_never_passes_is_left_out_and_told():
    """Somebody's firewall drops what belongs to no connection."""
    journal = probed(closed(), (10.05, False), (20.06, True), ways=WAYS[2:])
    found, _ = fault(silent(journal, WAYS[:2]), "quiet")
    assert (found.effective, found.healed) == (True, True)
    assert found.evidence[0].seen == "never open: n1→n2 at p2p (tcp to), n1→n2 at p2p (tcp from)"


@pytest.mark.parametrize("never", [WAYS, ("tcp to", "udp to")])
def test_a_port_that_never_passes_proves_nothing(never):
    others = [way for way in WAYS if way not in never]
    journal = probed(closed(), (10.05, False), (20.06, True), ways=others)
    found, _ = fault(silent(journal, never), "quiet")
    assert found.effective is None
    assert found.reason == UNSEEN


def test_a_probe_that_begins_with_the_fault_proves_it_once_it_passes():
    """As with a fault that is triggered: nobody knew of it before."""
    journal = closed()
    for since, through in ((10.1, False), (20.06, True)):
        for way in WAYS:
            told = {"pair": ["n1", "n2"], "port": "p2p", "way": way, "through": through}
            journal.add("port_beat", since + 0.2, since=since, **told)
    found, _ = fault(journal, "quiet")
    assert (found.effective, found.healed) == (True, True)


def silent(journal, ways):
    for way in ways:
        journal.add("port_beat", 1.2, pair=["n1", "n2"], port="p2p", way=way, through=False, since=1.0)
    return journal


def test_without_a_probe_nothing_is_proved():
    found, _ = fault(closed(), "quiet")
    assert (found.effective, found.healed) == (None, None)


def test_bytes_that_move_at_a_closed_port_disprove_it():
    journal = probed(closed(), (10.05, False), (20.06, True))
    journal.add("streams", 19.8, trial="quiet", moved=[["n1", "n2"]], idle=0, **{"from": 10.4, "to": 19.8})
    found, _ = fault(journal, "quiet")
    assert found.effective is False
    assert "data was transferred on n1–n2" in found.reason
