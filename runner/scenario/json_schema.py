"""The scenario JSON Schema (draft 2020-12) for editors, built from the models and catalogues.

It covers individual fields. Only ``load`` checks cross-references, timing and target selection.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from pydantic import BaseModel
from pydantic.json_schema import models_json_schema

import faults.fault
import runner.predicates.predicate
from faults.fields import BOUND
from runner.scenario.chaostoolkit_settings import KEY, ToolkitFields
from runner.scenario.docstrings import docstring, field_descriptions, first_sentence
from runner.scenario.expectations import PHASES, ExpectationFields
from runner.scenario.model import Abort, Flap, Is, Roll, Spread, StepFields
from runner.scenario.network_fields import NetworkFields
from runner.scenario.observe_fields import ObserveFields
from runner.scenario.pydantic_errors import models_in
from runner.scenario.scenario_fields import ScenarioFields
from runner.scenario.top_level import TOP_KEYS, TopFields
from runner.scenario.workload_fields import WorkloadFields

Schema = dict[str, Any]
_THAT: Schema = {"$ref": "#/$defs/that"}
_PARAMETER: Schema = {"type": "string", "pattern": r"\$[a-z]"}


def schema() -> Schema:
    """Return the full schema. It accepts every scenario that ``load`` accepts."""
    kinds = faults.fault.catalogue()
    names = runner.predicates.predicate.catalogue()
    models: list[type[BaseModel]] = [
        StepFields,
        ExpectationFields,
        Abort,
        NetworkFields,
        TopFields,
        ToolkitFields,
        WorkloadFields,
        Is,
        *kinds.values(),
        *names.values(),
    ]
    refs, generated = models_json_schema(
        [(m, "validation") for m in models], by_alias=True, ref_template="#/$defs/{model}"
    )
    defs: Schema = generated["$defs"]
    key = {m: refs[(m, "validation")]["$ref"].rsplit("/", 1)[1] for m in models}
    _describe(
        defs, {cls.__name__: cls for cls in _referenced_models(models)} | {name: m for m, name in key.items()}
    )
    _short_forms(defs, kinds, names, key)
    defs["that"] = _condition_schema(names, key)
    defs["step"] = _step(defs.pop(key[StepFields]), kinds, key)
    defs["expectation"] = _expectation(defs.pop(key[ExpectationFields]))
    top = defs.pop(key[TopFields])
    document = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Seatrial scenario",
        "type": "object",
        "required": ["seatrial", "network"],
        "additionalProperties": False,
        "properties": _top(top, key),
        "$defs": defs,
    }
    cleaned: Schema = _with_parameters(_strip_noise(document))
    return cleaned


def _referenced_models(models: Iterable[type[BaseModel]]) -> Iterator[type[BaseModel]]:
    """Yield these models and all models that their fields reference, transitively."""
    seen: set[type[BaseModel]] = set()
    left = list(models)
    while left:
        if (cls := left.pop()) not in seen:
            seen.add(cls)
            yield cls
            left.extend(m for field in cls.model_fields.values() for m in models_in(field.annotation))


def _describe(defs: Schema, classes: Mapping[str, type[BaseModel]]) -> None:
    """Add field descriptions taken from the attribute docstrings."""
    for name, cls in classes.items():
        descriptions = field_descriptions(cls)
        for key, field in defs.get(name, {}).get("properties", {}).items():
            field["description"] = descriptions[key].replace("``", "'")


def _top(top: Schema, key: dict[type[BaseModel], str]) -> Schema:
    load = {"$ref": f"#/$defs/{key[WorkloadFields]}"}
    own = {
        "seatrial": {"const": 1},
        "parameters": {"type": "object", "additionalProperties": {"not": {"type": "object"}}},
        "sweep": {"type": "object"},
        "network": {"anyOf": [{"type": "string"}, {"$ref": f"#/$defs/{key[NetworkFields]}"}]},
        KEY: {"$ref": f"#/$defs/{key[ToolkitFields]}"},
        "workload": {"anyOf": [load, {"type": "array", "items": load, "minItems": 1}]},
        "define": {"type": "object", "additionalProperties": _THAT},
        "timeline": {"type": "array", "items": {"$ref": "#/$defs/step"}},
        "expect": {"type": "array", "items": {"$ref": "#/$defs/expectation"}},
        "abort": {"type": "array", "items": {"$ref": f"#/$defs/{key[Abort]}"}},
    }
    properties = {**top["properties"], **own}
    descriptions = field_descriptions(ScenarioFields)
    return {k: {**properties[k], "description": descriptions[k].replace("``", "'")} for k in TOP_KEYS}


def _short_forms(defs: Schema, kinds: Any, names: Any, key: dict[type[BaseModel], str]) -> None:
    """Allow a model with a short form to be written as the value of that field alone."""
    shorts = [(cls.short, key[cls]) for cls in (*kinds.values(), *names.values()) if cls.short]
    shorts += [(m.short, m.__name__) for m in (Roll, Spread, Flap, ObserveFields, WorkloadFields)]
    for field, name in shorts:
        if name in defs and field in defs[name].get("properties", {}):
            defs[name] = {"anyOf": [dict(defs[name]["properties"][field]), defs[name]]}
            if "description" in defs[name]["anyOf"][1]:
                defs[name]["description"] = defs[name]["anyOf"][1].pop("description")


def _condition_schema(names: Any, key: dict[type[BaseModel], str]) -> Schema:
    """Build the schema of a condition: a bound, name, predicate, ``is``, ``not`` or list."""
    one: list[Schema] = [
        _text(names),
        {"$ref": f"#/$defs/{key[Is]}"},
        _only("not", _THAT),
        *(_only(name, _reference(cls, key)) for name, cls in names.items()),
        {"type": "array", "items": _THAT, "minItems": 1},
    ]
    return {
        "description": "A condition: a comparison, a predicate, or a list of conditions that must all hold.",
        "anyOf": one,
    }


def _reference(cls: type[BaseModel], key: Mapping[type[BaseModel], str]) -> Schema:
    return {"$ref": f"#/$defs/{key[cls]}", "description": first_sentence(docstring(cls))}


def _text(names: Any) -> Schema:
    """Build the schema of a string condition: a predicate name, a definition name or a bound."""
    return {
        "type": "string",
        "anyOf": [{"enum": sorted(names)}, {"pattern": rf"^(?:{BOUND}|[a-z][a-z0-9_-]*)$"}],
    }


def _only(name: str, value: Schema) -> Schema:
    return {"type": "object", "required": [name], "additionalProperties": False, "properties": {name: value}}


def _step(fields: Schema, kinds: Any, key: dict[type[BaseModel], str]) -> Schema:
    """Build the schema of a step with exactly one fault.

    ``for`` is forbidden for momentary faults, optional for persistent faults and otherwise required.
    """
    properties = dict(fields["properties"])
    choices = []
    for kind, cls in kinds.items():
        properties[kind] = _reference(cls, key)
        choice: Schema = {"required": [kind] if cls.momentary or cls.stays else [kind, "for"]}
        if cls.momentary:
            choice["properties"] = {"for": False, "until": False}
        choices.append(choice)
    return {
        "description": fields.get("description", ""),
        "type": "object",
        "properties": properties,
        "additionalProperties": False,
        "oneOf": choices,
        "anyOf": [{"required": ["at"]}, {"required": ["when", "within"]}],
    }


def _expectation(fields: Schema) -> Schema:
    """Build the schema of an expectation with exactly one phase."""
    needs = {"before": ["that"], "during": ["that"], "after": ["that", "within"], "always": []}
    return {**fields, "oneOf": [{"required": [phase, *needs[phase]]} for phase in PHASES]}


def _strip_noise(node: Any) -> Any:
    """Remove generated titles, null defaults and the null alternative of optional fields."""
    if isinstance(node, list):
        return [_strip_noise(n) for n in node]
    if not isinstance(node, dict):
        return node
    if node.get("title") == "that" and not node.keys() & {"type", "anyOf"}:
        return {**_THAT, **{k: v for k, v in node.items() if k == "description"}}
    result = {}
    for name, value in node.items():
        if (name == "title" and isinstance(value, str) and "$defs" not in node) or (
            name == "default" and value is None
        ):
            continue
        if name == "properties" and isinstance(value, dict):
            result[name] = {k: _strip_noise(v) for k, v in value.items()}
            continue
        result[name] = _strip_noise(value)
    either = result.get("anyOf")
    if isinstance(either, list):
        left = [e for e in either if e != {"type": "null"}]
        if len(left) == 1 and len(left) < len(either):
            del result["anyOf"]
            result = {**left[0], **result}
        else:
            result["anyOf"] = left
    return result


def _with_parameters(node: Any) -> Any:
    """Allow a ``$name`` parameter in place of any constrained scalar."""
    if isinstance(node, list):
        return [_with_parameters(n) for n in node]
    if not isinstance(node, dict):
        return node
    result = {
        k: {n: _with_parameters(v) for n, v in value.items()}
        if k in ("properties", "$defs") and isinstance(value, dict)
        else _with_parameters(value)
        for k, value in node.items()
    }
    plain = result.get("type") in ("integer", "number", "boolean") or result.keys() & {
        "pattern",
        "enum",
        "const",
    }
    if plain and result != _PARAMETER and "anyOf" not in result and result.get("const") != 1:
        described = {k: result.pop(k) for k in ("description", "default") if k in result}
        return {**described, "anyOf": [result, _PARAMETER]}
    return result
