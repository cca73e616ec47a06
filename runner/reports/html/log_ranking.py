"""Ranks the kinds of log line by contrast, and chooses the leads to a failure's cause. Pure.

Lines are of one kind if they differ only in numbers, hashes and addresses. A kind gains points if the failing
nodes logged it near the failure, and loses points if healthy nodes, earlier periods or the previous version
logged it too. Its level and wording break the many ties. A node's reason for rejecting the workload's
requests competes as a line.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from math import inf
from typing import Any, NamedTuple

from faults.agent.logs.usage_text import are_usage
from faults.agent.workload.outcomes import reason_template
from runner.records.log_templates import log_template
from runner.reports.html import log_text
from runner.reports.html.log_context import LogContext
from runner.reports.html.log_text import CRASH, ERROR, INFO

REJECTED = "rejected a request: "
MAX_LEADS = 3
MIN_SCORE = 4.0
MAX_GAP, MAX_INFO_GAP = 3.5, 2.0
"""A kind that is further behind the best is no lead."""
NEAR_S = 1.0
MIN_REPEATS = 10
FEW_KINDS = 3
_LEVEL_POINTS = (0.0, 2.0, 3.0, 4.0)
_NO_RESPONSE = re.compile(r"(?i)time ?out|timed out|deadline|connect|broken pipe|\bEOF\b")
"""A client's reason that is not the node's."""
_WORD = re.compile(r"[^\W\d_]{3,}")


class Line(NamedTuple):
    """A log line, or the reason for which some ``requests`` were rejected. ``t`` is timeline time."""

    t: float
    node: str
    text: str
    requests: int = 0

    @property
    def template(self) -> str:
        """What the lines of one kind have in common. A reason keeps its status or error code."""
        return reason_template(self.text.removeprefix(REJECTED)) if self.requests else log_template(self.text)


@dataclass(frozen=True)
class Focus:
    """The part of a run that matters most, with times since the steady state."""

    at_s: float
    fault_s: float
    """The start of the first fault."""
    healed_s: float
    """The end of the last fault before ``at_s``."""
    nodes: frozenset[str] = frozenset()
    matches: frozenset[tuple[str, str]] = frozenset()
    """The (node, start of the line) pairs that violated an expectation."""
    last_fault_s: float = -inf
    """The start of the last fault before ``at_s``."""
    until_s: float = inf
    """The first start or end of a fault after ``at_s``. Later lines are reactions to that."""
    involved: frozenset[str] = frozenset()
    """The nodes that any violation names, which therefore do not count as healthy."""

    @classmethod
    def at(cls, at_s: float, verdict: Mapping[str, Any], nodes: Iterable[str]) -> Focus:
        """Return the focus on a failure of ``nodes`` in the run that has this verdict."""
        faults = verdict.get("faults", ())
        intervals = [one for fault in faults for one in fault["intervals"]]
        firsts = (one for fault in faults for one in fault["intervals"][:1])
        starts = [one["started_s"] for one in firsts if one.get("started_s") is not None]
        ends = [one[key] for one in intervals for key in ("ended_s", "healed_s") if one.get(key) is not None]
        fault_s = min(min(starts, default=0.0), at_s)
        return cls(
            at_s,
            fault_s,
            max((t for t in ends if t <= at_s), default=at_s),
            frozenset(nodes),
            last_fault_s=max((t for t in starts if t <= at_s), default=fault_s),
            until_s=max(at_s + NEAR_S, min((t for t in (*starts, *ends) if t > at_s), default=inf)),
            involved=frozenset(
                node
                for row in verdict.get("expectations", ())
                if row["verdict"] == "violated"
                for cause in row.get("causes", ())
                for part in (cause, *cause.get("seen", ()))
                for node in part.get("nodes", ())
            ),
        )


@dataclass(frozen=True)
class Contrast:
    """What a kind of line is compared with. ``zero`` is the time of the steady state on the run's clock."""

    focus: Focus
    context: LogContext
    zero: float
    names: Sequence[str]
    previous: Counter[str] = field(default_factory=Counter)
    """How often the previous version logged each template in the same scenario, which it passed."""

    @cached_property
    def failing(self) -> frozenset[str]:
        """The failing nodes; all, if the failure names none."""
        return self.focus.nodes or frozenset(self.names)

    def is_in_stop(self, line: Line) -> bool:
        """Return whether a line belongs to the teardown, or to a stop that did not hang at the failure."""
        t, at = self.zero + line.t, self.zero + self.focus.at_s
        stop = self.context.stop_at(line.node, t)
        is_failure = stop and line.node in self.focus.nodes and stop.began <= at and stop.end == inf
        return t > self.context.end or bool(stop and not is_failure)


@dataclass(eq=False)
class Kind:
    """The lines of one template, in order of time."""

    template: str
    lines: list[Line]
    contrast: Contrast
    is_usage: bool = False
    is_rare: bool = False
    """Whether a failing node logged it, and hardly anything else was new."""

    @cached_property
    def level(self) -> int:
        """The severity."""
        return ERROR if self.lines[0].requests else log_text.level_of(self.lines[0].text)

    @property
    def is_new(self) -> bool:
        """Whether this kind first appeared after the start of the first fault."""
        return self.lines[0].t >= self.contrast.focus.fault_s

    @cached_property
    def match(self) -> Line | None:
        """The line of this kind that violated an expectation, if any; of several, the nearest in time."""
        focus = self.contrast.focus
        matching = (
            line
            for node, text in focus.matches
            for line in self.lines
            if line.node == node and line.text.startswith(text)
        )
        return min(matching, key=lambda line: abs(line.t - focus.at_s), default=None)

    @cached_property
    def suspects(self) -> list[Line]:
        """The lines that may belong to the failure: since the first fault, and not provoked by Seatrial."""
        focus, first = self.contrast.focus, self.lines[0]
        if self.is_usage or (
            self.level == INFO and (not self.is_new or log_text.STACK_FRAME.match(first.text))
        ):
            return []
        lines = [line for line in self.lines if focus.fault_s <= line.t < focus.until_s]
        if not lines or self._is_provoked_by_workload():
            return []
        context, zero = self.contrast.context, self.contrast.zero
        if self.level < CRASH and not self.names_defect and not self._precedes_crash(lines):
            lines = [line for line in lines if not context.is_during_peer_stop(line.node, zero + line.t)]
        return [line for line in lines if not self.contrast.is_in_stop(line)]

    @cached_property
    def example(self) -> Line:
        """The line that stands for this kind: if possible, a failing node's first since the last fault."""
        focus, failing = self.contrast.focus, self.contrast.failing
        lines = self.suspects or [line for line in self.lines if line.t >= focus.fault_s] or self.lines
        return self.match or min(
            lines,
            key=lambda one: (
                one.t > focus.at_s + NEAR_S,
                one.node not in failing,
                one.t < focus.last_fault_s,
            ),
        )

    @property
    def times(self) -> int:
        """How often the example's node logged such a line, or rejected a request for this reason."""
        return sum(line.requests or 1 for line in self.lines if line.node == self.example.node)

    @cached_property
    def wording(self) -> str:
        """The words that all lines of this kind share."""
        return log_text.wording(self.lines[0].text.removeprefix(REJECTED))

    @cached_property
    def names_defect(self) -> bool:
        """Whether its wording says that data or settings are wrong."""
        return log_text.names_defect(self.wording)

    @cached_property
    def persists(self) -> bool:
        """Whether the example's node still logged it near the failure, well after the last heal."""
        focus = self.contrast.focus
        since = min((focus.healed_s + focus.at_s) / 2, focus.at_s - 3 * NEAR_S)
        return any(line.t >= since and line.node == self.example.node for line in self.suspects)

    @property
    def sounds_wrong(self) -> bool:
        """Whether its wording reports a problem."""
        return bool(log_text.PROBLEM.search(self.wording)) or self.names_defect

    @cached_property
    def score(self) -> float:
        """The points of this kind as a lead; -inf if it is none."""
        if not self.suspects:
            return -inf
        return self._content_points() + self._node_points() + self._time_points() + self._novelty_points()

    def _is_provoked_by_workload(self) -> bool:
        """A node logs the requests that time out, whatever has stalled it."""
        context, first = self.contrast.context, self.lines[0]
        if not context.key_prefixes or self.names_defect:
            return False
        if first.requests:
            return bool(_NO_RESPONSE.search(self.wording))
        has_key = any(prefix in first.text for prefix in context.key_prefixes)
        if not (has_key or log_text.REQUEST.search(self.wording)):
            return False
        unanswered = context.unanswered[first.node]
        own = sum(line.node == first.node for line in self.lines)
        is_echo = unanswered >= MIN_REPEATS / 2 and abs(own - unanswered) <= 0.15 * unanswered
        return is_echo or bool(log_text.DISCONNECTION.search(self.wording))

    def _precedes_crash(self, lines: Iterable[Line]) -> bool:
        context, zero = self.contrast.context, self.contrast.zero
        is_logged_problem = self.level > INFO and not self.lines[0].requests
        return is_logged_problem and any(context.precedes_crash(line.node, zero + line.t) for line in lines)

    def _content_points(self) -> float:
        points = _LEVEL_POINTS[self.level] + 2.0 * self.is_rare
        if self.names_defect:
            return points + 2.5
        if log_text.DISCONNECTION.search(self.wording):
            return points - (1.0 if self.persists else 2.5)
        return points + (self.level == INFO and self.sounds_wrong)

    def _node_points(self) -> float:
        failing, nodes = self.contrast.failing, {line.node for line in self.suspects}
        healthy = set(self.contrast.names) - failing - self.contrast.focus.involved
        if nodes.isdisjoint(failing):
            return -1.0  # it may be a complaint about a failing node
        if nodes & healthy:
            return 1.5 - 2.0 * len(nodes & healthy) / len(healthy)
        return 3.0 if healthy else 1.5

    def _time_points(self) -> float:
        focus, example = self.contrast.focus, self.example
        times = [line.t for line in self.suspects if line.node == example.node]
        if self._precedes_crash(self.suspects):
            return 2.5
        if example.requests:
            has_words = len(_WORD.findall(self.wording)) > 1  # more than a status
            return 2.0 * has_words if self.persists and self.times > 2 else -inf
        if times[0] > focus.at_s + NEAR_S:
            return -1.0
        if self.persists:
            return 1.0 + 0.5 * (len(times) >= MIN_REPEATS)
        if times[-1] < focus.last_fault_s:
            return -2.0
        return -1.0 if times[-1] < focus.healed_s < focus.at_s else 0.0

    def _novelty_points(self) -> float:
        focus = self.contrast.focus
        points = 0.0
        if count := self.contrast.previous[self.template]:
            points = -2.5 if len(self.lines) >= MIN_REPEATS * count else -6.0
        if not self.is_new:
            before = [line for line in self.lines if line.t < focus.fault_s]
            usual = _rate(before, focus.fault_s - before[0].t)
            rate = _rate(self.suspects, self.suspects[-1].t - self.suspects[0].t)
            is_flood = self.times >= MIN_REPEATS and rate >= MIN_REPEATS * usual
            return points - (2.5 if is_flood else 8.0)
        return points - 1.0 * (self.lines[0].t < focus.last_fault_s)

    def rank(self) -> tuple[float, ...]:
        """Return a sort key that puts the most relevant kinds first."""
        return self.match is None, -self.score, -self.level, self.example.t


def _rate(lines: Sequence[Line], seconds: float) -> float:
    counts = Counter[str]()
    for line in lines:
        counts[line.node] += line.requests or 1
    return max(counts.values()) / (seconds + NEAR_S)


def kinds_of(lines: Sequence[Line], contrast: Contrast) -> list[Kind]:
    """Group lines, which are in order of time, by their template."""
    by_template: dict[str, list[Line]] = defaultdict(list)
    by_node: dict[str, list[Line]] = defaultdict(list)
    for line in lines:
        by_template[line.template].append(line)
        by_node[line.node].append(line)
    usage = {
        line
        for own in by_node.values()
        if any("usage" in line.text[:20].lower() for line in own)
        for line, is_usage in zip(own, are_usage(line.text for line in own), strict=True)
        if is_usage
    }
    kinds = [Kind(template, own, contrast, own[0] in usage) for template, own in by_template.items()]
    last_fault_s = contrast.focus.last_fault_s
    latest = [kind for kind in kinds if kind.lines[0].t >= last_fault_s and kind.is_new and kind.suspects]
    for kind in latest if len(latest) <= FEW_KINDS else ():
        kind.is_rare = kind.example.node in contrast.failing
    return kinds


def leads_among(kinds: Iterable[Kind], quoted: str = "") -> list[Kind]:
    """Return up to three of the best kinds that differ from each other and from ``quoted``, best first."""
    ranked = sorted((kind for kind in kinds if kind.score >= MIN_SCORE), key=Kind.rank)
    problems = [kind for kind in ranked if kind.level or kind.sounds_wrong]
    leads: list[Kind] = []
    for kind in problems:
        if len(leads) == MAX_LEADS:
            break
        if kind.score < problems[0].score - (MAX_GAP if kind.level else MAX_INFO_GAP):
            continue
        pairs = (sorted((kind.wording, lead.wording), key=len) for lead in leads)
        is_repeat = any(_says_the_same(shorter, longer, 0.75) for shorter, longer in pairs)
        if not (is_repeat or _says_the_same(kind.wording, quoted, 0.9)):
            leads.append(kind)
    # An ordinary line is a lead only if it ranks first, and there is little else to show.
    if ranked[:1] == problems[:1] or (leads and not ranked[0].is_rare):
        return leads
    return [*leads[: MAX_LEADS - 1], ranked[0]]


def _says_the_same(one: str, other: str, share: float) -> bool:
    """Return whether ``other`` has at least a ``share`` of the words of ``one``."""
    words = set(_WORD.findall(one.lower()))
    return len(words & set(_WORD.findall(other.lower()))) >= share * len(words)
