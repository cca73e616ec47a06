"""Query parameters that come from the node's own facts: ``$fact.NAME``. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from faults import fact_sets

REQUEST_FIELDS = ("path", "post", "command")
"""The fields of an agent's query that can have such parameters."""
_REFERENCE = re.compile(r"\$\$|(?P<hex_prefix>0x)?\$fact\.(?P<name>[a-z][a-z0-9_]*)")
PLAIN_WORD = re.compile(r"\w[\w.:+/=@-]*", re.ASCII)
"""A node chooses its facts, so they must not add options or shell syntax to a command."""
MAX_CHARS = 1024


class _Unusable(Exception):
    """A fact cannot be sent; the message says why."""


def facts_in(request: Any) -> list[str]:
    """Return the NAME of each ``$fact.NAME`` in a request's strings, without duplicates."""
    matches = _REFERENCE.finditer(json.dumps(request, default=str))
    # The escape ``$$`` also matches, but has no name.
    return list(dict.fromkeys(match["name"] for match in matches if match["name"]))


def bind(query: Mapping[str, Any], facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return a query's request fields with each ``$fact.NAME`` replaced by the node's value in ``facts``.

    The result's ``pending`` is None on success. If a fact is unknown or cannot be sent, the result has only
    ``pending``, with the reason why the query must wait.
    """
    try:
        bound = {key: _substitute_facts(query[key], facts, key) for key in REQUEST_FIELDS if key in query}
        return bound | {"pending": None}
    except _Unusable as error:
        return {"pending": str(error)}


def _substitute_facts(value: Any, facts: Mapping[str, Any], field: str) -> Any:
    """Replace each ``$fact.NAME`` in a value of the request field ``field``. Raises _Unusable."""
    if isinstance(value, Mapping):
        return {key: _substitute_facts(item, facts, field) for key, item in value.items()}
    if isinstance(value, list):
        return [_substitute_facts(item, facts, field) for item in value]
    if not isinstance(value, str):
        return value
    full_match = _REFERENCE.fullmatch(value)
    # In a POST body, a reference that is the whole string, without ``0x``, keeps the fact's JSON type.
    if field == "post" and full_match and full_match["name"] and not full_match["hex_prefix"]:
        return _parameter_value(full_match["name"], facts)
    # The escape ``$$`` matches without a name, and stays unchanged.
    return _REFERENCE.sub(
        lambda match: _parameter_text(match, facts, field) if match["name"] else match[0], value
    )


def _parameter_value(name: str, facts: Mapping[str, Any]) -> Any:
    """Return a fact for use as a parameter; a point gives its height. Raises _Unusable."""
    value = facts.get(name)
    if value is None:
        raise _Unusable(f"its parameter '{name}' is unknown")
    if fact_sets.members(value) is not None:
        raise _Unusable(f"its parameter '{name}' is a set")
    if isinstance(value, str) and (len(value) > MAX_CHARS or "$" in value or not value.isprintable()):
        raise _Unusable(f"its parameter '{name}' is too long, or has '$' or a control character")
    return value[0] if isinstance(value, list) else value


def _parameter_text(match: re.Match[str], facts: Mapping[str, Any], field: str) -> str:
    """Format the fact that a reference names: in hex after ``0x``, URL-encoded in a path."""
    hex_prefix, name = match["hex_prefix"] or "", match["name"]
    value = _parameter_value(name, facts)
    if hex_prefix and type(value) is int:
        return hex(value)
    text = hex_prefix + (value if isinstance(value, str) else json.dumps(value))
    if field == "command" and not PLAIN_WORD.fullmatch(text):
        raise _Unusable(f"its parameter '{name}' is not a plain word, as a command requires")
    return quote(text, safe="") if field == "path" else text
