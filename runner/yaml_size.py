"""Measures YAML of other tools, in which aliases are allowed, before anything is built from it."""

from __future__ import annotations

import yaml

MAX_VALUES = 100_000
MAX_DEPTH = 40
MAX_EXPANDED_BYTES = 16 << 20
"""Text that aliases or parameters may expand to."""


class TooLarge(ValueError):
    """A document that exceeds a limit once its aliases are expanded."""


def check(text: str, *, depth: int = MAX_DEPTH) -> None:
    """Check the expanded size of a document without expanding it. Raises TooLarge, yaml.YAMLError."""
    # Anchor → the number of values and characters that an alias to it expands to.
    anchors: dict[str | None, tuple[int, int]] = {}
    # For each unfinished list or mapping: its anchor, and both counts at its start.
    open_collections: list[tuple[str | None, int, int]] = []
    value_count = character_count = 0
    for event in yaml.parse(text, Loader=yaml.CSafeLoader):
        if isinstance(event, yaml.AliasEvent):
            if event.anchor not in anchors:
                raise TooLarge(f"'*{event.anchor}' stands for nothing that is complete there")
            alias_values, alias_characters = anchors[event.anchor]
            value_count, character_count = value_count + alias_values, character_count + alias_characters
        elif isinstance(event, yaml.ScalarEvent):
            anchors[event.anchor] = 1, len(event.value)
            value_count, character_count = value_count + 1, character_count + len(event.value)
        elif isinstance(event, yaml.CollectionStartEvent):
            # The anchor is undefined until the collection ends, so a recursive alias is rejected.
            anchors.pop(event.anchor, None)
            open_collections.append((event.anchor, value_count, character_count))
            value_count += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, values_before, size_before = open_collections.pop()
            anchors[anchor] = value_count - values_before, character_count - size_before
        if len(open_collections) >= depth:
            raise TooLarge(f"nested deeper than {depth} levels")
        if value_count > MAX_VALUES:
            raise TooLarge(f"more than {MAX_VALUES} values")
        if character_count > MAX_EXPANDED_BYTES:
            raise TooLarge(f"its aliases expand to more than {MAX_EXPANDED_BYTES >> 20} MiB")
