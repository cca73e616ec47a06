"""The rule for a deployment's containers that are not nodes, for all drivers.

Every container is accounted for from the deployment to the teardown. A failure, a task without a result, or
a gap in watching prevents *held*. There are two excuses: a later attempt of the same task succeeded, or the
scenario allows the container to fail. A restart alone is no excuse. An unfinished container that may be
meant to keep running is a warning.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from runner.networks.deploy.config import Deploy
from runner.records.blind_spots import Incident
from runner.records.containers import TASKS, ContainerFailure, Excuse
from runner.records.events.nodes import ContainerEvent, ContainerGapEvent

REMEDIES = {
    "failed": "fix the failed container (see the run's logs folder), or list it in 'deploy.may_fail'",
    "unfinished": "raise 'deploy.within', or list a task that is meant to keep running in 'deploy.may_fail'",
    "unwatched": "check the connection to the container runtime or the cluster, and repeat the run",
}
_LABELS = {
    "init": "init container",
    "job": "Job container",
    "one_shot": "one-shot service",
    "sidecar": "sidecar",
    "service": "long-running container",
}
_EXCUSES = {
    "": "",
    "retried": "; a later attempt succeeded",
    "allowed": "; allowed by 'deploy.may_fail'",
    "long_running": "",
}


def container_failures(
    events: Iterable[ContainerEvent | ContainerGapEvent], deploy: Deploy | None, zero: float | None
) -> tuple[ContainerFailure, ...]:
    """Return one entry per failed or unfinished container, then the first gap in watching them.

    ``zero`` is the time of the steady state, or None if it was never reached.
    """
    events_by_container: dict[tuple[str, str], list[ContainerEvent]] = {}
    gaps: list[ContainerFailure] = []
    for event in events:
        if event["event"] == "container":
            events_by_container.setdefault((event["instance"], event["name"]), []).append(event)
        elif event["event"] == "container_gap":
            text = f"a container's failure may have been missed {_when(event['t'], zero)}: {event['text']}"
            gaps.append(ContainerFailure("unwatched", event["t"] - (zero or 0.0), text))
    failures = [
        _failure(container_events, deploy, zero)
        for container_events in events_by_container.values()
        if any(container_event["failed"] for container_event in container_events)
    ]
    return (*failures, *gaps[:1])


def unexcused(failures: Iterable[ContainerFailure]) -> tuple[ContainerFailure, ...]:
    """Return the failures that prevent *held* and *launch*."""
    return tuple(failure for failure in failures if not failure.excuse)


def excused_incidents(failures: Iterable[ContainerFailure]) -> Iterator[Incident]:
    """Yield the excused failures as incidents, which reports show as warnings."""
    return (Incident("container", failure.at_s, (), failure.text) for failure in failures if failure.excuse)


def _failure(
    events: Sequence[ContainerEvent], deploy: Deploy | None, steady_at: float | None
) -> ContainerFailure:
    """Summarize one container's events as its first failure, with an excuse if one applies.

    An excuse is a reason why the run can still hold: the container is a task whose last attempt succeeded, or
    the scenario allows it to fail. Times count from the steady state, ``steady_at``.
    """
    failed = [event for event in events if event["failed"] and not event.get("unfinished")]
    if not failed:
        return _unfinished(events[-1], deploy, steady_at)
    # Count only the failures with an exit code. If none has one, report just the first.
    first, *later = [event for event in failed if event["code"] is not None] or failed[:1]
    name, owner, kind, code = first["name"], first["owner"], first["kind"], first["code"]
    excuse: Excuse = ""
    if kind in TASKS and not events[-1]["failed"]:
        excuse = "retried"
    elif deploy and deploy.allows_failure(name, owner):
        excuse = "allowed"
    repeats_text = f" {len(later) + 1} times, first" if later else ""
    exit_code = "" if code is None else f"exit code {code}"
    cause = ": ".join(filter(None, (exit_code, first["text"])))
    subject, when = _subject(first), _when(first["t"], steady_at)
    text = f"{subject} failed{repeats_text} {when} ({cause or 'exit code unknown'})"
    at_s = first["t"] - (steady_at or 0.0)
    may_retry = bool(events[-1].get("may_retry"))
    return ContainerFailure(
        cause="failed",
        at_s=at_s,
        text=text + _EXCUSES[excuse],
        name=name,
        owner=owner,
        kind=kind,
        code=code,
        excuse=excuse,
        may_retry=may_retry,
    )


def _unfinished(event: ContainerEvent, deploy: Deploy | None, steady_at: float | None) -> ContainerFailure:
    """Describe a container that was still running, with an excuse if one applies.

    An excuse is a reason why the run can still hold. Only tasks, such as Jobs, have to finish, and
    ``deploy.may_fail`` can excuse those too. Times count from the steady state, ``steady_at``.
    """
    name, owner, kind = event["name"], event["owner"], event["kind"]
    excuse: Excuse = "" if kind in TASKS else "long_running"
    if not excuse and deploy and deploy.allows_failure(name, owner):
        excuse = "allowed"
    text = f"{_subject(event)} was still running {_when(event['t'], steady_at)} ({event['text']})"
    at_s = event["t"] - (steady_at or 0.0)
    may_retry = bool(event.get("may_retry"))
    return ContainerFailure(
        cause="unfinished",
        at_s=at_s,
        text=text + _EXCUSES[excuse],
        name=name,
        owner=owner,
        kind=kind,
        code=None,
        excuse=excuse,
        may_retry=may_retry,
    )


def _subject(event: ContainerEvent) -> str:
    """Name a container with its kind and owner, for messages."""
    path = "/".join(filter(None, (event["owner"], event["name"])))
    return f"{_LABELS.get(event['kind'], 'container')} '{path}'"


def _when(t: float, steady_at: float | None) -> str:
    """Format ``t`` relative to the steady state at ``steady_at``, which is None if it was never reached."""
    return "before the steady state" if steady_at is None or t < steady_at else f"at {t - steady_at:.1f} s"
