"""The bounds of each expectation's windows, from actual rather than planned fault times.

``during`` leaves out the samples of its first and last 0.3 s, and any whose responses came after the heal.
Forbidden events, such as crashes and reorgs, count from the fault's command until 0.1 s before its heal. Its
``within`` allows forbidden log lines, changes and gaps until the window opens. It allows no safety failure,
and a possible one is unknown. Required lines and ``gain`` count from the fault's start.

If ``until`` ends a fault before ``within`` has passed, the window begins with the sample that met ``until``.
It holds if the condition had failed before and is met from then on, and is unknown otherwise.

After a ``crash_point``, or a ``churn`` that ends with a join, the deadline counts from the last start, but
the window still closes ``within`` plus ``hold`` after the step.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from math import inf

from runner.evidence.findings import advice
from runner.evidence.findings.share import names
from runner.evidence.findings.spans import Span
from runner.judge.excuses.other_faults import EDGE_S, other_faults
from runner.judge.verdict.outcome import LET_FINISH, abnormal_end
from runner.judge.windows.frame import Frame
from runner.judge.windows.ramps import covers_ramps, ramp_caveats
from runner.scenario.checks.windows import CHECK_WITHIN_S, HOLD_S, window_times, within_and_hold
from runner.scenario.model import Expectation
from runner.state.index import JournalIndex
from runner.state.occurrences import Occurrence
from runner.verification.claim import instantaneous_claims
from runner.verification.fault_verification import Proof
from runner.verification.result import TOLERANCE_S
from runner.verification.storage import last_crash_restart

NOT_STEADY = (
    "the steady state was never reached",
    f"check the nodes' logs, or {advice.LONGER_START}",
)
CALL = "the call to expect()"


def frames_of(
    expectation: Expectation,
    index: JournalIndex,
    proofs: Mapping[str, Proof],
    units: Mapping[str, float],
    rolling: Collection[str] = (),
) -> Iterator[Frame]:
    """Yield the windows of an expectation.

    ``before``, ``always`` and ``after: faults`` have one window. Others have one per occurrence of their
    step. ``proofs`` has each fault occurrence's measurements, ``units`` the seconds of units such as a slot,
    and ``rolling`` the steps that have ``roll``.
    """
    # A check is an expectation that a client added to the live run by calling ``expect()``.
    is_check = expectation.name in index.checks and expectation.phase in ("during", "after")
    build_frames = _check_frames if is_check else _frames
    for frame in build_frames(expectation, index, proofs, units, rolling):
        tolerate_s = expectation.tolerate.seconds(units) if expectation.tolerate else 0.0
        yield completed(
            replace(frame, tolerate_s=tolerate_s), expectation, index, () if is_check else rolling
        )


def completed(frame: Frame, expectation: Expectation, index: JournalIndex, rolling: Collection[str]) -> Frame:
    """Add to a window's bounds what applies to the whole run: its sampling, its end and its other faults."""
    sample_s = index.every()
    is_cut_short = index.closed < frame.closes - sample_s and expectation.phase in ("during", "after")
    frame = replace(
        frame,
        zero=index.start,
        sample_s=sample_s,
        ran_to_plan=expectation.phase != "always" or index.end_reason in ("plan", "end"),
        run_end=index.closed,
        stall_s=float(index.learnt.get("hold_s") or HOLD_S),
        cut_short=(abnormal_end(index) or "the run ended") if is_cut_short else "",
    )
    for one in index.occurrences.values() if expectation.phase == "after" else ():
        if one.step in rolling and one.unreached and frame.occurrence in (one.name, "faults"):
            frame = replace(frame, unfinished=f"'{one.name}' never reached {names(sorted(one.unreached))}")
    return frame.among(frame.others)


def _frames(
    expectation: Expectation,
    index: JournalIndex,
    proofs: Mapping[str, Proof],
    units: Mapping[str, float],
    rolling: Collection[str],
) -> Iterator[Frame]:
    if expectation.phase == "before":
        yield _before(expectation, index, units)
    elif expectation.phase == "always":
        yield _always(index)
    elif expectation.of == "faults":
        yield after_frame(expectation, index, [*proofs.values()], "faults", units)
    else:
        occurrences = [
            occurrence
            for occurrence in index.occurrences.values()
            if expectation.of in (occurrence.step, occurrence.name)
        ]
        if not occurrences:
            yield _no_window(
                expectation.of, f"'{expectation.of}' was never started", "check the step's 'at' or 'when'"
            )
        for occurrence in occurrences:
            if expectation.phase == "during":
                yield _during(
                    expectation, index, proofs[occurrence.name], units, rolls=occurrence.step in rolling
                )
            else:
                yield after_frame(expectation, index, [proofs[occurrence.name]], occurrence.name, units)


def as_checked(expectation: Expectation, index: JournalIndex) -> Expectation:
    """Return an expectation as it is judged: a ``check`` before any fault has a deadline, like ``after``."""
    is_pre_fault_check = expectation.phase == "before" and expectation.name in index.checks
    return replace(expectation, phase="after", of="") if is_pre_fault_check else expectation


def _check_frames(
    expectation: Expectation,
    index: JournalIndex,
    proofs: Mapping[str, Proof],
    units: Mapping[str, float],
    rolling: Collection[str],
) -> Iterator[Frame]:
    """Yield the windows of an expectation that a client added to a live run by calling ``expect()``.

    If the client gave ``within``, that time counts from the last start or end of a fault, so that a late call
    does not extend the deadline. For example, with a heal at 10 s, a call at 14 s and ``within: 5s``, the
    deadline is at 15 s. Without ``within``, a default time counts from the call.

    In both cases, the network is watched for ``within`` plus ``hold`` after the call. ``rolling`` names the
    steps that have ``roll``.
    """
    called_at = index.checks[expectation.name]
    ended_faults = {
        occurrence.name
        for occurrence in index.occurrences.values()
        if occurrence.end is not None and occurrence.end <= called_at
    }
    # By default, a ``during`` check holds for twice the stall time that the steady state showed.
    stall_s = float(index.learnt.get("hold_s") or HOLD_S)
    within_s, hold_s = within_and_hold(expectation, units, learnt_s=2 * stall_s)

    recovery_window = partial(_check_recovery_frame, expectation, index, units, ended_faults, within_s)
    # A check that refers to no fault counts from the call.
    if not expectation.of:
        yield recovery_window(fault_name="", fault_began_at=called_at, opens=called_at, origin=CALL)
        return
    from_call = _counts_from_call(index.check_origins.get(expectation.name), within_s)
    if from_call:
        counts_from = called_at
    else:  # from the last heal before the call
        heal_times = [ended(index, proofs[name]) for name in ended_faults if name in proofs]
        counts_from = max((t for t in heal_times if t is not None), default=-inf)
    # Build the ordinary windows without ``within``, and then apply it from that time.
    for frame in _frames(replace(expectation, within=None), index, proofs, units, rolling):
        if frame.why_unknown:  # there is no window to adjust
            yield frame
        elif expectation.phase == "after":
            origin = CALL if from_call else f"the end of {frame.occurrence}"
            opens = max(counts_from, frame.opens)
            yield recovery_window(frame.occurrence, frame.fault_began_at, opens, origin)
        else:  # ``during``
            start = max(counts_from, frame.onsets[0])  # not before the fault first took effect
            yield _clipped(frame, opens=start + within_s, closes=max(called_at, start) + within_s + hold_s)


def _check_recovery_frame(
    expectation: Expectation,
    index: JournalIndex,
    units: Mapping[str, float],
    ended_faults: set[str],
    within_s: float,
    fault_name: str,
    fault_began_at: float,
    opens: float,
    origin: str,
) -> Frame:
    """Return the recovery window for a call to ``expect()``, with its deadline ``within_s`` after ``opens``.

    The call may come after the window has opened. That does not move the deadline, but it extends the time
    for which the network is watched. For example, if the window opens at 10 s and the call comes at 14 s, the
    network is watched for 4 s longer.

    ``origin`` names the event at ``opens``. ``ended_faults`` are the faults that had ended by the call.
    """
    called_at = index.checks[expectation.name]
    # Build the window as if it opened no earlier than the call, which gives it the right end.
    frame = recovery_frame(expectation, index, fault_name, fault_began_at, max(called_at, opens), units)
    others = other_faults(index.occurrences.values(), ended_faults, opens, expectation.despite)
    return replace(_opened_at(frame, opens, origin), deadline=opens + within_s, others=others)


def _counts_from_call(origin: str | None, within_s: float) -> bool:
    """Return whether the deadline of an ``expect()`` counts from the call, rather than from a fault.

    It does if the client gave no ``within``. The journal records that case as the ``origin`` "call". Older
    journals have no ``origin``, so for them it is assumed if ``within_s`` has the default value.
    """
    return origin == "call" if origin else within_s == CHECK_WITHIN_S


def recovery_frame(
    expectation: Expectation,
    index: JournalIndex,
    fault_name: str,
    fault_began_at: float,
    opens: float,
    units: Mapping[str, float],
) -> Frame:
    """Return a recovery window that opens at ``opens`` and has the expectation's deadline and hold."""
    times = window_times(expectation, units, fault_began_at, opens)
    assert times.closes is not None
    # Watch for one more sampling interval, unless the run ends first, to see whether the hold lasted.
    watched_until = min(times.closes + index.every(), index.closed)
    return Frame(
        fault_name,
        opens=opens,
        deadline=times.limit,
        closes=times.closes,
        hold_s=times.hold_s,
        fault_began_at=fault_began_at,
        spans=((opens, watched_until),),
    )


def _clipped(frame: Frame, opens: float, closes: float) -> Frame:
    """Restrict a ``during`` window to the time from ``opens`` to ``closes``, for a call to ``expect()``."""
    spans = tuple(
        (max(span_start, opens), min(span_end, closes))
        for span_start, span_end in frame.spans
        if span_start < closes and span_end > opens
    )
    if not spans:
        return replace(_ended_too_soon(frame.occurrence), closes=closes)
    start, _ = spans[0]
    _, end = spans[-1]
    # Forbidden events, such as crashes, count from the fault's injection, which precedes the first span.
    # Keep that early start only if the restricted window includes the time at which the fault took effect.
    full_event_period = frame.event_period
    event_period: Span | None = None
    if full_event_period is not None and opens <= frame.onsets[0]:
        events_from, _ = full_event_period
        event_period = events_from, end
    return replace(
        frame, opens=start, deadline=start, closes=closes, spans=spans, origin=CALL, event_period=event_period
    )


def from_until(whole: Frame, index: JournalIndex) -> Frame | None:
    """Narrow a ``during`` window to the samples since ``until`` was met; None if it was not, or for flaps."""
    if len(whole.heals) != 1 or whole.event_period is None:
        return None
    (heal,), (onset,), step = whole.heals, whole.onsets, index.occurrences[whole.occurrence].step
    met = next((t for name, t in index.triggering_samples if name == step and onset <= t < heal), None)
    if met is None:
        return None
    # It still opens at the onset, so that a value counts even if it was polled just before that sample.
    events = met, whole.event_period[1]
    spans = ((met, heal),)
    return replace(whole, opens=onset, closes=heal, spans=spans, event_period=events, is_from_until=True)


def _ended_too_soon(occurrence: str) -> Frame:
    return _no_window(
        occurrence,
        f"'{occurrence}' was over before its window opened",
        "lengthen the fault, or shorten 'within'",
    )


def _no_window(occurrence: str, reason: str, remedy: str = LET_FINISH) -> Frame:
    return Frame(occurrence, 0.0, 0.0, 0.0, 0.0, 0.0, (), reason, remedy)


def _not_steady(fault_name: str, index: JournalIndex) -> Frame:
    reason, remedy = NOT_STEADY
    return _no_window(
        fault_name, reason, "correct the error; see logs/" if index.end_reason == "error" else remedy
    )


def _before(expectation: Expectation, index: JournalIndex, units: Mapping[str, float]) -> Frame:
    """Return the window of a ``before: faults`` expectation.

    The steady state is reached once these expectations have been true for some time, the hold. The window
    covers that time, and so ends at the steady state (``index.begun``).
    """
    if index.begun is None:
        return _not_steady("faults", index)
    hold_s = float(index.learnt.get("hold_s") or HOLD_S)
    opens = window_times(expectation, units, index.begun, None, hold_s).opens
    margin_s = 1e-3  # keeps the samples at the window's edges inside it, despite rounding
    # The sample that completed the steady state counts; those after it belong to the faults.
    closes = index.begun + margin_s
    if sample_times := [t for t in index.samples if t <= closes]:
        opens = min(opens, sample_times[-1])  # include the last sample, even if the hold is very short
        opens = max(opens, sample_times[0])  # do not open before the first sample
    return Frame(
        "faults",
        opens=opens,
        deadline=opens,
        closes=closes,
        hold_s=closes - opens,
        fault_began_at=opens,
        spans=((opens - margin_s, closes),),
    )


def _always(index: JournalIndex) -> Frame:
    """Return the window from the steady state to the end of observation."""
    if index.begun is None:
        return _not_steady("", index)
    opens, closes = index.begun, index.closed
    # After an early decision, a crash or a conflict that is still seen counts.
    is_decided = any(heal.get("why") == "decided" for heal in index.heals)
    return Frame(
        "",
        opens=opens,
        deadline=opens,
        closes=closes,
        hold_s=0.0,
        fault_began_at=opens,
        spans=((opens, closes),),
        event_period=(opens, index.observed_until) if is_decided else None,
    )


def ended(index: JournalIndex, proof: Proof) -> float | None:
    """Return the time by which a fault was removed and its targets ran again; None if never.

    ``proof`` has the fault's planned occurrence, and the measurements of each interval in which it acted.
    """
    if proof.occurrence.permanent or not proof.intervals or proof.occurrence.end is None:
        return None
    # The run was stopped before the fault's planned end.
    if index.closed < proof.occurrence.end and proof.ended_by != "plan":
        return None
    if "activity" in proof.occurrence.claims and all(interval.healed is None for interval in proof.intervals):
        return None  # The activity's end was not reported.
    # The agents removed the fault with the state change near its planned end.
    removal = index.model_timeline.near(proof.occurrence.end)
    removed_at = removal.done if removal else proof.occurrence.end
    return max([removed_at, *_completion_times(index, proof, planned_end=proof.occurrence.end)])


def _completion_times(index: JournalIndex, proof: Proof, planned_end: float) -> list[float]:
    """Return the measured times at which a fault's last effects ended, which can be after its removal.

    A recovery window must not open before these times. For example, a ``kill`` is removed at 10 s, but its
    node runs again only at 12 s. Likewise, an activity has to finish, and an upgrade has to take effect.
    """
    # Each interval is a period in which the fault was active. Only a lasting change, such as an upgrade, has
    # not ended by ``planned_end``.
    finished = [
        interval for interval in proof.intervals if interval.end is not None and interval.end <= planned_end
    ]
    last_end = max((interval.end for interval in finished if interval.end is not None), default=planned_end)
    # The effects (claims) that can outlast the fault's removal, if the fault has any of them.
    awaited_claims = proof.occurrence.claims & {
        "activity",
        "down",
        "paused",
        "restarted",
        "started",
        "version",
    }
    # When those effects were seen to be over, in the intervals that ended last.
    healed_times = [
        result.healed_at
        for interval in finished
        if interval.end == last_end
        for claim, result in interval.measured
        if claim in awaited_claims
    ]
    targets = proof.occurrence.targets
    statuses = (index.model_timeline.status(last_end + TOLERANCE_S, node) for node in targets)
    if targets and "running" not in statuses:
        healed_times = []  # Do not wait for nodes that other faults keep down or paused.
    applied_times: list[float | None] = []
    if "version" in awaited_claims:  # ``effective`` is the time at which the new version was seen
        applied_times = [interval.effective for interval in proof.intervals if interval not in finished]
    return [t for t in (*healed_times, *applied_times) if t is not None]


def after_frame(
    expectation: Expectation,
    index: JournalIndex,
    proofs: Sequence[Proof],
    fault_name: str,
    units: Mapping[str, float],
) -> Frame:
    """Return the recovery window that opens when the last of these temporary faults has ended."""
    temporary = [proof for proof in proofs if not proof.occurrence.permanent]
    if not temporary:
        remedy = "give the fault a duration with 'for'" if proofs else "check why no fault was injected"
        return _no_window(fault_name, "there was no fault that ended", remedy)
    ends = [ended(index, proof) for proof in temporary]
    if None in ends:
        unfinished = next(
            proof.occurrence.name for proof, end in zip(temporary, ends, strict=True) if end is None
        )
        return _no_window(fault_name, f"the run was over before '{unfinished}' had ended")
    fault_began_at = min(proof.occurrence.start for proof in temporary)
    last_end = max(end for end in ends if end is not None)
    frame = recovery_frame(expectation, index, fault_name, fault_began_at, opens=last_end, units=units)
    started_at = max(
        min(_last_start(index, one), end or 0.0) for one, end in zip(temporary, ends, strict=True)
    )
    if started_at < last_end - TOLERANCE_S:  # the network is still watched for as long as planned
        frame = _opened_at(frame, started_at, "the last start of a node")
    own_faults = {proof.occurrence.name for proof in temporary}
    others = other_faults(index.occurrences.values(), own_faults, frame.opens, expectation.despite)
    # Forbidden events, such as crashes, count from the heal on, even before the window opens.
    last = max(temporary, key=lambda proof: proof.occurrence.end or 0.0)
    events_from = last.occurrence.start if last.occurrence.is_single_action else _seam(index, last)
    return replace(frame, event_period=(min(events_from, frame.opens), frame.closes), others=others)


def _last_start(index: JournalIndex, proof: Proof) -> float:
    """Return when a crash point or churn last started a node, after which it idles; else inf."""
    last, end = proof.occurrence.last_planned_start, proof.occurrence.end or 0.0
    if last < end - TOLERANCE_S:
        change = index.model_timeline.near(last)
        return max([change.done if change else last, *_completion_times(index, proof, end)])
    return last_crash_restart(index, proof.occurrence)


def _opened_at(frame: Frame, opens: float, origin: str) -> Frame:
    """Move the opening and the deadline of a recovery window to an earlier time, but not its end."""
    ((_, watched_until),) = frame.spans
    deadline = opens + (frame.deadline - frame.opens)
    return replace(frame, opens=opens, deadline=deadline, spans=((opens, watched_until),), origin=origin)


def _seam(index: JournalIndex, proof: Proof) -> float:
    """Return the instant at which a step's forbidden events pass from ``during`` to ``after``."""
    heals = (end for _, end in _active_periods(index, proof))
    return max(*heals, _last_restart_end(index, proof) or -inf)


def _during(
    expectation: Expectation, index: JournalIndex, proof: Proof, units: Mapping[str, float], *, rolls: bool
) -> Frame:
    """Return the window of a ``during`` expectation: the time in which one fault occurrence is active."""
    occurrence = proof.occurrence
    if not proof.intervals:
        return _no_window(occurrence.name, f"the run was over before '{occurrence.name}' began")
    parts = _active_periods(index, proof)
    if restarted_at := _last_restart_end(index, proof):
        parts[-1] = parts[-1][0], max(parts[-1][1], restarted_at)
    first_start = min(start for start, _ in parts)
    active_periods, caveats = _covered_periods(expectation, index, occurrence, parts, rolls=rolls)
    spans, onsets = _sampled_spans(expectation, units, active_periods)
    if not spans:
        return _ended_too_soon(occurrence.name)
    opens, closes = spans[0][0], spans[-1][1]
    # Forbidden events, such as crashes, have their own timestamps, so they count in a wider period than the
    # samples. It begins when the fault was commanded, unless ``within`` delays the window.
    events_from = window_times(expectation, units, onsets[0], ends=None).opens
    is_delayed = events_from != onsets[0]
    if not is_delayed:
        commanded_times = (interval.commanded or interval.start for interval in proof.intervals)
        injection = index.model_timeline.near(occurrence.start)
        events_from = min(onsets[0], first_start, injection.at if injection else inf, *commanded_times)
    return Frame(
        occurrence.name,
        opens=opens,
        deadline=opens,
        closes=closes,
        hold_s=0.0,
        fault_began_at=occurrence.start,
        spans=tuple(spans),
        onsets=tuple(onsets),
        heals=tuple(end for _, end in active_periods),
        event_period=(events_from, _seam(index, proof)),
        caveats=caveats,
    )


def _last_restart_end(index: JournalIndex, proof: Proof) -> float | None:
    """Return when a restart or upgrade that has no heal is over. Its last stop follows its last command."""
    last = proof.occurrence.intervals[-1]
    has_no_heal = last.end == last.start or proof.occurrence.outlasts_step
    return ended(index, proof) if has_no_heal and proof.occurrence.claims & {"restarted", "version"} else None


def _covered_periods(
    expectation: Expectation,
    index: JournalIndex,
    occurrence: Occurrence,
    parts: Sequence[Span],
    *,
    rolls: bool,
) -> tuple[Sequence[Span], tuple[str, ...]]:
    """Return the periods of a fault that a ``during`` window covers, and caveats about the rest.

    In a fault's ramps, only some of its ``parts`` are active, or its targets are still stopping. A window
    either includes the ramps, or is only the time in which the whole fault is active.
    """
    with_ramps = [(_signalled(index, occurrence, start), end) for start, end in parts]
    if not occurrence.flaps and len(parts) > 1:
        with_ramps = [(min(start for start, _ in with_ramps), max(end for _, end in with_ramps))]
        parts = [(max(start for start, _ in parts), min(end for _, end in parts))]
        if parts[0][0] >= parts[0][1]:  # the parts are never all active
            return with_ramps, ()
    bystanders = {node.name for node in index.nodes} - set(occurrence.targets)
    if covers_ramps(expectation.that, occurrence, bystanders, rolls=rolls):
        return with_ramps, ()
    return parts, ramp_caveats(occurrence, with_ramps[0], parts[0])


def _signalled(index: JournalIndex, occurrence: Occurrence, effective: float) -> float:
    """Return when the graceful stops began after which a fault took effect; ``effective`` without any."""
    planned = [one.start for one in occurrence.intervals if one.start <= effective] or [effective]
    earliest = (max(planned) if occurrence.flaps else min(planned)) - TOLERANCE_S
    signals = (stop.began for stop in index.processes.graceful_stops if stop.node in occurrence.targets)
    return min((t for t in signals if earliest <= t <= effective), default=effective)


def _sampled_spans(
    expectation: Expectation, units: Mapping[str, float], active_periods: Sequence[Span]
) -> tuple[list[Span], list[float]]:
    """Return the spans in which samples count for a ``during`` expectation, and the onset of each."""
    spans, onsets = [], []
    for start, end in active_periods:
        span_start, span_end = window_times(expectation, units, start, end).opens, end
        # Leave out the edges, where a sample may show the state without the fault, if enough time remains.
        if span_end - span_start > 3 * EDGE_S:
            span_start, span_end = span_start + EDGE_S, span_end - EDGE_S
        if span_end > span_start:
            spans.append((span_start, span_end))
            onsets.append(start)
    return spans, onsets


def _active_periods(index: JournalIndex, proof: Proof) -> list[Span]:
    """Return the periods in which a fault occurrence is active, from its injection to its removal.

    There is normally one period for each of the fault's intervals, such as each flap or each staggered part.
    Two kinds of fault instead get one period for the whole step, because their intervals do not show when
    they are active: those whose effect outlasts the step, and those that mix instant actions with outages, as
    churn does.
    """

    def heals_at(end: float | None) -> float:
        """Return when the removal of a fault with the planned ``end`` began, or else when the run stopped."""
        if end is None:
            return index.healing  # the run's final heal
        if end >= index.closed:
            return index.closed  # the end of observation
        change = index.model_timeline.near(end)
        return change.at if change else end

    occurrence = proof.occurrence
    has_instant = any(interval.start == interval.end for interval in proof.intervals)
    goes_on = all(one.end == one.start < (occurrence.end or 0.0) for one in proof.intervals)
    mixes_instant_and_lasting = has_instant and (goes_on or occurrence.claims - instantaneous_claims())
    is_lasting = occurrence.has_lasting_effect or occurrence.outlasts_step
    if occurrence.end is not None and (is_lasting or mixes_instant_and_lasting):
        injection = index.model_timeline.near(occurrence.start)
        injected_at = injection.done if injection else occurrence.start
        return [(injected_at, heals_at(occurrence.end))]
    return [
        (interval.effective or interval.commanded or interval.start, heals_at(interval.end))
        for interval in proof.intervals
    ]


def overlaps(index: JournalIndex, occurrence: Occurrence, frame: Frame) -> bool:
    """Check whether the fault occurrence overlaps the window."""
    end = index.closed if occurrence.end is None else occurrence.end
    return occurrence.start < frame.closes and end > frame.opens
