"""Replaces the portable keys in a document, and keeps the source positions of what remains."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import deepcopy
from dataclasses import replace
from typing import Any

from runner.scenario.document.overrides import Assembly
from runner.scenario.document.yaml_parser import Document
from runner.scenario.model import Scenario
from runner.scenario.portable import fitting
from runner.scenario.portable.fields import PortableFields
from runner.scenario.portable.raw_steps import PORTABLE_STEP_KEYS
from runner.scenario.portable.timeline import FittedStep, written_name
from runner.scenario.portable.traits import Traits, Unsupported
from runner.scenario.problems import Loc, Report

Validator = Callable[[Assembly], tuple[Scenario | None, Report]]


def validate_fitted(assembly: Assembly, validate: Validator) -> tuple[Scenario | None, Report]:
    """Fit a portable scenario to its network, and pass the ordinary scenario to ``validate``."""
    document = assembly.document
    own = Report(document.where, found=[*document.problems])
    fitting.check_keys(document.data, own)
    network_only = {key: document.data[key] for key in fitting.BASE_KEYS if key in document.data}
    # With an override, the parameters that only the omitted sections use are no error.
    base, base_report = validate(
        replace(assembly, document=replace(document, data=network_only), overridden=[("timeline",)])
    )
    steps = document.data.get("timeline", [])
    has_steps = isinstance(steps, list) and all(isinstance(step, dict) for step in steps)
    if base and own.found and has_steps and any("only_if" in step for step in steps):
        return None, own  # a step that this network would leave out could cause false errors
    if base is None or own.found or not has_steps:
        # This only looks for further problems. A scenario never runs without its portable keys.
        _, report = validate(replace(assembly, document=_stripped(replace(document, problems=own.found))))
        return None, report if report.found else base_report
    traits = Traits(base)
    try:
        fitted = fitting.fit(document.data, traits)
    except Unsupported as reason:
        own.add(reason.loc, f"the network does not support this scenario: {reason}")
        return None, Report(document.where, found=own.found)
    scenario, report = validate(replace(assembly, document=_rewritten(document, fitted, traits)))
    report.notes[:] = dict.fromkeys([*base_report.notes, *report.notes, *fitted.notes])
    return scenario, report


def _stripped(document: Document) -> Document:
    data = {key: value for key, value in document.data.items() if key not in PortableFields.model_fields}
    data = deepcopy(data)
    for step in data["timeline"] if isinstance(data.get("timeline"), list) else ():
        if isinstance(step, dict):
            for key in PORTABLE_STEP_KEYS:
                step.pop(key, None)
            if isinstance(step.get("name"), str):
                step["name"] = written_name(step)
    return replace(document, data=data)


def _rewritten(written: Document, fitted: fitting.Fitted, traits: Traits) -> Document:
    document = _with_steps(deepcopy(written), fitted.steps)
    data = document.data
    for (*parents, key), value in fitted.overrides.items():
        parent = data
        for part in parents:
            parent = parent[part]
        parent[key] = value
    own = {key: data.pop(key) for key in PortableFields.model_fields if key in data}
    if "extra_recovery" in own and (longer := fitting.longer_recovery(own["extra_recovery"], traits)):
        data["recovery"] = longer
    expectation = fitting.pace_expectation(own["pace"], traits) if "pace" in own else None
    if expectation and isinstance(expect := data.setdefault("expect", []), list):
        document.values["expect", len(expect)] = document.where(("pace",))
        expect.append(expectation)
    if "setup" in own:
        _append_setup(document, own["setup"])
    return document


def _with_steps(document: Document, steps: Sequence[FittedStep]) -> Document:
    if "timeline" in document.data:
        document.data["timeline"] = [deepcopy(one.step) for one in steps]
        _move(document, [(("timeline", one.source), ("timeline", index)) for index, one in enumerate(steps)])
    return document


def _append_setup(document: Document, added: Any) -> None:
    network, target = document.data["network"], ("network", "setup")
    steps: list[Any] = []
    sources: list[Loc] = []
    for loc, value in ((target, network.get("setup", [])), (("setup",), added)):
        steps += value if isinstance(value, list) else [value]
        sources += [(*loc, index) for index in range(len(value))] if isinstance(value, list) else [loc]
    network["setup"] = steps
    _move(document, [(source, (*target, index)) for index, source in enumerate(sources)])


def _move(document: Document, moves: Sequence[tuple[Loc, Loc]]) -> None:
    """Give each target path the positions and source texts that its source path had before any move."""
    tables: tuple[dict[Loc, Any], ...] = (document.values, document.keys, document.scalar_texts, document.cut)
    for table in tables:
        moved = {
            target + loc[len(source) :]: value
            for source, target in moves
            for loc, value in table.items()
            if loc[: len(source)] == source
        }
        for loc in [loc for loc in table if any(loc[: len(target)] == target for _, target in moves)]:
            del table[loc]
        table.update(moved)
