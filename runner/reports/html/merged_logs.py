"""Merges the nodes' logs by time, for a run's page and for its leads.

All nodes share ``READ_BYTES`` of log text, and the failing nodes get as much again. Of a longer log, the
report has its start and the parts around the first and the last fault, the last heal and the violation.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import isfinite
from typing import Any

from runner.reports.html.log_ranking import REJECTED, Contrast, Focus, Kind, Line, kinds_of, leads_among
from runner.reports.html.log_reading import NodeLogs, printable
from runner.reports.html.log_text import INFO, STACK_FRAME, WARNING, compact

__all__ = ["Focus", "merge_logs", "read_lines"]

READ_BYTES = 6 << 20
"""Shared by the logs of all nodes. The failing nodes share as much again."""
MAX_LINES = 10_000
MAX_KINDS = 60


def merge_logs(logs: NodeLogs, names: Sequence[str], zero: float, focus: Focus) -> dict[str, Any]:
    """Return the log data of a report. ``zero`` is the time of the steady state on the run's clock.

    ``lines`` has [time, node, level, is new, text, number of its kind] for each line shown. A kind is a
    group of similar lines.

    ``kinds`` has [index of its example in ``lines``, line count, node count, whether it violated an
    expectation] for each notable kind, the most relevant first.
    """
    all_lines = read_lines(logs, names, zero, focus)
    kinds = kinds_of(all_lines, Contrast(focus, logs.context, zero, names))
    kind_of = {line: kind for kind in kinds for line in kind.lines}
    numbers = {line: number for number, kind in enumerate(kinds) for line in kind.lines}
    leads = {kind.template for kind in leads_among(kinds)}
    notable = sorted(
        filter(_is_notable, kinds), key=lambda kind: (not kind.match, kind.template not in leads, kind.rank())
    )
    examples = {kind.example for kind in notable[:MAX_KINDS]}
    lines = [line for line in all_lines if not line.requests or line in examples]
    shown = _most_relevant(lines, examples, focus)
    index = {line: i for i, line in enumerate(shown)}
    return {
        "lines": [
            [line.t, line.node, kind_of[line].level, kind_of[line].is_new, compact(line.text), numbers[line]]
            for line in shown
        ],
        "kinds": [
            [
                index[kind.example],
                sum(line.requests or 1 for line in kind.lines),
                len({line.node for line in kind.lines}),
                bool(kind.match),
            ]
            for kind in notable[:MAX_KINDS]
        ],
        "partial": logs.partial or len(shown) < len(lines),
        "estimated": logs.estimated,
    }


def read_lines(logs: NodeLogs, names: Sequence[str], zero: float, focus: Focus) -> list[Line]:
    """Return the nodes' lines within ``READ_BYTES`` and their rejections, by their time since ``zero``."""
    times = (focus.fault_s, focus.last_fault_s, focus.healed_s, focus.at_s)
    key_times = [zero + t for t in times if isfinite(t)]
    lines: list[Line] = []
    for node in names:
        # The failing nodes (``focus.nodes``) share the budget only with each other, so each gets more.
        limit = READ_BYTES // len(focus.nodes if node in focus.nodes else names)
        lines += [Line(round(t - zero, 3), node, text) for t, text in logs.read(node, limit, key_times)]
        lines += [
            Line(round(t - zero, 3), node, printable(REJECTED + reason), requests)
            for t, reason, requests in logs.context.rejections.get(node, ())
        ]
    lines.sort(key=lambda line: line.t)
    return lines


def _is_notable(kind: Kind) -> bool:
    """Return whether the report should list a kind of line (a group of similar log lines).

    It does if such a line violated an expectation, if the kind first appeared after the first fault began, or
    if it is a warning or worse that was logged again under the faults.
    """
    if kind.lines[0].requests:
        return isfinite(kind.score)
    # The lines of a stack trace or a usage text are not listed, even if they are new.
    is_continuation = kind.is_usage or (kind.level == INFO and STACK_FRAME.match(kind.lines[0].text))
    is_warning_after_fault = kind.level >= WARNING and kind.example.t >= kind.contrast.focus.fault_s
    return bool(kind.match) or (not is_continuation and (kind.is_new or is_warning_after_fault))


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
        t, node, *_ = lines[i]
        seconds = min(abs(t - focus.at_s), abs(t - focus.fault_s), abs(t - focus.healed_s))
        return seconds / node_count if node in focus.nodes else seconds

    closest_indexes = sorted(range(len(lines)), key=distance)[:MAX_LINES]
    return [lines[i] for i in sorted(closest_indexes)]
