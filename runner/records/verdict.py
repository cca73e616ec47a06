"""Types and serialization of ``verdict.json`` (schema 0): run, expectation and fault results."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, is_dataclass
from typing import Any, Literal

from runner.records.blind_spots import AnalysisStatus, BlindSpot, CaughtDefect, Incident
from runner.records.cause import Cause
from runner.records.comparison import Change, Examined, Figure, TrialComparison
from runner.records.containers import ContainerFailure
from runner.records.migration.verdicts import rename_workload_keys
from runner.records.peer_comparison import PeerComparison
from runner.records.progress_limit import ProgressLimit
from runner.records.propagation import Propagation
from runner.records.standard_checks import AppliedWaiver, NotChecked
from runner.records.stops import StopVerdict

SCHEMA = 0

Outcome = Literal["held", "violated", "inconclusive"]
ExpectationResult = Literal["held", "violated", "unknown"]

CONTROL = "control"
"""The kind of a step that injects nothing."""
ACTIONS = ("activity", "request", "overload", "byzantine")
"""The kinds of steps that only run something, and so have no effect to verify or heal."""

_RECORDS = {
    "incidents": Incident,
    "blind_spots": BlindSpot,
    "would_have_caught": CaughtDefect,
    "containers": ContainerFailure,
    "stops": StopVerdict,
    "not_checked": NotChecked,
    "switched_off": NotChecked,
    "waivers": AppliedWaiver,
}
UNMEASURED = (0.0, None)
"""The bounds of a time about which nothing is known."""


class VerdictError(ValueError):
    """A document is not a valid verdict of a supported schema."""


@dataclass(frozen=True)
class BoundDistance:
    """The distance of the window's worst value from the bound, in ``unit``. Positive is a miss."""

    value: float
    unit: str


@dataclass(frozen=True)
class NodeVerdict:
    """An expectation's result for one node. ``recovery_s`` counts from the end of the fault."""

    verdict: ExpectationResult
    reason: str
    recovery_s: float | None = None


@dataclass(frozen=True)
class CoverageCount:
    """How many items of a kind (``unit``) were examined, out of ``required`` if there is a fixed total."""

    unit: str
    examined: int
    required: int | None = None


@dataclass(frozen=True)
class ExpectationVerdict:
    """An expectation's result, one per occurrence of a repeated step."""

    name: str
    phase: Literal["before", "during", "after", "always"]
    verdict: ExpectationResult
    reason: str
    """The explanation for people. Programs should match ``causes`` instead."""
    within_s: float | None = None
    """The deadline or grace period."""
    recovery_s: float | None = None
    """The recovery time, from the fault's verified end. For ``during`` with ``within``, the failover time,
    from when the fault began to act until halfway between the two polls around its end.
    """
    flow_s: float | None = None
    """The time from the fault's verified end until packets passed again."""
    bound_distance: BoundDistance | None = None
    """How far the worst observed value was from the threshold."""
    nodes: Mapping[str, NodeVerdict] = field(default_factory=dict)
    """The result for each node. A collective condition, such as ``serves``, gives all nodes its result."""
    of: str = ""
    """The occurrence of a step that the expectation refers to, or ``faults``."""
    stages: Mapping[str, float | None] = field(default_factory=dict)
    """The time until traffic resumed (``flow_s``), peers reconnected (``peers_s``), heads agreed
    (``heads_s``) and the chain advanced (``progress_s``). Like the nodes' times, the last three are those of
    the first poll that showed the recovery.
    """
    since_planned_s: float | None = None
    """The recovery time from the fault's planned end, as in the live display."""
    coverage: tuple[CoverageCount, ...] = ()
    """How much evidence was examined."""
    caveats: tuple[str, ...] = ()
    """Limits of the evidence that did not prevent the result."""
    remedy: str = ""
    """How to close the gap behind an unknown result."""
    window_s: Sequence[float] | None = None
    """The start and the end or deadline, in timeline seconds; only written for ``Network.expect``."""
    failed_s: float | None = None
    """The time of the violation, in timeline seconds; only written if the violation has one."""
    causes: tuple[Cause, ...] = ()
    """The conditions that failed; only written for a violation."""
    late_recovery_s: float | None = None
    """The recovery time if the deadline was missed; only written if the network was seen to recover."""
    progress_limits: tuple[ProgressLimit, ...] = ()
    """The halts that would have passed; only written for a ``progress`` that held."""
    recovery_range_s: Sequence[Any] | None = None
    """The bounds of the true ``recovery_s``, which lies between two polls; only written with that time.
    A missed failover has its ``within_s`` and null. A violation only by a forbidden event, such as a crash,
    has 0 and null.
    """
    standard: bool = False
    """Whether it is a standard check; only written if true."""
    conditions: tuple[str, ...] = ()
    """The conditions that were checked, as a scenario has them."""
    source: str = ""
    """``FILE:LINE`` of the expectation, or of the step before a standard check; not written if it held."""
    hints: tuple[str, ...] = ()
    """The parts of ``reason`` that may explain the result, such as a failed query; only written if any."""
    node_versions: Mapping[str, str] = field(default_factory=dict)
    """The versions of the nodes in ``causes``; only written if the run had several versions."""
    shared_with: tuple[str, ...] = ()
    """The other faults for which this standard recovery decides; only written if any."""
    unrecovered_s: Mapping[str, float] = field(default_factory=dict)
    """For how long the network failed after each of those, until the next fault began; only written if any.
    ``recovery_s`` is at least that long.
    """
    watched_s: float | None = None
    """For how long after its fault the last standard recovery was watched; only written if it held, and the
    run ended before its deadline.
    """

    @property
    def is_timed(self) -> bool:
        """Whether this result has a recovery or failover time, or missed its deadline."""
        return not self.is_unmeasured and (self.phase == "after" or self.recovery_range_s is not None)

    @property
    def is_unmeasured(self) -> bool:
        """Whether a recovery or failover time was due, but nothing is known about it."""
        is_due = self.phase == "after" or (self.phase == "during" and bool(self.within_s))
        return is_due and (self.verdict == "unknown" or self.recovery_range_s == UNMEASURED)


@dataclass(frozen=True)
class Interval:
    """One period in which a fault was active."""

    started_s: float | None = None
    """When the fault was commanded."""
    effective_s: float | None = None
    """When it was verified as active."""
    ended_s: float | None = None
    """When it was ended."""
    healed_s: float | None = None
    """When it was verified as healed."""
    leaked_s: float | None = None
    """The injection lag: how long the fault should have been active but was not."""


@dataclass(frozen=True)
class Evidence:
    """One measurement of a fault: ``what`` was measured, and its ``expected`` and ``seen`` values."""

    what: str
    expected: str
    seen: str
    at_s: float | None = None
    agrees: bool | None = None
    """Whether it confirms the fault; null if it could not be taken."""


@dataclass(frozen=True)
class FaultVerdict:
    """Whether one occurrence of a fault took effect and was healed."""

    name: str
    kind: str
    """The kind of fault, or ``control`` for a step that injects nothing, and so needs no evidence."""
    targets: tuple[str, ...]
    intervals: tuple[Interval, ...] = ()
    ended_by: Literal["plan", "abort", "lease", "run_end"] = "plan"
    """What ended the fault."""
    effective: bool | None = None
    """Whether the fault took effect; null without evidence."""
    healed: bool | None = None
    """Whether the fault was healed; null without evidence, or if it is permanent."""
    evidence: tuple[Evidence, ...] = ()
    permanent: bool = False
    """Whether the fault is not meant to be healed."""
    reason: str = ""
    """The reason why the fault is unverified; empty if it is verified."""
    remedy: str = ""
    """How to obtain the missing evidence, if the usual advice does not apply; only written if set."""
    sides: Sequence[int] = ()
    """The number of nodes on each side of a partition; only written if the targets form sides."""


@dataclass(frozen=True)
class ClientOutage:
    """A period with no acknowledged request, in the whole network or at one ``node``."""

    from_s: float
    to_s: float
    node: str | None = None
    ongoing: bool = False
    """Whether it lasted until the workload ended; only written if true."""


@dataclass(frozen=True)
class Latency:
    """Latency percentiles of acknowledged requests."""

    p50_ms: float
    p95_ms: float
    p99_ms: float


@dataclass(frozen=True)
class Anomaly:
    """A write that is lost or duplicated on the nodes in ``at``.

    Without an acknowledgement, ``acknowledged_by`` is empty and ``acknowledged_s`` is its scheduled time.
    """

    key: str
    acknowledged_by: str
    acknowledged_s: float
    at: tuple[str, ...]


@dataclass(frozen=True)
class NeverIncluded:
    """The unacknowledged writes that the final read-back found at no node. They violate nothing."""

    accepted: int = 0
    """The writes that a node had accepted."""
    timed_out: int = 0
    """The other writes that got neither a refusal nor an error response: they timed out, or lost their
    connection.
    """
    in_flight: int = 0
    """Further writes of both kinds, which were sent too late to expect them in a block."""
    unchecked: int = 0
    """Further writes of both kinds, for which no lookup had a definite response."""


@dataclass(frozen=True)
class WorkloadVerdict:
    """The outcome of a workload's requests, as seen by its clients."""

    about: str
    sent: int
    acknowledged: int
    refused: int
    unknown: int
    failure_reasons: Mapping[str, int] = field(default_factory=dict)
    """Counts of refused and unanswered requests, by reason."""
    outage: ClientOutage | None = None
    """The longest time without any acknowledgement."""
    node_outage: ClientOutage | None = None
    """The longest outage at a single node, if longer than ``outage``."""
    latency: Mapping[str, Latency] = field(default_factory=dict)
    """Latency by scheduled send time: ``before`` the first fault, ``during`` a fault, or ``after``. With the
    preset ``evm``, a write that is unconfirmed when a fault starts counts as ``during``.
    """
    lost: int | None = None
    """The number of lost writes, or None if unknown."""
    duplicated: int | None = None
    """The number of duplicated writes, or None if unknown."""
    anomalies: tuple[Anomaly, ...] = ()
    """The first lost writes or, if none were lost, the first duplicated writes."""
    late_s: float = 0.0
    """The load generator's maximum lag behind its schedule."""
    unserved: tuple[str, ...] = ()
    """The phases in which requests failed and none was acknowledged; only written if there are any."""
    lost_is_minimum: bool = False
    """Whether more writes than ``lost`` may be lost; only written if true."""
    interval_s: float = 0.0
    """The time between two requests. Outages under three intervals, or under 0.5 s, are not recorded."""
    is_register: bool = False
    """Whether it overwrites registers, so that ``lost`` does not apply; only written if true."""
    dropped: int = 0
    """The transactions that a node accepted and then lost, so that they were sent again, whether or not a
    fault explains that; only written if there are any.
    """
    never_included: NeverIncluded | None = None
    """The writes that were accepted or timed out, and that no node has; None if that was not checked."""


@dataclass(frozen=True)
class Verdict:
    """The verdict on a run."""

    seatrial: str
    """The Seatrial version."""
    run: str
    """The name of the run directory."""
    scenario: Mapping[str, Any]
    """The scenario's ``name`` and ``sha256``."""
    seed: int | None
    """The random seed."""
    verdict: Outcome
    """The overall result."""
    exit_code: int
    """The exit code of the run."""
    reasons: tuple[str, ...] = ()
    """The reasons for the result, the most important first."""
    expectations: tuple[ExpectationVerdict, ...] = ()
    """The result of each expectation."""
    faults: tuple[FaultVerdict, ...] = ()
    """The verification of each fault."""
    recovery: Mapping[str, Any] = field(default_factory=dict)
    """``median_s`` and ``max_s`` of the ``faulted`` nodes and of all others (``bystanders``).
    ``not_recovered`` lists the nodes that were not seen to recover; a figure that depends on them is null.
    """
    versions: Mapping[str, Any] = field(default_factory=dict)
    """The software versions from the journal's header."""
    sampled_s: float | None = None
    """The sampling interval, which limits the precision of recovery times."""
    undisturbed: bool = False
    """Whether this was a control run without faults; only written if true."""
    schema: int = SCHEMA
    """The version of this format."""
    workload: Mapping[str, WorkloadVerdict] = field(default_factory=dict)
    """The outcome of each workload; only written if the run had a workload."""
    remedies: tuple[str, ...] = ()
    """How to close the gaps of an inconclusive run; only written for such a run."""
    reported_peers: Mapping[str, PeerComparison] = field(default_factory=dict)
    """Each reported graph, compared with the observed traffic; only written if a node reported one."""
    propagation: Mapping[str, Propagation] = field(default_factory=dict)
    """The figures for each pattern of ``propagates``; only written if the scenario has one."""
    plugins: tuple[Mapping[str, str], ...] = ()
    """The plug-ins that the run used (kind, name, source, sha256); only written if there are any."""
    incidents: tuple[Incident, ...] = ()
    """The crashes, the finality conflict and other damage that happened; only written if there are any."""
    blind_spot_analysis: AnalysisStatus = ""
    """Whether the analysis finished, was skipped for a large run, or had an internal error; only if held."""
    blind_spots: tuple[BlindSpot, ...] = ()
    """The defects that the run would have missed; only written if the analysis is complete."""
    would_have_caught: tuple[CaughtDefect, ...] = ()
    """The defects that the run would have caught; only written if the analysis is complete."""
    gaps: tuple[str, ...] = ()
    """The kinds of gap of an inconclusive run: ``heal``, ``early_end``, ``host``, ``command``, ``container``,
    ``forced_stop``, ``fault``, ``expectation`` or ``stop_condition``. Only written for such a run.
    """
    containers: tuple[ContainerFailure, ...] = ()
    """The failures of a deployment's containers that are not nodes; only written if there are any."""
    stops: tuple[StopVerdict, ...] = ()
    """How each graceful stop ended; only written if there are any."""
    not_checked: tuple[NotChecked, ...] = ()
    """The standard checks that the run could not apply; only written if there are any."""
    waivers: tuple[AppliedWaiver, ...] = ()
    """The waivers of standard checks that applied; only written if there are any."""
    node_count: int = 0
    """The number of nodes, without helpers."""
    duration_s: float | None = None
    """The time from the start of the run to the end of its observations."""
    caveats: tuple[str, ...] = ()
    """The limits of a held run as a whole; only written if there are any."""
    switched_off: tuple[NotChecked, ...] = ()
    """The standard checks that the steady state removed or narrowed, although no waiver or preset allows
    that; only written if there are any.
    """
    comparison: TrialComparison | None = None
    """The measurements of two versions, from which a gate decides; only written if a step measures."""
    costs: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    """Each measured fact at the average node, ``before``, ``during`` and ``after`` the faults: a counter's
    gain per second, or else the mean. Only written if any was measured.
    """
    byzantine: Mapping[str, float | None] = field(default_factory=dict)
    """Each Byzantine node, and from when it was not checked: null for the whole run. Only written if any."""

    def to_json(self) -> dict[str, Any]:
        """Return the verdict as plain data, with keys in the documented order."""
        plain = _plain(self)
        for workload in plain["workload"].values():
            _drop_if_empty(workload, "unserved", "lost_is_minimum", "interval_s", "is_register", "dropped")
            for outage in (workload["outage"], workload["node_outage"]):
                if outage:
                    _drop_if_empty(outage, "ongoing")
        for fault in plain["faults"]:
            _drop_if_empty(fault, "remedy", "sides")
        for incident in plain["incidents"]:
            _drop_if_empty(incident, "waived")
        for waiver in plain["waivers"]:
            _drop_if_empty(waiver, "line")
        for stop in plain["stops"]:
            _drop_if_empty(stop, "overdue", "version")
        _drop_if_empty(plain, "not_checked", "switched_off", "waivers", "caveats", "comparison", "costs")
        _drop_if_empty(plain, "byzantine")
        for expectation in plain["expectations"]:
            _drop_if_empty(expectation, "recovery_range_s", "standard", "source", "hints", "node_versions")
            _drop_if_empty(expectation, "shared_with", "unrecovered_s")
            _drop_if_empty(expectation, "watched_s")
            for optional in ("window_s", "failed_s", "causes", "late_recovery_s", "progress_limits"):
                if expectation[optional] in (None, []):  # a time of 0 is kept
                    del expectation[optional]
        _drop_if_empty(plain, "undisturbed", "workload", "remedies", "reported_peers", "propagation")
        _drop_if_empty(plain, "plugins", "gaps", "incidents", "containers", "stops", "blind_spot_analysis")
        if self.blind_spot_analysis != "complete":
            del plain["blind_spots"], plain["would_have_caught"]
        order = ("seatrial", "schema", "run", "scenario", "seed", "verdict", "exit_code", "reasons")
        return {**{k: plain[k] for k in order}, **{k: v for k, v in plain.items() if k not in order}}

    def to_text(self) -> str:
        """Return the content of ``verdict.json``."""
        return json.dumps(self.to_json(), indent=2, ensure_ascii=False, allow_nan=False) + "\n"

    @classmethod
    def from_json(cls, data: Any) -> Verdict:
        """Build a verdict from plain data, ignoring unknown keys. Raises VerdictError."""
        if not isinstance(data, Mapping) or data.get("schema") != SCHEMA:
            schema = data.get("schema") if isinstance(data, Mapping) else None
            raise VerdictError(f"not a verdict of schema {SCHEMA} (schema: {schema})")
        try:
            fields = _known_fields(cls, rename_workload_keys(data))
            for key in ("reasons", "gaps", "remedies", "plugins", "caveats"):
                fields[key] = tuple(fields.get(key, ()))
            fields["expectations"] = tuple(map(_expectation, fields.get("expectations", ())))
            fields["faults"] = tuple(map(_fault, fields.get("faults", ())))
            fields["workload"] = {name: _workload(v) for name, v in fields.get("workload", {}).items()}
            for key, record_class in _RECORDS.items():
                fields[key] = tuple(_record(record_class, item) for item in fields.get(key, ()))
            if fields.get("comparison"):
                fields["comparison"] = _comparison(fields["comparison"])
            return cls(**fields)
        except (TypeError, AttributeError, KeyError) as e:
            raise VerdictError(f"the verdict is damaged: {e}") from None


def _known_fields(cls: type, data: Mapping[str, Any]) -> dict[str, Any]:
    """Return the items of ``data`` that are fields of the dataclass."""
    return {k: v for k, v in data.items() if k in cls.__dataclass_fields__}  # type: ignore[attr-defined]


def _record(record_class: type, data: Mapping[str, Any]) -> Any:
    """Build a flat dataclass from plain data, converting lists to tuples."""
    return record_class(
        **{k: tuple(v) if isinstance(v, list) else v for k, v in _known_fields(record_class, data).items()}
    )


def _comparison(data: Mapping[str, Any]) -> TrialComparison:
    fields = _known_fields(TrialComparison, data)
    for key, record_class in (("figures", Figure), ("changes", Change), ("examined", Examined)):
        fields[key] = tuple(_record(record_class, item) for item in fields.get(key, ()))
    return TrialComparison(**fields)


def _expectation(data: Mapping[str, Any]) -> ExpectationVerdict:
    """Build an expectation's verdict from plain data."""
    fields = _known_fields(ExpectationVerdict, data)
    fields["nodes"] = {
        node: NodeVerdict(**_known_fields(NodeVerdict, node_data))
        for node, node_data in fields.get("nodes", {}).items()
    }
    fields["coverage"] = tuple(
        CoverageCount(**_known_fields(CoverageCount, item)) for item in fields.get("coverage", ())
    )
    for key in ("caveats", "conditions", "hints", "shared_with"):
        fields[key] = tuple(fields.get(key, ()))
    if fields.get("recovery_range_s") is not None:
        fields["recovery_range_s"] = tuple(fields["recovery_range_s"])
    fields["progress_limits"] = tuple(
        _record(ProgressLimit, limit) for limit in fields.get("progress_limits", ())
    )
    fields["causes"] = tuple(map(Cause.from_json, fields.get("causes", ())))
    if fields.get("bound_distance"):
        fields["bound_distance"] = BoundDistance(**_known_fields(BoundDistance, fields["bound_distance"]))
    return ExpectationVerdict(**fields)


def _fault(data: Mapping[str, Any]) -> FaultVerdict:
    """Build a fault's verdict from plain data."""
    fields = _known_fields(FaultVerdict, data)
    fields["targets"] = tuple(fields.get("targets", ()))
    fields["sides"] = tuple(fields.get("sides", ()))
    fields["intervals"] = tuple(
        Interval(**_known_fields(Interval, interval)) for interval in fields.get("intervals", ())
    )
    fields["evidence"] = tuple(
        Evidence(**_known_fields(Evidence, evidence)) for evidence in fields.get("evidence", ())
    )
    return FaultVerdict(**fields)


def _workload(data: Mapping[str, Any]) -> WorkloadVerdict:
    """Build a workload's verdict from plain data."""
    fields = _known_fields(WorkloadVerdict, data)
    for key in ("outage", "node_outage"):
        if fields.get(key):
            fields[key] = ClientOutage(**_known_fields(ClientOutage, fields[key]))
    fields["latency"] = {
        k: Latency(**_known_fields(Latency, v)) for k, v in fields.get("latency", {}).items()
    }
    if fields.get("never_included"):
        fields["never_included"] = NeverIncluded(**_known_fields(NeverIncluded, fields["never_included"]))
    fields["unserved"] = tuple(fields.get("unserved", ()))
    # An anomaly is a lost or duplicated write. Its list of affected nodes (``at``) becomes a tuple.
    anomalies = [_known_fields(Anomaly, a) for a in fields.get("anomalies", ())]
    fields["anomalies"] = tuple(Anomaly(**{**a, "at": tuple(a["at"])}) for a in anomalies)
    return WorkloadVerdict(**fields)


def _plain(value: Any) -> Any:
    """Convert to JSON's types. Floats get three decimals, for reproducible output, or None if not finite."""
    if value is None or isinstance(value, str):
        return value
    if is_dataclass(value):
        return {one.name: _plain(getattr(value, one.name)) for one in fields(value)}
    if isinstance(value, float):
        # Adding 0.0 turns -0.0 into 0.0.
        return round(value, 3) + 0.0 if math.isfinite(value) else None
    if isinstance(value, Mapping):
        return {k: _plain(v) for k, v in value.items()}
    return [_plain(v) for v in value] if isinstance(value, list | tuple) else value


def _drop_if_empty(data: dict[str, Any], *optional_keys: str) -> None:
    """Delete each of the keys whose value is empty or false."""
    for key in optional_keys:
        if not data[key]:
            del data[key]
