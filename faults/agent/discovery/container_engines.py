"""Lookup of containers by name, through the host's Docker or Podman CLI.

The engine is used only to resolve names and to stop and restart containers. Their processes are found through
cgroups (``container_cgroups``).
"""

from __future__ import annotations

import json
import math
import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

ENGINES = ("docker", "podman")
_ID = re.compile(r"[0-9a-f]{64}")
_TIMEOUT_S = 5.0
_STATE = "{{.State.Status}} {{.State.ExitCode}} {{.RestartCount}} {{.State.StartedAt}}"


class ContainerInfo(NamedTuple):
    """An inspected container. ``client`` is the argv prefix of its engine's CLI."""

    id: str
    client: Sequence[str]
    log: str | None
    """The path of its log file, if it has one."""
    passing: bool
    """Whether it is removed when it ends (``--rm``)."""
    stop_s: float | None = None
    """Its stop timeout, if it sets one."""
    stop_signal: str = ""


def is_name(text: str) -> bool:
    """Return whether ``text`` is a container name rather than a full ID."""
    return not _ID.fullmatch(text)


def look_up(name: str) -> ContainerInfo:
    """Inspect the container that now has this name. Raises LookupError with the engines' errors."""
    errors = []
    for engine in ENGINES:
        client = [engine, *_endpoint(engine)]
        try:
            result = subprocess.run(
                [*client, "container", "inspect", name],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=_TIMEOUT_S,
                check=False,
            )
            if result.returncode == 0:
                return _parse_inspection(json.loads(result.stdout)[0], client)
            errors.append(f"{engine}: {_last_line(result.stderr)}")
        except FileNotFoundError:  # this engine is not installed
            continue
        except (OSError, subprocess.TimeoutExpired, ValueError, LookupError) as problem:
            errors.append(f"{engine}: {problem}")
    raise LookupError(
        f"no container {name}: {'; '.join(errors) or 'there is neither Docker nor Podman here'}"
    )


def stop_start_commands(container: ContainerInfo, name: str) -> dict[str, list[str]]:
    """Return the commands that stop a container, despite its restart policy, and restart it."""
    return lifecycle_commands(container.client, name)


def lifecycle_commands(client: Sequence[str], name: str) -> dict[str, list[str]]:
    """Return the commands that stop (``down``), restart (``back``) and inspect (``state``) a container."""
    # ``stop`` suspends a restart policy, but alone it sends SIGTERM to an instance that the policy has just
    # started. The resulting exit code could not be told from that of a crash.
    # In the script, "$0" is the container's name and "$@" is the ``client`` command.
    kill_and_stop = '"$@" kill "$0" >/dev/null 2>&1; exec "$@" stop --time 0 "$0"'
    return {
        "down": ["sh", "-c", kill_and_stop, name, *client],
        "back": [*client, "restart", "--time", "0", name],
        "state": [*client, "container", "inspect", "-f", _STATE, name],
    }


def stop_command(client: Sequence[str], name: str, timeout_s: float | None) -> list[str]:
    """Return the command for a graceful stop, by default with the container's own timeout."""
    return [*client, "stop", *(() if timeout_s is None else ("-t", str(math.ceil(timeout_s)))), name]


def _endpoint(engine: str) -> list[str]:
    """Return DOCKER_HOST as CLI arguments, since a later undo runs with a different environment."""
    host = os.environ.get("DOCKER_HOST")
    return ["-H", host] if engine == "docker" and host else []


def _parse_inspection(raw: Mapping[str, Any], client: Sequence[str]) -> ContainerInfo:
    config = raw.get("HostConfig") or {}
    log = raw.get("LogPath") or (config.get("LogConfig") or {}).get("Path")
    is_auto_removed = bool(config.get("AutoRemove"))
    settings = raw.get("Config") or {}
    stop_s, stop_signal = settings.get("StopTimeout"), str(settings.get("StopSignal") or "")
    return ContainerInfo(str(raw["Id"]), client, log or None, is_auto_removed, stop_s, stop_signal)


def _last_line(output: bytes) -> str:
    return (output.decode(errors="replace").strip().splitlines() or ["no output"])[-1]
