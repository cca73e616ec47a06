"""Whether a lapse breaks a window, and which recovery times are right."""

from __future__ import annotations

from itertools import pairwise
from math import inf

from tests.truth.edges.scenarios import FAILOVER_S
from tests.truth.edges.scripts import BEGIN, LASTING, NEVER, ROUND_S, SERVICE, Script

EDGE_S, RESOLUTION_S, GRACE_S = 0.3, 2.0, 10.0
AVERAGED_REQUESTS = 11


def blur_s(script: Script) -> float:
    """Return how long a change can take to appear in a sample."""
    slowest_s = max(script.poll_s.values())
    return script.every_s + slowest_s + ROUND_S * (slowest_s > 0.45) + script.lag_s * (script.lag_s > 2)


def has_left(script: Script) -> bool:
    return (script.step, script.node) == ("leave", "n3") and script.topic != "halt"


def holds_throughout(script: Script, phase: str) -> bool | None:
    start, end = (0.0, script.over) if phase == "always" else (BEGIN, _last_change(script))
    if _is_unnoticeable(script) or script.at > max(end, script.ended) + ROUND_S:
        return True
    start += EDGE_S + FAILOVER_S * (script.topic == "halt")
    waits = 2 if phase == "during" and script.has_chain else 1
    needed_s = waits * _notice_s(script) + blur_s(script) + RESOLUTION_S * (script.topic == "silence")
    start, end = max(start, script.at), min(end - EDGE_S, script.until)
    exempt_from, exempt_until = _exemption(script)
    owed_s = max(min(end, exempt_from) - start, end - max(start, exempt_until))
    return False if owed_s > needed_s and not _may_be_excused(script) else None


def recovers(script: Script, *, is_last: bool = True) -> bool | None:
    if _is_unnoticeable(script) or script.until + _settle_s(script) < script.deadline:
        return True
    noticed = script.at + _notice_s(script) + blur_s(script)
    if not is_last or (_may_be_excused(script) and not _outlasts_later_pause(script, noticed)):
        return None
    is_long = min(script.until, script.over) > noticed + RESOLUTION_S + blur_s(script)
    is_late = script.until > script.deadline + blur_s(script)
    return False if (is_long or script.until > script.over) and is_late and noticed < script.closes else None


def is_available(script: Script, *, only_in_faults: bool = False) -> bool | None:
    if script.lasts_s + script.block_s + blur_s(script) < script.within_s:
        return True
    timers = [BEGIN, _last_change(script)] if script.has_during else []
    periods = [*pairwise(timers)]
    if not only_in_faults:
        periods.append((script.ended + script.boot_s + blur_s(script), script.over))
    longest_s = max((min(b, script.until) - max(a, script.at) for a, b in periods), default=0.0)
    is_long = longest_s > script.within_s + blur_s(script) + script.every_s  # polls blur both ends
    return False if is_long and not script.is_disturbed else None


def recovery_range_s(script: Script, phase: str) -> tuple[float, float]:
    """Return the limits of the recovery or failover time of an expectation that held."""
    opens, closes = (BEGIN, _last_change(script)) if phase == "during" else (script.ended, script.closes)
    if script.is_disturbed or has_left(script):
        return 0.0, inf
    limit_s = FAILOVER_S if phase == "during" else script.within_s
    if script.is_healthy or script.node == script.waived_node:
        return 0.0, limit_s
    relapse_s = _notice_s(script) + blur_s(script) + (RESOLUTION_S + script.every_s) * (phase == "after")
    counts = (
        script.lasts_s + script.block_s * (script.topic == "halt") > relapse_s
        and script.until + _settle_s(script) < closes
    )
    low_s = script.until - opens - blur_s(script) if counts else 0.0
    return low_s, max(limit_s, script.until - opens + _settle_s(script))


def _last_change(script: Script) -> float:
    return script.heal if script.step in LASTING else max(one.due for one in script.outages.values())


def _notice_s(script: Script) -> float:
    """Return how long a lapse lasts before the condition is false: the stall time, or the averaged period."""
    if script.topic in SERVICE:
        return 3 * AVERAGED_REQUESTS / script.rate + script.size
    if script.topic in ("halt", "lag"):
        return 3 * max(1.0, script.every_s, min(script.stated_block_s, script.block_s + blur_s(script)))
    return 0.0


def _settle_s(script: Script) -> float:
    if script.topic in SERVICE:
        return _notice_s(script)
    return blur_s(script) + (script.block_s + blur_s(script)) * script.has_chain


def _is_unnoticeable(script: Script) -> bool:
    return script.topic == "halt" and script.lasts_s + script.block_s + blur_s(script) < _notice_s(script)


def _may_be_excused(script: Script) -> bool:
    return has_left(script) or script.spells is not None or (script.is_disturbed and script.lasts_s < inf)


def _outlasts_later_pause(script: Script, noticed: float) -> bool:
    """Return whether a node failed before a pause, and missed the deadline even without that time."""
    later = script.later
    if not later or later.kind != "pause" or script.stall != NEVER or script.spells or has_left(script):
        return False
    paused_s = later.end - later.start
    is_late = script.until > max(script.deadline + paused_s, later.end + RESOLUTION_S) + blur_s(script)
    return is_late and script.at < script.ended and noticed < later.start


def _exemption(script: Script) -> tuple[float, float]:
    """Return when the step may excuse the defective node."""
    node = "n1" if script.topic in ("halt", "slowdown") else script.node
    if own := script.outages.get(node):
        has_started = script.topic == "flag" or script.at > own.listens + blur_s(script)
        return own.signalled - ROUND_S, own.listens + (blur_s(script) if has_started else GRACE_S)
    if script.topic == "isolation" and script.outages:  # a single running node has no peer to connect to
        return BEGIN - ROUND_S, script.ended + script.boot_s + blur_s(script)
    paused, resumed = script.pauses.get(node, NEVER)
    return paused - ROUND_S, resumed + ROUND_S
