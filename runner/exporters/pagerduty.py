"""Pages on-call staff about violated verdicts and unhealed faults (PagerDuty Events API v2).

https://developer.pagerduty.com/docs/events-api-v2/trigger-events/
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from hashlib import sha256

from runner.exporters.exporter import BadTarget, Exporter
from runner.exporters.notifications import Notice
from runner.exporters.webhooks import Body, Webhook, required_secret
from runner.redaction import register
from runner.urls import split_url

URL = "https://events.pagerduty.com"
KEY = "SEATRIAL_PAGERDUTY_KEY"
MAX_SUMMARY, MAX_DEDUP_KEY = 1024, 255
"""PagerDuty's length limits, in characters."""
MIN_DRAIN_S = 90.0
"""How long an undelivered page delays the command's exit. PagerDuty's rate limit is per minute."""


def pages(notices: Sequence[Notice], key: str) -> Iterable[Body]:
    """Yield a PagerDuty event for each notice that triggers or resolves an incident.

    Repeated violations of a scenario share one incident. Unhealed faults open one incident per run, which is
    resolved once they are healed.
    """
    for notice in notices:
        if notice.event == "verdict" and notice.about["verdict"] == "violated":
            yield _event(notice, key, "trigger", f"seatrial violated {notice.scenario}", "error")
        elif notice.event in ("left-behind", "undone"):
            action = "trigger" if notice.event == "left-behind" else "resolve"
            yield _event(notice, key, action, f"seatrial left behind {notice.run}", "critical")


def pagerduty(where: str) -> Callable[[], Exporter]:
    """Page on a violated verdict and on a failure to heal: ``pagerduty[:URL]``.

    Set ``SEATRIAL_PAGERDUTY_KEY`` to an integration key for the Events API v2. Outside the US service region,
    add the endpoint, such as ``https://events.eu.pagerduty.com``. Repeated violations of a scenario share one
    incident. An incident about an unhealed fault resolves once the fault is healed. Tested with a mock
    server.
    """
    url = split_url(where or URL)
    if url.scheme not in ("http", "https") or not url.hostname or "@" in url.netloc or url.query:
        raise BadTarget(
            "expected 'pagerduty' alone or with a URL, such as pagerduty:https://events.eu.pagerduty.com"
        )
    key = register(required_secret(KEY))
    path = url.path.rstrip("/") or "/v2/enqueue"
    return lambda: Webhook(
        f"{url.scheme}://{url.netloc}{path}", lambda notices: pages(notices, key), min_drain_s=MIN_DRAIN_S
    )


def _event(notice: Notice, key: str, action: str, dedup_key: str, severity: str) -> Body:
    """Build a PagerDuty event. ``key`` is the integration key, and ``dedup_key`` names the incident."""
    if len(dedup_key) > MAX_DEDUP_KEY:
        dedup_key = f"seatrial {sha256(dedup_key.encode()).hexdigest()}"
    return {
        "routing_key": key,
        "event_action": action,
        "dedup_key": dedup_key,
        "client": "Seatrial",
        "payload": {
            "summary": notice.text[:MAX_SUMMARY],
            "source": notice.run,
            "severity": severity,
            "timestamp": notice.time,
            "component": notice.scenario,
            "class": notice.event,
            "custom_details": {"run": notice.run, "seed": notice.seed, **notice.about},
        },
    }
