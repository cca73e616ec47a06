"""Upgrades verdicts that have older key names, or lack ``failed_s``, ``causes`` and ``gaps``."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from runner.records.cause import Cause

_Record = Mapping[str, Any]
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
_WORKLOAD_KEYS = {"whys": "failure_reasons", "doubled": "duplicated", "astray": "anomalies"}


def rename_workload_keys(verdict: _Record) -> dict[str, Any]:
    """Return a verdict whose workloads have the current key names. Malformed parts stay as they are."""
    upgraded = dict(verdict)
    if isinstance(workloads := verdict.get("workload"), Mapping):
        upgraded["workload"] = {
            name: {_WORKLOAD_KEYS.get(key, key): value for key, value in workload.items()}
            if isinstance(workload, Mapping)
            else workload
            for name, workload in workloads.items()
        }
    return upgraded


def upgrade(
    verdict: _Record, conditions: Callable[[_Record], Sequence[Cause]], prefixes: Mapping[str, str]
) -> _Record:
    """Return a verdict whose failed expectations have ``failed_s`` and ``causes``.

    ``conditions`` names an expectation's conditions, and ``prefixes`` has the key prefix of each workload.
    """
    rows = [dict(row) for row in verdict.get("expectations", ())]
    for row in rows:
        if "causes" in row:  # already in the current format
            continue
        # An old reason begins with the time of the violation: "at 12.5 s: …".
        reason = str(row.get("reason", ""))
        if match := re.match(_TIME, reason):
            row["failed_s"] = float(match[1])
        if row["verdict"] == "violated":
            row["causes"] = [asdict(cause) for cause in _causes(reason, conditions(row), prefixes)]
    return {**verdict, "expectations": rows}


def _causes(reason: str, conditions: Sequence[Cause], prefixes: Mapping[str, str]) -> list[Cause]:
    """Reconstruct the causes of a violation from its ``reason`` text, for a verdict that has no ``causes``.

    Each of the expectation's ``conditions`` is a cause, to which the text may add details. For example, "head
    differs at height 12" makes a condition on ``head`` a fork at that height. The text may instead report an
    unresponsive node, or quote the keys of workloads, which gives one cause per workload.

    ``prefixes`` has each workload's key prefix. The causes are in the order in which the text mentions them.
    """
    causes = []
    key_matches = {name: re.search(rf"{re.escape(prefix)}\w*", reason) for name, prefix in prefixes.items()}
    for cause in sorted(conditions, key=lambda condition: _position(condition, reason)):
        if cause.fact and (fork := re.search(_FORK.format(fact=re.escape(cause.fact)), reason)):
            causes.append(replace(cause, kind="fork", height=int(fork[1])))
        elif re.search(_UNRESPONSIVE, reason):
            causes.append(replace(cause, kind="unresponsive"))
        else:
            workload_causes = [
                replace(cause, workload=name, key=match[0]) for name, match in key_matches.items() if match
            ]
            causes += workload_causes or [cause]
    return causes


def has_only_fault_gaps(gaps: Sequence[str], reasons: Sequence[str], unverified: int) -> bool:
    """Return whether a verdict lacks evidence only because some faults could not be verified.

    ``gaps`` lists the kinds of missing evidence. A verdict from an earlier version has no such list, so its
    ``reasons`` are counted instead. Each of the ``unverified`` faults gives one reason, so any further reason
    means that something else is missing too.
    """
    if gaps:
        return list(gaps) == ["fault"]
    return len(reasons) == unverified


def symptom(reason: str, nodes: Collection[str]) -> str:
    """Reduce the reason of a violation without ``causes`` to words that identify it in any trial.

    Only the reason's first clause is used. Node names, numbers and differences between singular and plural
    are removed, because they vary between trials.
    """
    words = re.findall(r"[\w-]+", reason.partition("; ")[0])
    significant = (
        word for word in words if word not in nodes and word not in _PLURALS and not re.search(r"\d", word)
    )
    return " ".join(dict.fromkeys(word.removesuffix("s") for word in significant))


def _position(condition: Cause, reason: str) -> int:
    """Return the offset at which a reason first mentions a condition; the reason's length if it never does.

    A mention is the condition's fact, or a word that is typical of its predicate's messages.
    """
    fact_pattern = re.escape(condition.fact)
    predicate_pattern = _CONDITION_WORDS.get(condition.condition)
    alternatives = "|".join(pattern for pattern in (fact_pattern, predicate_pattern) if pattern)
    match = re.search(rf"\b(?:{alternatives})\b", reason) if alternatives else None
    return match.start() if match else len(reason)
