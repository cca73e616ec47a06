"""``seatrial heal`` for a cluster: a dead run's agents undo its faults and are then removed.

Its NetworkChaos resources are deleted too. A live run is left alone.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from faults.agent.host.state_folder import is_owned_within
from runner.networks.agents import state_directories
from runner.networks.base import NetworkError
from runner.networks.description import Group, Network
from runner.networks.kubernetes import pods
from runner.networks.kubernetes.agent_pods import RUN, AgentPods, state_of
from runner.networks.kubernetes.api_client import LEASES, PODS, ApiError, Cluster, Json
from runner.networks.kubernetes.chaos_mesh import ChaosResources
from runner.networks.kubernetes.namespace_lock import NAME, holder_is_alive


def heal(network: Network, within: Path | None = None) -> Iterator[tuple[str, state_directories.HealResult]]:
    """Yield the healing result for each host with an agent, for any NetworkChaos, then for the namespace.

    With ``within``, do nothing unless the namespace is locked by a run in that folder. Raises NetworkError.
    """
    if network.deploy and "namespace" not in network.place:
        return  # a namespace that Seatrial deployed is removed through its undo record instead
    cluster = Cluster(str(network.place.get("context", "")))
    namespace = str(network.place["namespace"])
    location = f"namespace {namespace}"
    # A run locks the namespace with a Kubernetes Lease, whose holder identifies the run.
    lease = cluster.find(LEASES, NAME, namespace)
    spec = (lease or {}).get("spec") or {}
    if within and not is_owned_within(spec.get("holderIdentity"), str(within)):
        return
    if spec.get("holderIdentity") and holder_is_alive(cluster, namespace, spec):
        yield (
            location,
            state_directories.HealResult(holder=_describe_holder(spec)),
        )  # a live run is left alone
        return
    agents = AgentPods(
        cluster, network.place, run="heal", state=state_of(namespace), complaints=Path(os.devnull)
    )
    is_held = has_faults = False
    for host in agents.take_over():
        healed = _heal_host(agents, host)
        is_held = is_held or healed.holder is not None
        has_faults = has_faults or bool(healed.left)
        yield host, healed
    if is_held:  # a run is still connected to an agent, so it is alive
        return
    chaos = _heal_chaos_mesh(cluster, namespace, lease, is_used=bool(network.place.get("mechanism")))
    if chaos.undone or chaos.left:
        yield f"Chaos Mesh in {location}", chaos
    # While faults may remain, keep the agents and the namespace's lock (the Lease).
    if has_faults or chaos.left:
        return
    agents.remove()
    yield location, _heal_namespace(cluster, namespace, lease, spec.get("holderIdentity"), network.groups)


def _describe_holder(lease_spec: Json) -> dict[str, Any]:
    """Return the run that holds a namespace's Lease, its owner, and the time at which it took the Lease."""
    # The holder's identity reads "run RUN of OWNER".
    run, _, owner = str(lease_spec["holderIdentity"]).removeprefix("run ").partition(" of ")
    return {"run": run, "owner": owner, "since": lease_spec.get("acquireTime")}


def _heal_namespace(
    cluster: Cluster, namespace: str, lease: Json | None, holder: str | None, groups: Sequence[Group]
) -> state_directories.HealResult:
    """Delete the Lease with which the dead run ``holder`` locked a namespace, and replace backed-off pods."""
    undone = []
    if lease is not None:
        version = lease["metadata"]["resourceVersion"]
        cluster.delete(LEASES, NAME, namespace, preconditions={"resourceVersion": version})
        undone.append(f"the namespace lock of {holder or 'an unknown run'}")
    replaced, still_down = _replace_backed_off_pods(cluster, namespace, groups)
    return state_directories.HealResult(undone=(*undone, *replaced), left=tuple(still_down))


def _heal_chaos_mesh(
    cluster: Cluster, namespace: str, lease: Json | None, *, is_used: bool
) -> state_directories.HealResult:
    """Delete the NetworkChaos resources of dead runs. A failure is reported as a leftover.

    ``is_used`` says whether the network names Chaos Mesh. A dead run may have used it regardless.
    """
    resources = ChaosResources(cluster, namespace)
    try:
        names = _leftover_chaos(resources, is_used=is_used)
        # A new run may have taken the expired lock while the hosts were healed, and created these.
        if names and cluster.find(LEASES, NAME, namespace) != lease:
            raise NetworkError("the namespace lock changed meanwhile; run 'seatrial heal' again")
        resources.remove_all(names)
    except NetworkError as error:
        return state_directories.HealResult(left=(f"Chaos Mesh faults ({error})",))
    return state_directories.HealResult(undone=tuple(f"NetworkChaos {name}" for name in sorted(names)))


def _leftover_chaos(resources: ChaosResources, *, is_used: bool) -> set[str]:
    """Return the names of the NetworkChaos resources that runs created. Raises NetworkError."""
    try:
        return resources.names(RUN)
    except ApiError as error:
        # Without the CRD there are none, and only networks that use Chaos Mesh need the permission.
        if error.status == 404 or (error.status == 403 and not is_used):
            return set()
        raise


def _heal_host(agents: AgentPods, host: str) -> state_directories.HealResult:
    """Heal one host. An agent that does not respond is reported as a leftover."""
    try:
        return agents.heal(host)
    except (NetworkError, ValueError, AttributeError) as error:
        return state_directories.HealResult(
            left=(f"the agent does not respond ({error}); it heals its faults when its lease expires",)
        )


def _replace_backed_off_pods(
    cluster: Cluster, namespace: str, groups: Sequence[Group]
) -> tuple[list[str], list[str]]:
    """Replace the pods that kills left in CrashLoopBackOff, unless they would lose data.

    Return the messages about the replaced pods, and about those that are still down.
    """
    replaced, still_down = [], []
    items, _ = cluster.list(PODS, namespace)
    for pod in map(pods.read, items):
        if not any(pods.matching([pod], group.find) for group in groups):
            continue
        if pod.awaits_restart and pod.is_replaceable and not pod.keeps_data:
            cluster.renew(pod.name, namespace)
            replaced.append(
                f"{pod.name} was kept down: deleted the pod, so that its {pod.workload_kind} replaces it"
            )
        elif pod.awaits_restart:
            still_down.append(f"{pod.name} is still down (the cluster will restart it within five minutes)")
        elif pod.wrong and not pod.leaving and any(count for count, _ in pod.exits.values()):
            still_down.append(f"{pod.name} is still down ({pod.wrong})")
    return replaced, still_down
