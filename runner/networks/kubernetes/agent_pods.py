"""Deploys one privileged agent pod per host for a run.

A pod exits when idle, and the cluster then deletes it. The agent's code is sent through the exec stream, so
no Seatrial image is needed, versions always match and no port is opened. Permission to exec in these pods
grants all of the agent's privileges.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import socket
import time
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from runner.advised_commands import command
from runner.networks.agents import deployment, state_directories
from runner.networks.agents.reconnecting_link import HostLost, Pipe
from runner.networks.base import NetworkError
from runner.networks.deploy.backend import LABEL
from runner.networks.kubernetes.api_client import JOBS, PODS, ApiError, Cluster, Json
from runner.networks.kubernetes.exec_stream import ExecStream, exchange
from runner.networks.kubernetes.formatting import join_names
from runner.networks.kubernetes.host_probe import HostProbes, dial_failure

NAMESPACE = "seatrial"
IMAGE = "python:3.15-slim"
RUN = "seatrial.dev/run"
"""The label that identifies a run's pods."""
APP, AGENT = "app.kubernetes.io/name", "seatrial-agent"
START_WITHIN_S = 120.0
MADE_WITHIN_S = 20.0
LONGEST_LABEL = 63
POLL_S = 0.25
CPU_REQUEST = "250m"
"""The agent's CPU request. Without one, it would get the lowest priority on a busy host."""
HEAL_WITHIN_S = 40
"""The termination grace period, in which a deleted pod heals any remaining faults."""
EXEC_TIMEOUT_S = 60.0
_FATAL_REASONS = ("ErrImageNeverPull", "InvalidImageName", "ImagePullBackOff", "CreateContainerConfigError")


def agent_namespace(place: Mapping[str, Any]) -> str:
    """Return the namespace for the agent pods, given the driver settings in ``place``."""
    return str(place.get("agent", {}).get("namespace", NAMESPACE))


def image_of(place: Mapping[str, Any]) -> str:
    """Return the agent's image, given the driver settings in ``place``. Any image with Python works."""
    return str(place.get("agent", {}).get("image", IMAGE))


def state_of(namespace: str) -> str:
    """Return the agents' state directory on a host, shared by all runs against a namespace."""
    key = hashlib.sha256(f"kubernetes {namespace}".encode()).hexdigest()[:16]
    return f"{deployment.STATE}/{key}"


def label_of(run: str) -> str:
    """Shorten a run name to a valid label value, keeping its unique suffix."""
    return run[-LONGEST_LABEL:].strip(".-_")


class AgentPods:
    """The agent pods of one run, configured by the driver settings in ``place``.

    ``state`` is the state directory on each host. ``complaints`` is the local file that collects the agents'
    stderr.
    """

    def __init__(
        self,
        cluster: Cluster,
        place: Mapping[str, Any],
        *,
        run: str,
        state: str,
        complaints: Path,
    ) -> None:
        """Prepare the agents of the run named ``run``; ``start`` deploys them.

        ``state`` is the state directory on each host, and ``complaints`` the local file for their stderr.
        """
        self._nodes_namespace = place.get("namespace")
        self.namespace = agent_namespace(place)
        self._image = image_of(place)
        self._cluster, self._run, self._state = cluster, run, state
        self._stderr_file = complaints
        self._label = label_of(run)
        self._deployment = {LABEL: place["deployment"]} if "deployment" in place else {}
        """The label with which the agents are removed together with a deployed network."""
        self._jobs: dict[str, str] = {}
        """Host → the name of its job."""
        self._pods: dict[str, str] = {}
        self._unused_pipes: dict[str, Pipe] = {}
        """Host → an open connection to its agent that has not been used yet."""
        self._host_probes = HostProbes(
            lambda host: cluster.execute(self.namespace, self._pods[host], ["true"])
        )
        self._removed = False
        """Whether ``remove`` was called; it can race with following a pod to a new host."""

    def dry_run(self) -> None:
        """Check with a server-side dry run that agents can be created. Raises NetworkError."""
        try:
            self._cluster.create(JOBS, self._job_manifest(host="any"), self.namespace, dry=True)
        except ApiError as error:
            if error.status != 404:
                raise
            text = f"there is no namespace '{self.namespace}' for the agents"
            nodes = self._nodes_namespace
            plan = command("kube plan-rights", namespace=nodes, deploy=not nodes, agents=self.namespace)
            raise NetworkError(f"{text}; to print the manifest that creates it: {plan}").caused_by(
                "not_created"
            ) from None

    def start(self, hosts: Iterable[str]) -> None:
        """Deploy an agent to each host that has none. Raises NetworkError naming the host."""
        new_hosts = [host for host in hosts if host not in self._pods]  # includes agents that failed to start
        for host in new_hosts:
            if host not in self._jobs:
                self._create_job(self._job_manifest(host))
        self._wait_until_running(new_hosts)
        if new_hosts:
            archive = deployment.archive()
            with ThreadPoolExecutor(min(len(new_hosts), 16)) as pool:
                # Consuming the results raises the first error.
                list(pool.map(lambda host: self._upload_and_start(host, archive), new_hosts))

    def take_over(self) -> list[str]:
        """Adopt running agent pods that earlier runs left for the same state directory.

        Upload the current code to them and return their hosts. Raises NetworkError.
        """
        agent_pods, _ = self._cluster.list(PODS, self.namespace, f"{APP}={AGENT}")
        for item in agent_pods:
            spec, meta = item["spec"], item["metadata"]
            uses_same_state_directory = self._state in spec["containers"][0].get("command", ())
            if uses_same_state_directory and item["status"]["phase"] == "Running":
                self._pods[spec["nodeName"]] = meta["name"]
                self._jobs[spec["nodeName"]] = meta["ownerReferences"][0]["name"]
        for host in self._pods:
            self._exec(host, deployment.unpack(), deployment.archive())
        return sorted(self._pods)

    def connect(self, host: str) -> Pipe:
        """Return a pipe to the host's agent, through an exec stream into its pod. Start the agent if needed.

        A pipe that was opened at deployment is used first. Raises HostLost if the cluster itself cannot reach
        the host, and another OSError for any other failure. These errors have the errno 0, because callers
        use only their text.
        """
        open_pipe = self._unused_pipes.pop(host, None)
        if open_pipe is not None:
            return open_pipe
        if reason := self._host_probes.unreachable_reason(host):
            raise _host_lost_error(reason)
        try:
            sock = self._cluster.execute(
                self.namespace, self._pods[host], deployment.attach(self._state, self._run)
            )
        except ApiError as error:
            if reason := dial_failure(str(error)):
                raise _host_lost_error(reason) from None
            raise ConnectionError(0, str(error)) from None
        except NetworkError as error:
            raise ConnectionError(0, str(error)) from None
        stderr_fd = os.open(self._stderr_file, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        return ExecStream(sock, stderr_fd).pipe

    def execute(self, host: str, argv: Sequence[str]) -> socket.socket:
        """Start a command in the container of a host's agent. Raises NetworkError."""
        return self._cluster.execute(self.namespace, self._pods[host], argv)

    def heal(self, host: str) -> state_directories.HealResult:
        """Apply a host's undo records unless its daemon is alive. Raises NetworkError."""
        return state_directories.parse_heal_result(self._exec(host, deployment.heal(self._state)))

    def remove(self) -> None:
        """Delete the agent Jobs, including any being created concurrently. Raises NetworkError."""
        self._removed = True
        self._host_probes.end()
        for pipe in list(self._unused_pipes.values()):
            pipe.end()
        for host, name in list(self._jobs.items()):
            self._cluster.delete(JOBS, name, self.namespace, propagationPolicy="Background")
            self._jobs.pop(host, None)

    # -- pods

    def _create_job(self, job: Json) -> None:
        """Create an agent's Job.

        If ``remove`` was called meanwhile, delete it again and raise NetworkError.
        """
        created = self._cluster.create(JOBS, job, self.namespace)
        self._jobs[job["spec"]["template"]["spec"]["nodeName"]] = created["metadata"]["name"]
        if self._removed:
            self.remove()
            raise NetworkError("the run ended while an agent was being deployed")

    def _recreate_without_cpu_request(self, host: str) -> None:
        """Recreate the agent's Job without a CPU request, for a host with no allocatable CPU."""
        self._cluster.delete(JOBS, self._jobs[host], self.namespace, propagationPolicy="Background")
        job = self._job_manifest(host)
        del job["spec"]["template"]["spec"]["containers"][0]["resources"]
        self._create_job(job)

    def _job_manifest(self, host: str) -> Json:
        """Return the Job that runs a privileged agent pod on one host."""
        folders = {"state": deployment.STATE, "groups": "/sys/fs/cgroup"}
        labels = {RUN: self._label, APP: AGENT, **self._deployment}
        container = {
            "name": "agent",
            "image": self._image,
            "command": deployment.guard(self._state),
            "securityContext": {"privileged": True},
            "resources": {"requests": {"cpu": CPU_REQUEST}},
            "volumeMounts": [{"name": name, "mountPath": path} for name, path in folders.items()],
        }
        pod = {
            "nodeName": host,
            "hostPID": True,
            "hostNetwork": True,
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": HEAL_WITHIN_S,
            "automountServiceAccountToken": False,
            "tolerations": [{"operator": "Exists"}],
            "containers": [container],
            "volumes": [
                {"name": name, "hostPath": {"path": path, "type": "DirectoryOrCreate"}}
                for name, path in folders.items()
            ],
        }
        return {
            "metadata": {"generateName": "agent-", "labels": labels},
            "spec": {
                "backoffLimit": 0,
                "ttlSecondsAfterFinished": 0,
                "template": {"metadata": {"labels": labels}, "spec": pod},
            },
        }

    def _wait_until_running(self, hosts: Iterable[str]) -> None:
        """Wait until the agent pods on these hosts run, and record their names.

        Raises NetworkError if a pod fails, is not created, or does not start in time.
        """
        waiting, began = set(hosts), time.monotonic()
        while waiting:
            if self._removed:
                raise NetworkError("the run ended while an agent was being deployed")
            scheduled = self._created_pods()
            for host in waiting & scheduled.keys():
                if _is_out_of_resources(scheduled[host]):
                    self._recreate_without_cpu_request(host)
                    continue
                self._raise_if_failed(host, scheduled[host])
                if scheduled[host]["status"].get("phase") == "Running":
                    self._pods[host] = scheduled[host]["metadata"]["name"]
            waiting -= self._pods.keys()
            self._raise_if_overdue(waiting, waiting - scheduled.keys(), took_s=time.monotonic() - began)
            if waiting:
                time.sleep(POLL_S)

    def _created_pods(self) -> dict[str, Json]:
        """List the pods that the cluster has created for this run's current agent Jobs, by host."""
        pods, _ = self._cluster.list(PODS, self.namespace, f"{RUN}={self._label}")
        host_by_job = {name: host for host, name in self._jobs.items()}
        pods_by_host = {host_by_job.get(pod["metadata"]["ownerReferences"][0]["name"]): pod for pod in pods}
        # The pod of a Job that has since been replaced maps to no host.
        return {host: pod for host, pod in pods_by_host.items() if host is not None}

    def _raise_if_overdue(self, waiting: set[str], hosts_without_pod: set[str], *, took_s: float) -> None:
        """Raise NetworkError if, after ``took_s`` seconds, an agent pod should have been created or started.

        ``waiting`` has all hosts whose agent pod is not running yet, including the ``hosts_without_pod``.
        """
        if hosts_without_pod and took_s > MADE_WITHIN_S:
            host = min(hosts_without_pod)
            raise NetworkError(
                f"the cluster created no agent pod for {host}; for details, run: kubectl --context "
                f"{self._cluster.context} -n {self.namespace} describe job {self._jobs[host]}"
            )
        if waiting and took_s > START_WITHIN_S:
            raise NetworkError(
                f"the agent pod did not start within {START_WITHIN_S:g} s on {join_names(sorted(waiting))}"
            )

    def _raise_if_failed(self, host: str, pod: Json) -> None:
        """Raise NetworkError if an agent's pod has ended, or waits for a reason that will not resolve."""
        status = pod["status"]
        if status.get("phase") in ("Failed", "Succeeded"):
            reason = status.get("message") or status.get("reason") or "its container exited"
            raise NetworkError(f"the agent's pod on {host} is not running: {reason}")
        for container in status.get("containerStatuses", ()):
            waiting = container["state"].get("waiting", {})
            if waiting.get("reason") in _FATAL_REASONS:
                raise NetworkError(
                    f"the agent's pod on {host} cannot start: {waiting['reason']} for {self._image}: set "
                    f"'agent: {{image: …}}' in the network to an image that has python3 and that {host} "
                    "can pull"
                )

    def _upload_and_start(self, host: str, code: bytes) -> None:
        """Upload and start the agent now, so that all hosts start in parallel."""
        self._exec(host, deployment.unpack(), code)
        with contextlib.suppress(OSError):  # the next connect retries and reports the error
            self._unused_pipes[host] = self.connect(host)

    def _exec(self, host: str, argv: Sequence[str], data: bytes = b"") -> bytes:
        """Run a command in the agent's container and return its stdout. Raises NetworkError."""
        try:
            return exchange(self.execute(host, argv), data, within_s=EXEC_TIMEOUT_S)
        except ValueError as error:
            raise NetworkError(f"a command failed in the agent's container on {host}: {error}") from None


def _host_lost_error(reason: str) -> HostLost:
    return HostLost(0, f"the cluster cannot reach the host either ({reason})")


def _is_out_of_resources(item: Json) -> bool:
    """Return whether the kubelet rejected the pod because its resource request did not fit."""
    resources = item["spec"]["containers"][0].get("resources")
    return bool(resources) and str(item["status"].get("reason")).startswith("OutOf")
