"""An observer for the Prometheus text format: ``name{label="value"} number``.

A fact's selector is a metric name with enough labels to identify one series (``bytes_total{dir="out"}``), or
``name.label`` for a label's value (``build_info.version``). A name with other characters is quoted inside
the braces (``{"p2p.bytes", dir="out"}``). ``absent(SELECTOR)`` is true if no series matches, and unknown if
one nearly does. ``SELECTOR || 0`` has that default whenever ``absent`` would be true.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping

from runner.observers.facts import read as read_facts
from runner.observers.misspelling import FAMILY_SUFFIXES, family_of, labels_resemble, resembling_name
from runner.observers.observer import InvalidResponse, Observer, Reading

_NAME, _QUOTED = r"[a-zA-Z_:][a-zA-Z0-9_:]*", r'"(?:[^"\\]|\\.)*"'
_SERIES = re.compile(rf"({_NAME})?\s*(?:\{{(.*)\}})?(?:\.([a-zA-Z_][a-zA-Z0-9_]*))?")
_ABSENT = re.compile(r"\s*absent\s*\((.*)\)\s*", re.DOTALL)
_DEFAULT = re.compile(r"\s*(?:\|\||\bor\s)\s*(?:vector\((?=.*\)))?(-?[0-9]+(?:\.[0-9]+)?)\)?\s*\Z")
_LINE = re.compile(rf'\s*({_NAME})?(?:\s*\{{((?:[^"}}]|{_QUOTED})*)\}}\s*|\s+)([^\s{{]\S*)')
_LABEL = re.compile(rf"\s*([a-zA-Z_][a-zA-Z0-9_]*|{_QUOTED})\s*(?:=\s*({_QUOTED})\s*)?(?:,|\Z)")
_TYPE = re.compile(rf"^# TYPE ({_NAME}|{_QUOTED}) \w+", re.MULTILINE)
_ESCAPED = {"\\n": "\n", '\\"': '"', "\\\\": "\\"}
_NUMBER = re.compile(r"[+-]?(?:[0-9.]+(?:[eE][+-]?[0-9]+)?|Inf|NaN)")
NOT_METRICS = (
    "its response is malformed, or has neither '# TYPE' lines nor a selected series, so absence is unknown"
)

Labels = Mapping[str, str]


class InvalidSelector(ValueError):
    """An invalid series selector."""


def parse_selector(text: str) -> tuple[str, Labels, str | None]:
    """Parse a selector into metric name, labels and the label to read, if any. Raises InvalidSelector."""
    absent = _ABSENT.fullmatch(text)
    inner_selector = absent[1] if absent else _DEFAULT.sub("", text)
    if match := _SERIES.fullmatch(inner_selector.strip()):
        name, braces, label_to_read = match.groups()
        series = _parse_series(name, braces)
        # An absent series has no label to read.
        if series is not None and not (inner_selector != text and label_to_read):
            return *series, label_to_read
    raise InvalidSelector(
        f"'{text}' is not a valid series selector: write name, name{{label=\"value\"}} or name.label; "
        'a quoted name as {"name"}; absent(name{label="value"}); or a default as name || 0'
    )


def _unquoted(text: str) -> str:
    """Remove the quotes and escapes of a quoted name or label value; other text is unchanged."""
    return (
        re.sub(r"\\.", lambda escape: _ESCAPED.get(escape[0], escape[0]), text[1:-1])
        if text[0] == '"'
        else text
    )


def _parse_series(name: str | None, braces: str | None) -> tuple[str, Labels] | None:
    """Parse a series, whose name is before its braces or inside them. Return None if it is malformed."""
    text = braces or ""
    labels = {}
    position = 0
    while position < len(text.rstrip()):
        match = _LABEL.match(text, position)
        if match is None:
            return None
        label, value = match[1], match[2]
        if value is not None:
            labels[_unquoted(label)] = _unquoted(value)
        elif not name and label.startswith('"'):  # a quoted item without a value is the metric name
            name = _unquoted(label)
        else:  # a second name, or a label without a value
            return None
        position = match.end()
    name = name or labels.pop("__name__", None)
    return (name, labels) if name else None


def _legacy_name(name: str) -> str:
    """Return a name in the legacy Prometheus character set, with ``_`` for each invalid character.

    Exporters use this spelling unless the client asks for quoted names.
    """
    return re.sub(r"^[0-9]|[^a-zA-Z0-9_:]", "_", name)


class _Scrape:
    """The series of one Prometheus response, as far as the agent forwarded its lines."""

    def __init__(self, body: str) -> None:
        """Parse Prometheus text into series by metric name, and note the families in ``# TYPE`` lines."""
        self._series: dict[str, list[tuple[Labels, str]]] = {}
        self._families = {_legacy_name(_unquoted(name)) for name in _TYPE.findall(body)}
        self._is_malformed = False
        for line in body.split("\n"):
            match = _LINE.match(line)
            # The groups are the metric name, the text in braces, and the value.
            if match and (series := _parse_series(match[1], match[2])):
                name, labels = series
                self._series.setdefault(_legacy_name(name), []).append((labels, match[3]))
            elif line.strip() and not line.lstrip().startswith("#"):
                self._is_malformed = True

    def matches(self, name: str, chosen: Labels) -> list[tuple[Labels, str]]:
        """Return (labels, sample value) of each series of the metric ``name`` with the labels ``chosen``."""
        metric_series = self._series.get(_legacy_name(name), ())
        return [
            (labels, sample)
            for labels, sample in metric_series
            if all(_label(labels, key) == value for key, value in chosen.items())
        ]

    def lacks(self, name: str, chosen: Labels) -> bool | None:
        """Return whether no series has this name and the labels ``chosen``, or None if that is unknown.

        Absence is known only from a well-formed response that has ``# TYPE`` lines or numeric samples.
        """
        if self._family_matches(name, chosen):
            return False
        has_samples = any(
            _NUMBER.fullmatch(value) for samples in self._series.values() for _, value in samples
        )
        is_valid_scrape = (self._families or has_samples) and not self._is_malformed
        return True if is_valid_scrape else None

    def near_miss(self, name: str, chosen: Labels, selectors: Collection[tuple[str, Labels]]) -> str:
        """Guess what a selector that matches nothing was meant to select; return "" if nothing is similar.

        A misspelt selector would make ``absent(…)`` true by mistake. This one has the metric ``name`` and the
        labels ``chosen``. ``selectors`` has the (name, labels) of all selectors in the query. A series that
        one of them selects is never suggested, because the author evidently knows its spelling.
        """
        # The metric exists, so look for a series with similar labels.
        if series := self._family_matches(name, {}):
            return self._similar_series(name, chosen, series, selectors)
        return self._similar_metric(name, selectors)

    def _similar_series(
        self,
        name: str,
        chosen: Labels,
        series: Iterable[tuple[Labels, str]],
        selectors: Collection[tuple[str, Labels]],
    ) -> str:
        """Find a series of the metric ``name`` whose labels may have been misspelt as ``chosen``.

        ``series`` has the candidates, each as (labels, sample value). Return the first similar one as text,
        such as ``bytes{dir="out"}``, or "" if there is none. Skip the series that the query's ``selectors``
        already select, because the author knows their spelling.
        """
        known_series: list[tuple[Labels, str]] = []
        for metric, selector_labels in selectors:
            # A selector that leaves out some of these labels does not show that their spelling is known.
            if selector_labels.keys() >= chosen.keys():
                known_series += self._family_matches(metric, selector_labels)
        for candidate in series:
            labels, _ = candidate
            if candidate not in known_series and labels_resemble(chosen, labels):
                return name + _format_labels([candidate])
        return ""

    def _similar_metric(self, name: str, selectors: Collection[tuple[str, Labels]]) -> str:
        """Find a metric whose name may have been misspelt as ``name``, which has no series; "" if none.

        A family is a metric's name without a suffix such as ``_total``. ``_families`` has those that the
        response declares in ``# TYPE`` lines. ``selectors`` has the (name, labels) of the query's selectors.
        """
        name = _legacy_name(name)
        family = family_of(name)
        if name in self._families:
            return ""  # the name is declared, so it is spelt correctly
        if family in self._families and not self._family_matches(family, {}):
            return ""  # its family is declared, and merely has no series now
        # The author knows the metrics that the query selects, and the families of those that have series.
        known_names = {_legacy_name(other) for other, _ in selectors}
        known_names |= {family_of(other) for other in known_names if other in self._series}
        candidates = {*self._families, *self._series} - known_names
        return resembling_name(name, frozenset(candidates))

    def _family_matches(self, name: str, labels: Labels) -> list[tuple[Labels, str]]:
        """Return the matching series, including suffixed ones (``_total`` …) if ``name`` is a family."""
        suffixes = FAMILY_SUFFIXES if _legacy_name(name) in self._families else ()
        return [series for suffix in ("", *suffixes) for series in self.matches(name + suffix, labels)]


def _label(labels: Labels, name: str) -> str:
    """Return a label's value, also under its legacy spelling, or an empty string."""
    return labels.get(name) or next(
        (value for key, value in labels.items() if _legacy_name(key) == _legacy_name(name)), ""
    )


def _read_absence(
    scrape: _Scrape, selector: str, name: str, labels: Labels, selectors: Collection[tuple[str, Labels]]
) -> tuple[bool | None, str]:
    """Evaluate ``absent(…)``: does the scrape lack every series with this name and these labels?

    Return (True or False, ""), or (None, the reason) if the answer is unknown. It is unknown if the response
    does not look like metrics, or if the selector may be misspelt.

    ``selector`` is the text to quote in a message. ``selectors`` has the (name, labels) of all selectors in
    the query, which help to rule out a misspelling.
    """
    is_absent = scrape.lacks(name, labels)
    if is_absent is None:
        return None, NOT_METRICS
    if is_absent and (near_miss := scrape.near_miss(name, labels, selectors)):
        return None, (
            f"'{selector}' may be a misspelling of {near_miss}: correct it, "
            "or select that series in another fact of this query"
        )
    return is_absent, ""


def _read_value(
    matches: list[tuple[Labels, str]], selector: str, label: str | None
) -> tuple[str | float | None, str]:
    """Return (value, problem) for the series that match a selector. Raises InvalidResponse.

    The value is that of ``label`` if one is given, and otherwise the sample value. It is None if no series
    matches, or if the selector is ambiguous. Only the latter is a problem.
    """
    values = {labels.get(label, "") if label else number for labels, number in matches}
    # Several series are ambiguous, unless a label is read and they agree on its value.
    if len(matches) > 1 and (label is None or len(values) > 1):
        return None, (
            f"{len(matches)} series match '{selector}': add labels to select one, "
            f"as in {_format_labels(matches)}"
        )
    if not values:
        return None, ""
    value = values.pop()
    return (value if label else _number(value)), ""


def _absence_prefixes(names: Iterable[str]) -> set[str]:
    """Return the prefixes of the extra lines that the agent must forward to prove these metrics absent.

    The agent normally forwards only lines that begin with a selected name. A series could also be on a line
    that begins with "{" (a quoted name), with white space, or with the name's family (the name without a
    suffix such as ``_total``). The ``# TYPE`` lines show that the response has metrics at all.
    """
    return {"{", " ", "\t", "# TYPE ", *(family_of(_legacy_name(name)) for name in names)}


def prometheus(path: str, port: int, facts: Mapping[str, str]) -> Observer:
    """Create an observer that scrapes ``path``. Only the selected metrics leave the node's host.

    ``facts`` maps each fact to its selector. A fact is the sample value of one series, the value of one of
    its labels, or, for ``absent(…)``, whether no series matches. A reading reports only the first problem.
    """
    parsed_selectors = {fact: parse_selector(selector) for fact, selector in facts.items()}
    names = sorted({name for name, _, _ in parsed_selectors.values()})
    selectors = [(name, required_labels) for name, required_labels, _ in parsed_selectors.values()]
    sources = {fact: label or name for fact, (name, _, label) in parsed_selectors.items()}
    absences = {fact for fact, selector in facts.items() if _ABSENT.fullmatch(selector)}
    defaults = {fact: _number(match[1]) for fact, text in facts.items() if (match := _DEFAULT.search(text))}

    def read(body: str) -> Reading:
        """Extract the facts from the text of one scrape."""
        scrape, problem = _Scrape(body), ""
        document: dict[str, str | float | bool] = {}
        for fact, (name, required_labels, label) in parsed_selectors.items():
            value: str | float | bool | None
            if fact in absences:
                value, fact_problem = _read_absence(scrape, facts[fact], name, required_labels, selectors)
            else:
                value, fact_problem = _read_value(scrape.matches(name, required_labels), facts[fact], label)
                if value is None and not fact_problem and fact in defaults:
                    is_absent, fact_problem = _read_absence(
                        scrape, facts[fact], name, required_labels, selectors
                    )
                    value = defaults[fact] if is_absent else None
            if value is not None:
                document[fact] = value
            problem = problem or fact_problem
        if not document:
            return Reading(
                {}, problem=problem or f"the metrics endpoint has no series {', '.join(names)}"[:200]
            )
        # Read the values like those of a JSON response in which each fact's path is its name.
        reading = read_facts(document, {fact: fact for fact in facts}, sources=sources)
        return Reading(
            reading.facts, wall_s=reading.wall_s, since=reading.since, problem=problem or reading.problem
        )

    absent_names = [name for fact, (name, _, _) in parsed_selectors.items() if fact in {*absences, *defaults}]
    keep = _line_prefixes(names, absent_names, selector_texts=facts.values())
    return Observer(
        name=path, port=port, path=path, read=read, facts=tuple(facts), request={"keep": sorted(keep)}
    )


def _line_prefixes(
    names: Iterable[str], absent_names: Collection[str], *, selector_texts: Iterable[str]
) -> set[str]:
    """Return the prefixes of the lines that the agent must forward from a scrape; it drops all others.

    ``names`` are all selected metrics, and ``absent_names`` those that an ``absent(…)`` selects.
    """
    prefixes = {_legacy_name(name) for name in names}
    if absent_names:
        prefixes |= _absence_prefixes(absent_names)
    elif any(text.lstrip().startswith("{") for text in selector_texts):
        prefixes.add("{")  # the line of a series with a quoted name begins with a brace
    return prefixes


def _format_labels(series: list[tuple[Labels, str]]) -> str:
    """Format the labels of the first series as ``{key="value"}``, truncated for a message."""
    first_labels, _ = series[0]
    return "{" + ", ".join(f'{key}="{value}"' for key, value in first_labels.items())[:80] + "}"


def _number(text: str) -> float | int:
    """Parse a sample value. Raises InvalidResponse."""
    try:
        value = float(text)
    except ValueError:
        raise InvalidResponse(
            f"its response is not valid Prometheus text: {text[:40]} is not a number"
        ) from None
    return int(value) if value.is_integer() else value
