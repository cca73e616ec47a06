"""Applies the replacement in an error message to YAML in flow style, as its reader would."""

import re

import yaml


def entries(node, parents=()):
    """Yield each (key or list item, value), with the entries that enclose it. Inner entries come first."""
    for child in () if isinstance(node, yaml.ScalarNode) else node.value:
        entry = child if isinstance(child, tuple) else (child, child)
        yield from entries(entry[1], (*parents, entry))
        yield *parents, entry


def followed(text, problem):
    """Return the text with the problem's replacement applied, or None if its message has none."""
    position, message = (problem.line - 1, problem.column - 1), problem.message
    path, node = next(
        (path, node)
        for path in entries(yaml.compose(text, Loader=yaml.CSafeLoader))
        for node in path[-1]
        if (node.start_mark.line, node.start_mark.column) == position
    )
    first = last = node
    if hint := re.search(r"; write (the whole entry as )?'(.*)'$", message):
        first, last = path[-2 if hint[1] else -1]
        replacement = hint[2].replace("' and '", ", ")
    elif hint := re.search(r"(?:did you mean|the closest name is) '([^']+)'", message):
        quoted = re.findall(r"'\$?([^']+)'", message[: hint.start()])
        source = text[node.start_mark.index : node.end_mark.index]
        word = next(one for one in reversed(quoted) if one in source)
        replacement = source.replace(word, hint[1].lstrip("$"))
    elif hint := re.search(r"\(did you mean (\S+)\?\)", message):
        replacement = hint[1]
    else:
        return None
    return text[: first.start_mark.index] + replacement + text[last.end_mark.index :]
