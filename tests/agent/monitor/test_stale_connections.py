"""Samples report the age of their connection data when the socket tables could not be read."""

from faults.agent.monitor import sampler
from faults.agent.monitor.connections.socket_table import Sockets
from faults.agent.monitor.connections.udp_flows import UdpFlows
from faults.agent.monitor.probes.reachability_scan import ReachabilityScanner
from faults.agent.monitor.sampler import RoundObserver, SamplingConfig
from faults.agent.protocol.reply import Refused
from faults.agent.queries.router import QueryRouter
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes


class Refusing(Sockets):
    """Simulates a kernel that serves only the first request."""

    asked = 0

    def table(self, names, *, listened_s=0.0):
        self.asked += 1
        if self.asked > 1:
            raise Refused("no buffer space", "failed")
        return (yield from super().table(names, listened_s=listened_s))


def test_samples_report_how_long_socket_tables_have_been_unreadable():
    loop, nodes, samples = MonitorLoop(), WatchedNodes(), []

    def emit(event):
        if event["event"] == "sample":
            samples.append(event)
            if len(samples) == 4:
                loop.stop()

    parts = QueryRouter(loop, nodes), Refusing(nodes), ReachabilityScanner(loop, nodes)
    observer = RoundObserver(loop, nodes, *parts, emit, lambda: False, UdpFlows(nodes))
    observer.observe(SamplingConfig(0.05, (), sockets=True))
    loop.run()
    loop.close()
    first, *others = [event.get("unread_s") for event in samples]
    assert first is None
    assert others == sorted(others)
    assert others[0] > 0


class Many(WatchedNodes):
    def __len__(self):
        return 100


class Counting(Sockets):
    asked = 0

    def table(self, names, *, listened_s=0.0):
        self.asked += 1
        return super().table(names, listened_s=listened_s)


def test_connections_of_many_nodes_are_read_less_often_while_nothing_changes(monkeypatch):
    monkeypatch.setattr(sampler, "CALM_S", 0.3)
    loop, nodes, samples, requested = MonitorLoop(), Many(), [], []
    sockets = Counting(nodes)

    def emit(event):
        samples.append(event)
        requested.append(sockets.asked)
        if len(samples) == 30:
            observer.mark_changed()
        if len(samples) == 34:
            loop.stop()

    observer = RoundObserver(
        loop,
        nodes,
        QueryRouter(loop, nodes),
        sockets,
        ReachabilityScanner(loop, nodes),
        emit,
        lambda: False,
        UdpFlows(nodes),
    )
    observer.observe(SamplingConfig(0.03, (), sockets=True))
    loop.run()
    loop.close()
    assert requested[4] == 5, "the first samples have them all"
    assert requested[29] - requested[19] == 5
    assert requested[33] - requested[29] == 4, "something has changed"
    assert not [event for event in samples if "unread_s" in event]
