"""The request that an HTTP readiness check sends."""

from types import SimpleNamespace

import pytest

from faults.fault import NodeInfo
from runner.networks.description import Ready
from runner.networks.readiness import unready


@pytest.mark.parametrize(
    ("suffix", "target"),
    [
        ("", "/"),
        ("/health", "/health"),
        ("/health?serializable=true&exclude=a%20b", "/health?serializable=true&exclude=a%20b"),
        ("?ready=1#fragment", "/?ready=1"),
    ],
)
def test_an_http_check_requests_the_path_and_query_string(suffix, target):
    def request(do, *, gets, **_):
        return {get["key"]: {"status": 200 if get["path"] == target else 404} for get in gets}

    driver = SimpleNamespace(nodes=[NodeInfo("n1", "nodes", 1)], link=SimpleNamespace(request=request))
    assert unready(driver, Ready(http=f"http://$address:8080{suffix}"), ["n1"], {}) == []
