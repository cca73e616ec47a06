"""Adds the writes of ``overload`` steps to the evidence on a workload's own."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from faults.agent.workload.large_values import size_of
from runner.evidence.findings.evidence import Coverage, Evidence, Gap
from runner.evidence.findings.share import names
from runner.records.cause import Cause
from runner.records.events.workloads import Damage, OverloadEvent, ReadBack
from runner.records.overloads import format_size
from runner.workload.history import WorkloadHistory

LOSSES = {"lost": "is missing at", "wrong": "has another value at"}
DUPLICATES = {"twice": "is stored twice at"}
_REMEDY = "increase 'find.within', and check that the nodes work off their backlog"


def with_overloads(
    evidence: Evidence, load: WorkloadHistory, problems: Mapping[str, str], waived: Collection[str]
) -> Evidence:
    """Add the damage that ``problems`` names, and the incomplete read-backs, outside the ``waived`` steps."""
    for event, read in _read_backs(load, waived):
        found: Mapping[str, Damage | None] = {key: read[key] for key in ("lost", "wrong", "twice")}
        for kind, problem in problems.items():
            if (damage := found[kind]) and not evidence.counterexample:
                size = f" with {format_size(size_of(damage['number']))}" * (event["raises"] == "size")
                text = (
                    f"{damage['key']}, written{size} in '{event['trial']}', {problem} "
                    f"{names([*damage['nodes']])}; affected: {damage['count']} of the {read['examined']} "
                    "acknowledged writes that were read back"
                )
                cause = Cause(workload=load.name, key=damage["key"], nodes=tuple(damage["nodes"]))
                evidence = replace(evidence, counterexample=text, causes=(cause,), distance=damage["count"])
        gaps = [
            Gap(f"the writes of '{event['trial']}' were not all read back at {node}: {why}", _REMEDY)
            for node, why in read["unread"].items()
        ]
        count = Coverage(f"writes of {event['trial']} read back", read["examined"], minimum=0)
        evidence = replace(evidence, gaps=(*evidence.gaps, *gaps[:1]), coverage=(*evidence.coverage, count))
    return evidence


def has_damage(load: WorkloadHistory, problems: Mapping[str, str]) -> bool:
    """Return whether any overload has the damage that ``problems`` names, even in a waived step."""
    return any(dict(read)[kind] for _, read in _read_backs(load, waived=()) for kind in problems)


def _read_backs(load: WorkloadHistory, waived: Collection[str]) -> Iterator[tuple[OverloadEvent, ReadBack]]:
    for event in load.overloads:
        if not event["baseline"] and {"overload", event["step"], event["trial"]}.isdisjoint(waived):
            own = (one for one in event["results"] if one["load"] == load.name)
            yield from ((event, one["read_back"]) for one in own if "read_back" in one)
