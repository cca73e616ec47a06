"""Scenario and journal to verdict. Pure: the same journal gives the same verdict, byte for byte."""

from __future__ import annotations

import gc
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from itertools import islice, product, takewhile
from math import inf

from runner.evidence.decision.view import View
from runner.evidence.findings.finding import Answer
from runner.evidence.findings.logic import SEVERITY
from runner.evidence.observed.block_interval import Interval
from runner.evidence.observed.log_index import LINE_DATING_S
from runner.evidence.observed.snapshot import Snapshot
from runner.judge.comparison.compare import compare
from runner.judge.excuses import doubts, forced_stops
from runner.judge.excuses.host_stalls import HostStalls
from runner.judge.excuses.run_excuses import RunExcuses
from runner.judge.figures import recovery
from runner.judge.figures.costs import cost_stats
from runner.judge.figures.failover import Grace, failover, graces, missed_deadline
from runner.judge.figures.peer_comparison import PeerComparisons
from runner.judge.figures.propagation import propagation_stats
from runner.judge.figures.workload_stats import workload_stats
from runner.judge.signals.expressions import (
    allows_no_grace,
    conjuncts,
    facts_needing_interval,
    progress_fact,
    random_facts,
    reads_logs,
    required_facts,
)
from runner.judge.signals.sample_results import Resolution, unknown
from runner.judge.standard import shared_recoveries, standard_results
from runner.judge.standard.omissions import of_control_targets, unfinished_starts
from runner.judge.standard.passive_checks import RecordedDamage, passive_checks
from runner.judge.standard.standard_frames import StandardFrame, standard_frames
from runner.judge.standard.switched_off import switched_off
from runner.judge.verdict import byzantine
from runner.judge.verdict.causes import as_written
from runner.judge.verdict.containers import container_failures, excused_incidents, unexcused
from runner.judge.verdict.failure_context import with_context
from runner.judge.verdict.hints import fatal_line_hint, slow_start_advice, wall_clock_hint, with_epoch_caveat
from runner.judge.verdict.incidents import incidents, recorded_damage, stop_verdicts, waived_writes
from runner.judge.verdict.outcome import caveats, conclude, gaps, remedies
from runner.judge.verdict.query_failures import QueryFailures
from runner.judge.windows.frame import Frame
from runner.judge.windows.recovery_wording import late_recovery
from runner.judge.windows.stop_conditions import WatchedCondition, conditions
from runner.judge.windows.window import Window
from runner.judge.windows.window_bounds import as_checked, frames_of, from_until
from runner.judge.windows.window_result import resolve
from runner.plan.control_trial import control_expectations, without_control_targets
from runner.records.checks import STANDARD
from runner.records.journal import JournalError, Reader, Upgraded
from runner.records.verdict import UNMEASURED, BoundDistance, CoverageCount, ExpectationVerdict, Verdict
from runner.scenario.checks.standard_checks import RECOVERY, bind, standard_checks
from runner.scenario.checks.windows import HOLD_S, within_and_hold
from runner.scenario.model import All, Expectation, Scenario, That
from runner.scenario.observers.layers import declarations
from runner.state.history import History
from runner.state.index import JournalIndex
from runner.state.node_timeline import BEFORE_S
from runner.state.occurrences import Event
from runner.verification.fault_verification import Proof, prove
from runner.verification.full_disks import with_unmet_disks
from runner.verification.optional_faults import required_proofs, untriggered

_CLOSING_EVENTS = frozenset(["sample", "missed", "audit", "heal", "anew", "end"])


@dataclass
class Case:
    """An expectation applied to one fault occurrence, with the windows that time its recovery stages."""

    window: Window
    name: str
    stages: dict[str, Window] = field(default_factory=dict)
    wider: list[Window] = field(default_factory=list)
    """The windows of the conditions that claim more time than their list: a fault's ramps, or ``within``."""
    graces: list[Grace] = field(default_factory=list)
    is_interrupted: bool = False
    """Whether the next recovery decides in its place, if it has no result."""
    is_final_stop: bool = False

    def windows(self) -> list[Window]:
        """Return all windows that need samples."""
        return [self.window, *self.stages.values(), *self.graces, *self.wider]

    def without_figures(self) -> Case:
        """Return the case with only the windows that decide its result."""
        return replace(self, stages={}, graces=self.graces if self.window.frame.is_from_until else [])


@dataclass(frozen=True)
class Part:
    """The names of the results to compute, and optionally the excerpt of the journal to compute them from."""

    names: Collection[str]
    excerpt: Sequence[Event] = ()
    intervals: Mapping[str, Interval] = field(default_factory=dict)
    """The block intervals in the whole journal, which an excerpt cannot show."""


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Disable the cyclic garbage collector temporarily.

    Judging creates no reference cycles, and the collector would repeatedly traverse the whole history.
    """
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()


@gc_disabled()
def judge(
    scenario: Scenario,
    events: Iterable[Event],
    *,
    unreported_s: float = 0.0,
    stages: bool = True,
    only: Part | None = None,
    only_recovery: bool = False,
) -> Verdict:
    """Return the verdict on the run in ``events`` against the expectations of ``scenario``.

    The events are read more than once, so an iterator is buffered in memory. For a run in progress,
    ``unreported_s`` is the time at the journal's end in which a host stall may not have been reported yet.
    ``stages=False`` saves the work of timing the recovery stages and failovers, and of the passive checks.
    ``only`` limits the verdict to some results, and ``only_recovery`` to the last standard recovery.

    Raise JournalError if an event lacks a required field or the journal does not begin with ``run``.
    """
    journal = events if isinstance(events, Reader) else Upgraded(events)
    index, event_count = index_of(journal)
    scenario, units = _as_run(scenario, index)
    if only_recovery:
        scenario = replace(scenario, expect=tuple(one for one in scenario.expect if one.name == RECOVERY))
    # The workload checks excuse a node that is still recovering from a fault, for at most this long.
    index.loads.recovery_s = _longest_recovery_s(scenario, units)
    if scenario.network.deploy is not None:
        index.processes.extend_deployment(index.zero or 0.0)
    index.config_only = {
        (node, name)
        for group in scenario.network.groups
        for name, version in group.versions.items()
        if version.config_only
        for node in group.members
    }
    index.accepted_stops = list(forced_stops.waived(scenario, index))
    proofs = prove(index)  # for each fault occurrence, the evidence that it took effect and healed
    is_control_trial = bool(index.header.get("undisturbed"))
    if is_control_trial:
        scenario = replace(scenario, expect=control_expectations(scenario))
    written, scenario = scenario.explicit, without_control_targets(scenario)

    required = required_proofs(scenario, proofs)
    excuses = RunExcuses(index, required, HostStalls.of(index, unreported_s))
    checks = standard_checks(replace(scenario, standard=frozenset(STANDARD)))
    looks_for_damage = scenario.passive and stages and only is None
    history, cases, stop_conditions, peer_comparisons, damage = _evaluate_windows(
        scenario,
        journal,
        index,
        proofs,
        units,
        excuses,
        event_count=event_count,
        stages=stages,
        only=only,
        only_last=only_recovery,
        unchecked=checks.expectations if looks_for_damage else (),
    )
    shared_recoveries.link((case.window, case.is_interrupted) for case in cases if case.window.frame.faults)
    results = [_resolve_case(case) for case in cases]
    # Brief failures add up only if the steady state did not have them. That takes another replay.
    if recurring := [window for window, result in results if result.recurs]:
        _look_up_steady_failures(recurring, _new_history(scenario, index), journal, index, units)
        results = [_resolve_case(case) for case in cases]
    applied = checks if scenario.standard == set(STANDARD) else standard_checks(scenario)
    queries = QueryFailures(islice(journal, event_count) if stages and only is None else (), index)
    judged = shared_recoveries.combined(
        (_verdict(case, window, result, scenario, index, proofs, units), window, case.is_interrupted)
        for case, (window, result) in zip(cases, results, strict=True)
        if not case.is_final_stop or result.answer is Answer.VIOLATED
    )
    expectations, lacking = standard_results.merged(
        (
            queries.explain(with_context(one, window, scenario, index, proofs), window)
            for one, window in judged
        ),
        applied,
        [window for window, _ in results],
        index,
        proofs.keys() - required,
    )
    expectations = with_epoch_caveat(expectations, index, units.get("epoch"))
    workloads, passive = workload_stats(index), passive_checks(scenario, index.header)
    crashes_and_conflicts = incidents(index, history)
    passive_failures = []
    for check, window, result in damage.failures(passive, recorded_damage(crashes_and_conflicts, workloads)):
        case = Case(window, window.expectation.name)
        failure = _verdict(case, window, result, scenario, index, proofs, units)
        passive_failures.append((check, with_context(failure, window, scenario, index, proofs)))
    expectations = standard_results.with_passive(expectations, passive_failures, checks.waivers)
    waivers = tuple(one for one in checks.waivers if one.check in scenario.standard | passive)

    if not any(one.verdict == "violated" for one in expectations):
        proofs = with_unmet_disks(proofs, index, history.memory)
        required = required_proofs(scenario, proofs)
    injected_proofs = [] if is_control_trial else list(proofs.values())
    faults = tuple(proof.verdict(index.start) for proof in injected_proofs)
    stop_condition_problems = [condition.why_unknown for condition in stop_conditions]
    containers = container_failures(index.containers, scenario.network.deploy, index.zero)
    required_faults = [fault for fault in faults if fault.name in required]
    outcome_inputs = index, expectations, required_faults, stop_condition_problems, unexcused(containers)
    verdict, exit_code, reasons = conclude(*outcome_inputs)
    header = index.header
    waived = waived_writes(workloads, waivers, index)
    recorded = (*crashes_and_conflicts, *waived, *excused_incidents(containers))
    dropped = () if index.zero is None else tuple(switched_off(scenario, index))
    lacking += (one for one in dropped if one.check == "serves")
    lacking += untriggered(proofs, required)
    lacking += of_control_targets(written, scenario.explicit)
    lacking += byzantine.unchecked(scenario, index)
    lacking += unfinished_starts(index, history.memory) if scenario.standard else ()
    return Verdict(
        seatrial=str(header.get("seatrial", "")),
        run=str(header.get("run", "")),
        scenario=header.get("scenario") or {"name": scenario.name, "sha256": scenario.sha256},
        seed=header.get("seed"),
        verdict=verdict,
        exit_code=exit_code,
        reasons=reasons,
        expectations=expectations,
        faults=faults,
        recovery=recovery.summary(expectations, proofs),
        versions=header.get("versions") or {},
        sampled_s=index.every(),
        undisturbed=is_control_trial,
        workload=workloads,
        plugins=tuple(header.get("plugins") or ()),
        reported_peers=peer_comparisons.results(),
        propagation=propagation_stats(scenario, index, history, units),
        remedies=remedies(*outcome_inputs) if verdict == "inconclusive" else (),
        gaps=gaps(*outcome_inputs) if verdict == "inconclusive" else (),
        incidents=standard_results.with_damage(
            recorded, expectations, checks, damage, index, is_held=verdict == "held"
        ),
        containers=containers,
        stops=tuple(stop_verdicts(index, scenario.network)),
        not_checked=(*standard_results.not_checked(scenario, applied, index, proofs), *lacking),
        switched_off=dropped,
        waivers=waivers,
        node_count=sum(not node.helper for node in index.nodes),
        duration_s=index.observed_until,
        caveats=tuple(caveats(index, expectations)) if verdict == "held" else (),
        costs=cost_stats(index),
        byzantine=byzantine.byzantine_since(index),
        comparison=compare(scenario, index, islice(journal, event_count)) if stages and not only else None,
    )


def _as_run(scenario: Scenario, index: JournalIndex) -> tuple[Scenario, Mapping[str, float]]:
    """Return the scenario with the standard checks that the run has derived, and its protocol units."""
    scenario = bind(scenario, index.derived)
    units = {**scenario.network.units, **(index.header.get("units") or {})}
    units |= {unit: scenario.network.units[unit] for unit in scenario.network.standard_units}
    return scenario, units


def windows_of(scenario: Scenario, index: JournalIndex) -> dict[str, Window]:
    """Return the windows of a run's expectations, without any samples, by the names of their results."""
    (scenario, units), proofs = _as_run(scenario, index), prove(index)
    excuses = RunExcuses(index, proofs, HostStalls.of(index, 0.0))
    cases = (_cases(expectation, scenario, index, proofs, units, excuses) for expectation in scenario.expect)
    return {case.name: case.window for own_cases in cases for case in own_cases}


def _longest_recovery_s(scenario: Scenario, units: Mapping[str, float]) -> float:
    recovery_windows = (
        within_and_hold(expectation, units) for expectation in scenario.expect if expectation.phase == "after"
    )
    return max((within_s for within_s, _hold_s in recovery_windows), default=0.0)


def _evaluate_windows(
    scenario: Scenario,
    journal: Iterable[Event],
    index: JournalIndex,
    proofs: Mapping[str, Proof],
    units: Mapping[str, float],
    excuses: RunExcuses,
    *,
    event_count: int,
    stages: bool,
    only: Part | None,
    only_last: bool,
    unchecked: tuple[Expectation, ...],
) -> tuple[History, list[Case], list[WatchedCondition], PeerComparisons, RecordedDamage]:
    """Evaluate all expectations, stop conditions and peer comparisons by replaying the journal.

    To tell a halt from a normal pause, a ``progress`` check must know how often blocks usually arrive. The
    steady state may have been too short to show that. If the rest of the run shows more, the journal is
    replayed a second time, with that knowledge available from the start.

    Only the first ``event_count`` events are replayed, because the journal of a run in progress may have
    grown since it was indexed. ``stages`` also times the recovery stages. ``unchecked`` are the standard
    checks that only look for damage.
    """
    observed = replace(scenario, expect=(*scenario.expect, *unchecked))
    history = _new_history(observed, index)
    for is_second_replay in (False, True):
        cases = [
            case
            for expectation in scenario.expect
            for case in _cases(expectation, scenario, index, proofs, units, excuses)
            if only is None or case.name in only.names
        ]
        cases = cases[-1:] if only_last else cases
        cases = cases if stages else [case.without_figures() for case in cases]
        stop_conditions = list(conditions(scenario, index))
        peer_comparisons = PeerComparisons(history)
        damage = RecordedDamage(unchecked, scenario, index, proofs, excuses)
        if only and only.excerpt:
            history.memory.late_intervals = only.intervals
            _replay(only.excerpt, history, peer_comparisons, cases, (), units)
            break
        all_cases = [*cases, *(Case(window, "") for window in damage.windows)]
        _replay(islice(journal, event_count), history, peer_comparisons, all_cases, stop_conditions, units)
        # The block intervals that became known only after the steady state.
        late_intervals = history.learned_late(facts_needing_interval(scenario))
        # A fact that failed ``progress`` may just rise irregularly. If so, this has its longest normal pause.
        normal_pauses_s = history.irregular_in_hindsight(_stalled_facts(cases))
        if is_second_replay or not (late_intervals or normal_pauses_s):
            break
        history = _new_history(observed, index)
        history.memory.late_intervals = late_intervals
        history.memory.possible_gaps_s = normal_pauses_s
    return history, cases, stop_conditions, peer_comparisons, damage


def _new_history(scenario: Scenario, index: JournalIndex) -> History:
    history = History(index, required_facts(scenario), groups=declarations(scenario.network))
    history.memory.random_facts = random_facts(scenario)
    return history


def _look_up_steady_failures(
    windows: Iterable[Window],
    history: History,
    journal: Iterable[Event],
    index: JournalIndex,
    units: Mapping[str, float],
) -> None:
    """Record how often these windows' conditions failed from the steady state's hold to the first fault."""
    closes = min((fault.start for fault in index.occurrences.values()), default=index.start) - BEFORE_S
    opens = (index.begun or 0.0) - float(index.learnt.get("hold_s") or HOLD_S)
    frame = Frame(
        "", opens, opens, closes, 0.0, opens, ((opens, closes),), zero=index.start, sample_s=index.every()
    )
    steady = {window: Window(replace(window.expectation, phase="before"), frame) for window in windows}
    cases = [Case(window, "") for window in steady.values()]
    before_faults = takewhile(lambda event: event["event"] != "sample" or event["t"] <= closes, journal)
    _replay(before_faults, history, PeerComparisons(history), cases, (), units)
    for window, before in steady.items():
        fractions = {
            repr(track.that): doubts.failing_fraction(track.sample_results) for track in before.tracks()
        }
        for track in window.tracks():
            track.steady_failures = fractions.get(repr(track.that), 0.0)


def _stalled_facts(cases: Iterable[Case]) -> set[str]:
    """Return the facts, such as ``height``, for which a ``progress`` check failed at some sample."""
    facts: set[str] = set()
    for case in cases:
        for track in case.window.member_tracks:
            has_failed = any(sample.answer is Answer.VIOLATED for sample in track.sample_results)
            if has_failed and (fact := progress_fact(track.that)):
                facts.add(fact)
    return facts


def index_of(journal: Iterable[Event]) -> tuple[JournalIndex, int]:
    """Read the journal once to build its index. Return the index and the number of events.

    Raise JournalError if the journal is damaged.
    """
    index, number = JournalIndex(), 0
    # The index rarely needs the per-node entries of samples. A ``Reader`` saves time by skipping them
    # whenever the callback ``brief`` returns True. It never skips entries that report a version.
    may_skip_node_entries = index.waits_for_no_node
    events = journal.events(brief=may_skip_node_entries) if isinstance(journal, Reader) else journal
    for number, event in enumerate(events, 1):
        if number == 1 and event.get("event") != "run":
            break
        try:
            index.feed(event)
        except (KeyError, TypeError, ValueError, AttributeError, IndexError) as e:
            kind = event.get("event") if isinstance(event, Mapping) else event
            raise JournalError(f"event {number} ('{kind}') is damaged: {type(e).__name__}: {e}") from None
    if not index.header:
        raise JournalError("not a run journal: the first event is not 'run'")
    index.settle()
    return index, number


def _cases(
    expectation: Expectation,
    scenario: Scenario,
    index: JournalIndex,
    proofs: Mapping[str, Proof],
    units: Mapping[str, float],
    excuses: RunExcuses,
) -> list[Case]:
    """Return a case for each window of an expectation."""
    if expectation.standard:
        return [
            _standard_case(one, excuses)
            for one in standard_frames(expectation, scenario, index, proofs, units)
        ]
    rolling = {step.name for step in scenario.timeline if step.roll is not None}
    expectation = as_checked(expectation, index)
    frames = list(frames_of(expectation, index, proofs, units, rolling))
    ends_early = any(step.until is not None and step.name == expectation.of for step in scenario.timeline)
    if ends_early and expectation.phase == "during" and expectation.name not in index.checks:
        whole = frames_of(replace(expectation, within=None), index, proofs, units, rolling)
        frames = [
            frame if frame.spans else from_until(own, index) or frame
            for frame, own in zip(frames, whole, strict=True)
        ]

    def windows_for(
        conditions: Iterable[That], occurrence: str, like: Expectation = expectation
    ) -> list[Window]:
        """Return the window, if any, that some conditions would have on their own."""
        conditions = tuple(conditions)
        part = replace(like, that=All(conditions))
        own = frames_of(part, index, proofs, units, rolling) if conditions else ()
        return [
            Window(part, excuses.added_to(one, part.phase)) for one in own if one.occurrence == occurrence
        ]

    cases, members = [], tuple(conjuncts(expectation.that))
    for frame in frames:
        window = Window(expectation, excuses.added_to(frame, expectation.phase))
        case = Case(window, f"{expectation.name} ({frame.occurrence})" if frames[1:] else expectation.name)
        if expectation.phase == "after" and frame.spans:
            case.stages = recovery.stage_windows(window)
        if frame.caveats:  # the window skips the times at which only a part of a staggered fault is active
            alone = ((one, own) for one in members for own in windows_for([one], frame.occurrence))
            case.wider += windows_for((one for one, own in alone if not own.frame.caveats), frame.occurrence)
        # The window of a call to ``expect()`` does not begin with its fault.
        if expectation.phase == "during" and expectation.within and not frame.origin:
            case.graces = [*graces(window, index)]
            # ``within`` allows gaps, but no safety failure. The list's own window requires the coverage.
            at_once = replace(expectation, within=None, missing=1.0)
            case.wider += windows_for(filter(allows_no_grace, members), frame.occurrence, at_once)
        cases.append(case)
    return cases


def _standard_case(standard: StandardFrame, excuses: RunExcuses) -> Case:
    expectation, frame, is_interrupted, is_final_stop = standard
    window = Window(expectation, excuses.added_to(frame, expectation.phase))
    if expectation.phase != "after":
        return Case(window, expectation.name, is_final_stop=is_final_stop)
    stages = recovery.stage_windows(window) if frame.spans else {}
    return Case(window, f"{expectation.name} ({frame.occurrence})", stages, is_interrupted=is_interrupted)


def view_of(
    history: History,
    now: Snapshot,
    *,
    phase: str,
    since: float,
    begun: float,
    units: Mapping[str, float],
    counted: float | None = None,
    onset: float | None = None,
    until: float = float("inf"),
    missing: float = 0.0,
    reopened: float | None = None,
    occurrence: str = "",
    deadline: float = inf,
    seam: float = inf,
    is_failover: bool = False,
    is_standard: bool = False,
    split_at: float = inf,
) -> View:
    """Build the view on which predicates are evaluated: the history, as of the snapshot ``now``.

    The keyword arguments describe the expectation's window. All times are on the run clock.

    - ``since``: when the window opened.
    - ``occurrence`` and ``begun``: the name of the window's fault, and when it began.
    - ``until``: the time up to which log lines and crashes count.
    - ``missing``: the fraction of the window in which gaps are excused.
    - ``deadline``: in an ``after`` window, the time by which a recovery must begin.
    - ``seam``: in a ``during`` window, the time from which observations belong to the recovery.

    Three more apply to a ``during`` window, in which a flapping fault takes effect several times:

    - ``counted``: when the fault first took effect.
    - ``onset``: when it most recently took effect.
    - ``reopened``: when samples began to count again for the current flap.
    """
    return View(
        now=now,
        memory=history.memory,
        roster=history.roster_at(now.t, begun, occurrence),
        phase=phase,
        since=since,
        begun=begun,
        zero=history.zero or 0.0,
        lately_s=history.hold_s(),
        units=units,
        first_onset=counted,
        onset=onset,
        until=until,
        missing=missing,
        reopened=reopened,
        deadline=deadline,
        seam=seam,
        is_failover=is_failover,
        is_standard=is_standard,
        split_at=split_at,
    )


def _replay(
    journal: Iterable[Event],
    history: History,
    peers: PeerComparisons,
    cases: Sequence[Case],
    stop_conditions: Sequence[WatchedCondition],
    units: Mapping[str, float],
) -> None:
    final = [case.window for case in cases if case.is_final_stop]
    cases = [case for case in cases if not case.is_final_stop]
    stop_samples: list[Event] = []
    windows = [window for case in cases for window in case.windows() if window.frame.spans]
    claims = [case.window for case in cases if case.window.frame.spans and case.window.phase != "before"]
    for number, event in enumerate(journal, 1):
        # A sample is journaled after the events that occurred while its responses were awaited.
        for window in windows if event["event"] in _CLOSING_EVENTS else ():
            _finish_if_ended(window, event["t"], history, units)
        if event["event"] == "heal":  # the final heal is no fault
            _check_run_end(claims, history, units)
            claims = []
        try:
            if event["event"] == "stop_sample":
                stop_samples.append({**event["sample"], "event": "sample"})
            snapshots = history.feed(event)
        except (KeyError, TypeError, ValueError, AttributeError, IndexError) as e:
            raise JournalError(
                f"event {number} ('{event['event']}') is damaged: {type(e).__name__}: {e}"
            ) from None
        for snapshot in snapshots:
            peers.feed(snapshot)
            for window in (*windows, *final):
                if window.wants(snapshot.t):
                    window.feed(_window_view(window, history, snapshot, units, until=snapshot.t))
            for condition in stop_conditions:
                if condition.start <= snapshot.t <= condition.end:
                    condition.feed(_stop_condition_view(condition, history, snapshot, units))
    for window in windows:
        _finish_if_ended(window, inf, history, units)
    _check_run_end(claims, history, units)
    for sample in stop_samples if final else ():  # last, so that no other window meets the stopping nodes
        for snapshot, window in product(history.feed(sample), final):
            if window.wants(snapshot.t):
                window.feed(_window_view(window, history, snapshot, units, until=snapshot.t))
    for window in final:
        _finish_if_ended(window, inf, history, units)


def _check_run_end(windows: Iterable[Window], history: History, units: Mapping[str, float]) -> None:
    if history.snapshot is not None:
        for window in windows:
            until = inf if window.phase == "always" else window.frame.closes
            window.check_run_end(_window_view(window, history, history.snapshot, units, until=until))


def _finish_if_ended(window: Window, t: float, history: History, units: Mapping[str, float]) -> None:
    """Give a window its final evaluation, on the latest snapshot, if it ended before the time ``t``."""
    while history.snapshot is not None:
        until = window.closing_time(t)
        if until is None:
            return
        window.finish(_window_view(window, history, history.snapshot, units, until=until))


def _window_view(
    window: Window, history: History, now: Snapshot, units: Mapping[str, float], *, until: float
) -> View:
    frame = window.frame
    first_took_effect_at = frame.onsets[0] if frame.onsets else None
    return view_of(
        history,
        now,
        phase=window.phase,
        since=frame.opens,
        begun=frame.fault_began_at,
        units=units,
        counted=first_took_effect_at,
        onset=frame.onset(now.t),
        until=until,
        missing=window.expectation.missing,
        reopened=frame.reopened(now.t),
        occurrence=frame.occurrence,
        deadline=frame.deadline,
        seam=frame.event_period[1] if frame.event_period and window.phase == "during" else inf,
        is_failover=isinstance(window, Grace) or frame.is_from_until,
        is_standard=window.expectation.standard,
        split_at=frame.split_at,
    )


def _stop_condition_view(
    condition: WatchedCondition, history: History, now: Snapshot, units: Mapping[str, float]
) -> View:
    start = condition.start
    return view_of(history, now, phase="trigger", since=start, begun=start, units=units, until=now.t)


def _verdict(
    case: Case,
    window: Window,
    result: Resolution,
    scenario: Scenario,
    index: JournalIndex,
    proofs: Mapping[str, Proof],
    units: Mapping[str, float],
) -> ExpectationVerdict:
    expectation, frame = case.window.expectation, window.frame
    nodes = recovery.node_verdicts(window, result)
    hints: tuple[str, ...] = ()
    if result.answer is not Answer.HELD:
        hints = wall_clock_hint(window, index, nodes), fatal_line_hint(window, index, nodes, result.reason)
        hints = tuple(filter(None, hints))
        result = result._replace(reason="; ".join([result.reason, *hints]))
    if result.answer is not Answer.HELD and (advice := slow_start_advice(window, nodes)):
        if result.answer is Answer.UNKNOWN:
            result = result._replace(remedy=f"{advice}; otherwise {result.remedy}")
        else:
            result = result._replace(caveats=(*result.caveats, f"if so slow a start is normal, {advice}"))
    within_s = expectation.within.seconds(units) if expectation.within else None
    distance = None if result.distance is None else BoundDistance(result.distance, result.unit)

    time: recovery.Timing | None = None
    flow_s: float | None = None  # from the fault's end until packets passed again
    since_planned_s: float | None = None  # the recovery time from the fault's planned, not verified, end
    if window.phase == "after":
        flow_s = recovery.flow_s(proofs.get(frame.occurrence), frame.opens)
        if result.start is not None:
            time = recovery.timing(window, window.joint_track.all_results, result.start)
            if frame.occurrence:
                since_planned_s = recovery.since_planned_s(result.start, frame, index)
    stages: dict[str, float | None] = {}
    if case.stages:
        stages = {"flow_s": flow_s, **recovery.stages_of(case.stages)}
    late_recovery_at = late_recovery(window) if result.answer is Answer.VIOLATED else None
    late_recovery_s = None if late_recovery_at is None else late_recovery_at - frame.opens
    recovery_range_s: tuple[float, float | None] | None = None
    if case.graces and result.answer is not Answer.UNKNOWN:
        is_held = result.answer is Answer.HELD
        time = failover(case.window, case.graces, is_held=is_held)
        if not is_held:
            late_recovery_s = time.seconds if time and time.seconds > (within_s or 0.0) else None
            time, recovery_range_s = None, (within_s or 0.0, None)
        elif time and time.low_s > (within_s or 0.0):
            caveat = f"first met after {time.seconds:.1f} s, beyond 'within'; for a deadline, use 'available'"
            result = result._replace(caveats=(*result.caveats, caveat))
    if time and reads_logs(scenario, expectation.that):  # a sample may lack a line that is still unread
        time = time._replace(low_s=max(0.0, time.low_s - LINE_DATING_S))
    is_timed = window.phase == "after" or case.graces
    is_late = window.expectation.within == expectation.within and missed_deadline(expectation, result.causes)
    if is_timed and result.answer is Answer.VIOLATED and not is_late:
        recovery_range_s = UNMEASURED

    # A deadline normally counts from the end of the fault. If it counts from something else (``origin``), the
    # reader cannot infer the window's times, so report them.
    end = frame.deadline if window.phase == "after" else frame.closes
    window_s = (frame.opens - frame.zero, end - frame.zero) if frame.origin else None
    is_last_recovery = frame.faults and frame.closes == index.closed and result.answer is Answer.HELD
    is_brief = is_last_recovery and index.closed < frame.deadline and "narrow_excuses" in index.header
    return ExpectationVerdict(
        name=case.name,
        phase=expectation.phase,
        verdict=result.answer.value,
        reason=result.reason,
        within_s=within_s,
        recovery_s=time.seconds if time else None,
        recovery_range_s=(time.low_s, time.high_s) if time else recovery_range_s,
        flow_s=flow_s,
        bound_distance=distance,
        nodes=nodes,
        of=frame.occurrence,
        stages=stages,
        since_planned_s=since_planned_s,
        coverage=tuple(CoverageCount(item.unit, item.examined, item.required) for item in result.coverage),
        caveats=result.caveats,
        remedy=result.remedy if result.answer is Answer.UNKNOWN else "",
        window_s=window_s,
        failed_s=result.failed_at - frame.zero if result.causes and result.failed_at is not None else None,
        causes=result.causes,
        late_recovery_s=late_recovery_s,
        progress_limits=window.progress_limits if result.answer is Answer.HELD else (),
        standard=expectation.standard,
        conditions=tuple(dict.fromkeys(map(as_written, conjuncts(expectation.that)))),
        hints=hints,
        watched_s=index.closed - frame.opens if is_brief else None,
    )


def _resolve_case(case: Case) -> tuple[Window, Resolution]:
    """Return the window with the worst result, and that result."""
    results = [(window, resolve(window)) for window in (case.window, *case.wider)]
    (window, result), has_failed = results[0], any(grace.has_failed for grace in case.graces)
    if window.frame.is_from_until and not (has_failed and result.answer is Answer.HELD):
        reason = f"'until' ended '{window.frame.occurrence}' before 'within', and no failover was seen"
        results[0] = window, unknown(reason, "let 'until' await the failover, or shorten 'within'")
    return min(results, key=lambda pair: SEVERITY[pair[1].answer])
