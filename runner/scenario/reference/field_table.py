"""The type, default and description of a model's fields, as ``explain`` and the reference show them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel

from runner.scenario.reference.docstrings import field_descriptions

_SELECTOR = "node selector (see 'targets')"
_TYPES_BY_EXAMPLE = {
    r"[-+]?[\d.]+(ms|s|m|h)": "duration",
    r"[\d.]+%": "percentage",
    r"[\d.]+[KMG]iB": "size",
    r"[-+]?\d.*(/[smh]|bit|ppm)": "rate",
    r".* [<>=]=? .*": "comparison",
    r"end of .*": "start time",
    r"[\d.]+": "number",
}
"""Names for the value types that the JSON Schema describes only by a pattern and an example."""


def field_rows(cls: type[BaseModel], topics: Mapping[str, str]) -> list[dict[str, Any]]:
    """Describe each field, required fields first. ``topics`` maps nested models' names to their topics."""
    schema = cls.model_json_schema(by_alias=True)
    descriptions = field_descriptions(cls)
    rows = []
    for name, field in schema.get("properties", {}).items():
        description, stated_default = _split_default(descriptions[name])
        type_name = _type_name(field, topics) or "any value"
        rows.append(
            {
                "name": name,
                "takes": type_name,
                "required": name in schema.get("required", ()),
                "default": field.get("default"),
                "default_text": stated_default or _format_default(field.get("default"), type_name),
                "about": description,
            }
        )
    return sorted(rows, key=lambda row: not row["required"])


def _split_default(description: str) -> tuple[str, str]:
    """Return a description without its sentence "Default: VALUE.", and that value (empty if it has none)."""
    match = re.search(r" Default: (.+?)\.(?= |$)", description)
    if match is None:
        return description, ""
    return description[: match.start()] + description[match.end() :], match[1]


def _format_default(value: Any, type_name: str) -> str:
    """Format a default in scenario syntax. The result is empty if there is none."""
    if value in (None, "", [], {}):
        return ""
    if isinstance(value, bool):
        value = str(value).lower()
    elif isinstance(value, dict) and "unit" in value:  # a duration
        value = f"{value['value']:g}{value['unit']}"
    elif isinstance(value, float):
        value = f"{100 * value:g}%" if "%" in type_name else f"{value:g}"
    return f"``{value}``"


def _type_name(field: Mapping[str, Any], topics: Mapping[str, str]) -> str:
    """Return a short name for the values that a field's JSON Schema accepts; empty if it accepts anything.

    ``topics`` maps the class names of nested models to the ``explain`` topics that describe them.
    """
    if "$ref" in field:
        model_name = field["$ref"].rsplit("/", 1)[1]
        topic = topics.get(model_name)
        if topic == "targets":
            return _SELECTOR
        return f"mapping (see '{topic}')" if topic else "mapping"
    if "enum" in field or "const" in field:
        return ", ".join(f"``{value}``" for value in field.get("enum") or [field["const"]])
    if alternatives := field.get("anyOf") or field.get("oneOf"):
        non_null = [alternative for alternative in alternatives if alternative.get("type") != "null"]
        distinct_names = dict.fromkeys(_type_name(alternative, topics) for alternative in non_null)
        return _union([name for name in distinct_names if name])
    # The schema of a condition has no type, only the title "that".
    is_condition = field.get("title") == "that"
    kind = field.get("type", "condition" if is_condition else "")
    if isinstance(kind, list):  # the field accepts several JSON types
        if "array" not in kind:
            return "string"  # a mix of scalar types is shown simply as a string
        return " or ".join(kind).replace("array", "list")
    if examples := field.get("examples"):  # as in "duration (``20s``)"
        quoted_examples = ", ".join(f"``{example}``" for example in examples)
        return f"{_type_of_examples(examples) or kind} ({quoted_examples})"
    return _container(field, topics) if kind in ("array", "object") else str(kind)


def _type_of_examples(examples: list[Any]) -> str:
    """Name a type after the form of its example values, such as "duration" for ``20s``; empty if unknown."""
    type_names = (
        type_name
        for example in examples
        for pattern, type_name in _TYPES_BY_EXAMPLE.items()
        if re.fullmatch(pattern, str(example))
    )
    return " or ".join(dict.fromkeys(type_names))


def _union(names: list[str]) -> str:
    """Join the names of a field's alternative types with "or", and shorten two common cases.

    A node selector stands for all the other alternatives, except that an integer is mentioned as an amount.
    And ``["string", "list of string"]`` becomes "string, or a list of these".
    """
    if _SELECTOR in names:
        return f"amount or {_SELECTOR}" if "integer" in names else _SELECTOR
    all_but_last = " or ".join(names[:-1])
    if names and names[-1] == f"list of {all_but_last}":
        return f"{all_but_last}, or a list of these"
    return " or ".join(names)


def _container(field: Mapping[str, Any], topics: Mapping[str, str]) -> str:
    """Name the type of a list or mapping field, such as "list of string" or "name → duration".

    ``field`` is its JSON Schema. ``topics`` maps the names of nested models to their ``explain`` topics.
    """
    # JSON Schema has several keywords for the items of an array or object. The first schema found is used.
    item_schemas = (
        field.get("items"),
        *field.get("prefixItems", ()),
        field.get("additionalProperties"),
        *field.get("patternProperties", {}).values(),
    )
    item_type = next((_type_name(item, topics) for item in item_schemas if isinstance(item, dict)), "")
    if field["type"] == "array":
        return f"list of {item_type}" if item_type else "list"
    return f"name → {item_type}" if item_type else "mapping"
