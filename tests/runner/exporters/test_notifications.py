"""Trial notifications and their chat and paging webhook payloads.

A mock server follows the documentation of Slack, Mattermost, Rocket.Chat and PagerDuty.
"""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from runner.exporters.chat import BURST_SIZE, RateLimiter, message
from runner.exporters.delivery import Delivery, finish_all
from runner.exporters.exporter import BadTarget, RetryableError
from runner.exporters.notifications import Notices
from runner.exporters.targets import exporter_of
from tests.runner.exporters.event_builders import VERDICT, event, model, run, step

UNHEALTHY = {"why": "unwell network", "until": "2026-11-24T11:00:00+00:00", "detail": "n1 does not run"}
TRIAL = [run(), step(), model(2.0), model(4.0), event("healed", 5.0, left=[]), event("end", 5.0), VERDICT]
LINES = [
    "one: begins on 4 nodes",
    "one: split (partition) is active on v1, v2, v3, v4",
    "one: split (partition) ended on v1, v2, v3, v4",
    "one: violated: v1 stayed behind",
]


def noticed(*events):
    found = Notices()
    return [notice for one in events for notice in found.of(one)]


def test_trial_notifies_of_run_start_fault_start_fault_end_and_verdict():
    notices = noticed(*TRIAL)
    assert [n.event for n in notices] == ["run-began", "fault-began", "fault-ended", "verdict"]
    assert [n.text for n in notices] == LINES


def test_isolate_notification_names_only_the_isolated_node_and_its_host():
    nodes = [{"name": f"v{i}", "host": f"chain-{i}"} for i in (1, 2, 3)]
    isolate = step(targets=["v3"]) | {"kind": "isolate", "sides": {"rest": ["v1", "v2"]}}
    _, notice = noticed(run(nodes=nodes), isolate, model(2.0))
    assert notice.text == "one: split (isolate) is active on v3 (host chain-3)"


def test_unhealthy_network_causes_one_notification_per_unhealthy_period():
    unhealthy, pause = (
        event("waiting", 1.0, **UNHEALTHY),
        event("waiting", 2.0, **UNHEALTHY | {"why": "pause"}),
    )
    notices = noticed(pause, unhealthy, unhealthy, pause, unhealthy)
    assert [n.text for n in notices] == [
        "trials are paused until the network is healthy: n1 does not run"
    ] * 2


def test_flapping_or_rolling_fault_has_one_start_and_one_end_notification():
    flap = step("flap", 2.0, 5.0, spans=[[2.0, 3.0, None], [4.0, 5.0, None]])
    roll = step("roll", 2.0, 5.0, spans=[[2.0, 3.0, ["v1"]], [4.0, 5.0, ["v2"]]])
    notices = noticed(run(), flap, roll, *(model(t) for t in (2.0, 3.0, 4.0, 5.0)))
    assert [n.text for n in notices[1:]] == [
        "one: flap (partition) is active on v1, v2, v3, v4",
        "one: roll (partition) is active on v1",
        "one: flap (partition) ended on v1, v2, v3, v4",
        "one: roll (partition) ended on v1, v2",
    ]


def test_end_notification_is_sent_when_a_flapping_fault_is_interrupted():
    flap = step("flap", 2.0, 9.0, spans=[[2.0, 3.0, None], [8.0, 9.0, None]])
    broken_off = [event("heal", 4.0, why="interrupt"), event("healed", 4.0, left=[])]
    notices = noticed(run(), flap, model(2.0), model(3.0), *broken_off)
    assert [n.event for n in notices] == ["run-began", "fault-began", "fault-ended"]


def test_instantaneous_fault_produces_a_single_notification():
    notices = noticed(run(), step("again", 2.0, 2.0, targets=["v2"]), model(1.0), model(2.0), model(3.0))
    assert [n.text for n in notices[1:]] == ["one: again (partition) was applied to v2"]


def test_failed_heal_and_its_later_cleanup_each_cause_one_notification():
    left = event("healed", 5.0, left=["a rule on v1"])
    notices = noticed(run(), left, left, event("healed", 6.0, left=[]))
    assert [n.event for n in notices] == ["run-began", "left-behind", "undone"]
    assert "a rule on v1" in notices[1].text


def test_each_parallel_trial_has_its_own_notifications_even_if_it_is_killed():
    two = [{**run("two"), "of": "b"}, {**step(), "of": "b"}, {**model(2.0), "of": "b"}]
    one = [{**e, "of": "a"} for e in TRIAL]
    over = {"event": "exit", "wall": "2026-11-24T10:00:09+00:00", "code": 0}
    notices = noticed(two[0], *one, two[1], two[2], {**over, "of": "a"}, {**over, "of": "b", "code": -9})
    assert [n.text for n in notices if n.run == "one"] == LINES
    assert [n.event for n in notices if n.run == "two"] == ["run-began", "fault-began", "run-lost"]


def test_notifications_report_the_gate_decision_and_the_stop_reason():
    wall = {"wall": "2026-11-24T10:00:09+00:00"}
    gate = {
        "event": "gate",
        **wall,
        "gate": "release",
        "answer": "do not launch",
        "reasons": ["halves was violated"],
    }
    stopped = {"event": "stopped", **wall, "why": "the error budget is spent"}
    waiting = {"event": "waiting", **wall, "why": "pause", "until": wall["wall"]}
    assert [n.text for n in noticed(waiting, gate, stopped)] == [
        "release: do not launch: halves was violated",
        "no further trials: the error budget is spent",
    ]


def test_verdict_notification_is_sent_even_if_the_run_start_event_was_lost():
    assert [n.text for n in noticed(VERDICT)] == LINES[-1:]


class Server(ThreadingHTTPServer):
    """Stores posted bodies. The scripted ``answers`` (status, text, headers) are returned first."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.posted, self.headers, self.answers = [], [], []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    @property
    def url(self):
        return f"http://127.0.0.1:{self.server_address[1]}"


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, text, headers = self.server.answers.pop(0) if self.server.answers else (200, "ok", {})
        if status == 200:
            self.server.posted.append(body)
            self.server.headers.append(self.headers)
        self.send_response(status)
        for name, value in {"Content-Length": len(text), **headers}.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(text.encode())


@pytest.fixture
def server(monkeypatch):
    with Server() as found:
        for kind in ("WEBHOOK", "SLACK", "MATTERMOST", "ROCKETCHAT"):
            monkeypatch.setenv(f"SEATRIAL_{kind}_URL", f"{found.url}/hooks/not-for-others")
        monkeypatch.setenv("SEATRIAL_PAGERDUTY_KEY", "k" * 32)
        yield found
        found.shutdown()


def sent(target, events=TRIAL):
    delivery = Delivery(target, exporter_of(target))
    for one in events:
        delivery.put(one)
    return finish_all([delivery], 30)


def test_webhook_receives_each_notification_as_json(server, monkeypatch):
    monkeypatch.setenv("SEATRIAL_WEBHOOK_TOKEN", "abc")
    assert sent("webhook") == []
    assert [body["text"] for body in server.posted] == LINES
    assert len({body.pop("id") for body in server.posted}) == 4
    assert server.posted[1] == {
        "event": "fault-began", "time": "2026-11-24T10:00:02.020+00:00", "run": "one", "scenario": "halves",
        "seed": 7, "text": LINES[1], "fault": "split", "trial": "split", "kind": "partition",
        "nodes": ["v1", "v2", "v3", "v4"],
    }  # fmt: skip
    assert server.posted[3]["verdict"] == "violated"
    assert server.posted[3]["reasons"] == ["v1 stayed behind"]
    assert server.headers[0]["Authorization"] == "Bearer abc"


def test_retries_deliver_each_notice_once(server):
    server.answers = [(503, "", {}), (429, "", {"Retry-After": 60}), (520, "", {})]
    exporter = exporter_of("webhook")()

    def still_there():
        with pytest.raises(RetryableError) as raised:
            exporter.send(TRIAL)
        return len(server.answers), raised.value.after_s

    assert still_there() == (2, None)
    assert still_there() == (1, 60)
    assert still_there() == (0, None)
    exporter.send(TRIAL)
    assert [body["text"] for body in server.posted] == LINES


HOSTILE = "<!channel> @all *b* _i_ `c` ```\n``` <http://x|click> &amp; #town [a](http://b)"


def chat_message(server, kind):
    assert sent(kind, [run(), {**VERDICT, "reasons": [HOSTILE]}]) == []
    (body,) = server.posted
    return body


def test_slack_gets_text_without_markup(server):
    body = chat_message(server, "slack")
    assert body["mrkdwn"] is False
    assert body["text"].splitlines()[0] == LINES[0]
    assert "&lt;!channel&gt; @all *b* _i_ `c` ``` ``` &lt;http://x|click&gt; &amp;amp; #town" in body["text"]
    assert not set(body["text"]) & set("<>")


@pytest.mark.parametrize("kind", ["mattermost", "rocketchat"])
def test_mattermost_and_rocketchat_get_a_code_block_with_markup_neutralised(server, kind):
    first, *lines, last = chat_message(server, kind)["text"].split("\n")
    assert (first, last) == ("```text", "```")
    inside = "\n".join(lines)
    assert inside.replace("\u200b", "").endswith(" ".join(HOSTILE.split()))
    for mark in ("<!channel", "@all", "```", "<http", "#town"):
        assert mark not in inside


def test_event_burst_is_batched_into_few_messages_that_include_the_verdict(server):
    many = [step(f"kill.{i}", 2.0 + i, 2.5 + i) for i in range(1, 100)]
    changes = [model(2.0 + i / 2) for i in range(2, 201)]
    assert sent("slack", [run(), *many, VERDICT, *changes]) == []
    texts = [body["text"] for body in server.posted]
    assert len(texts) <= BURST_SIZE
    assert sum(LINES[-1] in text for text in texts) == 1
    assert max(len(text.splitlines()) for text in texts) < 15


def test_long_message_is_truncated_but_keeps_violations_and_latest_events():
    many = [
        one
        for i in range(100)
        for one in (run(f"run {i}"), {**VERDICT, "run": f"run {i}", "verdict": "held"})
    ]
    long = {**VERDICT, "reasons": ["x" * 5000]}
    lines = message(noticed(long, *many)).splitlines()
    assert lines[0] == "(189 more)"
    assert lines[1].startswith("one: violated: xxx")
    assert lines[-1] == "run 99: held: v1 stayed behind"
    assert len("\n".join(lines)) < 4000
    assert len(message(noticed(long))) == 3600


def test_rate_limiter_allows_a_burst_then_one_message_per_minute():
    now = [100.0]
    pace = RateLimiter(lambda: now[0])
    assert [pace.rest_s() for _ in range(BURST_SIZE)] == [0] * BURST_SIZE
    assert pace.rest_s() == pytest.approx(60)
    now[0] += 45
    assert pace.rest_s() == pytest.approx(15)
    now[0] += 15.1
    assert pace.rest_s() == 0
    assert pace.rest_s() > 0


def test_rate_limited_notifications_are_buffered_and_flushed_on_close(server):
    exporter = exporter_of("slack")()
    for i in range(BURST_SIZE):
        assert exporter.send([run(f"run {i}")]) is None
    assert exporter.send([run("later")]) > 0
    assert exporter.send([run("later still")]) > 0
    assert len(server.posted) == BURST_SIZE
    server.answers = [(503, "", {})]
    with pytest.raises(RetryableError):
        exporter.close()
    exporter.close()
    assert server.posted[-1]["text"] == "later: begins on 4 nodes\nlater still: begins on 4 nodes"


def test_pagerduty_pages_for_violations_and_failed_heals_only(server):
    held = {**VERDICT, "verdict": "held"}
    unclear = {**VERDICT, "verdict": "inconclusive"}
    target = f"pagerduty:{server.url}"
    assert sent(target, [*TRIAL[:-1], held, run("two"), unclear]) == []
    assert server.posted == []
    left = event("healed", 5.0, left=["a rule on v1"])
    assert (
        sent(
            target,
            [run(), left, event("healed", 6.0, left=[]), VERDICT, run("two"), {**VERDICT, "run": "two"}],
        )
        == []
    )
    assert [(b["event_action"], b["dedup_key"]) for b in server.posted] == [
        ("trigger", "seatrial left behind one"),
        ("resolve", "seatrial left behind one"),
        ("trigger", "seatrial violated halves"),
        ("trigger", "seatrial violated halves"),
    ]
    page = server.posted[2]
    assert page["routing_key"] == "k" * 32
    assert page["payload"]["summary"] == LINES[-1]
    assert page["payload"]["severity"] == "error"
    assert page["payload"]["custom_details"]["reasons"] == ["v1 stayed behind"]


def test_rejection_is_reported_with_the_server_message_and_secrets_redacted(server):
    body = {
        "status": "invalid event",
        "message": "Event object is invalid",
        "errors": ["'payload.source' is missing"],
    }
    server.answers = [(400, json.dumps(body), {})]
    assert sent(f"pagerduty:{server.url}") == [
        f"1 of 7 events did not reach pagerduty:{server.url}: "
        "400 Bad Request: Event object is invalid: 'payload.source' is missing"
    ]
    server.answers = [(404, "no_service", {})]
    assert sent("slack", [run()]) == ["1 of 1 events did not reach slack: 404 Not Found: no_service"]
    server.answers = [(404, '{"message": "Cannot POST /hooks/not-for-others"}', {})]
    assert sent("slack", [run()]) == [
        "1 of 1 events did not reach slack: 404 Not Found: Cannot POST /hooks/***"
    ]


def test_webhook_url_is_read_from_a_file_named_in_the_environment(server, monkeypatch, tmp_path):
    (tmp_path / "hook").write_text(f"{server.url}/team\n")
    monkeypatch.setenv("TEAM_FILE", str(tmp_path / "hook"))
    assert sent("slack:TEAM", [run()]) == []
    assert len(server.posted) == 1


@pytest.mark.parametrize(
    ("target", "remedy"),
    [
        ("slack", "set SEATRIAL_SLACK_URL in the environment"),
        ("slack:https://hooks.example/secret", "set it in SEATRIAL_SLACK_URL"),
        ("mattermost:NOT_THERE", "set NOT_THERE"),
        ("webhook:BAD", "BAD does not contain a valid URL: expected https"),
        ("rocketchat:LOST", "the file that LOST_FILE names cannot be read: No such file"),
        ("pagerduty", "set SEATRIAL_PAGERDUTY_KEY"),
        ("pagerduty:eu", "pagerduty:https://events.eu.pagerduty.com"),
    ],
)
def test_misconfigured_target_is_rejected_up_front_without_leaking_secrets(target, remedy, monkeypatch):
    monkeypatch.setenv("BAD", "hooks.example/secret")
    monkeypatch.setenv("LOST_FILE", "/not/there")
    with pytest.raises(BadTarget) as raised:
        exporter_of(target)
    assert remedy in str(raised.value)
    assert "secret" not in str(raised.value).replace("is a secret", "")


@pytest.mark.parametrize("left", [[], ["a rule on v1"]])
def test_fault_measured_as_not_healed_causes_one_notification_whatever_the_agents_report(left):
    verdict = {**VERDICT, "faults": [{"name": "split", "healed": False, "reason": "v1 cannot reach v2"}]}
    notices = noticed(run(), event("healed", 5.0, left=left), verdict)
    assert [n.event for n in notices] == ["run-began", "left-behind", "verdict"]
    assert notices[1].about["left"] == (left or ["split: v1 cannot reach v2"])
