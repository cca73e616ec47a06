"""Applies partitions and link conditions through Chaos Mesh instead of Seatrial's agents.

NetworkChaos resources are created at a change's scheduled time, polled until injected, and deleted when the
fault ends. Their status is only recorded; the monitor process verifies whether packets actually pass.
"""

from __future__ import annotations

import contextlib
import json
import threading
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import Event, OnEvent
from runner.networks.base import NetworkError
from runner.networks.kubernetes import chaos_mesh_specs
from runner.networks.kubernetes.agent_pods import RUN, label_of
from runner.networks.kubernetes.api_client import ApiError, Cluster, Json, Kind, Unreachable
from runner.networks.kubernetes.formatting import join_names

NETWORK_CHAOS = Kind("networkchaos", "chaos-mesh.org", "v1alpha1")
INJECTION_TIMEOUT_S = 15.0
"""The time allowed for Chaos Mesh to report an injection."""
GONE_WITHIN_S = 3.0
"""How long a change waits for deleted resources to disappear. Final cleanup waits longer."""
LEFT_AFTER_S = 30.0
POLL_S = 0.2
LONGEST_S = 3600.0
"""The NetworkChaos duration if the plan's end is unknown; it bounds faults if the runner dies."""
SPARE_S = 120.0
"""The margin added to the planned duration, because reaching the steady state takes time too."""


def require_chaos_mesh(cluster: Cluster, namespace: str) -> None:
    """Raise NetworkError if Chaos Mesh is not installed."""
    try:
        cluster.list(NETWORK_CHAOS, namespace)
    except ApiError as error:
        if error.status != 404:
            raise
        raise NetworkError(
            f"context '{cluster.context}' has no Chaos Mesh (the NetworkChaos CRD is missing): install "
            f"it, or remove 'mechanism: {chaos_mesh_specs.NAME}' from the network"
        ) from None


class ChaosResources:
    """Lists and deletes the NetworkChaos resources of a namespace."""

    def __init__(self, cluster: Cluster, namespace: str) -> None:
        self._cluster, self._namespace = cluster, namespace

    def matching(self, labels: str) -> dict[str, Json]:
        """Return the resources that match a label selector, by name."""
        items, _ = self._cluster.list(NETWORK_CHAOS, self._namespace, labels)
        return {str(item["metadata"]["name"]): item for item in items}

    def names(self, labels: str) -> set[str]:
        """Return the names of the resources that match a label selector."""
        return set(self.matching(labels))

    def remove(self, names: Collection[str], within_s: float) -> list[str]:
        """Delete resources and return those that remain after ``within_s``. Raises ApiError."""
        deadline = time.monotonic() + within_s
        deleted: set[str] = set()
        remaining = set(names)
        while remaining:
            with contextlib.suppress(Unreachable):
                for name in remaining - deleted:
                    self._cluster.delete(NETWORK_CHAOS, name, self._namespace)
                    deleted.add(name)
                remaining &= self.names(RUN)
            if not remaining or time.monotonic() > deadline:
                break
            time.sleep(POLL_S)
        return sorted(remaining)

    def remove_all(self, names: Collection[str]) -> None:
        """Delete resources, and raise NetworkError if any still exist after ``LEFT_AFTER_S``."""
        if remaining := self.remove(names, LEFT_AFTER_S):
            raise NetworkError(
                f"Chaos Mesh did not finish deleting NetworkChaos {join_names(remaining)} in "
                f"namespace '{self._namespace}'"
            )


class ChaosMesh:
    """A run's NetworkChaos resources in a namespace, reconciled by a background thread.

    ``pod_of`` returns a node's current pod name. ``lasts_s`` is the planned end of the last fault.
    """

    def __init__(
        self,
        cluster: Cluster,
        namespace: str,
        *,
        run: str,
        lasts_s: float | None,
        pod_of: Callable[[str], str],
    ) -> None:
        self._cluster, self._namespace, self._pod_of = cluster, namespace, pod_of
        self._resources = ChaosResources(cluster, namespace)
        self._label = label_of(run)
        # Each resource expires on its own after this time, in case the runner dies.
        self._duration = f"{LONGEST_S if lasts_s is None else lasts_s + SPARE_S:.0f}s"
        self._created: dict[str, str] = {}
        """Serialized spec → the name of the resource created for it."""
        self._changed = threading.Condition()
        self._scheduled: list[Mapping[str, Any]] = []
        self._ended = False
        self.on_begun: OnEvent
        """The callback for each change's ``began`` event, called from the background thread."""
        self.former = self._resources.names(RUN)
        """Resources left by earlier runs, which must be dead because this run has the lock."""
        self._resources.remove_all(self.former)
        self._thread = threading.Thread(target=self._apply_changes, name="chaos-mesh", daemon=True)
        self._thread.start()

    def take(self, changes: Sequence[Mapping[str, Any]]) -> None:
        """Replace all scheduled link fault changes. Times are on the runner's monotonic clock."""
        with self._changed:
            self._scheduled = sorted(changes, key=lambda change: float(change["at"]))
            self._changed.notify()

    def end(self) -> None:
        """Delete all of the run's resources. Raises NetworkError if any remain."""
        with self._changed:
            self._ended = True
            self._changed.notify()
        self._thread.join()
        self._resources.remove_all(self._resources.names(f"{RUN}={self._label}"))

    # -- the thread

    def _apply_changes(self) -> None:
        """Apply each scheduled change when it is due, and report it with a ``began`` event."""
        while (change := self._wait_for_next_change()) is not None:
            at = time.monotonic()
            done, problems = self._reconcile(change["state"])
            fields = {
                "key": change["key"],
                "asked": change["at"],  # the scheduled time
                "at": at,  # the actual start
                "done": done,
                "problems": problems,
            }
            self.on_begun({"event": "began", **fields})

    def _wait_for_next_change(self) -> Mapping[str, Any] | None:
        """Wait until the next change is due and return it; return None after ``end``."""
        with self._changed:
            while not self._ended:
                if self._is_due():
                    return self._scheduled.pop(0)
                timeout_s = self._scheduled[0]["at"] - time.monotonic() if self._scheduled else None
                self._changed.wait(timeout_s)
        return None

    def _is_due(self) -> bool:
        """Return whether the next change is due, or the run has ended."""
        return self._ended or (bool(self._scheduled) and self._scheduled[0]["at"] <= time.monotonic())

    def _reconcile(self, state: Mapping[str, Any]) -> tuple[float, list[str]]:
        """Create and delete NetworkChaos resources to match the desired fault ``state``.

        New resources are injected before obsolete ones are deleted. Return the completion time and any
        problems.
        """
        # ``desired`` and ``_created`` are both keyed by a resource's serialized spec.
        desired = {
            json.dumps(spec, sort_keys=True): spec
            for spec in chaos_mesh_specs.specs(state, self._pod_selector)
        }
        problems = []
        try:
            created = {
                self._create(spec_json, desired[spec_json])
                for spec_json in desired.keys() - self._created.keys()
            }
            created_at = time.monotonic()
            problems = self._wait_for_injection(created)
            # If the injection is not confirmed, the change counts as done when its resources were created.
            done_at = created_at if problems else time.monotonic()
            obsolete = {name for spec_json, name in self._created.items() if spec_json not in desired}
            problems += self._delete_obsolete(obsolete)
        except NetworkError as error:
            return time.monotonic(), [*problems, f"Chaos Mesh: {error}"]
        if obsolete:  # the change also had to wait for their deletion
            done_at = time.monotonic()
        return done_at, problems

    def _pod_selector(self, nodes: Collection[str]) -> Json:
        return {"pods": {self._namespace: [self._pod_of(node) for node in nodes]}}

    def _delete_obsolete(self, names: Collection[str]) -> list[str]:
        """Delete resources and forget them; return a problem if some still exist after a short wait."""
        remaining = self._resources.remove(names, GONE_WITHIN_S)
        self._created = {spec_json: name for spec_json, name in self._created.items() if name not in names}
        if remaining:
            return [f"Chaos Mesh has not finished deleting NetworkChaos {join_names(remaining)} yet"]
        return []

    def _create(self, spec_json: str, spec: Json) -> str:
        """Create a NetworkChaos resource, remember it under its serialized spec, and return its name."""
        metadata = {"generateName": "seatrial-", "labels": {RUN: self._label}}
        manifest = {
            "apiVersion": f"{NETWORK_CHAOS.group}/{NETWORK_CHAOS.version}",
            "kind": "NetworkChaos",
            "metadata": metadata,
            "spec": {**spec, "duration": self._duration},
        }
        name = str(self._cluster.create(NETWORK_CHAOS, manifest, self._namespace)["metadata"]["name"])
        self._created[spec_json] = name
        return name

    def _wait_for_injection(self, names: Collection[str]) -> list[str]:
        """Wait until Chaos Mesh has injected these resources, and then return an empty list.

        On a timeout, or if the next change is due first, return a message that names the pending resources.
        """
        started_at = time.monotonic()
        resources = {}
        while names:
            with contextlib.suppress(Unreachable):
                resources = self._resources.matching(f"{RUN}={self._label}")
            pending = sorted(
                name for name in names if not chaos_mesh_specs.is_injected(resources.get(name, {}))
            )
            took_s = time.monotonic() - started_at
            if not pending:
                break
            if took_s > INJECTION_TIMEOUT_S or self._is_due():
                hint = _injection_hint([resources.get(name, {}) for name in pending])
                return [
                    f"Chaos Mesh did not report the injection of NetworkChaos {join_names(pending)} in "
                    f"namespace '{self._namespace}' within {took_s:.1f} s ({hint})"
                ]
            time.sleep(POLL_S)
        return []


class MeshFleet(Fleet):
    """Agent connections that delegate link faults to Chaos Mesh; agents apply all other faults."""

    def __init__(self, on_event: OnEvent) -> None:
        super().__init__(self._merge_and_forward)
        self._forward_event = on_event
        self._mesh: ChaosMesh | None = None
        self._first_confirmations: dict[str, Event] = {}
        """Change key → its first ``began`` event, from either Chaos Mesh or the agents."""
        self._confirmations_lock = threading.Lock()

    def use(self, mesh: ChaosMesh) -> None:
        """Send partitions and link faults to this Chaos Mesh controller instead of the agents."""
        self._mesh, mesh.on_begun = mesh, self._merge_and_forward

    @property
    def undone(self) -> list[Mapping[str, Any]]:
        """The leftovers of earlier runs that were undone, including NetworkChaos resources."""
        former = self._mesh.former if self._mesh else ()
        return [*super().undone, *({"what": "NetworkChaos", "path": name} for name in sorted(former))]

    def request(
        self,
        do: str,
        *,
        within_s: float = 10.0,
        monitor: bool = False,
        meanwhile: Callable[[], None] | None = None,
        **fields: Any,
    ) -> Any:
        """Send a request to the agents, but hand its partitions and link faults to Chaos Mesh instead.

        ``do`` is the request's name, and ``fields`` its content. With ``monitor``, it goes to the agents'
        monitor processes.

        Only a ``reconcile`` request has faults. Chaos Mesh receives its changes, and the agents receive the
        same changes without the link faults.
        """
        if do == "reconcile" and self._mesh is not None:
            self._mesh.take(fields["changes"])
            fields["changes"] = [
                {**change, "state": _without_links(change["state"])} for change in fields["changes"]
            ]
        return super().request(do, within_s=within_s, monitor=monitor, meanwhile=meanwhile, **fields)

    def _merge_and_forward(self, event: Event) -> None:
        """Forward an event. A ``began`` event waits until both Chaos Mesh and the agents have sent theirs."""
        if event["event"] != "began":
            self._forward_event(event)
            return
        with self._confirmations_lock:
            other = self._first_confirmations.pop(event["key"], None)
            if other is None:
                self._first_confirmations[event["key"]] = event
                return
        # Only the agents' event has ``hosts``, so it sorts last.
        mesh_event, agents_event = sorted((event, other), key=lambda began: "hosts" in began)
        self._forward_event(_merge_began(mesh_event, agents_event))


def _without_links(state: Mapping[str, Any]) -> dict[str, Any]:
    return {part: value for part, value in state.items() if part not in chaos_mesh_specs.PARTS}


def _injection_hint(pending_resources: Sequence[Json]) -> str:
    """Return the last error of the first NetworkChaos resource that has one, or else general advice."""
    for resource in pending_resources:
        if last_error := chaos_mesh_specs.last_failure(resource):
            return f"its last error: {last_error}"
    return "check that its controller is running and enabled for this namespace"


def _merge_began(mesh: Event, agents: Event) -> Event:
    """Merge the confirmations from Chaos Mesh and the agents that a fault change was applied."""
    # Chaos Mesh is listed like one more host. Its own clock, which ``raw`` refers to, is the runner's.
    times = {"at": mesh["at"], "done": mesh["done"], "raw": mesh["at"]}
    return {
        **agents,
        "at": min(mesh["at"], agents["at"]),
        "done": max(mesh["done"], agents["done"]),
        "problems": [*agents["problems"], *mesh["problems"]],
        "hosts": {**agents["hosts"], chaos_mesh_specs.NAME: times},
    }
