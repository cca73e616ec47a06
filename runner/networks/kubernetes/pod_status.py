"""Explains from a pod's status why it is not running: scheduling, image pull or crash loop."""

from __future__ import annotations

from typing import NamedTuple

from runner.networks.kubernetes.api_client import Json
from runner.networks.kubernetes.pods import CRASH_LOOP_BACKOFF, HELD, TERMINAL_PHASES

MAX_RESTARTS = 3
"""Restarts that count as a crash loop. A node may crash once or twice while its peers are not up yet."""
_STARTING = (None, "ContainerCreating", "PodInitializing")
_PULL_FAILED = ("ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName")


class Obstacle(NamedTuple):
    """Why a pod is not running. ``final``: waiting will not help. ``crashed``: a container that exited."""

    text: str
    final: bool = False
    crashed: str = ""


def obstacle(pod: Json) -> Obstacle | None:
    """Return why a pod is not running, according to its status, or None if nothing is wrong.

    The result is ``final`` if waiting will not help. Among the containers' problems, a final one is
    preferred.
    """
    status = pod.get("status", {})
    for condition in status.get("conditions", ()):
        if (condition["type"], condition["status"]) == ("PodScheduled", "False"):
            # Not final: an autoscaler or a finished trial may make room.
            return Obstacle(f"scheduling failed: {condition.get('message', condition.get('reason'))}")
    containers = [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]
    problems = filter(None, map(_container_obstacle, containers))
    problem = max(problems, key=lambda candidate: candidate.final, default=None)
    if status.get("phase") not in TERMINAL_PHASES:
        return problem
    # The pod has ended, so waiting will not help. Prefer its own explanation to that of a container.
    reason = status.get("message") or status.get("reason")
    if problem and not reason:
        return problem._replace(final=True)
    return Obstacle(str(reason or "the pod has ended"), final=True)


def _container_obstacle(container: Json) -> Obstacle | None:
    """Return why a container is not running, according to its status in the pod.

    Return None if it runs, is starting, or is deliberately kept from starting. The result is ``final`` if
    waiting will not help.
    """
    name, state = container["name"], container.get("state", {})
    waiting = state.get("waiting", {})
    # Seatrial keeps a container from starting by adding the invalid suffix ``HELD`` to its image name.
    if waiting.get("reason") == "InvalidImageName" and HELD in waiting.get("message", ""):
        return None
    reason = waiting.get("reason")
    detail = f"{reason}: {waiting['message']}" if waiting.get("message") else reason
    if reason in (*_PULL_FAILED, "ErrImagePull"):
        # A first ``ErrImagePull`` may be temporary, so it is not final.
        return Obstacle(
            f"image pull failed for {container['image']} ({detail})", final=reason in _PULL_FAILED
        )
    if crash := _crash_obstacle(container, waiting_reason=reason):
        return crash
    return None if reason in _STARTING else Obstacle(f"container '{name}' cannot start ({detail})")


def _crash_obstacle(container: Json, waiting_reason: str | None) -> Obstacle | None:
    """Describe the exit of a container that is down, if it failed or has restarted; otherwise return None.

    The result is ``final`` once the container has restarted ``MAX_RESTARTS`` times.
    """
    name, state = container["name"], container.get("state", {})
    last_exit = state.get("terminated") or container.get("lastState", {}).get("terminated", {})
    restarts = container.get("restartCount", 0)
    is_down = "running" not in state and not container.get("ready")
    has_crashed = last_exit.get("exitCode") or restarts
    if not (is_down and has_crashed):
        return None
    cause = last_exit.get("message") or last_exit.get("reason")
    text = f"container '{name}' exited with code {last_exit.get('exitCode')} ({cause})"
    if restarts or waiting_reason == CRASH_LOOP_BACKOFF:
        text = f"crash loop: {text}"
    return Obstacle(text, final=restarts >= MAX_RESTARTS, crashed=name)
