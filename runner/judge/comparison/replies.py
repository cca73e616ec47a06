"""The replies of both versions to each read call, from a trial's ``answers`` events."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from runner.judge.comparison.trial import ComparedTrial
from runner.records.events.calls import AnswersEvent, Subject, path_text

Path = tuple[str, ...]
OPENING = 0
"""The number of the round before the first step, in which all nodes run the previous version."""
PROMPT = 0.25
"""The fraction of its timeout within which a response shows that the host does not explain a timeout."""
_BASE_TYPES = {"empty list": "list", "empty string": "string", "hex string": "string"}


class Field(NamedTuple):
    """A row of a document. ``AnswersEvent`` describes the parts."""

    types: frozenset[str]
    is_optional: bool
    digest: str
    unordered: str

    @property
    def json_types(self) -> frozenset[str]:
        """The types, without the distinctions that depend on the value."""
        return json_types(self.types)


@dataclass(frozen=True, eq=False)
class Document:
    """An answer. Nodes that gave the same answer in a round share one."""

    fields: Mapping[Path, Field]


class Reply(NamedTuple):
    """What one node replied ``times`` times in one round. Only an answer has a ``document``."""

    round: int
    arguments: str
    node: str
    times: int
    kind: str
    outcome: str
    message: str
    slowest_s: float
    document: Document | None


@dataclass
class CallReplies:
    """The replies to one call of one group that are evidence about a version."""

    of: str
    about: Subject
    from_preset: bool
    timeout_s: float
    previous: list[Reply] = field(default_factory=list)
    candidate: list[Reply] = field(default_factory=list)
    first_round: dict[str, int] = field(default_factory=dict)
    """Arguments → the round that first used them."""
    contents: dict[str, frozenset[str]] = field(default_factory=dict)
    examples: dict[str, tuple[str, str, str]] = field(default_factory=dict)
    problem: str = ""
    """Why replies are missing, if Seatrial or the host is the cause."""


def json_types(types: Iterable[str]) -> frozenset[str]:
    """Return the types without the distinctions that depend on the value."""
    return frozenset(_BASE_TYPES.get(name, name) for name in types)


def quoted(path: Path) -> str:
    """Name a field in a sentence."""
    return f"'{path_text(path)}'" if path else "the response"


def type_text(types: Iterable[str]) -> str:
    """Name types in a sentence."""
    articles = {"null": "", "text": "plain ", "object": "an "}
    return " or ".join(articles.get(name, "a ") + name for name in sorted(types))


def grouped[Key: Hashable](replies: Iterable[Reply], key: Callable[[Reply], Key]) -> dict[Key, list[Reply]]:
    """Group replies, in their order."""
    groups: dict[Key, list[Reply]] = {}
    for reply in replies:
        groups.setdefault(key(reply), []).append(reply)
    return groups


def nodes_of(replies: Iterable[Reply]) -> set[str]:
    """Return the nodes that gave the replies."""
    return {reply.node for reply in replies}


def times_of(replies: Iterable[Reply]) -> int:
    """Return how many requests had these replies."""
    return sum(reply.times for reply in replies)


def documents_of(replies: Iterable[Reply]) -> list[Document]:
    """Return the distinct answers among the replies."""
    return list(dict.fromkeys(reply.document for reply in replies if reply.document is not None))


def call_replies(trial: ComparedTrial, *, metrics: bool) -> list[CallReplies]:
    """Return the replies to the metrics endpoints, or else to all other calls."""
    events: list[AnswersEvent] = list(trial.events["answers"])
    has_groups = len({event["group"] for event in events}) > 1
    numbers = {
        step: number for number, step in enumerate(dict.fromkeys([None, *(one["step"] for one in events)]))
    }
    periods = {period.step: period for period in trial.periods}
    # A closed connection or a timeout concerns a call only if the node answered other calls.
    serving = {
        (event["step"], node)
        for event in events
        for reply in event["replies"]
        if reply["kind"] in ("answer", "error")
        for node in reply["nodes"]
    }
    stalled: dict[str | None, bool] = {}
    calls: dict[tuple[str, str], CallReplies] = {}
    for event in (event for event in events if (event["about"] == "metrics") == metrics):
        step, of = event["step"], f"{event['group']}: {event['call']}" if has_groups else event["call"]
        new = CallReplies(of, event["about"], event["from_preset"], event["timeout_s"])
        call = calls.setdefault((event["group"], event["call"]), new)
        call.contents |= {arguments: frozenset(names) for arguments, names in event["contents"].items()}
        call.examples = {**event["examples"], **call.examples}
        call.problem = call.problem or event.get("problem", "")
        if step not in stalled:
            stalled[step] = any(
                one["from"] < event["t"] and event["from"] < one["to"] for one in trial.index.stalls
            )
        period = periods.get(step) if step else None
        for reply in _replies(event, numbers[step]):
            call.first_round.setdefault(reply.arguments, reply.round)
            is_candidate = period is not None and reply.node in period.candidate
            is_excused = (step, reply.node) not in serving or (reply.kind == "silence" and stalled[step])
            if reply.kind == "unusable" or (is_candidate and is_excused):
                call.problem = call.problem or reply.outcome
            elif is_candidate:
                call.candidate.append(reply)
            elif not step or (period and reply.node in period.previous):
                call.previous.append(reply)
    for call in calls.values():
        _drop_silence(call)
    return list(calls.values())


def _replies(event: AnswersEvent, number: int) -> Iterable[Reply]:
    paths = [tuple(path) for path in event["paths"]]
    types: dict[str, frozenset[str]] = {}
    documents = [
        Document(
            {
                paths[index]: Field(
                    types.setdefault(names, frozenset(names.split("|"))), is_optional, digest, unordered
                )
                for index, names, is_optional, digest, unordered in rows
            }
        )
        for rows in event["documents"]
    ]
    for reply in event["replies"]:
        document = documents[reply["document"]] if "document" in reply else None
        details = reply["kind"], reply["outcome"], reply.get("message", ""), reply["slowest_s"], document
        for node, times in Counter(reply["nodes"]).items():
            yield Reply(number, reply["arguments"], node, times, *details)


def _drop_silence(call: CallReplies) -> None:
    """Keep the candidate's timeouts only if the previous version was always far from one."""
    silent = [reply for reply in call.candidate if reply.kind == "silence"]
    if silent and any(reply.slowest_s > call.timeout_s * PROMPT for reply in call.previous):
        call.candidate = [reply for reply in call.candidate if reply.kind != "silence"]
        call.problem = call.problem or f"{silent[0].outcome} within {call.timeout_s:g} s"
    responses = [reply for reply in call.previous if reply.kind in ("answer", "error")]
    call.previous = responses or call.previous
