"""OTLP metrics, traces and logs, checked with the official message types and a real Collector."""

import base64
import json
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from runner.exporters.delivery import Delivery, finish_all
from runner.exporters.exporter import BadTarget
from runner.exporters.metrics import Metrics
from runner.exporters.targets import exporter_of
from tests.builders.alertmanager import free_port
from tests.networks import program_installer
from tests.runner.exporters.event_builders import VERDICT, event, model, run, step

EVENTS = [run(), step(), model(2.0), model(4.0), event("end", 5.0, why="plan"), VERDICT]
IDS = ("traceId", "spanId", "parentSpanId")


def read(signal, body):
    """Parse a request with the official OTLP types. Raises on unknown fields."""
    from google.protobuf.json_format import MessageToDict, Parse
    from opentelemetry.proto.collector.logs.v1.logs_service_pb2 import ExportLogsServiceRequest
    from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceRequest
    from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

    kinds = {
        "metrics": ExportMetricsServiceRequest,
        "traces": ExportTraceServiceRequest,
        "logs": ExportLogsServiceRequest,
    }

    def plain(found):  # their reader has bytes in base 64, the protocol has ids in hexadecimal
        return {k: base64.b64encode(bytes.fromhex(v)).decode() if k in IDS else v for k, v in found.items()}

    return MessageToDict(Parse(json.dumps(json.loads(body, object_hook=plain)), kinds[signal]()))


def below(found, *path):
    """Collect the items of nested lists under these keys."""
    for name in path:
        found = [one for message in found for one in message.get(name, ())]
    return found


class Server(ThreadingHTTPServer):
    """Stores received requests. The scripted ``answers`` (status, headers, body) are returned first."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.got, self.headers, self.answers, self.lacks = [], [], [], set()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    @property
    def url(self):
        return f"http://127.0.0.1:{self.server_address[1]}"

    def all(self, signal, *path):
        """Return the items of all requests for one signal."""
        return below([message for s, message in self.got if s == signal], *path)

    def spans(self):
        return {s["name"]: s for s in self.all("traces", "resourceSpans", "scopeSpans", "spans")}

    def records(self):
        return self.all("logs", "resourceLogs", "scopeLogs", "logRecords")

    def metrics(self):
        return self.all("metrics", "resourceMetrics", "scopeMetrics", "metrics")


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        signal = self.path.removeprefix("/v1/")
        self.server.headers.append(dict(self.headers))
        status, headers, payload = 200, {}, {}
        if signal in self.server.lacks:
            status = 404
        elif self.server.answers:
            status, headers, payload = self.server.answers.pop(0)
        if status == 200:
            self.server.got.append((signal, read(signal, body)))
        text = json.dumps(payload).encode()
        self.send_response(status)
        for name, value in {"Content-Length": len(text), **headers}.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(text)


@pytest.fixture
def server():
    pytest.importorskip("opentelemetry.proto", reason="opentelemetry-proto is not installed")
    with Server() as found:
        yield found
        found.shutdown()


def sent(server, events=EVENTS):
    delivery = Delivery("it", exporter_of(f"otlp:{server.url}"))
    for one in events:
        delivery.put(one)
    return finish_all([delivery], 30)


def values(attributes):
    return {a["key"]: next(iter(a["value"].values())) for a in attributes}


def series(metrics):
    """Metrics as the server has them last: name and labels with the value."""
    return {
        (m["name"], *sorted(values(p.get("attributes", ())).items())): p["asDouble"]
        for m in metrics
        for p in (m.get("gauge") or m["sum"])["dataPoints"]
    }


def test_otlp_metrics_match_the_prometheus_metrics(server):
    assert sent(server) == []
    page = Metrics()
    for one in EVENTS:
        page.feed(one)
    families = page.families()
    assert series(server.metrics()) == {
        (f.name, *sorted(labels.items())): value for f in families for labels, value in f.samples
    }
    points = [point for m in server.metrics() if "sum" in m for point in m["sum"]["dataPoints"]]
    assert {int(p["startTimeUnixNano"]) < int(p["timeUnixNano"]) for p in points} == {True}
    counted = {m["name"]: m["sum"]["isMonotonic"] for m in server.metrics() if "sum" in m}
    assert counted == {f.name: True for f in families if f.kind == "counter"}


def test_fault_is_a_child_span_of_the_run_and_the_verdict_sets_run_status(server):
    assert sent(server) == []
    spans = server.spans()
    whole, fault = spans["seatrial halves"], spans["fault split"]
    assert fault["parentSpanId"] == whole["spanId"]
    assert fault["traceId"] == whole["traceId"]
    took = {n: int(s["endTimeUnixNano"]) - int(s["startTimeUnixNano"]) for n, s in spans.items()}
    assert took == {"seatrial halves": 5_000_000_000, "fault split": 2_000_000_000}
    assert whole["status"] == {"code": "STATUS_CODE_ERROR", "message": "violated: v1 stayed behind"}
    nodes = values(fault["attributes"])["seatrial.nodes"]["values"]
    assert [node["stringValue"] for node in nodes] == ["v1", "v2", "v3", "v4"]
    began = next(r for r in server.records() if r["eventName"] == "seatrial.fault-began")
    assert (began["traceId"], began["spanId"]) == (fault["traceId"], fault["spanId"])
    assert began["body"] == {"stringValue": "split (partition) began: v1, v2, v3, v4"}


def test_seed_larger_than_64_bits_is_exported_as_a_string(server):
    assert sent(server, [{**run(), "seed": 2**70}]) == []
    assert values(server.records()[0]["attributes"])["seatrial.seed"] == str(2**70)


def test_parallel_runs_have_separate_traces(server):
    events = [*EVENTS, event("exit", 6.0, code=1)]
    both = [{**one, "of": of, **({"run": of} if "run" in one else {})} for one in events for of in ("a", "b")]
    assert sent(server, both) == []
    spans = server.all("traces", "resourceSpans", "scopeSpans", "spans")
    assert len({s["traceId"] for s in spans}) == 2
    assert {r["traceId"] for r in server.records()} == {s["traceId"] for s in spans}
    assert len(spans) == 4


def test_run_without_a_verdict_is_exported_on_close_with_its_active_faults(server):
    assert sent(server, EVENTS[:3]) == []
    spans = server.spans()
    assert spans["fault split"]["status"]["message"] == "the fault was still active when the run ended"
    assert spans["seatrial halves"].get("status", {}) == {}


def test_fault_healed_after_the_verdict_does_not_create_a_second_span(server):
    late = [*EVENTS[:3], VERDICT, event("healed", 6.0, left=[])]
    assert sent(server, late) == []
    assert [s["name"] for s in server.all("traces", "resourceSpans", "scopeSpans", "spans")] == [
        "fault split", "seatrial halves"
    ]  # fmt: skip
    assert server.records()[-1]["eventName"] == "seatrial.fault-ended"


def test_export_to_a_busy_server_is_retried_without_duplicates(server):
    server.answers = [(503, {"Retry-After": 0}, {}), (200, {}, {}), (429, {"Retry-After": 0}, {})]
    assert sent(server) == []
    assert len(server.spans()) == len(server.all("traces", "resourceSpans", "scopeSpans", "spans")) == 2
    names = [r["eventName"].removeprefix("seatrial.") for r in server.records()]
    assert names == ["run", "step", "model", "fault-began", "model", "fault-ended", "end", "verdict"]


def test_export_skips_telemetry_types_that_the_server_lacks_and_fails_if_the_server_supports_none(server):
    server.lacks = {"logs", "traces"}
    assert sent(server) == []
    assert server.metrics()
    server.lacks |= {"metrics"}
    lost = sent(server)[0]
    assert lost.startswith("6 of 6 events did not reach it: 404: the server has no /v1/")


def test_partial_rejections_and_http_errors_are_reported(server):
    body = {"partialSuccess": {"rejectedDataPoints": "3", "errorMessage": "too old"}}
    server.answers = [(200, {}, body)]
    assert sent(server, EVENTS[:1]) == ["1 of 1 events did not reach it: metrics: 3 rejected: too old"]
    for status, reason in ((401, "Unauthorized"), (500, "Internal Server Error")):
        server.answers = [(status, {}, {})]
        assert sent(server, EVENTS[:1]) == [f"1 of 1 events did not reach it: metrics: {status} {reason}"]


def test_standard_otel_environment_variables_are_honoured(server, monkeypatch):
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_HEADERS", "api-key=a%20b%3D, Authorization=Basic%20bWU6d29yZA==")
    monkeypatch.setenv("OTEL_RESOURCE_ATTRIBUTES", "deployment.environment.name=testnet%201,service.name=no")
    monkeypatch.setenv("OTEL_SERVICE_NAME", "chaos")
    monkeypatch.setenv("OTEL_LOGS_EXPORTER", "none")
    assert sent(server) == []
    assert server.headers[0]["Api-Key"] == "a b="
    assert server.headers[0]["Authorization"] == "Basic bWU6d29yZA=="
    about = values(server.all("metrics", "resourceMetrics")[0]["resource"]["attributes"])
    assert about["service.name"] == "chaos"
    assert about["deployment.environment.name"] == "testnet 1"
    assert server.spans()
    assert not server.records()


def test_metrics_are_resent_periodically_without_new_events(server, monkeypatch):
    monkeypatch.setattr("runner.exporters.otlp.RESEND_INTERVAL_S", 0.01)
    delivery = Delivery("it", exporter_of(f"otlp:{server.url}"))
    delivery.put(EVENTS[0])
    pause = threading.Event()
    while len(server.all("metrics")) < 3:  # would hang if the metrics were not resent
        pause.wait(0.01)
    assert finish_all([delivery], 30) == []


@pytest.mark.parametrize("where", ["", "host:4318", "http://a:b@host:4318", "http://h/?token=1"])
def test_invalid_export_target_is_rejected(where):
    with pytest.raises(BadTarget):
        exporter_of(f"otlp:{where}")


def test_malformed_headers_are_rejected_without_printing_their_value(monkeypatch):
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_HEADERS", "geheim")
    with pytest.raises(BadTarget, match="NAME=VALUE,NAME=VALUE") as raised:
        exporter_of("otlp:http://127.0.0.1:4318")
    assert "geheim" not in str(raised.value)


COLLECTOR = """
receivers: {{otlp: {{protocols: {{http: {{endpoint: 127.0.0.1:{port}}}}}}}}}
exporters: {{file: {{path: {folder}/got.json, flush_interval: 50ms}}}}
service:
  telemetry: {{metrics: {{level: none}}}}
  pipelines:
    metrics: {{receivers: [otlp], exporters: [file]}}
    traces: {{receivers: [otlp], exporters: [file]}}
"""


@pytest.mark.full
@pytest.mark.long
@pytest.mark.thirdparty
@pytest.mark.skipif(
    program_installer.find("otelcol") is None,
    reason="otelcol is not there: python3 -m tests.networks build otelcol",
)
def test_real_collector_accepts_every_signal_it_has_a_pipeline_for(tmp_path):
    port = free_port()
    (tmp_path / "collector.yaml").write_text(COLLECTOR.format(port=port, folder=tmp_path))
    command = [program_installer.find("otelcol"), "--config", f"file:{tmp_path}/collector.yaml"]
    delivery = Delivery("it", exporter_of(f"otlp:http://127.0.0.1:{port}"))
    for one in EVENTS:
        delivery.put(one)
    with (tmp_path / "log").open("w") as log, subprocess.Popen(command, stderr=log) as process:
        try:
            assert finish_all([delivery], 60) == [], (tmp_path / "log").read_text()
        finally:
            process.terminate()
    got = [json.loads(line) for line in (tmp_path / "got.json").read_text().splitlines()]
    assert {s["name"] for s in below(got, "resourceSpans", "scopeSpans", "spans")} == {
        "fault split", "seatrial halves"
    }  # fmt: skip
    metrics = below(got, "resourceMetrics", "scopeMetrics", "metrics")
    assert series(metrics)["seatrial_fault_begun_total", ("fault", "split"), ("kind", "partition")] == 1
