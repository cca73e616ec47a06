"""The items for what was waived or not checked, and for damage that no check refused."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from runner.records.blind_spots import ALWAYS, Incident
from runner.records.checks import DAMAGE, STANDARD
from runner.reports.digest.model import Detail, Item, Mark, Record
from runner.reports.digest.wording import NOUNS, SUBJECTS, joined
from runner.reports.formatting import count

MAX_INCIDENTS = 3
MAX_UNOBSERVED = 3
_DAMAGE: dict[str, str] = {one.kind: one.noun for one in DAMAGE.values()}
_DAMAGE["unrecovered"] = "a network that had not recovered"
_ON_REQUESTS = {name for name, row in STANDARD.items() if row.uses_workload and row.lacks}


def damage_headline(verdict: Record) -> str:
    """Name the damage that a held run recorded; empty if there is none."""
    incidents = (
        Incident(one["kind"], one["at_s"], (), "", waived=one.get("waived", False))
        for one in verdict.get("incidents", ())
    )
    nouns = dict.fromkeys(_DAMAGE.get(one.kind, one.kind) for one in incidents if one.is_damage)
    if verdict.get("verdict") != "held" or not nouns:
        return ""
    has_standard_checks = any(one.get("standard") for one in verdict.get("expectations", ()))
    judge = "a gate" if has_standard_checks else "'seatrial: 2'"
    return f"with unchecked damage: {', '.join(nouns)}; {judge} would refuse this run"


def incident_items(incidents: Sequence[Record], label: str = "warning") -> Iterator[Item]:
    """Describe the first incidents, and count the others."""
    quoted = {""}
    for one in incidents[:MAX_INCIDENTS]:
        line, trial = one.get("log_line", ""), f"{one['trial']}: " if "trial" in one else ""
        text = f"{label}: {trial}{one['text']}{' (waived)' if one.get('waived') else ''}"
        yield Item(Mark.WARNING, text, [] if line in quoted else [Detail("log", [line])])
        quoted.add(line)
    if rest := incidents[MAX_INCIDENTS:]:
        kinds = joined(_DAMAGE.get(one["kind"], "a container failure") for one in rest)
        yield Item(Mark.WARNING, f"{count(len(rest), 'more incident')}, such as {kinds}")


def left_out(verdict: Record) -> list[Item]:
    """Describe the standard checks that a run could not apply, and those that were waived."""
    return [*not_checked_items(verdict.get("not_checked", ())), *waiver_items(verdict.get("waivers", ()))]


def not_checked_items(entries: Sequence[Record], scope: str = "") -> Iterator[Item]:
    """Describe the checks that did not apply. If the network file lacks much, those checks share an item."""
    unobserved = [one for one in entries if one["cause"] == "unobserved"]
    if len({one["reason"] for one in unobserved}) > MAX_UNOBSERVED:
        yield Item(Mark.SKIPPED, f"not observed, so not checked{scope}: {_subjects(unobserved)}")
        entries = [one for one in entries if one not in unobserved]
    yield from reasons_not_checked(entries, scope)


def reasons_not_checked(entries: Iterable[Record], scope: str = "") -> Iterator[Item]:
    """Describe the standard checks that did not apply, with one item for each reason."""
    by_reason: dict[str, list[Record]] = {}
    for entry in entries:
        by_reason.setdefault(entry["reason"], []).append(entry)
    for reason, own in by_reason.items():
        yield Item(Mark.SKIPPED, f"{_subjects(own)} not checked{scope}: {reason}")


def _subjects(entries: Sequence[Record]) -> str:
    lacks_requests = {one["check"] for one in entries} >= _ON_REQUESTS
    subjects = [_subject(one) for one in entries if not (lacks_requests and one["check"] in _ON_REQUESTS)]
    return joined([*subjects, "reads", "writes"] if lacks_requests else subjects)


def _subject(entry: Record) -> str:
    subject, fact = str(SUBJECTS.get(entry["check"], entry["check"])), entry["fact"]
    if entry["cause"] == "unused":
        return f"'{fact}'"
    if not fact or entry["check"] not in ("agree", "progress"):
        return subject
    return "finality" if fact == "finalized" else f"{subject} of {fact}"


def pooled(waivers: Iterable[Record]) -> list[Record]:
    """Join a gate's waivers that differ only in their steps, which each scenario has its own names for."""
    joint: dict[str, Record] = {}
    for one in waivers:
        key = repr({**one, "steps": bool(one["steps"]), "scenarios": None})
        first = joint.get(key, one)
        lists = {name: [*dict.fromkeys([*first[name], *one[name]])] for name in ("steps", "scenarios")}
        joint[key] = {**first, **lists}
    return list(joint.values())


def waiver_items(entries: Iterable[Record], scope: str = "") -> Iterator[Item]:
    """Describe waivers, with one item for those that differ only in their checks."""
    by_rest: dict[str, list[str]] = {}
    for entry in entries:
        limits = (("nodes", "at"), ("steps", "for"))
        where = "".join(f" {word} {', '.join(entry[key])}" for key, word in limits if entry[key])
        where += f" for the line {entry['line']!r}" if entry.get("line") else ""
        check = f"{entry['check']} of {entry['fact']}" if entry["fact"] else entry["check"]
        by_rest.setdefault(f"{where}{scope} by {entry['source']}: {entry['reason']}", []).append(check)
    for rest, checks in by_rest.items():
        yield Item(Mark.SKIPPED, f"{joined(checks)} waived{rest}")


def blind_spot_items(spots: Sequence[Record]) -> Iterator[Item]:
    """Name the defects that would have passed. Their periods and remedies are among the details."""
    whole = [one["defect"] for one in spots if one["period"] == ALWAYS and not one.get("nodes")]
    partial = [one["defect"] for one in spots if one["defect"] not in whole]
    for label, defects in (("not checked", whole), ("checked only in part", partial)):
        if defects:
            yield Item(Mark.SKIPPED, f"{label}: {joined(NOUNS.get(one, one) for one in defects)}")
