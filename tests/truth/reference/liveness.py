"""Reference semantics of ``progress`` and ``stalled``."""

from __future__ import annotations

import math

from tests.truth.expectations import Check
from tests.truth.reference.logic import BORDERLINE, FALSE, Truth, graded, unanimous
from tests.truth.reference.scope import Scope
from tests.truth.scripts import LONGEST_GAP

LOOK_BACK = 6
"""The look-back is 3 s, or three block intervals if those take longer."""
RANDOM_LOOK_BACK = 30
"""A chain with random intervals has halted after fifteen mean intervals without a block."""


def longest_look_back(scope: Scope) -> int:
    """Return an upper limit for the look-back: the interval is an estimate, and empty slots lengthen it."""
    if scope.script.pace:
        return RANDOM_LOOK_BACK
    interval = scope.script.block_ticks * (1.5 if scope.script.empty_every else 1)
    return max(LOOK_BACK, math.ceil(3 * interval)) + 1


def _heights(scope: Scope, check: Check, name: str, start: int, end: int) -> list[int]:
    key = name, check.fields["fact"]
    if key not in scope.cache:
        scope.cache[key] = [state[name].height(key[1]) for state in scope.states]
    return scope.cache[key][max(0, start) : end + 1]


def _onset(scope: Scope) -> int:
    """Return the first tick whose blocks count as progress in the window."""
    return {"during": scope.fault.start, "after": scope.fault.end}.get(scope.phase, 0)


def progress(scope: Scope, check: Check, tick: int) -> Truth:
    measure = _gain if "gain" in check.fields else _rate if "rate" in check.fields else _rises
    truth = scope.each(check, tick, lambda name: measure(scope, check, name, tick))
    # Under a fault, "tolerate" starts to count when the doubled stall time is over.
    waiting = scope.phase == "during" and tick < _onset(scope) + 2 * longest_look_back(scope)
    return (
        BORDERLINE
        if (truth == FALSE or "rate" in check.fields) and waiting and "tolerate" in scope.expectation.options
        else truth
    )


def is_single_jump(scope: Scope, check: Check) -> bool:
    """Return whether a check requires lasting progress of a node that rises only once after the fault."""
    if check.name != "progress" or check.fields.keys() & {"gain", "share"} or not is_plain(scope, check):
        return False
    if "rate" in check.fields and scope.within < LOOK_BACK:  # too short to measure a rate
        return False
    if scope.script.pace or scope.disturbed <= scope.script.last:
        return False
    targets = [
        n
        for n in scope.targets(check, scope.first)
        if not _was_stopped(scope, n, scope.first, scope.script.last)
    ]
    return any(len(set(_heights(scope, check, n, scope.first - 1, scope.script.last))) <= 2 for n in targets)


def _was_stopped(scope: Scope, name: str, start: int, tick: int) -> bool:
    """Return whether a fault, except the one that it recovers from, stopped the node in some ticks."""
    awaited = scope.occurrence.periods if scope.phase == "after" else ()
    stops = (p for p in scope.script.stops if name in p.nodes and p not in awaited)
    return any(start <= p.end + scope.script.startup + 1 and tick >= p.start for p in stops)


def _rises(scope: Scope, check: Check, name: str, tick: int) -> Truth:
    onset, look_back = _onset(scope), longest_look_back(scope)
    start = max(onset - 1, tick - look_back * (2 if scope.phase == "during" else 1))
    if _was_stopped(scope, name, start, tick):
        return BORDERLINE
    widest = _heights(scope, check, name, start, tick)
    if len(scope.periods) > 1 and name in scope.fault.nodes and len(set(widest)) > 1:
        return BORDERLINE  # it rises only between the flaps
    tolerated = scope.phase == "during" and "tolerate" in scope.expectation.options
    awaited = tolerated and tick < onset + look_back and len(set(widest[scope.first - start :])) == 1
    if awaited and not is_plain(scope, check):
        return BORDERLINE  # where progress is the failure, "tolerate" counts from the first rise
    if scope.phase == "during" and tick < onset + LOOK_BACK - 1 and tick < scope.last:
        return _rises(scope, check, name, min(scope.last, onset + LOOK_BACK - 1))
    # Under a fault, a pause counts once it reaches the doubled look-back or the end of the window.
    until = max(tick, min(scope.last, start + 2 * look_back)) if scope.phase == "during" else tick
    if _was_stopped(scope, name, tick, until) and until < start + 2 * look_back:
        return BORDERLINE  # it was stopped before its pause reached the resolution
    pause = _heights(scope, check, name, start, until)
    if scope.phase == "always" and not is_plain(scope, check):
        onset = scope.first  # a block from before the window does not refute "no progress" in it
    usual = LONGEST_GAP + 1 if scope.script.pace else LOOK_BACK - 1
    recent = _heights(scope, check, name, max(onset, tick - usual), tick)
    return graded(
        true=recent[-1] > recent[0] and widest == sorted(widest),
        false=len(set(pause)) == 1 and len(widest) > look_back,
    )


def _gain(scope: Scope, check: Check, name: str, tick: int) -> Truth:
    onset = _onset(scope) or scope.first
    if _was_stopped(scope, name, onset, tick):
        return BORDERLINE
    bases = _heights(scope, check, name, onset - 1 - scope.resolution, onset + 1 + scope.resolution)
    ends = _heights(scope, check, name, tick - scope.resolution, tick + 1)
    # A gain that was reached is a witness, even if a rollback undid it.
    peak = max(ends + _heights(scope, check, name, onset, tick))
    gains = min(ends) - max(bases), peak - min(bases)
    return unanimous(gain >= check.fields["gain"] for gain in gains)


def _rate(scope: Scope, check: Check, name: str, tick: int) -> Truth:
    script, onset, look_back = scope.script, _onset(scope), longest_look_back(scope)
    measured_at = max(tick, onset + look_back)
    if _was_stopped(scope, name, tick - 3 * look_back, measured_at) or onset + look_back > scope.last:
        return BORDERLINE
    if scope.phase == "after":  # the speed is measured from the first rise
        before, *later = _heights(scope, check, name, onset - 1, tick)
        onset += next((i for i, height in enumerate(later) if height != before), 0)
        if tick < onset + look_back:
            return BORDERLINE
    tick = max(tick, onset + look_back)
    required_rate = int(check.fields["rate"][:-1]) / 100 * script.burst / script.block_ticks
    longest_span = max(3 * look_back, math.ceil(4 / required_rate))
    heights = _heights(scope, check, name, max(onset - 1, tick - longest_span), tick)
    gains = [(heights[-1] - heights[-1 - span], span) for span in range(LOOK_BACK - 1, len(heights))]
    # Under a fault, a pause that ends inside the window may be twice as long, or as long as two blocks take.
    allowance = max(2 * look_back, math.ceil(2 / required_rate))
    is_paused = len(set(heights)) == 1 and len(heights) <= allowance and scope.phase == "during"
    if is_paused and len(set(_heights(scope, check, name, tick, min(scope.last, onset + allowance)))) > 1:
        return BORDERLINE
    # The usual speed is measured over a few blocks, so it is only known to about a quarter.
    return graded(
        true=all(gain >= 1.25 * required_rate * span for gain, span in gains),
        false=all(gain == 0 or gain + script.burst < 0.75 * required_rate * span for gain, span in gains),
    )


def stalled(scope: Scope, check: Check, tick: int) -> Truth:
    look_back, allowed = longest_look_back(scope), check.fields.get("gain", 0)

    def one(name: str) -> Truth:
        if scope.phase == "during" and _was_stopped(scope, name, scope.first, tick):
            return BORDERLINE  # it catches up after its restart
        if (
            scope.phase == "always"
            and not is_plain(scope, check)
            and _was_stopped(scope, name, tick - look_back, tick)
        ):
            return BORDERLINE  # the time in which it was stopped is no stall
        if len(scope.periods) > 1:  # blocks between two flaps do not count
            began = max(p.start for p in scope.periods if p.start <= tick) + scope.within
            heights = _heights(scope, check, name, began, tick)
            rose = (
                heights == sorted(heights) and heights[-1] - heights[0] > allowed and is_plain(scope, check)
            )
            return FALSE if rose else BORDERLINE
        if scope.phase == "after":
            earliest, latest = tick - look_back, max(scope.first, tick - LOOK_BACK + 1)
        elif not is_plain(scope, check):  # a stall is the defect, wherever in the window it is
            earliest, latest = max(scope.first - 1, tick - look_back), max(scope.first, tick - LOOK_BACK + 1)
        else:
            earliest, latest = scope.first - 1, scope.first
        while latest < tick and scope.states[latest][name].starting:  # it cannot report a baseline yet
            latest += 1
        widest = _heights(scope, check, name, earliest, tick)
        narrowest = _heights(scope, check, name, latest, tick)
        if scope.phase == "after":  # a restarted node has to be watched for the whole look-back
            lasted = all(scope.is_live(name, k) for k in range(earliest, tick))
        else:
            lasted = len(widest) > look_back or (scope.last - earliest > look_back and is_plain(scope, check))
        return graded(
            true=lasted and max(widest) - min(widest) <= allowed,
            false=narrowest[-1] - narrowest[0] > allowed and widest == sorted(widest),
        )

    return scope.each(check, tick, one)


def is_plain(scope: Scope, check: Check) -> bool:
    """Return whether a target that complies can only help the expectation to hold."""
    limited = str(check.fields.get("share")).startswith(("exactly", "at most"))
    return not (limited or check.negated or scope.expectation.negated)
