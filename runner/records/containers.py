"""The typed failure of a deployment's container that is not a node."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

ContainerKind = Literal["init", "job", "one_shot", "sidecar", "service"]
TASKS: tuple[ContainerKind, ...] = ("init", "job", "one_shot")
"""The kinds of container that are meant to exit."""
Excuse = Literal["", "retried", "allowed"]


@dataclass(frozen=True)
class ContainerFailure:
    """The failures of one container, or a gap in watching them. ``at_s`` counts from the steady state."""

    cause: Literal["failed", "unwatched"]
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
    """Why the run can still hold: a later attempt succeeded, or ``deploy.may_fail`` names the container."""
    may_retry: bool = False
    """Whether the run ended before the task had succeeded or was given up."""
