"""Detects replaced pods during a run with a single watch on their namespace.

If the watch fails, all pods are listed again so that no change is missed.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Container

from runner.networks.base import NetworkError
from runner.networks.kubernetes.api_client import PODS, Cluster
from runner.networks.kubernetes.discovery import DiscoveredPods
from runner.networks.kubernetes.pods import Pod, node_for, read

WATCH_S = 30.0
"""The duration of one watch request, and thus how long the thread can outlive ``end``."""
PAUSE_S = 0.5


class PodWatcher:
    """A background thread that calls ``changed(node, pod)`` when a pod or its containers change.

    ``pod`` is None if the pod was deleted and has no replacement yet. ``updated(node, pod)`` is called first,
    for every new status of a node's pod. A node in ``stopping`` keeps its pod until that is gone, although a
    Deployment starts the successor at once.
    """

    def __init__(
        self,
        cluster: Cluster,
        namespace: str,
        found: DiscoveredPods,
        changed: Callable[[str, Pod | None], None],
        updated: Callable[[str, Pod], None] = lambda node, pod: None,
        stopping: Container[str] = (),
    ) -> None:
        self._updated, self._stopping = updated, stopping
        self._cluster, self._namespace, self._changed = cluster, namespace, changed
        self._nodes = dict(found.pods)
        self._node_of = {pod.uid: name for name, pod in found.pods.items()}
        self._lost: list[str] = []
        """Nodes whose pods are deleted or terminating, in order of loss."""
        self._spare: dict[str, Pod] = {}
        """Pods not yet assigned to a node: a rollout starts a new pod before it stops an old one."""
        self._version = found.version
        self._done = threading.Event()
        threading.Thread(target=self._run, name="follow", daemon=True).start()

    def pod_of(self, node: str) -> Pod:
        """Return the node's last known pod."""
        return self._nodes[node]

    def end(self) -> None:
        """Stop reporting pod changes."""
        self._done.set()

    def _run(self) -> None:
        """Handle changes of the pods until the watcher is stopped. After a failed watch, list them again."""
        all_labels = ""  # an empty label selector matches every pod
        while not self._done.is_set():
            try:
                for change in self._cluster.watch(PODS, self._namespace, all_labels, self._version, WATCH_S):
                    self._version = change["object"]["metadata"]["resourceVersion"]
                    if self._done.is_set():
                        return
                    if change["type"] != "BOOKMARK":  # a bookmark only advances the resource version
                        self._handle_pod(read(change["object"]), is_deleted=change["type"] == "DELETED")
            except NetworkError:
                self._done.wait(PAUSE_S)
                self._relist()

    def _relist(self) -> None:
        """List all pods, and handle them as changes. A known pod that is missing counts as deleted."""
        try:
            items, self._version = self._cluster.list(PODS, self._namespace)
        except NetworkError:
            return  # the watch will also fail, which triggers another attempt
        current = {pod.uid: pod for pod in map(read, items)}
        self._spare.clear()  # the unassigned pods that still exist are added again below
        for pod in [known for known in self._nodes.values() if known.uid not in current]:
            self._handle_pod(pod, is_deleted=True)
        for pod in current.values():
            self._handle_pod(pod, is_deleted=False)

    def _handle_pod(self, pod: Pod, *, is_deleted: bool) -> None:
        """Handle a pod's new status, and notify the callbacks if the pod belongs to a node.

        A pod without a node may be assigned to one. For a node's pod, ``changed`` is called if the pod was
        deleted or its containers changed. ``updated`` is called for every status except a deletion.
        """
        name = self._node_of.get(pod.uid)
        if name is None:
            self._assign_pod(pod, is_deleted=is_deleted)
            return
        previous, self._nodes[name] = self._nodes[name], pod
        # The node has lost its pod. A spare pod, which a rollout started early, may now take its place.
        is_going_away = is_deleted or (pod.leaving and name not in self._stopping)
        if is_going_away and name not in self._lost:
            self._lost.append(name)
            for spare in list(self._spare.values()):
                self._assign_pod(spare, is_deleted=False)
        if self._node_of.get(pod.uid) != name:
            return  # a spare pod has just replaced this one
        if is_deleted:
            self._changed(name, None)
            return
        self._updated(name, pod)
        if pod.containers != previous.containers:
            self._changed(name, pod)

    def _assign_pod(self, pod: Pod, *, is_deleted: bool) -> None:
        """Assign an unassigned pod to a node once it is scheduled, or keep it as a spare.

        An assignment replaces the node's previous pod, and is reported to both callbacks.
        """
        self._spare.pop(pod.uid, None)
        if is_deleted or pod.leaving or not pod.host:
            return
        name = node_for(pod, self._nodes, self._lost)
        if name is None:
            self._spare[pod.uid] = pod
            return
        del self._node_of[self._nodes[name].uid]
        self._nodes[name], self._node_of[pod.uid] = pod, name
        if name in self._lost:
            self._lost.remove(name)
        self._updated(name, pod)
        self._changed(name, pod)
