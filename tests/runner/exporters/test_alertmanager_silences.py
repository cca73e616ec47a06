"""Alerts are silenced during planned faults, in a real Alertmanager."""

import json
import threading
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from runner.exporters.alertmanager_silences import SILENCE_TTL_S
from runner.exporters.delivery import Delivery, finish_all
from runner.exporters.exporter import BadTarget, PermanentError, RetryableError
from runner.exporters.targets import exporter_of
from tests.builders.alertmanager import PAUSE, alertmanager, free_port
from tests.runner.exporters.event_builders import event, model, run, step

BEGINS = [run(), step(), model(2.0)]
HASH_OF_WORD = "$2b$04$abcdefghijklmnopqrstuuB/GrfUOm5dtrEiT8lcouu5XB5ftbWLi"


@pytest.fixture(scope="module")
def alerts(tmp_path_factory):
    with alertmanager(tmp_path_factory.mktemp("alertmanager")) as found:
        yield found


def silencing(alerts, matchers, recover="5m"):
    return exporter_of(f"alertmanager:{alerts.url}?recover={recover},{matchers}")()


def test_matching_alert_is_silenced_during_the_fault_and_delivered_after_the_heal(alerts):
    target = silencing(alerts, "testnet=first", recover="0s")
    target.send(BEGINS)
    alerts.fire("Stalled", testnet="first")
    alerts.fire("Elsewhere", testnet="other")
    alerts.wakes("Elsewhere")
    alerts.wakes("Elsewhere")
    assert alerts.silenced(testnet="first") == ["Stalled"]
    assert "Stalled" not in alerts.receiver.woken
    target.send([model(4.0)])
    alerts.wakes("Stalled")
    target.close()


def test_all_active_faults_share_one_silence_that_lists_them_and_is_renewed(alerts, monkeypatch):
    monkeypatch.setattr("runner.exporters.alertmanager_silences.RENEW_S", 0.1)
    delivery = Delivery("it", lambda: silencing(alerts, "testnet=renewed"))
    for one in [*BEGINS, step("crash", 2.0, 9.0, targets=["v3"]), model(2.1)]:
        delivery.put(one)
    while not (first := alerts.silences()) or "crash" not in first[0]["comment"]:
        PAUSE.wait(0.1)
    assert first[0]["createdBy"] == "Seatrial"
    assert first[0]["comment"] == (
        "Planned fault injection by Seatrial: scenario halves, "
        "fault split (partition) on v1, v2, v3, v4, run one; "
        "scenario halves, fault crash (partition) on v3, run one"
    )
    while (now := alerts.silences())[0]["endsAt"] == first[0]["endsAt"]:
        PAUSE.wait(0.1)
    assert [s["id"] for s in now] == [first[0]["id"]]
    delivery.put(event("healed", 5.0, left=["a rule on v1"]))
    assert finish_all([delivery], 30) == []
    assert alerts.silences() == []


def test_silence_covers_the_recovery_period_after_the_exporter_closes(alerts):
    target = silencing(alerts, "testnet=recovers", recover="1h")
    target.send(BEGINS)
    (held,) = alerts.silences()
    target.send([model(4.0)])
    target.close()
    (recovers,) = alerts.silences()
    assert recovers["id"] == held["id"]
    assert seconds(held) <= SILENCE_TTL_S + 1
    assert seconds(recovers) > 3500
    alerts.ask("DELETE", f"/silence/{recovers['id']}")


def seconds(silence):
    """Return the silence's duration as of its last update."""
    return (datetime.fromisoformat(silence["endsAt"]) - datetime.fromisoformat(silence["updatedAt"])).seconds


def test_silence_is_neither_deleted_nor_renewed_after_its_trial_is_killed(alerts):
    target = silencing(alerts, "testnet=lost", recover="0s")
    target.send([{**one, "of": "a"} for one in BEGINS])
    again_s = target.send([{"event": "exit", "of": "a", "code": -9, "wall": BEGINS[0]["wall"]}])
    assert again_s is None  # the silence is not renewed
    (found,) = alerts.silences()
    assert seconds(found) > 30
    alerts.ask("DELETE", f"/silence/{found['id']}")


def test_instantaneous_fault_also_creates_a_silence(alerts):
    target = silencing(alerts, "testnet=restarts")
    target.send([run(), step("again", 2.0, 2.0, targets=["v2"]), model(2.0)])
    (found,) = alerts.silences()
    assert "fault again (partition) on v2" in found["comment"]
    alerts.ask("DELETE", f"/silence/{found['id']}")
    target.close()


def test_manually_deleted_silence_is_not_recreated_until_the_next_run(alerts):
    target = silencing(alerts, "testnet=alpha")
    target.send(BEGINS)
    alerts.ask("DELETE", f"/silence/{alerts.silences()[0]['id']}")
    target.send([step("more", 2.0, 9.0), model(2.1)])
    assert alerts.silences() == []
    target.send([run("two"), step(), model(2.0)])
    (found,) = alerts.silences()
    alerts.ask("DELETE", f"/silence/{found['id']}")
    target.close()


@pytest.mark.parametrize(
    ("matchers", "meant", "not_meant"),
    [
        ("testnet=alpha", "alpha", "alphabet"),
        ('testnet=~"a.*|b"', "b", "cab"),
        ("testnet=~a.c", "abc", "abcd"),
        ('testnet="a, \\"b\\" = {c}\\\\"', 'a, "b" = {c}\\', "a"),
        ('testnet="two\\nlines"', "two\nlines", "two"),
        ("testnet=é🚢'#?&", "é🚢'#?&", "é"),
        ("testnet=~.+ testnet!=beta", "alpha", "beta"),
        ('testnet=~"\\d+", testnet!~"1.*"', "23", "13"),
    ],
)
def test_silence_covers_only_alerts_whose_labels_satisfy_the_configured_matchers(
    alerts, matchers, meant, not_meant
):
    target = silencing(alerts, matchers, recover="0s")
    target.send(BEGINS)
    alerts.fire("Meant", testnet=meant, of=matchers)
    alerts.fire("Other", testnet=not_meant, of=matchers)
    while not (found := alerts.silenced(of=matchers)):
        PAUSE.wait(0.1)
    assert found == ["Meant"]
    target.send([model(4.0)])
    target.close()


@pytest.mark.parametrize(
    ("where", "remedy"),
    [
        ("", "expected a URL"),
        ("localhost:9093,testnet=alpha", "expected a URL"),
        ("http://h:9093", "such as testnet=alpha"),
        ("http://h:9093,", "such as testnet=alpha"),
        ('http://h:9093,testnet=""', "such as testnet=alpha"),
        ("http://h:9093,testnet=~.*", "such as testnet=alpha"),
        ("http://h:9093,severity!=page", "such as testnet=alpha"),
        ("http://h:9093,testnet", "invalid label matcher 'testnet'"),
        ('http://h:9093,testnet="alpha', "invalid label matcher"),
        ("http://h:9093,test-net=alpha", "invalid label matcher"),
        ("http://h:9093,testnet=~(a", "': missing )"),
        ("http://me:word@h:9093,testnet=alpha", "SEATRIAL_ALERTMANAGER_LOGIN"),
        ("http://h:9093?recover=soon,testnet=alpha", "?recover=10m"),
        ("http://h:9093?for=2m,testnet=alpha", "?recover=10m"),
    ],
)
def test_invalid_export_target_is_rejected_with_a_suggested_fix(where, remedy):
    with pytest.raises(BadTarget) as raised:
        exporter_of(f"alertmanager:{where}")
    assert remedy in str(raised.value)


def test_rejected_silence_is_reported_with_the_alertmanager_error(alerts):
    target = silencing(alerts, 'testnet=~"(?=a)b"')
    with pytest.raises(PermanentError) as raised:
        target.send(BEGINS)
    assert "invalid regular expression" in str(raised.value)


def test_silence_is_recreated_after_alertmanager_restarts_without_state(tmp_path):
    port = free_port()
    (tmp_path / "one").mkdir()
    (tmp_path / "two").mkdir()
    with alertmanager(tmp_path / "one", port=port) as alerts:
        target = silencing(alerts, "testnet=alpha")
        target.send(BEGINS)
    with pytest.raises(RetryableError):
        target.send(more := [step("more", 2.0, 9.0), model(2.1)])
    with alertmanager(tmp_path / "two", port=port) as alerts:
        target.send(more)
        assert "more (partition)" in alerts.silences()[0]["comment"]
        target.close()


def test_basic_auth_credentials_are_read_from_the_environment(tmp_path, monkeypatch):
    web = f"basic_auth_users: {{me: {HASH_OF_WORD}}}"
    with alertmanager(tmp_path, web=web, headers={"Authorization": "Basic bWU6d29yZA=="}) as alerts:
        target = silencing(alerts, "testnet=alpha")
        with pytest.raises(PermanentError, match="401"):
            target.send(BEGINS)
        monkeypatch.setenv("SEATRIAL_ALERTMANAGER_LOGIN", "me:word")
        target = silencing(alerts, "testnet=alpha")
        target.send(BEGINS)
        assert len(alerts.silences()) == 1
        target.close()


def test_silence_expiry_uses_the_alertmanager_clock():
    ahead = timedelta(hours=1)
    silences = []

    class Handler(BaseHTTPRequestHandler):
        def log_message(self, *_):
            pass

        def date_time_string(self, timestamp=None):
            return format_datetime(datetime.now(UTC) + ahead, usegmt=True)

        def do_GET(self):
            self.answer({})

        def do_POST(self):
            silences.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.answer({"silenceID": "1"})

        def answer(self, body):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        target = exporter_of(f"alertmanager:http://127.0.0.1:{server.server_port},testnet=alpha")()
        target.send(BEGINS)
        server.shutdown()
    assert datetime.fromisoformat(silences[0]["endsAt"]) > datetime.now(UTC) + ahead
