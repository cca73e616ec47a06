"""The items that say how the candidate differs from the previous version, from ``gate.json``."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from faults.name_lists import abbreviate
from runner.records.comparison import FACTOR, MEASURES, ROLLBACK
from runner.records.difference_waivers import ACCEPT, DifferenceWaiver
from runner.records.pasted_lines import ListPlace
from runner.reports.digest.model import Item, Mark, Record
from runner.reports.formatting import truncate

RULE = "differences"
NO_WAY_BACK = "rollback failed"
"""What reports call a trial in which only the previous version failed. Its record says ``held``."""
TABLE_HEADING = ("comparison", "result", "previous", "candidate", "change (range)", "note")
MAX_LISTED = 4
_NOTHING = "nothing was compared with a previous version"
_MAX_LISTED_WIDTH = 90
_NARROW = 0.1
"""The uncertainty of a ratio that a list of unchanged measures states only once."""


def subject(gate: Record) -> str:
    """Name both versions, and say if a rollback fails; empty if no trial compared them."""
    compared = gate.get("compared", {})
    versions = f"{compared['candidate']} against {compared['previous']}" if compared.get("previous") else ""
    return versions + ", with no way back" * bool(failed_rollbacks(gate))


def failed_rollbacks(gate: Record) -> list[str]:
    """Return the runs in which the previous version failed on the candidate's data."""
    own = (one for one in gate.get("comparisons", ()) if one["measure"] == ROLLBACK)
    return [run for one in own if one["status"] != "same" for run in one["trials"]]


def outcome_of(trial: Record, gate: Record) -> str:
    """Return a trial's verdict as reports print it."""
    has_failed = trial["verdict"] == "held" and trial["run"] in failed_rollbacks(gate)
    return NO_WAY_BACK if has_failed else str(trial["verdict"])


def label(one: Record) -> str:
    """Name a comparison, with its group or workload."""
    measure = MEASURES.get(one["measure"])
    return f"{measure.title} of {one['of']}" if measure and one["of"] else str(one["title"])


def statement(one: Record) -> str:
    """Describe a comparison in full."""
    ratio = "" if one["ratio"] is None else f"{_ratio(one)}, "
    excess = f"{_excess(one)}, " if len({*(one["excess_range"] or ())}) > 1 else ""
    return f"{label(one)}: {ratio}{excess}{_finding(one)}"


def _remark(one: Record) -> str:
    """Explain a status that the finding alone does not."""
    if one["status"] == "suspected":
        return "not confirmed yet" if one["repeat"] else "no trial could confirm this"
    if one["status"] == "accepted":
        limit = f" up to {one['waiver']['up_to']}" if one["waiver"]["up_to"] else ""
        return f"accepted{limit}: {one['waiver']['reason']}"
    return ""


def _finding(one: Record) -> str:
    return "; ".join(filter(None, (one["text"], _remark(one))))


def finding_items(gate: Record, report: Callable[[str], str] = lambda _: "") -> list[Item]:
    """Describe the differences, and then the suspicions. A failed rollback names its run's ``report``."""
    marks = {"different": Mark.FAILED, "suspected": Mark.UNKNOWN}
    return [
        Item(mark, statement(one), report=report(one["trials"][0]) if one["measure"] == ROLLBACK else "")
        for status, mark in marks.items()
        for one in _with(gate, status)
    ]


def other_items(gate: Record) -> Iterator[Item]:
    """Describe all that prevents no launch, with a few items however much was compared."""
    if "compared" not in gate:
        return
    yield from _unchanged_items(_with(gate, "same"))
    yield from (Item(Mark.NOTE, statement(one)) for one in _with(gate, "accepted"))
    if listed := [truncate(statement(one), _MAX_LISTED_WIDTH) for one in _with(gate, "listed")]:
        rest = [f"{len(listed) - MAX_LISTED} more in gate.json"] * (len(listed) > MAX_LISTED)
        yield Item(Mark.NOTE, f"changes that refuse nothing: {'; '.join([*listed[:MAX_LISTED], *rest])}")
    if problem := gate["compared"]["problem"]:
        yield Item(Mark.SKIPPED, f"{_NOTHING}: {problem}")
    by_reason: dict[str, list[str]] = {}
    for one in _with(gate, "not compared"):
        by_reason.setdefault(one["text"], []).append(label(one))
    parts = [f"{abbreviate(names, 6)} ({reason})" for reason, names in by_reason.items()]
    if parts and not problem:
        yield Item(Mark.SKIPPED, f"not compared: {'; '.join(parts)}")
    for one in gate["unused_waivers"]:
        waiver = one["waiver"]
        name = f"{waiver['difference']}{waiver['of'] and ' of '}{waiver['of']} against {waiver['previous']}"
        yield Item(Mark.WARNING, f"the waiver for {name} accepts nothing: {one['text']}")


def qualified(text: str, gate: Record) -> str:
    """Say what was not compared, if a rollback or a repeat has set the versions against each other."""
    has_rolled_back = any(one["measure"] == ROLLBACK for one in gate.get("comparisons", ()))
    if text.startswith(_NOTHING) and (has_rolled_back or gate.get("regressions") or gate.get("deadlines")):
        return f"the versions' speed, resource use and logs were not compared{text.removeprefix(_NOTHING)}"
    return text


def to_accept(
    comparisons: Sequence[Record], declared: Sequence[DifferenceWaiver], place: ListPlace, again: str
) -> Record | None:
    """Return ``to_accept`` of ``gate.json``: the lines to paste, their place, and the command ``again``."""
    proposed = [one["waiver"] for one in comparisons if one["waiver"] and one["status"] != "accepted"]
    if not proposed:
        return None
    new = [DifferenceWaiver.from_json(one).to_yaml() for one in proposed]
    return {
        "text": f"to accept these differences, {place.instruction(ACCEPT)}, with your reasons:",
        "lines": place.lines(ACCEPT, new, [one.to_yaml() for one in declared]),
        "command": again,
    }


def waiver_items(gate: Record) -> Iterator[Item]:
    """Give the lines that accept the differences, and the command that decides again."""
    if advice := gate.get("to_accept"):
        yield Item(Mark.NOTE, advice["text"], code=advice["lines"])
        if advice["command"]:
            yield Item(Mark.NOTE, f"then decide again, without repeating a trial: {advice['command']}")


def table_rows(gate: Record) -> list[tuple[str, ...]]:
    """Return the cells of ``TABLE_HEADING`` for every comparison."""
    return [_cells(one) for one in gate.get("comparisons", ())]


def _cells(one: Record) -> tuple[str, ...]:
    if one["previous"] is None:
        return label(one), one["status"], "–", "–", "–", _finding(one)
    previous, candidate = (_amount(_number(one[key]), one) for key in ("previous", "candidate"))
    note = _finding(one) if one["status"] in ("suspected", "not compared") else _remark(one)
    change = _excess(one) if one["ratio"] is None else _ratio(one)
    return (
        label(one),
        one["status"],
        previous,
        candidate,
        change,
        _below_floor(one) or note,
    )


def _with(gate: Record, status: str) -> list[Record]:
    return [one for one in gate.get("comparisons", ()) if one["status"] == status]


def _unchanged_items(comparisons: Sequence[Record]) -> Iterator[Item]:
    """List the figures by group or workload, and then how many calls, lines and metrics were examined."""
    by_group: dict[str, list[Record]] = {}
    for one in (one for one in comparisons if one["measure"] in MEASURES):
        by_group.setdefault(one["of"], []).append(one)
    margin = f"ratios within ±{_NARROW:g} unless given"
    for group, own in by_group.items():
        level = [one for one in own if one["ratio"] is None and not round(one["size"], 1)]
        figures = ", ".join(_figure(one) for one in own if one not in level)
        if any(map(_is_narrow, own)) and margin:
            figures, margin = f"{figures}; {margin}", ""
        parts = filter(None, (figures, _unchanged(level)))
        yield Item(Mark.PASSED, f"{group}{group and ': '}{'; '.join(parts)}")
    if examined := [statement(one) for one in comparisons if one["measure"] not in MEASURES]:
        yield Item(Mark.PASSED, "; ".join(examined))


def _unchanged(level: Sequence[Record]) -> str:
    """Name the measures without an excess; the leaks with one word, if all of them are."""
    leaks = {name for name, measure in MEASURES.items() if measure.kind == "leak"}
    has_all = leaks <= {one["measure"] for one in level}
    titles = dict.fromkeys("leaks" if has_all and one["kind"] == "leak" else one["title"] for one in level)
    return f"no change in {', '.join(titles)}" if titles else ""


def _figure(one: Record) -> str:
    if one["ratio"] is None:
        return f"{one['title']} {_excess(one)}"
    ratio = f"{one['ratio']:.1f}×" if _is_narrow(one) else _ratio(one)
    return " but ".join(filter(None, (f"{one['title']} {ratio}", _below_floor(one))))


def _below_floor(one: Record) -> str:
    """Say why a large ratio is no difference; empty for other comparisons."""
    if one["status"] != "same" or one["ratio"] is None or one["size"] < FACTOR:
        return ""
    return f"only {_excess(one)} (floor: {_amount(_number(one['floor']), one)})"


def _excess(one: Record) -> str:
    """Format an excess with its range over the nodes and trials, unless rounding hides that."""
    excess = one["candidate"] - one["previous"]
    middle, low, high = (
        f"{value:+.0f}" if abs(value) >= 10 else f"{round(value, 2) + 0:+.2g}"
        for value in (excess, *(one["excess_range"] or (excess, excess)))
    )
    return _amount(middle, one) + f" ({low} to {high})" * (low != high)


def _amount(number: str, one: Record) -> str:
    """Add the unit, unless the title says it."""
    unit = (
        "/min" if one["kind"] == "leak" and one["unit"].removesuffix("/min") in one["title"] else one["unit"]
    )
    return number + (
        "" if unit in one["title"].split() else unit if unit.startswith(("%", "/")) else f" {unit}"
    )


def _is_narrow(one: Record) -> bool:
    bounds = one["ratio_range"]
    return bool(bounds) and all(round(abs(bound - one["ratio"]), 1) <= _NARROW for bound in bounds)


def _ratio(one: Record) -> str:
    """Format a ratio with its range over the nodes and trials, unless rounding hides that."""
    ratio = f"{one['ratio']:.1f}"
    low, high = (f"{value:.1f}" for value in one["ratio_range"] or (one["ratio"],) * 2)
    if one["previous"] < (MEASURES[one["measure"]].least or 0):
        return f"at least {ratio}×"
    if MEASURES[one["measure"]].is_capacity and one["ratio"] < _NARROW:
        return f"1/{one['size']:.0f}"
    return f"{ratio}×" if low == high == ratio else f"{ratio}× ({low}–{high})"


def _number(value: float) -> str:
    return f"{value:.0f}" if abs(value) >= 100 else f"{round(value, 3) + 0:.3g}"
