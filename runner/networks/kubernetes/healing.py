"""``seatrial heal`` for a cluster: a dead run's agents undo its faults and are then removed.

A live run is left alone.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from runner.networks import hold
from runner.networks.base import NetworkError
from runner.networks.description import Network
from runner.networks.kubernetes import pods
from runner.networks.kubernetes.agents import Agents, state_of
from runner.networks.kubernetes.cluster import LEASES, PODS, ApiRefused, Cluster, Json
from runner.networks.kubernetes.hold import NAME, living


def heal(network: Network) -> Iterator[tuple[str, hold.Healed]]:
    """Yield the healing result for each host with an agent, then for the namespace.

    Raises NetworkError.
    """
    cluster, namespace = Cluster(str(network.place.get("context", ""))), str(network.place["namespace"])
    place = f"namespace {namespace}"
    lease = _lease(cluster, namespace)
    spec = (lease or {}).get("spec") or {}
    if spec.get("holderIdentity") and living(cluster, namespace, spec):
        run, _, owner = str(spec["holderIdentity"]).removeprefix("run ").partition(" of ")
        yield place, hold.Healed(holder={"run": run, "owner": owner, "since": spec.get("acquireTime")})
        return
    agents = Agents(
        cluster, network.place, run="heal", state=state_of(namespace), complaints=Path(os.devnull)
    )
    is_held = False
    for host in agents.take_over():
        healed = _healed(agents, host)
        is_held = is_held or healed.holder is not None or bool(healed.left)
        yield host, healed
    if is_held:
        return
    agents.remove()
    undone = []
    if lease is not None:
        version = lease["metadata"]["resourceVersion"]
        cluster.delete(LEASES, NAME, namespace, preconditions={"resourceVersion": version})
        undone.append(f"the namespace lock of {spec.get('holderIdentity') or 'an unknown run'}")
    yield place, hold.Healed((*undone, *_hastened(cluster, namespace)))


def _healed(agents: Agents, host: str) -> hold.Healed:
    try:
        return agents.heal(host)
    except (NetworkError, ValueError, AttributeError) as error:
        return hold.Healed(
            left=(f"the agent does not respond ({error}); it heals its faults when its lease expires",)
        )


def _lease(cluster: Cluster, namespace: str) -> Json | None:
    try:
        return cluster.get(LEASES, NAME, namespace)
    except ApiRefused as error:
        if error.status != 404:
            raise
        return None


def _hastened(cluster: Cluster, namespace: str) -> Iterator[str]:
    """Report pods in CrashLoopBackOff after kills, replacing those that have no data to lose."""
    for pod in map(pods.read, cluster.list(PODS, namespace)[0]):
        if pod.awaits_restart and pod.is_replaceable and not pod.keeps_data:
            cluster.renew(pod.name, namespace)
            yield f"{pod.name} was kept down: deleted the pod, so that its {pod.workload[0]} replaces it"
        elif pod.awaits_restart:
            yield f"{pod.name} was kept down: the cluster will restart it within five minutes"
