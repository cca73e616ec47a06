"""The ``kubernetes`` driver: existing pods in a namespace that has opted in to faults."""

from __future__ import annotations

import contextlib
import math
import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo
from runner.networks import fingerprints
from runner.networks.agents import deployment, state_directories
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import Event, LinkError, OnEvent
from runner.networks.agents.reconnecting_link import Pipe
from runner.networks.agents.transports import AgentWay, heal_and_list_leftovers
from runner.networks.base import Meanwhile, NetworkError, Report, describe_nodes, group_of, nothing
from runner.networks.capability import Capability
from runner.networks.container_exits import ExitAudit
from runner.networks.description import Network
from runner.networks.drivers import is_disposable
from runner.networks.existing_base import FoundDriver
from runner.networks.kubernetes import discovery, doctor_checks, healing, node_container, pre_stop, rbac
from runner.networks.kubernetes.agent_pods import AgentPods, agent_namespace, image_of, state_of
from runner.networks.kubernetes.api_client import EVENTS, PODS, Cluster
from runner.networks.kubernetes.chaos_mesh import ChaosMesh, MeshFleet
from runner.networks.kubernetes.formatting import join_names
from runner.networks.kubernetes.namespace_lock import NAME, NamespaceLock
from runner.networks.kubernetes.pod_exits import PodExits
from runner.networks.kubernetes.pods import Pod
from runner.networks.kubernetes.probes import ProbeKills
from runner.networks.kubernetes.watcher import PodWatcher

MAX_BACKOFF_S = 360.0
"""The maximum CrashLoopBackOff delay (five minutes) plus time for the container to start."""
BACKOFF_REPORT_TIMEOUT_S = 5.0
"""The time allowed for the cluster to report CrashLoopBackOff."""
MIN_GRACE_S = 2.0
"""The kubelet gives a container this long to stop, even if its pod allows less."""


@dataclass(frozen=True)
class _ExecTransport:
    """The transport to one host's agent."""

    host: str
    agents: AgentPods
    run: str

    def pipe(self) -> Pipe:
        """Open an exec stream to the agent."""
        return self.agents.connect(self.host)

    def left(self, within_s: float) -> list[str]:
        """Make the host's agent pod apply its undo records, and describe the faults that are left.

        While this run's agent still holds the host's lock, retry for up to ``within_s``.
        """
        try:
            leftovers = heal_and_list_leftovers(lambda: self.agents.heal(self.host), self.run, within_s)
        except NetworkError, ValueError, AttributeError:
            return [
                f"the agent on {self.host} does not respond: its faults are healed when its lease expires"
            ]
        return [f"{self.host}: {line}" for line in leftovers]


class KubernetesDriver(FoundDriver):
    """Nodes that are pods; see ``Driver`` for the contract."""

    def __init__(self, network: Network, *, folder: str) -> None:
        super().__init__(network, folder=folder)
        self._namespace = str(network.place["namespace"])
        self._pods: dict[str, Pod] = {}
        self._containers: dict[str, str | None] = {}
        """Node → the name of its container, or None if its pod is ambiguous."""
        self._cluster: Cluster
        self._agents: AgentPods | None = None
        self._namespace_lock: NamespaceLock | None = None
        self._watcher: PodWatcher | None = None
        self._mesh: ChaosMesh | None = None
        self._unreported_pods: dict[str, Pod] = {}
        """Pod replacements to report once the connection to their host is restored."""
        self._awaited: set[str] = set()
        self._deleted_in_stop: set[str] = set()

    @staticmethod
    def survey(network: Network, *, folder: str) -> Mapping[str, tuple[NodeInfo, ...]]:
        """Discover the pods of each group; see ``drivers.survey``."""
        return discovery.discover(Cluster(str(network.place.get("context", ""))), network).groups

    @staticmethod
    def planned_resources(network: Network) -> Iterator[str]:
        """Describe the cluster resources that a run would create; see ``drivers.planned_resources``."""
        cluster, namespace = Cluster(str(network.place.get("context", ""))), str(network.place["namespace"])
        # Only check that the agents could be created; this raises otherwise.
        _agents(cluster, network, run="none", stderr_file=Path(os.devnull))
        hosts = join_names(sorted({node.host for node in describe_nodes(network)}))
        image, agents_namespace = image_of(network.place), agent_namespace(network.place)
        yield (
            f"Lease '{NAME}' in namespace '{namespace}' of context '{cluster.context}', "
            "to lock out other runs"
        )
        yield f"a privileged pod of {image} in namespace '{agents_namespace}' on each of {hosts}"
        if network.place.get("mechanism"):
            yield f"NetworkChaos in namespace '{namespace}' for each partition and link fault"

    @staticmethod
    def heal(network: Network) -> Iterator[tuple[str, state_directories.HealResult]]:
        """Undo the faults that a dead run left in the cluster; see ``drivers.heal``."""
        return healing.heal(network)

    @staticmethod
    def installed() -> Capability:
        """Check that the Kubernetes client is installed; see ``drivers.installed``."""
        return doctor_checks.installed()

    @staticmethod
    def examine(place: Mapping[str, Any]) -> Iterator[Capability]:
        """Check cluster access and RBAC permissions; see ``drivers.examine``."""
        return doctor_checks.examine(place)

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: OnEvent) -> None:
        """Repeat discovery, lock the namespace, deploy agents, and attach them to the pods.

        Then watch the pods for replacements and for exits of the nodes' containers.
        """
        self._lease_s, self._on_event = lease_s, on_event
        # The audit checks each container exit. The agents' events pass through it to ``_handle_event``.
        audit = ExitAudit(self._handle_event, lambda: self.link)
        super().open(folder, run=run, lease_s=lease_s, on_event=audit.forward)
        # Report the pods in which the node's container cannot be identified.
        ambiguous_nodes = [name for name, container in self._containers.items() if container is None]
        for name in ambiguous_nodes:
            container_names = list(self._discovered.pods[name].declared_images)
            on_event(
                {"event": "ambiguous", "at": time.monotonic(), "node": name, "containers": container_names}
            )
        kills = ProbeKills(audit, lambda: self._cluster.list(EVENTS, self._namespace)[0], self.link.wall)
        exits = PodExits(audit, self._discovered.pods, self._containers, kills)
        if "deployment" in self.network.place:  # this run deployed the pods, so any earlier exit counts
            audit.report_deployment_exits(exits.exited_nodes)
        self._watcher = PodWatcher(
            self._cluster,
            self._namespace,
            self._discovered,
            self._pod_changed,
            exits.update,
            stopping=self._deleted_in_stop,
        )
        self.link.awaits_probe_kill = partial(exits.awaits_probe_kill, self._watcher.pod_of)

    def start(self, report: Report, meanwhile: Meanwhile = nothing) -> None:
        """Wait for pods that earlier kills left in CrashLoopBackOff, then for readiness."""
        deadline = time.monotonic() + MAX_BACKOFF_S
        reported = ""
        while backed_off := [name for name in self._pods if self._pod_of(name).awaits_restart]:
            text = (
                f"waiting for {join_names(backed_off)}: in CrashLoopBackOff after being killed "
                "in an earlier trial"
            )
            if text != reported:
                report(text)
            reported = text
            if time.monotonic() > deadline:
                raise NetworkError(
                    f"{join_names(backed_off)}: still in CrashLoopBackOff after {MAX_BACKOFF_S:g} s"
                )
            meanwhile()
            time.sleep(0.1)
        super().start(report, meanwhile)

    def _pod_of(self, name: str) -> Pod:
        """Return the node's current pod."""
        return self._watcher.pod_of(name) if self._watcher else self._pods[name]

    def close(self) -> list[str]:
        """Heal, remove the agents, and release the namespace lock unless a deletion failed."""
        if self._watcher is not None:
            self._watcher.end()
            self._watcher = None
        leftovers = super().close()
        undeleted: list[str] = []
        if self._mesh:
            undeleted += _errors_of(self._mesh.end)
        if self._agents:
            undeleted += _errors_of(self._agents.remove)
        if lock := self._namespace_lock:  # ``heal`` finds a run's leftovers through its lock
            leftovers += undeleted + _errors_of(lock.abandon if undeleted else lock.release)
        self._mesh = self._agents = self._namespace_lock = None
        return leftovers

    def log_of(self, name: str) -> Path | None:
        """Return a glob for the pod's kubelet log files; each container restart adds a file."""
        return self._log_in(name, self._pod_of(name)) if name in self._pods else None

    def _log_in(self, name: str, pod: Pod) -> Path:
        container = group_of(self.network, name).find.get("container", "*")
        folder = f"{self._namespace}_{pod.name}_{pod.host_uid}"
        return Path(f"{deployment.HOST_ROOT}/var/log/pods/{folder}/{container}/*.log")

    # -- FoundDriver hooks

    def _ways(self) -> Mapping[str, AgentWay]:
        """Discover the pods again, lock the namespace, and deploy an agent to each of the pods' hosts.

        Return the transport to each agent. Raises NetworkError if the pods differ from the planned nodes.
        """
        self._cluster = Cluster(str(self.network.place.get("context", "")))
        self._discovered = discovery.discover(self._cluster, self.network)
        self._pods = dict(self._discovered.pods)
        if changed := sorted(self._pods.keys() ^ {node.name for node in self.nodes}):
            raise NetworkError(f"the pods have changed since the run was planned: {join_names(changed)}")
        for name, pod in self._pods.items():
            self._containers[name] = node_container.identify(group_of(self.network, name), pod)
        unmanaged = [name for name, pod in self._pods.items() if not pod.is_replaceable]
        if unmanaged and self.network.place.get("restart") == "pod":
            raise NetworkError(
                f"{join_names(unmanaged)}: no controller would replace the pod; remove 'restart: pod'"
            )
        volatile = [name for name, pod in self._pods.items() if pod.keeps_data]
        if volatile and self.network.place.get("restart") == "pod" and not is_disposable(self.network):
            raise NetworkError(
                f"{join_names(volatile)}: 'restart: pod' erases the pod's emptyDir volumes: remove it; or, "
                "if the network may lose its data, add 'disposable: true' to the network file"
            )
        agents = _agents(self._cluster, self.network, run=self._run, stderr_file=self._complaints)
        self._namespace_lock = NamespaceLock(
            self._cluster, self._namespace, run=self._run, owner=self._owner, lease_s=self._lease_s
        )
        if isinstance(self.link, MeshFleet):
            self._use_mesh(self.link)
        self._agents = agents
        hosts = sorted({pod.host for pod in self._pods.values()})
        agents.start(hosts)
        return {host: _ExecTransport(host, agents, self._run) for host in hosts}

    def _fleet(self, on_event: OnEvent) -> Fleet:
        return MeshFleet(on_event) if self.network.place.get("mechanism") else Fleet(on_event)

    def _use_mesh(self, fleet: MeshFleet) -> None:
        """Delegate link faults to Chaos Mesh. Raises NetworkError if a pod uses hostNetwork."""
        host_network_nodes = [name for name, pod in self._pods.items() if pod.host_network]
        if host_network_nodes:
            raise NetworkError(
                f"{join_names(host_network_nodes)}: with hostNetwork, Chaos Mesh would partition the whole "
                "host: remove 'mechanism'"
            )
        self._mesh = ChaosMesh(
            self._cluster,
            self._namespace,
            run=self._run,
            lasts_s=self.network.lasts_s,
            pod_of=lambda name: self._pod_of(name).name,
        )
        fleet.use(self._mesh)

    def _programs(self, reply: Mapping[str, Any]) -> Iterator[fingerprints.NodeProgram]:
        """Yield the image of each node's selected container, or else of all its pod's containers."""
        for node in self.nodes:
            images = self._pods[node.name].images
            container = str(group_of(self.network, node.name).find.get("container", ""))
            node_images = [images[container]] if container in images else list(images.values())
            for image, digest in node_images:
                yield fingerprints.of_image(node.group, image, digest)

    def _host_of(self, node: NodeInfo) -> str:
        return self._pods[node.name].host

    def _find(self, node: NodeInfo) -> Mapping[str, str]:
        """Return the agent's selector for a node. Raises NetworkError if its container is missing."""
        pod = self._pods[node.name]
        selector = self._find_in(node.name, pod)
        if not selector:
            raise NetworkError(
                f"pod {pod.name} has no container that matches 'find.container'; it has "
                f"{', '.join(pod.containers)}"
            )
        return selector

    def _find_in(self, name: str, pod: Pod) -> dict[str, str]:
        """Return the agent's selector for the pod, or for the container that is the node.

        The selector is empty if that container has never started.
        """
        container = group_of(self.network, name).find.get("container")
        if container is None:
            return {"pod": pod.host_uid}
        return {"container": pod.containers[container]} if container in pod.containers else {}

    def _described(self, node: NodeInfo) -> dict[str, Any]:
        """Describe a node for its agent, as one that the cluster restarts (``supervised``).

        A hostNetwork pod is pinned to its pod IPs.
        """
        pod = self._pods[node.name]
        address_field = {"addresses": [*pod.addresses]} if pod.host_network else {}
        return {
            **super()._described(node),
            **address_field,
            "supervised": True,
            "runner_stops": True,
            "platform_stop_s": max(pod.grace_s, MIN_GRACE_S),
            "container": self._containers[node.name],
        }

    # -- graceful stops

    def _begin_stop(self, event: Event) -> None:
        threading.Thread(target=self._stop, args=(event,), daemon=True).start()

    def _stop(self, event: Event) -> None:
        """Delete a pod that is to be replaced anyway. Otherwise run its hook, and let the agent signal it."""
        name = event["node"]
        pod, group = self._pod_of(name), group_of(self.network, name)
        timeout_s = group.stop_s() or max(pod.grace_s, MIN_GRACE_S)
        try:
            if event["is_restart"] and self.network.place.get("restart") == "pod" and not group.stop_signal:
                self._deleted_in_stop.add(name)
                self._cluster.delete(PODS, pod.name, self._namespace, gracePeriodSeconds=math.ceil(timeout_s))
                return
            self._run_pre_stop(name, pod, timeout_s)
        except NetworkError as error:
            self._deleted_in_stop.discard(name)
            self._report_failure(name, "stop", f"{name} was stopped without its preStop hook: {error}")
        with contextlib.suppress(LinkError):  # the stop then ends at its timeout
            self.link.request("resume_stop", node=name, pid=event["pid"])

    def _run_pre_stop(self, name: str, pod: Pod, within_s: float) -> None:
        for container in pod.with_pre_stop:
            if self._containers[name] in (None, container["name"]) and (agents := self._agents):
                pre_stop.run_hook(
                    dict(container),
                    next(iter(pod.addresses), ""),
                    in_container=partial(
                        self._cluster.execute, self._namespace, pod.name, container=container["name"]
                    ),
                    on_host=partial(agents.execute, pod.host),
                    within_s=within_s,
                )

    def _report_failure(self, name: str, command: str, text: str) -> None:
        self._on_event(
            {"event": "problem", "at": time.monotonic(), "text": text, "node": name, "command": command}
        )

    # -- pod replacement

    def _handle_event(self, event: Event) -> None:
        """Forward an agent's event, and react to a node that awaits its restart or a host that reconnects.

        Each reaction makes blocking requests, so it gets its own thread: the calling thread reads an agent's
        connection and must not block.
        """
        if event["event"] == "stop_due":
            self._begin_stop(event)
        elif event["event"] in ("started", "moved"):
            self._deleted_in_stop.discard(event["node"])
        elif (
            event["event"] == "awaited"
            and event["why"] != "probe"
            and event["node"] not in self._deleted_in_stop
        ):
            replaces_pod = event["why"] == "restart" and self.network.place.get("restart") == "pod"
            self._begin_restart(event["node"], replaces_pod=replaces_pod)
        # A host has reconnected (``back`` is the time of that). Retry the pod changes that could not be
        # delivered to an agent.
        elif event["event"] == "link" and event["back"] is not None:
            undelivered_pods, self._unreported_pods = self._unreported_pods, {}
            for node_name, pod in undelivered_pods.items():
                threading.Thread(target=self._pod_changed, args=(node_name, pod), daemon=True).start()
        self._on_event(event)
        is_start_due = "deployment" in self.network.place or event.get("node") in self._awaited
        if event["event"] == "moved" and event["pids"] and is_start_due:
            self._report_start(event["node"], pid=event["pids"][0], at=event["at"])
        if event["event"] == "awaited":
            self._awaited.add(event["node"])
        elif event["event"] in ("started", "moved", "down"):
            self._awaited.discard(event["node"])

    def _report_start(self, node: str, pid: int | None, at: float) -> None:
        """Emit a ``started`` event for a start that no agent saw, as on a node's new host."""
        started = {"event": "started", "node": node, "pid": pid, "why": "supervisor", "at": at}
        version = self._version_of(node)
        self._on_event({**started, "version": version} if version else started)

    def _version_of(self, node: str) -> str | None:
        return None

    def _begin_restart(self, name: str, *, replaces_pod: bool) -> None:
        restart_node = self._replace_restarted_pod if replaces_pod else self._skip_restart_backoff
        threading.Thread(target=restart_node, args=(name,), daemon=True).start()

    def _replace_restarted_pod(self, name: str) -> None:
        """Replace a pod whose processes the ``restart`` fault has terminated."""
        if (watcher := self._watcher) is not None:
            try:
                self._cluster.renew(watcher.pod_of(name).name, self._namespace)
            except NetworkError as error:
                self._report_failure(name, "start", f"the pod of {name} was not replaced: {error}")

    def _skip_restart_backoff(self, name: str) -> None:
        """Delete the pod of a node that a fault kept down, so that it need not wait out CrashLoopBackOff.

        This applies only if a controller will replace the pod and it has no emptyDir data to lose.
        """
        deadline = time.monotonic() + BACKOFF_REPORT_TIMEOUT_S
        while (watcher := self._watcher) is not None and time.monotonic() < deadline:
            pod = watcher.pod_of(name)
            if pod.is_in_backoff and pod.is_replaceable and not pod.keeps_data:
                with contextlib.suppress(NetworkError):  # the pod still restarts after its backoff
                    self._cluster.renew(pod.name, self._namespace)
                return
            time.sleep(0.1)

    def _pod_changed(self, name: str, pod: Pod | None) -> None:
        """Notify the agents that a node's pod has changed (None: deleted); called from a background thread.

        If no agent can attach to the new pod, a ``problem`` event marks the node as ``unseen``.
        """
        try:
            if pod is None or pod.host == self.link.host_of(name):
                # The host is the same. Send its agent the new selector, or None if there is nothing to find.
                selector = self._find_in(name, pod) if pod else None
                logs = {name: str(self._log_in(name, pod))} if pod else {}
                self.link.request("refind", nodes={name: selector or None}, logs=logs)
            elif name not in self._awaited or (pod.containers and self._find_in(name, pod)):
                self._move(name, pod)
        except (NetworkError, LinkError, OSError) as error:
            # If the host is disconnected (``away``), report the change once it reconnects.
            if pod is not None and isinstance(error, LinkError) and error.kind == "away":
                self._unreported_pods[name] = pod
                return
            fields = {
                "text": f"{name} was replaced, and the agent cannot attach to the new pod: {error}",
                "node": name,
            }
            self._on_event({"event": "problem", "at": time.monotonic(), **fields, "unseen": True})

    def _move(self, name: str, pod: Pod) -> None:
        """Hand a node over to its new host, deploying an agent there if needed.

        Deploying takes time, so a ``problem`` event first marks the node as ``unseen``.
        """
        agents = self._agents
        if agents is None:
            return  # the run ended meanwhile
        if pod.host not in self._reached:  # the host has no connected agent yet
            text = f"{name} moved to {pod.host}, where no agent has attached to it yet"
            fields = {"text": text, "node": name, "host": pod.host, "unseen": True}
            self._on_event({"event": "problem", "at": time.monotonic(), **fields})
            agents.start([pod.host])
            self._join(pod.host, _ExecTransport(pod.host, agents, self._run), self._lease_s)
        self._pods[name] = pod
        self.link.move(
            name, pod.host, self._described(next(node for node in self.nodes if node.name == name))
        )


def _errors_of(cleanup: Callable[[], None]) -> list[str]:
    try:
        cleanup()
    except NetworkError as error:
        return [str(error)]
    return []


def _agents(cluster: Cluster, network: Network, *, run: str, stderr_file: Path) -> AgentPods:
    """Check that a run's agent pods can be created, and return their manager. No pod is created yet.

    Raises NetworkError for the first missing RBAC permission, or if a server-side dry run fails.
    """
    # ``mechanism`` is set if Chaos Mesh applies the link faults, which needs further permissions.
    settings, mechanism = network.place, network.place.get("mechanism")
    namespace = str(settings["namespace"])
    for denial in rbac.missing(cluster, namespace, agent_namespace(settings), mechanism=mechanism):
        raise rbac.denied(denial, agent_namespace(settings), "" if network.deploy else namespace, mechanism)
    agents = AgentPods(cluster, settings, run=run, state=state_of(namespace), complaints=stderr_file)
    agents.dry_run()
    return agents
