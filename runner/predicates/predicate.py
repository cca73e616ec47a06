"""The predicate interface, the snapshots that predicates examine, and the predicate registry.

A predicate is a pure function from snapshots to evidence; ``soundness`` derives the result from it. Declaring
the class registers it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, ClassVar, Literal, NamedTuple

from pydantic import model_validator

from faults.fields import Values
from faults.plugins import PluginError
from faults.registry import LazyRegistry, Registry
from runner.evidence.findings.evidence import Evidence, Needs, NodeEvidence

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.evidence.observed.fact_history import FactHistory
    from runner.records.progress_limit import ProgressLimit
    from runner.records.standard_checks import NotChecked

_NOT_CUSTOM = "it must be a subclass of seatrial.NodeCheck or seatrial.NetworkCheck"
_names: dict[str, type[Predicate]] = {}


class RequiredRise(NamedTuple):
    """A fact that must rise by ``gain`` in the whole window or, without one, keep rising."""

    fact: str
    gain: int | None


class Predicate(Values):
    """Base of all named predicates: ``class Agree(Predicate, Targets, name="agree", short="fact")``.

    The judge retains the history of ``height``, ``head``, ``finalized`` and any fact named in a field of the
    predicate. Other facts have only their current value. Generic code learns what is special about a
    predicate from the attributes and methods below, never from its class.
    """

    name: ClassVar[str] = ""
    short: ClassVar[str | None] = None
    cumulative: ClassVar[bool] = False
    """Whether the predicate examines its window's whole history, so that the last sample decides."""
    uses_workload: ClassVar[bool] = False
    """True for a ``WorkloadPredicate``. Lets the parser recognise one without its slow imports."""
    afterwards: ClassVar[bool] = False
    """Whether the result is known only after the run, so that no trigger can wait for it."""
    per_layer: ClassVar[bool] = False
    """Whether each layer's nodes are examined apart from the others; see ``layer_split``."""
    on_blocks: ClassVar[bool] = False
    """Whether ``fact`` stands for its blocks, so that a fact with the same blocks at the heights of ``head``
    is examined instead.
    """
    also_in_own_unit: ClassVar[bool] = False
    """With ``on_blocks``: whether a counterexample in the fact as written counts too."""
    joins_layers: ClassVar[bool] = False
    """With ``per_layer``: whether to examine all nodes together too, if no participants link the layers."""
    exempts_layers: ClassVar[bool] = False
    """Whether layers without the needed facts are exempt, although the predicate is not split by layer."""
    awaits_witness: ClassVar[bool] = False
    """Whether the predicate requires an event to occur, so that it can still become true."""
    requires_activity: ClassVar[bool] = False
    """Whether idle nodes meet the negation, so that a host stall could make ``not`` hold."""
    reviews_window: ClassVar[bool] = False
    """Whether it is examined again as its window closes, when an ``overall`` gap withdraws its passes."""
    requires_idleness: ClassVar[bool] = False
    """Whether idle nodes meet the predicate itself."""
    delay_can_violate: ClassVar[bool] = False
    """Whether a host stall can violate this cumulative predicate on a correct network."""
    allows_no_grace: ClassVar[bool] = False
    """Whether a counterexample counts from a fault's first instant, despite the ``within`` of ``during``."""
    forbids_changes: ClassVar[bool] = False
    """Whether every change of ``fact`` is a violation."""
    describes_fault: ClassVar[bool] = False
    """Whether the predicate states a fault's effect, which the ramp of a staggered fault need not show."""
    detects_defect: ClassVar[Literal["", "crash", "fork", "outage"]] = ""
    """For the blind-spot analysis: what it notices, beyond what its facts and needs imply."""
    report_chart: ClassVar[Literal["fact", "log", "degree"]] = "fact"
    """The chart that shows a violation in the report."""

    def examine(self, view: View) -> Evidence | Sequence[Evidence]:
        """Collect the evidence at the view's instant. Several pieces of evidence must all hold."""
        raise NotImplementedError(self.name)

    def needs(self) -> Needs:
        """Declare what must be observed at a node before this predicate's result for it can be trusted.

        By default, that is the facts named in the predicate's fields ``fact`` and ``per``, if it has them. A
        cumulative predicate needs them throughout the window. Any other needs only their current values.

        ``when_idle`` says whether the predicate holds or fails if the nodes do nothing. After the loss of a
        host, that result is not trusted.
        """
        fields = vars(self)
        facts = tuple(fields[name] for name in ("fact", "per") if fields.get(name))
        if facts and self.cumulative:
            return Needs(facts, kind="history", when_idle="neither")
        return Needs(facts, kind="current", when_idle="fails")

    def declared_facts(self) -> tuple[str, ...]:
        """Return the facts that an observer must provide, although no field names them."""
        return ()

    def is_cumulative(self) -> bool:
        """Return whether the last sample decides the window. This may depend on the fields."""
        return self.cumulative

    def is_clean(self, view: View) -> bool:
        """Return True if a cheap check rules out a violation. False proves nothing."""
        return False

    def has_counterexample(self, view: View, node: str) -> bool:
        """Return whether a node's current mismatch is a safety failure, which no recovery makes up for.

        Only a ``per_layer`` predicate is asked. A cumulative one need not answer, as it remembers failures.
        """
        return False

    def unchecked(self, view: View) -> Mapping[str, NodeEvidence]:
        """Return the nodes that still owe an observation at the end of the run; see ``after_fault``."""
        return {}

    def omissions(self, view: View) -> Iterable[NotChecked]:
        """Return suspected damage, and what a standard check's pass has not shown so far."""
        return ()

    def is_per_layer(self) -> bool:
        """Return whether the predicate is split by layer. This may depend on the fields."""
        return self.per_layer

    def has_capped_share(self) -> bool:
        """Return whether ``share`` has an upper limit (``exactly`` or ``at most``). By default there is none.

        With such a limit, a later event can change the result either way.
        """
        return False

    def watched_patterns(self) -> Mapping[str, str]:
        """Map each log pattern that the evidence needs to its regular expression."""
        return {}

    def toolkit_probes(self) -> Mapping[str, dict[str, Any]]:
        """Return the Chaos Toolkit probes that the engine must poll, by key."""
        return {}

    def anchored_facts(self) -> tuple[str, ...]:
        """Return the facts whose earlier blocks the engine must fetch again."""
        return ()

    def why_undecidable(self, units: Mapping[str, float], window_s: float, proposers: int | None) -> str:
        """Explain why a window of this length, or this number of participants, can give no result."""
        return ""

    def charted_lag(self, *, of_blocks: bool) -> int | None:
        """Return how far a node may be below the highest one, for the report's chart."""
        return None

    def lookback_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return how long the result reflects what happened earlier."""
        return self.rise_interval_s(memory, units)

    def rise_interval_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return the usual time between two rises of the examined fact; 0 if there is none."""
        return 0.0

    def fact_to_pace(self, *, throughout: bool) -> str:
        """Return the fact whose interval must be learned first, if any. ``throughout`` means ``always``."""
        return ""

    def baseline_s(self) -> float:
        """Return how long ``fact_to_pace`` must have risen before the first fault."""
        return 0.0

    def required_rise(self) -> RequiredRise | None:
        """Return the increase that the predicate requires, if any."""
        return None

    def halt_limit(self, view: View, allowance_s: float) -> ProgressLimit | None:
        """Return the longest halt that passes in a window that excuses failures of up to ``allowance_s``."""
        return None

    def due_after_restarts(self, view: View, allowance_s: float) -> Iterable[tuple[str, float]]:
        """Return each target that has not risen since it came back, with the end of its allowed pause."""
        return ()

    @classmethod
    def validate_custom(cls, name: str) -> None:
        """Raise PluginError unless a plug-in or a predicate file may provide this class as ``name``."""
        raise PluginError(_NOT_CUSTOM)

    def __init_subclass__(cls, name: str = "", short: str | None = None, **rest: Any) -> None:
        """Register a subclass under ``name``, its key in scenarios, if it has one.

        ``short`` is the field that a scalar sets, as in ``agree: head``. Only the same module may register a
        name again.
        """
        super().__init_subclass__(**rest)
        if name:
            if hasattr(cls, "judge"):  # ignoring it could turn its failures into passes
                raise TypeError(f"predicate {name!r} defines 'judge', which is never called: {_NOT_CUSTOM}")
            if name in _names and _names[name].__module__ != cls.__module__:
                raise TypeError(f"duplicate predicate name {name!r}")
            cls.name, cls.short = name, short
            _names[name] = cls

    @model_validator(mode="before")
    @classmethod
    def _expand_short_form(cls, value: Any) -> Any:
        """Expand a scalar such as ``agree: head`` to the field that ``short`` names."""
        if isinstance(value, dict):
            return value
        if value is None:
            return {}
        return value if cls.short is None else {cls.short: value}


def custom_class(name: str, cls: object) -> type[Predicate]:
    """Return ``cls`` if it is a complete custom predicate called ``name``. Raises PluginError."""
    if not (isinstance(cls, type) and issubclass(cls, Predicate)):
        raise PluginError(_NOT_CUSTOM)
    cls.validate_custom(name)
    return cls


_catalogue = Registry(
    "predicate", LazyRegistry("runner.predicates", "name", _names, literal=True, nested=True), custom_class
)


def catalogue() -> Registry[type[Predicate]]:
    """Return all predicates by name, including plug-ins. A predicate's module is imported on first use."""
    return _catalogue
