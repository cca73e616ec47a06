"""The monitor process replies exactly once to any invalid request and keeps running."""

from collections import Counter

import pytest

from tests.builders.monitor_lab import Lab, possible

pytestmark = [
    pytest.mark.full,
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]
ODD = [
    *(None, True, 0, -1, 1.5, 1e308, -1e308, 10**400, float("nan"), float("inf")),
    *("", "x", "\ud800", "\0", "n0", "[", [], [0], [None], ["n0"], [["n0"]], [[0, 1]], [["n0", "n1", "n2"]]),
    *({}, {"": 0}, {"n0": None}, {"n0": []}, {"n0": "("}, {"blocks": 1}, [{}], [{"n0": {}}]),
]
QUERY = {"key": "k", "node": "n0", "port": 1, "path": "/", "host": "127.0.0.1", "headers": {}, "post": {}}
RUN = {"node": "n0", "command": ["true"], "env": {}, "cwd": "/", "every": 1, "timeout": 0.1, "keep": ["x"]}
CUT = {"blocks": [["n0"], ["n1"]], "cut": [[0, 1]]}
TOLERANCES = {"blocks": [["n0"], ["n1"]], "pairs": [[0, 1, 0.1, 1]]}
REQUESTS = {
    "watch": {"pairs": [["n0", "n1"]], "hz": 20, "mark": 1, "patience": TOLERANCES},
    "watch ": {"pairs": [["n0", "n1"]], "routes": [["n0", "n1", 6, [["127.0.0.1", 1]]]]},
    "survey": {"pairs": [["n0", "n1", 1]], "last": True},
    "sweep": {"nodes": ["n0"], "wait": 0.01, "mark": 1, "at": 0, "routes": [["n0", "n1", 6, []]]},
    "sockets": {"nodes": ["n0"], "since": 0},
    "streams": {"of": CUT},
    "fetch": {"gets": [QUERY], "timeout": 0.1},
    "fetch ": {"gets": [RUN], "timeout": 0.1},
    "observe": {
        "every": 1,
        "fetch": [QUERY],
        "sockets": 1,
        "sweep": 1,
        "processes": 1,
        "timeout": 1,
        "at": 0,
    },
    "heights": {"of": {"k": 1}},
    "amend": {"of": {"k": {"pending": "x"}}},
    "fetch  ": {"gets": [{"node": "n0", "port": 1, "grpc": "a.B/C", "message": "AA==", "messages": 1}]},
    "measure": {"pairs": [["n0", "n1"]], "count": 4, "over": 0.1, "rate": None, "wait": 0.01},
    "resolve": {"node": "n0", "hosts": ["x"], "server": None, "timeout": 0.1},
    "tail": {
        "files": {"n0": "/no/log"},
        "patterns": {"a": {"match": "a"}, "b": {"text": "b"}},
        "from": "end",
        "keep": 300,
    },
    "logs": {"excerpts": True},
    "crash_line": {"file": "/no/log", "from": 0},
    "processes": {"nodes": ["n0"]},
}


def mutated(fields):
    """Yield the fields with one value, possibly nested, made invalid or omitted."""
    for key, value in fields.items():
        yield {k: v for k, v in fields.items() if k != key}
        for odd in ODD:
            yield {**fields, key: odd}
        inner = value[0] if isinstance(value, list) else value
        if isinstance(inner, dict):
            for other in mutated(inner):
                yield {**fields, key: [other] if isinstance(value, list) else other}


@pytest.fixture
def lab():
    instance = Lab(2)
    yield instance
    instance.close()


@pytest.mark.parametrize("do", REQUESTS)
def test_every_malformed_request_gets_exactly_one_reply(monitor, do):
    monitor.ask("observe", every=1, fetch=[{**QUERY, "path": "/$height"}])
    sent, replies = {}, []
    for fields in [{}, *mutated(REQUESTS[do])]:
        sent[monitor.send(do.strip(), **fields)] = fields
        if len(sent) % 20 == 0:  # so that neither side has to keep much
            monitor.reply(monitor.send("processes", nodes=[]))
    monitor.ask("observe", every=None)
    for _ in range(40):  # a busy machine takes its time
        replies += monitor.listen(0.5)
        seen = Counter(m["id"] for m in replies if "id" in m)
        if not sent.keys() - seen.keys():
            break
    replies += monitor.listen(0.5)
    seen = Counter(m["id"] for m in replies if "id" in m)
    assert {number: fields for number, fields in sent.items() if seen[number] != 1} == {}


def test_monitor_survives_unknown_requests_and_unparsable_lines(monitor):
    for id_ in ([], {"a": 1}, "x", None, 1.5):
        assert "error" in monitor.reply(monitor.send("dance", id=id_) and id_)
    for line in (b"[]", b"\xff", b"7", b"{", b'{"id": ' + b"[" * 100_000):
        monitor._sock.sendall(line + b"\n")
        monitor.event("problem")
    assert monitor.ask("heights", of={}) == {"unknown": []}
