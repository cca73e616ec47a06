"""Access to Docker through the user's CLI, so its contexts, keys and DOCKER_HOST apply."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from runner.networks.base import NetworkError

COMMAND_TIMEOUT_S = 30.0
PROJECT, SERVICE, ONE_OFF = (f"com.docker.compose.{key}" for key in ("project", "service", "oneoff"))
"""The labels that Compose sets on its containers."""
HOOK = "com.docker.compose.hook"
"""The label of a container that runs a service's ``pre_start`` hook."""
_UNREACHABLE = re.compile(
    r"cannot connect|is the docker daemon running|no such host|connection refused|dial ", re.I
)


@dataclass(frozen=True)
class Mount:
    """A container's mount. ``source`` is a path on the engine's host; ``volume`` is "" for a bind mount."""

    source: str
    target: str
    volume: str
    writable: bool


@dataclass(frozen=True)
class Container:
    """A ``docker inspect`` result. ``state`` is running, paused, restarting, exited, created …"""

    id: str
    name: str
    labels: Mapping[str, str]
    state: str
    pid: int = 0
    """The PID of the main process on the engine's host; 0 if it is not running."""
    code: int = 0
    """The exit code."""
    shares: str = ""
    """The shared network namespace, ``host`` or ``container:ID``; empty if it has its own."""
    log: str = ""
    """The log file's path on the engine's host."""
    image: str = ""
    image_id: str = ""
    """The image digest, as shown by ``docker images --no-trunc``."""
    passing: bool = False
    """Whether the container is removed on exit (``--rm``)."""
    mounts: tuple[Mount, ...] = ()
    started_ns: int = 0
    """The Unix time of the last start, on the engine's clock."""
    restarts: int = 0
    """The number of starts by its restart policy."""
    is_unhealthy: bool = False
    """Whether it runs, and its health check has failed."""
    is_health_pending: bool = False
    """Whether it runs, and its last health check has not passed, but Docker has not given up yet."""
    stop_s: float | None = None
    """Its stop timeout, if it sets one; negative for no limit."""
    stop_signal: str = ""


class DockerEngine:
    """A Docker engine. ``host`` is the argument of ``docker -H``; empty uses the CLI's default."""

    def __init__(self, host: str = "") -> None:
        self.host = host

    def command(self, *arguments: str) -> list[str]:
        """Build a ``docker`` command line for this engine."""
        return ["docker", *(["-H", self.host] if self.host else []), *arguments]

    def run(self, *arguments: str, within_s: float = COMMAND_TIMEOUT_S) -> str:
        """Run a ``docker`` command and return its stdout. Raises NetworkError."""
        try:
            result = subprocess.run(
                self.command(*arguments),
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                errors="replace",
                timeout=within_s,
                check=False,
                process_group=0,  # Ctrl-C must not interrupt a change, or the removal that follows it
            )
        except FileNotFoundError:
            raise NetworkError(
                "the program 'docker' is missing: install Docker's client (Debian: docker.io)"
            ) from None
        except OSError as error:
            raise NetworkError(f"the program 'docker' cannot be run: {error.strerror}") from None
        except subprocess.TimeoutExpired:
            raise NetworkError(f"{self._description()} did not respond within {within_s:g} s") from None
        if result.returncode:
            raise self._error_from(result.stderr.strip())
        return result.stdout

    def containers(self, labels: Iterable[str] = ()) -> list[Container]:
        """List containers with these ``KEY=VALUE`` labels, running or not. Raises NetworkError."""
        filters = [option for label in labels for option in ("--filter", f"label={label}")]
        ids = self.run("ps", "--all", "--quiet", "--no-trunc", *filters).split()
        return self.inspect(ids)

    def inspect(self, ids: Sequence[str]) -> list[Container]:
        """Inspect containers by full ID or name, skipping any that no longer exist. Raises NetworkError."""
        if not ids:
            return []
        try:
            output = self.run("inspect", "--type", "container", *ids)
            return [_parse_container(inspected) for inspected in json.loads(output)]
        except NetworkError as error:
            if "no such" not in str(error).lower():
                raise
            # One missing container fails the whole command, so repeat it with those that still exist.
            existing_ids = set(self.run("ps", "--all", "--quiet", "--no-trunc").split())
            has_names = any(len(reference) != 64 for reference in ids)  # a full ID has 64 digits
            if has_names:
                existing_ids |= self.ids().keys()
            return self.inspect([reference for reference in ids if reference in existing_ids])

    def endpoint(self) -> str:
        """Return the endpoint, such as ``unix:///run/docker.sock``. Raises NetworkError."""
        return self.run("context", "inspect", "--format", "{{.Endpoints.docker.Host}}").strip()

    def ids(self) -> dict[str, str]:
        """Map every container's name to its ID with a single request. Raises NetworkError."""
        lines = self.run("ps", "--all", "--no-trunc", "--format", "{{.ID}} {{.Names}}").splitlines()
        ids_by_name: dict[str, str] = {}
        for container_id, names in (line.split(" ", 1) for line in lines):
            # Names with a slash are --link aliases.
            ids_by_name |= {name: container_id for name in names.split(",") if "/" not in name}
        return ids_by_name

    def _description(self) -> str:
        return f"the Docker engine {self.host}" if self.host else "the Docker engine"

    def _error_from(self, stderr: str) -> NetworkError:
        """Convert the stderr of a failed ``docker`` command to an error, with a remedy if one is known."""
        first_line = (stderr.splitlines() or ["no error output"])[0].rstrip(".")
        for prefix in ("Error response from daemon: ", "error during connect: "):
            first_line = first_line.removeprefix(prefix)
        if "permission denied" in stderr:
            remedy = "run as root, or as a member of the group docker"
            return NetworkError(f"no permission to use {self._description()}: {remedy}")
        if _UNREACHABLE.search(stderr):
            remedy = "check the endpoint with 'docker context ls', or set 'engine' in the network"
            return NetworkError(f"{self._description()} does not respond ({first_line}); {remedy}")
        return NetworkError(f"docker: {first_line}")


def _parse_container(inspected: Mapping[str, Any]) -> Container:
    """Build a Container from one object in the output of ``docker inspect``."""
    state = inspected["State"]
    network_mode = str(inspected["HostConfig"].get("NetworkMode", ""))
    started = state.get("StartedAt")
    health = (state.get("Health") or {}) if state["Status"] == "running" else {}
    is_starting_to_fail = health.get("Status") == "healthy" and bool(health.get("FailingStreak"))
    return Container(
        id=inspected["Id"],
        name=inspected["Name"].lstrip("/"),
        labels=inspected["Config"].get("Labels") or {},
        state=state["Status"],
        pid=state.get("Pid", 0),
        code=state.get("ExitCode", 0),
        shares=network_mode if network_mode == "host" or network_mode.startswith("container:") else "",
        log=inspected.get("LogPath", ""),
        image=inspected["Config"].get("Image", ""),
        image_id=inspected.get("Image", ""),
        started_ns=int(datetime.fromisoformat(started).timestamp() * 1e9) if started else 0,
        stop_s=inspected["Config"].get("StopTimeout"),
        stop_signal=str(inspected["Config"].get("StopSignal") or ""),
        restarts=inspected.get("RestartCount", 0),
        is_unhealthy=health.get("Status") == "unhealthy",
        is_health_pending=health.get("Status") == "starting" or is_starting_to_fail,
        passing=bool(inspected["HostConfig"].get("AutoRemove")),  # started with ``--rm``
        mounts=tuple(
            Mount(mount["Source"], mount["Destination"], mount.get("Name", ""), mount["RW"])
            for mount in inspected.get("Mounts") or ()
            if mount.get("Source")
        ),
    )
