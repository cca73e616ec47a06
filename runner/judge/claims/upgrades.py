"""Evidence of upgrades: the version started, the version that a node reports, and the rollback."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from faults.conditions.versions import Version
from runner.judge.claims.claim import Claim
from runner.judge.claims.overlaps import REMEDY, overtaken_upgrade
from runner.judge.claims.process_age import first_sample_after, verify_new_processes
from runner.judge.claims.result import TOLERANCE_S, ClaimResult
from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Interval, Occurrence
from runner.predicates.share import names
from runner.records.events.nodes import StartedEvent
from runner.records.verdict import Evidence

GRACE_S = 2.0
"""Grace period after which an event counts as missing. Within it, the run may have ended first."""


def version_claim(account: JournalIndex, trial: Occurrence, interval: Interval) -> ClaimResult:
    """Verify the versions in one interval of a fault occurrence."""
    start, end = interval.start, account.closed if interval.end is None else interval.end
    nodes = [n for n in trial.targets if interval.units is None or n in interval.units]
    change = account.line.near(start)
    state = change.state if change is not None else account.line.state(start + TOLERANCE_S)
    wanted = {n: str(v) for n, v in state.get("versions", {}).items() if n in nodes}
    away = [n for n in nodes if _is_down(account, n, start, end)]
    found = {n: _since(account, n, wanted[n], start, end) for n in nodes if n in wanted and n not in away}
    overlaps = {n: overtaken_upgrade(account, n, wanted[n], (start, end), t) for n, t in found.items()}
    seen = {n: t for n, t in found.items() if t is not None and not overlaps[n]}
    against = [e for n, t in seen.items() for e in _wrong_starts(account, trial, n, wanted[n], (t, end))]
    unseen = [n for n in nodes if n not in seen and not (seen and n in away)]
    looked = {n: verify_new_processes(account, n, start, t) for n, t in seen.items() if t > start}
    against += [
        _stale_process(n, seen[n], trial, why) for n, (agrees, why) in looked.items() if agrees is False
    ]
    against += [
        e for n, t in seen.items() for e in _unreported_processes(account, trial, n, (max(t, start), end))
    ]
    blind = [why for agrees, why in looked.values() if agrees is None]
    evidence = list(against)
    if seen and not against:
        what = ", ".join(sorted(set(wanted.values())))
        text = f"{names(list(seen), 6)}: started as {what}"
        evidence.append(Evidence("programs", what, text, max(seen.values()), True))
        evidence += _reported(account, wanted, seen, start, end)
    back, healed_at, why_left = _verify_rollback(account, nodes, wanted, start, end)
    disproved = any(e.agrees is False for e in evidence)
    return ClaimResult(
        False if disproved else (None if unseen or blind or not nodes else True),
        back,
        max(seen.values(), default=None),
        healed_at,
        tuple(evidence),
        next(filter(None, overlaps.values()), "") or _unreported_reason(unseen, wanted) or "".join(blind[:1]),
        why_left,
        REMEDY if any(overlaps.values()) else "",
    )


def _stale_process(node: str, t: float, trial: Occurrence, seen: str) -> Evidence:
    """Build evidence that the monitor process contradicts a reported restart."""
    expected = f"only processes started after '{trial.name}' began"
    return Evidence(f"sampled processes of {node}", expected, seen, t, False)


def _unreported_processes(
    account: JournalIndex, trial: Occurrence, node: str, span: tuple[float, float]
) -> Iterator[Evidence]:
    """Yield evidence of unreported processes that replaced the upgraded ones."""
    told = [float(e["t"]) for e in account.life if e.get("node") == node]
    looks = [
        x
        for x in account.looks.get(node, ())
        if span[0] + TOLERANCE_S < x.t < span[1] - TOLERANCE_S and x.born
    ]
    for before, look in pairwise(looks):
        if look.born != before.born and not any(before.t - GRACE_S <= t <= look.t for t in told):
            since = float(look.born or 0.0) - account.start
            text = f"an unreported process has been running since {since:.2f} s"
            expected = "the processes that the upgrade started"
            what = f"processes of {node} while '{trial.name}' was active"
            yield Evidence(what, expected, text, look.t, False)


def _unreported_reason(unseen: list[str], wanted: dict[str, str]) -> str:
    if not unseen:
        return ""
    what = wanted.get(unseen[0], "another version")
    return (
        f"the agent did not report that {names(unseen)} {'was' if len(unseen) == 1 else 'were'} started as "
        f"{what}"
    )


def _is_down(account: JournalIndex, node: str, start: float, end: float) -> bool:
    """Check whether the model has the node down for the whole interval."""
    return all(c.status().get(node) == "down" for c in account.line.between(start + 0.01, end - 0.01))


def _starts(account: JournalIndex, node: str, start: float, end: float) -> Iterator[StartedEvent]:
    for event in account.life:
        if event["event"] == "started" and event.get("node") == node and start <= float(event["t"]) <= end:
            yield event


def _since(account: JournalIndex, node: str, version: str, start: float, end: float) -> float | None:
    """Return the time in the interval from which the node ran the version; None if unreported."""
    before = list(_starts(account, node, float("-inf"), start - TOLERANCE_S))
    if before and before[-1].get("version") == version:
        return start
    events = _starts(account, node, start - TOLERANCE_S, end)
    return next((float(e["t"]) for e in events if e.get("version") == version), None)


def _wrong_starts(
    account: JournalIndex, trial: Occurrence, node: str, version: str, span: tuple[float, float]
) -> Iterator[Evidence]:
    """Yield evidence of starts with another version while ``version`` should be running."""
    since, end = span
    for event in _starts(account, node, since + 1e-3, end - TOLERANCE_S):
        if event.get("version") != version:
            t = float(event["t"])
            other = event.get("version") or "its original version"
            text = (
                f"{node} was started as {other} at {t - account.start:.2f} s while '{trial.name}' was active"
            )
            yield Evidence(f"program of {node}", version, text, t, False)


def _reported(
    account: JournalIndex, wanted: dict[str, str], seen: dict[str, float], start: float, end: float
) -> Iterator[Evidence]:
    """Yield evidence from the versions that nodes report themselves, if they do.

    A node must report the requested name, or a changed value that is not the name of another version.
    """
    known = {str(version) for e in account.life if (version := e.get("version")) is not None}
    agree: list[str] = []
    said: set[str] = set()
    for node, since in seen.items():
        reports = account.reports.get(node, ())
        before = [v for t, v in reports if t < start]
        after = [(t, v) for t, v in reports if since < t <= end]
        if not after:
            continue
        t, now = after[-1]
        unchanged = bool(before) and before[-1] == now and since > start
        if now != wanted[node] and (now in known or unchanged):
            text = f"{node} {'still reports' if unchanged else 'reports'} version {now}"
            yield Evidence(f"version that {node} reports", wanted[node], text, t, False)
        else:
            agree.append(node)
            said.add(now)
    if agree:
        what = ", ".join(sorted({wanted[n] for n in agree}))
        yield Evidence(
            "versions that nodes report", what, f"{names(agree, 6)}: {', '.join(sorted(said))}", end, True
        )


def _verify_rollback(
    account: JournalIndex, nodes: list[str], wanted: dict[str, str], start: float, end: float
) -> tuple[bool | None, float | None, str]:
    """Check that the nodes run the version due after the fault. Return (result, time, problem)."""
    state = account.line.state(end + TOLERANCE_S).get("versions", {})
    times: dict[str, float | None] = {}
    for node in nodes:
        first = next(_starts(account, node, float("-inf"), float("inf")), None)
        due = state.get(node, first.get("version") if first else None)
        if due == wanted.get(node):
            times[node] = end
        elif account.line.status(end + TOLERANCE_S, node) == "down" and not _comes_back(account, node, end):
            return None, None, "another fault keeps the targets down"
        else:
            events = _starts(account, node, end - TOLERANCE_S, account.last_t)
            times[node] = next((float(e["t"]) for e in events if e.get("version") == due), None)
    late = [n for n, t in times.items() if t is None]
    for node, t in times.items():
        if t is not None and t != end:
            agrees, seen = verify_new_processes(account, node, end, t)
            # A surviving pre-fault process means that the node never changed version.
            look = first_sample_after(account, node, t)
            never = look is not None and look.born is not None and look.born < start - TOLERANCE_S
            if agrees is False and not never:
                return False, None, f"{node} was reported as rolled back, but {seen}"
    if not late:
        return True, max((t for t in times.values() if t is not None), default=end), ""
    left = f"the agent did not report the rollback of {names(late)}"
    return (None if account.observed_until - end < GRACE_S else False), None, left


def _comes_back(account: JournalIndex, node: str, end: float) -> bool:
    """Check whether the model brings the node up at some time after ``end``."""
    return any(c.status().get(node) != "down" for c in account.line.changes if c.at > end + TOLERANCE_S)


CLAIMS = (Claim("version", version_claim, of=Version.key),)
