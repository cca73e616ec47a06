"""Verification of blocked ports: their probes are dropped while other traffic passes."""

import pytest

from tests.runner.verification.test_fault_verification import fault, healthy_journal

LINKS = {"blocks": [["n1"], ["n2", "n3", "n4"]], "cut": [[0, 1, ["p2p"]]]}
UNSEEN = "no probe confirmed that only port p2p is blocked from n1 to n2, n3, n4"
PROBE_KINDS = ("tcp to", "tcp from", "udp to", "udp from")


CUT = {"blocks": [["n1"], ["n2", "n3", "n4"]], "cut": [[0, 1]]}


def closed(*beats, whole=(30.0, 30.0)):
    """Gossip from n1 is closed from 10 s to 20 s, as commanded, and in the time ``whole`` all else too; the
    pair's heartbeats pass but for ``beats``.
    """
    journal = healthy_journal().beats([("n1", "n2")], *beats)
    journal.step(
        "quiet", "cut", 10.0, 20.0, sides={"from": ["n1"], "to": ["n2", "n3", "n4"]}, claims=["port_cut"]
    )
    for t in sorted({10.0, 20.0, *(t for t in whole if t < 30.0)}):
        state = {"port_cuts": LINKS} if 10.0 <= t < 20.0 else {}
        journal.model(t, state | ({"cuts": CUT} if whole[0] <= t < whole[1] else {}))
    return journal


def probed(journal, *changes, probe_kinds=PROBE_KINDS):
    for way in probe_kinds:
        for since, through in ((1.0, True), *changes):
            journal.add(
                "port_beat", since + 0.2, pair=["n1", "n2"], port="p2p", way=way, through=through, since=since
            )
    return journal


def test_probes_verify_both_the_port_block_and_its_heal():
    found, _ = fault(probed(closed(), (10.05, False), (20.06, True)), "quiet")
    assert (found.effective, found.healed, found.reason) == (True, True, "")
    assert found.intervals[0].effective_s == pytest.approx(5.05)
    assert found.intervals[0].healed_s == pytest.approx(15.06)


def test_probe_passing_in_one_direction_disproves_the_port_block():
    journal = probed(closed(), (10.05, False), (20.06, True), probe_kinds=PROBE_KINDS[1:])
    found, _ = fault(probed(journal, probe_kinds=PROBE_KINDS[:1]), "quiet")
    assert found.effective is False
    assert "packets passed n1→n2 at p2p (tcp to)" in found.reason


@pytest.mark.parametrize(
    ("places", "is_leak"),
    [
        ([(15.02, 0), (17.0, 2)], False),  # as recorded when a container was removed
        ([(15.5, 0), (17.0, 2)], True),
        ([(14.0, 0), (15.3, 2)], True),
        ([(15.02, 2)], True),
    ],
)
def test_probes_that_reach_the_namespace_of_a_removed_node_are_no_leak(places, is_leak):
    journal = probed(closed(), (10.05, False), (15.0, True), (15.6, False), (20.06, True))
    for t, netns in places:
        journal.add("place", t, node="n2", addresses=[], pids=[], netns=netns, why="moved")
    assert fault(journal, "quiet")[0].effective is not is_leak


def test_ports_that_stay_blocked_are_reported_as_not_healed():
    found, _ = fault(probed(closed(), (10.05, False)), "quiet")
    assert (found.effective, found.healed) == (True, False)
    assert "still blocked" in found.reason


def test_port_block_is_unverified_if_the_nodes_cannot_reach_each_other_on_any_port():
    found, _ = fault(probed(closed((10.05, False), (20.06, True)), (10.05, False), (20.06, True)), "quiet")
    assert (found.effective, found.healed) == (None, True)
    assert found.reason == UNSEEN
    assert "no traffic passes between the nodes: n1→n2 at p2p (tcp to)" in found.evidence[0].seen


def test_port_block_is_verified_even_if_a_full_partition_overlaps_part_of_it():
    journal = closed((13.04, False), (17.04, True), whole=(13.0, 17.0))
    found, _ = fault(probed(journal, (10.05, False), (20.06, True)), "quiet")
    assert (found.effective, found.healed, found.reason) == (True, True, "")


def test_heal_of_a_port_block_is_verified_once_an_overlapping_full_partition_ends():
    journal = closed((15.04, False), (24.04, True), whole=(15.0, 24.0))
    found, _ = fault(probed(journal, (10.05, False), (24.05, True)), "quiet")
    assert (found.effective, found.healed) == (True, True)
    assert found.intervals[0].healed_s == pytest.approx(19.05)


@pytest.mark.parametrize("whole", [(15.0, 30.0), (30.0, 30.0)])
def test_port_heal_is_unknown_if_the_node_stays_unreachable(whole):
    """The node is either partitioned by another fault or unreachable without any fault."""
    found, _ = fault(probed(closed((15.04, False), whole=whole), (10.05, False)), "quiet")
    assert (found.effective, found.healed) == (True, None)


def test_port_heal_is_unverified_if_one_pair_stays_unreachable_even_though_another_pair_recovers():
    journal = probed(closed(), (10.05, False), (20.06, True)).beats([("n1", "n3")], (18.0, False))
    for since, through in ((1.0, True), (10.05, False)):
        fields = {"pair": ["n1", "n3"], "port": "p2p", "way": "tcp to", "through": through}
        journal.add("port_beat", since + 0.2, since=since, **fields)
    found, _ = fault(journal, "quiet")
    assert (found.effective, found.healed) == (True, None)
    assert (
        "the heal cannot be verified because these nodes are unreachable on all ports: n1→n3" in found.reason
    )


def test_probe_type_that_never_reaches_the_port_is_reported_but_does_not_prevent_verification():
    """A stateful firewall may drop packets that belong to no connection."""
    journal = probed(closed(), (10.05, False), (20.06, True), probe_kinds=PROBE_KINDS[2:])
    found, _ = fault(silent(journal, PROBE_KINDS[:2]), "quiet")
    assert (found.effective, found.healed) == (True, True)
    assert found.evidence[0].seen == "never open: n1→n2 at p2p (tcp to), n1→n2 at p2p (tcp from)"


@pytest.mark.parametrize("never", [PROBE_KINDS, ("tcp to", "udp to")])
def test_block_of_a_port_that_was_never_reachable_is_unverified(never):
    others = [way for way in PROBE_KINDS if way not in never]
    journal = probed(closed(), (10.05, False), (20.06, True), probe_kinds=others)
    found, _ = fault(silent(journal, never), "quiet")
    assert found.effective is None
    assert found.reason == UNSEEN


def test_port_block_without_baseline_probes_is_verified_if_probes_pass_after_the_heal():
    """A triggered fault is not known in advance, so its probes cannot start earlier."""
    journal = closed()
    for since, through in ((10.1, False), (20.06, True)):
        for way in PROBE_KINDS:
            fields = {"pair": ["n1", "n2"], "port": "p2p", "way": way, "through": through}
            journal.add("port_beat", since + 0.2, since=since, **fields)
    found, _ = fault(journal, "quiet")
    assert (found.effective, found.healed) == (True, True)


def silent(journal, ways):
    for way in ways:
        journal.add("port_beat", 1.2, pair=["n1", "n2"], port="p2p", way=way, through=False, since=1.0)
    return journal


def test_port_block_is_unverified_without_probes():
    found, _ = fault(closed(), "quiet")
    assert (found.effective, found.healed) == (None, None)


def test_data_transfer_on_a_blocked_port_disproves_the_block():
    journal = probed(closed(), (10.05, False), (20.06, True))
    journal.add("streams", 19.8, trial="quiet", moved=[["n1", "n2"]], idle=0, **{"from": 10.4, "to": 19.8})
    found, _ = fault(journal, "quiet")
    assert found.effective is False
    assert "data was transferred on n1–n2" in found.reason
