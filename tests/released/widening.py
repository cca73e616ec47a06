"""A structural check that one JSON Schema accepts everything that another accepts."""

from collections.abc import Iterator

SHORTER = ("maximum", "exclusiveMaximum", "maxItems", "maxLength")
LONGER = ("minimum", "exclusiveMinimum", "minItems", "minLength")
WIDER_PATTERNS = {("^[a-z][a-z0-9_-]*$", "^[A-Za-z0-9][A-Za-z0-9_.+-]*$")}
"""Pairs of patterns of which the second matches everything that the first does."""


class Widening:
    """Compares two schemas, each ``$ref`` pair once."""

    def __init__(self, old, new):
        self._old, self._new = old, new
        self._seen = set()

    def narrowed(self) -> list[str]:
        """List each path at which the new schema rejects a value that the old one accepts."""
        return list(self._compare(self._old, self._new, "$"))

    def _compare(self, old, new, at) -> Iterator[str]:
        pair = (old.get("$ref"), new.get("$ref")) if isinstance(old, dict) and isinstance(new, dict) else ()
        if any(pair):
            if pair in self._seen:
                return
            self._seen.add(pair)
        old, new = _resolved(old, self._old), _resolved(new, self._new)
        if new is True or new == {} or old is False:
            return
        if old is True or new is False:
            yield f"{at}: anything before"
            return
        alternatives = _alternatives(old)
        if len(alternatives) > 1 or len(_alternatives(new)) > 1:
            for one in alternatives:
                yield from self._among(one, _alternatives(new), at)
            return
        yield from self._plain(old, new, at)

    def _among(self, old, choices, at) -> Iterator[str]:
        """One alternative must be accepted by at least one of the new ones."""
        best = None
        for choice in choices:
            seen = set(self._seen)
            found = list(self._compare(old, choice, at))
            if not found:
                return
            self._seen = seen
            if best is None or len(found) < len(best):
                best = found
        yield from best or [f"{at}: no alternative is left for {str(old)[:80]}"]

    def _plain(self, old, new, at) -> Iterator[str]:
        if "type" in new and not _types(old) <= _types(new):
            yield f"{at}: {old.get('type', 'anything')} was accepted, now {new['type']}"
            return
        for key in ("enum", "const"):
            if key in new:
                allowed = new["enum"] if key == "enum" else [new["const"]]
                before = old.get("enum", [old["const"]] if "const" in old else None)
                if before is None or any(value not in allowed for value in before):
                    yield f"{at}: {before} was accepted, now {allowed}"
        patterns = old.get("pattern"), new.get("pattern")
        if "pattern" in new and new["pattern"] != old.get("pattern") and patterns not in WIDER_PATTERNS:
            yield f"{at}: another pattern: {new['pattern']}"
        if "exclusiveMinimum" in old:  # which implies the inclusive one
            old = {"minimum": old["exclusiveMinimum"], **old}
        for key, narrower in (*((k, min) for k in SHORTER), *((k, max) for k in LONGER)):
            if key in new and (key not in old or narrower(old[key], new[key]) != old[key]):
                yield f"{at}: {key} is {new[key]}, was {old.get(key)}"
        yield from self._members(old, new, at)

    def _members(self, old, new, at) -> Iterator[str]:
        for name in new.get("required", ()):
            if name not in old.get("required", ()):
                yield f"{at}: {name} is required now"
        had, has = old.get("properties", {}), new.get("properties", {})
        for name, schema in had.items():
            if name in has:
                yield from self._compare(schema, has[name], f"{at}.{name}")
            elif new.get("additionalProperties") is False:
                yield f"{at}: there is no {name} any more"
        for key in ("items", "additionalProperties"):
            if key in new and new[key] is not False:
                yield from self._compare(old.get(key, True), new[key], f"{at}.{key}")


def _types(schema):
    """Return the JSON types that a schema allows."""
    every = {"string", "number", "integer", "boolean", "null", "array", "object"}
    found = schema.get("type", every)
    found = {found} if isinstance(found, str) else set(found)
    return found | {"integer"} if "number" in found else found


def _resolved(schema, root):
    while isinstance(schema, dict) and "$ref" in schema:
        schema = root["$defs"][schema["$ref"].rsplit("/", 1)[1]]
    return schema


def _alternatives(schema):
    if isinstance(schema.get("type"), list):
        return [{**schema, "type": one} for one in schema["type"]]
    listed = schema.get("anyOf") or schema.get("oneOf")
    return [one for part in listed for one in _alternatives(part)] if listed else [schema]
