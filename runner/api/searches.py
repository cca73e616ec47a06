"""Searches for a fault schedule that violates a scenario's expectations."""

from __future__ import annotations

import random
from typing import Any, Unpack

from runner.advised_commands import command
from runner.api import arguments, html_reports, loading, output
from runner.api.arguments import Assignments, File
from runner.api.campaign_session import CampaignOptions, CampaignResult, Session, parse_budget
from runner.api.errors import InputError, error_of
from runner.campaigns import resume
from runner.campaigns.explore.checks import declared_waivers
from runner.campaigns.explore.continuation import last_trial, read_earlier
from runner.campaigns.explore.findings import Counterexample
from runner.campaigns.explore.inputs import load_space, parse_reset, why_no_disk_faults
from runner.campaigns.explore.investigation import FOUND
from runner.campaigns.explore.operations import needing_exec
from runner.campaigns.explore.report import gap_lines
from runner.campaigns.explore.search import MAX_STEPS, Search, default_per_network
from runner.campaigns.explore.step_names import readable
from runner.campaigns.explore.tally import SearchTally, read_tally
from runner.campaigns.explore.trials import Interrupted, SearchError
from runner.campaigns.gate.gate_file import shared_network
from runner.networks.drivers import is_disposable
from runner.plan.validate import ownership
from runner.records import exit_codes
from runner.records.run_directory import DirectoryError
from runner.reports.digest.run import stored_failures
from runner.reports.digest.text import LOG_WIDTH, item_lines
from runner.reports.formatting import clean, count
from runner.reports.html import FILE
from runner.scenario.document.secrets import conceal_flags
from runner.scenario.model import Scenario
from runner.yaml_writer import flow

SIMULATIONS = 80
"""Number of schedules to simulate first, if the network is the devnet."""


class SearchResult(CampaignResult):
    """The trials and findings of a search. ``data`` is the output of ``seatrial explore --json``.

    Each of its ``findings`` has a ``timeline``, a ``reason`` and a ``file``.
    """

    def __init__(self, search: Search, ended_by: str = "", again: str = "") -> None:
        # ``ended_by`` says why the search was aborted, and is empty if it finished.
        tally = read_tally(
            search.folder, search.evidence_gap(), search.speculative_kinds(), after=search.earlier_trials
        )
        self.folder, self.findings, self.ended_by = search.folder, tuple(search.findings), ended_by
        self._text = ended_by or _describe(search, tally, again)
        if ended_by:
            self.exit_code = exit_codes.ABORTED
        elif self.findings:
            self.exit_code = exit_codes.VIOLATED
        else:
            self.exit_code = exit_codes.INCONCLUSIVE if tally.inconclusive_reason else exit_codes.HELD
        # A finding makes the search conclusive, even if the search was aborted afterwards.
        inconclusive_reason = None if self.findings else (ended_by or tally.inconclusive_reason or None)
        self.data: dict[str, Any] = {
            "schema": 0,
            "found": self.findings[0].to_json() if self.findings else None,
            "trials": search.trials,
            "seed": search.seed,
            "folder": str(search.folder),
            "outcomes": tally.outcomes,
            "inconclusive_reason": inconclusive_reason,
            **search.to_json(),
        }

    def __str__(self) -> str:
        return self._text


def explore(
    scenario: File,
    *,
    budget: int | str = 40,
    faults: File | None = None,
    steps: int = MAX_STEPS,
    per_network: int | None = None,
    keep_going: bool = False,
    reset: str = "",
    seed: int | None = None,
    params: Assignments = None,
    overrides: Assignments = None,
    **options: Unpack[CampaignOptions],
) -> SearchResult:
    """Run random fault schedules until one violates an expectation, then shrink that schedule.

    If ``out`` is a search's folder, continue that search. Raises InputError, RunError or NotHealedError.
    KeyboardInterrupt propagates after the heal.
    """
    session, seed = Session(options), arguments.integer("seed", seed)
    per_network = arguments.integer("per_network", per_network, maximum=50)
    if last_trial(arguments.path(scenario)):
        raise InputError(
            f"{scenario} is a search's folder; to continue it, pass the scenario and --out {scenario}"
        )
    (loaded,) = loading.load(
        [arguments.path(scenario)], network=session.network, allow_exec=session.allow_exec,
        params=arguments.assignments("params", params), sets=arguments.assignments("overrides", overrides),
    )  # fmt: skip
    max_trials, within_s = parse_budget(str(budget))
    is_shared = shared_network(loaded.network)  # all trials use one existing network, so they run serially
    with loading.campaign_errors():
        faults_file = arguments.path(faults) if faults else None
        max_steps = arguments.integer("steps", steps, maximum=8) or MAX_STEPS
        space = load_space(faults_file, max_steps, loaded, allow_exec=session.allow_exec)
        reset_command = parse_reset(reset) if is_shared else None
        earlier = read_earlier(session.out, loaded.name) if last_trial(session.out) else None
    if reset and not is_shared:
        output.note("--reset is ignored, because each trial starts its own network")

    jobs = 1 if is_shared else session.parallel([("", loaded)])
    # This set of processes runs no trial. It handles the signals that arrive between two batches of trials.
    between_batches = session.processes(jobs)

    def batch_processes() -> Any:
        """Create the set of processes that runs one batch of trials."""
        processes = session.processes(jobs)
        processes.outer = between_batches
        return processes

    search = Search(
        loaded,
        space,
        session.out if earlier else session.create_folder(f"{loaded.name} explored"),
        seed if seed is not None else random.SystemRandom().randrange(2**31),
        jobs,
        reset=reset_command,
        note=session.note,
        allow_exec=session.allow_exec,
        processes=batch_processes,
        per_network=per_network or default_per_network(loaded),
        keep_going=keep_going,
    )
    if earlier:
        search.continue_from(earlier)
    if not faults:
        _record_skipped_faults(search, loaded, session)

    try:
        with session.running(), resume.locked(search.folder, session.note), between_batches:
            _run_search(search, max_trials, within_s)
    except Interrupted as interruption:
        lines = [_with_trials(f"interrupted ({interruption})", search), *gap_lines(search.gaps())]
        return session.finish(SearchResult(search, "; ".join(lines)))
    except SearchError as error:
        raise error_of(error.exit_code, [_with_trials(str(error), search)], None) from None
    flags = conceal_flags(
        arguments.assignments("params", params), arguments.assignments("overrides", overrides)
    )
    again = command(
        "explore", scenario, network=session.network, **flags, faults=faults, budget=budget,
        steps=steps, per_network=per_network, keep_going=keep_going, reset=reset, jobs=options.get("jobs"),
        allow_exec=session.allow_exec, out=search.folder,
    )  # fmt: skip
    result = SearchResult(search, again=again)
    html_reports.write_summary(search.folder, result.summary)
    return session.finish(result)


def _record_skipped_faults(search: Search, scenario: Scenario, session: Session) -> None:
    """List in a search's coverage the default faults that it cannot use with this scenario."""
    if reason := why_no_disk_faults(scenario.network):
        search.coverage.skipped.append(f"disk faults except wipes: {reason}")
    if not is_disposable(scenario.network):
        skipped = f"wipes, and stops of all nodes; if the network may suffer them, {ownership.REMEDY}"
        search.coverage.skipped.append(skipped)
        session.note(f"skipping {skipped}")
    if not session.allow_exec and (commands := needing_exec(scenario)):
        skipped = f"operations that need --allow-exec: {', '.join(commands)}"
        search.coverage.skipped.append(skipped)
        session.note(f"skipping {skipped}")


def _run_search(search: Search, max_trials: int | None, within_s: float | None) -> None:
    """Run a search within its budget of trials or seconds. An I/O error aborts it with a SearchError."""
    try:
        search.run(most=max_trials, within_s=within_s, rehearsals=SIMULATIONS)
    except (DirectoryError, OSError) as error:
        raise SearchError(str(error), exit_codes.ABORTED) from None


def _with_trials(reason: str, search: Search) -> str:
    """Return the reason why a search ended early, followed by its trial counts and its folder."""
    finding = f"; {FOUND} in that folder has a failing schedule" if search.findings else ""
    tally = read_tally(search.folder, after=search.earlier_trials)
    return f"{reason}; the trials so far ({tally}) are in {search.folder}{finding}"


def _describe(search: Search, tally: SearchTally, again: str) -> str:
    """Summarise a search for the terminal: its coverage, and each finding or why there is none."""
    trials, report_file = count(search.trials - search.earlier_trials, "trial"), search.folder / FILE
    schedules = count(search.coverage.schedules, "schedule")
    injected = sum(row.injected for row in search.coverage.faults.values())
    verified = sum(row.verified for row in search.coverage.faults.values())
    lines = [f"ran {schedules} with {count(injected, 'fault')} ({verified} verified)"]
    if search.earlier_trials:
        lines[0] += f", including {count(search.earlier_trials, 'trial')} of earlier searches"
    lines += gap_lines(search.gaps())
    if unverified := search.coverage.unverified():
        lines.append(
            f"unverified, so not tested: {', '.join(f'{kind} ({n})' for kind, n in unverified.items())}"
        )
    lines += [f"skipped: {reason}" for reason in search.coverage.skipped]
    lines += _waiver_lines(search)
    lines += [f"no longer occurs: {finding.reason}; {finding.file}" for finding in search.resolved]
    if not search.findings and tally.inconclusive_reason:
        lines.append(f"INCONCLUSIVE ({tally}): {tally.inconclusive_reason}; {report_file}")
    elif not search.findings:
        scope = " under the verified faults" if unverified else ""
        lines.append(f"no violation found in {trials} ({tally}){scope}; {report_file}")
    if search.findings:
        lines += [f"unresolved: {reason}" for reason in search.unresolved]
    for finding in search.findings:
        lines += _finding_lines(finding, again)
    return "\n".join(map(clean, lines))


def _waiver_lines(search: Search) -> list[str]:
    """List the waivers, and those that have no effect because they name only the scenario's own steps."""
    generated = search.space.kinds() | {template.get("name") for template in search.space.templates}
    own_steps, lines = {step.name for step in search.scenario.timeline} - generated, []
    checks = search.scenario.standard | search.scenario.passive
    for waiver in (one for one in declared_waivers(search.scenario) if one.check in checks):
        scope = ", ".join(filter(None, [waiver.fact, *(waiver.steps or ()), *(waiver.nodes or ())]))
        subject = f"{waiver.check} ({scope})" if scope else waiver.check
        selectors = (waiver.steps, [node.partition(".")[0] for node in waiver.nodes or ()])
        if any(names and own_steps.issuperset(names) for names in selectors):
            lines.append(f"not waived: {subject}, as the search replaces that step; name a kind of fault")
        else:
            lines.append(f"waived: {subject}: {waiver.reason}")
    return lines


def _finding_lines(finding: Counterexample, again: str) -> list[str]:
    lines = [
        "VIOLATED by this schedule:",
        *(f"  - {flow(step)}" for step in readable(finding.timeline)),
    ]
    failures = stored_failures(finding.run) if finding.run else []
    lines += map(finding.readable, item_lines(failures, LOG_WIDTH) or [finding.reason])
    if finding.error_line and not failures:
        lines.append(f"log of {finding.error_line}")
    reruns = (
        f"reproduced in {finding.reproductions} of {finding.confirmation_runs} reruns"
        if finding.confirmation_runs
        else "not fully shrunk or rerun"
    )
    lines.append(f"the violation was {reruns}")
    if finding.is_cut_short:
        lines.append(f"time ran out; to finish this finding: {again}")
    if finding.duplicates:
        lines.append(f"{count(finding.duplicates, 'other schedule')} had the same symptom")
    if finding.hazards:
        lines.append(f"beyond the usual fault model ({', '.join(finding.hazards)}): this need not be a bug")
    if finding.limit:
        lines.append(finding.limit)
    lines += [f"report for the upstream tracker: {finding.report}", str(finding.file)]
    return lines
