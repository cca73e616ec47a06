"""Log observers: regular expressions whose named groups are facts, as in ``(?P<height>[0-9]+)``."""

from __future__ import annotations

import re

from runner.observers.facts import read as read_facts
from runner.observers.observer import Observer, Reading


def groups(pattern: str) -> tuple[str, ...]:
    """Return the names of a pattern's groups. Raises re.error."""
    return tuple(re.compile(pattern).groupindex)


def log(pattern: str) -> Observer:
    """Create an observer that extracts facts from a matching log line."""
    compiled = re.compile(pattern)
    facts = {name: name for name in compiled.groupindex}  # each fact is read from the group of its name
    # The word before a group is the node's name for the value, as in time=(?P<block_age>…).
    labelled = re.findall(r"(\w*)\W*\(\?P<(\w+)>", re.sub(r"\\.", " ", pattern))
    sources = facts | {name: label for label, name in labelled}

    def read(line: str) -> Reading:
        match = compiled.search(line)
        return read_facts(match.groupdict() if match else {}, facts, sources=sources)

    # A log is not read from a port or a path.
    return Observer(name="its log", port=0, path="", read=read, facts=tuple(facts))
