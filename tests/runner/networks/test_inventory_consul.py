"""Reading a Consul catalog, from a mock server and from real Consul."""

from __future__ import annotations

import json
import shutil
import socket
import ssl
import subprocess
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

import pytest

from runner.networks.inventory import consul
from runner.networks.inventory.config import ConsulService
from runner.networks.inventory.host import InventoryError

pytestmark = pytest.mark.long


def instance(node, *, status="passing", tags=("validator",), meta=None, service_address="172.17.0.2", **more):
    about = {"Node": node, "Datacenter": "dc1", "Address": "10.0.0.1", "Meta": {"rack": "r1"}, **more}
    return {
        "Node": {"TaggedAddresses": {"lan": "10.0.0.1", "wan": "192.0.2.1"}, **about},
        "Service": {"Service": "chain", "Address": service_address, "Tags": list(tags), "Meta": meta or {}},
        "Checks": [{"CheckID": "serfHealth", "Status": "passing"}, {"CheckID": "rpc", "Status": status}],
    }


@pytest.fixture
def server():
    """Return ``answers`` in order, repeating the last, and record the requests in ``asked``."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            url = urlsplit(self.path)
            http.asked.append((url.path, parse_qs(url.query, keep_blank_values=True), dict(self.headers)))
            if url.path == "/v1/catalog/services":
                code, body, headers = 200, {"consul": [], "chain": ["validator", "sentry"]}, {}
            else:
                code, body, headers = http.answers.pop(0) if len(http.answers) > 1 else http.answers[0]
            data = body.encode() if isinstance(body, str) else json.dumps(body).encode()
            self.send_response(code)
            for key, value in {"Content-Length": str(len(data)), **headers}.items():
                self.send_header(key, value)
            self.end_headers()
            self.wfile.write(data)

        def log_message(self, *arguments):
            pass

    http = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    http.asked, http.answers = [], [(200, [], {})]
    threading.Thread(target=http.serve_forever, daemon=True).start()
    yield http
    http.shutdown()
    http.server_close()


def read_machines(server, token="", **more):
    more = {"service": "chain", **more}
    return consul.read(ConsulService(address=f"127.0.0.1:{server.server_port}", **more), token)[1]


def test_each_node_of_a_service_is_discovered_once(server):
    server.answers = [
        (
            200,
            [
                instance("a", meta={"id": "1"}),
                instance("b"),
                instance("a", status="critical", tags=["sentry"]),
            ],
            {},
        )
    ]
    a, b = read_machines(server, "s3cret", datacenter="dc1", tags=["x", "y"], health="passing")
    assert (a.name, a.address, a.zone, a.groups) == ("a", "10.0.0.1", "dc1", ("validator", "sentry"))
    assert (a.labels, a.source) == ({"rack": "r1", "id": "1"}, "node a in dc1, critical")
    assert b.source == "node b in dc1, passing"
    ((path, query, headers),) = server.asked
    assert path == "/v1/health/service/chain"
    assert query == {"dc": ["dc1"], "tag": ["x", "y"], "passing": ["true"], "consistent": [""]}
    assert headers["X-Consul-Token"] == "s3cret"


def test_discovery_applies_the_zone_key_the_tagged_address_and_the_health_filter_from_its_settings(server):
    server.answers = [
        (200, [instance("a"), instance("b", status="critical"), instance("c", status="warning")], {})
    ]
    a, c = read_machines(server, zone="rack", tagged_address="wan", health="warning", user="admin")
    assert (a.name, a.zone, a.address, a.user) == ("a", "r1", "192.0.2.1", "admin")
    assert c.name == "c"
    assert [one.name for one in read_machines(server)] == ["a", "b", "c"]
    with pytest.raises(
        InventoryError, match=r"no metadata 'shelf' to read its zone from \(available: rack\)"
    ):
        read_machines(server, zone="shelf")
    assert read_machines(server, tagged_address="wan6")[0].address == ""


def test_request_is_retried_during_a_leader_election(server, monkeypatch):
    monkeypatch.setattr(consul, "AGAIN_S", 0.01)
    server.answers = [(500, "No cluster leader", {}), (429, "slow", {}), (200, [instance("a")], {})]
    assert [one.name for one in read_machines(server)] == ["a"]
    server.answers = [(500, "No cluster leader", {})]
    with pytest.raises(InventoryError, match="HTTP 500: No cluster leader"):
        read_machines(server)


def test_redirects_are_not_followed_so_the_token_does_not_leak(server):
    server.answers = [(302, "", {"Location": f"http://localhost:{server.server_port}/elsewhere"})]
    with pytest.raises(InventoryError, match="redirects are not followed"):
        read_machines(server, "s3cret")
    assert [path for path, _, _ in server.asked] == ["/v1/health/service/chain"]


@pytest.mark.parametrize(
    ("response", "how", "message"),
    [
        ((403, "Permission denied", {}), {}, r"\(Permission denied\): add token: {env: NAME}"),
        ((403, "ACL not found", {}), {"token": "x"}, "needs service:read and node:read"),
        ((500, "No path to datacenter", {}), {"datacenter": "mars"}, "unknown datacenter"),
        ((200, "<html>", {}), {}, "is not JSON"),
        ((200, {"a": 1}, {}), {}, "is not a list of nodes"),
        ((200, [{"Node": {"Node": "a"}, "Service": 1}], {}), {}, "unexpected format"),
        ((200, [], {}), {"tags": ["vip"]}, r"no instance with the tags vip \(its tags: validator, sentry\)"),
        (
            (200, [], {}),
            {"service": "chian"},
            r"no service 'chian' \(available: chain, consul; without a token",
        ),
        (
            (200, [], {consul.FILTERED: "true"}),
            {"service": "x", "token": "x"},
            "the token has no permission to see",
        ),
    ],
)
def test_denied_or_empty_response_gives_a_specific_error(server, response, how, message):
    server.answers = [response]
    with pytest.raises(InventoryError, match=message):
        read_machines(server, **how)


def test_unresponsive_server_gives_a_specific_error():
    with socket.create_server(("127.0.0.1", 0)) as mute:
        threading.Thread(target=lambda: mute.accept()[0].close(), daemon=True).start()
        service = ConsulService(address=f"http://127.0.0.1:{mute.getsockname()[1]}", service="chain")
        with pytest.raises(InventoryError, match="the server does not respond"):
            consul.read(service, "")


def test_discovery_works_against_a_real_consul_agent(tmp_path):
    if shutil.which("consul") is None:
        pytest.skip("get it by: micromamba create -p DIR -c conda-forge consul, with DIR/bin in PATH")
    free = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
    http, server, lan = (one.getsockname()[1] for one in free)
    for one in free:
        one.close()
    ports = {"http": http, "server": server, "serf_lan": lan, "serf_wan": -1, "dns": -1, "grpc": -1}
    services = [{"name": "chain", "tags": ["validator"], "meta": {"rack": "r7"}, "port": 26656}]
    (tmp_path / "agent.json").write_text(json.dumps({"ports": ports, "services": services}))
    command = [
        "consul",
        "agent",
        "-dev",
        "-node=testnet-1",
        "-bind=127.0.0.1",
        f"-config-file={tmp_path}/agent.json",
    ]
    with (tmp_path / "log").open("w") as log, subprocess.Popen(command, stdout=log, stderr=log) as agent:
        try:
            address = f"http://127.0.0.1:{http}"
            _await(f"{address}/v1/health/service/chain")
            (one,) = consul.read(ConsulService(address=address, service="chain", zone="rack"), "")[1]
            assert (one.name, one.address, one.zone, one.groups) == (
                "testnet-1",
                "127.0.0.1",
                "r7",
                ("validator",),
            )
            for more, message in {
                ("service", "chian"): "there is no service 'chian'",
                ("datacenter", "mars"): "unknown datacenter",
            }.items():
                service = ConsulService(**{"address": address, "service": "chain", more[0]: more[1]})
                with pytest.raises(InventoryError, match=message):
                    consul.read(service, "")
        finally:
            agent.terminate()


def _await(url, within_s=30):
    """Wait until the service is in the catalog."""
    end = time.monotonic() + within_s
    while time.monotonic() < end:
        try:
            with urllib.request.urlopen(url, timeout=2) as response:
                if json.load(response):
                    return
        except OSError:
            pass
        time.sleep(0.2)
    raise AssertionError("Consul did not start")


@pytest.mark.parametrize(("variable", "value"), [("SSL", "true"), ("ADDR", "https://127.0.0.1:{}")])
def test_the_token_is_not_sent_in_plain_text_if_the_environment_asks_for_tls(
    server, monkeypatch, variable, value
):
    monkeypatch.setenv(f"CONSUL_HTTP_{variable}", value.format(server.server_port))
    monkeypatch.setattr(consul, "TIMEOUT_S", 1)
    with pytest.raises(InventoryError):
        read_machines(server, token="secret-token")
    assert server.asked == []


def test_mutual_tls_uses_consuls_environment_variables(server, monkeypatch, tmp_path):
    pem, key = tmp_path / "certificate.pem", tmp_path / "key.pem"
    request = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=consul -addext subjectAltName=IP:127.0.0.1"
    subprocess.run([*request.split(), "-keyout", key, "-out", pem], check=True, capture_output=True)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=pem)
    context.load_cert_chain(pem, key)
    context.verify_mode = ssl.CERT_REQUIRED
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.answers = [(200, [instance("a")], {})]
    monkeypatch.setenv("CONSUL_HTTP_SSL", "1")
    with pytest.raises(InventoryError, match="CERTIFICATE_VERIFY_FAILED"):
        read_machines(server)
    for name, path in {"CACERT": pem, "CLIENT_CERT": pem, "CLIENT_KEY": key}.items():
        monkeypatch.setenv(f"CONSUL_{name}", str(path))
    assert [machine.name for machine in read_machines(server)] == ["a"]


@pytest.mark.parametrize("filtered", ["true", "false"])
def test_service_list_filtered_by_acls_is_reported_as_incomplete(server, filtered):
    server.answers = [(200, [instance("a")], {consul.FILTERED: filtered})]
    source, _ = consul.read(ConsulService(address=f"127.0.0.1:{server.server_port}", service="chain"), "x")
    assert ("incomplete" in source) == (filtered == "true")
