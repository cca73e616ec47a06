"""The evidence behind a verdict, for ``--verbose`` and the HTML report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Any

from runner.evidence.findings.evidence import Coverage
from runner.evidence.findings.share import names
from runner.records.verdict import ACTIONS, CONTROL
from runner.reports.blind_spots import sections
from runner.reports.formatting import (
    Paint,
    clean,
    count,
    fault_label,
    format_duration,
    format_recovered,
    format_sampled,
    format_timestamp,
    wrap,
)
from runner.reports.peer_summary import format_peer_comparison
from runner.reports.propagation_summary import propagation_note, propagation_rows
from runner.reports.text_table import table_rows
from runner.reports.workload_summary import format_availability, format_counts

Verdict = Mapping[str, Any]


def detail_lines(verdict: Verdict, width: int, paint: Paint) -> list[str]:
    """Format every result with its coverage, every fault, the blind spots and the measured figures."""
    blocks = [
        list(_expectation_table(verdict["expectations"], width, paint)),
        list(_fault_table(verdict.get("faults", ()), width, paint)),
        *([f"  {label}:", *_indented(texts, 4, width)] for label, texts in sections(verdict).items()),
        [*_indented(_figures(verdict), 2, width), *_propagation(verdict, width)],
    ]
    return [*(line for block in blocks if block for line in ("", *block)), ""]


def _indented(texts: Iterable[str], indent: int, width: int) -> list[str]:
    return [" " * indent + line for text in texts for line in wrap(text, width - indent, hanging="  ")]


def _expectation_table(rows: Sequence[Verdict], width: int, paint: Paint) -> Iterator[str]:
    cells = [
        (row["name"], row["verdict"], format_recovered(row), format_duration(row.get("within_s")))
        for row in rows
    ]
    heading, *body = table_rows(
        [("check", "verdict", "recovered", "within"), *cells], width, paint, labels=(0, 1)
    )
    yield from heading if rows else ()
    for row, lines in zip(rows, body, strict=True):
        text = coverage_text(row) if row["verdict"] == "held" else row.get("reason", "")
        yield from lines
        yield from _indented([text, *(f"note: {caveat}" for caveat in row.get("caveats", ()))], 6, width)


def _fault_table(rows: Sequence[Verdict], width: int, paint: Paint) -> Iterator[str]:
    titles = ("fault", "targets", "active", "healed", "injection lag")
    heading, *body = table_rows([titles, *map(_fault_cells, rows)], width, paint)
    yield from heading if rows else ()
    for row, lines in zip(rows, body, strict=True):
        yield from lines
        yield from _indented([_contrary_evidence(row)], 6, width)


def _fault_cells(row: Verdict) -> tuple[str, ...]:
    intervals = row.get("intervals", ())
    (effect, _), (heal, _) = evidence_cells(row)
    lags = [interval["leaked_s"] for interval in intervals if interval.get("leaked_s") is not None]
    targets = (
        "–" if row.get("kind") in ("activity", "overload") else count(len(row.get("targets", ())), "node")
    )
    repeats = f" ×{len(intervals)}" if len(intervals) > 1 else ""
    return fault_label(row), targets, effect, heal + repeats, format_duration(max(lags, default=None))


def _figures(verdict: Verdict) -> Iterator[str]:
    recovery = recovery_by_group(verdict)
    groups = {"faulted nodes": recovery["faulted"], "other nodes": recovery["bystanders"]}
    if measured := [f"{label} {text}" for label, text in groups.items() if text != "–"]:
        yield f"recovery: {', '.join(measured)}{_resolution(verdict)}"
    if stops := verdict.get("stops"):
        outcomes = ", ".join(
            f"{n} {outcome}" for outcome, n in Counter(one["outcome"] for one in stops).items()
        )
        slowest = max(stops, key=lambda stop: stop["duration_s"] or 0.0)
        if slowest["duration_s"] is not None:
            outcomes += f"; slowest {slowest['duration_s']:.1f} s ({slowest['node']})"
        yield f"graceful stops: {outcomes}"
    for name, load in (verdict.get("workload") or {}).items():
        yield format_counts(name, load)
        yield format_availability(load)
    for graph, comparison in (verdict.get("reported_peers") or {}).items():
        yield format_peer_comparison(graph, comparison)


def _propagation(verdict: Verdict, width: int) -> Iterator[str]:
    for pattern, figures in (verdict.get("propagation") or {}).items():
        yield from _indented([f"propagation of '{pattern}' ({propagation_note(figures)}):"], 2, width)
        yield from ("".join(f"{cell:>11}" for cell in row) for row in propagation_rows(figures))


def coverage_text(row: Mapping[str, Any]) -> str:
    """Format an expectation's coverage: ``412 of 412 writes read back; 96 reads during split``."""
    counts = (
        str(Coverage(entry["unit"], entry["examined"], entry.get("required")))
        for entry in row.get("coverage", ())
    )
    halts = (
        f"a halt of up to {format_duration(limit['longest_halt_s'])} would pass "
        f"({limit['fact']} was seen to rise every {format_duration(limit['interval_s'])})"
        for limit in row.get("progress_limits", ())
    )
    return "; ".join([*counts, *halts])


def evidence_cells(row: Mapping[str, Any]) -> tuple[tuple[str, str], tuple[str, str]]:
    """Return (text, colour) for a fault's verified start and for its verified heal.

    ``row`` is the fault's entry in the verdict. Its ``effective`` is None unless the effect was verified or
    disproved, and it has no ``intervals`` if the fault never began.
    """
    if row.get("kind") == CONTROL:
        return ("nothing injected", "dim"), ("–", "dim")
    is_action = row.get("kind") in ACTIONS
    if is_action and row.get("effective") is None and row.get("intervals"):
        # It began but did not succeed. For these steps, ``healed`` means only that they ended. Their effects
        # are unknown, so that is not shown as a heal.
        return ("failed" if row.get("healed") else "unfinished", "yellow"), ("–", "dim")
    return _effect_cell(row), _heal_cell(row)


def _effect_cell(row: Mapping[str, Any]) -> tuple[str, str]:
    """Return (text, colour) for when the fault of a verdict's row was first verified to be active."""
    intervals = row.get("intervals", ())
    if row.get("effective") is None:  # neither verified nor disproved
        text = "not verified" if intervals else "never began"
        return text, "yellow"
    if not row["effective"]:
        return "DISPROVED", "red"
    times_s = (interval["effective_s"] for interval in intervals if interval.get("effective_s") is not None)
    return format_timestamp(next(times_s, None)), "green"


def _heal_cell(row: Mapping[str, Any]) -> tuple[str, str]:
    """Return (text, colour) for when the fault of a verdict's row was last verified to be healed."""
    intervals = row.get("intervals", ())
    is_healed = row.get("healed")  # None if neither verified nor disproved
    if is_healed:
        times_s = (interval["healed_s"] for interval in intervals if interval.get("healed_s") is not None)
        return format_timestamp(max(times_s, default=None)), "green"
    if is_healed is not None:
        return "NOT HEALED", "red"
    if row.get("effective") is None and not intervals:  # the fault never began
        return "–", "dim"
    if row.get("permanent"):
        # The fault is either permanent by design or was undone only when the run ended.
        text = "stays" if row.get("ended_by", "plan") == "plan" else "not checked"
        return text, "dim"
    return "not verified", "yellow"


def _contrary_evidence(row: Mapping[str, Any]) -> str:
    """Explain why a fault is not verified or not healed: its reason, or else its first contrary evidence.

    Return "" if the fault took effect and is not known to be unhealed, or if there is no explanation.
    """
    if _went_as_planned(row):
        return ""
    if row.get("reason"):
        return clean(row["reason"])
    for item in row.get("evidence", ()):
        if not item.get("agrees", item.get("expected") == item.get("seen")):
            return clean(f"{item['what']}: expected {item.get('expected')}, observed {item.get('seen')}")
    return ""


def _went_as_planned(row: Mapping[str, Any]) -> bool:
    """Return whether a fault is verified to have taken effect, and is not known to be unhealed."""
    return row.get("effective") is True and row.get("healed") is not False


def recovery_by_group(verdict: Verdict) -> dict[str, str]:
    """Format the recovery of the ``faulted`` nodes and the ``bystanders``."""
    recovery, rows = verdict.get("recovery") or {}, verdict.get("expectations", ())
    failed = [row for row in rows if row.get("phase") == "after" and row.get("verdict") == "violated"]
    results = [(node, one.get("verdict")) for row in failed for node, one in row.get("nodes", {}).items()]
    unknown = {node for node, result in results if result == "unknown"}
    unknown -= {node for node, result in results if result == "violated"}
    return {
        group: format_recovery(
            recovery.get(group), failed=bool(failed), resolution_s=verdict.get("sampled_s"), unknown=unknown
        )
        for group in ("faulted", "bystanders")
    }


def format_recovery(
    value: Any, *, failed: bool = True, resolution_s: float | None = None, unknown: Container[str] = ()
) -> str:
    """Format the recovery time of a group of nodes, such as ``median 2.1 s / max 3.4 s``.

    ``value`` is a number of seconds, or a mapping with ``median_s``, ``max_s`` and the nodes that have no
    recovery time (``not_recovered``). Those nodes are blamed only if an ``after`` expectation was violated
    (``failed``), and their own result is not ``unknown``.
    """
    if isinstance(value, Mapping):
        parts = [
            f"{key.removesuffix('_s')} {format_sampled(seconds, resolution_s)}"
            for key, seconds in value.items()
            if key.endswith("_s") and isinstance(seconds, int | float)
        ]
        if not_recovered := value.get("not_recovered"):
            late = [node for node in not_recovered if failed and node not in unknown]
            unseen = [node for node in not_recovered if not failed or node in unknown]
            states = {"not recovered in time": late, "not seen to recover": unseen}
            lines = [f"{clean(names(nodes, 3))} {state}" for state, nodes in states.items() if nodes]
            return " / ".join([*lines, *parts])
        # If the median and the maximum read the same, show that duration once, without its label.
        durations_without_labels = {part.split(" ", 1)[1] for part in parts}
        if len(durations_without_labels) == 1:
            return durations_without_labels.pop()
        return " / ".join(parts) or "–"
    return format_duration(value) if isinstance(value, int | float) else "–"


def _resolution(verdict: Verdict) -> str:
    """Format the resolution of recovery times, which is at least the sampling interval: ``(±0.5 s)``.

    Add the slowest recovery as counted from the fault's planned end, if that exceeds its recovery time by
    more than one sampling interval.
    """
    sampled_s = verdict.get("sampled_s")
    if sampled_s is None:
        return ""
    slowest = max(
        (
            expectation
            for expectation in verdict["expectations"]
            if expectation.get("since_planned_s") is not None and expectation.get("recovery_s") is not None
        ),
        key=lambda expectation: float(expectation["since_planned_s"]),
        default=None,
    )
    timed = [row for row in verdict["expectations"] if row.get("phase") == "after"]
    ranges = [one for row in timed if (one := row.get("recovery_range_s")) and one[1] is not None]
    # The slowest recovery lies between the greatest lower bound and the greatest upper bound.
    widest_s = max(high for _, high in ranges) - max(low for low, _ in ranges) if ranges else 0.0
    text = f" (±{format_duration(max(sampled_s, widest_s))})"
    if slowest is not None and slowest["since_planned_s"] - slowest["recovery_s"] > sampled_s:
        text += f"; {format_duration(slowest['since_planned_s'])} after the planned end"
    return text
