"""``seatrial gate --in-cluster``: runs trials in the pods of an Indexed Job, one at a time per pod.

Scheduling and the decision remain local (``runner.campaigns.scheduler``).
"""

from __future__ import annotations

import contextlib
import json
import os
import queue
import select
import signal
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Self

from runner.campaigns.cluster import uploads
from runner.campaigns.cluster.trial_job import (
    ENTRYPOINT,
    PAUSE_S,
    RETRY_WITHIN_S,
    default_image,
    namespace_deployment,
    serialize_trial,
    unpack,
)
from runner.campaigns.errors import SetupError
from runner.campaigns.scheduler import Key, TrialProcesses
from runner.campaigns.trials.trial_processes import POLL_INTERVAL_S, EventCallback, ProcessExit
from runner.campaigns.trials.trial_progress import Position
from runner.exporters.exporter import RUN_KEY
from runner.networks import drivers
from runner.networks.base import NetworkError
from runner.networks.deploy.config import Deploy
from runner.networks.deploy.kubernetes import removal
from runner.networks.deploy.records import DeploymentRecord
from runner.networks.kubernetes.agent_pods import agent_namespace
from runner.networks.kubernetes.api_client import Cluster
from runner.networks.kubernetes.job import DEFAULT_OPTIONS, PodOptions, RunnerJob
from runner.networks.kubernetes.kubeconfig import SERVICE_ACCOUNT_ONLY
from runner.networks.kubernetes.rbac import ACCOUNT, require_for_deployment
from runner.records.exit_codes import ABORTED, BAD_INPUT
from runner.records.verdict_file import read_verdict
from runner.scenario import load

if TYPE_CHECKING:
    from types import TracebackType

    from runner.campaigns.model import Gate, GateTrial, Series
    from runner.networks.kubernetes.exec_stream import ExecStream
    from runner.scenario.model import Scenario

KEEP_ALIVE_S = 300.0
"""Keep-alive interval for an idle pod."""
SILENT_S = 120.0
"""A pod that is silent for this long during a trial is considered lost, possibly with its host."""
SHUTDOWN_WITHIN_S = 30.0
"""Time allowed at shutdown for cluster requests in flight."""
NOT_STARTED = "the trial was cancelled before it started"
WAITING = "waiting for a pod"


@dataclass(frozen=True)
class PodSettings:
    """The cluster, namespace and specification of a gate's worker pods."""

    cluster: Cluster
    namespace: str
    image: str
    count: int
    privileged: bool
    options: PodOptions = DEFAULT_OPTIONS
    deploy: Deploy | None = None
    """One of the deployments, if the trials create namespaces."""


@dataclass(frozen=True)
class _Task:
    trial: GateTrial
    series: Series
    out: Path
    arguments: Sequence[str]
    run: str


def pod_settings(
    gate: Gate,
    scenarios: Mapping[str, Scenario],
    *,
    context: str,
    image: str,
    parallel: int,
    options: PodOptions = DEFAULT_OPTIONS,
) -> PodSettings:
    """Derive the pod settings. Raises SetupError if the gate cannot run in a cluster, or NetworkError."""
    driver_settings = []  # of the Kubernetes networks only
    for scenario in scenarios.values():
        network = scenario.network
        if network.driver == "kubernetes":
            driver_settings.append(network.place)
        elif not drivers.driver_keys(network.driver).starts_nodes:
            raise SetupError(
                f"--in-cluster: pods cannot reach the network of '{scenario.name}' ({network.driver})"
            )
        uploads.select(scenario)  # raises SetupError if the files are too large
    pod_context, namespace = _pod_location(driver_settings, context=context, image=image)
    image = image or default_image(driver_settings[0], options)
    max_parallel = _max_parallel_trials(gate)
    cluster = Cluster(pod_context)
    # The first deployment that creates a namespace for each trial, if any.
    deploy = next(filter(None, map(namespace_deployment, scenarios.values())), None)
    if deploy:
        require_for_deployment(cluster, namespace)  # checks the permissions
    privileged = len(driver_settings) < len(scenarios)  # the other networks run inside the pod
    return PodSettings(
        cluster,
        namespace,
        image=image,
        count=min(parallel, max_parallel),
        privileged=privileged,
        options=options,
        deploy=deploy,
    )


def _max_parallel_trials(gate: Gate) -> int:
    """Return the most pods that a gate can keep busy. Trials that share an existing network run serially."""
    # ``shares`` identifies a series' existing network. It is empty if each trial starts its own.
    has_own_networks = any(not series.shares for series in gate.series)
    return gate.trials() if has_own_networks else len({series.shares for series in gate.series})


def _pod_location(
    driver_settings: Sequence[Mapping[str, Any]], *, context: str, image: str
) -> tuple[str, str]:
    """Return the pods' context and namespace: those of the Kubernetes networks' agents. Raises SetupError."""
    locations = {(str(config.get("context", "")), agent_namespace(config)) for config in driver_settings}
    if not locations:
        if not context or not image:
            raise SetupError("--in-cluster: no scenario names a cluster: pass --context and --image")
        return context, agent_namespace({})
    network_context, namespace = next(iter(locations))
    if len(locations) > 1 or (context and context != network_context):
        raise SetupError(
            "--in-cluster: all networks must be in one cluster, with their agents in one namespace"
        )
    return network_context, namespace


class PodPool(TrialProcesses):
    """Runs a gate's trials in a cluster. Network reset commands still run locally."""

    def __init__(
        self,
        place: PodSettings,
        heard: EventCallback | None = None,
        *,
        warn: Callable[[str], None] = lambda text: None,
        folder: Path | None = None,
    ) -> None:
        """Create the pool. ``heard`` receives each trial's verdict and exit, but no live events."""
        super().__init__(heard, side_by_side=True)
        self._settings = place
        self._warn = warn
        self._folder = folder
        self._job_name = ""
        self._record: DeploymentRecord | None = None
        """The undo record of a Job that creates namespaces; a pod's own records are lost with the pod."""
        self._unfinished_trials = 0
        self._stop_requests = 0
        """The number of stop requests so far."""
        self._tasks: queue.SimpleQueue[_Task | None] = queue.SimpleQueue()
        """Trials that wait for a pod; None wakes a thread to check for shutdown."""
        self._threads: list[threading.Thread] = []
        self._exits: queue.SimpleQueue[ProcessExit[Key]] = queue.SimpleQueue()
        self._positions: dict[GateTrial, Position] = {}
        """What each trial's pod has last reported."""
        self._lost_pods: dict[int, str] = {}
        """Index of an unavailable pod → the reason."""
        self._shutting_down = threading.Event()

    def __enter__(self) -> Self:
        """Create the Job and wait for its first pod. Raises NetworkError."""
        settings = self._settings
        job = RunnerJob.send(
            settings.cluster,
            settings.namespace,
            image=settings.image,
            service_account=ACCOUNT,
            argv=[*ENTRYPOINT, "serve"],
            environment=SERVICE_ACCOUNT_ONLY,
            pods=settings.count,
            privileged=settings.privileged,
            options=settings.options,
        )
        self._job_name = job.name
        try:
            job.wait()
            if deploy := settings.deploy:
                undo = removal.undo_record(
                    settings.cluster, settings.namespace, deploy.within.seconds(), is_job=True
                )
                self._record = DeploymentRecord(
                    job.name, deploy.kind, undo, run="'gate --in-cluster'", owner_folder=self._folder
                )
        except BaseException:
            job.delete()
            raise
        super().__enter__()
        for index in range(settings.count):
            self._threads.append(
                threading.Thread(target=self._serve, args=(index,), name=f"pod {index}", daemon=True)
            )
            self._threads[-1].start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Stop the pods' threads, then delete the Job and its deployments. Warn about any leftovers."""
        super().__exit__(kind, error, trace)
        self._shutting_down.set()
        for _ in self._threads:
            self._tasks.put(None)  # wakes a thread that waits for a trial
        deadline = time.monotonic() + SHUTDOWN_WITHIN_S
        for thread in self._threads:  # Python crashes if a thread is in a TLS call at exit
            thread.join(max(deadline - time.monotonic(), 0))
        try:
            self._pod().delete()
        except NetworkError as problem:
            self._warn(f"{problem}; Job {self._settings.namespace}/{self._job_name} ends within an hour")
        for leftover in self._record.remove_deployment() if self._record else ():
            self._warn(leftover)

    def __len__(self) -> int:
        return super().__len__() + self._unfinished_trials

    def begin(
        self, trial: GateTrial, series: Series, *, out: Path, words: Sequence[str], run: str = ""
    ) -> None:
        """Queue a trial for the next free pod.

        ``words`` are further flags for ``seatrial run``. The result is unpacked into ``out``, and ``run``
        overrides the name of its directory.
        """
        self._unfinished_trials += 1
        self._positions[trial] = Position(WAITING)
        self._tasks.put(_Task(trial, series, out, words, run))

    def wait(self, within_s: float = POLL_INTERVAL_S) -> list[ProcessExit[Key]]:
        """Return finished trials, waiting up to ``within_s`` for the first."""
        ended = super().wait(0)
        # After a stop, or with every pod lost, no queued trial can start: report each as aborted.
        if self.stopped or len(self._lost_pods) == self._settings.count:
            reason = NOT_STARTED if self.stopped else next(iter(self._lost_pods.values()))
            with contextlib.suppress(queue.Empty):  # a pod's thread may take the last task at any time
                while True:
                    if task := self._tasks.get_nowait():
                        self._exits.put(_not_started(task, reason))
        try:
            ended.append(self._exits.get(timeout=0 if ended else within_s))
            self._unfinished_trials -= 1
        except queue.Empty:
            pass
        return ended

    def remote_position(self, trial: GateTrial) -> Position | None:
        """Return the position that the trial's pod has last reported."""
        return self._positions.get(trial)

    def stop(self, why: str) -> None:
        """Stop starting trials, and make the running ones heal and end."""
        super().stop(why)
        self._stop_requests += 1

    # -- a thread for each pod

    def _pod(self, index: int | None = None) -> RunnerJob:
        """Return a handle to the Job's pod with this index, or without an index to the whole Job."""
        return RunnerJob(
            self._settings.cluster,
            self._settings.namespace,
            self._job_name,
            index,
            options=self._settings.options,
        )

    def _serve(self, index: int) -> None:
        """Feed trials to the pod with this index, or to its replacement if it is lost."""
        failing_since = 0.0  # zero while the pod responds
        while not self._shutting_down.is_set():
            pod = self._pod(index)
            try:
                pod.wait(self._shutting_down)
                pod.run_command([*ENTRYPOINT, "stay"])  # a keep-alive
                failing_since = 0.0
                self._lost_pods.pop(index, None)
                with contextlib.suppress(queue.Empty):
                    if task := self._tasks.get(timeout=KEEP_ALIVE_S):
                        self._run_task(pod, task)
            except NetworkError as error:
                failing_since = failing_since or time.monotonic()
                if time.monotonic() > failing_since + RETRY_WITHIN_S:
                    self._lost_pods[index] = str(error)
                self._shutting_down.wait(PAUSE_S)

    def _run_task(self, pod: RunnerJob, task: _Task) -> None:
        """Run a trial in a pod, unpack its result, emit its verdict, and queue its exit for ``wait``.

        If the pod cannot be reached, requeue the trial and raise NetworkError.
        """
        try:
            if self.stopped:
                raise NetworkError(NOT_STARTED)
            trial = _serialize_task(task)
        except (NetworkError, SetupError, ValueError) as error:
            code = ABORTED if isinstance(error, NetworkError) else BAD_INPUT
            self._exits.put(ProcessExit(task.trial, code, out="", err=str(error)))
            return
        try:
            # Start the trial's command in the pod, with a stream to its stdin and stdout.
            stream = pod.speak([*ENTRYPOINT, "trial"])
        except NetworkError:
            self._tasks.put(task)
            raise
        try:
            archive = self._exchange(stream, task.trial, trial)
            code, output, directory = unpack(archive, task.out, task.run)
            run_json = json.dumps({"run": directory.name}) if directory else ""
            if directory:
                self._emit_result(directory, code)
            self._exits.put(ProcessExit(task.trial, code, out=run_json, err=output))
        except Exception as error:  # the gate waits for a result, whatever went wrong
            reason = f"the trial returned no result: {error}"
            # Treat the trial as killed.
            self._exits.put(ProcessExit(task.trial, -signal.SIGKILL, out="", err=reason))

    def _emit_result(self, directory: Path, exit_code: int) -> None:
        """Pass the verdict in a trial's run directory, if any, and then its exit to the event callback."""
        if not self._on_event:
            return
        common = {"wall": datetime.now(UTC).isoformat(), RUN_KEY: directory.name}
        if verdict := read_verdict(directory):
            self._on_event({**verdict, "event": "verdict", **common})
        self._on_event({"event": "exit", "code": exit_code, **common})

    def _exchange(self, stream: ExecStream, trial: GateTrial, serialized: str) -> bytes:
        """Send a trial and return its result archive. Raises NetworkError or OSError on disconnect."""
        began_at = time.monotonic()
        self._positions[trial] = Position()
        try:
            with open(stream.read_fd, "rb", buffering=0) as reader, open(stream.write_fd, "wb") as writer:
                writer.write(serialized.encode() + b"\n")
                writer.flush()
                archive = self._receive(trial, reader, writer, began_at)
            stream.wait(1)
        finally:
            stream.end()
        if stream.status is None or stream.status.get("status") != "Success":
            error_lines = stream.stderr_tail.decode(errors="replace").strip().splitlines()
            detail = f" ({error_lines[-1]})" if error_lines else ""
            raise NetworkError(f"the connection to the worker pod was lost{detail}")
        return bytes(archive)

    def _receive(self, trial: GateTrial, reader: IO[bytes], writer: IO[bytes], began_at: float) -> bytearray:
        """Read a trial's positions and its archive until EOF. Meanwhile, forward stop requests to ``writer``.

        Raises NetworkError if the pod sends nothing for ``SILENT_S``, counted at first from ``began_at``.
        """
        output, stops_sent, last_data_at = bytearray(), 0, began_at
        while True:
            # Forward a new stop request: any further input makes the trial heal and end.
            if stops_sent < self._stop_requests:
                stops_sent = self._stop_requests
                writer.write(b"end\n")
                writer.flush()
            readable, _, _ = select.select([reader], [], [], POLL_INTERVAL_S)
            if readable:
                data = os.read(reader.fileno(), 1 << 16)
                if not data:
                    return output
                output += data
                # A position is a JSON list. The archive begins with gzip's magic number.
                while output.startswith(b"[") and (end := output.find(b"\n") + 1):
                    self._positions[trial] = Position(*json.loads(output[:end]))
                    del output[:end]
                last_data_at = time.monotonic()
            elif time.monotonic() > last_data_at + SILENT_S:
                raise NetworkError("the worker pod stopped responding")


def _serialize_task(task: _Task) -> str:
    """Load and serialize a trial.

    Raises ValueError or SetupError for an invalid scenario, and NetworkError if node discovery fails.
    """
    series = task.series
    loaded = load(
        Path(series.file),
        params=series.params,
        sets=[f"{path}={value}" for path, value in series.sets.items()],
        network=series.network or None,
        survey=drivers.survey,  # pods may have been replaced since the trial before
    )
    if loaded.scenario is None:
        raise ValueError(str(loaded.problems[0]))
    named = ["--run-name", task.run] if task.run else []  # a named trial does not wait out its deadline
    flags = ["--quiet", *named, *task.arguments]
    return serialize_trial(loaded.scenario, flags, uploads.pack(loaded.scenario))


def _not_started(task: _Task, reason: str) -> ProcessExit[Key]:
    return ProcessExit(task.trial, ABORTED, out="", err=reason)
