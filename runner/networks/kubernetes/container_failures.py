"""Derives the failures of the containers that are not nodes from successive pod and Job statuses."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from runner.networks.container_exits import SIGNALLED
from runner.networks.deploy.ledger import Container, ContainerLedger
from runner.networks.description import Group
from runner.networks.kubernetes import node_container, pods
from runner.networks.kubernetes.api_client import Json
from runner.networks.kubernetes.pod_status import obstacle
from runner.networks.kubernetes.teardown_clock import TeardownClock
from runner.records.containers import TASKS, ContainerKind

PULL_POD_PREFIX = "seatrial-pull-"
"""Seatrial's own pods, which pull an image and then fail by design."""
_SCHEDULE_SUFFIX = re.compile(r"-\d{8,}$")
"""What a CronJob appends to its name for each Job."""


@dataclass
class _History:
    """What is known about one container of one pod."""

    image: str
    exits: int = 0
    seen: set[str] = field(default_factory=set)
    """The IDs of the instances whose exits have been examined."""
    stopped: set[str] = field(default_factory=set)
    """The IDs of the instances that the kubelet stops because an upgrade changed their image."""
    outdated: str | None = None
    """The digest from before an upgrade, until the kubelet has acted on the new image.

    An upgrade kills the pod's processes, and the kubelet may restart them once more with the old image.
    """


class ContainerFailures:
    """Records failures in a ledger. It is not thread-safe, except for ``signalled``.

    ``flush`` waits for the agents' pending events. ``output(pod, container, is_previous)`` returns a
    container's last line. Once ``teardown`` has begun, only exits from before it count, and those of the
    sidecars in a pod for which ``is_delete_hook``: Helm reports only the result of a hook's task.
    """

    def __init__(
        self,
        ledger: ContainerLedger,
        groups: Sequence[Group],
        *,
        flush: Callable[[], None],
        output: Callable[[str, str, bool], str],
        teardown: TeardownClock | None = None,
        is_delete_hook: Callable[[Json], bool] = lambda pod: False,
    ) -> None:
        """Track the containers that are not nodes of ``groups``, and record their failures in ``ledger``.

        ``flush`` waits for the agents' pending events. ``output(pod, container, is_previous)`` returns a
        container's last line. ``is_delete_hook`` tells whether a pod belongs to a Helm delete hook.
        """
        self._teardown = teardown or TeardownClock()
        self._is_delete_hook = is_delete_hook
        self._ledger = ledger
        self._groups = groups
        self._flush = flush
        self._output = output
        self.sees_jobs = True
        """False without the permission to watch Jobs; their results are then inferred from their pods."""
        self._pods: dict[str, Json] = {}
        self._histories: dict[tuple[str, str], _History] = {}
        self._signalled: defaultdict[tuple[str, str], frozenset[str]] = defaultdict(frozenset)
        """(Pod UID, container) → the IDs of the instances that a fault has signalled."""
        self._disrupted: set[str] = set()
        self._last_created: dict[str, str] = {}
        """A controller's UID → the creation time of its newest pod or Job."""
        self._failed: defaultdict[str, set[Container]] = defaultdict(set)
        """Instance → its containers that have failed."""
        self._finished_jobs: dict[str, bool] = {}
        """A Job's UID → whether it completed."""
        self._active_jobs: dict[str, Container] = {}
        """The Jobs without a result that are neither suspended nor deleted, by UID."""

    def signalled(self, pod_uid: str, container: str, identity: str) -> None:
        """Record that a fault has stopped an instance of a container, whose exit is thus no failure."""
        self._signalled[pod_uid, container] |= {identity}

    def update_pod(self, item: Json, is_deleted: bool) -> None:
        """Process a pod's latest status: record the new failures of its containers that are not nodes.

        ``item`` is the pod's JSON. It is kept until the pod is deleted, for later queries such as
        ``unfinished``.
        """
        # Helm's teardown orphans pods, whose owner tells which of their containers are nodes.
        earlier = self._pods.get(item["metadata"]["uid"], item)["metadata"]
        if earlier.get("ownerReferences") and not item["metadata"].get("ownerReferences"):
            item = {**item, "metadata": {**item["metadata"], "ownerReferences": earlier["ownerReferences"]}}
        pod = pods.read(item)
        if pod.name.startswith(PULL_POD_PREFIX):
            return
        self._pods[pod.uid] = item
        self._teardown.observe(item)  # it tracks the timestamps in the status
        self._record_creation(item["metadata"])
        non_nodes = list(self._non_node_containers(item))
        for container, spec, status in non_nodes:
            self._update_container(item, pod, container, spec, status)
        if not self._teardown.has_begun:
            self._record_disruption(item, pod.uid, non_nodes)
        job_uid = _job_uid(item)
        has_succeeded = item.get("status", {}).get("phase") == "Succeeded" and not self._teardown.has_begun
        # Without the permission to watch Jobs, a pod's success stands for its Job's.
        if job_uid and not self.sees_jobs and has_succeeded:
            self._record_job_success(job_uid)
        if is_deleted:
            del self._pods[pod.uid]

    def _record_disruption(
        self, item: Json, pod_uid: str, non_nodes: Sequence[tuple[Container, Json, Json]]
    ) -> None:
        """If the pod ``item`` was disrupted, such as by an eviction, record its containers as failed.

        This is done once per pod. ``non_nodes`` has (container, spec, status) for each container that is not
        a node. Init containers, and containers that have already succeeded, are skipped.
        """
        cause = self._disruption_cause(item)
        if not cause or pod_uid in self._disrupted:
            return
        self._disrupted.add(pod_uid)
        for container, _, status in non_nodes:
            if container.kind != "init" and not _has_succeeded(status):
                self._record_failure(container, code=None, text=cause)

    def _update_container(
        self, item: Json, pod: pods.Pod, container: Container, spec: Json, status: Json
    ) -> None:
        """Process one container's latest status, and record its new failures.

        Each restart creates a new instance of the container. After an upgrade has changed the image, the
        kubelet stops the instance that has the old image. That exit is not a failure, so such instances are
        collected in ``history.stopped``.

        ``item`` is the JSON of ``pod``. ``spec`` and ``status`` are those of the container.
        """
        history = self._histories.setdefault((pod.uid, container.name), _History(spec["image"]))
        has_old_image = _is_outdated(status, history)
        if has_old_image:
            history.stopped.add(_container_id(status))
        self._examine_exits(item, container, status, history)
        # Forget the old image's digest (``outdated``) only now, because ``_examine_exits`` reads it.
        if not has_old_image:
            history.outdated = None
        self._examine_image(pod, spec, status, history)

    def update_job(self, item: Json, is_deleted: bool) -> None:
        """Process a Job's latest status: record its failure or completion, or else track it as active.

        ``item`` is the Job's JSON. Its result may arrive before the statuses of its pods. A Job's result is
        recorded only once, and not during the teardown.
        """
        uid = item["metadata"]["uid"]
        self._record_creation(item["metadata"])
        true_conditions = {
            condition["type"]: condition
            for condition in item.get("status", {}).get("conditions", ())
            if condition["status"] == "True"
        }
        failure = true_conditions.get("Failed") or true_conditions.get("FailureTarget")
        if uid in self._finished_jobs or self._teardown.has_begun:
            return
        first_container_name = item["spec"]["template"]["spec"]["containers"][0]["name"]
        owner = _SCHEDULE_SUFFIX.sub("", item["metadata"]["name"])  # the Job's name, or its CronJob's
        job = Container(first_container_name, kind="job", instance=uid, owner=owner)
        self._active_jobs.pop(uid, None)
        if failure:
            self._finished_jobs[uid] = False  # the value is whether the Job succeeded
            # Blame the Job's containers that are known to have failed, or else its first container.
            failed_containers = [container for container in self._failed[uid] if container.kind == "job"]
            for container in failed_containers or [job]:
                self._record_failure(
                    container, code=None, text=failure.get("message") or failure.get("reason", "")
                )
        elif "Complete" in true_conditions or "SuccessCriteriaMet" in true_conditions:
            self._finished_jobs[uid] = True
            self._record_job_success(uid)
        elif not (is_deleted or item["spec"].get("suspend")):
            self._active_jobs[uid] = job

    def unfinished(self) -> Iterator[Container]:
        """Yield the Jobs without a result, and the other tasks that have neither succeeded nor failed yet.

        A task is a container that runs to completion. An init container counts only while it is running.
        """
        yield from self._active_jobs.values()
        for item in self._pods.values():
            pod = pods.read(item)
            # Skip ending pods, pods that Seatrial holds back, and pods whose Job is tracked itself.
            if pod.leaving or pod.is_held or (_job_uid(item) and self.sees_jobs):
                continue
            for container, _, status in self._non_node_containers(item):
                has_begun = "running" in status.get("state", {}) or container.kind != "init"
                has_no_result = (
                    not _has_succeeded(status) and container not in self._failed[container.instance]
                )
                if container.kind in TASKS and has_begun and has_no_result:
                    yield container

    def unstarted(self, events: Sequence[Json]) -> Iterator[tuple[Container, str]]:
        """Yield the containers that should run but have not started or are not ready, each with the cause.

        ``events`` are the Kubernetes events of the namespace. They give the cause for a pod that has not
        started, and are the only evidence that a controller cannot create a pod.
        """
        warnings = sorted((warning for warning in events if warning.get("type") == "Warning"), key=_last_seen)
        latest_warnings = {event["involvedObject"].get("uid"): event for event in warnings}
        for uid, item in self._pods.items():
            pod = pods.read(item)
            if pod.leaving or pod.is_held:  # it is ending, or Seatrial holds it back
                continue
            yield from self._unstarted_in_pod(item, pod, latest_warnings.get(uid, {}))
        yield from self._uncreated_pods(warnings)

    def _unstarted_in_pod(self, item: Json, pod: pods.Pod, warning: Json) -> Iterator[tuple[Container, str]]:
        """Yield a pod's containers that have not started or are not ready, each with the cause.

        ``item`` is the JSON of ``pod``, and ``warning`` its latest warning event, or empty if it has none.
        """
        group = self._group_of(pod)
        # Both attributes list only the containers that have started at least once.
        has_started_any = bool(pod.containers or pod.init_images)
        is_unstarted_pod_without_node = not has_started_any and not group
        # If the pod has a node whose container cannot be identified, any of its containers may be that node.
        may_be_node = group is not None and node_container.identify(group, pod) is None
        main_container_names = pod.declared_images.keys()
        for container, spec, status in self._non_node_containers(item):
            if cause := _start_error(spec, status):
                yield container, cause
            elif is_unstarted_pod_without_node and spec["name"] in main_container_names:
                phase_or_waiting_reasons = pod.wrong
                reason = warning.get("message", phase_or_waiting_reasons)
                yield container, f"it has not started: {reason}"
            elif container.kind not in TASKS and not may_be_node and _fails_its_probe(spec, status):
                yield container, "it is not ready: its readiness or startup probe does not pass"

    def _uncreated_pods(self, warnings: Sequence[Json]) -> Iterator[tuple[Container, str]]:
        """Yield a container and a cause for each controller that cannot create a pod.

        ``warnings`` are the namespace's warning events, oldest first.
        """
        create_failures = {
            warning["involvedObject"].get("uid"): warning
            for warning in warnings
            if warning.get("reason") == "FailedCreate"
        }
        # A failure to create a pod counts only if its controller has created none since.
        for uid, event in create_failures.items():
            if _last_seen(event) > self._last_created.get(uid, ""):
                kind, name = event["involvedObject"]["kind"], event["involvedObject"]["name"]
                # Remove the generated suffix, to get the name of the Deployment or CronJob.
                if kind == "ReplicaSet":
                    name = name.rpartition("-")[0] or name
                else:
                    name = _SCHEDULE_SUFFIX.sub("", name)
                container = Container(name, "job" if kind.endswith("Job") else "service", uid)
                yield container, f"its pod was not created: {event.get('message', '')}"

    def _record_creation(self, metadata: Json) -> None:
        """Record an object's creation time as the latest for each of its controllers, if it is newer."""
        for owner in metadata.get("ownerReferences", ()):
            previous = self._last_created.get(owner["uid"], "")
            self._last_created[owner["uid"]] = max(previous, metadata["creationTimestamp"])

    def _group_of(self, pod: pods.Pod) -> Group | None:
        """Return the group whose selector matches a pod, or None. A Job's pod is never in a group."""
        workload_kind, _ = pod.workload
        if workload_kind == "Job":  # charts often give their Jobs the nodes' labels
            return None
        return next((group for group in self._groups if pods.matching([pod], group.find)), None)

    def _non_node_containers(self, item: Json) -> Iterator[tuple[Container, Json, Json]]:
        """Yield (container, spec, status) for each container of the pod ``item`` that is not a known node.

        Each container is given one of these kinds:

        - ``init``: an init container that runs once.
        - ``sidecar``: an init container that keeps running, or a container beside a node's container.
        - ``job`` or ``one_shot``: it runs to completion in a pod without a node, with or without a Job.
        - ``service``: any other container.
        """
        pod = pods.read(item)
        job_uid = _job_uid(item)
        group = self._group_of(pod)
        node_container_name = node_container.identify(group, pod) if group else None
        _, controller_name = pod.workload
        # A Job that a CronJob created is reported under the CronJob's name.
        owner = _SCHEDULE_SUFFIX.sub("", controller_name) if job_uid else pod.workload_name
        statuses = _statuses_by_name(item)
        restarts_containers = pod.comes_back
        for spec in pods.containers_of(item):
            name = spec["name"]
            kind: ContainerKind
            is_init_container = name not in pod.declared_images
            if is_init_container:
                kind = "sidecar" if spec.get("restartPolicy") == "Always" else "init"
            elif not restarts_containers and group is None:
                kind = "job" if job_uid else "one_shot"
            else:
                kind = "sidecar" if node_container_name else "service"
            if name != node_container_name:
                container = Container(name, kind, instance=job_uid or pod.name, owner=owner)
                yield container, spec, statuses.get(name, {})

    def _examine_exits(self, item: Json, container: Container, status: Json, history: _History) -> None:
        """Record the failures among a container's new exits, or the success of an init or one-shot container.

        Each restart creates a new instance of the container, with its own ID. An exit is not a failure if
        Seatrial caused it, in one of two ways: a fault signalled the instance (``_signalled``), or an upgrade
        made the kubelet stop it (``history.stopped``). ``item`` is the container's pod.
        """
        current_exit = status.get("state", {}).get("terminated")
        # A status shows only the last two instances. ``skipped`` counts the exits that were never shown.
        new_exits, skipped = _take_exits(status, history)
        failures = self._unexpected_exits(item, container, new_exits, current_exit)
        pod_and_container = item["metadata"]["uid"], container.name
        # In a node's pod, wait for the agents' reports of the containers that faults have signalled.
        if (failures or skipped > 0) and self._group_of(pods.read(item)):
            self._flush()
        stopped_by_seatrial = self._signalled[pod_and_container] | history.stopped

        unseen_stops = stopped_by_seatrial - history.seen
        self._examine_skipped_exits(container, skipped, unseen_stops, status)
        for record in failures:
            is_current = record is current_exit
            is_upgrade_stop = _is_upgrade_stop(record, history, is_current=is_current)
            if _container_id(record) not in stopped_by_seatrial and not is_upgrade_stop:
                self._record_failure(
                    container, record["exitCode"], self._exit_cause(item, container, record, is_current)
                )

        # The kubelet stops one instance per upgrade. Once that has exited, forget the old image's digest.
        stopped_by_kubelet = history.stopped - self._signalled[pod_and_container]
        exited_ids = {_container_id(record) for record in new_exits}
        if exited_ids & stopped_by_kubelet:
            history.outdated = None

        has_succeeded = new_exits and not new_exits[-1]["exitCode"] and not self._teardown.has_begun
        if has_succeeded and container.kind in ("init", "one_shot"):
            self._ledger.succeeded(container)

    def _examine_skipped_exits(
        self, container: Container, skipped: int, unseen_stops: frozenset[str], status: Json
    ) -> None:
        """Record a failure unless Seatrial caused all ``skipped`` exits, which no status has shown.

        ``unseen_stops`` has the IDs of the container's instances that a fault or an upgrade has stopped, and
        whose exits have not been seen. Each explains one skipped exit, except the instance in ``status``.
        """
        explained = len(unseen_stops - {_container_id(status)})
        if skipped > explained and not self._teardown.has_begun:
            self._record_failure(
                container, code=None, text="it was restarted, and Kubernetes no longer has its exit code"
            )

    def _unexpected_exits(
        self, item: Json, container: Container, exits: Sequence[Json], current_exit: Json | None
    ) -> list[Json]:
        """Return the termination records in ``exits`` that look like failures.

        An exit is expected if the container ended successfully, if the deployment's teardown had begun, or if
        the pod ``item`` was shutting down. The caller must still exclude the exits that Seatrial caused.
        ``current_exit`` is the record of the container's latest instance, if that has exited.
        """
        # Exit code 0 can be a failure too: many programs exit with it when a liveness probe stops them.
        must_keep_running = container.kind not in TASKS and _always_restarts(item, container)
        # The sidecar of a delete hook counts even during the teardown: Helm does not report its failure.
        is_hook_sidecar = container.kind == "sidecar" and self._is_delete_hook(item)
        unexpected = []
        for record in exits:
            if not record["exitCode"] and not must_keep_running:
                continue
            if not is_hook_sidecar and not self._teardown.precedes(item, record.get("finishedAt")):
                continue
            if not _was_shut_down(item, container, record, is_current=record is current_exit):
                unexpected.append(record)
        return unexpected

    def _examine_image(self, pod: pods.Pod, spec: Json, status: Json, history: _History) -> None:
        """Detect an upgrade of a container's image, so that the resulting restart is not taken for a failure.

        The kubelet stops the container's current instance, whose ID is therefore added to
        ``history.stopped``. If that instance has already ended, the kubelet may first start one more with the
        old image. To recognize that instance, the old image's digest is kept in ``history.outdated``.
        """
        previous_image, history.image = history.image, spec["image"]
        # Removing the ``HELD`` suffix starts a pod that was held back, which is not an upgrade.
        if previous_image != spec["image"] and not previous_image.endswith(pods.HELD):
            self._flush()  # wait for the agents' reports of signalled containers
            instance_id = _container_id(status)
            history.stopped.add(instance_id)
            ended_ids = history.seen | self._signalled[pod.uid, spec["name"]]
            history.outdated = status.get("imageID", "") if instance_id in ended_ids else None

    def _exit_cause(self, item: Json, container: Container, record: Json, is_current: bool) -> str:
        """Explain a container's exit: by the runtime's reason or message, or else by its last output.

        ``item`` is the pod, and ``record`` the termination record: of the container's latest instance if
        ``is_current``, and otherwise of the previous one.
        """
        if not record["exitCode"]:  # code 0 is a failure only for a long-running container
            return "it must keep running: check its command and its liveness probe"
        # The output is fetched only for a container's first failure, and never for an OOM kill.
        if record.get("reason") == "OOMKilled" or container in self._failed[container.instance]:
            return str(record.get("reason", ""))
        is_previous = not is_current
        return record.get("message") or self._output(item["metadata"]["name"], container.name, is_previous)

    def _disruption_cause(self, item: Json) -> str:
        """Describe why the cluster evicted, preempted, rejected or timed out a pod, if it did."""
        status = item.get("status", {})
        for condition in status.get("conditions", ()):
            if (condition["type"], condition["status"]) == ("DisruptionTarget", "True"):
                return f"its pod was evicted: {condition.get('message') or condition.get('reason')}"
        if status.get("phase") == "Failed" and status.get("reason"):
            return f"its pod failed: {status.get('message') or status['reason']}"
        is_aborted = (
            "deletionTimestamp" in item["metadata"] and status.get("phase") not in pods.TERMINAL_PHASES
        )
        if is_aborted and _job_uid(item) and not self.sees_jobs:
            return "its pod was deleted before it had finished"
        return ""

    def _record_failure(self, container: Container, code: int | None, text: str) -> None:
        """Enter a container's failure in the ledger.

        A Job retries its failed pods, and its success may be reported before such a failure. In that case the
        success is entered again after the failure, so that the failure counts only as an attempt.
        """
        self._failed[container.instance].add(container)
        # True if its Job has completed, False if that has failed, and None if there is no Job result.
        has_completed = self._finished_jobs.get(container.instance)
        may_retry = container.kind in TASKS and has_completed is None
        self._ledger.failed(container, code=code, text=text, may_retry=may_retry)
        if has_completed:
            self._record_job_success(container.instance)

    def _record_job_success(self, job: str) -> None:
        """Record that a Job has completed, which resolves the failed attempts of its containers."""
        for container in self._failed[job]:
            self._ledger.succeeded(container)


def _container_id(record: Json) -> str:
    """Return the container ID of a status or a termination record, without the runtime's prefix."""
    return str(record.get("containerID", "")).rpartition("//")[2]


def _is_outdated(status: Json, history: _History) -> bool:
    """Check whether a container's latest instance still has the image from before an upgrade.

    The digest alone does not show this, because an upgrade may change only the image's name.
    """
    old_digest, new_image_name = history.outdated, history.image
    has_new_image_name = status.get("image", "").endswith(new_image_name)
    return status.get("imageID", "") == old_digest and not has_new_image_name


def _is_upgrade_stop(record: Json, history: _History, *, is_current: bool) -> bool:
    """Check whether an exit is the kubelet stopping a container in order to apply an upgrade.

    During an upgrade, the kubelet may restart the container once more with the old image, and then stop it.
    That instance may never be seen running, so its ID is unknown. Instead it is recognized from its
    termination ``record``: it exited cleanly or by a signal, and is no longer the container's latest instance
    (``is_current``).
    """
    was_stopped = record["exitCode"] in (0, *SIGNALLED) and record.get("reason") != "OOMKilled"
    is_upgrade_pending = history.outdated is not None  # the old image's digest is still remembered
    return is_upgrade_pending and was_stopped and not is_current


def _job_uid(item: Json) -> str:
    owners = item["metadata"].get("ownerReferences", ())
    return next((str(owner["uid"]) for owner in owners if owner["kind"] == "Job"), "")


def _statuses_by_name(item: Json) -> dict[str, Json]:
    """Return the status of each container of the pod ``item``, including its init containers."""
    pod_status = item.get("status", {})
    return {
        status["name"]: status
        for key in ("initContainerStatuses", "containerStatuses")
        for status in pod_status.get(key, ())
    }


def _last_seen(event: Json) -> str:
    return str(event.get("lastTimestamp") or event["metadata"]["creationTimestamp"])


def _start_error(spec: Json, status: Json) -> str:
    """Describe why the kubelet cannot start a container, apart from the back-off after an exit."""
    state = status.get("state", {})
    if state.get("waiting", {}).get("reason") == pods.CRASH_LOOP_BACKOFF or "terminated" in state:
        return ""
    # ``obstacle`` takes a pod, so wrap this container in one.
    problem = obstacle({"status": {"containerStatuses": [{**spec, "state": state}]}})
    return problem.text if problem else ""


def _fails_its_probe(spec: Json, status: Json) -> bool:
    has_probe = "readinessProbe" in spec or "startupProbe" in spec
    return has_probe and "running" in status.get("state", {}) and not status.get("ready")


def _always_restarts(item: Json, container: Container) -> bool:
    """Check whether the kubelet restarts a long-running container also after an exit with code 0."""
    spec = next(candidate for candidate in pods.containers_of(item) if candidate["name"] == container.name)
    pod_policy = item["spec"].get("restartPolicy", "Always")
    return bool(spec.get("restartPolicy", pod_policy) == "Always")


def _has_succeeded(status: Json) -> bool:
    return bool(status.get("state", {}).get("terminated", {}).get("exitCode") == 0)


def _take_exits(status: Json, history: _History) -> tuple[list[Json], int]:
    """Mark a container's new exits as seen; return their records and the number of skipped exits.

    A status has records of at most two exits, so others may be skipped. For example, if the container has
    exited 3 times since the previous status, and this one has 2 new records, 1 exit was skipped.
    """
    new_exits = _new_exits(status, history)
    history.seen |= set(map(_container_id, new_exits))
    previous_exit_count = history.exits
    exit_count = previous_exit_count
    if new_exits:
        exit_count, _ = pods.exits_of(status)
    skipped = exit_count - previous_exit_count - len(new_exits)
    history.exits = max(exit_count, previous_exit_count)
    return new_exits, skipped


def _new_exits(status: Json, history: _History) -> list[Json]:
    """Return the termination records in a container's status that ``history`` has not seen, oldest first."""
    records = (status.get(key, {}).get("terminated") for key in ("lastState", "state"))
    by_instance = {  # both records may describe the same instance
        _container_id(record): record
        for record in records
        # The kubelet invents a record without an ID for a container that it no longer finds.
        if record and record.get("containerID")
    }
    return [record for instance, record in by_instance.items() if instance not in history.seen]


def _was_shut_down(item: Json, container: Container, record: Json, is_current: bool) -> bool:
    """Check whether the kubelet stopped a container because its pod was deleted or had finished.

    ``item`` is the pod, and ``record`` the container's termination record. ``is_current`` means that the
    record is of the container's latest instance.
    """
    metadata, finished_at = item["metadata"], record.get("finishedAt")
    if record.get("reason") == "OOMKilled":
        return False
    if "deletionTimestamp" in metadata:
        # ``deletionTimestamp`` is the end of the grace period, not the time of the request.
        grace = timedelta(seconds=metadata.get("deletionGracePeriodSeconds", 0))
        deletion_requested_at = datetime.fromisoformat(metadata["deletionTimestamp"]) - grace
        if not finished_at or datetime.fromisoformat(finished_at) >= deletion_requested_at:
            return True
    return _is_sidecar_of_finished_pod(item, container) and is_current


def _is_sidecar_of_finished_pod(item: Json, container: Container) -> bool:
    """Check whether a container is a native sidecar, and the main containers of its pod ``item`` are done.

    A native sidecar is an init container that runs beside the main containers. The kubelet stops it once they
    are done, so its exit is then expected.
    """
    pod, status = pods.read(item), item.get("status", {})
    main_container_names, restarts_containers = pod.declared_images.keys(), pod.comes_back
    is_native_sidecar = container.kind == "sidecar" and container.name not in main_container_names
    main_exited = [
        "terminated" in container_status["state"] for container_status in status.get("containerStatuses", ())
    ]
    all_exited_for_good = bool(main_exited) and all(main_exited) and not restarts_containers
    has_finished = status.get("phase") in pods.TERMINAL_PHASES or all_exited_for_good
    return is_native_sidecar and has_finished
