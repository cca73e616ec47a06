"""An observer for the Prometheus text format: ``name{label="value"} number``.

A fact's selector is a metric name with enough labels to identify one series (``bytes_total{dir="out"}``), or
``name.label`` for a label's value (``build_info.version``).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from runner.observers.facts import read as read_facts
from runner.observers.observer import InvalidResponse, Observer, Reading

_SERIES = re.compile(r"([a-zA-Z_:][a-zA-Z0-9_:]*)\s*(?:\{(.*)\})?(?:\.([a-zA-Z_][a-zA-Z0-9_]*))?")
_LINE = re.compile(r'([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{((?:[^"}]|"(?:[^"\\]|\\.)*")*)\})?\s+(\S+)')
_LABEL = re.compile(r'\s*([a-zA-Z_][a-zA-Z0-9_]*)\s*=\s*"((?:[^"\\]|\\.)*)"\s*(?:,|\Z)')
_ESCAPED = {"\\n": "\n", '\\"': '"', "\\\\": "\\"}

Labels = Mapping[str, str]


class InvalidSelector(ValueError):
    """An invalid series selector."""


def parse_selector(text: str) -> tuple[str, Labels, str | None]:
    """Parse a selector into metric name, labels and the label to read, if any. Raises InvalidSelector."""
    found = _SERIES.fullmatch(text.strip())
    labels = None if found is None else _labels(found[2] or "")
    if found is None or labels is None:
        raise InvalidSelector(
            f"'{text}' is not a valid series selector: write name, name{{label=\"value\"}} or name.label"
        )
    return found[1], labels, found[3]


def _labels(text: str) -> dict[str, str] | None:
    out, at = {}, 0
    while at < len(text.rstrip()):
        found = _LABEL.match(text, at)
        if found is None:
            return None
        out[found[1]] = re.sub(r"\\.", lambda m: _ESCAPED.get(m[0], m[0]), found[2])
        at = found.end()
    return out


def _lines(body: str) -> Iterator[tuple[str, Labels, str]]:
    """Yield the name, labels and value of each series."""
    for line in body.splitlines():
        found = _LINE.match(line)
        if found is not None:
            yield found[1], _labels(found[2] or "") or {}, found[3]


def prometheus(path: str, port: int, facts: Mapping[str, str]) -> Observer:
    """Create an observer that scrapes ``path``. Only the selected metrics leave the node's host."""
    wanted = {fact: parse_selector(place) for fact, place in facts.items()}
    names = sorted({name for name, _, _ in wanted.values()})

    def read(body: str) -> Reading:
        there: dict[str, list[tuple[Labels, str]]] = {name: [] for name in names}
        for name, labels, number in _lines(body):
            if name in there:
                there[name].append((labels, number))
        document, why = {}, ""
        for fact, (name, chosen, label) in wanted.items():
            fits = [one for one in there[name] if chosen.items() <= one[0].items()]
            values = {labels.get(label, "") if label else number for labels, number in fits}
            if len(fits) > 1 and (label is None or len(values) > 1):
                why = (
                    why
                    or f"{len(fits)} series match '{facts[fact]}': add labels to select one, "
                    f"as in {_format_labels(fits)}"
                )
            elif values:
                document[fact] = values.pop() if label else _number(values.pop())
        if not document:
            return Reading({}, why=why or f"the metrics endpoint has no series {', '.join(names)}"[:200])
        reading = read_facts(document, {fact: fact for fact in facts})
        return Reading(reading.facts, {}, reading.wall_s, reading.since, why or reading.why)

    return Observer(path, port, path, read, tuple(facts), request={"keep": names})


def _format_labels(fits: list[tuple[Labels, str]]) -> str:
    return "{" + ", ".join(f'{k}="{v}"' for k, v in fits[0][0].items())[:80] + "}"


def _number(text: str) -> float | int:
    """Parse a sample value. Raises InvalidResponse."""
    try:
        value = float(text)
    except ValueError:
        raise InvalidResponse(
            f"its response is not valid Prometheus text: {text[:40]} is not a number"
        ) from None
    return int(value) if value.is_integer() else value
