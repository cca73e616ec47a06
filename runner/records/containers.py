"""The typed failure of a deployment's container that is not a node."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

ContainerKind = Literal["init", "job", "one_shot", "sidecar", "service"]
TASKS: tuple[ContainerKind, ...] = ("init", "job", "one_shot")
"""The kinds of container that are meant to exit."""
Excuse = Literal["", "retried", "allowed", "long_running"]


@dataclass(frozen=True)
class ContainerFailure:
    """A container that failed or did not finish, or a gap in watching. ``at_s`` is from the steady state."""

    cause: Literal["failed", "unfinished", "unwatched"]
    at_s: float
    text: str
    name: str = ""
    """The Compose service, or the container in its pod."""
    owner: str = ""
    """The Kubernetes workload."""
    kind: ContainerKind | Literal[""] = ""
    code: int | None = None
    """The first exit code; None if the container did not start, or if the code is unknown."""
    excuse: Excuse = ""
    """Why the run can still hold: a later attempt succeeded, ``deploy.may_fail`` names the container, or it
    is unfinished but need not be a task."""
    may_retry: bool = False
    """Whether the run ended before the task had succeeded or was given up. A gate ignores a failure between
    two attempts only in an interrupted trial. A task that an aborted run could not wait for makes an ordinary
    inconclusive trial."""
