"""The predicate that checks the result of a Chaos Toolkit probe against its tolerance."""

from __future__ import annotations

import json
from functools import cached_property
from math import inf
from typing import TYPE_CHECKING, Any, Literal

from pydantic import Field

from faults.chaostoolkit_fields import ActivityFields, key_of
from faults.probe_tolerance import ToleranceField
from runner.predicates.evidence import Coverage, Evidence, Gap
from runner.predicates.predicate import Predicate

if TYPE_CHECKING:
    from runner.predicates.fact_history import Reply
    from runner.predicates.view import View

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
        """Use the latest response requested inside the window, unless the next one is overdue.

        A reply's ``t`` is its arrival time. ``met`` is whether it meets the tolerance, or None if the probe
        failed with the error ``why``.
        """
        name, now = self.activity["name"], view.now.t
        from runner.predicates.fact_history import Replies  # slow to import, and the parser does not need it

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
        if requested_at <= now and silent_s > timeout_s:
            return _unanswered(f"{name} did not respond for {silent_s:.1f} s")
        if last_reply.met is None:
            return _unanswered(f"probe {name} failed: {last_reply.why or 'no reason is known'}")
        summary = f"{name} returned {shown(last_reply.output)}"
        counterexample = "" if last_reply.met else f"{summary}, not {shown(self.tolerance)}"
        reply_count = replies.count(min(view.since, last_reply.requested_at), now)
        return Evidence(
            summary=summary,
            counterexample=counterexample,
            coverage=(Coverage(f"responses of {name}", reply_count),),
        )


def _response_timeout_s(previous: Reply | None) -> float:
    """Return the time that a probe's next response may take, given its previous one.

    The first response may take ``FIRST_S`` seconds. A later one may take the minimum timeout ``OPEN_S``, or
    the previous call's duration multiplied by the factor ``LATE`` if that is longer.
    """
    if previous is None:
        return FIRST_S
    if previous.met is None:  # the call failed, so its duration sets no precedent
        return OPEN_S
    return max(OPEN_S, LATE * previous.took_s)


def _next_call(last_reply: Reply, next_reply: Reply | None, recorded_until: float) -> tuple[float, float]:
    """Return when the probe's call after ``last_reply`` began, and for how long it went unanswered.

    The call began at most ``EVERY_S`` after that reply's arrival. Without a ``next_reply``, it counts as
    unanswered until ``recorded_until``, the time up to which a reply would have been recorded.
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
