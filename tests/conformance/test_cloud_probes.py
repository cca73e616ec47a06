"""Seatrial's own probes between hosts whose firewalls block UDP ports 9 and 19."""

import pytest

from tests.conformance.test_two_hosts import swept

pytestmark = [
    pytest.mark.root,
    pytest.mark.timeout(400),
    pytest.mark.parametrize(
        "bench", ["tests.conformance.ssh_bench:CloudBench"], indirect=True, ids=["cloud"]
    ),
]


def test_heartbeats_and_scans_show_a_one_way_partition(sessions, bench):
    session = sessions(lease_s=60)
    link, pairs = session.driver.link, [["n1", "n2"], ["n2", "n1"]]
    assert set(link.probe_routes.routed) == bench.reach()
    link.request("watch", monitor=True, pairs=pairs)
    for pair in pairs:
        session.event("beat", pair=pair, through=True)
    session.change(session.healthy.with_cut(["n1"], ["n2"]))
    session.event("beat", pair=pairs[0], through=False)
    expected = set(link.probe_routes.routed) - {("n1", "n2")}
    session.until(lambda: swept(session) == expected, "a scan shows only this direction as cut", 60)
    session.change(session.healthy)
    session.event("beat", pair=pairs[0], through=True)
