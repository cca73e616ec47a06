"""Data types for a node's specification, desired state and current state."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import Any, NamedTuple, Optional, Union

from faults.agent import lab_network
from faults.agent.discovery import location
from faults.agent.discovery.restart_records import RestartRecord
from faults.agent.disks.volumes import read_disk
from faults.agent.event_loop import Timer
from faults.agent.kernel.signal_tasks import Task, TerminateTask
from faults.agent.protocol.ports import Ports, read_ports
from faults.agent.protocol.request_fields import mapping_field, string_field, string_mapping_field

RUNNING, PAUSED, DOWN = "running", "paused", "down"
STOP_S = 10.0
"""The stop timeout of a node whose group and platform set none."""
LONGEST_STOP_S = 3600.0
"""The stop timeout on a platform that would wait forever."""
_PLATFORM_DELAY_S = 5.0

File = tuple[str, int, int]
"""A file's path, size and modification time."""

Emit = Callable[..., None]
"""A function that emits an event, given its name and fields."""


Location = Union[lab_network.LabLocation, location.NodeLocation]
"""A node's network namespace and addresses, either created in the lab or discovered."""

_NOTHING: Mapping[str, Any] = MappingProxyType({})

Awaited = Callable[[Optional[int], Optional[str]], None]
"""A one-shot callback for an external start: (pid, None), (None, error), or both None if cancelled."""


class QueuedCommand(NamedTuple):
    """A queued host command that stops or starts a node.

    It runs only if ``wanted()`` is still true at its turn. ``ended`` then receives the error, or None.
    """

    argv: Sequence[str]
    wanted: Callable[[], bool]
    ended: Callable[[str | None], None]
    printed: Callable[[str], None] | None = None
    """Receives the last line of output first, if the command succeeded."""
    delegate: Callable[[], None] | None = None
    """Asks the runner to perform the command, instead of running ``argv``."""
    within_s: float | None = None


class PendingReplacement(NamedTuple):
    """A replacement that the runner is performing, and the callback that resumes the node's start."""

    version: str | None
    wiped_at: float | None
    resume: Callable[[], None]


class DesiredState(NamedTuple):
    """The desired state of a node's processes. ``version`` None means the node's initial version."""

    status: str = RUNNING
    signal: str = "kill"
    wipe: bool = False
    version: str | None = None
    disk: Sequence[Mapping[str, Any]] = ()
    """The operations to perform on the data directory once the node is down."""


class Program(NamedTuple):
    """A node's command, environment and configuration.

    As an alternative version, it overrides the node's command, and ``env`` and ``config`` key by key.
    """

    run: Sequence[str] = ()
    env: Mapping[str, str] = _NOTHING
    config: Mapping[str, Any] = _NOTHING


class Spec(NamedTuple):
    """A node's specification in the requests ``create``, ``describe`` and ``attach``.

    ``run``, ``env``, ``cwd`` and ``log`` describe its command. With a ``spawner``, that fork server starts
    the node instead, and receives ``config``. ``restarts`` is ``always`` if the agent restarts the node when
    it exits, and otherwise ``never``. ``files`` maps paths in the folder ``data`` to texts to write.

    ``stop_s`` and ``stop_signal`` default to the request's ``platform_stop_s`` and ``platform_stop_signal``,
    which the agent reads itself for a unit or a named container. ``stop_signal`` is what ``term`` stands for;
    if the request sets it, ``stop`` is not used.
    """

    name: str
    run: Sequence[str]
    env: Mapping[str, str]
    cwd: str | None
    log: str | None
    restarts: str
    data: str | None
    spawner: str | None
    config: Mapping[str, Any]
    files: Mapping[str, str]
    version: str | None = None
    """The name of the node's initial version."""
    versions: Mapping[str, Program] = _NOTHING
    back: Sequence[str] = ()
    """The host command that starts an attached node after it was kept down."""
    down: Sequence[str] = ()
    """The host command that prevents the node's supervisor from restarting it."""
    supervised: bool = False
    """Whether an external supervisor restarts the node."""
    disk: Mapping[str, Any] | None = None
    """Settings of a dedicated file system for the data directory: ``bytes``, ``slow``."""
    kept: str | None = None
    """A copy of the data directory after set-up, which is restored when a wiped node starts."""
    ports: Ports = _NOTHING
    intercept: bool = False
    """Whether the node's ``fsync`` and ``rename`` calls pass through the agent."""
    replaceable: bool = False
    """Whether the runner performs wipes and upgrades, by replacing the node's container."""
    state: Sequence[str] = ()
    """The host command that prints the node's ``SupervisorState``."""
    runner_starts: str | None = None
    """The starts that the runner performs instead of ``back``: each container's ``first``, or ``all``."""
    container: str | None = None
    """The container of a pod whose exits are the node's. Faults still apply to the whole pod."""
    stop_s: float = STOP_S
    """The time from a fault's signal until SIGKILL."""
    has_watchdog: bool = False
    stop: Sequence[str] = ()
    """The host command with which the node's platform stops it gracefully."""
    runner_stops: bool = False
    """Whether a graceful stop begins with the runner, which performs it or runs its hooks."""
    stop_hooks_s: float = 0.0
    """The longest time for the runner's hooks, if ``stop_s`` counts only from their end."""
    success_codes: Sequence[int] = ()
    """Further exit codes that the platform accepts from a stop; 128 + n for the signal n."""
    stop_signal: int | None = None
    stop_margin_s: float = 0.0
    """The time after ``stop_s`` in which SIGKILL is left to the platform. Its hook may take as long again."""

    def program(self, version: str | None) -> Program:
        """Return the program of a version, or the initial program for None."""
        overrides = self.versions[version] if version is not None else Program()
        return Program(
            overrides.run or self.run, {**self.env, **overrides.env}, {**self.config, **overrides.config}
        )


class Node:
    """The runtime state of a local or attached node."""

    __slots__ = (
        "absent",
        "back_off",
        "command",
        "command_queue",
        "delegated",
        "desired",
        "down_reported",
        "ended_at",
        "exec_callback",
        "exit_count",
        "failed_before_exec",
        "has_written_data",
        "is_counter_lost",
        "is_exit_expected",
        "is_new",
        "is_replacement_due",
        "is_start_interrupted",
        "known",
        "location",
        "log_size_at_start",
        "needs_setup_files",
        "on_external_start",
        "on_stop_exit",
        "outside_files",
        "pid",
        "pidfd",
        "provided_files",
        "released_at",
        "replacement",
        "restart_offset",
        "restart_record",
        "settled_at",
        "spec",
        "start_requested",
        "started_at",
        "starting",
        "supervisor",
        "supervisor_s",
        "task",
        "timer",
        "version",
        "wipe_due",
    )  # fmt: skip

    def __init__(self, spec: Spec, place: Location) -> None:
        """Create the state of a node that has not started. ``place`` has its namespace and addresses."""
        self.spec = spec
        self.location: Location = place
        self.known: dict[int, int] = {}
        """An attached node's processes at the last scan (PID → start time)."""
        self.restart_record: RestartRecord | None = None
        """The restart details of an attached node. None for local and externally restarted nodes."""
        self.on_external_start: Awaited | None = None
        """The callback for a pending external start."""
        self.supervisor: int | None = None
        """The PID of the process that started an attached node and may restart it, if still alive."""
        self.command = ""
        """The command line with which the supervisor started the node."""
        self.supervisor_s: float | None = None
        """The supervisor's most recent restart delay, or None if it has never restarted the node."""
        self.ended_at: float | None = None
        """The exit time of the main process. Cleared when a new process is reported as started."""
        self.exit_count = 0
        """How many exits of its main process the agent has seen."""
        self.restart_offset: int | None = None
        """The supervisor's restart counter minus ``exit_count``; None without such a counter."""
        self.is_counter_lost = False
        """Whether the start command (``back``) reset a restart counter that may have shown a failed start."""
        self.command_queue: list[QueuedCommand] = []
        """The queue of host commands. The first is in progress."""
        self.desired = DesiredState()
        self.start_requested = False
        """Whether a start was requested, and no permanent stop since."""
        self.starting = False
        self.exec_callback: Callable[[], None] | None = None
        """The callback for when the new process has called exec or has failed before exec."""
        self.pid: int | None = None
        self.pidfd: int | None = None
        self.task: Task | None = None
        self.on_stop_exit: Callable[[int, int | None], None] | None = None
        """During a graceful stop, the callback for the main process's PID and exit code."""
        self.timer: Timer | None = None
        self.started_at = 0.0
        self.settled_at = 0.0
        """The time at which the node last reached its desired state."""
        self.back_off = 0
        """The number of automatic restarts in quick succession, which lengthens the next restart delay."""
        self.is_exit_expected = False
        """Whether the agent is terminating the current process, so that its exit is expected."""
        self.released_at = 0.0
        """When the agent last killed or released the node's processes. Their exits are not crashes."""
        self.failed_before_exec = False
        """Whether the process failed before exec, so that its exit is not reported."""
        self.down_reported = False
        """Whether the ``down`` event was emitted for the current ``down`` condition."""
        self.version: str | None = None
        """The name of the most recently started version, or None if it has no name."""
        self.log_size_at_start: int | None = None
        """The log's size in bytes when the agent last started the node."""
        self.provided_files: frozenset[File] = frozenset()
        """The files in the data directory that the node did not write itself."""
        self.has_written_data = False
        """Whether the node has ever written to its data directory."""
        self.outside_files: tuple[str, ...] = ()
        """The files outside the data directory that the node had open for writing."""
        self.absent = False
        """Whether a replaceable node has not been created yet."""
        self.is_replacement_due = False
        self.wipe_due: float | None = None
        """When a replaceable node went down for a wipe, which its next replacement performs."""
        self.replacement: PendingReplacement | None = None
        self.is_new = False
        """Whether the container is a replacement whose first start has not been completed."""
        self.delegated: Callable[[str | None], None] | None = None
        """The callback for the result of the command that the runner is performing."""
        self.is_start_interrupted = False
        """Whether the node was terminated since the runner was last asked to start it."""
        self.needs_setup_files = False
        """Whether the data directory was wiped and its set-up files are not restored yet."""

    @property
    def name(self) -> str:
        """The node's name."""
        return self.spec.name

    def program(self) -> Program:
        """Return the program of the desired version, and record it as the running one."""
        self.version = self.desired.version or self.spec.version
        return self.spec.program(self.desired.version)

    @property
    def startable(self) -> bool:
        """Whether the agent can start the node: by forking it, or with its start command (``spec.back``)."""
        return self.forked or bool(self.spec.back)

    @property
    def forked(self) -> bool:
        """Whether the agent itself forks the node's main process.

        It does for a local node, and for a discovered one that has a ``run`` command.
        """
        return not self.location.is_discovered or bool(self.spec.run)

    @property
    def must_stop(self) -> bool:
        """Whether the node must be down or is being terminated."""
        return self.desired.status == DOWN or isinstance(self.task, TerminateTask)


def read_spec(raw: Mapping[str, Any]) -> Spec:
    """Parse a node's specification. Raises KeyError for a missing field, ValueError for a bad value."""
    name = raw["name"]
    restarts = raw.get("restarts") or "never"
    if not isinstance(name, str) or not name or name.startswith("@"):
        raise ValueError(f"{name!r} is not a valid node name")
    if restarts not in ("never", "always"):
        raise ValueError(f"{name}: 'restarts' must be 'never' or 'always', not {restarts!r}")
    has_own_timeout = raw.get("stop_s") is not None
    stop_s = _stop_timeout_s(raw.get("stop_s" if has_own_timeout else "platform_stop_s"))
    return Spec(
        name=name,
        run=tuple(map(str, raw.get("run") or ())),
        env=read_env(raw),
        cwd=string_field(raw, "cwd"),
        log=string_field(raw, "log"),
        restarts=restarts,
        data=string_field(raw, "data"),
        spawner=string_field(raw, "spawner"),
        config=mapping_field(raw, "config"),
        files=string_mapping_field(raw, "files"),
        version=string_field(raw, "version"),
        versions={str(key): _read_version(value) for key, value in (raw.get("versions") or {}).items()},
        back=tuple(map(str, raw.get("back") or ())),
        down=tuple(map(str, raw.get("down") or ())),
        state=tuple(map(str, raw.get("state") or ())),
        container=string_field(raw, "container"),
        supervised=bool(raw.get("supervised")),
        disk=read_disk(raw.get("disk")),
        kept=string_field(raw, "kept"),
        ports=read_ports(name, raw.get("ports")),
        replaceable=bool(raw.get("replaceable")),
        runner_starts=string_field(raw, "runner_starts"),
        intercept=bool(raw.get("intercept")),
        has_watchdog=bool(raw.get("has_watchdog")),
        stop_s=stop_s,
        stop=tuple(map(str, raw.get("stop") or ())),
        runner_stops=bool(raw.get("runner_stops")),
        stop_hooks_s=0.0 if has_own_timeout else float(raw.get("stop_hooks_s") or 0),
        success_codes=tuple(map(int, raw.get("success_codes") or ())),
        stop_signal=_stop_signal(raw),
        stop_margin_s=0.0 if has_own_timeout else stop_s + _PLATFORM_DELAY_S,
    )


def _stop_signal(raw: Mapping[str, Any]) -> int | None:
    if own := string_field(raw, "stop_signal"):
        return signal_number(own)
    text = string_field(raw, "platform_stop_signal") or ""
    with contextlib.suppress(ValueError):  # such as RTMIN+3, which only the platform has to understand
        return int(signal.Signals(int(text))) if text.isdecimal() else signal_number(text)
    return None


def _stop_timeout_s(seconds: Any) -> float:
    """Parse ``stop_s``, which is negative for a platform without a limit."""
    return STOP_S if seconds is None else LONGEST_STOP_S if float(seconds) < 0 else float(seconds)


def _read_version(raw: Mapping[str, Any]) -> Program:
    """Parse the overrides of a version. Its environment is later merged into the node's."""
    env = {str(key): str(value) for key, value in (raw.get("env") or {}).items()}
    return Program(tuple(map(str, raw.get("run") or ())), env, mapping_field(raw, "config"))


def read_env(raw: Mapping[str, Any]) -> dict[str, str]:
    """Parse a program's environment. PATH defaults to the agent's PATH."""
    declared = {str(key): str(value) for key, value in (raw.get("env") or {}).items()}
    return {"PATH": os.environ.get("PATH", os.defpath), **declared}


def signal_number(name: str) -> int:
    """Return the number of a signal name such as ``kill`` or ``TERM``. Raises ValueError."""
    try:
        return int(signal.Signals[f"SIG{name.upper().removeprefix('SIG')}"])
    except KeyError:
        raise ValueError(f"there is no signal {name!r}") from None
