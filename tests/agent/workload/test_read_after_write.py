"""An acknowledged write is read immediately at another node."""

import time

import pytest

from tests.agent.workload.mock_servers import PORT, begin, end, numbers, start
from tests.builders.monitor_lab import Lab, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]


@pytest.fixture
def lab():
    instance = Lab(3)
    yield instance
    instance.close()


def test_acknowledged_write_is_read_immediately_at_another_node(lab, monitor):
    for i in (0, 1):
        start(lab, monitor, i)
    ok = {"place": ["count"], "op": "==", "value": 1}
    reads = [{"node": n, "port": PORT, "path": "/get/$key", "ok": ok} for n in ("n0", "n1", "n2")]
    begin(monitor, {"node": "n0", "path": "/put/$key"}, reads=reads)  # the others know nothing of it
    time.sleep(0.6)
    recorded = end(monitor)
    read = [event for event in monitor.events if event["event"] == "read" and "why" not in event]
    assert {event["node"] for event in read} == {"n1"}, "reads skip the written node and unresponsive nodes"
    assert all(not event["there"] for event in read)
    missing = {number for event in read for number in numbers(event["missing"]["0"])}
    assert missing
    assert missing < set(recorded.acked["n0"])
