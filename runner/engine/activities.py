"""Runs and journals Chaos Toolkit activities and probes, admin requests and overloads.

Activities run in a worker process (``activity_process``). The timeline never blocks on them; the end of the
run waits for the scenario's rollbacks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from faults.chaostoolkit_fields import activity_timeout_s, describe_activity
from runner.engine.activity_process import ActivityProcess, Reply
from runner.engine.admin_requests import AdminRequests
from runner.engine.interfaces import Timeline
from runner.engine.overload.steps import OverloadContext, OverloadSteps
from runner.engine.request_steps import RequestSteps
from runner.judge.signals.expressions import probes
from runner.networks.agents.link import LinkError
from runner.networks.drivers import is_created
from runner.plan.model import PlanError, PlannedChange
from runner.plan.planner import finish
from runner.records.events.run import ActivityEvent, ProbeEvent, Result
from runner.records.events.writing import emit
from runner.scenario.document.chaostoolkit_settings import redacted_secrets
from runner.scenario.model import Scenario
from runner.scenario.problems import Problem

EVERY_S = 1.0
"""Polling interval of each probe, unless the probe takes longer."""
CHECK_S = 40.0
ALL = "*"
"""The ``about`` value of a problem that affects every activity."""
ENDED_WITHIN_S = 3.0


class ActivityContext(OverloadContext, Timeline, Protocol):
    """The parts of a run that activities use."""

    @property
    def is_up(self) -> bool:
        """Whether the agents have been connected."""

    def after_sample(self) -> None:
        """Evaluate triggers and abort conditions against the latest observations."""


@dataclass
class _Probe:
    """A periodically polled probe."""

    key: str
    activity: Mapping[str, Any]
    due: float
    requested_at: float | None = None
    """When the request in flight was sent; None if there is none."""


class Activities:
    """A scenario's Chaos Toolkit activities, probes and rollbacks.

    ``put`` adds an event to the run's queue; ``log`` receives the activities' output.
    """

    def __init__(
        self, live: ActivityContext, scenario: Scenario, log: Path, put: Callable[[Mapping[str, Any]], None]
    ) -> None:
        """Prepare the worker process that runs the activities, and the polling schedule of the probes.

        ``log`` is the worker's log file. ``put`` adds the worker's replies to the run's event queue.
        """
        self._live, self._scenario = live, scenario
        toolkit = scenario.chaostoolkit
        scenario_folder = Path(scenario.home).resolve()
        run_folder = log.parents[1]  # the log is in a subfolder of the run directory
        self._missing_folder_note = (
            "" if scenario_folder.is_dir() else f" (the scenario's folder does not exist: {scenario_folder})"
        )
        settings = {
            "title": scenario.name,
            "configuration": toolkit.configuration,
            "secrets": toolkit.secrets,
            "controls": toolkit.controls,
            "folder": str(run_folder.resolve() if self._missing_folder_note else scenario_folder),
        }
        self._process = ActivityProcess(settings, log, live.clock, put, run=run_folder)
        self._requests: RequestSteps = RequestSteps(live, AdminRequests(live.driver, Path(scenario.folder)))
        self._overloads = OverloadSteps(live, scenario)
        probe_activities = probes(scenario)
        # Stagger the probes evenly over one polling interval.
        self._probes = [
            _Probe(key, activity, index * EVERY_S / len(probe_activities))
            for index, (key, activity) in enumerate(probe_activities.items())
        ]
        self._started_at: dict[str, float] = {}
        """Occurrence name → start time of its activity."""
        self._checked = self._ended = False

    # -- before the network starts

    def check(self) -> list[str]:
        """Validate the activities without running them; return problems with source positions.

        The worker process is opened first, and then checks one activity at a time. ``_checked`` records
        whether all of them passed. Returns early if the run is interrupted.
        """
        activities = list(self._all_activities())
        if not activities:
            return []
        if redacted := ", ".join(redacted_secrets(self._scenario.chaostoolkit.secrets)):
            text = (
                f"inline secrets ({redacted}) are not stored in a run directory: run the "
                "original scenario file,"
                f" or read them from the environment: {{type: env, key: NAME}}"
            )
            return [str(Problem(self._scenario.file, 0, 0, text))]

        problems = self._open_worker(first_use=activities[0])
        if not problems:
            problems = self._check_in_worker(activities)
        self._checked = not problems and not self._live.stop.is_requested
        return problems

    def _open_worker(self, first_use: tuple[str, Mapping[str, Any]]) -> list[str]:
        """Open the worker process, wait for its reply or an interrupt, and return its problem, if any.

        A problem that concerns all activities is reported at ``first_use``, a (kind, activity).
        """
        problems: list[str] = []

        def on_opened(reply: Reply) -> None:
            if text := reply.get("problem"):  # absent if the run ended meanwhile
                # ``about`` names the faulty control or configuration entry, unless all activities fail.
                if reply.get("about") == ALL:
                    kind, activity = first_use
                    problems.append(self._with_position((kind,), activity, text))
                else:
                    problems.append(self._with_position(("control", "configuration"), reply, text))

        self._process.open(on_opened)
        self._wait(lambda: self._live.stop.is_requested)
        return problems

    def _check_in_worker(self, activities: list[tuple[str, Mapping[str, Any]]]) -> list[str]:
        """Make the worker validate each (kind, activity) until interrupted, and return the problems."""
        problems: list[str] = []

        def on_checked(kind: str, activity: Mapping[str, Any], reply: Reply) -> None:
            if problem := reply.get("problem"):
                text = f"{kind} '{activity['name']}': {problem}{self._missing_folder_note}"
                problems.append(self._with_position((kind,), activity, text))

        for kind, activity in activities:
            if not self._live.stop.is_requested:
                self._process.ask("check", partial(on_checked, kind, activity), CHECK_S, activity=activity)
                self._wait(lambda: self._live.stop.is_requested)
        return problems

    def _all_activities(self) -> Iterator[tuple[str, Mapping[str, Any]]]:
        """Yield each activity, probe and rollback of the scenario, with its kind."""
        for step in self._scenario.timeline:
            if activity := step.fault.toolkit_activity():
                yield "activity", activity
        for probe in self._probes:
            yield "probe", probe.activity
        for rollback in self._scenario.chaostoolkit.rollbacks:
            yield "rollback", rollback

    def _with_position(self, kinds: tuple[str, ...], activity: Mapping[str, Any], text: str) -> str:
        """Format the problem ``text`` with the file position at which the scenario declares the faulty item.

        The item is looked up by name among the scenario's external programs of these ``kinds``, such as
        "probe". ``activity`` supplies the name: it is either the activity itself, or a worker's reply, which
        has the name in ``about``. If nothing matches, only the scenario's file is named.
        """
        name = activity.get("about") or activity.get("name")
        candidates = [
            program for program in self._scenario.programs if program.kind in kinds and program.name == name
        ]
        if not candidates:
            return str(Problem(self._scenario.file, 0, 0, text))
        # Among programs with the same name, prefer the one that runs exactly this activity.
        exact_matches = [program for program in candidates if program.runs == describe_activity(activity)]
        position = (exact_matches or candidates)[0].at
        return str(Problem(position.file, position.line, position.column, text))

    def _wait(self, stopped: Callable[[], bool]) -> None:
        """Wait for all replies or until ``stopped``, renewing the lease if the network is up."""
        while self._process.busy and not stopped():
            self._poll_once()

    def _poll_once(self) -> None:
        """Process queued events, kill an overdue worker, and renew the lease if the network is up."""
        with suppress(LinkError):  # rollbacks must run without the agents too
            self._live.process_events()
        self._process.kill_if_overdue()
        if self._live.is_up:
            with suppress(LinkError):
                self._live.if_reachable(self._live.lease.renew_if_due)

    # -- during the run

    def handle_event(self, event: Mapping[str, Any]) -> None:
        """Process an event from the worker."""
        self._process.handle_event(event)

    def on_change(self, change: PlannedChange) -> None:
        """Start the Chaos Toolkit activities and admin requests of the steps that begin at this change."""
        for occurrence in self._live.scheduler.plan.occurrences:
            is_starting = occurrence.name in change.starts and occurrence.name not in self._started_at
            if is_starting and (activity := occurrence.fault.toolkit_activity()):
                self._started_at[occurrence.name] = self._live.clock.now()
                self._run(activity, partial(self._on_toolkit_result, occurrence.name, activity))
            elif is_starting and (request := occurrence.fault.admin_request()):
                self._started_at[occurrence.name] = self._live.clock.now()
                callback = partial(self._on_activity_result, occurrence.name, occurrence.step)
                self._requests.start(occurrence.name, request, occurrence.chosen.targets, callback)
            elif is_starting and (overload := occurrence.fault.overload()):
                self._started_at[occurrence.name] = self._live.clock.now()
                callback = partial(self._on_activity_result, occurrence.name, occurrence.step)
                self._overloads.start(occurrence, overload, callback)

    def has_left(self, node: str) -> bool:
        """Return whether a request has asked a node to leave, and none has brought it back."""
        return node in self._requests.left

    @property
    def has_probes(self) -> bool:
        """Whether ``poll_probes`` has a schedule to keep."""
        return bool(self._probes)

    def poll_probes(self) -> None:
        """Run the probes that are due and not already in flight, and collect finished requests."""
        self._requests.poll()
        self._overloads.poll()
        now = self._live.clock.now()
        for probe in self._probes:
            if probe.requested_at is None and now >= probe.due:
                probe.requested_at = now
                # The next due time stays on the probe's grid; missed polls are skipped.
                probe.due = now + EVERY_S - (now - probe.due) % EVERY_S
                self._run(probe.activity, partial(self._on_probe_result, probe))
        self._process.kill_if_overdue()

    def _run(
        self, activity: Mapping[str, Any], callback: Callable[[Reply], None], *, keep: bool = False
    ) -> None:
        """Run an activity; with ``keep``, its child processes may outlive the run."""
        limit_s = activity_timeout_s(activity)
        self._process.ask("run", callback, limit_s, activity=activity, within_s=limit_s, keep=keep)

    def _on_probe_result(self, probe: _Probe, reply: Reply) -> None:
        """Mark the probe as idle, and journal its result unless the run has ended."""
        requested_at, probe.requested_at = probe.requested_at, None
        if not self._ended:
            fields = self._result_fields(reply, requested_at)
            emit(
                self._live.write,
                ProbeEvent,
                key=probe.key,
                name=probe.activity["name"],
                met=reply.get("met"),
                **fields,
            )

    def _on_toolkit_result(self, occurrence: str, activity: Mapping[str, Any], reply: Reply) -> None:
        """Count an action that returns False as failed: that is how extensions decline to act."""
        if activity["type"] == "action" and reply["status"] == "succeeded" and reply.get("output") is False:
            reply = {**reply, "status": "failed", "why": "the action returned False"}
        self._on_activity_result(occurrence, activity["name"], reply)

    def _on_activity_result(self, occurrence: str, name: str, reply: Reply) -> None:
        """Journal the result of a step's activity or request, and schedule the steps that wait for it."""
        fields = self._result_fields(reply, self._started_at[occurrence])
        emit(
            self._live.write,
            ActivityEvent,
            trial=occurrence,
            name=name,
            of="step",
            status=reply["status"],
            **fields,
        )
        if self._ended:
            return
        live = self._live
        try:
            live.switch_plan(finish(live.scheduler.plan, occurrence, live.clock.timeline()))
        except PlanError as error:
            live.end("abort", f"the steps after '{occurrence}' could not be scheduled: {error}")
        live.after_sample()  # evaluates the triggers and abort conditions

    def _result_fields(self, reply: Reply, requested_at: float | None) -> Result:
        """Return the journal fields that activities and probes share.

        ``from`` and ``t`` are the start and end on the run clock. If the reply lacks them, they default to
        the time of the request and to now. ``why`` is the reason for a failure.
        """
        clock = self._live.clock
        times = {key: clock.from_monotonic(reply[key]) for key in ("from", "to") if key in reply}
        fields: Result = {
            "t": times.get("to", clock.now()),
            "from": times.get("from", requested_at),
            "output": reply.get("output"),
            "why": reply.get("why", ""),
        }
        if reply.get("unanswered"):
            fields["unanswered"] = reply["unanswered"]
        return fields

    # -- the end

    def roll_back(self) -> list[str]:
        """Cancel running activities, run the rollbacks in order, and return their failure messages.

        Unfinished ``request`` steps are undone first, and the worker process is stopped at the end.
        """
        self._ended = True
        self._overloads.cancel()
        failures = self._undo_requests()
        # Rollbacks run only if the activities passed validation before the run.
        if self._checked:
            if self._process.busy:
                self._process.cancel_all()
                deadline = self._live.clock.now() + ENDED_WITHIN_S
                self._wait(lambda: self._live.stop.urgent or self._live.clock.now() > deadline)
            if self._process.busy:
                self._process.close()  # unresponsive: a new worker runs the rollbacks
            for activity in self._scenario.chaostoolkit.rollbacks:
                failures += self._run_rollback(activity)
        self._process.close()
        return failures

    def _undo_requests(self) -> list[str]:
        """Undo the unfinished ``request`` steps of a network that outlives the run; describe those left."""
        live, requests, network = self._live, self._requests, self._scenario.network
        # A network that Seatrial started or deployed ends with the run, so it needs no undo.
        if is_created(network):
            requests.close()
            return []
        requests.undo_now()
        while requests.busy and not live.stop.urgent:
            requests.poll()
            self._poll_once()
        requests.close()
        return requests.not_undone()

    def _run_rollback(self, activity: Mapping[str, Any]) -> list[str]:
        """Run one rollback and journal its result; return a failure message unless it succeeded."""
        live, name = self._live, activity["name"]
        replies: list[Reply] = []  # receives the one reply, unless the run is stopped first
        started_at = live.clock.now()
        if not live.stop.urgent:
            self._run(activity, replies.append, keep=True)  # a restarted service must survive
            self._wait(lambda: bool(replies) or live.stop.urgent)
        reply = (
            replies[0]
            if replies
            else {"status": "unfinished", "why": "the run was interrupted twice and stopped immediately"}
        )
        fields, status = self._result_fields(reply, started_at), reply["status"]
        emit(live.write, ActivityEvent, trial=None, name=name, of="rollback", status=status, **fields)
        return [] if status == "succeeded" else [f"rollback '{name}': {reply['why']}"]

    def close(self) -> None:
        """Stop the worker and its activities."""
        self._ended = True
        self._process.close()
