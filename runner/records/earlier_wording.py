"""The typed fields that records of earlier versions lack, recovered from their wording.

No other code may match Seatrial's own messages. The patterns describe released text, so they never change.
Each function returns the record's own field if it has one.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from runner.records.cause import Cause

_END_CAUSES = {
    "node_exited": "ended before it was ready|ended by itself|container '.*' exited with code",
    "node_not_ready": "not ready within",
}
_COMMANDS = {
    "stop": r"^\S+ might be restarted by its supervisor, because its stop command failed: ",
    # ``systemctl start`` also fails if the node crashes, and then refers to ``systemctl status``.
    "start": r"^\S+ was not restarted: (?!none of its processes appeared|.*systemctl status)"
    r"|^the pod of \S+ was not replaced: ",
}
_REQUEST_CAUSES = {
    "client_failed": r"^(the program (has ended|was not ready)|too many programs|(\S+ )?cannot be run)",
    "error_response": r"^(status 50[0-3]|error(?!.*(time|deadline)))",
}
_RESPONSES = {"error": "^status ", "invalid": "^its (response|answer)"}
_OWN_LIMITS = ("too large", "status 429")
"""Failures that Seatrial causes, which were recorded as the node's silence."""
_TIME = r"at (-?\d+(?:\.\d+)?) s:"
_UNRESPONSIVE = "does not respond|exited unexpectedly"
_FORK = r"\b{fact}(?: differs)? at height (\d+)"
_WORKLOAD_PREDICATES = ("nothing_lost", "nothing_twice", "no_stale_read", "serves", "included")
_GRAPH_PREDICATES = ("connected", "isolated", "matches_model", "degree_recovers", "no_cut_vertex", "eclipsed")
_CONDITION_WORDS = {
    "agree": "is at height|behind",
    "log": "log|logged",
    **dict.fromkeys(_WORKLOAD_PREDICATES, "acknowledged|requests|writes"),
    **dict.fromkeys(_GRAPH_PREDICATES, r"components?|peers?|connect\w*"),
}
_PLURALS = {"and", "more", "is", "are", "was", "were", "has", "have", "does", "do"}


def end_cause(end: Mapping[str, Any]) -> str:
    """Return the ``cause`` of an ``end`` event."""
    if "cause" in end:
        return str(end["cause"])
    return _first(_END_CAUSES, str(end.get("detail", ""))) if end["why"] == "error" else ""


def failed_command(problem: Mapping[str, Any]) -> str:
    """Return the ``command`` of a ``problem`` event: ``stop``, ``start``, or an empty string."""
    return str(problem.get("command") or _first(_COMMANDS, problem["text"])) if "node" in problem else ""


def request_causes(outcomes: Mapping[str, Any]) -> Mapping[str, str]:
    """Return the ``causes`` of one node's entry in a ``load`` event."""
    if "causes" in outcomes:
        return dict(outcomes["causes"])
    found: dict[str, list[str]] = {}
    for outcome in ("refused", "unknown"):
        for why, ranges in (outcomes.get(outcome) or {}).items():
            cause = _first(_REQUEST_CAUSES, why)
            if cause == "client_failed" or (cause and outcome == "unknown"):
                found.setdefault(cause, []).append(ranges)
    return {cause: ",".join(ranges) for cause, ranges in found.items()}


def node_answers(entry: Mapping[str, Any], default: Any) -> Any:
    """Return ``answers`` of one node's entry in a sample, or ``default`` if it is unchanged."""
    return None if entry.get("why") in _OWN_LIMITS else entry.get("answers", default)


def node_response(entry: Mapping[str, Any]) -> str:
    """Return ``response`` of a sample's entry for a node that gave no usable response."""
    return str(entry.get("response") or _first(_RESPONSES, str(entry.get("why", ""))) or "none")


def failure_time(expectation: Mapping[str, Any]) -> float | None:
    """Return ``failed_s`` of an expectation in a verdict."""
    if "causes" in expectation:
        return expectation.get("failed_s")
    found = re.match(_TIME, str(expectation.get("reason", "")))
    return float(found[1]) if found else None


def violation_causes(
    expectation: Mapping[str, Any], conditions: Sequence[Cause], prefixes: Mapping[str, str]
) -> list[Cause]:
    """Return ``causes`` of a violated expectation in a verdict.

    ``conditions`` names its conditions, and ``prefixes`` has the key prefix of each workload.
    """
    if "causes" in expectation:
        return [Cause.from_json(one) for one in expectation["causes"]]
    reason, causes = str(expectation["reason"]), []
    keys = {name: re.search(rf"{re.escape(prefix)}\w*", reason) for name, prefix in prefixes.items()}
    for cause in sorted(conditions, key=lambda condition: _position(condition, reason)):
        if cause.fact and (fork := re.search(_FORK.format(fact=re.escape(cause.fact)), reason)):
            causes.append(replace(cause, kind="fork", height=int(fork[1])))
        elif re.search(_UNRESPONSIVE, reason):
            causes.append(replace(cause, kind="unresponsive"))
        else:
            causes += [replace(cause, workload=name, key=key[0]) for name, key in keys.items() if key] or [
                cause
            ]
    return causes


def has_only_fault_gaps(gaps: Sequence[str], reasons: Sequence[str], unverified: int) -> bool:
    """Return whether a verdict's ``gaps`` are only unverified faults, each of which had one reason."""
    return list(gaps) == ["fault"] if gaps else len(reasons) == unverified


def symptom(reason: str, nodes: Collection[str]) -> str:
    """Reduce the reason of a violation without ``causes`` to words that identify it in any trial."""
    words = re.findall(r"[\w-]+", reason.partition("; ")[0])
    kept = (w for w in words if w not in nodes and w not in _PLURALS and not re.search(r"\d", w))
    return " ".join(dict.fromkeys(word.removesuffix("s") for word in kept))


def _position(condition: Cause, reason: str) -> int:
    """Return where a reason first mentions a condition."""
    words = "|".join(filter(None, (re.escape(condition.fact), _CONDITION_WORDS.get(condition.condition))))
    found = re.search(rf"\b(?:{words})\b", reason) if words else None
    return found.start() if found else len(reason)


def _first(patterns: Mapping[str, str], text: str) -> str:
    return next((value for value, pattern in patterns.items() if re.search(pattern, text)), "")
