"""Runs a scenario: start the network, reach the steady state, run the timeline, heal and judge.

The main thread drives the run, and agent events arrive through a queue. Nothing here is time-critical:
changes are sent ahead, the agents apply them on schedule, and reports and observations show what happened.
The network is healed however the run ends.
"""

from __future__ import annotations

import random
import shutil
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal

from faults.fault import Chosen
from runner.engine.early_end import EarlyEndMode
from runner.engine.exec_policy import exec_problems
from runner.engine.final_stop import stop_each_version
from runner.engine.gate_check import GateNeeds
from runner.engine.input_hashes import InputHashes
from runner.engine.live_run import LiveRun
from runner.engine.preflight import PreflightError
from runner.engine.stop_signals import Stop
from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import judge
from runner.networks.agents.link import LinkError
from runner.networks.base import Missing, NetworkError
from runner.networks.drivers import nodes_of
from runner.plan.control_trial import without_control_targets, without_faults
from runner.plan.model import Plan
from runner.plan.planner import PlanError, make
from runner.plan.render.formats import as_json
from runner.records.events.run import EndCause, KeptEvent
from runner.records.events.writing import emit
from runner.records.exit_codes import BAD_INPUT, NOT_HEALED
from runner.records.run_directory import DirectoryError, RunDirectory, folder_name
from runner.records.verdict import Verdict
from runner.redaction import placeholders
from runner.scenario.loader import load
from runner.scenario.model import Scenario

Keep = Literal["never", "always", "on_violation"]
Listener = Callable[[Mapping[str, Any]], None]
_REMEDIES: Mapping[EndCause, str] = {
    "node_not_ready": "correct the group's 'ready', or raise 'ready.within' if the log shows a slow start",
    "not_created": "remove that cause; 'seatrial doctor' checks the requirements",
}


@dataclass(frozen=True)
class Outcome:
    """How a run ended. ``directory`` is None where nothing was started (bad input, a refused plan)."""

    exit_code: int
    message: str = ""
    directory: Path | None = None
    verdict: Verdict | None = None
    problems: tuple[str, ...] = ()
    unsupported: Mapping[str, str] = field(default_factory=dict)
    """The steps that a host lacks a capability for, each with the reason."""


@dataclass(frozen=True)
class RunOptions:
    """Options of a run.

    ``seed`` defaults to the scenario's, otherwise a random one; ``lease_s`` defaults to the driver's.
    ``keep`` controls whether the network stays up afterwards. With ``led``, a client of the control socket
    starts the timeline and ends the run.
    """

    seed: int | None = None
    choices: Mapping[str, Chosen] | None = None
    lease_s: float | None = None
    keep: Keep = "never"
    timeout_s: float | None = None
    led: bool = False
    early: EarlyEndMode = ""
    undisturbed: bool = False
    """Whether this is a control trial, which injects no faults."""
    name: str = ""
    """The name of the run directory, if a gate has recorded one. Default: the time and the scenario."""
    allow_exec: bool = False
    """Whether the scenario may run observer commands, workload clients and Chaos Toolkit code."""
    keep_failed: bool = False
    """Whether a deployed network outlives a run that did not hold, until ``seatrial heal``."""
    blind_spots: bool = False
    """Whether a held run is analysed for blind spots even if it is large."""
    skip_blind_spots: bool = False
    """Whether to omit that analysis, which can take as long as a short trial."""
    phase: float | None = 0.0
    """The fraction of a sampling interval by which the timeline's start is delayed; None for a random one."""
    needs_all_checks: bool = False
    """Whether to end before the first fault if a standard check cannot judge this network."""
    watches_deadline: bool = False
    """Whether the last standard recovery is watched for a relapse until its deadline."""
    gate_needs: GateNeeds | None = None
    """In a candidate's gate, what the whole gate needs. A gap ends the run before its first fault."""
    watch_s: float | None = None
    """The time that replaces the scenario's ``watch``, if it has one."""
    watch_flags: int | None = None
    """The inherited descriptor of the ``WatchFlags`` with which a gate prolongs the ``watch``."""


def plan_of(scenario: Scenario, options: RunOptions) -> Plan:
    """Return the plan that a run would follow. Raises PlanError."""
    seed = options.seed if options.seed is not None else scenario.seed
    if seed is None:
        seed = random.SystemRandom().randrange(1, 2**31)
    return make(scenario, nodes_of(scenario.network), seed, choices=options.choices)


def run_scenario(
    scenario: Scenario,
    *,
    out: Path,
    options: RunOptions = RunOptions(),
    listener: Listener | None = None,
    stop: Stop | None = None,
) -> Outcome:
    """Run and judge a scenario. User and network errors are returned in the outcome, not raised.

    ``listener`` gets every journal event as it is written, in this thread.
    """
    scenario_or_refusal = _scenario_to_run(scenario, options)
    if isinstance(scenario_or_refusal, Outcome):
        return scenario_or_refusal
    scenario = scenario_or_refusal
    try:
        plan = plan_of(without_control_targets(scenario), options)
    except PlanError as error:
        return Outcome(
            BAD_INPUT, "the scenario's timeline cannot be planned", problems=tuple(map(str, error.problems))
        )
    directory = RunDirectory.named(out, options.name or folder_name(scenario.name))
    directory.write_scenario(scenario)
    directory.write_plan(as_json(plan))
    inputs = InputHashes(scenario)
    inputs.record_start(directory)
    with (
        stop or Stop() as stopping,
        LiveRun(
            plan,
            directory,
            options.lease_s,
            listener,
            stopping,
            led=options.led,
            stays=options.keep == "always",
            early=options.early,
            phase=random.SystemRandom().random() if options.phase is None else options.phase,
            needs_all_checks=options.needs_all_checks,
            watches_deadline=options.watches_deadline,
            gate_needs=options.gate_needs,
            watch_s=options.watch_s,
            watch_flags=options.watch_flags,
        ) as live,
    ):
        live.scenario_to_judge = scenario  # the verdict lists the conditions that the plan has left out
        refusal = _execute(live, directory, inputs, options)
        if refusal is not None:
            return refusal
        verdict, leftovers = _heal_and_judge(live, scenario, directory, inputs, options)
    exit_code = NOT_HEALED if leftovers else verdict.exit_code
    return Outcome(exit_code, live.why or "; ".join(leftovers), directory.path, verdict)


def _scenario_to_run(scenario: Scenario, options: RunOptions) -> Scenario | Outcome:
    """Return the scenario as these options will run it, or the outcome that rejects it as bad input."""
    if not options.allow_exec and (forbidden := exec_problems(scenario)):
        return Outcome(BAD_INPUT, "external programs are not allowed", problems=tuple(map(str, forbidden)))
    if labels := placeholders.missing(scenario.secrets):
        return Outcome(BAD_INPUT, "secrets are missing", problems=(placeholders.request(labels),))
    placeholders.VALUES.update({label: value or "" for label, value in scenario.secrets.items()})
    # ``unavailable`` reports the custom predicates that were not loaded with the scenario. Load it again, now
    # that ``allow_exec`` is known.
    if scenario.unavailable:
        loaded = load(scenario.resolved, file=scenario.file, allow_exec=options.allow_exec)
        if loaded.scenario is None or loaded.scenario.unavailable:
            problems = loaded.scenario.unavailable if loaded.scenario else tuple(map(str, loaded.problems))
            return Outcome(BAD_INPUT, "a custom predicate cannot be loaded", problems=problems)
        scenario = loaded.scenario
    if options.undisturbed:  # a control trial
        scenario = without_faults(scenario)
    return scenario


def _execute(
    live: LiveRun, directory: RunDirectory, inputs: InputHashes, options: RunOptions
) -> Outcome | None:
    """Bring up the network and follow the timeline. Return an outcome only if the plan cannot run here.

    A network error ends the run, which the caller must still heal and judge.
    """
    # With ``keep_failed``, teardown leaves a deployed network in place until the verdict is known.
    if live.deployment:
        live.deployment.defer_removal = options.keep_failed
    try:
        live.bring_up()
        with ThreadPoolExecutor(1) as pool:  # large inputs can take longer than the lease lasts
            hashing = pool.submit(inputs.after_setup)
            while not wait([hashing], timeout=1.0).done:
                live.if_reachable(live.lease.renew_if_due)
        hashing.result()
        live.follow_timeline(options.timeout_s)
    except (PreflightError, Missing) as error:
        return _refused(error, live.tear_down(), directory)
    except (NetworkError, LinkError) as error:
        cause: EndCause = error.cause if isinstance(error, NetworkError) else ""
        live.end("error", str(error), cause, _REMEDIES.get(cause, ""))
    except BaseException as error:  # clean up and close the journal before the exception propagates
        live.end("error", f"internal error: {error!r}")
        live.heal()
        rollback_failures = live.activities.roll_back()
        live.finish(live.tear_down() + rollback_failures, kept=False)
        raise
    return None


def _heal_and_judge(
    live: LiveRun, scenario: Scenario, directory: RunDirectory, inputs: InputHashes, options: RunOptions
) -> tuple[Verdict, list[str]]:
    """Heal, judge and tear down a run that has ended. Return its verdict and its leftovers.

    Leftovers describe the faults and resources that could not be removed. If the options keep the network up,
    this blocks until the network is stopped.
    """
    leftovers = live.heal()
    live.loads.finish()
    rollback_failures = live.activities.roll_back()
    # A network can be kept only if its control socket is listening, and no stop was requested.
    keeps_network = (
        live.is_listening and not live.stop.is_requested and _is_kept(options.keep, scenario, live)
    )
    is_sound = not (live.is_abandoned or live.agent_lost or leftovers)
    # A client keeps the network only until it has read the verdict.
    if is_sound and live.ended_by in ("plan", "decided") and (options.led or not keeps_network):
        with suppress(LinkError):  # the verdict lists the version as never stopped
            stop_each_version(live, live.scenario_to_judge)
    if not keeps_network:
        leftovers = live.tear_down()  # this list of leftovers is more reliable than the heal's
    if live.is_up:
        inputs.running = live.programs.record(live.scheduler.plan)
    inputs.record_end(directory)
    live.finish(leftovers + rollback_failures, kept=keeps_network)

    verdict = judge(live.scenario_to_judge, live.record)
    # With ``keep_failed``, the teardown has left the deployment in place. A run that held does not need it.
    if live.deployment and options.keep_failed and not keeps_network and verdict.verdict == "held":
        leftovers += live.deployment.remove()
        # Containers may fail during the removal. If there are new events about them, judge again.
        if live.journal_containers():
            verdict = judge(live.scenario_to_judge, live.record)
    verdict = _write_with_blind_spots(live, scenario, directory, verdict, options)

    if keeps_network:
        emit(live.write, KeptEvent, verdict=verdict.verdict, reasons=list(verdict.reasons))
        live.keep_network()  # blocks until the network is stopped
        leftovers = live.tear_down()
    leftovers += _release_deployment(live, verdict)
    return verdict, leftovers + rollback_failures


def _write_with_blind_spots(
    live: LiveRun, scenario: Scenario, directory: RunDirectory, verdict: Verdict, options: RunOptions
) -> Verdict:
    """Write the results, adding the blind spots to a held verdict. Return the verdict as last written."""
    # Write the verdict first, so that it survives a kill during the blind-spot analysis.
    _write_results(live, scenario, directory, verdict)
    if verdict.verdict == "held" and not options.skip_blind_spots:
        verdict = with_blind_spots(
            verdict, live.scenario_to_judge, live.record, requested=options.blind_spots
        )
        _write_results(live, live.scenario_to_judge, directory, verdict)
    return verdict


def _release_deployment(live: LiveRun, verdict: Verdict) -> list[str]:
    """Remove a deployment that is still in place, unless it is kept; describe any leftovers.

    With ``keep_failed``, its removal has waited for the verdict. It is kept if the run did not hold and no
    stop was requested.
    """
    if live.deployment is None:
        return []
    if verdict.verdict != "held" and not live.stop.is_requested:
        keep_notice = live.deployment.keep()
        if keep_notice:
            live.announce(keep_notice)
    return live.deployment.remove()  # does nothing after ``keep``


def _refused(error: PreflightError | Missing, leftovers: list[str], directory: RunDirectory) -> Outcome:
    """Report an unsupported plan as bad input, and remove its run directory."""
    shutil.rmtree(directory.path, ignore_errors=True)
    problems = error.problems if isinstance(error, PreflightError) else (str(error),)
    if leftovers:
        return Outcome(NOT_HEALED, "; ".join(leftovers), problems=problems)
    unsupported = error.unsupported if isinstance(error, PreflightError) else {}
    text = "the scenario cannot be run here; nothing was changed"
    return Outcome(BAD_INPUT, text, problems=problems, unsupported=unsupported)


def _write_results(live: LiveRun, scenario: Scenario, directory: RunDirectory, verdict: Verdict) -> None:
    """Write the verdict and the judged scenario, unless the run directory has become unusable."""
    try:
        # An external controller has changed the scenario, so store the version that was judged.
        if live.scenario_to_judge is not scenario:
            directory.write_scenario(live.scenario_to_judge)
        if live.scenario_to_judge is not scenario or (live.is_up and live.scheduler.plan.declared_nodes):
            directory.write_plan(as_json(live.scheduler.plan))
        directory.write_verdict(verdict)
    except DirectoryError:
        if not live.record.directory_problem():
            raise


def _is_kept(keep: Keep, scenario: Scenario, live: LiveRun) -> bool:
    """Return whether the network stays up after the run, judging the run if ``keep`` depends on that."""
    if keep == "on_violation":
        return judge(scenario, live.record).verdict == "violated"
    return keep == "always"
