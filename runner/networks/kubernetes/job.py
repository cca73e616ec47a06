"""Runs a Seatrial command in the cluster as a single-pod or indexed Job, accessed through exec."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Iterator, Mapping, Sequence

from runner.networks.base import NetworkError
from runner.networks.kubernetes.api_client import JOBS, PODS, ApiError, Cluster, Json
from runner.networks.kubernetes.exec_stream import ExecStream, exchange

LABEL = "batch.kubernetes.io/job-name"
INDEX = "batch.kubernetes.io/job-completion-index"
BACKOFF_LIMIT = 100
"""The ``backoffLimit`` of an indexed Job, so that pods lost with their host are replaced."""
MADE_WITHIN_S = 20.0
START_WITHIN_S = 180.0
EXEC_TIMEOUT_S = 120.0
NO_POD = "the Job has no pod; 'seatrial kube plan-rights' prints the service account that it needs"
POLL_S = 0.25
ENDED = ("Failed", "Succeeded")
PHASES = ("Running", "Pending", "Unknown", *ENDED)
"""Pod phases in order of preference: a running pod first, then a pending replacement."""
HEAL_WITHIN_S = 90
"""The termination grace period, which allows the run to heal."""


class JobEnded(NetworkError):
    """The Job's pod has ended, will not start, or is no longer needed."""


class RunnerJob:
    """A handle to the Job ``name``, or to one ``index`` of it. ``send`` creates a new Job."""

    def __init__(self, cluster: Cluster, namespace: str, name: str, index: int | None = None) -> None:
        self._cluster, self.namespace, self.name = cluster, namespace, name
        self._labels = f"{LABEL}={name}" + ("" if index is None else f",{INDEX}={index}")
        self._pod = ""

    @classmethod
    def send(
        cls,
        cluster: Cluster,
        namespace: str,
        *,
        image: str,
        account: str,
        argv: Sequence[str],
        environment: Mapping[str, str],
        pods: int | None = None,
        privileged: bool = False,
    ) -> RunnerJob:
        """Create a Job that runs a command as a service account and is deleted when it finishes.

        With ``pods``, create an indexed Job of that many pods, numbered from 0. Raises NetworkError.
        """
        labels = {"app.kubernetes.io/name": "seatrial-run"}
        container = {
            "name": "run",
            "image": image,
            "command": list(argv),
            "env": [{"name": name, "value": value} for name, value in environment.items()],
            "resources": {"requests": {"cpu": "250m"}},
            **({"securityContext": {"privileged": True}} if privileged else {}),
        }
        pod = {
            "serviceAccountName": account,
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": HEAL_WITHIN_S,
            "containers": [container],
        }
        spec = {
            "backoffLimit": 0,
            "ttlSecondsAfterFinished": 0,
            "template": {"metadata": {"labels": labels}, "spec": pod},
        }
        if pods is not None:
            many = {"completionMode": "Indexed", "completions": pods, "parallelism": pods}
            spec |= {**many, "backoffLimit": BACKOFF_LIMIT}
        job = {"metadata": {"generateName": "run-", "labels": labels}, "spec": spec}
        try:
            made = cluster.create(JOBS, job, namespace)
        except ApiError as error:
            if error.status != 404:
                raise
            text = f"there is no namespace '{namespace}' for the runner"
            raise NetworkError(
                f"{text}: 'seatrial kube plan-rights' prints the manifest that creates it"
            ) from None
        return cls(cluster, namespace, made["metadata"]["name"])

    def delete(self) -> None:
        """Delete the Job and its pods. Raises NetworkError."""
        self._cluster.delete(JOBS, self.name, self.namespace, propagationPolicy="Background")

    def wait(self, left: threading.Event | None = None) -> None:
        """Wait until the pod is running. Raises JobEnded if it does not start or ``left`` is set."""
        left = left or threading.Event()
        began = time.monotonic()
        while not self._pod:
            items, _ = self._cluster.list(PODS, self.namespace, self._labels)
            items.sort(key=lambda item: PHASES.index(item["status"].get("phase", "Pending")))
            if items and items[0]["status"].get("phase") == "Running":
                self._pod = items[0]["metadata"]["name"]
                return
            problem = _problem(items[0]) if items else ""
            if problem or time.monotonic() > began + (START_WITHIN_S if items else MADE_WITHIN_S):
                why = problem or ("its pod did not start in time" if items else NO_POD)
                raise JobEnded(f"Job {self.namespace}/{self.name} is not running: {why}")
            if left.wait(POLL_S):
                raise JobEnded(f"Job {self.namespace}/{self.name} is no longer needed")

    def ask(self, argv: Sequence[str]) -> bytes:
        """Run a command in the container and return its stdout. Raises NetworkError."""
        try:
            return exchange(self._execute(argv), within_s=EXEC_TIMEOUT_S)
        except ValueError as error:
            raise NetworkError(f"{self.namespace}/{self.name}: {error}") from None

    def speak(self, argv: Sequence[str]) -> ExecStream:
        """Start a command in the container and return its exec stream. Raises NetworkError."""
        return ExecStream(self._execute(argv))

    def lines(self, argv: Sequence[str]) -> Iterator[bytes]:
        """Stream a command's output lines. Raises NetworkError if it or the connection fails."""
        stream = self.speak(argv)
        try:
            with open(stream.read_fd, "rb") as said, open(stream.write_fd, "wb"):
                yield from (line for line in said if line.endswith(b"\n"))
            stream.wait(1)
            if stream.status is None or stream.status.get("status") != "Success":
                raise NetworkError(f"the exec connection to Job {self.namespace}/{self.name} was lost")
        finally:
            stream.end()

    def _execute(self, argv: Sequence[str]) -> socket.socket:
        self.wait()
        try:
            return self._cluster.execute(self.namespace, self._pod, argv)
        except ApiError as error:
            if error.status != 404 and "container not found" not in str(error):
                raise
            raise JobEnded(f"Job {self.namespace}/{self.name} has ended") from None


def _problem(item: Json) -> str:
    """Explain why a pod will never run; return an empty string if it still may."""
    status = item["status"]
    if status.get("phase") in ENDED:
        return str(status.get("message") or status.get("reason") or "its pod has ended")
    for container in status.get("containerStatuses", ()):
        waiting = container["state"].get("waiting", {})
        if waiting.get("reason") not in (None, "ContainerCreating", "PodInitializing", "ErrImagePull"):
            return f"{waiting['reason']} for {container['image']}"
    return ""
