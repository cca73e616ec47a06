"""The exporters' HTTP client: retries, and errors that never reveal secrets."""

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from runner.exporters.exporter import PermanentError, RetryableError
from runner.exporters.http_client import authorization, secret, send_request


@pytest.fixture
def answering():
    """A server with one fixed response status and headers."""
    response = {}

    class Handler(BaseHTTPRequestHandler):
        def log_message(self, *_):
            pass

        def do_GET(self):
            self.send_response_only(response["status"])
            for name, value in response["headers"].items():
                self.send_header(name, value)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()

        def respond(status, **headers):
            response.update(status=status, headers={k.replace("_", "-"): v for k, v in headers.items()})
            return f"http://127.0.0.1:{server.server_port}/a-secret"

        yield respond
        server.shutdown()


@pytest.mark.parametrize(
    ("headers", "after_s"),
    [
        ({"Retry_After": "7"}, 7.0),
        (
            {"Date": "Thu, 24 Dec 2026 10:00:00 GMT", "Retry_After": "Thu, 24 Dec 2026 10:01:30 GMT"},
            90.0,
        ),
        ({"Date": "Thu, 24 Dec 2026 10:00:00 GMT", "Retry_After": "soon"}, None),
        ({}, None),
    ],
)
def test_retry_delay_is_taken_from_the_headers_of_a_429_response(answering, headers, after_s):
    with pytest.raises(RetryableError) as raised:
        send_request("GET", answering(429, **headers))
    assert raised.value.after_s == after_s


def test_http_error_messages_do_not_reveal_the_url(answering):
    for status in (404, 302, 500):
        with pytest.raises((RetryableError, PermanentError)) as raised:
            send_request("GET", answering(status, Location="/a-secret"))
        assert str(raised.value).startswith(str(status))
        assert "secret" not in str(raised.value)


def test_secret_file_takes_precedence_over_the_environment_variable(monkeypatch, tmp_path):
    (tmp_path / "login").write_text("me:word\n")
    monkeypatch.setenv("SEATRIAL_TEST_LOGIN", "another")
    assert secret("SEATRIAL_TEST_LOGIN") == "another"
    monkeypatch.setenv("SEATRIAL_TEST_LOGIN_FILE", str(tmp_path / "login"))
    assert secret("SEATRIAL_TEST_LOGIN") == "me:word"
    schemes = {"SEATRIAL_TEST_KEY": "Bearer", "SEATRIAL_TEST_LOGIN": "Basic"}
    assert authorization(schemes) == {"Authorization": "Basic bWU6d29yZA=="}
