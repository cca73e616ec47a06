"""The base classes of custom predicates, which plug-ins and predicate files define.

Custom code sees only current values of the facts that it declares. It cannot state its own coverage: this
module builds the evidence, and ``soundness`` derives the result.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import redirect_stdout
from copy import deepcopy
from typing import TYPE_CHECKING, Any, ClassVar, Self

from pydantic import PydanticUndefinedAnnotation, PydanticUserError, model_validator

from faults.bounds import format_fact
from faults.fields import Targets
from faults.plugins import PluginError
from runner.evidence.decision import observations, time_alignment
from runner.evidence.decision.targets import refuse_pick
from runner.evidence.findings.evidence import Evidence, Gap, Needs, NodeEvidence, Observed, observed
from runner.evidence.findings.share import grouped
from runner.predicates.node_predicate import NodePredicate
from runner.predicates.predicate import Predicate

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

CheckResult = bool | tuple[bool, str]
"""Whether the condition is met, optionally with a description for the verdict."""
_OWN = ("name", "short", "declared_facts", "validate_custom", "report_chart")
_RESERVED = [name for name in vars(Predicate) if not name.startswith(("_", "model_")) and name not in _OWN]
"""The hooks of ``Predicate`` that change how a result is derived."""
_MAX_TEXT = 300


class _DeclaredFacts(Mapping[str, Any]):
    """A node's facts. An undeclared name is an error even in ``get``, whose default could pass a check."""

    def __init__(self, values: Mapping[str, Any]) -> None:
        self._values = values

    def __getitem__(self, name: str) -> Any:
        if name not in self._values:
            raise LookupError(f"'{name}' is not listed in the predicate's 'facts'")
        return deepcopy(self._values[name])

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def __repr__(self) -> str:
        return ", ".join(f"{name} {format_fact(value)}" for name, value in self._values.items())


class CustomPredicate(Predicate, Targets):
    """The common part of ``NodeCheck`` and ``NetworkCheck``."""

    facts: ClassVar[tuple[str, ...]] = ()
    """The observed facts that ``check`` reads. A field called ``fact`` adds one that the scenario chooses."""

    def __init_subclass__(cls, name: str = "", short: str | None = None, **rest: Any) -> None:
        # Not registered globally: a predicate file is visible only to the scenario that names it.
        super().__init_subclass__(**rest)
        cls.name, cls.short = name, short

    @model_validator(mode="after")
    def _no_pick(self) -> Self:
        refuse_pick(self)
        return self

    @classmethod
    def validate_custom(cls, name: str) -> None:
        """Raise PluginError if the class is incomplete, or would bypass the soundness rules."""
        base = NodeCheck if issubclass(cls, NodeCheck) else NetworkCheck
        if cls.name != name:
            raise PluginError(f'its class must be declared with name="{name}"')
        if getattr(cls, "check", base.check) is base.check:
            raise PluginError("it must define 'check'")
        if overridden := [key for key in _RESERVED if getattr(cls, key) is not getattr(base, key)]:
            raise PluginError(f"it must not override '{overridden[0]}'")
        try:
            cls.model_rebuild()
        except (PydanticUndefinedAnnotation, PydanticUserError) as error:
            raise PluginError(f"a field has an unusable type: {error.message}") from None
        if cls.short and cls.short not in cls.model_fields:
            raise PluginError(f'short="{cls.short}" must name one of its fields')
        # ``facts`` must be a class attribute that lists names. An annotation would make it a pydantic field.
        facts: object = None if "facts" in cls.model_fields else cls.facts
        is_list = isinstance(facts, tuple | list) and all(isinstance(fact, str) for fact in facts)
        has_fact_field = "fact" in cls.model_fields  # the scenario names the fact, so the list may be empty
        if not (is_list and (facts or has_fact_field)):
            raise PluginError('it must list the facts that it reads, as in facts = ("height",)')

    def declared_facts(self) -> tuple[str, ...]:
        """Return the facts that the class lists."""
        return tuple(self.facts)

    def needs(self) -> Needs:
        """Return the listed facts and the one in the ``fact`` field."""
        return Needs((*self.facts, *super().needs().facts))

    def _observe(self, view: View) -> tuple[dict[str, _DeclaredFacts], dict[str, NodeEvidence]]:
        """Return the targets' facts, and the gaps of targets with a missing or stale fact."""
        needed = self.needs().facts
        stale = observations.unobserved(view, needed)
        facts_by_node, gaps = {}, {}
        for node in view.judged(self):
            values = {fact: view.fact(node, fact) for fact in needed}
            if node in stale:
                gaps[node] = stale[node]
            elif missing := [fact for fact, value in values.items() if value is None]:
                gaps[node] = view.lacks(node, missing[0])
            else:
                facts_by_node[node] = _DeclaredFacts(values)
        return facts_by_node, gaps


class NodeCheck(CustomPredicate, NodePredicate):
    """A custom predicate that each target must meet on its own. It accepts the target fields and ``share``.

    ``facts`` lists the observed facts that ``check`` reads, and a field called ``fact`` lets the scenario
    choose one more. A block such as ``head`` is ``[height, hash]``. Annotated attributes are the predicate's
    fields, validated by pydantic, and ``short`` names the field of the short form. History, graphs, logs and
    computed facts such as ``lag`` are not available; combine the predicate with built-in ones for those.

    A predicate file can import installed packages, but not the files beside it. To try an edited predicate on
    a stored run, use ``seatrial judge RUN --scenario FILE --allow-exec``.
    """

    def check(self, facts: Mapping[str, Any]) -> CheckResult:
        """Return whether one node's current facts meet the condition, optionally as ``(result, reason)``.

        It is called for each sample, during the run and again for the verdict, without a timeout. It must be
        fast, and depend only on its argument and fields. If it raises, reads an unlisted fact or returns a
        non-boolean, the expectation cannot hold, even with ``missing``; violations still count.
        """
        raise NotImplementedError

    def examine(self, view: View) -> Evidence:
        """Call ``check`` for each target whose facts are all current."""
        facts_by_node, nodes = self._observe(view)
        first_error = ""
        for node, facts in facts_by_node.items():
            try:
                met, text = _call(self.check, facts)
            except PluginError as error:
                first_error = first_error or f"'{self.name}' {error} for {node} ({facts})"
                nodes[node] = Observed.GAP, f"could not be checked: '{self.name}' {error}"
            else:
                nodes[node] = observed(met, text or f"{'meets' if met else 'fails'} {self.name} with {facts}")
        return Evidence(summary=self.name, nodes=nodes, share=self.share, error=first_error)


class NetworkCheck(CustomPredicate):
    """A custom predicate that compares the targets with each other.

    It is declared like a ``NodeCheck``, without ``share``. ``check`` is called only if every target was
    observed.
    """

    def check(self, nodes: Mapping[str, Mapping[str, Any]]) -> CheckResult:
        """Return whether the current facts of all targets, by node name, meet the condition."""
        raise NotImplementedError

    def examine(self, view: View) -> Evidence:
        """Call ``check`` if the facts of every target are current: any target could change the result."""
        facts_by_node, gaps = self._observe(view)
        descriptions = {node: f"has {facts}" for node, facts in facts_by_node.items()}
        # With a target unobserved, ``check`` cannot decide. Report the observed targets as passing, so that
        # the result depends only on the gaps.
        if gaps or not facts_by_node:
            return Evidence(nodes={node: observed(True, text) for node, text in descriptions.items()} | gaps)
        try:
            met, text = _call(self.check, facts_by_node)
        except PluginError as error:
            return Evidence(error=f"'{self.name}' {error}")
        if met is view.negated:  # a failure may only show that some responses are older than others
            for fact in self.needs().facts:
                gaps |= time_alignment.superseded(view, fact, facts_by_node)
        if gaps:
            return Evidence(nodes={node: observed(True, text) for node, text in descriptions.items()} | gaps)
        return Evidence(
            summary=text or self.name,
            nodes={node: observed(met, description) for node, description in descriptions.items()},
            mismatch=text or f"{self.name} fails: {grouped(descriptions)}",
        )


class UnavailablePredicate(Predicate):
    """The placeholder for a custom predicate whose code is not installed or may not be executed."""

    gap: Gap

    def examine(self, view: View) -> Evidence:
        """Return only the gap, so that the result is unknown."""
        return Evidence(gaps=(self.gap,))


def placeholder(name: str, gap: Gap) -> Predicate:
    """Return an ``UnavailablePredicate`` that has the name of the missing predicate."""
    cls: type[UnavailablePredicate] = type(name, (UnavailablePredicate,), {"__module__": __name__})
    cls.name = name
    return cls(gap=gap)


def _call(check: Callable[[Any], object], facts: Mapping[str, Any]) -> tuple[bool, str]:
    """Call custom code. Raise PluginError if it fails, or returns anything but a ``CheckResult``."""
    try:
        with redirect_stdout(sys.stderr):  # standard output may carry JSON
            result = check(facts)
    except (Exception, SystemExit) as error:
        raise PluginError(f"raised {type(error).__name__}: {error}"[:_MAX_TEXT]) from None
    met, text = result if isinstance(result, tuple) and len(result) == 2 else (result, "")
    if type(met).__name__ not in ("bool", "bool_") or not isinstance(text, str):  # by name, to accept NumPy's
        raise PluginError(f"returned {result!r:.60} instead of True or False")
    return bool(met), text[:_MAX_TEXT]
