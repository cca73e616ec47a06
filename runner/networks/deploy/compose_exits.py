"""Feeds the container ledger with the exits of a Compose project's containers that are not nodes."""

from __future__ import annotations

import json
import re
import subprocess
import threading
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from runner.networks.deploy import ledger
from runner.networks.deploy.compose_model import Model, restart_policy, service_of
from runner.networks.docker.engine import HOOK, PROJECT, Container, DockerEngine
from runner.records.containers import TASKS, ContainerKind

EVENT_WITHIN_S = 10.0
"""How long the event of an exit that ``docker inspect`` shows is awaited."""
RECONNECT_S = 0.5
_SIGKILL = 137
_ALWAYS = ("always", "unless-stopped")
"""The restart policies of containers that must keep running, whatever their exit code."""
_TOGETHER_NS = 5 * 10**9
"""The longest time between the exit of a PID namespace's owner and the exits that it causes."""
_AMBIGUOUS = (
    "if it must finish, give it 'restart: \"no\"'; if not, a restart policy, a port or a health check"
)


class _Exit(NamedTuple):
    container: str
    labels: Mapping[str, str]
    name: str
    code: int | None
    at_ns: int


def start_of(container: Container) -> ledger.Container:
    """Return the ledger's entry for Compose's start of a container, which includes its hooks."""
    return ledger.Container(service_of(container.labels), kind="init", instance=f"{container.name} start")


def stop_of(container: Container) -> ledger.Container:
    """Return the ledger's entry for the ``pre_stop`` hooks of a container."""
    return ledger.Container(service_of(container.labels), kind="init", instance=f"{container.name} stop")


class ExitRecorder:
    """Records exits from ``docker events``, and checks with ``docker inspect`` that none is missing.

    ``nodes`` are container names. ``output`` returns a container's last line of output, given its ID and the
    time of its exit.
    """

    def __init__(
        self,
        model: Model,
        nodes: Collection[str],
        container_ledger: ledger.ContainerLedger,
        output: Callable[[str, int], str],
    ) -> None:
        self._services = model["services"]
        self._nodes = nodes
        self._ledger = container_ledger
        self._output = output
        self._changed = threading.Condition()
        self._handled_events: set[tuple[str, str, int]] = set()
        self._exit_counts: Counter[str] = Counter()
        self._stopped: set[str] = set()
        """The containers whose last event is an exit."""
        self._retired: set[str] = set()
        self._restarting: set[str] = set()
        self._last_output: dict[str, str] = {}
        self._node_exits: list[tuple[str, int]] = []
        self._killed: list[_Exit] = []
        """Exits by SIGKILL in a node's PID namespace. The kernel sends it when the node exits."""

    def read(self, line: bytes) -> None:
        """Record a container's start or exit from one line of ``docker events``, in JSON.

        Replayed events, other output, and containers that Seatrial is removing (retired) are ignored.
        """
        try:
            event = json.loads(line)
            labels = event["Actor"]["Attributes"]
            container, action, at_ns = event["Actor"]["ID"], event["Action"], event["timeNano"]
            key = container, action, at_ns
        except ValueError, LookupError, TypeError:
            return
        with self._changed:
            if key in self._handled_events or container in self._retired:
                return
            self._handled_events.add(key)
            if action == "start":
                self._stopped.discard(container)
            elif action == "die":
                code = str(labels.get("exitCode", ""))
                name = labels.get("name", "")
                self._record(_Exit(container, labels, name, int(code) if code.isdecimal() else None, at_ns))
            self._changed.notify_all()

    def audit(self, containers: Sequence[Container], *, within_s: float = EVENT_WITHIN_S) -> None:
        """Check that every exit shown by these inspected containers is recorded; nodes are left out.

        Wait up to ``within_s`` for the missing Docker events. Then record an exit from the inspected state,
        or a gap in the ledger if the container was restarted and its exit is unknown.
        """
        with self._changed:
            non_nodes = [
                container
                for container in containers
                if container.name not in self._nodes and container.id not in self._retired
            ]
            self._changed.wait_for(lambda: not any(map(self._has_unrecorded_exit, non_nodes)), within_s)
            for container in non_nodes:
                # A container that never ran but has an exit code could not be started by the engine.
                if container.state == "created" and container.code:
                    self._ledger.failed(
                        self._ledger_entry(container.labels, container.id), code=None, text="it cannot start"
                    )
                elif self._has_unrecorded_exit(container) and container.state != "running":
                    self._record(
                        _Exit(container.id, container.labels, container.name, container.code, at_ns=0)
                    )
                # If an exit is still missing, a restart has overwritten the state that described it.
                if self._has_unrecorded_exit(container):
                    self._ledger.gap(f"Docker restarted {container.name}, but did not report why")

    def retire(self, containers: Sequence[Container]) -> None:
        """Record the exits so far of containers that Seatrial is about to remove, and ignore later ones."""
        self.audit(containers)
        with self._changed:
            self._retired.update(container.id for container in containers)

    def expect_exit(self, container: Container) -> None:
        """Ignore the next exit of a container that Seatrial is about to restart."""
        with self._changed:
            self._restarting.add(container.id)

    def record_failed_start(self, containers: Sequence[Container], error: str) -> None:
        """Record an error of Compose that no exit explains, such as a failed hook or health check.

        It counts only if it names a running container or its service: other errors are the engine's.
        """
        error_words = set(re.findall(r"[\w.-]+", error))
        for container in containers:
            if container.state == "running" and {container.name, service_of(container.labels)} & error_words:
                self._ledger.failed(start_of(container), code=None, text=error)

    def finish(
        self, containers: Sequence[Container], *, within_s: float = EVENT_WITHIN_S, is_cut_short: bool = False
    ) -> None:
        """Complete the ledger at the end of the run: record missed exits, bad health and unexplained kills.

        ``is_cut_short`` means that the run was aborted before pending health checks could pass. ``within_s``
        limits each wait for Docker events that are still on their way.
        """
        self.audit(containers, within_s=within_s)
        for container in containers:
            if (container.is_unhealthy or container.is_health_pending) and container.name not in self._nodes:
                self._record_bad_health(container, is_cut_short=is_cut_short)
        self._report_unexplained_kills(within_s)

    def _record_bad_health(self, container: Container, *, is_cut_short: bool) -> None:
        """Record a failure for a container whose health check has failed or is still pending.

        If the run was aborted (``is_cut_short``), a pending check might still have passed on a retry.
        """
        entry = self._ledger_entry(container.labels, container.id)
        if entry.kind == "one_shot":
            # A container with a health check is a service, even without a restart policy.
            entry = replace(entry, kind="service")
        text = "it is unhealthy" if container.is_unhealthy else "its health check has not passed"
        may_retry = is_cut_short and container.is_health_pending
        self._ledger.failed(entry, code=None, text=text, may_retry=may_retry)

    def _report_unexplained_kills(self, within_s: float) -> None:
        """Report the containers that got SIGKILL in a node's PID namespace although that node did not exit.

        When a node exits, the kernel kills the other containers in its PID namespace, which is no failure of
        theirs. Docker may report the node's exit later than theirs, so wait up to ``within_s`` for it.
        """
        with self._changed:
            self._changed.wait_for(lambda: all(map(self._died_with_node, self._killed)), within_s)
            for container_exit in self._killed:
                if not self._died_with_node(container_exit):
                    self._report(container_exit)

    def record_unfinished(self, container: Container, *, is_task: bool, is_cut_short: bool) -> None:
        """Record in the ledger that a container still runs at the end of the run.

        ``is_task`` means that it is declared to finish; otherwise it may be a long-running service.
        ``is_cut_short`` means that the run was aborted while it waited for the container.
        """
        entry = self._ledger_entry(container.labels, container.id)
        if is_task or is_cut_short:
            self._ledger.unfinished(replace(entry, kind="one_shot"), is_cut_short=is_cut_short)
        else:
            self._ledger.unfinished(replace(entry, kind="service"), _AMBIGUOUS)

    def _has_unrecorded_exit(self, container: Container) -> bool:
        """Return whether a container's inspected state implies an exit that has not been recorded.

        Either it has exited without an event, or Docker counts more restarts than there are recorded exits.
        """
        has_exited = container.state in ("exited", "dead") and container.id not in self._stopped
        return has_exited or self._exit_counts[container.id] < container.restarts

    def _record(self, container_exit: _Exit) -> None:
        """Count an exit. Report it unless it is a node's, or a SIGKILL that a node's exit may explain."""
        self._exit_counts[container_exit.container] += 1
        self._stopped.add(container_exit.container)
        if container_exit.name in self._nodes:
            self._node_exits.append((service_of(container_exit.labels), container_exit.at_ns))
        elif container_exit.container in self._restarting:
            self._restarting.remove(container_exit.container)
        elif container_exit.code == _SIGKILL and self._pid_namespace_owner(container_exit):
            self._killed.append(container_exit)
        else:
            self._report(container_exit)

    def _pid_namespace_owner(self, container_exit: _Exit) -> str:
        """Return the service whose PID namespace the exited container shared, or an empty string."""
        service = self._services.get(service_of(container_exit.labels), {})
        _, _, owner = service.get("pid", "").partition("service:")  # the setting is ``pid: service:NAME``
        return str(owner)

    def _died_with_node(self, container_exit: _Exit) -> bool:
        """Return whether the node that owns the container's PID namespace exited at about the same time."""
        owner = self._pid_namespace_owner(container_exit)
        return any(
            service == owner and abs(node_exit_ns - container_exit.at_ns) < _TOGETHER_NS
            for service, node_exit_ns in self._node_exits
        )

    def _report(self, container_exit: _Exit) -> None:
        """Enter an exit in the ledger, as a success or as a failure with the container's last output."""
        entry = self._ledger_entry(container_exit.labels, container_exit.container)
        policy = restart_policy(self._services.get(entry.name, {}))
        # Even exit code 0 is a failure for a service that must keep running.
        if container_exit.code == 0 and (entry.kind in TASKS or policy not in _ALWAYS):
            self._ledger.succeeded(entry)
            return
        # The output is fetched only once, so that a crash loop costs no further requests.
        if container_exit.container not in self._last_output:
            self._last_output[container_exit.container] = self._output(
                container_exit.container, container_exit.at_ns
            )
        # Docker runs a failed task again if it has a restart policy.
        may_retry = entry.kind == "one_shot" and policy != "no"
        self._ledger.failed(
            entry,
            code=container_exit.code,
            text=self._last_output[container_exit.container],
            may_retry=may_retry,
        )

    def _ledger_entry(self, labels: Mapping[str, str], container: str) -> ledger.Container:
        """Return the ledger's entry for a container.

        The entry includes the container's ID, so that the success of a replacement does not count as a retry.
        """
        service_name = service_of(labels)
        service = self._services.get(service_name, {})
        kind: ContainerKind
        if HOOK in labels:
            kind = "init"
        elif (
            service.get("network_mode", "").startswith("service:") and restart_policy(service) != "on-failure"
        ):
            kind = "sidecar"  # it is in another service's network namespace, and is not a retried task
        elif restart_policy(service) in _ALWAYS:
            kind = "service"
        else:
            kind = "one_shot"
        return ledger.Container(service_name, kind, container)


class ProjectEvents:
    """A thread that passes each start and exit in a project to ``read``, some of them more than once."""

    def __init__(self, engine: DockerEngine, project: str, read: Callable[[bytes], None]) -> None:
        filters = ("type=container", f"label={PROJECT}={project}", "event=start", "event=die")
        # ``--since 1`` (a Unix time) replays the project's whole history, which is short because the project
        # is new. So no event is missed while the client connects.
        options = [
            "--since",
            "1",
            "--format",
            "{{json .}}",
            *(f"--filter={event_filter}" for event_filter in filters),
        ]
        self._argv, self._read = engine.command("events", *options), read
        self._lock, self._ended = threading.Lock(), threading.Event()
        self._client: subprocess.Popen[bytes] | None = None
        self._thread = threading.Thread(target=self._run, name="project events", daemon=True)
        self._thread.start()

    def end(self) -> None:
        """Stop the client and join the thread. Idempotent."""
        with self._lock:
            self._ended.set()
            if self._client is not None and self._client.stdin is not None:
                self._client.stdin.close()  # the ``_UNTIL_EOF`` wrapper then kills the client
        self._thread.join()

    def _run(self) -> None:
        """Read ``docker events``, and restart that client whenever it exits, until ``end`` is called."""
        while True:
            with self._lock, suppress(OSError):  # the audit finds the exits that were missed
                if self._ended.is_set():
                    return
                self._client = None
                self._client = subprocess.Popen(
                    [*_UNTIL_EOF, *self._argv],
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, process_group=0,
                )  # fmt: skip
            if self._client is not None:
                with self._client as client:
                    for line in client.stdout or ():
                        self._read(line)
            self._ended.wait(RECONNECT_S)


_UNTIL_EOF = ("/bin/sh", "-c", '{ "$@"; kill -KILL 0; } </dev/null & read ended; kill -KILL 0', "sh")
"""Runs a command until it exits or stdin is closed, so that it does not outlive a killed runner."""
