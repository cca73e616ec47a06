"""Validation of the tolerances of Chaos Toolkit probes. Chaos Toolkit itself evaluates them."""

from __future__ import annotations

import re
from difflib import get_close_matches
from typing import Annotated, Any

from pydantic import BeforeValidator, TypeAdapter, ValidationError, WithJsonSchema

from faults.chaostoolkit_fields import ProviderField
from faults.fields import format_value, problem, unknown_key

_REQUIRED_KEY = {"regex": "pattern", "jsonpath": "path", "range": "range", "probe": "provider"}
_SCHEMA = {
    "anyOf": [
        {"type": ["boolean", "integer", "string", "array"], "examples": [200]},
        {"type": "object", "required": ["type"], "properties": {"type": {"enum": sorted(_REQUIRED_KEY)}}},
    ]
}


def check_tolerance(value: Any) -> Any:
    """Return the tolerance unchanged, or raise a validation error whose code is the invalid key."""
    if isinstance(value, float):
        text = (
            "the tolerance {v} would need exact floating-point equality: write {type: range, range: [LOW, "
            "HIGH]}"
        )
        raise problem("tolerance", text, v=format_value(value))
    if value is None or value == [] or not isinstance(value, bool | int | str | list | dict):
        text = "{v} is not a valid tolerance: write the expected result, such as 200, true, 'ok' or [1, 5]"
        raise problem("tolerance", text, v=format_value(value))
    if isinstance(value, dict):
        _check_mapping(value)
    return value


def _check_mapping(value: dict[str, Any]) -> None:
    """Validate a tolerance mapping: its ``type``, and the key that this type requires."""
    kind = value.get("type")
    for required in ("type", _REQUIRED_KEY.get(str(kind), "type")):
        if required not in value and (
            typos := get_close_matches(required, list(map(str, value)), cutoff=0.75)
        ):
            raise unknown_key(typos[0], [required])
    if not isinstance(kind, str) or kind not in _REQUIRED_KEY:
        valid_types = "regex, jsonpath, range or probe"
        if kind is None:
            raise problem("tolerance", "a tolerance with fields needs a 'type': {known}", known=valid_types)
        raise problem(
            "type", "{v} is not a tolerance type: expected {known}", v=format_value(kind), known=valid_types
        )
    key = _REQUIRED_KEY[kind]
    argument = value.get(key)
    if argument in (None, ""):
        raise problem(
            key if key in value else "type", "a tolerance of type {kind} needs '{key}'", kind=kind, key=key
        )
    if kind == "range":
        _check_range(argument)
    elif kind == "probe":
        _check_provider(argument)
    elif not isinstance(argument, str):
        raise problem(key, "{v} is not text", v=format_value(argument))
    # A pattern with a Chaos Toolkit variable, ``${name}``, is complete only at run time.
    elif kind == "regex" and "${" not in argument:
        try:
            re.compile(argument)
        except re.error as e:
            raise problem(
                key, "{v} is not a regular expression: {e}", v=format_value(argument), e=str(e)
            ) from None


def _check_range(value: Any) -> None:
    ends = value if isinstance(value, list) else []
    if len(ends) != 2 or not all(isinstance(e, int | float) and not isinstance(e, bool) for e in ends):
        raise problem("range", "{v} is not a range: write two numbers, [LOW, HIGH]", v=format_value(value))
    if ends[0] > ends[1]:
        raise problem("range", "the range is empty: write the lower end first")


def _check_provider(value: Any) -> None:
    """Validate a tolerance probe's provider, which receives the result as an extra argument."""
    try:
        TypeAdapter(ProviderField).validate_python(value)
    except ValidationError as error:
        first_error = error.errors(include_url=False)[0]
        key = first_error["loc"][-1] if first_error["loc"] else ""
        reason = {
            "missing": f"'{key}' is missing",
            "extra_forbidden": f"unknown key '{key}'",
            "union_tag_invalid": "'type' must be python, process or http",
            "union_tag_not_found": "'type' must be python, process or http",
        }.get(first_error["type"], f"'{key}' cannot be {format_value(first_error['input'])}")
        raise problem("provider", "invalid provider in the tolerance probe: {why}", why=reason) from None
    if not isinstance(value.get("arguments"), dict):
        text = "a tolerance probe needs arguments: {value: null}, which receives the result to check"
        raise problem("provider", text)


ToleranceField = Annotated[Any, BeforeValidator(check_tolerance), WithJsonSchema(_SCHEMA)]
