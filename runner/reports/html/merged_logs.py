"""Merges the nodes' logs by time, and ranks the kinds of line that first appeared after a fault.

Lines are of one kind if they differ only in numbers, hashes and addresses. Forbidden lines and panics rank
first, then errors and the lines of failing nodes, and last the recurring warnings ("also before"). All nodes
share ``READ_BYTES`` of log text, and the failing nodes get as much again. Of a longer log, the report has its
start and the parts around the first fault, the last heal and the violation.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, NamedTuple

from faults.agent.logs.crash_line import FATAL
from runner.records.log_templates import log_template
from runner.reports.formatting import clean
from runner.reports.html.log_reading import NodeLogs

READ_BYTES = 6 << 20
"""Shared by the logs of all nodes. The failing nodes share as much again."""
MAX_LINES = 10_000
MAX_KINDS = 60
NEAR_S = 1.0
MIN_REPEATS = 10
INFO, WARNING, ERROR, CRASH = range(4)
_LEVEL = re.compile(
    r'level"?[:=] ?"?(\w)|^([DIWE])(?:\[|\d{4} )|\b(TRACE|DEBUG?|DBG|INFO?|WARN(?:ING)?|WRN|ERR(?:OR?)?)\b'
    r"|\.\d{3} ([#*]) "
)
_PROBLEM = re.compile(
    r"\b(?:error|failed|corrupt\w*|exception|reject\w*|refus\w+|invalid|mismatch)\b", re.IGNORECASE
)
_STACK_FRAME = re.compile(r"\s|goroutine \d|created by |[\w./*()@-]+\(.*\)$")
_STAMP = re.compile(
    r"(?:\[\d+\] |\d+:[A-Z] )?\[?(?:[\d/-]{5,10}[T |]|\d\d \w{3} \d{4} )?"
    r"\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?\]? "
)
_STAMP_WITHIN_CHARS = 8


class Line(NamedTuple):
    """A log line at a time since the steady state."""

    t: float
    node: str
    text: str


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

    @classmethod
    def at(cls, at_s: float, verdict: Mapping[str, Any], nodes: Iterable[str]) -> Focus:
        """Return the focus on a failure of ``nodes`` in the run that has this verdict."""
        intervals = [one for fault in verdict.get("faults", ()) for one in fault["intervals"]]
        starts = [one["started_s"] for one in intervals if one.get("started_s") is not None]
        ends = [one[key] for one in intervals for key in ("ended_s", "healed_s") if one.get(key) is not None]
        healed_s = max((t for t in ends if t <= at_s), default=at_s)
        return cls(at_s, min(min(starts, default=0.0), at_s), healed_s, frozenset(nodes))


@dataclass
class _Kind:
    """The lines of one template, in order of time."""

    lines: list[Line]
    focus: Focus

    @cached_property
    def level(self) -> int:
        return level_of(self.lines[0].text)

    @property
    def is_new(self) -> bool:
        """Whether this kind of line first appeared after the start of the first fault."""
        return self.lines[0].t >= self.focus.fault_s

    @cached_property
    def match(self) -> Line | None:
        """The line of this kind that violated an expectation, if any.

        ``focus.matches`` identifies such lines by node and first characters. If several lines match, the one
        closest to the time of the violation (``focus.at_s``) is taken.
        """
        matches = self.focus.matches
        matching = (
            line
            for line in self.lines
            for node, text in matches
            if line.node == node and line.text.startswith(text)
        )
        return min(matching, key=lambda line: abs(line.t - self.focus.at_s), default=None)

    @cached_property
    def example(self) -> Line:
        """The line that the report shows for this kind.

        It is the first of these that exists:

        - The line that violated an expectation (``match``).
        - A line of a failing node (``focus.nodes``): the first if this kind is new since the first fault, and
          otherwise the last one up to the time of the violation (``focus.at_s``).
        - The kind's first line.
        """
        if self.is_new:
            candidates = self.lines
        else:
            candidates = [line for line in reversed(self.lines) if line.t <= self.focus.at_s]
        lines_of_failing_nodes = (line for line in candidates if line.node in self.focus.nodes)
        return self.match or next(lines_of_failing_nodes, self.lines[0])

    @cached_property
    def persists(self) -> bool:
        """Whether its example's node still logged it near the violation, well after the last heal."""
        since = min((self.focus.healed_s + self.focus.at_s) / 2, self.focus.at_s - NEAR_S)
        own = (line.t for line in self.lines if line.node == self.example.node)
        return any(since <= t <= self.focus.at_s + NEAR_S for t in own)

    @property
    def is_only_at_failing_nodes(self) -> bool:
        return all(line.node in self.focus.nodes for line in self.lines)

    def rank(self) -> tuple[float, ...]:
        """Return a sort key that puts the most relevant kinds first."""
        score = self.level + (self.example.node in self.focus.nodes)
        return (
            self.match is None,
            not self.is_new,
            self.level != CRASH,
            -score,
            not self.persists,
            not self.is_only_at_failing_nodes,
            self.example.t,
        )


def telling_lines(logs: NodeLogs, names: Sequence[str], zero: float, focus: Focus) -> list[tuple[Line, int]]:
    """Return the best new line up to the violation and, if that one ceased, the best problem that persisted.

    Each comes with the number of such lines that were read at its node.
    """
    kinds = [
        kind
        for kind in _group_into_kinds(_read_lines(logs, names, zero, focus), focus)
        if kind.is_new and _is_notable(kind) and kind.example.t <= focus.at_s + NEAR_S
        if _may_explain(kind, focus)
    ]
    kinds.sort(key=lambda kind: (kind.level == INFO, kind.rank()))
    persistent = [kind for kind in kinds if kind.persists and kind.level > INFO]
    counts = {
        kind.example._replace(text=compact(kind.example.text)): sum(
            one.node == kind.example.node for one in kind.lines
        )
        for kind in (*kinds[:1], *persistent[:1])
    }
    return list(counts.items())


def _may_explain(kind: _Kind, focus: Focus) -> bool:
    if kind.level == INFO:
        at_failing_nodes = sum(line.node in focus.nodes for line in kind.lines)
        return at_failing_nodes >= max(MIN_REPEATS * len(focus.nodes), 0.75 * len(kind.lines))
    return kind.level > WARNING or kind.persists or kind.example.node in focus.nodes


def merge_logs(logs: NodeLogs, names: Sequence[str], zero: float, focus: Focus) -> dict[str, Any]:
    """Return the log data of a report. ``zero`` is the time of the steady state on the run's clock.

    ``lines`` has [time, node, level, is new, text] for each line shown. A kind is a group of similar lines.
    ``kinds`` has [index of its example in ``lines``, line count, node count, whether it violated an
    expectation] for each notable kind, the most relevant first.
    """
    lines = _read_lines(logs, names, zero, focus)
    kinds = _group_into_kinds(lines, focus)
    kind_of = {line: kind for kind in kinds for line in kind.lines}
    notable = sorted(filter(_is_notable, kinds), key=_Kind.rank)[:MAX_KINDS]
    shown = _most_relevant(lines, {kind.example for kind in notable}, focus)
    index = {line: i for i, line in enumerate(shown)}
    return {
        "lines": [
            [line.t, line.node, kind_of[line].level, kind_of[line].is_new, compact(line.text)]
            for line in shown
        ],
        "kinds": [
            [index[kind.example], len(kind.lines), len({line.node for line in kind.lines}), bool(kind.match)]
            for kind in notable
        ],
        "partial": logs.partial or len(shown) < len(lines),
        "estimated": logs.estimated,
    }


def _read_lines(logs: NodeLogs, names: Sequence[str], zero: float, focus: Focus) -> list[Line]:
    """Read the named nodes' logs within ``READ_BYTES``, and sort the lines by their time since ``zero``."""
    # Of a long log, the parts around the first fault, the last heal and any violation are read.
    key_times = [zero + t for t in (focus.fault_s, focus.healed_s, focus.at_s)]
    lines: list[Line] = []
    for node in names:
        # The failing nodes (``focus.nodes``) share the budget only with each other, so each gets more.
        limit = READ_BYTES // len(focus.nodes if node in focus.nodes else names)
        lines += [Line(round(t - zero, 3), node, text) for t, text in logs.read(node, limit, key_times)]
    lines.sort(key=lambda line: line.t)
    return lines


def _group_into_kinds(lines: Sequence[Line], focus: Focus) -> list[_Kind]:
    """Group the lines that differ only in numbers, hashes and addresses."""
    templates: dict[str, list[Line]] = defaultdict(list)
    for line in lines:
        templates[log_template(line.text)].append(line)
    return [_Kind(template_lines, focus) for template_lines in templates.values()]


def _is_notable(kind: _Kind) -> bool:
    """Return whether the report should list a kind of line (a group of similar log lines).

    It does if such a line violated an expectation, if the kind first appeared after the first fault began, or
    if it is a warning or worse that was logged again under the faults.
    """
    # The lines of a stack trace are not listed, even if they are new.
    is_stack_frame = kind.level == INFO and _STACK_FRAME.match(kind.lines[0].text)
    is_warning_after_fault = kind.level >= WARNING and kind.example.t >= kind.focus.fault_s
    violated_expectation = bool(kind.match)
    return violated_expectation or (kind.is_new and not is_stack_frame) or is_warning_after_fault


def _most_relevant(lines: Sequence[Line], examples: set[Line], focus: Focus) -> list[Line]:
    """Return at most ``MAX_LINES`` of the log lines, in their original order.

    The ``examples`` are kept first, then the lines closest to the violation, the first fault or the heal.
    Lines of failing nodes (``focus.nodes``) count as closer, by a factor of the number of nodes.
    """

    # One index for each example, even if the same line occurs several times.
    index_by_example = {line: i for i, line in enumerate(lines) if line in examples}
    example_indexes = set(index_by_example.values())
    node_count = len({line.node for line in lines})

    def distance(i: int) -> float:
        if i in example_indexes:
            return -1.0
        t, node, _ = lines[i]
        seconds = min(abs(t - focus.at_s), abs(t - focus.fault_s), abs(t - focus.healed_s))
        return seconds / node_count if node in focus.nodes else seconds

    closest_indexes = sorted(range(len(lines)), key=distance)[:MAX_LINES]
    return [lines[i] for i in sorted(closest_indexes)]


def level_of(line: str) -> int:
    """Return a line's severity, from its level field or else from its wording."""
    if FATAL.search(line):
        return CRASH
    if match := _LEVEL.search(line):
        # Each log format has its own group. The level's initial is enough, and Redis marks warnings with "#".
        level_text = match[match.lastindex or 0]
        initial = level_text[0].upper()
        return {"E": ERROR, "W": WARNING, "#": WARNING}.get(initial, INFO)
    return WARNING if _PROBLEM.search(line) and not _STACK_FRAME.match(line) else INFO


def compact(line: str) -> str:
    """Put a line's message first: drop a leading timestamp, and flatten JSON to ``message key=value``."""
    if line.startswith("{") and (fields := _json_fields(line)):
        leading = [str(fields.pop(key)) for key in ("level", "msg", "message") if key in fields]
        # Drop the timestamp, and put error fields before the others.
        keys = sorted(fields.keys() - {"ts", "time", "timestamp"}, key=lambda name: (name[:3] != "err", name))
        return clean(" ".join([*leading, *(f"{key}={fields[key]}" for key in keys)]))
    if (stamp := _STAMP.search(line, 0, 64)) and stamp.start() < _STAMP_WITHIN_CHARS:
        return f"{line[: stamp.start()].strip()} {line[stamp.end() :]}".strip()
    return line


def _json_fields(line: str) -> dict[str, Any]:
    """Parse a JSON object, which may have been truncated; return nothing if that fails."""
    with_last_string_closed = line + '"}'
    complete_fields, _, _ = line.rpartition(',"')
    with_last_field_elided = complete_fields + ',"…":"…"}'
    for text in (line, with_last_string_closed, with_last_field_elided):
        try:
            return dict(json.loads(text))
        except ValueError, RecursionError:
            continue
    return {}
