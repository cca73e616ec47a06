"""Reads a trial's result from its run folder."""

from __future__ import annotations

import json
import os
import re
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, get_args

from runner.campaigns.model import GateTrial, Outcome, Recovery, Result
from runner.campaigns.trials import previous_failures, rollbacks
from runner.campaigns.trials.never_rule import examine, stored_scenario
from runner.campaigns.trials.rejudging import Judgement
from runner.campaigns.trials.symptoms import damage_in, failures_in, is_idle, not_back
from runner.input_files import read_bytes, read_json
from runner.judge.judge import index_of, judge
from runner.judge.verdict.containers import container_failures, unexcused
from runner.records.blind_spots import covered
from runner.records.compression import open_content
from runner.records.containers import ContainerFailure
from runner.records.exit_codes import ABORTED
from runner.records.gate_gaps import Gap
from runner.records.journal import JournalError, Reader
from runner.records.migration.journals import end_cause
from runner.records.run_directory import RunDirectory
from runner.records.verdict import Verdict, VerdictError

_MILESTONE = re.compile(rb'"event": ?"(steady|end)"')
_CONTAINER_OR_STEADY = re.compile(rb'"event": ?"(container|steady)')


def read_result(
    trial: GateTrial,
    folder: Path,
    *,
    never: Sequence[str] = (),
    message: str = "",
    judgement: Judgement | None = None,
) -> Result:
    """Read the result in a run folder; ``message`` is the reason to give if it has no verdict.

    ``never`` names the predicates, such as ``no_crash``, that no trial may violate. Those that the run could
    not confirm are listed in ``unchecked``. A ``judgement`` replaces the run's verdict.
    """
    directory = RunDirectory(folder)
    reached_steady_state, end_reason, cause, detail, gaps = _read_milestones(directory)
    try:
        verdict = judgement.verdict if judgement else verdict_of(directory)
    except (OSError, ValueError) as error:
        return _result_without_verdict(
            trial,
            folder,
            reason=message or f"the trial produced no verdict ({error})",
            never=never,
            reached_steady_state=reached_steady_state,
            node_exited=cause == "node_exited",
        )
    # Find which of the ``never`` predicates the run violated, and which it could not confirm.
    ran_to_completion = end_reason in ("plan", "end")
    scenario = judgement.scenario if judgement else None
    violated, unchecked = examine(directory, verdict, never, complete=ran_to_completion, scenario=scenario)
    result = Result(
        trial,
        run=folder.name,
        outcome=verdict.verdict,
        exit_code=verdict.exit_code,
        reasons=verdict.reasons,
        recoveries=_recoveries(verdict),
        unmeasured=tuple(one.name for one in verdict.expectations if one.is_unmeasured),
        broken=violated,
        unhealthy=_is_unhealthy(verdict),
        seed=verdict.seed,
        sampled_s=verdict.sampled_s or 0.0,
        took_s=run_duration_s(directory),
        unchecked=unchecked,
        ended=end_reason,
        is_unrecovered=cause == "unrecovered",
        began=reached_steady_state,
        blind_spots=verdict.blind_spots if verdict.blind_spot_analysis == "complete" else None,
        covered=covered(verdict.would_have_caught, verdict.blind_spots),
        incidents=verdict.incidents,
        containers=unexcused(verdict.containers),
        damage=damage_in(verdict),
        waivers=() if cause == "unsupported" else verdict.waivers,
        not_checked=verdict.not_checked,
        has_standard_checks=any(one.standard for one in verdict.expectations),
        is_idle=is_idle(verdict),
        switched_off=verdict.switched_off,
        overdue_stops=tuple(stop for stop in verdict.stops if stop.overdue),
        stop_outcomes=frozenset(stop.outcome for stop in verdict.stops),
        failures=failures_in(verdict),
        not_back=not_back(verdict),
        gaps=gaps,
        comparison=verdict.comparison,
    )
    if previous_failures.precedes_upgrade(result, verdict):
        with suppress(OSError, ValueError):
            if previous_failures.steps_on_previous(stored_scenario(read_bytes(directory.scenario))):
                result = previous_failures.without_blame(result)
    if rollbacks.may_have_rolled_back(result, verdict):
        with suppress(OSError, ValueError, JournalError):
            scenario_as_judged = (
                judgement.scenario if judgement else stored_scenario(read_bytes(directory.scenario))
            )
            result = rollbacks.with_rollback(result, verdict, scenario_as_judged, Reader(directory.journal))
    if verdict.verdict != "inconclusive" or result.held:
        return result
    # An inconclusive trial may hide a crash or a violation, so inspect its journal.
    inspection = _Inspection(directory)
    exited = cause == "node_exited"
    stopped_badly = any(stop.outcome in ("crashed", "unknown") for stop in verdict.stops)
    is_truncated = not end_reason and verdict.exit_code != ABORTED  # a killed runner writes no end
    return replace(
        result,
        obstacle=detail if cause == "unjudgeable" and not gaps else "",
        unsupported=detail if cause == "unsupported" else "",
        cannot_start=cause in ("node_not_ready", "not_created", "never_steady"),
        is_unreadable=is_truncated or inspection.is_damaged,
        crashed_at_start=exited or inspection.exited_in_deployment,
        failed_start=_was_ended_by_network(verdict, end_reason, cause) and not reached_steady_state,
        may_have_crashed="no_crash" in unchecked
        and (is_truncated or exited or stopped_badly or inspection.may_have_crashed),
    )


def _result_without_verdict(
    trial: GateTrial,
    folder: Path,
    *,
    reason: str,
    never: Sequence[str],
    reached_steady_state: bool,
    node_exited: bool,
) -> Result:
    """Return the inconclusive result of a run that has no usable verdict, with what its journal shows.

    ``never`` names the predicates that no trial may violate; all of them count as unchecked. ``node_exited``
    is whether a node's exit during start-up ended the run.
    """
    directory = RunDirectory(folder)
    result = Result(
        trial,
        run=folder.name,
        outcome="inconclusive",
        exit_code=ABORTED,
        reasons=(reason,),
        containers=_containers(directory),
        unchecked=tuple(never),
        began=reached_steady_state,
    )
    if not _has_events(directory):
        return result
    with suppress(OSError, ValueError, JournalError):
        result = replace(result, damage=damage_in(_judged_again(directory)))
    inspection = _Inspection(directory)
    crashed = "no_crash" in never and (node_exited or inspection.may_have_crashed)
    return replace(result, may_have_crashed=crashed, is_unreadable=inspection.is_damaged)


def _was_ended_by_network(verdict: Verdict, end_reason: str, cause: str) -> bool:
    """Return whether the network ended a run, as opposed to the plan, the user or a failure of Seatrial.

    ``end_reason`` and ``cause`` come from the journal's ``end`` event. Without one, the verdict decides.
    """
    if end_reason:
        is_own_choice = cause in ("unjudgeable", "unsupported")
        return (end_reason == "abort" and not is_own_choice) or cause in ("node_exited", "node_not_ready")
    return _is_unhealthy(verdict) and verdict.exit_code != ABORTED


def _recoveries(verdict: Verdict) -> dict[str, Recovery]:
    """Return the recovery of each timed expectation. A violated one has no recovery time."""
    return {
        expectation.name: Recovery(
            expectation.recovery_s if expectation.verdict == "held" else None,
            expectation.within_s,
            expectation.phase == "during",
        )
        for expectation in verdict.expectations
        if expectation.is_timed
    }


class _Inspection(Reader):
    """Reads the journal of an inconclusive trial once, and notes damage and unexpected node exits.

    ``is_damaged``: the judge cannot read the journal. An incomplete last line from a killed runner is not
    damage. ``may_have_crashed``: the journal has an exit that no fault caused, or is too damaged to rule one
    out.
    """

    def __init__(self, directory: RunDirectory) -> None:
        """Read the whole journal, to find out whether it is damaged and whether a node may have crashed.

        A damaged journal counts as a possible crash, because the damage may hide a node's exit.
        """
        super().__init__(directory.journal)
        self.may_have_crashed = self.exited_in_deployment = self.is_damaged = False
        try:
            index, _ = index_of(self)
            halts = index.processes.halts
            self.may_have_crashed = bool(index.honest_crashes) or any(
                index.byzantine.is_honest(node, t) and not halts.includes(node, t)
                for node, times in halts.exits.items()
                for t in times
            )
            last_line_is_invalid = self.torn
            if last_line_is_invalid:
                with open_content(self.path) as journal:
                    nonblank_lines = filter(bytes.strip, journal)
                    last_line = deque(nonblank_lines, maxlen=1)[0]
                    # A killed runner may leave half a line, which is normal. A whole invalid line is damage.
                    self.is_damaged = last_line.endswith(b"\n")
        except OSError, ValueError, TypeError, RecursionError, JournalError:
            self.is_damaged = True
        self.may_have_crashed |= self.is_damaged

    def events(self, brief: Callable[[], bool] | None = None) -> Iterator[dict[str, Any]]:
        """Yield the events, and note the exits during the deployment."""
        for event in super().events(brief):
            self.exited_in_deployment |= bool(event.get("in_deployment"))
            yield event


def _has_events(directory: RunDirectory) -> bool:
    """Return whether the journal may have a complete line. A runner can be killed before it writes one."""
    try:
        with open_content(directory.journal) as journal:
            return journal.readline().endswith(b"\n")
    except OSError:
        return directory.has_journal


def _containers(directory: RunDirectory) -> tuple[ContainerFailure, ...]:
    """Return the container failures in the journal of a run without a verdict.

    Only those without an excuse, which prevent *held*, are returned. The journal may be damaged, so the
    events up to the first unreadable one are used.
    """
    events, deploy, timeline_start = [], None, None
    with suppress(OSError, ValueError):
        deploy = stored_scenario(read_bytes(directory.scenario)).network.deploy
    with suppress(OSError, ValueError, KeyError, TypeError), open_content(directory.journal) as journal:
        for line in journal:
            if _CONTAINER_OR_STEADY.search(line, 0, 120):  # the event's name is near the start of its line
                events.append(json.loads(line))
                # Only the ``steady`` event has ``zero``, the timeline's origin on the run's clock.
                timeline_start = events[-1].get("zero", timeline_start)
    return unexcused(container_failures(events, deploy, timeline_start))


def _is_unhealthy(verdict: Verdict) -> bool:
    """Return whether the steady state was never reached, so that no fault was injected."""
    steady_state_checks = [e for e in verdict.expectations if e.phase == "before"]
    return verdict.verdict == "inconclusive" and any(e.verdict != "held" for e in steady_state_checks)


def verdict_of(directory: RunDirectory) -> Verdict:
    """Read a run's verdict. If it is missing or damaged, judge the journal again.

    That second verdict is used only if it is a violation. Otherwise, the original OSError or ValueError is
    raised.
    """
    try:
        verdict = Verdict.from_json(read_json(directory.verdict))
        times = [verdict.sampled_s]
        for expectation in verdict.expectations:
            times += [expectation.recovery_s, expectation.within_s]
        has_valid_times = all(isinstance(seconds, int | float | None) for seconds in times)
        if verdict.verdict not in get_args(Outcome) or not has_valid_times:
            raise VerdictError("the verdict is damaged")
        return verdict
    except OSError, ValueError:
        with suppress(OSError, ValueError, JournalError):
            verdict = _judged_again(directory)
            if verdict.verdict == "violated":
                return verdict
        raise


def _judged_again(directory: RunDirectory) -> Verdict:
    return judge(stored_scenario(read_bytes(directory.scenario)), Reader(directory.journal))


def _read_milestones(directory: RunDirectory) -> tuple[bool, str, str, str, tuple[Gap, ...]]:
    """Return whether the run reached its steady state, and its end's reason, cause, detail and gaps."""
    began = False
    with suppress(OSError, ValueError, KeyError, TypeError), open_content(directory.journal) as journal:
        for line in journal:
            if match := _MILESTONE.search(line, 0, 120):  # the event's name is near the start of its line
                if match[1] == b"end":
                    end = json.loads(line)
                    gaps = tuple(Gap(**one) for one in end.get("gaps", ()))
                    return began, str(end["why"]), end_cause(end), str(end.get("detail", "")), gaps
                began = True
    return began, "", "", "", ()


def is_brief(directory: RunDirectory) -> bool:
    """Return whether ``--brief`` ended the run before its recovery windows closed."""
    return _read_milestones(directory)[1] == "decided"


def run_duration_s(directory: RunDirectory) -> float:
    """Return a run's duration in seconds from its last journal event, or 0 if unreadable."""
    try:
        with open_content(directory.journal) as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - 65536))  # read only the last 64 KiB
            last = file.read().splitlines()[-1]
        return float(json.loads(last)["t"])
    except OSError, ValueError, KeyError, IndexError, TypeError:
        return 0.0


def to_json(result: Result) -> dict[str, Any]:
    """Serialize a result."""
    return {
        "series": result.trial.series,
        "number": result.trial.number,
        "undisturbed": result.trial.undisturbed,
        **({"role": result.trial.role, "versions": [*result.trial.versions]} if result.trial.role else {}),
        "run": result.run,
        "verdict": result.outcome,
        "exit_code": result.exit_code,
        "reasons": list(result.reasons),
        "recoveries": {
            n: {"recovery_s": r.seconds, "within_s": r.within_s}
            | ({"failover": True} if r.is_failover else {})
            for n, r in result.recoveries.items()
        },
        "broken": list(result.broken),
        "unchecked": list(result.unchecked),
        "unwell": result.unhealthy,
        "left_unwell": result.left_unhealthy,
        "seed": result.seed,
        "sampled_s": result.sampled_s,
        "took_s": result.took_s,
        **({"starved": True} if result.starved else {}),
        **({"damaged": True} if result.damage and result.held and result.has_standard_checks else {}),
    }


def from_json(data: Mapping[str, Any]) -> Result:
    """Deserialize a result. Raises KeyError, TypeError or ValueError for invalid data."""
    outcome: Outcome = data["verdict"]
    if outcome not in ("held", "violated", "inconclusive"):
        raise ValueError(f"unknown verdict '{outcome}'")
    return Result(
        trial=GateTrial(
            str(data["series"]),
            int(data["number"]),
            bool(data["undisturbed"]),
            role=data.get("role"),
            versions=tuple(data.get("versions", ())),
        ),
        run=str(data["run"]),
        outcome=outcome,
        exit_code=int(data["exit_code"]),
        reasons=tuple(map(str, data["reasons"])),
        recoveries={
            n: Recovery(r["recovery_s"], r["within_s"], "failover" in r)
            for n, r in data["recoveries"].items()
        },
        broken=tuple(data["broken"]),
        unhealthy=bool(data["unwell"]),
        left_unhealthy=bool(data["left_unwell"]),
        seed=data["seed"],
        sampled_s=float(data["sampled_s"]),
        took_s=float(data["took_s"]),
        unchecked=tuple(data.get("unchecked", ())),
        starved=bool(data.get("starved")),
    )
