"""Retries against a local mock of an overloaded or failing API server."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from runner.networks.kubernetes import retry
from runner.networks.kubernetes.api_client import JOBS, PODS, ApiError, Cluster

KUBECONFIG = """
clusters: [{name: x, cluster: {server: "http://127.0.0.1:%d"}}]
contexts: [{name: x, context: {cluster: x}}]
"""
GOOD = {"metadata": {"name": "made"}, "items": []}
Server = Callable[..., tuple[Cluster, list[str]]]


@pytest.fixture
def serving(tmp_path, monkeypatch) -> Iterator[Server]:
    """Start a server that returns these (status, Retry-After) responses and then succeeds.

    Return the cluster and its requests.
    """
    servers = []

    def start(*responses: tuple[int, str | None]) -> tuple[Cluster, list[str]]:
        left, requests = list(responses), []

        class Handler(BaseHTTPRequestHandler):
            def answer(self) -> None:
                self.rfile.read(int(self.headers.get("Content-Length") or 0))
                requests.append(self.command)
                status, after = left.pop(0) if left else (200, None)
                body = json.dumps(GOOD if status == 200 else {"message": "not now"}).encode()
                self.send_response(status)
                if after is not None:
                    self.send_header("Retry-After", after)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_POST = answer

            def log_message(self, *_: object) -> None:
                pass

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        servers.append(server)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        (tmp_path / "config").write_text(KUBECONFIG % server.server_port)
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        return Cluster("x"), requests

    yield start
    for server in servers:
        server.shutdown()
        server.server_close()


def test_request_is_retried_after_http_429(serving: Server) -> None:
    cluster, requests = serving((429, "0"), (429, "1"))
    assert cluster.create(JOBS, {}, "net")["metadata"]["name"] == "made"
    assert requests == ["POST"] * 3


def test_server_errors_are_retried_for_reads_but_not_for_writes(serving: Server) -> None:
    cluster, requests = serving((503, None), (500, "0"))
    assert cluster.list(PODS, "net") == ([], "")
    assert requests == ["GET"] * 3
    cluster, requests = serving((500, "0"))
    with pytest.raises(ApiError, match=r"not now$"):
        cluster.create(JOBS, {}, "net")
    assert requests == ["POST"]


def test_retries_stop_at_the_time_limit_and_the_error_message_states_the_limit(
    serving: Server, monkeypatch
) -> None:
    cluster, requests = serving((429, "31"))
    with pytest.raises(ApiError, match="not now; gave up, because retries are limited to 30 s"):
        cluster.list(PODS, "net")
    monkeypatch.setattr(retry, "MAX_RETRY_S", 1.0)
    cluster, requests = serving(*[(503, None)] * 50)
    with pytest.raises(ApiError, match="limited to 1 s"):
        cluster.list(PODS, "net")
    assert 1 <= len(requests) < 5


def test_pod_exec_is_retried_after_http_429(serving: Server) -> None:
    cluster, requests = serving((429, "0"), (404, None))
    with pytest.raises(ApiError, match="not now") as refused:
        cluster.execute("net", "pod", ["true"])
    assert (refused.value.status, requests) == (404, ["GET"] * 2)
