"""Parses a JSON or YAML experiment as Chaos Toolkit does, but with size limits.

This module only checks that the document is an experiment; ``importer`` interprets it.
"""

from __future__ import annotations

import datetime
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NoReturn

import yaml

from runner import yaml_size
from runner.scenario.document.yaml_parser import MAX_BYTES
from runner.yaml_size import MAX_DEPTH, MAX_VALUES

DEPTH = MAX_DEPTH - 10
"""The nesting limit, which leaves room for the extra levels that a scenario adds."""
DIGITS = 18
"""The maximum number of digits that a scenario accepts in a number."""


class ExperimentError(ValueError):
    """An invalid experiment; the message gives the reason and, if known, the position."""


def _duplicate_key(keys: list[str]) -> str | None:
    """Return the first duplicate key, or None."""
    seen: set[str] = set()
    for key in keys:
        if key in seen:
            return key
        seen.add(key)
    return None


class _Loader(yaml.CSafeLoader):
    """Chaos Toolkit's safe YAML loader, except that duplicate keys are errors."""

    def construct_mapping(self, node: Any, deep: bool = False) -> dict[Any, Any]:
        if isinstance(node, yaml.MappingNode):
            keys = [key.value for key, _ in node.value if isinstance(key, yaml.ScalarNode)]
            if (duplicate := _duplicate_key(keys)) is not None:
                raise yaml.constructor.ConstructorError(
                    None, None, f"'{duplicate}' is given twice", node.start_mark
                )
        return super().construct_mapping(node, deep)


def read(path: Path) -> dict[str, Any]:
    """Read an experiment from a file. Raises ExperimentError."""
    return parse(read_limited(path), str(path))


def read_limited(path: Path) -> bytes:
    """Read at most one byte beyond the size limit. Raises ExperimentError."""
    try:
        with path.open("rb") as stream:
            return stream.read(MAX_BYTES + 1)
    except OSError as error:
        raise ExperimentError(f"{path}: cannot be read: {error.strerror or type(error).__name__}") from None


def _decode(raw: bytes, file: str) -> str:
    if len(raw) > MAX_BYTES:
        raise ExperimentError(f"{file}: the file exceeds the size limit of 1 MiB")
    try:
        return raw.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise ExperimentError(f"{file}: not UTF-8 text") from None


def parse_documents(raw: bytes, file: str) -> list[Any]:
    """Parse the non-empty documents of a JSON or YAML file. Raises ExperimentError."""
    text = _decode(raw, file)
    documents = [_parse_json(text, file)] if file.endswith(".json") else _parse_yaml(text, file, several=True)
    return [document for document in documents if document is not None]


def parse(raw: bytes, file: str) -> dict[str, Any]:
    """Parse an experiment; the extension of ``file`` selects the format. Raises ExperimentError."""
    text = _decode(raw, file)
    data = _parse_json(text, file) if file.endswith(".json") else _parse_yaml(text, file)
    values_left = [MAX_VALUES]
    experiment = _to_plain_data(data, file, (), values_left)
    if not isinstance(experiment, dict):
        raise ExperimentError(f"{file}: not an experiment: expected a mapping with 'title' and 'method'")
    if "seatrial" in experiment or "timeline" in experiment:
        raise ExperimentError(f"{file}: this is already a scenario, not a Chaos Toolkit experiment")
    if not isinstance(experiment.get("method"), list):
        raise ExperimentError(f"{file}: not an experiment: the list 'method' is missing (it may be empty)")
    return experiment


def _parse_json(text: str, file: str) -> Any:
    """Parse JSON, rejecting duplicate keys and non-finite numbers. Raises ExperimentError."""

    def reject_constant(constant: str) -> NoReturn:
        raise ExperimentError(f"{file}: {constant} is not a finite number")

    def reject_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        if (duplicate := _duplicate_key([key for key, _ in pairs])) is not None:
            raise ExperimentError(f"{file}: '{duplicate}' is given twice")
        return dict(pairs)

    try:
        return json.loads(text, parse_constant=reject_constant, object_pairs_hook=reject_duplicates)
    except json.JSONDecodeError as error:
        raise ExperimentError(f"{file}:{error.lineno}:{error.colno}: not JSON: {error.msg}") from None
    except RecursionError:
        raise ExperimentError(f"{file}: nested deeper than {DEPTH} levels") from None
    except ExperimentError:
        raise
    except ValueError:  # a number of thousands of digits
        raise ExperimentError(f"{file}: a number of more than {DIGITS} digits: put it in quotes") from None


def _parse_yaml(text: str, file: str, *, several: bool = False) -> Any:
    """Parse YAML within the size limits. Raises ExperimentError, with the position if it is known."""
    try:
        yaml_size.check(text, depth=DEPTH)
        return list(yaml.load_all(text, Loader=_Loader)) if several else yaml.load(text, Loader=_Loader)
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        location = f"{file}:{mark.line + 1}:{mark.column + 1}" if mark else file
        message = getattr(error, "problem", None) or str(error).splitlines()[0]
        prefix = "" if isinstance(error, yaml.constructor.ConstructorError) else "not YAML: "
        raise ExperimentError(f"{location}: {prefix}{message}") from None
    except yaml_size.TooLarge as error:
        raise ExperimentError(f"{file}: {error}") from None
    except ValueError:
        raise ExperimentError(
            f"{file}: the file contains an invalid date or a number with too many digits"
        ) from None


def _to_plain_data(value: Any, file: str, path: tuple[str, ...], budget: list[int]) -> Any:
    """Convert keys and dates to strings, and reject values that a scenario cannot represent.

    ``budget`` holds one counter, shared by all recursive calls: the number of values still allowed.
    """
    budget[0] -= 1
    location = f"{file}: {'.'.join(path)}" if path else file
    if budget[0] < 0:
        raise ExperimentError(f"{file}: more than {MAX_VALUES} values")
    if len(path) > DEPTH:
        raise ExperimentError(f"{file}: nested deeper than {DEPTH} levels")
    if isinstance(value, Mapping):
        mapping = {k if isinstance(k, str) else json.dumps(k, default=str): v for k, v in value.items()}
        if "<<" in mapping:
            raise ExperimentError(f"{location}: '<<' cannot be a key")
        return {
            _require_valid_unicode(k, location): _to_plain_data(v, file, (*path, k), budget)
            for k, v in mapping.items()
        }
    if isinstance(value, list):
        return [_to_plain_data(v, file, (*path, str(i)), budget) for i, v in enumerate(value)]
    # A minus sign counts as one of the digits.
    if isinstance(value, int) and not -(10 ** (DIGITS - 1)) < value < 10**DIGITS:
        raise ExperimentError(f"{location}: a number of more than {DIGITS} digits: put it in quotes")
    # Only NaN differs from itself.
    if isinstance(value, float) and (value != value or abs(value) == float("inf")):
        raise ExperimentError(f"{location}: {value} is not a finite number")
    if isinstance(value, datetime.date):
        return value.isoformat()
    if value is None or isinstance(value, bool | int | float):
        return value
    if isinstance(value, str):
        return _require_valid_unicode(value, location)
    raise ExperimentError(f"{location}: unsupported value: expected a string, number, list or mapping")


def _require_valid_unicode(text: str, location: str) -> str:
    if any("\ud800" <= c <= "\udfff" for c in text):
        raise ExperimentError(f"{location}: invalid Unicode character (unpaired surrogate)")
    return text
