"""Runs a Seatrial command in the cluster as a single-pod or indexed Job, accessed through exec."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from runner.networks.base import NetworkError
from runner.networks.kubernetes.api_client import JOBS, PODS, RIGHTS_ADVICE, ApiError, Cluster, Json
from runner.networks.kubernetes.exec_stream import ExecStream, exchange
from runner.networks.kubernetes.pod_status import obstacle
from runner.networks.kubernetes.pod_template import merged

LABEL = "job-name"
"""The label of a Job's pods. Its prefixed form exists only from Kubernetes 1.27 on."""
INDEX = "batch.kubernetes.io/job-completion-index"
"""The annotation with a pod's index. The label of that name exists only from Kubernetes 1.28 on."""
JOB_VARIABLE = "SEATRIAL_JOB"
"""The environment variable that gives a pod the name of its Job."""
_OWN_NAME = {"name": JOB_VARIABLE, "valueFrom": {"fieldRef": {"fieldPath": f"metadata.labels['{LABEL}']"}}}
CONTAINER = "run"
LABELS = {"app.kubernetes.io/name": "seatrial-run"}
BACKOFF_LIMIT = 100
"""The ``backoffLimit`` of an indexed Job, so that pods lost with their host are replaced."""
MADE_WITHIN_S = 20.0
START_WITHIN_S = 180.0
EXEC_TIMEOUT_S = 120.0
NO_POD = f"the Job has no pod, perhaps for want of its service account: {RIGHTS_ADVICE}"
POLL_S = 0.25
ENDED = ("Failed", "Succeeded")
PHASES = ("Running", "Pending", "Unknown", *ENDED)
"""Pod phases in order of preference: a running pod first, then a pending replacement."""
HEAL_WITHIN_S = 90
"""The termination grace period, which allows the run to heal."""


class JobEnded(NetworkError):
    """The Job's pod has ended, will not start, or is no longer needed."""


@dataclass(frozen=True)
class PodOptions:
    """The user's pod template (see ``pod_template``), and the time allowed for a pod to start."""

    template: Json = field(default_factory=dict)
    start_within_s: float = START_WITHIN_S


DEFAULT_OPTIONS = PodOptions()


class RunnerJob:
    """A handle to the Job ``name``, or to one ``index`` of it. ``send`` creates a new Job."""

    def __init__(
        self,
        cluster: Cluster,
        namespace: str,
        name: str,
        index: int | None = None,
        *,
        options: PodOptions = DEFAULT_OPTIONS,
    ) -> None:
        self.cluster, self.namespace, self.name = cluster, namespace, name
        self._index, self._options = index, options
        self._pod = ""

    @classmethod
    def send(
        cls,
        cluster: Cluster,
        namespace: str,
        *,
        image: str,
        service_account: str,
        argv: Sequence[str],
        environment: Mapping[str, str],
        pods: int | None = None,
        privileged: bool = False,
        options: PodOptions = DEFAULT_OPTIONS,
    ) -> RunnerJob:
        """Create a Job that runs a command as a service account and is deleted when it finishes.

        With ``pods``, create an indexed Job of that many pods, numbered from 0. Raises NetworkError.
        """
        container = {
            "name": CONTAINER,
            "image": image,
            "command": list(argv),
            "env": [*({"name": name, "value": value} for name, value in environment.items()), _OWN_NAME],
            **({"securityContext": {"privileged": True}} if privileged else {}),
        }
        spec = {
            "backoffLimit": 0,
            "ttlSecondsAfterFinished": 0,
            "template": _pod(options.template, container, service_account),
        }
        if pods is not None:
            indexed = {"completionMode": "Indexed", "completions": pods, "parallelism": pods}
            spec |= {**indexed, "backoffLimit": BACKOFF_LIMIT}
        job = {"metadata": {"generateName": "run-", "labels": LABELS}, "spec": spec}
        try:
            created = cluster.create(JOBS, job, namespace, strict=True)
        except ApiError as error:
            if error.status != 404:
                raise
            text = f"there is no namespace '{namespace}' for the runner"
            raise NetworkError(f"{text}: {RIGHTS_ADVICE}") from None
        return cls(cluster, namespace, created["metadata"]["name"], options=options)

    def delete(self) -> None:
        """Delete the Job and its pods. Raises NetworkError."""
        self.cluster.delete(JOBS, self.name, self.namespace, propagationPolicy="Background")

    def wait(self, left: threading.Event | None = None) -> None:
        """Wait until the pod is running. Raises JobEnded if it does not start, or if ``left`` is set.

        The caller sets the event ``left`` when it no longer needs the Job.
        """
        abandoned = left or threading.Event()
        began = time.monotonic()
        while not self._pod:
            pods = self._pods()
            if pods and pods[0]["status"].get("phase") == "Running":
                self._pod = pods[0]["metadata"]["name"]
                return
            self._raise_if_not_starting(pods[0] if pods else None, began)
            if abandoned.wait(POLL_S):
                raise JobEnded(f"Job {self.namespace}/{self.name} is no longer needed")

    def _raise_if_not_starting(self, pod: Json | None, began: float) -> None:
        """Raise JobEnded if a pod that is not running cannot start, or its time limit has passed.

        ``pod`` is None while the Job has no pod. ``began`` is the monotonic time at which the wait began.
        """
        prefix = f"Job {self.namespace}/{self.name} is not running"
        if pod is None:  # creating the pod has a time limit of its own
            if time.monotonic() > began + MADE_WITHIN_S:
                raise JobEnded(f"{prefix}: {NO_POD}")
            return
        cause = obstacle(pod)
        if cause and cause.final:  # waiting will not help
            raise JobEnded(f"{prefix}: {cause.text}")
        within_s = self._options.start_within_s
        if time.monotonic() > began + within_s:
            detail = f": {cause.text}" if cause else ""
            raise JobEnded(f"{prefix}: its pod did not start within {within_s:g} s (--pod-timeout){detail}")

    def _pods(self) -> list[Json]:
        """Return the Job's pods (of this index, if set), running ones first, then pending ones.

        A terminating pod is still ``Running``, but is skipped.
        """
        all_pods, _ = self.cluster.list(PODS, self.namespace, f"{LABEL}={self.name}")
        pods = [
            pod
            for pod in all_pods
            if "deletionTimestamp" not in pod["metadata"]
            and (self._index is None or pod["metadata"].get("annotations", {}).get(INDEX) == str(self._index))
        ]
        return sorted(pods, key=lambda pod: PHASES.index(pod["status"].get("phase", "Pending")))

    def run_command(self, argv: Sequence[str], data: bytes = b"") -> bytes:
        """Run a command in the pod with ``data`` as stdin, and return its stdout. Raises NetworkError."""
        try:
            return exchange(self._execute(argv), data, within_s=EXEC_TIMEOUT_S)
        except ValueError as error:
            raise NetworkError(f"{self.namespace}/{self.name}: {error}") from None

    def speak(self, argv: Sequence[str]) -> ExecStream:
        """Start a command in the container and return its exec stream. Raises NetworkError."""
        return ExecStream(self._execute(argv))

    def lines(self, argv: Sequence[str]) -> Iterator[bytes]:
        """Stream a command's output lines. Raises NetworkError if it or the connection fails."""
        stream = self.speak(argv)
        try:
            # The command's stdin stays open until the output ends. An incomplete last line is dropped.
            with open(stream.read_fd, "rb") as stdout, open(stream.write_fd, "wb"):
                yield from (line for line in stdout if line.endswith(b"\n"))
            stream.wait(1)  # allow a second for the command's exit status to arrive
            if stream.status is None or stream.status.get("status") != "Success":
                raise NetworkError(f"the exec connection to Job {self.namespace}/{self.name} was lost")
        finally:
            stream.end()

    def _execute(self, argv: Sequence[str]) -> socket.socket:
        """Wait for the pod, and open an exec socket for a command. Raises JobEnded if the pod is gone."""
        self.wait()
        try:
            return self.cluster.execute(self.namespace, self._pod, argv, CONTAINER)
        except ApiError as error:
            if error.status != 404 and "container not found" not in str(error):
                raise
            raise JobEnded(f"Job {self.namespace}/{self.name} has ended") from None


def _pod(template: Json, container: Json, service_account: str) -> Json:
    """Return a Job's pod template: the defaults, overridden by the user's template and required settings."""
    spec = {"serviceAccountName": service_account, "terminationGracePeriodSeconds": HEAL_WITHIN_S}
    spec |= template.get("spec", {})
    (user_container,) = template.get("spec", {}).get("containers", [{}])
    default_resources = {"resources": {"requests": {"cpu": "250m"}}}
    runner_container = merged({**default_resources, **user_container}, container)
    return {
        "metadata": merged(template.get("metadata"), {"labels": LABELS}),
        "spec": {**spec, "restartPolicy": "Never", "containers": [runner_container]},
    }
