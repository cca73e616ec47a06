"""The client for an experiment's live network, used inside the Chaos Toolkit process.

The network is started by the control or already exists (``seatrial up``). All requests use the control socket
in its run directory, and expectations are judged from the journal there.
"""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Literal

from runner.chaostoolkit import experiment_results
from runner.chaostoolkit.experiment_results import Answer
from runner.chaostoolkit.network_process import NetworkProcess
from runner.engine.control.client import (
    TIMEOUT_S,
    ControlClient,
    ControlError,
    ControlSession,
    newest_live_run,
)
from runner.engine.control.run_process import FINISH_WITHIN_S
from runner.judge.judge import judge
from runner.judge.live.early_result import held_early, is_proved
from runner.records.journal import Reader
from runner.records.verdict import Verdict
from runner.scenario import load
from runner.scenario.document.references import names_in_expectation
from runner.scenario.model import Scenario

logger = logging.getLogger("chaostoolkit")

KEY = "seatrial_run"
"""The configuration key for the run directory of an existing network."""
POLL_INTERVAL_S = 0.5
BEGINS_S = 0.01
MEASURED_WITHIN_S = 10.0
"""How long to wait for late measurements after a window closes."""
POLL_BACKOFF_FACTOR = 4
"""The pause between evaluations of an open window, as a multiple of the last evaluation's time."""
PROGRESS_THRESHOLD_S = 2.0
"""The expected wait above which a progress message is logged."""


class LiveNetwork:
    """A live network and the state of the experiment that uses it."""

    def __init__(self, existing_run: Path = Path()) -> None:
        self.existing_run = existing_run
        """The run directory of an existing network."""
        self.own_process: NetworkProcess | None = None
        """The network's subprocess, if the experiment started the network."""
        self.announced: dict[str, Mapping[str, Any]] = {}
        """Steps scheduled in advance, by name; they start without a further request."""
        self._method_start_s: float | None = None
        """The timeline offset that the method's times are relative to; None before it starts."""
        self._steady_results: dict[str, Answer] = {}
        """Cached steady-state results from before the method."""
        self.unavailable_reason = ""
        """The reason that no network is available, if any."""
        self.skipped_steps: set[str] = set()
        """The names of steps skipped by a dry run."""
        self.dry = False
        """Whether a dry run skips any step, named or not."""
        self.method: Literal["", "ahead", "on", "over"] = ""
        """The method's phase according to the control; empty without the control."""
        self.injected: set[str] = set()
        """The names of the steps or occurrences that this experiment injected."""
        self.action_failures: list[str] = []
        """Failures of Seatrial actions. After any failure, all expectations are unknown."""
        self.third_party_failures: list[str] = []
        """Failures of third-party activities. After any failure, ``proved`` cannot hold."""
        self.expected: list[Mapping[str, Any]] = []
        """The expectations in the run's scenario."""
        self._extra_expectations: list[Mapping[str, Any]] = []
        """Additional expectations that probes evaluated."""
        self.results: dict[str, Answer] = {}
        """By label, the latest results that did not hold or that the run's own verdict does not cover."""
        self._probes_before_faults: frozenset[str] = frozenset()
        """The probes that were called before any fault was injected."""
        self.evaluated: list[Mapping[str, Any] | None] = []
        """Evaluated expectations, except steady-state ones; None stands for ``proved``."""
        self.continuous = False
        """Whether the hypothesis runs during the method, so its results may not be awaited."""
        self.end_reason: str | None = None
        """None until the rollback phase; then the reason for ending early, or an empty string."""
        self._session: ControlSession | None = None
        """The connection that shows an existing network that the experiment is still running."""

    @property
    def run(self) -> Path:
        """The run directory: that of the experiment's own subprocess, or else of the existing network."""
        return self.own_process.run if self.own_process is not None else self.existing_run

    @property
    def begun(self) -> bool:
        """Whether the experiment's method (its list of activities) has begun."""
        return self._method_start_s is not None

    def ask(self, do: str, *, within_s: float | None = None, **fields: Any) -> Mapping[str, Any]:
        """Send the control request named ``do``, and return the response. Raises ActivityFailed.

        It goes to the experiment's own subprocess, or else to the existing network.
        """
        with self._translate_errors():
            return (self.own_process or ControlClient(self.existing_run)).ask(do, within_s=within_s, **fields)

    @contextlib.contextmanager
    def _translate_errors(self) -> Iterator[None]:
        """Raise Chaos Toolkit's ActivityFailed if no network is available, or a control request fails."""
        from chaoslib.exceptions import ActivityFailed

        if self.unavailable_reason:
            raise ActivityFailed(self.unavailable_reason)
        try:
            yield
        except ControlError as error:
            raise ActivityFailed(str(error)) from None

    def begin(self, steps: Iterable[Mapping[str, Any]] = ()) -> None:
        """Start the method and schedule ``steps`` in advance, so that each starts on time.

        Only the first call has an effect. ``announced`` holds the steps that are already scheduled, by name.
        """
        if self._method_start_s is None:
            self._method_start_s = self._announce_start()
            unannounced = [step for step in steps if self.announced.get(str(step.get("name"))) != step]
            if unannounced:
                self.ask("inject", steps=unannounced, since_s=self._method_start_s, **self._owner_fields)
                self.announced |= {str(step["name"]): step for step in unannounced}

    def _announce_start(self) -> float:
        """Announce the start of the method and return the current timeline offset in seconds.

        The experiment's own subprocess gets a request. With an existing network, this opens the session that
        lasts until the experiment ends.
        """
        if self.own_process is not None:
            return float(self.ask("begin")["since_s"])
        with self._translate_errors():
            self._session = ControlSession(self.run)
        return float(self._session.begin_reply["since_s"])

    def stop(self, why: str) -> None:
        """Abort the method and cancel its pending steps.

        If the experiment started the network, its run ends with the reason ``why``. On an
        existing network, only this experiment's steps are withdrawn.
        """
        if self.own_process is not None:
            self.finish(why)
        elif self._owner_fields:  # they identify this experiment to the existing network
            with contextlib.suppress(ControlError):
                ControlClient(self.existing_run).ask("withdraw", within_s=TIMEOUT_S, **self._owner_fields)

    def finish(self, why: str) -> None:
        """End the run if the experiment owns it; ``why`` is the reason for ending early.

        The run also receives the failures and the additional expectations of the experiment, for its verdict.
        """
        if self.own_process is not None:
            not_injected = [
                result["reason"]
                for result in self.results.values()
                if result == experiment_results.NOTHING_INJECTED
            ]
            failed = list(dict.fromkeys([*self.action_failures, *self.third_party_failures, *not_injected]))
            # The experiment ended normally without evaluating its hypothesis after the method.
            skipped = not (why or failed or self.evaluated)
            # A regular end waits for the standard recovery, which has a deadline of its own.
            self.own_process.finish(
                why,
                within_s=FINISH_WITHIN_S if why else None,
                expect=self._extra_expectations,
                failed=failed,
                skipped=skipped,
            )

    def evaluate_remaining(self) -> None:
        """Evaluate the expectations that a continuous hypothesis has left without a result.

        A continuous hypothesis runs during the method, so its last check of an expectation may come before
        that is due. Steady-state expectations are left out. Nothing is evaluated if the experiment ended
        early, or uses an existing network.
        """
        owns_network = self.own_process is not None
        ended_early = bool(self.end_reason)
        if self.continuous and owns_network and not ended_early:
            for expectation in self.expected:
                if expectation not in self.evaluated and "before" not in expectation:
                    self.expect(expectation)

    def detach(self) -> None:
        """Detach from an existing network and heal the experiment's faults on it."""
        session, self._session = self._session, None
        if session is None:
            return
        try:
            healed = session.leave()["healed"]
        except ControlError as error:
            logger.error(f"Seatrial: cannot confirm that the experiment's faults were removed: {error}")
        else:
            if healed:
                logger.info(f"Seatrial: healed at the end of the experiment: {', '.join(healed)}")

    @property
    def _owner_fields(self) -> dict[str, Any]:
        """The request fields that identify this experiment to an existing network; else empty."""
        return {} if self._session is None else {"whose": self._session.whose}

    def inject(self, step: Mapping[str, Any]) -> Answer:
        """Inject a step, wait until it is active, and return its targets and start time."""
        self.begin()
        name = str(step.get("name") or "")
        # A step that was scheduled in advance needs no further request.
        if self.announced.get(name) == step:
            del self.announced[name]
        else:
            response = self.ask("inject", steps=[step], since_s=self._method_start_s, **self._owner_fields)
            name = str(response["trial"])  # the name of the new occurrence
        # The request ``begun`` is answered once the step is active.
        targets_and_start = dict(self.ask("begun", step=name))
        self.injected.add(name)
        return targets_and_start

    def scenario(self) -> Mapping[str, Any]:
        """Return the network's current resolved scenario."""
        scenario: Mapping[str, Any] = self.ask("expect")["scenario"]
        return scenario

    def wait(self, moment: Mapping[str, Any]) -> Answer:
        """Wait for a time or condition given in step syntax."""
        self.begin()
        return dict(self.ask("await", step=moment, since_s=self._method_start_s))

    def heal(self) -> Answer:
        """Heal the active faults, and return what was healed.

        As a rollback, which sets ``end_reason``, it instead ends the whole run if the experiment started the
        network (``own_process``).
        """
        if self.unavailable_reason:
            return {"healed": []}
        if self.end_reason is None:  # the rollbacks have not begun
            return dict(self.ask("heal"))
        if self.own_process is not None:
            self.finish(self.end_reason)
            return {"healed": "everything"}
        # A rollback identifies the experiment, so that an existing network also cancels its pending steps.
        return dict(self.ask("heal", **self._owner_fields))

    # -- expectations

    def expect(self, expectation: Mapping[str, Any]) -> Answer:
        """Wait until an expectation can be judged, and return its result."""
        is_steady_state = "before" in expectation
        probe_key = repr(sorted(expectation.items()))
        step_names = names_in_expectation(expectation, {})
        result = self._trivial_result(probe_key, step_names, is_steady_state)
        if result is None:
            result = (
                self._steady_state_result(expectation)
                if is_steady_state
                else self._judge_expectation(expectation)
            )
        return self._record_result(expectation, result)

    def proved(self) -> Answer:
        """Report whether all faults took effect and healed."""
        result = self._trivial_result(key="proved", step_names=frozenset(), is_steady_state=False)
        if result is None:
            verdict = self._await_verdict(
                expectation=None, is_final=lambda so_far: all(map(is_proved, so_far.faults))
            )
            result = experiment_results.fault_verification(verdict)
            # A failed third-party activity may have been a fault that never took effect.
            if self.third_party_failures and result["verdict"] == "held":
                result |= {"verdict": "unknown", "reason": "; ".join(self.third_party_failures)}
        return self._record_result(None, result)

    def _trivial_result(self, key: str, step_names: frozenset[str], is_steady_state: bool) -> Answer | None:
        """Return a probe's result if there is nothing to judge, or None if the caller must evaluate it.

        There is nothing to judge if an action failed, or if a dry run skipped the probe's steps
        (``step_names``). Nor is there before any fault is injected: otherwise an experiment without faults
        would pass. A steady-state probe needs no fault, so it is normally evaluated.

        ``key`` identifies the probe, to recognize a repeated call.
        """
        if self.action_failures:
            return {"verdict": "unknown", "reason": "; ".join(self.action_failures)}
        own_steps_skipped = bool(step_names & self.skipped_steps)
        all_steps_skipped = self.dry and not self.injected
        if own_steps_skipped or all_steps_skipped:
            return None if is_steady_state else dict(experiment_results.DRY)
        if self.injected:
            return None
        # No fault has been injected. The result depends on whether the method can still inject one.
        is_repeat = key in self._probes_before_faults
        self._probes_before_faults = self._probes_before_faults | {key}
        method_phase = self.method
        if method_phase == "over":
            return dict(experiment_results.NOTHING_INJECTED)
        # Without Seatrial's control, the phase is not reported. The method may then be over if it has begun,
        # or if this probe is called a second time.
        if method_phase == "" and (self.begun or is_repeat):
            return dict(experiment_results.METHOD_STATE_UNKNOWN)
        return None if is_steady_state else dict(experiment_results.NOT_DUE)

    def _record_result(self, expectation: Mapping[str, Any] | None, result: Answer) -> Answer:
        """Remember a probe's result for the experiment's final outcome, and return it unchanged.

        The result replaces any earlier one of the same probe, and is logged if it is violated or unknown.
        ``expectation`` is None for the probe ``proved``, which checks that the faults took effect.
        """
        label = experiment_results.expectation_label(expectation)
        if result["verdict"] in ("violated", "unknown"):
            logger.warning(f"Seatrial: {label}: {result['verdict']}: {result['reason']}")
        self.results.pop(label, None)
        if result["verdict"] == "not due":  # the probe was called too early
            return result
        is_steady_state = expectation is not None and "before" in expectation
        if not is_steady_state:
            self.evaluated.append(expectation)
        # A result that held need not be kept if the run's own verdict will report it anyway.
        is_in_run_verdict = expectation is None or expectation in [*self.expected, *self._extra_expectations]
        if result["verdict"] != "held" or not is_in_run_verdict:
            self.results[label] = result
        return result

    def _steady_state_result(self, expectation: Mapping[str, Any]) -> Answer:
        """Evaluate a steady-state expectation before the method; later calls reuse that result.

        If the method has begun without such a result, the expectation is judged from the journal.
        """
        # A hypothesis that runs only during the method is evaluated in another thread, which may get here
        # while the method is still "ahead". Wait for its start, so that the result does not depend on timing.
        while self.method == "ahead" and threading.current_thread() is not threading.main_thread():
            time.sleep(BEGINS_S)
        key = repr(sorted(expectation.items()))
        if key not in self._steady_results:
            if self.begun:
                return self._judge_expectation(expectation)
            self._steady_results[key] = dict(self.ask("steady", expect=expectation))
        return self._steady_results[key]

    def _judge_expectation(self, expectation: Mapping[str, Any]) -> Answer:
        """Wait for an expectation's result from the journal, and add the expectation to the final verdict."""
        is_decided = lambda verdict: all(e.verdict != "unknown" for e in verdict.expectations)  # noqa: E731
        result = experiment_results.combine_results(self._await_verdict(expectation, is_decided).expectations)
        if expectation not in [*self.expected, *self._extra_expectations]:
            self._extra_expectations.append(expectation)
        return result

    def _await_verdict(
        self, expectation: Mapping[str, Any] | None, is_final: Callable[[Verdict], bool]
    ) -> Verdict:
        """Wait until an expectation's verdict can no longer change, and return it.

        Normally this waits for the expectation's window to close. Measurements may arrive late, so it then
        waits up to ``MEASURED_WITHIN_S`` more, until ``is_final`` accepts the verdict. An expectation that
        has already held may be returned while its window is still open.

        If ``expectation`` is None, only the faults are judged.
        """
        has_logged = False
        next_check_at = 0.0
        while True:
            # The response has the window's closing time, and ``over`` if the run has ended.
            response = self.ask("expect", expect=expectation)
            scenario = load(response["scenario"], file="the experiment").scenario
            assert scenario is not None  # the network has already validated it
            # This is None while the end of the window is not known.
            closes_in_s = None if response["closes_s"] is None else response["closes_s"] - response["now_s"]
            pause_s = POLL_INTERVAL_S
            if closes_in_s is not None and closes_in_s <= 0:
                # The window has closed, but late measurements may still change the verdict.
                verdict = self._verdict(scenario)
                has_waited_enough = closes_in_s < -MEASURED_WITHIN_S
                if is_final(verdict) or has_waited_enough or response["over"]:
                    return verdict
            elif closes_in_s is not None:
                # The window is open, but the expectation may already have held.
                may_have_held = closes_in_s <= _longest_deadline_s(scenario)
                if may_have_held and time.monotonic() >= next_check_at:
                    started_at = time.monotonic()
                    if early_verdict := held_early(scenario, self._events()):
                        return early_verdict
                    # Judging costs CPU, so the longer it took, the longer the next check waits.
                    next_check_at = time.monotonic() + POLL_BACKOFF_FACTOR * (time.monotonic() - started_at)
                pause_s = min(closes_in_s, POLL_INTERVAL_S)
            if not has_logged and (closes_in_s is None or closes_in_s > PROGRESS_THRESHOLD_S):
                _log_wait(expectation, closes_in_s)
                has_logged = True
            time.sleep(pause_s)

    def _events(self) -> Sequence[Mapping[str, Any]]:
        """Read the run's journal. For an existing network, leave out the events of its earlier shutdown."""
        events = list(Reader(self.run / "journal.jsonl").events())
        return events if self.own_process is not None else experiment_results.without_shutdown(events)

    def _verdict(self, scenario: Scenario) -> Verdict:
        """Judge the journal so far. On an existing network, keep only this experiment's faults."""
        events = self._events()
        verdict = judge(scenario, events)
        return (
            verdict
            if self.own_process is not None
            else experiment_results.restrict_to_steps(verdict, events, self.injected)
        )


def _log_wait(expectation: Mapping[str, Any] | None, closes_in_s: float | None) -> None:
    """Log that a probe waits for its window to close; ``closes_in_s`` is None if that time is unknown."""
    if closes_in_s is None:
        awaited = "the end of its window is known"
    else:
        awaited = f"it is decided, {closes_in_s:.0f} s at most"
    logger.info(f"Seatrial: {experiment_results.expectation_label(expectation)}: waiting until {awaited}")


def _longest_deadline_s(scenario: Scenario) -> float:
    """Return the longest ``within`` of the scenario's expectations in seconds, or 0 if there is none.

    The caller starts to look for an early result only once a window has at most this much time left.
    """
    units = scenario.network.units
    deadlines_s = [expectation.within.seconds(units) for expectation in scenario.expect if expectation.within]
    return max(deadlines_s, default=0.0)


_current: list[LiveNetwork] = []
"""The network of the experiment that runs in this process."""


def current(configuration: Mapping[str, Any] | None) -> LiveNetwork:
    """Return the network that activities target. Raises ActivityFailed if there is none."""
    if not _current:
        _current.append(LiveNetwork(running(configuration)))
    return _current[0]


def record_failure(configuration: Mapping[str, Any] | None, why: str) -> None:
    """Record the failure of a Seatrial action."""
    from chaoslib.exceptions import ActivityFailed

    with contextlib.suppress(ActivityFailed):  # without a network, expectations fail anyway
        current(configuration).action_failures.append(why)


def current_or_none() -> LiveNetwork | None:
    """Return the current network, if one is set."""
    return _current[0] if _current else None


def use(network: LiveNetwork | None) -> None:
    """Set or clear the network that activities target."""
    _current[:] = [network] if network is not None else []


def running(configuration: Mapping[str, Any] | None) -> Path:
    """Return an existing network's run directory: as configured, or the newest in ``runs``."""
    from chaoslib.exceptions import ActivityFailed

    configured = (configuration or {}).get(KEY)
    directory = configured or newest_live_run("runs")
    if directory is None:
        raise ActivityFailed(
            f"no live network in {Path('runs').absolute()}: start one with 'seatrial up FILE' in "
            f"{Path.cwd()}, set a live network's run directory as '{KEY}' in the experiment's configuration, "
            "or give the control runner.chaostoolkit.controls a scenario to start"
        )
    return Path(directory)
