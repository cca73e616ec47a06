"""Pushes metrics to a Prometheus Pushgateway, for jobs that end before they can be scraped."""

from __future__ import annotations

from collections.abc import Callable

from runner.exporters.exporter import Exporter
from runner.exporters.http_client import authorization, parse_server_url, send_request
from runner.exporters.prometheus import CONTENT_TYPE, StoredMetrics

SECRETS = {"SEATRIAL_PUSHGATEWAY_LOGIN": "Basic", "SEATRIAL_PUSHGATEWAY_TOKEN": "Bearer"}


class Pushgateway(StoredMetrics):
    """Replaces the metric group at ``url``. Raises OSError if a credential cannot be read."""

    def __init__(self, url: str) -> None:
        super().__init__()
        self._url = url
        self._headers = {"Content-Type": CONTENT_TYPE, **authorization(SECRETS)}

    def _store(self, text: str) -> None:
        send_request("PUT", self._url, text.encode(), self._headers)


def pushgateway(where: str) -> Callable[[], Exporter]:
    """Push metrics to a Pushgateway, as the job ``seatrial``: ``pushgateway:URL``.

    Each push replaces the group, so give concurrent commands their own:
    ``URL/metrics/job/seatrial/instance/NAME``. To authenticate, set ``SEATRIAL_PUSHGATEWAY_LOGIN`` or
    ``SEATRIAL_PUSHGATEWAY_TOKEN``. Tested with Pushgateway 1.5.
    """
    url = parse_server_url(where, "expected a URL, such as pushgateway:http://HOST:9091", SECRETS)
    group = "" if "/metrics/job" in url.path else "/metrics/job/seatrial"
    return lambda: Pushgateway(where.rstrip("/") + group)
