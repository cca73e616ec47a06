"""The fault interface and the catalogue of faults.

Each fault is a class in its own module. Its fields are the scenario's fields, and its docstring is its
reference page. Defining the class registers it; a duplicate kind is an error at start-up. ``choose`` selects
the targets once, from the seed. ``effect`` is a pure function that applies the active fault to the network
model.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from pydantic import model_validator

from faults.fields import Targets, Values, graph_criterion
from faults.model import NetworkModel
from faults.node_pool import ChoiceError, NodeInfo, Pool, Undecided, in_order
from faults.participants import Participants
from faults.plugins import PluginError
from faults.registry import LazyRegistry, Registry
from faults.select import select

__all__ = [
    "ChoiceError",
    "Chosen",
    "Fault",
    "Hit",
    "NodeInfo",
    "Pool",
    "Undecided",
    "Unit",
    "catalogue",
    "in_order",
]
"""The names needed to implement a fault, including re-exports."""

Unit = str | tuple[str, str]
"""A node or directed link, which ``onset``, ``heal`` and ``roll`` activate or heal individually."""

_kinds: dict[str, type[Fault]] = {}


@dataclass(frozen=True)
class Chosen:
    """A step's selection: its ``targets`` (selectable by the step's name) and its named ``sides``.

    ``draws`` maps a field name to each target's random value, in the field's base unit (s, ppm).
    """

    targets: tuple[str, ...]
    sides: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    draws: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    participants: Participants = field(default_factory=Participants, kw_only=True, compare=False, repr=False)
    """The network's participants; set by the planner. Use ``external_links`` to spare their own links."""


@dataclass(frozen=True)
class Hit:
    """An active fault: its targets, start time (timeline s) and affected nodes or links (None: all)."""

    chosen: Chosen
    since_s: float
    units: frozenset[Unit] | None = None

    def includes(self, unit: Unit) -> bool:
        """Return whether the fault currently applies to this node or link."""
        return self.units is None or unit in self.units

    def targets(self) -> tuple[str, ...]:
        """Return the target nodes to which the fault currently applies, for faults that act on nodes."""
        return tuple(t for t in self.chosen.targets if self.includes(t))

    def cut_off(self, model: NetworkModel, others: Sequence[str]) -> NetworkModel:
        """Return the model with the active targets cut off from ``others`` in both directions.

        Links between the clients of one participant stay intact.
        """
        targets, external_links = self.targets(), self.chosen.participants.external_links
        for sources, receivers in (*external_links(targets, others), *external_links(others, targets)):
            model = model.with_cut(sources, receivers)
        return model


class Fault(Values):
    """Base of all faults. Subclasses are declared as ``class Kill(Fault, Targets, kind="kill",
    short="of")``.
    """

    kind: ClassVar[str] = ""
    short: ClassVar[str | None] = None
    momentary: ClassVar[bool] = False
    """An event without ``for`` (restart, start)."""
    stays: ClassVar[bool] = False
    """Whether the units keep running under the fault, and its effect is permanent without ``for``.

    Such a step ends once all units are active. A ``roll`` checks ``next`` once a batch is active.
    """
    undated: ClassVar[bool] = False
    """Whether the effect ignores ``since_s``, so that all active units can be applied in one call."""
    timed: ClassVar[bool] = False
    """Whether the fault schedules its own units through ``moments``.

    It then takes no ``onset``, ``heal``, ``roll`` or ``flap``, and each occurrence of ``repeat`` gets a new
    random selection.
    """

    beside: ClassVar[bool] = False
    """Whether the fault runs outside the agents. It has no targets, and its executor reports its end."""
    verbatim_fields: ClassVar[tuple[str, ...]] = ()
    """The fields whose values stay text as written, even if YAML would read a number."""
    short_also: ClassVar[tuple[str, ...]] = ()
    """The fields besides ``short`` that the short form sets."""

    def __init_subclass__(
        cls,
        kind: str = "",
        short: str | None = None,
        momentary: bool = False,
        stays: bool = False,
        timed: bool = False,
        **rest: Any,
    ) -> None:
        """Register a fault class under its ``kind``. Raises TypeError if another module has taken that name.

        The other class arguments are:

        - ``short``: the field that the short form sets. With ``"of"``, ``kill: v1`` means ``kill: {of: v1}``.
        - ``momentary``: the fault has no duration.
        - ``stays``: the fault is permanent by default.
        - ``timed``: the fault computes its own schedule, in ``moments``.
        """
        super().__init_subclass__(**rest)
        if kind:
            if kind in _kinds and _kinds[kind].__module__ != cls.__module__:
                raise TypeError(
                    f"two faults are called {kind!r}: {_kinds[kind].__module__} and {cls.__module__}"
                )
            cls.kind, cls.short, cls.momentary, cls.stays, cls.timed = kind, short, momentary, stays, timed
            _kinds[kind] = cls

    @model_validator(mode="before")
    @classmethod
    def _expand_short_form(cls, value: Any) -> Any:
        """Expand the short form, such as ``kill: v1``, to a mapping with the fields that it sets."""
        if isinstance(value, dict) or cls.short is None:
            return value
        return dict.fromkeys((cls.short, *cls.short_also), value)

    def of_step(self, name: str) -> Fault:
        """Return the fault to use in the step called ``name``. By default, it is unchanged."""
        return self

    def choose(self, pool: Pool) -> Chosen:
        """Select the targets. The default implementation uses the target fields.

        Raises ChoiceError (empty or impossible selection) and Undecided (facts are needed).
        """
        if not isinstance(self, Targets):
            raise NotImplementedError(f"fault {self.kind} must implement choose() or inherit from Targets")
        return Chosen(select(self, pool))

    def graphs_needed(self) -> frozenset[str]:
        """Return the names of the live graphs that ``choose`` reads."""
        criteria = (graph_criterion(selector.by) for selector in self._selectors())
        return frozenset(graph for _, graph in filter(None, criteria))

    def aims(self) -> list[Targets]:
        """Return the selectors that have a ``where``."""
        return [selector for selector in self._selectors() if selector.where is not None]

    def _selectors(self) -> Iterator[Targets]:
        # The fault itself may be a node selector, and so may any of its fields.
        return _selectors_in([self, *vars(self).values()])

    def units(self, chosen: Chosen) -> Sequence[Unit]:
        """Return the fault's units: the nodes or links that are faulted and healed individually, in order.

        The default is the target nodes.
        """
        return chosen.targets

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Return the model with this fault applied. Momentary faults leave it unchanged.

        This must be pure and commute with all other faults. The effect on a unit must not depend on which
        other units are active: units activated at different times are applied in separate calls, each with
        its own ``since_s``.
        """
        return model

    def moments(self, chosen: Chosen) -> Sequence[tuple[Unit, float, float | None]]:
        """Return a ``timed`` fault's schedule as (unit, from, to), in seconds from the step's start.

        An end of None means permanent, unless another occurrence of the same kind takes over the unit. A
        zero-length interval triggers ``event``.
        """
        return ()

    def event(self, chosen: Chosen) -> dict[str, Any] | None:
        """Return the agent event of a momentary fault or a zero-length interval, if any.

        See *events* in the agent protocol.
        """
        return None

    def harmed(self, chosen: Chosen) -> tuple[str, ...]:
        """Return the nodes that count towards the blast radius (``limits.hit``). Default: the targets."""
        return chosen.targets

    def must_trigger(self) -> bool:
        """Return whether a trial is inconclusive if the fault had no measured effect."""
        return True

    def stops_gracefully(self) -> bool:
        """Return whether the targets decide how long they take to stop, and so when the step ends."""
        return False

    def may_crash(self) -> bool:
        """Return whether the fault can end its targets' processes without stopping them itself."""
        return False

    def awaits_halts(self) -> bool:
        """Return whether the fault applies to each target only once that has halted by plan."""
        return False

    def side_names(self) -> frozenset[str] | None:
        """Return the valid names for ``STEP.SIDE``, or None if they depend on the network's nodes."""
        return frozenset()

    def conflict(self, other: Fault, nodes: Iterable[str]) -> str | None:
        """Explain why this fault cannot overlap another of its kind on ``nodes``, or return None."""
        return None

    def claims(self) -> frozenset[str]:
        """Return the names of the fault's effects that measurements must confirm.

        These include ``cut``, ``port_cut``, ``shaped``, ``down``, ``paused``, ``clock``, ``starved``,
        ``dns``, ``reset``, ``restarted``, ``started``, ``version`` and ``activity``.
        """
        return frozenset()

    def toolkit_activity(self) -> dict[str, Any] | None:
        """Return the Chaos Toolkit activity that the step runs, if any."""
        return None

    def admin_request(self) -> Any:
        """Return the request that the step sends to its targets, if any."""
        return None

    def overload(self) -> Any:
        """Return the overload that the step puts on the network, if any."""
        return None

    def overloads_host(self) -> bool:
        """Return whether the step saturates the machine, so that no other trial may be judged meanwhile."""
        return False

    def longest_wait_s(self) -> float:
        """Return the longest duration in seconds of a step that runs outside the agents, such as an activity.
        It is 0 for other faults.
        """
        return 0.0

    def assumed_wait_s(self) -> float:
        """Return the duration that ``plan`` assumes for such a step. Default: the longest."""
        return self.longest_wait_s()

    def plan_headline(self, format_names: Callable[[Iterable[str]], str]) -> str:
        """Describe the fault for ``plan``. Default: empty, which lists the fields."""
        return ""

    def selects_link_sets(self) -> bool:
        """Return whether two sets of nodes select the links, so that the target fields are unused."""
        return False

    def host_requirements(self) -> tuple[str, ...]:
        """Return the capabilities that a host needs, beyond those that ``claims`` implies."""
        return ()

    def blocked_ports(self) -> Sequence[int | str]:
        """Return the ports that the fault blocks between its two sides."""
        return ()

    def shaped_ports(self) -> Sequence[int | str]:
        """Return the ports to which the fault limits its traffic shaping."""
        return ()

    def added_delay_s(self) -> float:
        """Return the longest delay that the fault adds to a link."""
        return 0.0

    def twin_pairs(self, nodes: Sequence[NodeInfo]) -> Mapping[str, str]:
        """Map each node that signs with another's keys to that other node."""
        return {}

    def required_traffic(self, chosen: Chosen) -> tuple[list[str], list[str]] | None:
        """Return the nodes that must all send for the fault to have an effect, and their receivers."""
        return None


def _selectors_in(value: object) -> Iterator[Targets]:
    if isinstance(value, Targets):
        yield value
    elif isinstance(value, Mapping | tuple | list):
        for item in value.values() if isinstance(value, Mapping) else value:
            yield from _selectors_in(item)


def catalogue() -> Registry[type[Fault]]:
    """Return the fault classes by kind, including plug-ins. Their modules are imported on demand."""
    return _catalogue


def _plugin_class(kind: str, cls: object) -> type[Fault]:
    """Return a plug-in's object if it is a fault class of this kind. Raises PluginError."""
    if not (isinstance(cls, type) and issubclass(cls, Fault) and cls.kind == kind):
        raise PluginError(f'it must be a subclass of faults.fault.Fault with kind="{kind}"')
    return cls


_catalogue = Registry("fault", LazyRegistry("faults", "kind", _kinds), _plugin_class)
