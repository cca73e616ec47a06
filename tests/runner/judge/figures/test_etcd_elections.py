"""Recordings of etcd's elections on a busy machine. The first has the leaders in etcd's own logs."""

import tarfile
from pathlib import Path
from statistics import fmean

from tests.bench.bench_election import elections
from tests.recorded import store


def judged(name, folder):
    with tarfile.open(Path(__file__).with_name(f"etcd-{name}.tar.xz")) as archive:
        archive.extractall(folder)
    return store.judged({file: (folder / file).read_bytes() for file in store.FILES})


def test_failover_times_match_the_logs_with_two_members_down(tmp_path):
    verdict = judged("elections", tmp_path)
    found = list(elections(tmp_path, verdict))
    assert verdict["verdict"] == "held"
    assert [(one.down, one.is_contained) for one in found] == [(2, True)] * 6
    assert abs(fmean(one.measured_s - one.logged_s for one in found)) < 0.0125  # half a polling interval


def test_a_recovery_time_includes_neither_the_next_election_nor_the_late_responses_before_it(tmp_path):
    """The leader is paused every 4 s for 2 s. By the logs, no resumed member causes an election."""
    results = judged("pauses", tmp_path)["expectations"]
    times = [one["recovery_range_s"][1] for one in results if one["name"].startswith("after fl")]
    assert len(times) == 3
    assert max(times) < 0.2
