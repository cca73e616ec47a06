"""The Chaos Toolkit control that provides an experiment's live network.

Usage: ``{"name": "seatrial", "provider": {"type": "python", "module": "runner.chaostoolkit.controls",
"arguments": {"scenario": …}}}``, where ``scenario`` is a scenario without timeline and expectations, or a
path to one. The control starts the network, waits for its steady state, and tears it down however the
experiment ends. Without ``scenario``, it uses an existing network. In both cases it schedules the method's
steps in advance, so that each starts on time.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from runner.chaostoolkit import experiment_results, network_client, scenario_builder
from runner.chaostoolkit.network_client import LiveNetwork
from runner.chaostoolkit.network_process import NetworkProcess
from runner.chaostoolkit.scenario_builder import Activity
from runner.chaostoolkit.seatrial_activities import func_of, inline_scenario
from runner.records.exit_codes import NOT_HEALED
from runner.scenario import load

logger = logging.getLogger("chaostoolkit")
# Chaos Toolkit calls these hooks by name, and passes the control's arguments to each of them.
Experiment = dict[str, Any]


_journals: list[Mapping[str, Any]] = []
"""The Chaos Toolkit journal of the current experiment."""


def configure_control(event_registry: Any = None, **_: Any) -> None:
    """Register a handler for Chaos Toolkit's run events; called when the control is loaded.

    The handler keeps the experiment's journal, the only place that records an interruption. It also notes
    whether the hypothesis is checked continuously during the method.
    """
    from chaoslib.run import RunEventHandler

    class JournalRecorder(RunEventHandler):  # type: ignore[misc]
        def running(self, experiment: Experiment, journal: dict[str, Any], *_: Any) -> None:
            _journals[:] = [journal]

        def start_continuous_hypothesis(self, frequency: int) -> None:
            if (network := network_client.current_or_none()) is not None:
                network.continuous = True

    event_registry.register(JournalRecorder())


def validate_control(control: Mapping[str, Any]) -> None:
    """Reject an invalid network description; called by ``chaos validate``."""
    from chaoslib.exceptions import InvalidActivity

    scenario = control["provider"].get("arguments", {}).get("scenario")
    if scenario is None:  # the experiment uses an existing network
        return
    _, problems = _build_scenario(scenario, method=(), probes=())
    if problems:
        raise InvalidActivity(f"control '{control['name']}': {'; '.join(problems)}")


def before_experiment_control(
    context: Experiment,
    scenario: Any = None,
    out: str = "runs",
    configuration: dict[str, Any] | None = None,
    secrets: dict[str, Any] | None = None,
) -> None:
    """Prepare the network for an experiment; interrupt the experiment if that fails.

    With ``scenario``, start a new network and wait for its steady state. Without it, use an existing network,
    and only validate the experiment against it.

    Actions and probes fail as long as ``network.unavailable_reason`` is set. It is set first, so that they
    cannot fall back to another network, and cleared only once everything has worked.
    """
    from chaoslib.exceptions import ActivityFailed, InterruptExecution

    network = LiveNetwork()
    network.unavailable_reason = "there is no network to experiment on"
    network.method = "ahead"  # the experiment's method, its list of activities, has not started yet
    network_client.use(network)
    try:
        method = list(_method_activities(context, configuration, secrets, network))
        probes = _hypothesis_probes(context, configuration, secrets)
        if scenario is None:
            existing = LiveNetwork(network_client.running(configuration))
            network.unavailable_reason = "the experiment cannot run"
            _, problems = scenario_builder.scenario_of(existing.scenario(), method, probes)
            _fail_on_problems(problems)
            network.existing_run = existing.existing_run
        else:
            document, problems = _build_scenario(inline_scenario(context) or scenario, method, probes)
            _start_network(network, out, document, problems)
    except ActivityFailed as error:
        network.unavailable_reason += f": {error}"
        raise InterruptExecution(network.unavailable_reason) from None
    network.unavailable_reason = ""


def _start_network(network: LiveNetwork, out: str, document: Mapping[str, Any], problems: list[str]) -> None:
    """Start the scenario ``document`` in a subprocess, and wait for its steady state.

    The run directory is created in ``out``. Raises ActivityFailed with the validation errors in ``problems``,
    if there are any, or with the startup error.
    """
    from chaoslib.exceptions import ActivityFailed

    _fail_on_problems(problems)
    network.expected = document["expect"]
    # The subprocess schedules these steps itself, so they need no later request.
    network.announced = {step["name"]: step for step in document["timeline"]}
    network.own_process = NetworkProcess(document, out)
    if failure := network.own_process.await_steady():
        raise ActivityFailed(failure)
    logger.info(f"The network is up and in its steady state: {network.own_process.run}")


def _fail_on_problems(problems: list[str]) -> None:
    from chaoslib.exceptions import ActivityFailed

    if problems:
        raise ActivityFailed("; ".join(problems))


def before_method_control(
    context: Experiment,
    configuration: dict[str, Any] | None = None,
    secrets: dict[str, Any] | None = None,
    **_: Any,
) -> None:
    """Start the fault timeline when the experiment's method, its list of activities, begins."""
    if (network := network_client.current_or_none()) is not None:
        try:
            activities = _method_activities(context, configuration, secrets, network)
            network.begin(scenario_builder.schedulable_steps(activities))
        finally:
            # Background activities wait for the method to start, so release them even after an error.
            network.method = "on"


def after_method_control(context: Experiment, **_: Any) -> None:
    """Record that the method has finished, so no further faults will be injected."""
    if (network := network_client.current_or_none()) is not None:
        network.method = "over"


def before_rollback_control(context: Experiment, **_: Any) -> None:
    """Mark the start of the experiment's rollbacks, from which on the ``heal`` action ends the run.

    Also evaluate the expectations that a continuous hypothesis checked too early.
    """
    if (network := network_client.current_or_none()) is not None:
        # ``end_reason`` is None until the rollbacks start. It becomes "" if the experiment did not end early.
        network.end_reason = _early_end_reason()
        network.evaluate_remaining()


def after_activity_control(
    context: Mapping[str, Any], state: Mapping[str, Any] | None = None, **_: Any
) -> None:
    """End the experiment on Ctrl-C or SIGTERM, and record failed third-party activities.

    By itself, Chaos Toolkit treats SIGTERM as a failure of the current activity and continues. It also waits
    for all background activities. ``context`` is the activity that has ended, and ``state`` its result.
    """
    from chaoslib.exceptions import InterruptExecution

    interrupt_was_swallowed = state and any(
        "InterruptExecution" in line for line in state.get("exception") or ()
    )
    is_exiting = isinstance(sys.exc_info()[1], KeyboardInterrupt | SystemExit | InterruptExecution)
    if (interrupt_was_swallowed or is_exiting) and (network := network_client.current_or_none()) is not None:
        network.stop("the experiment was interrupted")
    if interrupt_was_swallowed:
        raise InterruptExecution(f"interrupted during '{context.get('name')}'")
    _record_third_party_failure(context, state)


def _record_third_party_failure(activity: Mapping[str, Any], result: Mapping[str, Any] | None) -> None:
    """Record an activity's failure on the live network, unless it is Seatrial's own or a hypothesis probe.

    ``result`` is Chaos Toolkit's record of the activity's run, which has a ``status`` once it has finished.
    """
    is_seatrial_activity = bool(func_of(activity))
    if is_seatrial_activity or "tolerance" in activity:  # a tolerance marks a hypothesis probe
        return
    if not result or "status" not in result:
        return
    network = network_client.current_or_none()
    if network is not None and (failure := experiment_results.broken(activity, result)):
        network.third_party_failures.append(failure)


def after_experiment_control(context: Experiment, state: dict[str, Any] | None = None, **_: Any) -> None:
    """Tear down the network; add the run directory and verdict to the Chaos Toolkit journal."""
    from chaoslib.extension import merge_extension

    network = network_client.current_or_none()
    outcome = _end_network(_early_end_reason())
    if network is not None and outcome and state is not None:
        merge_extension(state["experiment"], {"name": "seatrial", **outcome})
        # Make the experiment fail if the run did not pass. An inconclusive run fails it only if an
        # expectation was evaluated, or a third-party activity failed.
        fails_if_inconclusive = bool(network.evaluated or network.third_party_failures)
        experiment_results.downgrade_journal(state, outcome, is_asked=fails_if_inconclusive)


def cleanup_control() -> None:
    """Tear down the network if no earlier hook did."""
    _end_network("the experiment ended prematurely")


def _early_end_reason() -> str:
    """Return why the experiment ended early, or an empty string."""
    # ``_journals`` holds the current experiment's Chaos Toolkit journal, once that is running.
    status = _journals[0]["status"] if _journals else None
    return f"the experiment was {status}" if status in ("interrupted", "aborted") else ""


def _end_network(stop_reason: str) -> dict[str, Any]:
    """End the experiment's use of its network, and return the outcome for Chaos Toolkit's journal.

    A network that the experiment started (``own_process``) is stopped. An existing network keeps running, and
    is only detached from. The outcome is empty if the experiment never got a network.

    ``stop_reason`` says why the experiment ended early, and is empty if it did not.
    """
    network = network_client.current_or_none()
    if network is None or (network.own_process is None and network.unavailable_reason):
        network_client.use(None)
        return {}
    outcome: Mapping[str, Any] = experiment_results.INITIAL_OUTCOME
    if network.own_process is None:
        network.detach()
    else:
        if not stop_reason and not network.begun:
            stop_reason = "the experiment's method never started"
        if not stop_reason:
            network.evaluate_remaining()
        network.finish(stop_reason)
        outcome = network.own_process.close(stop_reason)
    outcome = experiment_results.merge_outcome(outcome, network.results, network.third_party_failures)
    network_client.use(None)
    for reason in outcome.get("reasons", ()):
        logger.info(f"Seatrial: {outcome.get('verdict')}: {reason}")
    if outcome.get("exit_code") == NOT_HEALED:
        logger.error(f"Seatrial: something could not be healed: {outcome.get('message')}")
    return {"run": str(network.run), **{key: value for key, value in outcome.items() if value}}


def _build_scenario(
    source: Any, method: Iterable[Activity], probes: Iterable[Activity]
) -> tuple[Mapping[str, Any], list[str]]:
    """Return the experiment's scenario and errors; ``source`` is an inline scenario or a path."""
    if not isinstance(source, Mapping):
        loaded = load(str(source))
        for line in loaded.notes:
            logger.info(f"Seatrial: {line}")
        if loaded.scenario is None:
            return {}, [str(problem) for problem in loaded.problems]
        source = loaded.scenario.resolved
    return scenario_builder.scenario_of(source, method, probes)


def _method_activities(
    experiment: Experiment, configuration: Any, secrets: Any, network: LiveNetwork
) -> Iterator[Activity]:
    """Yield the activities of the experiment's method, with variables expanded.

    An activity that a dry run skips loses its timing arguments, so that it is not scheduled in advance.
    ``network`` records the skipped step's name, and in ``dry`` whether any Seatrial action is skipped.
    """
    for activity in _substitute(experiment.get("method", ()), configuration, secrets):
        arguments = activity["provider"]["arguments"] or {}
        if _is_dry(activity, experiment, "actions"):
            network.dry = network.dry or func_of(activity).startswith("actions.")
            if "name" in arguments:
                network.skipped_steps |= {arguments["name"]}
            arguments = {k: v for k, v in arguments.items() if k not in ("at", "when", "within")}
        yield {**activity, "provider": {**activity["provider"], "arguments": arguments}}


def _hypothesis_probes(experiment: Experiment, configuration: Any, secrets: Any) -> Iterator[Activity]:
    """Yield the hypothesis probes that will run, with variables expanded."""
    probes = (experiment.get("steady-state-hypothesis") or {}).get("probes", ())
    for probe in _substitute(probes, configuration, secrets):
        if not _is_dry(probe, experiment, "probes"):
            yield probe


def _substitute(activities: Iterable[Activity], configuration: Any, secrets: Any) -> Iterator[Activity]:
    """Yield the activities with the variables in their arguments expanded, skipping references."""
    from chaoslib import substitute

    for activity in activities:
        if "ref" not in activity:  # a reference runs when reached and is not scheduled in advance
            provider = activity["provider"]
            expanded = substitute(provider.get("arguments"), configuration, secrets)
            yield {**activity, "provider": {**provider, "arguments": expanded}}


def _is_dry(activity: Activity, experiment: Experiment, kind: str) -> bool:
    """Return whether a dry run skips this activity. ``kind`` is ``actions`` or ``probes``."""
    dry = activity.get("dry", experiment.get("dry"))
    dry_mode = getattr(dry, "value", dry)  # either a member of chaoslib's enum or its plain value
    return dry_mode in (kind, "activities")
