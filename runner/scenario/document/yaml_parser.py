"""A YAML 1.2 core schema parser that records the position of every key and value.

This module defines the YAML subset that scenarios may use. The data is built in one pass over the parser
events. Anchors, aliases and tags are rejected and never expanded, so the input size bounds the output size.
"""

from __future__ import annotations

import itertools
import json
import math
import re
from dataclasses import dataclass, field
from typing import Any, cast

import yaml

from runner.scenario.problems import Loc, Position, Problem, typo_hint, value_at
from runner.yaml_size import MAX_DEPTH, MAX_VALUES

MAX_BYTES = 1 << 20
MAX_DIGITS = 18

_BREAK = re.compile("\r\n|[\n\r\x85\u2028\u2029]")
_NULL = re.compile(r"(?:null|Null|NULL|~|)\Z")
_BOOL = re.compile(r"(?:true|True|TRUE|false|False|FALSE)\Z")
_INT = re.compile(r"(?:[-+]?[0-9]+|0o[0-7]+|0x[0-9a-fA-F]+)\Z")
_FLOAT = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?\Z")

_LOOKALIKES = re.compile(
    r"(?:^\s*|[:,\[{-] *)([^\S\t\r\n ]|[\u2010-\u2015\u2212](?=\s))"
    r"|([\u00ad\u200b-\u200f\u2060\ufeff\uff0c\uff1a\uff3b\uff3d\uff5b\uff5d])"
)
"""What web pages and word processors put in place of YAML's spaces and punctuation, or hide beside them."""
_COLON = re.compile(r"[ \t]*:")
_NO_SPACE = re.compile(r"([a-z_]\w*):(?!//)([^\s:].*)")
_TEMPLATE = re.compile(r"\{\{ *\.?([A-Za-z_][\w.]*) *\}\}")


class _Loader(yaml.CSafeLoader):
    """Used only as a parser. This module resolves scalars itself, by the rules of YAML 1.2."""


@dataclass
class Document:
    """Parsed data with source information, indexed by document path.

    ``values`` and ``keys`` hold positions. ``scalar_texts`` holds the source text of scalars that are not
    strings, and of quoted strings that begin with a curly quote, which is thus meant as text. ``cut`` holds
    the trailing comments of unquoted scalars.
    """

    data: Any = None
    values: dict[Loc, Position] = field(default_factory=dict)
    keys: dict[Loc, Position] = field(default_factory=dict)
    scalar_texts: dict[Loc, str] = field(default_factory=dict)
    cut: dict[Loc, str] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)

    def where(self, loc: Loc, key: bool = False) -> Position:
        """Return the position of the value or key at ``loc``, or else of its nearest ancestor."""
        if key and loc in self.keys:
            return self.keys[loc]
        while loc not in self.values and loc:
            loc = loc[:-1]
        return self.values.get(loc, Position("", 1, 1))

    def spell_versions(self) -> None:
        """Turn each upgrade's target back into its source text, so that copies of it keep ``1.10``."""
        for loc, text in self.scalar_texts.items():
            if loc[:1] == ("timeline",) and loc[2:] == ("upgrade", "to"):
                upgrade = value_at(self.data, loc[:-1])
                if isinstance(upgrade, dict) and type(upgrade.get("to")) in (int, float):
                    upgrade["to"] = text


class _Stop(Exception):
    """Aborts parsing after a fatal problem."""


@dataclass
class _Frame:
    """A list or mapping being built. ``loc`` is None if it is discarded, as for a duplicate key."""

    collection: list[Any] | dict[str, Any]
    loc: Loc | None
    is_key: bool = False
    key: str | None = None
    dropped: bool = False
    is_flow: bool = False
    stray: str = ""
    """The keys without a colon that followed the latest entry, separated by commas."""

    def drop_next_value(self) -> None:
        """Discard the value that follows an invalid key in this mapping."""
        self.key = ""  # a placeholder, so that the next item is read as a value
        self.dropped = True

    def next_loc(self) -> Loc | None:
        """Return the document path of the next value in this container; None if it is discarded."""
        if self.loc is None or self.dropped:
            return None
        # ``collection`` is the list or mapping being built, and ``key`` a mapping's current key.
        return (*self.loc, len(self.collection) if isinstance(self.collection, list) else self.key or "")


def read(text: str | bytes, file: str) -> Document:
    """Parse one YAML document. Errors are collected in the result's ``problems``."""
    document = Document(values={(): Position(file, 1, 1)})
    decoded = _decode(text, file, document)
    if decoded is None:
        return document
    builder = _Builder(decoded, file, document)
    try:
        for event in yaml.parse(decoded, Loader=_Loader):
            builder.take(event)
        if builder.slips:
            raise _Stop  # the data is not what the author meant, so further errors would mislead
        document.spell_versions()
    except _Stop:
        document.data = None
        document.problems += [
            Problem(at.file, at.line, at.column, text) for at, text in builder.slips.items()
        ]
    except yaml.YAMLError as error:
        document.data = None
        document.problems.append(_syntax_problem(error, builder.lines, file))
    return document


def of_data(data: Any, file: str) -> Document:
    """Copy plain data into a document, with synthetic positions that are unique and ordered."""
    # The JSON round trip makes a deep copy, with NaN, infinity and overlong integers as text.
    document = Document(json.loads(json.dumps(data), parse_constant=str, parse_int=_parse_int))
    positions = (Position(file, 1, column) for column in itertools.count(1))
    # A depth-first walk. Children are pushed in reverse, so that they are visited in order.
    pending: list[tuple[Loc, Any]] = [((), document.data)]
    while pending:
        loc, value = pending.pop()
        if loc and isinstance(loc[-1], str):
            document.keys[loc] = next(positions)
        document.values[loc] = next(positions)
        if isinstance(value, dict | list) and len(loc) >= MAX_DEPTH:
            return Document(problems=[Problem(file, 1, 1, f"nested deeper than {MAX_DEPTH} levels")])
        if isinstance(value, dict):
            pending.extend(((*loc, key), child) for key, child in reversed(value.items()))
        elif isinstance(value, list):
            pending.extend(((*loc, i), value[i]) for i in reversed(range(len(value))))
        elif not isinstance(value, str):
            document.scalar_texts[loc] = json.dumps(value)  # stands in for the scalar's source text
    return document


def _parse_int(digits: str) -> int | str:
    """Parse an integer, keeping it as a string if it exceeds ``MAX_DIGITS``."""
    return int(digits) if len(digits) <= MAX_DIGITS else digits


def _decode(text: str | bytes, file: str, document: Document) -> str | None:
    """Decode the input as UTF-8; record a problem and return None if it is too large or invalid."""
    raw = text.encode("utf-8", "surrogatepass") if isinstance(text, str) else text
    if len(raw) > MAX_BYTES:
        document.problems.append(Problem(file, 1, 1, "the file exceeds the size limit of 1 MiB"))
        return None
    try:
        return raw.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        before = raw[: error.start].decode("utf-8", "replace")
        lines = _BREAK.split(before)
        document.problems.append(
            Problem(file, len(lines), len(lines[-1]) + 1, "not UTF-8 text: save it as UTF-8")
        )
        return None


class _Builder:
    """Builds ``document`` from YAML parser events. ``stack`` has the open lists and mappings."""

    def __init__(self, text: str, file: str, document: Document) -> None:
        self.lines = _BREAK.split(text)
        self.may_have_comments = "#" in text
        self.file = file
        self.document = document
        self.stack: list[_Frame] = []
        self.slips: dict[Position, str] = {}
        """Valid YAML that no author means."""
        self.value_count = 0
        self.document_count = 0

    def problem(self, mark: Position, message: str) -> None:
        self.document.problems.append(Problem(mark.file, mark.line, mark.column, message))

    def take(self, event: yaml.Event) -> None:
        """Add one YAML parser event to the document.

        A container that was used as a key is invalid, so the value that follows it is dropped.
        """
        if isinstance(event, yaml.ScalarEvent):
            self._on_scalar(event)
        elif isinstance(event, yaml.MappingStartEvent):
            self._open_container(event, {})
        elif isinstance(event, yaml.SequenceStartEvent):
            self._open_container(event, [])
        elif isinstance(event, yaml.MappingEndEvent | yaml.SequenceEndEvent):
            frame = self.stack.pop()
            if frame.is_key:
                self.stack[-1].drop_next_value()
            elif self.stack:
                self._finish_entry(self.stack[-1])
        elif isinstance(event, yaml.AliasEvent):
            self.problem(
                self._position(event), "anchors and aliases (& and *) are not supported: write the value out"
            )
            self._add_value(None, event)
        elif isinstance(event, yaml.DocumentStartEvent):
            self.document_count += 1
            if self.document_count > 1:
                self.problem(
                    self._position(event),
                    "a file must contain one YAML document, but '---' begins a second one",
                )
                raise _Stop

    def _position(self, event: yaml.Event) -> Position:
        start: Any = event.start_mark
        return Position(self.file, start.line + 1, start.column + 1)

    def _around(self, position: Position, before: int, after: int) -> str:
        column = position.column - 1
        return self.lines[position.line - 1][max(0, column - before) : column + after]

    def _check_event(self, event: yaml.Event) -> Position:
        """Count a value, report its anchor or tag, and return its position. Raises _Stop at the limit."""
        position = self._position(event)
        self.value_count += 1
        if self.value_count > MAX_VALUES:
            self.problem(position, f"more than {MAX_VALUES} values: too large for a scenario")
            raise _Stop
        if getattr(event, "anchor", None):
            self.problem(position, "anchors and aliases (& and *) are not supported: write the value out")
        if getattr(event, "tag", None):
            self.problem(position, f"tags are not supported: leave out '{event.tag}'")  # type: ignore[attr-defined]
        return position

    def _awaits_key(self) -> bool:
        """Return whether the innermost open container is a mapping whose next item is a key."""
        top = self.stack[-1] if self.stack else None
        return top is not None and isinstance(top.collection, dict) and top.key is None

    def _open_container(self, event: yaml.Event, container: list[Any] | dict[str, Any]) -> None:
        """Start a list or mapping, which is discarded if it stands where a key belongs."""
        position = self._check_event(event)
        if len(self.stack) >= MAX_DEPTH:
            self.problem(position, f"nested deeper than {MAX_DEPTH} levels")
            raise _Stop
        if self._awaits_key():
            if template := _template_mistake(self._around(position, 4, 80)):
                self.slips[position] = template
                raise _Stop
            self.problem(position, "a key must be plain text, not a list or a mapping")
            self.stack.append(_Frame(container, loc=None, is_key=True))
            return
        loc = self.stack[-1].next_loc() if self.stack else ()
        self._store(container, loc, position)
        self.stack.append(_Frame(container, loc, is_flow=bool(getattr(event, "flow_style", False))))

    def _on_scalar(self, event: Any) -> None:
        """Add a scalar as a key or a value, and record its source text and any trailing comment."""
        position = self._check_event(event)
        if self._awaits_key():
            if self._is_slip(self.stack[-1], event, position):
                self.stack[-1].drop_next_value()
            else:
                self._on_key(self.stack[-1], event.value, position)
            return
        # A quoted or block scalar is always a string.
        is_plain = event.implicit[0]
        if not is_plain:
            loc = self._add_value(event.value, event)
            if loc is not None and event.value.startswith(tuple("\u2018\u201c\u201e")):
                self.document.scalar_texts[loc] = event.value
            return
        value = self._resolve_scalar(event.value, position)
        loc = self._add_value(value, event)
        if loc is None:
            return
        if not isinstance(value, str):
            self.document.scalar_texts[loc] = event.value
        if self.may_have_comments:
            self._record_trailing_comment(loc, event.end_mark)

    def _record_trailing_comment(self, loc: Loc, end: Any) -> None:
        """Record the comment, if any, that follows the unquoted scalar at the document path ``loc``.

        The author may have meant the ``#`` as text, as in ``about: fixes bug #12``. ``end`` has the line and
        column at which the scalar ends.
        """
        rest_of_line = self.lines[end.line][end.column :] if end.line < len(self.lines) else ""
        if re.match(r"[ \t]+#", rest_of_line):
            self.document.cut[loc] = rest_of_line.strip()

    def _is_slip(self, frame: _Frame, key: Any, position: Position) -> bool:
        """Record a key that is none: ``{agree:head}``, or the ``n2`` of ``{kill: n1, n2}``."""
        text, end = key.value, key.end_mark
        is_payload = not {"post", "params", "arguments", "chaostoolkit"}.isdisjoint(frame.loc or ())
        # An emitter puts the colon of a long key on the next line.
        line, following = [*self.lines[end.line : end.line + 2], "", ""][:2]
        lacks_colon = frame.is_flow and not (_COLON.match(line, end.column) or _COLON.match(following))
        if (
            key.implicit[0]
            and (lacks_colon or (not is_payload and _LOOKALIKES.match(text)))
            and _lookalike(text)
        ):
            self.slips[position] = f"{text!r} is not a key{_lookalike(text)}"
        elif lacks_colon and (
            joined := _NO_SPACE.fullmatch(text) or re.fullmatch(r"(\w+) ?= ?([^=]+)", text)
        ):
            self.slips[position] = f"'{text}' needs a colon and a space: write '{joined[1]}: {joined[2]}'"
        elif lacks_colon and not is_payload and frame.loc is not None:
            self._on_stray_item(frame, frame.loc, text, position)
        else:
            frame.stray = ""
            return False
        return True

    def _on_stray_item(self, frame: _Frame, loc: Loc, text: str, position: Position) -> None:
        """Record one problem for all the items that follow a value in a flow mapping."""
        key = next(reversed(frame.collection), None)
        value = self.document.scalar_texts.get((*loc, key or "")) or cast("Any", frame.collection).get(key)
        if frame.stray:
            position, _ = self.slips.popitem()
        frame.stray += f", {text}" if len(frame.stray) < 80 else ""
        if not isinstance(value, str):
            remedy = f"write '{text}: VALUE', or put a list in [ ]"
        elif re.fullmatch(r"\d,\d", self._around(position, 2, 1)):
            remedy = (
                f"write a number without commas (1000, 1.5), or a list as '{key}: [{value}{frame.stray}]'"
            )
        else:
            remedy = f"a comma ends a value: write '{key}: [{value}{frame.stray}]', or put text in quotes"
        self.slips[position] = f"'{frame.stray[2:]}' has no value; {remedy}"

    def _on_key(self, frame: _Frame, text: str, position: Position) -> None:
        """Start a mapping entry; a merge key or a duplicate is reported, and its value discarded."""
        frame.key = text
        if frame.loc is None:
            return
        loc = (*frame.loc, text)
        if text == "<<":
            self.problem(position, "merge keys (<<) are not supported: write the values out")
            frame.dropped = True
        elif text in frame.collection:  # the mapping being built already has this key
            first = self.document.keys[loc]
            self.problem(position, f"'{text}' is given twice, first on line {first.line}")
            frame.dropped = True
        else:
            self.document.keys[loc] = position

    def _add_value(self, value: Any, event: yaml.Event) -> Loc | None:
        """Add a scalar, or the placeholder for an alias, to the open list or mapping.

        Return the value's document path, or None if the value is discarded.
        """
        # Scalar keys are handled elsewhere, so this is an alias used as a key. Drop the whole entry.
        if self._awaits_key():
            self.stack[-1].drop_next_value()
            return None
        loc = self.stack[-1].next_loc() if self.stack else ()
        self._store(value, loc, self._position(event))
        if self.stack:
            self._finish_entry(self.stack[-1])
        return loc

    def _store(self, value: Any, loc: Loc | None, position: Position) -> None:
        """Store a value in the open container, or as the document's root, unless it is discarded.

        ``loc`` is None for a discarded value.
        """
        if loc is None:
            return
        self.document.values[loc] = position
        if not self.stack:
            self.document.data = value
        elif isinstance(self.stack[-1].collection, list):
            self.stack[-1].collection.append(value)
        else:
            self.stack[-1].collection[self.stack[-1].key or ""] = value

    def _finish_entry(self, frame: _Frame) -> None:
        """Reset a container's state after a value, so that it is ready for its next entry."""
        frame.key, frame.dropped = None, False

    def _resolve_scalar(self, text: str, position: Position) -> Any:
        """Convert a plain scalar to None, a boolean, a number or text, by the YAML 1.2 core schema."""
        if _NULL.match(text):
            return None
        if _BOOL.match(text):
            return text[0] in "tT"
        if _INT.match(text):
            if len(text.lstrip("+-")) > MAX_DIGITS:
                if text.startswith("0x"):  # an address, a hash or a key
                    return text
                self.problem(
                    position, f"the number is too large: use at most {MAX_DIGITS} digits, or put it in quotes"
                )
                return 0
            return int(text, 0) if text[:2] in ("0o", "0x") else int(text)
        if _FLOAT.match(text):
            number = float(text)
            return text if math.isinf(number) else number  # text, such as the commit hash 12e3456
        return text


_SYNTAX_MESSAGES = (
    ("cannot start any token", "this character cannot begin a value: put the text in quotes"),
    ("mapping values are not allowed", "a ': ' inside the text: put the text in quotes"),
    ("did not find expected ',' or ']'", "a list that began here or before is not closed by ']'"),
    ("did not find expected ',' or '}'", "a mapping that began here or before is not closed by '}'"),
    ("could not find expected ':'", "a key without ':'"),
    ("did not find expected key", "the indentation is inconsistent, or a key is missing"),
    ("did not find expected '-' indicator", "the indentation of the list is inconsistent"),
    ("unexpected end of stream", "the text ends inside quotes"),
    ("found undefined tag handle", "tags are not supported"),
)


def _syntax_problem(error: yaml.YAMLError, lines: list[str], file: str) -> Problem:
    """Convert a YAML syntax error to a readable problem that names the most likely cause."""
    # A mark is the parser's position in the text. An error in decoding the text has none.
    mark = getattr(error, "problem_mark", None) or getattr(error, "context_mark", None)
    if mark is None:
        reason = getattr(error, "reason", None) or str(error).splitlines()[0]
        return _unreadable_text_problem(reason, lines, file)
    line = lines[mark.line] if mark.line < len(lines) else ""
    detail = str(getattr(error, "problem", "") or error)
    if mistake := _common_mistake(line):
        return Problem(file, mark.line + 1, mark.column + 1, f"invalid YAML: {mistake}")

    # The cause may be anywhere from the start of the broken construct to the error. Marks count lines from 0.
    context_mark = getattr(error, "context_mark", None)
    first_line = context_mark.line if context_mark else mark.line
    if "mapping values" in detail and first_line:  # the previous line may have begun a text by mistake
        first_line = next((n for n in reversed(range(first_line)) if lines[n].partition("#")[0].strip()), 0)
    context_lines = lines[first_line : mark.line + 1]
    for number, text in enumerate(context_lines, first_line + 1):
        if lookalike := _LOOKALIKES.search(text):
            return Problem(file, number, lookalike.end(), f"invalid YAML{_lookalike(text)}")
        if joined := _NO_SPACE.fullmatch(text.lstrip(" -")):
            remedy = f"a colon needs a space after it: write '{joined[1]}: {joined[2][:40]}'"
            return Problem(file, number, text.index(":") + 1, f"invalid YAML: {remedy}")

    if "mapping values" in detail and (key := re.fullmatch(r"( +)(?:- +)?([\w.-]+) *", line[: mark.column])):
        remedy = f"'{key[2]}' is indented too far: align it with its siblings"
        if re.fullmatch(r"[ -]*[\w.-]+ *", context_lines[0]):
            return Problem(file, first_line + 1, len(context_lines[0]) + 1, "invalid YAML: a key without ':'")
        return Problem(file, mark.line + 1, len(key[1]) + 1, f"invalid YAML: {remedy}")

    # Otherwise report the parser's own message, in plainer words if there are any.
    message = next((plain for part, plain in _SYNTAX_MESSAGES if part in detail), detail)
    if context_mark and any(re.search(r"\s#", text) for text in context_lines):
        message += " (a ' #' begins a comment: put text that has one in quotes)"
    return Problem(file, mark.line + 1, mark.column + 1, f"invalid YAML: {message}")


def _lookalike(text: str) -> str:
    """Name the first character that only resembles YAML syntax, or return ""."""
    match = _LOOKALIKES.search(text)
    return typo_hint(match[0][-1]) if match else ""


def _template_mistake(line: str) -> str:
    match = _TEMPLATE.search(line)
    return f"'{match[0]}' is not a parameter: write ${match[1]}" if match else ""


def _common_mistake(line: str) -> str:
    """Describe a common mistake in a line that has a syntax error; empty if the line shows none."""
    indentation = line[: len(line) - len(line.lstrip())]
    if "\t" in indentation:
        return "tabs are not allowed for indentation: use spaces"
    if line.startswith("```"):
        return "this line is a Markdown code fence: remove it"
    unquoted = re.sub(r"\"[^\"]*\"|'[^']*'", "", line)
    if "${" in unquoted.replace("${{", ""):
        return "write $name, not ${name}, or put the text in quotes: braces begin a mapping"
    return _template_mistake(unquoted)


def _unreadable_text_problem(reason: str, lines: list[str], file: str) -> Problem:
    """Return a problem at the first non-printable character, or else with the parser's reason."""
    for number, line in enumerate(lines, 1):
        if match := re.search("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f\ud800-\udfff\ufffe\uffff]", line):
            return Problem(
                file,
                number,
                match.start() + 1,
                f"the file contains a non-printable character (U+{ord(match[0]):04X})",
            )
    return Problem(file, 1, 1, f"the file is not valid text: {reason}")
