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
        self._verdict_counts: dict[str, Counter[str]] = {}
        self._waiting_event: Event = {}
        self._gate_event: Event = {}

    def feed(self, event: Event) -> None:
        """Update the metrics from one event."""
        match event["event"]:
            case "waiting":
                self._waiting_event = event
            case "gate":
                self._gate_event = event
            case "stopped":
                self._waiting_event = {}
            case kind:  # any other event belongs to a run
                if kind == "run":
                    self._waiting_event = {}
                    self._verdict_counts.setdefault(str(event["scenario"]["name"]), Counter())
                elif kind == "verdict":
                    scenario = str(event["scenario"]["name"])
                    self._verdict_counts.setdefault(scenario, Counter())[event["verdict"]] += 1
                run_key = str(event.get(RUN_KEY, ""))  # empty unless the trials run concurrently
                self._runs.setdefault(run_key, RunMetrics()).feed(event)
                if kind in ("run", "exit"):
                    self._forget(cutoff=_unix_time(event) - RETENTION_S)

    def families(self) -> list[Family]:
        """Return every metric that has a sample, in a fixed order. A family is a metric with its samples.

        Several runs can report the same metric, so their samples are merged into one family. The samples of
        concurrent runs get a ``run`` label to distinguish them. Sequential runs have an empty key and no
        label.
        """
        families: dict[str, Family] = {}
        for run, metrics in self._runs.items():
            for family in metrics.families():
                samples = (_labelled(family, run=run) if run else family).samples
                earlier_samples = families[family.name].samples if family.name in families else ()
                families[family.name] = replace(family, samples=(*earlier_samples, *samples))
        campaign_families = [family for family in self._campaign_metrics() if family.samples]
        return [*families.values(), *campaign_families]

    def _forget(self, cutoff: float) -> None:
        """Drop the metrics of concurrent runs whose process exited before a Unix time."""
        # Sequential runs have an empty key.
        self._runs = {
            run_key: metrics
            for run_key, metrics in self._runs.items()
            if not run_key or metrics.exited_at is None or metrics.exited_at > cutoff
        }

    def _campaign_metrics(self) -> Iterable[Family]:
        """Yield the metrics that span trials: verdict counts, the gate's decision and the current wait."""
        yield _family(
            "seatrial_verdicts_total",
            tuple(
                ({"scenario": name, "verdict": verdict}, counts[verdict])
                for name, counts in self._verdict_counts.items()
                for verdict in VERDICTS
            ),
        )
        gate, waiting = self._gate_event, self._waiting_event
        # Once the gate has decided, each possible decision has a sample: 1 for the actual one, otherwise 0.
        decisions = GATE_DECISIONS if gate else ()
        yield _family(
            "seatrial_gate_answer",
            tuple(
                ({"gate": gate["gate"], "answer": decision}, gate["answer"] == decision)
                for decision in decisions
            ),
        )
        yield _family(
            "seatrial_waiting",
            (({"why": waiting["why"]}, 1),) if waiting else (),
        )
        yield _gauge(
            "seatrial_next_trial_timestamp_seconds",
            datetime.fromisoformat(waiting["until"]).timestamp() if waiting else None,
        )


@dataclass
class RunMetrics:
    """The metrics of the current run and of each scenario's last verdict."""

    run: Event = field(default_factory=dict)
    began: float | None = None
    ended: float | None = None
    exited_at: float | None = None
    """The exit time of the run's process, if it had its own process."""
    left: int | None = None
    """The number of changes that could not be undone."""
    faults: ActiveFaults = field(default_factory=ActiveFaults)
    activations: Counter[str] = field(default_factory=Counter)
    sent: dict[tuple[str, str], int] = field(default_factory=dict)
    outcome_counts: Counter[tuple[str, str]] = field(default_factory=Counter)
    verdict: Event = field(default_factory=dict)
    """The most recent of ``verdicts``."""
    verdicts: dict[str, Event] = field(default_factory=dict)
    exit_code: int | None = None

    def feed(self, event: Event) -> None:
        """Update the metrics from one event."""
        kind = event["event"]
        if kind == "run" and event.get("run") != self.run.get("run"):
            # A new run begins. Keep the number of changes that the last run could not undo (``left``),
            # because it may not have been scraped yet.
            self._reset(left=self.left)
            self.began = _unix_time(event)
        active_before = self.faults.active
        self.faults.feed(event)
        for occurrence in (self.faults.active.keys() - active_before.keys()) | self.faults.instant.keys():
            self.activations[self.faults.occurrences[occurrence].step] += 1
        if kind == "run":
            self.run = event
        elif kind == "workload":  # counters start at zero, so that Prometheus sees their first rise
            self._count_requests({"load": event["load"], "nodes": {"": {"sent": 0}}})
        elif kind == "load":
            self._count_requests(event)
        elif kind == "healed":
            self.left = len(event.get("left") or ())
        elif kind == "end":
            self.ended = _unix_time(event)
        elif kind == "verdict":
            self.verdict = event
            self.verdicts[str(event["scenario"]["name"])] = event
            self.exit_code = event["exit_code"]
        elif kind == "exit":
            if self.ended is None:  # the runner died, so the active faults are unknown
                self._reset()
            self.exited_at = _unix_time(event)

    def _reset(self, left: int | None = None) -> None:
        """Clear all but the last verdicts; ``left`` is the number of unhealed changes to keep reporting."""
        # Overwrite every field with that of a fresh instance.
        kept = RunMetrics(left=left, verdict=self.verdict, verdicts=self.verdicts, exit_code=self.exit_code)
        vars(self).update(vars(kept))

    def families(self) -> list[Family]:
        """Return every metric that has a sample, in a fixed order. Verdict metrics repeat per scenario."""
        families = [*self._run_metrics(), *self._fault_metrics()]
        for scenario, verdict in self.verdicts.items():
            families += (_labelled(family, scenario=scenario) for family in _verdict_metrics(verdict))
        return [family for family in families if family.samples]

    def _count_requests(self, event: Event) -> None:
        """Count the sent requests and their outcomes from a workload's progress event."""
        # ``sent`` is a running total. Outcomes are ranges of request numbers.
        for node, report in event["nodes"].items():
            self.sent[event["load"], node] = int(report["sent"])
            self.outcome_counts[event["load"], "acknowledged"] += _count_in_ranges(
                [report.get("acked") or ""]
            )
            for outcome in ("refused", "unknown"):
                self.outcome_counts[event["load"], outcome] += _count_in_ranges(
                    (report.get(outcome) or {}).values()
                )

    def _run_metrics(self) -> Iterable[Family]:
        """Yield the current run's identity, times, unhealed changes and workload counters."""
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
        yield _gauge("seatrial_exit_code", self.exit_code)
        sent_by_load: Counter[str] = Counter()
        for (load, _node), sent in self.sent.items():
            sent_by_load[load] += sent
        yield _family(
            "seatrial_load_sent_total",
            tuple(({"load": load}, count) for load, count in sent_by_load.items()),
        )
        yield _family(
            "seatrial_load_answers_total",
            tuple(
                ({"load": load, "outcome": outcome}, count)
                for (load, outcome), count in self.outcome_counts.items()
            ),
        )

    def _fault_metrics(self) -> Iterable[Family]:
        """Yield whether each fault is active, its affected nodes per group, and its number of activations."""
        occurrences, active = self.faults.occurrences, self.faults.active
        kinds = {occurrence.step: occurrence.kind for occurrence in occurrences.values()}
        active_steps = {occurrences[name].step for name in active}
        affected = self._affected_nodes()
        yield _family(
            "seatrial_fault_in_force",
            tuple(({"fault": step, "kind": kind}, step in active_steps) for step, kind in kinds.items()),
        )
        yield _family(
            "seatrial_fault_nodes",
            tuple(
                ({"fault": step, "group": group}, len(nodes))
                for (step, group), nodes in sorted(affected.items())
            ),
        )
        yield _family(
            "seatrial_fault_begun_total",
            tuple(({"fault": step, "kind": kind}, self.activations[step]) for step, kind in kinds.items()),
        )

    def _affected_nodes(self) -> dict[tuple[str, str], set[str]]:
        """Return the nodes that faults affect right now, by (timeline step, node group).

        An inactive fault has an empty set for each group that it involves, so that its metric shows 0.
        """
        occurrences = self.faults.occurrences
        group_of = {node["name"]: str(node["group"]) for node in self.run.get("nodes", ())}
        affected: dict[tuple[str, str], set[str]] = {}
        for occurrence in occurrences.values():
            for node in occurrence.involved_nodes:
                if node in group_of:
                    affected[occurrence.step, group_of[node]] = set()
        for name, nodes in self.faults.active.items():
            for node in nodes & group_of.keys():
                affected.setdefault((occurrences[name].step, group_of[node]), set()).add(node)
        return affected


def _verdict_metrics(verdict: Event) -> Iterable[Family]:
    yield _family(
        "seatrial_verdict",
        tuple(({"verdict": outcome}, verdict["verdict"] == outcome) for outcome in VERDICTS),
    )
    yield from _expectation_metrics(verdict["expectations"])
    yield _evidence_metric(verdict["faults"])
    yield from _workload_metrics(verdict.get("workload") or {})


def _expectation_metrics(expectations: Iterable[Mapping[str, Any]]) -> Iterable[Family]:
    """Yield the result counts and the slowest recovery of each expectation."""
    counts: Counter[tuple[str, str]] = Counter()
    slowest: dict[str, float] = {}
    for expectation in expectations:
        name = str(expectation["name"])
        for outcome in ("held", "violated", "unknown"):
            counts[name, outcome] += expectation["verdict"] == outcome
        if (recovery_s := expectation.get("recovery_s")) is not None:
            slowest[name] = max(slowest.get(name, 0.0), recovery_s)
    yield _family(
        "seatrial_expectation_answers",
        tuple(({"expectation": name, "answer": outcome}, count) for (name, outcome), count in counts.items()),
    )
    yield _family(
        "seatrial_recovery_seconds",
        tuple(({"expectation": name}, seconds) for name, seconds in slowest.items()),
    )


def _evidence_metric(faults: Iterable[Mapping[str, Any]]) -> Family:
    """Count each fault's measurements in a verdict, by whether they confirm the fault."""
    agreement_labels = {True: "yes", False: "no", None: "unknown"}
    counts: Counter[tuple[str, str]] = Counter()
    for fault in faults:
        # Occurrences such as 'split' and 'split.2' count as one fault.
        step = str(fault["name"]).partition(".")[0]
        for measurement in fault["evidence"]:
            counts[step, agreement_labels[measurement["agrees"]]] += 1
    return _family(
        "seatrial_fault_evidence",
        tuple(({"fault": step, "agrees": agrees}, count) for (step, agrees), count in counts.items()),
    )


def _workload_metrics(loads: Mapping[str, Any]) -> Iterable[Family]:
    """Yield the latency percentiles and the lost writes of a verdict's workloads, which are keyed by name."""
    yield _family(
        "seatrial_load_latency_seconds",
        tuple(
            ({"load": name, "phase": phase, "percentile": percentile}, latency_ms[key] / 1000)
            for name, load in loads.items()
            for phase, latency_ms in load["latency"].items()
            for key, percentile in PERCENTILES.items()
        ),
    )
    yield _family(
        "seatrial_load_lost",
        tuple(({"load": name}, load["lost"]) for name, load in loads.items() if load["lost"] is not None),
    )


def _family(name: str, samples: tuple[Sample, ...]) -> Family:
    return Family(name, METRICS[name].kind, METRICS[name].about, samples)


def _labelled(family: Family, **common: str) -> Family:
    return replace(family, samples=tuple(({**common, **labels}, value) for labels, value in family.samples))


def _gauge(name: str, value: float | None) -> Family:
    """Build a metric with one unlabelled sample, or with no sample if the value is None."""
    return _family(name, () if value is None else (({}, value),))


def _count_in_ranges(ranges: Iterable[str]) -> int:
    """Return how many numbers the encoded ranges contain in total."""
    return sum(last - first + 1 for text in ranges for first, last in parse_ranges(text))


def _unix_time(event: Event) -> float:
    """Return an event's Unix timestamp in seconds."""
    return datetime.fromisoformat(event["wall"]).timestamp()
