"""A round of read calls through a real monitor process, to a local server."""

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest

from runner.engine.calls import group_round
from runner.engine.calls.rounds import CallRounds
from runner.judge.judge import index_of
from tests.builders.event_types import type_errors
from tests.builders.journals import Journal, World
from tests.builders.monitor_lab import Lab, MonitorClient, possible
from tests.builders.read_calls import CALLS, Query, driver_of, healthy, network_scenario

pytestmark = [pytest.mark.lab, pytest.mark.skipif(not possible(), reason="no network namespaces")]


class Node(BaseHTTPRequestHandler):
    def do_GET(self):
        route, _, height = self.path[1:].partition("/")
        if route == "events":
            status, body = 200, 'data: {"height": 21}\n\n'
        else:
            status, document = healthy(Query("n1", route, int(height or 0), 20.0, None))
            body = document if isinstance(document, str) else json.dumps(document)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def request_of_monitor():
    lab, lock = Lab(2), threading.Lock()
    monitor = MonitorClient(lab)
    server = lab.inside(1, lambda: ThreadingHTTPServer(("127.0.0.1", 8000), Node))
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()

    def request(verb, *, gets, timeout, **_):
        with lock:
            return monitor.ask(verb, gets=gets, timeout=timeout)

    yield request
    server.shutdown()
    server.server_close()
    monitor.close()
    lab.close()


def test_round_journals_one_event_for_each_call(request_of_monitor, monkeypatch):
    monkeypatch.setattr(group_round.GroupRounds, "_pause", lambda *_, **__: None)
    own = {"events": {"http": "/events", "subscribe": "events"}, "closed": {"http": "/", "ports": {"a": 1}}}
    scenario, events = network_scenario(1, calls=CALLS | own), []
    index, _ = index_of(Journal(World(["n1"]), until=5).events())
    facts = {"n1": {"height": 20, "finalized": [20, "h"]}}
    rounds = CallRounds(
        SimpleNamespace(
            watch=SimpleNamespace(
                scenario=scenario, history=SimpleNamespace(index=index), honest_facts=lambda: facts
            ),
            clock=SimpleNamespace(now=lambda: 4.0),
            driver=driver_of(scenario, request_of_monitor),
            write=lambda kind, **fields: events.append({"event": kind, "t": 5.0, **fields}),
        ),
        seed=1,
    )
    rounds.start("upgrade")
    while not rounds.poll():
        time.sleep(0.01)
    assert not type_errors(json.loads(json.dumps(events)))
    assert {event["call"]: {one["kind"] for one in event["replies"]} for event in events} == {
        **{name: {"answer"} for name in [*CALLS, "events", "/status"]},
        "missing": {"error"},
        "closed": {"closed"},
    }
    assert [one["arguments"] for one in events[1]["replies"]] == ["tx 16", "tx 17", "tx 18"]
