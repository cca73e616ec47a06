"""The validated scenario model, with parameters substituted and names resolved.

``runner.scenario.load`` builds these plain values from a file. Durations keep their original unit
(``Duration``); ``Network.units`` gives the length of protocol units in seconds.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any, ClassVar, Literal

from pydantic import (
    BeforeValidator,
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    WithJsonSchema,
    model_validator,
)
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema, core_schema

from faults.fault import Fault
from faults.fields import (
    DURATION,
    NAME,
    NUMBER,
    BoundField,
    Duration,
    DurationField,
    FieldParser,
    MomentField,
    Targets,
    Values,
    format_value,
    parse_duration,
    parse_moment,
    problem,
)
from faults.plugins import Plugin
from runner.evidence.findings.share import ShareField
from runner.networks.description import Group, Links, Network, Observe, Ready, Setup
from runner.networks.protocol import Waiver
from runner.predicates.predicate import Predicate
from runner.records.checks import STANDARD
from runner.records.standard_checks import AppliedWaiver, Derived
from runner.scenario.problems import Position
from runner.workload.config import Workload

__all__ = [
    "Abort",
    "All",
    "Expectation",
    "Flap",
    "ForeignProgram",
    "Group",
    "Is",
    "Limits",
    "Links",
    "Named",
    "Network",
    "Not",
    "Observe",
    "Ready",
    "Repeat",
    "Roll",
    "Scenario",
    "Setup",
    "Spread",
    "Step",
    "That",
    "Toolkit",
]

MAX_REPEATS = 1000


class Is(Targets):
    """Compares a fact on selected nodes: ``{is: height >= 100, of: miners, share: 80%}``."""

    bound: BoundField = Field(alias="is")
    """Comparison to evaluate."""
    share: ShareField = "all"
    """How many of the targets must satisfy the comparison."""
    graph: str | None = None
    """Graph for ``degree``, ``components``, ``diameter`` and ``edge_connectivity``. Default: ``overlay``, or
    ``reach`` for ``components`` during a fault.
    """


@dataclass(frozen=True)
class Named:
    """A catalogue predicate with its fields. ``text`` is its form in the scenario."""

    predicate: Predicate
    text: str = ""


@dataclass(frozen=True)
class Not:
    """Logical negation. Unknown stays unknown."""

    inner: That


@dataclass(frozen=True)
class All:
    """Logical conjunction. ``name`` is the ``define`` entry that it came from, if any."""

    parts: tuple[That, ...]
    name: str = ""


That = Is | Named | Not | All


INVALID_CONDITION = All(())
"""A placeholder for an invalid expression that has been reported. It is never evaluated."""


class _PreparsedSchema:
    """Makes pydantic accept an already parsed expression, since parsing needs the whole scenario."""

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        return core_schema.any_schema()

    def __get_pydantic_json_schema__(
        self, core: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        return {"title": "that"}


ThatField = Annotated[That, _PreparsedSchema()]
NameField = Annotated[str, Field(pattern=f"^{NAME}$")]


def _parse_duration_or_rest(value: Any) -> Any:
    """Parse a step's ``for``: a duration, or ``rest`` for the rest of the run."""
    return "rest" if value == "rest" else parse_duration(value)


def _parse_time(value: Any) -> Any:
    """Parse a step's start time, with a specific error for a sum of two durations."""
    if isinstance(value, str) and value[:1].isdigit() and (" + " in value or " - " in value):
        raise problem(
            "moment",
            "{v} combines two durations: write a single duration such as 15s, or STEP + 5s",
            v=repr(value),
        )
    return parse_moment(value)


LastingField = Annotated[
    Duration | Literal["rest"],
    FieldParser(
        _parse_duration_or_rest,
        {"type": "string", "pattern": f"^(?:{DURATION}|rest)$", "examples": ["20s", "rest"]},
    ),
]
StartField = Annotated[MomentField, BeforeValidator(_parse_time)]


class Modifier(Values):
    """A part of a step that has a short form."""

    short: ClassVar[str | None] = None

    @model_validator(mode="before")
    @classmethod
    def _expand_short_form(cls, value: Any) -> Any:
        """Treat a bare value as the field that ``short`` names: ``roll: 10s`` is ``roll: {every: 10s}``."""
        return value if isinstance(value, (dict, cls)) or cls.short is None else {cls.short: value}


class Roll(Modifier):
    """Applies a fault to one batch of targets after another, as in a rolling restart.

    Set either ``every``, or ``next`` with ``within``. In format 2, a roll with neither, such as ``roll: {}``,
    starts each batch when the network has recovered from the previous one.
    """

    short: ClassVar[str | None] = "every"
    every: DurationField | None = None
    """Interval between the starts of consecutive batches."""
    next: ThatField | None = None
    """Condition that must hold before the next batch starts. It checks the nodes of the previous batch,
    unless it has its own ``of``. It is not checked after the last batch, so repeat it in an ``after``.
    As there, only a rise since the batch counts as ``progress``.
    """
    scope: Literal["batch", "network"] = "batch"
    """With ``network``, ``next`` must also hold on all other nodes that should be running."""
    within: DurationField | None = None
    """Maximum time to wait for ``next``."""
    batch: Annotated[int, Field(ge=1)] = 1
    """Number of targets in each batch."""

    @model_validator(mode="before")
    @classmethod
    def _reject_true(cls, value: Any) -> Any:
        if value is True:
            raise ValueError(
                "true is not a roll: write 'roll: {}' to wait for each recovery (format 2), "
                "or an interval such as 'roll: 10s'"
            )
        return value

    @property
    def awaits_recovery(self) -> bool:
        """Whether the standard checks decide when the next batch starts."""
        return self.every is None and self.next is None


class Spread(Modifier):
    """Injects (``onset``) or heals (``heal``) a fault gradually, one node or link at a time."""

    short: ClassVar[str | None] = "over"
    over: DurationField
    """Period over which the changes are spread."""
    order: Literal["random", "listed", "reverse"] = "random"
    """Order in which the nodes or links change."""


class Flap(Modifier):
    """Switches a fault on and off repeatedly for the duration of its step."""

    short: ClassVar[str | None] = "every"
    every: DurationField
    """Length of one on-off cycle."""
    for_: DurationField | None = Field(default=None, alias="for")
    """How long the fault is active in each cycle. Default: half of ``every``."""
    redraw: bool = False
    """Whether to select the targets again for each cycle. Each is then an occurrence, as in ``repeat``."""

    @property
    def lasting(self) -> Duration:
        """The time for which a flapping fault is active in each period."""
        return self.for_ or Duration(self.every.value / 2, self.every.unit)


class Repeat(Values):
    """Repeats a step. Its occurrences are named ``STEP.1``, ``STEP.2`` and so on."""

    times: Annotated[int, Field(ge=1, le=MAX_REPEATS)]
    """Number of occurrences, at most 1000."""
    every: DurationField | None = None
    """Interval between the starts of consecutive occurrences. A step with ``when`` or ``where`` may omit it:
    each occurrence is then due at the end of the previous one.
    """
    redraw: bool | None = None
    """Whether to select new random targets for each occurrence. By default, only ``where`` is evaluated
    again; ``false`` keeps the first targets. In ``but``, the step's own name means its previous targets.
    """


class StepFields(Values):
    """A timeline step: one fault, with its start time, duration and modifiers.

    Write the fault as an additional key, as in ``{at: 10s, for: 20s, kill: n1}``. A step without ``at`` and
    ``when`` begins when the network has recovered from the steps above it. Format 1 needs one of the two.
    """

    name: NameField | None = None
    """Name by which expectations and other steps refer to the step. Default: the fault and its position, such
    as ``kill-3``.
    """
    at: StartField | None = None
    """Start time (see ``moment``). With ``when``, the time at which waiting begins."""
    when: ThatField | None = None
    """Condition that triggers the step, and each of its occurrences. Requires ``within``."""
    within: DurationField | None = None
    """Maximum time to wait for ``when``, or for a node that matches ``where`` (by default 10 s)."""
    after_recovery: bool = False
    """Whether the step also waits until all steps above it have ended and the ``after: faults`` expectations
    have held. If one of them misses its deadline, the run ends and is judged without the remaining steps.
    """
    lasting: LastingField | None = Field(default=None, alias="for")
    """Duration of the fault, or ``rest`` for the rest of the run. Required, except for ``upgrade`` and
    instantaneous faults.
    """
    until: ThatField | None = None
    """Condition that heals the fault before ``for`` has elapsed."""
    roll: Roll | None = None
    """Applies the fault to one batch of targets after another."""
    onset: Spread | None = None
    """Injects the fault gradually."""
    heal: Spread | None = None
    """Heals the fault gradually."""
    flap: Flap | None = None
    """Switches the fault on and off repeatedly."""
    repeat: Repeat | None = None
    """Runs the step several times."""
    measure: DurationField | None = None
    """Time for which the network is left undisturbed, once it has recovered from this step and those above
    it (format 2). The nodes then answer one round of read calls, before the next step starts. A gate compares
    versions in such periods. On a slow chain, the period is extended to ten block intervals of the steady
    state, but at most fourfold. If the first step is an ``upgrade`` with ``upon``, the time before the first
    halt is measured too.
    """


class Step(StepFields):
    """A validated step. ``named`` is False for a generated name; ``line`` is its line in the file."""

    name: NameField
    kind: str
    fault: Fault
    named: bool = True
    line: int = 0

    @property
    def reselects(self) -> bool:
        """Whether each occurrence of a repeated step selects its own targets."""
        redraw = self.repeat is not None and self.repeat.redraw
        return self.fault.timed or (bool(self.fault.aims()) if redraw is None else redraw)

    @property
    def follows_recovery(self) -> bool:
        """Whether the standard checks alone decide when the step starts."""
        return self.at is None and self.when is None and self.after_recovery


@dataclass(frozen=True)
class Expectation:
    """A condition that must hold in a phase.

    ``after: split`` in a file becomes ``phase`` and ``of``. ``of`` is a step name or ``faults``, and is empty
    for ``always``. ``name`` is unique within the scenario and is derived from the phase by default.
    """

    name: str
    phase: Literal["before", "during", "after", "always"]
    that: That
    of: str = ""
    within: Duration | None = None
    hold: Duration | None = None
    missing: float = 0.0
    """The fraction (0..1) of the window in which coverage gaps are tolerated."""
    despite: tuple[str, ...] = ()
    line: int = 0
    tolerate: Duration | None = None
    """How long the condition may fail at a time, in ``during`` and ``always``."""
    standard: bool = field(default=False, kw_only=True)
    """Whether it is a standard check. ``after: faults`` then applies wherever no fault is active."""
    waivers: tuple[AppliedWaiver, ...] = field(default=(), kw_only=True)
    """The waivers that apply to a standard check in some steps only."""
    waivers_last: bool = field(default=False, kw_only=True)
    """Whether the targets of those steps stay exempt afterwards, as they do in a long trial."""


class Abort(Values):
    """An abort condition, which heals all faults and ends the trial with exit code 4.

    If the condition could not be evaluated for most of the run, the run is inconclusive.
    """

    when: ThatField
    """Condition that triggers the abort."""
    hold: DurationField = Duration(0)
    """How long the condition must stay true before the trial is aborted."""


def _percent(value: Any) -> float:
    """Convert a percentage above 0% and up to 100% to a fraction."""
    if (
        isinstance(value, str)
        and (match := re.fullmatch(rf"({NUMBER})%", value))
        and 0 < float(match[1]) <= 100
    ):
        return float(match[1]) / 100
    raise problem(
        "percent", "{v} is not a valid percentage of nodes: write a value such as 40%", v=format_value(value)
    )


HitField = Annotated[
    float,
    BeforeValidator(_percent),
    WithJsonSchema({"type": "string", "pattern": f"^{NUMBER}%$", "examples": ["40%"]}),
]


class Limits(Values):
    """Safety limits for a run."""

    hit: HitField | None = None
    """Blast radius: the largest percentage of nodes faulted at once. A plan that exceeds it is rejected
    before the run starts.
    """
    time: DurationField | None = None
    """Maximum duration of the run, without its final reads and final stop."""
    blind: DurationField | None = None
    """Time without any sample from the agents after which the run is aborted. Default: ``60s``."""
    lose_quorum: bool = False
    """Whether to allow kills that take down half of the stake or more."""


@dataclass(frozen=True)
class Toolkit:
    """Chaos Toolkit settings as plain data in the toolkit's format, checked by ``ToolkitFields``.

    ``configuration`` includes the scenario's parameters. ``rollbacks`` are activities, each with a name and a
    type.
    """

    configuration: Mapping[str, Any] = field(default_factory=dict)
    secrets: Mapping[str, Any] = field(default_factory=dict)
    controls: tuple[Mapping[str, Any], ...] = ()
    rollbacks: tuple[Mapping[str, Any], ...] = ()


@dataclass(frozen=True)
class ForeignProgram:
    """An external program that the scenario runs, with its source position.

    ``kind`` is its role, such as activity, probe, rollback, control or configuration.
    """

    kind: str
    name: str
    runs: str
    """The function, program or request."""
    at: Position
    beside: tuple[str, ...] = ()
    """Candidate paths of the program, relative to the scenario's folder."""


@dataclass(frozen=True)
class Scenario:
    """A complete scenario.

    ``resolved`` is the document with parameters and overrides applied, as written to the run directory.
    ``sha256`` is the hash of the file's bytes. ``folder`` is the base of relative paths in node commands and
    files. ``home`` is the base for activities and probes: the scenario file's folder, even if the network is
    in another file.
    """

    name: str
    network: Network
    timeline: tuple[Step, ...] = ()
    expect: tuple[Expectation, ...] = ()
    about: str = ""
    seed: int | None = None
    abort: tuple[Abort, ...] = ()
    limits: Limits = field(default_factory=Limits)
    chaostoolkit: Toolkit = field(default_factory=Toolkit)
    workload: tuple[Workload, ...] = ()
    parameters: Mapping[str, Any] = field(default_factory=dict)
    sweep: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The values of each swept parameter, as written."""
    resolved: Mapping[str, Any] = field(default_factory=dict)
    sha256: str = ""
    folder: str = "."
    home: str = "."
    file: str = ""
    undisturbed: bool = False
    """Whether this is a control run, whose faults have no effect."""
    programs: tuple[ForeignProgram, ...] = field(default=(), compare=False)
    """The external programs, in file order."""
    plugins: tuple[Plugin, ...] = ()
    """The installed plug-ins, preset files and predicate files that the scenario uses."""
    unavailable: tuple[str, ...] = ()
    """Why custom predicates cannot be evaluated: their package is missing, or their file was not executed."""
    used_parameters: frozenset[str] = field(default=frozenset(), kw_only=True, compare=False, repr=False)
    secrets: Mapping[str, str | None] = field(default_factory=dict, kw_only=True, compare=False, repr=False)
    """The values of the placeholders ``<secret:LABEL>`` in the other fields; None if one was not given."""
    standard: frozenset[str] = field(default=frozenset(), kw_only=True)
    """The standard checks that ``expect`` includes, as far as they apply."""
    passive: frozenset[str] = field(default=frozenset(), kw_only=True)
    """The standard checks that only recorded damage decides. They are not in ``expect``, so the run observes
    and awaits nothing for them, and they have a result only if they do not hold.
    """
    recovery: Duration | None = field(default=None, kw_only=True)
    duration: Duration | None = field(default=None, kw_only=True)
    watch: Duration | None = field(default=None, kw_only=True)
    waive: tuple[Waiver, ...] = field(default=(), kw_only=True)
    derived: Derived = field(default=Derived(), kw_only=True)
    """What the standard checks in ``expect`` have been adapted to."""

    @property
    def explicit(self) -> tuple[Expectation, ...]:
        """The expectations that the author wrote."""
        return tuple(one for one in self.expect if not one.standard)

    @property
    def duration_s(self) -> float:
        """The timeline time before which the run does not end; 0 without ``duration``."""
        return self.duration.seconds(self.network.units) if self.duration else 0.0

    @property
    def has_standard_recovery(self) -> bool:
        """Whether the standard checks define the steady state and the recovery from each fault."""
        return any(STANDARD[check].when == "recovery" for check in self.standard & STANDARD.keys())
