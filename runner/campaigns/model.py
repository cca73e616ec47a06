"""The data model of a gate: series of identical trials, pass rules and trial results."""

from __future__ import annotations

import hashlib
import json
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction
from typing import TYPE_CHECKING, Any, Literal

from runner.campaigns.trial_identity import Identity
from runner.records.blind_spots import BlindSpot, Incident
from runner.records.built_in_rules import BuiltInRules
from runner.records.comparison import Design, TrialComparison
from runner.records.containers import ContainerFailure
from runner.records.difference_waivers import DifferenceWaiver
from runner.records.gate_gaps import Gap
from runner.records.pasted_lines import ListPlace
from runner.records.standard_checks import AppliedWaiver, NotChecked
from runner.records.stops import StopOutcome, StopVerdict

if TYPE_CHECKING:
    from runner.engine.gate_check import HostNeeds

Outcome = Literal["held", "violated", "inconclusive"]
TrialRole = Literal["candidate", "mixed", "previous"]
"""What the faults of a trial meet in a candidate's gate: the candidate, both versions side by side, or the
previous version as a control."""


@dataclass(frozen=True)
class Series:
    """Trials of one scenario under identical conditions. ``values`` is its sweep combination."""

    name: str
    file: str
    times: int = 1
    network: str = ""
    params: Mapping[str, str] = field(default_factory=dict)
    sets: Mapping[str, str] = field(default_factory=dict)
    values: Mapping[str, str] = field(default_factory=dict)
    shares: str = ""
    """The existing network that the trials use serially; empty if each starts its own."""
    ignores: tuple[str, ...] = ()
    """The predicates of the gate's ``never`` that its scenario does not check."""
    partial: tuple[str, ...] = ()
    """The predicates of ``never`` that are checked only in part of each trial."""
    has_faults: bool = True
    optional: bool = field(default=False, kw_only=True)
    """Whether it is left out if a host lacks a capability that it needs."""
    host_needs: tuple[HostNeeds, ...] = field(default=(), kw_only=True)
    """In a candidate's gate, the capabilities without which a host stops the gate before its first fault."""
    role: TrialRole | None = field(default=None, kw_only=True)
    """The role of the trials that decide; None in a gate without a candidate."""
    timelines: Mapping[TrialRole, Sequence[Mapping[str, Any]]] = field(default_factory=dict, kw_only=True)
    """The steps that replace those of the file, for each role in which the scenario can run."""
    caveats: tuple[str, ...] = field(default=(), kw_only=True)
    compares: Design | None = field(default=None, kw_only=True)
    """How its trials compare the candidate with the previous version, if they do. With ``times`` 0, it
    runs only to confirm a suspicion."""
    is_long: bool = field(default=False, kw_only=True)
    """Whether its scenario has ``watch``, so that one of its trials lasts as long as the gate."""
    overloads_host: bool = field(default=False, kw_only=True)
    """Whether its trials saturate the machine, so that no other trial may be judged meanwhile."""

    def overrides(self, role: TrialRole | None = None) -> dict[str, str]:
        """Return the ``sets`` with the timeline for a role, by default the series' own."""
        steps = self.timelines.get(role) if (role := role or self.role) else None
        return {**self.sets, **({} if steps is None else {"timeline": json.dumps(steps, ensure_ascii=False)})}

    @property
    def short_name(self) -> str:
        """The name for its trials' folders, without the swept values that are paths, secrets or long."""
        plain = (
            f"{name}-{value}"
            for name, value in self.values.items()
            if name in self.params and re.fullmatch(r"[\w.%+-]{1,40}", value)
        )
        return "-".join([self.name.partition(" ")[0], *plain]) if self.values else self.name

    @property
    def network_key(self) -> str:
        """A short identifier of the existing network that the trials share, without host names."""
        return hashlib.sha256(self.shares.encode()).hexdigest()[:12] if self.shares else ""


@dataclass(frozen=True)
class Rules:
    """The ``pass`` section of a gate file.

    ``held``: the fraction of each series' trials that must hold. ``never``: predicates that no trial may
    violate. ``inconclusive``: the gate's limit on inconclusive trials, as a fraction or a count. ``slower``:
    the allowed increase in recovery time over the baseline (0.5 is 50%).
    """

    held: Fraction = Fraction(1)
    never: tuple[str, ...] = ()
    inconclusive: Fraction | int = 0
    slower: float | None = None
    covers: tuple[str, ...] = ()
    """The defects that every held trial must be able to catch."""
    built_in: BuiltInRules = field(default_factory=BuiltInRules, kw_only=True)

    @property
    def depends_only_on_counts(self) -> bool:
        """Whether enough held trials decide a series, regardless of its remaining trials."""
        return not self.never and self.slower is None

    def allowed_failures(self, times: int) -> int:
        """Return how many of ``times`` trials may be violated."""
        return math.floor(times * (1 - self.held))

    def allowed_inconclusive(self, trials: int) -> int:
        """Return how many of ``trials`` trials may be inconclusive."""
        limit = self.inconclusive  # a count, or a fraction of the trials
        if isinstance(limit, int):
            return limit
        return math.floor(trials * limit)


@dataclass(frozen=True)
class Reset:
    """A user-supplied command that restores an existing network's initial state, and its timeout."""

    run: tuple[str, ...]
    within_s: float = 600.0


@dataclass(frozen=True)
class Candidate:
    """The release that a gate tests. ``versions`` has the version to which each group is upgraded."""

    versions: Mapping[str, str] = field(default_factory=dict)
    previous: str = ""
    """The name of the version that it replaces, if that has one."""
    upgraded: Sequence[str] = ()
    """The nodes of those groups."""
    at_halt: bool = False
    allows_same: bool = False
    """Whether it may be identical to the version that it replaces."""
    upgrades_at_once: bool = False
    """Whether the trials stop all ``upgraded`` nodes together, in order to install it."""

    @property
    def name(self) -> str:
        """The names of its versions; empty if the network has only one."""
        return " and ".join(dict.fromkeys(self.versions.values()))

    def versions_in(self, role: TrialRole) -> tuple[str, ...]:
        """Return the versions that meet the faults in a role, the older first. An unnamed one is empty."""
        names = {"candidate": (self.name,), "mixed": (self.previous, self.name), "previous": (self.previous,)}
        return names[role]


@dataclass(frozen=True)
class Gate:
    """A gate file, read and checked. Paths are absolute; ``time_s`` bounds the whole gate."""

    name: str
    series: tuple[Series, ...]
    rules: Rules = Rules()
    about: str = ""
    undisturbed: int = 0
    """The number of control trials, without faults, per series."""
    brief: bool = False
    """Whether trials end as soon as all ``after`` expectations have held."""
    baseline: str = ""
    reset: Reset | None = None
    time_s: float | None = None
    parallel: int = 1
    network: str = ""
    """The network file that overrides every scenario's network."""
    file: str = ""
    sha256: str = ""
    folder: str = "."
    image: str = ""
    """The image of the pods that run the trials; empty if they run on this machine."""
    params: Mapping[str, str] = field(default_factory=dict)
    """The values of ``--param``."""
    left_out: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    """The optional scenarios that the network cannot support, each with the reason."""
    candidate: Candidate | None = field(default=None, kw_only=True)
    caveats: tuple[str, ...] = field(default=(), kw_only=True)
    """The limits of any launch that are known before the first trial."""
    only: tuple[str, ...] = field(default=(), kw_only=True)
    """The scenarios that ``--only`` selected. Such a part of a gate never launches."""
    auto_jobs: bool = field(default=False, kw_only=True)
    """Whether ``--jobs`` defaults to ``auto``."""
    gaps: tuple[Gap, ...] = field(default=(), kw_only=True)
    """What the files alone show that a candidate's gate cannot test. It then injects no fault."""
    accept: tuple[DifferenceWaiver, ...] = field(default=(), kw_only=True)
    """The network's waivers of differences from the previous version."""
    accept_place: ListPlace = field(default=ListPlace(), kw_only=True)
    waive_place: ListPlace = field(default=ListPlace(), kw_only=True)

    def trials(self) -> int:
        """Return the total number of planned trials."""
        return sum(s.times + self.undisturbed for s in self.series if s.times)

    def trial(
        self, series: Series, number: int, undisturbed: bool = False, *, role: TrialRole | None = None
    ) -> GateTrial:
        """Return a trial of a series in a role, by default the series' own."""
        role = role or series.role
        versions = self.candidate.versions_in(role) if self.candidate and role else ()
        return GateTrial(series.name, number, undisturbed, role=role, versions=versions)


@dataclass(frozen=True, order=True)
class GateTrial:
    """Identifies a trial by series and number; ``undisturbed`` marks a control trial."""

    series: str
    number: int
    undisturbed: bool = False
    role: TrialRole | None = field(default=None, compare=False, kw_only=True)
    """None in a gate without a candidate. A trial in the role ``previous`` decides nothing."""
    versions: tuple[str, ...] = field(default=(), compare=False, kw_only=True)
    """The versions that its faults meet; see ``Candidate.versions_in``."""
    is_extra: bool = field(default=False, compare=False, kw_only=True)
    """Whether the gate does not need it: ``--budget`` added it, or it repeats a failure on the candidate."""
    is_repeat: bool = field(default=False, compare=False, kw_only=True)
    """Whether it repeats a failed trial with the same seed, on either version."""
    recovery_s: int | None = field(default=None, compare=False, kw_only=True)
    """The deadline that replaces the network's, in a repeat on the previous version."""

    def __str__(self) -> str:
        if self.role == "previous":
            deadline = f", with a deadline of {self.recovery_s} s" if self.recovery_s else ""
            return f"{self.series} on the previous version{deadline}"
        return f"{self.series} {'undisturbed ' if self.undisturbed else ''}{self.number}"


@dataclass(frozen=True)
class Recovery:
    """An expectation's recovery or failover time; ``seconds`` is None if it missed ``within_s``."""

    seconds: float | None
    within_s: float | None
    is_failover: bool = False


@dataclass(frozen=True)
class Result:
    """A trial's result. ``run`` is the name of its run folder, or empty if it had none."""

    trial: GateTrial
    run: str
    outcome: Outcome
    exit_code: int = 0
    reasons: tuple[str, ...] = ()
    recoveries: Mapping[str, Recovery] = field(default_factory=dict)
    broken: tuple[str, ...] = ()
    """Predicates of ``never`` that were violated."""
    unhealthy: bool = False
    """Whether the network failed to reach its steady state before any fault."""
    left_unhealthy: bool = False
    """Whether the next trial on the same network found it unhealthy."""
    seed: int | None = None
    sampled_s: float = 0.0
    took_s: float = 0.0
    unchecked: tuple[str, ...] = ()
    """Predicates of ``never`` that the trial did not check to the end of its plan."""
    unmeasured: tuple[str, ...] = field(default=(), compare=False, kw_only=True)
    """The expectations whose recovery or failover time is unknown."""
    ended: str = field(default="", compare=False)
    """The journal's reason for the end of the run; empty if it has none."""
    is_unrecovered: bool = field(default=False, compare=False, kw_only=True)
    """Whether the run ended because a step gave up waiting for a recovery."""
    began: bool = field(default=False, compare=False)
    """Whether the run reached its steady state, and so may have injected faults."""
    failed_start: bool = field(default=False, compare=False)
    """Whether the network, not Seatrial, is the reason that the steady state was not reached."""
    may_have_crashed: bool = field(default=False, compare=False)
    """Whether an inconclusive trial recorded an exit that no fault explains, or has a damaged journal."""
    identity: Identity = field(default_factory=Identity, compare=False)
    blind_spots: tuple[BlindSpot, ...] | None = field(default=None, compare=False)
    """None if the trial was not analysed."""
    covered: tuple[str, ...] = field(default=(), compare=False)
    """The defects that the trial would have caught at any node and time."""
    incidents: tuple[Incident, ...] = field(default=(), compare=False)
    containers: tuple[ContainerFailure, ...] = field(default=(), compare=False)
    """The unexcused failures of the deployment's containers that are not nodes."""
    is_unreadable: bool = field(default=False, compare=False)
    """Whether an inconclusive trial's journal is damaged or was lost, so that it may hide a violation."""
    crashed_at_start: bool = field(default=False, compare=False)
    """Whether a node of an inconclusive trial exited during the start-up or deployment."""
    starved: bool = False
    """Whether the trial is inconclusive because ``--jobs auto`` ran too many at once."""
    damage: tuple[Incident, ...] = field(default=(), compare=False, kw_only=True)
    """The violated safety checks and the incidents that no waiver covers."""
    waivers: tuple[AppliedWaiver, ...] = field(default=(), compare=False, kw_only=True)
    not_checked: tuple[NotChecked, ...] = field(default=(), compare=False, kw_only=True)
    has_standard_checks: bool = field(default=False, compare=False, kw_only=True)
    is_idle: bool = field(default=False, compare=False, kw_only=True)
    """Whether the chain stood still and no workload was checked, so that no liveness was examined."""
    unsupported: str = field(default="", compare=False, kw_only=True)
    """The capability that a host lacked, if the trial was refused for that."""
    obstacle: str = field(default="", compare=False, kw_only=True)
    """Why the trial ended before its first fault, if its journal has no ``gaps``."""
    gaps: tuple[Gap, ...] = field(default=(), compare=False, kw_only=True)
    """What the trial found that its gate cannot test."""
    cannot_start: bool = field(default=False, compare=False, kw_only=True)
    """Whether its network never came close to a steady state, so that a repeat is unlikely to help."""
    switched_off: tuple[NotChecked, ...] = field(default=(), compare=False, kw_only=True)
    overdue_stops: tuple[StopVerdict, ...] = field(default=(), compare=False, kw_only=True)
    stop_outcomes: frozenset[StopOutcome] = field(default=frozenset(), compare=False, kw_only=True)
    """How its graceful stops ended, including the waived ones."""
    failures: frozenset[tuple[str, str, str]] = field(default=frozenset(), compare=False, kw_only=True)
    """Each failed check, with the fault that it followed, and the node's message without its numbers."""
    comparison: TrialComparison | None = field(default=None, compare=False, kw_only=True)
    has_previous_failed: bool = field(default=False, compare=False, kw_only=True)
    """Whether the trial is inconclusive because the previous version failed before the candidate ran."""
    not_back: frozenset[str] = field(default=frozenset(), compare=False, kw_only=True)
    """The nodes that its last fault stopped gracefully and together, if the network then did not recover."""

    @property
    def failed_checks(self) -> frozenset[str]:
        """The names of the conditions that the trial violated."""
        return frozenset(check for check, _, _ in self.failures)

    @property
    def uses_allowance(self) -> bool:
        """Whether the trial counts against the gate's limit on inconclusive trials."""
        return not (self.counts or self.unhealthy or self.starved)

    @property
    def counts(self) -> bool:
        """Whether the trial is conclusive: it held, was violated, or left the network unhealthy."""
        return self.left_unhealthy or self.outcome != "inconclusive"

    @property
    def held(self) -> bool:
        """Whether the trial held and left the network healthy."""
        return self.outcome == "held" and not self.left_unhealthy


@dataclass(frozen=True)
class Baseline:
    """An earlier gate to compare with. ``problem`` says why it is unusable."""

    name: str
    recoveries: Mapping[str, Mapping[str, Sequence[float]]] = field(default_factory=dict)
    """Series → expectation → recovery times in seconds; infinity for a missed deadline."""
    identities: Mapping[str, Identity] = field(default_factory=dict)
    problem: str = ""
    regressed: bool | None = None
    """The recorded outcome of the comparison, if the baseline's figures were not stored."""
    params: Mapping[str, str] = field(default_factory=dict)
