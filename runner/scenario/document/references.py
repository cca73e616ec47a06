"""Extraction of the step, node and group names that a step or expectation references.

``name_resolution`` checks that they exist.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass
from typing import Any

from pydantic import BaseModel

import faults.fault
import runner.predicates.predicate
from faults.fields import Moment, Targets
from runner.scenario.checks.expectations import read_expectation
from runner.scenario.document.parse_context import Context
from runner.scenario.model import Expectation
from runner.scenario.problems import Position, Report
from runner.scenario.timeline.steps import read_step


def names_in(value: Any) -> frozenset[str]:
    """Return the names that a parsed value references. ``split.a`` counts as ``split``."""
    return frozenset(word.partition(".")[0] for word in _referenced_names(value))


def _referenced_names(value: Any) -> Iterator[str]:
    """Yield the step, node and group names that a parsed value refers to, recursively."""
    if isinstance(value, Moment):
        if value.anchor in ("start", "end"):  # a time relative to the start or end of a step
            yield value.name
    elif isinstance(value, BaseModel):
        if isinstance(value, Targets):
            # The nodes and groups that a selector includes (``of``) and excludes (``but``).
            yield from (*(value.of or ()), *(value.but or ()))
        for name in type(value).model_fields:
            yield from _referenced_names(getattr(value, name))
    elif is_dataclass(value):
        if isinstance(value, Expectation):
            # The step that an expectation refers to (``of``), and those named in its ``despite``.
            yield from (value.of, *value.despite)
        for field in fields(value):
            yield from _referenced_names(getattr(value, field.name))
    elif isinstance(value, Mapping):
        for item in value.values():
            yield from _referenced_names(item)
    elif isinstance(value, tuple | list):
        for item in value:
            yield from _referenced_names(item)


def names_in_step(written: Mapping[str, Any]) -> frozenset[str]:
    """Return the names that a raw step references, or an empty set if it is invalid."""
    parsed = read_step(written, loc=(), name="", index=0, context=_fragment_context(), line=0)
    return names_in(parsed.step if parsed else None)


def names_in_expectation(written: Mapping[str, Any], defined: Mapping[str, Any]) -> frozenset[str]:
    """Return the names that a raw expectation references, directly or through ``defined``.

    The set is empty if the expectation is invalid.
    """
    parsed = read_expectation(written, loc=(), context=_fragment_context(defined), line=0)
    return names_in(parsed.validated if parsed else None)


def _fragment_context(defined: Mapping[str, Any] | None = None) -> Context:
    """Create a context for parsing a fragment. Problems are discarded; a full load reports them."""
    discarding_report = Report(lambda loc, key: Position("", 1, 1))
    return Context(
        discarding_report,
        faults.fault.catalogue(),
        runner.predicates.predicate.catalogue(),
        defined=defined or {},
    )
