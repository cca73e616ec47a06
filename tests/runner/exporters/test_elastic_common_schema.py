"""Elastic Common Schema events, as JSON lines and through the bulk API.

A mock server follows Elasticsearch's documentation. ``test_opensearch`` uses a real OpenSearch.
"""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from runner.exporters.delivery import Delivery, finish_all
from runner.exporters.elastic_common_schema import Documents
from runner.exporters.exporter import BadTarget
from runner.exporters.json_lines import JsonLines
from runner.exporters.targets import exporter_of
from tests.runner.exporters.event_builders import VERDICT, event, model, run, step

EVENTS = [run(), step(), model(2.0), model(4.0), VERDICT]
ACTIONS = ["run", "step", "model", "fault-began", "model", "fault-ended", "verdict"]


def test_documents_record_the_start_and_end_of_faults():
    found = Documents()
    documents = [d for one in EVENTS for d in found.of(one)]
    assert [d["event"]["action"] for d in documents] == ACTIONS
    began = documents[3]
    assert began["message"] == "split (partition) began: v1, v2, v3, v4"
    assert began["@timestamp"] == "2026-11-24T10:00:02.020+00:00"
    assert began["seatrial"] == {
        "run": "one", "scenario": "halves", "seed": 7, "fault": "split", "trial": "split",
        "kind": "partition", "nodes": ["v1", "v2", "v3", "v4"],
    }  # fmt: skip
    assert documents[-1]["event"]["outcome"] == "failure"
    assert documents[-1]["message"] == "halves: violated: v1 stayed behind"
    assert len({d["event"]["id"] for d in documents}) == len(documents)


def test_documents_of_parallel_trials_name_their_own_run_and_gate_documents_name_none():
    found = Documents()
    both = [{**one, "of": of} for one in [run(), *EVENTS] for of in ("one", "two")]
    both = [{**e, "run": e["of"]} if e["event"] == "run" else e for e in both]
    gate = event("gate", 9.0, gate="launch", answer="do not launch", reasons=["1 violated"])
    documents = [d for one in [*both, gate, run("three"), gate] for d in found.of(one)]
    for name in ("one", "two"):
        assert [d["event"]["action"] for d in documents if d["seatrial"]["run"] == name] == ["run", *ACTIONS]
    document = documents[-1]
    assert (document["message"], document["event"]["outcome"]) == (
        "launch: do not launch: 1 violated",
        "failure",
    )
    assert document["seatrial"]["run"] == ""
    assert len({d["event"]["id"] for d in documents}) == len(documents)


def test_json_lines_are_appended_to_an_existing_file(tmp_path):
    file = tmp_path / "events.json"
    file.write_text('{"of": "before"}\n')
    target = JsonLines(file)
    target.send(EVENTS[:2])
    target.send([event("log", 3.0, node="v1", text="a\nb \udcff")])
    target.close()
    lines = [json.loads(line) for line in file.read_text().splitlines()]
    assert lines[0] == {"of": "before"}
    assert [one["event"]["action"] for one in lines[1:]] == ["run", "step", "log"]
    assert lines[3]["seatrial"]["nodes"] == ["v1"]


class Server(ThreadingHTTPServer):
    """Stores created documents.

    The scripted ``answers`` are returned first, without performing the request.
    """

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.there, self.templates, self.asked, self.answers = {}, {}, [], []
        self.busy_once, self.wrong = set(), set()
        self.other_template = False
        self.forgetful = False  # applies the request, but reports a failure once
        threading.Thread(target=self.serve_forever, daemon=True).start()

    @property
    def target(self):
        return f"elasticsearch:http://127.0.0.1:{self.server_address[1]}"


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def body(self):
        return self.rfile.read(int(self.headers["Content-Length"]))

    def answer(self, status, payload, **headers):
        text = json.dumps(payload).encode()
        self.send_response(status)
        for name, value in {"Content-Length": len(text), **headers}.items():
            self.send_header(name.replace("_", "-"), str(value))
        self.end_headers()
        self.wfile.write(text)

    def do_PUT(self):
        if self.server.other_template:
            body = {"type": "illegal_argument_exception", "reason": "another one has this priority"}
            self.body()
            self.answer(400, {"error": body, "status": 400})
            return
        self.server.templates[self.path] = json.loads(self.body())
        self.answer(200, {"acknowledged": True})

    def do_GET(self):
        self.server.asked.append((self.path, self.headers["Authorization"], None))
        self.answer(200, {"items": []})

    def do_POST(self):
        server, body = self.server, self.body()
        server.asked.append((self.path, self.headers["Authorization"], self.headers["Content-Type"]))
        if server.answers:
            status, headers = server.answers.pop(0)
            self.answer(status, {}, **headers)
            return
        assert body.endswith(b"\n")
        lines = [json.loads(line) for line in body.splitlines()]
        items = [
            {"create": {"_id": order["create"]["_id"], **self.create(order["create"]["_id"], document)}}
            for order, document in zip(lines[::2], lines[1::2], strict=True)
        ]
        if server.forgetful:
            server.forgetful = False
            self.answer(503, {})
            return
        self.answer(200, {"errors": any("error" in i["create"] for i in items), "items": items})

    def create(self, name, document):
        server = self.server
        action = document["event"]["action"]
        if action in server.busy_once:
            server.busy_once.remove(action)
            return {"status": 429, "error": {"type": "es_rejected_execution_exception", "reason": "full"}}
        if action in server.wrong:
            return {"status": 400, "error": {"type": "document_parsing_exception", "reason": "no date"}}
        if name in server.there:
            return {"status": 409, "error": {"type": "version_conflict_engine_exception", "reason": name}}
        server.there[name] = document
        return {"status": 201}


@pytest.fixture
def server():
    with Server() as found:
        yield found
        found.shutdown()


def sent(target, events=EVENTS):
    delivery = Delivery("it", exporter_of(target))
    for one in events:
        delivery.put(one)
    return finish_all([delivery], 30)


def actions(server):
    return [d["event"]["action"] for d in sorted(server.there.values(), key=lambda d: d["event"]["sequence"])]


def test_every_document_is_indexed_once_despite_a_busy_server(server):
    server.answers = [(503, {}), (429, {"Retry_After": 0})]
    server.busy_once = {"run", "fault-began"}
    assert sent(server.target) == []
    assert actions(server) == ACTIONS
    assert server.asked[0][0] == "/logs-seatrial.trial-default/_bulk"
    template = server.templates["/_index_template/logs-seatrial.trial-default?create=true"]
    assert (
        template["template"]["mappings"]["properties"]["seatrial"]["properties"]["data"]["enabled"] is False
    )


def test_resent_documents_are_not_duplicated(server):
    server.forgetful = True
    assert sent(server.target) == []
    assert len(server.asked) == 2
    assert actions(server) == ACTIONS


def test_runs_with_the_same_name_from_two_exporters_are_both_indexed(server):
    assert sent(server.target) == []
    assert sent(server.target) == []
    assert len(server.there) == 2 * len(ACTIONS)


def test_documents_rejected_by_the_server_are_reported(server):
    server.wrong = {"step"}
    assert sent(server.target) == ["1 of 5 events did not reach it: 400 document_parsing_exception: no date"]
    assert "step" not in actions(server)
    assert len(actions(server)) == len(ACTIONS) - 1


def test_rejected_index_template_is_reported_only_if_a_document_fails(server):
    server.other_template = True
    assert sent(server.target) == []
    server.wrong = {"step"}
    assert sent(server.target) == [
        "1 of 5 events did not reach it: 400 document_parsing_exception: no date (the server also rejected "
        "the index template: 400 illegal_argument_exception: another one has this priority)"
    ]


def test_credentials_are_read_from_the_environment_or_a_file_and_are_not_sent_to_a_redirect_target(
    server, monkeypatch, tmp_path
):
    (tmp_path / "key").write_text("abc==\n")
    monkeypatch.setenv("SEATRIAL_ELASTICSEARCH_API_KEY_FILE", str(tmp_path / "key"))
    assert sent(server.target + "/chaos") == []
    assert server.asked[-1] == ("/chaos/_bulk", "ApiKey abc==", "application/x-ndjson")
    monkeypatch.delenv("SEATRIAL_ELASTICSEARCH_API_KEY_FILE")
    monkeypatch.setenv("SEATRIAL_ELASTICSEARCH_LOGIN", "me:word")
    with Server() as other:
        other.answers = [(302, {"Location": server.target.partition(":")[2] + "/chaos/_bulk"})] * 9
        count = len(server.asked)
        lost = sent(other.target)
        other.shutdown()
    assert lost[0].startswith("5 of 5 events did not reach it: 302")
    assert other.asked[0][1] == "Basic bWU6d29yZA=="
    assert len(server.asked) == count


@pytest.mark.parametrize(
    "where",
    ["ecs:", "elasticsearch:host:9200", "elasticsearch:http://a:b@host", "elasticsearch:http://h/Big"],
)
def test_invalid_export_target_is_rejected(where):
    with pytest.raises(BadTarget):
        exporter_of(where)
