"""The status of each expectation during a run, for the live view and the progress lines.

A ``standing`` event has a row ``{name, answer, reason, settled, closes}`` for each open or finished window,
and ``notices``: the (text, tone) of each change to print. ``runner.judge.live`` evaluates the expectations.
Its results are provisional, so no notice says *held* or *violated*: only the verdict does.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import inf
from typing import Any

from runner.engine.wait_notices import ANNOUNCE_AFTER_S, REPEAT_S
from runner.evidence.findings.finding import Answer
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.judge.excuses.other_faults import EDGE_S
from runner.judge.live.live_judge import LiveJudge
from runner.judge.live.statuses import ExpectationStatus as Pending
from runner.judge.signals.expressions import awaits_witness, conjuncts, is_cumulative, leaves
from runner.judge.standard.standard_frames import owed_recovery
from runner.predicates.logs.log import REPORT_LAG_S
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from runner.reports.formatting import format_duration
from runner.scenario.checks.standard_checks import bind
from runner.scenario.checks.windows import within_and_hold
from runner.scenario.model import All, Expectation, Named, Scenario, That
from runner.scenario.standard.watch import is_watch, watch_opens

EVERY_S = 1.0
"""Evaluation interval for more than ``SMALL_NETWORK`` nodes. Smaller ones are evaluated at every sample."""
SMALL_NETWORK = 50
Notice = tuple[str, str]


class ExpectationStatus:
    """Consumes a run's events and periodically reports the status of its expectations."""

    def __init__(self, scenario: Scenario) -> None:
        self._judge = LiveJudge(scenario)
        self._follow(scenario)
        # The minimum time between evaluations. A small network is evaluated at every sample.
        node_count = sum(len(group.members) for group in scenario.network.groups)
        self._every_s = EVERY_S if node_count > SMALL_NETWORK else 0
        self._evaluated_at = -inf
        self._waiting_since: dict[str, float] = {}
        self._awaited: dict[str, Pending] = {}
        """The windows that the current evaluation has found waiting."""
        self._reminded_at = -inf
        self._relapsed_at: dict[str, float] = {}
        # By display name: the last announced status, and the start time of the current failure.
        self._announced: dict[str, str] = {}
        self._failing_since: dict[str, float] = {}
        self._is_over = False

    def _follow(self, scenario: Scenario) -> None:
        # A control trial (``undisturbed``) has no faults, so its ``during`` expectations do not apply.
        applicable = [
            expectation
            for expectation in scenario.expect
            if not (scenario.undisturbed and expectation.phase == "during")
        ]
        # An expectation is split into parts that are evaluated separately. They share its name, so the judge
        # knows each part by a unique number instead.
        parts = (part for expectation in applicable for part in _live_parts(expectation))
        self._parts = {str(index): part for index, part in enumerate(parts)}
        expect = tuple(replace(part, name=key) for key, part in self._parts.items())
        self._scenario, self._judge.scenario = scenario, replace(scenario, expect=expect)
        self._units = scenario.network.units
        windows = (
            RECOVERY_HOLD_S if expectation.standard else sum(within_and_hold(expectation, self._units))
            for expectation in scenario.expect
            if expectation.phase != "before"
        )
        # The longest window (``within`` plus ``hold``) that can follow a fault.
        self._longest_window_s = max(windows, default=0.0)

    def feed(self, event: Mapping[str, Any]) -> dict[str, Any] | None:
        """Process one journal event; return a ``standing`` event, with each expectation's status, if due.

        One is due after a sample, at most every ``_every_s`` seconds, until the final heal begins.
        """
        self._judge.feed(event)
        if event["event"] == "steady" and self._scenario.standard:
            self._follow(bind(self._scenario, self._judge.history.derived))
        now = event["t"]
        self._is_over |= event["event"] in ("heal", "lease")  # an expired lease heals the faults too
        if event.get("may_be_planned"):  # wait for the ``halted`` event, which shows that it is no crash
            self._evaluated_at = now + REPORT_LAG_S
        if self._is_over or event["event"] != "sample" or now - self._evaluated_at < self._every_s:
            return None
        self._evaluated_at = now
        # Leave out windows that have not opened yet, and ``during`` windows that have closed.
        pending = [window for window in self._judge.pending(now) if window.state != "waits"]
        pending = [window for window in pending if (window.phase, window.state) != ("during", "closed")]
        if self._scenario.watch:
            pending = [window for window in pending if self._is_owed(self._parts[window.name], now)]
        self._awaited = {}
        notices = [notice for window in pending for notice in self._notices(window, now)]
        return {
            "t": now,
            "event": "standing",
            "notices": [*notices, *self._reminder(now)],
            "expectations": [self._row(window, now) for window in pending],
            "until": self._timeline_end(),
        }

    def _is_owed(self, part: Expectation, now: float) -> bool:
        """Return False for a condition of ``stays healthy`` that does not apply, or not yet."""
        if not is_watch(part):
            return True
        groups, quorums = self._judge.recoveries.groups(now), self._judge.history.quorums
        has_opened = not groups or now >= watch_opens(self._scenario, groups[-1].end)
        return has_opened and owed_recovery(part, groups, quorums, self._scenario.network) is not None

    def _timeline_end(self) -> float | None:
        """Return where the displayed timeline ends: when the longest window after the last fault would close.

        Return None while no fault has a known end.
        """
        ends = [
            occurrence.end
            for occurrence in self._judge.history.occurrences.values()
            if occurrence.end is not None
        ]
        return max(ends) + self._longest_window_s if ends else None

    def _display_name(self, pending: Pending) -> str:
        """Return an expectation's name, with its fault occurrence in parentheses if that adds something."""
        name = self._parts[pending.name].name
        covers_all_faults = pending.occurrence == "faults"
        if covers_all_faults or pending.occurrence in name:
            return name
        return f"{name} ({pending.occurrence})"

    def _row(self, pending: Pending, now: float) -> dict[str, Any]:
        """Return the status of one window for the live view. Once announced, a failure stays ``violated``.

        ``settled`` says that the result can no longer change. ``closes`` is the time at which an unsettled
        window closes, if that is known.
        """
        name = self._display_name(pending)
        has_failed = self._announced.get(name) in ("violated", "missed")
        is_over = pending.state != "open" and not pending.left_s
        settled = has_failed or is_over
        if has_failed:
            answer = "violated"
        elif pending.state == "held":
            answer = "held"
        else:
            answer = pending.answer.value
        return {
            "name": name,
            "answer": answer,
            "reason": pending.reason,
            "settled": settled,
            "closes": None if pending.left_s is None or settled else now + pending.left_s,
        }

    def _notices(self, pending: Pending, now: float) -> Iterator[Notice]:
        """Yield the new progress messages about one window, each as (text, style).

        An ``after`` window reports on its recovery. A ``during`` or ``always`` window reports that it still
        awaits an event, or that it is violated. A violation is announced only once, when it has lasted longer
        than the expectation's ``tolerate``.
        """
        name, part = self._display_name(pending), self._parts[pending.name]
        if pending.phase == "after":
            yield from self._recovery_notices(name, pending, now)
        elif pending.phase == "before" or name in self._announced:  # a violation is announced only once
            return
        elif _can_still_occur(part.that):  # the condition awaits an event, so it has not failed yet
            self._note_wait(name, pending, now)
        elif pending.answer is not Answer.VIOLATED or not self._is_faulted(pending, now):
            # There is no violation, or the fault of a ``during`` window is not in effect.
            self._failing_since.pop(name, None)
        else:
            failing_s = now - self._failing_since.setdefault(name, now)
            if part.tolerate is None or failing_s > part.tolerate.seconds(self._units):
                self._announced[name] = "violated"
                yield f"{name} is at risk: {pending.reason}", "bad"

    def _is_faulted(self, pending: Pending, now: float) -> bool:
        """Return whether an expectation applies at ``now``, which for ``during`` depends on its fault.

        The fault must be active, and not in a pause between two flaps. The nodes must also have had the
        expectation's ``within`` to react, counted from when the agents finished applying the fault.
        Expectations of other phases always apply.
        """
        if pending.phase != "during":
            return True
        within_s, _ = within_and_hold(self._parts[pending.name], self._units)
        delay_s = within_s + EDGE_S  # with a safety margin
        for start, end in self._fault_spans(pending.occurrence):
            if start <= now <= end - EDGE_S:
                injection = self._judge.history.model_timeline.near(start)  # the change scheduled then
                if injection and injection.done + delay_s <= now:
                    return True
        return False

    def _fault_spans(self, occurrence: str) -> list[tuple[float, float]]:
        """Return the (start, end) of each period in which a fault occurrence counts as active.

        A flapping fault has separate intervals, and each is a period. A staggered fault reaches its targets
        one after another, so its intervals overlap. It counts as active only while all of them are: for
        example, from 12 s to 20 s for the intervals 10-20 s and 12-22 s.
        """
        intervals = self._judge.history.occurrences[occurrence].intervals
        spans = [(interval.start, interval.end or inf) for interval in intervals]
        if not spans:
            return []
        last_start = max(start for start, _ in spans)
        first_end = min(end for _, end in spans)
        all_overlap = last_start < first_end
        return [(last_start, first_end)] if all_overlap else spans

    def _recovery_notices(self, name: str, pending: Pending, now: float) -> Iterator[Notice]:
        """Yield a notice when an ``after`` expectation is met, relapses, is awaited or misses its window.

        ``pending`` is the window's current status. The announced status is remembered, so that each change is
        reported once.
        """
        announced = self._announced.get(name)
        if pending.state == "held":
            self._failing_since.pop(name, None)
            if announced != "met":
                self._announced[name] = "met"
                suffix = (
                    f"; watching for a relapse for {format_duration(pending.left_s)}"
                    if pending.left_s
                    else ""
                )
                yield f"{name} is met so far{suffix}", "good"
        elif announced == "met":
            # As in the verdict, a brief failure such as a block in transit is no relapse.
            has_relapsed = now - self._failing_since.setdefault(name, now) >= RESOLUTION_S
            # A condition that fails at every block is not announced each time.
            if has_relapsed and now - self._relapsed_at.get(name, -inf) >= REPEAT_S:
                self._announced[name], self._relapsed_at[name] = "relapsed", now
                yield f"{name} is no longer met: {pending.reason}", "bad"
        elif announced is None and pending.state == "open":
            self._note_wait(name, pending, now)
        elif announced is None:  # the window closed before the expectation was met
            is_unknown = pending.answer is Answer.UNKNOWN
            self._announced[name] = "unknown" if is_unknown else "missed"
            # The latest failure need not be the one at the deadline, which the verdict reports.
            reasons = {
                Answer.HELD: ": it was met too late or too briefly",
                Answer.UNKNOWN: f": {pending.reason}",
            }
            text = f"{name} was not confirmed in time{reasons.get(pending.answer, '')}"
            yield text, "warn" if is_unknown else "bad"

    def _note_wait(self, name: str, pending: Pending, now: float) -> None:
        if pending.answer is Answer.HELD:
            return
        if now - self._waiting_since.setdefault(name, now) >= ANNOUNCE_AFTER_S:
            self._awaited[name] = pending

    def _reminder(self, now: float) -> Iterator[Notice]:
        """Yield one line for all awaited expectations, if due, with the reason of the first to close."""
        if self._awaited and now - self._reminded_at >= REPEAT_S:
            self._reminded_at = now
            name, first = min(self._awaited.items(), key=lambda item: item[1].left_s or inf)
            time_left = f" ({format_duration(first.left_s)} left)" if first.left_s else ""
            others = f" and {len(self._awaited) - 1} more" if len(self._awaited) > 1 else ""
            yield f"waiting for '{name}'{time_left}{others}: {first.reason}", ""


def _live_parts(expectation: Expectation) -> Iterator[Expectation]:
    """Split an expectation into up to two parts that can be evaluated while the run continues.

    One part has the conditions that await an event, which are not violated as long as it may still occur. The
    other has the remaining conditions. Those that only the end of the run decides are dropped.
    """
    if expectation.phase == "before" or (expectation.standard and expectation.phase == "after"):
        yield expectation
        return
    groups: dict[bool, list[That]] = {}  # keyed by whether the conditions await an event
    for expression in conjuncts(expectation.that):
        needs_run_end = any(
            isinstance(leaf, Named) and leaf.predicate.afterwards for leaf in leaves(expression)
        )
        if not needs_run_end:
            awaits_event = expectation.phase != "after" and _can_still_occur(expression)
            groups.setdefault(awaits_event, []).append(expression)
    yield from (replace(expectation, that=All(tuple(group))) for group in groups.values())


def _can_still_occur(expression: That) -> bool:
    """Return whether a condition waits for an event that may yet happen in its window."""
    return is_cumulative(expression) and awaits_witness(expression)
