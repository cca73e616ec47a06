"""Generates functions from scenario fields, with signatures that Chaos Toolkit can inspect.

Chaos Toolkit supports one type per argument and no keyword-only arguments, and it reserves ``configuration``.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any

from pydantic import BaseModel

from runner.chaostoolkit.step_arguments import argument_name

Answer = dict[str, Any]
TYPES: Mapping[str, type] = {
    "string": str,
    "integer": int,
    "number": float,
    "boolean": bool,
    "array": list,
    "object": dict,
}
KIND = inspect.Parameter.POSITIONAL_OR_KEYWORD


def function(
    name: str,
    module: str,
    about: str,
    do: Callable[[Mapping[str, Any], Mapping[str, Any] | None], Answer],
    *fields: type[BaseModel],
    needed: Collection[str] = (),
    without: Collection[str] = (),
    last: Collection[str] = (),
) -> Callable[..., Answer]:
    """Build a function with one argument per field of these models.

    ``name``, ``module`` and ``about`` become its name, module and docstring. The function calls ``do`` with
    the supplied arguments and the Chaos Toolkit configuration.

    Fields in ``needed`` are mandatory even if their model has a default, fields in ``without`` are omitted,
    and fields in ``last`` go to the end of the signature.
    """
    schemas = {
        field_name: schema
        for model in fields
        for field_name, schema in _properties(model).items()
        if field_name not in without
    }
    required_by_models = {field_name for model in fields for field_name in _schema(model).get("required", ())}
    required = required_by_models | set(needed)
    signature = _signature(schemas, required, last)

    def call(*args: Any, **keywords: Any) -> Answer:
        bound_arguments = signature.bind(*args, **keywords).arguments
        arguments = {argument: value for argument, value in bound_arguments.items() if value is not None}
        configuration = arguments.pop("configuration", None)
        return do(arguments, configuration)

    call.__name__ = call.__qualname__ = name
    call.__module__ = module
    call.__doc__ = "\n\n".join(filter(None, [inspect.cleandoc(about), "\n".join(_help_lines(schemas))]))
    call.__signature__ = signature  # type: ignore[attr-defined]
    return call


def _signature(
    schemas: Mapping[str, Any], required: Collection[str], last: Collection[str]
) -> inspect.Signature:
    """Build a function signature with one parameter for each field in ``schemas``, plus ``configuration``.

    The order is: the ``required`` fields, the optional fields, ``configuration``, and the fields in ``last``.
    A new field goes in ``last``, so that it does not shift the positional arguments of existing callers.
    """
    required_first = sorted(schemas, key=lambda key: key not in required)
    parameters = [
        inspect.Parameter(
            argument_name(key),
            KIND,
            default=inspect.Parameter.empty if key in required else None,
            annotation=_type(schemas[key]),
        )
        for key in required_first
    ]
    configuration_parameter = inspect.Parameter("configuration", KIND, default=None, annotation=dict)
    # The sort is stable, so it only moves the parameters in ``last`` to the end.
    ordered = sorted([*parameters, configuration_parameter], key=lambda parameter: parameter.name in last)
    return inspect.Signature(ordered, return_annotation=dict)


def _schema(model: type[BaseModel]) -> dict[str, Any]:
    return model.model_json_schema(by_alias=True)


def _properties(model: type[BaseModel]) -> dict[str, Any]:
    properties: dict[str, Any] = _schema(model)["properties"]
    return properties


def _alternatives(schema: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the non-null alternatives of a JSON schema."""
    return [form for form in schema.get("anyOf", [schema]) if form.get("type") != "null"]


def _type(schema: Mapping[str, Any]) -> Any:
    """Return the Python type for a schema, or ``Any`` if it allows several types."""
    names = {str(form.get("type")) for form in _alternatives(schema)}
    return TYPES.get(names.pop(), Any) if len(names) == 1 else Any


def _help_lines(schemas: Mapping[str, Any]) -> Iterator[str]:
    """Yield a help line for each argument that has choices or an example."""
    for key, schema in schemas.items():
        choices = [c for form in _alternatives(schema) for c in form.get("enum", ())]
        examples = [e for form in _alternatives(schema) for e in form.get("examples", ())]
        if choices:
            yield f"{argument_name(key)}: one of {', '.join(map(str, choices))}"
        elif examples:
            yield f"{argument_name(key)}: such as {examples[0]}"
