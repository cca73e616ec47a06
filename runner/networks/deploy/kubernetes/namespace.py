"""A trial's namespace: creation, logs, and removal of only those namespaces that Seatrial labelled."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from runner.networks.base import Meanwhile, NetworkError, nothing
from runner.networks.deploy import secret_values
from runner.networks.deploy.backend import LABEL
from runner.networks.kubernetes import rbac
from runner.networks.kubernetes.agent_pods import NAMESPACE
from runner.networks.kubernetes.api_client import (
    EVENTS,
    JOBS,
    NAMESPACES,
    PODS,
    SECRETS,
    SERVICE_ACCOUNTS,
    ApiError,
    Cluster,
    Json,
    Kind,
)
from runner.networks.kubernetes.discovery import ALLOW
from runner.networks.kubernetes.job import JOB_VARIABLE
from runner.networks.kubernetes.pod_template import merged

JOB_LABEL = "seatrial.dev/job"
"""The label with the name of the in-cluster Job whose pod created a namespace."""
POLL_S = 0.3


class Namespace:
    """The namespace ``name``. ``within_s`` limits each wait. Methods raise NetworkError."""

    def __init__(self, cluster: Cluster, name: str, within_s: float) -> None:
        self.cluster, self.name, self._within_s = cluster, name, within_s
        self._saved_container_ids: set[str] = set()

    def create(self, metadata: Json, meanwhile: Meanwhile, *, agents: str = NAMESPACE) -> None:
        """Create the namespace with this additional ``metadata``, and wait until pods can be created in it.

        That needs the user's RBAC permissions in the namespace, and its default service account.
        ``meanwhile`` is called between polls, and ``agents`` names the agents' namespace. Raises NetworkError
        if the namespace exists already.
        """
        job_label = {JOB_LABEL: os.environ[JOB_VARIABLE]} if os.environ.get(JOB_VARIABLE) else {}
        own_metadata = {
            "name": self.name,
            "labels": {LABEL: self.name, **job_label},
            "annotations": {ALLOW: "true"},
        }
        self.cluster.create(NAMESPACES, {"metadata": merged(metadata, own_metadata)})
        describe_missing_permission = rbac.grant_in_trial(self.cluster, self.name, agents)
        self.wait(describe_missing_permission, meanwhile)

        def describe_missing_account() -> str:
            has_account = self.cluster.find(SERVICE_ACCOUNTS, "default", self.name)
            return "" if has_account else "the namespace has no default service account"

        self.wait(describe_missing_account, meanwhile)

    def copy_secret(self, name: str, source: str) -> None:
        """Copy a Secret from the namespace ``source``."""
        secret = self.cluster.get(SECRETS, name, source)
        secret_values.register_kubernetes([secret])
        copy = {"metadata": {"name": name, "labels": {LABEL: self.name}}, "type": secret["type"]}
        self.cluster.create(SECRETS, {**copy, "data": secret.get("data", {})}, self.name)

    def register_secrets(self) -> None:
        """Have the current Secrets redacted from logs: hooks and operators create some."""
        with suppress(NetworkError):  # only Helm deployments need the permission
            secret_values.register_kubernetes(self.cluster.list(SECRETS, self.name)[0])

    def wait(self, pending: Callable[[], str], meanwhile: Meanwhile = nothing) -> None:
        """Poll until ``pending`` returns an empty string instead of a reason to keep waiting.

        ``meanwhile`` is called between polls. After a timeout, raise NetworkError with the last reason.
        """
        deadline = time.monotonic() + self._within_s
        while cause := pending():
            if time.monotonic() > deadline:
                raise NetworkError(f"{cause} (timed out after {self._within_s:g}s; see 'deploy.within')")
            meanwhile()
            time.sleep(POLL_S)

    def pods(self) -> list[Json]:
        """List the namespace's pods."""
        pods, _ = self.cluster.list(PODS, self.name)
        return pods

    def resource_version(self, kind: Kind) -> str:
        """Return the current resource version of a kind, so that ``changed_since`` can list later changes.

        Return an empty string if the objects of this kind cannot be listed.
        """
        with suppress(ApiError):  # the permissions of earlier releases do not include listing Jobs
            _, version = self.cluster.list(kind, self.name)
            return version
        return ""

    def changed_since(self, kind: Kind, version: str) -> list[Json]:
        """Return the last state of each object that has changed since a resource version, even if deleted.

        This watches for one second, during which the API server replays the changes.
        """
        states: dict[str, Json] = {}
        with suppress(ApiError):  # the history has expired, which callers treat as an unknown state
            for change in self.cluster.watch(kind, self.name, labels="", version=version, within_s=1):
                if change["type"] != "BOOKMARK":
                    states[change["object"]["metadata"]["uid"]] = change["object"]
        return list(states.values())

    def is_active(self) -> bool:
        """Return whether the namespace exists, has its deployment's label, and is not being deleted."""
        metadata = (self.cluster.find(NAMESPACES, self.name) or {}).get("metadata", {})
        return metadata.get("labels", {}).get(LABEL) == self.name and "deletionTimestamp" not in metadata

    def events(self, *, warnings_only: bool = False) -> list[str]:
        """Describe the namespace's events, oldest first."""
        unsorted_events, _ = self.cluster.list(EVENTS, self.name)
        events = sorted(unsorted_events, key=lambda event: event["metadata"]["creationTimestamp"])
        return [
            f"{event['involvedObject'].get('kind')}/{event['involvedObject'].get('name')}: "
            f"{event.get('message', '')}"
            for event in events
            if not warnings_only or event.get("type") == "Warning"
        ]

    def save_logs(self, pod: Json, file: Path, *, only: str | None = None) -> None:
        """Append the output of a pod's current and previous containers to a file, once per container."""
        name, status = pod["metadata"]["name"], pod["status"]
        for container in (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())):
            if only not in (None, container["name"]):
                continue
            last_exit = container.get("lastState", {}).get("terminated", {})
            for is_previous, container_id in (
                (True, last_exit.get("containerID")),
                (False, container.get("containerID")),
            ):
                if not container_id or container_id in self._saved_container_ids:
                    continue
                self._saved_container_ids.add(container_id)
                self._append_log(file, name, container["name"], is_previous=is_previous)

    def _append_log(self, file: Path, pod_name: str, container_name: str, *, is_previous: bool) -> None:
        """Append a heading and a container's output to a file, or the error if the output is unavailable.

        With ``is_previous``, take the output of the instance that ran before the container's last restart.
        """
        with file.open("ab") as stream:
            stream.write(f"\n==> {pod_name}/{container_name} <==\n".encode())
            try:
                stream.writelines(self.cluster.log(self.name, pod_name, container_name, previous=is_previous))
            except ApiError as error:
                stream.write(f"seatrial: {error}\n".encode())

    def remove(self, agents: str) -> None:
        """Delete the namespace, and its agents in the namespace ``agents``; wait until they are gone."""
        current = self.cluster.find(NAMESPACES, self.name)
        selector = f"{LABEL}={self.name}"
        if current and current["metadata"].get("labels", {}).get(LABEL) != self.name:
            raise NetworkError(
                f"namespace '{self.name}' was not deleted, because it lacks the label {selector}"
            )
        if current and "deletionTimestamp" not in current["metadata"]:
            self.cluster.delete(NAMESPACES, self.name, preconditions={"uid": current["metadata"]["uid"]})
        agent_jobs, _ = self.cluster.list(JOBS, agents, selector)
        for job in agent_jobs:
            self.cluster.delete(JOBS, job["metadata"]["name"], agents, propagationPolicy="Background")
        with suppress(ApiError):  # only a shortcut: the data is discarded, so no grace period is needed
            for pod in self.pods():
                self.cluster.delete(PODS, pod["metadata"]["name"], self.name, gracePeriodSeconds=1)
        self.wait(self._termination_status)

        def agents_status() -> str:
            agent_pods, _ = self.cluster.list(PODS, agents, selector)
            return "its agents are still running" if agent_pods else ""

        self.wait(agents_status)

    def _termination_status(self) -> str:
        """Describe why the namespace still exists, or return an empty string once it is gone."""
        current = self.cluster.find(NAMESPACES, self.name)
        if current is None:
            return ""
        causes = [
            condition.get("message", "")
            for condition in current["status"].get("conditions", ())
            if condition["status"] == "True"
        ]
        return "; ".join([f"namespace '{self.name}' is still terminating", *causes])
