"""Every URL that a user gives is refused at once if its port or host is malformed."""

import pytest
from pydantic import ValidationError

from runner.exporters.exporter import BadTarget
from runner.exporters.targets import exporter_of
from runner.networks.description import Ready
from runner.networks.inventory.config import ConsulService

MALFORMED = ["127.0.0.1:65536", "127.0.0.1:0", "127.0.0.1:http", f"127.0.0.1:{10**30}", "[::1:80"]


@pytest.mark.parametrize("server", [*MALFORMED, "$address:$port"])
def test_malformed_readiness_url_is_rejected(server):
    with pytest.raises(ValidationError):
        Ready(http=f"http://{server}/health")


@pytest.mark.parametrize("server", ["$address:$port_http", "$address:65535", "$address", "[::1]:80"])
def test_readiness_url_may_have_variables_or_no_port(server):
    assert Ready(http=f"http://{server}/health").http


@pytest.mark.parametrize("server", MALFORMED)
@pytest.mark.parametrize("scheme", ["", "https://"])
def test_malformed_consul_address_is_rejected(scheme, server):
    assert ConsulService(address=f"{scheme}127.0.0.1:8500", service="node")
    with pytest.raises(ValidationError):
        ConsulService(address=scheme + server, service="node")


@pytest.mark.parametrize("server", MALFORMED)
@pytest.mark.parametrize("target", ["pushgateway:{}", "otlp:{}", "pagerduty:{}", "webhook"])
def test_malformed_export_url_is_rejected(monkeypatch, target, server):
    def parse(url):
        monkeypatch.setenv("SEATRIAL_WEBHOOK_URL", url)
        return exporter_of(target.format(url))

    monkeypatch.setenv("SEATRIAL_PAGERDUTY_KEY", "k" * 32)
    assert parse("http://127.0.0.1:65535")
    with pytest.raises(BadTarget):
        parse(f"http://{server}")
