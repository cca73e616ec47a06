"""The items for violated expectations: what was expected, and what was seen where."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from runner.records.cause import Cause, Observation, observations
from runner.records.checks import damage_of
from runner.records.seriousness import failure_rank, violation_rank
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
    """Return one cause for each failed condition. The first is the most fundamental of those that decided."""

    def rank(cause: Cause) -> tuple[int, ...]:
        is_consequence = cause.condition not in _ROOT_CAUSES
        if row["phase"] != "after":
            return failure_rank([cause]), is_consequence
        is_aside = cause.has_ended if cause.at_s is None else cause.at_s != row.get("failed_s")
        return is_aside and not damage_of(cause), is_consequence, failure_rank([cause])

    causes = [Cause.from_json(cause) for cause in row.get("causes", ()) if cause.get("seen")]
    return sorted({(cause.expression, cause.seen): cause for cause in causes}.values(), key=rank)


def deciding_time(row: Record) -> float | None:
    """Return the time of a violation's main cause, in timeline seconds; None if it is about the whole run."""
    times = (*(cause.at_s for cause in causes_of(row)[:1]), row.get("failed_s"))
    return next((at_s for at_s in times if at_s is not None), None)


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
    return violation_rank(causes, row["phase"], row.get("failed_s"))


def violation_item(rows: Sequence[Record], *, is_brief: bool = False) -> Item:
    """Describe the first of a group of violations. If ``is_brief``, only name its secondary causes."""
    row, *repeats = rows
    if not (causes := causes_of(row)):
        return Item(Mark.FAILED, title(row), [Detail("saw", [*_lines(observed(row))])], row.get("source", ""))
    main, versions = causes[0], row.get("node_versions", {})
    deadline = f" within {format_limit(row['within_s'])}" if row["phase"] == "after" else ""
    # The standard checks compare several facts, which mostly fail together.
    kinds = [one.condition if row.get("standard") else one.expression for one in causes]
    firsts = (causes[kinds.index(kind)] for kind in dict.fromkeys(kinds))
    others = list({one.seen: one for one in firsts if one.seen != main.seen}.values())
    unmet = [f"not met: {joined(words(one.expression).name for one in others)}"] if others else []
    details = {
        "expected": [words(main.expression).expected + deadline],
        "saw": list(_lines(observed(row))),
        "nodes": [_nodes(row, main)],
        "when": _when(row, main),
        "later": [f"recovered after {late_s:.1f} s"] if (late_s := row.get("late_recovery_s")) else [],
        "also": unmet if is_brief else [_secondary(one, main, versions) for one in others],
        "again": [f"{row['phase']} {joined(one['of'] for one in repeats)}"] if repeats else [],
        "hint": row.get("hints", ()),
    }
    shown = [Detail(label, lines) for label, lines in details.items() if any(lines)]
    return Item(Mark.FAILED, title(row), shown, row.get("source", ""))


def title(row: Record) -> str:
    """Return a violation's name, followed by its main cause unless the name says what was checked."""
    is_specific = row["phase"] != "after" if row.get("standard") else not row["name"].startswith(row["phase"])
    for main in () if is_specific else causes_of(row)[:1]:
        if len(name := words(main.expression).name.partition(": {")[0]) <= MAX_TITLE_CHARS:
            return f"{row['name']}: {name}"
    return str(row["name"])


def observed(row: Record) -> list[tuple[str, Observation]]:
    """Return what a violation's main cause found, each part with the names of its nodes."""
    if causes := causes_of(row):
        return _labelled(causes[0].seen, row.get("node_versions", {}))
    by_node = observations({node: row["nodes"][node]["reason"] for node in failing_nodes(row)})
    found = [Observation((), row["reason"]), *(one for one in by_node if one.text not in row["reason"])]
    return _labelled(found, {})


def _labelled(found: Sequence[Observation], versions: Mapping[str, str]) -> list[tuple[str, Observation]]:
    if len(found) > MAX_OBSERVATIONS:
        shown, rest = found[: MAX_OBSERVATIONS - 1], found[MAX_OBSERVATIONS - 1 :]
        nodes = dict.fromkeys(node for one in rest for node in one.nodes)
        found = [*shown, Observation(tuple(nodes), count(len(rest), "other value"))]
    return [(_with_versions(one.nodes, versions), one) for one in found]


def _lines(found: Sequence[tuple[str, Observation]]) -> Iterator[str]:
    width = max((len(label) for label, one in found if one.height is not None), default=0)
    height = None
    for label, one in found:
        if one.height is None:
            yield f"{label}: {one.text}" if label else one.text
        else:
            lead = f"height {one.height}:"
            yield f"{' ' * len(lead) if one.height == height else lead} {label:<{width}}  {one.text}"
        height = one.height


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


def _when(row: Record, cause: Cause) -> list[str]:
    """Date a failure, and place it among the faults. Most events have their time in their own text."""
    if row["phase"] == "after":
        time = "" if cause.at_s is None else f"sampled at {cause.at_s:.1f} s: "
        return [time + cause.course, *[f"it began {cause.place}"] * bool(cause.fault)]
    at_s = deciding_time(row) if cause.kind == "fork" else None
    time = cause.course or ("" if at_s is None else f"first seen at {at_s:.1f} s")
    return [", ".join(filter(None, (time, cause.place)))]


def _secondary(cause: Cause, main: Cause, versions: Mapping[str, str]) -> str:
    has_own_time = cause.course and cause.at_s not in (None, main.at_s)
    time = f"at {cause.at_s:.1f} s: " if has_own_time else ""
    if (height := cause.seen[0].height) is not None:
        return f"{time}{cause.fact} differs at height {height}: {_sides(cause.seen, versions)}"
    return time + "; ".join(_lines(_labelled(cause.seen, versions)))


def _sides(seen: Sequence[Observation], versions: Mapping[str, str]) -> str:
    sides = [_with_versions(one.nodes, versions) for one in seen if one.height is not None]
    return " against ".join(sides) if len(sides) < MAX_OBSERVATIONS else count(len(sides), "value")
