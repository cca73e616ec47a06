"""One poll of some facts between the samples. Its responses are not journaled, and change no node's state."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Protocol

from runner.engine.interfaces import EventLoop
from runner.engine.observe.polling import Observation
from runner.engine.observe.queries import providers_of

TIMEOUT_S = 1.0
"""As for the queries of a sample."""


class PollContext(EventLoop, Protocol):
    """The parts of a run that a poll uses."""

    observation: Observation


@dataclass(frozen=True)
class Poll:
    """The result of a poll. Times are on the run clock."""

    began: float
    ended: float
    names: frozenset[str]
    """The facts that the nodes' queries or logs provide. Seatrial computes the others from the samples."""
    facts: Mapping[str, Mapping[str, Any]]
    """The values at each node that responded."""
    timed_out: frozenset[str]
    reads_logs: bool


def poll_facts(
    live: PollContext, names: Collection[str], nodes: Iterable[str], *, timeout_s: float | None = None
) -> Poll:
    """Send the queries behind some facts, and wait for the responses. Raises LinkError.

    ``timeout_s`` replaces the queries' own timeouts.
    """
    requests: dict[str, list[Mapping[str, Any]]] = {}
    provided, reads_logs = set[str](), False
    for node in nodes:
        queries = live.observation.queries_of(node)
        if providers := providers_of(names, [query for query, _ in queries]):
            provided.update(name for query in providers for name in query.observer.facts if name in names)
            reads_logs |= any(query.spec.log for query in providers)
            requests[node] = [entry for query, entry in queries if entry and query in providers]
    gets = [entry for own in requests.values() for entry in own]
    timeout_s = timeout_s or max((entry.get("timeout") or TIMEOUT_S for entry in gets), default=TIMEOUT_S)
    link, began = live.driver.link, live.clock.now()
    replies = link.request("fetch", monitor=True, gets=gets, timeout=timeout_s) if gets else {}
    ended, facts, timed_out = live.clock.now(), {}, set()
    for node, own in requests.items():
        responses = {entry["key"]: replies.get(entry["key"], {}) for entry in own}
        if all(response.get("status") for response in responses.values()):
            values = live.observation.preview(node, _as_sample(responses), link)
            facts[node] = {name: values[name] for name in provided if name in values}
        elif any(response.get("why") == "timeout" for response in responses.values()):
            timed_out.add(node)
    return Poll(began, ended, frozenset(provided), facts, frozenset(timed_out), reads_logs)


def _as_sample(responses: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    statuses = {key: response["status"] for key, response in responses.items()}
    return {
        "answers": {key: 200 <= status < 300 or f"status {status}" for key, status in statuses.items()},
        "statuses": statuses,
        "bodies": {key: response["body"] for key, response in responses.items()},
        "stamps": {key: response["at"] for key, response in responses.items()},
    }
