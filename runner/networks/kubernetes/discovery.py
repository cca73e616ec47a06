"""Read-only pod discovery and preflight checks, which reject a run before anything is created.

It lists the namespace's pods once, with pagination, and the cluster's hosts once if their labels are needed.
There are no per-pod requests.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from faults.fault import NodeInfo
from runner.networks.base import Missing, NetworkError
from runner.networks.description import SYSTEM_NAMESPACE_PREFIX, Group, Network
from runner.networks.discovery import discovered_node, natural_sort_key
from runner.networks.kubernetes import pods
from runner.networks.kubernetes.api_client import NAMESPACES, NODES, PODS, ApiError, Cluster, Json
from runner.networks.kubernetes.chaos_mesh import require_chaos_mesh
from runner.networks.kubernetes.formatting import join_names
from runner.networks.kubernetes.namespace_lock import raise_if_locked
from runner.networks.kubernetes.pods import Pod
from runner.networks.kubernetes.probes import liveness_label

ALLOW = "seatrial.dev/allow"
"""The annotation with which a namespace opts in to fault injection."""

Groups = Mapping[str, Mapping[str, Pod]]
"""Group → node → its pod."""


@dataclass(frozen=True)
class DiscoveredPods:
    """Each group's nodes, their current pods, and the resource ``version`` to watch from."""

    groups: Mapping[str, tuple[NodeInfo, ...]]
    pods: Mapping[str, Pod]
    version: str


def discover(cluster: Cluster, network: Network) -> DiscoveredPods:
    """Discover the pods of each group.

    Raises Missing if a group has no matches, Held if pods are down while another run has the lock, and
    NetworkError if faults are not allowed or the pods cannot be used as nodes.
    """
    driver_settings = network.place
    namespace = str(driver_settings["namespace"])
    _require_opt_in(cluster, namespace)
    if driver_settings.get("mechanism"):  # link faults are delegated to Chaos Mesh
        require_chaos_mesh(cluster, namespace)
    items, version = cluster.list(PODS, namespace)
    all_pods = [pods.read(item) for item in items]
    groups: dict[str, dict[str, Pod]] = {}
    for group in network.groups:
        groups[group.name] = pods.nodes_of(pods.matching(all_pods, group.find))
        if not groups[group.name]:
            raise Missing(_no_match_message(group, namespace, all_pods), group=group.name)
    pods_by_node = {name: pod for nodes in groups.values() for name, pod in nodes.items()}
    # ``wrong`` says why a pod is not running. Another run's faults may be the cause.
    if any(pod.wrong for pod in pods_by_node.values()):
        raise_if_locked(cluster, namespace)
    for problem in problems(network, groups):
        raise NetworkError(problem)  # only the first, most basic problem
    labels_by_host = _labels_by_host(cluster, network, groups)
    infos = {
        node_group.name: _node_infos(node_group, groups[node_group.name], labels_by_host)
        for node_group in network.groups
    }
    return DiscoveredPods(infos, pods_by_node, version)


def _labels_by_host(cluster: Cluster, network: Network, groups: Groups) -> dict[str, Json]:
    """Return the labels of the cluster's hosts, or nothing if no pod needs a label from its host.

    Listing the hosts needs a cluster-wide permission, so it is avoided where possible.
    """
    if not any(_labels_from_hosts(group, groups[group.name].values()) for group in network.groups):
        return {}
    hosts, _ = cluster.list(NODES)
    return {host["metadata"]["name"]: host["metadata"].get("labels", {}) for host in hosts}


def _require_opt_in(cluster: Cluster, namespace: str) -> None:
    """Raise NetworkError unless the namespace has opted in to fault injection."""
    if namespace.startswith(SYSTEM_NAMESPACE_PREFIX):
        raise NetworkError(f"'{namespace}' is a Kubernetes system namespace: faults are never injected there")
    try:
        annotations = cluster.get(NAMESPACES, namespace, namespace)["metadata"].get("annotations", {})
    except ApiError as error:
        if error.status != 404:
            raise
        raise NetworkError(f"there is no namespace '{namespace}' in context '{cluster.context}'") from None
    if annotations.get(ALLOW) != "true":
        command = f"kubectl --context {cluster.context} annotate namespace {namespace} {ALLOW}=true"
        raise NetworkError(
            f"namespace '{namespace}' does not allow trials; to opt in, its owner must run: {command}"
        )


def _no_match_message(group: Group, namespace: str, pods: Sequence[Pod]) -> str:
    """Describe a selector that matched nothing, and list the available workloads and pods."""
    labels = [f"label {key}={value}" for key, value in group.find.get("labels", {}).items()]
    selectors = [
        f"{method} '{text}'" for method, text in group.find.items() if method not in ("labels", "container")
    ]
    available = sorted({" ".join(pod.workload) if pod.workload_kind else pod.name for pod in pods})
    listing = f"available: {join_names(available) or 'none'}"
    return f"no pod matches {' and '.join([*selectors, *labels])} in namespace '{namespace}'; {listing}"


def problems(network: Network, groups: Groups) -> Iterator[str]:
    """Yield the reasons that these pods cannot be used as nodes, most basic first."""
    yield from _duplicate_matches(groups)
    yield from _not_running(network, groups)
    yield from _host_network_errors(network, groups)


def _duplicate_matches(groups: Groups) -> Iterator[str]:
    """Yield errors for pods that match two groups and for duplicate node names."""
    group_by_uid: dict[str, str] = {}
    pod_by_node: dict[str, str] = {}
    for group, nodes in groups.items():
        for name, pod in nodes.items():
            if pod.uid in group_by_uid:
                yield (
                    f"pod {pod.name} is in the groups '{group_by_uid[pod.uid]}' and '{group}': a pod "
                    "can be in only one group"
                )
            elif name in pod_by_node:
                yield (
                    f"the pods {pod_by_node[name]} and {pod.name} would both be called '{name}': "
                    "leave one out"
                )
            group_by_uid[pod.uid], pod_by_node[name] = group, pod.name


def _not_running(network: Network, groups: Groups) -> Iterator[str]:
    """Yield an error listing the pods that are not running.

    Pods in CrashLoopBackOff after kills are awaited instead, unless the group selects a specific container.
    """
    not_running = []
    for group in network.groups:
        if group.waits:  # it starts later by design
            continue
        for pod in groups[group.name].values():
            is_awaited = pod.awaits_restart and "container" not in group.find
            not_running_reason = pod.wrong
            if not_running_reason and not is_awaited:
                not_running.append(f"{pod.name} ({not_running_reason})")
    if not_running:
        yield f"not running: {join_names(not_running)}: all pods must be running before a trial"


def _host_network_errors(network: Network, groups: Groups) -> Iterator[str]:
    """Yield errors for hostNetwork pods that declare no ports or share a host.

    These pods use the host's address, so only their ports identify their traffic.
    """
    pod_by_host: dict[str, str] = {}
    for group in network.groups:
        for pod in (pod for pod in groups[group.name].values() if pod.host_network):
            if not group.ports:
                yield (
                    f"{pod.name} uses hostNetwork: declare its listening ports, such as ports: {{p2p: 7000}}"
                )
            elif pod.host in pod_by_host:
                yield (
                    f"the traffic of {pod_by_host[pod.host]} and {pod.name} cannot be distinguished: "
                    f"both use hostNetwork on host {pod.host}"
                )
            pod_by_host[pod.host] = pod.name


# -- node metadata


def _labels_from_hosts(group: Group, all_pods: Collection[Pod]) -> set[str]:
    """Return the zone and stake labels that some pods lack and their hosts may provide."""
    keys = {source["label"] for source in (group.zone_from, group.stake_from) if "label" in source}
    return {key for key in keys if any(key not in pod.labels for pod in all_pods)}


def _node_infos(
    group: Group, nodes: Mapping[str, Pod], labels_by_host: Mapping[str, Json]
) -> tuple[NodeInfo, ...]:
    """Describe a group's nodes, taking missing zone and stake labels from their hosts' labels."""
    host_label_keys = _labels_from_hosts(group, nodes.values())
    infos = []
    for name, pod in nodes.items():
        host_labels = labels_by_host.get(pod.host, {})
        infos.append(
            discovered_node(
                group,
                name,
                labels={
                    **{key: host_labels[key] for key in host_label_keys & host_labels.keys()},
                    **pod.labels,
                    **liveness_label(group, pod),
                },
                annotations=pod.annotations,
                host=pod.host,
                comes_back=pod.comes_back,
            )
        )
    return tuple(sorted(infos, key=natural_sort_key))
