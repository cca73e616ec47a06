"""Collection of a scenario's references to nodes, steps, times, durations and facts.

References are found by field type in any fault, predicate or modifier. ``name_resolution`` and
``timing_checks`` validate them once the whole scenario is parsed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from pydantic import BaseModel

from faults.chaostoolkit_fields import describe_activity, local_paths
from faults.fault import Fault
from faults.fields import Bound, Duration, Moment, Targets, graph_criterion
from faults.request import Request
from runner.evidence.findings.evidence import Gap
from runner.networks.inventory.host import Host
from runner.predicates.predicate import Predicate, catalogue
from runner.scenario.document.lookups import Lookups
from runner.scenario.document.pydantic_errors import fields_of
from runner.scenario.files.plugin_usage import PluginUsage
from runner.scenario.model import ForeignProgram, Is, That
from runner.scenario.observers.fact_types import FactType
from runner.scenario.problems import Loc, Report

if TYPE_CHECKING:
    from runner.predicates.service.workload import WorkloadPredicate

MentionKind = Literal["target", "step", "moment", "duration", "interval", "fact", "graph"]
_NAME_FIELDS = ("of", "but")
_FACT_FIELDS = ("fact", "per")
_ON_HASHES = ("agree", "no_conflict", "never_back", "prefix_intact")


@dataclass(frozen=True)
class Mention:
    """A reference at ``loc``. ``step`` is the index of the containing step, or -1 outside steps."""

    kind: MentionKind
    value: Any
    loc: Loc
    step: int = -1


@dataclass
class Context:
    """Shared parser state: the problem report, catalogues, definitions and collected references."""

    report: Report
    faults: Mapping[str, type[Fault]]
    predicates: Mapping[str, type[Predicate]]
    defined: Mapping[str, Any] = field(default_factory=dict)
    used_definitions: set[str] = field(default_factory=set)
    definitions: dict[str, That | None] = field(default_factory=dict)
    """The entries of ``defined`` that have been parsed."""
    mentions: list[Mention] = field(default_factory=list)
    scalar_texts: Mapping[Loc, str] = field(default_factory=dict)
    cut: Mapping[Loc, str] = field(default_factory=dict)
    facts: frozenset[str] | None = None
    """The available facts, or None if the network's observer is unknown."""
    fact_types: Mapping[str, FactType] = field(default_factory=dict, kw_only=True)
    graphs: frozenset[str] = field(default=frozenset(), kw_only=True)
    """The names of the reported graphs."""
    withdrawn_facts: dict[str, str] = field(default_factory=dict, kw_only=True)
    """A fact that a preset in use had in an earlier release → what to use instead."""
    aliases: set[str] = field(default_factory=set, kw_only=True)
    """The withdrawn facts that only stand for another, so that only their hashes mean something."""
    folder: Path = Path()
    """The base of relative paths."""
    hosts: Mapping[str, Sequence[str]] | None = None
    """Host or inventory group name → its hosts. None if the network has no inventory."""
    about_hosts: Mapping[str, Host] = field(default_factory=dict)
    unusable_hosts: Mapping[str, str] = field(default_factory=dict)
    """Inventory host → why its connection settings are unknown. An error only if the host is used."""
    of_loads: list[tuple[WorkloadPredicate, Loc]] = field(default_factory=list)
    """Workload predicates, with their document paths."""
    programs: list[ForeignProgram] = field(default_factory=list)
    """The external programs that the scenario runs."""
    step: int = -1
    open_definitions: tuple[str, ...] = ()
    scenario_folder: Path = Path()
    """The scenario file's folder, which differs from ``folder`` if the network is in another file."""
    plugins: PluginUsage = field(default_factory=PluginUsage)
    file_predicates: frozenset[str] = frozenset()
    """The names that the scenario's predicate files declare."""
    unavailable: dict[str, Gap] = field(default_factory=dict)
    """Custom predicate → why its code cannot be called."""
    in_preset: bool = False
    operations: Mapping[str, Request | None] = field(default_factory=dict, kw_only=True)
    """The network's operations by name; None if a declaration is invalid."""
    has_network_workload: bool = field(default=False, kw_only=True)
    lookups: Lookups = field(default_factory=Lookups, kw_only=True)

    def reserves(self, name: str) -> bool:
        """Return whether a name always means a predicate, even if a fact or definition has that name too.

        This is true of built-in predicates and those loaded from a file. It is not true of the predicates of
        installed plug-ins, so that installing a package never changes the meaning of a valid scenario.
        """
        return name in self.file_predicates or name in catalogue().builtin

    def mention(self, kind: MentionKind, value: Any, loc: Loc) -> None:
        """Record a reference for validation after parsing."""
        self.mentions.append(Mention(kind, value, loc, self.step))

    def record_program(self, kind: str, activity: Mapping[str, Any], loc: Loc) -> None:
        """Record that the scenario runs a Chaos Toolkit activity or probe."""
        name = str(activity.get("name", ""))
        self.programs.append(
            ForeignProgram(
                kind, name, describe_activity(activity), self.report.key_position(loc), local_paths(activity)
            )
        )

    def free_text(self, loc: Loc) -> None:
        """Reject unquoted text that YAML truncated at `` #``, probably against the author's intent.

        ``cut`` has the comment that follows each unquoted scalar, by document path.
        """
        if loc in self.cut:
            self.report.add(
                loc,
                f"the text ends before '{self.cut[loc][:30]}', which is a comment: put the text in quotes, "
                "or the comment on a line of its own",
            )


def _reads_graph(model: BaseModel, graph: str) -> bool:
    """Return whether a model really reads the graph that its ``graph`` field names.

    A condition always does. A fault does only if it lists the graph in ``graphs_needed``.
    """
    return graph in model.graphs_needed() if isinstance(model, Fault) else isinstance(model, Predicate | Is)


def collect(model: BaseModel, raw: Any, loc: Loc, context: Context) -> None:
    """Record the nodes, facts, graphs and times that a model's fields refer to, for checking later.

    ``raw`` is the model's form in the document, at the path ``loc``.
    """
    for name, value, raw_value, field_loc in fields_of(model, raw, loc):
        if isinstance(model, Targets) and name in _NAME_FIELDS and value is not None:
            _collect_targets(value, raw_value, field_loc, context)
        elif name in _FACT_FIELDS and isinstance(value, str) and isinstance(model, Predicate):
            if not (value in context.aliases and model.name in _ON_HASHES):
                context.mention("fact", value, field_loc)
        elif name == "graph" and isinstance(value, str) and _reads_graph(model, value):
            context.mention("graph", value, field_loc)
        elif name == "by" and isinstance(model, Targets) and (criterion := graph_criterion(value)):
            _, graph = criterion  # as in "degree in mesh"
            context.mention("graph", graph, field_loc)
        else:
            _collect_in_value(value, raw_value, field_loc, context)


def _collect_targets(names: tuple[str, ...], raw: Any, loc: Loc, context: Context) -> None:
    """Record the node and group names of a selector, so that they can be checked later.

    ``raw`` is the selector as written, at the document path ``loc``: one name or a list of names.
    """
    for index, name in enumerate(names):
        # In a node group's ``lists`` setting, a name may contain a variable that differs by node. The module
        # ``node_variables`` checks such a name for each node instead.
        has_node_variable = "lists" in loc and "$" in str(name)
        if not has_node_variable:
            context.mention("target", name, (*loc, index) if isinstance(raw, list) else loc)


def _collect_in_value(value: Any, raw_value: Any, loc: Loc, context: Context) -> None:
    """Record the references in one field value; ``raw_value`` is its form in the document."""
    if isinstance(value, That):
        return  # recorded when the condition was parsed
    if isinstance(value, Duration):
        context.mention("duration", value, loc)
    elif isinstance(value, Moment):
        context.mention("moment", value, loc)
    elif isinstance(value, Bound):
        context.mention("fact", value, loc)
    elif isinstance(value, Targets) and not isinstance(raw_value, dict):  # a selector written as bare names
        _collect_targets(value.of or (), raw_value, loc, context)
    elif isinstance(value, BaseModel):
        collect(value, raw_value, loc, context)
    elif isinstance(value, tuple | list) and isinstance(raw_value, list):
        for index, (item, raw_item) in enumerate(zip(value, raw_value, strict=False)):
            _collect_in_value(item, raw_item, (*loc, index), context)
    elif isinstance(value, Mapping) and isinstance(raw_value, list):
        # The document has a list, which validation turned into a mapping in the same order.
        for index, (item, raw_item) in enumerate(zip(value.values(), raw_value, strict=False)):
            _collect_in_value(item, raw_item, (*loc, index), context)
    elif isinstance(value, Mapping) and isinstance(raw_value, dict):
        for key, item in value.items():
            if key in raw_value:
                _collect_in_value(item, raw_value[key], (*loc, key), context)
