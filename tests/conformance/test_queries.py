"""HTTPS and gRPC queries reach a server on a node's loopback interface, on every driver."""

import json
import signal
import subprocess
import sys
import time
from contextlib import contextmanager

import pytest

from runner.networks.tls import TlsFields, resolve_tls
from tests.builders import grpc_node
from tests.builders.certificates import make_certificates
from tests.builders.grpc_node import HTTPS, NO_REFLECTION, PLAIN, SECURE
from tests.conformance.conftest import BUILT_IN, on

MUTUAL = {"ca": "ca.pem", "cert": "client.pem", "key": "client.key"}


class Node:
    """The last node of a bench, which is on the second host if there is one."""

    def __init__(self, session, folder):
        self.link, self.name, self.folder = session.driver.link, session.bench.names[-1], folder
        spots = session.bench._spots
        self._namespace = (spots() if callable(spots) else spots)[self.name].namespace

    @contextmanager
    def serving(self):
        command = ["nsenter", f"--net={self._namespace}", sys.executable, grpc_node.__file__, self.folder]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as server:
            try:
                assert server.stdout.readline() == b"listening\n"
                yield server
            finally:
                server.kill()

    def fetch(self, timeout=20, tls=None, **entry):
        """Return the body, or the status and the reason."""
        if tls is not None:
            entry["tls"] = resolve_tls(TlsFields.model_validate(tls), self.folder, str)
        gets = [{"node": self.name, **entry}]
        got = self.link.request("fetch", monitor=True, gets=gets, timeout=timeout, within_s=40)[self.name]
        return json.loads(got["body"]) if got["status"] == 200 else f"{got['status']} {got.get('why', '')}"

    def call(self, method="Get", post=None, port=PLAIN, **entry):
        return self.fetch(grpc=f"test.Chain/{method}", post=post, port=port, **entry)

    def echo(self, value, tls):
        return self.fetch(port=HTTPS, method="GET", post=value, tls=tls)


@pytest.fixture
def node(sessions, tmp_path):
    return Node(sessions(lease_s=120), make_certificates(tmp_path))


@on(*(name for name in BUILT_IN if name != "fake"), in_ci=("local", "ssh"))
def test_https_and_grpc_queries_succeed_with_client_certificates(node):
    with node.serving():
        assert node.echo("x" * 900_000, MUTUAL) == "x" * 900_000
        block = node.call("Get", {"height": 500_000, "block_hash": "pad"}, SECURE, tls=MUTUAL)
        assert block == {"height": "500000", "block_hash": "x" * 500_000 + "h500000"}
        assert [one["height"] for one in node.call("List", {"height": 3})] == ["0", "1", "2"]


@on("local")
def test_certificates_are_verified_by_default(node):
    with node.serving():
        for query in (lambda tls: node.echo({}, tls), lambda tls: node.call(port=SECURE, tls=tls)):
            assert isinstance(query(MUTUAL | {"ca": None, "verify": False}), dict)
            assert isinstance(query(MUTUAL | {"server_name": "node.test"}), dict)
            assert "check 'tls.ca'" in query(MUTUAL | {"ca": None})
            assert "check 'tls.ca'" in query(MUTUAL | {"ca": "other.pem"})
            assert "check 'tls.server_name'" in query(MUTUAL | {"server_name": "other.test"})
            assert query({"ca": "ca.pem"}).startswith("0 ")
            assert query(None).startswith("0 ")


@on("local")
def test_grpc_errors_and_exceeded_limits_are_reported_with_their_cause(node, tmp_path):
    (tmp_path / "chain.pb").write_bytes(grpc_node.DESCRIPTORS.SerializeToString())
    endless = {"height": 2, "block_hash": "hang"}
    with node.serving():
        assert node.call(port=NO_REFLECTION).startswith("0 gRPC query: the server does not offer reflection")
        assert node.call(port=NO_REFLECTION, descriptors=str(tmp_path / "chain.pb"))["block_hash"] == "h0"
        assert "use one of Get, List, Tip" in node.call("Got")
        assert node.call("Get", {"heigth": 1}).startswith("0 gRPC query: invalid 'params'")
        assert node.call("Get", {"block_hash": "NOT_FOUND"}) == "404 "
        assert node.call("Get", {"block_hash": "RESOURCE_EXHAUSTED"}) == "429 "
        assert node.call("Get", {"height": 2_000_000, "block_hash": "pad"}) == "0 too large"
        broken = {"height": 2, "block_hash": "INTERNAL"}
        assert node.call("List", broken, headers={"X-Tag": "seen"}) == "500 INTERNAL: seen"
        assert node.call("List") == []
        assert len(node.call("List", endless, messages=2)) == 2
        assert node.call("List", endless, timeout=2).startswith("0 gRPC query: the stream did not end")


@on("local")
def test_grpc_query_reports_refusal_or_timeout_and_succeeds_after_a_node_restart(node):
    assert node.call() == "0 refused"
    with node.serving() as server:
        assert node.call()["block_hash"] == "h0"
        server.send_signal(signal.SIGSTOP)
        assert node.call("Get", {"block_hash": "hang"}, timeout=2) == "0 timeout"
    with node.serving():
        assert node.call()["block_hash"] == "h0", "the first call after a restart must succeed"


@on("local")
def test_agent_keeps_polling_grpc_nodes_while_the_runner_is_not_reading_events(sessions, tmp_path):
    session = sessions(lease_s=120)
    node = Node(session, make_certificates(tmp_path))
    entry = {"node": node.name, "port": PLAIN, "grpc": "test.Chain/Tip", "timeout": 20}
    with node.serving():
        node.link.request("observe", monitor=True, every=0.1, fetch=[entry])
        while session.event("sample")["answers"].get(node.name) is not True:
            pass
        with node.link._lock:  # the link's reader waits for it with the next sample
            began = time.monotonic()
            time.sleep(3)
            ended = time.monotonic()
        meanwhile = []
        while (sample := session.event("sample"))["at"] < ended:
            meanwhile += sample["answers"].values() if sample["at"] > began + 0.5 else ()
    assert set(meanwhile) == {True}
