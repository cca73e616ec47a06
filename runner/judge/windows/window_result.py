"""The one place that decides a window: by the evaluator's answers, unless a reservation applies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.logic import SEVERITY
from runner.judge.excuses import doubts, refutations
from runner.judge.signals.sample_results import Resolution, samples
from runner.judge.verdict.causes import causes_at_run_end, causes_of
from runner.judge.windows import wording
from runner.judge.windows.condition import Condition
from runner.judge.windows.reservations import RESERVATIONS
from runner.judge.windows.window import Track, Window
from runner.judge.windows.wording import Wording
from runner.records.cause import Cause


def resolve(window: Window) -> Resolution:
    """Return the result of a finished window: the worst among its conditions and their conjunction."""
    if unopened := _reserved(RESERVATIONS.window, window):
        return unopened
    results = [resolve_condition(window, track) for track in window.tracks()]
    result = worst(results)
    if result.answer is not Answer.VIOLATED and (final := _counterexample_at_run_end(window)):
        result = Resolution(final.answer, final.reason, remedy=final.remedy)
    if result.answer is not Answer.VIOLATED:
        result = _reserved(RESERVATIONS.unviolated, window, result) or result
    result = _with_evidence(window, result, results)
    if result.answer is Answer.UNKNOWN:
        explained = wording.with_stalls(window, result.reason, result.remedy)
        return result._replace(reason=explained.reason, remedy=explained.remedy)
    reservations = RESERVATIONS.held if result.answer is Answer.HELD else RESERVATIONS.violated
    return _reserved(reservations, window, result) or result


def resolve_condition(window: Window, track: Track) -> Resolution:
    """Return the result of one condition of a window."""
    evaluation = doubts.evaluation_of(window, track, refutations.refutation_of(window, track))
    condition = Condition.of(window, track, evaluation)
    if condition.answer is Answer.VIOLATED:
        return Resolution(condition.answer, **condition.violation()._asdict())
    reserved = _reserved(getattr(RESERVATIONS, condition.rule), condition)
    return reserved or Resolution(condition.answer, **condition.held()._asdict())


def _reserved(reservations: Iterable[Callable[..., Wording | None]], *subject: object) -> Resolution | None:
    reasons = (reservation(*subject) for reservation in reservations)
    return next((Resolution(Answer.UNKNOWN, **reason._asdict()) for reason in reasons if reason), None)


def _counterexample_at_run_end(window: Window) -> Finding | None:
    finding = window.unchecked
    if finding and finding.answer is Answer.VIOLATED and not refutations.excuse_at_run_end(window, finding):
        return finding
    return None


def _with_evidence(window: Window, result: Resolution, results: Sequence[Resolution]) -> Resolution:
    """Add the reasons, coverage and caveats of all conditions, and the causes of a violation."""
    members, is_recovery = results[-len(window.member_tracks) :], window.phase == "after"
    if not is_recovery and result.answer is not Answer.UNKNOWN:
        reasons = dict.fromkeys(one.reason for one in members if one.answer is result.answer and one.reason)
        result = result._replace(reason="; ".join(reasons) or result.reason)
    coverage = [item for one in members for item in one.coverage]
    caveats = [text for one in (results if is_recovery else members) for text in one.caveats]
    if sample_results := window.joint_track.sample_results:
        coverage.append(samples(sample_results))
        caveats += window.frame.caveats
    if result.answer is Answer.HELD:
        caveats += wording.pass_caveats(window)
    return result._replace(
        coverage=tuple(dict.fromkeys(coverage)),
        caveats=tuple(dict.fromkeys(caveats)),
        causes=_causes(window, worst(results), members),
    )


def _causes(window: Window, sampled: Resolution, members: Sequence[Resolution]) -> tuple[Cause, ...]:
    causes = causes_of(window, sampled, members) if sampled.answer is Answer.VIOLATED else ()
    final = _counterexample_at_run_end(window)
    return (*causes, *causes_at_run_end(window, final, causes)) if final else causes


def worst(results: Sequence[Resolution]) -> Resolution:
    """Combine the results of a list of conditions by taking the worst one."""
    return min(results, key=lambda result: SEVERITY[result.answer])
