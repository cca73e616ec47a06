"""Verification that each fault occurrence took effect and was healed, with the evidence.

A fault names its claims (``cut``, ``shaped``, ``down``, ``clock``, …), and ``runner.judge.claims`` verifies
each. The result is True if all claims are confirmed, False if any is disproved, and None if measurements are
missing. A fault whose claims are confirmed must also have had an effect (``fault_effects``).
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Literal

from runner.judge.claims.claim import claims, instantaneous_claims
from runner.judge.claims.disk_wipes import unverified_wipe, wipe_evidence
from runner.judge.claims.escapes import escape_evidence, escaped
from runner.judge.claims.result import TOLERANCE_S, ClaimResult
from runner.judge.fault_effects import missing_effect
from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Interval, Occurrence
from runner.predicates.share import names
from runner.records import verdict as records

EndedBy = Literal["plan", "abort", "lease", "run_end"]


@dataclass(frozen=True)
class Proof:
    """The evidence for one fault occurrence, by interval. Times are on the run clock."""

    trial: Occurrence
    intervals: tuple[VerifiedInterval, ...]
    effective: bool | None
    healed: bool | None
    reason: str
    ended_by: EndedBy
    evidence: tuple[records.Evidence, ...] = ()
    remedy: str = ""
    """How to give the fault an effect, if it had none."""

    @property
    def effective_at(self) -> float | None:
        """The time at which the fault was first fully active; the injection time if not measured."""
        found = [i.effective for i in self.intervals if i.effective is not None]
        return found[0] if found else (self.intervals[0].commanded if self.intervals else None)

    @property
    def is_proved(self) -> bool:
        """Whether the fault took effect and no evidence shows that its heal failed."""
        return self.effective is True and self.healed is not False

    def _remedy(self) -> str:
        return next((claim.remedy for one in self.intervals for _, claim in one.measured if claim.remedy), "")

    def verdict(self, zero: float) -> records.FaultVerdict:
        """Return the record for ``verdict.json``, with times relative to ``zero``."""

        def at(t: float | None) -> float | None:
            return None if t is None else t - zero

        return records.FaultVerdict(
            self.trial.name,
            self.trial.kind,
            self.trial.targets,
            tuple(
                records.Interval(at(i.start), at(i.effective), at(i.end), at(i.healed), i.leaked_s)
                for i in self.intervals
            ),
            self.ended_by,
            self.effective,
            self.healed,
            tuple(records.Evidence(e.what, e.expected, e.seen, at(e.at_s), e.agrees) for e in self.evidence),
            self.trial.stays,
            self.reason,
            (self.remedy or self._remedy()) if self.effective is None else "",
        )


@dataclass(frozen=True)
class VerifiedInterval:
    """The actual times of one interval: scheduled, commanded, effective, ended and healed."""

    start: float
    commanded: float | None
    effective: float | None
    end: float | None
    healed: float | None
    leaked_s: float | None
    measured: tuple[tuple[str, ClaimResult], ...] = field(default=(), repr=False)


def prove(account: JournalIndex) -> dict[str, Proof]:
    """Return the proof of every journaled fault occurrence, by name."""
    return {name: _prove(account, trial) for name, trial in account.trials.items()}


def _prove(account: JournalIndex, trial: Occurrence) -> Proof:
    ended_by = _ended_by(account, trial)
    actual = [_clip(account, i) for i in trial.intervals if i.start < account.closed]
    if not actual:
        return Proof(trial, (), None, None, "the run ended before the fault began", ended_by)
    in_reach = _reachable_part(account, trial)
    if trial.targets and not in_reach.targets:
        return _until_lost(account, trial, actual, ended_by)
    shown = tuple(_verify_interval(account, in_reach, i) for i in actual)
    disks = wipe_evidence(account, trial)
    lapses = (*_lapses(account, trial, actual), *escape_evidence(account, trial, actual), *disks)
    evidence = tuple(e for s in shown for _, m in s.measured for e in m.evidence) + lapses
    effective, why = _overall(trial, shown, lapses)
    if effective is not True:
        why = "; ".join([*_injection_errors(account, actual), *filter(None, [why])])
    healed, left = _healed(account, trial, shown)
    if effective and (unseen := _unreachable_reason(account, trial, actual[0].start)):
        effective, why = None, unseen
    if effective and (unseen := unverified_wipe(trial, disks)):
        effective, why = None, unseen
    remedy = ""
    if effective and (missing := missing_effect(account, trial, actual)):
        lacking, remedy = missing
        effective, why, evidence = None, lacking.seen, (*evidence, lacking)
    if healed and in_reach is not trial:
        healed, left = None, _unreachable_reason(account, trial, float("inf"))
    return Proof(trial, shown, effective, healed, why or left, ended_by, evidence, remedy)


def _until_lost(account: JournalIndex, trial: Occurrence, actual: list[Interval], ended_by: EndedBy) -> Proof:
    """Verify a fault occurrence up to the loss of all its targets. Its heal stays unknown."""
    lost, why = (
        min(account.hidden[n] for n in trial.targets),
        _unreachable_reason(account, trial, float("inf")),
    )
    seen = [replace(i, end=lost if i.end is None else min(i.end, lost)) for i in actual if i.start < lost]
    shown = tuple(replace(_verify_interval(account, trial, i), healed=None) for i in seen)
    effective = _overall(trial, shown, ())[0] if shown and not missing_effect(account, trial, seen) else None
    return Proof(
        trial,
        shown if effective else (),
        effective or None,
        None,
        why,
        ended_by,
        tuple(e for s in shown for _, m in s.measured for e in m.evidence) if effective else (),
    )


def _reachable_part(account: JournalIndex, trial: Occurrence) -> Occurrence:
    """Return the fault occurrence restricted to the targets that are still observable at its end."""
    end = account.closed if trial.end is None else trial.end
    lost = {n for n, since in account.hidden.items() if since < end + TOLERANCE_S}
    return replace(trial, targets=tuple(n for n in trial.targets if n not in lost)) if lost else trial


def _unreachable_reason(account: JournalIndex, trial: Occurrence, t: float) -> str:
    """Describe the targets that were unreachable by ``t``, or return an empty string."""
    hidden = [n for n in trial.targets if account.hidden.get(n, t) < t]
    return f"{names(hidden)} {'was' if len(hidden) == 1 else 'were'} unreachable" if hidden else ""


def _clip(account: JournalIndex, interval: Interval) -> Interval:
    """Truncate a fault's active interval at the run's final heal, which may have come early."""
    end = account.healing if interval.end is None else min(interval.end, account.closed)
    return Interval(interval.start, end, interval.units)


def _verify_interval(account: JournalIndex, trial: Occurrence, interval: Interval) -> VerifiedInterval:
    known = [claims()[c] for c in _claims(trial, interval) if c in claims()]
    measured = tuple((c.name, c.prove(account, trial, interval)) for c in known)
    change = account.line.near(interval.start)
    effects = [m.effective_at for _, m in measured if m.effective_at is not None]
    heals = [m.healed_at for _, m in measured if m.healed_at is not None]
    complete = measured and all(m.effective is True for _, m in measured)
    effective = max(effects) if complete and effects else None
    leaks = [until - since for _, since, until in escaped(account, trial, interval)]
    if effective is not None:
        leaks.append(max(0.0, effective - interval.start))
    return VerifiedInterval(
        interval.start,
        change.done if change else None,
        effective,
        interval.end,
        max(heals) if heals and all(m.healed is True for _, m in measured) else None,
        max(leaks, default=None),
        measured,
    )


def _injection_errors(account: JournalIndex, actual: list[Interval]) -> dict[str, None]:
    """Return the errors reported during injection. They are a likely cause, not evidence."""
    changes = [account.line.near(interval.start) for interval in actual]
    return dict.fromkeys(problem for change in changes if change for problem in change.problems)


def _claims(trial: Occurrence, interval: Interval | VerifiedInterval) -> list[str]:
    """Return the effects of a fault that must be verified in one of its active intervals.

    If a fault has both instantaneous and lasting claims, each applies only to its own kind of interval.
    """
    moment = interval.start == interval.end
    fit = [c for c in sorted(trial.claims) if (c in instantaneous_claims()) == moment]
    return (
        fit
        if trial.claims & instantaneous_claims() and trial.claims - instantaneous_claims()
        else sorted(trial.claims)
    )


def _overall(
    trial: Occurrence, shown: tuple[VerifiedInterval, ...], lapses: tuple[records.Evidence, ...]
) -> tuple[bool | None, str]:
    against = [e for s in shown for _, m in s.measured if m.effective is False for e in m.evidence]
    # Prefer a lapse as the reason: it has a time range and explains the other failures.
    disproof = next((e for e in [*lapses, *against] if e.agrees is False), None)
    if disproof:
        return False, f"{disproof.what}: {disproof.seen}"
    if not trial.claims:
        return None, "the fault declares no measurable effect"
    for one in shown:
        for claim in _claims(trial, one):
            found = dict(one.measured).get(claim)
            if found is None:
                return None, f"the fault declares the unknown claim '{claim}', which cannot be verified"
            if found.effective is None:
                return None, found.why or "the fault's effect was not measured"
    return True, ""


def _healed(
    account: JournalIndex, trial: Occurrence, shown: tuple[VerifiedInterval, ...]
) -> tuple[bool | None, str]:
    left = account.left_behind
    answers = [m.healed for s in shown for _, m in s.measured]
    if False in answers:
        why = next(m.why_left for s in shown for _, m in s.measured if m.healed is False)
        return False, why
    if left and not trial.permanent and any(s.healed is None for s in shown):
        return False, "; ".join(map(str, left))
    if answers and all(a is True for a in answers):
        return True, ""
    why = next((m.why_left for s in shown for _, m in s.measured if m.healed is None and m.why_left), "")
    return None, "" if trial.stays else (why or "the fault's removal was not measured")


def _lapses(account: JournalIndex, trial: Occurrence, actual: list[Interval]) -> tuple[records.Evidence, ...]:
    """Return evidence that the fault was removed externally while it should have been active."""
    found: dict[tuple[str, str, float], records.Evidence] = {}
    lapses = {what for c in trial.claims if c in claims() for what in claims()[c].lapses}
    for event in account.lapses:
        node = event.get("node")
        if event.get("what") not in lapses or (node and node not in trial.touched):
            continue
        start = float(event.get("from") or event["t"])
        end = account.closed if (to := event.get("to")) is None else float(to)
        for interval in actual:
            over = min(end, interval.end if interval.end is not None else end) - max(start, interval.start)
            if over <= 0:
                continue
            until = "to the end" if event.get("to") is None else f"to {end - account.start:.2f} s"
            where = f" at {node}" if node else ""
            detail = f" ({event['detail']})" if event.get("detail") else ""
            seen = f"missing{where} from {start - account.start:.2f} s {until}{detail}"
            # The report of a lapse's end replaces the report of its start.
            found[str(event.get("what")), str(node), start] = records.Evidence(
                f"{event['what']} in the kernel", "present throughout the fault", seen, start, False
            )
    return tuple(found.values())


def _ended_by(account: JournalIndex, trial: Occurrence) -> EndedBy:
    if account.heals and (trial.end is None or account.closed < trial.end):
        why = account.heals[0].get("why")
        if why == "lease":
            return "lease"
        if why in ("abort", "interrupt", "error", "timeout"):
            return "abort"
    return "run_end" if trial.end is None else "plan"
