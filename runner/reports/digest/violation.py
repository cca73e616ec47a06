"""The items for violated expectations: what was expected, and what was seen where."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf

from runner.records.cause import Cause, Observation, observations
from runner.records.seriousness import failure_rank
from runner.reports.digest.model import Detail, Item, Mark, Record
from runner.reports.digest.wording import joined, words
from runner.reports.formatting import count, format_limit, format_names

MAX_OBSERVATIONS = 4
NAMES_IN_TEXT = 8
"""A predicate's own text abbreviates a longer list of nodes."""
MAX_TITLE_CHARS = 30
_ROOT_CAUSES = ("no_crash", "up", "connected")
"""Within one recovery, these failures explain the others."""


def causes_of(row: Record) -> list[Cause]:
    """Return one cause for each condition that still failed at the end, the most fundamental first."""
    causes = [Cause.from_json(cause) for cause in row.get("causes", ()) if cause.get("seen")]
    if row["phase"] == "after":
        causes = [cause for cause in causes if not cause.has_ended] or causes
    distinct = {(cause.expression, cause.seen): cause for cause in causes}.values()
    return sorted(distinct, key=lambda one: (one.condition not in _ROOT_CAUSES, failure_rank([one])))


def failing_nodes(row: Record) -> list[str]:
    """Return the nodes that a violation's main cause names."""
    violated = [node for node, one in (row.get("nodes") or {}).items() if one["verdict"] == "violated"]
    for cause in causes_of(row)[:1]:
        return list(cause.nodes) or [node for one in cause.seen for node in one.nodes] or violated
    return violated


def distinct_violations(verdict: Record) -> list[list[Record]]:
    """Group the violations that repeat one failure after several steps. The most serious come first."""
    groups: dict[object, list[Record]] = {}
    rows = (row for row in verdict.get("expectations", ()) if row["verdict"] == "violated")
    for row in sorted(rows, key=_rank):
        name = row["name"].removesuffix(f" ({row.get('of')})")
        groups.setdefault((name, *(one.expression for one in causes_of(row)[:1])), []).append(row)
    return list(groups.values())


def _rank(row: Record) -> tuple[int, bool, float]:
    causes = map(Cause.from_json, row.get("causes", ()))
    return failure_rank(causes), row["phase"] != "always", row.get("failed_s", inf)


def violation_item(rows: Sequence[Record], verdict: Record, *, is_brief: bool = False) -> Item:
    """Describe the first of a group of violations. If ``is_brief``, only name its secondary causes."""
    row, *repeats = rows
    if not (causes := causes_of(row)):
        by_node = observations({node: row["nodes"][node]["reason"] for node in failing_nodes(row)})
        seen = [row["reason"], *_seen([one for one in by_node if one.text not in row["reason"]], {})]
        return Item(Mark.FAILED, row["name"], [Detail("saw", seen)], row.get("source", ""))
    main, versions = causes[0], row.get("node_versions", {})
    deadline = f" within {format_limit(row['within_s'])}" if row["phase"] == "after" else ""
    # The standard checks compare several facts, which mostly fail together.
    kinds = [one.condition if row.get("standard") else one.expression for one in causes]
    firsts = (causes[kinds.index(kind)] for kind in dict.fromkeys(kinds))
    others = list({one.seen: one for one in firsts if one.seen != main.seen}.values())
    details = {
        "expected": [words(main.expression).expected + deadline],
        "saw": list(_seen(main.seen, versions)),
        "nodes": [_nodes(row, main)],
        "when": [main.course or _time(row, main, verdict)],
        "also": _secondary(others, versions, is_brief=is_brief),
        "again": [f"{row['phase']} {joined(one['of'] for one in repeats)}"] if repeats else [],
        "hint": row.get("hints", ()),
    }
    shown = [Detail(label, lines) for label, lines in details.items() if any(lines)]
    return Item(Mark.FAILED, _title(row, main), shown, row.get("source", ""))


def _title(row: Record, main: Cause) -> str:
    if row.get("standard") and row["phase"] == "after":
        return f"{words(main.expression).name} after {row['of'] or 'the faults'}"
    if row.get("standard") or not row["name"].startswith(row["phase"]):
        return str(row["name"])
    name = words(main.expression).name.partition(": {")[0]
    return f"{row['name']}: {name}" if len(name) <= MAX_TITLE_CHARS else str(row["name"])


def _seen(found: Sequence[Observation], versions: Mapping[str, str]) -> Iterator[str]:
    shown = found if len(found) <= MAX_OBSERVATIONS else found[: MAX_OBSERVATIONS - 1]
    labels = [_with_versions(one.nodes, versions) for one in shown]
    width = max(
        (len(label) for label, one in zip(labels, shown, strict=True) if one.height is not None), default=0
    )
    height = None
    for label, one in zip(labels, shown, strict=True):
        if one.height is None:
            yield f"{label}: {one.text}" if label else one.text
        else:
            lead = f"height {one.height}:"
            yield f"{' ' * len(lead) if one.height == height else lead} {label:<{width}}  {one.text}"
        height = one.height
    if rest := found[len(shown) :]:
        nodes = dict.fromkeys(node for one in rest for node in one.nodes)
        yield f"{_with_versions(nodes, versions)}: {count(len(rest), 'other value')}"


def _with_versions(nodes: Iterable[str], versions: Mapping[str, str]) -> str:
    by_version: dict[str, list[str]] = {}
    for node in sorted(nodes, key=lambda node: (node.rstrip("0123456789"), len(node), node)):
        by_version.setdefault(versions.get(node, ""), []).append(node)
    return " ".join(
        format_names(own, 10) + (f" ({version})" if version else "")
        for version, own in sorted(by_version.items(), key=lambda item: not item[0])
    )


def _nodes(row: Record, cause: Cause) -> str:
    """List the failing nodes, if that adds their versions, or shows that the others recovered."""
    versions, total = row.get("node_versions", {}), len(row.get("nodes") or ())
    failing = {node for one in causes_of(row) for node in one.nodes}
    if row["phase"] == "after" and not row.get("standard") and 0 < len(failing) < total:
        return f"{len(failing)} of {total} missed the recovery: {_with_versions(failing, versions)}"
    is_listed = any(one.nodes for one in cause.seen)
    return (
        ""
        if is_listed or not (versions or len(cause.nodes) > NAMES_IN_TEXT)
        else _with_versions(cause.nodes, versions)
    )


def _time(row: Record, cause: Cause, verdict: Record) -> str:
    """Date a conflict, and place it among the steps. Other events have their time in their own text."""
    at_s = row.get("failed_s")
    if at_s is None or row["phase"] == "after" or cause.kind != "fork":
        return ""
    begun = [
        (_is_active(fault, one, at_s), one["started_s"], fault["name"])
        for fault in verdict.get("faults", ())
        for one in fault["intervals"]
        if one.get("started_s") is not None and one["started_s"] <= at_s
    ]
    is_active, _, step = max(begun, default=(False, 0.0, ""))
    return f"first seen at {at_s:.1f} s" + (f", {'during' if is_active else 'after'} {step}" if step else "")


def _is_active(fault: Record, interval: Record, at_s: float) -> bool:
    stays = fault["kind"] == "upgrade" and fault.get("permanent")
    end_s = interval.get("effective_s" if stays else "ended_s")
    return end_s is None or at_s <= end_s


def _secondary(causes: Sequence[Cause], versions: Mapping[str, str], *, is_brief: bool) -> list[str]:
    if is_brief:
        return [f"not met: {joined(words(one.expression).name for one in causes)}"] if causes else []
    return [
        f"{one.fact} differs at height {one.seen[0].height}: {_sides(one.seen, versions)}"
        if one.seen[0].height is not None
        else "; ".join(_seen(one.seen, versions))
        for one in causes
    ]


def _sides(seen: Sequence[Observation], versions: Mapping[str, str]) -> str:
    sides = [_with_versions(one.nodes, versions) for one in seen if one.height is not None]
    return " against ".join(sides) if len(sides) < MAX_OBSERVATIONS else count(len(sides), "value")
