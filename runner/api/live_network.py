"""A live network that Python code injects faults into and checks expectations on."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Self, Unpack

from faults.fault import catalogue
from runner.api.arguments import duration, to_json
from runner.api.errors import InconclusiveError, InputError, NotHeldError, RunError, ViolatedError, error_of
from runner.api.pending_evidence import EVIDENCE_WITHIN_S, PendingEvidence
from runner.api.running import Options, Source, abort, finished_run, start
from runner.api.stored_run import Run
from runner.engine.control.client import ControlError
from runner.engine.control.run_process import RunProcess
from runner.judge.judge import index_of
from runner.judge.live.live_check import check_status
from runner.records.journal import Reader
from runner.records.run_directory import RunDirectory
from runner.records.verdict import ExpectationVerdict
from runner.scenario import load
from runner.scenario.checks.windows import CHECK_WITHIN_S
from runner.scenario.timeline.steps import STEP_KEYS

Condition = str | Mapping[str, Any] | Sequence["Condition"]
"""The value of a scenario's ``that``."""
POLL_BACKOFF_FACTOR = 4
"""The least pause between two readings of the journal, as a multiple of the CPU time that one takes."""
MAX_BACKOFF_S = 2.0


def network(source: Source, **options: Unpack[Options]) -> Network:
    """Start or attach to the network of a scenario or network file, and wait for its steady state.

    A scenario's workloads, ``limits``, ``abort``, and ``before`` and ``always`` expectations apply. Its
    timeline and its other expectations are ignored. Raises InputError, RunError, or InconclusiveError if
    there is no steady state.
    """
    __tracebackhide__ = True
    process = start(source, options, led=True)  # ``led``: control requests drive the run, not a timeline
    try:
        list(catalogue().builtin.values())  # import the faults now, not in the first injection
        start_error = process.await_steady()
        if not start_error:
            with suppress(ControlError):
                process.ask("begin")
                return Network(process, allow_exec=options.get("allow_exec") is True)
        process.stop("the network did not start")
        process.wait()
    except BaseException as error:
        abort(process, error)
        raise
    run = finished_run(process)
    raise error_of(run.result.exit_code, run.reasons, run.folder)


@dataclass(frozen=True)
class Sample:
    """One poll of all nodes, ``time_s`` seconds after the steady state.

    ``facts`` maps each node that responded to its known facts, as ``where`` sees them. A block is a list of
    its height and hash. A Byzantine node has the facts that it reports.
    """

    time_s: float
    facts: Mapping[str, Mapping[str, Any]]


@dataclass(frozen=True)
class InjectedFault:
    """An injected fault. As a context manager, it is healed at the end of the block.

    It has the step's ``name``, and the nodes in ``targets`` and ``sides``.
    """

    name: str
    targets: tuple[str, ...]
    sides: Mapping[str, tuple[str, ...]]
    _network: Network = field(repr=False)

    def heal(self) -> None:
        """End the fault now, if it is still active. The call does not wait for evidence of the heal."""
        self._network._request("heal", steps=[self.name])

    def wait(self) -> None:
        """Wait until a fault with ``lasting`` has ended."""
        self._network._request("ended", step=self.name)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        # RunError must not hide the block's own exception. A run that has ended has healed anyway.
        ignored_errors = [RunError] if error else []
        with suppress(*ignored_errors):
            self.heal()


class Network:
    """A running network; see ``network``. Use it from one thread at a time."""

    def __init__(self, process: RunProcess, *, allow_exec: bool) -> None:
        self._process, self._allow_exec = process, allow_exec
        self._journal = Reader(RunDirectory(process.run).journal)
        self._expectations: dict[str, Mapping[str, Any] | None] = {}
        """The expectations by name; None until one has a result."""
        self._raised: set[tuple[str, str]] = set()
        """The name and result of each expectation for which ``expect`` has raised."""
        self._evidence = PendingEvidence(self._journal.path)
        self._overdue: set[str] = set()
        """The occurrences whose evidence has been waited for in vain."""
        self._is_closed = False
        self.addresses: Mapping[str, str] = {
            n["name"]: n["address"] for n in next(iter(self._journal))["nodes"]
        }
        """Each node's address at the start of the run."""

    def __repr__(self) -> str:
        return f"<Network {self._process.run.name}: {'closed' if self._is_closed else 'open'}>"

    @property
    def run(self) -> Run:
        """The run that records this network. Its verdict is final once the network is closed."""
        return Run(self._process.run)

    def samples(self) -> Iterator[Sample]:
        """Yield the latest sample, and then each new one as it arrives, without end.

        A slow loop skips samples, so that it always gets the newest. Raises RunError once the run has ended.
        """
        __tracebackhide__ = True
        time_s = None
        while True:
            reply = self._request("sample", after_s=time_s)
            time_s = reply["time_s"]
            yield Sample(time_s, reply["facts"])

    def inject(self, *, lasting: str | float | None = None, wait: bool = True, **step: Any) -> InjectedFault:
        """Inject a fault, written as a timeline step, and wait up to 15 s for evidence of its effect.

        ``lasting`` is the step's ``for``; by default, the fault lasts until it is healed. A partition across
        hosts takes 5 s to verify. Activities, admin requests, twins and some storage faults need preparation,
        so they work only in a timeline. Raises InputError.

        With ``wait=False``, the call returns as soon as the fault is applied. The verdict still needs the
        evidence, so a fault that is healed too soon makes the run inconclusive.
        """
        __tracebackhide__ = True
        faults = (catalogue().get(key) for key in step.keys() - STEP_KEYS)
        if lasting is not None:
            step["for"] = duration(lasting)
        # A fault that needs a duration lasts for the rest of the run, unless it is healed earlier.
        elif any(not (fault.momentary or fault.stays) for fault in faults if fault):
            step.setdefault("for", "rest")
        if wait:
            self._await_evidence()  # the new fault could hide the previous one's heal
        # The reply's "trial" names the fault's occurrence. The part before any dot is the step's name.
        name = self._request("inject", steps=[to_json(step)])["trial"].partition(".")[0]
        try:
            affected_nodes = self._request("begun", step=name)
            if wait:
                self._await_evidence(name)
                self._process.wait(self._evidence.margin_s(name))
        except BaseException:
            with suppress(RunError):
                self._request("heal", steps=[name])
            raise
        sides = {side: tuple(nodes) for side, nodes in affected_nodes["sides"].items()}
        return InjectedFault(name, tuple(affected_nodes["targets"]), sides, self)

    def heal(self) -> None:
        """End all active faults."""
        self._request("heal")

    def expect(
        self,
        that: Condition,
        *,
        within: str | float | None = None,
        hold: str | float | None = None,
        missing: str | None = None,
        name: str | None = None,
        brief: bool = False,
    ) -> ExpectationVerdict:
        """Require a condition to be met ``within`` a time and to last for ``hold``, and return the result.

        ``that`` is any value of a scenario's ``that``, except log patterns, probes and end-of-run checks such
        as ``nothing_lost``, which belong in the file's ``always``. Every fault so far must be verified.

        - While a fault is active, the call is judged like ``during``: the condition must be true from
          ``within`` after the last start or heal of a fault. The default ``hold`` is 6 s, or longer for slow
          blocks.
        - Otherwise it is judged like ``after``, and ``within`` counts from the last heal, or from the call if
          there was no fault. The default ``hold`` is 3 s, or longer for slow blocks.
        - Without ``within``, the condition must be met 2 s after the call, and ``recovery_s`` counts from the
          call.

        A late call does not extend the deadline, because the time since the fault is judged from the journal.
        The call watches the network for ``within`` plus ``hold``. With ``brief``, it returns once a recovery
        has lasted for ``hold`` and that long has passed since the call; ``close`` raises a later relapse in
        the window.

        Raises ViolatedError, InconclusiveError or InputError.
        """
        __tracebackhide__ = True
        name = name or f"expect-{len(self._expectations) + 1}"
        if name in self._expectations:
            raise InputError(f"an expectation named '{name}' already exists: choose another name")
        fields = {
            "name": name,
            "that": that,
            "within": duration(CHECK_WITHIN_S if within is None else within),
        }
        if hold is not None:
            fields["hold"] = duration(hold)
        if missing is not None:
            fields["missing"] = missing
        reply = self._request("check", expect=to_json(fields), from_call=within is None)
        self._expectations[name] = None  # marks it as undecided, in case the wait is interrupted
        result = self._await_result(reply["scenario"], brief=brief)
        self._expectations[name] = reply["expect"]
        if result.verdict == "held":
            return result
        self._raised.add((name, result.verdict))
        error_class = ViolatedError if result.verdict == "violated" else InconclusiveError
        remedies = [result.remedy] if result.remedy else []
        raise error_class(f"{name}: {result.reason}", *remedies, folder=self._process.run)

    def close(self) -> Run:
        """Heal, stop the nodes that Seatrial started, and judge the whole run. Repeated calls are safe.

        Raises like ``Run.assert_held``, except for failures that ``expect`` has already raised.
        """
        __tracebackhide__ = True
        if self._is_closed:
            return self.run
        self._finish("")
        run = finished_run(self._process)
        already_raised = {
            f"{expectation.name}: {expectation.reason}"
            for expectation in run.result.expectations
            if (expectation.name, expectation.verdict) in self._raised
        }
        if not already_raised.issuperset(run.reasons):
            run.assert_held()
        return run

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        __tracebackhide__ = True
        if error is None:
            self.close()
        elif not self._is_closed:
            # A failed ``expect`` ends the run normally. Any other exception marks it as interrupted.
            expect_has_raised = bool(self._raised)
            is_failed_expectation = isinstance(error, NotHeldError) and expect_has_raised
            stop_reason = "" if is_failed_expectation else type(error).__name__
            self._finish(stop_reason)
            abort(self._process, error)  # raises if the heal failed; else adds the run directory to ``error``

    def _finish(self, stop_reason: str) -> None:
        """End the run and wait for its reports. A ``stop_reason`` marks it as interrupted."""
        self._is_closed = True
        undecided = [
            f"'{name}' was interrupted"
            for name, expectation in self._expectations.items()
            if expectation is None
        ]
        try:
            self._process.finish(
                stop_reason,
                within_s=None,
                expect=[*filter(None, self._expectations.values())],
                failed=undecided,
            )
        finally:
            self._process.stop("the run could not be finished")
            self._process.wait()

    def _await_result(self, document: Mapping[str, Any], *, brief: bool) -> ExpectationVerdict:
        """Wait for the result of an expectation, by judging the growing journal repeatedly.

        ``document`` is a scenario that contains the expectation. Normally, wait until the result is final.
        With ``brief``, return as soon as the network has recovered.
        """
        loaded = load(document, file="the expectation", allow_exec=self._allow_exec)
        if loaded.scenario is None:
            raise InputError(*(problem.message for problem in loaded.problems))
        while True:
            cpu_time_before, size = time.thread_time(), self._journal.path.stat().st_size
            status = check_status(loaded.scenario, self._journal)
            if status.is_final or (brief and status.has_recovered):
                return status.result
            min_wait_s = 0.0 if brief else status.remaining_s  # a recovery may come at any time
            self._await_events(size, cpu_time_before, min_wait_s)

    def _await_evidence(self, injected: str = "") -> None:
        """Wait for pending fault measurements. ``expect`` and ``close`` report any that stay missing."""
        deadline, is_measuring = time.monotonic() + EVIDENCE_WITHIN_S, True
        while True:
            has_timed_out = time.monotonic() > deadline
            cpu_time_before = time.thread_time()
            pending = self._evidence.occurrences(injected, is_measuring=is_measuring)
            if pending <= self._overdue or has_timed_out:
                self._overdue = pending
                return
            is_measuring = self._await_events(self._evidence.tail.size, cpu_time_before)

    def _await_events(self, size: int, cpu_time_before: float, min_wait_s: float = 0.0) -> bool:
        """Wait until the journal has more than ``size`` bytes. Return whether the run is measuring faults.

        To leave the CPU to the nodes, first pause for a multiple of the CPU time since ``cpu_time_before``.
        Raises RunError if the run ends meanwhile.
        """
        backoff_s = min(POLL_BACKOFF_FACTOR * (time.thread_time() - cpu_time_before), MAX_BACKOFF_S)
        if self._process.wait(max(backoff_s, min_wait_s)):
            raise self._ended_error()
        return bool(self._request("journal", size=size)["is_measuring"])

    def _request(self, action: str, **fields: Any) -> Mapping[str, Any]:
        """Send a control request to the run, and return the reply.

        Raises InputError if the run refuses the request, and RunError for any other failure.
        """
        __tracebackhide__ = True
        try:
            return self._process.ask(action, **fields)
        except ControlError as error:
            index, _ = index_of(self._journal)
            # If the final heal has begun or the process has exited, the real cause is that the run is over.
            if index.heals or self._process.wait(0):
                raise self._ended_error() from None
            error_class = InputError if error.refused else RunError
            raise error_class(str(error)) from None

    def _ended_error(self) -> RunError:
        """Wait for the run's process to exit, and return the error that explains why the run is over."""
        self._process.wait()
        reason = "the network is closed" if self._is_closed else self._process.exit_reason
        return RunError(reason, folder=self._process.run)
