"""The predicate that checks the result of a Chaos Toolkit probe against its tolerance.

The latest result of a call that started inside the window counts. Before the first, a sample counts only if
another predicate is violated in it. If the next call is overdue, the probe is unknown from the start of that
call, whatever it returns.
"""

from __future__ import annotations

import json
from functools import cached_property
from math import inf
from typing import TYPE_CHECKING, Any, Literal

from pydantic import Field

from faults.chaostoolkit_fields import ActivityFields, key_of
from faults.probe_tolerance import ToleranceField
from runner.evidence.findings.evidence import Coverage, Evidence, Gap
from runner.predicates.predicate import Predicate

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.evidence.observed.fact_history import Reply

EVERY_S = 1.0
"""The maximum delay between a probe's response and its next call."""
OPEN_S = 2.0
"""The response time that is always tolerated."""
LATE = 2
"""The tolerated response time as a multiple of the previous one, if that exceeds ``OPEN_S``."""
FIRST_S = 4.0
"""The time allowed for the first response."""


class Probe(Predicate, ActivityFields, name="probe"):
    """Checks that the result of a Chaos Toolkit probe meets its ``tolerance``. Both use Chaos Toolkit syntax.

    The probe runs once a second, one call at a time, outside the nodes. Chaos Toolkit substitutes ``${name}``
    from its ``configuration`` and the scenario's parameters. The result is unknown if the probe raises an
    exception or exceeds its ``timeout`` (default: 10 seconds). Requires ``--allow-exec``.
    """

    type: Literal["probe"] = "probe"
    """Chaos Toolkit activity type, which is always ``probe``."""
    tolerance: ToleranceField = Field(description="the accepted result, such as 200 or [1, 5]")
    """Accepted result in Chaos Toolkit syntax, such as ``200`` or ``[1, 5]``."""

    @property
    def activity(self) -> dict[str, Any]:
        """The definition passed to Chaos Toolkit: the declared fields, with ``name`` and ``type``."""
        return self.to_toolkit_dict("probe", self.type)

    @cached_property
    def key(self) -> str:
        """The probe's key in the journal. Identical probes share a key."""
        return key_of(self.activity)

    def toolkit_probes(self) -> dict[str, dict[str, Any]]:
        """Map this probe's journal key to its Chaos Toolkit definition, for the engine to poll."""
        return {self.key: self.activity}

    def examine(self, view: View) -> Evidence:
        """Check whether the probe's latest response meets the tolerance.

        The result is unknown if the window has no response yet, if the next response is overdue, or if the
        probe failed with an error.
        """
        name, now = self.activity["name"], view.now.t
        from runner.evidence.observed.fact_history import (
            Replies,  # slow to import, and the parser does not need it
        )

        replies = view.memory.replies.get(self.key, Replies())
        last_reply, next_reply = replies.around(now)
        timeout_s = _response_timeout_s(last_reply)
        # A response that was requested before the window is outdated, except in ``before``: the network is
        # stable until the first fault.
        if last_reply is None or (last_reply.requested_at < view.since and view.phase != "before"):
            if now - view.since > EVERY_S + timeout_s:
                return _unanswered(f"{name} has not responded for {now - view.since:.1f} s")
            return Evidence(pending=Gap(f"{name} has not responded yet", "lengthen the window"))
        requested_at, silent_s = _next_call(last_reply, next_reply, recorded_until=max(now, replies.until))
        is_next_overdue = requested_at <= now and silent_s > timeout_s
        if is_next_overdue:
            return _unanswered(f"{name} did not respond for {silent_s:.1f} s")
        meets_tolerance = last_reply.met
        if meets_tolerance is None:  # the probe failed
            return _unanswered(f"probe {name} failed: {last_reply.why or 'no reason is known'}")
        summary = f"{name} returned {shown(last_reply.output)}"
        counterexample = "" if meets_tolerance else f"{summary}, not {shown(self.tolerance)}"
        reply_count = replies.count(min(view.since, last_reply.requested_at), now)
        return Evidence(
            summary=summary,
            counterexample=counterexample,
            coverage=(Coverage(f"responses of {name}", reply_count),),
        )


def _response_timeout_s(previous: Reply | None) -> float:
    """Return how long to wait for a probe's next response before it counts as overdue.

    The first response gets a fixed time, ``FIRST_S``. Later ones get at least ``OPEN_S``, and a slow probe
    gets more. For example, after a call that took 3 s, the next may take ``LATE`` times 3 s.
    """
    if previous is None:
        return FIRST_S
    has_failed = previous.met is None
    if has_failed:  # its duration says nothing about a normal call
        return OPEN_S
    return max(OPEN_S, LATE * previous.took_s)


def _next_call(last_reply: Reply, next_reply: Reply | None, recorded_until: float) -> tuple[float, float]:
    """Estimate the probe's call after ``last_reply``, so that the caller can detect a hanging probe.

    Return (the call's start time, the seconds for which it got no response). The journal has only replies,
    but a new call starts at most ``EVERY_S`` after the last reply arrived. If there is no ``next_reply``,
    that call was still waiting at ``recorded_until``, the end of the observations.
    """
    requested_at = min(last_reply.t + EVERY_S, next_reply.requested_at if next_reply else inf)
    silent_until = next_reply.t if next_reply else recorded_until
    return requested_at, silent_until - requested_at


def _unanswered(text: str) -> Evidence:
    return Evidence(gaps=(Gap(text, "check that the probe's provider works and responds within 2 s"),))


def shown(value: Any) -> str:
    """Summarize a probe's output, leading with the HTTP or exit status if there is one."""
    if isinstance(value, dict) and "status" in value:
        detail = str(value.get("stderr") or value.get("stdout") or value.get("body") or "").strip()
        return f"status {value['status']}" + (f" ({detail[:80]})" if detail else "")
    text = value if isinstance(value, str) else json.dumps(value)
    return text if len(text) <= 120 else text[:117] + "..."
