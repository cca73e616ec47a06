"""Chat notifications through the incoming webhooks of Slack, Mattermost and Rocket.Chat.

Names and reasons come from users and nodes, so they must not trigger mentions or markup.

For Slack, ``&``, ``<`` and ``>`` are escaped as entities and ``mrkdwn`` is disabled
(https://docs.slack.dev/messaging/formatting-message-text).

Mattermost and Rocket.Chat have no such option, so the text is sent as a code block. They interpret some
tokens even there (``<!channel>``, ``@all``), so a zero-width space is inserted into those.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Sequence

from runner.exporters.exporter import Exporter
from runner.exporters.notifications import Notice
from runner.exporters.webhooks import Body, Webhook, address

MAX_LINES, MAX_CHARACTERS = 12, 3600
"""The limits per message. The strictest service accepts 4000 characters."""
BURST_SIZE, EVERY_S = 6, 60.0
"""The rate limit: the burst size, then the interval between batched messages."""
ZERO_WIDTH_SPACE = "\u200b"


class RateLimiter:
    """A token-bucket rate limiter. Notices that arrive while throttled go into the next message."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._tokens, self._refilled_at = float(BURST_SIZE), clock()

    def rest_s(self) -> float:
        """Consume a token and return 0, or return the seconds until a token is available."""
        now = self._clock()
        self._tokens = min(self._tokens + (now - self._refilled_at) / EVERY_S, BURST_SIZE)
        self._refilled_at = now
        if self._tokens < 1:
            return (1 - self._tokens) * EVERY_S
        self._tokens -= 1
        return 0.0


def message(notices: Sequence[Notice]) -> str:
    """Combine notices into one message; if too many, keep the most important and recent."""
    # Sort the indexes by priority, then by recency, and show the last ones in their original order.
    ranked = sorted(range(len(notices)), key=lambda i: (_priority(notices[i]), i))
    shown = [notices[i] for i in sorted(ranked[-MAX_LINES:])]
    lines = [_truncate(notice.text, MAX_CHARACTERS // len(shown)) for notice in shown]
    omitted = len(notices) - len(shown)
    return "\n".join([f"({omitted} more)", *lines] if omitted else lines)


def _priority(notice: Notice) -> int:
    """Return a notice's priority: 2 if it needs attention, 0 for routine progress, and 1 otherwise."""
    if notice.event in ("left-behind", "gate", "stopped") or notice.about.get("verdict") == "violated":
        return 2
    return 0 if notice.event.startswith(("run-", "fault-")) else 1


def slack(where: str) -> Callable[[], Exporter]:
    """Post to the incoming webhook in ``SEATRIAL_SLACK_URL``: ``slack[:VARIABLE]``.

    For a second channel, name another variable: ``--export slack --export slack:TEAM_URL``. The messages
    report the events of ``webhook``. After six messages, updates are batched into one per minute. Names and
    reasons are escaped, so they cannot produce mentions, links or markup. Tested with a mock server.
    """
    return _target("slack", where, _slack_body)


def mattermost(where: str) -> Callable[[], Exporter]:
    """Post like ``slack``, to the webhook in ``SEATRIAL_MATTERMOST_URL``: ``mattermost[:VARIABLE]``."""
    return _target("mattermost", where, lambda text: {"text": _as_code_block(text)})


def rocketchat(where: str) -> Callable[[], Exporter]:
    """Post like ``slack``, to the webhook in ``SEATRIAL_ROCKETCHAT_URL``: ``rocketchat[:VARIABLE]``."""
    return _target("rocketchat", where, lambda text: {"text": _as_code_block(text), "parseUrls": False})


def _target(kind: str, url_variable: str, body: Callable[[str], Body]) -> Callable[[], Exporter]:
    """Return the factory of a rate-limited chat webhook. ``body`` builds the payload from a message."""
    url = address(kind, url_variable, f"SEATRIAL_{kind.upper()}_URL")

    def bodies(notices: Sequence[Notice]) -> Iterable[Body]:
        return [body(message(notices))] if notices else []

    return lambda: Webhook(url, bodies, rest_s=RateLimiter().rest_s)


def _slack_body(text: str) -> Body:
    """Build a Slack payload with the text escaped, and without markup or link previews."""
    escaped = text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    return {"text": escaped, "mrkdwn": False, "unfurl_links": False, "unfurl_media": False}


def _as_code_block(text: str) -> str:
    """Wrap the text in a code block, with zero-width spaces that disable mentions and markup."""
    escaped = re.sub(r"[@#<`](?=\S)", lambda mark: mark[0] + ZERO_WIDTH_SPACE, text)
    return f"```text\n{escaped}\n```"


def _truncate(line: str, limit: int) -> str:
    return line if len(line) <= limit else f"{line[: limit - 1]}…"
