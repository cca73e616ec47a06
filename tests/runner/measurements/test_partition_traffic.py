"""Detection of traffic across a partition from repeated connection samples."""

from runner.measurements.partition_traffic import (
    MAX_SAMPLES,
    SHARED_NAMESPACE,
    UNIX,
    PartitionTraffic,
    sample_times,
)


def test_longer_partitions_get_more_samples_up_to_a_maximum():
    assert sample_times(1.0, 2.0) == [1.0, 2.0]
    assert sample_times(1.0, 4.0) == [1.0, 2.5, 4.0]
    assert len(sample_times(0.0, 600.0)) == MAX_SAMPLES


def test_traffic_is_detected_on_a_connection_opened_during_the_partition():
    seen = PartitionTraffic()
    seen.record(1.0, [["a", "b", "1>2", 10], ["b", "a", "2>1", 5], ["a", "c", "1>2", 1]])
    seen.record(2.0, [["a", "b", "1>2", 10], ["b", "a", "2>1", 5], ["c", "b", "3>2", 7]])
    assert seen.journal_fields() == {"moved": [], "idle": 2, "from": 1.0, "to": 2.0}
    seen.record(3.0, [["a", "b", "1>2", 10], ["c", "b", "3>2", 8], ["b", "c", "2>3", 900]])
    assert seen.journal_fields() == {"moved": [("c", "b")], "idle": 2, "from": 1.0, "to": 3.0}


def test_unix_sockets_and_shared_namespaces_that_may_bypass_a_cut_are_reported():
    seen = PartitionTraffic()
    pairs = [["a", "b"], ["a", "c"], ["b", "c"]]
    seen.record(1.0, [["b", "a", "1>2", 10]], together=pairs)
    seen.record(2.0, [["a", "c", "3>2", 10]], [["b", "c"]], pairs)
    reasons = {(a, b): why for a, b, why in seen.journal_fields()["beyond"]}
    assert reasons == {("b", "c"): UNIX, ("a", "c"): SHARED_NAMESPACE}  # a–c: connected by the end of the cut
