"""The items for what went well: verified faults, recoveries and the other checks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from runner.records.verdict import ACTIONS, CONTROL
from runner.reports.digest.model import Item, Mark, Record
from runner.reports.digest.wording import joined, words
from runner.reports.formatting import count, format_duration, format_limit, format_names, format_recovered

MAX_NAMED = 4
NOTABLE_LAG_S = 0.5
_LASTING = ("upgrade", "start")


def is_verified(fault: Record) -> bool:
    """Return whether a fault took effect and, unless it is permanent, was healed."""
    is_left = fault.get("healed") is None and fault.get("permanent")
    return fault["kind"] != CONTROL and bool(fault.get("effective") and (fault.get("healed") or is_left))


def fault_items(verdict: Record, *, is_brief: bool) -> list[Item]:
    """Describe each fault of a held run. If ``is_brief``, count those with the same outcome."""
    faults = verdict.get("faults", ())
    if not faults:
        return [Item(Mark.SKIPPED, "no fault was injected")]
    if not is_brief or len(faults) == 1:
        return [Item(_mark([fault]), f"{_fault(fault)}, {_outcome(fault)}") for fault in faults]
    by_outcome: dict[str, list[Record]] = {}
    for fault in faults:
        by_outcome.setdefault(_outcome(fault), []).append(fault)
    return [Item(_mark(faults), "; ".join(f"{_steps(own)} {outcome}" for outcome, own in by_outcome.items()))]


def _mark(faults: Sequence[Record]) -> Mark:
    return Mark.SKIPPED if all(fault["kind"] == CONTROL for fault in faults) else Mark.PASSED


def _steps(faults: Sequence[Record]) -> str:
    names = joined(fault["name"] for fault in faults)
    return names if len(faults) == 1 or len(names) <= 40 else count(len(faults), "step")


def _fault(fault: Record) -> str:
    targets = format_names(fault["targets"]) if fault.get("targets") else ""
    sides = fault.get("sides", ())
    parts = [fault["kind"], "|".join(map(str, sides)) if len(sides) > 1 else targets]
    if len(intervals := fault.get("intervals", ())) == 1 and not fault.get("permanent"):
        parts.append(_duration(intervals[0]))
    return f"{fault['name']}: {' '.join(filter(None, parts))}"


def _duration(interval: Record) -> str:
    start, end, lag_s = interval.get("started_s"), interval.get("ended_s"), interval.get("leaked_s") or 0.0
    if start is None or end is None or not (planned_s := round(end - start, 1)):
        return ""
    if lag_s < max(NOTABLE_LAG_S, planned_s / 10):
        return f"for {format_limit(planned_s)}"
    if start + lag_s >= end:  # the heal waited for the injection
        end = interval.get("healed_s") or end
    active_s = end - start - lag_s
    active = format_limit(round(active_s, 1)) if active_s >= 0.1 else "under 0.1 s"
    return f"for {active} ({format_limit(planned_s)} planned)"


def _outcome(fault: Record) -> str:
    if fault["kind"] in ACTIONS:
        return "declared" if fault["kind"] == "byzantine" else "completed"
    if fault["kind"] == CONTROL:
        return "injected nothing"
    if not fault.get("effective"):
        is_partial = any(one.get("agrees") for one in fault.get("evidence", ()))
        return "verified only in part" if is_partial else "never triggered"
    if fault.get("healed"):
        return "verified and healed"
    if fault["kind"] in _LASTING:
        return "verified"
    return "verified, permanent" if fault.get("ended_by", "plan") == "plan" else "verified, heal not checked"


def check_items(verdict: Record, *, is_brief: bool) -> Iterator[Item]:
    """Sum up the results of a held run."""
    if not verdict["expectations"]:
        yield Item(Mark.SKIPPED, "no expectations: the verdict covers only fault injection and healing")
    rows = [row for row in verdict["expectations"] if row["phase"] != "before"]
    recoveries = [row for row in rows if row["phase"] == "after"]
    recoveries = [row for row in recoveries if row.get("standard")] or recoveries
    if recoveries:
        yield Item(Mark.PASSED, _recovery(recoveries, len(verdict.get("faults", ())), is_brief=is_brief))
    yield from _unrecovered(recoveries)
    invariants = [row for row in rows if row["phase"] == "always" and _has_plain_names(row)]
    others = [row for row in rows or verdict["expectations"] if row not in (*recoveries, *invariants)]
    texts = [_invariants(invariants), _others(others, is_brief=is_brief)]
    for text in ["; ".join(filter(None, texts))] if is_brief else texts:
        if text:
            yield Item(Mark.PASSED, text)


def _has_plain_names(row: Record) -> bool:
    conditions = row.get("conditions", ())
    return bool(conditions) and all(words(one).expected != one for one in conditions)


def _recovery(rows: Sequence[Record], fault_count: int, *, is_brief: bool) -> str:
    slowest = max(rows, key=lambda row: row.get("recovery_s") or 0.0)
    limit = f"limit {format_limit(slowest['within_s'])}"
    limit += "".join(f", watched for only {row['watched_s']:.0f} s" for row in rows if row.get("watched_s"))
    figure = f"in {format_recovered(slowest)} ({limit})"
    if slowest.get("recovery_s") in slowest.get("unrecovered_s", {}).values():
        figure = f"in over {format_duration(slowest['recovery_s'])} ({limit})"
    sharing = sum(len(row["shared_with"]) + 1 for row in rows if row.get("shared_with"))
    steps = {row.get("of") for row in rows}
    if len(steps) > 1:
        shared = f" ({sharing} faults shared a recovery)" if sharing else ""
        text = f"recovered {len(steps)} times{shared}, slowest {figure}"
    elif sharing:
        text = f"recovered from {sharing} faults together {figure}"
    elif fault_count > 1:
        text = f"recovered after {'the last fault' if steps == {'faults'} else slowest.get('of')} {figure}"
    else:
        text = f"recovered {figure}"
    common = (one for one in slowest.get("conditions", ()) if all(one in row["conditions"] for row in rows))
    names = ", ".join(dict.fromkeys(words(one).name for one in common))
    return f"{text}: {names}" if 0 < len(names) <= 90 and not is_brief else text


def _unrecovered(rows: Sequence[Record]) -> Iterator[Item]:
    """Name the longest failure that a later fault interrupted, and may have cured."""
    failures = [(s, name) for row in rows for name, s in row.get("unrecovered_s", {}).items()]
    for seconds, name in sorted(failures)[-1:]:
        text = f"still failing {format_duration(seconds)} after {name}, when the next fault began"
        yield Item(Mark.WARNING, text)


def _invariants(rows: Sequence[Record]) -> str:
    names = dict.fromkeys(words(one).name for row in rows for one in row["conditions"])
    absent = [name.removeprefix("no ") for name in names if name.startswith("no ")]
    present = [name for name in names if not name.startswith("no ")]
    return "; ".join([*([f"no {joined(absent, 'or')}"] if absent else []), *present])


def _others(rows: Sequence[Record], *, is_brief: bool) -> str:
    if not rows:
        return ""
    names = dict.fromkeys(row["name"].removesuffix(f" ({row.get('of')})") for row in rows)
    text = count(len(names), "expectation")
    text += "" if is_brief or len(names) > MAX_NAMED else f": {', '.join(names)}"
    failovers = [row for row in rows if row["phase"] == "during" and row.get("recovery_s") is not None]
    failovers = failovers if any((row.get("recovery_range_s") or [0])[0] for row in failovers) else []
    if failovers and not is_brief:
        text += f"; slowest failover {format_recovered(max(failovers, key=lambda row: row['recovery_s']))}"
    return text


def remainder(verdict: Record) -> list[Item]:
    """Count what did pass in a run that did not hold."""
    rows = verdict.get("expectations", ())
    held = sum(row["verdict"] == "held" for row in rows)
    faults = [fault for fault in verdict.get("faults", ()) if is_verified(fault)]
    parts = [count(held, "other check" if held < len(rows) else "check")] if held else []
    parts += [f"{_steps(faults)} verified"] if faults else []
    controls = [fault for fault in verdict.get("faults", ()) if fault["kind"] == CONTROL]
    items = [Item(Mark.PASSED, "; ".join(parts))] if parts else []
    return [*items, Item(Mark.SKIPPED, f"{_steps(controls)} injected nothing")] if controls else items
