"""The reconnecting agent link, against in-process agents."""

import json
import os
import queue
import threading

import pytest

from runner.networks.agents.link import LinkError
from runner.networks.agents.reconnecting_link import Pipe, ReconnectingLink


class Daemon:
    """Responds to every request, sends the same numbered events to every client, and can be disconnected."""

    def __init__(self):
        self.identity = {"boot": "b", "pid": 1, "started": 5}
        self.heard, self.ends = [], []
        self.again = [{"event": "began", "key": "a", "seq": 1}, {"event": "began", "key": "b", "seq": 2}]
        self.refuses = None

    def connect(self):
        child_in, to_child = os.pipe()
        from_child, out = os.pipe()
        self.ends.append(out)
        threading.Thread(target=self._serve, args=(child_in, out), daemon=True).start()
        return Pipe(from_child, to_child)

    def _serve(self, read, out):
        greeted = False
        with os.fdopen(read) as lines:
            for line in lines:
                request = json.loads(line)
                self.heard.append(request)
                if request["do"] == "ack":
                    continue
                response = {"id": request["id"], "ok": {**self.identity, "generation": 4}}
                if self.refuses:
                    response = {"id": request["id"], "error": self.refuses, "kind": "held"}
                replies = [response, *([] if greeted else self.again)]
                greeted = True
                os.write(out, b"".join(json.dumps(m).encode() + b"\n" for m in replies))
        if out in self.ends:
            self.ends.remove(out)
            os.close(out)

    def cut(self):
        os.close(self.ends.pop())


@pytest.fixture
def daemon():
    return Daemon()


@pytest.fixture
def emitted():
    return queue.Queue()


@pytest.fixture
def link(daemon, emitted):
    greeting = {"run": "r", "owner": "o"}
    instance = ReconnectingLink("east", daemon.connect, emitted.put, greeting=greeting, lease_s=20.0)
    yield instance
    instance.close()


def events(emitted, count):
    return [emitted.get(timeout=10) for _ in range(count)]


def test_hello_request_includes_the_run_id_the_owner_and_the_last_seen_sequence_number(link, daemon, emitted):
    assert [e["key"] for e in events(emitted, 2)] == ["a", "b"]
    assert daemon.heard[0]["do"] == "hello"
    assert (daemon.heard[0]["run"], daemon.heard[0]["owner"], daemon.heard[0]["seen"]) == ("r", "o", 0)


def test_events_are_delivered_exactly_once_after_a_reconnect(link, daemon, emitted):
    events(emitted, 2)
    daemon.again.append({"event": "began", "key": "c", "seq": 3})
    daemon.cut()
    lost, again, back = events(emitted, 3)
    assert (lost["event"], lost["host"], lost["back"]) == ("link", "east", None)
    assert again["key"] == "c", "what was seen before came again"
    assert back["back"] >= back["lost"] == lost["lost"]
    assert back["generation"] == 4
    assert [r["seen"] for r in daemon.heard if "seen" in r] == [0, 2]
    assert link.request("members")["pid"] == 1


def test_received_events_are_acknowledged_with_the_lease_renewal(link, daemon, emitted):
    events(emitted, 2)
    link.request("renew", lease=3)
    assert {"do": "ack", "seq": 2} in daemon.heard


@pytest.mark.parametrize(
    ("other", "why"),
    [
        ({"pid": 2}, "a new agent was started"),
        ({"started": 6}, "a new agent was started"),
        ({"boot": "c"}, "east rebooted"),
    ],
)
def test_reconnecting_to_a_different_agent_marks_the_link_as_lost(link, daemon, emitted, other, why):
    events(emitted, 2)
    daemon.identity |= other
    daemon.cut()
    emitted.get(timeout=10)
    gone = emitted.get(timeout=10)
    assert gone["event"] == "gone"
    assert why in gone["why"]
    with pytest.raises(LinkError) as error:
        link.request("members")
    assert error.value.kind == "lost"


def test_host_locked_by_another_run_fails_immediately(daemon, emitted):
    daemon.refuses = "held by run x"
    with pytest.raises(LinkError, match="held by run x") as error:
        ReconnectingLink("east", daemon.connect, emitted.put, greeting={"run": "r"}, lease_s=20.0)
    assert error.value.kind == "held"


def test_request_fails_immediately_while_disconnected(daemon, emitted):
    connectors = [daemon.connect]

    def connect():
        if not connectors:
            raise ConnectionRefusedError(111, "no way")
        return connectors.pop()()

    link = ReconnectingLink("east", connect, emitted.put, greeting={"run": "r"}, lease_s=20.0)
    events(emitted, 2)
    daemon.cut()
    emitted.get(timeout=10)
    with pytest.raises(LinkError) as error:
        link.request("renew", lease=20)
    assert error.value.kind == "away"
    link.close()


def test_the_link_does_not_reconnect_after_the_agent_has_shut_down(daemon, link):
    link.request("bye")
    daemon.cut()
    threading.Event().wait(0.5)  # five times the first backoff
    assert daemon.ends == []
