"""Parameters whose ``sweep`` maps labels to values, such as whole steps.

The chosen value is copied into the document, with its source positions, before anything else reads the
document. The parameter itself keeps the label, which is all that folders, tables and plots see.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any

from faults.fields import NAME, format_value
from runner.scenario.document.overrides import Assembly, graft
from runner.scenario.document.parameters import LABELS, UNSUBSTITUTED, format_scalar
from runner.scenario.document.yaml_parser import Document, of_data
from runner.scenario.problems import Loc, Position, nearest_or_all, value_at
from runner.yaml_size import MAX_EXPANDED_BYTES

FAULT = "fault"
"""The key of a step that takes the keys of a labelled value."""
NO_FAULT = "none"
_LONE = rf"\$({NAME})|\$\{{({NAME})\}}"
_LABEL = r"[A-Za-z0-9][A-Za-z0-9._%+-]{0,39}"


def insert_labelled_values(assembly: Assembly, params: Mapping[str, Any]) -> None:
    """Replace each lone ``$name`` of such a parameter by its value, and its ``sweep`` by the labels."""
    document, data = assembly.document, assembly.document.data
    if not isinstance(data, dict):
        return
    has_sweep = all(isinstance(data.get(key), dict) for key in UNSUBSTITUTED)
    chosen: dict[str, Document] = {}
    for name, values in data["sweep"].items() if has_sweep else ():
        if isinstance(values, dict) and values and data["parameters"].get(name) is not None:
            assembly.labelled.add(name)
            assembly.indirectly_used.update(re.findall(r"\$\W*([a-z][a-z0-9_-]*)", str(values)))
            chosen[name] = _part(document, ("sweep", name, _chosen_label(assembly, name, params)))
            data["sweep"][name] = list(values)
    size = 0
    for loc, name in list(_uses(data, (), chosen)):
        assembly.indirectly_used.add(name)
        size += len(str(chosen[name].data))
        if size > MAX_EXPANDED_BYTES:
            text = f"parameters expand beyond the limit of {MAX_EXPANDED_BYTES >> 20} MiB: shorten '{name}'"
            assembly.problem(document.where(loc), text)
            return
        value = deepcopy(chosen[name])
        if loc[0] == "timeline" and loc[2:] in ((), (FAULT,)) and loc[1:] and isinstance(loc[1], int):
            _insert_step(assembly, loc[:2], name, value)
        else:
            graft(document, loc, value)
    document.spell_versions()
    _report_unlabelled_faults(assembly)


def _report_unlabelled_faults(assembly: Assembly) -> None:
    timeline = assembly.document.data.get("timeline")
    for index, step in enumerate(timeline if isinstance(timeline, list) else ()):
        if isinstance(step, dict) and (match := re.fullmatch(_LONE, str(step.get(FAULT)))):
            name, position = match[1] or match[2], assembly.document.where(("timeline", index, FAULT))
            example = f"'parameters: {{{name}: crash}}' and 'sweep: {{{name}: {{crash: {{kill: n1}}}}}}'"
            assembly.problem(position, f"'${name}' has no labelled values: write {example}")
            assembly.indirectly_used.add(name)
            _insert_step(assembly, ("timeline", index), name, Document(NO_FAULT, {(): position}))


def _chosen_label(assembly: Assembly, name: str, params: Mapping[str, Any]) -> str:
    """Check a parameter's labels, and return the one that it has, or the first if it has none of them."""
    document = assembly.document
    labels: list[str] = list(document.data["sweep"][name])
    for label in labels:
        if not re.fullmatch(_LABEL, label):
            text = f"{format_value(label)} is not a valid label: use up to 40 letters, digits and . _ % + -"
            assembly.problem(document.where(("sweep", name, label), key=True), text)
    loc = ("parameters", name)
    value = params.get(name, document.scalar_texts.get(loc, document.data["parameters"][name]))
    if format_scalar(value) in labels:
        return format_scalar(value)
    text = f"{format_value(value)} is not a label of '{name}' in 'sweep'"
    position = Position(f"--param {name}") if name in params else document.where(loc)
    assembly.problem(position, text + nearest_or_all(format_scalar(value), labels))
    document.data["parameters"][name] = labels[0]
    return labels[0]


def _part(document: Document, loc: Loc) -> Document:
    """Return the value at ``loc`` as a document of its own."""

    def below[T](table: Mapping[Loc, T]) -> dict[Loc, T]:
        return {path[len(loc) :]: entry for path, entry in table.items() if path[: len(loc)] == loc}

    values = {(): document.where(loc), **below(document.values)}
    keys = {path: position for path, position in below(document.keys).items() if path}
    return Document(
        value_at(document.data, loc), values, keys, below(document.scalar_texts), below(document.cut)
    )


def _uses(value: Any, loc: Loc, names: Mapping[str, object]) -> Iterator[tuple[Loc, str]]:
    if isinstance(value, str):
        match = re.fullmatch(_LONE, value)
        if match and (name := match[1] or match[2]) in names:
            yield loc, name
    elif names and isinstance(value, dict | list):
        for key, child in value.items() if isinstance(value, dict) else enumerate(value):
            if loc or key not in UNSUBSTITUTED | LABELS:
                yield from _uses(child, (*loc, key), names)


def _insert_step(assembly: Assembly, loc: Loc, name: str, value: Document) -> None:
    """Add the keys of ``value`` to the step at ``loc``, which is ``$name`` or has ``fault: $name``."""
    document, position = assembly.document, value.where(())
    timeline = document.data["timeline"]
    if not isinstance(timeline[loc[1]], dict):
        timeline[loc[1]] = {}
    step = timeline[loc[1]]
    step.pop(FAULT, None)
    if value.data != NO_FAULT and not isinstance(value.data, dict):
        text = f"{format_value(value.data)} is not a step: write {{for: 10s, kill: n1}} or {NO_FAULT}"
        hint = f"; for several steps, write 'timeline: ${name}'" * isinstance(value.data, list)
        assembly.problem(position, text + hint)
        value.data = NO_FAULT
    if value.data == NO_FAULT:  # any fault on zero nodes is a control
        value = of_data({"pause" if "for" in step else "restart": {"pick": 0}}, "")
        value.values, value.keys = (dict.fromkeys(table, position) for table in (value.values, value.keys))
    for key in value.data:
        graft(document, (*loc, key), _part(value, (key,)))
        document.keys[*loc, key] = value.where((key,), key=True)
    # A generated name includes the kind of fault, so it would keep the values' results from being compared.
    if all(not isinstance(one, dict) or one.get("name") != name for one in timeline):
        step.setdefault("name", name)
