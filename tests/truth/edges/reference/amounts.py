"""Whether a leak or a slow tail exceeds its limit."""

from __future__ import annotations

from collections.abc import Sequence

from tests.truth.edges.monitor import Poll
from tests.truth.edges.reference.liveness import EDGE_S, RESOLUTION_S, blur_s, has_left
from tests.truth.edges.scenarios import LATENCY_S, PERCENTILE
from tests.truth.edges.scripts import BEGIN, LEAK_LIMIT, Script
from tests.truth.edges.store import Request

LONGEST_PEAK_S = 6.0


def stays_bounded(script: Script, phase: str, responses: Sequence[Poll]) -> bool | None:
    if script.size <= LEAK_LIMIT:
        return True
    exceeded = script.at + script.rise_s * (LEAK_LIMIT + 1) / script.size
    end = script.closes if phase == "after" else script.over - LONGEST_PEAK_S * bool(script.spells)
    seen = exceeded + blur_s(script)
    for start, until in sorted((script.stall, *script.pauses.values())):
        if start < seen and exceeded < until:
            seen = until + blur_s(script)
    return False if seen < end and not has_left(script) and _shows_its_level(script, responses) else None


def _shows_its_level(script: Script, responses: Sequence[Poll]) -> bool:
    """Return whether the level between two peaks was read twice. A single reading may be an outlier."""
    if not (peaks := script.spells):
        return True
    if script.lag_s > RESOLUTION_S and script.node == "n3":
        return False
    between = [one for one in responses if peaks.length_s < one.read - peaks.first < peaks.period_s]
    return script.gauge != "x" or len(between) > 1


def meets_percentile(script: Script, requests: Sequence[Request]) -> bool | None:
    if script.size < 0.9 * LATENCY_S or script.at > script.heal:
        return True
    sent = [one for one in requests if BEGIN <= one.sent < script.heal]
    judged = [one for one in sent if one.node != "n3" or script.step == "link"]
    inside = (one for one in judged if one.sent > BEGIN + EDGE_S and one.answered < script.heal - EDGE_S)
    slow = sum(one.answered - one.sent > 1.1 * LATENCY_S for one in inside)
    return False if slow > len(judged) * (100 - PERCENTILE) / 100 else None
