"""Starts, awaits and stops trial subprocesses.

Every trial heals and exits however its parent ends. The parent forwards each signal once, and if it is
killed, the kernel sends SIGTERM (PR_SET_PDEATHSIG).
"""

from __future__ import annotations

import json
import os
import select
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from types import FrameType, TracebackType
from typing import IO, TYPE_CHECKING, Any, Self

from faults.agent.kernel import syscalls
from runner.campaigns.model import GateTrial, Series
from runner.campaigns.trials.trial_fork import ForkedTrial
from runner.engine.control.run_process import child_command
from runner.engine.stop_signals import LEADER, STOP_SIGNALS
from runner.engine.trial_request import CHILD, TrialRequest, flags_of
from runner.exporters.event_pipe import EventPipeReader
from runner.exporters.exporter import RUN_KEY, Event
from runner.networks.base import IN_PARALLEL
from runner.records.exit_codes import ABORTED, BAD_INPUT, HELD, VIOLATED
from runner.redaction import placeholders
from runner.scenario.document.secrets import conceal_params, conceal_sets

if TYPE_CHECKING:
    from runner.campaigns.trials.auto_jobs import AutoJobs

POLL_INTERVAL_S = 0.2

EventCallback = Callable[[Event], None]
"""Callback for trial events; it must not block."""


@dataclass(frozen=True)
class ProcessExit[Key: Hashable]:
    """An exited subprocess; ``code`` is negative if a signal killed it."""

    key: Key
    code: int
    out: str
    err: str

    @property
    def last_error_line(self) -> str:
        """The last line of stderr."""
        return (self.err.strip().splitlines() or [""])[-1].removeprefix("seatrial: ")

    @property
    def error_message(self) -> str:
        """Why a trial left no verdict. For bad input (exit 2), the causes precede the last line."""
        lines = [line.removeprefix("seatrial: ") for line in self.err.strip().splitlines()]
        last_lines = lines[-4:] if self.code == BAD_INPUT else lines[-1:]
        return "; ".join(last_lines) or f"the trial process exited with status {self.code}"

    @property
    def is_violated(self) -> bool:
        """Whether the trial printed the verdict *violated*, which it may have been unable to store."""
        with suppress(ValueError, AttributeError):
            return bool(json.loads(self.out).get("verdict") == "violated")
        return False

    @property
    def unsupported(self) -> dict[str, str]:
        """The steps that a host lacks a capability for, each with the reason, from the ``--json`` output."""
        with suppress(ValueError, AttributeError, TypeError):
            return dict(json.loads(self.out).get("unsupported") or {})
        return {}

    def folder(self, trials: Path) -> Path:
        """Return the run folder named in the ``--json`` output, or an empty path if there is none."""
        run = ""
        with suppress(ValueError, AttributeError, TypeError):
            run = str(json.loads(self.out).get("run") or "")
        return trials / run if run else Path()


@dataclass
class _Child:
    process: subprocess.Popen[bytes] | ForkedTrial
    out: IO[bytes]
    err: IO[bytes]
    ended: int
    """A pidfd, which becomes readable when the process exits."""
    events: EventPipeReader | None
    key: Any = None
    run: str = ""


def seatrial(*words: str) -> list[str]:
    """Return the argv for running this installation of Seatrial with these arguments."""
    return [sys.executable, "-m", "runner.cli.main", *words]


class Processes[Key: Hashable]:
    """The running trials. As a context manager in the main thread, it handles termination signals.

    ``heard`` receives all trials' events during ``wait``. With ``side_by_side``, trials may run concurrently,
    and each event is tagged with its run.
    """

    auto: AutoJobs | None = None
    """With ``--jobs auto``, what a pool asks before it starts a trial here."""

    def __init__(self, heard: EventCallback | None = None, *, side_by_side: bool = False) -> None:
        self._on_event = heard
        self._parallel = side_by_side
        """Whether trials may run concurrently, so that each event must be tagged with its run."""
        self._environment = {LEADER: str(os.getpid()), **({IN_PARALLEL: "1"} if side_by_side else {})}
        self._running: dict[int, _Child] = {}
        """The running children, by pidfd."""
        self._spare: _Child | None = None
        """A trial process that has no request yet."""
        self._previous_handlers: dict[signal.Signals, object] = {}
        self._deferred: list[int] | None = None
        """The signals that arrived while a child was starting, and so could not be forwarded to it."""
        self.stopped = ""
        """Why no further trials may start; empty until then."""
        self.inherited: tuple[int, ...] = ()
        """Descriptors that trials keep open while they run."""
        self.cancel: threading.Event | None = None
        """An event with which another thread stops the trials."""
        self.outer: Processes[Any] | None = None
        """An instance whose block encloses this one's. A signal to either stops both."""
        self.is_signalled = False

    def __enter__(self) -> Self:
        # Only the main thread can install signal handlers.
        if threading.current_thread() is threading.main_thread():
            for number in STOP_SIGNALS:
                self._previous_handlers[number] = signal.signal(number, self._handle_signal) or signal.SIG_DFL
        self._check_cancel()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        # Trials that still run, for example after an exception, must heal and exit before the block ends.
        if len(self):
            self.stop("error")
        while len(self):
            self.wait()
        if self._spare:
            _discard(self._spare)
            self._spare = None
        for number, handler in self._previous_handlers.items():
            signal.signal(number, handler)  # type: ignore[arg-type]

    def __len__(self) -> int:
        return len(self._running)

    def pid(self, key: Key) -> int:
        """Return the ID of a running process, or 0."""
        return next((child.process.pid for child in self._running.values() if child.key == key), 0)

    def submit(
        self: Processes[Any], trial: GateTrial, request: TrialRequest, words: Sequence[str] = ()
    ) -> None:
        """Start the trial that ``request`` describes.

        The fast way is to write the request to the stdin of a fork, or of a spare process that is already
        running. That is not possible with extra command-line flags (``words``), or if a subclass overrides
        how trials are started. The trial is then started as a ``seatrial run`` command.
        """
        if words or self._is_customised:
            # ``begin`` takes a series of trials, so describe the request as a series of one.
            series = Series(
                trial.series,
                str(request.scenario),
                times=1,
                network=request.network,
                params=request.params,
                sets=request.sets,
            )
            flags = [*words, *flags_of(request.options, verbose=request.verbose)]
            self.begin(trial, series, out=Path(request.out), words=flags, run=request.options.name)
            return
        with self._signals_deferred():
            self.prestart()  # replaces a spare that has died
            child, self._spare = self._spare or self._await_request(), None
            child.key = trial
            pidfd = child.ended
            self._running[pidfd] = child
            events_fd = child.events.write_fd if child.events else None
            task = {**request.to_json(), "events": events_fd}
            assert child.process.stdin is not None
            with suppress(BrokenPipeError), child.process.stdin as stdin:
                stdin.write(json.dumps(task).encode() + b"\n")

    def prestart(self) -> None:
        """Start a spare process for the next trial, so that the trial need not wait for Python's imports.

        The spare waits for a trial request on its stdin. A spare that has died is replaced. None is started
        if trials can be forked, or if a subclass overrides how they are started (``_is_customised``).
        """
        if self._spare and self._spare.process.poll() is not None:
            _discard(self._spare)
            self._spare = None
        if not (self._spare or self._is_customised or ForkedTrial.is_possible()):
            self._spare = self._await_request()

    def _await_request(self) -> _Child:
        """Start a trial process, which reads its request from stdin."""
        events = EventPipeReader() if self._on_event else None
        child = _spawn(None, None, events, self.inherited, self._environment)
        if events:
            events.started()  # closes this process's copy of the pipe's write end
        return child

    @property
    def _is_customised(self) -> bool:
        """Whether a subclass overrides how trials are started."""
        return (type(self).begin, type(self).start_trial) != (Processes.begin, Processes.start_trial)

    def begin(
        self: Processes[Any],
        trial: GateTrial,
        series: Series,
        *,
        out: Path,
        words: Sequence[str],
        run: str = "",
    ) -> None:
        """Start one trial of a series as a ``seatrial run`` command, with the further flags ``words``.

        The trial's folder is created in ``out``. ``run`` is that folder's name; empty for the default name.
        """
        argv = ["run", series.file, "--json", "--quiet", "--out", str(out), *words]
        argv += ["--run-name", run] if run else []
        argv += ["--network", series.network] if series.network else []
        for name, value in conceal_params(series.params).items():
            argv += ["--param", f"{name}={value}"]
        for path, setting in conceal_sets(series.sets).items():
            argv += ["--set", f"{path}={setting}"]
        self.start_trial(trial, seatrial(*argv))

    def start_trial(self, key: Key, argv: Sequence[str]) -> None:
        """Start a trial (``seatrial run …``), with a pipe for its events if a callback wants them."""
        reader = EventPipeReader() if self._on_event else None
        try:
            event_args = ["--events", str(reader.write_fd)] if reader else []
            self.start(key, [*argv, *event_args], events=reader, keep=self.inherited)
        finally:
            if reader:
                reader.started()  # closes this process's copy of the pipe's write end

    def start(
        self,
        key: Key,
        argv: Sequence[str],
        *,
        folder: str | None = None,
        events: EventPipeReader | None = None,
        keep: Sequence[int] = (),
    ) -> None:
        """Start a command in its own session, so that Ctrl-C reaches it only once, via this process.

        ``folder`` is its working directory, and ``keep`` lists the descriptors that it inherits.
        """
        with self._signals_deferred():
            child = _spawn(argv, folder, events, keep, self._environment)
            child.key = key
            # Running children are keyed by their pidfd, ``ended``.
            self._running[child.ended] = child

    def wait(self, within_s: float = POLL_INTERVAL_S) -> list[ProcessExit[Key]]:
        """Return exited processes, waiting up to ``within_s`` for the first."""
        deadline = time.monotonic() + within_s
        while True:
            self._check_cancel()
            poll = select.poll()
            for descriptor, child in self._running.items():
                poll.register(descriptor, select.POLLIN)
                if child.events and child.events.is_open:
                    poll.register(child.events.read_fd, select.POLLIN)
            timeout_ms = max(deadline - time.monotonic(), 0) * 1000
            ready = {descriptor for descriptor, _ in poll.poll(timeout_ms)}
            for child in self._running.values():
                self._read_events(child)
            # Running children are keyed by their pidfd, which becomes readable when they exit.
            exited = [self._running.pop(descriptor) for descriptor in ready & self._running.keys()]
            # Nothing is ready if the poll timed out. If only events arrived, keep waiting.
            if exited or not ready or time.monotonic() > deadline:
                return [self._ended(child) for child in exited]

    def stop(self, why: str) -> None:
        """Start no further trials, and send SIGTERM to the running ones.

        ``stopped`` keeps the reason ``why`` of the first call. Every call sends the signal again.
        """
        self.stopped = self.stopped or why
        for child in self._running.values():
            if child.process.poll() is None:
                child.process.send_signal(signal.SIGTERM)

    def _check_cancel(self) -> None:
        """Stop the trials if another thread has set the ``cancel`` event, or if ``outer`` has stopped."""
        if self.outer is not None and self.outer.stopped and not self.stopped:
            self.stop(self.outer.stopped)
        if self.cancel and self.cancel.is_set() and not self.stopped:
            self.stop("the stop event")

    def _read_events(self, child: _Child) -> None:
        """Forward a trial's pending events, and remember the name of its run."""
        if not (child.events and self._on_event):
            return
        for event in child.events.events():
            if event["event"] in ("run", "verdict"):
                child.run = str(event["run"])
            self._forward_event(child, event)

    def _forward_event(self, child: _Child, event: Event) -> None:
        if self._on_event:
            self._on_event({**event, RUN_KEY: child.run} if self._parallel else event)

    def _ended(self, child: _Child) -> ProcessExit[Key]:
        """Reap an exited child, and forward its remaining events followed by an ``exit`` event."""
        ended = _ended(child)  # the module-level function, which also collects the output
        self._read_events(child)
        if child.events:
            child.events.close()
            now = datetime.now(UTC).isoformat()
            self._forward_event(child, {"event": "exit", "wall": now, "code": ended.code})
        return ended

    @contextmanager
    def _signals_deferred(self) -> Iterator[None]:
        """Handle signals after the block. A signal mask would not do, because children inherit it."""
        deferred: list[int] = []
        self._deferred = deferred
        try:
            yield
        finally:
            self._deferred = None
            for number in deferred:
                self._handle_signal(number, None)

    def _handle_signal(self, number: int, frame: FrameType | None) -> None:
        """Stop the trials, or defer the signal while a child is starting."""
        if self._deferred is not None:
            self._deferred.append(number)
        else:
            self.is_signalled = True
            self.stop("Ctrl-C" if number == signal.SIGINT else signal.Signals(number).name)
            if self.outer is not None:  # also stop the trials of the enclosing ``Processes`` block
                self.outer._handle_signal(number, frame)


def _spawn(
    argv: Sequence[str] | None,
    folder: str | None,
    events: EventPipeReader | None,
    inherited_fds: Sequence[int],
    environment: Mapping[str, str],
) -> _Child:
    """Start a command, or else a trial process, in a new session. Capture its output in temporary files."""
    stdout, err = tempfile.TemporaryFile(), tempfile.TemporaryFile()  # noqa: SIM115 - read when it is over
    environment = {**placeholders.environment(), **environment}
    inherited_fds = (events.write_fd, *inherited_fds) if events else inherited_fds
    process: subprocess.Popen[bytes] | ForkedTrial
    if argv is None and ForkedTrial.is_possible():
        process = ForkedTrial(stdout, err, inherited_fds, environment)
    else:
        process = subprocess.Popen(
            argv or child_command(CHILD),
            cwd=folder,
            stdin=subprocess.DEVNULL if argv else subprocess.PIPE,
            stdout=stdout,
            stderr=err,
            env={**os.environ, **environment},
            start_new_session=True,
            pass_fds=inherited_fds,
        )
    return _Child(process, stdout, err, syscalls.pidfd_open(process.pid), events)


def _discard(spare: _Child) -> None:
    """Kill a prestarted process that got no request, and close its descriptors."""
    assert spare.process.stdin is not None
    spare.process.send_signal(signal.SIGKILL)
    spare.process.stdin.close()
    _ended(spare)
    if spare.events:
        spare.events.close()


def _ended(child: _Child) -> ProcessExit[Any]:
    """Reap a child and collect its output.

    A child that got its request on stdin reports its outcome in a final ``{"over": …}`` line on stdout.
    """
    code = child.process.wait()
    os.close(child.ended)  # its pidfd
    with child.out, child.err:
        stdout, err = (_content(file) for file in (child.out, child.err))
    if child.process.stdin is None:  # a plain command, which got no request
        return ProcessExit(child.key, code, stdout, err)
    try:
        outcome = _parse_outcome(stdout)
    except ValueError:
        # Without an outcome, the exit code is no verdict: Python also exits with 1 after an exception.
        exit_code = ABORTED if code in (HELD, VIOLATED) else code
        return ProcessExit(child.key, exit_code, out="", err=err)
    reasons = "\n".join([err.strip(), *outcome.get("problems", ()), outcome.get("message", "")])
    # Return the verdict (``document``) as the output, as ``seatrial run --json`` would print it.
    return ProcessExit(child.key, code, out=json.dumps(outcome.get("document")), err=reasons)


def _parse_outcome(stdout: str) -> Any:
    """Return the outcome in a child's last ``{"over": …}`` line. Raises ValueError if there is none."""
    outcome_start = stdout.rindex('{"over":')
    outcome_line, _, _ = stdout[outcome_start:].partition("\n")
    return json.loads(outcome_line)["over"]


def _content(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode("utf-8", "replace")
