"""Compares the kinds of error and warning line that two versions log.

A kind is new if the previous version logged it nowhere in the trial. A new error refuses a release if it
recurs until late in an undisturbed period, and the previous version had the same chance to log it. So the
errors that follow a fault and then end are only listed, as are those that a host stall may have caused.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from math import inf

from runner.evidence.findings.share import names
from runner.evidence.findings.spans import Spans
from runner.judge.comparison.logged_kinds import LoggedKinds, Sighting
from runner.judge.comparison.periods import Period
from runner.judge.comparison.trial import ComparedTrial
from runner.judge.excuses.host_stalls import ONSET_S, HostStalls, aftermath_s
from runner.records.comparison import ERROR_LINE, Change, Examined

MIN_MOMENTS = 3
"""A kind recurs if it is logged at this many different moments of a period."""
MOMENT_S = 1.5
"""Lines that are closer together belong to one moment, also on different nodes."""
MIN_SPAN, LATE = 1 / 3, 0.6
"""Those moments must span the first fraction of the period, and the last must come after the second."""
MAX_LISTED = 20
_TIMING = re.compile(
    r"time[d -]*out|deadline|slow|too long|\btook\b|\blate\b|heartbeat|overload", re.IGNORECASE
)
"""Marks the lines that a healthy node logs when its host withholds the CPU or the disk."""


def error_line_changes(trial: ComparedTrial) -> tuple[list[Change], list[Examined]]:
    """Return the candidate's new kinds of line, those that refuse first, and how many lines were compared."""
    comparison = _LineComparison(trial)
    if not comparison.periods:
        return [], [Examined(ERROR_LINE, problem=comparison.obstacle())]
    changes = sorted(comparison.changes(), key=lambda one: (not one.refuses, one.what, one.of))
    return changes[: sum(one.refuses for one in changes) + MAX_LISTED], [comparison.examined()]


class _LineComparison:
    def __init__(self, trial: ComparedTrial) -> None:
        self._trial, index = trial, trial.index
        self._logged = LoggedKinds(trial.events.get("log_kinds", ()), index)
        self._groups = {node.name: node.group for node in index.honest_nodes}
        self._stalled = Spans(
            (stall.start - ONSET_S, stall.end + aftermath_s(stall.lost_s))
            for stall in HostStalls.of(index).between(-inf, inf)
        )
        self._previous_s = {group: self._all_previous_s(group) for group in set(self._groups.values())}
        self.periods = [
            period for period in trial.periods if any(self._is_compared(n, period) for n in period.candidate)
        ]
        """The periods in which the log of a candidate can be compared."""

    def _all_previous_s(self, group: str) -> float:
        """Return how long all of a group's nodes, and so its leader, ran the previous version."""
        index, logged = self._trial.index, self._logged
        nodes = [node for node, own in self._groups.items() if own == group]
        changes = (
            change.at
            for change in index.model_timeline.changes
            if any(change.state.get("versions", {}).get(node) for node in nodes)
        )
        since, until = index.begun or index.start, min(changes, default=index.closed)
        return max(0.0, until - since) if all(logged.is_read(node, since, until) for node in nodes) else 0.0

    def _beside(self, group: str, period: Period) -> list[str]:
        """Return the nodes of a group that ran the previous version in a period, and whose log was read."""
        nodes = (node for node in period.previous if self._groups[node] == group)
        return [node for node in nodes if self._logged.is_read(node, period.since, period.until)]

    def _is_compared(self, node: str, period: Period) -> bool:
        group = self._groups[node]
        has_control = self._previous_s[group] > 0 or bool(self._beside(group, period))
        return has_control and self._logged.is_read(node, period.since, period.until)

    def obstacle(self) -> str:
        """Say why no period can be compared."""
        if not any(period.candidate for period in self._trial.periods):
            return "the candidate had no undisturbed period"
        return "the logs of the two versions were not read" + ": set 'log'" * bool(
            self._trial.index.logs.unread
        )

    def examined(self) -> Examined:
        """Count the candidate's lines, or say why they may hide a new kind."""
        logged = self._logged
        if logged.candidate_lines and not logged.has_levels:
            return Examined(ERROR_LINE, problem="the candidate's log lines have no level")
        missed = {
            node
            for period in self.periods
            for node in period.candidate
            if not self._is_compared(node, period) or logged.is_sampled(node, period.since, period.until)
        }
        problem = f"the log of {names(sorted(missed))} was not examined in full" if missed else ""
        return Examined(ERROR_LINE, count=logged.candidate_lines, problem=problem)

    def changes(self) -> Iterator[Change]:
        """Yield a change for each new kind that is worth a line."""
        for (level, kind), sightings in self._logged.of_candidate.items():
            if kind in self._logged.of_previous:
                continue
            example = self._logged.examples.get(kind, kind)
            is_timing = _TIMING.search(example) is not None
            # A warning that a stall explains is not even listed.
            sound = [one for one in sightings if not (is_timing and self._is_stalled(one))]
            recurring = [one for one in self.periods if self._recurs(_within(sound, one), one)]
            refuses = level == "error" and bool(recurring)
            shown = sightings if level == "error" else sound
            quiet = [one for period in self.periods for one in _within(shown, period)]
            if not quiet and (is_timing or not self._is_start_up_line(sightings)):
                continue
            is_certain = refuses and not is_timing and any(self._is_certain(sound, one) for one in recurring)
            text = f"'{kind}', {_frequency(quiet or sightings, is_undisturbed=bool(quiet))}: {example}"
            yield Change(ERROR_LINE, kind, level, "", text, refuses, is_certain)

    def _is_start_up_line(self, sightings: Iterable[Sighting]) -> bool:
        """Return whether every node logged a kind before the period, unlike after its own earlier restart.

        Other lines outside the periods are due to a fault by chance, or to the read calls.
        """
        first = self.periods[0]
        has_control = self._trial.design == "periods" and bool(self._trial.periods[0].step)
        return has_control and first.candidate <= {one.node for one in sightings if one.end <= first.since}

    def _is_stalled(self, sighting: Sighting) -> bool:
        return bool(self._stalled.overlapping(sighting.start, sighting.end))

    def _recurs(self, sightings: Sequence[Sighting], period: Period) -> bool:
        """Return whether a kind recurs in some group in which the previous version could have logged it.

        The nodes count together, because a proposer's line moves from node to node. The previous version
        must have run beside two of them, or else in every role for two intervals between such lines.
        """
        for group, own in self._by_group(sightings).items():
            if moments := _spread_moments(own, period):
                interval_s = (moments[-1] - moments[0]) / (len(moments) - 1)
                is_shared = len({one.node for one in own}) > 1 and self._beside(group, period)
                if is_shared or self._previous_s[group] >= 2 * interval_s:
                    return True
        return False

    def _is_certain(self, sightings: Sequence[Sighting], period: Period) -> bool:
        """Return whether a kind recurs on each of two nodes, beside a fully examined previous version."""
        for group, own in self._by_group(_within(sightings, period)).items():
            by_node = defaultdict(list)
            for sighting in own:
                by_node[sighting.node].append(sighting)
            recurring = sum(bool(_spread_moments(of_node, period)) for of_node in by_node.values())
            beside = self._beside(group, period)
            is_sampled = any(self._logged.is_sampled(node, period.since, period.until) for node in beside)
            if recurring > 1 and beside and not is_sampled:
                return True
        return False

    def _by_group(self, sightings: Iterable[Sighting]) -> dict[str, list[Sighting]]:
        by_group = defaultdict(list)
        for sighting in sightings:
            by_group[self._groups[sighting.node]].append(sighting)
        return by_group


def _within(sightings: Iterable[Sighting], period: Period) -> list[Sighting]:
    """Select the lines of a period. A slice that outlasts it may have lines that the read calls caused."""
    return [
        one
        for one in sightings
        if one.node in period.candidate and period.since <= one.start and one.end <= period.until
    ]


def _spread_moments(sightings: Iterable[Sighting], period: Period) -> list[float]:
    """Return the moments at which lines were logged, or nothing unless they are spread over the period."""
    moments: list[float] = []
    for t in sorted((one.start + one.end) / 2 for one in sightings):
        if not moments or t - moments[-1] >= MOMENT_S:
            moments.append(t)
    is_spread = (
        len(moments) >= MIN_MOMENTS
        and moments[-1] - moments[0] >= MIN_SPAN * period.length_s
        and moments[-1] >= period.since + LATE * period.length_s
    )
    return moments if is_spread else []


def _frequency(sightings: Sequence[Sighting], *, is_undisturbed: bool) -> str:
    lines, nodes = sum(one.lines for one in sightings), sorted({one.node for one in sightings})
    when = "without a fault" if is_undisturbed else "outside the undisturbed periods"
    return f"{lines} line{'s' * (lines > 1)} at {names(nodes)} {when}"
