"""Validation of document mappings with pydantic, producing readable errors with positions.

This module converts pydantic errors to problems and maps model fields back to document paths. The validation
rules are in the models and the checking modules.
"""

from __future__ import annotations

import json
import re
import shlex
import typing
from collections.abc import Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from string import ascii_lowercase
from typing import Any

from pydantic import BaseModel, ValidationError

from faults.fields import format_value
from runner.scenario.problems import Loc, Report, UnknownName, misspelt, value_at

_SIDE_NAMES = tuple(ascii_lowercase)
"""The keys under which a partition validates a list of sides."""

LEGACY = re.compile(r"(?:yes|no|on|off|y|n)\Z", re.IGNORECASE)
_NUMBER = re.compile(r"[-+]?\d{1,30}(?:\.\d+)?")
_COMMAND_KEYS = frozenset({"run", "command", "program"})
_MAX_RETRIED_ERRORS = 20
_EXPECTED = {
    "bool_type": "true or false",
    "bool_parsing": "true or false",
    "int_type": "a whole number",
    "int_parsing": "a whole number",
    "int_from_float": "a whole number",
    "float_type": "a number",
    "float_parsing": "a number",
    "string_type": "text",
    "list_type": "a list",
    "tuple_type": "a list",
    "dict_type": "a mapping",
    "model_type": "a mapping",
    "model_attributes_type": "a mapping",
}


def validate_model[Model: BaseModel](
    cls: type[Model], raw: Any, loc: Loc, report: Report, *, what: str = ""
) -> Model | None:
    """Validate ``raw`` as ``cls``, and add every problem to ``report``.

    Invalid keys are dropped and validation is retried, so that one error does not hide errors from later
    checks. Returns None if the remainder is invalid too, as when a required key was dropped.

    ``what`` names the mapping in messages, as in "unknown key 'x' in an expectation".
    """
    try:
        model = cls.model_validate(raw)
    except ValidationError as error:
        if accepting_key := _field_accepting_list(cls, raw):
            report.add(
                loc, f"{format_value(raw)} is not valid as the short form: write {{{accepting_key}: …}}"
            )
            return None
        invalid_keys = _report_errors(cls, error, raw, loc, report, what)
        if not isinstance(raw, dict):
            return None
        report.dropped.update((*loc, key) for key in invalid_keys if key in raw)
        try:
            return cls.model_validate({key: value for key, value in raw.items() if key not in invalid_keys})
        except ValidationError:
            return None
    for error_loc, message in _coercion_errors(model, raw, loc):
        report.add(error_loc, message)
    return model


def _field_accepting_list(cls: type[BaseModel], raw: Any) -> str | None:
    """Find the field that would accept a list which was wrongly given in place of a mapping."""
    # Only a list that is given to a model with a short form can be this mistake.
    if not (isinstance(raw, list) and getattr(cls, "short", None)):
        return None
    for key in keys_of(cls):
        with suppress(ValidationError):
            cls.model_validate({key: raw})
            return key
    return None


def _report_errors(
    cls: type[BaseModel], error: ValidationError, raw: Any, loc: Loc, report: Report, subject: str
) -> set[str]:
    """Add pydantic's errors to ``report``, with one message for each position in the document.

    ``error`` arose from validating ``raw``, which is at ``loc``, as ``cls``. ``subject`` names ``raw`` in
    messages. Return the invalid top-level keys, so that the caller can retry without them.
    """
    invalid_keys: set[str] = set()
    # The messages by (document path, whether they concern the key rather than the value).
    by_loc: dict[tuple[Loc, bool], list[str | UnknownName]] = {}
    with_missing_fields: set[Loc] = set()
    needs: dict[Loc, tuple[str, ...]] = {}  # a validator names them in its context; see ``Cause.needs``
    details = error.errors(include_url=False)
    paths = [_document_path(raw, detail["loc"]) for detail in details]
    containers = {path[:length] for path in paths for length in range(len(path))}
    for detail, path in zip(details, paths, strict=True):
        pydantic_loc = detail["loc"]
        if pydantic_loc and isinstance(pydantic_loc[0], str):
            invalid_keys.add(pydantic_loc[0])
        if detail["type"] in _EXPECTED and path in containers:  # another member of the union has this type
            continue
        if detail["type"] == "missing":
            parent = value_at(raw, path)
            # A misspelt key is reported as unknown, so it is not also reported as missing.
            if isinstance(parent, dict) and misspelt(
                str(pydantic_loc[-1]), parent, _allowed_keys(cls, pydantic_loc[:-1])
            ):
                continue
            with_missing_fields.add(loc + path)
        blamed, is_key, message = _locate_problem(cls, detail, raw, path, subject, loc, report)
        if error.error_count() <= _MAX_RETRIED_ERRORS and not is_key and _is_valid_unquoted(cls, raw, blamed):
            message = quoted_number(value_at(raw, blamed))
        by_loc.setdefault((loc + blamed, is_key), []).append(message)
        needs[loc + blamed] = detail.get("ctx", {}).get("needs", ())
    for (error_loc, is_key), messages in by_loc.items():
        # Several messages for one value are the alternatives of a union, unless fields are missing.
        separator = "; " if error_loc in with_missing_fields else "; or "
        texts = dict.fromkeys(map(str, messages))
        message = messages[0] if len(texts) == 1 else separator.join(texts)
        report.add(error_loc, message, key=is_key, needs=needs[error_loc])
    return invalid_keys


def quoted_number(value: Any) -> str:
    """Return the message for a number that was written as text."""
    return f"{format_value(value)} is text: write the number without quotes"


def _is_valid_unquoted(cls: type[BaseModel], raw: Any, path: Loc) -> bool:
    text = value_at(raw, path)
    if not (path and isinstance(text, str) and _NUMBER.fullmatch(text)):
        return False
    unquoted = deepcopy(raw)
    value_at(unquoted, path[:-1])[path[-1]] = float(text) if "." in text else int(text)
    try:
        cls.model_validate(unquoted)
    except ValidationError as error:
        return all(_document_path(unquoted, detail["loc"]) != path for detail in error.errors())
    return True


def _as_arguments(command: str) -> str:
    arguments = ["sh", "-c", command]
    if not re.search(r"[|&;<>`\n]|\$\(|^\w+=", command.strip()):
        with suppress(ValueError):
            arguments = shlex.split(command)
    plain = re.compile(r"-*[\w$./][\w$./=:@+-]*(?<!:)")
    return f"[{', '.join(one if plain.fullmatch(one) else json.dumps(one) for one in arguments)}]"


def _locate_problem(
    cls: type[BaseModel], detail: Any, raw: Any, path: Loc, subject: str, loc: Loc, report: Report
) -> tuple[Loc, bool, str | UnknownName]:
    """Return (document path, whether it points at a key, message) for the pydantic error ``detail``.

    The error arose at ``path`` while validating ``raw`` as ``cls``. ``subject`` names ``raw`` in messages.
    """
    kind, error_loc = detail["type"], detail["loc"]
    if kind == "extra_forbidden":
        key_loc = (*loc, *path[:-1], error_loc[-1])
        return path, True, report.unknown_key(key_loc, _allowed_keys(cls, error_loc[:-1]), subject)
    if kind == "missing":
        return path, False, _missing_message(cls, error_loc, subject)
    if kind == "union_tag_not_found":
        return _missing_tag_problem(cls, error_loc, path, value_at(raw, path))
    message = _format_error(detail)
    if kind == "model_type":
        message = f"{message} (its keys: {', '.join(_allowed_keys(cls, error_loc))})"
    value = value_at(raw, path)
    if isinstance(value, dict) and (keys := detail.get("ctx", {}).get("known_keys")) and kind in value:
        return (*path, kind), True, report.unknown_key((*loc, *path, kind), keys)
    # A custom validator can blame one key of a mapping by using that key as the error's type.
    if isinstance(value, dict) and kind in value:
        return (*path, kind), True, message
    if kind == "union_tag_invalid":
        return (*path, "type"), False, message
    return path, False, message


def _missing_message(cls: type[BaseModel], error_loc: tuple[Any, ...], subject: str) -> str:
    """Format a missing-field error, including the field's description."""
    if isinstance(error_loc[-1], int):
        message = f"the list is too short: item {error_loc[-1] + 1} is missing"
    else:
        message = f"'{error_loc[-1]}' is missing"
    descriptions = [
        field.description
        for model in _models_at(cls, error_loc[:-1])
        for name, field in model.model_fields.items()
        if error_loc[-1] in (name, field.alias) and field.description
    ]
    return message + (f" in {subject}" if subject else "") + (f": {descriptions[0]}" if descriptions else "")


def _missing_tag_problem(
    cls: type[BaseModel], error_loc: tuple[Any, ...], path: Loc, value: Any
) -> tuple[Loc, bool, str | UnknownName]:
    """Explain the error for a mapping that lacks the ``type`` key, which selects one of several models.

    ``value`` is that mapping. It is at ``path`` in the document, and at pydantic's ``error_loc`` in ``cls``.
    Return (document path, whether it points at a key, message).
    """
    kinds = ", ".join(str(tag) for model in _models_at(cls, error_loc) for tag in _tags(model))
    allowed_keys = _allowed_keys(cls, error_loc)
    # If there is a key such as ``tpye``, report that misspelling instead.
    if isinstance(value, dict):
        for key in value:
            if misspelt("type", [key], allowed_keys):
                return (*path, key), True, UnknownName(f"unknown key '{key}'", key, allowed_keys)
    return path, False, f"'type' is missing: one of {kinds}"


def _format_error(detail: Any) -> str | UnknownName:
    """Format a pydantic error with the actual and the expected value."""
    kind = detail["type"]
    value = detail.get("input")
    context = detail.get("ctx") or {}
    if kind in _EXPECTED:
        expected = _EXPECTED[kind]
        hint = ""
        if expected == "true or false":
            hint = _legacy_boolean_hint(value)
        elif expected == "text" and isinstance(value, int | float):
            hint = " (put it in quotes)"
        elif expected == "a list" and isinstance(value, str) and _COMMAND_KEYS.intersection(detail["loc"]):
            hint = (
                f" of arguments: write {_as_arguments(value if 0 < len(value) < 400 else 'PROGRAM ARGUMENT')}"
            )
        return f"{format_value(value)} is not {expected}{hint}"
    if kind == "literal_error":
        expected = str(context.get("expected", ""))
        choices = re.findall(r"'([^']+)'", expected)
        if len(choices) == 1 or expected.isdecimal():
            return f"{format_value(value)} is not allowed here: write {expected}"
        text = f"{format_value(value)} is not one of {', '.join(choices) or expected}"
        return UnknownName(text, value, choices) if isinstance(value, str) else text
    if kind == "union_tag_invalid":
        tag, choices = context["tag"], re.findall(r"'([^']+)'", context["expected_tags"])
        return UnknownName(f"{format_value(tag)} is not one of {', '.join(choices)}", tag, choices)
    if kind in ("greater_than", "greater_than_equal", "less_than", "less_than_equal"):
        signs = {"greater_than": ">", "greater_than_equal": ">=", "less_than": "<", "less_than_equal": "<="}
        sign = signs[kind]
        limit = next((context[k] for k in ("gt", "ge", "lt", "le") if k in context), "")
        return f"{format_value(value)} must be {sign} {limit}"
    if kind in ("too_short", "string_too_short"):
        return "this value must not be empty"
    if kind == "string_pattern_mismatch":
        return f"{format_value(value)} is {_pattern_error(str(value), str(context.get('pattern')))}"
    message: str = detail["msg"]
    return message.removeprefix("Value error, ").removeprefix("Assertion failed, ")


def _legacy_boolean_hint(value: Any) -> str:
    """Suggest ``true`` or ``false`` for a YAML 1.1 boolean such as ``yes``."""
    if not isinstance(value, str) or not LEGACY.match(value):
        return ""
    return f": write {'true' if value.lower() in ('yes', 'on', 'y') else 'false'}"


def _pattern_error(value: str, pattern: str) -> str:
    """Explain that a value does not match a regular expression.

    For a name, list the allowed characters in words instead of showing the pattern. Also suggest a valid
    spelling, such as ``my-node`` for ``My Node``.
    """
    if pattern == r"\S":
        return "blank: write some text"
    if "a-z" not in pattern:  # not the pattern of a name
        return f"invalid: it must match {pattern}"
    # Find out which characters the pattern allows by trying sample names.
    punctuation = [character for character in "._-" if re.search(pattern, f"ab{character}ab")]
    digits = ["digits"] if re.search(pattern, "ab1") else []
    letters = "letters" if re.search(pattern, "Ab") else "lowercase letters"
    *allowed, last = [letters, *digits, *punctuation]
    # Suggest the name in lower case, with each run of other characters replaced by an allowed separator.
    separator = punctuation[-1] if punctuation else ""
    slug = re.sub(r"[^a-z0-9]+", separator, value.lower()).strip("_-")
    hint = f"; did you mean '{slug}'?" if re.search(pattern, slug) else ""
    return f"not a valid name: use only {', '.join(allowed)} and {last}{hint}"


def _document_path(raw: Any, error_loc: tuple[Any, ...]) -> Loc:
    """Convert a pydantic error location to a document path.

    Union member names and the implicit fields of short forms are dropped.
    """
    current, path = raw, []
    for name in error_loc:
        is_listed_side = isinstance(current, list) and name in _SIDE_NAMES
        part = _SIDE_NAMES.index(name) if is_listed_side else name
        if (isinstance(current, dict) and part in current) or (
            isinstance(current, list) and isinstance(part, int) and part < len(current)
        ):
            path.append(part)
            current = current[part]
    return tuple(path)


def models_in(annotation: Any) -> list[type[BaseModel]]:
    """Return the models that a type annotation references."""
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return [annotation]
    return [model for argument in typing.get_args(annotation) for model in models_in(argument)]


def keys_of(cls: type[BaseModel]) -> list[str]:
    """Return a model's keys as written in a scenario, with aliases applied."""
    return [field.alias or name for name, field in cls.model_fields.items()]


def _allowed_keys(cls: type[BaseModel], error_loc: tuple[Any, ...]) -> list[str]:
    """Return the keys allowed at a pydantic error location."""
    return list(dict.fromkeys(key for model in _models_at(cls, error_loc) for key in keys_of(model)))


def _models_at(cls: type[BaseModel], error_loc: tuple[Any, ...]) -> list[type[BaseModel]]:
    """Return the models that may describe the value at a pydantic error location inside ``cls``.

    The location is followed part by part. A field name leads to the models in that field's annotation; a
    union has several. A union tag keeps only the model with that ``type``. Any other part, such as a list
    index, changes nothing.
    """
    models = [cls]
    for part in error_loc:
        field_models = [
            nested
            for model in models
            for name, field in model.model_fields.items()
            if part in (name, field.alias)
            for nested in models_in(field.annotation)
        ]
        tagged = [model for model in models if "type" in model.model_fields and part in _tags(model)]
        models = field_models or tagged or models
    return models


def _tags(cls: type[BaseModel]) -> tuple[Any, ...]:
    """Return the values of ``type`` that select this model in a tagged union."""
    return typing.get_args(cls.model_fields["type"].annotation)


def fields_of(model: BaseModel, raw: Any, loc: Loc) -> Iterator[tuple[str, Any, Any, Loc]]:
    """Yield ``(field, value, raw value, path)`` for every field that is set.

    In a short form, ``raw`` is one field's value instead of a mapping. That field is the model's ``short``,
    or else the only one that is set, and it has the path of the model itself.
    """
    short_field = getattr(type(model), "short", None)
    for name, info in type(model).model_fields.items():
        if name not in model.model_fields_set:
            continue
        key = info.alias or name
        value = getattr(model, name)
        if isinstance(raw, Mapping):
            for written_key in (key, name):
                if written_key in raw:
                    yield name, value, raw[written_key], (*loc, written_key)
                    break
        elif short_field in (key, name) or (short_field is None and len(model.model_fields_set) == 1):
            yield name, value, raw, loc


def _coercion_errors(model: BaseModel, raw: Any, loc: Loc) -> Iterator[tuple[Loc, str]]:
    """Yield (path, message) for each unwanted pydantic coercion, such as text accepted as a number."""
    for _, value, raw_value, field_loc in fields_of(model, raw, loc):
        if isinstance(value, bool):
            if not isinstance(raw_value, bool):
                yield (
                    field_loc,
                    f"{format_value(raw_value)} is not true or false{_legacy_boolean_hint(raw_value)}",
                )
        elif isinstance(value, int | float) and isinstance(raw_value, bool):
            yield field_loc, f"{format_value(raw_value)} is not a number"
        elif isinstance(value, int | float) and isinstance(raw_value, str):
            if _NUMBER.fullmatch(raw_value):
                yield field_loc, quoted_number(raw_value)
        elif isinstance(value, BaseModel):
            yield from _coercion_errors(value, raw_value, field_loc)
        elif isinstance(value, list) and isinstance(raw_value, list):
            for index, (item, raw_item) in enumerate(zip(value, raw_value, strict=False)):
                if isinstance(item, BaseModel):
                    yield from _coercion_errors(item, raw_item, (*field_loc, index))
