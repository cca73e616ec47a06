"""Samples say how old what is known of connections is, where these could not be looked at."""

from faults.agent.eye import observe
from faults.agent.eye.asking import Asker
from faults.agent.eye.loop import EyeLoop
from faults.agent.eye.namespaces import WatchedNodes
from faults.agent.eye.observe import ObservationOrder, RoundObserver
from faults.agent.eye.sockets import Sockets
from faults.agent.eye.sweep import Sweeper
from faults.agent.reply import Refused


class Refusing(Sockets):
    """The kernel answers the first question alone."""

    asked = 0

    def table(self, names, *, listened_s=0.0):
        self.asked += 1
        if self.asked > 1:
            raise Refused("no buffer space", "failed")
        return (yield from super().table(names, listened_s=listened_s))


def test_samples_without_connections_say_since_when():
    loop, nodes, samples = EyeLoop(), WatchedNodes(), []

    def emit(event):
        if event["event"] == "sample":
            samples.append(event)
            if len(samples) == 4:
                loop.stop()

    parts = Asker(loop, nodes), Refusing(nodes), Sweeper(loop, nodes)
    observer = RoundObserver(loop, nodes, *parts, emit, lambda: False)
    observer.observe(ObservationOrder(0.05, (), sockets=True))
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
    monkeypatch.setattr(observe, "CALM_S", 0.3)
    loop, nodes, samples, asked = EyeLoop(), Many(), [], []
    sockets = Counting(nodes)

    def emit(event):
        samples.append(event)
        asked.append(sockets.asked)
        if len(samples) == 30:
            observer.mark_changed()
        if len(samples) == 34:
            loop.stop()

    observer = RoundObserver(
        loop, nodes, Asker(loop, nodes), sockets, Sweeper(loop, nodes), emit, lambda: False
    )
    observer.observe(ObservationOrder(0.03, (), sockets=True))
    loop.run()
    loop.close()
    assert asked[4] == 5, "the first samples have them all"
    assert asked[29] - asked[19] == 5
    assert asked[33] - asked[29] == 4, "something has changed"
    assert not [event for event in samples if "unread_s" in event]
