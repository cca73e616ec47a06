"""The exits of node containers, from successive pod statuses."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from runner.networks.container_exits import ContainerExit, ExitAudit
from runner.networks.kubernetes.pods import Pod
from runner.networks.kubernetes.probes import ProbeKills


class PodExits:
    """Reports each new exit to an audit. ``containers`` has the name of each node's container.

    None stands for a pod's only container. A pod with several is then left out, because it is ambiguous.
    """

    def __init__(
        self,
        audit: ExitAudit,
        pods: Mapping[str, Pod],
        containers: Mapping[str, str | None],
        kills: ProbeKills | None = None,
    ) -> None:
        self._audit, self._containers, self._kills = audit, containers, kills
        self._counted: dict[str, tuple[str, int]] = {}
        """Node → its pod's UID and the number of exits so far."""
        # Exits that happened before now are counted, but not reported.
        for node, pod in pods.items():
            exit_count, _ = self._exits(node, pod)
            self._counted[node] = pod.uid, exit_count

    @property
    def exited_nodes(self) -> list[str]:
        """The nodes whose container has exited in its current pod."""
        return [node for node, (_, count) in self._counted.items() if count]

    def update(self, node: str, pod: Pod) -> None:
        """Pass each exit of a node's container since the pod's previous status to the audit."""
        previous_uid, previous_count = self._counted[node]
        if previous_uid != pod.uid:  # a replacement pod counts its exits from zero
            self._audit.forget(node)
            previous_count = 0
        exit_count, last_code = self._exits(node, pod)
        self._counted[node] = pod.uid, max(previous_count, exit_count)
        for exit_number in range(previous_count + 1, exit_count + 1):
            is_last = exit_number == exit_count  # a status has the code and cause of only the last exit
            is_oom = is_last and self._container(node, pod) in pod.oom_killed
            self._audit.check(
                node, ContainerExit(last_code if is_last else None, is_requested=pod.leaving, is_oom=is_oom)
            )
            if self._kills and is_last and not is_oom:
                self._kills.check(node, pod, self._container(node, pod), last_code)

    def awaits_probe_kill(self, pod_of: Callable[[str], Pod]) -> bool:
        """Return whether a probe may be stopping a node, or may explain an exit that is not checked yet."""
        nodes = ((node, pod := pod_of(node), self._container(node, pod)) for node in self._counted)
        return self._kills is not None and self._kills.is_pending(nodes)

    def _exits(self, node: str, pod: Pod) -> tuple[int, int | None]:
        """Return the number of exits of a node's container, and its last exit code."""
        return pod.exits.get(self._container(node, pod), (0, None))

    def _container(self, node: str, pod: Pod) -> str:
        """Return the name of a node's container: the identified one, else the pod's only one, else ""."""
        return self._containers[node] or (next(iter(pod.exits)) if len(pod.exits) == 1 else "")
