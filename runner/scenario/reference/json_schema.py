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
from runner.scenario.checks.expectations import PHASES, ExpectationFields
from runner.scenario.document.chaostoolkit_settings import KEY, ToolkitFields
from runner.scenario.document.labelled_values import FAULT
from runner.scenario.document.pydantic_errors import models_in
from runner.scenario.document.top_level import FORMATS, TOP_KEYS, TopFields
from runner.scenario.model import Abort, Flap, Is, Roll, Spread, StepFields
from runner.scenario.networks.network_fields import NetworkFields
from runner.scenario.observers.observe_fields import ObserveFields
from runner.scenario.portable.fields import PortableFields, PortableStepFields
from runner.scenario.reference.docstrings import docstring, field_descriptions, first_sentence
from runner.scenario.reference.scenario_fields import ScenarioFields
from runner.scenario.workloads.workload_fields import WorkloadFields

Schema = dict[str, Any]
_THAT: Schema = {"$ref": "#/$defs/that"}
_PARAMETER: Schema = {"type": "string", "pattern": r"\$[a-z]"}


def schema() -> Schema:
    """Return the full schema. It accepts every scenario that ``load`` accepts."""
    fault_classes = faults.fault.catalogue()
    predicate_classes = runner.predicates.predicate.catalogue()
    models: list[type[BaseModel]] = [
        StepFields,
        ExpectationFields,
        Abort,
        NetworkFields,
        TopFields,
        PortableFields,
        PortableStepFields,
        ToolkitFields,
        WorkloadFields,
        Is,
        *fault_classes.values(),
        *predicate_classes.values(),
    ]
    refs, generated = models_json_schema(
        [(model, "validation") for model in models], by_alias=True, ref_template="#/$defs/{model}"
    )
    defs: Schema = generated["$defs"]
    def_names = {model: refs[(model, "validation")]["$ref"].rsplit("/", 1)[1] for model in models}
    model_by_def_name = {cls.__name__: cls for cls in _referenced_models(models)}
    model_by_def_name |= {name: model for model, name in def_names.items()}
    _add_descriptions(defs, model_by_def_name)
    _allow_short_forms(defs, fault_classes, predicate_classes, def_names)
    defs["that"] = _condition_schema(predicate_classes, def_names)
    for model, portable in ((StepFields, PortableStepFields), (TopFields, PortableFields)):
        defs[def_names[model]]["properties"] |= defs.pop(def_names[portable])["properties"]
    defs["step"] = _step_schema(defs.pop(def_names[StepFields]), fault_classes, def_names)
    defs["expectation"] = _expectation_schema(defs.pop(def_names[ExpectationFields]))
    top = defs.pop(def_names[TopFields])
    document = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Seatrial scenario",
        "type": "object",
        "required": ["seatrial", "network"],
        "additionalProperties": False,
        "properties": _top_level_properties(top, def_names),
        "$defs": defs,
    }
    cleaned: Schema = _with_parameters(_strip_noise(document))
    return cleaned


def _referenced_models(models: Iterable[type[BaseModel]]) -> Iterator[type[BaseModel]]:
    """Yield these models and all models that their fields reference, transitively."""
    seen: set[type[BaseModel]] = set()
    pending = list(models)
    while pending:
        if (cls := pending.pop()) not in seen:
            seen.add(cls)
            yield cls
            pending.extend(
                model for field in cls.model_fields.values() for model in models_in(field.annotation)
            )


def _add_descriptions(defs: Schema, classes: Mapping[str, type[BaseModel]]) -> None:
    """Add field descriptions taken from the attribute docstrings."""
    for name, cls in classes.items():
        descriptions = field_descriptions(cls)
        for key, field in defs.get(name, {}).get("properties", {}).items():
            field["description"] = descriptions[key].replace("``", "'")


def _top_level_properties(top_schema: Schema, def_names: dict[type[BaseModel], str]) -> Schema:
    """Build the schema of each top-level key of a scenario, with its description.

    ``top_schema`` covers the simple keys. ``def_names`` gives each model's name in ``$defs``.
    """
    workload = {"$ref": f"#/$defs/{def_names[WorkloadFields]}"}
    step = {"anyOf": [{"$ref": "#/$defs/step"}, _PARAMETER]}
    overrides = {
        "seatrial": {"enum": list(FORMATS)},
        "parameters": {"type": "object", "additionalProperties": {"not": {"type": "object"}}},
        "sweep": {"type": "object"},
        "network": {"anyOf": [{"type": "string"}, {"$ref": f"#/$defs/{def_names[NetworkFields]}"}]},
        KEY: {"$ref": f"#/$defs/{def_names[ToolkitFields]}"},
        "workload": {"anyOf": [workload, {"type": "array", "items": workload, "minItems": 1}]},
        "define": {"type": "object", "additionalProperties": _THAT},
        "timeline": {"anyOf": [{"type": "array", "items": step}, _PARAMETER]},
        "expect": {"type": "array", "items": {"$ref": "#/$defs/expectation"}},
        "abort": {"type": "array", "items": {"$ref": f"#/$defs/{def_names[Abort]}"}},
    }
    properties = {**top_schema["properties"], **overrides}
    descriptions = field_descriptions(ScenarioFields)
    return {
        name: {**properties[name], "description": descriptions[name].replace("``", "'")} for name in TOP_KEYS
    }


def _allow_short_forms(
    defs: Schema, fault_classes: Any, predicate_classes: Any, def_names: dict[type[BaseModel], str]
) -> None:
    """Allow a model with a short form to be written as the value of that field alone."""
    short_forms = [
        (cls.short, def_names[cls])
        for cls in (*fault_classes.values(), *predicate_classes.values())
        if cls.short
    ]
    short_forms += [
        (model.short, model.__name__) for model in (Roll, Spread, Flap, ObserveFields, WorkloadFields)
    ]
    for field, name in short_forms:
        if name in defs and field in defs[name].get("properties", {}):
            long_form = defs[name]
            defs[name] = {"anyOf": [dict(long_form["properties"][field]), long_form]}
            if "description" in long_form:  # it describes both forms
                defs[name]["description"] = long_form.pop("description")


def _condition_schema(predicate_classes: Any, def_names: dict[type[BaseModel], str]) -> Schema:
    """Build the schema of a condition: a bound, name, predicate, ``is``, ``not`` or list."""
    alternatives: list[Schema] = [
        _string_condition_schema(predicate_classes),
        {"$ref": f"#/$defs/{def_names[Is]}"},
        _single_key_schema("not", _THAT),
        *(_single_key_schema(name, _reference(cls, def_names)) for name, cls in predicate_classes.items()),
        {"type": "array", "items": _THAT, "minItems": 1},
    ]
    return {
        "description": "A condition: a comparison, a predicate, or a list of conditions that must all hold.",
        "anyOf": alternatives,
    }


def _reference(cls: type[BaseModel], def_names: Mapping[type[BaseModel], str]) -> Schema:
    """Return a ``$ref`` to a model's schema, described by the first sentence of its docstring."""
    return {"$ref": f"#/$defs/{def_names[cls]}", "description": first_sentence(docstring(cls))}


def _string_condition_schema(predicate_classes: Any) -> Schema:
    """Build the schema of a string condition: a predicate name, a definition name or a bound."""
    return {
        "type": "string",
        "anyOf": [{"enum": sorted(predicate_classes)}, {"pattern": rf"^(?:{BOUND}|[a-z][a-z0-9_-]*)$"}],
    }


def _single_key_schema(name: str, value: Schema) -> Schema:
    """Build the schema of a mapping that has exactly the key ``name``."""
    return {"type": "object", "required": [name], "additionalProperties": False, "properties": {name: value}}


def _step_schema(fields: Schema, fault_classes: Any, def_names: dict[type[BaseModel], str]) -> Schema:
    """Build the schema of a step with exactly one fault.

    ``for`` is forbidden for momentary faults, optional for persistent faults and otherwise required.
    """
    properties = dict(fields["properties"])
    choices = []
    for kind, cls in fault_classes.items():
        properties[kind] = _reference(cls, def_names)
        choice: Schema = {"required": [kind] if cls.momentary or cls.stays else [kind, "for"]}
        if cls.momentary:
            choice["properties"] = {"for": False, "until": False}
        choices.append(choice)
    properties[FAULT] = {
        **_PARAMETER,
        "description": "A parameter whose labelled values are faults or steps.",
    }
    choices.append({"required": [FAULT]})
    return {
        "description": fields.get("description", ""),
        "type": "object",
        "properties": properties,
        "additionalProperties": False,
        "oneOf": choices,
        "anyOf": [{"required": ["at"]}, {"required": ["when", "within"]}, {"not": {"required": ["when"]}}],
    }


def _expectation_schema(fields: Schema) -> Schema:
    """Build the schema of an expectation with exactly one phase."""
    required_keys = {"before": ["that"], "during": ["that"], "after": ["that", "within"], "always": []}
    return {**fields, "oneOf": [{"required": [phase, *required_keys[phase]]} for phase in PHASES]}


def _strip_noise(node: Any) -> Any:
    """Remove generated titles, null defaults and the null alternative of optional fields."""
    if isinstance(node, list):
        return [_strip_noise(item) for item in node]
    if not isinstance(node, dict):
        return node
    # A condition field is only a placeholder with the title "that". Replace it by the shared schema.
    if node.get("title") == "that" and not node.keys() & {"type", "anyOf"}:
        return {**_THAT, **{key: child for key, child in node.items() if key == "description"}}
    result = {}
    for name, value in node.items():
        # The root, which has ``$defs``, keeps its title.
        is_generated_title = name == "title" and isinstance(value, str) and "$defs" not in node
        is_null_default = name == "default" and value is None
        if is_generated_title or is_null_default:
            continue
        if name == "properties" and isinstance(value, dict):
            # These keys are field names, so a field called "title" or "default" must stay.
            result[name] = {key: _strip_noise(child) for key, child in value.items()}
            continue
        result[name] = _strip_noise(value)
    return _without_null_alternative(result)


def _without_null_alternative(schema: dict[str, Any]) -> dict[str, Any]:
    """Remove null from a schema's ``anyOf``. If that leaves one alternative, inline it."""
    alternatives = schema.get("anyOf")
    if not isinstance(alternatives, list):
        return schema
    non_null = [alternative for alternative in alternatives if alternative != {"type": "null"}]
    if len(non_null) == 1 and len(alternatives) > 1:
        return {**non_null[0], **{key: value for key, value in schema.items() if key != "anyOf"}}
    return {**schema, "anyOf": non_null}


def _with_parameters(node: Any) -> Any:
    """Allow a ``$name`` parameter in place of any constrained scalar."""
    if isinstance(node, list):
        return [_with_parameters(item) for item in node]
    if not isinstance(node, dict):
        return node
    result: Schema = {}
    for key, value in node.items():
        if key in ("properties", "$defs") and isinstance(value, dict):
            # The keys of this mapping are names, not schema keywords, so only its values are schemas.
            result[key] = {name: _with_parameters(child) for name, child in value.items()}
        else:
            result[key] = _with_parameters(value)
    if not _needs_parameter_alternative(result):
        return result
    # The description and the default apply to both alternatives.
    annotations = {key: result.pop(key) for key in ("description", "default") if key in result}
    return {**annotations, "anyOf": [result, _PARAMETER]}


def _needs_parameter_alternative(schema: Schema) -> bool:
    """Return whether a schema is that of a constrained scalar, which would reject the text ``$name``."""
    is_non_string_scalar = schema.get("type") in ("integer", "number", "boolean")
    is_constrained = is_non_string_scalar or bool(schema.keys() & {"pattern", "enum", "const"})
    is_format_version = schema.get("enum") == list(FORMATS)  # it cannot be a parameter
    return (
        is_constrained
        and not _PARAMETER.items() <= schema.items()
        and "anyOf" not in schema
        and not is_format_version
    )
