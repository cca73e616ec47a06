"""Detection of traffic across a partition from repeated connection samples."""

import pytest

from runner.judge.claims.partition_traffic import (
    MAX_SAMPLES,
    SHARED_NAMESPACE,
    UNIX,
    PartitionTraffic,
    sample_times,
)


def test_it_is_looked_more_than_twice_where_there_is_time():
    assert sample_times(1.0, 2.0) == [1.0, 2.0]
    assert sample_times(1.0, 4.0) == [1.0, 2.5, 4.0]
    assert len(sample_times(0.0, 600.0)) == MAX_SAMPLES


def test_bytes_that_move_are_told_also_on_a_connection_that_began_during_the_cut():
    seen = PartitionTraffic()
    seen.record(1.0, [["a", "b", "1>2", 10], ["b", "a", "2>1", 5], ["a", "c", "1>2", 1]])
    seen.record(2.0, [["a", "b", "1>2", 10], ["b", "a", "2>1", 5], ["c", "b", "3>2", 7]])
    assert seen.journal_fields() == {"moved": [], "idle": 2, "from": 1.0, "to": 2.0}
    seen.record(3.0, [["a", "b", "1>2", 10], ["c", "b", "3>2", 8], ["b", "c", "2>3", 900]])
    assert seen.journal_fields() == {"moved": [("c", "b")], "idle": 2, "from": 1.0, "to": 3.0}


def test_nodes_that_a_cut_may_not_reach_are_told():
    seen = PartitionTraffic()
    pairs = [["a", "b"], ["a", "c"], ["b", "c"]]
    seen.record(1.0, [["b", "a", "1>2", 10]], together=pairs)
    seen.record(2.0, [["a", "c", "3>2", 10]], [["b", "c"]], pairs)
    told = {(a, b): why for a, b, why in seen.journal_fields()["beyond"]}
    assert told == {("b", "c"): UNIX, ("a", "c"): SHARED_NAMESPACE}  # a–c: connected by the end of the cut


PEERS = [("a", "out", 4001, 4001), ("b", "in", 4001, 4001)]
KNOWN_UDP = {"udp_identified": [["a", "b", 4001]]}
OTHER_TCP = {"streams": [["a", "b", "50000>7000", 1]]}
NO_COUNTERS = {"udp_errors": [["a", "not supported"]]}
UDP_CASES = {
    "peers": (PEERS, {}, True),
    "rewritten source port": ([("a", "out", 4001, 50000), ("b", "in", 4001, 60000)], {}, True),
    "TCP on another port": (PEERS, OTHER_TCP, True),
    "second path": ([("a", "out", 4001, 50000), ("b", "in", 4001, 50000)], KNOWN_UDP, True),
    "unknown source only": ([("a", "across", 4001, 4001), ("b", "in", 4001, 4001)], {}, True),
    "no counters": ([], NO_COUNTERS, True),
    "no counters on a TCP network": ([], NO_COUNTERS | OTHER_TCP, False),
    "external peers": (PEERS, KNOWN_UDP, False),
    "external discovery": (PEERS, {"streams": [["a", "b", "50000>4001", 1]]}, False),
    "clients": ([("a", "in", 4001, 50000), ("a", "out", 50000, 4001), ("b", "in", 4001, 50000)], {}, False),
    "retries and a client": ([("a", "across", 4001, 4001), ("b", "in", 4001, 50000)], {}, False),
    "same side": ([("c", "out", 4001, 4001), ("b", "in", 4001, 4001)], {}, False),
    "stalled": ([], {"udp_unidentified": [[*flow, "cb007101", 9] for flow in PEERS]}, False),
}


@pytest.mark.parametrize(("flows", "fields", "is_unverified"), UDP_CASES.values(), ids=UDP_CASES)
def test_udp_traffic_with_unknown_addresses(flows, fields, is_unverified):
    seen = PartitionTraffic()
    for packets in (1, 2):
        reply = {"udp_unidentified": [[*flow, "cb007101", packets] for flow in flows], **fields}
        seen.record(float(packets), reply.get("streams", ()))
        seen.record_unidentified(reply, {"blocks": [["a"], ["b", "c"]], "cut": [[0, 1], [1, 0]]})
    assert ("beyond" in seen.journal_fields()) == is_unverified
