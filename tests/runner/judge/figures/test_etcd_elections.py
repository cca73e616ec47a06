"""A recording of ``scenarios/etcd/election.yaml`` on a busy machine, with the leaders in etcd's own logs."""

import tarfile
from pathlib import Path
from statistics import fmean

from tests.bench.bench_election import elections
from tests.recorded import store


def test_failover_times_match_the_logs_with_two_members_down(tmp_path):
    with tarfile.open(Path(__file__).with_name("etcd-elections.tar.xz")) as archive:
        archive.extractall(tmp_path)
    verdict = store.judged({name: (tmp_path / name).read_bytes() for name in store.FILES})
    found = list(elections(tmp_path, verdict))
    assert verdict["verdict"] == "held"
    assert [(one.down, one.is_contained) for one in found] == [(2, True)] * 6
    assert abs(fmean(one.measured_s - one.logged_s for one in found)) < 0.0125  # half a polling interval
