"""Computes the metrics of a command's trials from their events. The module is pure.

Cardinality depends on the scenarios' contents, never on the number of nodes, requests or repetitions.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Literal

from runner.exporters.active_faults import ActiveFaults
from runner.exporters.exporter import RUN_KEY, Event
from runner.exporters.metric_definitions import METRICS
from runner.workload.bitset import parse_ranges

Sample = tuple[Mapping[str, str], float]
PERCENTILES = {"p50_ms": "50", "p95_ms": "95", "p99_ms": "99"}
VERDICTS = ("held", "violated", "inconclusive")
GATE_DECISIONS = ("launch", "do not launch", "cannot tell")
RETENTION_S = 300.0
"""How long a finished concurrent trial's series are retained, for long scrape intervals."""


@dataclass(frozen=True)
class Family:
    """A metric: all samples that share its name."""

    name: str
    kind: Literal["gauge", "counter"]
    about: str
    samples: tuple[Sample, ...]


class Metrics:
    """The metrics of all of a command's trials, and of its state between trials.

    Sequential trials share the same series. Concurrent trials are distinguished by a ``run`` label.
    """

    def __init__(self) -> None:
        self._runs: dict[str, RunMetrics] = {}
        self._judged: dict[str, Counter[str]] = {}
        self._waits: Event = {}
        self._gate: Event = {}

    def feed(self, event: Event) -> None:
        """Update the metrics from one event."""
        match event["event"]:
            case "waiting":
                self._waits = event
            case "gate":
                self._gate = event
            case "stopped":
                self._waits = {}
            case kind:
                if kind == "run":
                    self._waits = {}
                elif kind == "verdict":
                    self._judged.setdefault(str(event["scenario"]["name"]), Counter())[event["verdict"]] += 1
                self._runs.setdefault(str(event.get(RUN_KEY, "")), RunMetrics()).feed(event)
                if kind in ("run", "exit"):
                    self._forget(_seconds(event) - RETENTION_S)

    def families(self) -> list[Family]:
        """Return every metric that has a sample, in a fixed order."""
        families: dict[str, Family] = {}
        for run, metrics in self._runs.items():
            for family in metrics.families():
                samples = tuple(
                    ({"run": run, **labels} if run else labels, v) for labels, v in family.samples
                )
                before = families.get(family.name)
                families[family.name] = replace(
                    family, samples=(*(before.samples if before else ()), *samples)
                )
        return [*families.values(), *(f for f in self._campaign_metrics() if f.samples)]

    def _forget(self, before: float) -> None:
        self._runs = {
            of: m for of, m in self._runs.items() if not of or m.left_at is None or m.left_at > before
        }

    def _campaign_metrics(self) -> Iterable[Family]:
        yield _family(
            "seatrial_verdicts_total",
            tuple(
                ({"scenario": name, "verdict": word}, count[word])
                for name, count in self._judged.items()
                for word in VERDICTS
            ),
        )
        gate, waits = self._gate, self._waits
        yield _family(
            "seatrial_gate_answer",
            tuple(({"gate": gate["gate"], "answer": a}, gate["answer"] == a) for a in GATE_DECISIONS if gate),
        )
        yield _family(
            "seatrial_waiting",
            (({"why": waits["why"]}, 1),) if waits else (),
        )
        yield _gauge(
            "seatrial_next_trial_timestamp_seconds",
            datetime.fromisoformat(waits["until"]).timestamp() if waits else None,
        )


@dataclass
class RunMetrics:
    """The metrics of the current run and the most recent verdict."""

    run: Event = field(default_factory=dict)
    began: float | None = None
    ended: float | None = None
    left_at: float | None = None
    """The exit time of the run's process, if it had its own process."""
    left: int | None = None
    faults: ActiveFaults = field(default_factory=ActiveFaults)
    begun: Counter[str] = field(default_factory=Counter)
    sent: dict[tuple[str, str], int] = field(default_factory=dict)
    answers: Counter[tuple[str, str]] = field(default_factory=Counter)
    verdict: Mapping[str, Any] = field(default_factory=dict)

    def feed(self, event: Event) -> None:
        """Update the metrics from one event."""
        kind = event["event"]
        if kind == "run" and event.get("run") != self.run.get("run"):
            self._reset(left=self.left)  # the next run may begin before the next scrape
            self.began = _seconds(event)
        before = self.faults.hit
        self.faults.feed(event)
        for occurrence in self.faults.hit.keys() - before.keys():
            self.begun[self.faults.occurrences[occurrence].step] += 1
        if kind == "run":
            self.run = event
        elif kind == "load":
            self._load(event)
        elif kind == "healed":
            self.left = len(event.get("left") or ())
        elif kind == "end":
            self.ended = _seconds(event)
        elif kind == "verdict":
            self.verdict = event
        elif kind == "exit":
            if self.ended is None:  # the runner died, so the active faults are unknown
                self._reset()
            self.left_at = _seconds(event)

    def _reset(self, left: int | None = None) -> None:
        vars(self).update(vars(RunMetrics(left=left, verdict=self.verdict)))

    def families(self) -> list[Family]:
        """Return every metric that has a sample, in a fixed order."""
        return [
            f for f in (*self._run_metrics(), *self._fault_metrics(), *self._verdict_metrics()) if f.samples
        ]

    def _load(self, event: Event) -> None:
        for node, report in event["nodes"].items():
            self.sent[event["load"], node] = int(report["sent"])
            self.answers[event["load"], "acknowledged"] += _count([report.get("acked") or ""])
            for outcome in ("refused", "unknown"):
                self.answers[event["load"], outcome] += _count((report.get(outcome) or {}).values())

    def _run_metrics(self) -> Iterable[Family]:
        run = self.run
        if run:
            labels = {
                "scenario": str(run["scenario"]["name"]),
                "run": str(run.get("run", "")),
                "seed": str(run.get("seed", "")),
                "version": str(run.get("seatrial", "")),
            }
            yield _family("seatrial_run_info", ((labels, 1),))
        yield _gauge("seatrial_run_start_timestamp_seconds", self.began)
        yield _gauge("seatrial_run_end_timestamp_seconds", self.ended)
        yield _gauge("seatrial_left_behind", self.left)
        loads: Counter[str] = Counter()
        for (load, _), sent in self.sent.items():
            loads[load] += sent
        yield _family(
            "seatrial_load_sent_total",
            tuple(({"load": load}, n) for load, n in loads.items()),
        )
        yield _family(
            "seatrial_load_answers_total",
            tuple(({"load": load, "outcome": outcome}, n) for (load, outcome), n in self.answers.items()),
        )

    def _fault_metrics(self) -> Iterable[Family]:
        occurrences, hit = self.faults.occurrences, self.faults.hit
        kinds = {t.step: t.kind for t in occurrences.values()}
        now = {occurrences[name].step for name in hit}
        group = {n["name"]: str(n["group"]) for n in self.run.get("nodes", ())}
        where: dict[tuple[str, str], set[str]] = {
            (t.step, group[n]): set() for t in occurrences.values() for n in t.touched if n in group
        }
        for name, nodes in hit.items():
            for node in nodes & group.keys():
                where.setdefault((occurrences[name].step, group[node]), set()).add(node)
        yield _family(
            "seatrial_fault_in_force",
            tuple(({"fault": step, "kind": kind}, step in now) for step, kind in kinds.items()),
        )
        yield _family(
            "seatrial_fault_nodes",
            tuple(({"fault": step, "group": g}, len(nodes)) for (step, g), nodes in sorted(where.items())),
        )
        yield _family(
            "seatrial_fault_begun_total",
            tuple(({"fault": step, "kind": kind}, self.begun[step]) for step, kind in kinds.items()),
        )

    def _verdict_metrics(self) -> Iterable[Family]:
        verdict = self.verdict
        if not verdict:
            return
        scenario = str(verdict["scenario"]["name"])
        yield _family(
            "seatrial_verdict",
            tuple(({"scenario": scenario, "verdict": w}, verdict["verdict"] == w) for w in VERDICTS),
        )
        yield _gauge("seatrial_exit_code", verdict["exit_code"])
        yield from _expectation_metrics(verdict["expectations"])
        evidence: Counter[tuple[str, str]] = Counter()
        for fault in verdict["faults"]:
            # occurrences such as 'split' and 'split.2' count as one fault
            step = str(fault["name"]).partition(".")[0]
            for one in fault["evidence"]:
                evidence[step, {True: "yes", False: "no", None: "unknown"}[one["agrees"]]] += 1
        yield _family(
            "seatrial_fault_evidence",
            tuple(({"fault": step, "agrees": word}, n) for (step, word), n in evidence.items()),
        )
        loads = (verdict.get("workload") or {}).items()
        yield _family(
            "seatrial_load_latency_seconds",
            tuple(
                ({"load": name, "phase": phase, "percentile": p}, latency[key] / 1000)
                for name, load in loads
                for phase, latency in load["latency"].items()
                for key, p in PERCENTILES.items()
            ),
        )
        yield _family(
            "seatrial_load_lost",
            tuple(({"load": name}, load["lost"]) for name, load in loads if load["lost"] is not None),
        )


def _expectation_metrics(expectations: Iterable[Mapping[str, Any]]) -> Iterable[Family]:
    """Yield the result counts and the slowest recovery of each expectation."""
    answers: Counter[tuple[str, str]] = Counter()
    slowest: dict[str, float] = {}
    for one in expectations:
        name = str(one["name"])
        for word in ("held", "violated", "unknown"):
            answers[name, word] += one["verdict"] == word
        if (recovery_s := one.get("recovery_s")) is not None:
            slowest[name] = max(slowest.get(name, 0.0), recovery_s)
    yield _family(
        "seatrial_expectation_answers",
        tuple(({"expectation": name, "answer": word}, n) for (name, word), n in answers.items()),
    )
    yield _family(
        "seatrial_recovery_seconds",
        tuple(({"expectation": name}, s) for name, s in slowest.items()),
    )


def _family(name: str, samples: tuple[Sample, ...]) -> Family:
    return Family(name, METRICS[name].kind, METRICS[name].about, samples)


def _gauge(name: str, value: float | None) -> Family:
    return _family(name, () if value is None else (({}, value),))


def _count(ranges: Iterable[str]) -> int:
    return sum(last - first + 1 for text in ranges for first, last in parse_ranges(text))


def _seconds(event: Event) -> float:
    """Return an event's Unix timestamp in seconds."""
    return datetime.fromisoformat(event["wall"]).timestamp()
