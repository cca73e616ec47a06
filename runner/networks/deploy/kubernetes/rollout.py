"""Waits for a deployment's pods, and explains why they do not start."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from runner.networks.base import Meanwhile, Missing, NetworkError, Report
from runner.networks.deploy.kubernetes.namespace import POLL_S, Namespace
from runner.networks.deploy.tools import last_line
from runner.networks.description import Group
from runner.networks.kubernetes import pods
from runner.networks.kubernetes.api_client import JOBS, PODS, ApiError, Json
from runner.networks.kubernetes.container_failures import PULL_POD_PREFIX
from runner.networks.kubernetes.pod_status import obstacle

_PULL_SETTINGS = ("imagePullSecrets", "serviceAccountName", "nodeSelector", "tolerations", "securityContext")


class Rollout:
    """The start of a deployment. Methods raise NetworkError with the cause of a failure."""

    def __init__(
        self,
        namespace: Namespace,
        groups: Sequence[Group],
        report: Report,
        meanwhile: Meanwhile,
        *,
        may_fail: Callable[[str, str], bool] = lambda container, workload: False,
    ) -> None:
        self._namespace, self._groups = namespace, groups
        self._report, self._while_waiting = report, meanwhile
        self._may_fail = may_fail
        self._reported: set[str] = set()
        self._pods: list[Json] = []
        """The pods at the last poll."""

    @contextmanager
    def installing(self, logs: Path) -> Iterator[Meanwhile]:
        """Yield a function to call often while Helm runs, and add the pods' state to Helm's error.

        The function starts the pods that Seatrial holds back, because a Helm hook may wait for them. It also
        saves the output of finished pods in ``logs``, before a hook's deletion policy removes them.
        """
        namespace = self._namespace
        next_poll_at = 0.0
        since = namespace.resource_version(PODS)
        failures: dict[str, str] = {}  # pod UID → the explanation, taken while the pod's log still exists

        def tick() -> None:
            nonlocal next_poll_at
            self._while_waiting()
            if time.monotonic() < next_poll_at:
                return
            self._report_first_cause(self._poll())
            for pod in (pod for pod in self._pods if _phase(pod) in pods.TERMINAL_PHASES):
                namespace.save_logs(pod, logs / f"{pod['metadata']['name']}.log")
                if _phase(pod) == "Failed" and pod["metadata"]["uid"] not in failures:
                    failures[pod["metadata"]["uid"]] = explain(namespace, pod)
            next_poll_at = time.monotonic() + POLL_S

        with self._marking_node_crashes():
            try:
                yield tick
            except Missing as error:
                self._pods = namespace.changed_since(PODS, since)  # includes the pods that Helm has deleted
                raise NetworkError(self._explain_helm_error(error, failures)) from None

    def _explain_helm_error(self, error: Missing, failures: Mapping[str, str]) -> str:
        """Return Helm's error with the state of the last blocked pod, or else the last warning event.

        ``failures`` has explanations that were saved earlier, by pod UID.
        """
        blocked = [pod for pod in self._pods if _phase(pod) != "Succeeded" and obstacle(pod)]
        if not blocked:
            return "; ".join([str(error), *self._warnings()[-1:]])
        last_blocked = blocked[-1]
        cause = failures.get(last_blocked["metadata"]["uid"]) or explain(self._namespace, last_blocked)
        return f"{error}; {cause}"

    def wait_for_nodes(self, *, ready: bool) -> None:
        """Wait until all nodes run, or until they pass their readiness probes if ``ready``."""

        def pending(pod_objects: list[Json]) -> str:
            objects_by_name = {item["metadata"]["name"]: item for item in pod_objects}
            all_pods = [pods.read(item) for item in pod_objects]
            for group in self._groups:
                nodes = pods.nodes_of(pods.matching(all_pods, group.find))
                for node in group.members:
                    if node not in nodes:
                        return f"the pod of {node} was not created"
                    if not self._has_started(objects_by_name[nodes[node].name], group, ready=ready):
                        return f"pod {nodes[node].name} is not {'ready' if ready else 'running'}"
            return ""

        self._wait(pending)

    def wait_for_completion(self, kind: str, name: str, *, since: str = "") -> None:
        """Wait until a Job or a Pod has succeeded. ``since`` is a resource version that predates it."""
        namespace = self._namespace
        resource = JOBS if kind == "Job" else PODS

        def pending(items: list[Json]) -> str:
            current = namespace.cluster.find(resource, name, namespace.name)
            # ttlSecondsAfterFinished deletes failed Jobs too, so look up a missing object's last state.
            latest = current or {}
            if since and not current:
                changed_objects = namespace.changed_since(resource, since)
                latest = next((item for item in changed_objects if item["metadata"]["name"] == name), {})
            states = _states(latest)
            if "Failed" in states:
                own_pods = [item for item in items if pods.read(item).workload == (kind, name)]
                cause = f": {explain(namespace, own_pods[0])}" if own_pods else ""
                raise NetworkError(f"{kind}/{name} failed{cause}")
            if states & {"Complete", "Succeeded"}:
                return ""
            if not current:
                raise NetworkError(f"{kind}/{name} was deleted before it was seen to complete")
            return f"{kind}/{name} has not completed"

        self._wait(pending)

    def pull(self, image: str, template: Json, container: Json) -> str:
        """Pull an image in a temporary pod that runs nothing, and return the image's digest.

        The pod takes its pull settings from a node's pod ``template`` and ``container``.
        """
        cluster, namespace = self._namespace.cluster, self._namespace.name
        pull_container: Json = {
            key: container[key] for key in ("imagePullPolicy", "securityContext") if key in container
        }
        # The command does not exist, so the image's program never starts.
        pull_container |= {"name": "pull", "image": image, "command": ["/seatrial-only-pulls-this-image"]}
        spec = {key: template["spec"][key] for key in _PULL_SETTINGS if key in template["spec"]}
        spec |= {"restartPolicy": "Never", "containers": [pull_container]}
        pod = cluster.create(PODS, {"metadata": {"generateName": PULL_POD_PREFIX}, "spec": spec}, namespace)

        def pending() -> str:
            pod.update(cluster.get(PODS, pod["metadata"]["name"], namespace))
            if pods.read(pod).images:  # the pod's status has the digest
                return ""
            return check(self._namespace, pod) or f"{image} was not pulled"

        self._namespace.wait(pending, self._while_waiting)
        cluster.delete(PODS, pod["metadata"]["name"], namespace, gracePeriodSeconds=0)
        _, digest = pods.read(pod).images["pull"]
        return digest

    def _wait(self, pending: Callable[[list[Json]], str]) -> None:
        """Poll the pods until ``pending`` returns an empty string instead of a reason to wait.

        A pod's own obstacle, or else the last warning event, explains a timeout. Raises NetworkError.
        """

        def poll() -> str:
            causes = self._poll()
            if not (waiting := pending(self._pods)):
                return ""
            self._report_first_cause(causes)
            if causes:
                return causes[0]
            warnings = self._warnings()
            return f"{waiting}; last warning: {warnings[-1]}" if warnings else waiting

        with self._marking_node_crashes():
            self._namespace.wait(poll, self._while_waiting)

    def _poll(self) -> list[str]:
        """Fetch the pods, start those that need not be held back, and describe why any are not running."""
        self._pods = self._namespace.pods()
        return list(filter(None, map(self._release_and_check, self._pods)))

    def _report_first_cause(self, causes: Sequence[str]) -> None:
        """Report the first cause of waiting, unless it has been reported before."""
        if causes and causes[0] not in self._reported:
            self._reported.add(causes[0])
            self._report(f"waiting for {causes[0]}")

    @contextmanager
    def _marking_node_crashes(self) -> Iterator[None]:
        """Give a NetworkError from the block the cause ``node_exited`` if a node's container has crashed."""
        try:
            yield
        except NetworkError as error:
            node_obstacles = (obstacle(pod) for pod in self._pods if self._is_node(pod))
            if any(problem and problem.crashed for problem in node_obstacles):
                error.caused_by("node_exited")
            raise

    def _is_node(self, item: Json) -> bool:
        """Return whether a pod matches a node group's selector (``find``) and does not belong to a Job."""
        pod = pods.read(item)
        return pod.workload_kind != "Job" and any(pods.matching([pod], group.find) for group in self._groups)

    def _warnings(self) -> list[str]:
        """Return warning events: only they explain a rejected pod, a missing volume or a failing probe."""
        events = self._namespace.events(warnings_only=True)
        # Pods that Seatrial holds back have an invalid image name on purpose.
        return [text for text in events if pods.HELD not in text and "InvalidImageName" not in text]

    def _release_and_check(self, item: Json) -> str:
        """Let a pod start if Seatrial is holding it back, and return why it is not running yet.

        The pod of a node that joins later stays held back. Return an empty string if nothing is wrong. Raises
        NetworkError if waiting will not help. A crash raises nothing if the pod belongs to a Job, or if the
        container is listed in ``may_fail``.
        """
        pod = pods.read(item)
        if pod.is_held:
            starts_late = any(group.waits and pods.matching([pod], group.find) for group in self._groups)
            if not starts_late:
                set_images(self._namespace, item)  # restores its real image names, so that it starts
        is_job = pod.workload_kind == "Job"  # a Job retries failed pods
        if _phase(item) == "Succeeded" or (is_job and pod.leaving):
            return ""
        cause = obstacle(item)
        may_crash = bool(cause and self._may_fail(cause.crashed, pod.workload_name))
        return check(self._namespace, item, allow_crashes=is_job or may_crash)

    def _has_started(self, item: Json, group: Group, *, ready: bool) -> bool:
        """Return whether a pod's required containers run (and are ready, with ``ready``).

        The pod of a node that starts late only needs an address.
        """
        pod = pods.read(item)
        if group.waits:
            return bool(pod.addresses)
        statuses = item["status"].get("containerStatuses", ())
        # Containers that may fail are not required, unless the pod has no others.
        required = [
            status for status in statuses if not self._may_fail(status["name"], pod.workload_name)
        ] or statuses
        return bool(required) and all(
            "running" in status["state"] and (status["ready"] or not ready) for status in required
        )


def _phase(item: Json) -> str:
    return str(item["status"].get("phase", ""))


def set_images(namespace: Namespace, pod: Json, old: str = "", new: str = "") -> None:
    """Release a pod that Seatrial holds back, and replace the image ``old`` by ``new`` if they are given.

    A pod is held back by the suffix ``pods.HELD``, which makes its image names invalid. This removes it.
    """
    spec: Json = {}
    for key in ("initContainers", "containers"):
        for container in pod["spec"].get(key, ()):
            image = container["image"].removesuffix(pods.HELD)
            spec.setdefault(key, []).append(
                {"name": container["name"], "image": new if image == old else image}
            )
    namespace.cluster.patch(PODS, pod["metadata"]["name"], {"spec": spec}, namespace.name)


def hold(namespace: Namespace, pod: Json, container: Json) -> None:
    """Invalidate a container's image name, so that the kubelet stops it gracefully and cannot restart it."""
    held = {"name": container["name"], "image": container["image"].removesuffix(pods.HELD) + pods.HELD}
    namespace.cluster.patch(PODS, pod["metadata"]["name"], {"spec": {"containers": [held]}}, namespace.name)


def check(namespace: Namespace, pod: Json, *, allow_crashes: bool = False) -> str:
    """Describe why a pod is not running yet, or return an empty string if nothing is wrong.

    Raises NetworkError if waiting will not help, unless the cause is a crash and ``allow_crashes`` is set.
    """
    cause = obstacle(pod)
    if cause and cause.final and not (allow_crashes and cause.crashed):
        raise NetworkError(explain(namespace, pod))
    return f"pod {pod['metadata']['name']}: {cause.text}" if cause else ""


def _states(item: Json) -> set[str | None]:
    """Return an object's phase and true conditions: a Pod reports its result as one, a Job as the other."""
    status = item.get("status", {})
    conditions = status.get("conditions", ())
    true_conditions = {condition["type"] for condition in conditions if condition["status"] == "True"}
    return {status.get("phase"), *true_conditions}


def explain(namespace: Namespace, pod: Json) -> str:
    """Describe a pod's failure, with the last output of a container that crashed."""
    name = pod["metadata"]["name"]
    cause = obstacle(pod)
    output = ""
    if cause and cause.crashed:
        with suppress(ApiError):
            log = b"".join(namespace.cluster.log(namespace.name, name, cause.crashed, lines=5))
            output = last_line(log.decode(errors="replace"))
    text = f"pod {name}: {cause.text if cause else 'it failed'}"
    return f"{text}; last output: {output}" if output else text
